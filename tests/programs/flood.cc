// Offers SETs at a given rate, whether or not the server keeps up, and hangs up when the time is
// over.
//
//   flood SECONDS CLIENTS BYTES KEYS RATE WINDOW PORT:PREFIX...
//
// The clients take the ports in turn, and begin their keys with the port's prefix. RATE is that of
// all together, and a client sends WINDOW requests at a time. With a RATE of 0, it has that many
// unanswered.
//
// Prints how many OKs came in a second after the first one, how many errors, how many connections
// were closed, and the first error.
#include <arpa/inet.h>
#include <fcntl.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <random>
#include <string>
#include <string_view>
#include <vector>

namespace {

struct Client {
  int fd = -1;
  std::string prefix;
  std::string head;   // whole short requests, or what precedes a long value
  size_t offset = 0;  // in the head, and the value behind it
  uint64_t sent = 0, answered = 0;
  bool writable = true;
  std::string line = {};  // the part of an answer that has come
};

class Flood {
 public:
  Flood(size_t bytes, uint64_t keys) : value_(bytes, 0), keys_(keys) {
    for (char& byte : value_) byte = static_cast<char>(random_());
    value_ += "\r\n";
  }

  // Sends until the client has begun `due` requests, or its socket is full.
  void send(Client& client, uint64_t due) {
    const bool is_long = value_.size() > kBatchBytes;
    while (client.writable && (!client.head.empty() || client.sent < due)) {
      if (client.head.empty()) begin_requests(client, due, is_long);
      const size_t in_head = std::min(client.offset, client.head.size());
      const size_t in_value = client.offset - in_head;
      const iovec parts[] = {{&client.head[in_head], client.head.size() - in_head},
                             {&value_[in_value], is_long ? value_.size() - in_value : 0}};
      const ssize_t wrote = writev(client.fd, parts, 2);
      client.offset += static_cast<size_t>(std::max<ssize_t>(wrote, 0));
      client.writable = wrote == static_cast<ssize_t>(parts[0].iov_len + parts[1].iov_len);
      if (!client.writable) return;
      client.head.clear();
      client.offset = 0;
    }
  }

  void receive(Client& client) {
    char buffer[1 << 16];
    ssize_t got = 0;
    while ((got = read(client.fd, buffer, sizeof buffer)) > 0) {
      for (const char c : std::string_view(buffer, static_cast<size_t>(got))) {
        if (c != '\n') {
          client.line += c;
          continue;
        }
        ++client.answered;
        ++(client.line[0] == '+' ? oks : errors);
        if (client.line[0] != '+' && first_error.empty()) first_error = client.line;
        client.line.clear();
      }
    }
    if (got < 0 && errno == EAGAIN) return;
    ++closed;
    close(client.fd);
    client.writable = false;
  }

  uint64_t oks = 0, errors = 0, closed = 0;
  std::string first_error;

 private:
  static constexpr size_t kBatchBytes = 16 << 10;

  void begin_requests(Client& client, uint64_t due, bool is_long) {
    do {
      const std::string key = client.prefix + std::to_string(random_() % keys_);
      client.head += "*3\r\n$3\r\nSET\r\n$" + std::to_string(key.size()) + "\r\n" + key + "\r\n$" +
                     std::to_string(value_.size() - 2) + "\r\n";
      if (!is_long) client.head += value_;
    } while (++client.sent < due && !is_long && client.head.size() < kBatchBytes);
  }

  std::mt19937_64 random_{std::random_device{}()};
  std::string value_;  // with its line end
  const uint64_t keys_;
};

Client connect_to(const std::string& target) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<uint16_t>(std::stoi(target)));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  const int fd = socket(AF_INET, SOCK_STREAM, 0);
  // The kernel has no memory for thousands of full buffers of the usual size.
  const int buffer_bytes = 128 << 10;
  setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes);
  const linger at_once{1, 0};
  setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
  if (connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0) {
    std::perror(("flood: " + target).c_str());
    std::exit(1);
  }
  fcntl(fd, F_SETFL, O_NONBLOCK);
  return {fd, target.substr(target.find(':') + 1), {}};
}

}  // namespace

int main(int argc, char** argv) {
  constexpr int kFirstTarget = 7;
  if (argc <= kFirstTarget) {
    std::fputs("usage: flood SECONDS CLIENTS BYTES KEYS RATE WINDOW PORT:PREFIX...\n", stderr);
    return 2;
  }
  std::signal(SIGPIPE, SIG_IGN);
  const double seconds = std::stod(argv[1]), rate = std::stod(argv[5]);
  const uint64_t window = std::stoull(argv[6]);
  Flood flood(std::stoull(argv[3]), std::stoull(argv[4]));
  const int epoll = epoll_create1(0);
  std::vector<Client> clients(std::stoull(argv[2]));
  int next = 0;
  for (Client& client : clients) {
    client = connect_to(argv[kFirstTarget + next++ % (argc - kFirstTarget)]);
    epoll_event event{EPOLLIN | EPOLLOUT | EPOLLET, {&client}};
    epoll_ctl(epoll, EPOLL_CTL_ADD, client.fd, &event);
  }
  const auto start = std::chrono::steady_clock::now();
  std::vector<epoll_event> events(clients.size());
  uint64_t early_oks = 0;
  for (double passed = 0; passed < seconds;
       passed = std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count()) {
    if (passed < 1) early_oks = flood.oks;
    double place = 0;
    for (Client& client : clients) {
      const double windows = passed * rate / static_cast<double>(window) + place++;
      const uint64_t due = static_cast<uint64_t>(windows) / clients.size() * window;
      flood.send(client, rate == 0 ? client.answered + window : due);
    }
    // With a rate, requests leave in batches, so that sending leaves the server its processor.
    if (rate > 0) usleep(5000);
    const int count = epoll_wait(epoll, events.data(), static_cast<int>(events.size()), 1);
    for (int i = 0; i < count; ++i) {
      const epoll_event& event = events[static_cast<size_t>(i)];
      Client& client = *static_cast<Client*>(event.data.ptr);
      client.writable = client.writable || (event.events & EPOLLOUT) != 0;
      if ((event.events & EPOLLIN) != 0) flood.receive(client);
    }
  }
  std::printf("%.1f %lu %lu %s\n", static_cast<double>(flood.oks - early_oks) / (seconds - 1),
              flood.errors, flood.closed, flood.first_error.c_str());
}

// Loads a server as redis-benchmark does, by the same options and with the same commands, for less
// than half of the processor time: with 16 in a pipeline redis-benchmark sends no more than 800,000
// a second, to any server, so beyond that it measures itself.
//
// Each connection sends a batch, waits for all of its answers, and sends the next one.
//
//   load -t TEST [-p PORT] [-c CLIENTS] [-P PIPELINE] [-n REQUESTS] [-r KEYS] [-d BYTES]
//        [--wait REPLICAS]     each batch ends with WAIT, whose answer has to be at least that
//        [--waitaof REPLICAS]  the same with WAITAOF, for the server's own file, too
//        [--tls]               over TLS, whatever the server's certificate
//        [--user NAME --pass PASSWORD]
//        [--zipf N]            see kZipf
//   load [OPTION]... WORD...   sends this command instead of a test, or several with a word ";"
//                              between them; see kRandom, kZipf, kClient and kHex. With -t multi,
//                              they are sent between MULTI and EXEC.
//
// Prints a line of CSV under a head: requests per second, percentiles of the time that a batch
// takes in milliseconds, and the share of one processor that this program used.
#include <arpa/inet.h>
#include <getopt.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <map>
#include <random>
#include <string>
#include <string_view>
#include <vector>

namespace {

using Clock = std::chrono::steady_clock;
using Words = std::vector<std::string>;

struct Options {
  std::string test, user, password;
  Words words;  // a command that takes the place of a test
  int port = 6379, clients = 50, pipeline = 1, wait = 0;
  bool wait_for_files = false, tls = false;
  uint64_t requests = 100000, keys = 1000000, bytes = 64, zipf = 1;
};

[[noreturn]] void fail(const std::string& why) {
  std::fprintf(stderr, "load: %s\n", why.c_str());
  std::exit(1);
}

// Stands for a number below -r, another one each time.
constexpr std::string_view kRandom = "__rand_int__";
// The same for a number below --zipf, of which the n-th is as likely as 1 / n^0.9.
constexpr std::string_view kZipf = "__zipf_int__";
// Stands for the number of the connection.
constexpr std::string_view kClient = "__client__";
// Begins a word that is given in hexadecimal, because an argument cannot have a zero byte.
constexpr std::string_view kHex = "__hex__";

Words command(const Options& options, const std::string& name) {
  const std::string any(kRandom), value(options.bytes, 'x');
  std::map<std::string, Words> tests = {
      {"ping_inline", {"PING"}},
      {"ping_mbulk", {"PING"}},
      {"set", {"SET", "key:" + any, value}},
      {"get", {"GET", "key:" + any}},
      {"incr", {"INCR", "counter:" + any}},
      {"lpush", {"LPUSH", "mylist", value}},
      {"rpush", {"RPUSH", "mylist", value}},
      {"lpop", {"LPOP", "mylist"}},
      {"rpop", {"RPOP", "mylist"}},
      {"sadd", {"SADD", "myset", "element:" + any}},
      {"hset", {"HSET", "myhash", "element:" + any, value}},
      {"spop", {"SPOP", "myset"}},
      {"zadd", {"ZADD", "myzset", any, "element:" + any}},
      {"zpopmin", {"ZPOPMIN", "myzset"}},
      {"lrange_100", {"LRANGE", "mylist", "0", "99"}},
      {"lrange_300", {"LRANGE", "mylist", "0", "299"}},
      {"lrange_500", {"LRANGE", "mylist", "0", "499"}},
      {"lrange_600", {"LRANGE", "mylist", "0", "599"}},
      {"mset", {"MSET"}},
      {"wal_append", {"WAL", "APPEND", "load", "RECORDS", "1", value}},
  };
  for (int i = 0; i < 10; ++i) tests["mset"].insert(tests["mset"].end(), {"key:" + any, value});
  const auto found = tests.find(name);
  if (found != tests.end()) return found->second;
  std::string known;
  for (const auto& test : tests) known += " " + test.first;
  fail("no test '" + name + "'; there are multi" + known);
}

std::string encoded(const Words& words) {
  std::string out = "*" + std::to_string(words.size()) + "\r\n";
  for (const std::string& word : words) {
    out += "$" + std::to_string(word.size()) + "\r\n" + word + "\r\n";
  }
  return out;
}

std::string word_for(std::string word, int client) {
  if (const size_t at = word.find(kClient); at != std::string::npos) {
    word.replace(at, kClient.size(), std::to_string(client));
  }
  if (!word.starts_with(kHex)) return word;
  std::string bytes;
  for (size_t at = kHex.size(); at < word.size(); at += 2) {
    bytes += static_cast<char>(std::stoi(word.substr(at, 2), nullptr, 16));
  }
  return bytes;
}

// The commands of one request. That of the test "multi" is a transaction of three writes.
std::vector<Words> commands_of(const Options& options, int client) {
  std::vector<Words> commands(1);
  for (const std::string& word : options.words) {
    word == ";" ? (void)commands.emplace_back() : commands.back().push_back(word_for(word, client));
  }
  if (options.test != "multi") {
    if (options.words.empty()) commands[0] = command(options, options.test);
    return commands;
  }
  if (options.words.empty()) {
    commands = {command(options, "set"), command(options, "incr"), command(options, "hset")};
  }
  commands.insert(commands.begin(), {"MULTI"});
  commands.push_back({"EXEC"});
  return commands;
}

// Counts whole answers in a stream that comes in pieces.
class Answers {
 public:
  // How many ended in these bytes.
  int take(std::string_view bytes) {
    int ended = 0;
    while (!bytes.empty()) {
      if (skip_ > 0) {
        const size_t skipped = std::min(skip_, bytes.size());
        skip_ -= skipped;
        bytes.remove_prefix(skipped);
      } else {
        const size_t end = bytes.find('\n');
        line_ += bytes.substr(0, end);
        if (end == std::string_view::npos) break;
        bytes.remove_prefix(end + 1);
        take_line();
      }
      if (skip_ == 0 && open_ == 0) {
        ++ended;
        open_ = 1;
      }
    }
    return ended;
  }
  // The number in the last line.
  long number() const { return number_; }

 private:
  void take_line() {
    if (line_[0] == '-') fail("answered " + line_);
    number_ = std::atol(line_.c_str() + 1);
    --open_;
    if (line_[0] == '*' && number_ > 0) open_ += number_;
    if (line_[0] == '$' && number_ >= 0) skip_ = static_cast<size_t>(number_) + 2;
    line_.clear();
  }

  std::string line_;
  size_t skip_ = 0;  // bytes of a value and its end
  long open_ = 1;    // values that the answer still has
  long number_ = 0;
};

class Client {
 public:
  Client(int port, SSL_CTX* tls) : fd_(socket(AF_INET, SOCK_STREAM, 0)) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(static_cast<uint16_t>(port));
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (connect(fd_, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0) {
      fail("connect to port " + std::to_string(port) + ": " + std::strerror(errno));
    }
    const int on = 1;
    setsockopt(fd_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    if (tls == nullptr) return;
    ssl_ = SSL_new(tls);
    SSL_set_fd(ssl_, fd_);
    if (SSL_connect(ssl_) != 1) fail("no TLS with port " + std::to_string(port));
    // What the protocol itself still sends comes before the answer, and not among those that count.
    char answer[7];
    if (SSL_write(ssl_, "PING\r\n", 6) != 6 || SSL_read(ssl_, answer, 7) != 7) fail("no PONG");
  }
  void end() {
    SSL_free(ssl_);
    close(fd_);
  }

  int fd() const { return fd_; }

  void log_in(const Options& options) {
    write_all(encoded({"AUTH", options.user, options.password}));
    std::vector<char> buffer(256);
    for (awaited_ = 1; !receive(buffer, {});) continue;
  }

  void make_batch(const std::vector<Words>& commands, const Options& options) {
    std::string request;
    for (const Words& words : commands) {
      request += options.test == "ping_inline" ? "PING\r\n" : encoded(words);
    }
    for (int i = 0; i < options.pipeline; ++i) batch_ += request;
    answers_of_batch_ = options.pipeline * static_cast<int>(commands.size()) + (options.wait > 0);
    for (const std::string_view mark : {kRandom, kZipf}) {
      for (size_t at = 0; (at = batch_.find(mark, at)) != std::string::npos; ++at) {
        places_.emplace_back(at, mark == kZipf);
      }
    }
    const auto end = static_cast<double>(options.zipf);
    zipf_ = {options.zipf, 0, end, [](double middle) { return std::pow(middle + 0.5, -0.9); }};
    if (options.wait == 0) return;
    const std::string replicas = std::to_string(options.wait);
    batch_ += options.wait_for_files ? encoded({"WAITAOF", "1", replicas, "0"})
                                     : encoded({"WAIT", replicas, "0"});
  }

  void send(const Options& options, std::mt19937_64& random) {
    for (const auto& [place, is_zipf] : places_) {
      uint64_t number = is_zipf ? zipf_(random) : random() % options.keys;
      for (size_t digit = kRandom.size(); digit-- > 0; number /= 10) {
        batch_[place + digit] = static_cast<char>('0' + number % 10);
      }
    }
    awaited_ = answers_of_batch_;
    sent_ = Clock::now();
    write_all(batch_);
  }

  // True when the batch is answered.
  bool receive(std::vector<char>& buffer, const Options& options) {
    do {
      const ssize_t got = ssl_ == nullptr
                              ? read(fd_, buffer.data(), buffer.size())
                              : SSL_read(ssl_, buffer.data(), static_cast<int>(buffer.size()));
      if (got <= 0) fail("the connection was closed");
      awaited_ -= answers_.take({buffer.data(), static_cast<size_t>(got)});
    } while (ssl_ != nullptr && SSL_pending(ssl_) > 0);
    if (awaited_ > 0) return false;
    if (options.wait > 0 && answers_.number() < options.wait) fail("WAIT: too few replicas");
    return true;
  }

  double waited_ms() const {
    return std::chrono::duration<double, std::milli>(Clock::now() - sent_).count();
  }

 private:
  void write_all(std::string_view left) {
    while (!left.empty()) {
      const ssize_t wrote = ssl_ == nullptr
                                ? write(fd_, left.data(), left.size())
                                : SSL_write(ssl_, left.data(), static_cast<int>(left.size()));
      if (wrote <= 0) fail("the connection was closed");
      left.remove_prefix(static_cast<size_t>(wrote));
    }
  }

  int fd_;
  SSL* ssl_ = nullptr;  // plain text
  std::string batch_;
  std::vector<std::pair<size_t, bool>> places_;  // of kRandom, or with true of kZipf
  std::discrete_distribution<uint64_t> zipf_;
  Answers answers_;
  int answers_of_batch_ = 0, awaited_ = 0;
  Clock::time_point sent_;
};

struct Outcome {
  double seconds, processor_s;
  uint64_t requests;
  std::vector<double> batches_ms;  // ascending
};

Outcome run(const Options& options) {
  const int epoll = epoll_create1(0);
  SSL_CTX* const tls = options.tls ? SSL_CTX_new(TLS_client_method()) : nullptr;
  std::vector<Client> clients;
  clients.reserve(static_cast<size_t>(options.clients));
  for (int i = 0; i < options.clients; ++i) {
    Client& client = clients.emplace_back(options.port, tls);
    if (!options.user.empty()) client.log_in(options);
    client.make_batch(commands_of(options, i), options);
    epoll_event event{};
    event.events = EPOLLIN;
    event.data.ptr = &client;
    epoll_ctl(epoll, EPOLL_CTL_ADD, client.fd(), &event);
  }
  std::mt19937_64 random(std::random_device{}());
  std::vector<char> buffer(1 << 20);
  Outcome outcome{};
  const auto batch = static_cast<uint64_t>(options.pipeline);
  uint64_t sent = 0;
  const auto start = Clock::now();
  const std::clock_t processor = std::clock();
  for (Client& client : clients) {
    client.send(options, random);
    sent += batch;
  }
  epoll_event events[256];
  while (outcome.requests < sent) {
    const int count = epoll_wait(epoll, events, 256, 30000);
    if (count == 0) fail("no answer for 30 s");
    for (int i = 0; i < count; ++i) {
      Client& client = *static_cast<Client*>(events[i].data.ptr);
      if (!client.receive(buffer, options)) continue;
      outcome.requests += batch;
      outcome.batches_ms.push_back(client.waited_ms());
      if (sent >= options.requests) continue;
      client.send(options, random);
      sent += batch;
    }
  }
  outcome.seconds = std::chrono::duration<double>(Clock::now() - start).count();
  outcome.processor_s = static_cast<double>(std::clock() - processor) / CLOCKS_PER_SEC;
  std::sort(outcome.batches_ms.begin(), outcome.batches_ms.end());
  for (Client& client : clients) client.end();  // before another run() begins
  SSL_CTX_free(tls);
  close(epoll);
  return outcome;
}

Options parse(int argc, char** argv) {
  Options options;
  const option names[] = {{"wait", required_argument, nullptr, 'w'},
                          {"waitaof", required_argument, nullptr, 'f'},
                          {"zipf", required_argument, nullptr, 'z'},
                          {"user", required_argument, nullptr, 'u'},
                          {"pass", required_argument, nullptr, 'a'},
                          {"tls", no_argument, nullptr, 's'},
                          {}};
  for (int flag; (flag = getopt_long(argc, argv, "t:p:c:P:n:r:d:", names, nullptr)) != -1;) {
    if (flag == '?') std::exit(1);  // getopt said why
    if (flag == 's') options.tls = true;
    if (flag == 't') options.test = optarg;
    if (flag == 'u') options.user = optarg;
    if (flag == 'a') options.password = optarg;
    if (std::strchr("stua", flag) != nullptr) continue;
    char* end = nullptr;
    const unsigned long value = std::strtoul(optarg, &end, 10);
    if (*end != '\0' || value == 0) fail(std::string("not a positive number: ") + optarg);
    if (flag == 'p') options.port = static_cast<int>(value);
    if (flag == 'c') options.clients = static_cast<int>(value);
    if (flag == 'P') options.pipeline = static_cast<int>(value);
    if (flag == 'w' || flag == 'f') options.wait = static_cast<int>(value);
    if (flag == 'f') options.wait_for_files = true;
    if (flag == 'n') options.requests = value;
    if (flag == 'r') options.keys = value;
    if (flag == 'z') options.zipf = value;
    if (flag == 'd') options.bytes = value;
  }
  if (optind == argc) return options;
  if (!options.test.empty() && options.test != "multi")
    fail(std::string("unexpected: ") + argv[optind]);
  options.words.assign(argv + optind, argv + argc);
  return options;
}

}  // namespace

int main(int argc, char** argv) {
  Options options = parse(argc, argv);
  if (options.test.starts_with("lrange_")) {  // a list to read from
    Options fill = options;
    fill.test = "lpush";
    fill.requests = 10000;
    run(fill);
  }
  const Outcome outcome = run(options);
  const auto percentile = [&](size_t share) {
    return outcome.batches_ms[outcome.batches_ms.size() * share / 100];
  };
  std::printf(
      "\"test\",\"rps\",\"p50_latency_ms\",\"p99_latency_ms\",\"max_latency_ms\",\"cpu\"\n");
  std::printf("\"%s\",\"%.2f\",\"%.3f\",\"%.3f\",\"%.3f\",\"%.2f\"\n", options.test.c_str(),
              static_cast<double>(outcome.requests) / outcome.seconds, percentile(50),
              percentile(99), outcome.batches_ms.back(), outcome.processor_s / outcome.seconds);
}

// Produces and consumes numbered jobs for the benchmark's section "queues". A job is its number in
// 16 digits and then bytes that follow from that number and do not compress. So a consumer checks
// the order and every byte without keeping anything.
//
//   queue_load ACTION PORT TYPE KEY [NAME=NUMBER]...
//
//   push   adds `jobs` jobs to a list, stream, hash or zset, `each` in one command
//   pop    takes all jobs from a list, or from a stream through its group "workers"
//   short  pushes and pops `jobs` jobs in rounds, so that the queue stays short
//   work   pushes `rate` jobs a second (0: flat out) and pops as many, until its input is closed
//
// `bytes` is the size of a job, and `first` the number of the first one that is pushed. With
// `seconds`, push and short end early. The result is a line of JSON.
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <map>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace {

using Clock = std::chrono::steady_clock;

constexpr size_t kDigits = 16;
constexpr uint64_t kBatch = 100;    // jobs that are sent, or asked for, at once
constexpr uint64_t kWindow = 1000;  // jobs that are under way on a connection
constexpr uint64_t kShort = 10000;  // jobs in a short queue, and the most that `work` adds to one
constexpr int kPatienceSeconds = 120;

struct Options {
  std::string action, type, key;
  uint64_t port = 0, jobs = 0, first = 0, bytes = 1000, each = 1, rate = 0, seconds = 0;
};

[[noreturn]] void fail(const std::string& why) {
  std::fprintf(stderr, "queue_load: %s\n", why.c_str());
  std::_Exit(1);  // Other threads may still run.
}

double seconds_since(Clock::time_point start) {
  return std::chrono::duration<double>(Clock::now() - start).count();
}

uint64_t scrambled(uint64_t number) {
  for (int round = 0; round < 2; ++round) number = (number ^ number >> 31) * 0x9e3779b97f4a7c15;
  return number ^ number >> 29;
}

// Fills all of `job`, which keeps its size.
void make_job(uint64_t number, std::string& job) {
  char* const out = job.data();
  const size_t size = job.size();
  for (size_t at = kDigits; at < size; at += 8) {
    const uint64_t word = scrambled(number * size + at);
    std::memcpy(out + std::min(at, size - 8), &word, 8);
  }
  for (size_t digit = kDigits; digit-- > 0; number /= 10) {
    out[digit] = static_cast<char>('0' + number % 10);
  }
}

class Connection {
 public:
  explicit Connection(uint64_t port) : fd_(socket(AF_INET, SOCK_STREAM, 0)) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(static_cast<uint16_t>(port));
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (connect(fd_, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0) lost("connect");
    const int on = 1;
    const timeval patience{kPatienceSeconds, 0};
    setsockopt(fd_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    setsockopt(fd_, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
  }

  // Begins a command with `words`. Another `more` of them must follow through word().
  void command(std::initializer_list<std::string_view> words, size_t more = 0) {
    head('*', words.size() + more);
    for (const std::string_view each : words) word(each);
  }
  void word(std::string_view text) {
    head('$', text.size());
    out_.append(text).append("\r\n");
  }
  void flush() {
    for (std::string_view left = out_; !left.empty();) {
      const ssize_t sent = send(fd_, left.data(), left.size(), MSG_NOSIGNAL);
      if (sent < 0) lost("send");
      left.remove_prefix(static_cast<size_t>(sent));
    }
    out_.clear();
  }

  // Reads a line of a reply, and returns its number: an integer, a length or a count.
  long number() {
    size_t end = 0;
    while ((end = unread_.find('\n')) == std::string_view::npos) receive();
    if (unread_[0] == '-') fail("the server answered " + std::string(unread_.substr(0, end - 1)));
    const long value = std::atol(unread_.data() + 1);
    unread_.remove_prefix(end + 1);
    return value;
  }
  // Reads a bulk string, which is valid until the next read. Nil is empty.
  std::string_view bulk() {
    const long length = number();
    if (length < 0) return {};
    const auto size = static_cast<size_t>(length);
    while (unread_.size() < size + 2) receive();
    const std::string_view text = unread_.substr(0, size);
    unread_.remove_prefix(size + 2);
    return text;
  }

 private:
  [[noreturn]] static void lost(const std::string& call) {
    fail(errno == EAGAIN ? "the server was silent for " + std::to_string(kPatienceSeconds) + " s"
                         : call + ": " + std::strerror(errno));
  }
  void head(char kind, size_t count) {
    out_.append(1, kind).append(std::to_string(count)).append("\r\n");
  }
  void receive() {
    const size_t kept = unread_.size();
    std::memmove(in_.data(), unread_.data(), kept);
    const ssize_t got = read(fd_, in_.data() + kept, in_.size() - kept);
    if (got < 0) lost("read");
    if (got == 0) fail("the server closed the connection");
    unread_ = {in_.data(), kept + static_cast<size_t>(got)};
  }

  int fd_;
  std::string out_;
  std::vector<char> in_ = std::vector<char>(1 << 18);
  std::string_view unread_ = "";
};

class Producer {
 public:
  explicit Producer(const Options& options)
      : options_(options), server_(options.port), job_(options.bytes, ' ') {}

  // Sends up to kBatch more jobs, and waits until the window has room again.
  void push(uint64_t count) {
    for (uint64_t left = count; left > 0;) {
      under_way_.push_back(std::min(left, options_.each));
      add(under_way_.back());
      left -= under_way_.back();
    }
    server_.flush();
    await(kWindow - kBatch);
  }
  // Reads replies until no more than `most` jobs lack one.
  void await(uint64_t most) {
    for (; sent_ - pushed_ > most; under_way_.pop_front()) {
      if (options_.type == "stream") {
        server_.bulk();
      } else {
        server_.number();
      }
      pushed_ += under_way_.front();
    }
  }

  uint64_t sent() const { return sent_; }
  uint64_t pushed() const { return pushed_; }

 private:
  void add(uint64_t count) {
    const std::string_view type = options_.type, key = options_.key;
    if (type == "list") server_.command({"RPUSH", key}, count);
    if (type == "stream") server_.command({"XADD", key, "*"}, 2 * count);
    if (type == "hash") server_.command({"HSET", key}, 2 * count);
    if (type == "zset") server_.command({"ZADD", key}, 2 * count);
    for (uint64_t i = 0; i < count; ++i) {
      const uint64_t number = options_.first + sent_++;
      make_job(number, job_);
      if (type == "stream") server_.word("job");
      if (type == "hash") server_.word(std::to_string(number));
      if (type == "zset") server_.word(std::to_string(scrambled(number) % 1000000000));
      server_.word(job_);
    }
  }

  const Options& options_;
  Connection server_;
  std::string job_;
  std::deque<uint64_t> under_way_;  // how many jobs each unanswered command has
  uint64_t sent_ = 0;
  std::atomic<uint64_t> pushed_ = 0;
};

class Consumer {
 public:
  explicit Consumer(const Options& options)
      : options_(options), server_(options.port), job_(options.bytes, ' ') {}

  // Takes `count` jobs, or fewer if the queue runs empty.
  void pop(uint64_t count) {
    for (bool empty = false;;) {
      while (!empty && count > 0 && under_way_.size() < kWindow / kBatch) {
        under_way_.push_back(std::min(count, kBatch));
        ask(under_way_.back());
        count -= under_way_.back();
      }
      server_.flush();
      if (under_way_.empty()) return;
      const uint64_t asked = under_way_.front(), before = popped_;
      under_way_.pop_front();
      if (asked == kAcknowledgement) {
        read_acknowledgement();
      } else {
        options_.type == "list" ? read_elements(asked) : read_entries();
        empty = empty || popped_ - before < asked;
      }
    }
  }

  uint64_t first() const { return first_; }
  uint64_t popped() const { return popped_; }

 private:
  static constexpr uint64_t kAcknowledgement = 0;

  void ask(uint64_t count) {
    if (options_.type == "list") {
      for (uint64_t i = 0; i < count; ++i) server_.command({"LPOP", options_.key});
      return;
    }
    server_.command({"XREADGROUP", "GROUP", "workers", "worker", "COUNT", std::to_string(count),
                     "STREAMS", options_.key, ">"});
  }

  void read_elements(uint64_t count) {
    for (uint64_t i = 0; i < count; ++i) {
      if (const std::string_view job = server_.bulk(); !job.empty()) check(job);
    }
  }

  // Reads [[key, [[id, [field, job]], ...]]], and acknowledges and trims these entries.
  void read_entries() {
    if (server_.number() <= 0) return;
    server_.number();
    server_.bulk();
    const long count = server_.number();
    if (count <= 0) return;
    server_.command({"XACK", options_.key, "workers"}, static_cast<size_t>(count));
    std::string id;
    for (long i = 0; i < count; ++i) {
      server_.number();
      id = server_.bulk();
      server_.word(id);
      server_.number();
      server_.bulk();
      check(server_.bulk());
    }
    server_.command({"XTRIM", options_.key, "MINID", id});
    under_way_.push_back(kAcknowledgement);
    acknowledged_.push_back(count);
  }

  void read_acknowledgement() {
    if (server_.number() != acknowledged_.front()) fail("XACK did not find all of its entries");
    acknowledged_.pop_front();
    server_.number();
  }

  void check(std::string_view job) {
    const std::string number(job.substr(0, kDigits));
    if (popped_ == 0) first_ = std::strtoull(number.c_str(), nullptr, 10);
    make_job(first_ + popped_, job_);
    if (job != job_) {
      fail(job_.starts_with(number) ? "job " + number + " has wrong content"
                                    : "job " + job_.substr(0, kDigits) + " was due, not " + number);
    }
    ++popped_;
  }

  const Options& options_;
  Connection server_;
  std::string job_;
  std::deque<uint64_t> under_way_;  // how many jobs each request asks for, or kAcknowledgement
  std::deque<long> acknowledged_;   // how many entries each unanswered XACK names
  uint64_t first_ = 0;
  std::atomic<uint64_t> popped_ = 0;
};

struct Run {
  explicit Run(const Options& given) : options(given), producer(given), consumer(given) {}

  bool has_time() const {
    return options.seconds == 0 || push_s + pop_s < static_cast<double>(options.seconds);
  }

  void push(uint64_t count) {
    const auto start = Clock::now();
    const double before = push_s;
    for (const uint64_t end = producer.sent() + count; producer.sent() < end && has_time();) {
      producer.push(std::min(kBatch, end - producer.sent()));
      push_s = before + seconds_since(start);
    }
    producer.await(0);
    push_s = before + seconds_since(start);
  }

  void pop(uint64_t count) {
    const auto start = Clock::now();
    consumer.pop(count);
    pop_s += seconds_since(start);
  }

  void catch_up() {
    const uint64_t pushed = producer.pushed();
    pop(pushed - consumer.popped());
    if (consumer.popped() < pushed) fail("the queue is empty, though it should have jobs");
  }

  void keep_short() {
    while (producer.sent() < options.jobs && has_time()) {
      push(std::min(kShort, options.jobs - producer.sent()));
      catch_up();
    }
  }

  void work() {
    const auto start = Clock::now();
    const auto rest = [] { std::this_thread::sleep_for(std::chrono::milliseconds(1)); };
    std::atomic<bool> ended = false;
    std::thread producing([&] {
      while (!ended) {
        const double due = seconds_since(start) * static_cast<double>(options.rate);
        const bool early = options.rate > 0 && static_cast<double>(producer.sent()) > due;
        if (early || producer.sent() >= consumer.popped() + kShort) {
          producer.await(0);
          rest();
        } else {
          producer.push(kBatch);
        }
      }
      producer.await(0);
    });
    std::thread consuming([&] {
      while (!ended) consumer.popped() < producer.pushed() ? catch_up() : rest();
    });
    while (std::getchar() != EOF) continue;
    ended = true;
    producing.join();
    consuming.join();
    catch_up();
    push_s = pop_s = seconds_since(start);
  }

  const Options& options;
  Producer producer;
  Consumer consumer;
  double push_s = 0, pop_s = 0;
};

Options parse(int argc, char** argv) {
  if (argc < 5) fail("usage: queue_load ACTION PORT TYPE KEY [NAME=NUMBER]...");
  Options options{argv[1], argv[3], argv[4], std::strtoull(argv[2], nullptr, 10)};
  const std::map<std::string, uint64_t*> numbers = {
      {"jobs", &options.jobs}, {"first", &options.first}, {"bytes", &options.bytes},
      {"each", &options.each}, {"rate", &options.rate},   {"seconds", &options.seconds}};
  for (int i = 5; i < argc; ++i) {
    const std::string word = argv[i];
    const size_t sign = word.find('=');
    const auto found = numbers.find(word.substr(0, sign));
    if (sign == std::string::npos || found == numbers.end()) fail("unexpected: " + word);
    *found->second = std::stoull(word.substr(sign + 1));
  }
  if (options.bytes < kDigits || options.each == 0) fail("bytes or each is too small");
  return options;
}

}  // namespace

int main(int argc, char** argv) {
  const Options options = parse(argc, argv);
  Run run(options);
  if (options.action == "push") {
    run.push(options.jobs);
  } else if (options.action == "pop") {
    run.pop(UINT64_MAX);
  } else if (options.action == "short") {
    run.keep_short();
  } else if (options.action == "work") {
    run.work();
  } else {
    fail("no action '" + options.action + "'");
  }
  std::printf(
      "{\"pushed\": %lu, \"push_s\": %f, \"popped\": %lu, \"pop_s\": %f, \"first_popped\": %lu}\n",
      run.producer.pushed(), run.push_s, run.consumer.popped(), run.pop_s, run.consumer.first());
}

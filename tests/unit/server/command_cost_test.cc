// What a command costs the other clients must not grow with data that it neither takes nor returns.
//
// Every command with keys gets the same random calls on a value of two sizes, for each type, in
// memory and on the device. Two things are counted: the reads for which the thread waits, and the
// bytes that are logged.
#include <doctest/doctest.h>
#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "tests/support/disk_server.h"
#include "tests/support/random_commands.h"

namespace holdfast::command_cost_test {
namespace {

using Words = std::vector<std::string>;

constexpr int64_t kSmall = 40, kLarge = 200;  // elements
constexpr int64_t kElementBytes = 100, kPageBytes = 512;

// The table in LIMITS, "What makes other clients wait", has these.
const std::set<std::string> kInOneStep = {"copy", "move", "rename", "renamenx"};
// These log their result, or what they remove. Redis needs as long to make it.
const std::set<std::string> kLinearInRedis = {"bitop",       "sdiffstore",     "sinterstore",
                                              "sunionstore", "zdiffstore",     "zinterstore",
                                              "zunionstore", "zremrangebyrank"};

struct Cost {
  int64_t reads, logged_bytes, reply_bytes;
  bool refused;
};

class Subject {
 public:
  Subject(const std::string& type, int64_t elements) : server_(options()) {
    server_.keyspace().set_limits(options().collections);
    SeededRandom random(1);
    Words all = {type, "big"};
    if (type == "SET") all.emplace_back();
    for (int64_t i = 1; i <= elements; ++i) {
      std::string element(kElementBytes, 0);
      for (char& c : element) c = static_cast<char>('!' + random.below(90));
      if (type == "HSET" || type == "ZADD") all.push_back(std::to_string(i));
      if (type == "SET") {
        all.back() += element;
      } else if (type == "XADD") {
        server_.run({type, "big", std::to_string(i) + "-1", "field", element});
      } else {
        all.push_back(element);
      }
    }
    server_.run(type == "XADD" ? Words{"XGROUP", "CREATE", "big", "a", "0"} : all);
    const std::string dump = server_.run({"DUMP", "big"});
    image_ = dump.substr(dump.find('\n') + 1);
    image_.resize(image_.size() - 2);
  }

  Cost measure(const Words& call, bool cold) {
    if (server_.shard().last_seq() != restored_at_) {
      server_.run({"DEL", "big", "other"});
      REQUIRE(server_.run({"RESTORE", "big", "0", image_}) == "+OK\r\n");
      server_.save();
      restored_at_ = server_.shard().last_seq();
    }
    if (cold) {
      server_.keyspace().parts().cool(UINT64_MAX, true);
      server_.keyspace().parts().cool_recent(UINT64_MAX);
      server_.shard().cold_values().cool(UINT64_MAX, 1'000'000);
    }
    const auto reads = [this] { return static_cast<int64_t>(server_.disk().waited_reads()); };
    const auto logged = [this] {
      return static_cast<int64_t>(server_.shard().engine().log_bytes());
    };
    const int64_t reads_before = reads(), logged_before = logged();
    const std::string reply = server_.run(call);
    return {reads() - reads_before, logged() - logged_before, std::ssize(reply), reply[0] == '-'};
  }

  Server& server() { return server_.server(); }

 private:
  static Options options() {
    Options options;
    options.resp_max_bulk_bytes = 1 << 20;
    options.collections.large_bytes = 2 * kPageBytes;
    options.collections.part_bytes = kPageBytes;
    options.collections.stream_node_max_entries = kPageBytes / kElementBytes;
    return options;
  }

  DiskServer server_;
  std::string image_;
  Seq restored_at_ = 0;
};

bool grows(const Cost& small, const Cost& large) {
  constexpr int64_t kSlackBytes = (kLarge - kSmall) * kElementBytes / 3;
  const int64_t allowed = kSlackBytes + 2 * (large.reply_bytes - small.reply_bytes);
  return (large.reads - small.reads) * kPageBytes > allowed ||
         large.logged_bytes - small.logged_bytes > allowed;
}

// Those that block do the same work as their plain forms, and the others leave the client in a
// state of its own, or name another server.
std::vector<const Command*> commands_with_keys(Server& server) {
  std::vector<const Command*> found;
  const auto add = [&found](const Command& command) {
    const std::string& name = command.full_name;
    const bool waits = command.has(kBlocking) && !name.starts_with("xread");
    if (waits || command.has(kPubSub) || name == "watch" || name == "migrate") return;
    if (command.spec.handler && command.spec.keys[0].has_keys()) found.push_back(&command);
  };
  for (const auto& command : server.commands().commands()) {
    add(*command);
    for (const auto& sub : command->subcommands) add(*sub);
  }
  return found;
}

}  // namespace

TEST_CASE("command cost: only the commands that LIMITS names take longer turns on larger values" *
          doctest::test_suite("slow")) {
  constexpr int kTries = 40, kCalls = 6;
  std::set<std::string> found;
  int measured = 0;
  for (const std::string type : {"SET", "RPUSH", "XADD", "HSET", "SADD", "ZADD"}) {
    Subject small(type, kSmall), large(type, kLarge);
    SeededRandom random(1);
    RandomCommands calls(random, {"big", "big", "other"});
    for (const Command* command : commands_with_keys(small.server())) {
      for (int tries = 0, taken = 0; tries < kTries && taken < kCalls; ++tries) {
        const Words call = calls.call(*command);
        if (std::ranges::count(call, "big") == 0 || std::ranges::count(call, "BLOCK") > 0) continue;
        const bool cold = taken % 3 != 2;
        const Cost on_small = small.measure(call, cold);
        if (on_small.refused) continue;
        ++taken;
        ++measured;
        if (!grows(on_small, large.measure(call, cold))) continue;
        found.insert(command->full_name);
        if (kLinearInRedis.contains(command->full_name)) continue;
        INFO(type << ": " << fmt::format("{}", fmt::join(call, " ")));
        CHECK(kInOneStep.contains(command->full_name));
      }
    }
  }
  CHECK(measured > 1000);
  CHECK(std::ranges::includes(found, kInOneStep));
}

}  // namespace holdfast::command_cost_test

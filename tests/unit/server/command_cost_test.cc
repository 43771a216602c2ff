// What a command costs the other clients must not grow with data that it neither takes nor returns.
//
// Each call is made on data of two sizes, which is hot, paged or cold. Three things are counted:
// the steps of the longest turn (tests/support/counted_steps.h), the most bytes that a turn waits
// for, and the bytes that are logged.
#include <doctest/doctest.h>
#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <regex>
#include <set>

#include "replica/required_format.h"
#include "tests/support/counted_steps.h"
#include "tests/support/disk_server.h"
#include "tests/unit/server/command_cost_cases.h"

namespace holdfast::command_cost_test {
namespace {

using Words = std::vector<std::string>;

// Even the small data has more elements and pages than any of the slices in which the server frees
// or reads ahead.
constexpr int64_t kSmall = 1500, kLarge = 4500;  // elements
constexpr int64_t kElementBytes = 100, kElementsInPage = 2, kPageBytes = 512;
constexpr int64_t kRestMs = 200;
constexpr char kLibrary[] =
    "#!lua name=library\n redis.register_function{function_name = 'one', "
    "callback = function() return 1 end, flags = {'no-writes'}}";

// A hot value is whole, a paged one is in parts, and a cold one has those on the device only.
enum class State : uint8_t { kHot, kPaged, kCold };
constexpr std::string_view kStateNames[] = {"hot", "paged", "cold"};

struct Cost {
  int64_t steps = 0, waited_bytes = 0, logged_bytes = 0, reply_bytes = 0;
  bool refused = false, cooled = false, decoded_whole = false;
};

Words split(std::string_view text, std::string_view separator) {
  Words parts;
  while (!text.empty()) {
    const size_t end = std::min(text.find(separator), text.size());
    parts.emplace_back(text.substr(0, end));
    text.remove_prefix(std::min(end + separator.size(), text.size()));
  }
  return parts;
}

std::string content_of(const std::string& bulk) {
  const size_t begin = bulk.find('\n') + 1;
  return begin == bulk.size() ? "" : bulk.substr(begin, bulk.size() - begin - 2);
}

class Subject {
 public:
  Subject(const Data& data, int64_t elements, State state)
      : elements_(elements), state_(state), is_whole_(data.is_whole), server_(options(state)) {
    server_.keyspace().set_limits(options(state).collections);
    require_format(server_.shard().engine(), kNewestFormat);
    // The cycle of expiry has turns of its own, which would hide those of a command.
    REQUIRE(server_.run({"DEBUG", "SET-ACTIVE-EXPIRE", "0"}) == "+OK\r\n");
    REQUIRE(server_.run({"FUNCTION", "LOAD", kLibrary})[0] == '$');
    server_.run({"SET", "big", "v"});
    payload_ = content_of(server_.run({"DUMP", "big"}));
    server_.run({"DEL", "big"});
    middle_ = content_of(run_script("return e(n / 2)"));
    run_script(data.script);
    server_.save();
    server_.advance_ms(kRestMs);
  }

  bool has_value() { return server_.run({"EXISTS", "big"}) == ":1\r\n"; }

  // Each case runs in a copy of this process, so all of them begin with the same state.
  Cost measure(const std::string& calls) {
    void* shared =
        mmap(nullptr, sizeof(Cost), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    REQUIRE(shared != MAP_FAILED);
    Cost& cost = *new (shared) Cost;
    const pid_t child = fork();
    if (child == 0) {
      play(split(calls, "; "), cost);
      _exit(0);
    }
    int status = -1;
    REQUIRE(waitpid(child, &status, 0) == child);
    REQUIRE(status == 0);
    const Cost result = cost;
    munmap(shared, sizeof(Cost));
    return result;
  }

 private:
  void play(const Words& calls, Cost& cost) noexcept {
    std::string before;
    for (size_t i = 0; i + 1 < calls.size(); ++i) {
      before = server_.run(words_of(calls[i]));
      cost.refused |= before[0] == '-';
    }
    server_.advance_ms(kRestMs);
    if (state_ == State::kCold) {
      cost.cooled |= server_.keyspace().parts().cool(UINT64_MAX, true) > 0;
      cost.cooled |= server_.keyspace().parts().cool_recent(UINT64_MAX) > 0;
      cost.cooled |= server_.shard().cold_values().cool(UINT64_MAX, 1'000'000) > 0;
      server_.advance_ms(kRestMs);
    }
    // The window of reading ahead follows this share, and must be smaller than the data.
    server_.keyspace().parts().set_memory(0, 4 << 20);
    int64_t waited_bytes = 0;
    server_.disk().on_waited_read(
        [&](size_t bytes) { waited_bytes += static_cast<int64_t>(bytes); });
    server_.reactor().add_hook([&] {
      cost.steps = std::max(cost.steps, std::exchange(counted_steps, 0));
      cost.waited_bytes = std::max(cost.waited_bytes, std::exchange(waited_bytes, 0));
    });
    const uint64_t logged = server_.shard().engine().log_bytes();
    const uint64_t fetched = server_.shard().cold_values().stats().fetched;
    Words words = words_of(calls.back());
    if (words.back() == "CURSOR") {  // the number that ends the reply before
      words.back() = split(before.substr(before.rfind(':') + 1), "\r")[0];
    }
    counted_steps = 0;
    const std::string reply = server_.run(words);
    server_.advance_ms(kRestMs);  // What a command leaves to later turns counts too.
    cost.logged_bytes = static_cast<int64_t>(server_.shard().engine().log_bytes() - logged);
    cost.decoded_whole = is_whole_ && server_.shard().cold_values().stats().fetched > fetched;
    cost.reply_bytes = std::ssize(reply);
    cost.refused |= reply.empty() || reply[0] == '-';
  }

  static Options options(State state) {
    Options options;
    options.collections.list_max_listpack_size = kElementsInPage;
    options.collections.stream_node_max_entries = kElementsInPage;
    options.collections.document_bytes = options.collections.segment_rows = kPageBytes;
    if (state == State::kHot) return options;
    options.collections.large_bytes = 2 * kPageBytes;
    options.collections.part_bytes = kPageBytes;
    return options;
  }

  // The elements are in the order of their numbers, and hardly compress.
  std::string run_script(std::string_view script) {
    const std::string prelude =
        "local n, call = tonumber(ARGV[1]), redis.call local function e(i) return "
        "(10000 + i) .. redis.sha1hex(i) .. redis.sha1hex(-i) .. redis.sha1hex(i .. 'e'):sub(26) "
        "end ";
    std::string reply =
        server_.run({"EVAL", prelude + std::string(script), "0", std::to_string(elements_)});
    REQUIRE_MESSAGE(reply[0] != '-', reply);
    return reply;
  }

  Words words_of(const std::string& call) const {
    Words words;
    for (const std::string& pattern : split(call, " ")) {
      std::string& word = words.emplace_back();
      for (const char c : pattern) {
        if (c == '#') {
          word += std::to_string(elements_ / 2);
        } else if (c == '@' && pattern.ends_with('@')) {
          word += middle_;
        } else if (c == '%') {
          word += payload_;
        } else {
          word += c == '~' ? ' ' : c;
        }
      }
    }
    return words;
  }

  const int64_t elements_;
  const State state_;
  const bool is_whole_;
  DiskServer server_;
  std::string middle_, payload_;
};

// The allowance is for deeper trees and the like. A walk exceeds it, because it takes several steps
// for each element.
bool takes_more_steps(const Cost& small, const Cost& large) {
  return large.steps > small.steps + small.steps / 8 + (kLarge - kSmall);
}

// A reply's bytes may have to be read, and the device reads whole blocks for small pages.
bool waits_longer(const Cost& small, const Cost& large) {
  constexpr int64_t kBlockBytes = 4096;
  const int64_t pages =
      4 + (large.reply_bytes - small.reply_bytes) / (kElementsInPage * kElementBytes);
  return large.waited_bytes > small.waited_bytes + pages * kBlockBytes;
}

bool logs_more(const Cost& small, const Cost& large) {
  return large.logged_bytes > small.logged_bytes + (kLarge - kSmall);
}

std::string describe(const Cost& cost) {
  return fmt::format("{} steps, {} bytes waited for, {} logged", cost.steps, cost.waited_bytes,
                     cost.logged_bytes);
}

Words measured_call(const std::string& calls) { return split(split(calls, "; ").back(), " "); }

// `needed` gets the listed cases that have shown themselves.
void check_cases(const Data& cases, const std::string& title, Subject& small, Subject& large,
                 std::set<std::string>& needed) {
  for (const auto list : {&Data::flat, &Data::linear, &Data::listed}) {
    for (const std::string& calls : split(cases.*list, ", ")) {
      INFO(title << calls);
      const Cost on_small = small.measure(calls), on_large = large.measure(calls);
      INFO(describe(on_small) << "; on more data, " << describe(on_large));
      CHECK_FALSE((on_small.refused || on_large.refused));
      if (list != &Data::listed) CHECK_FALSE(waits_longer(on_small, on_large));
      if (list == &Data::flat) CHECK_FALSE(logs_more(on_small, on_large));
      if (list == &Data::linear || !takes_more_steps(on_small, on_large)) continue;
      if (list == &Data::listed) needed.insert(calls);
      CHECK_MESSAGE((list == &Data::listed || on_large.decoded_whole), "its longest turn grows");
    }
  }
}

Words all_cases(std::string_view Data::* list) {
  Words all = split(kAnyValue.*list, ", ");
  for (const Data& data : kData)
    std::ranges::copy(split(data.*list, ", "), std::back_inserter(all));
  return all;
}

// Devices, libraries of functions and shared settings are not in the keyspace.
bool works_on_data(const Command& command) {
  if (command.on_device() || command.has(kOnShared)) return false;
  if (command.full_name.starts_with("function|")) return false;
  return command.spec.keys[0].has_keys() || command.has(kWrite) || command.has(kReadonly);
}

}  // namespace

TEST_CASE("command cost: each command on data has a case") {
  CommandFixture f;
  const CommandTable& table = f.server().commands();
  std::set<const Command*> called;
  for (const auto list : {&Data::flat, &Data::linear, &Data::listed}) {
    for (const std::string& calls : all_cases(list)) {
      const Words words = measured_call(calls);
      const Command* command = table.find(words[0]);
      REQUIRE_MESSAGE(command != nullptr, calls);
      called.insert(command->called(std::vector<std::string_view>(words.begin(), words.end())));
    }
  }
  const auto check = [&called](const Command& command) {
    if (works_on_data(command)) CHECK_MESSAGE(called.contains(&command), command.full_name);
  };
  for (const auto& command : table.commands()) {
    check(*command);
    for (const auto& subcommand : command->subcommands) check(*subcommand);
  }
}

TEST_CASE("command cost: LIMITS names each command that is listed here") {
  std::ifstream page("docs/LIMITS.md");
  std::string names, heading;
  for (std::string line; std::getline(page, line);) {
    if (line.starts_with("## ")) heading = line;
    if (heading != "## What makes other clients wait" || !line.starts_with("| ")) continue;
    names += split(line, "|")[1];
  }
  for (const std::string& calls : all_cases(&Data::listed)) {
    const std::regex name("`" + measured_call(calls)[0] + "[` ]");
    CHECK_MESSAGE(std::regex_search(names, name), calls);
  }
}

TEST_CASE("command cost: only the listed commands take longer turns on more data" *
          doctest::test_suite("slow")) {
  counted_steps = 0;
  CommandFixture().run({"PING"});
  const bool counts_steps = counted_steps > 0;
  std::set<std::string> needed;
  for (const Data& data : kData) {
    for (const State state : {State::kHot, State::kPaged, State::kCold}) {
      if (!counts_steps && state != State::kCold) continue;  // Only cold data is read.
      const std::string title =
          fmt::format("{}, {}: ", data.name, kStateNames[static_cast<size_t>(state)]);
      Subject small(data, kSmall, state), large(data, kLarge, state);
      CHECK_MESSAGE(large.measure("PING").cooled == (state == State::kCold), title);
      check_cases(data, title, small, large, needed);
      if (!small.has_value()) continue;
      check_cases(kAnyValue, title, small, large, needed);
      if (state != State::kHot && data.name != "string") {
        check_cases(kLargeValue, title, small, large, needed);
      }
    }
  }
  if (!counts_steps) return;
  for (const std::string& excuse : all_cases(&Data::listed)) {
    CHECK_MESSAGE(needed.contains(excuse), excuse << " does not grow any more");
  }
}

TEST_CASE("command cost: the time to live of a cold value is told without reading it") {
  DiskServer server;
  server.run({"SET", "k", std::string(5000, 'v'), "PXAT", "4000000000000"});
  server.save();
  REQUIRE(server.shard().cold_values().cool(UINT64_MAX, 1'000'000) > 0);
  const uint64_t reads = server.disk().reads();
  CHECK(server.run({"PEXPIRETIME", "k"}) == ":4000000000000\r\n");
  CHECK(server.run({"EXPIRETIME", "k"}) == ":4000000000\r\n");
  CHECK(server.run({"TTL", "k"}).starts_with(":2232"));
  CHECK(server.run({"PTTL", "k"}).starts_with(":2232"));
  CHECK(server.disk().reads() == reads);
}

}  // namespace holdfast::command_cost_test

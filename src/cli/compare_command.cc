// `holdfast compare`: see tools.h.
//
// All keys of the other server are compared, and then it is asked for all that are here. Keys that
// differ are looked at again, a little later: what was written between two answers, or was still on
// its way, is no difference.

#include <poll.h>

#include <algorithm>
#include <memory>
#include <set>
#include <vector>

#include "base/text/parse_number.h"
#include "base/text/quoted.h"
#include "cli/shard_finder.h"
#include "cli/tool_output.h"
#include "cli/tools.h"
#include "cli/value_comparison.h"
#include "node/info_reply.h"

namespace holdfast {
namespace {

constexpr size_t kMostDoubts = 1000;     // keys that are looked at again together
constexpr size_t kMostDifferent = 1000;  // then it is enough
constexpr int kMostLooks = 10, kSettleMs = 100;

class Comparison {
 public:
  Comparison(RespClient& there, RespClient& here)
      : there_(there), here_(here), both_(there, here), itself_(there, there) {}

  Status run() {
    Status status = both_.begin();
    if (status.ok()) status = itself_.begin();
    if (!status.ok()) return status;
    const Result<std::set<int>> databases = find_databases();
    if (!databases.ok()) return databases.status();
    for (const int db : databases.value()) {
      for (RespClient* from : {&there_, &here_}) {
        if (status.ok()) status = select(db);
        if (status.ok()) status = compare_keys_of(*from);
      }
      if (status.ok()) status = settle();
    }
    return status;
  }

  bool equal() const { return different_.empty() && changing_ == 0; }

  void print() const {
    constexpr size_t kShown = 20;
    for (size_t i = 0; i < std::min(kShown, different_.size()); ++i) {
      const Different& one = different_[i];
      say("db{} {}: {}", one.db, quoted(one.key, kQuotedBytes), one.what);
    }
    if (different_.size() > kShown) say("...");
    if (changing_ > 0) {
      say("{} keys change too often to be compared: stop the clients that write them", changing_);
    }
    if (full()) {
      say("{} keys differ; the remaining keys were not compared", different_.size());
    } else if (different_.empty()) {
      say("{} keys are equal", keys_ - changing_);
    } else {
      say("{} of {} keys differ", different_.size(), keys_);
    }
  }

 private:
  struct Different {
    int db;
    std::string key, what;
  };

  bool full() const { return different_.size() >= kMostDifferent; }

  Result<std::set<int>> find_databases() {
    std::set<int> found;
    for (RespClient* server : {&there_, &here_}) {
      const Result<RespValue> info = server->ask_ok({"INFO", "keyspace"});
      if (!info.ok()) return info.status();
      std::string_view text = info.value().text;
      for (size_t at = 0; (at = text.find("\ndb", at)) != std::string_view::npos;) {
        at += 3;
        int db = 0;
        const std::string_view digits = text.substr(at, text.find(':', at) - at);
        if (parse_number(digits, &db) == std::errc()) found.insert(db);
      }
    }
    return found;
  }

  Status select(int db) {
    db_ = db;
    for (RespClient* server : {&there_, &here_}) {
      const Result<RespValue> answer = server->ask({"SELECT", std::to_string(db)});
      if (!answer.ok()) return answer.status();
      if (answer.value().error()) {
        return Status::unavailable("database " + std::to_string(db) + ": " + answer.value().text);
      }
    }
    return {};
  }

  Status compare_keys_of(RespClient& server) {
    constexpr const char* kCount = "256";
    const bool first = &server == &there_;
    std::string cursor = "0";
    do {
      const Result<RespValue> part = server.ask_ok({"SCAN", cursor, "COUNT", kCount});
      if (!part.ok()) return part.status();
      cursor = part.value().elements[0].text;
      std::vector<std::string> keys;
      for (const RespValue& key : part.value().elements[1].elements) keys.push_back(key.text);
      const auto found = both_.find(keys, first);
      if (!found.ok()) return found.status();
      for (const ValueComparison::Difference& one : found.value()) doubts_.push_back(one.key);
      if (first) keys_ += keys.size();
      if (progress_.due()) ProgressLine::show(fmt::format("{} keys", keys_));
      if (doubts_.size() < kMostDoubts) continue;
      if (const Status settled = settle(); !settled.ok()) return settled;
    } while (cursor != "0" && !full());
    return {};
  }

  // Until they are equal, or are known to differ.
  Status settle() {
    std::ranges::sort(doubts_);
    const auto again = std::ranges::unique(doubts_);
    doubts_.erase(again.begin(), again.end());
    std::vector<ValueComparison::Difference> last;
    for (int looks = 0; looks < kMostLooks && !doubts_.empty(); ++looks) {
      ::poll(nullptr, 0, kSettleMs);
      auto found = both_.find(std::exchange(doubts_, {}));
      if (!found.ok()) return found.status();
      last = std::move(found.value());
      for (const ValueComparison::Difference& one : last) doubts_.push_back(one.key);
    }
    const auto changes = itself_.find(std::exchange(doubts_, {}));
    if (!changes.ok()) return changes.status();
    for (ValueComparison::Difference& one : last) {
      if (std::ranges::count(changes.value(), one.key, &ValueComparison::Difference::key) > 0) {
        ++changing_;
      } else {
        if (one.what == "only here") ++keys_;
        different_.push_back({db_, std::move(one.key), std::move(one.what)});
      }
    }
    return {};
  }

  RespClient& there_;
  RespClient& here_;
  ValueComparison both_, itself_;
  ProgressLine progress_;
  int db_ = 0;
  uint64_t keys_ = 0, changing_ = 0;
  std::vector<std::string> doubts_;  // keys of this database that differed
  std::vector<Different> different_;
};

Result<Address> address_of_other(const CompareCommand& command, RespClient& here) {
  if (!command.other.empty()) return Address::parse(command.other);
  const Result<RespValue> info = here.ask({"INFO", "replication"});
  if (!info.ok()) return info.status();
  const std::string_view host = info_field(info.value().text, "master_host");
  uint16_t port = 0;
  if (host.empty() ||
      parse_number(info_field(info.value().text, "master_port"), &port) != std::errc()) {
    return Status::invalid(
        "this server is not a replica: give the HOST:PORT of the server to compare it with");
  }
  return Address::tcp(std::string(host), port);
}

Result<bool> compare(const CompareCommand& command) {
  const auto here = connect_to(at_primary(command.server));
  if (!here.ok()) return here.status();
  const Result<Address> other = address_of_other(command, *here.value());
  if (!other.ok()) return other.status();
  ServerChoice source = command.source;
  source.host = other.value().host;
  source.port = other.value().port;
  const auto there = connect_to(source);
  if (!there.ok()) return there.status();
  constexpr size_t kLargestElement = 512 << 20;
  for (const auto* server : {&here, &there}) server->value()->expect_replies_of(kLargestElement);
  Comparison comparison(*there.value(), *here.value());
  const Status done = comparison.run();
  ProgressLine::clear();
  if (!done.ok()) return done;
  comparison.print();
  return comparison.equal();
}

}  // namespace

ExitCode run_compare(const CompareCommand& command) {
  const Result<bool> equal = compare(command);
  if (equal.ok()) return equal.value() ? ExitCode::kOk : ExitCode::kUnhealthy;
  const bool usage = equal.status().code() == Code::kInvalid;
  return fail(usage ? ExitCode::kUsage : ExitCode::kUnavailable, equal.status().message());
}

}  // namespace holdfast

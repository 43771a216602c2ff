// `holdfast compare`: see tools.h.
//
// All keys of the other server are compared, and then it is asked for all that are here. Keys that
// differ are looked at again, a little later: what was written between two answers, or was still on
// its way, is no difference. Of a Redis Cluster, each key is read at the primary that has its slot.

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "base/text/parse_number.h"
#include "base/text/quoted.h"
#include "cli/import/source_nodes.h"
#include "cli/key_scan.h"
#include "cli/shard_finder.h"
#include "cli/tool_output.h"
#include "cli/tools.h"
#include "cli/value_comparison.h"
#include "cli/wait.h"
#include "node/info_reply.h"

namespace holdfast {
namespace {

constexpr size_t kMostDoubts = 1000;     // keys that are looked at again together
constexpr size_t kMostDifferent = 1000;  // then it is enough
constexpr int kMostLooks = 10, kSettleMs = 100;

// A node of a Holdfast cluster can be compared only if it is the primary of all shards.
Status check_has_all_slots(RespClient& server) {
  const Result<RespValue> about = server.ask_ok({"INFO", "server"});
  if (!about.ok()) return about.status();
  const std::string_view role = info_field(about.value().text, "holdfast_role");
  if (role.empty() || role == "standalone" || role == "gateway") return {};
  const auto primaries = ShardFinder(server.address(), server.credentials()).primaries();
  if (!primaries.ok()) return primaries.status();
  if (primaries.value().size() == 1 && server.ask_ok({"TYPE", "any"}).ok()) return {};
  return Status::unavailable(
      "a node has only a part of the keys; to compare a cluster, give the port of a gateway");
}

class Comparison {
 public:
  Comparison(RespClient& here, const Address& other, const Credentials& credentials)
      : here_(here), other_(other, credentials, {}) {}

  Status run() {
    Status status = connect();
    if (!status.ok()) return status;
    const Result<std::set<int>> databases = find_databases();
    if (!databases.ok()) return databases.status();
    for (const int db : databases.value()) {
      if (status.ok()) status = select(db);
      for (RespClient* from : servers_) {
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

  // The other server, or one primary of its cluster.
  struct Source {
    Source(RespClient& there, RespClient& here) : both(there, here), itself(there, there) {}

    ValueComparison both, itself;
  };
  using Differences = std::vector<ValueComparison::Difference>;

  Status connect() {
    other_.stay_at_given_holdfast();
    Status status = check_has_all_slots(here_);
    if (status.ok()) status = other_.connect();
    for (SourceNodes::Node* node : other_.primaries()) {
      Source& source = sources_.try_emplace(node, node->client, here_).first->second;
      if (status.ok()) status = check_has_all_slots(node->client);
      if (status.ok()) status = source.both.begin();
      if (status.ok()) status = source.itself.begin();
      servers_.push_back(&node->client);
    }
    servers_.push_back(&here_);
    here_.expect_replies_of(kLargestElement);
    return status;
  }

  Result<Differences> find(ValueComparison Source::* comparison,
                           const std::vector<std::string>& keys, bool values = true) {
    Differences all;
    for (auto& [owner, source] : sources_) {
      std::vector<std::string> its_keys;
      for (const std::string& key : keys) {
        if (&other_.owner_of(key) == owner) its_keys.push_back(key);
      }
      const Result<Differences> found = (source.*comparison).find(its_keys, values);
      if (!found.ok()) return found.status();
      all.insert(all.end(), found.value().begin(), found.value().end());
    }
    return all;
  }

  bool full() const { return different_.size() >= kMostDifferent; }

  Result<std::set<int>> find_databases() {
    std::set<int> found;
    for (RespClient* server : servers_) {
      const auto counts = ask_databases(*server, db_);
      if (!counts.ok()) return counts.status();
      for (const auto& [db, keys] : counts.value()) found.insert(db);
    }
    return found;
  }

  Status select(int db) {
    db_ = db;
    for (RespClient* server : servers_) {
      if (const Status selected = select_database(*server, db); !selected.ok()) return selected;
    }
    return {};
  }

  Status compare_keys_of(RespClient& server) {
    constexpr size_t kCount = 256;
    const bool first = &server != &here_;
    const Status scanned = scan_keys(server, kCount, [&](const std::vector<std::string>& keys) {
      if (full()) return Status::stale({});  // This only ends the scan.
      const auto found = find(&Source::both, keys, first);
      if (!found.ok()) return found.status();
      for (const ValueComparison::Difference& one : found.value()) doubts_.push_back(one.key);
      if (first) keys_ += keys.size();
      if (progress_.due()) ProgressLine::show(fmt::format("{} keys", keys_));
      return doubts_.size() < kMostDoubts ? Status() : settle();
    });
    return full() ? Status() : scanned;
  }

  // Until they are equal, or are known to differ.
  Status settle() {
    std::ranges::sort(doubts_);
    const auto again = std::ranges::unique(doubts_);
    doubts_.erase(again.begin(), again.end());
    Differences last;
    for (int looks = 0; looks < kMostLooks && !doubts_.empty(); ++looks) {
      pause_ms(kSettleMs);
      auto found = find(&Source::both, std::exchange(doubts_, {}));
      if (!found.ok()) return found.status();
      last = std::move(found.value());
      for (const ValueComparison::Difference& one : last) doubts_.push_back(one.key);
    }
    const auto changes = find(&Source::itself, std::exchange(doubts_, {}));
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

  RespClient& here_;
  SourceNodes other_;
  std::map<const SourceNodes::Node*, Source> sources_;
  std::vector<RespClient*> servers_;  // the sources, and then this server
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

Status check_no_redis_cluster(RespClient& here) {
  const Result<RespValue> about = here.ask({"INFO"});
  if (!about.ok()) return about.status();
  if (info_field(about.value().text, "cluster_enabled") != "1" ||
      !info_field(about.value().text, "holdfast_version").empty()) {
    return {};
  }
  SourceNodes nodes(here.address(), here.credentials(), {});
  const Status found = nodes.connect();
  if (!found.ok() || (nodes.primaries().size() == 1 && here.ask_ok({"TYPE", "any"}).ok()))
    return found;
  return Status::invalid("a Redis Cluster can only be the other server: give it as HOST:PORT");
}

// The error kInvalid means a mistake on the command line.
Result<bool> compare(const CompareCommand& command) {
  const Result<Credentials> credentials = command.server.credentials();
  if (!credentials.ok()) return credentials.status();
  ShardFinder finder(command.server, credentials.value());
  // A gateway does not say whom its group replicates.
  if (command.other.empty()) finder.look_behind_gateways();
  const auto here = connect_to(finder.at_primary(command.server));
  if (!here.ok()) return here.status();
  const Result<Address> other = address_of_other(command, *here.value());
  if (!other.ok()) return other.status();
  ServerChoice source = command.source;
  source.host = other.value().host;
  const Result<Credentials> there = source.credentials();
  const Status usable = there.ok() ? check_no_redis_cluster(*here.value()) : there.status();
  if (!usable.ok()) return usable;
  Comparison comparison(*here.value(), other.value(), there.value());
  const Status done = comparison.run();
  ProgressLine::clear();
  if (!done.ok()) return Status::unavailable(done.message());
  comparison.print();
  return comparison.equal();
}

}  // namespace

ExitCode run_compare(const CompareCommand& command) {
  const Result<bool> equal = compare(command);
  if (equal.ok()) return equal.value() ? ExitCode::kOk : ExitCode::kUnhealthy;
  return fail(equal.status());
}

}  // namespace holdfast

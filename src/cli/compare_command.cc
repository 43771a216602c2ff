// `holdfast compare`: see tools.h.
//
// All keys of the other server are compared, and then it is asked for all that are here. Keys that
// differ are looked at again, a little later: what was written between two answers, or was still on
// its way, is no difference. Of a Redis Cluster, each key is read at the primary that has its slot.

#include <poll.h>

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "base/text/parse_number.h"
#include "base/text/quoted.h"
#include "cli/key_scan.h"
#include "cli/shard_finder.h"
#include "cli/tool_output.h"
#include "cli/tools.h"
#include "cli/value_comparison.h"
#include "node/info_reply.h"
#include "resp/protocol/refusals.h"
#include "store/key.h"

namespace holdfast {
namespace {

constexpr size_t kMostDoubts = 1000;     // keys that are looked at again together
constexpr size_t kMostDifferent = 1000;  // then it is enough
constexpr int kMostLooks = 10, kSettleMs = 100;

// "HOST:PORT" of the primary to which the server redirects each slot; empty where it answers
// itself, as a gateway or a single server does for all.
Result<std::vector<std::string>> find_redirections(RespClient& server) {
  std::vector<std::string> owners(kSlotCount);
  const Result<RespValue> about = server.ask_ok({"INFO"});
  if (!about.ok()) return about.status();
  if (info_field(about.value().text, "cluster_enabled") != "1") return owners;
  const Result<RespValue> ranges = server.ask_ok({"CLUSTER", "SLOTS"});
  if (!ranges.ok()) {
    // A gateway redirects nothing, so its user needs no right to list the slots.
    const bool is_gateway = info_field(about.value().text, "holdfast_role") == "gateway";
    if (is_gateway && ranges.status().message().find("NOPERM") != std::string::npos) return owners;
    return ranges.status();
  }
  int64_t covered = 0;
  for (const RespValue& range : ranges.value().elements) {
    if (range.elements.size() < 2) continue;
    const int64_t first = range.elements[0].number, last = range.elements[1].number;
    if (first < 0 || first > last || last >= int64_t{kSlotCount}) continue;
    covered += last - first + 1;
    uint64_t key = 0;
    while (slot_of(std::to_string(key)) != first) ++key;
    const Result<RespValue> answer = server.ask({"TYPE", std::to_string(key)});
    if (!answer.ok()) return answer.status();
    const std::string& text = answer.value().text;
    if (!answer.value().error()) continue;
    const std::optional<Redirect> moved = parse_redirect(text);
    if (!moved || moved->asks) return Status::unavailable("TYPE: " + text);
    if (!info_field(about.value().text, "holdfast_version").empty()) {
      return Status::unavailable(
          "a node has only a part of the keys; to compare a cluster, give the port of a gateway");
    }
    std::fill(owners.begin() + first, owners.begin() + last + 1, moved->address.to_string());
  }
  if (covered == int64_t{kSlotCount}) return owners;
  return Status::unavailable(
      fmt::format("the cluster serves only {} of {} slots: compare again when it serves all",
                  covered, kSlotCount));
}

class Comparison {
 public:
  explicit Comparison(RespClient& here) : here_(here) {}

  Status run(const ServerChoice& other) {
    Status status = check_here();
    if (status.ok()) status = connect(other);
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
    Source(std::unique_ptr<RespClient> connected, RespClient& here)
        : client(std::move(connected)), both(*client, here), itself(*client, *client) {}

    std::unique_ptr<RespClient> client;
    ValueComparison both, itself;
  };
  using Differences = std::vector<ValueComparison::Difference>;

  Status check_here() {
    const auto owners = find_redirections(here_);
    if (!owners.ok()) return owners.status();
    if (std::ranges::all_of(owners.value(), &std::string::empty)) return {};
    return Status::invalid("a Redis Cluster can only be the other server: give it as HOST:PORT");
  }

  Status connect(const ServerChoice& other) {
    const auto given = connect_to(other);
    if (!given.ok()) return given.status();
    const auto owners = find_redirections(*given.value());
    if (!owners.ok()) return owners.status();
    for (const std::string& owner : owners.value()) {
      if (!sources_.contains(owner)) {
        if (const Status added = add_source(owner, other); !added.ok()) return added;
      }
      by_slot_.push_back(&sources_.at(owner));
    }
    servers_.push_back(&here_);
    for (RespClient* server : servers_) server->expect_replies_of(kLargestElement);
    return {};
  }

  // Redis writes an IPv6 address without brackets, and no host if it is the one that was asked.
  Status add_source(const std::string& owner, ServerChoice at) {
    if (!owner.empty()) {
      const size_t colon = owner.rfind(':');
      if (colon == owner.npos || parse_number(owner.substr(colon + 1), &at.port) != std::errc()) {
        return Status::unavailable("the cluster redirects to " + owner +
                                   ", which is not HOST:PORT");
      }
      if (colon > 0) at.host = owner.substr(0, colon);
    }
    auto client = connect_to(at);
    if (!client.ok()) return client.status();
    Source& source = sources_.try_emplace(owner, std::move(client.value()), here_).first->second;
    servers_.push_back(source.client.get());
    const Status begun = source.both.begin();
    return begun.ok() ? source.itself.begin() : begun;
  }

  Result<Differences> find(ValueComparison Source::* comparison,
                           const std::vector<std::string>& keys, bool values = true) {
    Differences all;
    for (auto& [owner, source] : sources_) {
      std::vector<std::string> its_keys;
      for (const std::string& key : keys) {
        if (by_slot_[slot_of(key)] == &source) its_keys.push_back(key);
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
      ::poll(nullptr, 0, kSettleMs);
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
  std::map<std::string, Source> sources_;  // by the names of find_redirections()
  std::vector<const Source*> by_slot_;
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
  source.port = other.value().port;
  Comparison comparison(*here.value());
  const Status done = comparison.run(source);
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

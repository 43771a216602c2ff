// See source_changes.h.
#include "cli/import/source_changes.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/clock.h"
#include "base/text/parse_number.h"
#include "cli/key_scan.h"
#include "node/info_reply.h"

namespace holdfast {
namespace {

constexpr int kChecksUntilMute = 3;
constexpr const char* kFlushed = "a database was flushed or swapped";

}  // namespace

SourceChanges::SourceChanges(SourceNodes& source, DatabaseChoice databases, Backlog& backlog)
    : source_(source),
      databases_(databases),
      backlog_(backlog),
      watched_(source.primaries().size()),
      written_ns_(RealClock().mono_ns()) {}

Status SourceChanges::at(size_t primary, const Status& status) const {
  return {status.code(),
          source_.primaries()[primary]->address.to_string() + ": " + status.message()};
}

Result<ChangeFeed*> SourceChanges::replicate(size_t primary) {
  HF_ASSERT(watched_[primary].feed == nullptr);
  auto feed = std::make_unique<ChangeFeed>(source_.credentials());
  const Status begun = feed->replicate(source_.primaries()[primary]->address);
  if (!begun.ok()) return at(primary, begun);
  watched_[primary].feed = std::move(feed);
  return watched_[primary].feed.get();
}

Status SourceChanges::subscribe(size_t primary) {
  HF_ASSERT(watched_[primary].feed == nullptr);
  auto feed = std::make_unique<ChangeFeed>(source_.credentials());
  const Status begun = feed->subscribe(source_.primaries()[primary]->address);
  if (!begun.ok()) return at(primary, begun);
  watched_[primary].feed = std::move(feed);
  return {};
}

Status SourceChanges::read() {
  const int64_t now_ns = RealClock().mono_ns();
  // The feed that is furthest behind goes first, or a busy one could keep the backlog to itself.
  std::multimap<int64_t, size_t> by_age;
  for (size_t i = 0; i < watched_.size(); ++i) {
    if (watched_[i].feed != nullptr) by_age.emplace(watched_[i].feed->drained_ns(), i);
  }
  for (const auto& [drained_ns, primary] : by_age) {
    if (backlog_.full()) break;
    Watched& watched = watched_[primary];
    Status gap;
    const auto take = [&](Change change, std::span<const std::string_view> words) {
      if (change.is_vague) may_have_missed_ = true;
      if (change.flushes) gap = Status::stale(kFlushed);
      if (!change.keys.empty() && !change.maybe_expiry) {
        written_ns_ = now_ns;
        watched.heard = true;
        if (watched.unheard_checks >= kChecksUntilMute) gap = Status::stale("it now sends events");
      }
      for (DbKey& key : change.keys) {
        if (!databases_.wants(key.db, key.name)) continue;
        change.replayable ? backlog_.add(std::move(key), words, now_ns)
                          : backlog_.add(std::move(key), now_ns);
      }
      return gap.ok() && !backlog_.full();
    };
    const Status status = watched.feed->read_changes(take);
    if (!status.ok() || !gap.ok()) return at(primary, status.ok() ? gap : status);
  }
  return {};
}

Status SourceChanges::check() {
  for (size_t i = 0; i < watched_.size(); ++i) {
    const Result<RespValue> info = source_.primaries()[i]->client.ask_ok({"INFO", "all"});
    Status status = info.ok() ? check(watched_[i], info.value().text) : info.status();
    if (status.ok() && watched_[i].feed != nullptr) status = watched_[i].feed->keep_alive();
    if (!status.ok()) return at(i, status);
  }
  return source_.check_primaries();
}

// Keys that expire do not count among the changes since the last save. A save sets the count to 0.
Status SourceChanges::check(Watched& watched, const std::string& info) {
  std::string writes, flushes;
  uint64_t infos = 0;
  for (const auto& [name, value] : info_fields(info)) {
    if (name == "master_link_status" && value != "up") {
      return Status::unavailable(
          "it is a replica that has lost its master; import from the master");
    }
    if (name == "rdb_changes_since_last_save") writes = value;
    if (!name.starts_with("cmdstat_")) continue;
    const std::string_view counted = value.substr(0, value.find(','));  // "calls=3"
    const std::string_view calls = counted.substr(counted.find('=') + 1);
    if (name == "cmdstat_info") (void)parse_number(calls, &infos);
    if (name == "cmdstat_flushall" || name == "cmdstat_flushdb" || name == "cmdstat_swapdb") {
      if (calls != "0") flushes.append(name).append(calls);
    }
  }
  watched.is_gateway = info_field(info, "holdfast_role") == "gateway";
  watched.keys = keys_by_database(info);
  // A proxy may leave this section out, which must not pass for a source without keys.
  if (watched.keys.empty() && info.find("# Keyspace") == info.npos) {
    if (databases_.only < 0) {
      return Status::invalid(
          "its INFO does not list its databases; name one at the end of the URL, as in /0");
    }
    watched.keys[databases_.only] = 0;
  }
  std::erase_if(watched.keys, [this](const auto& each) { return !databases_.has(each.first); });
  if (!watched.keys.empty() && databases_.at_target(watched.keys.rbegin()->first) >= kDbCount) {
    return Status::invalid(fmt::format(
        "it has keys in database {}, and Holdfast has only {}; import one database at a time, and "
        "that one with --db",
        watched.keys.rbegin()->first, kDbCount));
  }
  watched.totals = {};
  for (const auto& [db, keys] : watched.keys) watched.totals.add(info, db);
  const bool is_first = !std::exchange(watched.checked, true);
  if (std::exchange(watched.flushes, flushes) != flushes && !is_first) {
    return Status::stale(kFlushed);
  }
  // Flushes and swaps send no event, so only their counts tell of them. Each check is an INFO: if
  // that count has not grown, then the counts are missing, or were reset.
  const bool has_events = watched.feed != nullptr && !watched.feed->replicates();
  if (std::exchange(watched.infos, infos) >= infos && has_events) may_have_missed_ = true;
  // A Holdfast sends no event for the messages of a feed, and a gateway does not count the flushes
  // and swaps that came through another.
  if (has_events && !info_field(info, "holdfast_version").empty()) may_have_missed_ = true;
  const bool differs = std::exchange(watched.writes, writes) != writes && !is_first;
  if (differs) written_ns_ = RealClock().mono_ns();
  // A write before the subscription has no event, and needs none, because the scan comes later.
  const bool had_events = std::exchange(watched.had_events, has_events);
  if (had_events && !watched.heard && (watched.unheard_checks > 0 || (differs && writes != "0"))) {
    ++watched.unheard_checks;
  }
  return {};
}

Result<std::map<int, uint64_t>> SourceChanges::databases_to_scan(size_t primary) {
  HF_ASSERT(watched_[primary].checked);
  if (!watched_[primary].is_gateway) return keys_at(primary);
  SourceNodes::Node& node = *source_.primaries()[primary];
  auto counts = ask_databases(node.client, node.db);
  if (!counts.ok()) return at(primary, counts.status());
  std::erase_if(counts.value(), [this](const auto& each) { return !databases_.has(each.first); });
  return counts;
}

// The count of an older gateway is only that of its busiest node.
bool SourceChanges::may_miss_writes() const {
  return std::ranges::any_of(watched_, [](const Watched& watched) {
    const bool is_told = watched.feed != nullptr && (watched.feed->replicates() || watched.heard);
    return (watched.writes.empty() || watched.is_gateway) && !is_told;
  });
}

void SourceChanges::note_write() { written_ns_ = RealClock().mono_ns(); }

bool SourceChanges::needs_events() const {
  return std::ranges::any_of(watched_, [](const Watched& watched) {
    return watched.feed == nullptr || !watched.feed->replicates();
  });
}

bool SourceChanges::hears_all() const {
  return !may_have_missed_ && !may_miss_writes() &&
         std::ranges::all_of(watched_, [](const Watched& watched) {
           return watched.feed != nullptr && (watched.heard || watched.unheard_checks == 0);
         });
}

KeyTotals SourceChanges::totals() const {
  KeyTotals sum;
  for (const Watched& watched : watched_) {
    sum.keys += watched.totals.keys;
    sum.expiring += watched.totals.expiring;
  }
  return sum;
}

int64_t SourceChanges::drained_ns() const {
  int64_t oldest_ns = RealClock().mono_ns();
  for (const Watched& watched : watched_) {
    if (watched.feed != nullptr) oldest_ns = std::min(oldest_ns, watched.feed->drained_ns());
  }
  return oldest_ns;
}

const Address* SourceChanges::mute() const {
  for (size_t i = 0; i < watched_.size(); ++i) {
    if (watched_[i].unheard_checks >= kChecksUntilMute) return &source_.primaries()[i]->address;
  }
  return nullptr;
}

}  // namespace holdfast

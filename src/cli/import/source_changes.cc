// See source_changes.h.
#include "cli/import/source_changes.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/clock.h"
#include "base/text/parse_number.h"
#include "base/text/quoted.h"
#include "cli/key_scan.h"
#include "cli/wait.h"
#include "node/info_reply.h"
#include "resp/command_table.h"
#include "server/all_commands.h"
#include "store/glob.h"

namespace holdfast {
namespace {

constexpr int kChecksUntilMute = 3;
constexpr const char* kFlushed = "a database was flushed or swapped";

// Each letter of notify-keyspace-events switches on a class of events. A class is named here by the
// ACL category of its commands; there is none for a command that is unknown.
uint32_t class_of_command(std::string_view name) {
  const Command* command = all_commands().find_full(name);
  if (command == nullptr || !command->has(kWrite)) return 0;
  if (name == "getex" || name == "getdel") return kCatKeyspace;
  if (name == "sort") return kCatList;
  const uint32_t categories = command->spec.categories;
  if ((categories & (kCatBitmap | kCatHyperLogLog)) != 0) return kCatString;
  if ((categories & kCatGeo) != 0) return kCatSortedSet;
  return categories & (kCatKeyspace | kCatString | kCatList | kCatSet | kCatSortedSet | kCatHash |
                       kCatStream | kCatJson);
}

// The work of consumer groups has no events, so their streams are compared in any case.
uint32_t class_due_after(std::string_view command) {
  for (const char* eventless : {"xreadgroup", "xack", "xnack", "xclaim", "xautoclaim"}) {
    if (command == eventless) return 0;
  }
  return class_of_command(command);
}

// Most events are named after a command, as "rename_from" and "xgroup-create" are.
uint32_t class_of_event(std::string_view channel) {
  std::string name(channel.substr(channel.find(':') + 1));
  name.resize(std::min(name.size(), name.find('_')));
  std::ranges::replace(name, '-', '|');
  return name == "zincr" ? uint32_t{kCatSortedSet} : class_of_command(name);
}

}  // namespace

SourceChanges::SourceChanges(SourceNodes& source, DatabaseChoice databases,
                             std::vector<std::string> excluded, Backlog& backlog)
    : source_(source),
      databases_(databases),
      excluded_(std::move(excluded)),
      backlog_(backlog),
      watched_(source.primaries().size()),
      written_at_(RealClock().mono()) {}

Status SourceChanges::at(size_t primary, const Status& status) const {
  return with_context(source_.primaries()[primary]->address.to_string(), status);
}

bool SourceChanges::excludes(std::string_view key) const {
  return std::ranges::any_of(excluded_,
                             [key](const std::string& each) { return glob_match(each, key); });
}

bool SourceChanges::admit(int db, const std::string& key) {
  constexpr size_t kMaxRemembered = 10'000;
  if (!databases_.wants(db, key)) return false;
  seen_databases_.insert(db);
  if (!excludes(key)) return true;
  if (excluded_keys_.size() < kMaxRemembered) excluded_keys_.insert({db, key});
  return false;
}

Result<ChangeFeed*> SourceChanges::replicate(size_t primary) {
  HF_ASSERT(watched_[primary].feed == nullptr);
  auto feed = std::make_unique<ChangeFeed>(source_.credentials());
  const Status begun = feed->replicate(source_.primaries()[primary]->address);
  if (!begun.ok()) return at(primary, begun);
  watched_[primary].feed = std::move(feed);
  // The offset in a Holdfast's INFO counts the entries of its log, not the bytes of this stream.
  if (!watched_[primary].is_holdfast) source_.primaries()[primary]->stream = primary;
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
  // The feed that is furthest behind goes first, or a busy one could keep the backlog to itself.
  std::multimap<MonoTime, size_t> by_age;
  for (size_t i = 0; i < watched_.size(); ++i) {
    if (watched_[i].feed != nullptr) by_age.emplace(watched_[i].feed->drained_at(), i);
  }
  for (const auto& each : by_age) {
    if (backlog_.full()) break;
    const size_t primary = each.second;
    Status gap;
    const Status status = watched_[primary].feed->read_changes(
        [&](Change change, std::span<const std::string_view> words) {
          gap = take(primary, std::move(change), words);
          return gap.ok() && !backlog_.full();
        });
    if (!status.ok() || !gap.ok()) return at(primary, status.ok() ? gap : status);
  }
  return {};
}

Status SourceChanges::take(size_t primary, Change change, std::span<const std::string_view> words) {
  constexpr int kMaskedChecks = 2;
  Watched& watched = watched_[primary];
  const bool replicates = watched.feed->replicates();
  if (change.is_vague) may_have_missed_ = true;
  if (change.flushes) return Status::unavailable(kFlushed);
  if (!change.keys.empty() && !change.maybe_expiry) {
    watched.heard = true;
    if (!replicates) watched.heard_classes |= class_of_event(words[2]);
    if (watched.unheard_checks >= kChecksUntilMute)
      return Status::unavailable("it now sends events");
  }
  std::vector<Backlog::Step> steps;
  if (replicates) steps = Change::steps_of(words, ++commands_);
  const MonoTime now = RealClock().mono();
  for (size_t i = 0; i < change.keys.size(); ++i) {
    DbKey& key = change.keys[i];
    if (!admit(key.db, key.name)) {
      if (replicates || !change.maybe_expiry) watched.masked_checks = kMaskedChecks;
      continue;
    }
    if (change.maybe_expiry) {
      watched.deleted = key;
    } else {
      watched.named_write = true;
      note_write(key);
    }
    // While a key moves, two primaries tell of it, and their streams have no common order.
    if (i < steps.size() && &source_.owner_of(key.name) == source_.primaries()[primary]) {
      backlog_.add(std::move(key), std::move(steps[i]), watched.feed->offset(), now);
    } else {
      backlog_.add(std::move(key), now);
    }
  }
  return {};
}

Status SourceChanges::check() {
  for (size_t i = 0; i < watched_.size(); ++i) {
    const Result<RespValue> info = source_.primaries()[i]->client.ask_ok({"INFO", "all"});
    Status status = info.ok() ? check(watched_[i], info.value().text) : info.status();
    if (status.ok() && watched_[i].feed != nullptr) status = watched_[i].feed->keep_alive();
    if (!status.ok()) return at(i, status);
    if (source_.primaries()[i]->stream) backlog_.reached(i, watched_[i].feed->offset());
  }
  return source_.check_primaries();
}

Status SourceChanges::check(Watched& watched, const std::string& info) {
  std::string flushes;
  uint64_t infos = 0;
  const bool has_events = watched.feed != nullptr && !watched.feed->replicates();
  for (const auto& [name, value] : info_fields(info)) {
    if (name == "master_link_status" && value != "up") {
      return Status::unavailable(
          "it is a replica that has lost its master; import from the master");
    }
    if (!name.starts_with("cmdstat_")) continue;
    const std::string_view counted = value.substr(0, value.find(','));  // "calls=3"
    const std::string_view calls = counted.substr(counted.find('=') + 1);
    const std::string command = lower_case(name.substr(name.find('_') + 1));
    uint64_t count = 0;
    (void)parse_number(calls, &count);
    if (command == "info") infos = count;
    if (!watched.had_events) {
      watched.calls[command] = count;
    } else if (count != watched.calls[command]) {
      watched.due_classes |= class_due_after(command);
    }
    if (name == "cmdstat_flushall" || name == "cmdstat_flushdb" || name == "cmdstat_swapdb") {
      if (calls != "0") flushes.append(name).append(calls);
    }
  }
  watched.is_holdfast = !info_field(info, "holdfast_version").empty();
  watched.totals = {};
  for (const auto& [db, keys] : keys_by_database(info)) {
    if (!databases_.has(db)) continue;
    if (const Status noted = note_database(db); !noted.ok()) return noted;
    watched.totals.add(info, db);
  }
  const bool is_first = !std::exchange(watched.checked, true);
  // The connections to a replica or a proxy can outlast the data behind them.
  SourceIdentity identity = SourceIdentity::of(info);
  if (identity.life != watched.identity.life && !is_first) {
    return Status::unavailable("it has restarted, or has another master");
  }
  watched.identity = std::move(identity);
  if (std::exchange(watched.flushes, flushes) != flushes && !is_first) {
    return Status::unavailable(kFlushed);
  }
  // Flushes and swaps send no event, so only their counts tell of them. Each check is an INFO: if
  // that count has not grown, then the counts are missing, or were reset.
  if (std::exchange(watched.infos, infos) >= infos && has_events) may_have_missed_ = true;
  // A Holdfast sends no event for the messages of a feed, and a gateway does not count the flushes
  // and swaps that came through another.
  if (has_events && watched.is_holdfast) may_have_missed_ = true;
  check_writes(watched, info, is_first);
  if (watched.feed != nullptr && watched.feed->replicates()) expect_stream(watched, info);
  return {};
}

// A Holdfast has a stream for each follower, and gives -1 as its offset while it has more to send.
// Without any offset, a stream that is late cannot be told from one that has nothing to say.
void SourceChanges::expect_stream(Watched& watched, const std::string& info) {
  if (watched.feed->awaits_snapshot()) return;
  const std::string name =
      watched.is_holdfast ? "stream_offset_" + watched.feed->stream_id() : "master_repl_offset";
  if (int64_t offset = 0; parse_number(info_field(info, name), &offset) == std::errc()) {
    watched.feed->expect(offset < 0 ? UINT64_MAX : static_cast<uint64_t>(offset));
  } else {
    may_have_missed_ = true;
  }
}

// Keys that expire do not count among the changes since the last save. A save sets the count to 0.
// The count also grows with the keys that are left out, and only the feed can tell those apart. A
// deletion in the feed is a client's if nothing can have expired in the imported databases.
void SourceChanges::check_writes(Watched& watched, const std::string& info, bool is_first) {
  const std::string writes(info_field(info, "rdb_changes_since_last_save"));
  const bool differs = std::exchange(watched.writes, writes) != writes && !is_first;
  std::string expiries(watched.totals.expiring > 0 ? info_field(info, "expired_keys") : "");
  for (const char* name : {"expired_subkeys", "expired_fields", "evicted_keys"}) {
    expiries.append(" ").append(info_field(info, name));
  }
  const bool none_expired = std::exchange(watched.expiries, expiries) == expiries;
  const std::optional<DbKey> deleted = std::exchange(watched.deleted, std::nullopt);
  if (differs && deleted && none_expired) note_write(*deleted);
  const bool is_named = std::exchange(watched.named_write, false);
  const bool is_masked = watched.is_told() ? watched.masked_checks > 0 : !excluded_.empty();
  if (differs && (is_named || !is_masked)) written_at_ = RealClock().mono();
  if (differs && is_masked) watched.was_masked = true;
  if (watched.masked_checks > 0) --watched.masked_checks;
  const bool has_events = watched.feed != nullptr && !watched.feed->replicates();
  // A write before the subscription has no event, and needs none, because the scan comes later.
  const bool had_events = std::exchange(watched.had_events, has_events);
  if (had_events && !watched.heard && (watched.unheard_checks > 0 || (differs && writes != "0"))) {
    ++watched.unheard_checks;
  }
}

std::vector<SourceIdentity> SourceChanges::identities() const {
  std::vector<SourceIdentity> all;
  for (size_t i = 0; i < watched_.size() && watched_[i].checked; ++i) {
    std::optional<SourceIdentity::Position>& at = all.emplace_back(watched_[i].identity).position;
    if (at && source_.primaries()[i]->stream) {
      at->offset = std::max(at->offset, watched_[i].feed->offset());
    }
  }
  return all;
}

Status SourceChanges::note_database(int db) {
  seen_databases_.insert(db);
  if (databases_.at_target(db) < kDbCount) return {};
  return Status::invalid(fmt::format(
      "it has keys in database {}, and Holdfast has only {}; import one database at a time, and "
      "that one with --db",
      db, kDbCount));
}

Result<std::set<int>> SourceChanges::databases_to_scan(size_t primary) {
  if (databases_.only >= 0) return std::set{databases_.only};
  SourceNodes::Node& node = *source_.primaries()[primary];
  const auto counts = ask_databases(node.client, node.db);
  if (!counts.ok()) return at(primary, counts.status());
  std::set<int> found;
  for (const auto& [db, keys] : counts.value()) {
    if (const Status noted = note_database(db); !noted.ok()) return at(primary, noted);
    found.insert(db);
  }
  return found;
}

bool SourceChanges::may_miss_writes() const {
  return std::ranges::any_of(watched_, [](const Watched& watched) {
    return watched.writes.empty() && !watched.is_told();
  });
}

bool SourceChanges::may_hide_writes() const {
  return needs_events() && std::ranges::any_of(watched_, &Watched::was_masked);
}

void SourceChanges::note_write(const DbKey& key) {
  constexpr size_t kShownWrites = 5;
  constexpr Duration kRecentTime = 5s;
  written_at_ = RealClock().mono();
  std::erase_if(written_keys_, [&](const auto& each) {
    return each.first == key || each.second < written_at_ - kRecentTime;
  });
  if (written_keys_.size() == kShownWrites) written_keys_.pop_front();
  written_keys_.emplace_back(key, written_at_);
}

std::string SourceChanges::describe_writes() const {
  if (written_keys_.empty()) return "the source names none";
  std::set<std::string> names;
  for (const auto& [key, at] : written_keys_) {
    names.insert(fmt::format("db{} {}", key.db, quoted(key.name, kQuotedBytes)));
  }
  return fmt::format("{}", fmt::join(names, ", "));
}

bool SourceChanges::needs_events() const {
  return std::ranges::any_of(watched_, [](const Watched& watched) {
    return watched.feed == nullptr || !watched.feed->replicates();
  });
}

bool SourceChanges::hears_all() const {
  return !may_have_missed_ && !may_miss_writes() &&
         std::ranges::all_of(watched_, [](const Watched& watched) {
           return watched.feed != nullptr && (watched.heard || watched.unheard_checks == 0) &&
                  (watched.due_classes & ~watched.heard_classes) == 0;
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

Result<KeyTotals> SourceChanges::count_imported() {
  KeyTotals sum = totals();
  std::map<int, std::vector<SourceNodes::Words>> by_database;
  for (const DbKey& key : excluded_keys_) by_database[key.db].push_back({"PTTL", key.name});
  for (const auto& [db, reads] : by_database) {
    const auto times = source_.read(db, reads);
    if (!times.ok()) return times.status();
    for (const RespValue& time_left : times.value()) sum.subtract(time_left);
  }
  return sum;
}

MonoTime SourceChanges::drained_at() const {
  MonoTime oldest_at = RealClock().mono();
  for (const Watched& watched : watched_) {
    if (watched.feed != nullptr) oldest_at = std::min(oldest_at, watched.feed->drained_at());
  }
  return oldest_at;
}

const Address* SourceChanges::mute() const {
  for (size_t i = 0; i < watched_.size(); ++i) {
    if (watched_[i].unheard_checks >= kChecksUntilMute) return &source_.primaries()[i]->address;
  }
  return nullptr;
}

}  // namespace holdfast

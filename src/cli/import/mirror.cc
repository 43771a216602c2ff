// See mirror.h.
//
// A primary's feed begins before its keys are read, so each key that is read too early is named
// afterwards. That holds for a key that moves between primaries, too: the one that loses it names
// it, or the one that gets it, and then it is read wherever it is. What no feed tells, such as XACK
// among events, is mended by the comparison.
#include "cli/import/mirror.h"

#include <fmt/format.h>
#include <poll.h>

#include <algorithm>
#include <utility>

#include "cli/key_scan.h"

namespace holdfast {
namespace {

constexpr size_t kCopiedAtOnce = 1000, kComparedAtOnce = 256;  // keys
constexpr int kIdleMs = 10;

}  // namespace

Mirror::Mirror(SourceNodes& source, ImportTarget& target, Terms terms)
    : source_(source),
      target_(target),
      terms_(std::move(terms)),
      changes_(source, terms_.databases, backlog_),
      copier_(source, target, backlog_, [this](uint64_t bytes) { return attend(bytes); }) {}

// Does what cannot wait for the end of a long copy, and keeps to the rate. It does not use the
// target.
Status Mirror::attend(uint64_t bytes_read) {
  constexpr int64_t kBurstNs = 100 * kNsPerMs;
  if (terms_.bytes_per_second != 0 && !hurries_) {
    paid_until_ns_ = std::max(paid_until_ns_, clock_.mono_ns() - kBurstNs) +
                     static_cast<int64_t>(bytes_read * kNsPerSecond / terms_.bytes_per_second);
  }
  while (true) {
    if (const Status read = changes_.read(); !read.ok()) return read;
    if (clock_.mono_ns() - checked_ns_ >= kNsPerSecond) {
      checked_ns_ = clock_.mono_ns();
      if (const Status checked = changes_.check(); !checked.ok()) return checked;
      terms_.each_second();
    }
    if (hurries_ || clock_.mono_ns() >= paid_until_ns_) return {};
    ::poll(nullptr, 0, kIdleMs);
  }
}

// --- all keys ---

Status Mirror::copy_all() {
  const auto before = target_.count_keys();
  Status status = before.ok() ? copier_.begin() : before.status();
  if (status.ok()) status = attend(0);
  if (!status.ok()) return status;
  // One primary at a time makes a snapshot or is scanned, which spares the source.
  for (size_t i = 0; i < source_.primaries().size(); ++i) {
    const std::string name = source_.primaries()[i]->address.to_string();
    const Result<ChangeFeed*> feed =
        terms_.replicates ? changes_.replicate(i) : Status::not_found(name);
    if (feed.ok()) {
      terms_.tell("replicating " + name);
      if (status = load_snapshot(*feed.value()); !status.ok()) return status;
      continue;
    }
    if (feed.status().code() != Code::kNotFound) return feed.status();
    terms_.tell("scanning " + name + (terms_.replicates ? ", which refuses to be replicated" : ""));
    status = changes_.subscribe(i);
    if (status.code() == Code::kNotFound && terms_.needs_changes) {
      return Status::invalid(fmt::format("{}; allow this user PSUBSCRIBE and the channels {}",
                                         status.message(), kEventChannels));
    }
    // The scan needs the databases that have keys by now.
    if (status.ok() || status.code() == Code::kNotFound) status = changes_.check();
    if (!status.ok()) return status;
    status = scan_source(i, kCopiedAtOnce, [this](int db, const Keys& keys) {
      const Status copied = copier_.copy(db, keys);
      return copied.ok() && backlog_.full() ? copy_changes() : copied;
    });
    if (!status.ok()) return status;
  }
  uint64_t old_keys = 0;
  for (const auto& [db, count] : before.value()) old_keys += count;
  if (old_keys > 1) {  // One is the marker.
    doing_ = "looking for keys that the source has deleted";
    status = scan_surplus([this](int db, const Keys& keys) {
      for (const std::string& key : keys) backlog_.add({db, key}, clock_.mono_ns());
      return copy_changes();
    });
  }
  doing_ = nullptr;
  return status.ok() ? target_.flush() : status;
}

Status Mirror::load_snapshot(ChangeFeed& feed) {
  RdbFile file;
  for (uint64_t paid = 0;;) {
    const Result<RdbFile::Found> found = feed.read_snapshot(file);
    if (!found.ok())
      return {found.status().code(), "the source's snapshot: " + found.status().message()};
    if (found.value() == RdbFile::Found::kEnd) return {};
    Status status = load_item(file, found.value());
    if (status.ok() && found.value() == RdbFile::Found::kNothing) {
      status = attend(feed.received_bytes() - paid);
      paid = feed.received_bytes();
      // The snapshot comes first, because the source keeps this primary's changes until its end.
      if (status.ok() && backlog_.full() && !in_pieces_) status = copy_changes();
    }
    if (!status.ok()) return status;
  }
}

// A key that cannot be taken from the snapshot is read from the source, as if it had changed.
Status Mirror::load_item(RdbFile& file, RdbFile::Found found) {
  using Found = RdbFile::Found;
  if (found == Found::kNothing || found == Found::kFunctions || found == Found::kIndex) return {};
  const DbKey key{static_cast<int>(file.key().db), file.key().name};
  const bool begins = found == Found::kKey || found == Found::kLargeKey;
  if (begins ? !terms_.databases.wants(key.db, key.name) : !in_pieces_) {
    file.want(RdbPiece::Wanted::kNothing);
    return {};
  }
  if (begins) ++done_;
  Result<bool> taken = false;
  if (found == Found::kLargeKey) {
    taken = target_.run(key, std::vector<Backlog::Command>{{"UNLINK", key.name}});
  } else if (found != Found::kKey) {
    if (!file.piece().damaged) taken = target_.run(key, file.piece().commands);
  } else if (!file.value().payload.empty() && key_command_.make(file, true)) {
    backlog_.replaced(key, false);
    return target_.put(key.db, key_command_.words);
  }
  if (!taken.ok()) return taken.status();
  in_pieces_ = taken.value() && found != Found::kLastPiece;
  if (!taken.value()) backlog_.add(key, clock_.mono_ns());
  if (taken.value() && found == Found::kLastPiece) backlog_.replaced(key, true);
  return {};
}

Status Mirror::scan_source(size_t primary, size_t count, const TakeKeysOf& take) {
  SourceNodes::Node& node = *source_.primaries()[primary];
  for (const auto& each : std::map(changes_.keys_at(primary))) {
    const int db = each.first;
    Status status = SourceNodes::select(node, db);
    if (!status.ok()) return status;
    status = scan_keys(node.client, count, [&](Keys keys) {
      std::erase(keys, kImportMarker);
      done_ += keys.size();
      const Status taken = take(db, keys);
      return taken.ok() ? SourceNodes::select(node, db) : taken;
    });
    if (!status.ok()) return status;
  }
  return {};
}

// Gives `take` the keys of the target that the source lacks.
Status Mirror::scan_surplus(const TakeKeysOf& take) {
  const auto counts = target_.count_keys();
  if (!counts.ok()) return counts.status();
  done_ = 0;
  for (const auto& each : counts.value()) {
    const int db = each.first;
    const Result<RespClient*> client = target_.client(db);
    if (!client.ok()) return client.status();
    const Status scanned = scan_keys(*client.value(), kCopiedAtOnce, [&](Keys keys) {
      std::erase(keys, kImportMarker);
      done_ += keys.size();
      std::vector<SourceNodes::Words> reads;
      for (const std::string& key : keys) reads.push_back({"EXISTS", key});
      const auto exist = source_.read(db, reads);
      if (!exist.ok()) return exist.status();
      Keys surplus;
      for (size_t i = 0; i < keys.size(); ++i) {
        if (exist.value()[i].number == 0) surplus.push_back(keys[i]);
      }
      const Status attended = attend(keys.size() * kBytesOfElement);
      return attended.ok() ? take(db, surplus) : attended;
    });
    if (!scanned.ok()) return scanned;
  }
  return {};
}

// --- changes ---

Status Mirror::copy_changes() {
  HF_ASSERT(!in_pieces_);
  const Backlog::Work work = backlog_.take(kCopiedAtOnce, clock_.mono_ns());
  Status status = target_.flush();  // An older write of a key must not overtake the new one.
  for (const auto& [key, commands] : work.replays) {
    const Result<bool> replayed = status.ok() ? target_.run(key, commands) : status;
    if (!replayed.ok()) return replayed.status();
    if (!replayed.value()) backlog_.add(key, clock_.mono_ns());
    copied_changes_ += commands.size();
  }
  for (const auto& [db, keys] : work.copies) {
    if (status.ok()) status = copier_.copy(db, keys);
    copied_changes_ += keys.size();
  }
  return status.ok() ? target_.flush() : status;
}

Status Mirror::keep_up(bool writers_wait) {
  const uint64_t before = copied_changes_;
  hurries_ = writers_wait && clock_.mono_ns() - changes_.written_ns() > kNsPerSecond;
  if (hurries_) backlog_.end_rests();
  const Status attended = attend(0);
  const Status copied = attended.ok() ? copy_changes() : attended;
  // Changes gather meanwhile, so that a busy key is not read once for each.
  if (copied_changes_ - before < kCopiedAtOnce) ::poll(nullptr, 0, kIdleMs);
  return copied;
}

int64_t Mirror::lag_ns() const {
  return clock_.mono_ns() -
         std::min(changes_.drained_ns(), backlog_.oldest_ns().value_or(INT64_MAX));
}

bool Mirror::is_quiet() const {
  const int64_t since_ns = changes_.written_ns() + kNsPerSecond / 2;
  return std::min(checked_ns_, clock_.mono_ns() - lag_ns()) > since_ns;
}

std::string Mirror::progress() const {
  if (doing_ != nullptr) return fmt::format("{}: {} of {} keys", doing_, done_, changes_.keys());
  if (mute_primary() != nullptr) return "not following: no keyspace events arrive";
  return fmt::format("following: {:.1f} s behind, {} keys waiting, {} changes copied",
                     static_cast<double>(lag_ns()) / kNsPerSecond, backlog_.keys(),
                     copied_changes_);
}

// --- the comparison ---

Result<Mirror::Comparison> Mirror::compare_all() {
  Comparison result;
  const int64_t written_ns = changes_.written_ns();
  const auto must_end = [&] {
    result.outdated = changes_.written_ns() != written_ns;
    return result.outdated || result.different.size() >= kMaxDifferent;
  };
  // kExists ends a scan early, without an error.
  const auto compare = [&](int db, const Keys& keys) {
    const Status compared = compare_and_mend(db, keys, &result);
    return compared.ok() && must_end() ? Status(Code::kExists, {}) : compared;
  };
  const Result<uint64_t> evicted_before = target_.count_evicted();
  if (!evicted_before.ok()) return evicted_before.status();
  hurries_ = true;
  doing_ = "comparing";
  done_ = 0;
  Status status;
  for (size_t i = 0; status.ok() && i < source_.primaries().size(); ++i) {
    status = scan_source(i, kComparedAtOnce, compare);
  }
  result.keys = done_;
  doing_ = "looking for keys that only the target has";
  if (status.ok()) status = scan_surplus(compare);
  doing_ = nullptr;
  checked_ns_ = 0;  // The counters must be read after the last key.
  if (status.ok() || status.code() == Code::kExists) status = attend(0);
  const Result<uint64_t> evicted = status.ok() ? target_.count_evicted() : status;
  if (!evicted.ok()) return evicted.status();
  if (evicted.value() < evicted_before.value()) {
    return Status::stale("a node of the target has restarted");
  }
  result.evicted = evicted.value() - evicted_before.value();
  // Where nothing else tells of writes, only a comparison without differences rules them out.
  if (result.mended > 0 && changes_.may_miss_writes()) changes_.note_write();
  must_end();
  return result;
}

// Keys differ here if their change had no event, or if they have just expired on one side.
Status Mirror::compare_and_mend(int db, Keys keys, Comparison* result) {
  constexpr int kMaxCopies = 2;
  for (int copies = 0; !keys.empty(); ++copies) {
    const size_t copied_before = copies == 0 ? 0 : keys.size();
    const auto found = find_differences(db, std::exchange(keys, {}));
    if (!found.ok()) return found.status();
    if (copied_before > 0) result->mended += copied_before - found.value().size();
    for (const ValueComparison::Difference& one : found.value()) {
      if (copies == kMaxCopies) {
        result->different[{db, one.key}] = one.what;
      } else {
        keys.push_back(one.key);
        backlog_.replaced({db, one.key}, false);
      }
    }
    const Status copied = copier_.copy(db, keys, copies + 1 == kMaxCopies);
    if (!copied.ok()) return copied;
  }
  return attend(0);
}

Result<std::vector<ValueComparison::Difference>> Mirror::find_differences(int db,
                                                                          const Keys& keys) {
  const Result<RespClient*> target = target_.client(db);
  if (!target.ok()) return target.status();
  std::map<SourceNodes::Node*, Keys> by_owner;
  for (const std::string& key : keys) by_owner[&source_.owner_of(key)].push_back(key);
  std::vector<ValueComparison::Difference> all;
  for (const auto& [node, its_keys] : by_owner) {
    const auto [at, is_new] = comparisons_.try_emplace(node, node->client, *target.value());
    Status ready = SourceNodes::select(*node, db);
    if (ready.ok() && is_new) ready = at->second.begin([this] { return attend(0); });
    const auto found = ready.ok() ? at->second.find(its_keys) : ready;
    if (!found.ok()) return found.status();
    all.insert(all.end(), found.value().begin(), found.value().end());
  }
  return all;
}

}  // namespace holdfast

// See mirror.h.
//
// A primary's feed begins before its keys are read, so each key that is read too early is named
// afterwards. That holds for a key that moves between primaries, too: the one that loses it names
// it, or the one that gets it, and then it is read wherever it is. What no feed tells, such as XACK
// among events, is mended by the comparison (mirror_comparison.cc).
#include "cli/import/mirror.h"

#include <fmt/format.h>
#include <poll.h>

#include <algorithm>
#include <utility>

#include "cli/key_scan.h"

namespace holdfast {
namespace {

constexpr int kIdleMs = 10;

}  // namespace

Mirror::Mirror(SourceNodes& source, ImportTarget& target, Terms terms)
    : source_(source),
      target_(target),
      terms_(std::move(terms)),
      changes_(source, terms_.databases, backlog_),
      copier_(source, target, backlog_, [this](uint64_t bytes) { return attend(bytes); }) {}

// Does what cannot wait for the end of a long copy, and keeps to the rate. No command on keys goes
// to the target here.
Status Mirror::attend(uint64_t bytes_read) {
  constexpr int64_t kBurstNs = 100 * kNsPerMs;
  if (terms_.bytes_per_second != 0 && !hurries_) {
    paid_until_ns_ = std::max(paid_until_ns_, clock_.mono_ns() - kBurstNs) +
                     static_cast<int64_t>(bytes_read * kNsPerSecond / terms_.bytes_per_second);
  }
  while (true) {
    if (const Status read = changes_.read(); !read.ok()) return read;
    const bool is_due = clock_.mono_ns() - checked_ns_ >= kNsPerSecond;
    doubt_written(is_due);
    if (is_due) {
      checked_ns_ = clock_.mono_ns();
      if (const Status checked = changes_.check(); !checked.ok()) return checked;
      terms_.each_second();
    }
    if (hurries_ || clock_.mono_ns() >= paid_until_ns_) return {};
    ::poll(nullptr, 0, kIdleMs);
  }
}

// Another client may write to a key at the target after that key was found equal. The watch also
// names the import's own writes, but their keys are unconfirmed anyway.
void Mirror::doubt_written(bool all) {
  if (!unconfirmed_) return watch_.reset();
  HF_ASSERT(watch_);
  std::set<int> databases;
  for (size_t i = 0; i < source_.primaries().size(); ++i) {
    for (const auto& [db, keys] : changes_.keys_at(i)) databases.insert(db);
  }
  const Status read = watch_->read(all, [&](const std::string& key) {
    for (const int db : databases) {
      if (terms_.databases.wants(db, key) && target_.may_overwrite(db, key)) {
        unconfirmed_->add_written({db, key});
      }
    }
  });
  if (!read.ok()) compare_all_later("the target does not name its writes (" + read.message() + ")");
}

void Mirror::compare_all_later(const std::string& why) {
  unconfirmed_.reset();
  terms_.tell(why + ", so the last step will compare all keys");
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
    std::set<DbKey> kept;  // The last comparison reports them.
    status = scan_surplus(
        [this](int db, const Keys& keys) {
          for (const std::string& key : keys) backlog_.add({db, key}, clock_.mono_ns());
          return copy_changes();
        },
        &kept);
  }
  doing_ = nullptr;
  if (status.ok()) status = target_.flush();
  if (status.ok() && terms_.needs_changes) watch_.emplace(target_.server());
  return status;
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
    taken = target_.clear(key);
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
  const auto databases = changes_.databases_to_scan(primary);
  if (!databases.ok()) return databases.status();
  for (const auto& each : databases.value()) {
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

// Gives `take` the keys of the target that the source lacks, unless they have to be `kept`.
Status Mirror::scan_surplus(const TakeKeysOf& take, std::set<DbKey>* kept) {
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
        if (exist.value()[i].number != 0) continue;
        if (target_.may_overwrite(db, keys[i])) {
          surplus.push_back(keys[i]);
        } else if (kept->size() < kMaxDifferent) {
          kept->insert({db, keys[i]});
        }
      }
      Status status = attend(keys.size() * kBytesOfElement);
      if (status.ok()) status = take(db, surplus);
      return status.ok() ? target_.client(db).status() : status;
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
    if (unconfirmed_) unconfirmed_->add_doubtful(key);  // Such a key is large, and waits.
  }
  for (const auto& [db, keys] : work.copies) {
    if (status.ok()) status = copier_.copy(db, keys);
    copied_changes_ += keys.size();
    for (size_t i = 0; unconfirmed_ && i < keys.size(); ++i)
      unconfirmed_->add_changed({db, keys[i]});
  }
  if (unconfirmed_ && unconfirmed_->is_full()) compare_all_later("too many keys are unconfirmed");
  if (status.ok()) status = target_.flush();
  // The watch names these writes too. Reading it now spares their keys a second comparison.
  if (status.ok() && unconfirmed_) doubt_written(false);
  return status;
}

Status Mirror::keep_up(bool writers_wait) {
  const uint64_t before = copied_changes_;
  hurries_ = writers_wait && clock_.mono_ns() - changes_.written_ns() > kNsPerSecond;
  if (hurries_) backlog_.end_rests();
  Status status = attend(0);
  if (status.ok()) status = copy_changes();
  if (status.ok() && !writers_wait) status = confirm_changed();
  // Changes gather meanwhile, so that a busy key is not read once for each.
  if (copied_changes_ - before < kCopiedAtOnce) ::poll(nullptr, 0, kIdleMs);
  return status;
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
  if (doing_ != nullptr)
    return fmt::format("{}: {} of {} keys", doing_, done_, changes_.totals().keys);
  if (mute_primary() != nullptr) return "not following: no keyspace events arrive";
  return fmt::format("following: {:.1f} s behind, {} keys waiting, {} changes copied",
                     static_cast<double>(lag_ns()) / kNsPerSecond, backlog_.keys(),
                     copied_changes_);
}

}  // namespace holdfast

// See mirror.h.
//
// A primary's feed begins before its keys are read, so each key that is read too early is named
// afterwards. That holds for a key that moves between primaries, too: the one that loses it names
// it, or the one that gets it, and then it is read wherever it is. What no feed tells, such as XACK
// among events, is mended by the comparison (mirror_comparison.cc).
#include "cli/import/mirror.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "cli/key_scan.h"
#include "cli/wait.h"

namespace holdfast {
namespace {

constexpr int kIdleMs = 10;

}  // namespace

Mirror::Mirror(SourceNodes& source, ImportTarget& target, Terms terms)
    : source_(source),
      target_(target),
      terms_(std::move(terms)),
      changes_(source, terms_.databases, terms_.excluded, backlog_),
      copier_(source, target, backlog_, [this](uint64_t bytes) { return attend(bytes); }) {}

// Does what cannot wait for the end of a long copy, and keeps to the rate. No command on keys goes
// to the target here.
Status Mirror::attend(uint64_t bytes_read) {
  constexpr Duration kBurstTime = 100ms;
  if (terms_.bytes_per_second != 0 && !hurries_) {
    paid_until_ = std::max(paid_until_, clock_.mono() - kBurstTime) +
                  Duration(bytes_read * std::nano::den / terms_.bytes_per_second);
  }
  while (true) {
    if (const Status read = changes_.read(); !read.ok()) return read;
    if (clock_.mono() - checked_at_ >= 1s) {
      checked_at_ = clock_.mono();
      if (const Status checked = changes_.check(); !checked.ok()) return checked;
      terms_.each_second();
    }
    if (hurries_ || clock_.mono() >= paid_until_) return {};
    pause_ms(kIdleMs);
  }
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
  const auto copy = [this](int db, const Keys& keys) {
    const Status copied = copier_.copy(db, keys);
    return copied.ok() && backlog_.full() ? copy_changes() : copied;
  };
  // One primary at a time makes a snapshot or is scanned, which spares the source.
  for (size_t i = 0; i < source_.primaries().size(); ++i) {
    const std::string name = source_.primaries()[i]->address.to_string();
    const Result<ChangeFeed*> feed =
        terms_.replicates ? changes_.replicate(i) : Status::not_found(name);
    if (feed.ok()) {
      terms_.tell("replicating " + name);
      if (status = load_snapshot(*feed.value(), name); !status.ok()) return status;
      continue;
    }
    if (feed.status().code() != Code::kNotFound) return feed.status();
    terms_.tell("scanning " + name + (terms_.replicates ? ", which refuses to be replicated" : ""));
    status = changes_.subscribe(i);
    if (status.code() == Code::kNotFound && terms_.needs_changes) {
      return Status::invalid(
          fmt::format("{}; allow this user PSUBSCRIBE and the channels {}. If the source has no "
                      "PSUBSCRIBE, stop its writers, and import without --follow",
                      status.message(), kEventChannels));
    }
    // From this check on, each write that the source counts must have an event.
    if (status.ok() || status.code() == Code::kNotFound) status = changes_.check();
    if (!status.ok()) return status;
    if (status = scan_source(i, kCopiedAtOnce, copy); !status.ok()) return status;
  }
  uint64_t old_keys = 0;
  for (const auto& [db, count] : before.value()) old_keys += count;
  if (old_keys > 1) {  // One is the marker.
    doing_ = "looking for keys that the source has deleted";
    std::set<DbKey> kept;  // The last comparison reports them.
    status = scan_surplus(
        [&](int db, const Keys& keys) {
          const Status copied = copy(db, keys);
          return copied.ok() ? copy_changes() : copied;
        },
        &kept);
  }
  doing_ = nullptr;
  if (status.ok()) status = target_.flush();
  return status.ok() ? target_.end_first_copy() : status;
}

Status Mirror::load_snapshot(ChangeFeed& feed, const std::string& primary) {
  Wait wait("the snapshot of " + primary, {.seconds = terms_.timeout_s});
  const Status delay = Status::unavailable(
      "Redis first waits for its repl-diskless-sync-delay, and for any save that is running");
  RdbFile file;
  for (uint64_t paid = 0;;) {
    const Result<RdbFile::Found> found = feed.read_snapshot(file);
    if (!found.ok()) return with_context("the source's snapshot", found.status());
    if (const Status waited = wait.note(feed.awaits_snapshot() ? delay : Status()); !waited.ok()) {
      return Status::invalid(waited.message() + "; raise --timeout, or add --scan");
    }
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
  if (begins ? !changes_.admit(key.db, key.name) : !in_pieces_) {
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
    backlog_.loaded(key, file.value().payload.size() >= Backlog::kMinInStepBytes);
    return target_.put(key.db, key_command_.words);
  }
  if (!taken.ok()) return taken.status();
  in_pieces_ = taken.value() && found != Found::kLastPiece;
  if (!taken.value()) backlog_.add(key, clock_.mono());
  if (taken.value() && found == Found::kLastPiece) backlog_.loaded(key, true);
  return {};
}

Status Mirror::scan_source(size_t primary, size_t count, const TakeKeysOf& take) {
  SourceNodes::Node& node = *source_.primaries()[primary];
  const auto databases = changes_.databases_to_scan(primary);
  if (!databases.ok()) return databases.status();
  for (const int db : databases.value()) {
    Status status = SourceNodes::select(node, db);
    if (!status.ok()) return status;
    status = scan_keys(node.client, count, [&](Keys keys) {
      std::erase_if(keys, [&](const std::string& key) { return !changes_.admit(db, key); });
      done_ += keys.size();
      const Status taken = take(db, keys);
      return taken.ok() ? SourceNodes::select(node, db) : taken;
    });
    if (!status.ok()) return status;
  }
  return {};
}

// Gives `take` the keys of the target that the source lacks, unless they have to be `kept`, and
// those that an exact copy has yet to overwrite. An excluded key is deleted if an earlier run has
// brought it, because it would stay outdated.
Status Mirror::scan_surplus(const TakeKeysOf& take, std::set<DbKey>* kept) {
  done_ = 0;
  return target_.scan([&](int db, const Keys& keys) {
    done_ += keys.size();
    Status status;
    std::vector<SourceNodes::Words> reads;
    for (const std::string& key : keys) {
      if (!changes_.excludes(key)) {
        reads.push_back({"EXISTS", key});
      } else if (status.ok() && target_.has_brought(db, key)) {
        status = target_.put(db, std::vector<std::string_view>{"UNLINK", key});
      }
    }
    const auto exist = status.ok() ? source_.read(db, reads) : status;
    if (!exist.ok()) return exist.status();
    Keys surplus;
    for (size_t i = 0; i < reads.size(); ++i) {
      const std::string& key = reads[i][1];
      const bool exists = exist.value()[i].number != 0;
      if (target_.may_overwrite(db, key)) {
        if (!exists || !target_.has_brought(db, key)) surplus.push_back(key);
        continue;
      }
      if (target_.is_exact()) status = target_.give_way({db, key});
      if (!status.ok()) return status;
      if (!exists && kept->size() < kMaxDifferent) kept->insert({db, key});
    }
    // Before keys are deleted, a check must show that the same primaries have answered.
    if (!surplus.empty()) checked_at_ = {};
    status = attend(keys.size() * kBytesOfElement);
    return status.ok() ? take(db, surplus) : status;
  });
}

// --- changes ---

Status Mirror::copy_changes() {
  HF_ASSERT(!in_pieces_);
  Backlog::Work work = backlog_.take(kCopiedAtOnce, clock_.mono());
  Status status = target_.flush();  // An older write of a key must not overtake the new one.
  for (auto& [db, replays] : work.replays) {
    const auto large = status.ok() ? copier_.replay(db, replays) : status;
    if (!large.ok()) return large.status();
    for (const auto& [key, steps] : replays) {
      copied_changes_ += steps.size();
      if (!unconfirmed_) continue;
      large.value().contains(key) ? unconfirmed_->add_doubtful({db, key})
                                  : unconfirmed_->add_changed({db, key});
    }
  }
  for (const auto& [db, keys] : work.copies) {
    if (status.ok()) status = copier_.copy(db, keys);
    copied_changes_ += keys.size();
    for (size_t i = 0; unconfirmed_ && i < keys.size(); ++i)
      unconfirmed_->add_changed({db, keys[i]});
  }
  if (unconfirmed_ && unconfirmed_->is_full()) compare_all_later("too many keys are unconfirmed");
  return status.ok() ? target_.flush() : status;
}

Status Mirror::keep_up(bool writers_wait) {
  const uint64_t before = copied_changes_;
  hurries_ = writers_wait && clock_.mono() - changes_.written_at() > 1s;
  if (hurries_) backlog_.end_rests();
  Status status = attend(0);
  if (status.ok()) status = copy_changes();
  if (status.ok() && !writers_wait) status = confirm_changed();
  // While the import is far behind, most doubts end with a change that is still waiting.
  if (status.ok() && lag() < 1s && clock_.mono() - judged_at_ >= 1s) {
    status = judge_doubts();
  }
  // Changes gather meanwhile, so that a busy key is not read once for each.
  if (copied_changes_ - before < kCopiedAtOnce) pause_ms(kIdleMs);
  return status;
}

Duration Mirror::lag() const {
  return clock_.mono() -
         std::min(changes_.drained_at(), backlog_.oldest_at().value_or(MonoTime::max()));
}

bool Mirror::is_quiet() const {
  const MonoTime since = changes_.written_at() + 500ms;
  return std::min(checked_at_, clock_.mono() - lag()) > since;
}

std::string Mirror::progress() const {
  if (doing_ != nullptr) {
    const uint64_t total = changes_.totals().keys;
    return fmt::format("{}: {}{} keys", doing_, done_,
                       total < done_ ? "" : fmt::format(" of {}", total));
  }
  if (changes_.mute() != nullptr) return "not following: no keyspace events arrive";
  return fmt::format("following: {:.1f} s behind, {} keys waiting, {} changes copied",
                     to_seconds(lag()), backlog_.keys(), copied_changes_);
}

}  // namespace holdfast

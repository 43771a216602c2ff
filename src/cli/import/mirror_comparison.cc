// The comparisons of a Mirror: see mirror.h.
//
// A key that was found equal stays so until it is written, at the source or at the target. A feed
// or the target then names it, and it becomes unconfirmed. So all keys are equal once the
// source is quiet, its feeds and the backlog are empty, and the unconfirmed keys are equal.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "cli/import/mirror.h"
#include "cli/wait.h"
#include "resp/protocol/append_command.h"

namespace holdfast {
namespace {

// Passes over the replies that a comparison has left unread, none of which is OK.
Status skip_replies(RespClient& server, int db) {
  std::string request;
  append_command(&request, {"SELECT", std::to_string(db)});
  if (const Status sent = server.send(request); !sent.ok()) return sent;
  while (true) {
    const Result<RespValue> reply = server.receive_reply();
    if (!reply.ok() || (reply.value().type == '+' && reply.value().text == "OK")) {
      return reply.status();
    }
  }
}

// Leaves out the keys that have expired on both sides, or are about to.
Result<std::vector<std::string>> without_expired(SourceNodes& source, ImportTarget& target, int db,
                                                 const std::vector<std::string>& keys) {
  std::vector<SourceNodes::Words> reads;
  for (const std::string& key : keys) reads.push_back({"PTTL", key});
  const auto there = source.read(db, reads);
  const Result<RespClient*> here = there.ok() ? target.client(db) : there.status();
  if (!here.ok()) return here.status();
  std::vector<std::string> lasting;
  for (size_t i = 0; i < keys.size(); ++i) {
    Result<RespValue> time_left = there.value()[i];
    if (!is_lasting(time_left.value())) time_left = here.value()->ask_ok(reads[i]);
    if (!time_left.ok()) return time_left.status();
    if (is_lasting(time_left.value())) lasting.push_back(keys[i]);
  }
  return lasting;
}

Status in_parts(const Unconfirmed::ByDatabase& all, size_t count,
                const ImportTarget::TakeKeysOf& take) {
  Status status;
  for (const auto& [db, keys] : all) {
    for (size_t first = 0; status.ok() && first < keys.size(); first += count) {
      const size_t end = std::min(keys.size(), first + count);
      status = take(db, {keys.begin() + first, keys.begin() + end});
    }
  }
  return status;
}

}  // namespace

// --- while clients write ---

Status Mirror::compare_early(const std::function<bool()>& must_end) {
  if (changes_.needs_events() && !terms_.trusts_events) return {};
  const Result<uint64_t> evicted = target_.count_evicted();
  if (!evicted.ok()) return evicted.status();
  evicted_ = evicted.value();
  (void)target_.take_gap();
  unconfirmed_.emplace();
  terms_.tell("all keys are copied; comparing them while clients write");
  doing_ = "comparing";
  done_ = 0;
  Status status;
  for (size_t i = 0; status.ok() && i < source_.primaries().size(); ++i) {
    status = scan_source(i, kComparedAtOnce, [&](int db, const Keys& keys) {
      if (must_end()) unconfirmed_.reset();
      if (!unconfirmed_) return Status(Code::kExists, {});  // which ends the scan
      const Status confirmed = confirm(db, keys);
      return confirmed.ok() ? confirm_changed() : confirmed;
    });
  }
  doing_ = nullptr;
  return status.code() == Code::kExists ? Status() : status;
}

// More keys are compared than copy_changes() adds, so that the changed keys become fewer.
Status Mirror::confirm_changed() {
  Status status;
  for (size_t done = 0; unconfirmed_ && done < 2 * kCopiedAtOnce; done += kComparedAtOnce) {
    for (const auto& [db, keys] : unconfirmed_->take_excess(kComparedAtOnce)) {
      if (status.ok()) status = confirm(db, keys);
    }
  }
  return status;
}

// A key that differs is not copied, because most likely its change is on its way. Keys among which
// one is moving to another node get a later turn.
Status Mirror::confirm(int db, const Keys& keys, std::vector<DbKey>* different) {
  constexpr uint64_t kQuestionsOfKey = 4;
  if (const Status flushed = target_.flush(); !flushed.ok()) return flushed;
  const auto found = find_differences(db, keys);
  const bool moves = found.status().code() == Code::kStale;
  if (!found.ok() && !moves) return found.status();
  Status status;
  if (found.ok()) {
    for (const ValueComparison::Difference& one : found.value()) {
      if (unconfirmed_) unconfirmed_->add_doubtful({db, one.key});
      if (different != nullptr) different->push_back({db, one.key});
    }
  } else {
    for (const std::string& key : keys) {
      if (unconfirmed_) unconfirmed_->add_changed({db, key});
    }
    const Result<RespClient*> target = target_.client(db);
    status = target.ok() ? skip_replies(compared_.node->client, db) : target.status();
    if (status.ok()) status = skip_replies(*target.value(), terms_.databases.at_target(db));
  }
  if (status.ok() && changes_.needs_events()) status = doubt_eventless(db, keys);
  return status.ok() ? attend(keys.size() * kQuestionsOfKey * kBytesOfElement) : status;
}

// No event tells of what consumer groups do, such as XACK, and modules need not send any.
Status Mirror::doubt_eventless(int db, const Keys& keys) {
  constexpr std::array kWithEvents = {"none", "string", "list", "set", "zset", "hash", "ReJSON-RL"};
  std::vector<SourceNodes::Words> reads;
  for (const std::string& key : keys) reads.push_back({"TYPE", key});
  const auto types = source_.read(db, std::exchange(reads, {}));
  if (!types.ok() || !unconfirmed_) return types.status();
  for (size_t i = 0; i < keys.size(); ++i) {
    const std::string& type = types.value()[i].text;
    if (type == "stream") {
      reads.push_back({"XINFO", "GROUPS", keys[i]});
    } else if (std::ranges::count(kWithEvents, type) == 0) {
      unconfirmed_->add_doubtful({db, keys[i]});
    }
  }
  const auto groups = source_.read(db, reads);
  for (size_t i = 0; groups.ok() && i < reads.size(); ++i) {
    if (!groups.value()[i].elements.empty()) unconfirmed_->add_doubtful({db, reads[i].back()});
  }
  return groups.status();
}

// --- when they have stopped ---

// Reads the source's counters, and copies all that it has changed until then, however late the
// feeds bring it. With `written_at`, it ends early if a client has written since then.
Status Mirror::drain_feeds(std::optional<MonoTime> written_at) {
  Wait wait("the last changes of the source",
            {.seconds = terms_.timeout_s, .min_pause_ms = 1, .max_pause_ms = 10});
  checked_at_ = {};
  Status status = attend(0);
  const MonoTime asked_at = clock_.mono();
  const auto goes_on = [&] {
    return status.ok() && (!written_at || changes_.written_at() == *written_at);
  };
  while (goes_on() && changes_.drained_at() <= asked_at) {
    const Status waited = wait.pause_after(Status::unavailable("they are still on their way"));
    status = waited.ok() ? catch_up(0) : Status::invalid(waited.message());
  }
  const MonoTime heard_at = clock_.mono();
  while (goes_on() && backlog_.oldest_at().value_or(heard_at) < heard_at) {
    backlog_.end_rests();
    status = copy_changes();
  }
  return status;
}

// The numbers of keys show what the feeds cannot: keys that other clients have added at the target
// or deleted there, and many of those that lacked an event. The source may have more keys that
// expire, because it counts them until it has deleted them.
Result<bool> Mirror::may_compare_less(uint64_t evicted, uint64_t* keys) {
  Status checked = drain_feeds(changes_.written_at());
  if (checked.ok()) checked = judge_doubts();
  const Result<KeyTotals> counted = checked.ok() ? target_.count_totals() : checked;
  const Result<KeyTotals> imported = counted.ok() ? changes_.count_imported() : counted;
  if (!imported.ok()) return imported.status();
  const KeyTotals here = counted.value(), there = imported.value();
  *keys = there.keys;
  const uint64_t lasting = there.keys - there.expiring + 1;  // with the marker
  return unconfirmed_ && changes_.hears_all() && evicted == evicted_ &&
         here.keys - here.expiring == lasting && here.expiring <= there.expiring;
}

Result<Mirror::Comparison> Mirror::compare_last() {
  Comparison result;
  const MonoTime written_at = changes_.written_at();
  const auto must_end = [&] {
    result.outdated = changes_.written_at() != written_at;
    return result.outdated || result.different.size() >= kMaxDifferent;
  };
  // kExists ends a scan early, without an error.
  const auto compare = [&](int db, const Keys& keys) {
    const Status compared = compare_and_mend(db, keys, &result);
    return compared.ok() && must_end() ? Status(Code::kExists, {}) : compared;
  };
  hurries_ = true;
  const Result<uint64_t> evicted_before = target_.count_evicted();
  const Result<bool> less = evicted_before.ok()
                                ? may_compare_less(evicted_before.value(), &result.keys)
                                : evicted_before.status();
  if (!less.ok()) return less.status();
  Status status;
  if (less.value() && unconfirmed_) {
    terms_.tell(fmt::format("comparing {} unconfirmed keys", unconfirmed_->size()));
    status = in_parts(unconfirmed_->all(), kComparedAtOnce, compare);
  } else {
    terms_.tell("comparing all keys");
    // A new key may show that the target is in use, which must be known before any key is mended.
    doing_ = "looking for keys that only the target has";
    status = scan_surplus(compare, &result.kept);
    doing_ = "comparing";
    done_ = 0;
    for (size_t i = 0; status.ok() && i < source_.primaries().size(); ++i) {
      status = scan_source(i, kComparedAtOnce, compare);
    }
    result.keys = done_;
    doing_ = nullptr;
  }
  if (status.ok()) status = target_.flush();
  if (status.ok()) status = copier_.copy_read_counts();
  // The counters must be read after the last key.
  if (status.ok() || status.code() == Code::kExists) status = drain_feeds(written_at);
  const Result<uint64_t> evicted = status.ok() ? target_.count_evicted() : status;
  if (!evicted.ok()) return evicted.status();
  if (evicted.value() < evicted_before.value()) {
    return Status::unavailable("a node of the target has restarted");
  }
  result.evicted = evicted.value() - evicted_before.value();
  // Where nothing else tells of writes, only a comparison without differences rules them out.
  if (result.mended && (changes_.may_miss_writes() || changes_.may_hide_writes())) {
    changes_.note_write(*result.mended);
  }
  must_end();
  return result;
}

// Keys differ here if their change had no event, or if they have just expired on one side.
Status Mirror::compare_and_mend(int db, Keys keys, Comparison* result) {
  constexpr int kMaxCopies = 2;
  Keys mended;
  for (int copies = 0; !keys.empty(); ++copies) {
    const auto found = find_differences(db, std::exchange(keys, {}));
    if (!found.ok()) return found.status();
    for (const ValueComparison::Difference& one : found.value()) {
      std::erase(mended, one.key);
      if (copies < kMaxCopies) {
        keys.push_back(one.key);
      } else if (one.what != "only here" || target_.may_overwrite(db, one.key)) {
        result->different[{db, one.key}] = one.what;
      } else {
        result->kept.insert({db, one.key});
      }
    }
    if (!mended.empty()) result->mended = {db, mended.front()};
    Result<Keys> lasting = result->mended ? Keys() : without_expired(source_, target_, db, keys);
    if (!lasting.ok()) return lasting.status();
    mended = std::move(lasting.value());
    Status copied = keys.empty() ? Status() : judge_doubts();
    if (copied.ok()) copied = copier_.copy(db, keys, copies + 1 == kMaxCopies);
    if (!copied.ok()) return copied;
  }
  return catch_up(0);
}

// --- either way ---

// A key that has expired at the target is about to expire at the source too, or has been given more
// time there. So if it lasts and differs, and no change of it arrives, a client has written it.
Status Mirror::judge_doubts() {
  constexpr int64_t kForEver = -1, kClockErrorMs = 60'000;
  judged_at_ = clock_.mono();
  const auto doubts = target_.take_doubts();
  if (!doubts.ok()) return doubts.status();
  if (const Status gap = target_.take_gap(); !gap.ok() && unconfirmed_) {
    compare_all_later("the target does not name its writes (" + gap.message() + ")");
  }
  std::vector<DbKey> different;
  Status status = in_parts(doubts.value(), kComparedAtOnce, [&](int db, const Keys& keys) {
    std::vector<SourceNodes::Words> reads;
    for (const std::string& key : keys) reads.push_back({"PTTL", key});
    const auto times = source_.read(db, reads);
    if (!times.ok()) return times.status();
    Keys lasting;
    for (size_t i = 0; i < keys.size(); ++i) {
      if (unconfirmed_) unconfirmed_->add_written({db, keys[i]});
      const int64_t left_ms = times.value()[i].number;
      if (left_ms == kForEver || left_ms > kClockErrorMs) lasting.push_back(keys[i]);
    }
    return lasting.empty() ? Status() : confirm(db, lasting, &different);
  });
  if (status.ok() && !different.empty()) status = drain_feeds(std::nullopt);
  for (const DbKey& key : different) {
    // Unless the source names all its changes, the difference may be one of those.
    const bool is_written =
        changes_.hears_all() ? target_.is_in_doubt(key) : target_.is_suspected(key);
    if (status.ok() && is_written) status = target_.give_way(key);
  }
  return status;
}

// Keys expire even when no client writes. If their changes waited for the end of a comparison, the
// source would close the feed.
Status Mirror::catch_up(uint64_t bytes_read) {
  constexpr Duration kMaxLag = 100ms;
  Status status = attend(bytes_read);
  if (lag() < kMaxLag) return status;
  for (bool more = true; status.ok() && more;) {
    const uint64_t before = copied_changes_;
    status = copy_changes();
    more = copied_changes_ - before >= kCopiedAtOnce;
  }
  return status;
}

// A copy uses the connections of the comparison, maybe for another database.
Status Mirror::between_reads() {
  SourceNodes::Node& node = *compared_.node;
  Status status = catch_up(node.client.received_bytes() - compared_.paid_bytes);
  if (status.ok()) status = SourceNodes::select(node, compared_.db);
  compared_.paid_bytes = node.client.received_bytes();
  if (status.ok()) status = target_.client(compared_.db).status();
  HF_ASSERT(status.code() != Code::kStale);  // which confirm() would take for a key that moves
  return status;
}

Result<std::vector<ValueComparison::Difference>> Mirror::find_differences(int db,
                                                                          const Keys& keys) {
  const Result<RespClient*> target = target_.client(db);
  if (!target.ok()) return target.status();
  std::map<SourceNodes::Node*, Keys> by_owner;
  for (const std::string& key : keys) by_owner[&source_.owner_of(key)].push_back(key);
  std::vector<ValueComparison::Difference> all;
  for (const auto& [node, its_keys] : by_owner) {
    compared_ = {node, db, node->client.received_bytes()};
    const auto [at, is_new] = comparisons_.try_emplace(node, node->client, *target.value());
    Status ready = SourceNodes::select(*node, db);
    if (ready.ok() && is_new) ready = at->second.begin([this] { return between_reads(); });
    const auto found = ready.ok() ? at->second.find(its_keys) : ready;
    if (!found.ok()) return found.status();
    all.insert(all.end(), found.value().begin(), found.value().end());
  }
  return all;
}

}  // namespace holdfast

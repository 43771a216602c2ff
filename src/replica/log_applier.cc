// See log_applier.h.
#include "replica/log_applier.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/assert.h"
#include "base/mutant.h"
#include "store/parts/in_parts.h"
#include "store/types/list.h"

namespace holdfast {

// The simulator makes large values short, and so meets many steps.
uint64_t LogApplier::step_bytes() const { return host_.keyspace.limits().large_bytes; }

Status LogApplier::step(LogSummary* applied, Seq upto) {
  HF_ASSERT(upto <= host_.core.committed().seq);
  const bool lacks_memory = host_.must_wait && host_.must_wait();
  if (lacks_memory) look_again();
  if (lacks_memory || awaited_.waits()) {
    received_ = 0;  // What piles up meanwhile must not make one long step.
    return {};
  }
  const uint64_t budget = step_bytes() + received_;
  EntryReplay replay(host_.keyspace, *applied);
  Status status;
  uint64_t bytes = 0;
  bool waits = false;
  while (status.ok() && !waits && bytes < budget && replay.log().last.seq < upto) {
    const Result<Bytes> entries = entries_from(replay.log().last.seq + 1, upto);
    if (!entries.ok()) return entries.status();
    waits = entries.value() == nullptr;
    if (waits) break;
    size_t used = 0;
    visit_entries(*entries.value(), [&](const EntryHeader& header, std::string_view entry) {
      if (header.seq > upto || bytes + used >= budget) return false;
      waits = waits_for_device(header, entry) || !has_its_values(header.seq, entry) ||
              !has_its_pages(entry, replay, &status) || !has_searched(entry, replay, &status);
      if (waits) return false;
      status = replay.add(entry);
      if (search_ != nullptr && status.ok()) status = replay.flush();
      search_.reset();
      awaited_.release();
      used += entry.size();
      return status.ok();
    });
    bytes += used;
    if (fetched_ == nullptr) continue;
    fetched_ = used == fetched_.size() ? nullptr : fetched_.cut(used, fetched_.size() - used);
  }
  if (status.ok()) status = replay.flush();
  if (!status.ok()) return status;
  log_clock_ms_ = std::max(log_clock_ms_, replay.log_clock_ms());
  *applied = replay.log();
  received_ = applied->last == host_.core.last() ? 0 : received_ - std::min(received_, bytes);
  if (!waits && applied->last.seq < upto) go_on_soon();
  return {};
}

// Null: they are being read. What was read for another place in the log is dropped.
Result<Bytes> LogApplier::entries_from(Seq next, Seq upto) {
  if (fetched_ != nullptr && peek_entry_header(*fetched_).seq == next) return fetched_;
  fetched_ = nullptr;
  if (host_.core.tail().in_memory(next)) {
    return host_.core.tail().slice(next, step_bytes()).value().entries.together();
  }
  if (!fetch_failure_.ok()) {
    if (fetch_failure_.code() != Code::kNotFound) host_.log_damaged(fetch_failure_);
    return fetch_failure_;
  }
  if (std::exchange(fetching_, true)) return Bytes();
  const auto fetched = [this](Result<std::string> entries) {
    fetching_ = false;
    fetch_failure_ = entries.status();
    if (entries.ok()) fetched_ = std::make_shared<const std::string>(std::move(entries.value()));
    go_on_soon();
  };
  // A busy device may take long for any read. But what it gives is in memory twice for a moment.
  constexpr uint64_t kMaxBytes = 8 << 20, kLeastBytes = 512 << 10, kShareOfLimit = 32;
  const uint64_t share = host_.keyspace.parts().share();
  const uint64_t bytes =
      share == 0 ? kMaxBytes : std::clamp(share / kShareOfLimit, kLeastBytes, kMaxBytes);
  const Seq on_device = std::min(upto, host_.core.durable());
  host_.engine.fetch_log(host_.shard, next, on_device, bytes, lifetime_.guard(fetched));
  return Bytes();
}

// A checkpoint that shows a rename waits until that is durable here (N4), and the log may be
// waiting for that very checkpoint.
bool LogApplier::waits_for_device(const EntryHeader& header, std::string_view entry) {
  if (header.seq <= host_.core.durable() || mutant(Mutant::kApplyRenameEarly)) return false;
  bool renames = false;
  visit_renames(entry, host_.keyspace, [&renames](const Effect&) { renames = true; });
  if (renames) look_again();
  return renames;
}

bool LogApplier::has_its_values(Seq seq, std::string_view entry) {
  if (awaited_.add(entry)) read_ahead(seq + 1);
  return !awaited_.waits();
}

void LogApplier::read_ahead(Seq from) {
  ColdValues::Ahead ahead(host_.cold_values);
  bool more = true;
  const auto add = [&](const EntryHeader& header, std::string_view entry) {
    if (header.seq != from) return header.seq < from;
    ++from;
    return more = ahead.add(entry);
  };
  if (fetched_ != nullptr) visit_entries(*fetched_, add);
  const LogTail& tail = host_.core.tail();
  while (more && from <= tail.last().seq && tail.in_memory(from)) {
    const Bytes entries = tail.slice(from, step_bytes()).value().entries.together();
    visit_entries(*entries, add);
  }
}

// Which pages of a queue an effect needs depends on the entries before it, so those are applied
// first.
bool LogApplier::has_its_pages(std::string_view entry, EntryReplay& replay, Status* status) {
  Keyspace& keyspace = host_.keyspace;
  PartStore& parts = keyspace.parts();
  if (parts.cold_count() == 0) return true;
  (void)read_checked_effects(entry, keyspace, [&](const Effect& effect) {
    if (!edits_collection(effect.type) || !is_queue(edited_type(effect.type)) ||
        effect.type == EffectType::kListRemove) {
      return;
    }
    if (status->ok()) *status = replay.flush();
    parts.defer_reads(true);
    try {
      load_pages(effect, keyspace);
    } catch (const PageIsCold& cold) {
      awaited_.add(*parts.find(cold.page->ref));
    } catch (const ValueUnreadable&) {  // NOLINT(bugprone-empty-catch): applying it reports that
    }
    parts.defer_reads(false);
  });
  return status->ok() && !awaited_.waits();
}

// Whether the entry can be applied without a long search. Of several, the first is made ahead.
bool LogApplier::has_searched(std::string_view entry, EntryReplay& replay, Status* status) {
  Keyspace& keyspace = host_.keyspace;
  if (keyspace.parts().count() == 0) return true;
  std::optional<Effect> removal;
  const Status read = read_checked_effects(entry, keyspace, [&removal](const Effect& effect) {
    if (effect.type == EffectType::kListRemove && !removal) removal = effect;
  });
  if (!read.ok() || !removal) return true;
  *status = replay.flush();
  if (!status->ok()) return false;
  const Object* list = keyspace.find(removal->db, removal->key);
  if (list == nullptr || list->type() != ObjectType::kList || list->cold()) return true;
  const ListSearch::Wanted wanted = read_list_remove(removal->value);
  const auto arrived = lifetime_.guard([this] { go_on_soon(); });
  const ListSearch::State state =
      ListSearch::step(&search_, list->collection(), wanted, keyspace.limits(), arrived);
  if (state == ListSearch::State::kGoesOn) go_on_soon();
  return state == ListSearch::State::kDone;
}

void LogApplier::look_again() {
  if (std::exchange(looks_again_, true)) return;
  host_.reactor.run_after(1ms, lifetime_.guard([this] {
    looks_again_ = false;
    host_.go_on();
  }));
}

void LogApplier::go_on_soon() {
  if (std::exchange(posted_, true)) return;
  host_.reactor.post(lifetime_.guard([this] {
    posted_ = false;
    host_.go_on();
  }));
}

}  // namespace holdfast

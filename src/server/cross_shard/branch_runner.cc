// See branch_runner.h.
#include "server/cross_shard/branch_runner.h"

#include <algorithm>
#include <iterator>
#include <new>
#include <set>
#include <stdexcept>
#include <utility>

#include "base/mutant.h"
#include "replica/transport/message_codec.h"
#include "resp/protocol/reply_framer.h"
#include "server/commands/data/collection_scan.h"
#include "server/request/preparation.h"
#include "store/parts/in_parts.h"
#include "store/scan_cursor.h"

namespace holdfast {
namespace {

bool has_command(const ShardCall& call) {
  return call.kind <= ShardCall::kRunWithLent || call.kind == ShardCall::kReadAll;
}

// A ReadCheck may follow them.
std::string_view slots_named_by(const ShardCall& call) {
  return std::string_view(call.effects).substr(0, call.effects.find(ReadCheck::kSeparator));
}

// SCAN needs only the slot of its cursor.
bool has_slots_of(const ShardCall& call, Shard& shard, const Shards& shards) {
  std::vector<SlotRange> slots;
  if (!parse_slots(slots_named_by(call), &slots) || slots.empty()) return false;
  if (call.db != 0 || call.words[0] == "scan") return shards.serving(slots[0].first) == &shard;
  return slots_named_by(call) == slots_text(ranges_of(shards.slots_of(shard)));
}

void emit_all(Shard& shard, std::string_view effects) {
  visit_effects(effects, shard.keyspace(), [&shard](const Effect& effect) { shard.emit(effect); });
}

void raise_event(CommandContext& c, const KeyEvent& event) {
  c.client.front.pubsub().publish_event(c.options().notify_events, c.keyspace().logical(event.db),
                                        event.name, event.key);
}

// The call's request is sent again alone if it is refused as too large.
bool is_one_of_several(const ShardCall& call) { return call.brief && !call.in_script; }

// A trial cannot rename a value by its name, as the log can, so RENAME copies it too. A request
// that is one of several is sent again alone, and then may need no trial.
bool copies_too_much(Keyspace& keyspace, const ShardCall& call, const Command* command,
                     size_t max_written) {
  constexpr std::string_view kCopying[] = {"rename", "renamenx", "copy", "move"};
  const size_t alone = call.kind == ShardCall::kLend ? Drafts::kMaxBytes : max_written;
  const size_t most = is_one_of_several(call) ? kMostBriefBytes : alone;
  const auto is_too_large = [&](DbId db, std::string_view name) {
    const Object* object = keyspace.find(db, keyspace.key(name));
    return object != nullptr && bytes_of_value(*object) > most;
  };
  if (call.kind == ShardCall::kLend) {
    return std::ranges::any_of(
        call.keys, [&](const LockedKey& key) { return is_too_large(key.db, key.name); });
  }
  return command != nullptr && std::ranges::count(kCopying, command->full_name) > 0 &&
         is_too_large(call.db, call.words[1]);
}

// The copy of an absent key is an erase, which hides what a move may have left at the borrower.
void lend(CommandContext& c, const LockedKey& locked, std::string* effects) {
  const KeyRef key = c.keyspace().key(locked.name);
  if (c.find_write(locked.db, key) == nullptr) {
    return append_effect(Effect::erase(locked.db, key), effects);
  }
  const Object& object = *c.keyspace().find_value(locked.db, key);
  if (effects->size() + bytes_of_value(object) > Drafts::kMaxBytes) throw std::length_error("lend");
  if (const PagedTable* table = paged_table(&object))
    table->pages().expect_room(table->pages().bytes());
  std::string scratch;
  append_effect(copying_effect(locked.db, key, object, &scratch), effects);
}

std::string whole_size(CommandContext& c, const LockedKey& key) {
  const Object* object = c.find_write(key.db, c.keyspace().key(key.name));
  return object == nullptr ? "$-1\r\n" : ":" + std::to_string(bytes_of_value(*object)) + "\r\n";
}

// A feed writes to its stream whether that is locked or not, so most effects could go wrong later.
bool changes_feed(Keyspace& keyspace, std::string_view effects) {
  const Feeds& feeds = keyspace.catalog().feeds();
  bool changes = false;
  if (feeds.empty()) return changes;
  visit_effects(effects, keyspace, [&](const Effect& effect) {
    if (effect.type != EffectType::kStreamAck && is_feed(feeds, effect.db, effect.key.bytes)) {
      changes = true;
    }
  });
  return changes;
}

}  // namespace

Allowance::Spare spare_for_replies(const Executor& executor, const ServerHooks& node) {
  return
      [&executor, &node] { return std::min(executor.spare_memory(), node.memory_for_one()) / 4; };
}

const Command* BranchRunner::command_of(const ShardCall& call) const {
  if (!has_command(call)) return nullptr;
  const Command* command = host_.client.clients().commands().find(call.words[0]);
  if (command == nullptr || command->subcommands.empty() || call.words.size() < 2) return command;
  return command->subcommand(call.words[1]);
}

// A settlement cannot be refused, so everything that could hold a write up is checked here.
std::string BranchRunner::refusal(Shard& shard, const ShardCall& call, bool has_written) const {
  const Command* command = command_of(call);
  if (command == nullptr && has_command(call)) {
    return "ERR a shard of this transaction does not know one of its commands: upgrade all nodes";
  }
  if (call.kind == ShardCall::kReadAll && !has_slots_of(call, shard, host_.executor.shards())) {
    return std::string(kShardChanges);
  }
  const bool applies = call.kind == ShardCall::kApply;
  if (!applies && (command == nullptr || !command->has(kWrite))) return {};
  uint32_t flags = applies ? kWrite | kNeedsRoom : command->flags;
  const bool grows = (flags & kDenyOom) != 0;
  if (call.despite_memory || has_written) flags &= ~kDenyOom;
  if (call.despite_device) flags &= ~kFillsDevice;
  const std::string_view no_room = host_.admission.refusal(&shard, flags);
  if (!no_room.empty()) return std::string(no_room);
  const bool is_short = (shard.wants_pause() && !shard.engine().out_of_space()) ||
                        shard.indexes_behind || (grows && host_.memory.holds_up_writes());
  if (host_.client.front.paused(host_.client.clients().clock().wall_ms()) ||
      (is_short && !has_written)) {
    return "TRYAGAIN A shard of this transaction takes no writes at the moment";
  }
  for (const LockedKey& key : call.keys) {
    if (key.db == 0) continue;
    std::string reason = host_.router.refusal_of_database({&shard, database_slot(key.db)}, key.db);
    if (!reason.empty()) return reason;
  }
  return {};
}

// The words of a call that borrows also name keys of other shards, so it needs copies of its own.
void BranchRunner::add_needs(const ShardCall& call, Needs* needs) const {
  if (call.kind == ShardCall::kLend || call.kind == ShardCall::kRunWithLent) {
    for (const LockedKey& key : call.keys) needs->add_copy(key.db, key.name);
  } else if (const Command* command = command_of(call)) {
    needs->add_kept(*command, call.words, call.db);
  }
}

// All values of a round are in memory at once, so several requests may bring in only a few.
bool BranchRunner::reads_too_much(Shard& shard, std::span<const ShardCall> calls) const {
  if (!has_cold_data(shard)) return false;
  Needs needs(host_.executor.shards(), Needs::Caller::kTransactionOrScript);
  for (const ShardCall& call : calls) {
    if (is_one_of_several(call)) add_needs(call, &needs);
  }
  return needs.cold_bytes > kMostBriefBytes;
}

// Nothing is fetched beyond a bound, because the trial will probably be refused before that. A
// branch has its locks by now, so it does not wait for room in memory as a session does.
bool BranchRunner::prepare(Shard& shard, std::span<const ShardCall> calls,
                           Participant::Preparing& state) const {
  if (!has_cold_data(shard) || reads_too_much(shard, calls)) return true;
  Needs needs(host_.executor.shards(), Needs::Caller::kTransactionOrScript);
  for (const ShardCall& call : calls) {
    if (needs.cold_bytes > Drafts::kMaxBytes ||
        copies_too_much(shard.keyspace(), call, command_of(call), Drafts::kMaxBytes)) {
      break;
    }
    add_needs(call, &needs);
  }
  if (needs.empty() && state.preparation == nullptr) return true;
  return preparation(state).step(needs, true) == Preparation::State::kReady;
}

Preparation& BranchRunner::preparation(Participant::Preparing& state) const {
  if (state.preparation == nullptr) {
    state.preparation =
        std::make_unique<Preparation>(host_.reactor, host_.executor.shards(), host_.memory,
                                      host_.origin.request.budget, nullptr, state.waker());
  }
  return static_cast<Preparation&>(*state.preparation);
}

std::optional<std::string> BranchRunner::run(Shard& shard, std::span<const ShardCall> calls,
                                             Participant::Preparing& state, BranchWork& work,
                                             std::vector<CallResult>* results) {
  if (calls.empty()) return std::string();
  for (const ShardCall& call : calls) {
    std::string reason = refusal(shard, call, call.in_script && !work.effects.empty());
    if (!reason.empty()) return reason;
  }
  if (reads_too_much(shard, calls)) return std::string(kTooLargeForShards);
  Front& front = host_.client.front;
  shard.begin_command(work.now_ms);
  shard.begin_undoable(&tried_);
  may_start_over_ = state.preparation == nullptr || preparation(state).may_start_over();
  const size_t effects = work.effects.size(), messages = work.messages.size();
  const auto relayed = std::ssize(work.relayed);
  std::optional<std::string> error;  // There is none if the trial starts over.
  try {
    error = try_calls(shard, calls, work, results);
  } catch (const PageIsCold& cold) {
    preparation(state).meet(shard, cold);
  } catch (ValuesAreCold& cold) {
    preparation(state).meet(std::move(cold));
  } catch (const ValueUnreadable&) {
    error = errors::kUnreadable;
  } catch (const ValueTooLarge&) {
    error = errors::kValueTooLarge;
  } catch (const std::length_error&) {
    error = kTooLargeForShards;
  } catch (const std::bad_alloc&) {
    error = errors::kTooMuchMemory;
  }
  shard.keyspace().parts().defer_reads(host_.origin.request.nesting.meets_pages = false);
  shard.undo_effects();
  std::string().swap(tried_);
  host_.origin.looked_for = nullptr;
  host_.origin.events = nullptr;
  host_.client.reply.output().clear();  // Only a call that has thrown leaves a reply or messages.
  front.pubsub().take_held();
  front.relay().take_pending();
  host_.executor.take_cut_short();
  if (error) return error;
  work.effects.resize(effects);
  work.messages.resize(messages);
  work.relayed.erase(work.relayed.begin() + relayed, work.relayed.end());
  return std::nullopt;
}

std::string BranchRunner::try_calls(Shard& shard, std::span<const ShardCall> calls,
                                    BranchWork& work, std::vector<CallResult>* results) {
  Front& front = host_.client.front;
  const size_t before = work.effects.size();
  work.drafts.begin_trial(shard, work.effects);
  for (const ShardCall& call : calls) {
    for (const LockedKey& key : call.keys) work.drafts.restore(shard, key.db, key.name);
  }
  size_t brief_bytes = 0;
  results_ = {0, {0, spare_}};
  for (const ShardCall& call : calls) {
    if (copies_too_much(shard.keyspace(), call, command_of(call), work.most_bytes)) {
      return std::string(kTooLargeForShards);
    }
    front.pubsub().hold();
    const CallResult& result = results->emplace_back(try_call(shard, call, work));
    count_result(result.effects.size());
    const std::string messages = front.pubsub().take_held();
    std::vector<Published> relayed = front.relay().take_pending();
    std::string cut_short = host_.executor.take_cut_short();
    if (is_one_of_several(call) && cut_short.starts_with("OOM ")) cut_short = kTooLargeForShards;
    if (!cut_short.empty() && !mutant(Mutant::kRefuseSettlement)) return cut_short;  // T10
    if (result.missing.empty()) {  // Otherwise the call will be made again.
      work.messages += messages;
      std::ranges::move(relayed, std::back_inserter(work.relayed));
    }
    if (call.brief) brief_bytes += result.reply.size() + result.effects.size();
    if (work.effects.size() > work.most_bytes || result.effects.size() > Drafts::kMaxBytes ||
        brief_bytes > kMostBriefBytes) {
      return std::string(kTooLargeForShards);
    }
  }
  const auto is_kept = [](const CallResult& result) { return result.missing.empty(); };
  if (std::ranges::all_of(*results, is_kept)) work.drafts.end_trial(shard, work.effects);
  if (!changes_feed(shard.keyspace(), std::string_view(work.effects).substr(before))) return {};
  return "ERR a request over several shards may change the stream of a feed only with XACK";
}

CallResult BranchRunner::try_call(Shard& shard, const ShardCall& call, BranchWork& work) {
  const bool borrows = call.kind == ShardCall::kRunWithLent;
  if (borrows) emit_all(shard, call.effects);
  tried_.clear();
  CallResult result;
  host_.origin.looked_for = borrows ? &result.missing : nullptr;
  host_.origin.events = borrows && call.passes_events ? &result.events : nullptr;
  host_.client.settings.db = call.db;
  host_.client.reply.set_protocol(call.resp3 ? 3 : 2);
  Route route{.shard = &shard};
  if (!call.keys.empty()) route.slot = owning_slot(call.keys[0].db, slot_of(call.keys[0].name));
  const Command& any = *host_.client.clients().commands().find("exists");
  CommandContext outer({host_.client, any, {}, host_.client.reply, work.now_ms}, host_.origin,
                       host_.server, host_.executor, route);
  switch (call.kind) {
    case ShardCall::kLend:
      for (const LockedKey& key : call.keys) lend(outer, key, &result.effects);
      break;
    case ShardCall::kApply:
      emit_all(shard, call.effects);
      for (const KeyEvent& event : call.events) raise_event(outer, event);
      break;
    case ShardCall::kCheckWatch:
      result.reply = ":1\r\n";
      for (const LockedKey& key : call.keys) {
        const KeyRef ref = shard.keyspace().key(key.name);
        if (!host_.watched_keys.still_watches(call.words[0], key.db, ref, work.now_ms)) {
          result.reply = ":0\r\n";
        }
        outer.expire(key.db, ref);  // The answer waits for the key's last change.
      }
      break;
    case ShardCall::kReadAll:
      read_all(outer, call, work.drafts, &result);
      break;
    case ShardCall::kBeginTally:  // The participant keeps the tally.
    case ShardCall::kEndTally:
      break;
    default:
      if (call.kind == ShardCall::kRun && call.effects == kWholeSize) {
        result.reply = whole_size(outer, call.keys.at(0));
      } else {
        run_command(outer, call, &result);
      }
  }
  // What the trial itself has changed carries the number of an entry that does not exist.
  work.seen = std::max(work.seen, std::min(outer.observed().of(&shard), shard.last_seq()));
  if (!borrows) {
    work.effects += tried_;
    return result;
  }
  std::set<std::pair<DbId, std::string_view>> own, lent;
  for (const LockedKey& key : call.keys) own.emplace(key.db, key.name);
  visit_effects(call.effects, shard.keyspace(),
                [&lent](const Effect& effect) { lent.emplace(effect.db, effect.key.bytes); });
  std::erase_if(result.missing, [&](const LockedKey& key) {
    return own.contains({key.db, key.name}) || lent.contains({key.db, key.name});
  });
  std::vector<KeyEvent> events = std::exchange(result.events, {});
  if (!result.missing.empty()) return result;
  std::set<std::pair<DbId, std::string_view>> handed_back;
  visit_effects(tried_, shard.keyspace(), [&](const Effect& effect) {
    const bool is_own = own.contains({effect.db, effect.key.bytes});
    append_effect(effect, is_own ? &work.effects : &result.effects);
    if (!is_own) handed_back.emplace(effect.db, effect.key.bytes);
  });
  for (KeyEvent& event : events) {
    if (handed_back.contains({event.db, event.key})) {
      result.events.push_back(std::move(event));
    } else {
      raise_event(outer, event);
    }
  }
  return result;
}

// Which slots a SCAN passes is known only afterwards. If the branch has written to one of them, the
// SCAN runs again with those keys restored.
void BranchRunner::read_all(CommandContext& outer, const ShardCall& call, Drafts& drafts,
                            CallResult* result) {
  const auto slot_at = [](std::string_view digits, SlotId otherwise) {
    uint64_t cursor = 0;
    return parse_cursor(digits, &cursor) && cursor != 0 ? ScanCursor::slot_of(cursor) : otherwise;
  };
  CheckOutcome checked;
  if (const auto check = ReadCheck::parse(call.effects.substr(slots_named_by(call).size()))) {
    checked = check_read_(*check, &outer.shard());
    result->reply = checked.instead;
    if (!checked.instead.empty()) return;
  }
  const bool scans = call.words[0] == "scan";
  SlotRange passed = kAllSlots;
  if (!scans) drafts.restore_slots(outer.shard(), call.db, passed);
  do {
    result->reply.clear();
    run_command(outer, call, result);
    ReplyCursor reply(result->reply);
    ReplyElement head, next;
    if (scans && reply.next(&head) && reply.next(&next)) {
      passed = {slot_at(call.words[1], kAllSlots.first), slot_at(next.text, kAllSlots.last)};
    }
  } while (drafts.restore_slots(outer.shard(), call.db, passed));
  tried_.clear();
}

void BranchRunner::run_command(CommandContext& outer, const ShardCall& call, CallResult* result) {
  const std::vector<std::string_view> args(call.words.begin(), call.words.end());
  const Command& command = *command_of(call);
  // A trial reads and saves all that it removes from a queue. Alone, the request may need no trial.
  PartStore& parts = outer.shard().keyspace().parts();
  const bool is_bounded =
      is_one_of_several(call) && command.has(kWrite) && parts.has_room(kMostBriefBytes);
  const PartStore::OtherLimit limit(parts, is_bounded ? kMostBriefBytes : parts.limit());
  bool& meets_pages = host_.origin.request.nesting.meets_pages;
  parts.defer_reads(meets_pages = may_start_over_ && call.kind != ShardCall::kReadAll);
  host_.executor.run_nested(outer, outer.reply, command, args, call.in_script);
  parts.defer_reads(meets_pages = false);
  count_result(outer.reply.output().unsent_bytes());
  outer.reply.output().copy_to(&result->reply);
  outer.reply.output().clear();
}

// A reply shares large values with the keyspace, but a result does not. So it is counted before it
// is made. The results of a trial also have to fit into one message.
void BranchRunner::count_result(size_t bytes) {
  results_.bytes += bytes;
  if (results_.bytes > kMaxBulkBytes / 2 || !results_.allowance.covers(results_.bytes)) {
    throw std::bad_alloc();
  }
}

void BranchRunner::publish(BranchWork& work) const {
  Front& front = host_.client.front;
  front.pubsub().publish_held(work.messages);
  for (const Published& each : work.relayed) front.relay().add(each.channel(), each.message());
}

}  // namespace holdfast

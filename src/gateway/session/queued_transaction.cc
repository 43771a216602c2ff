// See queued_transaction.h.
#include "gateway/session/queued_transaction.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

#include "base/assert.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/errors.h"

namespace holdfast {
namespace {

constexpr std::string_view kMulti = "*1\r\n$5\r\nMULTI\r\n";
constexpr std::string_view kExec = "*1\r\n$4\r\nEXEC\r\n";

constexpr std::string_view kSeveralSlots =
    "CROSSSLOT Keys in request don't hash to the same slot. Give them a common hash tag, as in "
    "{user1}:a and {user1}:b";
constexpr std::string_view kWatchedElsewhere =
    "ERR in a cluster, WATCH and the MULTI that follows it must be sent in the same database";
constexpr std::string_view kBehindAllSlots =
    "CROSSSLOT in a transaction of a cluster, a command on all keys runs last, so no command that "
    "it affects may follow it: send it separately";

}  // namespace

// --- WATCH ---

void QueuedTransaction::watch(CommandArgs keys) {
  if (client_.in_multi) return replies_.error(errors::kWatchInMulti);
  const Topology& topology = nodes_.topology;
  const int db = client_.settings.db;
  Watch& watch = links_.watch;
  const SlotId first =
      watch.is_on() ? static_cast<SlotId>(watch.slot) : topology.slot_for(db, keys[0]);
  std::map<SlotId, std::vector<std::string_view>> by_slot;
  for (const std::string_view key : keys) {
    auto& words = by_slot[topology.slot_for(db, key)];
    if (words.empty()) words.emplace_back("WATCH");
    words.push_back(key);
  }
  const bool several = by_slot.size() > 1 || by_slot.begin()->first != first;
  if (several && !topology.spans_shards) return replies_.error(kSeveralSlots);
  if (several && watch.is_on() && watch.database != db) return replies_.error(kWatchedElsewhere);
  watch.slot = first;
  watch.database = db;
  watch.several_slots = watch.several_slots || several;
  watch.keys.insert(watch.keys.end(), keys.begin(), keys.end());
  Fanout& fanout = fanouts_.begin({.merge = Merge::kOk, .waits = true, .writes = false});
  for (const auto& [slot, words] : by_slot) {
    NodeCall& part = fanouts_.add_part(fanout, slot);
    part.watching = Watching::kBegins;
    // The number tells the node who watches, for a home that asks it later.
    if (topology.spans_shards) delivery_.number_watch(part);
  }
  for (NodeCall* part : fanout.parts) {
    std::string bytes;
    append_command(&bytes, by_slot.at(part->slot));
    delivery_.send(*part, bytes);
  }
}

// The nodes forget the keys too, or a later EXEC on the same connection could be answered nil. A
// WATCH that is still to be sent again has to come first.
void QueuedTransaction::unwatch() {
  if (!links_.watch.is_on()) return;
  links_.watch = {};
  links_.unwatch_later();
  if (delivery_.is_alone()) links_.unwatch_if_due();
}

// --- the queue ---

void QueuedTransaction::discard() {
  replies_.pay_queued();
  std::string().swap(queue_.bytes);  // The assignment would keep its capacity.
  queue_ = {};
  client_.in_multi = client_.multi_refused = false;
  unwatch();
}

void QueuedTransaction::add(ClientRequest& request) {
  HF_ASSERT(client_.in_multi);
  const Command& command = *request.command;
  const CommandPlan& plan = *request.plan;
  const Topology& topology = nodes_.topology;
  const auto refuse = [&](std::string_view reason) { client_.refuse(&command, reason); };
  if (plan.route == CommandRoute::kDevice) {
    return refuse("ERR '" + command.full_name +
                  "' is not possible inside a transaction through a gateway: send it before MULTI");
  }
  const size_t before = queue_.bytes.size() + queue_.own_bytes;
  const std::string_view no_room = client_.refusal_of_queue(before, before + request.raw.size());
  if (!no_room.empty()) return refuse(no_room);
  if (plan.trait == Trait::kSelect) {
    queue_.selected = parse_database(request.args[1]).value_or(queue_.selected);
  } else if (!plan.in_multi) {
    return add_own(request);
  }
  const bool keyed = plan.goes_by_keys() || plan.route == CommandRoute::kSplit;
  // A command on all slots runs after the transaction, so none that it affects may follow it.
  if (keyed && (queue_.writes_all_slots || (queue_.reads_all_slots && plan.writes))) {
    return refuse(kBehindAllSlots);
  }
  Forwarder::Slots slots;
  if (keyed) slots = forwarder_.slots_of(database(), command, request.args);
  if (plan.route == CommandRoute::kChannel)
    slots.first = topology.slot_for(0, request.args[plan.key]);
  if (slots.several || (slots.first >= 0 && queue_.slot >= 0 && slots.first != queue_.slot) ||
      (topology.spans_shards && uses_unnamed_keys(command, request.args, database()))) {
    if (!topology.spans_shards) return refuse(kSeveralSlots);
    queue_.spans = true;
  }
  if (keyed && queue_.changes_tracking) {
    return refuse(
        "ERR through a gateway, CLIENT TRACKING and CLIENT CACHING do not hold for the rest of "
        "their transaction: send them before MULTI");
  }
  std::ranges::move(request.scripts, std::back_inserter(queue_.scripts));
  if (queue_.slot < 0) queue_.slot = slots.first;
  if (client_.multi_refused) {  // EXEC is going to run nothing.
    std::string().swap(queue_.bytes);
  } else {
    queue_.bytes.append(request.raw);
  }
  queue_.writes = queue_.writes || (plan.writes && plan.trait != Trait::kSelect);
  queue_.runs_scripts = queue_.runs_scripts || command.has(kNoMandatoryKeys);
  queue_.publishes = queue_.publishes || plan.trait == Trait::kPublish;
  queue_.roams = queue_.roams || request.roams;
  ++queue_.count;
  replies_.owe_queued();
}

void QueuedTransaction::add_own(const ClientRequest& request) {
  const CommandPlan& plan = *request.plan;
  if (plan.every_slot || plan.route == CommandRoute::kScan) {
    (plan.writes ? queue_.writes_all_slots : queue_.reads_all_slots) = true;
  }
  queue_.changes_tracking = queue_.changes_tracking || plan.trait == Trait::kChangesTracking;
  queue_.own.push_back({queue_.count, database(), {request.args.begin(), request.args.end()}});
  queue_.own_bytes += request.raw.size();
  replies_.owe_queued();
}

// --- EXEC ---

bool QueuedTransaction::spans() const {
  const Watch& watch = links_.watch;
  return queue_.spans || watch.several_slots ||
         (watch.is_on() && queue_.slot >= 0 && queue_.slot != watch.slot);
}

bool QueuedTransaction::may_execute() {
  if (spans() && !delivery_.is_alone()) return false;
  const bool roams = queue_.roams || nodes_.options().gateway_ordered;
  if (!delivery_.keeps_order(queue_.slot, roams)) return false;
  return queue_.slot < 0 ||
         delivery_.has_room(nodes_.topology.owner(static_cast<SlotId>(queue_.slot)),
                            queue_.bytes.size());
}

std::string_view QueuedTransaction::refusal() const {
  const Watch& watch = links_.watch;
  if (client_.multi_refused) return errors::kExecAbort;
  if (spans() && !nodes_.topology.spans_shards) return kSeveralSlots;
  if (spans() && watch.is_on() && watch.database != client_.settings.db) return kWatchedElsewhere;
  return {};
}

std::optional<QueuedTransaction::Queue> QueuedTransaction::execute(std::string* result) {
  if (!client_.in_multi) {
    replies_.error(errors::kExecWithoutMulti);
    return std::nullopt;
  }
  if (const std::string_view error = refusal(); !error.empty() || links_.watch.lost) {
    discard();
    replies_.as_told(error.empty() ? null_array(client_.reply.protocol())
                                   : "-" + std::string(error) + "\r\n");
    return std::nullopt;
  }
  const bool over_shards = spans();
  client_.in_multi = false;
  Queue queue = std::exchange(queue_, {});
  if (result != nullptr) replies_.pay_queued();
  if (queue.count > 0 || links_.watch.is_on()) send(queue, over_shards, result);  // G8
  return queue;
}

void QueuedTransaction::send(const Queue& queue, bool spans, std::string* result) {
  const Watch& watch = links_.watch;
  const bool checks_watch = spans && watch.is_on();
  std::string unit;
  unit.reserve(queue.bytes.size() + kMulti.size() + kExec.size());
  unit.append(kMulti);
  if (checks_watch) {
    std::vector<std::string_view> words = {"WATCH"};
    words.insert(words.end(), watch.keys.begin(), watch.keys.end());
    append_command(&unit, words);
    links_.unwatch_later();
  }
  unit.append(queue.bytes);
  // Whatever becomes of the transaction, its connection stays in the database that it was in.
  if (queue.selected >= 0) unit += encode_command({"SELECT", std::to_string(client_.settings.db)});
  unit.append(kExec);

  NodeCall& call = delivery_.take_call();
  call.scripts = queue.scripts;
  call.preludes = queue.count + (queue.selected >= 0 ? 2 : 1) + (checks_watch ? 1 : 0);
  call.preludes_owed = replies_.take_owed();
  if (watch.is_on()) call.watching = Watching::kDepends;
  if (queue.runs_scripts) call.runs = CallScripts::kMarked;
  call.publishes = queue.publishes;
  if (spans) call.pace = Pace::kLong;
  call.result = result;
  call.silent = call.silent || result != nullptr;
  const bool has_keys = queue.slot >= 0 || checks_watch;
  const auto slot = static_cast<SlotId>(queue.slot >= 0 && !checks_watch ? queue.slot
                                        : watch.is_on() ? watch.slot
                                                        : nodes_.topology.any_slot());
  const bool writes = queue.writes || checks_watch;  // Its number names the watcher.
  if (writes && spans && call.caching == Caching::kYes) call.caching = Caching::kLost;
  if (writes && has_keys) delivery_.number_write(call);
  if (writes && !has_keys && queue.runs_scripts) delivery_.number_at(slot, call);
  if (watch.is_on()) delivery_.watched_key = watch.keys[0];
  if (spans && queue.writes) forwarder_.wrote_everywhere();
  forwarder_.send(call, slot, unit, writes);
  if (watch.is_on() || spans || result != nullptr) delivery_.run_alone();
  links_.watch = {};
}

}  // namespace holdfast

// GatewaySession: what becomes of one command: the Front's checks, then the way that its plan says.
#include <algorithm>
#include <map>

#include "base/mutant.h"
#include "gateway/gateway.h"
#include "gateway/merge.h"
#include "gateway/session.h"
#include "gateway/spread_pop.h"
#include "gateway/waits.h"
#include "gateway/whole_copy.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/errors.h"
#include "server/commands/data/collection_scan.h"
#include "store/key.h"
#include "store/scan_cursor.h"

namespace holdfast {
namespace {

constexpr std::string_view kNotTraceable =
    "ERR TRACE takes commands on keys that do not block, outside of transactions";

// Null if the map does not say where that device is.
GatewayNode* node_of_device(Topology& topology, std::string_view name) {
  const std::string address(topology.address_of_device(name));
  return address.empty() ? nullptr : &topology.node(address);
}

// Subcommands of CLIENT do not use up a CLIENT CACHING.
[[gnu::noinline]] bool is_of_client(const Command* command) {
  return command != nullptr && command->full_name.starts_with("client|");
}

// A node has to say whether another user than the gateway's may do it.
bool needs_permission(const Command& command, const CommandPlan& plan) {
  if (plan.route != CommandRoute::kHere || plan.here == here::unpause) return false;
  return command.full_name == "multi" || command.has(kAdmin) || command.has(kPubSub) ||
         (command.spec.categories & kCatDangerous) != 0;
}

// Rollback is done by the nodes, so a client that asks for it is told yes only if all primaries do.
constexpr CommandPlan kAskForRollback{
    .route = CommandRoute::kAll, .merge = Merge::kShortest, .alone = true, .writes = false};
bool asks_for_rollback(const Command& command, CommandArgs args) {
  return command.has(kAdmin) && command.full_name == "config|get" && args.size() == 3 &&
         lower_case(args[2]).starts_with("transaction");
}

// What becomes of the command depends on whether one server or a cluster is behind the gateway.
bool needs_shape(const Command& command, const CommandPlan& plan) {
  return (plan.route != CommandRoute::kHere && plan.route != CommandRoute::kExec) ||
         plan.here == here::select || plan.here == here::operate || plan.here == here::watch ||
         plan.every_slot || command.full_name.starts_with("cluster|");
}

// What becomes of the command depends on whether the cluster lets transactions span shards.
bool needs_map(const Command& command, const CommandPlan& plan, bool queued) {
  return plan.route == CommandRoute::kKeys || plan.route == CommandRoute::kSplit ||
         plan.here == here::watch ||
         (plan.route == CommandRoute::kOneKey && (queued || command.has(kReachesOut)));
}

// The command may go to the nodes, and no keys say to which.
bool uses_any_slot(const CommandPlan& plan) {
  return plan.route == CommandRoute::kAll || plan.route == CommandRoute::kScan ||
         (plan.route == CommandRoute::kHere && plan.here != nullptr);
}

}  // namespace

void GatewaySession::refuse(const Command* command, std::string_view reason) {
  last_command = command;
  answer_error(front.note_refusal(*this, command, reason));
}

// For `return refused(...)`: the request is done with.
bool GatewaySession::refused(const Command* command, std::string_view reason) {
  refuse(command, reason);
  return true;
}

// Clients do not expect MULTI or SELECT to fail for want of a node. The commands that follow must
// not run outside of their transaction or in another database, so the connection ends.
void GatewaySession::refuse_as_told(const Command& command, std::string_view error) {
  refuse(&command, error);
  const bool sets_state = command.full_name == "multi" || command.full_name == "select";
  if (sets_state && classify_refusal(error).kind != RefusalKind::kNone) close_after_reply();
}

// False: not now; the request stays in the buffer. `last`: no more input is at hand.
bool GatewaySession::execute(CommandArgs args, std::string_view raw, bool last) {
  const CommandArgs request = args;
  if (!needed_scripts_.empty()) needed_scripts_.clear();
  const Command* command = gateway_.commands().find(args[0]);
  if (gathered_.count > 0 && !may_gather(command, args)) {
    send_gathered();
    return false;
  }
  traced_ = command != nullptr && command->has(kTraces) && command->traces_another(args);
  if (traced_) {  // it goes the way of what is traced
    args = args.subspan(1);
    command = gateway_.commands().find(args[0]);
  }
  command = Front::called(*this, command, args);
  if (command == nullptr) return true;
  // A command that has begun runs to its end, even if it has taken its own user's rights away.
  if (!has_begun()) {
    const std::string reason = front.refusal(*this, *command, args);
    if (!reason.empty()) return refused(command, reason);
  }
  if (front.paused(last_active_ms_)) {
    const bool writes = command->has(kWrite) || command->has(kMayReplicate) ||
                        (command->has(kRunsQueue) && transaction_.writes);
    throttled_ = front.pauses(*this, *command, args, writes);
    if (throttled_) return false;
  }
  const bool queued = queues(*command);
  const CommandPlan& plan =
      asks_for_rollback(*command, args)
          ? kAskForRollback
          : gateway_.plans().of(*command, gateway_.topology().unsharded, database_of_queue());
  if ((!gateway_.knows_shape() && needs_shape(*command, plan)) ||
      (gateway_.topology().map().shards.empty() && needs_map(*command, plan, queued))) {
    // Like any command, the question waits for the first map until gateway.retry_ms is over.
    if (consult(encode_command({"PING"}), {.of_gateway = true}) == nullptr) return false;
    refuse_as_told(*command, errors::kNotServed);
    return true;
  }
  if (!gateway_.knows_users() && needs_shape(*command, plan)) {
    awaits_hub_ = suspended_ = true;
    return false;
  }
  if (traced_ && queued) return refused(command, errors::kTraceInMulti);
  if (traced_ && !traceable(*command, plan, args)) return refused(command, kNotTraceable);
  const uint64_t generation = gateway_.topology().generation();
  if ((plan.alone && !queued) || generation_ != generation) {
    if (!idle()) {
      wants_idle_ = true;
      return false;
    }
    const bool moved = std::exchange(generation_, generation) != generation;
    if (moved && watching()) drop_own_links();  // EXEC may go to another node than WATCH did
  }
  // A client that waits for each QUEUED is told of a missing right now, others together with EXEC.
  if (has_own_user() && has_nodes_user() && (queued ? last : needs_permission(*command, plan)) &&
      !permitted(*command, args)) {
    return !runs_again();
  }
  const bool plain = raw[0] == '*' && raw.size() > 1 && raw[1] > '0' && raw[1] <= '9';
  if (!plain) {
    encoded_.clear();
    append_command(&encoded_, request);
    raw = encoded_;
  }
  raw_ = raw;
  last_at_hand_ = last;
  last_command = command;
  blocks_ = command->has(kBlocking) && !queued && may_wait(*command, args);
  const bool ran = queued && plan.route != CommandRoute::kRefused ? queue(*command, plan, args)
                                                                  : run_plan(*command, plan, args);
  if (!ran) return false;
  ++front.stats().commands_processed;
  return true;
}

// The next step of a long command. False: it has not ended.
bool GatewaySession::go_on() {
  if (runs_again() || !long_command_->step()) return false;
  long_command_.reset();
  advance();  // sends the messages that were held
  ++front.stats().commands_processed;
  return true;
}

bool GatewaySession::run_queued(const std::vector<std::string>& words) {
  const std::vector<std::string_view> args(words.begin(), words.end());
  std::string raw;
  append_command(&raw, args);
  if (!execute(args, raw, true)) return false;
  forget_answers();
  return true;
}

bool GatewaySession::run_plan(const Command& command, const CommandPlan& plan, CommandArgs args) {
  const Topology& topology = gateway_.topology();
  if (command.has(kReachesOut) && topology.spans_shards() &&
      uses_unnamed_keys(command, args, settings.db)) {
    return to_home(topology.slot_for(settings.db, args[1]), plan);
  }
  if (roams_ && uses_any_slot(plan) && !keeps_order(-1, false)) return false;
  switch (plan.route) {
    case CommandRoute::kOneKey:
      return to_slot(topology.slot_for(settings.db, args[plan.key]), true, plan, args);
    case CommandRoute::kChannel:
    case CommandRoute::kDevice:
      return to_slot(slot_of(args[plan.key]), false, plan, args);
    case CommandRoute::kKeys: {
      int slot;
      bool roams = false;
      if (!one_slot(settings.db, command, args, &slot)) {
        const bool spans = topology.spans_shards() && command.full_name != "migrate";
        if (spans && !blocks_) {
          if (command.has(kNoMandatoryKeys) && !note_script(command, args, slot, &roams)) {
            return false;
          }
          return to_home(static_cast<SlotId>(slot), plan);
        }
        if (traced_ || !SpreadPop::takes(command, spans))
          return refused(&command, errors::kCrossSlot);
        run_alone();
        if (!idle()) return false;
        // The gateway looks up "$" under its own login, which may see more keys than the client's.
        const bool looks_up = has_own_user() && !relative_ids(command, args).empty();
        if (looks_up && !permitted(command, args)) return !runs_again();
        long_command_ = std::make_unique<SpreadPop>(*this, command, args);
        return go_on();
      }
      if (command.has(kNoMandatoryKeys) && !note_script(command, args, slot, &roams)) return false;
      const SlotId home = slot < 0 ? gateway_.any_slot() : static_cast<SlotId>(slot);
      return to_slot(home, slot >= 0, plan, args, roams);
    }
    case CommandRoute::kSplit:
      return split(plan, args);
    case CommandRoute::kAny:
      return to_slot(gateway_.any_slot(), false, plan, args);
    case CommandRoute::kAll:
      forward_to_all(raw_, plan, false);
      return true;
    case CommandRoute::kScan:
      return scan(plan, args);
    case CommandRoute::kExec:
      if (exec_spans()) run_alone();
      if (wants_idle_ || !keeps_order(transaction_.slot, transaction_.roams)) return false;
      if (transaction_.slot >= 0 && !has_room(static_cast<SlotId>(transaction_.slot))) return false;
      exec();
      return long_command_ == nullptr || go_on();
    case CommandRoute::kHere:
      if (plan.here != nullptr) {
        plan.here(*this, args);
      } else {
        run_here(args);
      }
      return !runs_again();
    default:
      if (serve_whole_copy(*this, command, args)) return !runs_again();
      return refused(&command, "ERR '" + command.full_name +
                                   "' is not possible through a gateway: ask a node");
  }
}

bool GatewaySession::traceable(const Command& command, const CommandPlan& plan, CommandArgs args) {
  if (in_multi || plan.waits) return false;
  int slot;
  return plan.goes_by_keys() || (plan.route == CommandRoute::kSplit &&
                                 (!splits(plan) || one_slot(settings.db, command, args, &slot)));
}

// The nodes track only the keys that a client reads over its own connection to each of them.
bool GatewaySession::splits(const CommandPlan& plan) const {
  return !gateway_.topology().spans_shards() || gateway_.options().gateway_split ||
         (!plan.writes && tracking != nullptr);
}

// *slot: that of the first key; -1 when it has no keys, or when a node has to say what is wrong
// with it. False: they have different slots.
bool GatewaySession::one_slot(int db, const Command& command, CommandArgs args, int* slot) {
  std::vector<FoundKey>& keys = gateway_.found_keys();
  keys.clear();
  *slot = gateway_.topology().is_whole(db) ? gateway_.topology().slot_for(db, {}) : -1;
  if (*slot >= 0 || !find_keys(command.spec, args, &keys)) return true;
  for (const FoundKey& key : keys) {
    const int of_key = slot_of(args[key.index]);
    if (*slot >= 0 && of_key != *slot) return false;
    *slot = of_key;
  }
  return true;
}

// False: so much waits for the slot's node that this client is not read until it is less.
bool GatewaySession::has_room(SlotId slot) { return has_room(gateway_.topology().owner(slot)); }

bool GatewaySession::has_room(GatewayNode* node) {
  if (node == nullptr) return true;
  Backend& backend =
      own_mode() ? *own_link(*node) : gateway_.shared(*node, protocol(), settings.db, id());
  // One short command always goes, so that a client is not stuck behind all who send floods.
  constexpr size_t kShortBytes = 1024;
  if (!backend.full() || (idle() && raw_.size() <= kShortBytes)) return true;
  throttled_ = true;
  gateway_.throttle(*this, backend);
  return false;
}

// Only the commands of one slot are sure to run in order, and a script that `roams` may use the
// keys of any slot (G2). False: the command has to wait until all are answered. `slot` is -1 for
// several.
bool GatewaySession::keeps_order(int slot, bool roams) {
  roams = roams || (roams_ && !idle());
  if (roams && !idle() && (slot < 0 || slot != slot_in_flight_)) {
    wants_idle_ = true;
    return false;
  }
  roams_ = roams;
  return true;
}

bool GatewaySession::to_slot(SlotId slot, bool keyed, const CommandPlan& plan, CommandArgs args,
                             bool roams) {
  if (!keeps_order(slot, roams)) return false;
  const bool waits = plan.waits && may_wait(*last_command, args);
  if (waits && !idle()) {
    wants_idle_ = true;
    return false;
  }
  if (waits && !fix_ids(slot, args)) return question_ == nullptr;
  Topology& topology = gateway_.topology();
  GatewayNode* const of_device =
      plan.route == CommandRoute::kDevice ? node_of_device(topology, args[plan.key]) : nullptr;
  const bool searches = plan.searches && last_at_hand_ && idle();
  if (!waits && !has_room(of_device != nullptr ? of_device : topology.owner(slot))) return false;
  NodeCall& call = take_call();
  if (of_device != nullptr) call.hint = of_device->address;
  call.own_link = waits;
  call.searches = searches;
  // What is remembered of a write is its own answer, not what a trace makes of it.
  if (keyed && !traced_) give_number(call, plan);
  if (last_command->has(kNoMandatoryKeys)) {
    if (!keyed && !traced_) give_number_at(slot, call, plan);
    call.unmarked = !gateway_.nodes_are_holdfast();
  }
  forward(call, slot, raw_, plan);
  if (waits || searches) wants_idle_ = true;
  return true;
}

// A request over several shards takes several round trips, for which other clients must not wait.
// It runs alone, because the client's other commands may go to any of those shards.
bool GatewaySession::to_home(SlotId slot, const CommandPlan& plan) {
  run_alone();
  if (!idle()) return false;
  NodeCall& call = take_call();
  call.own_link = true;
  call.caching = Caching::kUnsaid;
  if (!traced_) give_number(call, plan);
  forward(call, slot, raw_, plan);
  if (plan.writes) written_parts_ = UINT64_MAX;
  wants_idle_ = true;
  return true;
}

// If XREAD were sent again with "$", it would skip the entries that were added meanwhile. So the
// node is asked first where each stream ends. False: the command is refused, or will run again.
bool GatewaySession::fix_ids(SlotId slot, CommandArgs args) {
  const std::vector<RelativeId> relative = relative_ids(*last_command, args);
  if (relative.empty() || mutant(Mutant::kResendDollar)) return true;
  std::vector<std::string_view> words(args.begin(), args.end());
  for (const auto [key, id] : relative) {
    const std::string* newest =
        consult(encode_command({"XREVRANGE", args[key], "+", "-", "COUNT", "1"}),
                {.of_gateway = true}, slot);
    if (newest == nullptr) return false;
    if (classify_refusal(error_in(*newest)).kind != RefusalKind::kNone) {
      refuse(last_command, error_in(*newest));
      return false;
    }
    words[id] = fixed_id(args[id], *newest);
  }
  encoded_.clear();
  append_command(&encoded_, words);
  raw_ = encoded_;
  return true;
}

void GatewaySession::forward(NodeCall& call, SlotId slot, std::string_view bytes,
                             const CommandPlan& plan) {
  call.slot = slot;
  call.read_only = !plan.writes;
  if (call.command != nullptr && call.command->has(kNoMandatoryKeys)) call.runs_scripts = true;
  if (call.caching != Caching::kUnsaid && is_of_client(call.command))
    call.caching = Caching::kUnsaid;
  if (plan.writes) note_written(slot);
  append(&call);
  send(call, bytes);
}

// --- several nodes ---

Fanout& GatewaySession::start_fanout(const CommandPlan& plan) {
  NodeCall& whole = take_call();
  whole.fanout = std::make_unique<Fanout>();
  whole.fanout->whole = &whole;
  whole.fanout->merge = static_cast<uint8_t>(plan.merge);
  append(&whole);
  ++gateway_.context().stats.splits;
  return *whole.fanout;
}

NodeCall& GatewaySession::add_part(Fanout& fanout, SlotId slot, const CommandPlan& plan) {
  NodeCall& part = take_call();
  part.part_of = &fanout;
  part.slot = slot;
  part.read_only = !plan.writes;
  part.own_link = plan.waits;
  if (plan.urgent) part.use = LinkUse::kUrgent;
  if (plan.writes) note_written(slot);
  fanout.parts.push_back(&part);
  ++fanout.left;
  return part;
}

Fanout& GatewaySession::forward_to_all(std::string_view bytes, const CommandPlan& plan,
                                       bool fails_fast) {
  Fanout& fanout = start_fanout(plan);
  fanout.request = bytes;
  fanout.plan = plan;
  // What comes behind it must not overtake the parts that are added later.
  if (plan.every_slot || plan.repeatable) wants_idle_ = true;
  ask_all(fanout, fails_fast);
  return fanout;
}

void GatewaySession::ask_all(Fanout& fanout, bool fails_fast) {
  fanout.generation = gateway_.topology().generation();
  if (fanout.plan.every_slot && gateway_.nodes_are_holdfast() &&
      !mutant(Mutant::kFlushWhatIsServed)) {
    return ask_within(fanout, {{0, kSlotCount - 1}});
  }
  fanout.within = false;
  fanout.not_seen = 0;
  for (const SlotId slot : gateway_.slots_of_all()) {
    add_part(fanout, slot, fanout.plan).fails_fast = fails_fast;
  }
  const std::vector<NodeCall*> parts = fanout.parts;
  for (NodeCall* part : parts) send(*part, fanout.request);
}

// Each node for those that it has, as far as is known. It says which it has not.
void GatewaySession::ask_within(Fanout& fanout, const std::vector<SlotRange>& slots) {
  std::map<uint16_t, std::vector<SlotRange>> of_nodes;  // 0: nobody has them
  std::vector<SlotRange>* part = nullptr;
  const GatewayNode* before = nullptr;
  for (const SlotRange& range : slots) {
    for (uint32_t slot = range.first; slot <= range.last; ++slot) {
      const GatewayNode* owner = gateway_.topology().owner(static_cast<SlotId>(slot));
      if (part == nullptr || owner != before) {
        part = &of_nodes[owner == nullptr ? 0 : owner->number];
        before = owner;
      }
      add_slot(part, static_cast<SlotId>(slot));
    }
  }
  fanout.within = true;
  fanout.not_seen = fanout.parts.size();
  std::string bytes;
  for (const auto& [node, of_node] : of_nodes) {
    bytes.clear();
    const std::string text = slots_text(of_node);
    append_command(&bytes, std::vector<std::string_view>{"WITHIN", text});
    bytes += fanout.request;
    send(add_part(fanout, of_node[0].first, fanout.plan), bytes);
  }
}

// WAIT and WAITAOF: each node that has a slot that this client wrote to counts its copies.
void GatewaySession::wait_for_copies() {
  CommandPlan plan;
  plan.merge = Merge::kLeast;
  plan.writes = false;
  plan.waits = true;
  std::vector<SlotRange> written;
  for (uint32_t part = 0; part < kWrittenParts; ++part) {
    if ((written_parts_ >> part & 1) == 0) continue;
    const uint32_t first = part * kSlotsOfPart;
    written.push_back({static_cast<SlotId>(first), static_cast<SlotId>(first + kSlotsOfPart - 1)});
  }
  if (written.empty()) written.push_back({gateway_.any_slot(), gateway_.any_slot()});
  wants_idle_ = true;
  Fanout& fanout = start_fanout(plan);
  fanout.plan = plan;
  if (gateway_.nodes_are_holdfast()) {
    fanout.request = raw_;
    return ask_within(fanout, written);
  }
  // A Redis counts who has what was there when the connection's last command ran.
  std::map<const GatewayNode*, SlotId> nodes;
  for (const SlotRange& range : written) {
    for (uint32_t slot = range.first; slot <= range.last; ++slot) {
      nodes.emplace(gateway_.topology().owner(static_cast<SlotId>(slot)), slot);
    }
  }
  for (const auto& [node, slot] : nodes) add_part(fanout, slot, plan).preludes = 1;
  const std::string bytes = "*1\r\n$6\r\nDBSIZE\r\n" + std::string(raw_);
  const std::vector<NodeCall*> parts = fanout.parts;
  for (NodeCall* part : parts) send(*part, bytes);
}

bool GatewaySession::split(const CommandPlan& plan, CommandArgs args) {
  const size_t end = args.size() - plan.tail;
  if ((end - plan.key) % plan.step != 0) {
    return refused(last_command, errors::wrong_arity(last_command->full_name));
  }
  if (!splits(plan)) {
    int slot;
    const bool alone = one_slot(0, *last_command, args, &slot) && gathered_.count == 0;
    if (alone) return to_slot(static_cast<SlotId>(slot), true, plan, args);
    if (traced_ || !may_gather(last_command, args)) return to_home(static_cast<SlotId>(slot), plan);
    run_alone();
    if (idle()) gather(static_cast<SlotId>(slot), plan);
    return idle();
  }
  struct KeysOfSlot {
    SlotId slot;
    std::vector<size_t> keys;
  };
  std::vector<KeysOfSlot> parts;
  std::vector<uint32_t> order;
  std::map<SlotId, uint32_t> part_of;
  for (size_t i = plan.key; i < end; i += plan.step) {
    const SlotId slot = slot_of(args[i]);
    const auto [at, is_new] = part_of.emplace(slot, static_cast<uint32_t>(parts.size()));
    if (is_new) parts.push_back({slot, {}});
    parts[at->second].keys.push_back(i);
    order.push_back(at->second);
  }
  if (parts.size() == 1) return to_slot(parts[0].slot, true, plan, args);
  if (!keeps_order(-1, false)) return false;
  for (const KeysOfSlot& part : parts) {
    if (!has_room(part.slot)) return false;
  }
  Fanout& fanout = start_fanout(plan);
  fanout.order = std::move(order);
  for (const KeysOfSlot& part : parts) give_number(add_part(fanout, part.slot, plan), plan);
  const std::vector<NodeCall*> calls = fanout.parts;
  std::string& bytes = gateway_.scratch();
  for (size_t i = 0; i < parts.size(); ++i) {
    std::vector<std::string_view> words = {args[0]};
    for (const size_t key : parts[i].keys) {
      for (size_t k = key; k < key + plan.step; ++k) words.push_back(args[k]);
    }
    words.insert(words.end(), args.end() - plan.tail, args.end());
    bytes.clear();
    append_command(&bytes, words);
    send(*calls[i], bytes);
  }
  return true;
}

bool GatewaySession::scan(const CommandPlan& plan, CommandArgs args) {
  uint64_t cursor = 0, of_node = 0;
  SlotId slot = 0;
  if (!parse_cursor(args[1], &cursor)) return refused(last_command, errors::kInvalidCursor);
  split_cursor(cursor, &of_node, &slot);
  const bool by_slots = gateway_.nodes_are_holdfast();
  if (cursor == 0) slot = by_slots ? SlotId{0} : gateway_.slots_of_all().front();
  if (by_slots && (cursor == 0 || ScanCursor::names_slot(cursor))) {
    of_node = (cursor == 0 ? ScanCursor::at_slot(0) : cursor) | ScanCursor::kInOrder;
  }
  Fanout& fanout = start_fanout(plan);
  fanout.whole->slot = slot;
  NodeCall& part = add_part(fanout, slot, plan);
  const std::string digits = std::to_string(of_node);
  std::vector<std::string_view> words(args.begin(), args.end());
  words[1] = digits;
  std::string& bytes = gateway_.scratch();
  bytes.clear();
  append_command(&bytes, words);
  send(part, bytes);
  return true;
}

}  // namespace holdfast

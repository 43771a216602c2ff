// See forwarder.h.
#include "gateway/session/forwarder.h"

#include <algorithm>
#include <map>
#include <utility>

#include "base/assert.h"
#include "gateway/session/merge.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/cut_by_keys.h"
#include "resp/protocol/errors.h"
#include "server/commands/data/collection_scan.h"
#include "store/key.h"
#include "store/scan_cursor.h"

namespace holdfast {
namespace {

// Null if the map does not say where that device is.
GatewayNode* node_of_device(Topology& topology, std::string_view name) {
  const std::string address(topology.address_of_device(name));
  return address.empty() ? nullptr : &topology.node(address);
}

}  // namespace

bool Forwarder::refuse(const ClientRequest& request, std::string_view reason) {
  client_.refuse(request.command, reason);
  return true;
}

bool Forwarder::forward(const ClientRequest& request) {
  const Topology& topology = nodes_.topology;
  const CommandPlan& plan = *request.plan;
  const int db = client_.settings.db;
  if (request.command->has(kReachesOut) && topology.spans_shards &&
      uses_unnamed_keys(*request.command, request.args, db)) {
    return to_home(topology.slot_for(db, request.args[1]), request);
  }
  if (plan.route == CommandRoute::kOneKey) {
    return to_slot(topology.slot_for(db, request.args[plan.key]), true, request);
  }
  switch (plan.route) {
    case CommandRoute::kChannel:
    case CommandRoute::kDevice:
      return to_slot(slot_of(request.args[plan.key]), false, request);
    case CommandRoute::kKeys:
      return by_keys(request);
    case CommandRoute::kSplit:
      return split(request);
    case CommandRoute::kAny:
      return to_slot(topology.any_slot(), false, request);
    case CommandRoute::kScan:
      return delivery_.keeps_order(-1, false) && scan(request);
    default:
      HF_ASSERT(plan.route == CommandRoute::kAll);
      if (!delivery_.keeps_order(-1, false)) return false;
      send_to_all(request.raw, plan, &request);
      return true;
  }
}

bool Forwarder::can_trace(const ClientRequest& request) const {
  const CommandPlan& plan = *request.plan;
  if (client_.in_multi || plan.waits) return false;
  if (plan.route != CommandRoute::kSplit) return plan.goes_by_keys();
  return !splits() || !slots_of(client_.settings.db, *request.command, request.args).several;
}

Forwarder::Slots Forwarder::slots_of(int db, const Command& command, CommandArgs args) const {
  if (nodes_.topology.is_whole(db)) return {nodes_.topology.slot_for(db, {})};
  std::vector<FoundKey>& keys = nodes_.found_keys;
  keys.clear();
  Slots slots;
  if (!find_keys(command.spec, args, &keys)) return slots;
  for (const FoundKey& key : keys) {
    const int slot = slot_of(args[key.index]);
    if (slots.first >= 0 && slot != slots.first) return {slots.first, true};
    slots.first = slot;
  }
  return slots;
}

// --- to one node ---

bool Forwarder::by_keys(const ClientRequest& request) {
  const Topology& topology = nodes_.topology;
  const auto [first, several] = slots_of(client_.settings.db, *request.command, request.args);
  const SlotId home = first < 0 ? topology.any_slot() : static_cast<SlotId>(first);
  if (!several) return to_slot(home, first >= 0, request);
  const bool spans =
      topology.spans_shards && request.plan->trait != Trait::kOneSlot && !request.blocks;
  return spans ? to_home(home, request) : refuse(request, errors::kCrossSlot);
}

bool Forwarder::to_slot(SlotId slot, bool keyed, const ClientRequest& request) {
  const CommandPlan& plan = *request.plan;
  if (!delivery_.keeps_order(slot, request.roams || nodes_.options().gateway_ordered)) return false;
  const bool waits = plan.waits && (request.blocks || !request.command->has(kBlocking));
  Topology& topology = nodes_.topology;
  GatewayNode* const of_device = plan.route == CommandRoute::kDevice
                                     ? node_of_device(topology, request.args[plan.key])
                                     : nullptr;
  GatewayNode* const node = of_device != nullptr ? of_device : topology.owner(slot);
  if (!(waits ? delivery_.is_alone() : delivery_.has_room(node, request.raw.size()))) return false;
  NodeCall& call = delivery_.take_call();
  if (of_device != nullptr) call.hint = of_device->address;
  if (waits) call.pace = request.blocks ? Pace::kBlocks : Pace::kLong;
  call.publishes = plan.trait == Trait::kPublish;
  // What is remembered of a write is its own answer, not what a trace makes of it.
  const bool numbered = plan.writes && !request.traced;
  if (keyed && numbered) delivery_.number_write(call);
  if (request.command->has(kNoMandatoryKeys)) {
    if (!keyed && numbered) delivery_.number_at(slot, call);
    call.scripts = request.scripts;
    call.runs = nodes_.are_holdfast() ? CallScripts::kMarked : CallScripts::kUnmarked;
  }
  send(call, slot, request.raw, plan.writes);
  if (waits) delivery_.run_alone();
  return true;
}

// A request over several shards runs alone, because the client's other commands may go to any of
// those shards.
bool Forwarder::to_home(SlotId slot, const ClientRequest& request) {
  if (!delivery_.is_alone() || !delivery_.choose_copy(false)) return false;
  const bool writes = request.plan->writes;
  NodeCall& call = delivery_.take_call();
  call.pace = Pace::kLong;
  if (writes && call.caching == Caching::kYes) call.caching = Caching::kLost;  // It needs a number.
  call.scripts = request.scripts;
  if (request.command->has(kNoMandatoryKeys)) call.runs = CallScripts::kMarked;
  if (writes && !request.traced) delivery_.number_write(call);
  send(call, slot, request.raw, writes);
  if (writes) wrote_everywhere();
  delivery_.run_alone();
  return true;
}

void Forwarder::send(NodeCall& call, SlotId slot, std::string_view bytes, bool writes) {
  call.slot = slot;
  call.access = writes ? CallAccess::kWrite : CallAccess::kRead;
  if (writes) note_written(slot);
  replies_.append(call);
  delivery_.send(call, bytes);
}

void Forwarder::send_to(SlotId slot, const ClientRequest& request) {
  NodeCall& call = delivery_.take_call();
  call.caching = Caching::kUnsaid;
  send(call, slot, request.raw, false);
}

// --- to several nodes ---

Fanout& Forwarder::send_to_all(std::string_view bytes, const CommandPlan& plan,
                               const ClientRequest* of, bool fails_fast) {
  Fanout& fanout = fanouts_.begin(plan);
  fanout.request = bytes;
  if (of != nullptr) fanout.whole->scripts = of->scripts;
  if (plan.writes) wrote_everywhere();
  fanouts_.ask_all(fanout, fails_fast);
  // What comes behind it must not overtake the parts that are added later.
  if (plan.every_slot || plan.repeatable) delivery_.run_alone();
  return fanout;
}

void Forwarder::send_to_written(const ClientRequest& request) {
  const Topology& topology = nodes_.topology;
  std::vector<SlotRange> written;
  for (uint32_t first = 0; first < kSlotCount; first += kSlotsOfPart) {
    if ((written_parts_ >> first / kSlotsOfPart & 1) == 0) continue;
    written.push_back({static_cast<SlotId>(first), static_cast<SlotId>(first + kSlotsOfPart - 1)});
  }
  if (written.empty()) written.push_back({topology.any_slot(), topology.any_slot()});
  Fanout& fanout = fanouts_.begin({.merge = Merge::kLeast, .writes = false});
  fanout.pace = Pace::kBlocks;
  fanout.request = request.raw;
  if (nodes_.are_holdfast()) {
    fanouts_.ask_within(fanout, written);
    return delivery_.run_alone();
  }
  // A Redis counts who has what was there when the connection's last command ran.
  std::map<const GatewayNode*, SlotId> nodes;
  for (const SlotRange& range : written) {
    for (uint32_t slot = range.first; slot <= range.last; ++slot) {
      nodes.emplace(topology.owner(static_cast<SlotId>(slot)), slot);
    }
  }
  for (const auto& [node, slot] : nodes) fanouts_.add_part(fanout, slot).preludes = 1;
  const std::string bytes = encode_command({"DBSIZE"}) + fanout.request;
  for (NodeCall* part : fanout.parts) delivery_.send(*part, bytes);
  delivery_.run_alone();
}

bool Forwarder::splits() const {
  return !nodes_.topology.spans_shards || nodes_.options().gateway_split;
}

bool Forwarder::split(const ClientRequest& request) {
  const CommandPlan& plan = *request.plan;
  const CommandArgs args = request.args;
  const size_t end = args.size() - plan.tail;
  if ((end - plan.key) % plan.step != 0) {
    return refuse(request, errors::wrong_arity(request.command->full_name));
  }
  if (!splits()) return by_keys(request);
  auto cut = cut_by_keys<SlotId>(args, plan.step, plan.tail, [](auto key) { return slot_of(key); });
  const auto& parts = cut.parts;
  if (parts.size() == 1) return to_slot(parts[0].place, true, request);
  if (!delivery_.keeps_order(-1, nodes_.options().gateway_ordered)) return false;
  for (const auto& part : parts) {
    if (!delivery_.has_room(nodes_.topology.owner(part.place), request.raw.size())) return false;
  }
  Fanout& fanout = fanouts_.begin(plan);
  fanout.order = std::move(cut.order);
  for (const auto& part : parts) {
    NodeCall& call = fanouts_.add_part(fanout, part.place);
    if (plan.writes) delivery_.number_write(call);
    if (plan.writes) note_written(part.place);
  }
  std::string bytes;
  for (size_t i = 0; i < parts.size(); ++i) {
    bytes.clear();
    append_command(&bytes, parts[i].words);
    delivery_.send(*fanout.parts[i], bytes);
  }
  return true;
}

bool Forwarder::scan(const ClientRequest& request) {
  uint64_t cursor = 0, of_node = 0;
  SlotId slot = 0;
  if (!parse_cursor(request.args[1], &cursor)) return refuse(request, errors::kInvalidCursor);
  split_cursor(cursor, &of_node, &slot);
  const bool by_slots = nodes_.are_holdfast();
  if (cursor == 0) slot = by_slots ? SlotId{0} : nodes_.topology.slots_of_all().front();
  if (by_slots && (cursor == 0 || ScanCursor::names_slot(cursor))) {
    of_node = (cursor == 0 ? ScanCursor::at_slot(0) : cursor) | ScanCursor::kInOrder;
  }
  const std::string digits = std::to_string(of_node);
  std::vector<std::string_view> words(request.args.begin(), request.args.end());
  words[1] = digits;
  std::string bytes;
  append_command(&bytes, words);
  delivery_.send(fanouts_.add_part(fanouts_.begin(*request.plan), slot), bytes);
  return true;
}

}  // namespace holdfast

// See fanouts.h.
#include "gateway/session/fanouts.h"

#include <algorithm>
#include <map>

#include "base/assert.h"
#include "base/mutant.h"
#include "gateway/session/merge.h"

namespace holdfast {
namespace {

std::string address_of(const Topology& topology, const NodeCall* part) {
  const GatewayNode* node = topology.owner(part->slot);
  return node == nullptr ? std::string() : node->address;
}

// The first slot of the node behind that slot's; -1 if it is the last.
int next_node(const Topology& topology, SlotId slot) {
  const auto& all = topology.primaries();
  const auto here = std::ranges::find(all, topology.owner(slot));
  return here == all.end() || here + 1 == all.end() ? -1 : here[1]->first_slot;
}

}  // namespace

Fanout& Fanouts::begin(const CommandPlan& plan) {
  NodeCall& whole = delivery_.take_call();
  whole.fanout = std::make_unique<Fanout>();
  whole.fanout->whole = &whole;
  whole.fanout->plan = plan;
  if (plan.waits) whole.fanout->pace = Pace::kLong;
  replies_.append(whole);
  ++nodes_.context.stats.splits;
  return *whole.fanout;
}

NodeCall& Fanouts::add_part(Fanout& fanout, SlotId slot) {
  NodeCall& part = delivery_.take_call();
  part.part_of = &fanout;
  part.command = fanout.whole->command;
  part.scripts = fanout.whole->scripts;
  part.slot = slot;
  part.access = fanout.plan.writes ? CallAccess::kWrite : CallAccess::kRead;
  part.pace = fanout.pace;
  if (fanout.plan.urgent) part.use = LinkUse::kUrgent;
  fanout.parts.push_back(&part);
  ++fanout.left;
  return part;
}

void Fanouts::ask_all(Fanout& fanout, bool fails_fast) {
  fanout.generation = nodes_.topology.generation();
  if (fanout.plan.every_slot && nodes_.are_holdfast() && !mutant(Mutant::kFlushWhatIsServed)) {
    if (fanout.read == nullptr && fanout.plan.trait == Trait::kChecked &&
        nodes_.topology.spans_shards && nodes_.topology.map().allows(StoreFormat::kOf04)) {
      fanout.read = std::make_unique<CheckedRead>(random_.next(), nodes_.stamps);
    }
    if (fanout.read != nullptr) fanout.read->begin_round();
    return ask_within(fanout, {{0, kSlotCount - 1}});
  }
  fanout.within = false;
  fanout.not_seen = 0;
  for (const SlotId slot : nodes_.topology.slots_of_all()) {
    add_part(fanout, slot).fails_fast = fails_fast;
  }
  if (fanout.plan.every_copy) add_replicas(fanout);
  for (NodeCall* part : fanout.parts) delivery_.send(*part, fanout.request);
}

void Fanouts::add_replicas(Fanout& fanout) {
  fanout.needed = fanout.parts.size();
  for (const NodeRecord& record : nodes_.topology.map().nodes) {
    if (record.resp_address.empty() || record.state != NodeState::kUp) continue;
    if (nodes_.topology.node(record.resp_address).primary) continue;
    NodeCall& part = add_part(fanout, nodes_.topology.any_slot());
    part.hint = record.resp_address;
    part.fails_fast = true;
  }
}

// Each node is asked for those that it has, as far as is known. It says which it has not (G7).
// So does a node that is asked for all slots, if it cannot answer for the other nodes.
void Fanouts::ask_within(Fanout& fanout, const std::vector<SlotRange>& slots) {
  const bool asks_one =
      fanout.plan.trait == Trait::kAsksOne && fanout.parts.empty() && nodes_.topology.spans_shards;
  std::map<uint16_t, std::vector<SlotRange>> of_nodes;  // 0: nobody has them
  std::vector<SlotRange>* part = nullptr;
  const GatewayNode* before = nullptr;
  for (const SlotRange& range : slots) {
    for (uint32_t slot = range.first; slot <= range.last; ++slot) {
      const GatewayNode* owner = nodes_.topology.owner(static_cast<SlotId>(slot));
      if (part == nullptr || owner != before) {
        part = &of_nodes[owner == nullptr ? 0 : owner->number];
        before = owner;
      }
      add_slot(part, static_cast<SlotId>(slot));
    }
  }
  HF_ASSERT(!of_nodes.empty());
  const bool spans = asks_one && !of_nodes.contains(0);
  if (spans) of_nodes = {{0, slots}};
  fanout.within = true;
  fanout.not_seen = fanout.parts.size();
  for (const auto& [node, of_node] : of_nodes) {
    NodeCall& call = add_part(fanout, of_node[0].first);
    if (spans) call.pace = Pace::kLong;
    const std::string within = slots_text(of_node) + (fanout.read ? fanout.read->text() : "");
    delivery_.send(call, encode_command({"WITHIN", within}) + fanout.request);
  }
}

void Fanouts::on_all_parts(Fanout& fanout) {
  HF_ASSERT(std::ranges::all_of(fanout.parts, &NodeCall::done));
  NodeCall& whole = *fanout.whole;
  whole.answered_at = fanout.parts.back()->answered_at;
  for (size_t i = fanout.parts.size(); i-- > fanout.needed;) {
    if (!fanout.parts[i]->failed()) continue;
    free_part(*fanout.parts[i]);
    fanout.parts.erase(fanout.parts.begin() + static_cast<ptrdiff_t>(i));
  }
  std::vector<std::string_view> answers;
  for (const NodeCall* each : fanout.parts) answers.emplace_back(each->reply);
  std::vector<SlotRange> elsewhere;
  bool accounted = true;  // every node has said which slots its answer covers
  for (size_t i = 0; i < answers.size(); ++i) {
    const size_t size = answers[i].size();
    std::vector<SlotRange> known;
    if (fanout.within && !fanout.parts[i]->prefix_unknown) {
      answers[i] = answer_within(answers[i], i < fanout.not_seen ? &known : &elsewhere);
    }
    accounted = accounted && answers[i].size() < size;
  }
  if (std::ranges::none_of(fanout.parts, &NodeCall::failed)) {
    if (!elsewhere.empty()) return ask_within(fanout, elsewhere);
    // A part that went to a new primary may have left out some slots, or covered others twice.
    const bool rerouted = fanout.generation != nodes_.topology.generation() &&
                          (fanout.not_seen > 0 || std::ranges::any_of(fanout.parts, [](auto* each) {
                             return each->attempts > 0;
                           }));
    if (rerouted && !accounted && fanout.plan.repeatable && !mutant(Mutant::kFlushWhatIsServed)) {
      free_parts(fanout);
      return ask_all(fanout);
    }
  }
  const auto verdict = fanout.read ? fanout.read->judge(answers) : CheckedRead::Verdict();
  if (verdict.asks_again) {
    free_parts(fanout);
    return ask_all(fanout);
  }
  const std::string reply =
      verdict.error.empty() ? merge(fanout, answers) : std::string(verdict.error);
  free_parts(fanout);
  delivery_.record(whole);
  replies_.take_piece(whole, reply, true);
  replies_.finish(whole);
}

void Fanouts::free_part(NodeCall& part) {
  replies_.forget(part);
  nodes_.context.calls.give_back(&part);
}

void Fanouts::free_parts(Fanout& fanout) {
  for (NodeCall* part : std::exchange(fanout.parts, {})) free_part(*part);
}

std::string Fanouts::merge(const Fanout& fanout, std::span<const std::string_view> answers) {
  const Topology& topology = nodes_.topology;
  const Merge how = fanout.plan.merge;
  if (fanout.merge) return fanout.merge(answers);
  const auto is_status = [](std::string_view one) { return one[0] == '+' || one[0] == '-'; };
  if (how == Merge::kByNode && !std::ranges::all_of(answers, is_status)) {
    std::string map = writer_.resp3() ? "%" + std::to_string(answers.size()) + "\r\n"
                                      : "*" + std::to_string(2 * answers.size()) + "\r\n";
    for (size_t i = 0; i < answers.size(); ++i) {
      map.append(text_reply(address_of(topology, fanout.parts[i]), 2)).append(answers[i]);
    }
    return map;
  }
  if (how == Merge::kTexts) {
    if (std::ranges::all_of(fanout.parts, &NodeCall::failed)) return std::string(answers[0]);
    std::string text;
    for (size_t i = 0; i < answers.size(); ++i) {
      const std::string address = address_of(topology, fanout.parts[i]);
      ReplyElement said;
      if (address.empty() || !ReplyCursor(answers[i]).next(&said)) continue;
      text.append("# " + address + "\n").append(said.text).append("\n");
    }
    return text_reply(text, writer_.protocol());
  }
  if (how != Merge::kScan || answers[0].starts_with("-")) {
    return merge_answers(how, answers, fanout.order, random_);
  }
  const SlotId slot = fanout.parts[0]->slot;
  std::string text = merge_scan(answers[0], slot, next_node(topology, slot));
  return text.empty() ? "-ERR this node's cursors cannot be used through a gateway\r\n" : text;
}

}  // namespace holdfast

// See pause_keeper.h.
#include "gateway/pause_keeper.h"

#include <array>

#include "base/assert.h"

namespace holdfast {

std::set<PauseKeeper::Term> PauseKeeper::present_terms() const {
  std::set<Term> terms;
  const ClusterMap& map = nodes_.topology.map();
  for (const ClusterShard& shard : map.shards) {
    const NodeRecord* primary = map.node(shard.primary().node);
    if (primary == nullptr || primary->resp_address.empty()) continue;
    terms.emplace(primary->resp_address, shard.id, shard.record.active.epoch);
  }
  return terms;
}

std::string PauseKeeper::ms_left() const {
  const int64_t now_ms = nodes_.clock().wall_ms();
  return front_.paused(now_ms) ? std::to_string(front_.pause().until_ms - now_ms) : std::string();
}

void PauseKeeper::begun() {
  until_ms_ = front_.pause().until_ms;
  paused_.merge(present_terms());
}

void PauseKeeper::look() {
  if (until_ms_ == 0) return;
  if (nodes_.clock().wall_ms() >= until_ms_) return forget();
  const std::string left = ms_left();
  if (left.empty()) return;
  for (const Term& term : present_terms()) {
    if (!paused_.insert(term).second) continue;
    const std::string& address = std::get<0>(term);
    HF_ASSERT(!address.empty());
    told_nodes_.insert(address);
    nodes_.own_link(nodes_.topology.node(address))
        .ask(encode_command({"CLIENT", "PAUSE", left, mode()}),
             lifetime_.guard([this, term](std::string_view reply) {
               if (reply.empty()) paused_.erase(term);  // The next look tries again.
             }));
  }
}

void PauseKeeper::hand_to(uint64_t gateway) {
  const std::string left = ms_left();
  if (left.empty()) return;
  told_gateways_.insert(gateway);
  others_.tell(gateway, std::array<std::string_view, 4>{"client|pause", "pause", left, mode()});
}

// A node that has stopped leading would otherwise still be paused when it leads again.
void PauseKeeper::take_back() {
  for (const Term& term : paused_) {
    const std::string& address = std::get<0>(term);
    if (!nodes_.topology.node(address).primary) told_nodes_.insert(address);
  }
  for (const std::string& address : told_nodes_) {
    nodes_.own_link(nodes_.topology.node(address)).ask(encode_command({"CLIENT", "UNPAUSE"}), {});
  }
  for (const uint64_t gateway : told_gateways_) {
    others_.tell(gateway, std::array<std::string_view, 1>{"client|unpause"});
  }
  forget();
}

void PauseKeeper::forget() {
  until_ms_ = 0;
  paused_.clear();
  told_nodes_.clear();
  told_gateways_.clear();
}

}  // namespace holdfast

// See shared_links.h.
#include "gateway/nodes/shared_links.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace holdfast {

SharedLinks::Links& SharedLinks::make_links(const GatewayNode& node, LinkKind kind) {
  const auto db = static_cast<size_t>(kind.database);
  if (node.number >= places_.size()) places_.resize(node.number + 1);
  if (db >= places_[node.number].size()) places_[node.number].resize(db + 1);
  Links& made = *(places_[node.number][db][index_of(kind)] = std::make_unique<Links>());
  all_.push_back(&made);
  BackendOptions how = login_;
  how.protocol = kind.protocol;
  how.database = kind.database;
  how.reads_replicas = kind.lane == Lane::kNearestReads;
  made.pool = std::make_unique<LinkPool>(context_, node.address, how);
  how.shared = how.takes_probes = true;
  for (int i = 0; i < context_.options.gateway_connections; ++i) {
    made.usual.push_back(std::make_unique<Backend>(context_, node.address, how));
  }
  return made;
}

std::unique_ptr<Backend> SharedLinks::take_spare(const GatewayNode& node, LinkKind kind) {
  std::deque<Spare>& spares = links(node, kind).spares;
  if (spares.empty()) return nullptr;
  std::unique_ptr<Backend> backend = std::move(spares.back().backend);
  spares.pop_back();
  return backend;
}

void SharedLinks::keep_spare(const GatewayNode& node, std::unique_ptr<Backend> backend) {
  HF_ASSERT(backend->address() == node.address);
  const LinkKind kind{backend->protocol(), backend->database()};
  backend->mute();
  links(node, kind).spares.push_back({std::move(backend), context_.reactor.clock().mono()});
}

void SharedLinks::drop_pooled(const Backend& backend) {
  for (Links* links : all_) links->pool->drop(backend);
}

void SharedLinks::close_idle(MonoTime now) {
  for (Links* links : all_) {
    links->pool->close_idle(now);
    std::deque<Spare>& spares = links->spares;
    while (!spares.empty() && now - spares.front().since >= LinkPool::kIdleTime) {
      spares.pop_front();
    }
  }
}

bool SharedLinks::is_idle() const {
  return std::ranges::all_of(all_, [](const Links* links) {
    return links->pool->empty() && links->spares.empty() &&
           std::ranges::all_of(links->usual, [](auto& each) { return each->unanswered() == 0; });
  });
}

}  // namespace holdfast

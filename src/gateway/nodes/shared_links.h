// SharedLinks: the connections to the nodes that the clients of one login share.
//
// A node knows a connection's user, protocol and database, so there is a set of connections for
// each of these. Their number does not depend on how many clients there are, or have been.
//
// Threads: the reactor's only.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <memory>
#include <vector>

#include "base/clock.h"
#include "gateway/nodes/backend.h"
#include "gateway/nodes/link_pool.h"
#include "gateway/nodes/topology.h"

namespace holdfast {

// A client's id has the number of its gateway in these low bits, so no other gateway gives it out.
inline constexpr int kGatewayBits = 20;

// A node answers each connection in order, and holds a write's reply until it is committed. So
// reads have lanes of their own, where they are not stuck behind the writes of other clients.
enum class Lane : uint8_t { kMixed, kReads, kNearestReads };

struct LinkKind {
  int protocol = 2, database = 0;
  Lane lane = Lane::kMixed;
};

class SharedLinks {
 public:
  // The context outlives the links. `login` says how they log in.
  SharedLinks(BackendContext& context, BackendOptions login)
      : context_(context), login_(std::move(login)) {}

  // The connection for that client's usual commands to the node.
  Backend& usual(const GatewayNode& node, LinkKind kind, uint64_t client) {
    const auto& all = links(node, kind).usual;
    return all.size() == 1 ? *all[0] : *all[(client >> kGatewayBits) % all.size()];
  }
  LinkPool& pool(const GatewayNode& node, LinkKind kind) {
    if (kind.lane == Lane::kReads) kind.lane = Lane::kMixed;
    return *links(node, kind).pool;
  }

  // A watch needs a connection to itself, which can serve the next watch afterwards. There may be
  // no spare one, and then the result is null.
  std::unique_ptr<Backend> take_spare(const GatewayNode& node, LinkKind kind);
  void keep_spare(const GatewayNode& node, std::unique_ptr<Backend> backend);

  // Closes the connection if it is a pool's. Not within one of its callbacks.
  void drop_pooled(const Backend& backend);
  // Closes the spare connections, and those of pools, that have not been used for a while.
  void close_idle(MonoTime now);
  bool is_idle() const;

 private:
  struct Spare {
    std::unique_ptr<Backend> backend;
    MonoTime since;
  };
  struct Links {
    std::vector<std::unique_ptr<Backend>> usual;
    std::unique_ptr<LinkPool> pool;
    std::deque<Spare> spares;  // the newest last
  };
  static constexpr size_t kLanes = 3;
  using OfDatabase = std::array<std::unique_ptr<Links>, 2 * kLanes>;

  static size_t index_of(LinkKind kind) {
    return static_cast<size_t>(kind.lane) + (kind.protocol == 3 ? kLanes : 0);
  }
  Links& links(const GatewayNode& node, LinkKind kind) {
    const auto db = static_cast<size_t>(kind.database);
    const bool has_place = node.number < places_.size() && db < places_[node.number].size();
    Links* made = has_place ? places_[node.number][db][index_of(kind)].get() : nullptr;
    return made != nullptr ? *made : make_links(node, kind);
  }
  Links& make_links(const GatewayNode& node, LinkKind kind);

  BackendContext& context_;
  const BackendOptions login_;
  std::vector<std::vector<OfDatabase>> places_;  // [GatewayNode::number][database][index_of()]
  std::vector<Links*> all_;
};

}  // namespace holdfast

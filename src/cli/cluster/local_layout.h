// LocalLayout: the nodes of a cluster on this machine, with their names, numbers, ports and
// configuration files. Scripts depend on all of these, and stores on the numbers. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace holdfast {

struct LocalNode {
  enum Kind : char { kCoordinator = 'c', kStorage = 's', kGateway = 'g' };

  Kind kind;
  int index;  // from 1

  std::string name() const { return static_cast<char>(kind) + std::to_string(index); }
  // Returns the value of cluster.node.
  int number() const { return (kind == kStorage ? 10 : kind == kGateway ? 20 : 0) + index; }
  bool operator==(const LocalNode&) const = default;
};

struct LocalLayout {
  static constexpr int kMaxNodes = 9;  // of one kind
  // The other ports of a node are so far above its port for clients.
  static constexpr int kLinkOffset = 100, kHttpOffset = 200, kNbdOffset = 300;
  // Those of a gateway are so far above its port.
  static constexpr int kReadOffset = 40, kSentinelOffset = 50;

  int base = 7380, coordinators = 3, storage = 3, gateways = 1, shards = 2;
  int replicas = 0;           // 0: three, or as many as there are storage nodes
  bool has_sentinels = true;  // and read ports; a cluster from before 0.3.0 has neither
  bool has_nbd = false;       // at the gateways

  // Takes words such as "storage=3", as text() writes them, over the present values.
  Status apply(std::string_view words);
  // The line of the file "cluster".
  std::string text() const;

  // In the order in which they start.
  std::vector<LocalNode> nodes() const;
  std::vector<LocalNode> nodes(LocalNode::Kind kind) const;
  uint16_t port(LocalNode node) const;
  // The node's share of so much memory for all nodes.
  uint64_t memory_of(LocalNode node, uint64_t memory) const;
  // The node's YAML.
  std::string configuration(LocalNode node, const std::string& data_dir) const;
};

}  // namespace holdfast

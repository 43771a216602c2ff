// See local_layout.h.
#include "cli/cluster/local_layout.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/text/escape.h"
#include "base/text/parse_number.h"
#include "node/config/config.h"
#include "node/memory.h"
#include "options/option_lists.h"

namespace holdfast {
namespace {

struct LayoutField {
  std::string_view name, flag;
  int LocalLayout::* value;
  int least, most;
};

constexpr LayoutField kLayoutFields[] = {
    {"base", "base-port", &LocalLayout::base, 1024, 65000},
    {"coordinators", "coordinators", &LocalLayout::coordinators, 0, LocalLayout::kMaxNodes},
    {"storage", "storage", &LocalLayout::storage, 1, LocalLayout::kMaxNodes},
    {"gateways", "gateways", &LocalLayout::gateways, 0, LocalLayout::kMaxNodes},
    {"shards", "shards", &LocalLayout::shards, 1, 64},
    {"replicas", "replicas", &LocalLayout::replicas, 1, LocalLayout::kMaxNodes}};

}  // namespace

Status LocalLayout::apply(std::string_view words) {
  for (const std::string_view word : kinds::split_words(words)) {
    const std::string_view name = word.substr(0, word.find('='));
    const std::string_view given = word.substr(std::min(word.size(), name.size() + 1));
    const LayoutField* field = std::ranges::find(kLayoutFields, name, &LayoutField::name);
    if (field == std::end(kLayoutFields))
      return Status::invalid(fmt::format("'{}' is unknown", word));
    int value = 0;
    if (parse_number(given, &value) != std::errc() || value < field->least || value > field->most) {
      return Status::invalid(
          fmt::format("--{} {}: allowed: {} to {}", field->flag, given, field->least, field->most));
    }
    this->*field->value = value;
  }
  if (replicas == 0) replicas = std::min(storage, 3);
  return {};
}

std::string LocalLayout::text() const {
  std::string line;
  for (const LayoutField& field : kLayoutFields) {
    line += fmt::format("{}{}={}", line.empty() ? "" : " ", field.name, this->*field.value);
  }
  return line;
}

std::vector<LocalNode> LocalLayout::nodes() const {
  std::vector<LocalNode> all;
  for (int i = 1; i <= coordinators; ++i) all.push_back({LocalNode::kCoordinator, i});
  for (int i = 1; i <= storage; ++i) all.push_back({LocalNode::kStorage, i});
  for (int i = 1; i <= gateways; ++i) all.push_back({LocalNode::kGateway, i});
  return all;
}

std::vector<LocalNode> LocalLayout::nodes(LocalNode::Kind kind) const {
  std::vector<LocalNode> some = nodes();
  std::erase_if(some, [kind](LocalNode node) { return node.kind != kind; });
  return some;
}

uint16_t LocalLayout::port(LocalNode node) const {
  const int offset = node.kind == LocalNode::kGateway   ? -1
                     : node.kind == LocalNode::kStorage ? 10
                                                        : 20;
  return static_cast<uint16_t>(base + offset + node.index);
}

uint64_t LocalLayout::memory_of(LocalNode node, uint64_t memory) const {
  constexpr int kSharesOfStorage = 3;  // A gateway, which holds only buffers, has one.
  if (node.kind == LocalNode::kCoordinator) return kCoordinatorMemory;
  memory -= std::min(memory / 2, kCoordinatorMemory * static_cast<uint64_t>(coordinators));
  const uint64_t share = memory / static_cast<uint64_t>(storage * kSharesOfStorage + gateways);
  return node.kind == LocalNode::kStorage ? share * kSharesOfStorage : share;
}

std::string LocalLayout::configuration(LocalNode node, const std::string& data_dir) const {
  constexpr int kBuiltInGatewayOffset = 30;
  const bool coordinator = node.kind == LocalNode::kCoordinator;
  const bool gateway = node.kind == LocalNode::kGateway, stores = node.kind == LocalNode::kStorage;
  std::string out(kWrittenAtEachStart);
  const auto add_port = [&](std::string_view section, int number) {
    out += fmt::format("{}:\n  port: {}\n", section, number);
  };
  const auto add_members = [&](LocalNode::Kind kind) {
    for (const LocalNode each : nodes(kind)) {
      out += fmt::format("    - {}=127.0.0.1:{}/{}\n", each.number(), port(each) + kLinkOffset,
                         port(each));
    }
  };
  if (!stores || coordinators > 0) {
    out += fmt::format("mode: {}\n", stores ? "storage" : gateway ? "gateway" : "coordinator");
  }
  out += fmt::format("resp:\n  port: {}\ndata:\n  dir: ", port(node));
  append_json_string(out, data_dir);
  out += '\n';
  add_port("http", port(node) + kHttpOffset);
  if (gateway) {
    if (has_nbd) add_port("nbd", port(node) + kNbdOffset);
  } else {
    out += fmt::format("engine:\n  wal_bytes: {}mb\ncheckpoint:\n  log_bytes: {}mb\n",
                       stores ? 256 : 16, stores ? 64 : 4);
  }
  const int gateway_port = stores ? base + kBuiltInGatewayOffset + node.index : port(node);
  if (stores) add_port("gateway", gateway_port);
  if (!coordinator && has_sentinels) {
    out += fmt::format("gateway.read_port: {}\nsentinel.port: {}\n", gateway_port + kReadOffset,
                       gateway_port + kSentinelOffset);
  }
  out += fmt::format("cluster:\n  node: {}\n", node.number());
  // All stores are in one directory with this file, so no disk can be missing.
  if (!gateway) out += "  founding: auto\n";
  if (coordinators > 0) {
    out += "  coordinators:\n";
    add_members(LocalNode::kCoordinator);
    if (coordinator) {
      out += fmt::format("  shards: {}\n  replicas: {}\n  first_nodes: {}\n", shards, replicas,
                         storage);
    }
    if (stores) out += fmt::format("  listen: 127.0.0.1:{}\n", port(node) + kLinkOffset);
  } else if (stores) {
    out += "  replication: raft\n  members:\n";
    add_members(LocalNode::kStorage);
  } else {
    out += "gateway:\n  seeds:\n";
    for (const LocalNode each : nodes(LocalNode::kStorage)) {
      out += fmt::format("    - 127.0.0.1:{}\n", port(each));
    }
  }
  return out;
}

}  // namespace holdfast

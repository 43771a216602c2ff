// See bench_target.h.
#include "cli/bench/bench_target.h"

#include <fmt/format.h>

#include <algorithm>

#include "cli/shard_finder.h"
#include "cli/wait.h"
#include "node/info_reply.h"
#include "resp/protocol/refusals.h"
#include "server/metrics/memory_report.h"

namespace holdfast {
namespace {

bool is_gateway_info(std::string_view info) {
  return info_field(info, "holdfast_role") == "gateway";
}

Result<std::string> ask_bench_info(RespClient& server) {
  Result<RespValue> info = server.ask({"INFO", "server", "memory", "persistence", "gateway"});
  if (!info.ok()) return info.status();
  RespValue& reply = info.value();
  if (!reply.error()) return std::move(reply.text);
  if (!has_error_code(reply.text, {"NOPERM"})) return reply.status();
  return Status::denied(reply.text + "; bench watches memory and disk, so give the user +info");
}

}  // namespace

Status check_bench_room(std::string_view info, uint64_t more_bytes) {
  // Overwriting at full speed can take most of a gigabyte before the disk's space is used again.
  constexpr uint64_t kDiskReserve = 1 << 30;
  const uint64_t limit = info_figure(info, "maxmemory");
  const uint64_t memory = limit != 0 ? limit : info_figure(info, "total_system_memory");
  uint64_t used = info_figure(info, "used_memory");
  if (limit != 0) used -= std::min(used, info_figure(info, "mem_not_counted_for_evict"));
  // A cluster's node begins to evict at 15/16 of its limit.
  if (memory != 0 && used + more_bytes > memory - memory / 8) {
    const bool evicts = limit != 0 && info_field(info, "maxmemory_policy") != "noeviction";
    return {
        Code::kNoSpace,
        fmt::format("it uses {} of {} ({}), and the load needs {} more, so {}; {}, or lower "
                    "--size or --clients",
                    human_bytes(used), human_bytes(memory),
                    limit != 0 ? "memory.limit" : "the machine's memory", human_bytes(more_bytes),
                    evicts ? "other keys could be evicted" : "memory could get full",
                    limit != 0 ? "raise the limit" : "free some memory")};
  }
  const uint64_t free = info_figure(info, "disk_free_bytes");
  if (!info_field(info, "disk_free_bytes").empty() && free < kDiskReserve + 2 * more_bytes) {
    return {Code::kNoSpace,
            fmt::format("its disk has {} free, and the load needs {}; free some space",
                        human_bytes(free), human_bytes(kDiskReserve + 2 * more_bytes))};
  }
  return {};
}

Result<BenchTarget> BenchTarget::find(const Address& first, const Credentials& credentials) {
  const Result<Node> given = visit(first, credentials);
  if (!given.ok()) return given.status();
  const Result<std::vector<Address>> primaries = primaries_of(given.value());
  if (!primaries.ok()) return primaries.status();
  BenchTarget target;
  for (const Address& primary : primaries.value()) {
    Result<Node> node = visit(primary, credentials);
    if (!node.ok()) {
      return with_context(
          fmt::format("bench must reach the primary {} to watch its memory and disk",
                      primary.to_string()),
          node.status());
    }
    target.add(std::move(node.value()));
  }
  const size_t primary_count = target.nodes_.size();
  target.add_replicas();
  if (is_gateway_info(given.value().info)) {
    target.entrances_ = {first};
  } else if (Status chosen = target.choose_entrances(primary_count); !chosen.ok()) {
    return chosen;
  }
  target.add_notes();
  return target;
}

std::vector<Address> BenchTarget::nodes() const {
  std::vector<Address> all;
  for (const Node& node : nodes_) all.push_back(node.client->address());
  return all;
}

Status BenchTarget::check_room(uint64_t more_bytes) {
  for (const Node& node : nodes_) {
    const Result<std::string> info = ask_bench_info(*node.client);
    const Status room = info.ok() ? check_bench_room(info.value(), more_bytes) : info.status();
    if (!room.ok()) return with_context(node.client->address().to_string(), room);
  }
  return {};
}

Result<BenchTarget::Node> BenchTarget::visit(const Address& address,
                                             const Credentials& credentials) {
  auto client = connect_to(address, credentials);
  Result<std::string> info = client.ok() ? ask_bench_info(*client.value()) : client.status();
  if (!info.ok()) return info.status();
  return Node{std::move(client.value()), std::move(info.value())};
}

// A gateway's INFO names the primaries even to a user who may not list the shards.
Result<std::vector<Address>> BenchTarget::primaries_of(const Node& first) {
  const Address& at = first.client->address();
  if (!is_gateway_info(first.info)) {
    Result<std::vector<Address>> found = ShardFinder(at, first.client->credentials()).primaries();
    if (found.status().code() != Code::kDenied) return found;
    return Status::denied("this user may not list the cluster's nodes; give it +cluster|slots");
  }
  std::vector<Address> primaries = nodes_behind(first.info);
  for (Address& node : primaries) {
    // The gateway means its own machine by that, as in a server of several processes.
    if (node.is_loopback() && !at.is_loopback()) node.host = at.host;
  }
  if (!primaries.empty() && info_field(first.info, "gateway_all_slots") != "0") return primaries;
  return Status::unavailable("some keys have no primary now; see 'holdfast status'");
}

void BenchTarget::add(Node node) {
  const auto is_same = [run = info_field(node.info, "run_id")](const Node& other) {
    return info_field(other.info, "run_id") == run;
  };
  if (std::ranges::none_of(nodes_, is_same)) nodes_.push_back(std::move(node));
}

// A replica stores the same keys, and in a cluster it asks the primaries to evict for it.
void BenchTarget::add_replicas() {
  HF_ASSERT(!nodes_.empty());
  RespClient& primary = *nodes_.front().client;
  std::vector<Address> others;
  if (info_field(nodes_.front().info, "holdfast_role") == "storage") {
    others = nodes_of_slots(primary, SlotNodes::kAll);
    if (others.empty()) notes_.emplace_back("Without CLUSTER SLOTS, only primaries were watched.");
  } else if (const Result<Survey> group = glance_at(primary); group.ok()) {
    others = group.value().servers;
  }
  for (const Address& other : others) {
    if (std::ranges::count(nodes(), other.to_string(), &Address::to_string) > 0) continue;
    if (Result<Node> node = visit(other, primary.credentials()); node.ok()) {
      add(std::move(node.value()));
    } else {
      notes_.push_back(
          fmt::format("{} is left out: {}.", other.to_string(), node.status().message()));
    }
  }
}

Status BenchTarget::choose_entrances(size_t primaries) {
  for (const Node& node : nodes_) {
    const auto port = static_cast<uint16_t>(info_figure(node.info, "gateway_port"));
    if (port == 0 || nodes_.size() == 1) continue;
    entrances_.push_back(Address::tcp(node.client->address().host, port));
  }
  if (entrances_.empty() && primaries == 1) entrances_ = {nodes_.front().client->address()};
  if (!entrances_.empty()) return {};
  return Status::invalid(
      "no node of this cluster reports a gateway; name one with --host and --port");
}

void BenchTarget::add_notes() {
  const std::string& info = nodes_.front().info;
  const std::string_view durability = info_field(info, "durability");
  if (info_field(info, "aof_enabled") != "1") {
    notes_.emplace_back("This server keeps nothing on disk, so the writes were not durable.");
    return;
  }
  if (!durability.empty() && durability != "always") {
    notes_.push_back(
        fmt::format("With durability {}, the writes did not wait for the disk.", durability));
  }
  if (info_field(info, "disk_free_bytes").empty()) {
    notes_.emplace_back(
        "This server does not report its free disk space, so that was not watched.");
  }
}

}  // namespace holdfast

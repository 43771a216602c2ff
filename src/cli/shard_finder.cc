// See shard_finder.h.
#include "cli/shard_finder.h"

#include <algorithm>
#include <map>

#include "base/text/parse_number.h"
#include "node/info_reply.h"
#include "options/option_lists.h"
#include "options/option_table.h"
#include "resp/protocol/refusals.h"

namespace holdfast {
namespace {

void add_if_new(std::vector<Address>* all, const Address& one) {
  if (std::ranges::count(*all, one.to_string(), &Address::to_string) == 0) all->push_back(one);
}

}  // namespace

ShardFinder::ShardFinder(const Address& server, Credentials credentials)
    : credentials_(std::move(credentials)), servers_(server) {}

Result<std::vector<ShardFinder::Found>> ShardFinder::find() {
  return servers_.ask_any<std::vector<Found>>([this](const Address& at) { return ask(at); });
}

Result<Address> ShardFinder::primary(ShardId shard) {
  const Result<std::vector<Found>> all = find();
  if (!all.ok()) return all.status();
  for (const Found& found : all.value()) {
    if (found.shard == shard) return found.primary;
  }
  return Status::not_found("there is no shard " + std::to_string(shard) + " any more");
}

Result<std::vector<Address>> ShardFinder::primaries() {
  const Result<std::vector<Found>> shards = find();
  if (shards.status().code() == Code::kDenied) {
    return servers_.ask_any<std::vector<Address>>([&](const Address& server) {
      RespClient client(credentials_);
      std::vector<Address> all;
      if (client.connect(server).ok()) all = nodes_of_slots(client, SlotNodes::kPrimaries);
      return all.empty() ? shards.status() : Result<std::vector<Address>>(all);
    });
  }
  if (!shards.ok()) return shards.status();
  std::vector<Address> all;
  for (const Found& shard : shards.value()) add_if_new(&all, shard.primary);
  return all;
}

Result<std::unique_ptr<RespClient>> ShardFinder::connect_to_leader() {
  return servers_.ask_any<std::unique_ptr<RespClient>>(
      [this](const Address& server) { return ask_if_leader(server); });
}

Result<std::unique_ptr<RespClient>> ShardFinder::ask_if_leader(const Address& server) {
  auto client = std::make_unique<RespClient>(credentials_);
  const Status connected = client->connect(server);
  const Result<RespValue> answer = connected.ok() ? client->ask({"SHARD", "BALANCE"}) : connected;
  if (!answer.ok()) return answer.status();
  const std::optional<Redirect> leader = parse_redirect(answer.value().text);
  if (leader) servers_.add(leader->address);
  const std::vector<Address> coordinators = coordinators_of(*client);
  for (const Address& each : coordinators) servers_.add(each);
  if (!answer.value().error()) return client;
  if (!leader && !answer.value().text.starts_with("ERR only coordinators")) {
    return answer.value().status();
  }
  if (!leader && coordinators.empty())
    return Status::invalid("this server is not part of a cluster");
  return Status::unavailable("no coordinator answers as the leader; see holdfast status");
}

ServerChoice ShardFinder::at_primary(ServerChoice server) {
  if (const Result<Address> found = primary(0); found.ok()) {
    server.host = found.value().host;
    server.port = found.value().port;
  }
  return server;
}

uint64_t ShardFinder::data_bytes(const std::vector<Found>& shards) {
  std::map<std::string, uint64_t> by_server;  // one may have several
  for (const Found& found : shards) {
    RespClient client(credentials_);
    if (!client.connect(found.primary.host, found.primary.port).ok()) return 0;
    const Result<RespValue> info = client.ask({"INFO", "memory"});
    uint64_t& bytes = by_server[found.primary.to_string()];
    const std::string_view told =
        info.ok() ? info_field(info.value().text, "used_memory_dataset") : std::string_view();
    if (parse_number(told, &bytes) != std::errc()) return 0;
  }
  uint64_t all = 0;
  for (const auto& [server, bytes] : by_server) all += bytes;
  return all;
}

void ShardFinder::remember(const std::string& server) {
  if (const Result<Address> at = Address::parse(server); at.ok()) servers_.add(at.value());
}

Result<std::vector<ShardFinder::Found>> ShardFinder::ask(const Address& server) {
  RespClient client(credentials_);
  if (const Status status = client.connect(server.host, server.port); !status.ok()) return status;
  const Result<RespValue> map = client.ask({"VIEW", "LIST"});
  if (!map.ok()) return map.status();
  std::vector<Found> found;
  if (!map.value().error()) {
    for (const RespValue& view : map.value().field("views").elements) {
      if (!view.field("device").text.empty()) continue;  // it has no keys
      const Result<Address> primary = Address::parse(view.field("address").text);
      if (!primary.ok()) return Status::unavailable("a shard has no primary now");
      found.push_back({static_cast<ShardId>(view.field("shard").number), primary.value(),
                       !view.field("slots").text.empty()});
      for (const RespValue& member : view.field("members").elements) {
        const std::string& other = member.field("address").text;
        if (!other.empty()) remember(other);
      }
    }
    return found.empty()
               ? Result<std::vector<Found>>(Status::unavailable("the cluster has no shards yet"))
               : found;
  }
  // An older cluster's gateway names the nodes, and any of them knows the shards.
  if (map.value().text.find("through a gateway") != std::string::npos) {
    for (const Address& node : nodes_of_slots(client, SlotNodes::kPrimaries)) {
      auto behind = ask(node);
      if (behind.ok()) return behind;
    }
  }
  const Result<RespValue> info = client.ask({"INFO", "replication"});
  if (!info.ok()) return info.status();
  const std::string_view text = info.value().text;
  if (info.value().error()) return info.value().status();
  // One node of a cluster must not be taken for all of it.
  if (map.value().status().code() == Code::kDenied) {
    const Result<RespValue> mode = client.ask({"INFO", "cluster"});
    if (!mode.ok()) return mode.status();
    if (info_field(mode.value().text, "cluster_enabled") == "1") {
      return map.value().status();
    }
  }
  for (const std::string& member : members_of_group(client)) remember(member);
  if (looks_behind_gateways_) {
    const Result<RespValue> about = client.ask({"INFO", "server"});
    if (!about.ok()) return about.status();
    // find() goes on to the members that were just remembered.
    if (info_field(about.value().text, "holdfast_role") == "gateway") {
      return Status::unavailable(server.to_string() +
                                 " is a gateway, and no primary is found behind it; name a node");
    }
  }
  Address primary = server;
  // One that follows a Redis has all of its own data, too.
  if (info_field(text, "role") == "slave" && info_field(text, "master_sync_left_out").empty()) {
    const std::string where = std::string(info_field(text, "master_host")) + ":" +
                              std::string(info_field(text, "master_port"));
    const Result<Address> leader = Address::parse(where);
    if (!leader.ok()) return Status::unavailable("the group has no primary now");
    remember(where);
    primary = leader.value();
  }
  found.push_back({0, primary});
  return found;
}

Result<std::vector<ServedSlots>> ask_slots(RespClient& server) {
  constexpr size_t kPrimary = 2;  // The first and the last slot stand before the nodes.
  const Result<RespValue> answer = server.ask_ok({"CLUSTER", "SLOTS"});
  if (!answer.ok()) return answer.status();
  std::vector<ServedSlots> ranges;
  for (const RespValue& range : answer.value().elements) {
    const std::vector<RespValue>& parts = range.elements;
    if (parts.size() <= kPrimary) continue;
    const int64_t first = parts[0].number, last = parts[1].number;
    if (first < 0 || first > last || last >= int64_t{kSlotCount}) continue;
    ServedSlots served{static_cast<SlotId>(first), static_cast<SlotId>(last)};
    for (size_t i = kPrimary; i < parts.size() && parts[i].elements.size() >= 2; ++i) {
      // A node without a host is at the host that was asked.
      const std::string& host = parts[i].elements[0].text;
      served.nodes.push_back(Address::tcp(host.empty() ? server.address().host : host,
                                          static_cast<uint16_t>(parts[i].elements[1].number)));
    }
    if (!served.nodes.empty()) ranges.push_back(std::move(served));
  }
  return ranges;
}

std::vector<Address> nodes_of_slots(RespClient& server, SlotNodes which) {
  std::vector<Address> nodes;
  const Result<std::vector<ServedSlots>> ranges = ask_slots(server);
  if (!ranges.ok()) return nodes;
  for (const ServedSlots& range : ranges.value()) {
    const size_t count = which == SlotNodes::kAll ? range.nodes.size() : 1;
    for (size_t i = 0; i < count; ++i) add_if_new(&nodes, range.nodes[i]);
  }
  return nodes;
}

// A version without the command COORDINATOR has the coordinators that are configured.
std::vector<Address> coordinators_of(RespClient& server) {
  std::vector<Address> addresses;
  if (const Result<RespValue> list = server.ask_ok({"COORDINATOR", "LIST"}); list.ok()) {
    for (const RespValue& each : list.value().elements) {
      const Result<Address> address = Address::parse(each.field("address").text);
      if (address.ok()) addresses.push_back(address.value());
    }
    return addresses;
  }
  for (const GroupMember& member : configured_members(server, "cluster.coordinators")) {
    addresses.push_back(Address::tcp(member.host, member.resp_port));
  }
  return addresses;
}

std::vector<GroupMember> configured_members(RespClient& server, std::string_view setting) {
  const Result<RespValue> told = server.ask({"CONFIG", "GET", std::string(setting)});
  Options options;
  if (!told.ok() || told.value().elements.size() != 2 ||
      !find_option(setting)->set(options, told.value().elements[1].text).ok()) {
    return {};
  }
  return setting == "cluster.members" ? options.cluster_members : options.cluster_coordinators;
}

std::vector<std::string> members_of_group(RespClient& server) {
  std::vector<std::string> addresses;
  const Result<RespValue> info = server.ask({"INFO", "replication"});
  if (!info.ok()) return {};
  for (const auto member : kinds::split_words(info_field(info.value().text, "group_members"))) {
    addresses.emplace_back(member.substr(0, member.find('/')));
  }
  if (!addresses.empty()) return addresses;
  // Older versions name their members only here, which not every user may ask for.
  const Result<RespValue> shard = server.ask({"SHARD", "INFO"});
  if (!shard.ok()) return {};
  for (const RespValue& member : shard.value().field("members").elements) {
    const std::string& address = member.field("address").text;
    if (!address.empty()) addresses.push_back(address);
  }
  return addresses;
}

ServerChoice at_primary(const ServerChoice& server) {
  const Result<Credentials> credentials = server.credentials();
  return credentials.ok() ? ShardFinder(server, credentials.value()).at_primary(server) : server;
}

Result<std::unique_ptr<RespClient>> connect_to(const ServerChoice& server) {
  const Result<Credentials> credentials = server.credentials();
  if (!credentials.ok()) return credentials.status();
  auto client = std::make_unique<RespClient>(credentials.value());
  const Status status = client->connect(server.host, server.port);
  if (!status.ok()) return status;
  return client;
}

}  // namespace holdfast

// See shard_finder.h.
#include "cli/shard_finder.h"

#include <algorithm>
#include <map>

#include "base/text/parse_number.h"
#include "node/dashboard/cluster_status.h"
#include "node/info_reply.h"
#include "options/option_lists.h"

namespace holdfast {

ShardFinder::ShardFinder(const Address& server, Credentials credentials)
    : credentials_(std::move(credentials)), servers_{server.to_string()} {}

Result<std::vector<ShardFinder::Found>> ShardFinder::find() {
  const std::lock_guard lock(mutex_);
  Status problem;
  for (size_t i = 0; i < servers_.size(); ++i) {
    const std::string server = servers_[i];
    const Result<Address> address = Address::parse(server);
    if (!address.ok()) continue;
    Result<std::vector<Found>> found = ask(address.value());
    if (found.ok()) {
      std::erase(servers_, server);
      servers_.insert(servers_.begin(), server);
      return found;
    }
    if (problem.ok() || is_access_denied(found.status().message())) problem = found.status();
  }
  return problem;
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
  std::vector<Address> all;
  if (shards.ok()) {
    for (const Found& shard : shards.value()) {
      const bool is_new =
          std::ranges::count(all, shard.primary.to_string(), &Address::to_string) == 0;
      if (is_new) all.push_back(shard.primary);
    }
  } else if (shards.status().message().starts_with("NOPERM")) {
    const std::lock_guard lock(mutex_);
    const Result<Address> server = Address::parse(servers_.front());
    RespClient client(credentials_);
    if (server.ok() && client.connect(server.value()).ok()) {
      all = nodes_of_slots(client, SlotNodes::kPrimaries);
    }
  }
  if (all.empty()) return shards.status();
  return all;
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
  if (std::ranges::find(servers_, server) == servers_.end()) servers_.push_back(server);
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
  if (info.value().error()) return Status::unavailable(info.value().text);
  // One node of a cluster must not be taken for all of it.
  if (map.value().text.starts_with("NOPERM")) {
    const Result<RespValue> mode = client.ask({"INFO", "cluster"});
    if (!mode.ok()) return mode.status();
    if (info_field(mode.value().text, "cluster_enabled") == "1") {
      return Status::unavailable(map.value().text);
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

bool is_access_denied(std::string_view error) {
  constexpr std::string_view kSigns[] = {"WRONGPASS ",
                                         "NOAUTH ",
                                         "NOPERM ",
                                         "DENIED ",
                                         "ERR AUTH ",
                                         "Only TLS is taken",
                                         "its certificate is not accepted",
                                         "the other side refuses"};
  return std::ranges::any_of(kSigns, [error](auto sign) { return error.find(sign) != error.npos; });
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

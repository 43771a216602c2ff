// See shard_finder.h.
#include "cli/shard_finder.h"

#include <map>

namespace holdfast {

ShardFinder::ShardFinder(const Address& server, Credentials credentials)
    : credentials_(std::move(credentials)), servers_(server) {}

Result<Survey> ShardFinder::survey_at(const Address& server, Survey::Depth depth) {
  Result<Survey> survey = take_survey(server, credentials_, depth);
  if (!survey.ok()) return survey;
  for (const Address& other : survey.value().servers) servers_.add(other);
  return survey;
}

Result<std::vector<ShardFinder::Found>> ShardFinder::find() {
  return servers_.ask_any<std::vector<Found>>([this](
                                                  const Address& at) -> Result<std::vector<Found>> {
    const Result<Survey> seen = survey_at(at, Survey::Depth::kGlance);
    if (!seen.ok()) return seen.status();
    const Survey& survey = seen.value();
    if (looks_behind_gateways_ && survey.is_at_gateway && survey.shape != Survey::Shape::kCluster) {
      return Status::unavailable(at.to_string() +
                                 " is a gateway, and no primary is found behind it; name a node");
    }
    return survey.primaries;
  });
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
  for (const Found& shard : shards.value()) add_address(shard.primary.to_string(), &all);
  return all;
}

Result<Survey> ShardFinder::ask_leader(Survey::Shape shape) {
  Result<Survey> survey = servers_.ask_any<Survey>(
      [this](const Address& at) { return survey_at(at, Survey::Depth::kWhole); });
  if (!survey.ok() || (survey.value().shape == shape && survey.value().leader)) return survey;
  servers_.rotate();  // That server may have been taken out, and know none of today's.
  const bool in_cluster = shape == Survey::Shape::kCluster;
  if (survey.value().obstacle.code() == Code::kDenied) return survey.value().obstacle;
  if (in_cluster && survey.value().shape != shape) {
    return Status::invalid("this server is not part of a cluster");
  }
  return Status::unavailable(in_cluster
                                 ? "no coordinator answers as the leader; see holdfast status"
                                 : "the group has no primary");
}

Result<std::unique_ptr<RespClient>> ShardFinder::connect_to_leader() {
  Result<Survey> survey = ask_leader(Survey::Shape::kCluster);
  if (!survey.ok()) return survey.status();
  return std::move(survey.value().leader);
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
    const auto client = connect_to(found.primary, credentials_);
    const auto info = client.ok() ? client.value()->ask_ok({"INFO", "memory"}) : client.status();
    if (!info.ok()) return 0;
    by_server[found.primary.to_string()] = info_figure(info.value().text, "used_memory_dataset");
  }
  uint64_t all = 0;
  for (const auto& [server, bytes] : by_server) all += bytes;
  return all;
}

size_t members_of_group(RespClient& server) {
  const Result<Survey> survey = glance_at(server);
  return survey.ok() && survey.value().shape == Survey::Shape::kGroup
             ? survey.value().servers.size()
             : 0;
}

ServerChoice at_primary(const ServerChoice& server) {
  const Result<Credentials> credentials = server.credentials();
  return credentials.ok() ? ShardFinder(server, credentials.value()).at_primary(server) : server;
}

Result<std::unique_ptr<RespClient>> connect_to(const ServerChoice& server) {
  const Result<Credentials> credentials = server.credentials();
  if (!credentials.ok()) return credentials.status();
  return connect_to(Address::tcp(std::string(without_brackets(server.host)), server.port),
                    credentials.value());
}

}  // namespace holdfast

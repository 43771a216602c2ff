// See sentinels.h.
#include "cli/sentinels.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <sstream>
#include <vector>

#include "base/text/parse_number.h"
#include "cli/shard_finder.h"
#include "cli/tool_output.h"
#include "cli/wait.h"
#include "node/info_reply.h"

namespace holdfast {
namespace {

// Each Sentinel subscribes to this channel at every server that it watches, and announces itself
// there every two seconds.
constexpr const char* kSentinelChannel = "__sentinel__:hello";
constexpr int kSentinelHelloS = 10;
constexpr int kSentinelLearnsS = 30;  // A Sentinel reads each server's INFO every ten seconds.

// Repeats `step` until it gives true. `not_yet` is the reason while it gives false. A failure ends
// the wait, because a connection that is lost stays lost.
template <typename Step>
Status repeat_for(int seconds, const std::string& not_yet, const Step& step) {
  Wait wait("the Sentinels", {.seconds = seconds, .max_pause_ms = 20});
  return wait.until([&] {
    const Result<bool> over = step();
    if (!over.ok()) return Status::invalid(over.status().message());
    return over.value() ? Status() : Status::unavailable(not_yet);
  });
}

Result<size_t> count_sentinels(RespClient& server) {
  const Result<RespValue> counts = server.ask_ok({"PUBSUB", "NUMSUB", kSentinelChannel});
  if (!counts.ok()) return counts.status();
  return static_cast<size_t>(counts.value().field(kSentinelChannel).number);
}

// Empty if the server does not tell, as when it forbids CONFIG.
std::optional<std::string> setting_of(RespClient& redis, const std::string& name) {
  const Result<RespValue> found = redis.ask_ok({"CONFIG", "GET", name});
  return found.ok() ? std::optional(found.value().field(name).text) : std::nullopt;
}

// Connects to `ours` as the Redis would if it were its replica. An error says what to set there.
Status try_as_replica(RespClient& redis, const RespClient& ours) {
  const std::optional<std::string> password = setting_of(redis, "masterauth");
  if (!password) return {};
  Credentials credentials = ours.credentials();
  credentials.password = *password;
  credentials.user = password->empty() ? "" : setting_of(redis, "masteruser").value_or("");
  const bool is_plain = setting_of(redis, "tls-replication") != "yes";
  if (is_plain) credentials.tls = nullptr;
  RespClient replica(credentials);
  Status status = replica.connect(ours.address());
  if (status.ok()) status = replica.ask_ok({"PING"}).status();
  if (status.ok() || has_refusal(status, "NOPERM")) return {};  // A replica needs no right to PING.
  // The tool's own connection shows whether this port speaks TLS.
  if (is_plain && ours.credentials().tls != nullptr && !has_refusal(status, "WRONGPASS") &&
      !has_refusal(status, "NOAUTH")) {
    return Status::unavailable("this server takes only TLS. Set tls-replication yes");
  }
  return Status::unavailable(
      fmt::format("it cannot log in ({}). Set masterauth and masteruser to a login of this server",
                  status.message()));
}

}  // namespace

bool is_failing_over(const RespValue& master) {
  return master.field("flags").text.find("failover_in_progress") != std::string::npos;
}

Status Sentinels::prepare(const ServerChoice& source, RespClient& ours) {
  const auto redis = connect_to(source);
  if (!redis.ok()) return redis.status();
  const Result<size_t> there = count_sentinels(*redis.value()), here = count_sentinels(ours);
  if (!there.ok()) say("the source was not checked for Sentinels: {}", there.status().message());
  const size_t expected = std::max(there.ok() ? there.value() : 0, here.ok() ? here.value() : 0);
  if (expected == 0) return {};
  const Result<RespValue> about = redis.value()->ask_ok({"INFO", "server"});
  if (!about.ok()) return about.status();
  Status status = listen(*redis.value(), expected);
  if (status.ok()) {
    status = check_successor(ours);
    const Status is_master = check_master(info_field(about.value().text, "run_id"));
    if (!is_master.ok()) return is_master;
  }
  if (status.ok()) return check_way_back(source, ours);
  return Status::unavailable(
      fmt::format("Sentinels watch the source, and would undo the switch: {}.\nTo do without them, "
                  "run SENTINEL REMOVE {} at each one. Then repeat cut-over; nothing has changed",
                  status.message(), name_.empty() ? "NAME" : name_));
}

Status Sentinels::listen(RespClient& redis, size_t expected) {
  constexpr size_t kHost = 0, kPort = 1, kName = 4;  // fields of an announcement
  const Result<RespValue> subscribed = redis.ask_ok({"SUBSCRIBE", kSentinelChannel});
  if (!subscribed.ok()) return subscribed.status();
  // Any client can announce an address, so the password of the Redis is never sent there.
  Credentials credentials;
  credentials.tls = redis.credentials().tls;
  credentials.check_names = redis.credentials().check_names;
  credentials.given_host = redis.credentials().given_host;
  if (const char* password = std::getenv("SENTINEL_PASSWORD")) credentials.password = password;
  const std::string late = fmt::format("not all {} of them have announced themselves", expected);
  return repeat_for(kSentinelHelloS, late, [&]() -> Result<bool> {
    if (!redis.has_more_within(0)) return false;
    const Result<RespValue> message = redis.receive_reply();
    if (!message.ok()) return message.status();
    if (message.value().elements.empty()) return false;
    std::istringstream text(message.value().elements.back().text);
    std::vector<std::string> fields;
    for (std::string field; std::getline(text, field, ',');) fields.push_back(field);
    uint16_t port = 0;
    if (fields.size() <= kName || parse_number(fields[kPort], &port) != std::errc()) return false;
    if (name_.empty()) name_ = fields[kName];
    if (name_ != fields[kName]) return Status::unavailable("they know it by several names");
    const Address at = Address::tcp(fields[kHost], port);
    std::unique_ptr<RespClient>& sentinel = all_[at.to_string()];
    if (sentinel != nullptr) return false;
    sentinel = std::make_unique<RespClient>(credentials);
    Status status = sentinel->connect(at);
    if (status.ok()) status = sentinel->ask_ok({"PING"}).status();
    if (status.ok()) return all_.size() == expected;
    return Status::unavailable(
        fmt::format("{} cannot be asked ({}). If it has a password, set SENTINEL_PASSWORD",
                    at.to_string(), status.message()));
  });
}

// A master that they have replaced takes writes for some seconds more, but lacks those of its
// successor. A Sentinel that has only just begun to watch knows no ID yet.
Status Sentinels::check_master(std::string_view run_id) {
  for (const auto& [address, sentinel] : all_) {
    const Result<RespValue> master = sentinel->ask_ok({"SENTINEL", "MASTER", name_});
    if (!master.ok()) return with_context("the Sentinel " + address, master.status());
    const std::string& its_id = master.value().field("runid").text;
    if (!is_failing_over(master.value()) && (its_id.empty() || its_id == run_id)) continue;
    return Status::unavailable(
        fmt::format("the Sentinel {} is replacing the source, or has done so. Repeat cut-over when "
                    "this server replicates the new master; nothing has changed",
                    address));
  }
  return {};
}

Status Sentinels::check_successor(RespClient& ours) {
  if (members_of_group(ours) > 1) {
    return Status::unavailable("they cannot watch a group, which elects its own primary");
  }
  const Result<RespValue> about = ours.ask_ok({"INFO"});
  if (!about.ok()) return about.status();
  const std::string_view run_id = info_field(about.value().text, "run_id");
  const auto priority = static_cast<uint32_t>(info_figure(about.value().text, "slave_priority"));
  if (priority == 0) {
    return Status::unavailable(
        "they never promote a server with priority 0. Run CONFIG SET replica-priority 1 here");
  }
  for (const auto& sentinel : all_) {
    const Status ready =
        repeat_for(kSentinelLearnsS,
                   sentinel.first +
                       " does not list this server as a healthy replica yet. If that lasts, check "
                       "that it reaches this server, and that its auth-pass is valid here",
                   [&] { return would_promote(*sentinel.second, run_id, priority); });
    if (!ready.ok()) return ready;
  }
  return {};
}

// A Sentinel promotes even a replica whose link was never up. All that was written since the switch
// would then be lost.
Status Sentinels::check_way_back(const ServerChoice& source, const RespClient& ours) const {
  constexpr int kFirstThatReplicates = 7;
  const auto connected = connect_to(source);
  if (!connected.ok()) return connected.status();
  RespClient& redis = *connected.value();
  const Result<RespValue> about = redis.ask_ok({"INFO", "server"});
  if (!about.ok()) return about.status();
  const std::string_view version = info_field(about.value().text, "redis_version");
  int major = kFirstThatReplicates;
  (void)parse_number(version.substr(0, version.find('.')), &major);
  const bool is_promotable = setting_of(redis, "replica-priority").value_or("0") != "0";
  std::string why;
  if (major < kFirstThatReplicates && (is_promotable || has_others_)) {
    why = "that takes Redis 7.0. Set replica-priority 0 there and at its replicas";
  } else if (const Status tried = is_promotable ? try_as_replica(redis, ours) : Status();
             !tried.ok()) {
    why = tried.message() + " there and at its replicas, or else replica-priority 0";
  }
  if (why.empty()) return {};
  return Status::unavailable(
      fmt::format("the Sentinels could later promote {} with old data, because it cannot "
                  "replicate this server: {}.\nThen repeat cut-over; nothing has changed",
                  redis.address().to_string(), why));
}

// False: it has yet to learn of this server, or of its priority.
Result<bool> Sentinels::would_promote(RespClient& sentinel, std::string_view run_id,
                                      uint32_t priority) {
  const Result<RespValue> replicas = sentinel.ask_ok({"SENTINEL", "REPLICAS", name_});
  if (!replicas.ok()) return replicas.status();
  bool ready = false;
  std::string rival;
  for (const RespValue& replica : replicas.value().elements) {
    uint32_t its_priority = 0;
    (void)parse_number(replica.field("slave-priority").text, &its_priority);
    if (replica.field("runid").text == run_id) {
      uint16_t port = 0;
      (void)parse_number(replica.field("port").text, &port);
      successor_ = Address::tcp(replica.field("ip").text, port);
      ready = its_priority == priority && replica.field("flags").text == "slave";
    } else if (its_priority != 0) {
      has_others_ = true;
      if (its_priority <= priority) rival = replica.field("name").text;
    }
  }
  if (!ready || rival.empty()) return ready;
  return Status::unavailable("they might promote " + rival + " instead. " +
                             (priority > 1 ? "Run CONFIG SET replica-priority 1 here"
                                           : "Run CONFIG SET replica-priority 2 there"));
}

Result<RespValue> Sentinels::fail_over() {
  return all_.begin()->second->ask({"SENTINEL", "FAILOVER", name_});
}

Result<std::unique_ptr<RespClient>> Sentinels::wait_for_promotion(const ServerChoice& ours) {
  std::unique_ptr<RespClient> client;
  const Status promoted =
      repeat_for(kSentinelLearnsS, "they have not promoted this server yet", [&]() -> Result<bool> {
        auto connected = connect_to(ours);
        if (!connected.ok()) return false;
        client = std::move(connected.value());
        const Result<RespValue> state = client->ask_ok({"INFO", "replication"});
        return state.ok() && info_field(state.value().text, "role") == "master";
      });
  if (!promoted.ok()) return promoted;
  return client;
}

Status Sentinels::wait_until_all_agree() {
  for (const auto& sentinel : all_) {
    const Status agrees = repeat_for(
        kSentinelLearnsS, sentinel.first + " names another master", [&]() -> Result<bool> {
          const Result<RespValue> master =
              sentinel.second->ask_ok({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", name_});
          if (!master.ok()) return master.status();
          return master.value().field(successor_.host).text == std::to_string(successor_.port);
        });
    if (agrees.ok()) continue;
    return Status::unavailable(
        fmt::format("the Sentinel {} has not confirmed the switch ({}), and may undo it: stop it, "
                    "or run SENTINEL REMOVE {} there",
                    sentinel.first, agrees.message(), name_));
  }
  return {};
}

}  // namespace holdfast

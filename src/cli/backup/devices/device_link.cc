// See device_link.h.
#include "cli/backup/devices/device_link.h"

#include "cli/backup/backup_origin.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/refusals.h"

namespace holdfast {
namespace {

constexpr int kDeviceStepS = 20;

Result<RespValue> typed_device_reply(Result<RespValue> reply) {
  if (!reply.ok() || !reply.value().error()) return reply;
  const std::string& error = reply.value().text;
  if (error.starts_with("ERR no such ")) return Status::not_found(error);
  if (has_error_code(error, {"STALE"})) return Status::stale(error);
  if (has_error_code(error, {"FENCED"})) return Status(Code::kExists, error);
  if (has_error_code(error, {"WALFULL"})) return Status(Code::kNoSpace, error);
  // The volume has just been resized.
  if (error.starts_with("ERR the volume has ") && error.ends_with(" bytes")) {
    return Status::unavailable(error);
  }
  return reply.value().status();
}

}  // namespace

// Any node of a cluster says where the device is.
Status DeviceLink::open() {
  queued_.clear();
  queued_count_ = 0;
  const Result<std::vector<ShardFinder::Found>> shards = finder_.find();
  if (!shards.ok()) return as_passing(shards.status());
  in_cluster_ = shards.value().front().shard != 0;
  return connect(shards.value().front().primary);
}

Status DeviceLink::connect(const Address& node) {
  client_ = std::make_unique<RespClient>(credentials_);
  const Status connected = client_->connect(node);
  if (connected.ok()) client_->wait_up_to(kDeviceStepS);
  return as_passing(connected);
}

DeviceLink::Words DeviceLink::command(const std::string& subcommand, Words words) const {
  words.insert(words.begin(), {device_.command(), subcommand, device_.name});
  return words;
}

Result<RespValue> DeviceLink::ask(const std::string& subcommand, Words words) {
  words = command(subcommand, std::move(words));
  Result<RespValue> reply = client_->ask(words);
  if (reply.ok() && reply.value().error()) {
    if (const std::optional<Redirect> to = parse_redirect(reply.value().text)) {
      const Status connected = connect(to->address);
      reply = connected.ok() ? client_->ask(words) : connected;
    }
  }
  return typed_device_reply(std::move(reply));
}

Status DeviceLink::order(const std::string& subcommand, Words words) {
  constexpr int kOrderS = 600;  // A single server writes the whole log of a new device first.
  std::unique_ptr<RespClient> leader;
  if (in_cluster_) {
    Result<std::unique_ptr<RespClient>> found = finder_.connect_to_leader();
    if (!found.ok()) return found.status();
    leader = std::move(found.value());
  }
  RespClient& client = in_cluster_ ? *leader : *client_;
  client.wait_up_to(kOrderS);
  const Status done =
      typed_device_reply(client.ask(command(subcommand, std::move(words)))).status();
  client.wait_up_to(kDeviceStepS);
  return done;
}

void DeviceLink::queue(const std::string& subcommand, const Words& words) {
  const Words all = command(subcommand, words);
  append_command(&queued_, std::vector<std::string_view>(all.begin(), all.end()));
  ++queued_count_;
}

bool DeviceLink::has_enough_queued() const {
  constexpr size_t kBytes = 4 << 20, kCommands = 256;
  return queued_.size() >= kBytes || queued_count_ >= kCommands;
}

Result<std::vector<RespValue>> DeviceLink::send_queued() {
  if (Status sent = client_->send(std::exchange(queued_, {})); !sent.ok()) return sent;
  std::vector<RespValue> replies;
  for (; queued_count_ > 0; --queued_count_) {
    Result<RespValue> reply = typed_device_reply(client_->receive_reply());
    if (!reply.ok()) return reply.status();
    replies.push_back(std::move(reply.value()));
  }
  return replies;
}

}  // namespace holdfast

// See import_target.h.
#include "cli/import/import_target.h"

#include <algorithm>
#include <utility>

#include "base/text/parse_number.h"
#include "base/text/quoted.h"
#include "cli/key_scan.h"
#include "cli/value_comparison.h"
#include "node/info_reply.h"
#include "resp/protocol/refusals.h"

namespace holdfast {
namespace {

// 0 if INFO lacks it.
uint64_t figure_of_info(std::string_view info, std::string_view name) {
  uint64_t figure = 0;
  (void)parse_number(info_field(info, name), &figure);
  return figure;
}

}  // namespace

Status ImportTarget::connect() {
  constexpr int kLongestWriteS = 60;  // A server may have to wait for its device.
  ServerChoice server = server_;
  if (const auto found = finder_.find(); found.ok() && found.value().front().shard == 0) {
    server.host = found.value().front().primary.host;
    server.port = found.value().front().primary.port;
  }
  auto client = connect_to(server);
  if (!client.ok()) return client.status();
  client_ = std::move(client.value());
  client_->wait_up_to(kLongestWriteS);
  client_->expect_replies_of(kLargestElement);
  selected_ = 0;
  const Result<RespValue> info = client_->ask_ok({"INFO"});
  if (!info.ok()) return info.status();
  if (info_field(info.value().text, "cluster_enabled") == "1" &&
      info_field(info.value().text, "holdfast_role") != "gateway") {
    return Status::invalid("the target is one node of a cluster; give the port of a gateway");
  }
  sender_.emplace(server, [this](std::string_view key, const RespValue& answer) {
    return note_answer(key, answer);
  });
  return sender_->connect();
}

// A gateway's totals leave out the nodes that are down, so a full cluster may look empty.
Result<std::string> ImportTarget::read_info() {
  const Status flushed = flush();
  const Result<RespValue> info = flushed.ok() ? client_->ask_ok({"INFO"}) : flushed;
  if (!info.ok()) return info.status();
  const std::string& text = info.value().text;
  if (info_field(text, "gateway_all_slots") == "0" ||
      figure_of_info(text, "gateway_nodes_answering") < figure_of_info(text, "gateway_nodes")) {
    return Status::unavailable("not all nodes of the target answer; see 'holdfast status'");
  }
  return text;
}

Result<uint64_t> ImportTarget::count_evicted() {
  const Result<std::string> info = read_info();
  if (!info.ok()) return info.status();
  return figure_of_info(info.value(), "evicted_keys");
}

Result<std::map<int, uint64_t>> ImportTarget::count_keys() {
  const Result<std::string> info = read_info();
  if (!info.ok()) return info.status();
  std::map<int, uint64_t> counts = keys_by_database(info.value());
  if (databases_.only < 0) return counts;
  return std::map<int, uint64_t>{{databases_.only, counts[databases_.at_target(databases_.only)]}};
}

Result<std::string> ImportTarget::marker() {
  const Result<RespClient*> target = client(databases_.first());
  if (!target.ok()) return target.status();
  const Result<RespValue> value = target.value()->ask_ok({"GET", std::string(kImportMarker)});
  if (!value.ok()) return value.status();
  return value.value().text;
}

Status ImportTarget::set_marker(const std::string& value) {
  const Result<RespClient*> target = client(databases_.first());
  if (!target.ok()) return target.status();
  std::vector<std::string> words = {value.empty() ? "DEL" : "SET", std::string(kImportMarker)};
  if (!value.empty()) words.push_back(value);
  return target.value()->ask_ok(words).status();
}

// This import's marker goes last, so that it can resume until then.
Status ImportTarget::delete_markers() {
  const auto counts = count_keys();
  if (!counts.ok()) return counts.status();
  for (const auto& [db, count] : counts.value()) {
    if (db == databases_.first()) continue;
    const Result<RespClient*> target = client(db);
    if (!target.ok()) return target.status();
    const Result<RespValue> deleted = target.value()->ask_ok({"DEL", std::string(kImportMarker)});
    if (!deleted.ok()) return deleted.status();
  }
  return set_marker({});
}

Status ImportTarget::put(int db, std::span<const std::string_view> words) {
  HF_ASSERT(databases_.wants(db, words[1]));
  return sender_->add(databases_.at_target(db), words);
}

Result<bool> ImportTarget::run(const DbKey& key, std::span<const Backlog::Command> commands) {
  HF_ASSERT(databases_.wants(key.db, key.name));
  constexpr size_t kMaxInTransaction = 4096;  // whose answers fit into any socket's buffers
  while (!commands.empty()) {
    const auto some = commands.first(std::min(commands.size(), kMaxInTransaction));
    commands = commands.subspan(some.size());
    const Result<RespValue> answer = sender_->run(databases_.at_target(key.db), key.name, some);
    const Status noted = answer.ok() ? note_answer(key.name, answer.value()) : answer.status();
    if (!noted.ok()) return noted;
    if (answer.value().error()) return false;
  }
  return true;
}

Result<RespClient*> ImportTarget::client(int db) {
  Status status = flush();
  db = databases_.at_target(db);
  if (status.ok() && std::exchange(selected_, db) != db) status = select_database(*client_, db);
  if (!status.ok()) return status;
  return client_.get();
}

// A value that is refused does not stop the others; the last comparison finds its key.
Status ImportTarget::note_answer(std::string_view key, const RespValue& answer) {
  constexpr size_t kMaxRefusals = 1000;
  if (!answer.error()) return {};
  if (!has_error_code(answer.text, {"ERR", "WRONGTYPE", "NOGROUP", "BUSYGROUP"})) {
    return Status::unavailable("the target refused " + quoted(key, kQuotedBytes) + ": " +
                               answer.text);
  }
  if (refusals_.size() < kMaxRefusals) refusals_[std::string(key)] = answer.text;
  return {};
}

std::string ImportTarget::refusal_of(const std::string& key) const {
  const auto found = refusals_.find(key);
  return found == refusals_.end() ? std::string() : found->second;
}

}  // namespace holdfast

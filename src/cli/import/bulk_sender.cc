// See bulk_sender.h.
#include "cli/import/bulk_sender.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/net/net.h"
#include "cli/shard_finder.h"
#include "cli/value_comparison.h"
#include "node/info_reply.h"
#include "resp/front_client.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/refusals.h"
#include "store/key.h"

namespace holdfast {
namespace {

constexpr size_t kBatchBytes = 256 << 10;
constexpr size_t kBatchCommands = 4096;  // whose answers fit into any socket's buffers
constexpr int kEvictionDelayMs = 50;

// What a server has said to one command, or to a transaction.
struct RunOutcome {
  RespValue answer;
  bool refused = false;  // Nothing has run.
};

// A server is also out of memory for a few seconds while it keeps a large value that was in use. A
// refused transaction has that error behind EXECABORT.
bool lacks_memory(const RespValue& answer) {
  return answer.error() && answer.text.ends_with(errors::kOutOfMemory);
}

bool is_worth_waiting(const RespValue& refusal) {
  return is_passing(refusal.text) || lacks_memory(refusal);
}

Result<RunOutcome> receive_outcome(RespClient& client, size_t commands) {
  const bool transaction = commands > 1;
  std::optional<RespValue> first_error;
  RespValue last;
  bool queues = false, all_errors = true;
  for (size_t i = 0; i < (transaction ? commands + 2 : 1); ++i) {
    Result<RespValue> answer = client.receive_reply();
    if (!answer.ok()) return answer.status();
    last = std::move(answer.value());
    if (i == 0) queues = transaction && !last.error();
    all_errors = all_errors && last.error();
    if (last.error() && !first_error) first_error = last;
  }
  if (first_error) return RunOutcome{*first_error, queues ? last.error() : all_errors};
  if (!transaction) return RunOutcome{last};
  if (last.elements.size() != commands) return Status::unavailable("a transaction did not run");
  const auto failed = std::ranges::find_if(last.elements, &RespValue::error);
  return RunOutcome{failed != last.elements.end() ? *failed : last};
}

std::string transaction_request(std::span<const std::vector<std::string>> commands) {
  std::string request;
  if (commands.size() > 1) append_command(&request, {"MULTI"});
  for (const std::vector<std::string>& words : commands) {
    append_command(&request, std::vector<std::string_view>(words.begin(), words.end()));
  }
  if (commands.size() > 1) append_command(&request, {"EXEC"});
  return request;
}

// A user who may not ask gets 0.
Result<uint64_t> ask_evicted(RespClient& server) {
  const Result<RespValue> info = server.ask({"INFO", "stats"});
  if (!info.ok()) return info.status();
  return info_figure(info.value().text, "evicted_keys");
}

}  // namespace

// A cluster's node allows SELECT only to gateways, because they know which slot a database has.
Status select_at_node(RespClient& node, uint64_t db) {
  const std::vector<std::string> words = {"SELECT", std::to_string(db)};
  Result<RespValue> answer = node.ask(words);
  if (answer.ok() && answer.value().status().code() == Code::kInvalid && db < kDbCount) {
    answer = node.ask({"CLIENT", "SETNAME", std::string(kGatewayName)});
    if (answer.ok() && !answer.value().error()) answer = node.ask(words);
  }
  if (!answer.ok() || !answer.value().error()) return answer.status();
  const bool passes = answer.value().status().code() == Code::kUnavailable;
  return {passes ? Code::kUnavailable : Code::kNotFound,
          "database " + words[1] + ": " + answer.value().text +
              "; import --db N loads one database into database 0"};
}

Status BulkSender::connect() {
  Result<Credentials> credentials = server_.credentials();
  if (!credentials.ok()) return credentials.status();
  credentials_ = std::move(credentials.value());
  const ServerChoice server = at_primary(server_);
  const Result<Node*> node = node_at(server.host, server.port);
  if (!node.ok()) return node.status();
  first_ = node.value();
  return {};
}

Status BulkSender::keep_order() {
  keeps_order_ = true;
  const Result<RespValue> keys = first_->client.ask({"INFO", "keyspace"});
  if (!keys.ok()) return keys.status();
  if (keys.value().text.find("\ndb") != std::string::npos) {
    return Status::unavailable(
        "the server has keys, which the commands of an append-only file "
        "would change: run FLUSHALL first");
  }
  const Result<RespValue> answer = first_->client.ask({"CLIENT", "IMPORT-SOURCE", "ON"});
  if (!answer.ok()) return answer.status();
  if (answer.value().error()) {
    return Status::unavailable("an append-only file can be imported only into a single server: " +
                               answer.value().text);
  }
  return {};
}

Result<BulkSender::Node*> BulkSender::node_at(const std::string& host, uint16_t port) {
  auto& node = nodes_[host + ":" + std::to_string(port)];
  if (node != nullptr) return node.get();
  auto made = std::make_unique<Node>(credentials_);
  if (const Status connected = made->client.connect(host, port); !connected.ok()) return connected;
  made->client.wait_up_to(patience_s_);
  made->client.expect_replies_of(kLargestElement);
  const Result<uint64_t> evicted = ask_evicted(made->client);
  if (!evicted.ok()) return evicted.status();
  made->evicted_before = evicted.value();
  if (const Status selected = db_ == 0 ? Status() : select_at_node(made->client, db_);
      !selected.ok())
    return selected;
  node = std::move(made);
  return node.get();
}

void BulkSender::put(Batch& batch, std::string_view bytes, std::string_view key, size_t count) {
  batch.commands.push_back({batch.bytes.size(), std::string(key), count});
  batch.count += count;
  batch.bytes.append(bytes);
}

// Behind all commands for the database before, those that had to be sent again too.
Status BulkSender::select(uint64_t db) {
  if (db == db_) return {};
  Status status = finish();
  db_ = db;
  for (const auto& [address, node] : nodes_) {
    if (status.ok()) status = select_at_node(node->client, db_);
  }
  return status;
}

BulkSender::Node*& BulkSender::owner_of(std::string_view key) {
  return owners_[owning_slot(static_cast<int>(db_ % kDbCount), slot_of(key))];
}

BulkSender::Node& BulkSender::node_of(std::string_view key) {
  Node* owner = nodes_.size() == 1 ? first_ : owner_of(key);
  return owner == nullptr ? *first_ : *owner;
}

Result<RespValue> BulkSender::run(uint64_t db, std::string_view key,
                                  std::span<const std::vector<std::string>> commands) {
  Status before = select(db);
  if (before.ok()) before = finish();
  if (!before.ok()) return before;
  const std::string request = transaction_request(commands);
  for (int tries = 0;; ++tries) {
    RespClient& client = node_of(key).client;
    if (const Status sent = client.send(request); !sent.ok()) return sent;
    const Result<RunOutcome> outcome = receive_outcome(client, commands.size());
    if (!outcome.ok()) return outcome.status();
    const RespValue& answer = outcome.value().answer;
    const std::optional<Redirect> to = parse_redirect(answer.text);
    if (!outcome.value().refused || keeps_order_ || (!to && !is_worth_waiting(answer))) {
      (void)wait_.note({});  // A success only ends the wait.
      return commands.size() > 1 && !answer.error() ? answer.elements.back() : answer;
    }
    if (to && !to->asks) {
      if (const Result<Node*> node = redirect(to->address, key); !node.ok()) return node.status();
    }
    if (tries == 0) continue;
    const Status waited = wait_.pause_after(Status::unavailable(answer.text));
    if (!waited.ok()) return waited;
  }
}

Status BulkSender::add(uint64_t db, std::string_view key,
                       std::span<const std::vector<std::string>> commands) {
  HF_ASSERT(!commands.empty());
  if (const Status selected = select(db); !selected.ok()) return selected;
  Node& node = node_of(key);
  put(node.made, transaction_request(commands), key, commands.size());
  return send_if_full(node);
}

Status BulkSender::add(uint64_t db, std::span<const std::string_view> words) {
  if (const Status selected = select(db); !selected.ok()) return selected;
  const std::string_view key = words[1];
  Node& node = node_of(key);
  put(node.made, {}, key);
  append_command(&node.made.bytes, words);
  return send_if_full(node);
}

Status BulkSender::add_as_it_is(std::string_view command, std::string_view key) {
  if (const Status selected = select(0); !selected.ok()) return selected;
  put(first_->made, command, key);
  return send_if_full(*first_);
}

Status BulkSender::send_if_full(Node& node) {
  const Batch& batch = node.made;
  const bool full = batch.bytes.size() >= kBatchBytes || batch.count >= kBatchCommands;
  return full ? send(node) : Status();
}

// The server works on this batch while the answers to the one before are read.
Status BulkSender::send(Node& node) {
  if (!refusal_.ok()) {
    const Status waited = wait_.pause_after(std::exchange(refusal_, {}));
    if (!waited.ok()) return waited;
  }
  if (const Status sent = node.client.send(node.made.bytes); !sent.ok()) return sent;
  const Batch before = std::exchange(node.sent, std::exchange(node.made, {}));
  return take_answers(node, before);
}

Status BulkSender::take_answers(Node& node, const Batch& batch) {
  for (size_t i = 0; i < batch.commands.size(); ++i) {
    const Command& command = batch.commands[i];
    const size_t end =
        i + 1 < batch.commands.size() ? batch.commands[i + 1].begin : batch.bytes.size();
    const std::string_view bytes(batch.bytes.data() + command.begin, end - command.begin);
    if (const Status taken = take_answer(node, bytes, command); !taken.ok()) return taken;
  }
  return {};
}

Status BulkSender::take_answer(Node& node, std::string_view bytes, const Command& command) {
  const Result<RunOutcome> outcome = receive_outcome(node.client, command.count);
  if (!outcome.ok()) return outcome.status();
  const RespValue& answer = outcome.value().answer;
  if (outcome.value().refused && !keeps_order_) {
    if (const std::optional<Redirect> to = parse_redirect(answer.text); to && !to->asks) {
      const Result<Node*> owner = redirect(to->address, command.key);
      if (owner.ok()) put(owner.value()->made, bytes, command.key, command.count);
      return owner.status();
    }
    if (is_worth_waiting(answer)) {
      refusal_ = Status::unavailable(answer.text);
      put(node.made, bytes, command.key, command.count);
      return {};
    }
  }
  wait_.extend();
  return on_answer_(command.key, answer);
}

// "MOVED SLOT HOST:PORT"
Result<BulkSender::Node*> BulkSender::redirect(const Address& to, std::string_view key) {
  const Result<Node*> node = node_at(to.host, to.port);
  if (node.ok()) owner_of(key) = node.value();
  return node;
}

// A gateway stands for all of them. If the user may not list them, it is the nodes that got keys.
Result<std::vector<BulkSender::Node*>> BulkSender::all_primaries() {
  const Result<RespValue> info = first_->client.ask({"INFO", "server"});
  if (!info.ok()) return info.status();
  const auto primaries = info_field(info.value().text, "holdfast_role") == "storage"
                             ? ShardFinder(server_, credentials_).primaries()
                             : std::vector<Address>();
  if (primaries.status().code() == Code::kUnavailable) return primaries.status();
  std::vector<Node*> all;
  if (!primaries.ok() || primaries.value().empty()) {
    for (const auto& [address, node] : nodes_) all.push_back(node.get());
    return all;
  }
  for (const Address& primary : primaries.value()) {
    const Result<Node*> node = node_at(primary.host, primary.port);
    if (!node.ok()) return node.status();
    all.push_back(node.value());
  }
  return all;
}

Result<RespValue> BulkSender::run_everywhere(const std::vector<std::string>& words) {
  if (const Status finished = finish(); !finished.ok()) return finished;
  if (primaries_.empty()) {
    const Result<std::vector<Node*>> all = keeps_order_ ? std::vector{first_} : all_primaries();
    if (!all.ok()) return all.status();
    primaries_ = all.value();
  }
  RespValue result;
  for (Node* node : primaries_) {
    Result<RespValue> answer = node->client.ask(words);
    while (answer.ok() && lacks_memory(answer.value())) {
      const Status waited = wait_.pause_after(Status::unavailable(answer.value().text));
      answer = waited.ok() ? node->client.ask(words) : waited;
    }
    if (!answer.ok()) return answer;
    if (!result.error()) result = std::move(answer.value());
  }
  return result;
}

Result<uint64_t> BulkSender::count_evicted() {
  if (const Status finished = finish(); !finished.ok()) return finished;
  // A server makes room a few milliseconds after a write, not before its reply. Its timer for that
  // is due when the PING arrives, so even a server that was stalled evicts before the next request.
  pause_ms(kEvictionDelayMs);
  uint64_t keys = 0;
  for (const auto& [address, node] : nodes_) {
    if (const Result<RespValue> pong = node->client.ask({"PING"}); !pong.ok()) return pong.status();
    const Result<uint64_t> now = ask_evicted(node->client);
    if (!now.ok()) return now;
    keys += now.value() - std::min(now.value(), node->evicted_before);
  }
  return keys;
}

Status BulkSender::finish() {
  for (bool some = true; some;) {
    some = false;
    for (const auto& [address, node] : nodes_) {
      if (node->made.commands.empty() && node->sent.commands.empty()) continue;
      some = true;
      if (const Status sent = send(*node); !sent.ok()) return sent;
    }
  }
  return wait_.note({});
}

}  // namespace holdfast

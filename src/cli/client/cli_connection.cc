// See cli_connection.h.
#include "cli/client/cli_connection.h"

#include "options/option_lists.h"
#include "resp/command_table.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/refusals.h"
#include "resp/protocol/reply_framer.h"

namespace holdfast {

Status CliConnection::connect() {
  if (connected()) return {};
  auto client = std::make_unique<RespClient>(settings_.credentials);
  Status status = client->connect(settings_.address);
  if (status.ok() && settings_.resp3) status = client->ask_ok({"HELLO", "3"}).status();
  if (status.ok() && settings_.db != "0")
    status = client->ask_ok({"SELECT", settings_.db}).status();
  if (!status.ok()) return status;
  client->wait_up_to(settings_.reply_seconds);
  client->expect_replies_of(kMaxReplyLength);
  client_ = std::move(client);
  return {};
}

void CliConnection::disconnect() {
  client_.reset();
  answered_ = in_multi_ = watching_ = false;
}

Result<RespValue> CliConnection::ask(const std::vector<std::string>& words) {
  constexpr int kMaxRedirections = 16;
  if (const Status open = notice_close(); !open.ok()) return open;
  // Connecting may fail for want of this very password.
  if (!connected() && lower_case(words[0]) == "auth") note_state(words, {});
  Result<RespValue> reply = exchange(words);
  for (int i = 0; i < kMaxRedirections && reply.ok() && reply.value().error(); ++i) {
    const std::optional<Redirect> to = parse_redirect(reply.value().text);
    if (in_multi_ || watching_ || !to || to->address.port == 0) break;
    disconnect();
    const Address before = std::exchange(settings_.address, to->address);
    if (hooks_.on_redirect) hooks_.on_redirect(std::to_string(to->slot));
    const Status arrived = to->asks ? exchange({"ASKING"}).status() : connect();
    if (!arrived.ok()) {
      settings_.address = before;  // which may know of another primary by the next command
      return arrived;
    }
    reply = exchange(words);
  }
  if (reply.ok()) note_state(words, reply.value());
  return reply;
}

Result<RespValue> CliConnection::receive() {
  constexpr int kLookMs = 200;
  while (hooks_.interrupted) {
    const bool ready = client_->has_more_within(kLookMs);
    if (hooks_.interrupted()) {
      disconnect();
      return Status::unavailable("interrupted");
    }
    if (ready) break;
  }
  Result<RespValue> reply = client_->receive_reply();
  answered_ = true;
  if (!reply.ok()) disconnect();
  return reply;
}

// Reads what has come since the last reply. Before the first one, that may be the end of a TLS
// handshake, behind which a read would wait for ever.
Status CliConnection::notice_close() {
  const bool in_transaction = in_multi_ || watching_;
  while (answered_ && client_->has_more_within(0)) {
    const Result<RespValue> push = receive();
    if (push.ok() && hooks_.on_push) hooks_.on_push(push.value());
  }
  if (connected() || !in_transaction) return {};
  return Status::unavailable(
      "the connection was lost, and the transaction with it; this command was not sent");
}

Result<RespValue> CliConnection::exchange(const std::vector<std::string>& words) {
  if (const Status status = connect(); !status.ok()) return status;
  std::string request;
  append_command(&request, std::vector<std::string_view>(words.begin(), words.end()));
  if (const Status sent = client_->send(request); !sent.ok()) {
    disconnect();
    return sent;
  }
  const bool answers_by_push = lower_case(words[0]).ends_with("subscribe");
  while (true) {
    Result<RespValue> reply = receive();
    if (!reply.ok()) {
      return Status::stale(reply.status().message() + "; the command may or may not have run");
    }
    if (reply.value().type != '>' || answers_by_push) return reply;
    if (hooks_.on_push) hooks_.on_push(reply.value());
  }
}

void CliConnection::note_state(const std::vector<std::string>& words, const RespValue& reply) {
  const std::string name = lower_case(words[0]);
  if (reply.error() && !reply.text.starts_with("EXECABORT")) return;
  if (in_multi_ && reply.text == "QUEUED") return;
  Credentials& login = settings_.credentials;
  if (name == "multi") in_multi_ = true;
  if (name == "watch" || name == "unwatch") watching_ = name == "watch";
  if (name == "exec" || name == "discard" || name == "reset") in_multi_ = watching_ = false;
  if (name == "reset") {
    login.user = login.password = "";
    settings_.db = "0";
    settings_.resp3 = false;
  }
  if (words.size() < 2) return;
  if (name == "select") settings_.db = words[1];
  if (name == "auth") {
    login.user = words.size() > 2 ? words[1] : "";
    login.password = words.back();
  }
  if (name != "hello") return;
  settings_.resp3 = words[1] == "3";
  for (size_t i = 2; i + 2 < words.size(); ++i) {
    if (lower_case(words[i]) != "auth") continue;
    login.user = words[++i];
    login.password = words[++i];
  }
}

}  // namespace holdfast

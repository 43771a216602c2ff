// See console_session.h.
#include "node/dashboard/console_session.h"

#include <utility>

#include "base/text/plain_text.h"
#include "node/child_server.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/errors.h"

namespace holdfast {
namespace {

constexpr std::string_view kLacksPassword =
    "this user has no password, and so may log in only from the server's machine";
// The visitor is logged in, so NOAUTH is about the gateway's own login.
constexpr std::string_view kGatewayLacksLogin =
    "-ERR this node cannot log in to the others to check your rights for this command: set "
    "resp.password, or gateway.user and gateway.password\r\n";

}  // namespace

void ConsoleSession::run(int db, const std::vector<ConsoleWords>& commands,
                         HttpServer::Reply reply) {
  reply_ = std::move(reply);
  const AclUser* known = door_.known_user(login_.user);
  if (!login_.local && known != nullptr && known->enabled() && known->no_password()) {
    return refuse_login(kLacksPassword);
  }
  if ((link_ == nullptr || !door_.is_current(*link_)) && !connect()) return;
  add_step(StepKind::kLogin, {"AUTH", login_.user, login_.password});
  if (std::exchange(db_, db) != db) add_step(StepKind::kSelect, {"SELECT", std::to_string(db)});
  for (const ConsoleWords& words : commands) {
    const bool multi = equals_ignoring_case(words[0], "multi");
    had_multi_ = had_multi_ || multi;
    add_step(multi ? StepKind::kMulti : StepKind::kCommand, words);
  }
  door_.server().reactor().run_after(kMaxRunTime,
                                     run_.guard([this] { give_up("no reply came within 15 s"); }));
  send_next();
}

// A user without a password accepts any. Where only other nodes know the user, a wrong password is
// the one way to find that out.
bool ConsoleSession::connect() {
  Result<std::unique_ptr<LocalClient>> link = door_.connect(login_.visitor);
  if (!link.ok()) {
    fail(503, link.status().message());
    return false;
  }
  link_ = std::move(link.value());
  db_ = 0;
  if (!login_.local && door_.known_user(login_.user) == nullptr && door_.facts().forwards) {
    add_step(StepKind::kWrongLogin, {"AUTH", login_.user, random_secret()});
  }
  return true;
}

void ConsoleSession::add_step(StepKind kind, const ConsoleWords& words) {
  steps_.push_back({kind, {}});
  append_command(&steps_.back().command, std::vector<std::string_view>(words.begin(), words.end()));
}

void ConsoleSession::send_next() {
  if (steps_.empty() || replies_.size() >= kMaxReplyBytes) {
    return answer({.type = "application/octet-stream", .body = std::move(replies_)});
  }
  if (link_->client() == nullptr) return give_up("the server has closed the connection");
  link_->ask(std::move(steps_.front().command), kMaxReplyBytes - replies_.size(),
             [this, kind = steps_.front().kind](const std::string& reply, bool cut) {
               take_reply(kind, reply, cut);
             });
}

void ConsoleSession::take_reply(StepKind kind, const std::string& reply, bool cut) {
  if (reply.empty()) return give_up("the server has closed the connection");
  steps_.pop_front();
  const std::string_view error = error_in(reply);
  const bool wrong_login = error.starts_with("WRONGPASS");
  if (kind == StepKind::kWrongLogin && error.empty()) return refuse_login(kLacksPassword);
  if (kind == StepKind::kLogin && wrong_login) return refuse_login(error);
  if (kind == StepKind::kMulti || kind == StepKind::kCommand) {
    replies_ += error == errors::kNoAuth ? kGatewayLacksLogin : reply;
    if (cut || (kind == StepKind::kMulti && !error.empty())) steps_.clear();
  } else if (!error.empty() && !(kind == StepKind::kWrongLogin && wrong_login)) {
    return fail(error.starts_with("NOPERM") ? 403 : 503, error);
  }
  send_next();
}

void ConsoleSession::give_up(const std::string& why) {
  if (steps_.front().kind < StepKind::kMulti) return fail(503, why);
  replies_ += "-ERR " + why + ": the command may or may not have taken effect\r\n";
  steps_.clear();
  link_.reset();
  send_next();
}

void ConsoleSession::refuse_login(std::string_view why) {
  refused_ = true;
  fail(410, why);
}

void ConsoleSession::fail(int status, std::string_view why) {
  link_.reset();
  answer({.status = status, .body = std::string(why) + "\n"});
}

// A transaction can be left open, as when a reply is cut off before EXEC. Its connection ends.
void ConsoleSession::answer(const HttpAnswer& answer) {
  if (std::exchange(had_multi_, false)) link_.reset();
  run_.renew();
  steps_.clear();
  replies_ = std::string();
  std::exchange(reply_, nullptr)(answer);
}

}  // namespace holdfast

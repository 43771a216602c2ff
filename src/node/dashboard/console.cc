// See console.h.
#include "node/dashboard/console.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "base/sha.h"
#include "base/text/parse_number.h"
#include "node/child_server.h"

namespace holdfast {
namespace {

HttpAnswer console_error(int status, std::string_view why) {
  return {.status = status, .body = std::string(why) + "\n"};
}

std::string hash_of_token(std::string_view token) { return to_hex(sha256(token)); }

}  // namespace

void Console::open(HttpServer& http) {
  const auto on = [&](const char* path, Handler handler) {
    http.on_post(path, [this, handler](const HttpRequest& request, const Conn& conn, auto reply) {
      admit(request, conn, std::move(reply), handler);
    });
  };
  on("/api/login", &Console::log_in);
  on("/api/run", &Console::run);
  on("/api/logout", &Console::log_out);
}

// Every request is checked, so that a change of the settings also holds for who is logged in.
void Console::admit(const HttpRequest& http, const Conn& conn, HttpServer::Reply reply,
                    Handler handler) {
  const Visitor visitor{conn.peer(), conn.local(), conn.encrypted()};
  const std::string closed = why_closed(http, visitor, door_.server().options(), door_.facts());
  if (!closed.empty()) return reply(console_error(403, closed));
  Result<std::vector<ConsoleWords>> parsed = parse_console_body(http.body);
  if (!parsed.ok()) return reply(console_error(400, parsed.status().message()));
  std::vector<ConsoleWords>& lines = parsed.value();
  if (lines.empty() || lines[0].size() != (handler == &Console::log_out ? 1 : 2)) {
    return reply(console_error(400, "the first line of the request has the wrong number of words"));
  }
  ConsoleWords head = std::move(lines[0]);
  lines.erase(lines.begin());
  sweep();
  (this->*handler)(
      {visitor, is_local(http, visitor), std::move(head), std::move(lines), std::move(reply)});
}

// Only a login that succeeds takes the place of another session, at the next sweep().
void Console::log_in(const Request& request) {
  if (sessions_.size() >= 2 * kMaxSessions) {
    return request.reply(console_error(503, "too many logins are under way: try again"));
  }
  if (!std::exchange(sweeps_, true)) sweep_regularly();
  const std::string token = random_secret();
  Entry& entry = sessions_[hash_of_token(token)];
  entry.session = std::make_unique<ConsoleSession>(
      door_,
      ConsoleSession::Login{request.head[0], request.head[1], request.visitor, request.local});
  entry.session->run(0, {}, [this, &entry, token, reply = request.reply](HttpAnswer answer) {
    if (answer.status == 410) answer.status = 403;
    if (answer.status != 200) return reply(answer);
    entry.used_at = now();
    reply({.body = token});
  });
}

void Console::run(const Request& request) {
  Entry* entry = find(request);
  if (entry == nullptr) return request.reply(console_error(410, "the session has ended: log in"));
  int db = 0;
  if (parse_number(request.head[1], &db) != std::errc() || db < 0 || db >= kDbCount) {
    return request.reply(console_error(400, "ERR DB index is out of range"));
  }
  const std::string why = why_not_runnable(request.commands);
  if (!why.empty()) return request.reply(console_error(400, why));
  if (entry->session->busy()) {
    return request.reply(console_error(409, "another request of this session is still running"));
  }
  entry->used_at = now();
  entry->session->run(db, request.commands, request.reply);
}

void Console::log_out(const Request& request) {
  if (Entry* entry = find(request)) entry->used_at = {};
  sweep();
  request.reply({.body = "logged out\n"});
}

// A token works only from where it was got, so a user without a password stays on this machine.
Console::Entry* Console::find(const Request& request) {
  const auto found = sessions_.find(hash_of_token(request.head[0]));
  if (found == sessions_.end() || found->second.used_at == BootTime()) return nullptr;
  const ConsoleSession::Login& login = found->second.session->login();
  const bool same_place = login.local == request.local &&
                          (login.local || login.visitor.peer.host == request.visitor.peer.host);
  return same_place ? &found->second : nullptr;
}

// A session stays until its request is answered.
void Console::sweep() {
  std::vector<BootTime> uses;
  for (const auto& [hash, entry] : sessions_) uses.push_back(entry.used_at);
  std::ranges::sort(uses, std::greater());
  const BootTime too_old =
      std::max(now() - kIdleTime, uses.size() > kMaxSessions ? uses[kMaxSessions] : BootTime());
  std::erase_if(sessions_, [too_old](const auto& each) {
    const auto& [session, used_at] = each.second;
    return !session->busy() && (session->refused() || used_at <= too_old);
  });
}

void Console::sweep_regularly() {
  constexpr Duration kSweepTime = 10s;
  door_.server().reactor().run_after(kSweepTime, lifetime_.guard([this] {
    sweep();
    sweep_regularly();
  }));
}

}  // namespace holdfast

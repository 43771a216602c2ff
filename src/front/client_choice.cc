// See client_choice.h.
#include "front/client_choice.h"

#include <algorithm>

#include "front/command_table.h"
#include "front/errors.h"
#include "store/key.h"
#include "store/object.h"

namespace holdfast {
namespace {

std::string quoted(std::string_view text) { return "'" + std::string(text.substr(0, 128)) + "'"; }

// A positive number; else the error.
std::string positive(std::string_view text, std::string_view not_integer,
                     std::string_view not_positive, int64_t* out) {
  if (!parse_int64(text, out)) return std::string(not_integer);
  return *out > 0 ? std::string() : std::string(not_positive);
}

}  // namespace

std::string ClientChoice::parse_type(std::string_view type) {
  const auto is = [type](std::string_view word) { return equals_ignoring_case(type, word); };
  by_type_ = true;
  if (is("normal")) {
    type_ = ClientClass::kNormal;
  } else if (is("replica") || is("slave")) {
    type_ = ClientClass::kReplica;
  } else if (is("pubsub")) {
    type_ = ClientClass::kPubSub;
  } else if (is("master")) {
    never_there_ = true;
  } else {
    return "ERR Unknown client type " + quoted(type);
  }
  return {};
}

std::string ClientChoice::parse_option(std::string_view name, std::string_view value,
                                       const std::function<bool(std::string_view)>& is_user) {
  const auto is = [name](std::string_view word) { return equals_ignoring_case(name, word); };
  const bool yes = equals_ignoring_case(value, "yes");
  if (is("ID")) {
    constexpr std::string_view kBadId = "ERR client-id should be greater than 0";
    by_id_ = true;
    ids_.assign(1, 0);
    return positive(value, kBadId, kBadId, &ids_[0]);
  }
  if (is("TYPE")) return parse_type(value);
  if (is("MAXAGE")) {
    return positive(value, "ERR maxage is not an integer or out of range",
                    "ERR maxage should be greater than 0", &min_age_s_);
  }
  if (is("ADDR")) {
    address_ = value;
  } else if (is("LADDR")) {
    local_address_ = value;
  } else if (is("USER")) {
    if (!is_user(value)) return "ERR No such user " + quoted(value);
    user_ = value;
  } else if (is("SKIPME") && (yes || equals_ignoring_case(value, "no"))) {
    skip_me_ = yes;
  } else {
    return std::string(errors::kSyntax);
  }
  return {};
}

std::string ClientChoice::parse_kill(std::span<const std::string_view> args,
                                     const std::function<bool(std::string_view)>& is_user) {
  if (args.size() == 3) {  // the form that was there first: an address
    address_ = args[2];
    skip_me_ = false;
    return {};
  }
  for (size_t i = 2; i < args.size(); i += 2) {
    if (i + 1 == args.size()) return std::string(errors::kSyntax);
    if (std::string error = parse_option(args[i], args[i + 1], is_user); !error.empty()) {
      return error;
    }
  }
  return {};
}

std::string ClientChoice::parse_list(std::span<const std::string_view> args) {
  if (args.size() == 2) return {};
  if (args.size() == 4 && equals_ignoring_case(args[2], "TYPE")) return parse_type(args[3]);
  if (args.size() < 4 || !equals_ignoring_case(args[2], "ID")) return std::string(errors::kSyntax);
  by_id_ = true;
  for (const std::string_view arg : args.subspan(3)) {
    if (!parse_int64(arg, &ids_.emplace_back())) return "ERR Invalid client ID";
  }
  return {};
}

bool ClientChoice::has(const ClientFacts& client, int64_t now_ms) const {
  return (!by_id_ || std::ranges::find(ids_, static_cast<int64_t>(client.id)) != ids_.end()) &&
         (!by_type_ || (!never_there_ && client.type == type_)) &&
         (address_.empty() || client.conn->peer().to_string() == address_) &&
         (local_address_.empty() || client.conn->local().to_string() == local_address_) &&
         (user_.empty() || client.user == user_) &&
         (min_age_s_ == 0 || (now_ms - client.created_ms) / 1000 >= min_age_s_);
}

std::string ClientChoice::lines(const Clients& clients, int64_t now_ms) const {
  std::string text;
  const auto add = [&](const ClientConn& client) {
    const ClientFacts facts = client.facts();
    if (!client.closing() && has(facts, now_ms)) text += client_line(facts, now_ms);
  };
  if (!by_id_) {
    for (const auto& [id, client] : clients.all()) add(*client);
    return text;
  }
  for (const int64_t id : ids_) {
    if (const ClientConn* client = clients.find(static_cast<uint64_t>(id))) add(*client);
  }
  return text;
}

int64_t ClientChoice::close(const ClientConn& me, int64_t now_ms) const {
  int64_t closed = 0;
  for (const auto& [id, client] : me.clients().all()) {
    const bool is_me = client.get() == &me;
    if (client->closing() || (is_me && skip_me_) || !has(client->facts(), now_ms)) continue;
    ++closed;
    if (is_me) {
      client->close_after_reply();
    } else {
      client->close_now("CLIENT KILL");
    }
  }
  return closed;
}

}  // namespace holdfast

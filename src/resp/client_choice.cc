// See client_choice.h.
#include "resp/client_choice.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "resp/command_table.h"
#include "resp/protocol/errors.h"
#include "store/key.h"
#include "store/object.h"

namespace holdfast {
namespace {

constexpr std::string_view kNot = "not-";
constexpr std::string_view kFlagLetters = "AbBcdeEiIMNOPrRStTuUx";  // some are only Valkey's
constexpr std::string_view kCapabilityLetters = "r";

std::string quoted(std::string_view text) { return "'" + std::string(text.substr(0, 128)) + "'"; }

// The filters that compare a text. Null: `filter` is none of them.
using TextOf = std::string (*)(const ClientFacts&);
TextOf compared_text(std::string_view filter) {
  constexpr std::pair<std::string_view, TextOf> kTexts[] = {
      {"addr", [](const ClientFacts& c) { return c.address->to_string(); }},
      {"laddr", [](const ClientFacts& c) { return c.conn->local().to_string(); }},
      {"ip", [](const ClientFacts& c) { return c.address->host; }},
      {"user", [](const ClientFacts& c) { return std::string(c.user); }},
      {"name", [](const ClientFacts& c) { return std::string(c.name); }},
      {"lib-name", [](const ClientFacts& c) { return std::string(c.library_name); }},
      {"lib-ver", [](const ClientFacts& c) { return std::string(c.library_version); }}};
  for (const auto& [name, text_of] : kTexts) {
    if (name == filter) return text_of;
  }
  return nullptr;
}

// False if there is no such type. "master" and "primary" give none: no client here is one.
bool parse_client_type(std::string_view word, std::optional<ClientClass>* type) {
  const std::string name = lower_case(word);
  if (name == "normal") *type = ClientClass::kNormal;
  if (name == "replica" || name == "slave") *type = ClientClass::kReplica;
  if (name == "pubsub") *type = ClientClass::kPubSub;
  return type->has_value() || name == "master" || name == "primary";
}

bool has_letters(std::string_view text, std::string_view letters) {
  return letters.find_first_not_of(text) == std::string_view::npos;
}

}  // namespace

std::string ClientChoice::parse_kill(std::span<const std::string_view> args) {
  kills_ = true;
  if (args.size() == 3) {  // the form that was there first: an address
    const std::string_view filter[] = {"addr", args[2]};
    return parse_filters(filter);
  }
  skip_me_ = true;
  return parse_filters(args.subspan(2));
}

std::string ClientChoice::parse_list(std::span<const std::string_view> args) {
  return parse_filters(args.subspan(2));
}

std::string ClientChoice::parse_filters(std::span<const std::string_view> args) {
  while (!args.empty()) {
    if (args.size() == 1) return std::string(errors::kSyntax);
    Filter filter{lower_case(args[0]), false, {}};
    const std::string_view value = args[1];
    if (filter.name == "skipme") {
      skip_me_ = equals_ignoring_case(value, "yes");
      if (!skip_me_ && !equals_ignoring_case(value, "no")) return std::string(errors::kSyntax);
      args = args.subspan(2);
      continue;
    }
    filter.negated = filter.name.starts_with(kNot);
    if (filter.negated) filter.name.erase(0, kNot.size());
    std::string error;
    if (filter.name == "id") {
      error = parse_ids(&args, &filter);
    } else {
      error = parse_value(value, &filter);
      args = args.subspan(2);
    }
    if (!error.empty()) return error;
    tests_[{filter.name, filter.negated}] = std::move(filter.test);
  }
  return {};
}

// Takes the filter's name and all numbers behind it from `args`. The errors are Redis's.
std::string ClientChoice::parse_ids(std::span<const std::string_view>* args, Filter* filter) {
  std::vector<int64_t> ids;
  int64_t id = 0;
  for (*args = args->subspan(1); !args->empty() && parse_int64(args->front(), &id);
       *args = args->subspan(1)) {
    ids.push_back(id);
  }
  if (kills_ && (ids.empty() || std::ranges::min(ids) <= 0)) {
    return "ERR client-id should be greater than 0";
  }
  if (!kills_ && (ids.empty() || args->size() == 1)) return "ERR Invalid client ID";
  filter->test = [all = std::set<uint64_t>(ids.begin(), ids.end())](const ClientFacts& client) {
    return all.contains(client.id);
  };
  if (!filter->negated) ids_ = std::move(ids);
  return {};
}

std::string ClientChoice::parse_value(std::string_view value, Filter* filter) const {
  const std::string& name = filter->name;
  int64_t number = 0;
  const bool is_number = parse_int64(value, &number);
  if (const TextOf text_of = compared_text(name)) {
    if (name == "user" && !clients_.is_user(value)) return "ERR No such user " + quoted(value);
    // A client without a name does not have the empty one.
    filter->test = [=](const ClientFacts& c) { return !value.empty() && text_of(c) == value; };
  } else if (name == "type") {
    std::optional<ClientClass> type;
    if (!parse_client_type(value, &type)) return "ERR Unknown client type " + quoted(value);
    filter->test = [type](const ClientFacts& c) { return c.type == type; };
  } else if (name == "db") {
    const std::string error = filter->negated ? "ERR NOT-DB" : "ERR DB";
    if (!is_number) return error + " is not an integer or out of range";
    if (number < 0 || number >= kDbCount) {
      return error + " number should be between 0 and " + std::to_string(kDbCount - 1);
    }
    filter->test = [number](const ClientFacts& c) { return c.db == number; };
  } else if (name == "flags" || name == "capa") {
    const bool flags = name == "flags";
    if (!has_letters(flags ? kFlagLetters : kCapabilityLetters, value)) {
      const char* which = !filter->negated ? "provided" : flags ? "NOT-FLAGS" : "NOT-CAPA";
      return "ERR Unknown " + name + " found in the " + which +
             " filter: " + std::string(value.substr(0, 128));
    }
    filter->test = [=](const ClientFacts& c) {
      return has_letters(flags ? std::string_view(c.flags) : c.capabilities, value);
    };
  } else if ((name == "maxage" || name == "idle") && !filter->negated) {
    if (!is_number) return "ERR " + name + " is not an integer or out of range";
    if (number <= 0) return "ERR " + name + " should be greater than 0";
    const auto since = name == "idle" ? &ClientFacts::last_active_ms : &ClientFacts::created_ms;
    filter->test = [=, this](const ClientFacts& c) {
      return (now_ms_ - c.*since) / 1000 >= number;
    };
  } else {
    return std::string(errors::kSyntax);
  }
  return {};
}

// Those that the filter ID names come in its order.
std::vector<ClientConn*> ClientChoice::candidates() const {
  std::vector<ClientConn*> found;
  for (const int64_t id : ids_) {
    ClientConn* client = clients_.find(static_cast<uint64_t>(id));
    if (client == nullptr && of_gateway_ != nullptr) {
      client = of_gateway_->find(static_cast<uint64_t>(id));
    }
    if (client != nullptr) found.push_back(client);
  }
  for (const Clients* each : {&clients_, of_gateway_}) {
    if (each == nullptr || !ids_.empty()) continue;
    for (const auto& [id, client] : each->all()) found.push_back(client.get());
  }
  return found;
}

bool ClientChoice::has(const ClientConn& client, const ClientFacts& facts) const {
  if (client.closing() || (skip_me_ && &client == me_)) return false;
  // Only the link of this process's gateway has no socket.
  if (of_gateway_ != nullptr && client.is_stream && client.conn().fd() < 0) return false;
  return std::ranges::all_of(tests_, [&facts](const auto& entry) {
    const auto& [kind, test] = entry;
    const bool negated = kind.second;
    return test(facts) != negated;
  });
}

std::string ClientChoice::lines() const {
  std::string text;
  for (const ClientConn* client : candidates()) {
    const ClientFacts facts = client->facts();
    if (has(*client, facts)) text += client_line(facts, now_ms_);
  }
  return text;
}

int64_t ClientChoice::close() const {
  int64_t closed = 0;
  for (ClientConn* client : candidates()) {
    if (!has(*client, client->facts())) continue;
    closed += client->origin == nullptr ? 1 : 0;  // A remote client outlives its stream.
    if (client == me_) {
      client->close_after_reply();
    } else {
      client->close_now("CLIENT KILL");
    }
  }
  return closed;
}

}  // namespace holdfast

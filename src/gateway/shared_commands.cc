// ACL and CONFIG through a gateway: changes go to SHARE (server/commands/share.cc), and so hold for
// all nodes and gateways. Operators' commands go to whoever decides on them.
#include <algorithm>
#include <map>

#include "base/log.h"
#include "base/text/parse_number.h"
#include "gateway/gateway.h"
#include "gateway/merge.h"
#include "options/option_table.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/errors.h"
#include "server/commands/config.h"

namespace holdfast::here {
namespace {

// A gateway that runs alone has its own listeners, log and threads. Inside a node they are the
// node's.
bool is_gateways_own(const OptionSpec* option, const Options& options) {
  const auto of = [option](std::string_view group) { return option->name.starts_with(group); };
  if (option == nullptr) return false;
  const bool is_address = of("resp.bind") || of("resp.port") || of("tls.port");
  const bool of_process = of("resp.") || of("log.") || of("tls.") || of("threads.");
  return of("gateway.") || (options.mode == Mode::kGateway && of_process && !is_address);
}

void refuse_config(GatewaySession& session, std::string_view name, std::string_view reason) {
  session.answer_error("ERR CONFIG SET failed (possibly related to argument '" +
                       std::string(name.substr(0, 128)) + "') - " + std::string(reason));
}

void set_own(GatewaySession& session, CommandArgs args) {
  Gateway& gateway = session.gateway();
  Options changed = gateway.options();
  for (size_t i = 2; i < args.size(); i += 2) {
    const OptionSpec* option = find_option(args[i]);
    const Status set =
        !is_gateways_own(option, changed)
            ? Status::invalid("the others are this gateway's own: set it in a command of its own")
        : option->runtime ? option->set(changed, args[i + 1])
                          : Status::invalid("can't set immutable config");
    if (!set.ok()) return refuse_config(session, args[i], set.message());
  }
  const auto& change_tls = gateway.hooks().change_tls;
  if (change_tls && changed.tls != gateway.options().tls) {
    const Status done = change_tls(changed.tls);
    if (!done.ok()) return refuse_config(session, args[2], done.message());
  }
  std::swap(gateway.options(), changed);
  if (gateway.options().log.level != changed.log.level) set_log_level(gateway.options().log.level);
  gateway.has_own_settings = true;
  if (gateway.options().resp_password != changed.resp_password) gateway.has_own_password = true;
  session.answer_ok();
}

// Puts what the node has answered to CONFIG GET in the place of this gateway's own values, for the
// options that are about data.
void take_nodes_values(std::string_view reply, const Options& options,
                       std::map<std::string, std::string, std::less<>>* values) {
  ReplyCursor cursor(reply);
  ReplyElement header, name, value;
  if (!cursor.next(&header) || !header.is_aggregate()) return;
  while (cursor.next(&name) && cursor.next(&value)) {
    const OptionSpec* option = find_option(name.text);
    const auto own = values->find(name.text);
    const bool of_data = option == nullptr || option->name == "durability" ||
                         option->name.starts_with("engine.") ||
                         (is_shareable(*option) && !is_gateways_own(option, options));
    if (of_data && own != values->end()) own->second = value.text;
  }
}

}  // namespace

// The reply waits until the other nodes have the change. The hub is one of them, and sends it to a
// gateway before any question that comes later.
void share(GatewaySession& session, CommandArgs args) {
  if (!session.permitted(*session.last_command, args)) return;
  std::vector<std::string_view> words(args.begin(), args.end());
  // A client that sends SHARE itself goes by its own login, so that the node checks what is inside.
  const bool is_share = equals_ignoring_case(args[0], "share");
  if (!is_share) words.insert(words.begin(), "SHARE");
  std::string change;
  append_command(&change, words);
  const GatewaySession::Question how{.use = is_share ? LinkUse::kCommands : LinkUse::kItself,
                                     .writes = true};
  const std::string* changed = session.consult(change, how, kSharedSlot);
  if (changed == nullptr) return;
  if (changed->starts_with("-ERR unknown command")) {
    return session.answer_error("ERR '" + session.last_command->full_name +
                                "' is not possible through a gateway to Redis or to an older "
                                "Holdfast: upgrade all nodes, or ask each node");
  }
  if (!changed->starts_with('-')) {
    const std::string wait = encode_command({"SHARE", "WAIT"});
    if (session.consult(wait, {.use = LinkUse::kItself}, kSharedSlot) == nullptr) return;
    if (session.ask_gateways({"ping"}) == nullptr) return;
  }
  session.answer_as_told(*changed);
}

// ACL SAVE and CONFIG REWRITE. What is shared is on disk already.
void save_shared(GatewaySession& session, CommandArgs args) {
  Gateway& gateway = session.gateway();
  const SharedState& shared = gateway.front().access().shared();
  const bool users = equals_ignoring_case(args[0], "acl");
  if (!session.permitted(*session.last_command, args)) return;
  if (!users && gateway.has_own_settings) {
    return session.answer_error(
        "ERR this gateway has changed settings of its own, and cannot save them: edit its file");
  }
  if (users ? !shared.users.empty() : shared.revision != 0) return session.answer_ok();
  session.forward(session.take_call(), kSharedSlot, session.raw(), {.writes = false});
}

void config_set(GatewaySession& session, CommandArgs args) {
  if (args.size() % 2 != 0) return session.answer_error(errors::kSyntax);
  for (size_t i = 2; i < args.size(); i += 2) {
    if (is_gateways_own(find_option(args[i]), session.gateway().options())) {
      return set_own(session, args);
    }
  }
  share(session, args);
}

void config_get(GatewaySession& session, CommandArgs args) {
  Gateway& gateway = session.gateway();
  const Options& options = gateway.shown_options();
  auto values = config_values(options, gateway.front().access().shared(), args.subspan(2));
  if (options.mode == Mode::kGateway) {
    const std::string* told =
        session.consult(std::string(session.raw()), {.of_gateway = true, .fails_fast = true});
    if (told == nullptr) return;
    take_nodes_values(*told, options, &values);
  }
  session.answer([&values](ReplyWriter& reply) {
    reply.map(values.size());
    for (const auto& [name, value] : values) {
      reply.bulk(name);
      reply.bulk(value);
    }
  });
}

// The gateway acts as itself, because a coordinator may not know the client's user. Without
// coordinators, the primary decides.
void operate(GatewaySession& session, CommandArgs args) {
  const Command& command = *session.last_command;
  if (!session.permitted(command, args)) return;
  Gateway& gateway = session.gateway();
  NodeCall& call = session.take_call();
  call.own_link = true;
  call.use = LinkUse::kItself;
  if (command.full_name != "shard|info") {
    call.to_coordinator = !gateway.topology().coordinator().empty();
  } else if (ShardId shard; args.size() == 3 && parse_number(args[2], &shard) == std::errc()) {
    if (const GatewayNode* leader = gateway.topology().leader(shard)) call.hint = leader->address;
  }
  const bool writes =
      command.full_name != "view|watch" && (command.has(kNoMulti) || command.has(kWrite));
  session.forward(call, gateway.any_slot(), session.raw(), {.writes = writes});
  session.run_alone();
}

void shutdown(GatewaySession& session, CommandArgs args) {
  const auto& stop = session.gateway().hooks().shutdown;
  if (!stop) {
    return session.answer_error(
        "ERR 'shutdown' is not possible through a gateway, which stands for several nodes: ask a "
        "node");
  }
  if (!session.permitted(*session.last_command, args)) return;
  for (const std::string_view word : args.subspan(1)) {
    const std::string option = lower_case(word);
    if (option == "abort") return session.answer_error("ERR No shutdown in progress.");
    if (option != "nosave" && option != "save" && option != "now" && option != "force") {
      return session.answer_error(errors::kSyntax);
    }
  }
  stop();
}

}  // namespace holdfast::here

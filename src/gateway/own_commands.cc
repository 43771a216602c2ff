// What a gateway answers in its own way, or has to add to the handler that it shares with servers.
#include <algorithm>

#include "base/log.h"
#include "gateway/gateway.h"
#include "options/option_table.h"
#include "options/redis_settings.h"
#include "resp/protocol/errors.h"
#include "store/object.h"

namespace holdfast::here {

void select(GatewaySession& session, CommandArgs args) {
  int64_t db;
  if (!parse_int64(args[1], &db)) return session.answer_error(errors::kNotInteger);
  if (db != 0 && !session.gateway().topology().unsharded) {
    return session.answer_error("ERR SELECT is not allowed in cluster mode");
  }
  if (db < 0 || db > INT32_MAX) return session.answer_error(errors::kDbIndex);
  session.select(static_cast<int>(db));
}

void hello(GatewaySession& session, CommandArgs args) {
  const int before = session.protocol();
  session.run_here(args);
  if (session.protocol() != before) session.drop_own_links();
}

void monitor(GatewaySession& session, CommandArgs args) {
  if (!session.permitted(*session.last_command, args) || !session.apply_here(args)) return;
  session.confirm_when_listening();
}

// The primaries pause, which holds for everybody. The gateway pauses too, or its clients' writes
// would wait on connections that they share with others' reads.
void pause(GatewaySession& session, CommandArgs args) {
  if (!session.permitted(*session.last_command, args) || !session.apply_here(args)) return;
  constexpr CommandPlan kPlan{.merge = Merge::kOk, .writes = false, .repeatable = true};
  session.forward_to_all(session.raw(), kPlan, false);
}

// Paused nodes would not answer whether the user may do this. They check it when they get it.
void unpause(GatewaySession& session, CommandArgs args) {
  session.apply_here(args);
  constexpr CommandPlan kPlan{.merge = Merge::kOk, .waits = true, .urgent = true, .writes = false};
  session.forward_to_all(session.raw(), kPlan, false);
}

// Reads always go to primaries.
void nothing(GatewaySession& session, CommandArgs) { session.answer_ok(); }

void role(GatewaySession& session, CommandArgs) {
  session.answer([](ReplyWriter& reply) {
    reply.array(3);
    reply.bulk("master");
    reply.integer(0);
    reply.array(0);
  });
}

void client_tracking(GatewaySession& session, CommandArgs args) {
  bool redirects = false;
  for (size_t i = 3; i < args.size(); ++i) {
    redirects = redirects || equals_ignoring_case(args[i], "redirect");
    if (equals_ignoring_case(args[i], "prefix")) ++i;
  }
  if (equals_ignoring_case(args[2], "on") && (session.protocol() != 3 || redirects)) {
    return session.answer_error(
        "ERR CLIENT TRACKING through a gateway needs RESP3 (HELLO 3), without REDIRECT");
  }
  session.change_tracking(args);
}

// Of a gateway of its own all that may change while it runs; within a server only what is the
// gateway's: the rest has to be applied there.
void config_set(GatewaySession& session, CommandArgs args) {
  if (args.size() % 2 != 0) return session.answer_error(errors::kSyntax);
  Options& options = session.gateway().options();
  Options changed = options;
  for (size_t i = 2; i < args.size(); i += 2) {
    const OptionSpec* option = find_option(args[i]);
    const std::string name(args[i].substr(0, 128));
    const auto of = [option](std::string_view group) {
      return option != nullptr && option->name.starts_with(group);
    };
    if (option == nullptr && find_redis_setting(args[i]) == nullptr) {
      return session.answer_error("ERR Unknown option or number of arguments for CONFIG SET - '" +
                                  name + "'");
    }
    const bool is_address = of("resp.bind") || of("resp.port") || of("tls.port");
    const bool of_process = of("resp.") || of("log.") || of("tls.") || of("threads.");
    const bool own =
        of("gateway.") || (options.mode == Mode::kGateway && of_process && !is_address);
    const Status set = own && option->runtime ? option->set(changed, args[i + 1])
                       : own ? Status::invalid("can't set immutable config")
                             : Status::invalid("a gateway does not use it: ask the nodes");
    if (!set.ok()) {
      return session.answer_error("ERR CONFIG SET failed (possibly related to argument '" + name +
                                  "') - " + set.message());
    }
  }
  if (const auto& change_tls = session.gateway().hooks().change_tls;
      change_tls && changed.tls != options.tls) {
    const Status done = change_tls(changed.tls);
    if (!done.ok()) {
      return session.answer_error("ERR CONFIG SET failed (possibly related to argument '" +
                                  std::string(args[2].substr(0, 128)) + "') - " + done.message());
    }
  }
  std::swap(options, changed);
  if (options.log.level != changed.log.level) set_log_level(options.log.level);
  session.answer_ok();
}

void config_resetstat(GatewaySession& session, CommandArgs args) {
  session.gateway().context().stats = {};
  session.run_here(args);
}

void ask_coordinator(GatewaySession& session, CommandArgs) {
  session.answer_error(errors::ask_coordinator(session.gateway().options()));
}

}  // namespace holdfast::here

// What a gateway answers in its own way: the connection, its user, a few settings. What is the same
// at a server has one handler for both (Caller).
#include <algorithm>

#include "base/log.h"
#include "base/option_table.h"
#include "base/redis_settings.h"
#include "front/caller.h"
#include "front/client_line.h"
#include "front/errors.h"
#include "front/hello.h"
#include "gateway/gateway.h"
#include "resp/commands/latency.h"
#include "store/key.h"
#include "store/object.h"

namespace holdfast {
namespace {

bool is(std::string_view arg, std::string_view word) { return equals_ignoring_case(arg, word); }

// Runs code that servers use too; what it replies is the client's answer.
void as_caller(GatewaySession& session, CommandArgs args, const std::function<void(Caller&)>& run) {
  session.answer([&](ReplyWriter& reply) {
    Caller c(session, *session.last_command, args, reply, session.gateway().clock().wall_ms());
    run(c);
  });
}

}  // namespace

ClientFacts GatewaySession::facts() const {
  ClientFacts facts = facts_of_any(*this);
  const std::pair<bool, char> flags[] = {{monitors_, 'O'},
                                         {transaction.open, 'x'},
                                         {subscribed(), 'P'},
                                         {waits_for_others() && !subscribed() && !monitors_, 'b'},
                                         {tracking(), 't'},
                                         {closing(), 'c'},
                                         {conn().peer().is_unix(), 'U'},
                                         {settings.no_evict, 'e'},
                                         {settings.no_touch, 'T'}};
  for (const auto& [is_set, flag] : flags) {
    if (is_set) facts.flags.push_back(flag);
  }
  if (facts.flags.empty()) facts.flags = "N";
  facts.db = database_;
  facts.redirect = tracking() ? 0 : -1;
  facts.user = has_own_user() ? std::string_view(user_) : "default";
  facts.channels = subscription_count(0);
  facts.patterns = subscription_count(1);
  facts.shard_channels = subscription_count(2);
  if (transaction.open) facts.queued = transaction.count;
  facts.queued_bytes = transaction.bytes.size();
  facts.memory = sizeof *this + query_buffer_capacity() + output.allocated_bytes();
  return facts;
}

namespace here {

void quit(GatewaySession& session, CommandArgs) {
  session.answer_ok();
  session.close_after_reply();
}

void reset(GatewaySession& session, CommandArgs) {
  session.reset();
  session.answer([](ReplyWriter& reply) { reply.simple("RESET"); });
}

void select(GatewaySession& session, CommandArgs args) {
  int64_t db;
  if (!parse_int64(args[1], &db)) return session.answer_error(errors::kNotInteger);
  if (db != 0 && !session.gateway().topology().unsharded) {
    return session.answer_error("ERR SELECT is not allowed in cluster mode");
  }
  if (db < 0 || db > INT32_MAX) return session.answer_error(errors::kDbIndex);
  session.select(static_cast<int>(db));
}

void auth(GatewaySession& session, CommandArgs args) {
  if (args.size() > 3) return session.answer_error(errors::kSyntax);
  if (args.size() == 2 && session.gateway().open_to_all())
    return session.answer_error(errors::kNoPassword);
  if (session.log_in(args.size() == 3 ? args[1] : "default", args.back())) session.answer_ok();
}

void hello(GatewaySession& session, CommandArgs args) {
  Hello wanted;
  bool parsed = false;
  as_caller(session, args, [&](Caller& c) { parsed = parse_hello(c, &wanted); });
  if (!parsed || (wanted.user && !session.log_in(*wanted.user, wanted.password))) return;
  if (!session.authenticated) return session.answer_error(errors::kHelloNeedsAuth);
  if (wanted.name) session.settings.name = *wanted.name;
  if (wanted.protocol != 0) session.set_protocol(static_cast<int>(wanted.protocol));
  as_caller(session, args, [](Caller& c) { reply_greeting(c, "standalone", "master"); });
}

void monitor(GatewaySession& session, CommandArgs args) {
  if (session.permitted(*session.last_command, args)) session.start_monitor();
}

void latency_histogram(GatewaySession& session, CommandArgs args) {
  as_caller(session, args,
            [&](Caller& c) { reply_latency_histograms(c, session.gateway().calls()); });
}

// Nothing is to be done: reads always go to primaries, and there is no slow log here.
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
  if (is(args[2], "off")) {
    session.stop_tracking();
    return session.answer_ok();
  }
  if (!is(args[2], "on")) return session.answer_error(errors::kSyntax);
  bool redirects = false;
  Caching opts = Caching::kUnsaid;
  for (size_t i = 3; i < args.size(); ++i) {
    if (is(args[i], "redirect")) redirects = true;
    if (is(args[i], "optin")) opts = Caching::kYes;
    if (is(args[i], "optout")) opts = Caching::kNo;
    if (is(args[i], "prefix")) ++i;
  }
  if (session.protocol() != 3 || redirects) {
    return session.answer_error(
        "ERR CLIENT TRACKING through a gateway needs RESP3 (HELLO 3), without REDIRECT");
  }
  session.start_tracking(opts);
}

// The word travels with the next command, to whichever node that goes. If it is wrong, a node says
// why.
void client_caching(GatewaySession& session, CommandArgs args) {
  const bool yes = is(args[2], "yes");
  if ((yes || is(args[2], "no")) && session.set_caching(yes ? Caching::kYes : Caching::kNo)) {
    return session.answer_ok();
  }
  session.forward(session.take_call(), session.gateway().any_slot(), session.raw(),
                  {.writes = false});
}

void client_getredir(GatewaySession& session, CommandArgs) {
  session.answer([&](ReplyWriter& reply) { reply.integer(session.tracking() ? 0 : -1); });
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
    const bool own = of("gateway.") || (options.mode == Mode::kGateway &&
                                        (of("resp.") || of("log.") || of("tls.")) && !is_address);
    const Status set = own && option->runtime ? option->set(changed, args[i + 1])
                       : own                  ? Status::invalid("can't set immutable config")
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

void config_resetstat(GatewaySession& session, CommandArgs) {
  session.gateway().reset_stats();
  session.answer_ok();
}

void empty_list(GatewaySession& session, CommandArgs) {
  session.answer([](ReplyWriter& reply) { reply.array(0); });
}

void ask_coordinator(GatewaySession& session, CommandArgs) {
  session.answer_error(errors::ask_coordinator(session.gateway().options()));
}

void zero(GatewaySession& session, CommandArgs) {
  session.answer([](ReplyWriter& reply) { reply.integer(0); });
}

}  // namespace here
}  // namespace holdfast

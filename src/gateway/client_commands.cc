// Commands about clients, which cover the clients of all gateways, and what a gateway answers when
// another one asks (other_gateways.h).
#include <algorithm>
#include <numeric>

#include "base/text/parse_number.h"
#include "gateway/gateway.h"
#include "gateway/merge.h"
#include "resp/client_choice.h"
#include "resp/protocol/errors.h"
#include "server/commands/config.h"

namespace holdfast {
namespace {

int64_t integer_in(std::string_view text) {
  int64_t number = 0;
  (void)parse_number(text, &number);
  return number;
}

int64_t sum_of(const OtherGateways::Answers& answers) {
  int64_t sum = 0;
  for (const std::string& answer : answers) sum += integer_in(answer);
  return sum;
}

// Their answers; null if the command runs again. A client whose right the nodes do not confirm
// reaches only its own gateway.
const OtherGateways::Answers* ask_if_permitted(GatewaySession& session, CommandArgs args,
                                               CommandArgs question) {
  static const OtherGateways::Answers none;
  const std::string* denial = session.denial(args, true);
  if (denial == nullptr) return nullptr;
  return denial->empty() ? session.ask_gateways(question) : &none;
}

const OtherGateways::Answers* ask_the_same(GatewaySession& session, CommandArgs args) {
  std::vector<std::string_view> question(args.begin(), args.end());
  question[0] = session.last_command->full_name;
  return ask_if_permitted(session, args, question);
}

// This gateway's part of ACL LOG. `argument` is RESET or a count.
std::string denials_of(Gateway& gateway, std::string_view argument, int protocol) {
  AclLog& log = gateway.front().access().acl_log();
  Output output;
  ReplyWriter reply(&output);
  reply.set_protocol(protocol);
  if (equals_ignoring_case(argument, "reset")) {
    log.clear();
    reply.ok();
  } else {
    reply_denials(log, integer_in(argument), gateway.clock().wall_ms(), reply);
  }
  std::string bytes;
  output.copy_to(&bytes);
  return bytes;
}

std::string answer_about_clients(Gateway& gateway, CommandArgs words) {
  const std::string_view what = words[0];
  const int64_t now_ms = gateway.clock().wall_ms();
  ClientChoice choice(gateway.clients(), nullptr, now_ms);
  if (what == "client|list" && choice.parse_list(words).empty()) return choice.lines();
  if (what == "client|kill" && words.size() > 2 && choice.parse_kill(words).empty()) {
    return std::to_string(choice.close());
  }
  if (what == "client|pause" && words.size() > 2) {
    const bool writes_only = words.size() > 3 && equals_ignoring_case(words[3], "write");
    gateway.front().begin_pause(now_ms, integer_in(words[2]), writes_only);
  }
  if (what == "client|unpause") gateway.front().end_pause();
  if (what == "acl|log" && words.size() == 3) {
    return denials_of(gateway, words[1], words[2] == "3" ? 3 : 2);
  }
  return {};
}

}  // namespace

// An unknown question comes from a newer version, and gets an empty answer.
void Gateway::answer_question(CommandArgs words, const OtherGateways::Reply& reply) {
  const std::string_view what = words[0];
  const auto client = [&](size_t i) {
    return i < words.size() ? session(static_cast<uint64_t>(integer_in(words[i]))) : nullptr;
  };
  if (what == "client|unblock" && client(2) != nullptr) {
    const bool with_error = words.size() > 3 && equals_ignoring_case(words[3], "error");
    return client(2)->unblock(with_error, [reply](bool did) { reply(did ? "1" : "0"); });
  }
  if (what == "redirect" && client(1) != nullptr) {
    client(1)->hears_other_gateways = true;
    return reply("1");
  }
  if (what == "invalidate" && words.size() == 3 && client(1) != nullptr) {
    client(1)->tell_invalid(words[2]);
  }
  if (what == "script-load" && words.size() == 2) scripts_.add(words[1])->named = true;
  if (what == "scripts-wanted" && words.size() == 2) {
    for (const std::string_view text : scripts_.to_hand_on()) {
      others_->tell(static_cast<uint64_t>(integer_in(words[1])),
                    std::array<std::string_view, 2>{"script-load", text});
    }
  }
  if (what == "info") return reply(own_info({"clients", "stats"}));
  if (what == "script-flush") scripts_.clear();
  if (what == "script-show" && words.size() == 2) {
    const std::shared_ptr<KnownScript> script = scripts_.find(words[1]);
    return reply(script == nullptr ? std::string() : script->text);
  }
  reply(answer_about_clients(*this, words));
}

namespace here {

void client_list(GatewaySession& session, CommandArgs args) {
  ClientChoice choice(session.clients(), &session, session.gateway().clock().wall_ms());
  const std::string error = choice.parse_list(args);
  if (!error.empty()) return session.answer_error(error);
  const OtherGateways::Answers* others = ask_the_same(session, args);
  if (others == nullptr) return;
  const std::string lines = std::accumulate(others->begin(), others->end(), choice.lines());
  session.answer([&lines](ReplyWriter& reply) { reply.verbatim("txt", lines); });
}

void client_kill(GatewaySession& session, CommandArgs args) {
  ClientChoice choice(session.clients(), &session, session.gateway().clock().wall_ms());
  const std::string error = choice.parse_kill(args);
  if (!error.empty()) return session.answer_error(error);
  const OtherGateways::Answers* others = ask_the_same(session, args);
  if (others == nullptr) return;
  const int64_t closed = sum_of(*others) + choice.close();
  if (args.size() > 3) return session.answer([closed](ReplyWriter& to) { to.integer(closed); });
  if (closed == 0) return session.answer_error("ERR No such client");
  session.answer_ok();
}

void client_unblock(GatewaySession& session, CommandArgs args) {
  const bool with_error = args.size() == 4 && equals_ignoring_case(args[3], "error");
  const bool known = args.size() == 3 || with_error ||
                     (args.size() == 4 && equals_ignoring_case(args[3], "timeout"));
  int64_t id = 0;
  if (!known || !parse_int64(args[2], &id)) {  // a node says what is wrong
    return session.forward(session.take_call(), session.gateway().any_slot(), session.raw(),
                           {.writes = false});
  }
  if (!session.permitted(*session.last_command, args)) return;
  GatewaySession* own = session.gateway().session(static_cast<uint64_t>(id));
  const OtherGateways::Answers* unblocked =
      own == nullptr ? ask_the_same(session, args)
                     : session.await_answers("unblock", [&](const auto& done) {
                         own->unblock(with_error, [done](bool did) { done({did ? "1" : "0"}); });
                       });
  if (unblocked == nullptr) return;
  session.answer([unblocked](ReplyWriter& reply) { reply.integer(sum_of(*unblocked)); });
}

// The primaries pause, which holds for everybody. Gateways pause too, or their clients' writes
// would wait on connections that they share with others' reads.
void pause(GatewaySession& session, CommandArgs args) {
  if (!session.permitted(*session.last_command, args)) return;
  constexpr CommandPlan kPlan{.merge = Merge::kOk, .writes = false, .repeatable = true};
  if (!session.apply_here(args) || ask_the_same(session, args) == nullptr) return;
  session.forward_to_all(session.raw(), kPlan, false);
}

// Paused nodes would not answer whether the user may do this. They check it when they get it.
void unpause(GatewaySession& session, CommandArgs args) {
  session.apply_here(args);
  constexpr CommandPlan kPlan{.merge = Merge::kOk, .waits = true, .urgent = true, .writes = false};
  const std::string* ended = session.consult_all(session.raw(), kPlan);
  if (ended == nullptr) return;
  if (!ended->starts_with('-') && session.ask_gateways({"client|unpause"}) == nullptr) return;
  session.answer_as_told(*ended);
}

// Gateways deny commands to the users that they know, and nodes to the others.
void acl_log(GatewaySession& session, CommandArgs args) {
  constexpr CommandPlan kPlan{.merge = Merge::kConcat, .writes = false, .repeatable = true};
  const std::string* of_nodes = session.consult_all(session.raw(), kPlan);
  if (of_nodes == nullptr) return;
  if (of_nodes->starts_with('-')) return session.answer_as_told(*of_nodes);
  const std::string_view argument = args.size() == 3 ? args[2] : "10";
  const OtherGateways::Answers* others =
      session.ask_gateways({"acl|log", argument, std::to_string(session.protocol())});
  if (others == nullptr) return;
  const std::string own = denials_of(session.gateway(), argument, session.protocol());
  std::vector<std::string_view> parts{own, *of_nodes};
  std::ranges::copy_if(*others, std::back_inserter(parts), [](auto& one) { return !one.empty(); });
  session.answer_as_told(merge_answers(Merge::kConcat, parts, {}, session.gateway().random()));
}

}  // namespace here
}  // namespace holdfast

// Commands about clients, which cover the clients of all gateways, and what a gateway answers when
// another one asks (other_gateways.h).
#include <algorithm>
#include <numeric>

#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "gateway/session/merge.h"
#include "resp/client_choice.h"
#include "resp/protocol/errors.h"
#include "server/commands/config.h"

namespace holdfast {
namespace {

int64_t sum_of(const OtherGateways::Answers& answers) {
  int64_t sum = 0;
  for (const std::string& answer : answers) sum += leading_number<int64_t>(answer);
  return sum;
}

// Asks the other gateways the same. A client whose right the nodes do not confirm reaches only its
// own gateway.
Async<OtherGateways::Answers> ask_the_same(GatewaySession& session, ClientRequest& request) {
  const std::string denial = co_await session.denial(request, true);
  if (!denial.empty()) co_return OtherGateways::Answers();
  std::vector<std::string> question(request.args.begin(), request.args.end());
  question[0] = request.command->full_name;
  co_return co_await session.ask_gateways(std::move(question));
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
    reply_denials(log, leading_number<int64_t>(argument), gateway.clock().wall_ms(), reply);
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
    gateway.front().begin_pause(now_ms, leading_number<int64_t>(words[2]), writes_only);
    gateway.pause_keeper().begun();
  }
  if (what == "client|unpause") {
    gateway.front().end_pause();
    gateway.pause_keeper().take_back();
  }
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
    return i < words.size() ? session(static_cast<uint64_t>(leading_number<int64_t>(words[i])))
                            : nullptr;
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
  if (what == "scripts-wanted" && words.size() == 2) {  // Each gateway asks this when it starts.
    const auto asker = static_cast<uint64_t>(leading_number<int64_t>(words[1]));
    pause_keeper_.hand_to(asker);
    for (const std::string_view text : scripts_.to_hand_on()) {
      others_.tell(asker, std::array<std::string_view, 2>{"script-load", text});
    }
  }
  if (what == "sentinel") sentinel_.heard(words.subspan(1));
  if (what == "sentinel-lost") sentinel_.heard_of_lost(words.subspan(1));
  if (what == "info") return reply(own_info({"clients", "stats"}));
  if (what == "script-flush") scripts_.clear();
  if (what == "script-show" && words.size() == 2) {
    const std::shared_ptr<KnownScript> script = scripts_.find(words[1]);
    return reply(script == nullptr ? std::string() : script->text);
  }
  reply(answer_about_clients(*this, words));
}

namespace {

Async<> client_list(GatewaySession& session, ClientRequest& request) {
  ClientChoice choice(session.clients(), &session, session.nodes.clock().wall_ms());
  const std::string error = choice.parse_list(request.args);
  if (!error.empty()) co_return session.replies.error(error);
  const OtherGateways::Answers others = co_await ask_the_same(session, request);
  const std::string lines = std::accumulate(others.begin(), others.end(), choice.lines());
  session.replies.answer([&lines](ReplyWriter& reply) { reply.verbatim("txt", lines); });
}

Async<> client_kill(GatewaySession& session, ClientRequest& request) {
  ClientChoice choice(session.clients(), &session, session.nodes.clock().wall_ms());
  const std::string error = choice.parse_kill(request.args);
  if (!error.empty()) co_return session.replies.error(error);
  const OtherGateways::Answers others = co_await ask_the_same(session, request);
  const int64_t closed = sum_of(others) + choice.close();
  if (request.args.size() > 3) {
    co_return session.replies.answer([closed](ReplyWriter& to) { to.integer(closed); });
  }
  if (closed == 0) co_return session.replies.error("ERR No such client");
  session.replies.ok();
}

Async<> client_unblock(GatewaySession& session, ClientRequest& request) {
  const CommandArgs args = request.args;
  const bool with_error = args.size() == 4 && equals_ignoring_case(args[3], "error");
  const bool known = args.size() == 3 || with_error ||
                     (args.size() == 4 && equals_ignoring_case(args[3], "timeout"));
  int64_t id = 0;
  if (!known || !parse_int64(args[2], &id)) {  // A node says what is wrong.
    co_return session.forwarder.send_to(session.nodes.topology.any_slot(), request);
  }
  const bool permitted = co_await session.permitted(request);
  if (!permitted) co_return;
  std::optional<int64_t> unblocked;
  const Lifetime waiting;
  if (GatewaySession* own = session.gateway.session(static_cast<uint64_t>(id))) {
    own->unblock(with_error, waiting.guard([&](bool did) {
      unblocked = did ? 1 : 0;
      session.resume_soon();
    }));
    co_await session.steps.until([&unblocked] { return unblocked.has_value(); });
  } else {
    const OtherGateways::Answers others = co_await ask_the_same(session, request);
    unblocked = sum_of(others);
  }
  session.replies.answer([&](ReplyWriter& reply) { reply.integer(*unblocked); });
}

// The primaries pause, which holds for everybody. Gateways pause too, for the commands
// that they answer themselves.
Async<> client_pause(GatewaySession& session, ClientRequest& request) {
  const bool permitted = co_await session.permitted(request);
  if (!permitted || !session.apply_here(request)) co_return;
  session.gateway.pause_keeper().begun();
  co_await ask_the_same(session, request);
  session.forwarder.send_to_all(request.raw,
                                {.merge = Merge::kOk, .writes = false, .repeatable = true});
}

Async<> client_unpause(GatewaySession& session, ClientRequest& request) {
  session.apply_here(request);
  const CommandPlan plan{.merge = Merge::kOk, .waits = true, .urgent = true, .writes = false};
  const std::string ended = co_await session.ask_primaries(std::string(request.raw), plan);
  const std::vector<std::string> news = {"client|unpause"};
  if (!ended.starts_with('-')) {
    session.gateway.pause_keeper().take_back();
    co_await session.ask_gateways(news);
  }
  session.replies.as_told(ended);
}

// Gateways deny commands to the users that they know, and nodes to the others.
Async<> acl_log(GatewaySession& session, ClientRequest& request) {
  const CommandPlan plan{.merge = Merge::kConcat, .writes = false, .repeatable = true};
  const std::string of_nodes = co_await session.ask_primaries(std::string(request.raw), plan);
  if (of_nodes.starts_with('-')) co_return session.replies.as_told(of_nodes);
  const std::string argument(request.args.size() == 3 ? request.args[2] : "10");
  const std::vector<std::string> question = {"acl|log", argument,
                                             std::to_string(session.protocol())};
  const OtherGateways::Answers others = co_await session.ask_gateways(question);
  const std::string own = denials_of(session.gateway, argument, session.protocol());
  std::vector<std::string_view> parts{own, of_nodes};
  std::ranges::copy_if(others, std::back_inserter(parts), [](auto& one) { return !one.empty(); });
  session.replies.as_told(merge_answers(Merge::kConcat, parts, {}, session.gateway.random()));
}

constexpr PlanRow kClientPlans[] = {
    {"client|list", runs_alone(client_list)},
    {"client|kill", runs_alone(client_kill)},
    {"client|unblock", runs_alone(client_unblock)},
    {"client|pause", runs_alone(client_pause)},
    {"client|unpause", with(runs_alone(client_unpause), &CommandPlan::urgent)},
    {"acl|log", runs_alone(acl_log)},
};

}  // namespace

std::span<const PlanRow> client_plans() { return kClientPlans; }

}  // namespace holdfast

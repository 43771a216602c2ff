// GatewaySession: the questions that a command depends on. The command stays in the client's buffer
// and runs again from its beginning when an answer is there, so handlers need no state of their
// own.
#include <algorithm>
#include <iterator>
#include <utility>

#include "gateway/gateway.h"
#include "gateway/session.h"
#include "resp/protocol/append_command.h"
#include "resp/redact.h"

namespace holdfast {

void GatewaySession::become_question(NodeCall& call, std::string* verdict) {
  call.silent = true;
  question_ = &call;
  verdict_ = verdict;
  wants_idle_ = true;
}

const std::string* GatewaySession::consult(const std::string& question, const Question& how,
                                           std::optional<SlotId> slot) {
  const auto [verdict, is_new] = verdicts_.try_emplace(question);
  if (!is_new) return &verdict->second;
  NodeCall& call = take_call();
  call.command = nullptr;
  call.caching = Caching::kUnsaid;
  call.of_gateway = how.of_gateway;
  call.own_link = how.own_link && !how.of_gateway;
  call.use = how.preludes > 0 && watching() ? LinkUse::kBesideWatch : how.use;
  call.selects = how.selects;
  call.fails_fast = how.fails_fast;
  call.preludes = how.preludes;
  const CommandPlan plan{.writes = how.writes};
  give_number(call, plan);
  become_question(call, &verdict->second);
  forward(call, slot.value_or(gateway_.any_slot()), question, plan);
  return nullptr;
}

const std::string* GatewaySession::consult_all(std::string_view question, const CommandPlan& plan) {
  const auto [verdict, is_new] = verdicts_.try_emplace(std::string(question));
  if (!is_new) return &verdict->second;
  Fanout& fanout = start_fanout(plan);
  fanout.request = question;
  fanout.plan = plan;
  become_question(*fanout.whole, &verdict->second);
  ask_all(fanout, false);
  return nullptr;
}

const OtherGateways::Answers* GatewaySession::await_answers(
    const std::string& question, const std::function<void(TakeAnswers)>& ask) {
  const auto [answers, is_new] = answers_.try_emplace(question);
  if (!is_new) return &answers->second;
  suspend();
  ask([&gateway = gateway_, id = id(), question](OtherGateways::Answers told) {
    GatewaySession* session = gateway.session(id);
    if (session == nullptr) return;
    session->answers_[question] = std::move(told);
    session->run_again();
  });
  return nullptr;
}

const OtherGateways::Answers* GatewaySession::ask_gateways(CommandArgs question) {
  std::string name;
  for (const std::string_view word : question) name.append(word).push_back(' ');
  if (!gateway_.others().may_exist() && !answers_.contains(name)) return &answers_[name];
  return await_answers(name,
                       [&](TakeAnswers done) { gateway_.others().ask(question, std::move(done)); });
}

void GatewaySession::forget_answers() {
  verdicts_.clear();
  answers_.clear();
}

void GatewaySession::run_again() {
  suspended_ = false;
  if (!closing()) resume_soon();
}

// A client of the user "default" has only the rights that the gateway's own login has at the nodes.
// So unless that user is shared, the question goes over a connection with that login.
const std::string* GatewaySession::denial(CommandArgs args, bool fails_fast) {
  static const std::string none;
  constexpr std::string_view kPermitted = "permitted";  // it stays so if the command changes users
  const Options& options = gateway_.options();
  if (verdicts_.contains(std::string(kPermitted))) return &none;
  const SharedState& shared = front.access().shared();
  const bool of_default = !has_own_user();
  const bool checked_here = of_default
                                ? options.gateway_user.empty() && shared.users.contains("default")
                                : !has_nodes_user();
  if (checked_here) return &none;
  const std::string& name = of_default ? options.gateway_user : user_;
  std::vector<std::string_view> words = {"ACL", "DRYRUN", name};
  if (name.empty()) words.back() = "default";
  // Passwords decide on no right, and the node's slow log would show them.
  std::ranges::copy(redact(args), std::back_inserter(words));
  std::string question;
  append_command(&question, words);
  const bool as_itself = !of_default && !shared.key.empty();
  const std::string* verdict =
      consult(question, {.of_gateway = !as_itself,
                         .use = as_itself ? LinkUse::kItself : LinkUse::kCommands,
                         .fails_fast = fails_fast});
  if (verdict == nullptr) return nullptr;
  ReplyElement said;
  if (ReplyCursor(*verdict).next(&said) && said.kind == '+')
    return &verdicts_[std::string(kPermitted)];
  return &(verdicts_["denial"] = (said.is_error() ? "" : "NOPERM ") + std::string(said.text));
}

bool GatewaySession::permitted(const Command& command, CommandArgs args) {
  const std::string* denied = denial(args, false);
  if (denied != nullptr && !denied->empty()) refuse_as_told(command, *denied);
  return denied != nullptr && denied->empty();
}

}  // namespace holdfast

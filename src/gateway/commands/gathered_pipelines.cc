// A request over several shards takes several round trips, and the client's next request waits for
// it. So those that follow it in a pipeline are gathered, and go to its home with it, in one MULTI:
// transactions and scripts, or like commands such as MGETs. If that is refused, nothing has
// happened, and they go in smaller portions or one by one, each to its own answer.
#include <algorithm>
#include <optional>
#include <utility>

#include "gateway/commands/families.h"
#include "gateway/commands/gathered_requests.h"
#include "gateway/gateway.h"
#include "resp/protocol/refusals.h"
#include "server/cross_shard/branch_runner.h"
#include "server/rollback.h"

namespace holdfast {
namespace {

// The gateway itself refuses an MSET that lacks a value. A JSON.MSET may copy its documents.
bool is_command_to_gather(const ClientRequest& request) {
  const CommandPlan& plan = *request.plan;
  return plan.route == CommandRoute::kSplit &&
         (plan.step == 1 || (plan.step == 2 && request.args.size() % 2 == 1));
}

// A function is left out, because its variables would show how often it has started over.
bool is_script_to_gather(GatewaySession& session, const ClientRequest& request) {
  const ScriptUse use = request.plan->script;
  return (use == ScriptUse::kText || use == ScriptUse::kBySha) &&
         session.forwarder.slots_of(0, *request.command, request.args).several;
}

// Reads the client's input ahead, as far as it has requests that can be gathered.
class Lookahead {
 public:
  Lookahead(GatewaySession& session, const ClientRequest& first)
      : session_(session),
        like_(is_command_to_gather(first) ? first.command : nullptr),
        input_(session.input_behind().substr(0, kMostBytes)) {}

  size_t taken_bytes() const { return taken_bytes_; }

  std::optional<GatheredRequest> next() {
    if (!read()) return std::nullopt;
    GatheredRequest whole{request_.command};
    if (like_ != nullptr) {
      if (request_.command != like_ || !is_command_to_gather(request_)) return std::nullopt;
      whole.add(session_, request_);
    } else if (request_.command->spec.name == "multi") {
      bool spans = false;
      whole.command = session_.gateway.commands().find("exec");
      whole.lacks_preludes = true;
      for (;;) {
        if (!read()) return std::nullopt;
        if (request_.command->has(kRunsQueue)) break;
        if (!is_plain()) return std::nullopt;
        whole.add(session_, request_);
        spans = spans || reaches_beyond(whole.slot);
      }
      // Among the others it would run as a trial, in which RENAME and its like copy their values.
      if (!spans) return std::nullopt;
    } else if (is_script_to_gather(session_, request_) && note_script(session_, request_)) {
      whole.add(session_, request_);
    }
    if (whole.slot < 0) return std::nullopt;
    taken_bytes_ = read_bytes_;
    return whole;
  }

 private:
  static constexpr size_t kMostBytes = 256 << 10;

  bool read() {
    args_.clear();
    const ParserLimits limits{session_.nodes.options().resp_max_bulk_bytes, true};
    if (!input_.substr(read_bytes_).starts_with('*') ||
        parser_.parse(input_, &read_bytes_, &args_, limits) != RequestParser::Outcome::kCommand) {
      return false;
    }
    const Command* command = session_.gateway.commands().find(args_[0]);
    if (command == nullptr || !command->subcommands.empty() || !command->arity_ok(args_.size())) {
      return false;
    }
    request_ = {command, &session_.gateway.plans().of(*command), args_};
    return true;
  }

  bool reaches_beyond(int slot) const {
    const auto [first, several] = session_.forwarder.slots_of(0, *request_.command, args_);
    return several || (first >= 0 && first != slot) ||
           uses_unnamed_keys(*request_.command, args_, 0);
  }

  // The gateway would only queue the command for a node.
  bool is_plain() const {
    const CommandPlan& plan = *request_.plan;
    return (plan.goes_by_keys() || plan.route == CommandRoute::kSplit) && plan.in_multi &&
           plan.trait != Trait::kOneSlot && plan.script == ScriptUse::kNone;
  }

  GatewaySession& session_;
  const Command* const like_;  // null: transactions and scripts are gathered
  const std::string_view input_;
  RequestParser parser_;
  std::vector<std::string_view> args_;
  ClientRequest request_;
  size_t read_bytes_ = 0, taken_bytes_ = 0;
};

// Whether the requests can go again: none has had an effect, and not all may deserve this error.
bool refuses_all(GatheredRequests requests, std::string_view reply) {
  if (!reply.starts_with('-') || is_blamed_for_hold(reply)) return false;
  const bool are_commands = !requests[0].is_script() && !requests[0].is_transaction();
  return reply.starts_with("-EXECABORT") || invites_retry(error_in(reply)) ||
         (are_commands && (go_as_one_command(requests) || !requests[0].writes));
}

// A script that was killed, or ended for its time, is not sent again.
Async<> send_one_by_one(GatewaySession& session, GatheredRequests requests, std::string refusal) {
  size_t number = 0;
  for (const GatheredRequest& each : requests) {
    number += each.count;
    const std::string blame = blame_on(number, each.command->full_name);
    const size_t blamed = each.is_script() ? refusal.find("of: " + blame) : std::string::npos;
    const MonoTime asked_at = session.nodes.clock().mono();
    std::string reply;
    if (blamed == std::string::npos) {
      reply = co_await ask_home(session, {&each, 1});
    } else {
      reply = "-ERR " + refusal.substr(refusal.find(blame) + blame.size());
    }
    answer_gathered(session, each, reply, session.nodes.clock().mono() - asked_at);
  }
}

Async<> send_in_portions(GatewaySession& session, GatheredRequests rest) {
  constexpr std::string_view kTooLarge = kTooLargeForShards.substr(sizeof "ERR");
  for (size_t most = rest.size(); !rest.empty();) {
    const GatheredRequests some = rest.first(std::min(most, rest.size()));
    const MonoTime asked_at = session.nodes.clock().mono();
    const std::string reply = co_await ask_home(session, some);
    if (some.size() == 1 || !refuses_all(some, reply)) {
      const Duration took = session.nodes.clock().mono() - asked_at;
      cut_reply(some, reply, [&](const GatheredRequest& each, std::string_view part) {
        answer_gathered(session, each, part, took);
      });
    } else if (reply.find(kTooLarge) == std::string::npos) {
      co_await send_one_by_one(session, some, reply);
    } else {
      most = std::max<size_t>(1, some.size() / 4);
      continue;
    }
    rest = rest.subspan(some.size());
  }
}

}  // namespace

// Whatever the gateway would have to check for each command keeps a client's requests apart.
bool may_gather(GatewaySession& session, const ClientRequest& request) {
  const Topology& topology = session.nodes.topology;
  if (request.traced || session.settings.db != 0 || !topology.spans_shards) return false;
  const bool is_joint = may_read_jointly(session, request);
  if (request.last && !is_joint) return false;
  const QueuedTransaction::Queue& queue = session.transaction.queue();
  bool fits = false;
  if (request.plan->route == CommandRoute::kSplit) {
    fits = is_command_to_gather(request) && !session.forwarder.splits() &&
           session.forwarder.slots_of(0, *request.command, request.args).several;
  } else if (request.command->has(kRunsQueue)) {
    fits = queue.spans && !queue.is_mixed() && !queue.runs_scripts && !queue.publishes &&
           !session.multi_refused && !session.links.watch.lost;
  } else {
    fits = is_script_to_gather(session, request);
  }
  return fits && !session.links.are_needed() && (is_joint || session.user->unrestricted()) &&
         session.settings.reply_mode == ReplyMode::kOn &&
         !session.front.paused(session.nodes.clock().wall_ms());
}

Async<> send_gathered(GatewaySession& session, ClientRequest& request) {
  // A script takes many round trips, during which all keys stay locked.
  constexpr size_t kMostWeight = 128, kWeightOfScript = 4;
  if (request.last) co_return co_await read_jointly(session, request);
  std::vector<GatheredRequest> all = {{request.command}};
  Lookahead ahead(session, request);
  for (size_t weight = 0; weight < kMostWeight;) {
    std::optional<GatheredRequest> next = ahead.next();
    if (!next) break;
    weight += next->is_script() ? kWeightOfScript : 1;
    all.push_back(std::move(*next));
  }
  if (all.size() == 1) co_return co_await session.forward(request);
  const size_t input_bytes = ahead.taken_bytes();
  if (!all[0].is_transaction()) {
    all[0].add(session, request);
  } else {
    const QueuedTransaction::Queue& queue = session.transaction.queue();
    all[0] = {request.command, queue.bytes, queue.count, queue.slot, queue.writes};
    session.transaction.discard();
  }
  co_await session.all_answered();
  co_await send_in_portions(session, all);
  session.front.stats().commands_processed += all.size() - 1;
  session.take_input(input_bytes);
}

}  // namespace holdfast

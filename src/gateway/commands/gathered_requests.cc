// A transaction or script over several shards takes two commits, and the client's next request
// waits for it. So those that follow it in a pipeline are gathered, and go to its home with it, in
// one MULTI. If that is refused, nothing has happened, and they go one by one, each to its own
// answer.
#include <optional>

#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/refusals.h"
#include "server/rollback.h"

namespace holdfast {
namespace {

// One transaction or script.
struct GatheredRequest {
  const Command* command = nullptr;  // EXEC, or that of the script
  std::string bytes = {};            // without MULTI and EXEC
  uint32_t count = 0;                // of the commands in those
  int slot = -1;
  bool writes = false;
  std::vector<std::shared_ptr<KnownScript>> scripts = {};
  bool lacks_preludes = false;  // Its MULTI and its commands have not been answered.

  bool is_script() const { return command->has(kNoMandatoryKeys); }
};

// A function is left out, because its variables would show how often it has started over.
bool is_script_to_gather(GatewaySession& session, const ClientRequest& request) {
  const ScriptUse use = request.plan->script;
  return (use == ScriptUse::kText || use == ScriptUse::kBySha) &&
         session.forwarder.slots_of(0, *request.command, request.args).several;
}

void add_command(GatewaySession& session, const ClientRequest& request, GatheredRequest* to) {
  append_command(&to->bytes, request.args);
  ++to->count;
  if (to->slot < 0) to->slot = session.forwarder.slots_of(0, *request.command, request.args).first;
  to->writes = to->writes || request.plan->writes;
  to->scripts.insert(to->scripts.end(), request.scripts.begin(), request.scripts.end());
}

// Reads the client's input ahead, as far as it has requests that can be gathered.
class Lookahead {
 public:
  explicit Lookahead(GatewaySession& session)
      : session_(session), input_(session.input_behind().substr(0, kMostBytes)) {}

  size_t taken_bytes() const { return taken_bytes_; }

  std::optional<GatheredRequest> next() {
    if (!read()) return std::nullopt;
    GatheredRequest whole{request_.command};
    if (request_.command->spec.name == "multi") {
      whole.lacks_preludes = true;
      for (;;) {
        if (!read()) return std::nullopt;
        if (request_.command->has(kRunsQueue)) break;
        if (!is_plain()) return std::nullopt;
        add_command(session_, request_, &whole);
      }
      whole.command = request_.command;
    } else if (is_script_to_gather(session_, request_) && note_script(session_, request_)) {
      add_command(session_, request_, &whole);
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

  // The gateway would only queue the command for a node.
  bool is_plain() const {
    const CommandPlan& plan = *request_.plan;
    return (plan.goes_by_keys() || plan.route == CommandRoute::kSplit) && plan.in_multi &&
           !plan.one_slot && plan.script == ScriptUse::kNone;
  }

  GatewaySession& session_;
  const std::string_view input_;
  RequestParser parser_;
  std::vector<std::string_view> args_;
  ClientRequest request_;
  size_t read_bytes_ = 0, taken_bytes_ = 0;
};

Async<std::string> ask_home(GatewaySession& session, std::span<const GatheredRequest> requests) {
  Question how{.slot = static_cast<SlotId>(requests[0].slot), .apart = true};
  std::string bytes;
  for (const GatheredRequest& each : requests) {
    bytes += each.bytes;
    how.preludes += each.count;
    how.writes = how.writes || each.writes;
    how.runs_scripts = how.runs_scripts || each.is_script();
    how.scripts.insert(how.scripts.end(), each.scripts.begin(), each.scripts.end());
  }
  if (requests.size() > 1) {
    bytes += encode_command({"GATEWAY", "GATHERED"});
    ++how.preludes;
  }
  const bool is_lone_script = requests.size() == 1 && requests[0].is_script();
  how.preludes = is_lone_script ? 0 : how.preludes + 1;
  if (!is_lone_script) bytes = encode_command({"MULTI"}) + bytes + encode_command({"EXEC"});
  if (how.writes) session.forwarder.wrote_everywhere();
  return session.ask(std::move(bytes), std::move(how));
}

void answer_gathered(GatewaySession& session, const GatheredRequest& request,
                     std::string_view reply) {
  session.replies.answer([&](ReplyWriter& to) {
    for (uint32_t i = 0; request.lacks_preludes && i <= request.count; ++i) {
      to.simple(i == 0 ? "OK" : "QUEUED");
    }
    to.output().append(reply);
  });
  ServerStats& stats = session.front.stats();
  if (request.lacks_preludes) stats.commands_processed += request.count + 1;
  stats.calls.ran(*request.command, 0);
  if (!reply.starts_with('-')) return;
  ++stats.calls.of(*request.command).failed;
  stats.calls.count_error(error_code(error_in(reply)));
}

// A script that was killed, or ended for its time, is not sent again.
Async<> send_one_by_one(GatewaySession& session, std::span<const GatheredRequest> requests,
                        std::string refusal) {
  size_t number = 0;
  for (const GatheredRequest& each : requests) {
    number += each.count;
    const std::string blame = blame_on(number, each.command->full_name);
    const size_t blamed = each.is_script() ? refusal.find("of: " + blame) : std::string::npos;
    std::string reply;
    if (blamed == std::string::npos) {
      reply = co_await ask_home(session, {&each, 1});
    } else {
      reply = "-ERR " + refusal.substr(refusal.find(blame) + blame.size());
    }
    answer_gathered(session, each, reply);
  }
}

}  // namespace

// Whatever the gateway would have to check for each command keeps a client's requests apart.
bool may_gather(GatewaySession& session, const ClientRequest& request) {
  if (request.last || request.traced || session.settings.db != 0 ||
      !session.nodes.topology.spans_shards() ||
      !session.nodes.topology.map().allows(StoreFormat::kOf02)) {
    return false;
  }
  const QueuedTransaction::Queue& queue = session.transaction.queue();
  const bool fits = request.command->has(kRunsQueue)
                        ? queue.spans && !queue.is_mixed() && !queue.runs_scripts &&
                              !queue.publishes && !session.multi_refused &&
                              !session.links.watch.lost
                        : is_script_to_gather(session, request);
  return fits && !session.links.are_needed() && session.user->unrestricted() &&
         session.settings.reply_mode == ReplyMode::kOn &&
         !session.front.paused(session.nodes.clock().wall_ms());
}

Async<> send_gathered(GatewaySession& session, ClientRequest& request) {
  // A script takes many round trips, during which all keys stay locked.
  constexpr size_t kMostWeight = 128, kWeightOfScript = 4;
  std::vector<GatheredRequest> all = {{request.command}};
  Lookahead ahead(session);
  for (size_t weight = 0; weight < kMostWeight;) {
    std::optional<GatheredRequest> next = ahead.next();
    if (!next) break;
    weight += next->is_script() ? kWeightOfScript : 1;
    all.push_back(std::move(*next));
  }
  if (all.size() == 1) co_return co_await session.forward(request);
  const size_t input_bytes = ahead.taken_bytes();
  if (all[0].is_script()) {
    add_command(session, request, all.data());
  } else {
    const QueuedTransaction::Queue& queue = session.transaction.queue();
    all[0] = {request.command, queue.bytes, queue.count, queue.slot, queue.writes};
    session.transaction.discard();
  }
  co_await session.all_answered();
  const std::string reply = co_await ask_home(session, all);
  if (reply.starts_with("-EXECABORT") ||
      (reply.starts_with('-') && invites_retry(error_in(reply)))) {
    co_await send_one_by_one(session, all, reply);
  } else {
    ReplyCursor replies(std::string_view(reply).substr(reply.find('\n') + 1));
    for (const GatheredRequest& each : all) {
      std::string own = each.is_script() ? "" : "*" + std::to_string(each.count) + "\r\n";
      for (uint32_t i = 0; reply.starts_with('*') && i < each.count; ++i)
        own += replies.next_whole();
      answer_gathered(session, each, reply.starts_with('*') ? own : reply);
    }
  }
  session.front.stats().commands_processed += all.size() - 1;
  session.take_input(input_bytes);
}

}  // namespace holdfast

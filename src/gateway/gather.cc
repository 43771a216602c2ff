// GatewaySession: MGET, MSET and their like over several slots, in a pipeline.
//
// Each of them would have to wait for the one before it. So like ones that come together go to
// their home as one request, and its reply is taken apart again.
#include <utility>

#include "base/text/plain_text.h"
#include "gateway/gateway.h"
#include "gateway/session.h"
#include "resp/protocol/append_command.h"

namespace holdfast {
namespace {

// Several MGETs, or MSETs, as one; empty for other commands. `counts` gets the arguments of each.
std::string as_one_command(std::string_view requests, std::vector<uint32_t>* counts) {
  RequestParser parser;
  std::vector<std::string_view> all, args;
  for (size_t at = 0; at < requests.size(); args.clear()) {
    if (requests[at] != '*' ||
        parser.parse(requests, &at, &args, {}) != RequestParser::Outcome::kCommand ||
        !(equals_ignoring_case(args[0], "mget") || equals_ignoring_case(args[0], "mset"))) {
      counts->clear();
      return {};
    }
    all.insert(all.end(), args.begin() + (all.empty() ? 0 : 1), args.end());
    counts->push_back(static_cast<uint32_t>(args.size() - 1));
  }
  std::string one;
  append_command(&one, all);
  return one;
}

}  // namespace

// Whatever could refuse one of the commands but not the others keeps it out.
bool GatewaySession::may_gather(const Command* command, CommandArgs args) const {
  constexpr size_t kMostCommands = 128, kMostBytes = 64 << 10;
  if (command == nullptr || !command->arity_ok(args.size())) return false;
  const CommandPlan& plan = gateway_.plans().of(*command);
  const bool well_formed = plan.step == 1 || (plan.step == 2 && args.size() % 2 == 1);
  return plan.route == CommandRoute::kSplit && well_formed && !own_mode() && user->unrestricted() &&
         wants_reply() && gathered_.count < kMostCommands && gathered_.bytes.size() < kMostBytes &&
         (gathered_.count == 0 || command == last_command);
}

void GatewaySession::gather(SlotId slot, const CommandPlan& plan) {
  if (gathered_.count == 0) gathered_.slot = slot;
  gathered_.writes = plan.writes;
  gathered_.bytes += raw_;
  ++gathered_.count;
}

void GatewaySession::send_gathered() {
  if (gathered_.count == 0) return;
  const Gathered all = std::exchange(gathered_, {});
  const CommandPlan plan{.writes = all.writes};
  if (all.count == 1) {
    raw_ = all.bytes;
    to_home(all.slot, plan);
    return;
  }
  Fanout& fanout = start_fanout(plan);
  fanout.gathered = all.count;
  NodeCall& part = add_part(fanout, all.slot, plan);
  part.own_link = true;
  std::string request = as_one_command(all.bytes, &fanout.order);
  if (request.empty()) {
    part.preludes = all.count + 1;
    request = encode_command({"MULTI"}) + all.bytes + encode_command({"EXEC"});
  }
  give_number(part, plan);
  send(part, request);
  if (plan.writes) written_parts_ = UINT64_MAX;
  wants_idle_ = true;
}

std::string GatewaySession::scatter(const NodeCall& whole, std::string_view of_all) {
  const Fanout& fanout = *whole.fanout;
  for (size_t i = 1; i < fanout.gathered; ++i) record(whole);
  std::string replies;
  if (!of_all.starts_with('*')) {
    for (size_t i = 0; i < fanout.gathered; ++i) replies += without_execabort(of_all);
    return replies;
  }
  ReplyCursor cursor(of_all.substr(of_all.find('\n') + 1));
  for (const uint32_t count : fanout.order) {
    replies += "*" + std::to_string(count) + "\r\n";
    for (uint32_t i = 0; i < count; ++i) replies += cursor.next_whole();
  }
  return replies.append(cursor.rest());
}

}  // namespace holdfast

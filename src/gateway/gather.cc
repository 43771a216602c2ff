// GatewaySession: MGET, MSET and their like over several slots, in a pipeline.
//
// Each of them would have to wait for the one before it. So like ones that come together go to
// their home as one transaction, and its reply is taken apart again.
#include <utility>

#include "gateway/gateway.h"
#include "gateway/session.h"

namespace holdfast {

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
  part.preludes = all.count + 1;
  give_number(part, plan);
  send(part, encode_command({"MULTI"}) + all.bytes + encode_command({"EXEC"}));
  if (plan.writes) written_parts_ = UINT64_MAX;
  wants_idle_ = true;
}

std::string GatewaySession::scatter(const NodeCall& whole, std::string_view of_exec) {
  const uint32_t count = whole.fanout->gathered;
  for (size_t i = 1; i < count; ++i) record(whole);
  if (!of_exec.starts_with('-')) return std::string(of_exec.substr(of_exec.find('\n') + 1));
  std::string errors;
  for (size_t i = 0; i < count; ++i) errors += without_execabort(of_exec);
  return errors;
}

}  // namespace holdfast

// See failover.h.
#include "server/sync/failover.h"

#include <utility>

#include "base/log.h"
#include "server/sync/followed.h"

namespace holdfast {

void Failover::begin(Shard& shard, std::shared_ptr<Follower> to, Plan plan) {
  shard_ = &shard;
  to_ = std::move(to);
  plan_ = std::move(plan);
  asked_for_modules_ = false;
  begun_at_ = host_.reactor.clock().mono();
  log_info("giving the lead to a server that follows this one",
           {{"host", plan_.host}, {"port", uint64_t{plan_.port}}});
  const int64_t now_ms = host_.reactor.clock().wall_ms();
  host_.front.begin_pause(now_ms, INT64_MAX - now_ms, true);
  // Behind the command that may be running, and what is written with it.
  host_.reactor.post(lifetime_.guard([this] { look(); }));
}

void Failover::abort(std::string_view why) {
  log_warning("this server keeps the lead", {{"reason", why}});
  to_ = nullptr;
  host_.front.end_pause();
}

void Failover::look() {
  constexpr int64_t kAgainMs = 5;
  if (!waits()) return;
  const int64_t waited_ms = (host_.reactor.clock().mono() - begun_at_) / 1ms;
  const bool late = plan_.timeout_ms != 0 && waited_ms >= plan_.timeout_ms;
  if (!shard_->accepts_writes()) return abort("it has none");
  if (!host_.followers.is_connected(*to_))
    return abort("the other one has gone, or is copied anew");
  if (late && !plan_.forced) return abort("the other did not have everything in time");
  const bool same = to_->up_to_date() && shard_->commit_seq() == shard_->last_seq();
  if (plan_.forced && (late || same)) return give(same);
  if (same && !waits_for_modules()) {
    using Support = FollowerModules::Support;
    for (const Support support : {Support::kMissing, Support::kUnknown}) {
      const std::string values = to_->modules.needed(support);
      if (!values.empty()) return abort("the other one has not shown that it can take " + values);
    }
    return give(same);
  }
  to_->ask();
  host_.reactor.run_after(from_ms(kAgainMs), lifetime_.guard([this] { look(); }));
}

// A follower that has not answered without a login is asked again, with the one that it would be
// followed with.
bool Failover::waits_for_modules() {
  FollowerModules& modules = to_->modules;
  if (modules.needed(FollowerModules::Support::kUnknown).empty()) return false;
  if (!std::exchange(asked_for_modules_, true)) {
    modules.ask(host_.net, host_.reactor.clock(),
                {plan_.host, plan_.port, host_.options.source_user, host_.options.source_password});
  }
  return modules.poll();
}

// Who lacks something, or has something else, goes on nowhere: this server is copied anew from it.
void Failover::give(bool same) {
  constexpr uint64_t kNowhere = INT64_MAX - 1;
  const std::shared_ptr<Follower> to = std::exchange(to_, nullptr);
  to->freeze(true);
  Followed whom;
  whom.host = plan_.host;
  whom.port = plan_.port;
  whom.master_id = to->id();
  whom.offset = same ? to->offset() : kNowhere;
  whom.takes_over = true;
  host_.source.give_lead_to(std::move(whom));
  host_.front.end_pause();
}

}  // namespace holdfast

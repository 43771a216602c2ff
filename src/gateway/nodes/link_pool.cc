// See link_pool.h.
#include "gateway/nodes/link_pool.h"

#include <algorithm>
#include <utility>

namespace holdfast {

LinkPool::LinkPool(BackendContext& context, std::string address, BackendOptions options)
    : context_(context), address_(std::move(address)), options_(std::move(options)) {
  options_.may_be_silent = options_.takes_probes = true;
}

Backend& LinkPool::choose(bool blocks) {
  static constexpr Duration kSlowTime = 5ms;
  std::erase_if(working_, [](auto* link) { return link->unanswered() == 0 || link->is_blocked(); });
  if (!blocks && working_.size() >= kMostWorking) {
    const auto burden = [now = context_.reactor.clock().mono()](const Backend* link) {
      return std::pair(link->silent_for(kSlowTime, now), link->unanswered());
    };
    return **std::ranges::min_element(working_, {}, burden);
  }
  for (; !idle_.empty() && idle_.back()->backend->unanswered() > 0; idle_.pop_back()) {
    idle_.back()->listed = false;
  }
  if (idle_.empty()) add_link();
  Backend& chosen = *idle_.back()->backend;
  if (!blocks) working_.push_back(&chosen);
  return chosen;
}

void LinkPool::add_link() {
  const auto link = links_.emplace(links_.end());
  BackendOptions options = options_;
  options.on_idle = [this, link] { became_idle(*link); };
  link->backend = std::make_unique<Backend>(context_, address_, std::move(options));
  became_idle(*link);
  places_.emplace(link->backend.get(), link);
}

void LinkPool::became_idle(Link& link) {
  link.idle_since = context_.reactor.clock().mono();
  if (!std::exchange(link.listed, true)) idle_.push_back(&link);
}

void LinkPool::drop(const Backend& backend) {
  const auto found = places_.find(&backend);
  if (found == places_.end()) return;
  if (found->second->listed) std::erase(idle_, &*found->second);
  std::erase(working_, &backend);
  links_.erase(places_.extract(found).mapped());
}

void LinkPool::close_idle(MonoTime now) {
  const auto kept = std::ranges::stable_partition(idle_, [now](const Link* link) {
    return link->backend->unanswered() > 0 || now - link->idle_since < kIdleTime;
  });
  const std::vector<Link*> old(kept.begin(), kept.end());
  idle_.erase(kept.begin(), kept.end());
  for (Link* link : old) {
    link->listed = false;
    drop(*link->backend);
  }
}

}  // namespace holdfast

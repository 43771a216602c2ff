// See full_device.h.
#include "node/cluster/full_device.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "replica/replica.h"

namespace holdfast {
namespace {

class FullDevice : public std::enable_shared_from_this<FullDevice> {
 public:
  FullDevice(Reactor& reactor, std::function<std::vector<Shard*>()> shards,
             std::shared_ptr<const bool> alive)
      : reactor_(reactor), shards_(std::move(shards)), alive_(std::move(alive)) {}

  void look_later() {
    reactor_.run_after(from_ms(kLookMs), [self = shared_from_this()] {
      if (!*self->alive_) return;
      self->look();
      self->look_later();
    });
  }

 private:
  static constexpr int64_t kLookMs = 2000;  // what is full for less, a checkpoint has helped
  static constexpr int64_t kLongestPauseMs = 256'000;

  void look() {
    const int64_t now_ms = reactor_.clock().mono().time_since_epoch() / 1ms;
    const bool may_hand_over = was_full_ && now_ms >= next_ms_;
    bool handed_over = false;
    was_full_ = false;
    for (Shard* shard : shards_()) {
      const bool loads = shard->replica() == nullptr;  // a server that starts turns meanwhile
      if (loads || !shard->engine().out_of_space()) continue;
      was_full_ = true;
      if (!may_hand_over || !shard->replica()->hand_over()) continue;
      log_warning("the device is full: another member is to lead",
                  {{"shard", uint64_t{shard->id()}}});
      handed_over = true;
    }
    if (!was_full_) pause_ms_ = kLookMs;
    if (!handed_over) return;
    next_ms_ = now_ms + pause_ms_;
    pause_ms_ = std::min(2 * pause_ms_, kLongestPauseMs);
  }

  Reactor& reactor_;
  const std::function<std::vector<Shard*>()> shards_;
  const std::shared_ptr<const bool> alive_;
  bool was_full_ = false;
  int64_t next_ms_ = 0;
  int64_t pause_ms_ = kLookMs;
};

}  // namespace

void hand_over_when_full(Reactor& reactor, std::function<std::vector<Shard*>()> shards,
                         std::shared_ptr<const bool> alive) {
  std::make_shared<FullDevice>(reactor, std::move(shards), std::move(alive))->look_later();
}

}  // namespace holdfast

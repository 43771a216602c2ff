// See kept_log.h.
#include "replica/kept_log.h"

#include <algorithm>

#include "replica/replica.h"
#include "replica/shard.h"

namespace holdfast {

void KeptLog::keep(const LogReader& reader, Seq behind) {
  if (readers_.empty()) shard_.replica()->step(LogFollowed{true});
  readers_[&reader] = behind;
}

void KeptLog::forget(const LogReader& reader) {
  readers_.erase(&reader);
  if (readers_.empty()) shard_.replica()->step(LogFollowed{false});
}

void KeptLog::Brake::advance(uint64_t bytes) {
  done_ += bytes;
  advanced_ns_ = clock_->mono_ns();
}

std::shared_ptr<KeptLog::Brake> KeptLog::brake(uint64_t total) {
  const Engine& engine = shard_.engine();
  auto brake = std::make_shared<Brake>();
  brake->clock_ = &clock_;
  brake->from_ = written_;
  brake->budget_ = std::min(most_bytes_, engine.log_room(UINT64_MAX) / 4 + engine.log_bytes() / 4);
  brake->total_ = total;
  std::erase_if(brakes_, [](const auto& other) { return other.expired(); });
  brakes_.push_back(brake);
  return brake;
}

// Writers have a quarter of the budget at once. A copy that stands still holds up nobody.
bool KeptLog::any_brake_holds() const {
  constexpr int64_t kStillNs = 1'000'000'000;
  return std::ranges::any_of(brakes_, [this](const std::weak_ptr<const Brake>& weak) {
    const std::shared_ptr<const Brake> brake = weak.lock();
    if (brake == nullptr || brake->done_ == 0 || brake->total_ < brake->budget_ / 16) return false;
    const double share = static_cast<double>(brake->done_) / static_cast<double>(brake->total_);
    return static_cast<double>(written_ - brake->from_) >
               static_cast<double>(brake->budget_) * (1 + 3 * share) / 4 &&
           clock_.mono_ns() - brake->advanced_ns_ < kStillNs;
  });
}

Status KeptLog::trim(Seq upto) {
  HF_ASSERT(is_device_ && upto <= shard_.commit_seq());
  if (upto <= trimmed_.seq) return {};
  const Result<LogPosition> at = shard_.replica()->core().tail().position(upto);
  if (!at.ok()) return at.status();
  trimmed_ = at.value();
  checkpoints_left_ = kCheckpointsToFree;
  return {};
}

bool KeptLog::frees_room_now() const {
  return frees_room() && (hurries_ || shard_.engine().wants_checkpoint(shard_.id()));
}

}  // namespace holdfast

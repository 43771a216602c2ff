// See brakes.h.
#include "replica/brakes.h"

#include <algorithm>

namespace holdfast {

// A copy that stands still, or is at small keys, holds up nobody; nor does one that is short.
bool Brake::is_on() const {
  constexpr Duration kStillTime = 1s;
  return done_ > 0 && total_ > budget_ / 16 && clock_.mono() - advanced_at_ < kStillTime;
}

bool Brake::copy_goes_on() const {
  constexpr Duration kPatience = 30s;
  return advanced_at_ != MonoTime() && clock_.mono() - advanced_at_ < kPatience;
}

// Writers have a quarter of the budget at once.
uint64_t Brake::allowed() const {
  const double share = static_cast<double>(done_) / static_cast<double>(total_ + 1);
  return static_cast<uint64_t>(static_cast<double>(budget_) * (1 + 3 * share) / 4);
}

// What was written while the brake was off is no debt: writers might wait for the whole copy.
void Brake::advance(uint64_t bytes) {
  if (!is_on()) written_ = std::min(written_, allowed());
  done_ += bytes;
  advanced_at_ = clock_.mono();
}

std::shared_ptr<Brake> Brakes::begin(uint64_t total) {
  const uint64_t quarter = engine_.log_room(UINT64_MAX) / 4 + engine_.log_bytes() / 4;
  std::shared_ptr<Brake> brake = begin_own(std::min(most_bytes_, quarter), total);
  all_.back().counts_log = true;
  return brake;
}

std::shared_ptr<Brake> Brakes::begin_own(uint64_t budget, uint64_t total) {
  auto brake = std::make_shared<Brake>(clock_, budget, total);
  all_.push_back({brake, false});
  return brake;
}

void Brakes::wrote(uint64_t bytes) {
  std::erase_if(all_, [bytes](const Known& known) {
    const std::shared_ptr<Brake> brake = known.brake.lock();
    if (brake != nullptr && known.counts_log) brake->wrote(bytes);
    return brake == nullptr;
  });
}

bool Brakes::any_copy_goes_on() const {
  return std::ranges::any_of(all_, [](const Known& known) {
    const std::shared_ptr<Brake> brake = known.brake.lock();
    return brake != nullptr && brake->copy_goes_on();
  });
}

bool Brakes::any_holds() const {
  return std::ranges::any_of(all_, [](const Known& known) {
    const std::shared_ptr<Brake> brake = known.brake.lock();
    return brake != nullptr && brake->holds();
  });
}

}  // namespace holdfast

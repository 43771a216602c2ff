// Allowance: how far one piece of work, such as a reply or a script, may let its memory grow.
//
// The bound depends on how much memory is left, which is slow to find out. So the first kUnasked
// bytes are granted at once, and only work that needs more asks, a single time.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>

namespace holdfast {

class Allowance {
 public:
  using Spare = std::function<uint64_t()>;  // bytes that the work may take on top of what it has
  static constexpr uint64_t kUnasked = 16 << 20;

  Allowance() = default;  // covers everything
  // `held` is what the work starts with. `spare` outlives the allowance.
  Allowance(uint64_t held, const Spare& spare) : most_(held + kUnasked), spare_(&spare) {}

  // Whether the work may hold so many bytes in all.
  bool covers(uint64_t bytes) {
    if (bytes > most_ && spare_ != nullptr) most_ += (*std::exchange(spare_, nullptr))();
    return bytes <= most_;
  }

 private:
  uint64_t most_ = UINT64_MAX;
  const Spare* spare_ = nullptr;
};

}  // namespace holdfast

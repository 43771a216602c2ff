// ShortPointer: a pointer in six bytes, at any address. Linux gives a process no address above 48
// bits unless it asks for one.
#pragma once

#include <cstdint>

#include "base/assert.h"

namespace holdfast {

template <typename T>
class [[gnu::packed]] ShortPointer {
 public:
  ShortPointer() = default;
  ShortPointer(T* pointer) {
    const auto address = reinterpret_cast<uintptr_t>(pointer);
    HF_ASSERT(address >> 48 == 0);
    low_ = static_cast<uint32_t>(address);
    high_ = static_cast<uint16_t>(address >> 32);
  }

  // NOLINTNEXTLINE(performance-no-int-to-ptr): that is what the class is for
  T* get() const { return reinterpret_cast<T*>(uintptr_t{high_} << 32 | low_); }
  operator T*() const { return get(); }
  T* operator->() const { return get(); }

 private:
  uint32_t low_;
  uint16_t high_;
};
static_assert(sizeof(ShortPointer<void>) == 6);

}  // namespace holdfast

// Fences: the numbers of those who write to a device (wal_device.h, volume.h). Only the newest one
// is valid. It is never one that was given out before, not even by another device of the same name,
// on another server: a writer that comes back late finds that it is replaced.
#pragma once

#include <algorithm>
#include <cstdint>

namespace holdfast {

// Nobody opens a device once a microsecond, so a new one begins above all that were dropped.
// Clients that keep numbers as floating point can still tell them apart.
inline uint64_t next_fence(uint64_t newest, int64_t now_ms) {
  return std::max(newest + 1, static_cast<uint64_t>(now_ms) * 1000);
}

}  // namespace holdfast

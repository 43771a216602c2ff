// Server: what memory.limit (memory_limit.h) is told of the memory in use.
#include <algorithm>

#include "replica/devices/volume.h"
#include "server/metrics/memory_report.h"
#include "server/server.h"

namespace holdfast {
namespace {

constexpr int64_t kVolumesBudgetUs = 1000;
constexpr uint64_t kVolumesShare = 4;  // of the limit, and beside it: what volumes may remember

// With this much in its allocators, a process comes near its bound on resident memory.
uint64_t trim_mark(uint64_t limit) { return limit + limit / 8 + (16 << 20); }

// What a checkpoint has still to write, stays.
void cool_volumes(const Volumes& volumes, uint64_t bytes) {
  const auto count = volumes.count();
  volumes.visit([bytes, count](const std::string&, Volume& volume) {
    if (volume.shard().failed()) return;
    volume.shard().cold_values().cool(bytes / count,
                                      kVolumesBudgetUs / static_cast<int64_t>(count));
  });
}

}  // namespace

MemoryLimit::Host Server::memory_host() {
  const auto used = [this](uint64_t exact_above) -> MemoryLimit::Used {
    const uint64_t all = hooks_.used_bytes();
    const uint64_t padding = hooks_.malloc_padding();
    if (all + padding <= exact_above) return {all, all, padding};
    // The allocator keeps free pages for a fixed time, so fast writes leave many of them.
    hooks_.trim_memory(trim_mark(memory_.bytes()));
    executor_.operands();  // This frees a large buffer, which a refused write would never get to.
    const WorkMemory work = work_memory(*this);
    const uint64_t most = memory_.bytes() / kVolumesShare;
    if (hooks_.volumes != nullptr && work.volumes > most) {
      cool_volumes(*hooks_.volumes, work.volumes - most);
    }
    // Buffers under a raised output limit can be larger than the data, so their padding must not
    // evict keys. It is at most one page for every four.
    const ClientMemory& clients = front_.clients().memory();
    const bool is_raised =
        clients.has_own_limit(ClientClass::kPubSub) || clients.has_own_limit(ClientClass::kNormal);
    const uint64_t of_buffers = is_raised ? std::min(padding, work.buffers / 4) : 0;
    return {all, all - std::min(all, work.work()), padding - of_buffers};
  };
  const auto resident = [this] {
    return hooks_.process_usage ? hooks_.process_usage().resident_bytes : 0;
  };
  return {used, resident, [this](uint64_t data) { compaction_.look(data); },
          [this] { return follows(); }, hooks_.ask_to_evict};
}

}  // namespace holdfast

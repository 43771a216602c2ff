// See hot_keys.h.
#include "server/metrics/hot_keys.h"

#include <vector>

#include "server/context.h"

namespace holdfast {

// The keys of a transaction are counted command by command, and those of a script as a whole.
void HotKeys::count(const CommandContext& call, const CallCost& cost) {
  if (call.in_script()) return;
  const bool outermost = call.outer() == nullptr;
  if (outermost) all.add(cost);
  if (slots && (call.slot() == Route::kNoSlot || !slots->test(static_cast<size_t>(call.slot())))) {
    return;
  }
  if (outermost) selected.add(cost);
  if (sample_ratio > 1 && !call.random().one_in(sample_ratio)) return;
  std::vector<FoundKey> keys;
  if (!find_keys(call.command.spec, call.args, &keys) || keys.empty()) return;
  sampled.add(cost);
  for (const FoundKey& key : keys) {
    const std::string_view name = call.args[key.index];
    if (by_time) by_time->add(name, cost.took_ns / keys.size());
    if (by_bytes) by_bytes->add(name, (cost.bytes_in + cost.bytes_out) / keys.size());
  }
}

}  // namespace holdfast

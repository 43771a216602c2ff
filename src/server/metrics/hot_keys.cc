// See hot_keys.h.
#include "server/metrics/hot_keys.h"

#include <vector>

#include "server/route.h"

namespace holdfast {

void HotKeys::count(const CountedCall& call, Random& random) {
  const CallCost& cost = call.cost;
  if (!call.nested) all.add(cost);
  if (slots && (call.slot == Route::kNoSlot || !slots->test(static_cast<size_t>(call.slot)))) {
    return;
  }
  if (!call.nested) selected.add(cost);
  if (sample_ratio > 1 && !random.one_in(sample_ratio)) return;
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

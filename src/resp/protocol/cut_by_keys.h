// cut_by_keys(): makes several commands of one that does the same to each of its keys, such as
// MGET.
#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>
#include <span>
#include <string_view>
#include <vector>

#include "base/assert.h"

namespace holdfast {

// A `Place` is where a key belongs, such as a slot or a shard.
template <typename Place>
struct CutCommand {
  struct Part {
    Place place;
    std::vector<std::string_view> words;
  };
  std::vector<Part> parts;            // in the order of their first keys
  std::map<Place, uint32_t> part_of;  // the index of each place's part
  std::vector<uint32_t> order;        // the index of each key's part
};

// The keys follow the command's name, with `step` words for each. Every part gets the last `tail`
// words.
template <typename Place>
CutCommand<Place> cut_by_keys(std::span<const std::string_view> args, size_t step, size_t tail,
                              const auto& place_of) {
  HF_ASSERT(args.size() > tail && (args.size() - tail - 1) % step == 0);
  CutCommand<Place> cut;
  for (size_t i = 1; i < args.size() - tail; i += step) {
    const auto [at, is_new] =
        cut.part_of.emplace(place_of(args[i]), static_cast<uint32_t>(cut.parts.size()));
    if (is_new) cut.parts.push_back({at->first, {args[0]}});
    std::ranges::copy(args.subspan(i, step), std::back_inserter(cut.parts[at->second].words));
    cut.order.push_back(at->second);
  }
  for (auto& part : cut.parts) std::ranges::copy(args.last(tail), std::back_inserter(part.words));
  return cut;
}

}  // namespace holdfast

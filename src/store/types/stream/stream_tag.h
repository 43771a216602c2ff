// StreamTag: names what a producer has sent (XADD IDMP), so that it is not added again.
//
// What a stream knows of producers is a consumer group without a place in the list of groups: its
// consumers are the producers, its pending entries those that are remembered, and the time and the
// count of deliveries of each are its tag. In this form versions keep it that know of no producers.
#pragma once

#include <compare>
#include <cstdint>
#include <string_view>

namespace holdfast {

struct StreamTag {
  uint64_t time = 0;  // its highest bit is 0, as that of times is
  uint64_t deliveries = 0;

  auto operator<=>(const StreamTag&) const = default;
  // `id`: the producer gives it to one message.
  static StreamTag of(std::string_view producer, std::string_view id);
};

// That group's name, which no client can give a group. Its last id is how long entries are
// remembered, in seconds, and how many of a producer; what it has read is how many ever were.
inline constexpr std::string_view kStreamProducers("\0producers", 10);
inline constexpr uint64_t kProducersDuration = 100, kProducersMaxSize = 100;  // as in Redis

// An entry that XNACK has released has no owner, and waits behind those released before it. It is
// kept with a consumer of this name, which clients do not see, and its time of delivery is its
// turn: 1, 2 and so on, with equal turns in the order of their ids. Servers that know nothing of
// this take it for an entry that has been idle since 1970, and so let anybody claim it too.
inline constexpr std::string_view kStreamNobody = "holdfast:released";
// Version 0.2.0 gave them to an ordinary consumer, all with the time 0.
inline constexpr std::string_view kStreamNobodyOf02 = "released";

// Whether XNACK of any version has left an entry so.
inline bool was_released(std::string_view consumer, int64_t delivered_ms) {
  return consumer == kStreamNobody || (delivered_ms == 0 && consumer == kStreamNobodyOf02);
}

}  // namespace holdfast

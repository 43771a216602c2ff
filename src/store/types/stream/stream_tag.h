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

// Redis leaves the entries that XNACK gives back without an owner. Here every pending entry has
// one, so they belong to a consumer of this name, with a delivery time of 0 that any claim accepts.
inline constexpr std::string_view kStreamNobody = "released";

}  // namespace holdfast

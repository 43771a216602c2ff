// Feed: keys whose changes are told in a stream (server/feed/feed_writer.h). All feeds are a part
// of the keyspace that changes as a whole, by effects of type kFeeds.
//
// In a cluster each shard tells its own changes, in a stream "name:{tag}" in a slot that it has.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"

namespace holdfast {

struct Feed {
  std::string name;
  std::string stream;  // its key: the name, but in a cluster
  DbId db = 0;         // physical: where the stream is
  std::string pattern;
  uint64_t max_length = 0;   // of the stream, about
  uint64_t value_bytes = 0;  // a longer change is told without what it writes

  bool in_cluster() const { return stream.size() != name.size(); }
  // Those of other shards, too, and of the time before there was a cluster: they may have moved
  // here.
  bool is_stream(std::string_view key) const;
  bool operator==(const Feed&) const = default;
};
using Feeds = std::vector<Feed>;  // by name

// In a cluster: the one that there may be in this slot. Always the same.
std::string feed_stream(std::string_view name, SlotId slot);

std::string encode_feeds(const Feeds& feeds);
// False when they are none.
bool decode_feeds(std::string_view bytes, Feeds* into);

inline bool is_feed(const Feeds& feeds, DbId db, std::string_view key) {
  return std::ranges::any_of(
      feeds, [db, key](const Feed& feed) { return feed.db == db && feed.is_stream(key); });
}

}  // namespace holdfast

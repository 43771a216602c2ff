// FeedWriter: tells each change of keys that a feed asks for (store/feed.h) in the feed's stream,
// within the entry of the change. So both are committed, or neither, whoever makes the change: a
// client, a script, an expiry, a server that is followed.
//
// A message has the fields "op", "key", "db" and "cmd": commands that make the same of the key at
// any Redis, in its protocol. A change that is too long has "bytes" instead, how many they take.
//
// In a cluster, what happens to slots has "slots" instead: they are emptied ("flushdb"), or they
// move. The last message before they go is "moved", the first one when they have come "taken", both
// with the number of the move: so the changes of a key can be read in order over streams. A stream
// whose own slot goes is followed by another one of the shard, in the same way.
//
// A feed ends when its key holds something else than a stream, or one that cannot be read or takes
// no more ids.
//
// Threads: the reactor's.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "replica/shards.h"
#include "server/sync/effect_commands.h"

namespace holdfast {

// The feed's streams in these slots: in a cluster, beside the one that is written, those that came
// with slots that moved.
void visit_streams(Keyspace& keyspace, const Feed& feed, const SlotSet& slots,
                   const std::function<void(const std::string& key, Object& stream)>& visit);

// The key of a new stream of that feed, in a cluster, for a shard that has these slots. It is in
// the last one, as the first ones move first.
std::string new_stream(std::string_view feed, const SlotSet& slots);

class FeedWriter final : public ChangeListener {
 public:
  static constexpr size_t kMostKept = 1 << 30;  // of a stream, when its database is flushed

  // The shards outlive it.
  explicit FeedWriter(Shards& shards) : shards_(shards) { shards_.listen(kFeeds, this); }
  ~FeedWriter() override { shards_.listen(kFeeds, nullptr); }
  FeedWriter(const FeedWriter&) = delete;
  FeedWriter& operator=(const FeedWriter&) = delete;

  void prepare(Shard& shard, const Effect& effect) override;
  void after(Shard& shard, const Effect&, bool) override { write_messages(shard); }

  // Emits `effect`, which empties a database or slots. The streams of feeds survive it by being
  // copied into its entry; where that would take long, other effects remove the keys around them
  // instead. `followed`: the log is being turned into commands for a follower.
  void flush(Shard& shard, const Effect& effect, bool followed);

 private:
  struct Message {
    const Feed* feed;         // of the keyspace
    bool unreadable = false;  // the stream is
  };
  struct Kept {
    DbId db;
    std::string key;
    Bytes value;
  };
  struct Change {
    std::string op, key;
    int db = 0;
    std::string slots;     // of a change of slots, as text; and
    MoveId move = 0;       // 0: it is none
    std::string commands;  // of any other
    bool commands_left_out = false;
  };

  void add_message(Keyspace& keyspace, const Feed& feed);
  void keep_streams(Shard& shard, DbId db, const SlotSet& emptied);
  bool flush_around_streams(Shard& shard, const Effect& effect, bool followed);
  void before_hold(Shard& shard, const Effect& effect);
  void after_hold(Shard& shard);
  void write_messages(Shard& shard) noexcept;
  bool describe(Shard& shard, const Effect& effect);
  bool tell(Shard& shard, const Message& message);

  Shards& shards_;
  EffectCommands effects_ = EffectCommands::for_feeds();
  std::string operands_;
  std::vector<Message> messages_;
  std::vector<Kept> kept_;  // streams as they were: the effect empties their slots
  Change change_;
  bool held_ = false;   // the effect changes which slots the shard has; and
  bool gives_ = false;  // some are to go
  bool writes_ = false;
};

}  // namespace holdfast

// RdbLargeStream: a stream of an RDB file as commands: XADD for each entry, XSETID, and then its
// consumer groups. stream_type.cc describes the forms in the file.
//
// Bounds: one block is in memory, and then the pending entries of one group, because the file names
// their consumers only behind them.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <utility>
#include <vector>

#include "store/rdb/rdb_large_value.h"
#include "store/types/stream/stream_id.h"

namespace holdfast {

class RdbLargeStream final : public RdbLargeValue {
 public:
  RdbLargeStream(uint8_t type, std::string producers)
      : type_(type), producers_(std::move(producers)) {}

  bool step(RdbWalk& in, RdbPiece& piece) override;

 private:
  enum class Stage : uint8_t { kHead, kBlocks, kGroups, kPending, kConsumers, kOwned, kEnd };
  struct Pending {
    StreamId id;
    int64_t delivered_ms = 0;
    uint64_t deliveries = 0;
    bool owned = false;
  };
  struct Consumer {
    std::string name;
    int64_t seen_ms = 0, active_ms = 0;
  };
  struct Group {
    std::string name;
    StreamId last_id;
    int64_t entries_read = 0;
    std::deque<Pending> pending = {};  // by id
    size_t owned = 0;                  // of those
    uint64_t consumers_left = 0;
    bool unowned_follow = false;  // entries that XNACK gave back
    int64_t next_turn = 0;        // of those, once they have begun
  };

  void take(RdbWalk& in, RdbPiece& piece);
  void take_block(RdbWalk& in, RdbPiece& piece);
  void put_entry(RdbPiece& piece);
  void take_ids(RdbWalk& in, RdbPiece& piece);
  void take_group(RdbWalk& in, RdbPiece& piece);
  void end_groups(RdbWalk& in);
  void take_pending(RdbWalk& in, RdbPiece& piece);
  void take_consumer(RdbWalk& in, RdbPiece& piece);
  void take_owned(RdbWalk& in, RdbPiece& piece);
  void put_group(RdbPiece& piece, const Consumer* consumer);
  std::string group_payload(const Consumer* consumer) const;

  uint8_t type_;
  Stage stage_ = Stage::kHead;
  uint64_t left_ = 0;  // blocks, pending entries, or ids of a consumer
  std::string block_;
  StreamId block_id_;
  Listpack::Pos entry_at_ = 0;  // of the block's next entry; 0: it has no more
  uint64_t entries_ = 0;
  StreamId top_id_;
  uint64_t groups_left_ = 0;
  Group group_;
  Consumer consumer_;
  std::vector<Pending> claimed_;  // by that consumer, and not in a command yet
  // The producers are one more group (stream_tag.h), which is read from here behind the others.
  std::string producers_;
  bool in_producers_ = false;
  size_t producers_at_ = 0;
};

}  // namespace holdfast

// ColdReads: brings the values and pages that one request needs into memory, and keeps them there.
//
// Without that, memory.limit could push out the first before the last has arrived. What is kept is
// charged to the request, so that no write waits for it. A value in parts is not kept: it may be as
// large as the limit, and other values have to make room for it as it arrives.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "base/budget.h"
#include "base/lifetime.h"
#include "replica/shards.h"
#include "store/parts/excerpt_reader.h"

namespace holdfast {

class ColdReads {
 public:
  // `done` is called whenever the last read has ended, even if some have failed.
  ColdReads(Shards& shards, Budget& budget, std::function<void()> done)
      : shards_(shards), charge_(budget), done_(std::move(done)) {}
  ~ColdReads();
  ColdReads(const ColdReads&) = delete;
  ColdReads& operator=(const ColdReads&) = delete;

  // A value or page that is in memory already is only kept there. REQUIRES: it has a record.
  void add(Shard& shard, DbId db, const Object& object, bool keeps = true);
  void add(Shard& shard, const Part& page) { add(shard, {shard.id(), page.ref, page.size}); }
  // What is added to these is read after start_excerpts().
  ExcerptReader& excerpts() { return excerpts_; }
  void start_excerpts();
  uint64_t bytes() const { return charge_.bytes(); }
  // A shard that goes drops its callbacks, each of which holds a reference to `alive`.
  bool under_way() const {
    return (reading_ > 0 && lifetime_.alive().use_count() > 2) || excerpts_.under_way();
  }

 private:
  // The data may change before its turn, so a read names what it is for.
  struct Read {
    ShardId shard;
    RecordRef ref;
    uint64_t kept_bytes;  // 0: it is not kept
    bool is_page = true;
    DbId db = 0;
    std::string key = {};
  };

  void add(Shard& shard, Read read);
  void go_on();
  void charge_excerpts();
  void begin(Shard& shard, const Read& read);

  Shards& shards_;
  Charge charge_;
  const std::function<void()> done_;
  std::vector<Read> reads_;
  size_t begun_ = 0, reading_ = 0;
  uint64_t excerpt_bytes_ = 0;  // that are charged
  ExcerptReader excerpts_{[this] {
    charge_excerpts();
    if (!under_way()) done_();
  }};
  Lifetime lifetime_;
};

}  // namespace holdfast

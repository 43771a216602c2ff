// ColdValues: values that are on the device only. It reads them when they are wanted, and forgets
// those that were not used for long when memory is short.
//
// A value may be forgotten when a finished checkpoint holds it and nothing has changed it since, so
// no crash and no write can make it lost. Keys, expiries and sizes stay in memory. A value in pages
// forgets them one by one (part_store.h).
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "engine/engine.h"
#include "store/keyspace.h"
#include "store/parts/excerpt_reader.h"
#include "store/parts/part_reader.h"
#include "store/parts/value_builder.h"

namespace holdfast {

struct ColdStats {
  uint64_t cooled_bytes = 0;  // memory freed
  uint64_t fetched = 0;       // values read beside other work
  uint64_t waited = 0;        // values read while everything waited
  uint64_t unreadable = 0;
};

class ColdValues {
 public:
  using Done = std::function<void()>;

  static constexpr size_t kMaxAhead = 256;  // values on their way for what does not wait for them

  // How long a caller waits for a damaged value.
  enum class Until : uint8_t { kRead, kRepaired };

  // Fetches the values that the next entries of a log need, as many as should be read at a time.
  class Ahead {
   public:
    explicit Ahead(ColdValues& values) : values_(values) {}
    // False: that is enough.
    bool add(std::string_view entry);
    uint64_t value_bytes() const { return value_bytes_; }

   private:
    ColdValues& values_;
    uint64_t entry_bytes_ = 0, value_bytes_ = 0;
  };

  // Fetches what one entry needs, and keeps it in memory until release(). Of many pages it keeps
  // only excerpts.
  class Awaited {
   public:
    // `arrived` is called when all that was asked for has been read.
    Awaited(ColdValues& values, Done arrived)
        : values_(values), parts_(values.keyspace_.parts()), arrived_(std::move(arrived)) {}
    ~Awaited() { release(); }
    Awaited(const Awaited&) = delete;
    Awaited& operator=(const Awaited&) = delete;

    // Each of these asks for a record only once. If that is still cold then, it is damaged, which
    // applying the entry finds and reports. True: some of it was not on its way yet.
    bool add(std::string_view entry);
    bool add(Part& page);
    bool waits() const { return count_ > 0 || (excerpts_ && excerpts_->under_way()); }
    void release();

   private:
    bool takes(RecordRef ref) const { return count_ < kMaxAhead && !pinned_.contains(ref); }
    Done await(RecordRef ref);
    bool takes_turns(std::string_view entry, std::span<Part* const> pages);

    ColdValues& values_;
    PartStore& parts_;
    const Done arrived_;
    std::unordered_set<RecordRef> pinned_;
    size_t count_ = 0;
    std::optional<ExcerptReader> excerpts_;
    Lifetime lifetime_;
  };

  // All outlive this. An engine without refs: nothing is ever cold.
  ColdValues(Reactor& reactor, Engine& engine, Keyspace& keyspace, ShardId shard);
  ~ColdValues();
  ColdValues(const ColdValues&) = delete;
  ColdValues& operator=(const ColdValues&) = delete;

  // Called for a value that cannot be read back, which somebody else may have: `done` (may be
  // empty) is to run, in a later turn, when it is here or cannot be had. Not set: it cannot.
  using Damaged =
      std::function<void(DbId db, std::string_view key, RecordRef ref, const Done& done)>;
  void on_damaged(Damaged hook) { damaged_ = std::move(hook); }
  // Called for a part that cannot be read back, within the command or effect that needs it.
  void on_part_damaged(std::function<void()> hook) { part_damaged_ = std::move(hook); }

  bool supported() const { return engine_.info().refs; }
  // Has the object's value read; `done` (may be empty) runs in a later turn, also when it could not
  // be read: then Keyspace::find_value() will tell. REQUIRES: object.cold().
  // A value that `done` waits for is pinned: it stays in memory until the tasks that `done` posts
  // have run.
  void fetch(DbId db, const KeyRef& key, const Object& object, Done done,
             Until until = Until::kRepaired);
  // Reads the image of a value that is not in parts, and leaves the object cold.
  void peek(DbId db, const Object& object, const Engine::RecordRead& done);
  std::unique_ptr<RecordSweep> begin_sweep(const Done& arrived) {
    return engine_.begin_sweep(arrived);
  }
  size_t fetching() const { return fetches_.size() + keyspace_.parts().fetching(); }
  bool is_fetching(const Object& object) const { return fetches_.contains(object.ref()); }
  // Whether it is a cold hash that may have fields whose time has come.
  bool hides_due_fields(const Object& object) const {
    const Object::ColdFields* fields = object.cold_fields();
    return fields != nullptr && fields->due_ms <= reactor_.clock().wall_ms();
  }
  // Forgets values until about `bytes` are freed, for at most `budget_us`; gives what was freed.
  // A value for which `stays` returns true is left alone. `stays` may be empty.
  using Stays = std::function<bool(DbId, Object&)>;
  uint64_t cool(uint64_t bytes, int64_t budget_us, const Stays& stays = {});
  // Some memory is about to be free, or to be fit for cool(), without anybody's help.
  bool frees_soon() const { return !pinned_.empty() || !keyspace_.garbage().empty(); }
  const ColdStats& stats() const { return stats_; }

  // The hashes that expire_due_fields() has asked for, and has not seen since.
  std::vector<std::pair<DbId, std::string>> due_hashes;

 private:
  struct Fetch {
    std::vector<std::pair<Done, Until>> waiters;
    bool is_damaged = false;
  };
  // A value in parts on its way into memory.
  struct Loading {
    Loading(DbId its_db, const Object& object, const PartStore::StoredHead& head,
            const CollectionLimits& limits, Done step)
        : db(its_db),
          key(object.key()),
          reader(head.hold, std::move(step)),
          builder(object.type(), head.size, head.hold.parts(), limits, false) {}

    DbId db;
    std::string key;
    PartReader reader;
    ValueBuilder builder;
    bool posted = false;  // its next step is
  };

  void load_later(RecordRef ref);
  void load_some(RecordRef ref);
  void report(std::string_view key, const Status& status);
  RecordKey place_of(DbId db, const KeyRef& key, const Object& object) const;
  Result<std::string> read_now(DbId db, const KeyRef& key, const Object& object);
  void fetched(DbId db, const std::string& key, RecordRef ref, const Result<std::string>& image);

  Reactor& reactor_;
  Engine& engine_;
  Keyspace& keyspace_;
  const ShardId shard_;
  void arrived(RecordRef ref);

  Damaged damaged_;
  std::function<void()> part_damaged_;
  std::unordered_map<RecordRef, Loading> loading_;
  std::unordered_map<RecordRef, Fetch> fetches_;
  std::unordered_multiset<RecordRef> pinned_;
  ColdStats stats_;
  Lifetime lifetime_;
};

}  // namespace holdfast

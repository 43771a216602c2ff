// Indexes: all indexes of one shard. It follows the definitions in the catalog, and tells each
// index of the keys that change. It does so on replicas too, which then take over with ready
// indexes.
//
// Threads: the keyspace's.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "search/index.h"
#include "store/key_watcher.h"

namespace holdfast::search {

class Indexes final : private KeyWatcher {
 public:
  // The keyspace and the headroom outlive this. `packs_vectors`: of the fields that allow it.
  Indexes(Keyspace& keyspace, ColdReader reader, Headroom& headroom, bool packs_vectors)
      : keyspace_(keyspace),
        reader_(std::move(reader)),
        headroom_(headroom),
        packs_vectors_(packs_vectors) {}
  ~Indexes() override { keyspace_.set_watcher(nullptr); }
  Indexes(const Indexes&) = delete;
  Indexes& operator=(const Indexes&) = delete;

  // There is no index, and nothing to do.
  bool idle() const {
    return by_name_.empty() && dropped_.empty() &&
           version_ == keyspace_.catalog().indexes_version();
  }
  // Null if there is none of that name or alias. It lives until the next call of this or of
  // catch_up().
  Index* find(std::string_view name);
  // False only if no index can have this key.
  bool may_cover(DbId db, std::string_view key) const;
  // Does the work that writers have to wait for: Index::sweep() and Index::catch_up(). False: some
  // is left. Here and in work(), the indexes take turns, so that none can starve another.
  bool catch_up(const std::function<bool()>& has_time);
  // Takes one short step of work that can wait. False: there is none to take now.
  bool work();
  void free_dropped() { dropped_.clear(); }  // at once, and not in the steps of work()
  size_t memory() const;
  // Adds a sentence for each index that has left keys out, until there are `most`.
  void describe_left_out(size_t most, std::vector<std::string>* notes) const;
  // How far a pass of compaction (slabs.h) has come.
  struct Compacted {
    std::string index;
    uint32_t bucket = 0;
  };
  // Takes a short step. False: the pass is through.
  bool compact(Compacted* at);

 private:
  void changed(DbId db, std::string_view key) override;
  void emptied(DbId db, const SlotRange& slots) override;
  void follow_catalog();
  template <typename Ends>
  bool take_turns(std::string* last, const Ends& ends);

  Keyspace& keyspace_;
  const ColdReader reader_;
  Headroom& headroom_;
  std::map<std::string, std::unique_ptr<Index>, std::less<>> by_name_;
  std::vector<std::unique_ptr<Index>> dropped_;  // which are freed in steps
  uint64_t version_ = 0;                         // of the definitions
  DbId db_ = 0;                                  // the physical number of database 0
  bool flushed_ = false;
  const bool packs_vectors_;
  std::string caught_up_last_, worked_last_;  // names of indexes
};

}  // namespace holdfast::search

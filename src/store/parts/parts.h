// Parts: the parts of one value, in order, as they are now and as each Hold saw them.
//
// A Hold takes no time: it only begins a new version. A part that a hold can see never changes, so
// the value changes a copy, and the old part stays in its place, dead, until no hold sees it. A
// checkpoint, a snapshot, a move and a backup each read through a hold at their own pace. The head
// that is on the device has one too (PartStore::set_head), which keeps the records that it names.
//
// Threads: the keyspace's.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "store/parts/part.h"

namespace holdfast {

class ExcerptLeases;
class PagedTable;
class PartStore;

// Where the records of a value's parts are.
struct PartsHome {
  PartStore* store;  // null: the records are gone, with their database
  DbId db;
  ObjectType type;
  std::string key;             // that the records have; a rename does not change it
  std::string value_key;       // that the value had at its last checkpoint
  bool becomes_whole = false;  // The next checkpoint of the value takes it out of parts.
};

class Parts : public std::enable_shared_from_this<Parts> {
 public:
  Parts() = default;
  ~Parts();
  Parts(const Parts&) = delete;
  Parts& operator=(const Parts&) = delete;

  // Of the parts that are alive.
  uint64_t count() const { return count_; }
  uint64_t bytes() const { return bytes_; }
  // Null until a part is to be written.
  const PartsHome* home() const { return home_.get(); }
  PartsHome* home() { return home_.get(); }
  // Null until then too, and once the records are gone.
  PartStore* store() const { return home_ == nullptr ? nullptr : home_->store; }
  // The size of a full page, and that of a short one at an end of a queue. Both are 0 unless pages
  // leave memory: then no push or pop should cost a full one.
  size_t full_page_bytes() const;
  size_t end_page_bytes() const { return full_page_bytes() / 14; }
  // See PartStore::has_room_for_labels().
  bool has_room_for_labels() const;

  // --- changing: by the value that owns these ---
  // Puts a part, which is taken over, before another; null: behind all.
  Part* insert(Part* part, Part* before);
  // Does the same for a page of a hash or set, which counts as changed until it has a record.
  void insert_unwritten(Part* page, Part* before);
  // Whether the part is to stay as it is.
  bool frozen(const Part& part) const { return part.ref != 0 || part.born <= newest_held_; }
  // Gives the part, or a copy that has taken its place. REQUIRES: it is in memory.
  Part* edit(Part* part) {
    changed_ = version_;
    return frozen(*part) ? replace(part) : part;
  }
  // The bytes that edit() gave have changed.
  void edited(Part* part, char* data, size_t size, uint64_t count) {
    bytes_ += size - part->size;
    part->data = data;
    part->size = static_cast<uint32_t>(size);
    part->count = static_cast<uint32_t>(count);
  }
  // A change log has added so many bytes to the part.
  void logged(Part& part, size_t bytes);
  void drop(Part* part);
  // The value is gone. What is left of it is freed in steps.
  static void let_go(std::shared_ptr<Parts> parts);

  // A step of compaction (slabs.h), from the first part or where the last step ended. False: that
  // was the last one.
  bool compact(bool from_first);

  // --- reading: these throw ValueUnreadable ---
  // Brings the part into memory, and waits for that.
  void load(Part& part) const {
    if (part.data == nullptr) load_cold(part);
  }
  // Does so for several pages, which a PageIsCold names together.
  void load(std::span<Part* const> pages) const;
  // Does so for a page of a hash or set, which is then among the last to leave memory.
  void use(Part& page) const;
  // The bytes of a part that is not in memory, and stays so.
  std::string read(const Part& part) const;
  // A consumer has come to this part: those that follow it are fetched.
  void read_ahead(Part& from, bool forward) const;
  // Keeps bytes that were read of the part, if it is not in memory.
  void keep(Part& part, std::string_view bytes) const;
  // Throws ValueTooLarge if so many of its bytes cannot be in memory at once.
  void expect_room(uint64_t bytes) const;
  // Does the same for bytes that are about to be read, but only if a command can be refused.
  void expect_room_for_load(uint64_t bytes) const;

  // --- excerpts (excerpt.h) ---
  // Whether so many bytes of pages are better read in turns, for excerpts of that size.
  bool takes_turns(uint64_t page_bytes, uint64_t excerpt_bytes) const;
  // Does the same for pages that are needed now. What is read on the spot adds up within a turn.
  bool loads_in_turns(uint64_t page_bytes, uint64_t excerpt_bytes) const;
  // REQUIRES: store() is not null.
  ExcerptLeases& leases() const;

  PagedTable* table = nullptr;  // whose pages these are, while it lives

  // What a ListSearch has looked for. Pages that lack it have its number.
  struct Sought {
    std::string_view element;
    uint64_t number;
  };
  const Sought* sought = nullptr;
  // The number of the pages that are known to lack the element; one that no page has if none is.
  uint64_t lacking(std::string_view element) const {
    return sought != nullptr && sought->element == element ? sought->number : UINT64_MAX;
  }

 private:
  friend class Hold;
  friend class PartStore;

  void load_cold(Part& part) const;
  Part* replace(Part* part);
  bool seen(const Part& part) const;
  void discard(Part* part);
  void leave_base(Part* base);
  // Frees dead parts that no hold sees; false if the budget did not last.
  bool sweep(uint64_t* budget);

  Part* first_ = nullptr;
  Part* last_ = nullptr;
  Part* to_compact_ = nullptr;
  uint64_t count_ = 0, bytes_ = 0;
  uint64_t version_ = 1;
  uint64_t changed_ = 0;  // the version of the newest change
  uint64_t newest_held_ = 0;
  std::vector<uint64_t> held_;               // versions
  std::vector<Part*> dead_;                  // but for those with heirs
  uint64_t entered_at_ = 0, consumers_ = 0;  // see PartStore::window_of()
  size_t swept_ = 0;                         // so many of dead_ are known to be seen
  std::unique_ptr<PartsHome> home_;
};

// The parts of a value as they were at one moment. A hold outlives the value.
class Hold {
 public:
  explicit Hold(Parts& parts);
  Hold(const Hold& other);
  Hold& operator=(const Hold&) = delete;
  ~Hold();

  Parts& parts() const { return *parts_; }
  uint64_t count() const { return count_; }
  uint64_t bytes() const { return bytes_; }
  // Nothing has changed since.
  bool current() const { return parts_->changed_ <= version_; }
  bool operator==(const Hold& other) const {
    return parts_ == other.parts_ && version_ == other.version_;
  }
  // The database was flushed, so what is on the device only cannot be read any more.
  bool lost() const { return parts_->home_ != nullptr && parts_->store() == nullptr; }
  // Null at the end.
  Part* first(bool forward = true) const {
    return visible(forward ? parts_->first_ : parts_->last_, forward);
  }
  Part* next(const Part& part, bool forward = true) const {
    return visible(forward ? part.next : part.prev, forward);
  }
  // No hold of these parts has the same, but a copy of this one.
  uint64_t version() const { return version_; }

 private:
  Part* visible(Part* from, bool forward) const;

  std::shared_ptr<Parts> parts_;
  const uint64_t version_, count_, bytes_;
};

// Gives the bytes of one page after another. Only the first few that it has to read stay in memory,
// so that a walk through a whole value takes none.
class PageWalk {
 public:
  // Valid until the next call. Throws ValueUnreadable.
  char* enter(Part& page) { return page.data != nullptr ? page.data : read(page); }

 private:
  char* read(Part& page);

  int loaded_ = 0;
  std::string passing_;
};

}  // namespace holdfast

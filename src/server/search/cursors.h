// Cursors: the rows of aggregations that clients have yet to read. The rows are final, so a cursor
// shows one moment however long it is read. Cursors are in this process's memory only.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "base/held_memory.h"
#include "base/reactor/reactor.h"
#include "search/aggregate/pipeline.h"

namespace holdfast {

struct Cursor {
  struct Place {
    uint64_t row = 0, byte = 0;
  };

  std::string index;
  std::shared_ptr<const bool> identity;  // of the index
  std::string user;
  search::CursorOptions options;
  search::Table table;
  Place next = {};
  // A gateway sends a read again if its connection breaks, and tells such reads by a token.
  std::string last_token = {};
  Place last = {};
};

class Cursors {
 public:
  static constexpr size_t kMostOfIndex = 128;
  static constexpr uint64_t kMostBytes = 256 << 20;  // of all

  explicit Cursors(Reactor& reactor) : reactor_(reactor) {}
  ~Cursors();
  Cursors(const Cursors&) = delete;
  Cursors& operator=(const Cursors&) = delete;

  bool has_room(std::string_view index, const search::Table& table) const;
  bool contains(uint64_t id) const { return by_id_.contains(id); }
  // REQUIRES: has_room(), and the ID is free.
  void add(uint64_t id, Cursor cursor);
  // Null unless the user has that cursor on that index. Its idle time begins anew.
  Cursor* use(uint64_t id, const std::shared_ptr<const bool>& identity, std::string_view user);
  void erase(uint64_t id);
  void erase_of(std::string_view index);
  // Erases the cursors whose index has gone in any way, such as by a flush.
  void erase_orphans();

  size_t size() const { return by_id_.size(); }
  size_t count_of(std::string_view index) const;

 private:
  struct Held {
    explicit Held(Cursor given)
        : cursor(std::move(given)), memory(cursor.table.rows.size(), HeldMemory::kRead) {}

    Cursor cursor;
    HeldMemory memory;
    TimerId timer = {};
  };

  void erase_if(const std::function<bool(const Cursor&)>& goes);
  void start_timer(uint64_t id, Held& held);

  Reactor& reactor_;
  std::map<uint64_t, Held> by_id_;
  uint64_t bytes_ = 0;
};

}  // namespace holdfast

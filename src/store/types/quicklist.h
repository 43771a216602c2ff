// Quicklist: a long list as a doubly linked chain of chunks, each a listpack up to the configured
// size. Both ends are O(1); a place inside is found by skipping whole chunks from the nearer end.
//
// An element that is too large for a chunk is kept plain, in a chunk of its own.
//
// A long list, to which some unused memory is little, has it at both ends: a new chunk gets as much
// as it may fill, at the front before its listpack. So pushing and popping there moves nothing.
//
// What must hold: no chunk is empty; size() is the sum of the chunks' counts; no chunk but the
// first has room in front. Chunks may be smaller than they could be (what is taken out of the
// middle leaves room), and one that came with a payload may be larger than the limit, but not than
// kMaxForeignBytes.
//
// The bytes of a chunk are a page (parts.h), which may be on the device only. Who changes the list
// has loaded the chunks in which the change begins or ends; all others are left as they are.
//
// Where pages leave memory, a queue keeps those at its ends short, because the device reads and
// writes whole pages. A push leaves a written page alone and begins another, and such *crumbs* are
// joined when they would fill a page. The page at the consumers' end is cut up before it is
// written.
//
// Views into a chunk live until the next change.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "options/collection_limits.h"
#include "store/parts/parts.h"
#include "store/types/listpack.h"

namespace holdfast {

// What list_max_listpack_size allows for one listpack.
struct ChunkLimit {
  size_t bytes;
  uint64_t count;

  // In a list of these pages. Its chunks are as large as parts if it is large or kept in parts.
  static ChunkLimit of(const CollectionLimits& limits, const Parts* pages = nullptr);
  bool allows(size_t total, uint64_t elements) const { return total <= bytes && elements <= count; }
};

class Quicklist {
 public:
  static constexpr size_t kMaxForeignBytes = 64 * 1024;

  struct Chunk {
    Chunk* prev = nullptr;
    Chunk* next = nullptr;
    Part* page = nullptr;  // a listpack, or the bytes of one plain element
    uint32_t count = 0;    // elements

    bool cold() const { return page->data == nullptr; }
    bool plain() const { return page->count == 0; }
    Listpack pack() const { return Listpack(page->data); }
    size_t bytes() const { return page->size; }
  };

  // An element's chunk, and how many elements of the chunk are before it.
  struct Place {
    Chunk* chunk;
    uint32_t offset;
  };

  explicit Quicklist(std::shared_ptr<Parts> pages = std::make_shared<Parts>())
      : pages_(std::move(pages)) {}
  ~Quicklist();
  Quicklist(const Quicklist&) = delete;
  Quicklist& operator=(const Quicklist&) = delete;

  uint64_t size() const { return size_; }
  uint64_t chunks() const { return chunks_; }
  Parts& pages() const { return *pages_; }
  Chunk* first() const { return first_; }
  Chunk* last() const { return last_; }
  // REQUIRES: index < size().
  Place find(uint64_t index) const;
  size_t memory() const;  // as if all of it were in memory

  // Puts a listpack, which is taken over, behind all. An empty one is freed.
  void append_pack(char* pack, const ChunkLimit& limit);
  // Puts the last of pages() behind all.
  void append_page(Part& page);

  void push(bool front, std::string_view element, const ChunkLimit& limit);
  // REQUIRES: count <= size().
  void pop(bool front, uint64_t count);
  // Replaces the element at the index. REQUIRES: index < size().
  void set(uint64_t index, std::string_view element, const ChunkLimit& limit);
  // Puts the element before the one at the index. REQUIRES: index <= size().
  void insert(uint64_t index, std::string_view element, const ChunkLimit& limit);
  // Removes up to `count` elements equal to this one, from the front or from the back.
  void remove(bool front, uint64_t count, std::string_view element);
  // Loads the chunks that push() will change. Throws ValueUnreadable.
  void load_end(bool front) const;
  // Called before a checkpoint writes the pages. `first`: none was written yet.
  void shape_pages(bool first);
  // Loads the chunks that remove() will change. Throws ValueUnreadable.
  void load_equal(bool front, uint64_t count, std::string_view element) const;
  // Frees up to `limit` chunks from the front; gives how many.
  uint64_t drop_chunks(uint64_t limit);

  // If all elements are in one listpack in memory: the only chunk, else null.
  const Chunk* only_pack() const {
    return chunks_ == 1 && !first_->plain() && !first_->cold() ? first_ : nullptr;
  }

 private:
  static constexpr uint64_t kLongChunks = 16;

  Chunk* new_chunk(Chunk* before, std::string_view element, bool plain);
  Chunk* add_chunk(Chunk* before, char* data, size_t plain_size = 0);
  Chunk* link(Part& page, Chunk* before);
  void drop(Chunk* chunk);
  Listpack edit(Chunk* chunk);  // to change it anywhere
  // The chunk is that listpack now, of so many elements.
  void edited(Chunk* chunk, const Listpack& pack, uint64_t count);
  void put(Chunk* chunk, Listpack::Pos at, std::string_view element);
  bool is_long() const { return chunks_ >= kLongChunks || pages_->home() != nullptr; }
  bool is_sealed(const Chunk* end) const;
  std::vector<Chunk*> crumbs(bool front) const;
  Chunk* join(Chunk* first, Chunk* last);
  void join_all();
  void cut_up(Chunk* end);
  void give_memory(Chunk* chunk, bool front, const ChunkLimit& limit);
  void fit_memory(Chunk* chunk);
  bool put_into_room(std::string_view element);
  void pop_into_room(uint32_t count);
  void erase_at(Chunk* chunk, uint32_t offset);
  Chunk* split(Chunk* chunk, uint32_t offset);
  void merge_small(Chunk* chunk, const ChunkLimit& limit);

  Chunk* first_ = nullptr;
  Chunk* last_ = nullptr;
  uint64_t size_ = 0;
  uint64_t chunks_ = 0;
  std::shared_ptr<Parts> pages_;
  // Where elements are taken. Before the first pop, that is the end at which none are pushed.
  bool taken_at_front_ = true, popped_ = false;
};

// How often the element is among the bytes of a page, up to `most`.
uint64_t count_equal(const PartLabel& page, std::string_view bytes, std::string_view element,
                     uint64_t most);
// Removes up to `count` elements equal to this one from a listpack; gives how many.
uint64_t remove_from_pack(Listpack* pack, bool front, uint64_t count, std::string_view element);

}  // namespace holdfast

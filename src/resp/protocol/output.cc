// See output.h.
#include "resp/protocol/output.h"

#include <malloc.h>

#include <algorithm>
#include <cstdlib>
#include <new>
#include <vector>

#include "base/assert.h"
#include "base/large_pages.h"

namespace holdfast {

namespace {

// Chunks of the usual size that are free: a client's turn takes one and gives it back, and the
// allocator is slow with what is that large.
class SpareChunks {
 public:
  ~SpareChunks() {
    for (char* chunk : chunks_) std::free(chunk);
  }
  char* take() {
    if (chunks_.empty()) return static_cast<char*>(std::malloc(Output::kChunkBytes));
    char* chunk = chunks_.back();
    chunks_.pop_back();
    return chunk;
  }
  void give(char* chunk) {
    if (chunks_.size() == kMost) return std::free(chunk);
    chunks_.push_back(chunk);
  }

 private:
  static constexpr size_t kMost = 64;

  std::vector<char*> chunks_;
};
thread_local SpareChunks spare_chunks;

}  // namespace

size_t Output::used(size_t chunk) const {
  if (chunk + 1 < chunks_.size()) return chunks_[chunk].size;
  return static_cast<size_t>(end_ - chunks_[chunk].data);
}

void Output::add_chunk(size_t size) {
  if (size > end_at_ || appended_ > end_at_ - size) throw ReplyTooLong{};
  size_t capacity = std::max(size, kChunkBytes);
  if (bounded() && !allowance_.covers(owned_ + capacity)) throw ReplyTooLong{};
  char* data =
      capacity == kChunkBytes ? spare_chunks.take() : static_cast<char*>(std::malloc(capacity));
  if (data == nullptr) throw std::bad_alloc();
  prefer_large_pages(data, capacity);
  // The allocator rounds a size up, and whatever a client is not charged for counts as data. The
  // allowance of a single reply goes by its own bytes, so that rounding refuses none.
  if (capacity > kChunkBytes && !bounded()) capacity = malloc_usable_size(data);
  owned_ += capacity;
  push_chunk({data, 0, capacity, nullptr});
}

void Output::push_chunk(Chunk chunk) {
  if (!chunks_.empty()) chunks_.back().size = used(chunks_.size() - 1);
  allocated_ += chunk.capacity;
  end_ = chunk.data + chunk.size;
  room_ = chunk.room();
  chunks_.push_back(std::move(chunk));
}

void Output::free_chunk(const Chunk& chunk) {
  allocated_ -= chunk.capacity;
  if (chunk.shared != nullptr) return;
  owned_ -= chunk.capacity;
  if (chunk.capacity == kChunkBytes) return spare_chunks.give(chunk.data);
  std::free(chunk.data);
}

void Output::append_shared(const Bytes& bytes) {
  if (bytes->empty()) return;
  if (bytes->size() < kWorthSharing && !chunks_.empty()) {
    append(*bytes);
    return;
  }
  // Nothing writes through the pointer: a shared chunk has no room.
  push_chunk({const_cast<char*>(bytes->data()), bytes->size(), bytes->size(), bytes});
  appended_ += bytes->size();
}

void Output::append_part(const Output& other, uint64_t from, uint64_t to) {
  HF_ASSERT(other.sent_ <= from && from <= to && to <= other.appended_);
  uint64_t start = other.sent_ - other.first_offset_;
  for (size_t i = 0; i < other.chunks_.size() && start < to; start += other.used(i++)) {
    const Chunk& chunk = other.chunks_[i];
    const std::string_view all(chunk.data, other.used(i));
    if (start + all.size() <= from) continue;
    const std::string_view part = all.substr(0, to - start).substr(std::max(from, start) - start);
    const bool is_whole = chunk.shared != nullptr && part.size() == chunk.shared->size();
    is_whole ? append_shared(chunk.shared) : append(part);
  }
}

void Output::rewind(uint64_t position) {
  HF_ASSERT(position >= sent_);
  while (appended_ > position) {
    const size_t in_last = used(chunks_.size() - 1);
    const auto cut = static_cast<size_t>(std::min<uint64_t>(in_last, appended_ - position));
    appended_ -= cut;
    end_ -= cut;
    if (chunks_.back().shared == nullptr) room_ += cut;
    if (cut < in_last || chunks_.size() == 1) break;
    free_chunk(chunks_.back());
    chunks_.pop_back();
    end_ = chunks_.back().data + chunks_.back().size;
    room_ = chunks_.back().room();
  }
  while (!holds_.empty() && holds_.back().from >= position) holds_.pop_back();
  if (allocated_ > kChunkBytes && empty()) clear();  // Its client may have to wait for long.
}

void Output::fill(const Late& late, std::string_view bytes) {
  HF_ASSERT(bytes.size() <= kLateBytes);
  const bool last = late.chunk + 1 == chunks_.size();
  const char* behind = late.at + kLateBytes;
  const char* end = chunks_[late.chunk].data + used(late.chunk);
  std::memcpy(late.at, bytes.data(), bytes.size());
  std::memmove(late.at + bytes.size(), behind, static_cast<size_t>(end - behind));
  const size_t saved = kLateBytes - bytes.size();
  appended_ -= saved;
  if (last) {
    end_ -= saved;
    room_ += saved;
  } else {
    chunks_[late.chunk].size -= saved;
  }
}

void Output::hold_from(uint64_t position, const CommitPoint& what) {
  if (!holds_.empty() && holds_.back().from <= position && what.round == 0) {
    CommitPoint& last = holds_.back().what;
    if (last.shard != nullptr && last.shard == what.shard && last.shard->gathers(last.seq)) {
      last.seq = std::max(last.seq, what.seq);  // the two are committed at once
      return;
    }
  }
  if (holds_.empty()) return holds_.push_back({position, what});  // insert() would allocate
  // Nearly always behind all others; what a command pushed is held when its replies are already.
  auto at = holds_.end();
  while (at != holds_.begin() && std::prev(at)->from >= position) --at;
  const auto covers = [](const CommitPoint& a, const CommitPoint& b) {
    return a.shard == b.shard && a.seq >= b.seq && a.round >= b.round;
  };
  if (at != holds_.begin() && covers(std::prev(at)->what, what)) return;
  const auto covered =
      std::find_if(at, holds_.end(), [&](const Hold& hold) { return !covers(what, hold.what); });
  holds_.insert(holds_.erase(at, covered), {position, what});
}

bool Output::waits_for(const Shard& shard) const {
  return std::any_of(holds_.begin(), holds_.end(), [&shard](const Hold& hold) {
    return hold.what.shard == &shard && !hold.what.committed();
  });
}

size_t Output::gather(std::span<iovec> parts, uint64_t most, const Bytes** owners) const {
  uint64_t left = std::min(most, released() - sent_);
  size_t count = 0;
  size_t offset = first_offset_;
  for (const Chunk& chunk : chunks_) {
    if (left == 0 || count == parts.size()) break;
    char* const from = chunk.data + std::exchange(offset, 0);
    const char* const end = &chunk == &chunks_.back() ? end_ : chunk.data + chunk.size;
    const auto size = static_cast<size_t>(std::min<uint64_t>(end - from, left));
    if (size == 0) continue;
    if (owners != nullptr) owners[count] = chunk.shared ? &chunk.shared : nullptr;
    parts[count++] = {from, size};
    left -= size;
  }
  return count;
}

void Output::copy_from(uint64_t position, std::string* out) const {
  uint64_t left = appended_ - position;
  size_t i = chunks_.size();
  while (left > 0) {  // from the end, where it is
    const size_t size = used(--i);
    if (left <= size) {
      out->append(chunks_[i].data + size - left, left);
      break;
    }
    left -= size;
  }
  for (++i; i < chunks_.size(); ++i) out->append(chunks_[i].data, used(i));
}

void Output::copy_to(std::string* out) const {
  for (size_t i = 0; i < chunks_.size(); ++i) {
    const size_t skip = i == 0 ? first_offset_ : 0;
    out->append(chunks_[i].data + skip, used(i) - skip);
  }
}

void Output::consume(size_t size) {
  sent_ += size;
  if (sent_ == appended_) {
    clear();
    return;
  }
  first_offset_ += size;
  while (chunks_.size() > 1 && first_offset_ >= used(0)) {
    first_offset_ -= used(0);
    free_chunk(chunks_.front());
    chunks_.pop_front();
  }
}

// Keeps nothing: an idle session costs no buffer.
void Output::clear() {
  for (const Chunk& chunk : chunks_) free_chunk(chunk);
  chunks_.clear();
  holds_.clear();
  first_offset_ = 0;
  end_ = nullptr;
  room_ = 0;
  sent_ = appended_;
}

}  // namespace holdfast

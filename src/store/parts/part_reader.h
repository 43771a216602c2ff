// PartReader: gives the parts of a Hold one after the other, without making anybody wait for the
// device. What it reads does not stay in memory.
//
// Threads: the keyspace's.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/lifetime.h"
#include "store/parts/parts.h"

namespace holdfast {

class PartReader {
 public:
  // `arrived` is called when ready() may have become true; it may destroy the reader.
  PartReader(const Hold& hold, std::function<void()> arrived, bool forward = true)
      : hold_(hold),
        arrived_(std::move(arrived)),
        forward_(forward),
        unasked_(hold_.first(forward)) {}

  const Hold& hold() const { return hold_; }
  bool at_end() const { return unasked_ == nullptr && asked_.empty(); }
  // Whether take() can answer at once. Asks the device for the next parts. REQUIRES: !at_end().
  bool ready();
  // The part that take() gives next. REQUIRES: ready() was called.
  Part& next() const { return *asked_.front()->part; }
  struct Taken {
    const PartLabel& label;
    std::string_view bytes;  // valid until the next call, or the next change of the keyspace
  };
  // Waits for the device unless ready(). Throws ValueUnreadable. REQUIRES: !at_end().
  Taken take();
  uint64_t bytes_taken() const { return bytes_taken_; }

 private:
  static constexpr uint64_t kAheadBytes = 1 << 20;
  static constexpr size_t kAheadParts = 128;

  struct Asked {
    Part* part;
    bool fetched = false, on_its_way = false;
    std::string bytes = {};  // empty: they are in the part, or could not be fetched
  };

  void fetch(const std::shared_ptr<Asked>& asked);

  const Hold hold_;
  const std::function<void()> arrived_;
  const bool forward_;
  Part* unasked_;
  std::deque<std::shared_ptr<Asked>> asked_;
  uint64_t asked_bytes_ = 0, bytes_taken_ = 0;
  std::string bytes_;  // of the part that was taken last
  Lifetime lifetime_;
};

}  // namespace holdfast

// PlaceInLine: a paused command's place among those that take turns. The next one is woken when the
// first one leaves.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <utility>

namespace holdfast {

class PlaceInLine {
 public:
  using Line = std::list<std::function<void()>>;

  PlaceInLine(Line& line, std::function<void()> wake)
      : line_(line), place_(line.insert(line.end(), std::move(wake))) {}
  ~PlaceInLine() {
    const bool was_first = is_first();
    line_.erase(place_);
    if (was_first && !line_.empty()) line_.front()();
  }
  PlaceInLine(const PlaceInLine&) = delete;
  PlaceInLine& operator=(const PlaceInLine&) = delete;

  bool is_first() const { return place_ == line_.begin(); }
  int64_t length() const { return std::ssize(line_); }

 private:
  Line& line_;
  const Line::iterator place_;
};

}  // namespace holdfast

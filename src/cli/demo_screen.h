// DemoScreen: what `holdfast demo` prints: a line for each step and, on a terminal, a progress line
// below them. There is colour on a terminal unless NO_COLOR is set. Other output is plain ASCII.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"

namespace holdfast {

class DemoScreen {
 public:
  enum Mood : uint8_t { kGood, kBad, kBusy };

  // Prints the title.
  DemoScreen();

  void step(Mood mood, std::string_view text);
  void detail(std::string_view label, std::string_view value);
  void summary(uint64_t acknowledged, uint64_t lost, int64_t longest_pause_ms);

  // The progress line of writes is a chart of their rate, which fills up in `duration_ms`.
  void begin_writes(int64_t duration_ms);
  void show_writes(uint64_t acknowledged);
  void show_reads(uint64_t done, uint64_t total);
  void clear_progress();

 private:
  int64_t elapsed_ms() const;
  std::string paint(std::string_view style, std::string_view text) const;
  void print(const std::string& line);
  bool progress_is_due();
  void show_progress(const std::string& chart, const std::string& text);

  const bool terminal_, colours_;
  const MonoTime began_at_;
  int64_t shown_ms_ = 0;  // when the progress line was last drawn
  int64_t writes_began_ms_ = 0, column_ms_ = 1;
  std::vector<uint64_t> columns_;   // writes acknowledged in each
  uint64_t counted_ = 0;            // their sum
  size_t alarm_column_ = SIZE_MAX;  // in which the last kBad step fell
};

}  // namespace holdfast

// See demo_screen.h.
#include "cli/demo_screen.h"

#include <algorithm>
#include <cstdlib>

#include "cli/tool_output.h"

namespace holdfast {
namespace {

// Parameters of the terminal's "select graphic rendition".
constexpr std::string_view kStyleBold = "1", kStyleFaint = "2", kStyleLink = "36";
constexpr std::string_view kMoodStyles[] = {"1;32", "1;31", "1;33"};
constexpr size_t kChartColumns = 40;

std::string_view environment_value(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : value;
}

std::string with_commas(uint64_t number) {
  std::string text = std::to_string(number);
  for (size_t end = text.size(); end > 3; end -= 3) text.insert(end - 3, ",");
  return text;
}

// `height`: 0 to 7.
std::string_view chart_bar(size_t height) {
  constexpr std::string_view kBlocks[] = {"▁", "▂", "▃", "▄", "▅", "▆", "▇", "█"};
  return kBlocks[height];
}

}  // namespace

DemoScreen::DemoScreen()
    : terminal_(::isatty(STDOUT_FILENO) != 0 && environment_value("TERM") != "dumb"),
      colours_(terminal_ && environment_value("NO_COLOR").empty()),
      began_at_(RealClock().mono()) {
  print(paint(kStyleBold, "Holdfast demo: does an OK survive kill -9?") + "\n");
}

int64_t DemoScreen::elapsed_ms() const { return (RealClock().mono() - began_at_) / 1ms; }

std::string DemoScreen::paint(std::string_view style, std::string_view text) const {
  return colours_ ? fmt::format("\x1b[{}m{}\x1b[0m", style, text) : std::string(text);
}

void DemoScreen::print(const std::string& line) {
  clear_progress();
  say("{}", line);
  std::fflush(stdout);
  shown_ms_ = 0;
}

void DemoScreen::step(Mood mood, std::string_view text) {
  constexpr std::string_view kSymbols[] = {"✓", "✗", "↻"}, kLetters[] = {"+", "!", "~"};
  if (mood == kBad && !columns_.empty()) alarm_column_ = columns_.size() - 1;
  const std::string time = fmt::format("{:5.1f} s", static_cast<double>(elapsed_ms()) / 1000);
  print(fmt::format("{} {} {}", paint(kStyleFaint, time),
                    paint(kMoodStyles[mood], terminal_ ? kSymbols[mood] : kLetters[mood]),
                    mood == kBad ? paint(kMoodStyles[mood], text) : std::string(text)));
}

void DemoScreen::detail(std::string_view label, std::string_view value) {
  print(fmt::format("{:10}{:<10} {}", "", label, paint(kStyleLink, value)));
}

void DemoScreen::summary(uint64_t acknowledged, uint64_t lost, int64_t longest_pause_ms) {
  const auto row = [this](std::string_view label, std::string_view style, std::string_view value) {
    print(fmt::format("{:10}{:<20} {}", "", label, paint(style, fmt::format("{:>9}", value))));
  };
  print("");
  row("Acknowledged writes", kStyleBold, with_commas(acknowledged));
  row("Lost", kMoodStyles[lost == 0 ? kGood : kBad], with_commas(lost));
  row("Longest pause", kStyleBold, with_commas(longest_pause_ms) + " ms");
}

void DemoScreen::begin_writes(int64_t duration_ms) {
  writes_began_ms_ = elapsed_ms();
  column_ms_ = duration_ms / static_cast<int64_t>(kChartColumns) + 1;
}

void DemoScreen::show_writes(uint64_t acknowledged) {
  const auto column = static_cast<size_t>((elapsed_ms() - writes_began_ms_) / column_ms_);
  columns_.resize(column + 1);
  columns_.back() += acknowledged - std::exchange(counted_, acknowledged);
  if (!progress_is_due()) return;
  const uint64_t highest = std::max<uint64_t>(1, std::ranges::max(columns_));
  const size_t first = column > kChartColumns ? column - kChartColumns : 0;
  std::string chart;
  for (size_t i = first; i < column; ++i) {
    const bool alarm = i >= alarm_column_ && i - alarm_column_ < 2;
    chart += paint(kMoodStyles[alarm ? kBad : kGood], chart_bar(columns_[i] * 7 / highest));
  }
  chart += paint(kStyleFaint, std::string(first + kChartColumns - column, '.'));
  show_progress(chart, with_commas(acknowledged) + " acknowledged");
}

void DemoScreen::show_reads(uint64_t done, uint64_t total) {
  if (!progress_is_due()) return;
  const size_t filled = done * kChartColumns / total;
  std::string bar;
  for (size_t i = 0; i < filled; ++i) bar += chart_bar(7);
  show_progress(
      paint(kStyleLink, bar) + paint(kStyleFaint, std::string(kChartColumns - filled, '.')),
      with_commas(done) + " read back");
}

bool DemoScreen::progress_is_due() {
  constexpr int64_t kFrameMs = 50;
  if (!terminal_ || elapsed_ms() - shown_ms_ < kFrameMs) return false;
  shown_ms_ = elapsed_ms();
  return true;
}

void DemoScreen::show_progress(const std::string& chart, const std::string& text) {
  std::printf("\r%10s%s %s\x1b[K", "", chart.c_str(), text.c_str());
  std::fflush(stdout);
}

void DemoScreen::clear_progress() {
  if (terminal_) std::fputs("\r\x1b[K", stdout);
  std::fflush(stdout);
}

}  // namespace holdfast

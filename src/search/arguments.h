// Arguments: reads the words of an FT command one after the other. After the first fault it is at
// the end, so a parser needs to look at status() only once.
#pragma once

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>

#include "base/status.h"
#include "base/text/double_text.h"
#include "base/text/parse_number.h"
#include "base/text/plain_text.h"

namespace holdfast::search {

using Words = std::span<const std::string_view>;

// A user's word, as an error shows it.
inline std::string shown(std::string_view word) {
  constexpr size_t kMostShown = 100;
  return '`' + std::string(word.substr(0, kMostShown)) + '`';
}

class Arguments {
 public:
  explicit Arguments(Words words) : rest_(words) {}

  bool at_end() const { return rest_.empty(); }
  // The message of a fault is the whole error reply.
  const Status& status() const { return status_; }
  void fail(std::string error) {
    if (status_.ok()) status_ = Status::invalid(std::move(error));
    rest_ = {};
  }
  // Refuses the next word. Redis has those in `unsupported`.
  void refuse_next(std::initializer_list<std::string_view> unsupported = {}) {
    for (const std::string_view word : unsupported) {
      if (take(word)) return fail("ERR " + std::string(word) + " is not supported; see LIMITS.md");
    }
    if (!at_end()) fail("ERR Unknown argument " + shown(rest_[0]));
  }

  // Takes the next word if it is this one, in any letter case.
  bool take(std::string_view word) {
    if (at_end() || !equals_ignoring_case(rest_[0], word)) return false;
    option_ = word;
    rest_ = rest_.subspan(1);
    return true;
  }
  bool take_any(std::initializer_list<std::string_view> words) {
    return std::ranges::any_of(words, [this](std::string_view word) { return take(word); });
  }
  Words next(uint64_t count) {
    if (count > rest_.size()) fail("ERR too few arguments after " + std::string(option_));
    const Words taken = rest_.first(status_.ok() ? count : 0);
    rest_ = rest_.subspan(taken.size());
    return taken;
  }
  std::string_view next() {
    const Words one = next(1);
    return one.empty() ? std::string_view() : one[0];
  }
  uint64_t count() {
    int64_t value = 0;
    if (parse_number(next(), &value) == std::errc() && value >= 0) return value;
    fail("ERR " + std::string(option_) + " needs a whole number that is not negative");
    return 0;
  }
  double number() {
    double value = 0;
    if (parse_double(next(), &value) && std::isfinite(value) && value >= 0) return value;
    fail("ERR " + std::string(option_) + " needs a number that is not negative");
    return 0;
  }
  // A count, and then so many words.
  Words counted() { return next(count()); }

 private:
  Words rest_;
  std::string_view option_ = "the command";  // the last one that was taken
  Status status_;
};

}  // namespace holdfast::search

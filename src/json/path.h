// Path: which parts of a document a command means.
//
// A path that begins with $ is JSONPath, as in RFC 9535 but without regular expressions. As in
// Redis, a name after a dot may also begin with a digit and have the characters - : / # $ @, and a
// dot may stand before a bracket. Any other path is a *legacy* path, which lacks the $, and of
// whose matches commands show only one. Pure; any bytes are safe.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace holdfast::json {

struct Expression;

struct Selector {
  enum Kind : uint8_t { kName, kIndex, kSlice, kAll, kFilter };

  Kind kind = kAll;
  std::string name = {};                        // as it stands between quotes
  std::optional<int64_t> start = {}, end = {};  // kIndex has a start
  int64_t step = 1;
  std::shared_ptr<const Expression> filter = {};
};

struct Segment {
  bool descends = false;  // ".."
  std::vector<Selector> selectors;

  bool is_singular() const {
    return !descends && selectors.size() == 1 && selectors[0].kind <= Selector::kIndex;
  }
};

struct Path {
  std::vector<Segment> segments;
  bool legacy = false;
  bool relative = false;  // within a filter: it begins with @

  // Refuses a text of over 64 KiB.
  static Result<Path> parse(std::string_view text);
  // Also takes a longer text, if it has only names and positions. So path_of() any place is taken,
  // which is how followers and backups get an edit.
  static Result<Path> parse_of_command(std::string_view text);

  bool is_root() const { return segments.empty(); }
  // It has at most one match in any document.
  bool is_singular() const;
  bool has_filter() const;
};

// A part of a filter.
struct Expression {
  enum Kind : uint8_t {
    kOr,
    kAnd,
    kNot,
    kEqual,
    kLess,
    kLessOrEqual,
    kPath,  // true if it has a match; as an operand, its value
    kLiteral,
    kLength,
    kCount,
    kValue,
  };

  Kind kind;
  std::vector<Expression> operands = {};
  Path path = {};
  std::string literal = {};  // in normal form
};

}  // namespace holdfast::json

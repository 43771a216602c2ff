// See select.h.
#include "json/select.h"

#include <algorithm>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace holdfast::json {
namespace {

using Visit = std::function<void(const Value&, const Place&)>;

constexpr int64_t kWorkPerByte = 4;
constexpr size_t kBytesPerWork = 16;
constexpr int64_t kWorkOfRun = 128;

// The elements from `first` up to `end`, which is not included.
struct Span {
  int64_t first, end;
};

Span span_of(const Selector& slice, int64_t length) {
  const auto within = [length](int64_t index, int64_t shift) {
    return std::clamp((index < 0 ? index + length : index) + shift, int64_t{0}, length);
  };
  if (slice.step > 0) {
    return {within(slice.start.value_or(0), 0), within(slice.end.value_or(length), 0)};
  }
  return {slice.end ? within(*slice.end, 1) : 0, within(slice.start.value_or(length), 1)};
}

class Selection {
 public:
  Selection(const Value& root, int64_t* work, const Visit& visit)
      : root_(root), work_(work), visit_(visit) {}

  void walk(std::span<const Segment> segments, const Value& value) {
    if (!spend(value)) return;
    if (segments.empty()) return visit_(value, place_);
    if (!value.is_container()) return;
    for (const Selector& selector : segments[0].selectors) {
      if (spend(value)) apply(selector, segments.subspan(1), value);
    }
    for (Children child(value); segments[0].descends && *work_ > 0 && child.next();) {
      if (child.value().is_container()) enter(step_to(child, value), segments, child.value());
    }
  }

 private:
  bool spend(const Value& value) {
    *work_ -= value.tree() != nullptr ? kWorkOfRun
                                      : static_cast<int64_t>(1 + value.bytes() / kBytesPerWork);
    return *work_ > 0;
  }
  bool are_equal(const Value& a, const Value& b) {
    const int64_t before = *work_ * int64_t{kBytesPerWork};
    int64_t bytes_left = before;
    const bool result = equal(a, b, Numbers::kByValue, &bytes_left);
    *work_ -= (before - bytes_left) / int64_t{kBytesPerWork};
    return result;
  }

  static Step step_to(const Children& child, const Value& parent) {
    return parent.kind() == Kind::kArray ? Step{child.index()}
                                         : Step{.name = std::string(child.name())};
  }
  void enter(Step step, std::span<const Segment> segments, const Value& value) {
    place_.push_back(std::move(step));
    walk(segments, value);
    place_.pop_back();
  }

  void apply(const Selector& selector, std::span<const Segment> rest, const Value& value) {
    if (selector.kind == Selector::kName) {
      if (selector.name.size() > value.bytes()) return;  // A tree would hash all of the name.
      const std::optional<Value> member = value.member(selector.name);
      if (member) enter({.name = selector.name}, rest, *member);
    } else if (selector.kind == Selector::kAll || selector.kind == Selector::kFilter) {
      for (Children child(value); --*work_ > 0 && child.next();) {
        if (selector.kind == Selector::kAll || holds(*selector.filter, child.value())) {
          enter(step_to(child, value), rest, child.value());
        }
      }
    } else if (value.kind() == Kind::kArray && selector.kind == Selector::kSlice) {
      if (selector.step != 0) slice(selector, rest, value);
    } else if (value.kind() == Kind::kArray) {
      const int64_t index = *selector.start + (*selector.start < 0 ? length_of(value) : 0);
      const auto element = index < 0 ? std::nullopt : value.element(static_cast<size_t>(index));
      if (element) enter({static_cast<size_t>(index)}, rest, *element);
    }
  }

  static int64_t length_of(const Value& array) { return static_cast<int64_t>(array.length()); }

  void slice(const Selector& selector, std::span<const Segment> rest, const Value& array) {
    const auto [first, end] = span_of(selector, length_of(array));
    std::vector<std::pair<size_t, Value>> backwards;
    Children child(array, static_cast<size_t>(first));
    for (int64_t i = first; i < end && --*work_ > 0 && child.next(); ++i) {
      if (selector.step > 0 && (i - first) % selector.step == 0) {
        enter({child.index()}, rest, child.value());
      } else if (selector.step < 0 && (end - 1 - i) % selector.step == 0) {
        backwards.emplace_back(child.index(), child.value());
      }
    }
    for (auto each = backwards.rbegin(); each != backwards.rend(); ++each) {
      enter({each->first}, rest, each->second);
    }
  }

  // --- filters ---

  struct Matches {
    size_t count = 0;
    Value last;
  };
  Matches matches_of(const Path& path, const Value& current) {
    Matches matches;
    const Visit note = [&matches](const Value& value, const Place&) {
      matches = {matches.count + 1, value};
    };
    Selection(root_, work_, note).walk(path.segments, path.relative ? current : root_);
    return matches;
  }

  // A number that is computed is put into `digits`.
  std::optional<Value> value_of(const Expression& operand, const Value& current,
                                std::string* digits) {
    const auto number = [digits](size_t n) { return Value(*digits = std::to_string(n)); };
    if (operand.kind == Expression::kLiteral) {
      *work_ -= static_cast<int64_t>(operand.literal.size() / kBytesPerWork);
      return Value(operand.literal);
    }
    if (operand.kind != Expression::kLength) {
      const Path& path = operand.operands.empty() ? operand.path : operand.operands[0].path;
      const Matches matches = matches_of(path, current);
      if (operand.kind == Expression::kCount) return number(matches.count);
      return matches.count == 1 ? std::optional(matches.last) : std::nullopt;
    }
    const std::optional<Value> of = value_of(operand.operands[0], current, digits);
    if (of && of->is_container()) return number(of->length());
    if (!of || of->kind() != Kind::kString) return std::nullopt;
    std::string scratch;
    const auto begins_character = [](char c) { return (c & 0xc0) != 0x80; };
    return number(
        static_cast<size_t>(std::ranges::count_if(of->string(&scratch), begins_character)));
  }

  bool holds(const Expression& test, const Value& current) {
    const auto operand_holds = [&](const Expression& each) { return holds(each, current); };
    if (--*work_ <= 0) return false;
    if (test.kind == Expression::kOr) return std::ranges::any_of(test.operands, operand_holds);
    if (test.kind == Expression::kAnd) return std::ranges::all_of(test.operands, operand_holds);
    if (test.kind == Expression::kNot) return !operand_holds(test.operands[0]);
    if (test.kind == Expression::kPath) return matches_of(test.path, current).count > 0;
    std::string left_digits, right_digits;
    const std::optional<Value> left = value_of(test.operands[0], current, &left_digits);
    const std::optional<Value> right = value_of(test.operands[1], current, &right_digits);
    if (!left || !right) return test.kind != Expression::kLess && !left && !right;
    if (test.kind != Expression::kEqual && less(*left, *right)) return true;
    return test.kind != Expression::kLess && are_equal(*left, *right);
  }

  const Value root_;
  int64_t* const work_;  // what is left of it
  const Visit& visit_;
  Place place_;
};

}  // namespace

// A unit of work is a look at one child, or at some bytes of text.
bool select(const Path& path, const Value& root, StepBudget& steps, const Visit& visit) {
  constexpr int64_t kStepsOfWork = 12, kPassesOfPath = 4, kLeastOfPath = 8 * kWorkOfRun;
  const auto bytes = static_cast<int64_t>(root.bytes());
  int64_t work = std::max<int64_t>(steps.left, 0) / kStepsOfWork + kLeastOfPath +
                 (steps.is_new(root.address()) ? kWorkPerByte * bytes
                                               : kPassesOfPath * bytes / int64_t{kBytesPerWork});
  Selection(root, &work, visit).walk(path.segments, root);
  steps.left = work * kStepsOfWork;
  return work > 0;
}

}  // namespace holdfast::json

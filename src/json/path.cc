// See path.h. The parser follows the grammar of RFC 9535, one function for each rule.
#include "json/path.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <utility>

#include "json/parse.h"
#include "json/text.h"

namespace holdfast::json {
namespace {

constexpr size_t kMaxPathBytes = 64 << 10;
constexpr const char* kPathTooLong = "a path may have at most 64 KiB";
constexpr int kMaxFilterDepth = 32;
constexpr int64_t kMaxIndex = (int64_t{1} << 53) - 1;
constexpr std::string_view kBlanks = " \t\r\n";

bool is_one_of(char c, std::string_view all) { return all.find(c) != std::string_view::npos; }
bool is_in_name(char c) {
  return c < 0 || std::isalnum(static_cast<unsigned char>(c)) != 0 || is_one_of(c, "_-:/#$@");
}

Expression of_two(Expression::Kind kind, Expression a, Expression b) {
  Expression both{kind};
  both.operands.push_back(std::move(a));
  both.operands.push_back(std::move(b));
  return both;
}

Expression negated(Expression what) {
  Expression negation{Expression::kNot};
  negation.operands.push_back(std::move(what));
  return negation;
}

// After the first fault, the parser is at the end of its text, so all rules end at once.
class PathParser {
 public:
  explicit PathParser(std::string_view text) : text_(text) {}

  Result<Path> run() {
    Path path;
    path.legacy = !text_.starts_with('$') || (text_.size() > 1 && is_in_name(text_[1]));
    if (text_ == "." || (!path.legacy && text_ == "$")) return path;
    if (!path.legacy) {
      take("$");
    } else if (peek() != '.' && peek() != '[') {
      path.segments.push_back({false, {shorthand()}});
    }
    segments(&path);
    if (at_ < text_.size()) fail("a dot or a bracket");
    if (is_long() && (!fault_.empty() || !path.is_singular())) return Status::invalid(kPathTooLong);
    if (!fault_.empty()) return Status::invalid(fault_);
    return path;
  }

 private:
  // Lists and filters are not read in a long path, because they take far more memory than text.
  bool is_long() const { return text_.size() > kMaxPathBytes; }
  char peek() const { return at_ < text_.size() ? text_[at_] : '\0'; }
  bool take(std::string_view token) {
    if (!text_.substr(at_).starts_with(token)) return false;
    at_ += token.size();
    return true;
  }
  void skip_blanks() { at_ = std::min(text_.find_first_not_of(kBlanks, at_), text_.size()); }
  // Takes the token with the blanks around it, or nothing.
  bool take_spaced(std::string_view token) {
    const size_t before = at_;
    skip_blanks();
    const bool taken = take(token);
    skip_blanks();
    if (!taken) at_ = before;
    return taken;
  }
  void refuse(std::string_view why) {
    if (fault_.empty()) fault_ = fmt::format("at character {} of the path, {}", at_ + 1, why);
    at_ = text_.size();
  }
  void fail(std::string_view expected) { refuse(fmt::format("{} must follow", expected)); }
  void close(std::string_view bracket) {
    skip_blanks();
    if (!take(bracket)) fail(fmt::format("'{}'", bracket));
  }

  void segments(Path* path) {
    while (true) {
      const size_t before = at_;
      skip_blanks();
      if (peek() != '.' && peek() != '[') {
        at_ = before;
        return;
      }
      if (path->segments.size() > kMaxDepth) return refuse("it nests too deep");
      Segment& segment = path->segments.emplace_back();
      segment.descends = take("..");
      if (!segment.descends) take(".");
      if (!take("[")) {
        segment.selectors.push_back(shorthand());
        continue;
      }
      skip_blanks();
      do segment.selectors.push_back(selector());
      while (!is_long() && take_spaced(","));
      close("]");
    }
  }

  Selector shorthand() {
    if (take("*")) return {Selector::kAll};
    const size_t begin = at_;
    while (is_in_name(peek())) ++at_;
    if (at_ == begin) fail("a name");
    return name_of('"' + std::string(text_.substr(begin, at_ - begin)) + '"');
  }

  std::string normal_string(std::string_view string) {
    std::string normal;
    if (parse(string, &normal).ok()) return normal;
    refuse("a string has a wrong escape, a control character, or is not UTF-8");
    return "\"\"";
  }
  Selector name_of(std::string_view string) {
    const bool plain = std::ranges::all_of(string, [](char c) { return c >= ' ' && c != '\\'; });
    if (plain) return {Selector::kName, std::string(without_quotes(string))};
    return {Selector::kName, std::string(without_quotes(normal_string(string)))};
  }

  // Gives a string in either kind of quotes as JSON would have it.
  std::string quoted_string() {
    const char quote = text_[at_++];
    std::string string = "\"";
    while (at_ < text_.size() && peek() != quote) {
      if (quote == '\'' && text_.substr(at_).starts_with("\\\"")) fail("another escape");
      if (quote == '\'' && take("\\'")) {
        string += '\'';
      } else if (take("\"")) {
        string += "\\\"";
      } else {
        const std::string_view next = text_.substr(at_, peek() == '\\' ? 2 : 1);
        string += next;
        at_ += next.size();
      }
    }
    if (!take({&quote, 1})) fail("a quote");
    return string + '"';
  }

  Selector selector() {
    if (peek() == '"' || peek() == '\'') return name_of(quoted_string());
    if (take("*")) return {Selector::kAll};
    if (!is_long() && take_spaced("?")) {
      return {.kind = Selector::kFilter, .filter = std::make_shared<Expression>(disjunction())};
    }
    Selector slice{.kind = Selector::kIndex, .start = integer()};
    if (take_spaced(":")) {
      slice.kind = Selector::kSlice;
      slice.end = integer();
      if (take_spaced(":")) slice.step = integer().value_or(1);
    } else if (!slice.start) {
      fail("a name in quotes, a position, a slice, * or a filter");
    }
    return slice;
  }

  std::optional<int64_t> integer() {
    if (peek() != '-' && std::isdigit(static_cast<unsigned char>(peek())) == 0) return std::nullopt;
    const std::string_view digits = text_.substr(at_, number_length(text_.substr(at_)));
    const std::optional<int64_t> value = to_integer(digits);
    if (!value || digits == "-0" || *value > kMaxIndex || *value < -kMaxIndex) {
      fail("an integer below 2^53");
      return 0;
    }
    at_ += digits.size();
    return value;
  }

  // --- filters ---

  Expression list(Expression::Kind kind, std::string_view between,
                  Expression (PathParser::*rule)()) {
    Expression all{kind};
    do all.operands.push_back((this->*rule)());
    while (take_spaced(between));
    return all;
  }
  Expression disjunction() {
    if (++depth_ > kMaxFilterDepth) refuse("it nests too deep");
    Expression any = list(Expression::kOr, "||", &PathParser::conjunction);
    --depth_;
    return any;
  }
  Expression conjunction() { return list(Expression::kAnd, "&&", &PathParser::condition); }

  Expression condition() {
    const bool negates = take_spaced("!");
    Expression test{Expression::kPath};
    if (take_spaced("(")) {
      test = disjunction();
      close(")");
    } else {
      test = operand();
      if (!negates && is_compared()) return comparison(std::move(test));
      if (test.kind != Expression::kPath) fail("a comparison");
    }
    return negates ? negated(std::move(test)) : test;
  }

  bool is_compared() {
    const size_t next = text_.find_first_not_of(kBlanks, at_);
    return next != std::string_view::npos && is_one_of(text_[next], "=!<>");
  }

  Expression comparison(Expression left) {
    if (take_spaced("=~")) refuse("regular expressions are not supported");
    for (const std::string_view sign : {"==", "!=", "<=", ">=", "<", ">"}) {
      if (!take_spaced(sign)) continue;
      Expression right = operand();
      expect_value(left);
      expect_value(right);
      if (sign[0] == '>') std::swap(left, right);
      const auto kind = is_one_of(sign[0], "=!") ? Expression::kEqual
                        : sign.size() == 2       ? Expression::kLessOrEqual
                                                 : Expression::kLess;
      Expression compared = of_two(kind, std::move(left), std::move(right));
      return sign == "!=" ? negated(std::move(compared)) : compared;
    }
    fail("a comparison");
    return left;
  }

  void expect_value(const Expression& operand) {
    if (operand.kind == Expression::kPath && !operand.path.is_singular()) {
      refuse("one value is needed, but the path before may have several");
    }
  }

  Expression operand() {
    Expression result{Expression::kLiteral};
    if (peek() == '@' || peek() == '$') {
      result.kind = Expression::kPath;
      result.path.relative = text_[at_++] == '@';
      segments(&result.path);
    } else if (peek() == '"' || peek() == '\'') {
      result.literal = normal_string(quoted_string());
    } else if (const size_t length = number_length(text_.substr(at_)); length > 0) {
      result.literal = text_.substr(at_, length);
      at_ += length;
    } else {
      return word();
    }
    return result;
  }

  Expression word() {
    for (const std::string_view literal : {"true", "false", "null"}) {
      if (take(literal)) return {.kind = Expression::kLiteral, .literal = std::string(literal)};
    }
    if (take("length(")) return call(Expression::kLength);
    if (take("count(")) return call(Expression::kCount);
    if (take("value(")) return call(Expression::kValue);
    if (take("match(") || take("search(")) refuse("regular expressions are not supported");
    fail("a value, a path or a function");
    return {Expression::kPath};
  }

  Expression call(Expression::Kind function) {
    if (++depth_ > kMaxFilterDepth) refuse("it nests too deep");
    skip_blanks();
    Expression result{function};
    const Expression& argument = result.operands.emplace_back(operand());
    if (function == Expression::kLength) {
      expect_value(argument);
    } else if (argument.kind != Expression::kPath) {
      refuse("count() and value() take a path");
    }
    close(")");
    --depth_;
    return result;
  }

  const std::string_view text_;
  size_t at_ = 0;
  int depth_ = 0;
  std::string fault_;
};

}  // namespace

Result<Path> Path::parse(std::string_view text) {
  if (text.size() > kMaxPathBytes) return Status::invalid(kPathTooLong);
  return PathParser(text).run();
}

Result<Path> Path::parse_of_command(std::string_view text) { return PathParser(text).run(); }

bool Path::is_singular() const { return std::ranges::all_of(segments, &Segment::is_singular); }

bool Path::has_filter() const {
  return std::ranges::any_of(segments, [](const Segment& segment) {
    return std::ranges::count(segment.selectors, Selector::kFilter, &Selector::kind) > 0;
  });
}

}  // namespace holdfast::json

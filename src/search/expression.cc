// See expression.h.
#include "search/expression.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <cmath>

#include "base/text/double_text.h"
#include "search/arguments.h"
#include "search/words.h"

namespace holdfast::search {
namespace {

// The signs by how loosely they bind. A sign comes before any that it begins with.
constexpr std::string_view kSignLevels[][6] = {
    {"||"}, {"&&"}, {"==", "!=", "<=", ">=", "<", ">"}, {"+", "-"}, {"*", "/", "%"}, {"^"}};

struct NumberFunction {
  std::string_view name;
  double (*compute)(double);
};
constexpr NumberFunction kNumberFunctions[] = {
    {"abs", std::fabs}, {"ceil", std::ceil}, {"floor", std::floor}, {"sqrt", std::sqrt},
    {"log", std::log},  {"log2", std::log2}, {"exp", std::exp}};
constexpr std::string_view kOtherFunctions[] = {"exists", "lower", "strlen"};

const NumberFunction* number_function(std::string_view name) {
  const auto* found = std::ranges::find(kNumberFunctions, name, &NumberFunction::name);
  return found == std::end(kNumberFunctions) ? nullptr : found;
}

Datum as_datum(double number) { return std::isnan(number) ? Datum() : Datum(number); }
Datum as_truth(bool holds) { return holds ? 1.0 : 0.0; }
bool is_nothing(const Datum& datum) { return std::holds_alternative<std::monostate>(datum); }

Datum unary_result(std::string_view operation, const Datum& x) {
  if (operation == "!") return as_truth(!is_true(x));
  if (operation == "exists") return as_truth(!is_nothing(x));
  if (is_nothing(x)) return {};
  if (operation == "lower") return folded(text_of(x));
  if (operation == "strlen") return static_cast<double>(text_of(x).size());
  const double number = number_of(x).value_or(NAN);
  return as_datum(operation == "-" ? -number : number_function(operation)->compute(number));
}

Datum binary_result(std::string_view sign, const Datum& a, const Datum& b) {
  if (sign == "||") return as_truth(is_true(a) || is_true(b));
  if (sign == "&&") return as_truth(is_true(a) && is_true(b));
  if (is_nothing(a) || is_nothing(b)) return {};
  if (sign == "==" || sign == "!=") return as_truth((compare(a, b) == 0) == (sign == "=="));
  if (sign[0] == '<') return as_truth(compare(a, b) < (sign == "<=" ? 1 : 0));
  if (sign[0] == '>') return as_truth(compare(b, a) < (sign == ">=" ? 1 : 0));
  const double x = number_of(a).value_or(NAN), y = number_of(b).value_or(NAN);
  return as_datum(sign == "+"   ? x + y
                  : sign == "-" ? x - y
                  : sign == "*" ? x * y
                  : sign == "/" ? x / y
                  : sign == "%" ? std::fmod(x, y)
                                : std::pow(x, y));
}

class ExpressionParser {
 public:
  explicit ExpressionParser(std::string_view text) : rest_(text) {}

  Result<Expression> run() {
    Expression all = binary(0);
    if (!trimmed(rest_).empty()) fail();
    if (fault_) return Status::invalid("ERR an expression cannot be read at " + shown(*fault_));
    return all;
  }

 private:
  // This bounds the depth too.
  static constexpr int kMaxOperands = 500;

  void fail() {
    if (!fault_) fault_ = rest_;
    rest_ = {};
  }
  bool take(std::string_view token) {
    rest_ = trimmed(rest_);
    if (token.empty() || !rest_.starts_with(token)) return false;
    rest_.remove_prefix(token.size());
    return true;
  }
  std::string word() {
    const auto is_part = [](char c) {
      return c < 0 || c == '_' || c == '.' || std::isalnum(c) != 0;
    };
    size_t size = 0;
    while (size < rest_.size() && is_part(rest_[size])) ++size;
    const bool has_exponent = size > 1 && std::isdigit(static_cast<unsigned char>(rest_[0])) != 0 &&
                              (rest_[size - 1] | 0x20) == 'e';
    if (has_exponent && size < rest_.size()) {
      for (++size; size < rest_.size() && is_part(rest_[size]);) ++size;
    }
    const std::string taken(rest_.substr(0, size));
    rest_.remove_prefix(size);
    return taken;
  }
  static Expression applied(std::string_view operation, Expression operand) {
    Expression result{std::string(operation)};
    result.operands.push_back(std::move(operand));
    return result;
  }

  Expression binary(size_t level) {
    if (level == std::size(kSignLevels)) return operand();
    Expression left = binary(level + 1);
    while (true) {
      const auto* sign =
          std::ranges::find_if(kSignLevels[level], [this](auto s) { return take(s); });
      if (sign == std::end(kSignLevels[level])) return left;
      left = applied(*sign, std::move(left));
      left.operands.push_back(binary(level + 1));
    }
  }

  Expression closed() {
    Expression inner = binary(0);
    if (!take(")")) fail();
    return inner;
  }

  Expression string(char quote) {
    std::string text;
    for (; !rest_.empty() && rest_[0] != quote; rest_.remove_prefix(1)) {
      if (rest_[0] == '\\' && rest_.size() > 1) rest_.remove_prefix(1);
      text += rest_[0];
    }
    if (!take({&quote, 1})) fail();
    return {{}, text};
  }

  Expression operand() {
    if (++operands_ > kMaxOperands) fail();
    if (take("(")) return closed();
    if (take("!")) return applied("!", operand());
    if (take("-")) return applied("-", operand());
    if (take("'")) return string('\'');
    if (take("\"")) return string('"');
    if (take("@")) return {"@", word()};
    const std::string_view before = rest_;
    const std::string name = word();
    if (double number = 0; parse_double(name, &number)) return {{}, number};
    const bool known =
        number_function(name) != nullptr || std::ranges::count(kOtherFunctions, name) > 0;
    if (known && take("(")) return applied(name, closed());
    rest_ = before;
    fail();
    return {};
  }

  std::string_view rest_;
  std::optional<std::string_view> fault_;  // the rest at the first one
  int operands_ = 0;
};

}  // namespace

const Datum& property(const Properties& row, std::string_view name) {
  static const Datum nothing;
  const auto found = std::ranges::find(row, name, &Properties::value_type::first);
  return found == row.end() ? nothing : found->second;
}

std::optional<double> number_of(const Datum& datum) {
  if (const double* number = std::get_if<double>(&datum)) return *number;
  const std::string* text = std::get_if<std::string>(&datum);
  double number = 0;
  return text != nullptr && parse_double(trimmed(*text), &number) ? std::optional(number)
                                                                  : std::nullopt;
}

std::string text_of(const Datum& datum) {
  if (const std::string* text = std::get_if<std::string>(&datum)) return *text;
  const double* number = std::get_if<double>(&datum);
  if (number == nullptr) return {};
  char digits[kMaxDoubleText];
  return *number == std::floor(*number) ? std::string(format_double(*number, digits))
                                        : fmt::format("{:.12g}", *number);
}

bool is_true(const Datum& datum) {
  const std::optional<double> number = number_of(datum);
  return number ? *number != 0 : !text_of(datum).empty();
}

int compare(const Datum& a, const Datum& b) {
  const std::optional<double> x = number_of(a), y = number_of(b);
  if (x && y) return *x < *y ? -1 : *x > *y ? 1 : 0;
  if (x || y) return x ? -1 : 1;
  if (is_nothing(a) != is_nothing(b)) return is_nothing(a) ? 1 : -1;
  return text_of(a).compare(text_of(b));
}

Result<Expression> Expression::parse(std::string_view text) { return ExpressionParser(text).run(); }

Datum Expression::evaluate(const Properties& row) const {
  if (operands.empty()) return operation.empty() ? constant : property(row, text_of(constant));
  if (operands.size() == 1) return unary_result(operation, operands[0].evaluate(row));
  return binary_result(operation, operands[0].evaluate(row), operands[1].evaluate(row));
}

void Expression::add_properties(std::vector<std::string>* names) const {
  if (operation == "@") names->push_back(text_of(constant));
  for (const Expression& operand : operands) operand.add_properties(names);
}

}  // namespace holdfast::search

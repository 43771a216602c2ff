// See expression.h.
#include "search/aggregate/expression.h"

#include <algorithm>
#include <cctype>
#include <cmath>

#include "base/text/double_text.h"
#include "search/arguments.h"
#include "search/words.h"

namespace holdfast::search {
namespace {

Datum as_truth(bool holds) { return holds ? 1.0 : 0.0; }

// A text counts as a number only beside a number. Two texts are compared by their bytes.
int order_of(Function::Operands x) {
  if (x[0].index() == x[1].index()) return compare(x[0], x[1]);
  const std::optional<double> a = number_of(x[0]), b = number_of(x[1]);
  return a && b ? compare(*a, *b) : compare(x[0], x[1]);
}

template <typename Holds>
Datum comparison(Function::Operands x) {
  return as_truth(Holds()(order_of(x), 0));
}

template <typename Holds>
Datum logic(Function::Operands x) {
  return as_truth(Holds()(is_true(x[0]), is_true(x[1])));
}

template <auto kCompute>
constexpr Function arithmetic(std::string_view sign) {
  const auto compute = [](Function::Operands x) {
    const std::optional<double> a = operand_of(x[0]), b = operand_of(x[1]);
    return a && b ? as_result(kCompute(*a, *b)) : Datum();
  };
  return {sign, 2, 2, compute, true};
}

double with_plus_sign(double x) { return x; }
double with_minus_sign(double x) { return -x; }

constexpr auto kRemainder = [](double a, double b) { return std::fmod(a, b); };
constexpr auto kPower = [](double a, double b) { return std::pow(a, b); };

// The signs by how loosely they bind. A sign comes before any that it begins with.
constexpr Function kSignLevels[][6] = {
    {{"||", 2, 2, logic<std::logical_or<>>, true}},
    {{"&&", 2, 2, logic<std::logical_and<>>, true}},
    {{"==", 2, 2, comparison<std::equal_to<>>},
     {"!=", 2, 2, comparison<std::not_equal_to<>>},
     {"<=", 2, 2, comparison<std::less_equal<>>},
     {">=", 2, 2, comparison<std::greater_equal<>>},
     {"<", 2, 2, comparison<std::less<>>},
     {">", 2, 2, comparison<std::greater<>>}},
    {arithmetic<std::plus<>{}>("+"), arithmetic<std::minus<>{}>("-")},
    {arithmetic<std::multiplies<>{}>("*"), arithmetic<std::divides<>{}>("/"),
     arithmetic<kRemainder>("%")},
    {arithmetic<kPower>("^")}};
// Beside NULL, these two ask whether a value is missing.
constexpr Function kSameSign{"==", 2, 2, comparison<std::equal_to<>>, true};
constexpr Function kOtherSign{"!=", 2, 2, comparison<std::not_equal_to<>>, true};
constexpr Function kNotSign{"!", 1, 1,
                            [](Function::Operands x) { return as_truth(!is_true(x[0])); }, true};
constexpr Function kPlusSign = of_number<with_plus_sign>("+");
constexpr Function kMinusSign = of_number<with_minus_sign>("-");

bool is_comparison(const Function* function) {
  return std::ranges::any_of(kSignLevels[2], [function](auto& sign) { return &sign == function; });
}

// Prepares the values of a comparison. A document's boolean is 1 or 0 in a row, but a query may
// spell it as JSON does. Untyped texts are ordered as numbers, but are equal only by their bytes.
void align_operands(const Expression& call, std::span<Datum> values) {
  for (size_t i = 0; i < 2; ++i) {
    const std::string* text = std::get_if<std::string>(&call.operands[i].constant);
    if (text == nullptr || !std::holds_alternative<double>(values[1 - i])) continue;
    if (*text == "true" || *text == "false") values[i] = as_truth(*text == "true");
  }
  const bool orders = call.function->name[0] == '<' || call.function->name[0] == '>';
  if (orders && values[0].index() == values[1].index() &&
      std::ranges::any_of(call.operands, &Expression::is_untyped) && number_of(values[0]) &&
      number_of(values[1])) {
    values[0] = static_cast<double>(compare_untyped(values[0], values[1]));
    values[1] = 0.0;
  }
}

// The size of the row's texts that the call only compares or measures, which takes little time.
size_t glanced_bytes(const Expression& call, const Values& row) {
  size_t bytes = 0;
  for (const Expression& operand : call.operands) {
    if (operand.kind != Expression::kProperty) continue;
    if (const auto* text = std::get_if<std::string>(&row[operand.slot])) bytes += text->size();
  }
  const std::string_view name = call.function->name;
  return is_comparison(call.function) || name == "strlen" || name == "exists" ? bytes : 0;
}

// An ID that is too long for a double is compared with a tag by its digits.
void keep_digits(Expression* operand) {
  const double* number = std::get_if<double>(&operand->constant);
  const bool is_digits = operand->name.find_first_not_of("0123456789") == std::string::npos;
  if (number != nullptr && *number >= kInexactInteger && is_digits) {
    operand->constant = operand->name;
  }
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
  static Expression applied(const Function& function, Expression operand) {
    Expression result{.kind = Expression::kCall, .function = &function};
    result.operands.push_back(std::move(operand));
    return result;
  }

  Expression binary(size_t level) {
    if (level == std::size(kSignLevels)) return operand();
    Expression left = binary(level + 1);
    while (true) {
      const auto* sign =
          std::ranges::find_if(kSignLevels[level], [this](auto& s) { return take(s.name); });
      if (sign == std::end(kSignLevels[level])) return left;
      left = applied(*sign, std::move(left));
      left.operands.push_back(binary(level + 1));
      if (sign->name != "==" && sign->name != "!=") continue;
      for (Expression& side : left.operands) {
        keep_digits(&side);
        if (side.kind != Expression::kConstant || !is_nothing(side.constant)) continue;
        left.function = sign->name == "==" ? &kSameSign : &kOtherSign;
      }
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
    return {.constant = text};
  }

  // Reads what follows the opening parenthesis.
  Expression call(const Function& function, std::string_view from) {
    Expression result = applied(function, binary(0));
    while (take(",")) result.operands.push_back(binary(0));
    const size_t count = result.operands.size();
    if (count < function.least_operands || count > function.most_operands) {
      rest_ = from;
      fail();
    }
    if (!take(")")) fail();
    return result;
  }

  Expression operand() {
    if (++operands_ > kMaxOperands) fail();
    if (take("(")) return closed();
    if (take("!")) return applied(kNotSign, operand());
    if (take("+")) return applied(kPlusSign, operand());
    if (take("-")) return applied(kMinusSign, operand());
    if (take("'")) return string('\'');
    if (take("\"")) return string('"');
    if (take("@")) return {Expression::kProperty, word()};
    if (take("$")) return {Expression::kParameter, word()};
    const std::string_view before = rest_;
    const std::string name = word();
    if (double number = 0; parse_double(name, &number)) {
      return {Expression::kConstant, name, as_datum(number)};
    }
    if (name == "NULL") return {};
    const Function* function = find_function(name);
    if (function != nullptr && take("(")) return call(*function, before);
    rest_ = before;
    fail();
    return {};
  }

  std::string_view rest_;
  std::optional<std::string_view> fault_;  // the rest at the first one
  int operands_ = 0;
};

}  // namespace

Result<Expression> Expression::parse(std::string_view text) { return ExpressionParser(text).run(); }

void Expression::visit_all(const std::function<void(Expression&)>& visit) {
  visit(*this);
  for (Expression& operand : operands) operand.visit_all(visit);
}

Datum Expression::evaluate(const Values& row, RowBudget& budget) const {
  Datum result;
  if (kind == kCall) {
    // Most calls have one or two operands, which need no allocation.
    Datum few[2];
    Values many(operands.size() > std::size(few) ? operands.size() : 0);
    const std::span<Datum> values(many.empty() ? few : many.data(), operands.size());
    for (size_t i = 0; i < values.size(); ++i) values[i] = operands[i].evaluate(row, budget);
    if (function->takes_nothing || std::ranges::none_of(values, is_nothing)) {
      if (function->extra_work != nullptr) budget.spend(function->extra_work(values));
      if (is_comparison(function)) align_operands(*this, values);
      result = function->compute(values);
    }
    budget.discount(glanced_bytes(*this, row));
  } else {
    result = kind == kProperty ? row[slot] : constant;
  }
  budget.spend(bytes_of(result));
  return result;
}

}  // namespace holdfast::search

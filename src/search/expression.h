// The expressions of FT.AGGREGATE's APPLY and FILTER. Pure; any bytes are safe.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/status.h"

namespace holdfast::search {

// Nothing, a number, a text, or a list of texts. A text counts as a number where it reads as one.
using Datum = std::variant<std::monostate, double, std::string, std::vector<std::string>>;
using Properties = std::vector<std::pair<std::string, Datum>>;

const Datum& property(const Properties& row, std::string_view name);
std::optional<double> number_of(const Datum& datum);
std::string text_of(const Datum& datum);
bool is_true(const Datum& datum);
// A total order: numbers, then texts, then nothing. Negative if `a` comes first.
int compare(const Datum& a, const Datum& b);

struct Expression {
  std::string operation;  // a sign, a function, "@" for a property, or nothing for a constant
  Datum constant = {};    // or the property's name
  std::vector<Expression> operands = {};

  // An error is the whole reply.
  static Result<Expression> parse(std::string_view text);
  // What cannot be computed is nothing.
  Datum evaluate(const Properties& row) const;
  void add_properties(std::vector<std::string>* names) const;
};

}  // namespace holdfast::search

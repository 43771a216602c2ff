// The expressions of FT.AGGREGATE's APPLY and FILTER. Pure; any bytes are safe.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "search/aggregate/functions.h"
#include "search/aggregate/row_budget.h"

namespace holdfast::search {

struct Expression {
  enum Kind : uint8_t { kConstant, kProperty, kParameter, kCall };

  Kind kind = kConstant;
  std::string name = {};  // of a property or parameter; of a number, its digits
  Datum constant = {};
  size_t slot = 0;                     // of a property: its place in a row
  const Function* function = nullptr;  // Signs are functions too.
  std::vector<Expression> operands = {};
  bool is_untyped = false;  // of a property; see compare_untyped()

  // An error is the whole reply. The caller fills in the slots, and makes constants of parameters.
  static Result<Expression> parse(std::string_view text);
  void visit_all(const std::function<void(Expression&)>& visit);
  // What cannot be computed is nothing. All results along the way are charged to the budget.
  Datum evaluate(const Values& row, RowBudget& budget) const;
};

}  // namespace holdfast::search

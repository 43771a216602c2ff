// The functions of expressions (expression.h). Times are seconds since 1970, in UTC. Pure.
#pragma once

#include <span>
#include <string_view>

#include "search/aggregate/datum.h"

namespace holdfast::search {

struct Function {
  using Operands = std::span<const Datum>;

  std::string_view name;
  size_t least_operands, most_operands;
  // What cannot be computed is nothing. Throws std::length_error rather than make a huge result.
  Datum (*compute)(Operands);
  bool takes_nothing = false;  // Otherwise an operand that is nothing makes the result nothing.
  // Work beyond one pass over the operands, in bytes that could be copied in that time.
  size_t (*extra_work)(Operands) = nullptr;
};

// Null if there is none of that name, in any letter case.
const Function* find_function(std::string_view name);

}  // namespace holdfast::search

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
  bool takes_nothing = false;  // Otherwise an operand that is nothing makes the result missing.
  // Work beyond one pass over the operands, in bytes that could be copied in that time.
  size_t (*extra_work)(Operands) = nullptr;
};

// A function of one number. It takes nothing too, so that `nan` gives `nan`.
template <double (*kCompute)(double)>
constexpr Function of_number(std::string_view name) {
  const auto compute = [](Function::Operands x) {
    const std::optional<double> number = operand_of(x[0]);
    return number ? as_result(kCompute(*number)) : Datum();
  };
  return {name, 1, 1, compute, true};
}

// Null if there is none of that name, in any letter case.
const Function* find_function(std::string_view name);

}  // namespace holdfast::search

// Reading the arguments of a command. Each function here that returns a bool has replied with an
// error when it returns false.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "resp/call.h"

namespace holdfast {

// For `return refuse(c, error);` in a function that says whether the command may go on.
inline bool refuse(Call& c, std::string_view error = errors::kSyntax) {
  c.fail(error);
  return false;
}

// The error for a number of arguments that the arity in the command's row cannot rule out.
inline std::string wrong_arity(const Call& c) { return errors::wrong_arity(c.command.full_name); }

// An integer from `least` to `most`. `error` is for one outside of that range only; what is no
// integer at all gets the usual error.
template <typename Integer>
bool integer_within(Call& c, size_t i, int64_t least, int64_t most, std::string_view error,
                    Integer* out) {
  int64_t number;
  if (!c.integer(i, &number)) return false;
  *out = static_cast<Integer>(number);
  return (number >= least && number <= most) || refuse(c, error);
}

// An integer from `least` to `most`. As with Call::number_from(), `error` is also for what is none.
template <typename Integer>
bool number_within(Call& c, size_t i, int64_t least, int64_t most, std::string_view error,
                   Integer* out) {
  int64_t number;
  if (!c.integer(i, &number, error)) return false;
  *out = static_cast<Integer>(number);
  return (number >= least && number <= most) || refuse(c, error);
}

// [SYNC | ASYNC], as the last argument of a command that flushes. The mode is of no consequence.
inline bool flush_mode_argument(Call& c, size_t i, std::string_view error = errors::kSyntax) {
  const bool has_mode = c.is(i, "SYNC") || c.is(i, "ASYNC");
  return c.argc() == (has_mode ? i + 1 : i) || refuse(c, error);
}

// One of several words, each given with what it means.
template <typename T>
bool choice_argument(
    Call& c, size_t i,
    std::initializer_list<std::pair<std::string_view, std::type_identity_t<T>>> choices, T* out,
    std::string_view error = errors::kSyntax) {
  for (const auto& [word, meaning] : choices) {
    if (!c.is(i, word)) continue;
    *out = meaning;
    return true;
  }
  return refuse(c, error);
}

}  // namespace holdfast

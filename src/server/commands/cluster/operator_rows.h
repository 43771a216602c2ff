// Rows of the command table for commands of our own that operators of groups and clusters use.
#pragma once

#include <span>
#include <string_view>

#include "server/commands/rows.h"

namespace holdfast {

// What looks may be asked for while the server loads; what changes something is nobody's part of a
// transaction.
inline constexpr uint32_t kOperatorLook = kAdmin | kNoScript | kLoading | kStale;
inline constexpr uint32_t kOperatorChange = kOperatorLook | kNoMulti;

constexpr CommandSpec operator_row(std::string_view name, int arity, uint32_t flags,
                                   Handler handler, std::string_view summary,
                                   std::string_view syntax = {}) {
  return kClusterRows.row(name, arity, flags, {}, handler, "0.1.0",
                          "O(N) where N is the number of what is shown", summary, syntax);
}

constexpr CommandSpec operator_help() {
  return operator_row("help", 2, kLoading | kStale, subcommand_help,
                      "Returns helpful text about the different subcommands.");
}

constexpr CommandSpec operator_container(std::string_view name, std::string_view summary,
                                         std::span<const CommandSpec> subcommands) {
  return kClusterRows.container(name, subcommands, "0.1.0", summary);
}

}  // namespace holdfast

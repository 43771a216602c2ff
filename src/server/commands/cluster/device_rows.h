// Rows of the command table for WAL and VOLUME, which Redis has none of.
#pragma once

#include <span>
#include <string_view>

#include "server/commands/rows.h"

namespace holdfast {

// Of what makes, changes and drops devices: in a cluster its coordinators do that.
inline constexpr uint32_t kManagesDevices = kAdmin | kNoScript | kNoMulti;

// Flags with kOnWal or kOnVolume: argument 2 names the device that the command goes to.
constexpr CommandSpec device_row(std::string_view name, int arity, uint32_t flags, Handler handler,
                                 std::string_view complexity, std::string_view summary,
                                 std::string_view syntax = {}) {
  CommandSpec row =
      kServerRows.row(name, arity, flags, {}, handler, "0.1.0", complexity, summary, syntax);
  if ((flags & (kOnWal | kOnVolume)) != 0) row.keys = {KeySpec::range(kKeyNotKey, 2, 2)};
  return row;
}

constexpr CommandSpec device_help() { return kServerRows.help("0.1.0"); }

constexpr CommandSpec device_container(std::string_view name, uint32_t flags,
                                       std::string_view summary,
                                       std::span<const CommandSpec> subcommands) {
  CommandSpec row = kServerRows.container(name, subcommands, "0.1.0", summary);
  row.flags = flags;
  return row;
}

}  // namespace holdfast

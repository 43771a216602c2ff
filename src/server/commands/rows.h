// How rows of the command table are written: each through the group that COMMAND DOCS lists it
// under, which also gives it its ACL category.
#pragma once

#include <array>
#include <initializer_list>
#include <span>
#include <string_view>
#include <vector>

#include "resp/command.h"
#include "resp/help.h"

namespace holdfast {

struct CommandRows {
  std::string_view group;
  uint32_t categories = 0;

  // For a command of this group that belongs to other categories.
  constexpr CommandRows in(uint32_t others) const { return {group, others}; }

  // The parameters are the fields of CommandSpec.
  constexpr CommandSpec row(std::string_view name, int arity, uint32_t flags,
                            std::array<KeySpec, 3> keys, Handler handler, std::string_view since,
                            std::string_view complexity, std::string_view summary,
                            std::string_view syntax = {},
                            std::span<const CommandSpec> subcommands = {},
                            std::span<const OptionArguments> options = {}) const {
    return {name,  arity,      flags,   categories, keys,        handler, group,
            since, complexity, summary, syntax,     subcommands, options};
  }
  // The row of HELP, whose text is made from the other rows of its container.
  constexpr CommandSpec help(std::string_view since) const { return help(subcommand_help, since); }
  constexpr CommandSpec help(Handler handler, std::string_view since) const {
    return row("help", 2, kLoading | kStale, {}, handler, since, "O(1)",
               "Returns helpful text about the different subcommands.");
  }
  // A command that does nothing without one of its subcommands.
  constexpr CommandSpec container(std::string_view name, std::span<const CommandSpec> subcommands,
                                  std::string_view since, std::string_view summary) const {
    return in(0).row(name, -2, 0, {}, {}, since, "Depends on subcommand.", summary, {},
                     subcommands);
  }
};

// What a command does to the key in its first argument. Reading, changing and taking show the
// client what was there; the others do not.
inline constexpr auto kLooksAtKey = KeySpec::range(kKeyRO, 1, 1);
inline constexpr auto kReadsKey = KeySpec::range(kKeyRO | kKeyAccess, 1, 1);
inline constexpr auto kUpdatesKey = KeySpec::range(kKeyRW | kKeyUpdate, 1, 1);
inline constexpr auto kChangesKey = KeySpec::range(kKeyRW | kKeyAccess | kKeyUpdate, 1, 1);
inline constexpr auto kAddsToKey = KeySpec::range(kKeyRW | kKeyInsert, 1, 1);
inline constexpr auto kRemovesFromKey = KeySpec::range(kKeyRW | kKeyDelete, 1, 1);
inline constexpr auto kTakesFromKey = KeySpec::range(kKeyRW | kKeyAccess | kKeyDelete, 1, 1);
inline constexpr auto kOverwritesKey = KeySpec::range(kKeyOW | kKeyUpdate, 1, 1);

inline constexpr CommandRows kStringRows{"string", kCatString};
inline constexpr CommandRows kBitmapRows{"bitmap", kCatBitmap};
inline constexpr CommandRows kListRows{"list", kCatList};
inline constexpr CommandRows kSetRows{"set", kCatSet};
inline constexpr CommandRows kZsetRows{"sorted-set", kCatSortedSet};
inline constexpr CommandRows kHashRows{"hash", kCatHash};
inline constexpr CommandRows kHyperLogLogRows{"hyperloglog", kCatHyperLogLog};
inline constexpr CommandRows kGeoRows{"geo", kCatGeo};
inline constexpr CommandRows kStreamRows{"stream", kCatStream};
inline constexpr CommandRows kGenericRows{"generic", kCatKeyspace};
inline constexpr CommandRows kConnectionRows{"connection", kCatConnection};
inline constexpr CommandRows kTransactionRows{"transactions", kCatTransaction};
inline constexpr CommandRows kScriptingRows{"scripting", kCatScripting};
inline constexpr CommandRows kPubSubRows{"pubsub"};
inline constexpr CommandRows kServerRows{"server"};
inline constexpr CommandRows kClusterRows{"cluster"};

// The rows of a family that is in several files.
inline std::vector<CommandSpec> joined_rows(
    std::initializer_list<std::span<const CommandSpec>> parts) {
  std::vector<CommandSpec> all;
  for (const auto rows : parts) all.insert(all.end(), rows.begin(), rows.end());
  return all;
}

}  // namespace holdfast

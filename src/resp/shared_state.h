// SharedState: the users and settings that commands have changed in a group or cluster. They hold
// for all its nodes and gateways, and win over their files.
//
// It is one value, with a revision that grows with every change. The log of one shard decides on it
// (kSharedSlot), and server/gateways/shared_keeper.h spreads it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "options/option_table.h"

namespace holdfast {

struct SharedState {
  static constexpr size_t kMaxBytes = 1 << 20;  // encoded
  // A *remark* is a fact about the deployment that is neither a user nor a setting. It is kept
  // among the settings, under a name with a space, because older versions pass on the settings
  // that they do not know.
  static bool is_remark(std::string_view name) { return name.find(' ') != name.npos; }
  // A user's *birth* is the revision that created it. By that, a process that has missed revisions
  // tells a user that was deleted and made again. It is the remark of this prefix and the name.
  static constexpr std::string_view kBirthOf = "birth of ";
  static constexpr std::string_view kVoidKey = "void-";
  using Entries = std::map<std::string, std::string, std::less<>>;

  uint64_t revision = 0;  // 0: nothing was ever shared
  // A gateway that is given this is trusted to log in to nodes for the clients that it has checked.
  // Releases before 0.4.0 log in with the key itself. Every disk has it, so nodes accept it only
  // until the upgrade is finished, and never one that begins with kVoidKey.
  std::string key;
  Entries users;     // The rules of each, as ACL LIST shows them. Empty: the user is deleted.
  Entries settings;  // By Holdfast's name, or by Redis's where Holdfast has none.

  bool has_passwords() const;
  bool has_old_key() const { return !key.empty() && !key.starts_with(kVoidKey); }
  std::string encode() const;
  // Nothing if the bytes are not a whole state.
  static std::optional<SharedState> decode(std::string_view bytes);
  bool operator==(const SharedState&) const = default;
};

// Whether the option can be the same for all processes. Addresses, paths and secrets cannot.
bool is_shareable(const OptionSpec& option);
// Whether a process with these options goes by that setting if it is shared.
bool takes_shared(const Options& options, std::string_view name);
// Gives `options` those of `settings` that differ from `before`, and returns the options set.
std::vector<const OptionSpec*> apply_settings(const SharedState::Entries& before,
                                              const SharedState::Entries& settings,
                                              Options& options);

}  // namespace holdfast

// Users of the ACL and what each may do: rules in, decisions out. Pure: no sockets, no clock.
//
// A user has passwords and selectors. A selector says which commands may be run on which keys,
// channels and databases; the first one (the root) is what rules outside of parentheses change, the
// others are alternatives: a command may run when one selector allows all of it.
//
// Invariants:
//   A1  What describe() prints, applied to a new user, gives a user that decides the same, unless
//       why_not_kept() objects. So whoever keeps that text asks first.
//   A2  unrestricted() is true only if every command with every key, channel and database is
//   allowed, so that
//       the caller may skip check() altogether.
//   A3  A rule that is refused changes nothing.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/store_format.h"
#include "resp/command_table.h"

namespace holdfast {

// A set of commands: one bit for each Command::id.
using CommandBits = std::vector<uint64_t>;

// The command table as rules need it: commands by name, and each category as a set.
class AclCommands {
 public:
  // In the order in which Redis lists them, without '@'. Not all: @all is no category of its own.
  static std::span<const std::string_view> categories();

  // `table` outlives this.
  explicit AclCommands(const CommandTable& table);

  const CommandTable& table() const { return table_; }
  size_t words() const { return words_; }  // of a set
  // The commands of a category (case-insensitive, without '@'); null when there is none.
  const std::vector<const Command*>* in_category(std::string_view name) const;

 private:
  void collect(const Command& command);

  const CommandTable& table_;
  size_t words_;
  std::vector<std::vector<const Command*>> members_;  // as categories()
};

// Why something is denied. A later reason is told rather than an earlier one when several selectors
// deny: the selector with the later one came further.
enum class AclReason : uint8_t { kAllowed, kDatabase, kCommand, kKey, kAuth, kChannel };

struct AclDecision {
  AclReason reason = AclReason::kAllowed;
  size_t argument = 0;  // the key, channel or database that was denied; 0 for the command itself

  bool allowed() const { return reason == AclReason::kAllowed; }
};

enum class AclError : uint8_t {
  kNone,
  kUnknownCommand,  // or category
  kSyntax,
  kKeysAfterAll,
  kChannelsAfterAll,
  kNoSuchPassword,
  kBadHash,
  kArgumentOfSubcommand,
  kDatabaseRange,
};
// In Redis's words, without the rule it is about.
std::string_view acl_error_text(AclError error);

// True when `text` has bytes that would end a word of a rule.
bool acl_has_spaces(std::string_view text);

class AclSelector {
 public:
  // Nothing is allowed but all channels, if so wished (acl-pubsub-default).
  AclSelector(const AclCommands& commands, bool all_channels);

  AclError apply(std::string_view rule);

  // The keys of the call are looked up when a selector needs them, into `keys`, which serves all
  // selectors of one check.
  struct Keys {
    std::vector<FoundKey> found;
    bool known = false;
  };
  AclDecision check(const Command& command, std::span<const std::string_view> args, int db,
                    Keys* keys) const;
  bool allows_database(int db) const { return !databases_ || databases_->contains(db); }
  // `flags`: KeyFlag, what is done to the key.
  bool allows_key(std::string_view key, uint16_t flags) const;
  // Every key that begins with the prefix may be used so.
  bool allows_prefix(std::string_view prefix, uint16_t flags) const;
  // `is_pattern`: of PSUBSCRIBE, which needs the very same pattern among the user's.
  bool allows_channel(std::string_view channel, bool is_pattern) const;

  bool is_confined() const { return databases_.has_value(); }  // to some databases
  bool all_channels() const { return all_channels_; }
  const std::vector<std::string>& channels() const { return channels_; }
  bool unrestricted() const { return all_commands_ && all_keys_ && all_channels_ && !databases_; }

  // As ACL GETUSER shows them, and all of them as ACL LIST does.
  std::string describe_commands() const;   // "-@all +get"
  std::string describe_keys() const;       // "~a* %R~b*"
  std::string describe_channels() const;   // "&news.*"
  std::string describe_databases() const;  // "db=1,2"
  std::string describe() const;            // "~a* resetchannels &news.* -@all +get"
  // A rule whose end could not be told in describe(); empty if there is none. `enclosed`: that text
  // will stand in parentheses.
  std::string ambiguous_rule(bool enclosed) const;
  // A rule that some release which opens that format does not know; empty if there is none.
  std::string rule_newer_than(StoreFormat format) const;

 private:
  enum Access : uint8_t { kRead = 1, kWrite = 2, kReadWrite = 3 };
  struct KeyPattern {
    std::string pattern;
    uint8_t access;
  };
  struct FirstArgument {  // "+select|0": the command is allowed with it only
    uint32_t command;
    std::string argument;
  };

  static uint8_t access_of(uint16_t key_flags);
  AclError add_keys(std::string_view rule);
  AclError add_channels(std::string_view pattern);
  AclError set_databases(std::string_view list);
  AclDecision check_databases(const Command& command, std::span<const std::string_view> args,
                              int db) const;
  AclError add_command(std::string_view name);
  AclError remove_command(std::string_view name);
  AclError change_category(std::string_view name, bool allow);
  void set_all(bool allow);
  void set_bits(const Command& command, bool allow);
  void note_rule(std::string_view rule, bool allow);
  bool allows_command(const Command& command, std::span<const std::string_view> args) const;

  const AclCommands* commands_;
  bool all_keys_ = false;
  bool all_channels_;
  bool all_commands_ = false;     // nothing was taken away since +@all
  bool starts_from_all_ = false;  // the rules follow +@all, not -@all
  std::vector<KeyPattern> keys_;
  std::vector<std::string> channels_;
  std::optional<std::set<int>> databases_;  // none: all
  CommandBits allowed_;
  std::vector<FirstArgument> first_arguments_;
  std::vector<std::string> rules_;  // "+get", "-@admin": those that matter, in order
};

class AclUser {
 public:
  // Disabled, without a password, allowed nothing but (if so wished) all channels.
  AclUser(std::string name, const AclCommands& commands, bool all_channels);

  const std::string& name() const { return name_; }
  // A hash of the name, which is the same on all nodes and is stored in logs. Its top bit is set.
  uint64_t id() const { return id_; }
  bool enabled() const { return enabled_; }
  bool no_password() const { return no_password_; }
  const std::vector<std::string>& passwords() const { return passwords_; }  // SHA-256, hexadecimal
  const std::vector<AclSelector>& selectors() const { return selectors_; }  // the first is the root
  // True for any password when none is needed. Takes the same time wherever hashes differ.
  bool accepts(std::string_view password) const;

  // One rule, a selector being one rule: "(+get ~a*)", its own rules split at spaces and nothing
  // else, so that what describe() prints reads back (A1). `all_channels`: what "reset" and new
  // selectors start from.
  AclError apply(std::string_view rule, bool all_channels);

  bool unrestricted() const { return unrestricted_; }
  // `db` is the database that the caller is in.
  AclDecision check(const Command& command, std::span<const std::string_view> args,
                    int db = 0) const;
  bool check_key(std::string_view key, uint16_t flags, int db) const;
  bool check_channel(std::string_view channel, bool is_pattern) const;
  // Like check(), of a command that may also touch any key that begins with the prefix.
  bool check_with_prefix(const Command& command, std::span<const std::string_view> args,
                         std::string_view prefix, uint16_t flags, int db) const;
  // True if a subscription that `before` was allowed may be one that this user is not.
  bool lost_channels(const AclUser& before) const;

  std::vector<std::string_view> flag_names() const;  // "on", "nopass", "sanitize-payload"
  std::string describe() const;                      // as in ACL LIST, behind the name
  // An error without "ERR " if describe() would be read back as another user; otherwise empty.
  std::string why_not_kept() const;

 private:
  void reset(bool all_channels);
  AclError change_password(std::string_view rule);
  AclError add_selector(std::string_view rules, bool all_channels);
  void refresh();
  void forget_keys() const;

  std::string name_;
  uint64_t id_ = 0;
  const AclCommands* commands_;
  bool enabled_ = false;
  bool no_password_ = false;
  bool sanitizes_payload_ = true;
  bool unrestricted_ = false;
  std::vector<std::string> passwords_;
  std::vector<AclSelector> selectors_;
  mutable AclSelector::Keys keys_;  // of the call that is checked; a member to keep its memory
};

}  // namespace holdfast

// Commands as data: what each command is called, takes, touches and does. One table of these rows
// drives dispatch, COMMAND, error texts, ACL and the gateway's routing.
//
// A family of commands is one file in server/commands/ that ends with its rows. Adding a command is
// adding a handler and a row there.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast {

class Call;
class CommandContext;
class Needs;

// What carries a command out: with data, or with nothing but who calls.
struct Handler {
  constexpr Handler() = default;
  constexpr Handler(void (*function)(CommandContext&)) : on_data(function) {}
  constexpr Handler(void (*function)(Call&)) : on_client(function) {}
  constexpr Handler(std::nullptr_t) {}

  void run(CommandContext& context) const;
  explicit operator bool() const { return on_data != nullptr || on_client != nullptr; }
  bool operator==(const Handler&) const = default;

  void (*on_data)(CommandContext&) = nullptr;
  void (*on_client)(Call&) = nullptr;
};

// Redis's command flags; names as COMMAND INFO prints them are in command_table.cc.
enum CommandFlag : uint32_t {
  kWrite = 1 << 0,
  kReadonly = 1 << 1,
  kDenyOom = 1 << 2,  // refused when memory is over its limit
  kAdmin = 1 << 3,
  kPubSub = 1 << 4,
  kNoScript = 1 << 5,
  kBlocking = 1 << 6,
  kLoading = 1 << 7,
  kStale = 1 << 8,
  kSkipMonitor = 1 << 9,
  kSkipSlowlog = 1 << 10,
  kFast = 1 << 11,
  kNoAuth = 1 << 12,
  kNoMulti = 1 << 13,
  kMovableKeys = 1 << 14,
  kAllowBusy = 1 << 15,
  kNoAsyncLoading = 1 << 16,
  kNoMandatoryKeys = 1 << 17,  // it may be called without any key
  // COMMAND does not tell of it: others may be told of what it does, which Redis counts as a write
  // where writes are to rest (CLIENT PAUSE WRITE, read-only scripts).
  kMayReplicate = 1 << 18,
  kRunsQueue = 1 << 19,  // EXEC; COMMAND does not tell of this one and the next
  kTraces = 1 << 20,     // TRACE
  kAsking = 1 << 21,     // as behind ASKING, which has no meaning here
  // The command works on the device (replica/devices/devices.h) that its second argument names: a
  // write-ahead log or a volume. COMMAND does not show these two flags.
  kOnWal = 1 << 22,
  kOnVolume = 1 << 23,
  // Each shard that serves does its part, whatever slot the key has. COMMAND does not tell of it.
  kOnAllShards = 1 << 24,
  kRollsBack = 1 << 25,  // ATOMIC; COMMAND does not tell of it, nor of the next two
  kNotQueued = 1 << 26,  // runs at once between MULTI and EXEC
  // A subscribed RESP2 client may send it. Such a client could not tell other replies from
  // messages.
  kWhileSubscribed = 1 << 27,
  kOnShared = 1 << 28,    // runs on the shard of kSharedSlot; COMMAND does not tell of it
  kReachesOut = 1 << 29,  // see uses_unnamed_keys(); nor of this one
  // kFillsDevice and kUsesPages are derived from a command's row, and are only in Command::flags.
  kFillsDevice = 1 << 30,  // refused when the device is full
  kUsesPages = 1U << 31,   // it may go into pages that its arguments do not tell
};

// ACL categories that do not follow from the flags (those that do: read, write, admin, dangerous,
// fast, slow, pubsub, blocking).
enum Category : uint32_t {
  kCatKeyspace = 1 << 0,
  kCatString = 1 << 1,
  kCatBitmap = 1 << 2,
  kCatConnection = 1 << 3,
  kCatDangerous = 1 << 4,
  kCatTransaction = 1 << 5,
  kCatScripting = 1 << 6,
  kCatList = 1 << 7,
  kCatSet = 1 << 8,
  kCatSortedSet = 1 << 9,
  kCatHash = 1 << 10,
  kCatHyperLogLog = 1 << 11,
  kCatGeo = 1 << 12,
  kCatStream = 1 << 13,
  kCatAdmin = 1 << 14,  // only for the few that are in it without the flag
  kCatJson = 1 << 15,
  kCatSearch = 1 << 16,
  kCatBloom = 1 << 17,
};

// What a command does to the keys of one specification, in Redis's words.
enum KeyFlag : uint16_t {
  kKeyRO = 1 << 0,
  kKeyRW = 1 << 1,
  kKeyOW = 1 << 2,
  kKeyRM = 1 << 3,
  kKeyAccess = 1 << 4,
  kKeyUpdate = 1 << 5,
  kKeyInsert = 1 << 6,
  kKeyDelete = 1 << 7,
  kKeyVariableFlags = 1 << 8,
  kKeyNotKey = 1 << 9,       // a shard channel, a device: it has a slot and is no key
  kKeyIncomplete = 1 << 10,  // clients may not find all of them by what COMMAND says
};

// Where keys are among the arguments (argument 0 is the command's name).
struct KeySpec {
  enum Find : uint8_t { kNone, kRange, kCounted, kKeyword };
  Find find = kNone;
  uint16_t flags = 0;
  // kRange: the first key. kCounted: the argument that says how many follow it. kKeyword: where
  // COMMAND tells clients to look for the word that the keys follow.
  int16_t first = 0;
  // kRange: the last key; negative counts from the end. kKeyword: the last key behind the word; 0
  // is the first.
  int16_t last = 0;
  int16_t step = 1;
  int16_t limit = 0;  // kKeyword: 2 when only the first half of what follows are keys, 1 for all
  std::string_view keyword = {};
  int16_t options_at = 0;  // kKeyword: where options begin, of which the word is one

  // True when it leads to keys: shard channels are none, though they have slots as keys have.
  bool has_keys() const { return find != kNone && (flags & kKeyNotKey) == 0; }

  static constexpr KeySpec range(int flags, int first, int last, int step = 1) {
    return {kRange, static_cast<uint16_t>(flags), static_cast<int16_t>(first),
            static_cast<int16_t>(last), static_cast<int16_t>(step)};
  }
  static constexpr KeySpec counted(int flags, int count_at) {
    return {kCounted, static_cast<uint16_t>(flags), static_cast<int16_t>(count_at), 0, 1};
  }
  // Half of the arguments behind the word.
  static constexpr KeySpec half_behind(int flags, std::string_view word, int from) {
    return {kKeyword, static_cast<uint16_t>(flags), static_cast<int16_t>(from), -1, 1, 2, word, 1};
  }
  // All arguments behind the option, instead of the key in front, which is empty then.
  static constexpr KeySpec all_behind(int flags, std::string_view word, int from) {
    constexpr int16_t kFromTheEnd = -2;
    const auto at = static_cast<int16_t>(from);
    return {kKeyword, static_cast<uint16_t>(flags), kFromTheEnd, -1, 1, 1, word, at};
  }
  // The argument behind the option. Of several such options the last one holds.
  static constexpr KeySpec option(int flags, std::string_view word, int from) {
    const auto at = static_cast<int16_t>(from);
    return {kKeyword, static_cast<uint16_t>(flags), at, 0, 1, 0, word, at};
  }
  bool is_option() const { return find == kKeyword && limit == 0; }
};

// An option with arguments of its own, which may look like options and are none.
struct OptionArguments {
  std::string_view word;
  size_t count;
};

struct CommandSpec {
  std::string_view name;    // lower case; of a subcommand without its container
  int arity = 0;            // arguments with the name; negative: at least that many
  uint32_t flags = 0;       // CommandFlag
  uint32_t categories = 0;  // Category
  std::array<KeySpec, 3> keys = {};
  Handler handler = {};    // none only of a container that needs a subcommand
  std::string_view group;  // "string", "generic", "connection", "server", "bitmap"
  std::string_view since;
  std::string_view complexity;
  std::string_view summary;
  std::string_view syntax = {};  // Redis's notation: "key value [NX | XX] [EX seconds]"
  std::span<const CommandSpec> subcommands = {};
  std::span<const OptionArguments> options = {};  // where keys are found by a word
  // Adds what the command needs beyond the values of its keys (server/request/needs.h).
  void (*needs)(Needs&) = nullptr;

  constexpr CommandSpec needing(void (*function)(Needs&)) const {
    CommandSpec row = *this;
    row.needs = function;
    return row;
  }
};

// A row as the server uses it: the specification and its full name.
struct Command {
  explicit Command(const CommandSpec& s, const Command* container);

  const CommandSpec& spec;
  const uint32_t flags;   // CommandFlag
  uint32_t id = 0;        // its number in the table, given by the table: for sets of commands
  std::string full_name;  // "config|get"
  // It needs the values of its keys, not only to know that they are there. (SET asks for itself.)
  const bool reads_values;
  // All that it needs of a collection is its length, which may be known without the value.
  const bool reads_length;
  // The command may go through all pages of a list or stream.
  const bool walks_pages;
  // A replica can answer it for the primary. That excludes cursors, which hold only at one node.
  const bool suits_replicas;
  // It is a write whose reply has no values in it, and so is short. (SET has one with GET.)
  const bool only_writes;
  const bool audited;  // each call goes to the log (audit.h)
  std::vector<std::unique_ptr<Command>> subcommands;

  const Command* subcommand(std::string_view name) const;  // case-insensitive; null if none
  // What a call runs: the subcommand, if this has any and one is named; null: there is none such.
  const Command* called(std::span<const std::string_view> args) const {
    return subcommands.empty() || args.size() < 2 ? this : subcommand(args[1]);
  }
  bool has(CommandFlag flag) const { return (flags & flag) != 0; }
  bool on_device() const { return (spec.flags & (kOnWal | kOnVolume)) != 0; }
  // The command may read the values of keys that its arguments do not name.
  bool finds_keys() const { return has(kReachesOut) || (spec.categories & kCatSearch) != 0; }
  // The command names no keys, and is about the caller's whole database, or all databases.
  bool on_all_keys() const {
    return (spec.categories & kCatKeyspace) != 0 && (spec.flags & (kWrite | kReadonly)) != 0 &&
           !spec.keys[0].has_keys();
  }
  // The same of the caller's database alone.
  bool on_database() const {
    return on_all_keys() && spec.name != "flushall" && spec.name != "swapdb";
  }
  bool answers_with_pushes() const { return spec.name.ends_with("subscribe"); }
  // It is TRACE with a command behind it, and not with HELP.
  bool traces_another(std::span<const std::string_view> args) const;
  bool arity_ok(size_t argc) const {
    return spec.arity >= 0 ? argc == static_cast<size_t>(spec.arity)
                           : argc >= static_cast<size_t>(-spec.arity);
  }
};

// Indexes of all key arguments of a call, in order; false when the arguments make no sense
// (a count that is no number or too large).
struct FoundKey {
  size_t index;
  uint16_t flags;
};
bool find_keys(const CommandSpec& spec, std::span<const std::string_view> args,
               std::vector<FoundKey>* keys);
// Whether the call uses keys that find_keys() does not name and that another shard may have: those
// of another database, or those that SORT's patterns lead to in database 0.
bool uses_unnamed_keys(const Command& command, std::span<const std::string_view> args, int db);
// The one of them that an option names (STORE); index 0: none does.
FoundKey find_key_option(const CommandSpec& spec, std::span<const std::string_view> args);

}  // namespace holdfast

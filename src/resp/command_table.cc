// See command_table.h.
#include "resp/command_table.h"

#include <algorithm>
#include <bit>

#include "base/assert.h"
#include "base/text/plain_text.h"
#include "store/object.h"

namespace holdfast {
namespace {

constexpr std::string_view kAudited[] = {
    // Users and settings.
    "acl|setuser", "acl|deluser", "acl|load", "acl|save", "config|set", "config|rewrite",
    "share|acl", "share|config", "share|drop", "notice|del",
    // Flushes.
    "flushall", "flushdb", "swapdb", "function|flush", "script|flush",
    // The shape.
    "replicaof", "slaveof", "failover", "coordinator|add", "coordinator|remove", "node|drain",
    "node|forget", "node|leave", "shard|addmember", "shard|balance", "shard|cancel", "shard|copies",
    "shard|failover", "shard|handover", "shard|join", "shard|leave", "shard|merge", "shard|move",
    "shard|removemember", "shard|rescue", "shard|split", "shard|upgrade", "view|cas",
    "view|recover"};

struct Named {
  uint32_t bit;
  std::string_view name;
};

constexpr Named kFlagNames[] = {
    {kWrite, "write"},
    {kReadonly, "readonly"},
    {kDenyOom, "denyoom"},
    {kAdmin, "admin"},
    {kPubSub, "pubsub"},
    {kNoScript, "noscript"},
    {kBlocking, "blocking"},
    {kLoading, "loading"},
    {kStale, "stale"},
    {kSkipMonitor, "skip_monitor"},
    {kSkipSlowlog, "skip_slowlog"},
    {kFast, "fast"},
    {kNoAuth, "no_auth"},
    {kNoAsyncLoading, "no_async_loading"},
    {kNoMulti, "no_multi"},
    {kNoMandatoryKeys, "no_mandatory_keys"},
    {kMovableKeys, "movablekeys"},
    {kAllowBusy, "allow_busy"},
    {kAsking, "asking"},
};

constexpr Named kCategoryNames[] = {
    {kCatKeyspace, "keyspace"},
    {kCatString, "string"},
    {kCatBitmap, "bitmap"},
    {kCatConnection, "connection"},
    {kCatDangerous, "dangerous"},
    {kCatTransaction, "transaction"},
    {kCatScripting, "scripting"},
    {kCatList, "list"},
    {kCatSet, "set"},
    {kCatSortedSet, "sortedset"},
    {kCatHash, "hash"},
    {kCatHyperLogLog, "hyperloglog"},
    {kCatGeo, "geo"},
    {kCatStream, "stream"},
    {kCatAdmin, "admin"},
    {kCatJson, "json"},
    {kCatSearch, "search"},
    {kCatBloom, "bloom"},
};

constexpr Named kKeyFlagNames[] = {
    {kKeyRO, "RO"},
    {kKeyRW, "RW"},
    {kKeyOW, "OW"},
    {kKeyRM, "RM"},
    {kKeyAccess, "access"},
    {kKeyUpdate, "update"},
    {kKeyInsert, "insert"},
    {kKeyDelete, "delete"},
    {kKeyVariableFlags, "variable_flags"},
    {kKeyNotKey, "not_key"},
    {kKeyIncomplete, "incomplete"},
};

char lower(char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c | 0x20) : c; }

}  // namespace

std::string lower_case(std::string_view text) {
  std::string out(text);
  std::transform(out.begin(), out.end(), out.begin(), lower);
  return out;
}

namespace {

bool needs_value(const CommandSpec& spec, const KeySpec& key) {
  if (key.find == KeySpec::kNone || (key.flags & (kKeyRO | kKeyRW)) == 0) return false;
  // The size of a string is known without it; all else about a collection is not.
  constexpr uint32_t kCollections =
      kCatList | kCatSet | kCatSortedSet | kCatHash | kCatStream | kCatGeo | kCatJson | kCatBloom;
  if ((spec.categories & kCollections) != 0) return true;
  return (key.flags & (kKeyAccess | kKeyUpdate | kKeyInsert)) != 0;
}

bool is_one_of(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::ranges::find(names, name) != names.end();
}

bool may_walk_pages(const CommandSpec& spec) {
  return is_one_of(spec.name, {"lrange", "lrem", "lpos", "linsert", "xrange", "xrevrange", "sort",
                               "sort_ro", "dump", "copy", "move", "rename", "renamenx"});
}

bool returns_values(const CommandSpec& write) {
  const auto is_in_name = [&write](std::string_view part) { return write.name.contains(part); };
  return std::ranges::any_of(std::array{"pop", "get", "lmove", "claim", "read", "radius", "sort",
                                        "bitfield", "json.", "pfdebug"},
                             is_in_name);
}

bool suits_a_replica(const CommandSpec& spec) {
  if ((spec.flags & (kReadonly | kBlocking | kAdmin)) != kReadonly) return false;
  if (is_one_of(spec.name, {"hscan", "sscan", "zscan", "touch", "freq", "idletime", "usage",
                            "consumers", "stream"})) {
    return false;
  }
  return spec.keys[0].has_keys() || is_one_of(spec.name, {"ft.search", "ft.aggregate"});
}

// A full device allows a move between lists, so that workers can drain a queue.
uint32_t all_flags(const CommandSpec& spec) {
  const bool only_moves = is_one_of(spec.name, {"lmove", "blmove", "rpoplpush", "brpoplpush"});
  uint32_t flags = spec.flags;
  if ((flags & kDenyOom) != 0 && !only_moves) flags |= kFillsDevice;
  const bool finds_pages =
      is_one_of(spec.name, {"hscan", "sscan", "hrandfield", "srandmember", "spop"}) ||
      is_one_of(spec.name.substr(1, 4), {"inte", "diff"});  // SINTER, ZDIFFSTORE and their like
  if ((spec.categories & (kCatList | kCatStream)) != 0 || may_walk_pages(spec) || finds_pages) {
    flags |= kUsesPages;
  }
  return flags;
}

}  // namespace

Command::Command(const CommandSpec& s, const Command* container)
    : spec(s),
      flags(all_flags(s)),
      full_name(container == nullptr ? std::string(s.name)
                                     : container->full_name + "|" + std::string(s.name)),
      reads_values(!is_one_of(s.name, {"set", "ttl", "pttl", "expiretime", "pexpiretime"}) &&
                   std::any_of(s.keys.begin(), s.keys.end(),
                               [&s](const KeySpec& key) { return needs_value(s, key); })),
      reads_length(is_one_of(s.name, {"llen", "hlen", "scard", "zcard", "xlen"})),
      walks_pages(may_walk_pages(s)),
      suits_replicas(suits_a_replica(s)),
      only_writes((s.flags & kWrite) != 0 && !returns_values(s)),
      audited(std::ranges::count(kAudited, full_name) > 0) {
  for (const CommandSpec& sub : s.subcommands) {
    subcommands.push_back(std::make_unique<Command>(sub, this));
  }
}

bool Command::traces_another(std::span<const std::string_view> args) const {
  if (!has(kTraces) || args.size() < 2) return false;
  return args.size() > 2 || !equals_ignoring_case(args[1], "help");
}

const Command* Command::subcommand(std::string_view name) const {
  for (const auto& sub : subcommands) {
    if (equals_ignoring_case(sub->spec.name, name)) return sub.get();
  }
  return nullptr;
}

uint32_t CommandTable::hash(std::string_view name) {
  uint32_t h = 2166136261U;
  for (const char c : name) h = (h ^ static_cast<unsigned char>(lower(c))) * 16777619U;
  return h ^ h >> 15;
}

CommandTable::CommandTable(std::span<const Family> families) {
  for (const Family family : families) {
    for (const CommandSpec& spec : family()) {
      HF_ASSERT(spec.name.size() <= kMaxName);
      commands_.push_back(std::make_unique<Command>(spec, nullptr));
    }
  }
  std::sort(commands_.begin(), commands_.end(),
            [](const auto& a, const auto& b) { return a->full_name < b->full_name; });
  buckets_.assign(std::bit_ceil(commands_.size() * 4), nullptr);
  for (const auto& command : commands_) {
    number(*command);
    HF_ASSERT(find(command->full_name) == nullptr);  // two rows with one name
    size_t i = hash(command->full_name) & (buckets_.size() - 1);
    while (buckets_[i] != nullptr) i = (i + 1) & (buckets_.size() - 1);
    buckets_[i] = command.get();
  }
}

void CommandTable::number(Command& command) {
  command.id = id_count_++;
  for (const auto& sub : command.subcommands) number(*sub);
}

const Command* CommandTable::find(std::string_view name) const {
  if (name.size() > kMaxName) return nullptr;
  for (size_t i = hash(name);; ++i) {
    const Command* command = buckets_[i & (buckets_.size() - 1)];
    if (command == nullptr || equals_ignoring_case(command->full_name, name)) return command;
  }
}

const Command* CommandTable::find_full(std::string_view name) const {
  const size_t bar = name.find('|');
  const Command* command = find(name.substr(0, bar));
  if (command == nullptr || bar == std::string_view::npos) return command;
  return command->subcommand(name.substr(bar + 1));
}

std::vector<std::string_view> flag_names(const CommandSpec& spec) {
  std::vector<std::string_view> names;
  uint32_t flags = spec.flags;
  for (const KeySpec& key : spec.keys) {
    if (key.has_keys() && key.find != KeySpec::kRange) flags |= kMovableKeys;
  }
  for (const Named& flag : kFlagNames) {
    if ((flags & flag.bit) != 0) names.push_back(flag.name);
  }
  return names;
}

std::vector<std::string> category_names(const CommandSpec& spec) {
  std::vector<std::string> names;
  for (const Named& category : kCategoryNames) {
    if ((spec.categories & category.bit) != 0) names.push_back("@" + std::string(category.name));
  }
  const auto add = [&names](bool holds, const char* name) {
    if (holds && std::find(names.begin(), names.end(), name) == names.end()) names.push_back(name);
  };
  const auto has = [&spec](CommandFlag flag) { return (spec.flags & flag) != 0; };
  add(has(kWrite), "@write");
  add(has(kReadonly) && (spec.categories & kCatScripting) == 0, "@read");
  add(has(kAdmin), "@admin");
  add(has(kAdmin), "@dangerous");
  add(has(kPubSub), "@pubsub");
  add(has(kFast), "@fast");
  add(!has(kFast), "@slow");
  add(has(kBlocking) && !has(kNoMulti), "@blocking");  // for keys, not for another server
  // As Redis lists them: these three come last.
  std::stable_partition(names.begin(), names.end(), [](const std::string& name) {
    return name != "@connection" && name != "@transaction" && name != "@scripting";
  });
  return names;
}

std::vector<std::string_view> key_flag_names(uint16_t flags) {
  std::vector<std::string_view> names;
  for (const Named& flag : kKeyFlagNames) {
    if ((flags & flag.bit) != 0) names.push_back(flag.name);
  }
  return names;
}

bool in_category(const CommandSpec& spec, std::string_view name) {
  for (const std::string& category : category_names(spec)) {
    if (equals_ignoring_case(std::string_view(category).substr(1), name)) return true;
  }
  return false;
}

namespace {

// What a call does to its key, of the commands for which that depends on the arguments: SET reads
// only with GET or a comparison, BITFIELD writes only with SET or INCRBY.
uint16_t flags_of_call(const CommandSpec& spec, std::span<const std::string_view> args,
                       uint16_t flags) {
  if ((flags & kKeyVariableFlags) == 0) return flags;
  const auto has = [args](std::string_view word, size_t from) {
    return std::any_of(args.begin() + static_cast<ptrdiff_t>(std::min(from, args.size())),
                       args.end(),
                       [word](std::string_view arg) { return equals_ignoring_case(arg, word); });
  };
  if (spec.name == "set") {
    const bool reads =
        has("get", 3) || has("ifeq", 3) || has("ifne", 3) || has("ifdeq", 3) || has("ifdne", 3);
    return reads ? kKeyRW | kKeyAccess | kKeyUpdate : kKeyOW | kKeyUpdate;
  }
  if (spec.name == "delex") {
    return args.size() > 2 ? kKeyRW | kKeyAccess | kKeyDelete : kKeyRM | kKeyDelete;
  }
  if (spec.name == "bitfield") {
    return has("set", 2) || has("incrby", 2) ? kKeyRW | kKeyAccess | kKeyUpdate
                                             : kKeyRO | kKeyAccess;
  }
  return flags;
}

// Where the option `word` stands: the first one, or the last that has an argument behind it. The
// arguments' number: there is none.
size_t find_word(const CommandSpec& spec, std::span<const std::string_view> args,
                 const KeySpec& key) {
  size_t found = args.size();
  for (size_t i = static_cast<size_t>(key.options_at); i < args.size(); ++i) {
    const bool is_it = equals_ignoring_case(args[i], key.keyword);
    if (is_it && !key.is_option()) return i;
    if (is_it && i + 1 < args.size()) found = i;
    const auto option = std::ranges::find_if(spec.options, [&](const OptionArguments& each) {
      return equals_ignoring_case(args[i], each.word);
    });
    if (option != spec.options.end()) i += option->count;
  }
  return found;
}

}  // namespace

bool uses_unnamed_keys(const Command& command, std::span<const std::string_view> args, int db) {
  if (!command.has(kReachesOut)) return false;
  if (command.spec.name == "move") return true;
  const bool copies = command.spec.name == "copy";
  for (size_t i = copies ? 3 : 2; i + 1 < args.size(); ++i) {
    const auto is = [&](std::string_view word) { return equals_ignoring_case(args[i], word); };
    if (copies ? is("db")
               : db == 0 && (is("by") || is("get")) && args[i + 1] != "#" &&
                     (is("get") || args[i + 1].find('*') != std::string_view::npos)) {
      return true;
    }
  }
  return false;
}

FoundKey find_key_option(const CommandSpec& spec, std::span<const std::string_view> args) {
  FoundKey found{0, 0};
  for (const KeySpec& key : spec.keys) {
    if (!key.is_option()) continue;
    const size_t at = find_word(spec, args, key) + 1;
    if (at < args.size() && at > found.index) found = {at, key.flags};
  }
  return found;
}

bool find_keys(const CommandSpec& spec, std::span<const std::string_view> args,
               std::vector<FoundKey>* keys) {
  const auto argc = static_cast<int64_t>(args.size());
  bool has_options = false;
  for (const KeySpec& k : spec.keys) {
    if (!k.has_keys()) continue;
    if (k.is_option()) {
      has_options = true;
      continue;
    }
    int64_t first = k.first;
    int64_t last = k.last >= 0 ? k.last : argc + k.last;
    if (k.find == KeySpec::kCounted) {
      int64_t count;
      if (k.first >= argc || !parse_int64(args[static_cast<size_t>(k.first)], &count)) return false;
      if (count < 0 || count > (argc - k.first - 1) / k.step) return false;
      first = k.first + 1;
      last = k.first + count * k.step;
    }
    if (k.find == KeySpec::kKeyword) {
      first = static_cast<int64_t>(find_word(spec, args, k)) + 1;
      if (first > argc) continue;
      if (k.limit == 1) {
        if (!args[keys->back().index].empty()) return false;
        keys->pop_back();
      }
      last = first + (argc - first) / k.limit + k.last;
    }
    if (last >= argc) return false;
    const uint16_t flags = flags_of_call(spec, args, k.flags);
    for (int64_t i = first; i <= last; i += k.step) {
      keys->push_back({static_cast<size_t>(i), flags});
    }
  }
  if (!has_options) return true;
  if (const FoundKey named = find_key_option(spec, args); named.index != 0) keys->push_back(named);
  return true;
}

}  // namespace holdfast

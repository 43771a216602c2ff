// COMMAND: the command table shown to clients. redis-py and cluster clients find keys with it,
// redis-cli its help.
#include <algorithm>
#include <string>
#include <vector>

#include "resp/call.h"
#include "resp/command_table.h"
#include "resp/facts.h"
#include "resp/syntax.h"
#include "server/commands/arguments.h"
#include "server/commands/families.h"
#include "store/glob.h"

namespace holdfast {
namespace {

const CommandTable& table(Call& c) { return c.client.clients().commands(); }

void reply_names(Call& c, const std::vector<std::string_view>& names) {
  c.reply.set(names.size());
  for (const std::string_view name : names) c.reply.simple(name);
}

int key_spec_count(const CommandSpec& spec) {
  return static_cast<int>(std::count_if(spec.keys.begin(), spec.keys.end(), [](const KeySpec& key) {
    return key.find != KeySpec::kNone;
  }));
}

void reply_find_keys(Call& c, const KeySpec& key) {
  const auto number = [&c](std::string_view name, int64_t value) {
    c.reply.bulk(name);
    c.reply.integer(value);
  };
  c.reply.bulk("find_keys");
  c.reply.map(2);
  Facts{c.reply}.text("type", key.find == KeySpec::kCounted ? "keynum" : "range");
  c.reply.bulk("spec");
  c.reply.map(3);
  if (key.find == KeySpec::kCounted) {
    number("keynumidx", 0);
    number("firstkey", 1);
    number("keystep", key.step);
    return;
  }
  const bool relative = key.last < 0 || key.find == KeySpec::kKeyword;
  number("lastkey", relative ? key.last : key.last - key.first);
  number("keystep", key.step);
  number("limit", key.limit == 1 ? 0 : key.limit);  // Redis says 0 for all of them.
}

void reply_begin_search(Call& c, const KeySpec& key) {
  const bool by_word = key.find == KeySpec::kKeyword;
  c.reply.bulk(by_word ? "keyword" : "index");
  c.reply.bulk("spec");
  c.reply.map(by_word ? 2 : 1);
  if (by_word) Facts{c.reply}.text("keyword", key.keyword);
  c.reply.bulk(by_word ? "startfrom" : "index");
  c.reply.integer(key.first);
}

void reply_key_specs(Call& c, const CommandSpec& spec) {
  c.reply.set(static_cast<uint64_t>(key_spec_count(spec)));
  for (const KeySpec& key : spec.keys) {
    if (key.find == KeySpec::kNone) continue;
    c.reply.map(3);
    c.reply.bulk("flags");
    reply_names(c, key_flag_names(key.flags));
    c.reply.bulk("begin_search");
    c.reply.map(2);
    c.reply.bulk("type");
    reply_begin_search(c, key);
    reply_find_keys(c, key);
  }
}

// First and last key and the step over all ranges, as clients older than key specs want them.
void reply_key_range(Call& c, const CommandSpec& spec) {
  int first = 0, last = 0, step = 0;
  for (const KeySpec& key : spec.keys) {
    if (key.find != KeySpec::kRange) continue;
    first = first == 0 ? key.first : std::min<int>(first, key.first);
    const bool open_end = key.last < 0 || last < 0;
    last = open_end ? std::min<int>(last, key.last) : std::max<int>(last, key.last);
    step = std::max<int>(step, key.step);
  }
  c.reply.integer(first);
  c.reply.integer(last);
  c.reply.integer(step);
}

void reply_info(Call& c, const Command* command) {
  if (command == nullptr) return c.reply.null();
  const CommandSpec& spec = command->spec;
  c.reply.array(10);
  c.reply.bulk(command->full_name);
  c.reply.integer(spec.arity);
  reply_names(c, flag_names(spec));
  reply_key_range(c, spec);
  const std::vector<std::string> categories = category_names(spec);
  reply_names(c, {categories.begin(), categories.end()});
  c.reply.set(0);  // tips
  reply_key_specs(c, spec);
  c.reply.set(command->subcommands.size());
  for (const auto& sub : command->subcommands) reply_info(c, sub.get());
}

void command_command(Call& c) {
  const auto& commands = table(c).commands();
  c.reply.array(commands.size());
  for (const auto& command : commands) reply_info(c, command.get());
}

void count_command(Call& c) { c.reply.integer(static_cast<int64_t>(table(c).commands().size())); }

void command_info(Call& c) {
  if (c.argc() == 2) return command_command(c);
  c.reply.array(c.argc() - 2);
  for (size_t i = 2; i < c.argc(); ++i) reply_info(c, table(c).find_full(c.args[i]));
}

// --- DOCS ---

void reply_argument(Call& c, const SyntaxNode& node);

void reply_arguments(Call& c, const std::vector<SyntaxNode>& nodes) {
  c.reply.bulk("arguments");
  c.reply.array(nodes.size());
  for (const SyntaxNode& node : nodes) reply_argument(c, node);
}

void reply_argument_flags(Call& c, const SyntaxNode& node) {
  std::vector<std::string_view> names;
  if (node.optional) names.push_back("optional");
  if (node.multiple) names.push_back("multiple");
  if (node.multiple_token) names.push_back("multiple_token");
  c.reply.bulk("flags");
  reply_names(c, names);
}

void reply_argument(Call& c, const SyntaxNode& node) {
  const bool flags = node.optional || node.multiple || node.multiple_token;
  const bool is_key = node.key_index >= 0, is_group = !node.children.empty();
  const Facts facts{c.reply};
  // A group's third field is its arguments, a single one's what to show for it.
  c.reply.map(3 + (is_key ? 1 : 0) + (node.token.empty() ? 0 : 1) + (flags ? 1 : 0));
  facts.text("name", node.name);
  facts.text("type", node.type);
  if (!is_group) facts.text("display_text", node.name);
  if (is_key) facts.number("key_spec_index", static_cast<uint64_t>(node.key_index));
  if (!node.token.empty()) facts.text("token", node.token);
  if (flags) reply_argument_flags(c, node);
  if (is_group) reply_arguments(c, node.children);
}

// What Redis's documentation advises against.
struct Deprecated {
  std::string_view command, since, replaced_by;
};
constexpr Deprecated kDeprecated[] = {
    {"cluster|slaves", "5.0.0", "`CLUSTER REPLICAS`"},
    {"cluster|slots", "7.0.0", "`CLUSTER SHARDS`"},
    {"getset", "6.2.0", "`SET` with the `!GET` argument"},
    {"psetex", "2.6.12", "`SET` with the `PX` argument"},
    {"quit", "7.2.0", "just closing the connection"},
    {"setex", "2.6.12", "`SET` with the `EX` argument"},
    {"setnx", "2.6.12", "`SET` with the `NX` argument"},
    {"slaveof", "5.0.0", "`REPLICAOF`"},
    {"substr", "2.0.0", "`GETRANGE`"},
};

void reply_deprecated(Call& c, const Deprecated& deprecated) {
  const Facts facts{c.reply};
  c.reply.bulk("doc_flags");
  reply_names(c, {"deprecated"});
  facts.text("deprecated_since", deprecated.since);
  facts.text("replaced_by", deprecated.replaced_by);
}

void reply_docs(Call& c, const Command& command) {
  const CommandSpec& spec = command.spec;
  const std::vector<SyntaxNode> arguments = parse_syntax(spec.syntax, key_spec_count(spec));
  const Deprecated* deprecated =
      std::ranges::find(kDeprecated, command.full_name, &Deprecated::command);
  if (deprecated == std::end(kDeprecated)) deprecated = nullptr;
  const Facts facts{c.reply};
  c.reply.bulk(command.full_name);
  c.reply.map(3 + (spec.complexity.empty() ? 0 : 1) + (deprecated == nullptr ? 0 : 3) +
              (arguments.empty() ? 0 : 1) + (command.subcommands.empty() ? 0 : 1));
  facts.text("summary", spec.summary);
  facts.text("since", spec.since);
  facts.text("group", spec.group);
  if (!spec.complexity.empty()) facts.text("complexity", spec.complexity);
  if (deprecated != nullptr) reply_deprecated(c, *deprecated);
  if (!arguments.empty()) reply_arguments(c, arguments);
  if (command.subcommands.empty()) return;
  c.reply.bulk("subcommands");
  c.reply.map(command.subcommands.size());
  for (const auto& sub : command.subcommands) reply_docs(c, *sub);
}

void docs_command(Call& c) {
  std::vector<const Command*> shown;
  if (c.argc() == 2) {
    for (const auto& command : table(c).commands()) shown.push_back(command.get());
  }
  for (size_t i = 2; i < c.argc(); ++i) {
    if (const Command* command = table(c).find_full(c.args[i])) shown.push_back(command);
  }
  c.reply.map(shown.size());
  for (const Command* command : shown) reply_docs(c, *command);
}

// --- LIST, GETKEYS ---

bool listed(Call& c, const Command& command) {
  if (c.argc() == 2) return true;
  if (c.is(3, "PATTERN")) return glob_match(c.args[4], command.full_name, GlobCase::kIgnore);
  if (c.is(3, "ACLCAT")) return in_category(command.spec, c.args[4]);
  return false;  // there are no modules
}

void list_command(Call& c) {
  const bool filtered = c.argc() == 5 && c.is(2, "FILTERBY") &&
                        (c.is(3, "MODULE") || c.is(3, "ACLCAT") || c.is(3, "PATTERN"));
  if (c.argc() != 2 && !filtered) return c.fail();
  std::vector<std::string_view> names;
  for (const auto& command : table(c).commands()) {
    if (listed(c, *command)) names.push_back(command->full_name);
    for (const auto& sub : command->subcommands) {
      if (listed(c, *sub)) names.push_back(sub->full_name);
    }
  }
  c.reply.bulks(names);
}

// The keys of the command line in the arguments; false when an error was replied.
bool keys_of(Call& c, std::vector<FoundKey>* keys) {
  const std::span<const std::string_view> line = c.args.subspan(2);
  const Command* command = table(c).find(line[0]);
  if (command != nullptr) command = command->called(line);
  if (command == nullptr) return refuse(c, "ERR Invalid command specified");
  if (!command->spec.keys[0].has_keys()) return refuse(c, "ERR The command has no key arguments");
  if (!command->arity_ok(line.size())) {
    return refuse(c, "ERR Invalid number of arguments specified for command");
  }
  if (find_keys(command->spec, line, keys) && !keys->empty()) return true;
  return command->has(kNoMandatoryKeys) || refuse(c, "ERR Invalid arguments specified for command");
}

void getkeys_command(Call& c) {
  std::vector<FoundKey> keys;
  if (!keys_of(c, &keys)) return;
  c.reply.array(keys.size());
  for (const FoundKey& key : keys) c.reply.bulk(c.args[key.index + 2]);
}

void getkeysandflags_command(Call& c) {
  std::vector<FoundKey> keys;
  if (!keys_of(c, &keys)) return;
  c.reply.array(keys.size());
  for (const FoundKey& key : keys) {
    c.reply.array(2);
    c.reply.bulk(c.args[key.index + 2]);
    reply_names(c, key_flag_names(key.flags));
  }
}

constexpr CommandRows kRows = kServerRows.in(kCatConnection);
constexpr uint32_t kCommandFlags = kLoading | kStale;

constexpr CommandSpec kCommandSubcommands[] = {
    kRows.row("count", 2, kCommandFlags, {}, count_command, "2.8.13", "O(1)",
              "Returns a count of commands."),
    kRows.row("docs", -2, kCommandFlags, {}, docs_command, "7.0.0",
              "O(N) where N is the number of commands to look up",
              "Returns documentary information about one, multiple or all commands.",
              "[command-name [command-name ...]]"),
    kRows.row("getkeys", -3, kCommandFlags, {}, getkeys_command, "2.8.13",
              "O(N) where N is the number of arguments to the command",
              "Extracts the key names from an arbitrary command.", "command [arg [arg ...]]"),
    kRows.row("getkeysandflags", -3, kCommandFlags, {}, getkeysandflags_command, "7.0.0",
              "O(N) where N is the number of arguments to the command",
              "Extracts the key names and access flags for an arbitrary command.",
              "command [arg [arg ...]]"),
    kRows.row("info", -2, kCommandFlags, {}, command_info, "2.8.13",
              "O(N) where N is the number of commands to look up",
              "Returns information about one, multiple or all commands.",
              "[command-name [command-name ...]]"),
    kRows.row("list", -2, kCommandFlags, {}, list_command, "7.0.0",
              "O(N) where N is the total number of Redis commands",
              "Returns a list of command names.",
              "[FILTERBY <MODULE module-name | ACLCAT category | PATTERN pattern>]"),
    kServerRows.in(kCatConnection).help("5.0.0"),
};

constexpr CommandSpec kIntrospectionCommands[] = {
    kRows.row("command", -1, kCommandFlags, {}, command_command, "2.8.13",
              "O(N) where N is the total number of Redis commands",
              "Returns detailed information about all commands.", {}, kCommandSubcommands),
};

}  // namespace

std::span<const CommandSpec> introspection_commands() { return kIntrospectionCommands; }

}  // namespace holdfast

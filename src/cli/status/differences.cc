// See differences.h.
#include "cli/status/differences.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>

#include "base/text/parse_number.h"
#include "cli/survey/survey.h"
#include "resp/shared_state.h"

namespace holdfast {
namespace {

using OwnValues = std::map<std::string, std::string>;  // by a setting's name, or "user NAME"

bool shows_in_failover(const OptionSpec& option) {
  constexpr std::string_view kUnseen[] = {"log.", "data.", "engine.", "balance."};
  constexpr std::string_view kSeen[] = {"durability", "source.",      "script.",
                                        "search.",    "collections.", "resp.query_buffer_bytes"};
  const auto is_of = [&option](std::string_view start) { return option.name.starts_with(start); };
  return std::ranges::any_of(kSeen, is_of) ||
         (is_shareable(option) && std::ranges::none_of(kUnseen, is_of));
}

// Returns nothing if the node does not tell this user.
std::optional<OwnValues> ask_own_values(const NodeStatus& node, const Credentials& credentials) {
  std::vector<std::string> question = {"CONFIG", "GET"};
  for (const OptionSpec& option : option_table()) {
    if (shows_in_failover(option)) question.emplace_back(option.name);
  }
  const Result<Address> at = Address::parse(node.address);
  const auto client = at.ok() ? connect_to(at.value(), credentials) : at.status();
  const Result<RespValue> told = client.ok() ? client.value()->ask_ok(question) : client.status();
  const Result<RespValue> users =
      told.ok() ? client.value()->ask_ok({"ACL", "LIST"}) : told.status();
  if (!users.ok()) return std::nullopt;
  OwnValues values;
  for (const std::string& name : std::span(question).subspan(2)) {
    values[name] = told.value().field(name).text;
  }
  for (const RespValue& line : users.value().elements) {
    values[line.text.substr(0, line.text.find(' ', sizeof "user"))] = line.text;
  }
  return values;
}

// A limit may be a share of the machine's memory, which is never quite the same.
bool is_alike(std::string_view name, const std::string& one, const std::string& other) {
  uint64_t a = 0, b = 0;
  const bool are_limits = name == "memory.limit" && parse_number(one, &a) == std::errc() &&
                          parse_number(other, &b) == std::errc();
  return are_limits ? std::max(a, b) - std::min(a, b) <= std::min(a, b) / 10 : one == other;
}

// Returns an empty text if all nodes agree.
std::string difference_in(const std::string& name, std::map<int64_t, OwnValues>& nodes) {
  std::vector<std::pair<std::string, std::vector<int64_t>>> camps;  // a value, and who has it
  for (auto& [node, values] : nodes) {
    const std::string& value = values[name];
    auto camp = std::ranges::find_if(
        camps, [&](const auto& each) { return is_alike(name, each.first, value); });
    if (camp == camps.end()) camp = camps.insert(camp, {value, {}});
    camp->second.push_back(node);
  }
  if (camps.size() == 1) return {};
  const OptionSpec* option = find_option(name);
  const bool is_secret = option == nullptr || option->type == "secret";
  std::vector<std::string> parts;
  int hidden = 0;
  for (const auto& [value, ids] : camps) {
    std::string shown = value.empty() ? "none" : value;
    if (is_secret && !value.empty()) shown = hidden++ == 0 ? "one" : "another";
    parts.push_back(
        fmt::format("{} at node{} {}", shown, ids.size() > 1 ? "s" : "", fmt::join(ids, ", ")));
  }
  return fmt::format("a failover would change {}: {}", name, fmt::join(parts, "; "));
}

}  // namespace

void note_differences(const Credentials& credentials, ClusterStatus* all) {
  constexpr size_t kMaxNotes = 10;
  // During an upgrade the defaults differ, and there is nothing to mend.
  const auto differ = [](const auto& a, const auto& b) { return a.version != b.version; };
  if (all->nodes.size() < 2 ||
      std::ranges::adjacent_find(all->releases, differ) != all->releases.end()) {
    return;
  }
  std::map<int64_t, OwnValues> nodes;
  std::set<std::string> names;
  for (const NodeStatus& node : all->nodes) {
    if (node.boot_id.empty()) continue;  // It has not answered, so nobody waits for it again.
    std::optional<OwnValues> values = ask_own_values(node, credentials);
    if (!values) continue;
    for (const auto& [name, value] : *values) names.insert(name);
    nodes[node.id] = std::move(*values);
  }
  size_t found = 0;
  for (const std::string& name : names) {
    std::string note = difference_in(name, nodes);
    if (!note.empty() && ++found <= kMaxNotes) all->notes.push_back(std::move(note));
  }
  if (found > kMaxNotes) {
    all->notes.push_back(
        fmt::format("the nodes differ in {} more settings or users", found - kMaxNotes));
  }
}

}  // namespace holdfast

// See shared_copy.h.
#include "cli/shared_copy.h"

#include <algorithm>
#include <sstream>

#include "resp/protocol/refusals.h"
#include "server/gateways/shared_keeper.h"

namespace holdfast {
namespace {

struct StoredShared {
  SharedState state;
  std::string store;
};

Result<StoredShared> find_newest_shared(Disk& disk, std::span<const std::string> stores) {
  StoredShared newest;
  for (const std::string& store : stores) {
    Result<SharedState> state = SharedKeeper::read(disk, store);
    if (!state.ok()) return state.status();
    if (state.value().revision > newest.state.revision) newest = {std::move(state.value()), store};
  }
  return newest;
}

SharedState::Entries entries_in(const RespValue& map) {
  SharedState::Entries entries;
  for (size_t i = 0; i + 1 < map.elements.size(); i += 2) {
    entries.emplace(map.elements[i].text, map.elements[i + 1].text);
  }
  return entries;
}

std::vector<std::string> command_for_user(const std::string& name, const std::string& rules) {
  if (rules.empty()) return {"SHARE", "ACL", "DELUSER", name};
  std::vector<std::string> words = {"SHARE", "ACL", "SETUSER", name, "reset"};
  std::istringstream in(rules);
  for (std::string rule; std::getline(in, rule, ' ');) words.push_back(rule);
  return words;
}

}  // namespace

Result<SharedState> newest_shared(Disk& disk, std::span<const std::string> stores) {
  Result<StoredShared> newest = find_newest_shared(disk, stores);
  if (!newest.ok()) return newest.status();
  return std::move(newest.value().state);
}

Status copy_shared(Disk& disk, std::span<const std::string> from, std::span<const std::string> to) {
  const Result<StoredShared> newest = find_newest_shared(disk, from);
  if (!newest.ok() || newest.value().state.revision == 0) return newest.status();
  const std::string name = "/" + std::string(SharedKeeper::kFileName);
  const Result<std::string> file = disk.read_file(newest.value().store + name);
  Status status = file.status();
  for (const std::string& store : to) {
    if (status.ok()) status = disk.replace_file(store + name, file.value());
  }
  return status;
}

Result<SharedState> ask_shared(RespClient& server) {
  const Result<RespValue> answer = server.ask({"SHARE", "LIST"});
  if (!answer.ok()) return Status::unavailable(answer.status().message());
  const RespValue& list = answer.value();
  if (list.text.starts_with("ERR unknown command")) return Status::not_found(list.text);
  if (list.text.starts_with("NOPERM")) return Status::invalid(list.text);
  if (list.error()) return Status::unavailable(list.text);
  SharedState state;
  state.revision = static_cast<uint64_t>(list.field("revision").number);
  state.users = entries_in(list.field("users"));
  state.settings = entries_in(list.field("settings"));
  return state;
}

Result<std::vector<std::string>> put_shared(
    const SharedState& state, std::span<const std::unique_ptr<RespClient>> primaries) {
  std::vector<std::pair<std::string, std::vector<std::string>>> changes;
  for (const auto& [name, value] : state.settings) {
    changes.push_back({"setting " + name, {"SHARE", "CONFIG", "SET", name, value}});
  }
  for (const auto& [name, rules] : state.users) {
    changes.emplace_back("user " + name, command_for_user(name, rules));
  }
  // The user of these connections comes last, because it may lose the right to go on.
  const std::string& user = primaries.front()->credentials().user;
  const std::string own = "user " + (user.empty() ? "default" : user);
  std::ranges::stable_partition(changes, [&own](const auto& each) { return each.first != own; });

  std::vector<std::string> refused;
  size_t decides = 0;
  for (const auto& [what, words] : changes) {
    Result<RespValue> answer = primaries[decides]->ask(words);
    while (answer.ok() && parse_redirect(answer.value().text) && decides + 1 < primaries.size()) {
      answer = primaries[++decides]->ask(words);
    }
    if (!answer.ok()) return answer.status();
    if (answer.value().error()) refused.push_back(what + ": " + answer.value().text);
  }
  (void)primaries[decides]->ask({"SHARE", "WAIT"});  // the changes spread without it, too
  return refused;
}

}  // namespace holdfast

// See shared_state.h. docs/internals/ONDISK.md describes the bytes.
#include "resp/shared_state.h"

#include <algorithm>

#include "base/codec.h"
#include "base/log.h"
#include "options/redis_settings.h"

namespace holdfast {
namespace {

constexpr uint8_t kSharedVersion = 1;  // 2 is taken by kUpdateMark

void put_entries(std::string& out, const SharedState::Entries& entries) {
  put_varint(out, entries.size());
  for (const auto& [name, value] : entries) {
    put_bytes(out, name);
    put_bytes(out, value);
  }
}

void read_entries(Reader& in, SharedState::Entries* entries) {
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    const std::string_view name = in.sized_bytes();
    entries->emplace(name, in.sized_bytes());
  }
}

}  // namespace

bool SharedState::has_passwords() const {
  return std::ranges::any_of(users, [](const auto& user) { return user.second.contains(" #"); });
}

std::string SharedState::encode() const {
  std::string out;
  put_fixed(out, kSharedVersion);
  put_varint(out, revision);
  put_bytes(out, key);
  put_entries(out, users);
  put_entries(out, settings);
  return out;
}

std::optional<SharedState> SharedState::decode(std::string_view bytes) {
  Reader in(bytes);
  SharedState state;
  if (in.fixed<uint8_t>() != kSharedVersion) return std::nullopt;
  state.revision = in.varint();
  state.key = in.sized_bytes();
  read_entries(in, &state.users);
  read_entries(in, &state.settings);
  if (!in.ok() || !in.at_end()) return std::nullopt;
  return state;
}

bool is_shareable(const OptionSpec& option) {
  constexpr std::string_view kOwn[] = {"resp.bind", "resp.port", "tls.",    "threads.",
                                       "cluster.",  "gateway.",  "source.", "http."};
  const auto is_own = [&option](std::string_view start) { return option.name.starts_with(start); };
  return option.name == "cluster.move_rate" ||
         (option.runtime && option.type != "secret" && std::ranges::none_of(kOwn, is_own));
}

// With a limit on memory, a coordinator would evict its map.
bool takes_shared(const Options& options, std::string_view name) {
  return options.shared_settings &&
         (options.mode != Mode::kCoordinator || name.starts_with("balance."));
}

// A newer version may have shared a setting that this one does not know.
std::vector<const OptionSpec*> apply_settings(const SharedState::Entries& before,
                                              const SharedState::Entries& settings,
                                              Options& options) {
  std::vector<const OptionSpec*> changed;
  for (const auto& [name, value] : settings) {
    const auto old = before.find(name);
    if (old != before.end() && old->second == value) continue;
    if (SharedState::is_remark(name) || !takes_shared(options, name)) continue;
    const OptionSpec* option = find_option(name);
    const RedisSetting* setting = find_redis_setting(name);
    Status set = Status::invalid("this version does not know it");
    if (option != nullptr && is_shareable(*option)) {
      set = option->set(options, value);
      if (set.ok()) changed.push_back(option);
    } else if (setting != nullptr) {
      set = keep_redis_setting(*setting, options, value);
    }
    if (!set.ok()) {
      log_warning("a shared setting is ignored", {{"setting", name}, {"reason", set.message()}});
    } else if (name == "memory.limit" && options.mode == Mode::kStorage) {
      options.memory_limit = (options.memory_limit + options.machine_processes - 1) /
                             options.machine_processes;  // each process has its share
    }
  }
  return changed;
}

}  // namespace holdfast

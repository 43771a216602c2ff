// CONFIG: the option table (options/options.h) under our names and Redis's.
//
// SET is all or nothing: every pair is tried on a copy of the options, which then takes their
// place. Only the lack of a primary can refuse the shared pairs after this node's own were made.
#include "server/commands/config.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/log.h"
#include "options/option_table.h"
#include "options/redis_settings.h"
#include "resp/command_table.h"
#include "resp/facts.h"
#include "server/cluster_admin.h"
#include "server/commands/arguments.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/gateways/passed_change.h"
#include "server/server.h"
#include "store/glob.h"

namespace holdfast {
namespace {

void config_get(Call& c) {
  const auto found = config_values(c.client.clients().options(), c.client.front.access().shared(),
                                   c.args.subspan(2));
  c.reply.map(found.size());
  for (const auto& [name, value] : found) Facts{c.reply}.text(name, value);
}

// One pair of CONFIG SET, by what it names; both are null for what needs no change.
struct ConfigChange {
  const OptionSpec* option = nullptr;
  const RedisSetting* setting = nullptr;
  std::string_view name;
  std::string_view value;

  std::string_view shared_name() const { return option != nullptr ? option->name : setting->name; }
};

// What holds already may be set to itself, also where it cannot be changed.
bool holds_already(const OptionSpec& option, const Options& options, std::string_view value) {
  return value == option.get(options) ||
         (!option.redis_name.empty() && value == redis_text(option, options)) ||
         does_as_much(option, options, value);
}

// Where clients reach this server.
bool is_address(const OptionSpec& option) {
  return option.name == "resp.bind" || option.name == "resp.port" || option.name == "tls.port";
}

bool is_password(const OptionSpec& option) { return option.name == "resp.password"; }

// What a server is a member of, and how it shows that.
bool is_membership(const OptionSpec& option) {
  return option.name.starts_with("cluster.") && option.name != "cluster.move_rate" &&
         option.name != "cluster.priority";
}

bool is_secured(const OptionSpec& option) { return option.name.starts_with("tls."); }

// Of nodes the others have been told where clients reach them.
bool may_change_config(const OptionSpec& option, const Options& options) {
  const bool is_node =
      options.mode != Mode::kStandalone || options.replication != Replication::kNone;
  return option.runtime && !(is_address(option) && is_node);
}

// False when an error was replied.
bool find_change(CommandContext& c, size_t i, ConfigChange* found) {
  *found = {find_option(c.args[i]), find_redis_setting(c.args[i]), c.args[i], c.args[i + 1]};
  if (found->option == nullptr && found->setting == nullptr) {
    return refuse(c, "ERR Unknown option or number of arguments for CONFIG SET - '" +
                         std::string(c.args[i]) + "'");
  }
  std::string_view reason = redis_change_refusal(found->name);
  if (reason.empty() && found->option != nullptr) {
    const bool may = may_change_config(*found->option, c.options());
    const bool kept_as_it_is = !may || is_address(*found->option) || is_membership(*found->option);
    if (kept_as_it_is && holds_already(*found->option, c.options(), found->value)) {
      found->option = nullptr;
    } else if (!may) {
      reason = "can't set immutable config";
    }
  }
  return reason.empty() || refuse(c, setting_refusal(found->name, reason));
}

void tell_without_effect(const RedisSetting& setting) {
  if (setting.why.empty()) return;
  log_info("CONFIG SET: taken, but it has no effect here",
           {{"setting", setting.name}, {"reason", setting.why}});
}

bool asks_for_persistence(const RedisSetting& setting, std::string_view value) {
  return setting.name == "appendonly" ? equals_ignoring_case(value, "yes")
                                      : setting.name == "save" && !value.empty();
}

using Changes = std::vector<ConfigChange>;

// The first change of an option of that kind; null: there is none.
const ConfigChange* find_of(const Changes& changes, bool (*is_one)(const OptionSpec&)) {
  const auto found = std::ranges::find_if(changes, [is_one](const ConfigChange& change) {
    return change.option != nullptr && is_one(*change.option);
  });
  return found == changes.end() ? nullptr : &*found;
}

// What is left of a group may be cleared. More than that a server without one has no use for.
const ConfigChange* useless_alone(const Changes& changes, const Options& changed) {
  const Options cleared;
  for (const ConfigChange& change : changes) {
    if (change.option == nullptr || !is_membership(*change.option)) continue;
    if (change.option->get(changed) != change.option->get(cleared)) return &change;
  }
  return nullptr;
}

// False when an error was replied.
bool change_group(CommandContext& c, const Changes& changes, const Options& changed) {
  const ConfigChange* regroups = find_of(changes, is_membership);
  if (regroups == nullptr) return true;
  std::string reason;
  const auto& change = c.server.hooks().change_group;
  const bool was_alone = c.options().replication == Replication::kNone;
  if (!change) {
    reason = "can't set immutable config";
  } else if (c.server.loading() != nullptr) {
    reason = "the store is still being loaded";
  } else if (find_of(changes, is_address) != nullptr || find_of(changes, is_secured) != nullptr) {
    reason = "change the group in a command of its own";
  } else if (!was_alone || changed.replication != Replication::kNone) {
    reason = change(changed).message();
  } else if (const ConfigChange* useless = useless_alone(changes, changed)) {
    regroups = useless;
    reason =
        "this server is in no group; to found one, set cluster.replication to raft, cluster.node "
        "and cluster.members in one command";
  }
  return reason.empty() || refuse(c, setting_refusal(regroups->name, reason));
}

// False when an error was replied.
bool try_changes(CommandContext& c, const Changes& changes, Options* changed) {
  for (const auto& [option, setting, name, value] : changes) {
    if (option != nullptr && !option->set(*changed, value).ok()) {
      return refuse(c, setting_refusal(name, redis_refusal(*option, value)));
    }
    if (setting == nullptr) continue;
    const Status kept = keep_redis_setting(*setting, *changed, value);
    if (!kept.ok()) return refuse(c, setting_refusal(name, kept.message()));
    if (changed->engine_type == EngineType::kMem && asks_for_persistence(*setting, value)) {
      return refuse(c, setting_refusal(name, "engine.type mem keeps nothing on disk"));
    }
  }
  return true;
}

// All changes are named rightly before the first is tried, as in Redis. False when an error was
// replied.
bool find_changes(CommandContext& c, Changes* changes) {
  if (c.argc() % 2 != 0) return refuse(c);
  for (size_t i = 2; i < c.argc(); i += 2) {
    ConfigChange change;
    if (!find_change(c, i, &change)) return false;
    if (change.option == nullptr && change.setting == nullptr) continue;
    const auto same = [&change](const ConfigChange& other) {
      return other.option == change.option && other.setting == change.setting;
    };
    if (std::ranges::any_of(*changes, same)) {
      return refuse(c, setting_refusal(change.name, "duplicate parameter"));
    }
    changes->push_back(change);
  }
  return true;
}

// Makes the changes that concern only this process. False when an error was replied.
bool change_own(CommandContext& c, const Changes& changes) {
  Options changed = c.options();
  if (!try_changes(c, changes, &changed)) return false;
  if (!change_group(c, changes, changed)) return false;
  const ConfigChange* secures = find_of(changes, is_secured);
  const auto& change_tls = c.server.hooks().change_tls;
  if (secures != nullptr) {
    if (!change_tls) return refuse(c, setting_refusal(secures->name, "can't set immutable config"));
    const Status done = change_tls(changed.tls);
    if (!done.ok()) return refuse(c, setting_refusal(secures->name, done.message()));
  }
  std::swap(c.server.options(), changed);
  if (const ConfigChange* moves = find_of(changes, is_address)) {
    const Status listens = c.server.front().clients().listen_again();
    if (!listens.ok()) {
      std::swap(c.server.options(), changed);
      if (change_tls) (void)change_tls(c.options().tls);
      (void)c.server.front().clients().listen_again();
      return refuse(c,
                    setting_refusal(moves->name, "Unable to listen there: " + listens.message()));
    }
  }
  for (const auto& [option, setting, name, value] : changes) {
    if (option != nullptr) c.server.apply_setting(*option);
    if (setting != nullptr && !changed.redis_settings.contains(setting->name)) {
      tell_without_effect(*setting);
    }
  }
  return true;
}

// The node that is asked keeps a password in its options too, so that CONFIG REWRITE saves it.
void pass_changes_on(CommandContext& c, const Changes& changes) {
  std::vector<std::string_view> words = {"CONFIG", "SET"};
  for (const ConfigChange& change : changes) words.insert(words.end(), {change.name, change.value});
  const ConfigChange* password = find_of(changes, is_password);
  if (password == nullptr) return pass_on(c, words);
  pass_on(c, words,
          [&server = c.server, option = password->option, word = std::string(password->value)] {
            server.options().resp_password = word;
            server.apply_setting(*option);
          });
}

void config_set(CommandContext& c) {
  Changes changes;
  Options changed = c.options();
  if (!find_changes(c, &changes) || !try_changes(c, changes, &changed)) return;
  const ConfigChange* password = find_of(changes, is_password);
  const bool has_password =
      !changed.resp_password.empty() || c.server.front().access().shared().has_passwords();
  if (has_password && (password != nullptr || find_of(changes, is_membership) != nullptr) &&
      !may_have_password(c, changed)) {
    return;
  }
  Changes own, passed;
  for (const ConfigChange& change : changes) {
    (passes_on_setting(c, change.shared_name()) ? passed : own).push_back(change);
  }
  const bool will_be_refused = !passed.empty() && !c.may_block();
  if (!will_be_refused && !change_own(c, own)) return;
  passed.empty() ? c.reply.ok() : pass_changes_on(c, passed);
}

// The coordinators that the cluster has now, so that a node finds them even without its disk. The
// node's own addresses for them win, as they do when it connects.
std::vector<GroupMember> coordinators_to_save(CommandContext& c) {
  const ServerHooks& hooks = c.server.hooks();
  const std::vector<GroupMember>& configured = c.options().cluster_coordinators;
  std::vector<GroupMember> all;
  if (hooks.cluster_map) all = hooks.cluster_map()->coordinators;
  if (hooks.admin != nullptr) all = hooks.admin->map().coordinators;
  // A coordinator that was removed could not start with a list that lacks it.
  const bool is_removed =
      hooks.admin != nullptr &&
      std::ranges::count(all, c.options().cluster_node, &GroupMember::node) == 0;
  if (all.empty() || is_removed) return configured;
  for (GroupMember& each : all) {
    const auto own = std::ranges::find(configured, each.node, &GroupMember::node);
    if (own != configured.end()) each = *own;
  }
  return all;
}

void rewrite_command(CommandContext& c) {
  if (!c.server.hooks().rewrite || c.options().config_file.empty()) {
    return c.fail("ERR The server is running without a config file");
  }
  Access& access = c.server.front().access();
  Options options = c.options();
  options.users = access.configured_users();
  options.cluster_coordinators = coordinators_to_save(c);
  // What is shared wins over the environment and the command line.
  std::erase_if(options.overrides, [&access](const auto& each) {
    const SharedState& shared = access.shared();
    return access.shared_state_lasts() &&
           (each.first == "resp.password" ? shared.users.contains("default")
                                          : shared.settings.contains(each.first));
  });
  const std::string error = access.save_with_options([&] {
    const Status saved = c.server.hooks().rewrite(options);
    return saved.ok() ? std::string() : "Rewriting config file: " + saved.message();
  });
  if (!error.empty()) return c.fail("ERR " + error);
  c.reply.ok();
}

void resetstat_command(Call& c) {
  c.client.front.reset_stats();
  c.reply.ok();
}

constexpr uint32_t kConfigFlags = kAdmin | kNoScript | kLoading | kStale;

constexpr CommandSpec kConfigSubcommands[] = {
    kServerRows.row("get", -3, kConfigFlags, {}, config_get, "2.0.0",
                    "O(N) when N is the number of configuration parameters provided",
                    "Returns the effective values of configuration parameters.",
                    "parameter [parameter ...]"),
    kServerRows.row("set", -4, kConfigFlags, {}, config_set, "2.0.0",
                    "O(N) when N is the number of configuration parameters provided",
                    "Sets configuration parameters in-flight.",
                    "parameter value [parameter value ...]"),
    kServerRows.row("rewrite", 2, kConfigFlags, {}, rewrite_command, "2.8.0", "O(1)",
                    "Persists the effective configuration to file."),
    kServerRows.row("resetstat", 2, kConfigFlags, {}, resetstat_command, "2.0.0", "O(1)",
                    "Resets the server's statistics."),
    kServerRows.help("5.0.0"),
};

constexpr CommandSpec kConfigCommands[] = {
    kServerRows.container("config", kConfigSubcommands, "2.0.0",
                          "A container for server configuration commands."),
};

}  // namespace

std::string setting_refusal(std::string_view name, std::string_view reason) {
  return "ERR CONFIG SET failed (possibly related to argument '" + std::string(name) + "') - " +
         std::string(reason);
}

// As Redis does: sorted, each under its name, or as it was asked for if that is no pattern.
std::map<std::string, std::string, std::less<>> config_values(
    const Options& options, const SharedState& shared, std::span<const std::string_view> patterns) {
  std::map<std::string, std::string, std::less<>> found;
  const auto offer = [&](std::string_view name, const auto& get) {
    for (const std::string_view asked : patterns) {
      if (name.empty() || !glob_match(asked, name, GlobCase::kIgnore)) continue;
      const bool is_pattern = asked.find_first_of("*?[") != std::string_view::npos;
      found.emplace(is_pattern ? name : asked, get());
    }
  };
  for (const OptionSpec& option : option_table()) {
    offer(option.name, [&] { return option.get(options); });
    const auto get = [&] { return redis_text(option, options); };
    offer(option.redis_name, get);
    offer(option.redis_old_name, get);
  }
  for (const RedisSetting& setting : redis_settings()) {
    const auto get = [&] { return redis_setting_text(setting, options); };
    offer(setting.name, get);
    offer(setting.old_name, get);
  }
  offer("shared-settings", [&shared] {
    std::string names;
    for (const auto& [name, value] : shared.settings) {
      if (!SharedState::is_remark(name)) names += (names.empty() ? "" : " ") + name;
    }
    return names;
  });
  return found;
}

bool check_config_set(CommandContext& c, SharedState::Entries* settings) {
  Changes changes;
  Options changed = c.options();
  if (!find_changes(c, &changes) || !try_changes(c, changes, &changed)) return false;
  for (const ConfigChange& change : changes) settings->emplace(change.shared_name(), change.value);
  return true;
}

std::span<const CommandSpec> config_commands() { return kConfigCommands; }

}  // namespace holdfast

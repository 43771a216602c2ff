// SHARE: the users and settings that hold for all nodes and gateways (resp/shared_state.h). A
// gateway sends ACL SETUSER, CONFIG SET and the like as SHARE ACL SETUSER and SHARE CONFIG SET.
//
// A change is an effect in the log of one shard. It takes effect, here too, when it is committed.
#include "server/commands/share.h"

#include <algorithm>
#include <string>

#include "base/assert.h"
#include "resp/acl/revoked.h"
#include "resp/facts.h"
#include "server/commands/arguments.h"
#include "server/commands/config.h"
#include "server/commands/families.h"
#include "server/gateways/shared_keeper.h"
#include "server/server.h"
#include "store/difference.h"

namespace holdfast {
namespace {

// The state that the next change begins with. The log has the newer one unless its shard was lost.
// Nothing, and the error is replied, if there can be no change.
std::optional<SharedState> state_to_change(CommandContext& c) {
  const SharedKeeper* keeper = c.server.hooks().shared;
  if (keeper == nullptr) {
    c.fail("ERR this server shares nothing");
    return std::nullopt;
  }
  const Catalog& catalog = c.keyspace().catalog();
  c.observe(catalog.shared_at());
  SharedState state = SharedState::decode(catalog.shared()).value_or(SharedState());
  if (keeper->state().revision > state.revision) state = keeper->state();
  return state;
}

// The user that this node has by itself, if nothing is shared under that name.
const AclUser* unshared_user(CommandContext& c, const SharedState& state, std::string_view name) {
  const Access& access = c.server.front().access();
  const bool is_shared = state.users.contains(name) || access.shared().users.contains(name);
  return is_shared ? nullptr : access.acl().find(name);
}

// A user's rules as they will be when all changes are committed; empty if none are shared.
std::string_view shared_rules(const SharedState& state, std::string_view name) {
  const auto shared = state.users.find(name);
  return shared == state.users.end() ? std::string_view() : shared->second;
}

// A user that was in this node's files or memory before it was shared is not new.
void note_births(CommandContext& c, const SharedState& before, SharedState* state) {
  std::erase_if(state->settings, [state](const auto& each) {
    return each.first.starts_with(SharedState::kBirthOf) &&
           shared_rules(*state, each.first.substr(SharedState::kBirthOf.size())).empty();
  });
  for (const auto& [name, rules] : state->users) {
    const bool existed =
        !shared_rules(before, name).empty() || unshared_user(c, before, name) != nullptr;
    if (!rules.empty() && !existed && name != "default") {
      state->settings[std::string(SharedState::kBirthOf) + name] = std::to_string(state->revision);
    }
  }
}

std::string new_shared_key(CommandContext& c) {
  const bool is_void = c.shard().engine().info().allows(StoreFormat::kOf04);
  return std::string(is_void ? SharedState::kVoidKey : "") + c.server.hooks().shared->new_key();
}

// The clock keeps a revision from being given out again after a shard was lost with its log.
bool log_change(CommandContext& c, const SharedState& before, SharedState state) {
  if (state == before) return true;
  state.revision = std::max(state.revision + 1, static_cast<uint64_t>(c.now_ms));
  note_births(c, before, &state);
  if (state.key.empty()) state.key = new_shared_key(c);
  const std::string encoded = state.encode();
  if (encoded.size() > SharedState::kMaxBytes) {
    return refuse(c, "ERR shared users and settings would take more than 1 MiB: delete some users");
  }
  const std::string& logged = c.keyspace().catalog().shared();
  const bool updates = !logged.empty() && c.shard().engine().info().allows(StoreFormat::kOf04);
  c.emit(Effect::share(updates ? update_from(logged, encoded) : encoded));
  HF_ASSERT(c.keyspace().catalog().shared() == encoded);
  return true;
}

// Each process makes the user of this text, so it must give all of them these very rights.
bool put_user(CommandContext& c, SharedState* state, const AclUser& user) {
  if (const std::string why = user.why_not_kept(); !why.empty()) return refuse(c, "ERR " + why);
  if (!user.passwords().empty() && !may_have_password(c, c.options())) return false;
  for (const AclSelector& selector : user.selectors()) {
    const std::string rule = selector.rule_newer_than(c.shard().engine().info().format);
    if (rule.empty()) continue;
    return refuse(c, "ERR an older release would lock out user '" + user.name() +
                         "' for its rule '" + rule +
                         "': leave that out, or run `holdfast upgrade finish` first");
  }
  const auto revoked = [&](const auto& hash) { return is_revoked(*state, user.name(), hash); };
  if (std::ranges::any_of(user.passwords(), revoked)) {
    return refuse(
        c, "ERR that password of user '" + user.name() + "' has been revoked: choose another one");
  }
  state->users[user.name()] = user.describe();
  return true;
}

// Gives a new Acl the user that a change begins with, if there is one.
void copy_user(CommandContext& c, const SharedState& state, std::string_view name, Acl* into) {
  into->set_all_channels_by_default(c.options().resp_acl_all_channels);
  if (const AclUser* own = unshared_user(c, state, name)) into->put(*own);
  if (const std::string_view before = shared_rules(state, name); !before.empty()) {
    into->put(name, before);
  }
}

bool share_user(CommandContext& c, SharedState* state, std::string_view name,
                std::span<const std::string_view> rules) {
  Acl trial(c.server.commands());
  copy_user(c, *state, name, &trial);
  const std::string error = trial.set_user(name, rules);
  return error.empty() ? put_user(c, state, *trial.find(name)) : refuse(c, "ERR " + error);
}

// An entry without rules stays behind if the user would otherwise return from a file, or if other
// nodes may have it as their own.
bool unshare_user(CommandContext& c, SharedState* state, const std::string& name) {
  const bool existed =
      !shared_rules(*state, name).empty() || unshared_user(c, *state, name) != nullptr;
  if (c.server.front().access().is_in_files(name) || !state->users.contains(name)) {
    state->users[name].clear();
  } else if (existed) {
    state->users.erase(name);
  }
  return existed;
}

// ACL LOAD: the users of this node's file become those of all nodes.
bool share_file(CommandContext& c, SharedState* state) {
  Acl file(c.server.commands());
  const std::string error = c.server.front().access().read_acl_file(&file);
  if (!error.empty()) return refuse(c, "ERR " + error);
  std::vector<std::string> known;
  for (const auto& [name, rules] : state->users) known.push_back(name);
  for (const auto& [name, user] : c.server.front().access().acl().users()) known.push_back(name);
  // A file that says nothing of the user "default" must not take away its shared password.
  const bool keeps_default = !file.was_loaded("default") && state->users.contains("default");
  const auto stays = [&](std::string_view name) { return keeps_default && name == "default"; };
  for (const std::string& name : known) {
    if (!stays(name)) unshare_user(c, state, name);
  }
  return std::ranges::all_of(file.users(), [&](const auto& each) {
    return stays(each.first) || put_user(c, state, *each.second);
  });
}

// SHARE ACL REVOKE user hash [hash ...]. The user need not exist, nor have those passwords.
void share_revoke(CommandContext& c) {
  if (c.argc() < 5) return c.fail();
  const std::string name(c.args[3]);
  if (!may_run(c, {"ACL", "SETUSER", name})) return;
  const std::optional<SharedState> before = state_to_change(c);
  if (!before) return;
  SharedState state = *before;
  Acl trial(c.server.commands());
  copy_user(c, state, name, &trial);
  if (const std::string error = trial.set_user(name, {}); !error.empty()) {
    return c.fail("ERR " + error);
  }
  AclUser& user = *trial.find(name);
  bool has_lost = false;
  for (const std::string_view hash : c.args.subspan(4)) {
    const AclError error = user.apply("!" + std::string(hash), false);
    if (error == AclError::kBadHash) return c.fail("ERR " + std::string(acl_error_text(error)));
    has_lost = has_lost || error == AclError::kNone;
    note_revoked(&state, name, hash);
  }
  if (has_lost && user.passwords().empty()) {
    return c.fail("ERR user '" + name + "' would be left without a password: add a new one first");
  }
  if (has_lost && !put_user(c, &state, user)) return;
  // During an upgrade the key is as good as an administrator's password, so it ends with that.
  const bool is_administrator = name == "default" || name == c.client.user->name();
  if (is_administrator && state != *before) state.key = new_shared_key(c);
  state.settings.erase(std::string(kRotationOf) + name);
  if (log_change(c, *before, std::move(state))) c.reply.ok();
}

// SHARE ACL ROTATE user hash. A password that the user has already is removed and added again, so
// that it becomes the newest.
void share_rotate(CommandContext& c) {
  if (c.argc() != 5) return c.fail();
  const std::string name(c.args[3]), hash(c.args[4]), add = "#" + hash, remove = "!" + hash;
  if (!may_run(c, {"ACL", "SETUSER", name})) return;
  const std::optional<SharedState> before = state_to_change(c);
  if (!before) return;
  SharedState state = *before;
  const std::string_view rules[] = {add, remove, add};
  if (!share_user(c, &state, name, rules)) return;
  state.settings[std::string(kRotationOf) + name] = hash;
  if (log_change(c, *before, std::move(state))) c.reply.ok();
}

void share_acl(CommandContext& c) {
  if (c.is(2, "rotate")) return share_rotate(c);
  if (c.is(2, "revoke")) return share_revoke(c);
  const bool deletes = c.is(2, "deluser");
  if (!deletes && !c.is(2, "setuser") && !c.is(2, "load")) return c.fail();
  if (!may_run(c, c.args.subspan(1))) return;
  const std::optional<SharedState> before = state_to_change(c);
  if (!before) return;
  SharedState state = *before;
  int64_t deleted = 0;
  if (deletes) {
    for (const std::string_view name : c.args.subspan(3)) {
      if (name == "default") return c.fail("ERR The 'default' user cannot be removed");
      deleted += unshare_user(c, &state, std::string(name)) ? 1 : 0;
    }
  } else if (c.is(2, "load") ? !share_file(c, &state)
                             : !share_user(c, &state, c.args[3], c.args.subspan(4))) {
    return;
  }
  if (!log_change(c, *before, std::move(state))) return;
  if (deletes) return c.reply.integer(deleted);
  c.reply.ok();
}

// The password is shared as that of the user "default", so only its hash is kept.
void share_config(CommandContext& c) {
  if (!c.is(2, "set")) return c.fail();
  c.args = c.args.subspan(1);
  SharedState::Entries settings;
  if (!may_run(c, c.args) || !check_config_set(c, &settings)) return;
  const std::optional<SharedState> before = state_to_change(c);
  if (!before) return;
  SharedState state = *before;
  for (const auto& [name, value] : settings) {
    const OptionSpec* option = find_option(name);
    if (name == "resp.password") {
      const std::string rule = value.empty() ? "nopass" : ">" + value;
      const std::string_view rules[] = {"resetpass", rule};
      if (!share_user(c, &state, "default", rules)) return;
    } else if (option == nullptr || is_shareable(*option)) {
      state.settings[name] = value;
    } else {
      return c.fail(
          setting_refusal(name, "each node has its own: send it to the node's resp.port"));
    }
  }
  if (log_change(c, *before, std::move(state))) c.reply.ok();
}

// Dropping the password must not open a server by accident. Only this node's files can be checked.
bool may_drop_default(CommandContext& c, const SharedState& state) {
  if (!may_run(c, {"ACL", "SETUSER", "default"})) return false;
  if (!revoked_hashes(state, "default").empty()) {
    return refuse(c,
                  "ERR the files may have a password that was revoked: change the password with "
                  "`holdfast rotate` instead");
  }
  const Access& access = c.server.front().access();
  Acl own(c.server.commands());
  if (const Status read = access.read_own_users(&own); !read.ok()) {
    return refuse(c, "ERR " + read.message());
  }
  if (!own.default_is_open() || access.acl().default_is_open()) return true;
  c.fail(
      "ERR the user default would be left without a password: first set resp.password on all "
      "nodes and gateways");
  return false;
}

// SHARE DROP setting. The password stands for the whole user "default", as which it is shared.
void share_drop(CommandContext& c) {
  if (!may_run(c, {"CONFIG", "SET", c.args[2], ""})) return;
  const std::optional<SharedState> before = state_to_change(c);
  if (!before) return;
  SharedState state = *before;
  const OptionSpec* option = find_option(c.args[2]);
  const std::string name = option == nullptr ? lower_case(c.args[2]) : std::string(option->name);
  const bool is_password = name == "resp.password";
  if (SharedState::is_remark(name)) return c.reply.integer(0);
  const size_t dropped = is_password ? state.users.erase("default") : state.settings.erase(name);
  if (is_password && dropped > 0 && !may_drop_default(c, state)) return;
  if (log_change(c, *before, std::move(state))) c.reply.integer(static_cast<int64_t>(dropped));
}

void share_list(CommandContext& c) {
  if (!may_run(c, {"ACL", "LIST"})) return;
  SharedState state = c.server.front().access().shared();
  SharedState::Entries revoked, rotating;
  for (const auto& [name, hashes] : state.settings) {
    if (name.starts_with(kRotationOf)) rotating.emplace(name.substr(kRotationOf.size()), hashes);
    if (name.starts_with(kRevokedOf)) revoked.emplace(name.substr(kRevokedOf.size()), hashes);
  }
  std::erase_if(state.settings,
                [](const auto& each) { return SharedState::is_remark(each.first); });
  const Facts facts{c.reply};
  const auto reply_entries = [&](std::string_view title, const SharedState::Entries& entries) {
    c.reply.bulk(title);
    c.reply.map(entries.size());
    for (const auto& [name, value] : entries) facts.text(name, value);
  };
  c.reply.map(3U + (revoked.empty() ? 0U : 1U) + (rotating.empty() ? 0U : 1U));
  facts.number("revision", state.revision);
  reply_entries("users", state.users);
  reply_entries("settings", state.settings);
  if (!revoked.empty()) reply_entries("revoked", revoked);
  if (!rotating.empty()) reply_entries("rotating", rotating);
}

// SHARE LOGINS user. This node's own report comes first, and has no address.
void share_logins(CommandContext& c) {
  constexpr int64_t kPatienceMs = 2000;
  if (!may_run(c, {"ACL", "LIST"}) || !may_run(c, {"CLIENT", "LIST"})) return;
  const auto gateways = c.server.hub().ask_logins(c.args[2]);
  const auto answer =
      [gateways, own = c.server.front().access().logins().report(c.args[2])](ReplyWriter& reply) {
        const auto add = [&reply](const GatewayHub::Report& report) {
          reply.array(2);
          reply.bulk(report.address);
          report.text ? reply.bulk(*report.text) : reply.null();
        };
        reply.array(1 + gateways->size());
        add({"", own});
        for (const auto& [number, report] : *gateways) add(report);
      };
  const auto have_answered = [gateways, answer](ReplyWriter& reply) {
    const bool all = std::ranges::all_of(
        *gateways, [](const auto& each) { return each.second.text.has_value(); });
    if (all) answer(reply);
    return all;
  };
  session_of(c).wait_until(BlockReason::kSleep, have_answered, kPatienceMs, answer);
}

// A peer that is connected and stays silent counts as cut off. INFO names it as a problem.
void share_wait(CommandContext& c) {
  constexpr int64_t kPatienceMs = 2000;
  const SharedKeeper* keeper = c.server.hooks().shared;
  const auto is_spread = [keeper](ReplyWriter& reply) {
    const bool spread = keeper == nullptr || keeper->is_spread();
    if (spread) reply.ok();
    return spread;
  };
  session_of(c).wait_until(BlockReason::kSleep, is_spread, kPatienceMs,
                           [](ReplyWriter& reply) { reply.ok(); });
}

constexpr uint32_t kShareLooks = kAdmin | kNoScript | kNoMulti | kStale;
// The arguments may be passwords, so no log shows them.
constexpr uint32_t kShareChanges = kShareLooks | kWrite | kOnShared | kSkipMonitor | kSkipSlowlog;
constexpr std::string_view kPerEntry = "O(N) where N is the number of shared users and settings";

constexpr CommandSpec kShareSubcommands[] = {
    kServerRows.row("acl", -3, kShareChanges, {}, share_acl, "0.1.0", kPerEntry,
                    "Changes users on all nodes, as ACL does when it is sent to a gateway.",
                    "<SETUSER | DELUSER | LOAD | ROTATE | REVOKE> [arg [arg ...]]"),
    kServerRows.row("config", -5, kShareChanges, {}, share_config, "0.1.0", kPerEntry,
                    "Changes settings on all nodes, as CONFIG does when it is sent to a gateway.",
                    "SET parameter value [parameter value ...]"),
    kServerRows.row("drop", 3, kShareChanges, {}, share_drop, "0.1.0", kPerEntry,
                    "Stops sharing a setting. Each node uses its own file from its next start.",
                    "parameter"),
    kServerRows.row("list", 2, kShareLooks | kLoading, {}, share_list, "0.1.0", kPerEntry,
                    "Returns the shared users and settings, as this node has them."),
    kServerRows.row("logins", 3, kShareLooks, {}, share_logins, "0.3.0",
                    "O(N) where N is the number of clients",
                    "Says who uses a user's old passwords, at this node and its gateways.",
                    "username"),
    kServerRows.row(
        "wait", 2, kShareLooks, {}, share_wait, "0.1.0", "O(1)",
        "Waits up to two seconds until all connected nodes have the shared users and settings."),
    kServerRows.help("0.1.0"),
};

constexpr CommandSpec kShareCommands[] = {
    kServerRows.container("share", kShareSubcommands, "0.1.0",
                          "A container for commands on what all nodes and gateways share."),
};

}  // namespace

bool change_shared(CommandContext& c, const std::function<void(SharedState&)>& change) {
  const std::optional<SharedState> before = state_to_change(c);
  if (!before) return false;
  SharedState state = *before;
  change(state);
  return log_change(c, *before, std::move(state));
}

std::span<const CommandSpec> share_commands() { return kShareCommands; }

}  // namespace holdfast

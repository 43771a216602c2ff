// ACL: users, their rules, what was denied, and the file that keeps them. What rules mean is in
// resp/acl/acl_user.h; closing clients and the file's I/O are the server's (resp/acl/access.cc).
#include <algorithm>
#include <ranges>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/sha.h"
#include "options/node_secret.h"
#include "resp/client_line.h"
#include "resp/facts.h"
#include "resp/help.h"
#include "server/commands/config.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/gateways/passed_change.h"
#include "server/server.h"
#include "server/session.h"

namespace holdfast {
namespace {

constexpr int64_t kMaxPasswordBits = 4096;
constexpr int64_t kShownDenials = 10;  // of ACL LOG without a count

void fail_if(CommandContext& c, const std::string& error) {
  if (error.empty()) {
    c.reply.ok();
  } else {
    c.fail("ERR " + error);
  }
}

void who_am_i(Call& c) { c.reply.bulk(c.client.facts().user); }

void users(CommandContext& c) {
  c.reply.array(c.server.front().access().acl().users().size());
  for (const auto& [name, user] : c.server.front().access().acl().users()) c.reply.bulk(name);
}

void acl_list(CommandContext& c) {
  c.reply.array(c.server.front().access().acl().users().size());
  for (const auto& [name, user] : c.server.front().access().acl().users()) {
    c.reply.bulk("user " + name + " " + user->describe());
  }
}

void set_user(CommandContext& c) {
  if (passes_on_user(c, c.args[2])) return pass_on(c, c.args);
  const auto is_password = [](auto rule) { return rule.starts_with('>') || rule.starts_with('#'); };
  if (std::ranges::any_of(c.args.subspan(3), is_password) && !may_have_password(c, c.options())) {
    return;
  }
  fail_if(c, c.server.front().access().set_user(c.args[2], c.args.subspan(3), c.client));
}

void delete_users(CommandContext& c) {
  const auto names = c.args.subspan(2);
  if (std::ranges::contains(names, "default")) {
    return c.fail("ERR The 'default' user cannot be removed");
  }
  const auto is_passed = [&c](std::string_view name) { return passes_on_user(c, name); };
  if (std::ranges::any_of(names, is_passed)) return pass_on(c, c.args);
  c.reply.integer(std::ranges::count_if(names, [&c](std::string_view name) {
    return c.server.front().access().delete_user(name, c.client);
  }));
}

void reply_selector(CommandContext& c, const AclSelector& selector) {
  const Facts facts{c.reply};
  facts.text("commands", selector.describe_commands());
  facts.text("keys", selector.describe_keys());
  facts.text("channels", selector.describe_channels());
  if (selector.is_confined()) facts.text("databases", selector.describe_databases());
}

void get_user(CommandContext& c) {
  const AclUser* user = c.server.front().access().acl().find(c.args[2]);
  if (user == nullptr) return c.reply.null();
  c.reply.map(user->selectors()[0].is_confined() ? 7 : 6);
  c.reply.bulk("flags");
  const auto flags = user->flag_names();
  c.reply.set(flags.size());
  for (const std::string_view flag : flags) c.reply.bulk(flag);
  c.reply.bulk("passwords");
  c.reply.bulks(user->passwords());
  reply_selector(c, user->selectors()[0]);
  c.reply.bulk("selectors");
  c.reply.array(user->selectors().size() - 1);
  for (size_t i = 1; i < user->selectors().size(); ++i) {
    c.reply.map(user->selectors()[i].is_confined() ? 4 : 3);
    reply_selector(c, user->selectors()[i]);
  }
}

void dry_run(CommandContext& c) {
  const AclUser* user = c.server.front().access().acl().find(c.args[2]);
  if (user == nullptr) return c.fail("ERR User '" + std::string(c.args[2]) + "' not found");
  const std::span<const std::string_view> call = c.args.subspan(3);
  const Command* command = c.server.commands().find(call[0]);
  if (command != nullptr) command = command->called(call);
  if (command == nullptr) return c.fail("ERR Command '" + std::string(call[0]) + "' not found");
  if (!command->arity_ok(call.size())) {
    return c.fail(errors::wrong_arity(command->full_name));
  }
  const AclDecision decision = user->check(*command, call, c.client.settings.db);
  if (decision.allowed()) return c.reply.ok();
  c.reply.bulk(acl_denial_text(decision, *user, *command, call, true));
}

void acl_load(CommandContext& c) { fail_if(c, c.server.front().access().load_acl_file(c.client)); }

void acl_save(CommandContext& c) { fail_if(c, c.server.front().access().save_acl_file()); }

void categories(Call& c) {
  if (c.argc() > 3) return fail_subcommand(c);
  if (c.argc() == 2) {
    c.reply.bulks(AclCommands::categories());
    return;
  }
  const AclCommands commands(c.client.clients().commands());
  const auto* members = commands.in_category(c.args[2]);
  if (members == nullptr) {
    return c.fail("ERR Unknown category '" + std::string(c.args[2].substr(0, 128)) + "'");
  }
  c.reply.array(members->size());
  for (const Command* command : *members) c.reply.bulk(command->full_name);
}

void generate_password(Call& c) {
  if (c.argc() > 3) return fail_subcommand(c);
  int64_t bits = 256;
  if (c.argc() == 3 && !c.integer(2, &bits)) return;
  if (bits <= 0 || bits > kMaxPasswordBits) {
    return c.fail(
        "ERR ACL GENPASS argument must be the number of bits for the output password, a positive "
        "number up to 4096");
  }
  uint8_t bytes[kMaxPasswordBits / 8];
  const auto digits = static_cast<size_t>(bits + 3) / 4;
  secure_bytes(bytes, (digits + 1) / 2);
  c.reply.bulk(to_hex({bytes, (digits + 1) / 2}).substr(0, digits));
}

void reply_denial(const AclLog::Entry& entry, int64_t now_ms, ReplyWriter& reply) {
  const Facts facts{reply};
  reply.map(10);
  facts.number("count", entry.count);
  facts.text("reason", acl_reason_name(entry.denial.reason));
  facts.text("context", acl_context_name(entry.denial.context));
  facts.text("object", entry.denial.object);
  facts.text("username", entry.denial.user);
  reply.bulk("age-seconds");
  reply.real(double(now_ms - entry.last_ms) / 1000);
  facts.text("client-info", entry.denial.client);
  facts.number("entry-id", entry.id);
  facts.number("timestamp-created", static_cast<uint64_t>(entry.first_ms));
  facts.number("timestamp-last-updated", static_cast<uint64_t>(entry.last_ms));
}

void acl_log(CommandContext& c) {
  if (c.argc() > 3) return fail_subcommand(c);
  int64_t count = kShownDenials;
  if (c.argc() == 3 && c.is(2, "RESET")) {
    c.server.front().access().acl_log().clear();
    return c.reply.ok();
  }
  if (c.argc() == 3 && !c.integer(2, &count)) return;
  reply_denials(c.server.front().access().acl_log(), count, c.now_ms, c.reply);
}

constexpr uint32_t kAclPlain = kNoScript | kLoading | kStale;
constexpr uint32_t kAclPrivileged = kAclPlain | kAdmin;
constexpr std::string_view kPerUser = "O(N). Where N is the number of configured users.";

constexpr CommandSpec kAclSubcommands[] = {
    kServerRows.row("cat", -2, kAclPlain, {}, categories, "6.0.0",
                    "O(1) since the categories and commands are a fixed set.",
                    "Lists the ACL categories, or the commands inside a category.", "[category]"),
    kServerRows.row("deluser", -3, kAclPrivileged, {}, delete_users, "6.0.0",
                    "O(1) amortized time considering the typical user.",
                    "Deletes ACL users, and terminates their connections.",
                    "username [username ...]"),
    kServerRows.row(
        "dryrun", -4, kAclPrivileged, {}, dry_run, "7.0.0", "O(1).",
        "Simulates the execution of a command by a user, without executing the command.",
        "username command [arg [arg ...]]"),
    kServerRows.row(
        "genpass", -2, kAclPlain, {}, generate_password, "6.0.0", "O(1)",
        "Generates a pseudorandom, secure password that can be used to identify ACL users.",
        "[bits]"),
    kServerRows.row(
        "getuser", 3, kAclPrivileged, {}, get_user, "6.0.0",
        "O(N). Where N is the number of password, command and pattern rules that the user has.",
        "Lists the ACL rules of a user.", "username"),
    kServerRows.help("6.0.0"),
    kServerRows.row("list", 2, kAclPrivileged, {}, acl_list, "6.0.0", kPerUser,
                    "Dumps the effective rules in ACL file format."),
    kServerRows.row("load", 2, kAclPrivileged, {}, acl_load, "6.0.0", kPerUser,
                    "Reloads the rules from the configured ACL file."),
    kServerRows.row("log", -2, kAclPrivileged, {}, acl_log, "6.0.0",
                    "O(N) with N being the number of entries shown.",
                    "Lists recent security events generated due to ACL rules.", "[count | RESET]"),
    kServerRows.row("save", 2, kAclPrivileged, {}, acl_save, "6.0.0", kPerUser,
                    "Saves the effective ACL rules in the configured ACL file."),
    kServerRows.row("setuser", -3, kAclPrivileged, {}, set_user, "6.0.0",
                    "O(N). Where N is the number of rules provided.",
                    "Creates and modifies an ACL user and its rules.",
                    "username [rule [rule ...]]"),
    kServerRows.row("users", 2, kAclPrivileged, {}, users, "6.0.0", kPerUser,
                    "Lists all ACL users."),
    kServerRows.row("whoami", 2, kAclPlain, {}, who_am_i, "6.0.0", "O(1)",
                    "Returns the authenticated username of the current connection."),
};

constexpr CommandSpec kAclCommands[] = {
    kServerRows.container("acl", kAclSubcommands, "6.0.0",
                          "A container for Access List Control commands."),
};

}  // namespace

void reply_denials(const AclLog& log, int64_t count, int64_t now_ms, ReplyWriter& reply) {
  const auto shown = log.entries() | std::views::take(std::max<int64_t>(count, 0));
  reply.array(shown.size());
  for (const AclLog::Entry& entry : shown) reply_denial(entry, now_ms, reply);
}

bool may_have_password(CommandContext& c, const Options& options) {
  const Status secret = check_secret(options);
  if (!secret.ok()) c.fail("ERR " + secret.message());
  return secret.ok();
}

bool may_run(CommandContext& c, std::span<const std::string_view> args) {
  const Command& command = *c.server.commands().find(args[0])->called(args);
  const std::string reason = command.arity_ok(args.size())
                                 ? c.server.front().denial(c.client, command, args)
                                 : errors::wrong_arity(command.full_name);
  if (!reason.empty()) c.fail(reason);
  return reason.empty();
}

std::span<const CommandSpec> acl_commands() { return kAclCommands; }

}  // namespace holdfast

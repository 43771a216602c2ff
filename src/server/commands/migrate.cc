// MIGRATE: keys to another server, from which they come back by its MIGRATE. What happens while
// they are on their way: migration.h.
#include <string>
#include <vector>

#include "base/text/parse_number.h"
#include "base/text/quoted.h"
#include "server/commands/arguments.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/request/needs.h"
#include "server/server.h"
#include "server/session.h"
#include "server/sync/migration.h"

namespace holdfast {
namespace {

constexpr size_t kKey = 3, kFirstOption = 6;

// `first_key`, `keys`: which arguments are keys.
struct MigrateCall {
  MigrationTerms terms;
  size_t first_key = kKey;
  size_t keys = 1;
};

// Replies what is wrong.
bool parse_migrate(CommandContext& c, MigrateCall* call) {
  MigrationTerms& terms = call->terms;
  for (size_t i = kFirstOption; i < c.argc(); ++i) {
    const size_t more = c.argc() - 1 - i;
    if (c.is(i, "COPY")) {
      terms.copies = true;
    } else if (c.is(i, "REPLACE")) {
      terms.replaces = true;
    } else if (c.is(i, "AUTH") && more >= 1) {
      terms.target.user.clear();
      terms.target.password = c.args[++i];
    } else if (c.is(i, "AUTH2") && more >= 2) {
      terms.target.user = c.args[++i];
      terms.target.password = c.args[++i];
    } else if (c.is(i, "KEYS")) {
      if (!c.args[kKey].empty()) {
        c.fail(
            "ERR When using MIGRATE KEYS option, the key argument must be set to the empty string");
        return false;
      }
      call->first_key = i + 1;
      call->keys = more;
      break;
    } else {
      return refuse(c);
    }
  }
  constexpr int64_t kDefaultMs = 1000;
  if (!c.integer(5, &terms.timeout_ms) || !c.integer(4, &terms.db)) return false;
  if (terms.timeout_ms <= 0) terms.timeout_ms = kDefaultMs;
  terms.target.host = c.args[1];
  const bool is_number = parse_number(c.args[2], &terms.target.port) == std::errc();
  return (is_number && terms.target.port != 0) || refuse(c, "ERR Invalid port");
}

// It is as it was when it was sent; or it was due, and has gone.
bool is_unchanged(const CommandContext& c, const Migration::Key& key) {
  if (!key.watch.spoiled()) return true;
  const bool due = key.expire_at_ms != 0 && key.expire_at_ms <= c.now_ms;
  return due && c.keyspace().find(c.db(), c.keyspace().key(key.name)) == nullptr;
}

void end_migration(CommandContext& c, const Migration& migration) {
  c.observe(c.shard().last_seq());  // what had gone, or has been changed
  std::vector<KeyRef> unchanged;
  const Migration::Key* changed = nullptr;
  size_t count = 0;
  for (const Migration::Key& key : migration.keys()) {
    if (!key.taken || migration.terms.copies) continue;
    if (is_unchanged(c, key)) {
      unchanged.push_back(c.keyspace().key(key.name));
    } else if (++count == 1) {
      changed = &key;
    }
  }
  for (const KeyRef& key : unchanged) {
    if (c.keyspace().find(c.db(), key) == nullptr) continue;  // it was named twice, or has expired
    c.erase(key);
    c.notify_generic("del", key);
  }
  if (!migration.error().empty()) return c.fail(migration.error());
  if (changed == nullptr) return c.reply.ok();
  c.fail("ERR " + std::to_string(count) +
         " of the keys changed here while on their way: the target has what they were before, and "
         "here they stay as they are now. The first is " +
         quoted(changed->name, kQuotedBytes));
}

void migrate(CommandContext& c) {
  if (const KeyWait* wait = c.origin.key_wait()) return end_migration(c, *wait->migration);
  MigrateCall call;
  if (!parse_migrate(c, &call)) return;
  bool any = false;
  for (size_t i = 0; i < call.keys; ++i) {
    any = c.find_read(c.key(call.first_key + i)) != nullptr || any;
  }
  if (!any) return c.reply.simple("NOKEY");
  static constexpr AwaitedKeys kNone{
      ObjectType::kString,
      [](ReplyWriter& reply) { reply.error("IOERR error or timeout reading to target instance"); }};
  c.block_on({}, 0, kNone);
  KeyWait& wait = *c.origin.key_wait();
  const auto& args = wait.args;
  const auto first = args.begin() + static_cast<ptrdiff_t>(call.first_key);
  c.server.migrations().begin(c.client.id(), wait, c.client.settings.db, std::move(call.terms),
                              {first, first + static_cast<ptrdiff_t>(call.keys)});
}

constexpr int kMoved = kKeyRW | kKeyAccess | kKeyDelete;

constexpr OptionArguments kOptionArguments[] = {{"auth", 1}, {"auth2", 2}};

constexpr CommandSpec kMigrateCommands[] = {
    kGenericRows.in(kCatKeyspace | kCatDangerous)
        .row("migrate", -6, kWrite | kMovableKeys | kBlocking | kNoScript | kNoMulti,
             {KeySpec::range(kMoved, kKey, kKey),
              KeySpec::all_behind(kMoved | kKeyIncomplete, "KEYS", kFirstOption)},
             migrate, "2.6.0", "O(N) where N is the size of the values",
             "Transfers keys to another server.",
             "host port key destination-db timeout [COPY] [REPLACE] "
             "[AUTH password | AUTH2 username password] [KEYS key [key ...]]",
             {}, kOptionArguments)
        .needing(needs_whole_tables),
};

}  // namespace

std::span<const CommandSpec> migrate_commands() { return kMigrateCommands; }

}  // namespace holdfast

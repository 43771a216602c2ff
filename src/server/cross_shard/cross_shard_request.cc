// See cross_shard_request.h.
#include "server/cross_shard/cross_shard_request.h"

#include <algorithm>
#include <map>
#include <new>
#include <utility>

#include "resp/acl/acl_user.h"
#include "resp/front.h"
#include "server/cross_shard/obstacles.h"
#include "server/cross_shard/shard_calls.h"
#include "server/rollback.h"

namespace holdfast {
namespace {

// After one conflict a script waits for all its declared keys, so that it meets no more of them.
std::vector<LockedKey> declared_keys(const CommandContext& c, const Transaction* queue) {
  std::vector<LockedKey> keys;
  const auto add = [&keys](const Command& command, std::span<const std::string_view> args, int db) {
    std::vector<FoundKey> found;
    if (!command.has(kNoMandatoryKeys) || !find_keys(command.spec, args, &found)) return;
    for (const FoundKey& key : found) {
      keys.push_back({static_cast<DbId>(db), std::string(args[key.index]),
                      needs_exclusive_lock(command, key)});
    }
  };
  visit_commands(queue, c.command, c.args, c.client.settings.db, add);
  return keys;
}

// Why the command cannot be a part of a transaction over several shards; empty if it can.
std::string refusal_over_shards(const CommandContext& c, const Command& command,
                                std::span<const std::string_view> args) {
  if (command.on_all_keys() || !can_be_undone(command) || command.full_name == "migrate") {
    return "ERR '" + command.full_name +
           "' is not possible in a transaction or script over several shards: send it separately";
  }
  const AclUser& user = *c.client.user;
  if (command.full_name.starts_with("sort") && uses_unnamed_keys(command, args, 0) &&
      !user.unrestricted() && !user.check_with_prefix(command, args, "", kKeyRO | kKeyAccess)) {
    return "ERR BY and GET options of SORT denied due to insufficient ACL permissions.";
  }
  return {};
}

std::string error_text(const std::string& reply) { return reply.substr(1, reply.size() - 3); }

}  // namespace

CrossShardRequest::CrossShardRequest(Home& home, const CommandContext& c, const Transaction* queue,
                                     bool rolls_back, std::function<void()> wake)
    : queue_(queue),
      rolls_back_(rolls_back),
      first_db_(c.client.settings.db),
      random_seed_(c.random().next()),
      attempt_(home, declared_keys(c, queue), std::move(wake)),
      db_(first_db_) {}

CrossShardRequest::Outcome CrossShardRequest::step(CommandContext& c) {
  if (attempt_.state() == Attempt::State::kRunning) {
    if (std::exchange(done_in_, attempt_.id()) != attempt_.id()) {
      done_ = done_calls_ = 0;
      db_ = first_db_;
      reply_.clear();
    }
    stuck_ = false;
    attempt_.seek(done_calls_);
    c.client.settings.db = db_;
    c.origin.cross_shard = this;
    try {
      attempt_.end_run(run(c));
    } catch (const std::bad_alloc&) {
      attempt_.fail(errors::kTooMuchMemory);
    }
    c.origin.cross_shard = nullptr;
    c.origin.replays = false;
    c.client.settings.db = first_db_;
  }
  if (attempt_.state() == Attempt::State::kWaiting) return Outcome::kWaits;
  return attempt_.state() == Attempt::State::kPledged ? Outcome::kPledged : Outcome::kFailed;
}

bool CrossShardRequest::decide(CommandContext& c) {
  if (!attempt_.decide()) return false;
  c.client.settings.db = db_;
  c.reply.output().append(reply_);
  return true;
}

// Returns whether the effects are to be kept, if this is the last run.
bool CrossShardRequest::run(CommandContext& c) {
  if (queue_ != nullptr) return run_queue(c);
  reply_ = run_one(c, c.command, c.args, c.reply.protocol(), false).value_or("");
  return !reply_.starts_with('-') || (!rolls_back_ && c.command.has(kNoMandatoryKeys));
}

// The watched keys are locked and checked like any that the transaction reads (T1). A gateway names
// them only if it expects several shards; otherwise they are all watched on this connection.
// False also while the answers are outstanding.
bool CrossShardRequest::watch_is_broken(const CommandContext& c) {
  std::map<int, std::vector<std::string_view>> keys_by_db;
  if (queue_->checks_watch()) {
    const auto args = queue_->args(queue_->commands()[0]);
    keys_by_db[first_db_].assign(args.begin() + 1, args.end());
  } else {
    for (const auto& [entry, watch] : queue_->watches) {
      keys_by_db[entry->first.db].emplace_back(entry->first.bytes);
    }
  }
  for (const auto& [db, keys] : keys_by_db) {
    ShardCalls calls(attempt_, c.client.clients().commands(), {.db = static_cast<DbId>(db)});
    if (calls.check_watch(queue_->watcher, keys) == false) return true;
  }
  return false;
}

bool CrossShardRequest::run_queue(CommandContext& c) {
  const std::vector<Transaction::Queued>& queued = queue_->commands();
  const size_t first = queue_->checks_watch() ? 1 : 0;
  const auto give_up = [this](std::string reply) {
    reply_ = std::move(reply);
    db_ = first_db_;
    return false;
  };
  if (done_ == 0) {
    if (watch_is_broken(c)) return give_up(c.reply.resp3() ? "_\r\n" : "*-1\r\n");
    reply_ = "*" + std::to_string(queued.size() - first) + "\r\n";
  }
  for (size_t i = done_; i < queued.size() && !stopped(); ++i) {
    const Command& command = *queued[i].command;
    const auto args = queue_->args(queued[i]);
    Reply reply;
    if (i < first) {
      reply = "";
    } else if (const std::string denied = denial_at_exec(c.client, command, args);
               !denied.empty()) {
      reply = "-" + denied + "\r\n";
    } else {
      reply = run_one(c, command, args, c.reply.protocol(), false);
    }
    if (!reply || i != done_ || !attempt_.knows_all()) continue;
    if (rolls_back_ && reply->starts_with('-')) {
      return give_up("-" + undone_because(i + 1 - first, command, error_text(*reply)) + "\r\n");
    }
    reply_ += *reply;
    ++done_;
    done_calls_ = attempt_.place();
    db_ = c.client.settings.db;
  }
  return true;
}

CrossShardRequest::Reply CrossShardRequest::run_one(CommandContext& c, const Command& command,
                                                    std::span<const std::string_view> args,
                                                    int protocol, bool in_script) {
  const std::string& name = command.full_name;
  if (name == "unwatch" || name == "atomic") return "+OK\r\n";
  if (name == "select" || name == "ssubscribe" || command.has(kNoMandatoryKeys)) {
    return run_here(c, command, args, protocol);
  }
  if (const std::string reason = refusal_over_shards(c, command, args); !reason.empty()) {
    return "-" + reason + "\r\n";
  }
  ShardCalls calls(attempt_, c.client.clients().commands(),
                   {.db = static_cast<DbId>(c.client.settings.db),
                    .resp3 = protocol == 3,
                    .in_script = in_script});
  Reply reply = calls.run(command, args);
  stuck_ = stuck_ || calls.stuck();
  return reply;
}

// A script begins only when all before it is known, so that it always has the same random numbers.
CrossShardRequest::Reply CrossShardRequest::run_here(CommandContext& c, const Command& command,
                                                     std::span<const std::string_view> args,
                                                     int protocol) {
  if (command.has(kNoMandatoryKeys)) {
    script_calls_ = 0;
    stuck_ = !attempt_.knows_all();
    if (stuck_) return {};
    c.origin.replays = done_ < scripts_shown_;
    scripts_shown_ = std::max(scripts_shown_, done_ + 1);
  }
  Output output;
  ReplyWriter writer(&output);
  writer.set_protocol(protocol);
  CommandContext nested(c, writer, command, args, false);
  command.spec.handler.run(nested);
  c.observe(nested.observed());
  if (stopped()) return {};
  std::string reply;
  output.copy_to(&reply);
  return reply;
}

std::string CrossShardRequest::call(CommandContext& script, const Command& command,
                                    std::span<const std::string_view> args, ReplyWriter& reply) {
  if (++script_calls_ > kMaxScriptCalls) {
    attempt_.fail(
        "ERR a script over several shards may call at most 1000 commands: give its keys a common "
        "hash tag, or use a database other than 0");
  }
  const Reply answer = stopped() ? Reply() : run_one(script, command, args, reply.protocol(), true);
  stuck_ = stuck_ || !answer;
  if (stopped()) return std::string(errors::kScriptRunsAgain);
  reply.output().append(*answer);
  return {};
}

}  // namespace holdfast

// See cross_shard_request.h.
#include "server/cross_shard/cross_shard_request.h"

#include <algorithm>
#include <map>
#include <new>
#include <utility>

#include "base/assert.h"
#include "resp/front.h"
#include "server/cross_shard/branch_runner.h"
#include "server/cross_shard/obstacles.h"
#include "server/cross_shard/shard_calls.h"
#include "server/executor.h"
#include "server/rollback.h"

namespace holdfast {
namespace {

// The gateway then sends the requests one by one, and most of them need only one shard.
constexpr std::string_view kBetterAlone = "ERR one of these requests has to go by itself";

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
  if (!can_run_over_shards(command)) {
    return "ERR '" + command.full_name +
           "' is not possible in a transaction or script over several shards: send it separately";
  }
  const AclUser& user = *c.client.user;
  if (command.full_name.starts_with("sort") && uses_unnamed_keys(command, args, 0) &&
      !user.unrestricted() &&
      !user.check_with_prefix(command, args, "", kKeyRO | kKeyAccess, c.client.settings.db)) {
    return "ERR BY and GET options of SORT denied due to insufficient ACL permissions.";
  }
  return {};
}

std::string run_at_home(CommandContext& c, const Command& command,
                        std::span<const std::string_view> args, int protocol) {
  Output output;
  ReplyWriter writer(&output);
  writer.set_protocol(protocol);
  CommandContext nested(c, writer, command, args, false);
  command.spec.handler.run(nested);
  c.observe(nested.observed());
  std::string reply;
  output.copy_to(&reply);
  return reply;
}

std::string error_text(const std::string& reply) { return reply.substr(1, reply.size() - 3); }

}  // namespace

// A command that names an index checks the rights of its client itself, and the client of a branch
// has all rights.
bool can_run_over_shards(const Command& command) {
  if ((command.spec.categories & kCatSearch) != 0) return command.full_name == "ft._list";
  if (!command.on_all_keys()) return can_be_undone(command) && command.full_name != "migrate";
  return command.has(kReadonly);
}

// WATCH and rollback often drop the effects, which would make a whole group start over.
CrossShardRequest::CrossShardRequest(const Host& host, const CommandContext& c,
                                     const Transaction* queue, bool rolls_back,
                                     std::function<void()> wake)
    : host_(host),
      words_(c.args.begin(), c.args.end()),
      context_({c.client, c.command, args_, c.reply, c.now_ms}, c.origin, c.server, c.executor,
               {.shard = &c.shard(), .slot = c.slot()}),
      queue_(queue),
      user_(*c.client.user),
      rolls_back_(rolls_back),
      first_db_(c.client.settings.db),
      wake_(std::move(wake)),
      spare_(spare_for_replies(c.executor, host.node)),
      db_(first_db_) {
  const bool watches = queue != nullptr && (queue->checks_watch() || !queue->watches.empty());
  const bool is_joint = queue != nullptr && queue->is_joint();
  RequestGroup::Line* const line = watches || rolls_back || is_joint ? nullptr : host.line;
  group_ = std::make_shared<RequestGroup>(host.home, line, *this, declared_keys(c, queue));
  if (is_joint) {  // The reads of different clients must not wait for each other's keys or shards.
    constexpr Duration kPatience = 50ms;
    attempt().never_wait();
    patience_ = host.reactor.run_after(kPatience, [this] { attempt().fail(kWouldWait); });
  }
  group_->go_on();
}

CrossShardRequest::~CrossShardRequest() {
  if (patience_ != 0) host_.reactor.cancel(patience_);
  end_script();
  group_->remove(*this);
}

bool CrossShardRequest::waits() const {
  return attempt().state() == Attempt::State::kWaiting ||
         (!has_failed() && group_->requests()[0] != this);
}

void CrossShardRequest::write_reply() {
  HF_ASSERT(script_ == nullptr);
  context_.client.settings.db = db_;
  context_.reply.output().append(reply_);
  if (context_.command.has(kSkipSlowlog)) return;
  // A shard logs only its own part, and does not know the client.
  const FrontClient& client = context_.client;
  const Options& options = context_.options();
  context_.executor.logs().slow.record(args_, context_.now_ms / 1000, took_ / 1us,
                                       options.slowlog_slower_than_us, options.slowlog_max_len,
                                       client.address().to_string(), client.settings.name);
}

void CrossShardRequest::fail(std::string_view error) {
  constexpr std::string_view kCode = "ERR ";
  if (has_failed()) return;
  is_to_blame_ = true;
  if (queue_ == nullptr || script_ == nullptr || !error.starts_with(kCode)) {
    return attempt().fail(error);
  }
  const size_t number = done_ + (queue_->checks_watch() ? 0 : 1);
  attempt().fail(std::string(kCode) +
                 blame_on(number, queue_->commands()[done_].command->full_name) +
                 std::string(error.substr(kCode.size())));
}

void CrossShardRequest::end_script() {
  abandons_script_ = true;
  script_.reset();
  abandons_script_ = false;
}

void CrossShardRequest::begin_anew() {
  end_script();
  done_ = waits_of_scripts_ = 0;
  db_ = first_db_;
  reply_.clear();
  code_version_.reset();
  began_at_.reset();
}

// A round does not go through the session, which would parse and check the whole request again.
CrossShardRequest::Progress CrossShardRequest::run() {
  Clock& clock = host_.reactor.clock();
  if (!began_at_) began_at_ = clock.mono();
  stuck_ = false;
  context_.client.settings.db = db_;
  context_.origin.cross_shard = this;
  auto* const user = std::exchange(context_.client.user, &user_);
  bool keeps = false;
  try {
    expect_room(attempt().result_bytes());
    keeps = queue_ != nullptr ? run_queue() : run_alone();
  } catch (const std::bad_alloc&) {
    fail(errors::kTooMuchMemory);
  } catch (const std::length_error&) {
    fail(errors::kTooMuchMemory);
  }
  if (is_gathered() && reply_.size() > kMostBriefBytes) attempt().fail(kTooLargeForShards);
  context_.client.user = user;
  context_.origin.cross_shard = nullptr;
  context_.origin.replays = false;
  context_.client.settings.db = first_db_;
  if (stuck_ || has_failed()) return Progress::kStuck;
  took_ = clock.mono() - *began_at_;
  return keeps ? Progress::kKeeps : Progress::kDrops;
}

void CrossShardRequest::expect_room(size_t bytes) {
  if (bytes > charge_.bytes()) charge_.take(bytes - charge_.bytes());
}

// Monitors see each command once, as its client has sent it. A script shows itself.
void CrossShardRequest::show(size_t place, const Command& command,
                             std::span<const std::string_view> args) {
  if (place < commands_shown_) return;
  commands_shown_ = place + 1;
  if (command.has(kSkipMonitor) || command.has(kAdmin) || command.has(kNoMandatoryKeys)) return;
  FrontClient& client = context_.client;
  client.front.show_to_monitors({client, command, args, context_.reply, context_.now_ms},
                                client.settings.db, false);
}

// Like run_queue(), this returns whether the effects are to be kept.
bool CrossShardRequest::run_alone() {
  const Command& command = context_.command;
  show(0, command, args_);
  reply_ = run_one(context_, command, args_, command.flags, context_.reply.protocol()).value_or("");
  // DBSIZE comes alone only behind WITHIN, whose reply begins with the slots left out.
  if (command.on_all_keys() && reply_.starts_with(':')) reply_.insert(0, "*2\r\n$0\r\n\r\n");
  return !reply_.starts_with('-') || (!rolls_back_ && command.has(kNoMandatoryKeys));
}

// The watched keys are locked and checked like any that the transaction reads (T1). A gateway names
// them only if it expects several shards; otherwise they are all watched on this connection.
// False also while the answers are outstanding.
bool CrossShardRequest::watch_is_broken() {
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
    ShardCalls calls(attempt(), context_.client.clients().commands(),
                     {.db = static_cast<DbId>(db)});
    if (calls.check_watch(queue_->watcher, keys) == false) return true;
  }
  return false;
}

bool CrossShardRequest::run_queue() {
  CommandContext& c = context_;
  const std::vector<Transaction::Queued>& queued = queue_->commands();
  const size_t first = queue_->checks_watch() ? 1 : 0;
  const auto give_up = [this](std::string reply) {
    reply_ = std::move(reply);
    db_ = first_db_;
    return false;
  };
  if (done_ == 0 && script_ == nullptr) {
    constexpr std::string_view kMulti[] = {"MULTI"};
    if (c.client.is_stream && !is_gathered()) {
      show(0, *c.client.clients().commands().find(kMulti[0]), kMulti);
    }
    if (watch_is_broken()) return give_up(c.reply.resp3() ? "_\r\n" : "*-1\r\n");
    reply_ = "*" + std::to_string(queued.size() - first) + "\r\n";
  }
  for (size_t i = done_; i < queued.size() && !stuck_ && !stops_script(); ++i) {
    const Command& command = *queued[i].command;
    const auto args = queue_->args(queued[i]);
    Reply reply;
    if (i < first) {
      reply = "";
    } else if (script_ != nullptr) {
      reply = run_script(command, args);
    } else if (const std::string denied = denial_at_exec(c.client, command, args);
               !denied.empty()) {
      reply = "-" + denied + "\r\n";
    } else {
      show(1 + i, command, args);
      reply = run_one(c, command, args, command.flags, c.reply.protocol());
    }
    if (!reply || i != done_ || !attempt().knows_all()) continue;
    if (rolls_back_ && reply->starts_with('-')) {
      return give_up("-" + undone_because(i + 1 - first, command, error_text(*reply)) + "\r\n");
    }
    expect_room(reply_.size() + reply->size());
    reply_ += *reply;
    ++done_;
    attempt().mark();
    db_ = c.client.settings.db;
  }
  if (done_ == queued.size() && !is_gathered()) show(1 + done_, c.command, args_);
  return true;
}

CrossShardRequest::Reply CrossShardRequest::run_one(CommandContext& c, const Command& command,
                                                    std::span<const std::string_view> args,
                                                    uint32_t flags, int protocol,
                                                    bool drops_reply) {
  const std::string& name = command.full_name;
  if (name == "unwatch" || name == "atomic" || name == "gateway|gathered") return "+OK\r\n";
  if (command.has(kNoMandatoryKeys)) return run_script(command, args);
  if (name == "select" || name == "ssubscribe") return run_at_home(c, command, args, protocol);
  if (const std::string reason = refusal_over_shards(c, command, args); !reason.empty()) {
    if (is_gathered()) attempt().fail(kBetterAlone);
    return "-" + reason + "\r\n";
  }
  const bool in_script = &c != &context_;
  ShardCalls calls(attempt(), c.client.clients().commands(),
                   {.db = static_cast<DbId>(c.client.settings.db),
                    .resp3 = protocol == 3,
                    .in_script = in_script,
                    .brief = is_gathered() || group_->is_shared(),
                    .despite_memory = (flags & kDenyOom) == 0,
                    .despite_device = (flags & kFillsDevice) == 0,
                    .passes_events = true});
  const bool defers =
      drops_reply && (command.has(kWrite) || command.has(kMayReplicate)) && calls.may_defer();
  Reply reply = command.on_all_keys()
                    ? calls.read_all_keys(command, args, c.random(), host_.only_here,
                                          host_.node.cluster_map()->allows(StoreFormat::kOf04))
                    : calls.run(command, args, defers);
  stuck_ = stuck_ || calls.stuck();
  return reply;
}

// A script begins only when all before it is known, because it must begin only once.
CrossShardRequest::Reply CrossShardRequest::run_script(const Command& command,
                                                       std::span<const std::string_view> args) {
  constexpr size_t kMostScripts = 1024;  // of a node
  if (script_ == nullptr) {
    if (host_.scripting.over_shards.size() >= kMostScripts) fail(kTooManyScripts);
    const uint64_t version =
        host_.scripting.scripts().flushes() + context_.keyspace().catalog().libraries_version();
    if (std::exchange(code_version_, version).value_or(version) != version) {
      fail("TRYAGAIN Scripts or functions have changed while this transaction was under way");
    }
    stuck_ = !attempt().knows_all() || stops_script();
    if (stuck_) return {};
    attempt().forget_calls();
    context_.origin.replays = done_ < scripts_shown_;
    scripts_shown_ = std::max(scripts_shown_, done_ + 1);
    script_ = std::make_unique<SuspendedScript>(host_.scripting, context_, command, args,
                                                context_.reply.protocol(), spare_);
  }
  stuck_ = !script_->resume();
  if (stuck_) return {};
  return std::exchange(script_, nullptr)->reply();
}

// Each command of the script is run like a request of its own, once for each of its rounds.
std::string CrossShardRequest::call(CommandContext& script, const Command& command,
                                    std::span<const std::string_view> args, uint32_t flags,
                                    ReplyWriter& reply, bool drops_reply) {
  constexpr size_t kMostLockBytes = 256 << 20;
  constexpr uint64_t kWaitsOfGathered = 16;  // More round trips cost more than a commit of its own.
  SuspendedScript& own = *script_;
  if (is_gathered() && waits_of_scripts_ > kWaitsOfGathered * (done_ + 1)) {
    attempt().fail(kBetterAlone);
  }
  while (!stops_script()) {
    const Reply answer = run_one(script, command, args, flags, reply.protocol(), drops_reply);
    if (stops_script()) break;
    if (answer && attempt().knows_all()) {
      attempt().forget_calls();
      if (attempt().lock_bytes() > kMostLockBytes) {
        fail(
            "ERR a script over several shards has used too many keys: give it less to do at a "
            "time");
        break;
      }
      reply.output().append(*answer);
      return {};
    }
    ++waits_of_scripts_;
    own.suspend();
  }
  return std::string(errors::kScriptRunsAgain);
}

}  // namespace holdfast

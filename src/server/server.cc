// See server.h.
#include "server/server.h"

#include <algorithm>
#include <span>
#include <utility>

#include "base/log.h"
#include "base/net/memory_conn.h"
#include "base/text/quoted.h"
#include "options/notify_class.h"
#include "replica/expire_due.h"
#include "server/cross_shard/cross_shard.h"
#include "server/gateways/shared_keeper.h"
#include "server/sync/failover.h"
#include "server/sync/followers.h"
#include "server/sync/migration.h"
#include "server/sync/redis_source.h"

namespace holdfast {
namespace {

constexpr int64_t kTickMs = 100;
constexpr uint32_t kGarbagePerTurn = 512;  // objects of dropped databases freed in a turn

}  // namespace

Server::Server(Reactor& reactor, Net& net, Random& random, Options& options, Shards& shards,
               ServerHooks hooks)
    : reactor_(reactor),
      random_(random),
      options_(options),
      shards_(shards),
      hooks_(std::move(hooks)),
      front_(reactor, net, options,
             {.name = "server",
              .commands = commands_,
              .make =
                  [this](uint64_t id, std::unique_ptr<Conn> conn) {
                    return std::make_unique<Session>(*this, id, std::move(conn));
                  },
              .hash_seed = shards.hash_seed(),
              .disk = hooks_.disk,
              .publish = hooks_.publish}),
      source_(make_source(net)),
      start_wall_ms_(reactor.clock().wall_ms()) {
  // 40 hexadecimal digits that tell one process from another, as Redis's run_id.
  run_id_ = (hex16(random.next()) + hex16(random.next()) + hex16(random.next())).substr(0, 40);
  front_.clients().memory().measure_with(hooks_.memory_used, hooks_.process.usable_memory_bytes);
  if (hooks_.gateway != nullptr) {
    front_.clients().memory().share_replies_with(hooks_.gateway->clients().memory());
  }
  prepare_for_followers(net);
  migrations_ = std::make_unique<Migrations>(MigrationHost{
      reactor_, net, watched_keys_, [this](uint64_t waiting) {
        const int64_t now_ms = clock().wall_ms();
        const KeyWait& wait = *session(waiting)->key_wait();
        if (front_.paused(now_ms) ||
            find_obstacle(shards_, session(waiting)->settings.db, wait.command, wait.args, now_ms))
          return false;
        session(waiting)->run_again(now_ms);
        serve_ready_keys();
        return true;
      }});
  front_.tracking().on_use = [this](bool used) {
    shards_.listen(ChangeListener::kClientCaches, used ? &front_.tracking() : nullptr);
  };
  if (hooks_.send_step) join_transactions();
  for (Shard* shard : shards_.all()) host(*shard);
  shards_.on_added([this](Shard& shard) { host(shard); });
  shards_.on_slots([this] { slots_changed(); });
  for (Devices* devices : hooks_.devices()) {
    if (devices == nullptr) continue;
    devices->on_opened([this](Shard& shard) { listen_to(shard); });
  }
  reactor_.add_turn_end(lifetime_.guard([this] { turn_end(); }));
  reactor_.run_after(from_ms(kTickMs), lifetime_.guard([this] { every_100ms(); }));
  memory_.watch();
}

void Server::join_transactions() {
  branch_client_ = std::make_unique<Session>(
      *this, 0, connect_in_memory(reactor_, Address::tcp("shard", 0)).second);
  branch_client_->is_trial = true;
  branch_client_->user = &source_user_;
  branch_client_->settings.name = kGatewayName;
  cross_shard_ = std::make_unique<CrossShard>(
      reactor_, shards_, hooks_, indexing_,
      BranchRunner::Host{*this, reactor_, hooks_, executor_, router_, memory_, admission_,
                         watched_keys_, *branch_client_, *branch_client_},
      CrossShard::Hooks{[this] { locks_released(); }, [this] { serve_ready_keys(); }});
}

std::function<void()> Server::waker_of(const Session& session) {
  return lifetime_.guard([this, id = session.id()] {
    Session* waiter = this->session(id);
    if (waiter != nullptr && waiter->block_reason() == BlockReason::kRepeat) waiter->unblock();
  });
}

void Server::locks_released() {
  for (const uint64_t id : std::exchange(lock_waiters_, {})) {
    Session* waiter = session(id);
    if (waiter == nullptr) continue;
    if (waiter->block_reason() == BlockReason::kLock) waiter->unblock();
    if (waiter->key_wait() != nullptr) blocked_keys_.look_again(*waiter->key_wait());
  }
}

void Server::listen_to(Shard& shard) {
  shard.events().on_commit = [this, &shard] {
    source_->committed();
    front_.committed(shard);
    if (hooks_.gateway != nullptr) hooks_.gateway->committed(shard);
    if (shard.replica()->core().may_begin_round()) begin_round_next_turn(shard);
    if (cross_shard_ != nullptr) cross_shard_->committed(shard);
  };
  shard.events().on_failure = [this](const Status& status) { on_failure(status); };
  shard.events().on_serving = [this, &shard](bool serves) { serving_changed(shard, serves); };
}

void Server::host(Shard& shard) {
  hosted_.push_back({&shard});
  memory_.add(shard);
  indexing_.add(shard, options_.search_approximate_vectors);
  configure(shard);
  listen_to(shard);
  if (cross_shard_ != nullptr) cross_shard_->serving_changed(shard);
  source_->look();
}

Server::~Server() {
  lifetime_.end();
  if (cross_shard_ != nullptr) cross_shard_->stop();
  shards_.on_added({});
  shards_.on_slots({});
  shards_.listen(ChangeListener::kClientCaches, nullptr);
  for (Devices* devices : hooks_.devices()) {
    if (devices != nullptr) devices->on_opened({});
  }
  for (Shard* shard : shards_.all()) {
    shard->events().on_commit = {};
    shard->events().on_failure = {};
    shard->events().on_serving = {};
  }
  front_.clients().clear();
}

void Server::turn_end() {
  memory_.turn_end();
  admission_.admit();
  for (Shard* shard : shards_.all()) shard->submit(Shard::Haste::kMayGather);
  for (Devices* devices : hooks_.devices()) {
    if (devices != nullptr) devices->submit();
  }
  offer_shared();
  apply_memory_limit();  // Peers and clients are about to hear that a shared one holds.
  awaiters_.serve();
  front_.tracking().broadcast();
  const Dependency entries = entries_of_turn();
  if (front_.deliveries().pending()) front_.deliveries().settle(entries);
  if (front_.relay().pending()) front_.relay().settle(entries);
  front_.relay().send_committed();
  std::erase_if(lookers_,
                [this](uint64_t id) { return session(id) == nullptr || session(id)->look(); });
  followers_->work();
  migrations_->turn();
  confirm_reads();
  hub_.look_at_monitors();
  front_.flush();
  if (hooks_.gateway != nullptr) hooks_.gateway->flush();
  front_.free_closed();
  indexing_.turn_end();
  admission_.turn_end();
  bool garbage = false;
  for (Shard* shard : shards_.all()) {
    Keyspace& keyspace = shard->keyspace();
    if (!keyspace.garbage().empty() && keyspace.garbage().collect(kGarbagePerTurn)) garbage = true;
  }
  if (garbage) reactor_.post([] {});  // another turn soon, even if no client asks for one
}

void Server::offer_shared() {
  for (Hosted& hosted : hosted_) {
    const Catalog& catalog = hosted.shard->keyspace().catalog();
    if (catalog.shared_version() == hosted.shared_version) continue;
    if (catalog.shared_at() > hosted.shard->commit_seq()) continue;
    hosted.shared_version = catalog.shared_version();
    if (hooks_.shared != nullptr) hooks_.shared->offer(catalog.shared());
  }
}

void Server::adopt(const SharedState& state, bool catching_up) {
  const auto changed = apply_settings(front_.access().shared().settings, state.settings, options_);
  for (const OptionSpec* option : changed) apply_setting(*option);
  hub_.shared_changed(state, catching_up);
  front_.access().adopt(state, catching_up);
}

Dependency Server::entries_of_turn() {
  Dependency all;
  for (Hosted& hosted : hosted_) {
    const Seq last = hosted.shard->last_seq();
    if (last != hosted.told) all.add(hosted.shard, last);
    hosted.told = last;
  }
  return all;
}

void Server::serve_ready_keys() {
  if (!blocked_keys_.any_ready()) return;
  const int64_t now_ms = clock().wall_ms();
  if (front_.paused(now_ms)) return;  // every_100ms() asks again
  while (blocked_keys_.any_ready()) {
    blocked_keys_.begin_serving();
    while (Session* session = blocked_keys_.next_to_serve()) session->run_again(now_ms);
  }
}

Admission::Host Server::admission_host() {
  const auto run = [this](uint64_t id, BlockReason wait) {
    if (Session* waiter = session(id)) waiter->go_on(wait);
  };
  const auto add_busy = [this](std::vector<Shard*>* busy) {
    for (const Devices* devices : hooks_.devices()) {
      if (devices != nullptr) devices->add_busy(busy);
    }
  };
  return {run, add_busy};
}

// What was not committed is unknown to everyone: a reply of either kind would be a guess, so the
// connection is closed instead (clients take that as "outcome unknown").
//
// Shards that share an engine fail one after the other, for the same reason.
void Server::on_failure(const Status& status) {
  if (std::exchange(failure_told_, true)) return;
  for (const auto& [id, client] : front_.clients().all()) {
    if (client->output.held()) client->close_now("the log failed: the outcome is unknown");
  }
  hooks_.log_failed(status);
}

// An older `holdfast rescue` has left the open transactions of a cluster in the store. Another
// cluster that this server founds would take them for its own.
static void drop_stray_transactions(Shard& shard, int64_t now_ms) {
  const auto& stray = shard.keyspace().catalog().transactions();
  if (stray.empty() || !shard.serves() || shard.failed() || !shard.accepts_writes()) return;
  shard.begin_command(now_ms);
  while (!stray.empty()) {
    const std::string attempt = stray.begin()->first;
    shard.emit(Effect::erase_transaction(attempt, false));
  }
  shard.end_own_command("rescue");
}

void Server::every_100ms() {
  reactor_.run_after(from_ms(kTickMs), lifetime_.guard([this] { every_100ms(); }));
  const int64_t now_ms = clock().wall_ms();
  front_.every_100ms(now_ms);
  executor_.every_100ms(now_ms);
  if (shards_.only() != nullptr) drop_stray_transactions(*shards_.only(), now_ms);
  release_gateways();
  for (const auto& link : front_.clients().links()) link->check();
  hub_.look();
  old_replies_.drop(shards_, clock());
  subscriber_links_.every_100ms();
  blocked_keys_.look_at_due(now_ms);
  serve_ready_keys();
  executor_.imports =
      std::ranges::any_of(sessions(), [](const Session& one) { return one.source != nullptr; });
  stats().peak_memory = std::max(stats().peak_memory, hooks_.used_bytes());
  shards_.set_access_clock(static_cast<uint32_t>(now_ms / 1000));
  scripting_.give_memory_back();
  if (memory_.bytes() == 0) compaction_.look(0);
  expire_slice();
}

void Server::expire_slice() {
  if (!active_expire_ || expire_slice_pending_ || !executor_.erases_expired()) return;
  if (front_.clients().stopping() || front_.paused(clock().wall_ms())) return;
  if (executor_.doubts_clock()) return;
  const std::vector<Shard*>& all = shards_.all();
  const MonoTime start_time = clock().mono();
  bool more = false;
  for (size_t i = 0; i < all.size() && !more; ++i) {
    const int64_t took_us = (clock().mono() - start_time) / 1us;
    const int64_t left_us = options_.expire_budget_us - took_us;
    more = i > 0 && left_us <= 0;
    if (more) break;
    Shard& shard = *all[expires_next_++ % all.size()];
    stats().expired_keys += expire_due(shard, i == 0 ? options_.expire_budget_us : left_us, &more);
  }
  latency().record("expire-cycle", clock().wall_ms() / 1000, (clock().mono() - start_time) / 1ms,
                   options_.latency_threshold_ms);
  serve_ready_keys();
  if (!more) return;
  // Sockets get their turn between two slices; a quarter of the time is the most that is taken.
  expire_slice_pending_ = true;
  reactor_.run_after(from_ms(std::max<int64_t>(1, options_.expire_budget_us * 3 / 1000)),
                     lifetime_.guard([this] {
                       expire_slice_pending_ = false;
                       expire_slice();
                     }));
}

uint64_t Server::expire_due(Shard& shard, int64_t budget_us, bool* more) {
  const auto expiring = [this](DbId db, const KeyRef& key) {
    front_.key_event(NotifyClass::kExpired, "expired", shards_.logical(db), key.bytes);
  };
  const uint64_t erased =
      expire_due_keys(shard, clock(), clock().wall_ms(), budget_us, expiring, more);
  if (!*more) {
    expire_due_fields(
        shard, clock(), clock().wall_ms(), budget_us, !memory_.holds_up_writes(),
        [this](DbId db, const KeyRef& key, bool emptied) {
          front_.fields_expired(shards_.logical(db), key.bytes, emptied);
        },
        more);
  }
  front_.settle_pushes_of(shard);
  return erased;
}

void Server::configure(Shard& shard) const {
  shard.traces().keep_slow(options_.slowlog_slower_than_us, options_.slowlog_max_len);
  Keyspace& keyspace = shard.keyspace();
  keyspace.set_limits(options_.collections);
  keyspace.use_clock().count({.on = counts_uses(options_.memory_policy),
                              .log_factor = options_.lfu_log_factor,
                              .decay_minutes = options_.lfu_decay_minutes});
}

void Server::apply_setting(const OptionSpec& option) {
  if (option.name == "log.level") set_log_level(options_.log.level);
  executor_.trim_logs();
  if (option.name == "memory.limit") memory_limit_changed_ = true;  // see apply_memory_limit()
  for (Shard* shard : shards_.all()) configure(*shard);
  front_.apply_setting(option.name);
}

}  // namespace holdfast

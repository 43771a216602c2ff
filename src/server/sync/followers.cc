// See followers.h.
#include "server/sync/followers.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "replica/replica.h"
#include "resp/client_conn.h"

namespace holdfast {

Followers::Followers(Reactor& reactor, Net& net, Clients& clients, OtherPrimary other_primary)
    : reactor_(reactor), net_(net), clients_(clients), other_primary_(std::move(other_primary)) {
  tick();
}

void Followers::add(std::shared_ptr<Follower> follower, uint64_t client) {
  std::erase_if(known_, [&](const Known& one) { return one.follower == follower; });
  // Tools have no port, and a Holdfast counts by itself what it could not take. The follower has
  // chosen the address, so no password goes there.
  const FollowerTerms& terms = follower->terms;
  if (const ClientConn* conn = clients_.find(client);
      conn != nullptr && terms.port != 0 && !terms.fields_expire) {
    const Connected one{*conn, follower};
    follower->modules.ask(net_, reactor_.clock(), {one.host(), terms.port, "", ""});
  }
  known_.push_back({std::move(follower), client});
}

std::shared_ptr<Follower> Followers::find(std::string_view id) const {
  const auto found =
      std::ranges::find_if(known_, [id](const Known& one) { return one.follower->id() == id; });
  return found == known_.end() ? nullptr : found->follower;
}

ClientConn* Followers::client_of(const Known& known) const {
  ClientConn* client = clients_.find(known.client);
  return client == nullptr || client->closing() ? nullptr : client;
}

ClientConn* Followers::client_of(const Follower& follower) const {
  const auto found =
      std::ranges::find(known_, &follower, [](const Known& one) { return one.follower.get(); });
  return found == known_.end() ? nullptr : client_of(*found);
}

bool Followers::is_another(const Follower& follower, const ClientConn& asks, uint16_t port) const {
  const ClientConn* client = client_of(follower);
  return client != nullptr &&
         (client->conn().peer().host != asks.conn().peer().host || follower.terms.port != port);
}

void Followers::thaw() {
  for (const Known& one : known_) one.follower->freeze(false);
}

void Followers::serving_changed(const Shard& shard, bool serves, bool in_cluster) {
  for (const Known& one : known_) {
    const bool has_it =
        std::ranges::find(one.follower->shards(), &shard) != one.follower->shards().end();
    const bool wants_all = in_cluster && !one.follower->terms.shard;
    ClientConn* client = client_of(one);
    if (client == nullptr || (serves ? has_it || !wants_all : !has_it)) continue;
    client->close_now("another server leads, or this one leads more");
  }
}

// A reader tells the shard's replica of itself, which must not happen within a call from there.
void Followers::await_backup(Shard& shard) {
  reactor_.post(lifetime_.guard([this, &shard, lives = shard.kept_log().alive()] {
    if (!*lives || shard.replica()->core().tail().base().seq != 0) return;
    awaited_.emplace(ticks_ + kBackupAwaitedS, std::make_unique<LogReader>(shard, LogPosition()));
  }));
}

void Followers::work() {
  if (known_.empty()) return;
  const int64_t now_ms = reactor_.clock().wall_ms();
  bool more = false;
  for (Known& one : known_) {
    if (one.follower->take_stored()) note_backup(*one.follower, now_ms);
    ClientConn* client = client_of(one);
    if (client == nullptr) continue;
    more = work_for(one, *client, now_ms) || more;
    one.sent_all = one.follower->sent_all();
    // A continuous backup stops reading when it cannot store what it gets.
    if (one.sent_all && one.follower->terms.continuous) note_backup(*one.follower, now_ms);
    const std::string& problem = one.follower->problem();
    if (problem.empty()) continue;
    log_warning("a server that follows this one has to begin anew",
                {{"address", client->conn().peer().to_string()}, {"reason", problem}});
    client->close_now("it has to be copied anew");
  }
  if (more) reactor_.post([] {});  // another turn soon
}

void Followers::note_backup(const Follower& backup, int64_t now_ms) {
  for (const Shard* shard : backup.shards()) {
    backed_up_ms_[{shard->id(), backup.terms.continuous}] = now_ms;
  }
}

// Clients come first: whoever waits for the copy has more time than they.
bool Followers::work_for(Known& one, ClientConn& client, int64_t now_ms) {
  if (!one.follower->copies()) return one.follower->work(client, now_ms);
  const MonoTime begun_at = reactor_.clock().mono();
  if (begun_at < one.rests_until) return false;
  const bool more = one.follower->work(client, now_ms);
  const uint64_t input = clients_.stats.input_bytes;
  if (std::exchange(one.input_bytes, input) == input || !more) return more;
  const Duration took = reactor_.clock().mono() - begun_at;
  const auto rest = std::chrono::duration_cast<Duration>(took * share_of_clients(*one.follower));
  one.rests_until = begun_at + rest;
  if (rest < 1ms) return more;
  reactor_.run_after(rest, [] {});  // the next turn
  return false;
}

// Times what the copy takes. The log is kept for it meanwhile, and must not run full.
double Followers::share_of_clients(const Follower& follower) const {
  constexpr double kMost = 12;
  const auto is_braked = [](Shard* shard) { return shard->brakes().hold(); };
  if (std::ranges::any_of(follower.shards(), is_braked)) return 0;  // writers wait for the copy
  const double room = static_cast<double>(clients_.options().engine_wal_bytes) / 4;
  return kMost * std::max(0.0, 1 - static_cast<double>(follower.log_grown()) / room);
}

// Writers and renames may wait for a copy, so one that stands still must end.
void Followers::drop_if_stalled(Known& one) {
  ClientConn* client = client_of(one);
  const bool stalls = client != nullptr && one.follower->copies() &&
                      client->silent_ms(reactor_.clock().wall_ms()) >= kTickMs;
  one.stalled_s = stalls ? one.stalled_s + 1 : 0;
  if (one.stalled_s < (one.follower->terms.notes ? kMaxBackupStalledS : kMaxStalledS)) return;
  log_warning("a replica or backup is disconnected, because it has stopped reading its copy",
              {{"address", client->conn().peer().to_string()}, {"seconds", one.stalled_s}});
  client->close_now("it has stopped reading its copy");
}

void Followers::tick() {
  reactor_.run_after(from_ms(kTickMs), lifetime_.guard([this] { tick(); }));
  const bool asks = ++ticks_ % kAskedAgainS == 0;
  awaited_.erase(ticks_);
  for (Known& one : known_) {
    drop_if_stalled(one);
    one.gone_s = client_of(one) == nullptr ? one.gone_s + 1 : 0;
    if (asks || one.follower->terms.notes) one.follower->ask();
    if (!one.follower->terms.wants_whole || one.follower->terms.notes) continue;  // not a standby
    if (const std::optional<Address> primary = other_primary_()) one.follower->refer_to(*primary);
  }
  std::erase_if(known_, [](const Known& one) {
    const bool goes_on = one.follower->problem().empty() && !one.follower->copies();
    return one.gone_s > (goes_on && !one.follower->terms.notes ? kWaitedForS : 0);
  });
}

std::vector<Followers::Connected> Followers::connected() const {
  std::vector<Connected> all;
  const MonoTime now = reactor_.clock().mono();
  for (const Known& one : known_) {
    const ClientConn* client = client_of(one);
    if (client == nullptr || one.follower->terms.copy_only || one.follower->terms.notes) continue;
    const MonoTime heard_at = one.follower->heard_at();
    all.push_back({*client, one.follower, heard_at == MonoTime() ? 0 : (now - heard_at) / 1s,
                   one.sent_all ? static_cast<int64_t>(one.follower->sent_offset()) : -1});
  }
  return all;
}

std::vector<Problem> Followers::problems() const {
  std::vector<Problem> found;
  for (const Connected& one : connected()) {
    const std::string values = one.follower->modules.needed(FollowerModules::Support::kMissing);
    if (values.empty()) continue;
    found.push_back({"follower-data " + one.address(), "the replica " + one.address() +
                                                           " has no module for " + values +
                                                           ", so it lacks those keys"});
  }
  return found;
}

std::vector<std::string> Followers::notes() const {
  std::vector<std::string> found;
  for (const Connected& one : connected()) {
    const std::string values = one.follower->modules.needed(FollowerModules::Support::kUnknown);
    if (values.empty()) continue;
    const std::string note = "the replica " + one.address() + " does not say whether it can take " +
                             values + ": check it with holdfast compare";
    found.push_back(note);
  }
  return found;
}

int64_t Followers::backed_up_ms(ShardId shard) const {
  return std::max(backed_up_ms(shard, false), backed_up_ms(shard, true));
}

int64_t Followers::backed_up_ms(ShardId shard, bool continuous) const {
  const auto found = backed_up_ms_.find({shard, continuous});
  return found == backed_up_ms_.end() ? 0 : found->second;
}

std::string Followers::Connected::address() const {
  return Address::tcp(host(), follower->terms.port).to_string();
}

std::string Followers::Connected::host() const {
  return follower->terms.host.empty() ? client.conn().peer().host : follower->terms.host;
}

}  // namespace holdfast

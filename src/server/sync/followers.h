// Followers: the servers that follow this one (follower.h), each with its connection. Who has lost
// that is waited for.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/lifetime.h"
#include "base/problem.h"
#include "base/reactor/reactor.h"
#include "replica/log_reader.h"
#include "resp/clients.h"
#include "server/sync/follower.h"

namespace holdfast {

class Followers {
 public:
  // Gives the address of this group's primary, if that is another member.
  using OtherPrimary = std::function<std::optional<Address>()>;
  // The references outlive it.
  Followers(Reactor& reactor, Net& net, Clients& clients, OtherPrimary other_primary);

  // It has begun, with the connection of that client.
  void add(std::shared_ptr<Follower> follower, uint64_t client);
  // The one with that stream; null: it is not known (any more).
  std::shared_ptr<Follower> find(std::string_view id) const;
  // There are none, neither connected nor waited for.
  bool empty() const { return known_.empty(); }
  bool is_connected(const Follower& follower) const { return client_of(follower) != nullptr; }
  // It has a connection, and that of this client is of somebody else: it follows one who follows.
  bool is_another(const Follower& follower, const ClientConn& asks, uint16_t port) const;
  // Those that were frozen go on.
  void thaw();
  // What a server that does not lead any more has would be taken for the newest; and whom a node of
  // a cluster sends all that it has lacks a shard that came later.
  void serving_changed(const Shard& shard, bool serves, bool in_cluster);
  // A backup finds a shard that has joined the cluster only some seconds later, and needs its log
  // from the first entry on. So that log is kept for a while, as if the backup were reading it.
  void await_backup(Shard& shard);
  // Sends what may be sent. Once a turn.
  void work();

  struct Connected {
    const ClientConn& client;
    std::shared_ptr<Follower> follower;
    std::string host() const;
    std::string address() const;  // HOST:PORT
    int64_t silent_s = 0;
    int64_t sent_offset = -1;  // in its stream; -1 while more waits to be sent
  };
  // But for tools that want a copy, or a backup.
  std::vector<Connected> connected() const;
  // The problems name the followers that lack data, and the notes those that may.
  std::vector<Problem> problems() const;
  std::vector<std::string> notes() const;
  // When `holdfast backup` last had all of that shard, by the wall clock; 0: not by this run.
  int64_t backed_up_ms(ShardId shard) const;
  // When a continuous backup was last sent all of that shard, or a single one was last stored.
  int64_t backed_up_ms(ShardId shard, bool continuous) const;

 private:
  static constexpr int64_t kTickMs = 1000;
  static constexpr int64_t kAskedAgainS = 10;  // as often as a Redis sends PING
  static constexpr int64_t kWaitedForS = 60;
  static constexpr int64_t kMaxStalledS = 60;  // as repl-timeout in Redis
  // A backup reads nothing while it uploads a pack, and its uplink may be slow.
  static constexpr int64_t kMaxBackupStalledS = 1800;
  static constexpr int64_t kBackupAwaitedS = 30;

  struct Known {
    std::shared_ptr<Follower> follower;
    uint64_t client = 0;
    int64_t gone_s = 0;  // its connection
    // While it is copied: until when clients have the server to themselves, and what had come from
    // them before.
    MonoTime rests_until = {};
    uint64_t input_bytes = 0;
    bool sent_all = false;  // when the last turn ended
    int64_t stalled_s = 0;  // for so long it has read nothing of its copy
  };

  ClientConn* client_of(const Known& known) const;
  ClientConn* client_of(const Follower& follower) const;
  void note_backup(const Follower& backup, int64_t now_ms);
  bool work_for(Known& one, ClientConn& client, int64_t now_ms);
  double share_of_clients(const Follower& follower) const;
  void drop_if_stalled(Known& one);
  void tick();

  Reactor& reactor_;
  Net& net_;
  Clients& clients_;
  const OtherPrimary other_primary_;
  std::vector<Known> known_;
  std::map<std::pair<ShardId, bool>, int64_t> backed_up_ms_;
  std::multimap<int64_t, std::unique_ptr<LogReader>> awaited_;  // by the tick at which each ends
  int64_t ticks_ = 0;
  Lifetime lifetime_;
};

}  // namespace holdfast

// ServerHooks: what a server learns from the process around it, and may ask of it.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/io/disk.h"
#include "base/problem.h"
#include "base/process.h"
#include "base/slabs.h"
#include "options/options.h"
#include "replica/cluster_map.h"
#include "replica/consensus/message.h"
#include "replica/devices/volume.h"
#include "replica/devices/wal_device.h"
#include "resp/pubsub/relay.h"

namespace holdfast {

// The link to another node of the group.
struct GroupPeer {
  bool up = false;
  Member member;  // while it is up: with the store that the node has
  uint64_t bytes_in = 0, bytes_out = 0, messages_in = 0, messages_out = 0;  // since the start
  int64_t rtt_us = 0;                                                       // 0: not known
  bool knows_newest_format = false;
  bool has_newest_format = false;
  bool may_join = false;     // Its store has said that it is new, or was a member here before.
  bool is_stranger = false;  // It is refused, because it has the data of another deployment.
};

// Whose data a node has.
struct Belonging {
  Identity identity = 0;
  bool labelled = false;   // Its upgrade is finished, and so its store has a label.
  bool is_nobody = false;  // Its store is empty, and no group or cluster has admitted it yet.
  bool waits = false;      // It has a single server's data, with which its group may never begin.
};

class Front;
class ClusterAdmin;
class SetAside;
class SharedKeeper;
struct ShardStep;

// All are optional. Without a hook the figure is 0, as in the simulation.
struct ServerHooks {
  // The default of a hook whose absence needs no case of its own.
  template <typename Result>
  static constexpr auto kNone = [](const auto&...) { return Result(); };

  std::function<void()> shutdown;                 // SHUTDOWN was asked for
  std::function<void()> exit_now;                 // the same where nothing can be waited for
  std::function<Status(const Options&)> rewrite;  // CONFIG REWRITE
  std::function<void(const Status&)> log_failed = kNone<void>;  // called once; the node stops
  // CONFIG SET of cluster.*: goes over to these options, or says why not.
  std::function<Status(const Options&)> change_group;
  std::function<Status(const TlsOptions&)> change_tls;  // CONFIG SET of tls.*; likewise
  std::function<CertificateLife()> certificate = kNone<CertificateLife>;  // all 0 without TLS
  std::function<std::vector<Problem>()> problems = kNone<std::vector<Problem>>;  // of the process
  std::function<uint64_t()> memory_used;         // bytes allocated now
  std::function<std::string()> allocator_name;   // "jemalloc-5.3.0"
  std::function<std::string()> allocator_stats;  // MEMORY MALLOC-STATS
  std::function<AllocatorUsage()> allocator_usage = kNone<AllocatorUsage>;
  std::function<slabs::Usage()> slab_usage = kNone<slabs::Usage>;
  std::function<uint64_t()> malloc_padding = kNone<uint64_t>;  // as of the last memory_used()
  Front* gateway = nullptr;                                    // of a gateway in this process
  std::function<void()> take_back = kNone<void>;     // Its clients' held replies may never leave.
  std::function<void()> while_busy = kNone<void>;    // serves those clients from within a script
  std::function<void()> purge_memory = kNone<void>;  // MEMORY PURGE
  std::function<void(uint64_t most_resident)> trim_memory = kNone<void>;
  std::function<ProcessUsage()> process_usage;
  ProcessFacts process;
  std::function<StoreFormat()> store_format = kNone<StoreFormat>;  // 0 until the store is loaded
  std::function<Belonging()> belonging = kNone<Belonging>;
  // See Timekeeper::lets_expire.
  std::function<bool(const std::function<bool(int64_t)>&)> lets_expire = [](const auto&) {
    return true;
  };
  std::function<void()> order_founding;  // SHARD FOUND
  // "HOST:PORT" of a member for clients; empty: unknown.
  std::function<std::string(NodeId)> client_address = kNone<std::string>;
  // In a cluster: "HOST:PORT" of who serves a slot that is not here; empty: nobody, as is known.
  std::function<std::string(SlotId)> moved_to = kNone<std::string>;
  // What connects to a node of the group; see GroupPeer.
  std::function<GroupPeer(NodeId)> group_peer = kNone<GroupPeer>;
  // A node of a cluster with coordinators: what it knows of it, and who it is; empty: none.
  std::function<const ClusterMap*()> cluster_map;
  std::function<Member()> cluster_self;
  // A storage node: the shard that has the slot by the map, or 0; and see ClusterLinks::send.
  std::function<ShardId(SlotId)> shard_of_slot;
  std::function<bool(NodeId, ShardId, std::string step)> send_step;
  std::function<bool(NodeId)> is_delayed;                  // see PeerConn::is_delayed()
  std::function<void(Shard&, const Evict&)> ask_to_evict;  // its primary
  // A simulation sees each step before it leaves for that node. True: it has taken the step over.
  std::function<bool(NodeId, const ShardStep&)> takes_step;
  Relay::Send publish;             // to the other nodes
  ClusterAdmin* admin = nullptr;   // of a coordinator; see Server::set_admin()
  WalDevices* wal = nullptr;       // null: it keeps none, as below
  Volumes* volumes = nullptr;      //
  SharedKeeper* shared = nullptr;  // null: SHARE is refused
  SetAside* set_aside = nullptr;   // null: nothing is kept on a disk
  Disk* disk = nullptr;         // where the ACL file is; null: it can be neither read nor written
  uint64_t startup_memory = 0;  // bytes allocated before any data was loaded

  uint64_t used_bytes() const { return memory_used ? memory_used() : 0; }
  // Bytes that a single command may take beside the data: its reply, or what its script keeps.
  uint64_t memory_for_one() const {
    return std::max<uint64_t>(1 << 30, process.usable_memory_bytes / 16);
  }
  std::array<Devices*, 2> devices() const { return {wal, volumes}; }
};

}  // namespace holdfast

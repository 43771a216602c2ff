// Admission: whether there is room for a command, and the order in which clients go on when there
// is more to do than the server can take.
//
// Overload has to end in the clients' sockets, before it makes a node look dead:
//   A1  a turn runs commands for about kTurnTime, and then lets timers and other nodes be heard.
//   A2  clients stop writing to a shard when this turn's group has an eighth of the node's
//       backlog, or when the shard's share of that waits for the majority or the own device. The
//       backlog is 32 MB, or an eighth of a smaller log.
//   A3  whoever waits for one of these, or for memory, goes on in the order of the requests. Only
//       as many are woken as can run, so a wait costs the same however many there are.
//
// Threads: the reactor's only.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <set>
#include <utility>
#include <vector>

#include "base/reactor/reactor.h"
#include "replica/shards.h"
#include "resp/protocol/errors.h"
#include "server/memory_limit.h"
#include "server/request/request.h"
#include "server/route.h"

namespace holdfast {

inline constexpr uint32_t kNeedsRoom = kDenyOom | kFillsDevice;

class Admission {
 public:
  struct Host {
    // Runs the client's requests now, if it still waits for that.
    std::function<void(uint64_t client, BlockReason wait)> run;
    // Adds the shards whose devices can take no more.
    std::function<void(std::vector<Shard*>*)> add_busy;
  };

  // All references outlive the object.
  Admission(Reactor& reactor, const Options& options, Shards& shards, const MemoryLimit& memory,
            ClientMemory& clients, ServerStats& stats, Host host)
      : reactor_(reactor),
        shards_(shards),
        memory_(memory),
        clients_(clients),
        stats_(stats),
        host_(std::move(host)),
        backlog_bytes_(std::min<uint64_t>(32 << 20, options.engine_wal_bytes / 8)) {}

  // Whether the client's next request has to wait for another turn. `time_spent`: on those before
  // it.
  bool turn_is_over(uint64_t client, Duration time_spent) const {
    return spent_ + time_spent > kTurnTime ||
           (is_awaited(BlockReason::kTurn) && client != admitted_);
  }
  void spent(Duration time) { spent_ += time; }
  // The shard for whose log a command that may write has to wait, or null. `grows`: it is refused
  // if the device is full, and then need not wait.
  Shard* full_log(uint64_t client, const Route& route, bool grows) const {
    const bool gathers_much =
        route.shard != nullptr && route.shard->gathered_bytes() > backlog_bytes_ / kLooks;
    return has_full_ || gathers_much ? find_full_log(client, route, grows) : nullptr;
  }
  // Whether a command that may add data has to wait.
  bool lacks_memory(uint64_t client) const {
    return memory_.holds_up_writes() || (is_awaited(BlockReason::kMemory) && client != admitted_);
  }
  bool is_awaited(BlockReason wait) const { return awaited_[static_cast<size_t>(wait)]; }
  // Whether a large reply has to wait, and a quicker test of whether it may have to.
  bool lacks_readers(uint64_t client) const {
    return (is_awaited(BlockReason::kReaders) && client != admitted_) ||
           clients_.lacks_room_for_replies();
  }
  bool may_lack_readers() const {
    return is_awaited(BlockReason::kReaders) || clients_.unread().is_full();
  }
  // Why a command with these flags is refused for lack of room; empty if it is not. All ways to run
  // a command ask here. A caller that must not be stopped leaves out the flags of kNeedsRoom.
  std::string_view refusal(Shard* shard, uint32_t flags) const {
    if ((flags & kDenyOom) != 0 && memory_.out_of_memory()) return errors::kOutOfMemory;
    if (shard == nullptr || (flags & (kFillsDevice | kWrite)) == 0) return {};
    const DeviceState device = shard->engine().device();
    if ((flags & kFillsDevice) != 0) {
      if (device.out_of_space) return errors::kDeviceFull;
      if (copies_are_full(*shard)) return errors::kCopiesFull;
    }
    if ((flags & kWrite) == 0) return {};
    if (shard->failed()) return errors::kLogFailed;
    return device.removed ? errors::kStoreRemoved : std::string_view();
  }
  // The client is blocked, with a request that was read at `since`.
  void enter(uint64_t client, MonoTime since, BlockReason wait, Shard* shard = nullptr);

  // Before the entries of the turn are submitted, and after that.
  void admit();
  void turn_end();
  // Within a long script, all who wait for a turn are told that the server is busy.
  void admit_while_busy();

 private:
  static constexpr Duration kTurnTime = 25ms;
  static constexpr uint64_t kLooks = 512;  // A turn may add one part in so many without a look.

  struct Line {
    BlockReason wait;
    Shard* shard;
    std::set<std::pair<MonoTime, uint64_t>> clients = {};  // by the age of their requests
  };

  Shard* find_full_log(uint64_t client, const Route& route, bool grows) const;
  bool is_paused(const Shard& shard) const;
  bool is_full(const Shard& shard) const;
  bool is_open(const Line& line) const;
  void run_first(Line& line);
  void look();

  Reactor& reactor_;
  Shards& shards_;
  const MemoryLimit& memory_;
  ClientMemory& clients_;
  ServerStats& stats_;
  const Host host_;
  const uint64_t backlog_bytes_;
  std::vector<Line> lines_;     // None is empty.
  std::vector<Shard*> paused_;  // as of the last look(), like the next two
  uint64_t share_bytes_ = backlog_bytes_ / 2;
  bool has_full_ = false;  // Some shard is paused or full, or has a line.
  bool was_paused_ = false;
  // There is a line for that reason, other than kLog.
  std::array<bool, static_cast<size_t>(BlockReason::kReaders) + 1> awaited_ = {};
  uint64_t admitted_ = 0;  // the client that is being run
  Duration spent_ = 0s;
};

}  // namespace holdfast

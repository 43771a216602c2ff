// SharedKeeper: a process's copy of the SharedState. It takes newer revisions from the logs of its
// shards and from its peers, passes them on, and keeps the newest in a file. So a node has it
// before it serves, even if it has no copy of the shard that decides on it.
//
// Only committed revisions get here, so the newest one always holds.
// The state belongs to a deployment, so that of a peer is held back until both are known to be of
// the same one. An empty node therefore takes it at the moment when it is admitted.
//
// Processes that do not require cluster.secret also agree on a *drawn key*, by which their gateways
// log in to nodes. Each draws one at its start, and the oldest spreads. It is in no file or log, so
// a copy of a disk cannot have it.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/io/disk.h"
#include "base/lifetime.h"
#include "base/problem.h"
#include "base/reactor/reactor.h"
#include "replica/transport/peer_net.h"
#include "resp/shared_state.h"

namespace holdfast {

class SharedKeeper {
 public:
  static constexpr std::string_view kFileName = "shared.state";  // in data.dir
  // A large state is not written whole for each change. This file beside it has the later updates.
  static constexpr std::string_view kUpdatesName = "shared.updates";

  struct Hooks {
    std::function<PeerNet*()> net;  // returns null while there are no other nodes
    // `catching_up`: the process has been away, and may have missed revisions. Its clients may have
    // logged in by rules that were out of date, or as a user that has been deleted and made again.
    std::function<void(const SharedState&, bool catching_up)> adopt;
    std::function<Handshake::Nonce()> nonce = {};  // unpredictable bytes; empty: the kernel's
    // Whether that peer, which is connected, is known to be of this node's deployment.
    std::function<bool(NodeId)> belongs = [](NodeId) { return true; };
    std::function<void()> keys_changed = [] {};
    // False until the upgrade is finished, because releases before 0.4.0 ignore that file.
    std::function<bool()> may_write_updates = [] { return false; };
  };

  // The references outlive it. `directory` is empty for a process that keeps no files.
  SharedKeeper(Reactor& reactor, Disk& disk, const std::string& directory, Hooks hooks);

  // The state in a data directory; of revision 0 if there is none.
  static Result<SharedState> read(Disk& disk, const std::string& directory);
  // Backups keep the state in files of the same format.
  static Result<SharedState> read_file(Disk& disk, const std::string& path);
  static Status write_file(Disk& disk, const std::string& path, std::string_view encoded);
  // Adopts what the file has.
  void load();
  const SharedState& state() const { return state_; }
  std::string new_key() const;
  // Draws this process's key, unless the options require a secret. REQUIRES: no peer has connected.
  void draw_key(const Options& options);
  // The oldest key that is known here, and then those that peers may still go by.
  const std::vector<std::string>& drawn_keys() const { return drawn_keys_; }
  // A state that is committed in a log here.
  void offer(std::string_view encoded);
  void connected(NodeId node);
  void receive(NodeId from, const SharedIs& message);
  // Takes what was held back from peers that have turned out to belong.
  void take_held();

  // All connected peers have this revision.
  bool is_spread() const { return behind().empty(); }
  std::vector<Problem> problems() const;

 private:
  std::vector<NodeId> behind() const;
  bool take(std::string_view encoded, bool catching_up);
  void tell(NodeId node, bool with_state);
  void take_key(const std::string& key);
  void tell_key(NodeId node);
  void save();
  void save_update(std::string_view before);
  void every_second();

  Reactor& reactor_;
  Disk& disk_;
  const std::string directory_;
  const Hooks hooks_;
  SharedState state_;
  Bytes encoded_;
  MonoTime changed_at_;
  Status saved_;
  std::optional<uint64_t> update_bytes_;  // in their file; nothing: the next change is saved whole
  std::vector<std::string> drawn_keys_;
  std::map<NodeId, std::string> held_keys_;  // like held_
  std::map<NodeId, uint64_t> revisions_;     // of peers, over their present connections
  std::map<NodeId, SharedIs> held_;          // from peers that may be of another deployment
  Lifetime lifetime_;
};

}  // namespace holdfast

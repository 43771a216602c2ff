// NodeSystem: what a node runs on: the machine, or a simulated one.
#pragma once

#include <functional>
#include <memory>
#include <string_view>
#include <vector>

#include "base/io/disk.h"
#include "base/net/net.h"
#include "base/random.h"
#include "base/reactor/reactor.h"
#include "engine/disk/disk_engine.h"
#include "node/exit_codes.h"
#include "replica/moves/move_source.h"
#include "replica/transport/peer_net.h"
#include "server/server.h"

namespace holdfast {

inline constexpr Duration kDrainPollTime = 2ms;  // a process that ends looks whether all is done

class Gateway;
struct MachineNode;

// The references and what is pointed to outlive the node.
struct NodeSystem {
  Reactor& reactor;
  Net& net;
  Disk& disk;
  Random& random;
  // The node has ended, in order or by itself: destroy it, but not within this call.
  std::function<void(ExitCode, std::string_view why)> ended;
  // Lets the reactor turn while the node starts, so that clients are answered meanwhile; `wait`:
  // until there is something to do. May be empty.
  std::function<void(bool wait)> turn = {};
  // There are other nodes now that count on this one. May be empty.
  std::function<void()> joined = {};
  // Of the links to other nodes. `nonce`: unpredictable bytes; the kernel's if it is not given.
  PeerOptions peers = {};
  std::function<Handshake::Nonce()> nonce = {};
  // Within this process, for plain clients (gateway.port). It goes on when the node starts anew.
  Gateway* gateway = nullptr;
  const MachineNode* machine = nullptr;  // null unless this is a process of a Machine
  DiskEngineOptions engine = {};         // what the configuration does not say
  size_t move_chunk_bytes = MoveSource::kChunkBytes;
  ServerHooks facts = {};  // of the process and its memory; the node adds its own hooks
};

// NodeSystem::facts of this process.
ServerHooks process_facts_hooks();
// Says where clients are heard, and warns if those on other hosts will be refused.
void log_listening(const std::vector<Address>& addresses, bool protected_mode, bool open_to_all);

}  // namespace holdfast

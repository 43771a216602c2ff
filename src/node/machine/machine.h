// Machine: one server made of several processes (machine.processes). It is a cluster of one
// coordinator and N storage nodes, each with one shard and a gateway. The gateways share resp.port.
//
// The parent process serves no clients. It passes signals on and restarts children that die. A
// child that reports damaged data or a failed flush stops the whole server instead, as does any
// child that exits before the server is ready.
#pragma once

#include <deque>
#include <functional>
#include <optional>
#include <string>

#include "base/net/net.h"
#include "base/net/reserved_ports.h"
#include "node/child_server.h"
#include "node/exit_codes.h"
#include "node/machine/machine_node.h"
#include "node/temporary_directory.h"

namespace holdfast {

class Machine {
 public:
  // Prepares the processes for the stores in `directory`. With machine.processes 1 there is just an
  // ordinary server, which a change of that option needs (machine_data.h).
  Status plan(const Options& options, const std::string& directory);
  // The common port. REQUIRES: plan(), as for the rest.
  const Address& address() const { return address_; }

  // Returns nothing once every slot is served. Returns an exit code, with all processes stopped,
  // if one failed or a signal asked to stop.
  std::optional<ExitCode> start();
  // Supervises the processes until the server has stopped.
  ExitCode watch();
  // Stops the processes in order. Returns kIoError if a flush failed meanwhile.
  ExitCode stop();

 private:
  struct Process {
    Process(std::string name, Options options) : server(std::move(name), std::move(options)) {}

    ChildServer server;
    MachineNode place;
    int64_t start_ms = 0;  // when it was started, or is due to be
    int64_t delay_ms = 0;  // before its next restart
  };

  Status plan_processes(const Options& options, const std::string& directory);
  std::optional<ExitCode> supervise(Process& process);
  void publish_readiness();
  std::optional<ExitCode> wait_for_signal(int64_t ms);

  ReservedPorts ports_;
  TemporaryDirectory sockets_;  // used only if the sockets cannot be beside the stores
  std::optional<MachineFigures> figures_;
  std::deque<Process> processes_;  // the coordinator first
  Address address_;
  bool ready_ = false;
};

using OnReady = std::function<void(const std::vector<Address>&)>;

// Runs the server that `options` describe until it stops. `on_ready` gets the common port.
// REQUIRES: MachineData::prepare() has succeeded.
Result<ExitCode> run_machine(const Options& options, const OnReady& on_ready);

}  // namespace holdfast

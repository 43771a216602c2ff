// ChildServer: a server in a child process, which this process starts, watches and stops.
//
// The child is a fork that takes its Options from memory. It reads neither a configuration file nor
// the environment, secrets never reach a command line, and a restart runs the same program even if
// a package upgrade has replaced the file.
//
// A child never outlives its parent. It has a process group of its own, so Ctrl-C reaches only the
// parent. REQUIRES: the parent has one thread.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <utility>

#include "base/status.h"
#include "options/options.h"

namespace holdfast {

struct MachineNode;

class ChildServer {
 public:
  // The function that runs a server and returns its exit code. main() sets it.
  static inline int (*serve)(ChildServer& self) = nullptr;

  // `name` appears in messages and in `ps -e`.
  ChildServer(std::string name, Options options)
      : name_(std::move(name)), options_(std::move(options)) {}
  ~ChildServer() { kill(); }
  ChildServer(const ChildServer&) = delete;
  ChildServer& operator=(const ChildServer&) = delete;

  const std::string& name() const { return name_; }
  Options& options() { return options_; }
  pid_t pid() const { return pid_; }  // 0: not running

  const MachineNode* machine = nullptr;  // set for a storage node of a Machine

  // REQUIRES: not running.
  Status start();
  // Whether the server has printed its ready line since start(). Waits up to `wait_ms` for it.
  bool is_ready(int wait_ms = 0);

  struct Exit {
    int code = 0;
    int signal = 0;  // not 0: killed by this signal
    std::string text() const;
  };
  // Reports, once, that the process has ended. Does not wait.
  std::optional<Exit> exited();
  void signal(int number) const;
  // Waits until the process has ended. REQUIRES: running.
  Exit wait();
  // Sends SIGKILL, if it runs, and waits.
  void kill();

 private:
  [[noreturn]] void run_child(pid_t parent, int output);
  std::optional<Exit> reap(int flags);
  void close_output();

  const std::string name_;
  Options options_;
  pid_t pid_ = 0;
  int output_ = -1;  // the child's standard output, until it is ready
  bool ready_ = false;
};

// A password or cluster secret for child servers.
std::string random_secret();

}  // namespace holdfast

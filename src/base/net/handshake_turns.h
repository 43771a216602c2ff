// HandshakeTurns: how much of each turn may go into handshakes of TLS.
//
// One takes tenths of a millisecond. When thousands of clients come back at once, those that are
// connected, and other nodes, which would take this one for gone, must not wait for all of them. So
// there is a limit, behind which the rest waits for later turns: nodes before clients, and who came
// last first. Others may have given up by then, and it may be a gateway, for which many wait.
//
// Threads: the reactor's.
#pragma once

#include <vector>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"

namespace holdfast {

class HandshakeTurns {
 public:
  explicit HandshakeTurns(Reactor& reactor);

  // Whether there is time left in this turn. A script may make a turn of seconds, within which
  // clients are served: then there is some again after a while.
  bool free();
  void used(Duration time) { time_used_ += time; }
  // Runs `task` in a later turn in which there is time.
  void wait(Task task, bool is_node);

 private:
  static constexpr Duration kMostTime = 2ms;
  static constexpr Duration kLongTurn = 10ms;

  void run_later();
  void run();

  Reactor& reactor_;
  MonoTime since_;  // of the first handshake in this turn; 0: none
  Duration time_used_ = 0s;
  std::vector<Task> nodes_, clients_;  // who waits
  bool posted_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast

// LinkPool: the connections to one node for commands that may take long.
//
// A command gets a connection that is idle, or a new one. One that may wait for other clients, such
// as BLPOP, always has its connection to itself. The others end without help, so beyond
// kMostWorking they queue behind each other. A connection that has been idle for kIdleTime is
// closed.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "gateway/nodes/backend.h"

namespace holdfast {

class LinkPool {
 public:
  static constexpr size_t kMostWorking = 32;
  static constexpr Duration kIdleTime = 5s;

  // The context outlives the pool.
  LinkPool(BackendContext& context, std::string address, BackendOptions options);

  // The connection is taken only once a command has been sent over it. `blocks`: see NodeCall.
  Backend& choose(bool blocks);
  // Closes the connection if it is one of these. Not within one of its callbacks.
  void drop(const Backend& backend);
  void close_idle(MonoTime now);
  bool empty() const { return links_.empty(); }

 private:
  struct Link {
    std::unique_ptr<Backend> backend;
    MonoTime idle_since = {};
    bool listed = false;  // in idle_
  };

  void add_link();
  void became_idle(Link& link);

  BackendContext& context_;
  const std::string address_;
  BackendOptions options_;
  std::list<Link> links_;  // They close in this order, which the simulator must be able to repeat.
  std::map<const Backend*, std::list<Link>::iterator> places_;
  std::vector<Link*> idle_;        // the newest last; some may have been taken since
  std::vector<Backend*> working_;  // some may have finished since
};

}  // namespace holdfast

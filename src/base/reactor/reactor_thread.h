// ReactorThread: another thread with a reactor of its own. The simulator has a twin of it.
#pragma once

#include <cstdint>
#include <memory>

#include "base/reactor/reactor.h"
#include "base/status.h"

namespace holdfast {

class ReactorThread {
 public:
  virtual ~ReactorThread() = default;
  virtual Reactor& reactor() = 0;
  // Returns when the thread has ended. The reactor is then the caller's, and runs no more turns.
  virtual void stop() = 0;
};

// A real thread with a LibeventReactor. Fails if the process is out of threads or descriptors.
Result<std::unique_ptr<ReactorThread>> start_network_thread();

}  // namespace holdfast

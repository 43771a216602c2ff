// SimThreads: network threads on virtual time. Each is another share of the simulated reactor, and
// is late at random, as a thread that waits for a processor is.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "base/net/threaded_net.h"
#include "base/random.h"
#include "tests/support/sim/sim_reactor.h"

namespace holdfast {

class SimThread final : public ReactorThread, private Reactor {
 public:
  SimThread(SimReactor& shared, const std::string& name, uint64_t seed)
      : own_(shared, name), random_(seed) {}

  Reactor& reactor() override { return *this; }
  void stop() override {}

 private:
  static constexpr uint64_t kMostLateNs = 400'000;

  Clock& clock() override { return own_.clock(); }
  TimerId run_after(Duration delay, Task task) override {
    return own_.run_after(delay, std::move(task));
  }
  void cancel(TimerId timer) override { own_.cancel(timer); }
  void post(Task task) override {
    if (random_.one_in(3)) own_.pause_for(Duration(random_.below(kMostLateNs)));
    own_.post(std::move(task));
  }
  void add_turn_end(Task hook) override { own_.add_turn_end(std::move(hook)); }
  void run() override { own_.run(); }

  SimNodeReactor own_;
  SeededRandom random_;
};

// `name`: of the node, for SimReactor::running().
inline NetworkThreads::Start sim_threads(SimReactor& shared, std::string name, uint64_t seed) {
  return [&shared, name = std::move(name), seed]() mutable {
    return std::unique_ptr<ReactorThread>(std::make_unique<SimThread>(shared, name, ++seed));
  };
}

}  // namespace holdfast

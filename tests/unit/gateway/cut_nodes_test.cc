// CutNodes: which silent nodes are given up.
#include "gateway/nodes/cut_nodes.h"

#include <doctest/doctest.h>

#include "tests/support/fake_node.h"

namespace holdfast::cut_nodes_test {

TEST_CASE("cut nodes: a silent node is given up when a new connection does not reach it either") {
  SimWorld sim{1};
  FakeNode node{sim, 7001, [](const std::vector<std::string>&) { return std::string(); }};
  const Options options;
  BackendContext context(sim.reactor, sim.net, options);
  context.silence = 1s;
  context.on_trouble = [](const std::string&) {};
  context.on_relief = [](const std::vector<uint64_t>&) {};
  sim.reactor.add_turn_end([&context] {
    for (Backend* backend : std::exchange(context.unflushed, {})) backend->flush();
  });
  Backend backend(context, node.address(), {});
  CutNodes cut(context);
  const auto look_for = [&](int64_t ms) {
    for (int64_t passed = 0; passed < ms; passed += 100) {
      sim.run_for(100);
      const MonoTime now = sim.reactor.clock().mono();
      for (Backend* each :
           std::vector<Backend*>(context.backends.begin(), context.backends.end())) {
        each->check(now);
      }
      cut.look(now);
    }
  };
  backend.send(*context.calls.take(), encoded({"KEYS", "*"}), false);
  look_for(10'000);
  CHECK(backend.connected());  // it is at a long command
  for (int i = 0; i < 3; ++i) {
    node.cut_newest();  // which did nothing for too long
    look_for(1000);
  }
  CHECK(backend.connected());
  node.gone = true;
  backend.is_busy(sim.reactor.clock().mono());
  look_for(900);
  CHECK(backend.connected());
  look_for(3000);
  CHECK(backend.closed());
}

}  // namespace holdfast::cut_nodes_test

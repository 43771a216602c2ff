// FiguresExchange: who is told what, and that nobody is told anything in vain.
#include "node/dashboard/figures_exchange.h"

#include <doctest/doctest.h>

#include <memory>

#include "tests/support/peer_nodes.h"

namespace holdfast::figures_exchange_test {
namespace {

struct Side {
  explicit Side(peer_nodes::Node& node) {
    FiguresExchange::Hooks hooks;
    hooks.own = [this, id = node.id] {
      Figures figures;
      figures.commands = 100 * id + ++asked;
      figures.commit_p99_us = 1000 / id;
      return figures;
    };
    hooks.net = [&node] { return node.peers.get(); };
    hooks.serves_data = [](NodeId) { return true; };
    exchange = std::make_unique<FiguresExchange>(node.reactor, node.id, std::move(hooks));
    node.on_message = [this](const Message& message) {
      if (exchange != nullptr) {
        exchange->receive(message.from.node, std::get<Figures>(message.body));
      }
    };
  }

  uint64_t asked = 0;
  std::unique_ptr<FiguresExchange> exchange;
};

struct Two : peer_nodes::TwoNodes {
  Two() : first(a), second(b) { REQUIRE(meet()); }
  void pass(int64_t seconds) { world.run_for(seconds * 1000); }

  Side first, second;
};

}  // namespace

TEST_CASE("figures: nothing is said or counted where nobody shows them") {
  Two nodes;
  nodes.pass(5);
  CHECK(nodes.first.asked + nodes.second.asked == 0);
  CHECK(nodes.a.heard.empty());
  CHECK(nodes.b.heard.empty());
}

TEST_CASE("figures: who shows them hears those of the others, as long as they are told") {
  Two nodes;
  nodes.first.exchange->show();
  nodes.pass(4);
  REQUIRE(nodes.first.exchange->of(2) != nullptr);
  CHECK(nodes.first.exchange->of(2)->commands > 200);
  CHECK(nodes.second.exchange->of(1)->commands > 100);
  CHECK(nodes.first.exchange->nodes() == std::vector<NodeId>{1, 2});
  const LoadPoint& last = nodes.first.exchange->load().back();
  CHECK(last.commands > 300);         // the sum
  CHECK(last.commit_p99_us == 1000);  // of the slowest
  CHECK(nodes.second.exchange->load().empty());

  nodes.second.exchange.reset();
  nodes.pass(6);
  CHECK(nodes.first.exchange->of(2) == nullptr);
  CHECK(nodes.first.exchange->load().back().commands < 200);
}

TEST_CASE("figures: who was asked falls silent when nobody looks any more") {
  Two nodes;
  nodes.first.exchange->show();
  nodes.pass(4);
  nodes.first.exchange.reset();
  nodes.pass(6);
  const size_t heard = nodes.a.heard.size();
  const uint64_t asked = nodes.second.asked;
  nodes.pass(5);
  CHECK(nodes.a.heard.size() == heard);
  CHECK(nodes.second.asked == asked);
}

TEST_CASE("figures: the last minutes are kept, and no more") {
  Two nodes;
  nodes.first.exchange->show();
  nodes.pass(FiguresExchange::kPoints + 20);
  CHECK(nodes.first.exchange->load().size() == FiguresExchange::kPoints);
}

}  // namespace holdfast::figures_exchange_test

// See handshake_turns.h.
#include "base/net/handshake_turns.h"

#include <utility>

namespace holdfast {

HandshakeTurns::HandshakeTurns(Reactor& reactor) : reactor_(reactor) {
  reactor_.add_turn_end(lifetime_.guard([this] { used_ns_ = since_ns_ = 0; }));
}

bool HandshakeTurns::free() {
  const int64_t now_ns = reactor_.clock().mono_ns();
  if (since_ns_ == 0 || now_ns - since_ns_ > kLongTurnNs) {
    since_ns_ = now_ns;
    used_ns_ = 0;
  }
  return used_ns_ < kMostNs;
}

void HandshakeTurns::wait(Task task, bool is_node) {
  (is_node ? nodes_ : clients_).push_back(std::move(task));
  run_later();
}

void HandshakeTurns::run_later() {
  if (std::exchange(posted_, true)) return;
  reactor_.post(lifetime_.guard([this] { run(); }));
}

void HandshakeTurns::run() {
  posted_ = false;
  while (free()) {
    std::vector<Task>& from = nodes_.empty() ? clients_ : nodes_;
    if (from.empty()) return;
    const Task task = std::move(from.back());
    from.pop_back();
    task();
  }
  run_later();
}

}  // namespace holdfast

// See handshake_turns.h.
#include "base/net/handshake_turns.h"

#include <utility>

namespace holdfast {

HandshakeTurns::HandshakeTurns(Reactor& reactor) : reactor_(reactor) {
  reactor_.add_turn_end(lifetime_.guard([this] { since_ = {}; }));
}

bool HandshakeTurns::free() {
  const MonoTime now = reactor_.clock().mono();
  if (since_ == MonoTime() || now - since_ > kLongTurn) {
    since_ = now;
    time_used_ = 0s;
  }
  return time_used_ < kMostTime;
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
    Task task = std::move(from.back());
    from.pop_back();
    task();
  }
  run_later();
}

}  // namespace holdfast

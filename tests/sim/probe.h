// Probe: a connection for code that stands outside the simulation's events, as a trial does. It
// sends requests, and lets the simulation run while it waits for a reply.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <utility>

#include "tests/sim/asker.h"
#include "tests/support/sim/sim_reactor.h"

namespace holdfast {

class Probe {
 public:
  Probe(SimReactor& reactor, ConnectTo connect, std::string door)
      : reactor_(reactor),
        door_(std::move(door)),
        asker_(std::move(connect),
               {{}, [] {}, [this](const Reply& reply) { replies_.push_back(reply); }}) {
    asker_.connect(door_);
  }

  const std::string& door() const { return door_; }
  bool closed() const { return !asker_.connected(); }

  void send(const Request& request) {
    if (!closed()) asker_.send(request);
  }

  // Returns the next reply, or nothing if the connection ends or the time passes first.
  std::optional<Reply> next(int64_t patience_ms) {
    const auto over = [this] { return !replies_.empty() || closed(); };
    if (!over()) reactor_.run_until(over, patience_ms);
    if (replies_.empty()) return std::nullopt;
    Reply reply = std::move(replies_.front());
    replies_.pop_front();
    return reply;
  }

 private:
  SimReactor& reactor_;
  const std::string door_;
  std::deque<Reply> replies_;
  Asker asker_;
};

}  // namespace holdfast

// SharedLink: what a node knows of a connection that carries the commands of many clients of a
// gateway (GATEWAY FOR).
//
// A command that would wait there for a value, a lock or a search is *turned away*, and the gateway
// sends it on another connection. Its client's later commands may be on their way already. They are
// turned away too, so that they keep their order, until the gateway says that all have come.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <unordered_set>

namespace holdfast {

class SharedLink {
 public:
  // The commands from now on are that client's. 0: each is the only one of its client.
  void enter(uint64_t client) {
    client_ = client;
    turns_away_ = !away_.empty() && away_.contains(client);
  }
  bool turns_away() const { return turns_away_; }
  // False: more clients have been turned away and not resumed than any gateway has.
  bool turn_away() {
    constexpr size_t kMostClients = 1 << 20;
    turns_away_ = client_ != 0;
    if (turns_away_) away_.insert(client_);
    return away_.size() <= kMostClients;
  }
  void resume(uint64_t client) {
    away_.erase(client);
    enter(client_);
  }

 private:
  uint64_t client_ = 0;
  bool turns_away_ = false;
  std::unordered_set<uint64_t> away_;
};

}  // namespace holdfast

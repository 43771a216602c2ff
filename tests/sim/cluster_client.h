// ClusterClient: one client of a ClusterWorld: a connection to one of the nodes, with a few
// requests on the way. It follows MOVED, tries another node when it is refused, when its connection
// ends, and when no answer comes in time. It never sends an operation again: what it was not told
// stays open.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/asker.h"
#include "tests/sim/workload.h"
#include "tests/support/sim/sim_reactor.h"

namespace holdfast {

class ClusterClient final : public ConnHandler {
 public:
  enum class Door : uint8_t { kDirect, kMembersGateway, kLoneGateway };
  struct Manner {
    int64_t think_ms = 20;  // at most, between two things it asks
    size_t pipeline = 4;
    int64_t patience_ms = 1000;
    // Only reads, from one node whatever that says: it asks a primary that was deposed, too.
    bool watches = false;
    // All such clients go to the same door and ask at the same moments, so they share batches.
    bool in_crowd = false;
    bool reads_replicas = false;  // It names a library whose reads a cluster's replicas answer.
    Door door = Door::kDirect;    // A gateway sends nobody elsewhere.
  };

  // `servers`: where it may ask. All references outlive it, but for events: it may be destroyed at
  // any time.
  ClusterClient(uint32_t number, std::vector<std::string> servers, SimReactor& reactor,
                Random& random, Workload& workload, const Manner& manner, ConnectTo connect);

  void start();
  // Asks for nothing more but the final reads, one after the other, each until it is answered.
  void finish();
  bool finished() const { return finishing_ && last_.empty() && waiting_.empty(); }
  // For a person.
  std::string state() const;
  void pause_reading(int64_t ms);
  uint64_t moved() const { return moved_; }
  uint64_t timeouts() const { return timeouts_; }
  const Manner& manner() const { return manner_; }
  // Of what it asked.
  uint64_t acknowledged() const { return acknowledged_; }

  void on_readable() override;
  void on_writable() override;

 private:
  using Ask = std::function<Asked()>;
  struct Waiting {
    Asked asked;
    std::vector<Reply> replies;
    MonoTime since;
    Ask again;  // of finish(): what to do if it fails
  };

  void think();
  void ask();
  void send(Asked asked, Ask again);
  void connect();
  void connect_soon();
  void disconnect();
  void take_replies();
  void redirected(const Reply& reply);
  bool stays() const { return manner_.watches && !finishing_; }
  void watch();

  const uint32_t number_;
  const std::vector<std::string> servers_;
  SimNodeReactor reactor_;
  Random& random_;
  Workload& workload_;
  const Manner manner_;
  const ConnectTo connect_;
  std::unique_ptr<Conn> conn_;
  std::string out_, in_;
  std::deque<Waiting> waiting_;
  size_t at_ = 0;        // which server
  bool leaves_ = false;  // for another node, when all is answered
  bool connecting_ = false;
  bool finishing_ = false;
  bool refused_ = false;  // one who watches was, just now
  std::deque<Ask> last_;
  uint64_t moved_ = 0, timeouts_ = 0, acknowledged_ = 0;
};

}  // namespace holdfast

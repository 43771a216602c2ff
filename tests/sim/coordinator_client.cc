// See coordinator_client.h.
#include "tests/sim/coordinator_client.h"

#include <algorithm>
#include <utility>

#include "tests/sim/violation.h"

namespace holdfast {
namespace {

constexpr uint64_t kThinkMs = 120;
constexpr Duration kCoordinatorPatience = 1s;
constexpr uint64_t kShards = 2;

}  // namespace

CoordinatorClient::CoordinatorClient(std::vector<std::string> coordinators,
                                     std::vector<std::string> nodes, SimReactor& reactor,
                                     Random& random, MarkCounts& marks, Told& told,
                                     ConnectTo connect)
    : coordinators_(std::move(coordinators)),
      nodes_(std::move(nodes)),
      reactor_(reactor),
      random_(random),
      marks_(marks),
      told_(told),
      asker_(
          std::move(connect),
          {[this](const Request& asked, const Reply& reply) { answered(asked, reply); }, [] {}}) {}

void CoordinatorClient::start() { think(); }

void CoordinatorClient::think() {
  reactor_.run_after(from_ms(1 + static_cast<int64_t>(random_.below(kThinkMs))), [this] {
    act();
    think();
  });
}

void CoordinatorClient::act() {
  const MonoTime now = reactor_.clock().mono();
  if (!asker_.connected()) {
    asker_.connect(coordinators_[random_.below(coordinators_.size())]);
  } else if (!asker_.waits()) {
    known_ = told_.revision;
    asker_.ask(next(), now);
  } else if (now - asker_.asked_at() > kCoordinatorPatience) {
    asker_.disconnect();
  }
}

Request CoordinatorClient::next() {
  const std::string shard = std::to_string(1 + random_.below(kShards));
  const std::string& node = nodes_[random_.below(nodes_.size())];
  if (recovers_ && random_.one_in(2)) return {"VIEW", "RECOVER"};
  if (changes_ && !ordered_.empty()) return std::exchange(ordered_, {});
  if (changes_ && !slots_.empty() && random_.one_in(5)) return next_move();
  if (!changes_ || !random_.one_in(12)) return {"VIEW", "LIST"};
  switch (random_.below(6)) {
    case 0:
      return {"SHARD", "FAILOVER", shard};
    case 1:
      return {"SHARD", "HANDOVER", shard, node};
    case 2:
      return {"SHARD", "HANDOVER", shard};
    case 3:
      return {"NODE", "DRAIN", node};
    case 4:
      return {"NODE", "DRAIN", node, "OFF"};
    default:
      return {"NODE", "CAN-STOP", node};
  }
}

Request CoordinatorClient::next_move() {
  const auto shard = [this] { return std::to_string(1 + random_.below(kShards + 3)); };
  const SlotId slot = slots_[random_.below(slots_.size())];
  const auto first = slot - random_.below(std::min<uint64_t>(slot, 200) + 1);
  const auto last = slot + random_.below(std::min<uint64_t>(kSlotCount - 1 - slot, 200) + 1);
  const std::string range = std::to_string(first) + "-" + std::to_string(last);
  const std::string& node = nodes_[random_.below(nodes_.size())];
  switch (random_.below(24)) {
    case 20:
    case 21:
      return {"NODE", "LEAVE", node};
    case 22:
      return {"NODE", "LEAVE", node, "OFF"};
    case 23:
      if (random_.one_in(2)) return {"SHARD", "COPIES", std::to_string(2 + random_.below(3))};
      return {"SHARD", "COPIES", std::to_string(2 + random_.below(3)), shard()};
    case 0:
      return {"SHARD", "JOIN"};
    case 1:
      return {"SHARD", "SPLIT", shard()};
    case 2:
      return {"SHARD", "MERGE", shard(), shard()};
    case 3:
      return {"SHARD", "LEAVE", shard()};
    case 4:
      return {"SHARD", "CANCEL", std::to_string(random_.below(40))};
    case 5:
      return {"SHARD", "BALANCE", random_.one_in(2) ? "ON" : "OFF"};
    default:
      break;
  }
  return {"SHARD", "MOVE", shard(), random_.one_in(3) ? std::to_string(slot) : range};
}

void CoordinatorClient::answered(const Request& asked, const Reply& reply) {
  if (reply.error()) {
    ++marks_["coordinators refused"];
    if (reply.text.find("no node knows more") != std::string::npos) recovers_ = false;
    if (reply.code() != "ERR") asker_.disconnect();  // another leads, or nobody
    return;
  }
  ++marks_[asked[0] + " " + asked[1]];
  if (asked[1] != "LIST") return;
  const int64_t revision = reply.elements[1].number;  // it comes first
  if (revision < known_) {
    throw Violation("C9: a coordinator tells of revision " + std::to_string(revision) +
                    " of the map; before it was asked, " + std::to_string(known_) +
                    " had been told");
  }
  told_.revision = std::max(told_.revision, revision);
}

}  // namespace holdfast

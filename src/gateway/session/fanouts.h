// Fanouts: the requests of one client that go to several nodes, each in parts whose answers become
// one reply.
//
// G7 A request on all slots covers each slot once, wherever it is by then.
//
// Threads: the reactor's only.
#pragma once

#include <string_view>
#include <vector>

#include "base/random.h"
#include "gateway/session/delivery.h"

namespace holdfast {

class Fanouts {
 public:
  // All outlive the object.
  Fanouts(Nodes& nodes, ReplyQueue& replies, Delivery& delivery, Random& random,
          const ReplyWriter& writer)
      : nodes_(nodes), replies_(replies), delivery_(delivery), random_(random), writer_(writer) {}

  // Takes the place of the current command's reply. Its parts are to be added, and then sent.
  Fanout& begin(const CommandPlan& plan);
  NodeCall& add_part(Fanout& fanout, SlotId slot);
  // ask_all() sends Fanout::request to every primary, and ask_within() to those of the slots.
  void ask_all(Fanout& fanout, bool fails_fast = false);
  void ask_within(Fanout& fanout, const std::vector<SlotRange>& slots);
  void on_all_parts(Fanout& fanout);

 private:
  std::string merge(const Fanout& fanout, std::span<const std::string_view> answers);
  void add_replicas(Fanout& fanout);
  void free_part(NodeCall& part);
  void free_parts(Fanout& fanout);

  Nodes& nodes_;
  ReplyQueue& replies_;
  Delivery& delivery_;
  Random& random_;
  const ReplyWriter& writer_;  // It knows the client's protocol.
};

}  // namespace holdfast

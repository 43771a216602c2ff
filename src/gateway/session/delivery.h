// Delivery: sends the calls of one client to the nodes, and again if they are refused or lost.
//
// G2 Commands of one client on one key are carried out in the order in which the client sent them,
//    also when some are refused and sent again: nothing new is sent while one waits to be sent
//    again, it is sent again only when all others have been answered, and a command that a later
//    write on its keys has overtaken meanwhile is answered with its refusal. A read that has
//    overtaken a write is sent again behind it, and a repeated read fails if it would see a later
//    write. A script may use undeclared keys, so it is in flight only with commands of its own
//    slot. Reads at the nearest copies are never in flight together with other commands.
// G3 A command that changes something is sent again only if it was certainly not carried out, or if
//    it has a number, by which the nodes know it again and do it once. If neither is so and nobody
//    knows, the client's connection is closed, which is how clients learn of it.
// G4 What may have ended the nodes that it was sent to is not sent on and on (kMostLosses). A
//    script is answered with an error that says so: if its connection were closed, many clients
//    would connect and send it again. So is a request that has held a node until that was replaced.
//    If several clients are suspected, their calls are sent again one client at a time.
// G5 A command that has run is never taken for refused, whatever its reply (refusals.h).
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "gateway/nodes/nodes.h"
#include "gateway/session/own_links.h"
#include "gateway/session/reply_queue.h"

namespace holdfast {

// Whether the reply is the error for a request that has held a node. No part of it may go again.
bool is_blamed_for_hold(std::string_view reply);

class Delivery final : public ReplySink {
 public:
  class Owner {
   public:
    virtual void on_all_parts(Fanout& fanout) = 0;  // have been answered
    // Nothing is in flight. Either all is answered, or some calls wait for retry().
    virtual void on_landed() = 0;
    virtual void on_behind() = 0;         // Many bytes of replies wait for the client.
    virtual void on_login_refused() = 0;  // by a node, which had accepted it before

   protected:
    ~Owner() = default;
  };

  // All outlive the delivery.
  Delivery(FrontClient& client, Nodes& nodes, ReplyQueue& replies, OwnLinks& links, Owner& owner)
      : client_(client), nodes_(nodes), replies_(replies), links_(links), owner_(owner) {}
  ~Delivery() override;
  Delivery(const Delivery&) = delete;
  Delivery& operator=(const Delivery&) = delete;

  // --- whether the next command may go. If one of these says no, holds() until it may. ---
  bool idle() const { return in_flight_ == 0 && waiting_.empty(); }
  bool holds() const { return alone_ || throttled_ || !waiting_.empty(); }
  // For any command. `last`: no input follows it yet.
  bool takes_more(bool last) {
    if (idle()) return begin_burst(last);
    return !sent_lone_ || wait_for_lone();
  }
  bool is_alone() {
    run_alone();
    return !alone_;
  }
  // `nearest`: the command suits the nearest copy. It follows those that are on their way to a
  // primary all the same, which saves a wait.
  bool choose_copy(bool nearest) {
    if (!idle()) return !reads_nearest_ || stays_at_nearest(nearest);
    reads_nearest_ = nearest;
    nearest_generation_ = nodes_.nearest.generation();
    return true;
  }
  // `slot` is -1 for several. `roams`: the command may use the keys of any slot.
  bool keeps_order(int slot, bool roams) { return !(roams || roams_) || keeps_slot(slot, roams); }
  bool has_other_slots(int slot) const { return !idle() && slot != slot_in_flight_; }  // in flight
  bool has_room(GatewayNode* node, size_t bytes);
  void relieve() {
    throttled_ = false;
    client_.resume_soon();
  }
  // Nothing more is sent until all is answered.
  void run_alone() { alone_ = !idle(); }
  // A request of so many bytes has run. Requests and replies may take only so much memory.
  void count_request(uint64_t bytes);

  // --- sending ---
  void set_time(MonoTime now) { now_ = now; }  // when the input at hand was read
  MonoTime input_time() const { return now_; }
  NodeCall& take_call();
  // Gives a write the number by which the shard of its keys knows it again.
  void number_write(NodeCall& call);
  // Gives a script without keys a number that names the slot `home`.
  void number_at(SlotId home, NodeCall& call);
  void number_watch(NodeCall& call) { call.number = nodes_.series.next_number++; }
  void send(NodeCall& call, std::string_view bytes);
  std::string watched_key;  // The EXEC in flight depends on a watch, which began with this key.

  // --- retries ---
  bool waits_for_retry() const { return in_flight_ == 0 && !waiting_.empty(); }
  // All that waits has been redirected, or needs no pause for another reason.
  bool may_retry_at_once() const;
  void retry(MonoTime now);

  // Logs and counts a request that has held a node, and returns its error.
  std::string blame_for_hold(const Command* command, bool may_have_run);
  // Nobody knows whether a write has run (G3).
  void close_unknown(std::string_view reason);

  // Counts a call that has its whole answer.
  void record(const NodeCall& call);

 private:
  static constexpr uint16_t kMostLosses = 5;        // of a command that does not wait, see G4
  static constexpr uint16_t kMostScriptLosses = 2;  // of one that runs scripts
  static constexpr uint8_t kMostHolds = 3;          // under any suspicion

  void on_reply(NodeCall& call, std::string_view piece, bool done) override;
  void on_refused(NodeCall& call, const NodeRefusal& refusal, std::string_view line) override;
  void on_lost(NodeCall& call) override;

  bool begin_burst(bool last) {
    request_bytes_ = 0;
    sent_lone_ = roams_ = false;
    may_be_lone_ = last && !overlaps_;
    return true;
  }
  bool wait_for_lone();
  bool keeps_slot(int slot, bool roams);
  bool stays_at_nearest(bool nearest);
  GatewayNode* node_for(const NodeCall& call);
  void send_to_primary(NodeCall& call, bool is_unreachable);
  bool try_send(NodeCall& call, std::string_view bytes);
  void fence(Backend& backend, GatewayNode& node);
  std::string session_name() const { return std::to_string(series_.session_of(client_.id())); }
  std::string_view tag_of(const NodeCall& call, const Backend& backend);
  void settle(NodeCall& call);
  void land();
  void wait_for_retry(NodeCall& call, RefusalKind kind, std::string_view why);
  bool resend(NodeCall& call, MonoTime now);
  void give_up(NodeCall& call);
  void answer_instead(NodeCall& call, const std::string& reply);
  void answer_unwatched(NodeCall& call);
  void refuse_watched(NodeCall& call, std::string_view why);
  void ask_outcome(NodeCall& call);
  void end_lost_script(NodeCall& call);
  bool has_held_too_often(NodeCall& call);
  void end_held(NodeCall& call);
  bool begin_trial();
  bool read_too_early(NodeCall& done);
  void note_overtaking(const NodeCall& done);

  FrontClient& client_;
  Nodes& nodes_;
  ReplyQueue& replies_;
  OwnLinks& links_;
  Owner& owner_;
  MonoTime now_;

  size_t in_flight_ = 0;              // calls at backends
  std::vector<NodeCall*> waiting_;    // refused or lost ones
  bool alone_ = false;                // The next command waits until all is answered.
  bool throttled_ = false;            // It waits for room at a node.
  uint64_t request_bytes_ = 0;        // since nothing was in flight
  uint64_t answer_bytes_ = 64 << 10;  // of recent answers, on average; at first a cautious guess

  // When the last and the first of a row of EXECs after WATCH were refused; 0: there is no such
  // row.
  MonoTime unwatched_at_, first_unwatched_at_;
  uint8_t unwatched_holds_ = 0;  // NodeCall::holds of such EXECs, which the client itself repeats

  uint64_t next_sequence_ = 1;
  WriteSeries::Series series_ = nodes_.series.take();
  std::string tag_;  // see tag_of()

  bool reads_nearest_ = false;  // with all calls since it was last idle
  uint64_t nearest_generation_ = 0;
  int slot_in_flight_ = -1;  // of all calls since it was last idle; -1: they have several
  bool roams_ = false;       // One of these calls may use keys that it has not declared.
  // Nothing may follow a lone write before its answer (gateway_link.cc). That would cost a round
  // trip, so a write is lone only while its client sends one request at a time.
  bool may_be_lone_ = false, sent_lone_ = false;
  bool overlaps_ = false;  // It has sent a request behind a lone write.
  const Backend* last_sent_ = nullptr;
  Nodes::MessageWay published_at_;
};

}  // namespace holdfast

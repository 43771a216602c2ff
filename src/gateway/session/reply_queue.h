// ReplyQueue: the replies of one client of a gateway.
//
// G1 Replies leave in the order of the requests, however many nodes they come from, and a push
//    never comes in the middle of one.
//
// The queue owns the calls that are in it. A reply is kept until it is whole and has its turn, so
// that it can be asked for again. Only a very long one goes to the client piece by piece.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "gateway/nodes/nodes.h"
#include "resp/front.h"

namespace holdfast {

// The first word: "ERR wrong ..." gives "ERR".
std::string error_code(std::string_view error);
inline std::string null_array(int protocol) { return protocol == 3 ? "_\r\n" : "*-1\r\n"; }

class ReplyQueue {
 public:
  // Both outlive the queue.
  ReplyQueue(FrontClient& client, Nodes& nodes) : client_(client), nodes_(nodes) {}
  ~ReplyQueue();
  ReplyQueue(const ReplyQueue&) = delete;
  ReplyQueue& operator=(const ReplyQueue&) = delete;

  // The oldest call that the client has no whole reply to; null if there is none.
  NodeCall* first() const { return first_; }
  size_t memory() const { return kept_bytes_ + pushes_.size(); }

  // --- the gateway's own replies ---
  // `write` is given a ReplyWriter. `ran`: see FrontClient::wants_reply().
  template <typename Write>
  void answer(Write&& write, const Command* ran = nullptr);
  void ok();
  void error(std::string_view text);
  void as_told(std::string_view reply);  // a whole reply, as a node would send it
  // The QUEUED of a command is held back while more input is at hand: if EXEC is part of that
  // input, the client gets the node's replies instead.
  void owe_queued() { ++owed_; }
  uint32_t take_owed() { return std::exchange(owed_, 0); }
  void pay_queued() {
    if (owed_ > 0) write_queued();
  }

  // --- those of nodes ---
  void append(NodeCall& call) {
    call.next_of_session = nullptr;
    (last_ == nullptr ? first_ : last_->next_of_session) = &call;
    last_ = &call;
  }
  // Returns how many bytes of this reply are here, for check_limit().
  uint64_t take_piece(NodeCall& call, std::string_view piece, bool is_last);
  // What has come of the reply is dropped.
  void forget(NodeCall& call);
  // The reply is whole. Unless the call is a part of another, it may be freed.
  void finish(NodeCall& call);
  // Closes a client that does not read. The reply in the making does not count.
  void check_limit(uint64_t of_this, bool is_push = false);

  // --- pushes ---
  void push(std::string_view frame);
  // A reply that is kept until its turn may hold the value that this push says is old. Only
  // calls up to the sequence `behind` can have such a reply. To wait for later ones would let the
  // client read its cache after the reply to its own write.
  void push_behind_replies(std::string_view frame, uint64_t behind = UINT64_MAX);
  // While this is on, one reply is written in several steps. Calls may nest.
  void hold_pushes(bool on);

 private:
  void write_queued();
  void keep(std::string_view whole);
  void advance();

  FrontClient& client_;
  Nodes& nodes_;
  NodeCall* first_ = nullptr;
  NodeCall* last_ = nullptr;
  uint64_t kept_bytes_ = 0;   // of replies that came before their turn
  uint64_t reply_start_ = 0;  // where the one at the head begins in the output
  std::string pushes_;        // that wait for the end of the reply in the making
  std::multimap<uint64_t, std::string> late_pushes_;  // by the sequence that they wait for
  uint32_t holds_pushes_ = 0;
  uint32_t owed_ = 0;
  Output aside_;  // for an own reply that is not next
};

template <typename Write>
void ReplyQueue::answer(Write&& write, const Command* ran) {
  pay_queued();
  if (first_ == nullptr) {
    const uint64_t start = client_.output.position();
    write(client_.reply);
    if (!client_.wants_reply(ran)) client_.output.rewind(start);
    client_.flush_soon();
    return;
  }
  ReplyWriter writer(&aside_);
  writer.set_protocol(client_.reply.protocol());
  write(writer);
  std::string whole;
  if (client_.wants_reply(ran)) aside_.copy_to(&whole);
  aside_.clear();
  keep(whole);
}

}  // namespace holdfast

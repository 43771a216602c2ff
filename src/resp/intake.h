// Intake: lets only so many large requests arrive at a time.
//
// A request has to be in memory whole before it can run, so 2,000 clients with 8 MB each would take
// 16 GB. A client with a request of more than kFreeBytes therefore claims room, step by step, for
// as much again as it has sent. What it only announces costs nobody anything. Those that find no
// room wait in order, with their bytes in the kernel's buffers and at the sender.
//
// All room may be taken by halves of requests, so one client at a time is *exempt*, and may send
// all of its request. It must not hold up the others, whether it is slow or the server cannot run
// it. So another becomes exempt after a second, or after a short silence; that is the newest and
// the oldest by turns, because the old ones may all be stuck for the same reason.
//
// While others wait, a client that has sent nothing of its request for 10 s is closed.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <map>
#include <string_view>

#include "base/clock.h"
#include "options/options.h"

namespace holdfast {

class Intake {
 public:
  static constexpr uint64_t kFreeBytes = 64 << 10;

  class Sender {
   public:
    // The server waits for the rest of its request, and for nothing else.
    virtual bool is_awaited() const = 0;
    virtual void update_reading() = 0;
    virtual void evict(std::string_view reason) = 0;

    bool has_claim() const { return ticket_ != 0; }
    bool waits_for_intake() const { return wanted_ > granted_; }

   protected:
    ~Sender() = default;

   private:
    friend class Intake;  // The claim is kept here, so that it needs no lookup.
    uint64_t ticket_ = 0;
    uint64_t wanted_ = 0, granted_ = 0;  // bytes
    MonoTime heard_at_ = {};
  };

  // Both outlive the object.
  Intake(Clock& clock, const Options& options) : clock_(clock), options_(options) {}

  // The sender has so many bytes of a large request.
  void claim(Sender& sender, uint64_t bytes);
  void release(Sender& sender);
  void turn_end() {
    if (!waiting_.empty()) grant_in_order();
  }

 private:
  uint64_t budget() const;
  bool fits(const Sender& sender) const;
  void grant(Sender& sender);
  void grant_in_order();
  void let_in(Sender& sender);
  void choose_exempt(MonoTime now);
  void close_silent(MonoTime now);

  Clock& clock_;
  const Options& options_;
  std::map<uint64_t, Sender*> granted_, waiting_;  // by ticket; who wants more is in both
  uint64_t granted_bytes_ = 0;
  uint64_t last_ticket_ = 0;
  Sender* exempt_ = nullptr;
  MonoTime exempt_since_, looked_at_;
  bool exempt_was_newest_ = false;
};

}  // namespace holdfast

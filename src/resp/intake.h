// Intake: lets only so many large requests arrive at a time.
//
// A request has to be in memory whole before it can run, so 2,000 clients with 8 MB each would take
// 16 GB. A client therefore claims room for a request of more than kFreeBytes before more of it is
// read, and gives the room back when the request has run. Those that find none wait in order, with
// their bytes in the kernel's buffers and at the sender.
//
// A slow sender must not hold up the others. After a second, its claim counts only as far as its
// bytes have come. If no claim is about to end, the oldest that waits is granted, however large it
// is. While others wait, a client that has sent nothing of its request for 10 s is closed.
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
    struct Input {
      uint64_t bytes;
      bool is_held_up;  // The server cannot run it yet.
      bool is_awaited;  // The server waits for the rest of it.
    };
    virtual Input input() const = 0;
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
    int64_t granted_ns_ = 0, heard_ns_ = 0;
  };

  // Both outlive the object.
  Intake(Clock& clock, const Options& options) : clock_(clock), options_(options) {}

  // The sender has `bytes` of a request, which is known to have at least `needed`.
  void claim(Sender& sender, uint64_t bytes, uint64_t needed);
  void release(Sender& sender);
  void turn_end() {
    if (!waiting_.empty()) grant_in_order();
  }

 private:
  uint64_t budget() const;
  void grant(Sender& sender);
  void grant_in_order();

  Clock& clock_;
  const Options& options_;
  std::map<uint64_t, Sender*> granted_, waiting_;  // by ticket; who wants more is in both
  uint64_t granted_bytes_ = 0;
  uint64_t last_ticket_ = 0;
};

}  // namespace holdfast

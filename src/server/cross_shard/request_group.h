// RequestGroup: the cross-shard requests that share one Attempt, and so its two commits.
//
// Each request begins in a group of its own. A group that has had to wait for its locks takes in
// the others that wait for any of the same keys. Its requests run one after another, as if they
// were one transaction, and the session of the first has them all decided in one entry.
//
// T11 No request fails for another's sake. If a shared attempt fails, each request starts over
// alone.
//
// Threads: the reactor's only. Owned by its requests.
#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <vector>

#include "replica/transactions/home.h"

namespace holdfast {

class RequestGroup : public std::enable_shared_from_this<RequestGroup> {
 public:
  // The groups of a node that wait for locks and may be taken in, the oldest first.
  using Line = std::list<RequestGroup*>;

  class Request {
   public:
    enum class Progress : uint8_t {
      kStuck,  // Nothing behind it may run before the next round.
      kKeeps,
      kDrops,  // If all its calls are known, its effects must not happen.
    };
    virtual Progress run() = 0;
    virtual void begin_anew() = 0;  // after a conflict
    virtual void join(std::shared_ptr<RequestGroup> group) = 0;
    // The attempt has failed, or this is the first request and the attempt can be decided.
    virtual void wake() const = 0;

   protected:
    ~Request() = default;
  };

  // `line`: null if the request shares with no other. It outlives the group, and so does the home.
  RequestGroup(Home& home, Line* line, Request& first, std::vector<LockedKey> declared);
  ~RequestGroup() { leave_line(); }
  RequestGroup(const RequestGroup&) = delete;
  RequestGroup& operator=(const RequestGroup&) = delete;

  Attempt& attempt() { return attempt_; }
  const std::vector<Request*>& requests() const { return requests_; }
  bool is_shared() const { return is_shared_; }

  // Takes the requests as far as they can go now.
  void go_on();
  bool decide();
  void remove(Request& request);

 private:
  void leave_line();
  void take_in_waiting();
  bool run();

  Line* const line_;
  std::optional<Line::iterator> place_;
  Attempt attempt_;
  AttemptId begun_ = attempt_.id();  // for which the requests have been run
  std::vector<Request*> requests_;
  size_t done_ = 0;  // of those; their replies are known
  bool is_shared_ = false, is_decided_ = false;
};

}  // namespace holdfast

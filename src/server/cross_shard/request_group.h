// RequestGroup: the cross-shard requests that share one Attempt, and so its two commits.
//
// Short requests that come to a busy home begin in one group, and any other in a group of its own.
// A group that has had to wait for its locks takes in the others that wait for any of the same
// keys. Its requests run one after another, as if they were one transaction, and the session of the
// first has them all decided in one entry.
//
// Requests that came together may have no key in common, so their group waits neither for a lock
// nor for a slow shard. It fails, and each starts over in a group of its own.
//
// T11 No request fails for another's sake. If a shared attempt fails, each request starts over
// alone.
//
// Threads: the reactor's only. Owned by its requests.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "replica/transactions/home.h"

namespace holdfast {

class RequestGroup : public std::enable_shared_from_this<RequestGroup> {
 public:
  // The groups of short requests of one home that write, or that do not.
  struct Lane {
    std::weak_ptr<RequestGroup> newest;
    int groups = 0;
  };
  // The groups of a node that may share.
  struct Line {
    Reactor& reactor;
    std::list<RequestGroup*> waiting = {};  // for locks, the oldest first
    std::map<std::pair<ShardId, bool>, Lane> lanes = {};
    int64_t requests = 0;        // in all groups that have this line
    int64_t rests_until_ns = 0;  // After a failure that may recur, requests begin alone.
  };
  // A request of few bytes whose calls need one round.
  struct Short {
    size_t bytes = 0;
    bool writes = false;
  };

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
  ~RequestGroup();
  RequestGroup(const RequestGroup&) = delete;
  RequestGroup& operator=(const RequestGroup&) = delete;

  // Puts the request into a group that takes others too, until the one before it has ended. Null:
  // it has to begin alone.
  static std::shared_ptr<RequestGroup> gather(Home& home, Line& line, Request& request, Short kind);

  Attempt& attempt() { return attempt_; }
  const std::vector<Request*>& requests() const { return requests_; }
  bool is_impatient() const { return reactor_ != nullptr; }
  bool is_shared() const { return is_shared_; }

  // The group fails if it meets a lock or takes long. The reactor outlives the group.
  void be_impatient(Reactor& reactor);
  // Takes the requests as far as they can go now.
  void go_on();
  bool decide();
  void remove(Request& request);

 private:
  static constexpr size_t kMostRequests = 128;

  void begin_after(int64_t ms);
  void rest();
  void leave_lane();
  void leave_line();
  void take_in_waiting();
  bool run();

  Line* const line_;
  Lane* lane_ = nullptr;  // while it holds back the next group there
  std::optional<std::list<RequestGroup*>::iterator> place_;
  Reactor* reactor_ = nullptr;  // null unless it is impatient
  TimerId patience_ = 0;
  Attempt attempt_;
  AttemptId begun_ = attempt_.id();  // for which the requests have been run
  std::vector<Request*> requests_;
  size_t done_ = 0;        // of those; their replies are known
  size_t room_bytes_ = 0;  // for further requests; 0 once the group has begun
  bool is_shared_ = false, is_decided_ = false;
};

}  // namespace holdfast

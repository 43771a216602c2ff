// Failover: gives the lead to a server that follows this one (FAILOVER), which this one follows
// from then on. Nobody writes meanwhile, so nothing is lost and nothing is written twice.
//
// The log says so before the other is asked to lead. If it declines, this server leads again; if it
// cannot be known, it is asked until it is (redis_source.h).
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/lifetime.h"
#include "base/reactor/reactor.h"
#include "options/options.h"
#include "replica/shard.h"
#include "resp/front.h"
#include "server/sync/followers.h"
#include "server/sync/redis_source.h"

namespace holdfast {

struct FailoverHost {
  Reactor& reactor;
  Net& net;
  const Options& options;
  Front& front;
  const Followers& followers;
  RedisSource& source;
};

class Failover {
 public:
  explicit Failover(const FailoverHost& host) : host_(host) {}

  struct Plan {
    std::string host;
    uint16_t port = 0;
    int64_t timeout_ms = 0;  // 0: as long as it takes
    bool forced = false;     // then, whatever it lacks
  };
  // REQUIRES: !waits().
  void begin(Shard& shard, std::shared_ptr<Follower> to, Plan plan);
  void abort(std::string_view why);
  bool waits() const { return to_ != nullptr; }  // until it has everything

 private:
  void look();
  bool waits_for_modules();
  void give(bool same);

  const FailoverHost host_;
  Shard* shard_ = nullptr;
  std::shared_ptr<Follower> to_;
  Plan plan_;
  MonoTime begun_at_;
  bool asked_for_modules_ = false;
  Lifetime lifetime_;
};

}  // namespace holdfast

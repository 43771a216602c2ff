// Sentinels: the Redis Sentinels that watch the source of a cut-over. They undo any promotion but
// their own, so they have to be the ones that promote the new master.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "base/net/net.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

// `master` is an entry of SENTINEL MASTERS.
bool is_failing_over(const RespValue& master);

class Sentinels {
 public:
  // Finds them, and checks that they would promote `ours` and that the source could replicate it
  // afterwards. Changes nothing. An error says what to do.
  Status prepare(const ServerChoice& source, RespClient& ours);
  size_t count() const { return all_.size(); }

  // The rest requires that prepare() has succeeded.

  // Gives the reply of the Sentinel that was asked to begin the failover. REQUIRES: count() > 0.
  Result<RespValue> fail_over();
  // Gives a new connection once the server is a master, because a Sentinel closes all others.
  static Result<std::unique_ptr<RespClient>> wait_for_promotion(const ServerChoice& ours);
  Status wait_until_all_agree();
  // The address by which they know the new master.
  const Address& successor() const { return successor_; }

 private:
  Status listen(RespClient& redis, size_t expected);
  Status check_master(std::string_view run_id);
  Status check_successor(RespClient& ours);
  Status check_way_back(const ServerChoice& source, const RespClient& ours) const;
  Result<bool> would_promote(RespClient& sentinel, std::string_view run_id, uint32_t priority);

  std::map<std::string, std::unique_ptr<RespClient>> all_;  // by HOST:PORT
  std::string name_;                                        // that they have for the master
  Address successor_;
  bool has_others_ = false;  // The source has other replicas that they may promote.
};

}  // namespace holdfast

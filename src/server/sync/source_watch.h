// SourceWatch: asks a followed server for INFO once a second, on a connection of its own. The
// replication stream alone can be silent for ten seconds, and tells neither how far the source is,
// nor whether it has only a part of a cluster's keys, nor who else is in its group.
//
// A user who may not ask for INFO learns only that the server answers.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/clock.h"
#include "base/net/net.h"
#include "resp/protocol/resp_conn.h"

namespace holdfast {

class SourceWatch {
 public:
  // Asks for the first time. The net and the clock outlive the watch.
  SourceWatch(Net& net, Clock& clock, Target target);

  // How far this server is in the source's stream.
  struct Position {
    std::string_view stream_id;
    uint64_t offset = 0;
  };
  // Reads the answers and asks again. To be called once a second, without a position while no
  // stream is being followed.
  void tick(const std::optional<Position>& at);
  // Only reads the answers that have come.
  void read(const std::optional<Position>& at);

  const Target& target() const { return target_; }
  bool has_answered() const { return answered_at_ > 0; }
  // Whether the first answer to INFO may still come.
  bool awaits_first_info() const {
    return !members_ && may_ask_ && conn_ != nullptr && !conn_->closed() && ticks_ <= kPatienceS;
  }
  int64_t silent_s() const { return ticks_ - answered_at_; }
  // Seconds ago when the source last had nothing that this server lacks now; -1 if unknown.
  int64_t lag_s() const { return current_at_ < 0 ? -1 : ticks_ - 1 - current_at_; }
  // Seconds for which the source, itself a replica, has had no link to its primary.
  int64_t cut_off_s() const { return cut_off_at_ == 0 ? 0 : 1 + ticks_ - cut_off_at_; }
  bool has_part_of_cluster() const { return part_of_cluster_; }
  // The field group_members of the newest INFO; none before the first.
  const std::optional<std::string>& members() const { return members_; }
  // The IDs of the source and of the servers, groups and streams that its data came through.
  const std::string& lineage() const { return lineage_; }

 private:
  static constexpr int64_t kPatienceS = 5;
  static constexpr size_t kMostSamples = 3600;
  static constexpr size_t kMostFields = 10'000;

  void ask();
  void take_line(const std::string& line, const std::optional<Position>& at);
  void take_fields(const std::optional<Position>& at);

  Net& net_;
  Clock& clock_;
  const Target target_;
  std::unique_ptr<RespConn> conn_;
  std::map<std::string, std::string> fields_;  // of the answer that is being read

  bool waits_ = false;       // for an answer
  bool may_ask_ = true;      // for INFO
  bool in_cluster_ = false;  // so CLUSTER INFO is asked for, too
  bool part_of_cluster_ = false;
  std::optional<std::string> members_;
  std::string lineage_;
  // The times on the next line are counted in calls of tick().
  int64_t ticks_ = 0, asked_at_ = 0, answered_at_ = 0, cut_off_at_ = 0, current_at_ = -1;
  // When the source had which offset, as far as this server has not reached it.
  std::deque<std::pair<int64_t, uint64_t>> samples_;
};

}  // namespace holdfast

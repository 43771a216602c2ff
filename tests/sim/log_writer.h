// LogWriter: an application in a ClusterWorld that keeps its log in a WAL device: numbered records
// of any size, one request at a time. When it is disconnected, or not answered in time, it opens
// the device anew, looks which record is the last, and goes on behind that. It trims what it will.
//
//   C11 what it was answered is there, in order and once; what it trimmed is not
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/types.h"
#include "tests/sim/asker.h"
#include "tests/sim/campaign.h"
#include "tests/support/sim/sim_reactor.h"

namespace holdfast {

class LogWriter {
 public:
  // `coordinators` make the device, `servers` have it. All references outlive it, but for events.
  LogWriter(std::vector<std::string> coordinators, std::vector<std::string> servers,
            SimReactor& reactor, Random& random, MarkCounts& marks, ConnectTo connect);

  void start() { think(); }
  // It writes nothing more, and reads all from the beginning; unless there were never enough nodes
  // for a device.
  void finish() {
    finishing_ = true;
    if (step_ == Step::kCreate) step_ = Step::kDone;
  }
  bool finished() const { return step_ == Step::kDone; }

 private:
  enum class Step : uint8_t { kCreate, kOpen, kFollow, kAppend, kReadAll, kDone };
  struct Place {
    uint64_t number = 0;  // of a record, from 1
    Seq lsn = 0;
  };

  void think();
  void act();
  void begin_anew();
  Request next();
  Request append();
  void answered(const Request& asked, const Reply& reply);
  void refused(const Request& asked, const Reply& reply);
  void take_records(const Reply& reply);

  const std::vector<std::string> coordinators_, servers_;
  SimNodeReactor reactor_;
  Random& random_;
  MarkCounts& marks_;
  Asker asker_;
  Step step_ = Step::kCreate;
  bool finishing_ = false;
  std::string host_;      // to be asked next; empty: any
  std::string fence_;     // of the newest OPEN
  Place answered_;        // the newest record that certainly is there
  Place last_;            // that was read, or written
  uint64_t appends_ = 0;  // records of the request that is on its way
  Place kept_;            // trimmed up to there, as it was answered
  uint64_t may_begin_ =
      1;  // the record with which the device may begin, if a trim was not answered
};

}  // namespace holdfast

// StatusVerdict: what somebody who is woken at night needs to know. It says whether the deployment
// serves, how many more machines may fail, to what moment it can be restored, and what to do about
// each cause of trouble. `holdfast status` and the dashboard show it.
//
// A *machine* is the host in a node's address, but nodes with the same boot ID count as one machine
// that may fail. All functions here are pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/text/json_writer.h"
#include "node/dashboard/cluster_status.h"
#include "node/dashboard/steps.h"

namespace holdfast {

// One thing that is wrong, with all the problems that it leads to.
struct Cause {
  std::string machine;                    // empty: it is not that of one machine
  std::string title;                      // may be empty
  std::vector<std::string> reports = {};  // the texts of its problems
  std::string advice = {};
  std::vector<RepairStep> steps = {};
  // A notice needs a person, but is not among the problems that scripts wait for.
  bool is_notice = false;
};

struct StatusVerdict {
  enum class Service : uint8_t { kNone, kPart, kAll };

  Service service = Service::kNone;
  size_t spare_machines = 0;  // so many may fail, whichever they are, and it still serves
  int64_t restore_ms = 0;     // the newest moment that a continuous backup has; 0: none is known
  std::string serves, can_lose, restore;  // the same three in words
  std::vector<Cause> causes;              // the notices come last
};

// REQUIRES: `all` has `more`.
StatusVerdict judge(const ClusterStatus& all, const Reach& reach);
void write_verdict(const StatusVerdict& verdict, JsonWriter& json);

}  // namespace holdfast

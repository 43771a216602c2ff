// What is told of a cluster by `holdfast status` and the dashboard: its nodes and shards, as a
// coordinator or a storage node knows them, and what is wrong.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/problem.h"
#include "node/dashboard/figures_exchange.h"
#include "resp/notices.h"
#include "server/cluster_admin.h"

namespace holdfast {

// The program that a process runs, and the format of its store.
struct NodeRelease {
  std::string who;  // such as "node 2"
  std::string version, revision;
  uint64_t format = 0;  // 0: not told
};

struct NodeStatus {
  int64_t id = 0;
  std::string state;  // up, down, draining, cut off; of a coordinator leads, follows or joins
  std::string address;
  int64_t primaries = 0, copies = 0;
  int64_t silent_ms = -1;  // not known: negative
  std::string zone = {};
  std::optional<Figures> figures = {};
  uint64_t memory_limit = 0;  // 0: none, or not known
  std::string link = {};      // where other nodes reach it
  std::string boot_id = {};   // of its kernel; empty: not known
};

// What is known only to a process that is asked for the whole status. It is not nested in
// ClusterStatus, because Clang could then not construct it in an optional.
struct MoreStatus {
  std::string kind;  // cluster, group, server; empty: it does not tell
  NodeId told_by = 0;
  int64_t wall_ms = 0;
  std::vector<NodeStatus> coordinators, gateways;
  std::vector<SlotWork> moves;
  std::vector<Decision> decisions;                   // the newest first
  std::vector<std::pair<NodeId, SlowCommand>> slow;  // likewise, and where
  std::deque<LoadPoint> load;                        // a second each, the newest last
  int64_t backup_ms = 0;    // when the last backup had all shards; 0: not known
  uint64_t processes = 1;   // machine.processes
  bool is_standby = false;  // it replicates another server, by REPLICAOF
};

struct ClusterStatus {
  using Node = NodeStatus;
  struct Copy {
    int64_t node = 0;
    int64_t behind = -1;   // entries that it has not, of the primary's log; not known: negative
    bool stalled = false;  // its device does not complete what it was given
    int64_t commit = -1;   // not known in the shard's epoch: negative
    bool accepts_writes = false;
  };
  struct Shard {
    int64_t id = 0;
    std::string slots, phase;
    int64_t epoch = 0, primary = 0, write_quorum = 0;
    std::vector<Copy> copies;
    int64_t keys = -1;        // of a device: bytes that it takes. Not known: negative
    std::string device = {};  // that it is, without slots; empty: none
    int64_t device_bytes = 0;
  };

  int64_t revision = 0;
  std::vector<Node> nodes;
  std::vector<Shard> shards;
  std::vector<Problem> problems;  // empty: all is well
  std::optional<MoreStatus> more = {};
  std::vector<std::string> notes = {};     // worth knowing, though nothing is wrong
  std::vector<NodeRelease> releases = {};  // of the nodes that answered
  std::multimap<std::string, int64_t> reporters =
      {};  // by a problem's text, the nodes that tell it
  std::vector<NoticeReport> notices = {};
  int64_t restore_ms = 0;  // the newest moment that a continuous backup has reported; 0: none
};

// Adds the problem, unless its text is there already.
inline void add_problem(std::vector<Problem>* problems, Problem problem) {
  if (std::ranges::count(*problems, problem.text, &Problem::text) == 0)
    problems->push_back(std::move(problem));
}

struct StatusVerdict;
std::string cluster_json(const ClusterStatus& cluster, const StatusVerdict* verdict = nullptr);

}  // namespace holdfast

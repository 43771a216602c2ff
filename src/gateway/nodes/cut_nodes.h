// CutNodes: nodes that this gateway does not reach, though they may be well: others may reach them,
// so nobody takes their place. What was sent to one is given up, and its clients are told.
//
// A node that is silent may be at a long command. So a new connection is made to it: if nobody
// answers there either, nor says that the node computes, it is cut off.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "base/clock.h"
#include "gateway/nodes/backend.h"

namespace holdfast {

class CutNodes {
 public:
  // `context` outlives it.
  explicit CutNodes(BackendContext& context) : context_(context) {}

  // Regularly, not within a callback of a backend.
  void look(MonoTime now);

 private:
  static constexpr int kMostTries = 2;
  struct Try {
    std::unique_ptr<Backend> connection;
    int failed = 0;
  };

  BackendContext& context_;
  std::map<std::string, Try> tries_;  // by address
};

}  // namespace holdfast

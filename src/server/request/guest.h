// Guest: a client of this process's gateway, as the session of its stream sees it. The session can
// run that client's requests straight from its input into its output (Session::run_for).
#pragma once

#include <cstddef>
#include <span>
#include <string_view>

#include "base/clock.h"
#include "base/types.h"

namespace holdfast {

class ClientConn;
struct Command;

class Guest {
 public:
  struct Run {
    const Command& command;
    size_t end;  // of the request, in the input
    Seq wrote;   // its entry; 0 if it has changed nothing
    Duration took;
    bool failed;
  };

  virtual ClientConn& client() = 0;
  // Whether the gateway would only pass this request on.
  virtual bool passes(const Command& command, std::span<const std::string_view> args) = 0;
  // The reply is in the client's output.
  virtual void has_run(const Run& run) = 0;

 protected:
  ~Guest() = default;
};

}  // namespace holdfast

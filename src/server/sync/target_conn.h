// TargetConn: a connection to a server that keys are sent to (migration.h). It sends commands, and
// keeps what is answered, one line to each, until that is asked for.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/clock.h"
#include "base/net/net.h"

namespace holdfast {

// Where, and as whom. Without a password: as whoever connects.
struct Target {
  std::string host;
  uint16_t port = 0;
  std::string user, password;

  std::string login() const;  // the command AUTH; empty without a password
  bool operator==(const Target&) const = default;
};

class TargetConn final : private ConnHandler {
 public:
  TargetConn(Target target, std::unique_ptr<Conn> conn, Clock& clock);

  const Target target;
  int64_t db = 0;  // that it has selected there

  // REQUIRES: sent_all()
  void send(std::string commands);
  bool sent_all() const { return sent_ == to_send_.size(); }
  // The next line; none: it has not come yet.
  std::optional<std::string> take_answer();
  bool has_answers() const { return !answers_.empty(); }

  bool connected() const { return connected_; }  // it has sent something
  bool closed() const { return closed_; }
  // When something was sent or came last, by Clock::mono_ns().
  int64_t active_ns() const { return active_ns_; }

 private:
  static constexpr size_t kMostAnswers = 1 << 20;  // bytes; no server that is asked has more to say

  void on_readable() override;
  void on_writable() override;

  Clock& clock_;
  std::unique_ptr<Conn> conn_;
  std::string to_send_;
  size_t sent_ = 0;  // of it
  std::string answers_;
  size_t taken_ = 0;  // of them
  bool connected_ = false;
  bool closed_ = false;
  int64_t active_ns_;
};

}  // namespace holdfast

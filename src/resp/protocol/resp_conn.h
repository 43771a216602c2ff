// RespConn: a client's connection to a server. It sends commands, and keeps what comes back until
// its owner takes it. Tools, which have no reactor, use RespClient instead.
//
// Bounds: an owner that is told of input bounds it by itself. For any other, the connection counts
// as closed once more than kMaxInputBytes wait to be taken.
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/net/net.h"

namespace holdfast {

class RespConn final : private ConnHandler {
 public:
  static constexpr size_t kMaxInputBytes = 1 << 20;

  // `on_input` is called when input has come or the connection has closed, and may destroy this
  // object. An owner that looks by itself from time to time needs none.
  RespConn(std::unique_ptr<Conn> conn, Clock& clock, std::function<void()> on_input = {});

  // REQUIRES: sent_all()
  void send(std::string commands);
  bool sent_all() const { return output_.empty(); }

  // The view lasts until the next turn.
  std::string_view input() const { return std::string_view(input_).substr(taken_); }
  // Removes that many bytes from the front of input(), and returns them.
  std::string_view take(size_t bytes);
  // Returns the next line without its end, once all of it has come.
  std::optional<std::string> take_line();
  void want_read(bool on) { conn_->want_read(on && !closed_); }

  bool connected() const { return connected_; }  // It has sent something.
  bool closed() const { return closed_; }        // No more input will come.
  bool peer_closed() const { return conn_->peer_closed(); }
  // When something was last sent or received, by Clock::mono().
  MonoTime active_at() const { return active_at_; }

 private:
  void on_readable() override;
  void on_writable() override;

  const std::unique_ptr<Conn> conn_;
  Clock& clock_;
  const std::function<void()> on_input_;
  std::string output_, input_;
  size_t sent_ = 0, taken_ = 0;  // of these
  bool connected_ = false, closed_ = false;
  MonoTime active_at_;
};

// A server, and as whom to log in there.
struct Target {
  std::string host;
  uint16_t port = 0;
  std::string user, password;

  // Returns null if the attempt fails at once.
  std::unique_ptr<RespConn> connect(Net& net, Clock& clock) const;
  std::string login() const;  // the command AUTH; empty without a password
  bool operator==(const Target&) const = default;
};

}  // namespace holdfast

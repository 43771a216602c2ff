// Asker: a connection of somebody in a simulation who asks one thing at a time.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/net/net.h"
#include "tests/sim/reply.h"

namespace holdfast {

using Request = std::vector<std::string>;
// Connects to "HOST:PORT", or to the clients' port of "HOST". Returns null if that is refused.
using ConnectTo = std::function<std::unique_ptr<Conn>(const std::string& host)>;

class Asker final : public ConnHandler {
 public:
  struct Hooks {
    std::function<void(const Request&, const Reply&)> answered;  // may disconnect
    std::function<void()> lost;                                  // the connection ended by itself
    // Takes the replies to send(), and published messages. Without it, they are violations.
    std::function<void(const Reply&)> told = {};
  };

  Asker(ConnectTo connect, Hooks hooks) : connect_(std::move(connect)), hooks_(std::move(hooks)) {}

  bool connected() const { return conn_ != nullptr; }
  // False: refused. REQUIRES: !connected().
  bool connect(const std::string& host);
  void disconnect();
  // REQUIRES: connected(), !waits().
  void ask(Request request, MonoTime now);
  // Sends a request whose reply goes to Hooks::told. REQUIRES: connected().
  void send(const Request& request);
  bool waits() const { return !asked_.empty(); }
  MonoTime asked_at() const { return asked_at_; }

  void on_readable() override;
  void on_writable() override;

 private:
  void lost();
  bool pass_on_told();

  const ConnectTo connect_;
  const Hooks hooks_;
  std::unique_ptr<Conn> conn_;
  std::string out_, in_;
  Request asked_;  // empty: nothing
  MonoTime asked_at_;
};

}  // namespace holdfast

// CliConnection: a connection as a person expects it. It follows redirections, and connects again
// when the server has closed it, each time with the login, database and protocol that were chosen.
//
// A command is sent again only after a redirection, which proves that it has not run. A transaction
// never moves to another connection, where its commands would run one by one.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/net/net.h"
#include "base/status.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

class CliConnection {
 public:
  struct Settings {
    Address address;
    Credentials credentials = {};
    std::string db = "0";
    bool resp3 = false;
    int reply_seconds = 0;  // 0: a reply may take any time
  };
  // Each hook may be empty.
  struct Hooks {
    std::function<void(const RespValue&)> on_push;  // gets what is not the reply to a command
    std::function<void(const std::string& slot)> on_redirect;
    std::function<bool()> interrupted;  // true ends the wait for a reply, and the connection
  };

  explicit CliConnection(Settings settings, Hooks hooks = {})
      : settings_(std::move(settings)), hooks_(std::move(hooks)) {}

  // Does nothing if it is connected.
  Status connect();
  void disconnect();
  // An error reply is a value. kStale: the command was sent, and its reply was lost.
  // REQUIRES: there is a word.
  Result<RespValue> ask(const std::vector<std::string>& words);
  // Waits for a further reply, as after SUBSCRIBE. REQUIRES: connected.
  Result<RespValue> receive();

  const Settings& settings() const { return settings_; }
  bool connected() const { return client_ != nullptr; }
  bool in_multi() const { return in_multi_; }

 private:
  Status notice_close();
  Result<RespValue> exchange(const std::vector<std::string>& words);
  void note_state(const std::vector<std::string>& words, const RespValue& reply);

  Settings settings_;
  const Hooks hooks_;
  std::unique_ptr<RespClient> client_;
  bool answered_ = false;  // a reply has come on this connection
  bool in_multi_ = false, watching_ = false;
};

}  // namespace holdfast

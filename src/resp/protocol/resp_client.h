// RespClient: asks a running server, for subcommands. It blocks: it runs in a process without a
// reactor. Each step has a limit of time, and each reply one of bytes. A step that may take
// more than five seconds says on standard error what it is waiting for.
//
// A connection that fails gives kUnavailable, and a refused login or certificate gives kDenied.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/net/net.h"
#include "base/net/socket_address.h"
#include "base/net/tls_context.h"
#include "base/status.h"
#include "resp/protocol/sync_reader.h"

namespace holdfast {

// A reply of RESP2 or RESP3.
struct RespValue {
  char type = 0;  // its first byte: + - : $ *, or one of RESP3's _ , # ( = % ~ >
  std::string text;
  int64_t number = 0;  // an integer, or else a length; -1 for a null
  std::vector<RespValue> elements;

  bool error() const { return type == '-'; }
  // Ok unless this is an error reply, which gets the code of refusal_status().
  Status status() const;
  // Of a map, which is an array here. Empty, if it has none.
  const RespValue& field(std::string_view name) const;
};

// What lets a person in at the servers of one cluster.
struct Credentials {
  std::string user;                       // empty: default
  std::string password;                   // empty, and no user: none is sent
  std::shared_ptr<const TlsContext> tls;  // null: plain text
  std::string options = "--";             // what they begin with on the command line
  bool check_names = true;  // a server's certificate must name the host that was dialled
  // A certificate may have this name instead. The nodes of a cluster often announce their
  // addresses, but share one certificate with the name that the user knows.
  std::string given_host = {};
};

// Which server a subcommand asks, and how.
struct ServerChoice {
  std::string host = "127.0.0.1";
  uint16_t port = 6380;
  std::string user = {}, password = {};  // no password: that of the environment
  bool tls = false;
  std::string ca_file = {}, cert_file = {}, key_file = {};  // who names one means TLS
  // The other server of a command: its options begin with "--source-", and the environment has its
  // password under Redis's name.
  bool source = false;
  bool check_names = true;

  // With the password of the environment.
  Result<Credentials> credentials() const;
};

// A socket connected to the first of them that accepts; -1, and errno says why: none does. The next
// one is tried as soon as those before it have been silent for a moment (RFC 8305).
int connect_to_first(const std::vector<SocketAddress>& candidates, int seconds);

class RespClient {
 public:
  explicit RespClient(Credentials credentials) : credentials_(std::move(credentials)) {}
  ~RespClient();
  RespClient(const RespClient&) = delete;
  RespClient& operator=(const RespClient&) = delete;

  // Authenticates too, if there is a user or password. REQUIRES: not connected.
  Status connect(const std::string& host, uint16_t port);
  Status connect(const Address& address);
  const Address& address() const { return address_; }
  // For other servers of its cluster.
  const Credentials& credentials() const { return credentials_; }
  // For how long each step may take from now on; 5 s at first, 0 for no limit.
  // REQUIRES: connected.
  void wait_up_to(int seconds);
  // A reply has at most 16 MB, unless more is expected.
  void expect_replies_of(size_t bytes) { most_reply_bytes_ = bytes; }
  // An error reply is a value.
  Result<RespValue> ask(const std::vector<std::string>& words);
  // An error reply becomes its status(). Each error names the command.
  Result<RespValue> ask_ok(const std::vector<std::string>& words);
  // The halves of ask(), for who sends more before it looks at the answers.
  Status send(std::string_view requests);
  Result<RespValue> receive_reply();
  // For what is no reply: whatever has come, or comes next.
  Result<std::string> receive_some();
  // Reads the next line of the answer to SYNC or PSYNC, which takes `sync` to its next stage.
  Status receive_line(SyncReader& sync);
  // Reads the rest of that answer, and gives `write` the RDB file in parts until it fails.
  Status receive_copy(SyncReader& sync, const std::function<Status(std::string_view part)>& write);
  // Something has come, or does so in that time.
  bool has_more_within(int64_t ms) const;
  uint64_t received_bytes() const { return received_bytes_; }
  // For a caller that does its own reading and writing from now on. Plain text has no ssl().
  int fd() const { return fd_; }
  SSL* ssl() const { return ssl_.get(); }

 private:
  Status begin_tls(const std::string& host);
  Status receive();
  Status note_silence();
  std::string_view unread() const { return std::string_view(buffer_).substr(taken_); }
  Result<std::string> line();
  Status read(RespValue* value, int depth);

  const Credentials credentials_;
  Address address_;
  int fd_ = -1;
  int seconds_ = 5;
  int silent_s_ = 0;  // since the server last took or sent a byte
  size_t most_reply_bytes_ = 16 << 20;
  bool heard_ = false;  // something has come
  Status lost_;         // why a reply did not come: what comes later answers older questions
  std::unique_ptr<SSL, void (*)(SSL*)> ssl_{nullptr, SSL_free};  // null: plain text
  std::string buffer_;
  size_t taken_ = 0;  // of the buffer
  uint64_t received_bytes_ = 0;
};

}  // namespace holdfast

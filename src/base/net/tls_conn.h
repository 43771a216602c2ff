// TlsConn: a connection that speaks TLS over another one, or has found that its other side does
// without.
//
// Its owner sees a Conn like any other: reads and writes would block until the handshake is over.
// Who was dialled is greeted as soon as the inner connection is there. Of who dialled us the first
// byte tells whether it is TLS, as no protocol here begins with that byte.
//
// What must hold:
//  - a read that does not fill its buffer has taken all that had come: owners rely on it;
//  - no event of the socket tells of what was read from it already, so on_readable() comes by
//    itself as long as there is more;
//  - writev() takes nothing while something that it took before is not with the kernel.
//
// Threads: the reactor's. Once there is a handshake behind it, another one may write (beacon.h).
#pragma once

#include <openssl/ssl.h>

#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "base/lifetime.h"
#include "base/net/handshake_turns.h"
#include "base/net/net.h"
#include "base/net/tls_context.h"
#include "base/reactor/reactor.h"
#include "base/seldom.h"

namespace holdfast {

// What the connections of one Net share; it outlives them. Handshakes run on `reactor` only.
struct TlsShared {
  TlsShared(Reactor& reactor_in, Net& sockets_in)
      : reactor(reactor_in), sockets(sockets_in), turns(reactor_in) {}

  Reactor& reactor;
  Net& sockets;
  HandshakeTurns turns;
  std::mutex saying;  // connections that moved to other threads fail there
  Seldom seldom;      // under saying
};

struct TlsTerms {
  std::shared_ptr<const TlsContext> context;
  bool dialled = false;     // by us
  bool is_node = false;     // whose handshake goes before those of clients
  bool check_name = false;  // the other side's certificate must name the host that was dialled
  Demand tls = Demand::kYes;
  Demand certificate = Demand::kYes;  // of the other side
  std::string_view plain_refusal;     // what is said to who does without TLS, if it must not
};

class TlsConn final : public Conn, public ConnHandler {
 public:
  TlsConn(TlsShared& shared, std::unique_ptr<Conn> inner, TlsTerms terms);
  ~TlsConn() override;

  void set_handler(ConnHandler* handler) override { handler_ = handler; }
  IoResult read(char* out, size_t capacity) override;
  IoResult writev(std::span<const iovec> parts) override;
  bool unsent() const override { return !output_.empty(); }
  void want_read(bool on) override;
  void want_write(bool on) override;
  void set_keepalive(int seconds) override {
    keepalive_s_ = seconds;
    inner_->set_keepalive(seconds);
  }
  void limit_unsent(int bytes) override { inner_->limit_unsent(bytes); }
  bool peer_closed() const override { return inner_->peer_closed(); }
  size_t undelivered() const override { return inner_->undelivered(); }
  bool peer_vanished() const override { return inner_->peer_vanished(); }
  bool move_to(Reactor& reactor) override;
  bool encrypted() const override { return state_ == State::kOpen; }
  const Address& peer() const override { return inner_->peer(); }
  const Address& local() const override { return inner_->local(); }
  int fd() const override { return inner_->fd(); }

  void on_readable() override { handler_->on_readable(); }
  void on_writable() override;

 private:
  enum class State : uint8_t {
    kConnecting,  // dialled, and not there yet
    kSilent,      // accepted, and nothing came yet
    kShaking,
    kOpen,
    kPlain,  // the inner connection is the owner's
    kFailed,
  };
  static constexpr size_t kMostTaken = 256 << 10;  // by one writev()
  static constexpr Duration kHandshakeTime = 10s;  // from its first byte on

  static BIO_METHOD* socket_method();
  static int read_socket(BIO* bio, char* out, int size);
  static int write_socket(BIO* bio, const char* bytes, int size);
  static long control_socket(BIO* bio, int command, long number, void* pointer);

  IoResult read_first(char* out, size_t capacity);
  void begin();
  void fail(const std::string& why);
  bool may_say(const std::string& what);
  void call();       // who waits for something to read
  void call_soon();  // in a later turn
  void wait_for_room();

  // --- with sealing_ held ---
  void shake();
  void wait_for_turn();
  void do_without();
  IoResult unseal(char* out, size_t capacity);
  size_t seal(std::span<const iovec> parts);
  void send();
  void keep_input();
  void update_writing();

  TlsShared& shared_;
  Reactor* reactor_ = &shared_.reactor;
  std::unique_ptr<Conn> inner_;
  const TlsTerms terms_;
  ConnHandler* handler_ = nullptr;
  State state_;
  bool want_read_ = true, want_write_ = false;
  int keepalive_s_ = 0;
  bool waits_for_turn_ = false;
  bool tells_connected_ = false;  // with the next on_writable()
  bool more_ = false;             // is here, and no event will tell
  bool call_posted_ = false;
  TimerId timer_ = 0;  // of the handshake

  std::mutex sealing_;  // for what follows
  std::unique_ptr<SSL, void (*)(SSL*)> ssl_{nullptr, SSL_free};
  std::string input_;      // read from the socket, and not yet by OpenSSL
  std::string_view next_;  // of it, or of the buffer that all share, while OpenSSL works
  std::string output_;     // sealed, and not yet with the kernel
  bool drained_ = false;   // the socket had no more
  bool input_ended_ = false;
  char first_byte_ = 0;  // of what came from who was dialled
  bool output_broken_ = false;

  Lifetime lifetime_;
};

}  // namespace holdfast

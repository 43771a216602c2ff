// NodeLink: the one connection from a gateway to a node. It carries a stream for each Backend.
//
// A link is made when its first stream is wanted. A node of the gateway's deployment that does
// not know GATEWAY LINK is *plain*: like a Redis, it gets a socket for each Backend.
//
// If a link has left a stream without any sign of life, its node may be slow, or may have moved to
// another machine. So a second link is tried, and replaces it if the first is still silent by then.
// The streams that are on the first stay there.
//
// Threads: the reactor's only. It lives as long as its context.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_set>
#include <vector>

#include "base/clock.h"
#include "base/net/multiplexer.h"

namespace holdfast {

struct BackendContext;

class NodeLink final : public ConnHandler {
 public:
  static constexpr Duration kConnectTime = 1s;
  static constexpr Duration kBackoff = 20ms;
  static constexpr Duration kIdleTime = 30s;  // for which an unused link or stream is kept

  // A Backend, as its link sees it.
  class User {
   public:
    // `conn` is null if connecting has failed at once.
    virtual void take_conn(std::unique_ptr<Conn> conn, bool is_stream) = 0;
    virtual void close(std::string_view reason) = 0;

   protected:
    ~User() = default;
  };

  NodeLink(BackendContext& context, std::string address)
      : context_(context), address_(std::move(address)) {}

  const std::string& address() const { return address_; }
  // False: the last attempt to connect failed a moment ago.
  bool may_connect(MonoTime now) const { return now >= not_before_ || is_open(); }
  bool is_open() const { return streams_ != nullptr && !streams_->closed(); }
  bool has_script(uint64_t serial) const { return is_open() && scripts.contains(serial); }
  MonoTime made_at() const { return made_at_; }
  bool is_in_memory() const { return is_in_memory_; }  // It goes to the node of this process.

  // Calls the backend's take_conn(), now or later, or later its close(). `own_socket`: it must not
  // get a stream.
  void connect(User& backend, bool own_socket);
  void cancel(User& backend) { std::erase(waiting_, &backend); }
  // Nothing has come on some connection since then. The node may have restarted with another
  // release.
  void doubt(MonoTime since);

  void flush() {
    if (streams_ != nullptr) streams_->flush();
  }
  // Regularly. `is_needed`: the node serves something.
  void check(MonoTime now, bool is_needed);
  // The node is not to blame for so much of its silence.
  void excuse(Duration time, MonoTime now) { dialled_at_ = std::min(dialled_at_ + time, now); }

  std::unordered_set<uint64_t> scripts;  // the serials of those that the node is known to have
  bool has_admitted = false;             // The node has taken a login for clients on this link.
  uint64_t queued_bytes = 0;             // of requests; see Backend::count_queued()
  std::vector<uint64_t> throttled;       // the clients that wait for those to become fewer

 private:
  bool is_trusted() const { return is_open() && streams_->heard_at() >= doubted_at_; }
  void begin();
  std::unique_ptr<Conn> dial();
  void on_writable() override;
  void on_readable() override;
  void fail(std::string_view reason);

  BackendContext& context_;
  const std::string address_;
  std::shared_ptr<Multiplexer> streams_;
  std::vector<User*> waiting_;
  MonoTime made_at_, doubted_at_, used_at_, not_before_;
  bool is_plain_ = false, is_in_memory_ = false;

  // An attempt to make a link.
  bool is_dialling_ = false;
  std::unique_ptr<Conn> conn_;  // null if the attempt has failed at once
  MonoTime dialled_at_;
  std::string nonce_, questions_, answers_;
  size_t sent_ = 0;  // of the questions
};

}  // namespace holdfast

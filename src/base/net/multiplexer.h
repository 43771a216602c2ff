// Multiplexer: carries many connections, its *streams*, over one, the *link*. Each stream is a Conn
// that behaves like a socket. docs/internals/FORWARDING.md has the frames.
//
// M1 A stream's bytes arrive in order, and its end comes behind them.
// M2 No stream waits for the reader of another: each may always have kOwnBytes unread.
// M3 What the streams of a link have unread beyond that stays within kSharedBytes.
//
// Threads: the reactor's only. Its streams keep a multiplexer alive.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/lifetime.h"
#include "base/net/net.h"
#include "base/reactor/reactor.h"

namespace holdfast {

class Multiplexer final : private ConnHandler, public std::enable_shared_from_this<Multiplexer> {
 public:
  static constexpr std::string_view kVersion = "1";
  static constexpr size_t kOwnBytes = 32 << 10, kSharedBytes = 8 << 20;
  // A machine that vanishes closes no connection, so both ends probe. Its node may return at a new
  // address, and the blocked clients of its gateway would go on taking jobs.
  static constexpr int kKeepaliveS = 3;

  // The side that has dialled opens the streams. The other side gives `on_open`, and sends `first`
  // before any frame. The reactor outlives the multiplexer.
  Multiplexer(Reactor& reactor, std::unique_ptr<Conn> link, Net::OnAccept on_open = {},
              std::string_view first = {});
  ~Multiplexer() override;

  // The stream takes writes at once. REQUIRES: !closed().
  std::unique_ptr<Conn> open();
  // Sends what the streams have written. That happens by itself when the turn ends.
  void flush();
  // Within a long turn: reads the link, but leaves it to the streams' owners to read them.
  void receive();
  // Ends the link. Its streams end when their owners have read what has come.
  void close();
  // Ends it if the other machine has vanished. This costs a system call.
  void check();

  bool closed() const { return link_ == nullptr; }
  bool has_streams() const { return !streams_.empty(); }
  bool sent_all() const { return closed() || (output_.empty() && !link_->unsent()); }
  MonoTime heard_at() const { return heard_at_; }  // when its last bytes came

 private:
  class Stream;
  enum class Kind : uint8_t { kOpen, kData, kRead, kClose };
  static constexpr size_t kHeaderBytes = 8;

  void on_readable() override;
  void on_writable() override { flush(); }
  bool read_link();
  bool take(std::string_view bytes);
  bool take_header(const char* header);
  Stream* find(uint32_t id) const;
  void put_header(uint32_t id, Kind kind, size_t amount);
  void list(Stream& stream);
  void notify_soon();
  void notify();

  Reactor& reactor_;
  std::unique_ptr<Conn> link_;
  const Address peer_, local_;
  const bool encrypted_;
  const Net::OnAccept on_open_;
  std::unordered_map<uint32_t, Stream*> streams_;
  uint32_t last_id_ = 0;
  std::vector<uint32_t> ready_;  // streams whose owners are to be called
  size_t shared_bytes_ = 0;      // that the streams have sent, and the other side has not read (M3)
  MonoTime heard_at_;

  std::string header_;     // of the next frame, as far as it has come
  uint32_t data_for_ = 0;  // the stream of the frame that is coming
  size_t data_left_ = 0;

  std::string output_;
  size_t sent_ = 0;  // of output_
  bool flush_planned_ = false, notify_planned_ = false;
  bool is_full_ = false, is_deaf_ = false;  // see flush()
  Lifetime lifetime_;
};

}  // namespace holdfast

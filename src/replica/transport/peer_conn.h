// PeerConn: a connection to another node behind its handshake: queues, frames, reads, pings.
//
// What must hold:
//  - messages with bulk leave in the order in which they were sent; urgent ones and pings overtake
//    them, between two frames;
//  - what waits to be sent is bounded: urgent messages by kMaxUrgentQueueBytes, bulk as has_room()
//    says. Whether bulk is taken never depends on its size, so a sender can ask before it encodes;
//  - no flow (one shard's messages of one kind) keeps another out: each has a share of its own;
//  - the connection is given up when no whole frame came for silence_ms, or none of our bytes were
//    taken for as long. If it was we who did not run, the count begins anew;
//  - nothing is written and nobody is called back inside send(); nobody is called back inside
//    flush().
//
// Held by a shared_ptr, so that a callback may close it. Threads: the reactor's, but for
// say_busy().
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/net/net.h"
#include "base/reactor/reactor.h"
#include "replica/transport/wire.h"

namespace holdfast {

struct PeerOptions {
  int64_t ping_ms = 250;
  int64_t silence_ms = 2000;    // at least twice ping_ms
  int64_t handshake_ms = 2000;  // for connect and handshake together
  int64_t min_retry_ms = 20;    // between attempts to connect; doubles with each
  int64_t max_retry_ms = 1000;
  size_t max_queue_bytes = 64 << 20;
  // Each shard may queue this much of its log even when the queue is full. It exceeds
  // ReplicaOptions::window_bytes, so only entries that are sent a second time can be refused.
  size_t log_share_bytes = 16 << 20;
  // Sees what is sent, before it is; null: nobody looks.
  std::function<void(const Message&)> watch = {};
};

// Of all connections to one node, since it was added.
struct PeerStats {
  uint64_t connects = 0;  // handshakes that succeeded
  uint64_t bytes_in = 0;
  uint64_t bytes_out = 0;
  uint64_t messages_in = 0;
  uint64_t messages_out = 0;
  int64_t rtt_us = 0;  // smoothed; 0: not known
};

class PeerConn;

// What the connections of one reactor share.
struct PeerConnShared {
  explicit PeerConnShared(size_t read_bytes) : read_buffer(read_bytes) {}

  std::vector<char> read_buffer;
  std::mutex sending;           // held while any of them writes, begins or ends
  std::vector<PeerConn*> open;  // under `sending`
};

class PeerConn final : public ConnHandler, public std::enable_shared_from_this<PeerConn> {
 public:
  static constexpr size_t kMaxUrgentQueueBytes = 1 << 20;

  class Owner {
   public:
    virtual ~Owner() = default;
    virtual void on_message(Message message) = 0;
    virtual void on_pong() = 0;  // the other side has read what we sent
    // The connection is closed. Not called for close().
    virtual void on_lost(const std::string& why) = 0;
  };

  // All outlive the connection or its close().
  PeerConn(Reactor& reactor, std::unique_ptr<Conn> conn, const LinkSession& session,
           const PeerOptions& options, PeerConnShared& shared, PeerStats& stats, Owner& owner);
  ~PeerConn() override;
  PeerConn(const PeerConn&) = delete;
  PeerConn& operator=(const PeerConn&) = delete;

  // `early`: bytes that came behind the handshake.
  void start(std::string_view early);
  // No callback afterwards.
  void close();

  const LinkSession& session() const { return session_; }
  const Address& remote() const { return conn_->peer(); }
  // Of the pings alone, one comes in this time.
  bool hears() const { return reactor_.clock().mono() - heard_at_ < 2 * from_ms(options_.ping_ms); }
  // The other side is at a long task, a large part of a copy is arriving from it, or a large step
  // of a transaction is on its way. Meanwhile it means nothing that other bulk does not arrive.
  bool is_delayed() const;
  // Whether send() takes bulk of that shard and type now.
  bool has_room(ShardId shard, FrameType type) const;
  // False: there is no room. flush() must follow in this turn.
  bool send(Payload payload);
  void flush() { pump(); }
  // Any thread: writes what is framed already and then the message, if the other side knows it.
  // It counts in no statistics. REQUIRES: PeerConnShared::sending is held; `busy` is a Busy.
  void say_busy(const Payload& busy);
  size_t queued_bytes() const { return bulk_bytes_ + urgent_bytes_ + writing_bytes_; }

  void on_readable() override;
  void on_writable() override;

 private:
  static constexpr size_t kWriteAheadBytes = 256 << 10;  // framed, and not yet with the kernel
  static constexpr int kUnsentBytes = 256 << 10;         // with the kernel, and not sent
  static constexpr size_t kTurnBytes = 4 << 20;  // moved at a time, so that others get their turn
  static constexpr size_t kMaxParts = 64;

  using Flow = std::pair<ShardId, FrameType>;
  static Flow flow_of(ShardId shard, FrameType type);

  void arm_tick();
  void tick();
  void lost(const std::string& why);
  void take(std::string_view bytes);
  bool is_within_copy() const;
  void note_delay();
  void take_pong(uint64_t token);
  bool frame_next();
  void refill();
  IoResult write_frames(size_t skip);
  bool write_some(size_t* moved);
  void note_written(size_t bytes);
  void pump();
  MonoTime now() { return reactor_.clock().mono(); }

  Reactor& reactor_;
  std::unique_ptr<Conn> conn_;  // null: closed
  const LinkSession session_;
  const PeerOptions options_;
  PeerConnShared& shared_;
  PeerStats& stats_;
  Owner& owner_;
  Encoder encoder_;
  Decoder decoder_;
  TimerId tick_timer_ = 0;

  std::deque<Payload> urgent_;
  std::deque<Payload> bulk_;
  std::map<Flow, size_t> flow_bytes_;  // of the messages in bulk_
  size_t bulk_sent_ = 0;               // of the first one's bulk, framed
  std::deque<Frame> writing_;
  size_t written_ = 0;  // of the first one
  std::vector<iovec> parts_;
  size_t urgent_bytes_ = 0;   // in urgent_
  size_t bulk_bytes_ = 0;     // in bulk_, not framed
  size_t writing_bytes_ = 0;  // in writing_, not written
  bool write_failed_ = false;
  size_t busy_written_ = 0;  // what say_busy() has written of writing_, behind written_
  std::string busy_rest_;    // what say_busy() could not write yet

  MonoTime last_tick_at_;
  MonoTime heard_at_;  // the last whole frame
  MonoTime moved_at_;  // the last byte written, or the time when there was nothing to write
  MonoTime delayed_until_;
  uint64_t ping_ = 0;      // the last one's token
  bool ping_due_ = false;  // to be framed
  MonoTime ping_sent_at_;  // 0: no pong is expected
  std::optional<uint64_t> pong_due_;
};

}  // namespace holdfast

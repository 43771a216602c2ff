// ClientConn: one client of a server or of a gateway: its socket, its input until that is a
// request, its replies, its limits and its end. What becomes of requests is the derived class's.
//
// Requests are run from the buffer that all clients share; only an unfinished one is kept in a
// buffer of the client's own. Replies are written once at the end of the turn, as far as they may
// leave (Output).
//
// The requests of a client that is far behind with reading wait. One that reads nothing may be
// sending its whole pipeline first, and is served on as far as ClientMemory allows.
//
// Who sends no more (`printf ... | nc -N`) gets the answers to all that it sent. One that waits for
// others, for messages or for the end of a pause is taken for gone, and the rest is dropped.
//
// Threads: the reactor's only. Owned by Clients; closing is deferred to the end of the turn.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/input_buffer.h"
#include "base/net/net.h"
#include "options/options.h"
#include "resp/clients.h"
#include "resp/protocol/output.h"
#include "resp/protocol/parser.h"
#include "resp/protocol/reply_writer.h"

namespace holdfast {

struct ClientFacts;
struct Command;

enum class ReplyMode : uint8_t { kOn, kOff, kSkipNext, kSkip };

// What a client has set for itself, at a server and at a gateway alike; RESET puts it back.
struct ClientSettings {
  std::string name;
  int db = 0;                  // logical number
  bool reads_backups = false;  // READONLY
  ReplyMode reply_mode = ReplyMode::kOn;
  bool no_evict = false;
  bool no_touch = false;
};

class ClientConn : public ConnHandler, public ClientMemory::Client, public Intake::Sender {
 public:
  ClientConn(Clients& clients, uint64_t id, std::unique_ptr<Conn> conn);
  ~ClientConn() override;

  uint64_t id() const { return id_; }
  Conn& conn() const { return *conn_; }
  Clients& clients() const { return clients_; }

  Output output;
  ReplyWriter reply{&output};
  ClientSettings settings;
  std::string library_name, library_version;  // CLIENT SETINFO
  bool follows_redirects = false;             // CLIENT CAPA
  bool paused = false;                        // its next request waits for the end of CLIENT PAUSE
  bool listens_everywhere = false;            // GATEWAY LISTEN: other nodes tell it themselves
  bool is_stream = false;                     // It comes over a gateway's link.
  bool has_secret = false;          // It has cluster.secret, or is this process's gateway.
  std::unique_ptr<Address> origin;  // of the gateway's client for which it stands
  const Command* last_command = nullptr;

  // For showing to people. Rights follow from conn() as well.
  const Address& address() const { return origin != nullptr ? *origin : conn_->peer(); }

  int64_t created_ms() const { return created_ms_; }
  // When it last sent a request or took some of a reply.
  int64_t last_active_ms() const { return last_active_ms_; }
  // With what is being run, which may lie in the shared buffer.
  size_t query_buffer_bytes() const { return std::max(buffer_.size(), input_bytes_); }
  size_t query_buffer_capacity() const;
  // Replies that the kernel does not have yet, including those that a network thread holds.
  uint64_t unsent_bytes() const { return output.unsent_bytes() + conn_->queued().output; }
  // Memory for input and output, including the bytes that wait between threads.
  size_t buffer_memory() const;
  // Memory for what it has queued, watches or has subscribed to.
  virtual size_t state_memory() const { return 0; }
  // A client that has sent more, and cannot run it, is closed.
  virtual size_t query_buffer_limit() const;
  // Why a transaction that has grown from `before` to `bytes` is refused; empty if it is not.
  std::string_view refusal_of_queue(size_t before, size_t bytes);
  virtual ClientFacts facts() const = 0;

  void count_memory() final;
  uint64_t counted_memory() const final { return counted_.all; }
  bool flooded() const final { return counted_.apart == 0 && is_flood(counted_.all); }
  int64_t silent_ms(int64_t now_ms) final;
  bool may_be_evicted() const final { return !settings.no_evict; }
  void evict(std::string_view reason) final;
  void end_wait() override;
  bool is_awaited() const final { return may_run() && !resume_pending_; }

  // --- closing ---
  bool closing() const { return closing_ || close_after_reply_; }
  // Sends what is in the output, then closes. Further input is dropped.
  void close_after_reply();
  // Sends what is in the output, and then turns the connection into a gateway's link.
  void become_link() {
    becomes_link_ = true;
    close_after_reply();
  }
  // For Clients, when it frees the client; null unless it has become a link.
  std::unique_ptr<Conn> take_link() {
    return becomes_link_ && sent_all() ? std::move(conn_) : nullptr;
  }
  // At the end of this turn, output dropped.
  virtual void close_now(std::string_view reason);
  // For a client whose wait is about to end. It may have closed the connection although no read has
  // reported that yet, above all when a network thread reads it. Returns true if it has.
  bool close_if_gone();

  // --- reading, writing ---
  // Called whenever it could have changed whether there is room for more input.
  void update_reading() final { conn_->want_read(may_read()); }
  bool reads() const { return may_read() && may_run(); }
  // Runs what is buffered later in this turn or in the next.
  void resume_soon();
  void process_buffered();
  void prefetch_input(int pass) { prefetch(pass, buffer_.view()); }
  // Writes what may leave at the end of this turn.
  void flush_soon() {
    if (!flush_pending_) join_flushes();
  }
  void flush();
  // Lets the replies leave whose entries and rounds are committed.
  void release_replies();
  // All replies are with the kernel.
  bool sent_all() const { return output.empty() && !conn_->unsent(); }
  // The same within the turn, unless the client is behind with reading.
  void send_now() {
    if (!write_wanted_) flush();
  }
  // Called regularly: closes on idle timeout and on a soft output limit held too long.
  void check_limits(int64_t now_ms);
  // After a reply was appended: closes on the hard output limit. The reply in the making may be
  // larger than that by itself (a large value); what had piled up before it may not.
  void check_output_limit(uint64_t before_reply);
  // Closes on the hard output limit after a message that is no reply was appended.
  void check_push_limit(uint64_t before_push) {
    const uint64_t bytes = output.position() - before_push;
    check_piled_up(output.unsent_bytes() - bytes, bytes);
  }
  // Closes a client for which too many `bytes` wait. `pushed` is the size of a further message.
  void check_piled_up(uint64_t bytes, uint64_t pushed = 0);

  void on_readable() override;
  void on_writable() override { flush_soon(); }

  bool in_held_list = false;      // the server's own mark
  uint64_t touched_in_round = 0;  // that of Deliveries

 protected:
  // Runs the complete requests of `input`, as far as they may run; gives how many bytes they took.
  virtual size_t process(std::string_view input) = 0;
  // The client has requests to run that are not in the buffer.
  virtual bool keeps_requests() const { return false; }
  // Replies that were held may leave now.
  virtual void on_released() {}
  // Its next request may run.
  virtual bool may_run() const = 0;
  // The client's next request gains by waiting for those of others (Clients::gather).
  virtual bool gains_by_prefetch() const { return false; }
  // Input has come while may_run() is false.
  virtual void input_waits() {}
  // The client sends no more. It is closed next if it waits for others.
  virtual void input_ends() {}
  // More may be kept of what it sends while that cannot run.
  virtual bool has_room() const = 0;
  // All that it sent and that can run has been run and answered.
  virtual bool answered() const = 0;
  // It waits for others, or listens.
  virtual bool waits_for_others() const = 0;
  // It may be closed for doing nothing.
  virtual bool is_idle() const = 0;

  bool resume_pending() const { return resume_pending_; }
  bool input_ended() const { return input_ended_; }
  // While this is true, no request may run.
  bool waits_for_readers() const { return waits_for_ != Readers::kNone; }
  bool waits_for_itself() const { return waits_for_ == Readers::kItself; }
  // After a command that has left it behind with reading.
  void wait_for_itself();
  // After a command that has published, while ClientMemory::slows_publishers().
  void wait_for_subscribers();

  RequestParser parser_;
  int64_t last_active_ms_;

 private:
  // So that one cannot starve the others.
  static constexpr size_t kReadsPerTurn = 4;
  static constexpr size_t kReadPerTurn = 1 << 20;
  static constexpr size_t kMaxWriteParts = 64;      // chunks in one system call
  static constexpr uint64_t kWriteBytes = 1 << 20;  // likewise
  static constexpr uint64_t kWrittenPerTurn = 4 << 20;
  // Who sends no more may still read, or be gone: it is waited for as long.
  static constexpr int64_t kLingerMs = 10'000;
  // So many replies may be unsent, and then so many requests unread, before the client has to wait.
  static constexpr uint64_t kAheadBytes = 4 << 20;
  static constexpr size_t kWaitingInputBytes = 1 << 20;
  static constexpr int64_t kSilentMs = 500;

  enum class Readers : uint8_t { kNone, kItself, kSubscribers };

  bool input_is_full() const { return waits_for_readers() && buffer_.size() >= kWaitingInputBytes; }
  bool may_read() const {
    return !closing_ && !input_ended_ && !clients_.stopping() && !input_is_full() &&
           !waits_for_intake() && has_room();
  }
  bool is_flood(uint64_t backlog) const { return pushed_bytes_ > backlog / 2; }
  bool all_answered() const { return !waits_for_readers() && answered(); }
  uint64_t most_ahead() const;
  bool runs_ahead(int64_t now_ms);
  IoResult read_more(std::string_view* input);
  bool waits_to_prefetch(std::string_view input);
  void claim_room(size_t used);
  void refuse_tls();
  void join_flushes();
  void end_input();
  void note_backlog();
  void note_reading(int64_t now_ms);
  bool does_nothing() const;
  void drop_input(std::string_view input, size_t used);
  bool query_buffer_over_limit(size_t added);

  Clients& clients_;
  const uint64_t id_;
  std::unique_ptr<Conn> conn_;
  const int64_t created_ms_;
  InputBuffer buffer_;       // an unfinished or not yet parsed request
  size_t input_bytes_ = 0;   // that process() is at
  size_t largest_bulk_ = 0;  // the longest argument in buffer_ that was seen unfinished

  bool input_ended_ = false;  // the client sends no more
  bool closing_ = false;
  bool close_after_reply_ = false;
  bool becomes_link_ = false;
  bool write_wanted_ = false;
  bool flush_pending_ = false;
  bool resume_pending_ = false;
  int64_t soft_limit_since_ms_ = 0;
  uint64_t delivered_ = 0;     // bytes of replies that the client had taken at the last look
  int64_t read_ms_ = 0;        // when it last took some
  int64_t sent_ms_ = 0;        // when it last had an excuse: it was still sending
  uint64_t pushed_bytes_ = 0;  // since it fell behind
  Readers waits_for_ = Readers::kNone;
  bool sends_first_ = false;  // It does not read before all of its pipeline is sent.
  ClientMemory::Amount counted_;
};

}  // namespace holdfast

// SourceConn: a connection to a Redis or Valkey whose replica we are, as one that only brings
// commands, so that an ordinary session can carry them out.
//
// It asks for the stream behind what is here already. If that is gone it asks for a copy of
// everything, which comes as an RDB file, and makes commands of that; what the session has to know
// comes in between (REPLCONF COPY-BEGINS, COPY-ENDS, CONTINUES).
//
// A copy that would replace data goes to an IncomingCopy first, and becomes commands only when all
// of it has come and has been checked.
//
// Bounds: of a copy, one small key or one piece of a large one is in memory, as it came and as
// commands. The rest waits at the source, which may lose patience (its client-output-buffer-limit).
//
// Threads: the reactor's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/lifetime.h"
#include "base/net/net.h"
#include "base/reactor/reactor.h"
#include "resp/command.h"
#include "resp/protocol/sync_reader.h"
#include "server/sync/followed.h"
#include "server/sync/incoming_copy.h"
#include "store/rdb/rdb_file.h"
#include "store/rdb/rdb_key_command.h"

namespace holdfast {

// What is known of a stream by who carries it out.
struct SourceStream {
  enum class State : uint8_t {
    kGreets,
    kReceives,  // A copy goes to the IncomingCopy, and the old data is still here.
    kReceived,  // All of it is there. Whoever runs the stream sets kCopies to have it loaded.
    kCopies,
    kFollows,
  };

  // The source's resp.max_bulk_bytes bounds the strings in a value that it sends, and ours does
  // not. This is the most that the option can be.
  static constexpr uint64_t kMaxBulkBytes = uint64_t{1} << 30;

  // The session calls note() before it runs a request of `bytes`, whose `command` is null if it is
  // unknown. If the request starts over, go_back() gets the result.
  struct Offsets {
    uint64_t all = 0, changed = 0;
  };
  Offsets note(const Command* command, uint64_t bytes);
  void go_back(const Offsets& before) {
    at.offset = before.all;
    changed_offset = before.changed;
  }

  State state = State::kGreets;
  Followed at;                  // behind the newest command
  uint64_t changed_offset = 0;  // behind the newest command that was no question
  bool no_such_db = false;      // the newest SELECT failed: what follows is for nowhere
  bool heard = false;           // something came since somebody last looked
  bool looks_again = false;     // at a large key that may be whole by now
  // A command has failed for a reason of this server's own, so only a new copy brings its result.
  bool needs_copy = false;
  bool awaits_copies = false;  // The next request waits for the copies of this server to end.
  // It was asked to take over from this server, or may have been; it has said no.
  bool asked_to_lead = true, declined = false;
  uint64_t copied = 0;
  // Of the copy that has been received: its stream, and its keys, libraries and indexes.
  std::string received_id;
  uint64_t received_items = 0;
  uint64_t copy_name = 0;  // IncomingCopy::name_of() the copy that is being loaded
  // The entry of the source's log up to which another member has sent everything, as EPOCH:SEQ:CRC.
  // This entry counts only while `at` names no stream.
  std::string behind;
  std::string problem;  // why the source does not serve us; empty: it does, or was not asked yet
};

struct SourceTerms {
  std::string user, password;
  std::string own_host = {};  // where clients find this server; empty: where it comes from
  uint16_t own_port = 0;
  uint64_t max_value_bytes = 512ULL << 20;  // that a session takes
  std::function<void(Task)> post = {};      // to the reactor
  // Where a copy waits until it is whole; null: it is loaded as it comes. It outlives the reading.
  IncomingCopy* incoming = nullptr;
  std::function<void()> on_received = {};  // The state has become kReceived.
};

class SourceConn final : public Conn, private ConnHandler {
 public:
  // Without `conn`, it loads the whole copy that terms.incoming has, and then ends.
  SourceConn(std::unique_ptr<Conn> conn, SourceTerms terms, std::shared_ptr<SourceStream> stream);

  void set_handler(ConnHandler* handler) override { handler_ = handler; }
  IoResult read(char* out, size_t capacity) override;
  IoResult writev(std::span<const iovec> parts) override;
  void want_read(bool on) override;
  void want_write(bool on) override;
  void set_keepalive(int seconds) override { conn_->set_keepalive(seconds); }
  bool unsent() const override { return conn_->unsent(); }
  const Address& peer() const override { return conn_->peer(); }
  const Address& local() const override { return conn_->local(); }
  int fd() const override { return conn_->fd(); }

 private:
  enum class Phase : uint8_t { kGreets, kWaitsForCopy, kCopies, kCompletes, kStreams, kRefused };

  void on_readable() override { handler_->on_readable(); }
  void on_writable() override;
  bool leads_next() const;
  void ask();
  IoResult give(char* out, size_t capacity);
  bool read_raw(IoResult* result);
  void read_incoming();
  void closed();
  bool receives() const { return stream_->state == SourceStream::State::kReceives; }
  bool waits_to_load() const { return stream_->state == SourceStream::State::kReceived; }
  void call_soon();
  bool advance();
  bool take_reply();
  void answered(std::string_view reply);
  void begin_copy(std::string_view reply);
  void go_on();
  void expect_copy(std::string_view length);
  bool take_some();
  void take_key(bool large);
  void take_piece(bool last);
  void leave_out(const std::string& why);
  bool take_completion();
  void consume(size_t size);
  void keep(std::string_view bytes);
  void end_copy();
  void refuse(std::string why);

  bool loads_;  // The bytes come from terms_.incoming.
  const std::unique_ptr<Conn> conn_;
  const SourceTerms terms_;
  const std::shared_ptr<SourceStream> stream_;
  ConnHandler* handler_ = nullptr;
  bool wants_read_ = true, wants_write_ = false;
  bool called_ = false;  // on_readable() is on its way, though the socket may be empty
  Phase phase_ = Phase::kGreets;
  std::vector<std::vector<std::string_view>> questions_;
  std::string own_port_, next_offset_;  // words of them
  size_t asked_ = 0;
  bool asked_before_ = false;  // to take over, with no answer
  std::string to_send_;
  std::string raw_;       // read and not looked at
  size_t look_from_ = 0;  // so many bytes of that: a large key is not looked at each time
  std::string made_;      // commands for the session
  size_t given_ = 0;      // of them
  SyncReader sync_;
  uint64_t loaded_ = 0;  // bytes of terms_.incoming
  std::string behind_;   // what came after the copy that is being loaded
  RdbFile file_;
  RdbKeyCommand key_;
  int db_ = 0;
  Lifetime lifetime_;
};

}  // namespace holdfast

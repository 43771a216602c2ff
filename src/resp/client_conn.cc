// See client_conn.h.
#include "resp/client_conn.h"

#include <algorithm>
#include <cstring>
#include <new>
#include <utility>

#include "base/log.h"

namespace holdfast {
namespace {

constexpr char kTlsHandshake = 0x16;  // no request begins so
constexpr std::string_view kClosedByClient = "the client closed the connection";

// While it runs, a request or transaction is copied into the data, the log and the engine's
// buffers.
constexpr size_t kCopiesOfRequest = 3;

// Free memory is looked at only each time that a client's requests have grown by some amount.
bool has_grown_much(size_t before, size_t bytes) {
  constexpr size_t kStepBytes = 256 << 10;
  return bytes / kStepBytes > before / kStepBytes;
}

}  // namespace

ClientConn::ClientConn(Clients& clients, uint64_t id, std::unique_ptr<Conn> conn)
    : last_active_ms_(clients.clock().wall_ms()),
      clients_(clients),
      id_(id),
      conn_(std::move(conn)),
      created_ms_(last_active_ms_) {
  clients_.memory().add(id_, *this);
  conn_->set_handler(this);
}

ClientConn::~ClientConn() {
  clients_.memory().remove(id_, counted_);
  clients_.intake().release(*this);
}

size_t ClientConn::query_buffer_capacity() const {
  return input_bytes_ > buffer_.size() ? Clients::kReadBufferBytes : buffer_.capacity();
}

size_t ClientConn::buffer_memory() const {
  const Conn::Queued queued = conn_->queued();
  return query_buffer_capacity() + output.allocated_bytes() + queued.input + queued.output;
}

// A client that is closed has nothing, because it is freed at the end of the turn.
void ClientConn::count_memory() {
  ClientMemory::Amount now;
  const size_t borrowed = query_buffer_capacity() - buffer_.capacity();  // all clients' buffer
  if (!closing_) now = {buffer_memory() - borrowed + state_memory(), output.shared_bytes()};
  if (now.all >= ClientMemory::kBehindBytes && clients_.memory().has_own_limit(client_class())) {
    now.apart = now.all - now.shared;
  } else if (is_flood(now.all)) {
    now.flood = now.all - now.shared;
  } else if (output.allocated_bytes() >= ClientMemory::kBehindBytes && !closing_ &&
             client_class() == ClientClass::kNormal && !sends_first_) {
    now.unread = output.allocated_bytes();
  }
  clients_.memory().count(&counted_, now);
}

void ClientConn::evict(std::string_view reason) {
  ++clients_.stats.evicted;
  log_warning("client closed: " + std::string(reason),
              {{"client", id_}, {"address", address().to_string()}, {"bytes", counted_.all}});
  close_now(reason);
  count_memory();
}

// --- waiting for readers ---

uint64_t ClientConn::most_ahead() const {
  return clients_.memory().crowded() ? ClientMemory::kBehindBytes : kAheadBytes;
}

bool ClientConn::runs_ahead(int64_t now_ms) {
  if (!write_wanted_ || now_ms - read_ms_ <= kSilentMs) return false;
  if (sends_first_) sent_ms_ = now_ms;
  return clients_.memory().may_grow(id_, sends_first_, now_ms);
}

// A subscriber or a replica is behind with more than its own replies, and must be heard.
void ClientConn::wait_for_itself() {
  if (output.unsent_bytes() < most_ahead() || client_class() != ClientClass::kNormal) return;
  if (runs_ahead(clients_.clock().wall_ms())) return;
  waits_for_ = Readers::kItself;
  flush_soon();
}

void ClientConn::wait_for_subscribers() {
  if (carries_others() || waits_for_readers()) return;
  waits_for_ = Readers::kSubscribers;
  clients_.memory().wake_later(id_);
}

void ClientConn::end_wait() {
  if (std::exchange(waits_for_, Readers::kNone) != Readers::kNone) resume_soon();
}

int64_t ClientConn::silent_ms(int64_t now_ms) {
  if (!write_wanted_) return 0;
  note_reading(now_ms);
  return now_ms - std::max(read_ms_, sent_ms_);
}

// --- input ---

// Reads behind what is kept of an unfinished request: in the shared buffer when it all fits there,
// else (a large argument) in the client's own.
IoResult ClientConn::read_more(std::string_view* input) {
  constexpr size_t kBuffer = Clients::kReadBufferBytes;
  const size_t had = buffer_.size();
  const size_t wanted = parser_.bytes_wanted();
  if (std::max(had, wanted) <= kBuffer / 2) {
    char* shared = clients_.read_buffer.get();
    if (had > 0) std::memcpy(shared, buffer_.data(), had);
    const IoResult result = conn_->read(shared + had, kBuffer - had);
    if (result.kind == IoResult::kDone) *input = {shared, had + result.bytes};
    return result;
  }
  // As the argument arrives, not on the client's word alone.
  const size_t most = std::clamp(had, kBuffer, kReadPerTurn);
  const size_t room = wanted > had ? std::min(wanted - had, most) : kBuffer;
  // Address space for further arguments spares a copy, but `ulimit -v` may make it scarce.
  // It also covers the read that passes the limit, which would otherwise copy the whole buffer.
  constexpr size_t kArguments = 16;
  const size_t reserved =
      std::min(kArguments * std::max(had, wanted), query_buffer_limit() + kReadPerTurn);
  char* place = nullptr;
  try {
    place = buffer_.room(room, reserved);
  } catch (const std::bad_alloc&) {
    evict("there is no memory for its request");
    return {IoResult::kWouldBlock, 0};
  }
  const IoResult result = conn_->read(place, room);
  if (result.kind == IoResult::kDone) buffer_.added(result.bytes);
  *input = buffer_.view();
  return result;
}

// A pipeline has enough keys of its own to prefetch.
bool ClientConn::waits_to_prefetch(std::string_view input) {
  constexpr size_t kShortRequest = 256;
  if (input.size() > kShortRequest || !buffer_.empty() || !may_run() || !gains_by_prefetch() ||
      !clients_.gather(*this)) {
    return false;
  }
  buffer_.assign(input);
  resume_pending_ = true;
  return true;
}

// After `used` bytes of the input have run. Whoever carries other clients' requests must not wait.
void ClientConn::claim_room(size_t used) {
  if (has_claim() && (used > 0 || buffer_.empty())) clients_.intake().release(*this);
  if (buffer_.empty() || !may_run() || carries_others()) return;
  if (std::max(buffer_.size(), parser_.bytes_wanted()) <= Intake::kFreeBytes) return;
  clients_.intake().claim(*this, buffer_.size());
}

void ClientConn::on_readable() {
  size_t bytes = 0;
  for (size_t reads = 0; reads < kReadsPerTurn && bytes < kReadPerTurn && may_read(); ++reads) {
    std::string_view input;
    const IoResult result = read_more(&input);
    if (result.kind == IoResult::kWouldBlock) return;
    if (result.kind == IoResult::kClosed) return end_input();
    clients_.stats.input_bytes += result.bytes;
    bytes += result.bytes;
    if (input[0] == kTlsHandshake) return refuse_tls();
    if (waits_to_prefetch(input)) return;
    input_bytes_ = input.size();
    if (!may_run()) input_waits();
    const size_t used = may_run() ? process(input) : 0;
    drop_input(input, closing() ? input.size() : used);
    if (has_claim() || !buffer_.empty()) claim_room(used);
    if (parser_.bytes_wanted() > 0) buffer_.sum(parser_.bulk_at(), parser_.bulk_bytes());
    if (!buffer_.empty() && query_buffer_over_limit(result.bytes)) return;
    if (buffer_.size() + counted_.all > 0 || bytes >= Output::kChunkBytes) count_memory();
    // A short read means that the socket is empty: do not ask again.
    if (result.bytes < Clients::kReadBufferBytes / 2 && parser_.bytes_wanted() == 0) break;
  }
  if (!closing_) update_reading();
}

void ClientConn::refuse_tls() {
  const Address& from = conn_->peer();
  if (clients_.refused_tls.may_say(from.host, clients_.clock().mono())) {
    log_warning("client closed: it speaks TLS, and there is no certificate; set tls.cert_file",
                {{"client", id_}, {"address", from.to_string()}});
  }
  close_now("TLS");
}

void ClientConn::end_input() {
  input_ends();
  if ((all_answered() && sent_all()) || paused || waits_for_others())
    return close_now(kClosedByClient);
  input_ended_ = true;
  update_reading();
  flush_soon();
}

size_t ClientConn::query_buffer_limit() const { return clients_.options().resp_query_buffer_bytes; }

std::string_view ClientConn::refusal_of_queue(size_t before, size_t bytes) {
  if (bytes > query_buffer_limit()) return "ERR this transaction is too large";
  if (!has_grown_much(before, bytes)) return {};
  count_memory();
  return clients_.memory().has_free(kCopiesOfRequest * bytes)
             ? ""
             : "OOM this transaction needs more memory than is free: split it";
}

// A large string is never copied. Intake bounds how many smaller requests arrive at a time.
bool ClientConn::query_buffer_over_limit(size_t added) {
  const size_t bytes = buffer_.size() + parser_.partial_arguments() * sizeof(std::string_view);
  largest_bulk_ = std::max(largest_bulk_, parser_.bulk_bytes());
  // Only a source has a limit of its own, and its requests cannot be refused.
  const bool may_refuse = query_buffer_limit() == ClientConn::query_buffer_limit();
  if (may_refuse && bytes > Allowance::kUnasked && has_grown_much(bytes - added, bytes) &&
      !clients_.memory().has_free(kCopiesOfRequest * (bytes - std::min(bytes, largest_bulk_)))) {
    evict("there is no memory for its request");
    return true;
  }
  if (bytes <= query_buffer_limit()) return false;
  ++clients_.stats.query_buffer_closed;
  log_warning("client closed: its query buffer is over resp.query_buffer_bytes",
              {{"client", id_}, {"address", address().to_string()}});
  close_now("query buffer limit");
  return true;
}

// Keeps what is behind the first `used` bytes of `input` (the shared buffer or buffer_ itself).
void ClientConn::drop_input(std::string_view input, size_t used) {
  input_bytes_ = 0;
  if (used > 0) largest_bulk_ = 0;
  if (used == input.size()) {
    buffer_.clear();  // an idle client costs no buffer
  } else if (input.data() == buffer_.data()) {
    buffer_.drop_front(used);
  } else {
    buffer_.assign(input.substr(used));
  }
}

void ClientConn::resume_soon() {
  if (std::exchange(resume_pending_, true)) return;
  clients_.resume_later(*this);
}

void ClientConn::process_buffered() {
  resume_pending_ = false;
  if ((!buffer_.empty() || keeps_requests()) && may_run()) {
    input_bytes_ = buffer_.size();
    const size_t used = process(buffer_.view());
    drop_input(buffer_.view(), closing() ? buffer_.size() : used);
    claim_room(used);
  }
  if (input_ended_) {  // what has just run may have begun to wait for others
    send_now();
    end_input();
  }
  if (!closing_) update_reading();
}

// --- closing ---

void ClientConn::close_after_reply() {
  if (closing()) return;
  close_after_reply_ = true;
  flush_soon();
}

void ClientConn::close_now(std::string_view reason) {
  if (closing_) return;
  closing_ = true;
  log_debug("client closed", {{"client", id_}, {"reason", reason}});
  conn_->want_read(false);
  conn_->want_write(false);
  clients_.to_free.push_back(this);
}

bool ClientConn::close_if_gone() {
  if (conn_->peer_closed()) close_now(kClosedByClient);
  return closing_;
}

// --- output ---

void ClientConn::join_flushes() {
  flush_pending_ = true;
  clients_.to_flush.push_back(this);
}

void ClientConn::release_replies() {
  const uint64_t before = output.released();
  output.release([](const CommitPoint& what) { return what.committed(); });
  if (output.released() != before) on_released();
}

void ClientConn::flush() {
  flush_pending_ = false;
  if (closing_) return;
  release_replies();
  iovec parts[kMaxWriteParts];
  const Bytes* owners[kMaxWriteParts];
  bool full = false;
  for (uint64_t written = 0; !full;) {
    const size_t count = output.gather(parts, kWriteBytes, owners);
    if (count == 0) break;
    IoResult result = conn_->write_shared({parts, count}, {owners, count});
    if (result.kind == IoResult::kClosed) {
      if (buffer_.empty() || all_answered() || paused || waits_for_others()) {
        return close_now(kClosedByClient);
      }
      // Requests that have arrived still run, as they would have if none had had to wait.
      result.bytes = 0;
      for (size_t i = 0; i < count; ++i) result.bytes += parts[i].iov_len;
    }
    full = result.kind == IoResult::kWouldBlock;
    if (full) break;
    last_active_ms_ = read_ms_ = clients_.clock().wall_ms();
    clients_.stats.output_bytes += result.bytes;
    output.consume(result.bytes);
    written += result.bytes;
    full = written >= kWrittenPerTurn && !output.empty();  // the rest has its turn
  }
  if (output.empty()) pushed_bytes_ = 0;
  if (counted_.all > 0 || !output.empty()) count_memory();
  if (waits_for_ == Readers::kItself && output.unsent_bytes() < most_ahead() / 2) end_wait();
  const bool runs = input_bytes_ > 0;
  const bool ends = close_after_reply_ || (input_ended_ && !runs && all_answered());
  if (ends && sent_all()) return close_now("closed by the server");
  if (ends && output.empty()) full = true;  // the connection has a rest of it
  if (full != write_wanted_) {
    write_wanted_ = full;
    sends_first_ = false;
    read_ms_ = clients_.clock().wall_ms();
    conn_->want_write(full);
  }
}

// Most outputs are below every limit, and then the client's class need not be asked for.
void ClientConn::check_output_limit(uint64_t before_reply) {
  const uint64_t unsent = output.unsent_bytes();
  const auto may_exceed = [unsent](const OutputLimit& limit) {
    return limit.hard_bytes != 0 && unsent > limit.hard_bytes;
  };
  if (2 * unsent >= ClientMemory::kBehindBytes || write_wanted_ ||
      std::ranges::any_of(clients_.options().resp_output_limits, may_exceed)) {
    check_piled_up(unsent - (output.position() - before_reply));
  }
}

void ClientConn::check_piled_up(uint64_t bytes, uint64_t pushed) {
  if (bytes >= ClientMemory::kBehindBytes) pushed_bytes_ += pushed;
  if (bytes + output.unsent_bytes() >= ClientMemory::kBehindBytes) note_backlog();
  const OutputLimit& limit =
      clients_.options().resp_output_limits[static_cast<size_t>(client_class())];
  if (write_wanted_) bytes += conn_->queued().output;  // otherwise it is on its way out
  if (closing_ || limit.hard_bytes == 0 || bytes <= limit.hard_bytes) return;
  ++clients_.stats.output_buffer_closed;
  log_warning("client closed: it does not read its replies",
              {{"client", id_}, {"address", address().to_string()}, {"unsent_bytes", bytes}});
  output.clear();
  close_now("output limit");
}

// A turn may add much to the outputs before any is written, so they are counted as they grow.
void ClientConn::note_backlog() {
  if (output.allocated_bytes() > counted_.all) count_memory();
  if (flooded() && may_be_evicted() && client_class() == ClientClass::kPubSub) {
    clients_.memory().subscriber_lags();
  }
}

// The kernel keeps megabytes of a reply, so a slow reader can go for a long time without a write.
void ClientConn::note_reading(int64_t now_ms) {
  const uint64_t unsent = unsent_bytes();
  if (unsent == 0) return;
  const uint64_t delivered = output.position() - unsent - conn_->undelivered();
  if (delivered != std::exchange(delivered_, delivered)) last_active_ms_ = read_ms_ = now_ms;
}

// A client is not idle while it is the server that keeps it waiting.
bool ClientConn::does_nothing() const {
  return is_idle() && !output.held() && !resume_pending_ && !waits_for_intake() &&
         (may_run() || closing() || waits_for_ == Readers::kItself);
}

void ClientConn::check_limits(int64_t now_ms) {
  const Options& options = clients_.options();
  const int64_t timeout_ms = options.resp_idle_timeout_s * 1000;
  if (input_ended_ || timeout_ms > 0) note_reading(now_ms);
  if (waits_for_ == Readers::kItself) {
    note_reading(now_ms);
    if (write_wanted_ && now_ms - read_ms_ > kSilentMs && input_is_full()) sends_first_ = true;
    if (runs_ahead(now_ms)) end_wait();
  }
  const int64_t idle_ms = now_ms - last_active_ms_;
  if (input_ended_ && idle_ms > kLingerMs) return close_now(kClosedByClient);
  if (timeout_ms > 0 && idle_ms > timeout_ms && does_nothing()) return close_now("idle timeout");
  const OutputLimit& limit = options.resp_output_limits[static_cast<size_t>(client_class())];
  if (limit.soft_bytes == 0 || unsent_bytes() <= limit.soft_bytes) {
    soft_limit_since_ms_ = 0;
  } else if (soft_limit_since_ms_ == 0) {
    soft_limit_since_ms_ = now_ms;
  } else if (now_ms - soft_limit_since_ms_ > limit.soft_seconds * 1000) {
    ++clients_.stats.output_buffer_closed;
    output.clear();
    close_now("soft output limit");
  }
}

}  // namespace holdfast

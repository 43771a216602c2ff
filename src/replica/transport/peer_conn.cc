// See peer_conn.h.
#include "replica/transport/peer_conn.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace holdfast {

PeerConn::PeerConn(Reactor& reactor, std::unique_ptr<Conn> conn, const LinkSession& session,
                   const PeerOptions& options, PeerConnShared& shared, PeerStats& stats,
                   Owner& owner)
    : reactor_(reactor),
      conn_(std::move(conn)),
      session_(session),
      options_(options),
      shared_(shared),
      stats_(stats),
      owner_(owner),
      encoder_(session),
      decoder_(session) {
  HF_ASSERT(options_.silence_ms >= 2 * options_.ping_ms);
  last_tick_at_ = heard_at_ = moved_at_ = now();
  conn_->set_handler(this);
  conn_->limit_unsent(kUnsentBytes);
}

PeerConn::~PeerConn() { close(); }

void PeerConn::start(std::string_view early) {
  const auto self = shared_from_this();
  arm_tick();
  {
    const std::lock_guard lock(shared_.sending);
    shared_.open.push_back(this);
  }
  conn_->want_read(true);
  ping_due_ = true;  // the round trip is known soon, and the other side hears us
  pump();
  if (!early.empty()) take(early);
}

void PeerConn::close() {
  reactor_.cancel(std::exchange(tick_timer_, 0));
  if (!conn_) return;
  const std::lock_guard lock(shared_.sending);
  std::erase(shared_.open, this);
  conn_.reset();
}

void PeerConn::lost(const std::string& why) {
  close();
  owner_.on_lost(why);
}

// --- time ---

void PeerConn::arm_tick() {
  tick_timer_ = reactor_.run_after(from_ms(options_.ping_ms), [this] { tick(); });
}

void PeerConn::tick() {
  const auto self = shared_from_this();
  const MonoTime now = this->now();
  const Duration late = now - std::exchange(last_tick_at_, now) - from_ms(options_.ping_ms);
  if (late > from_ms(options_.ping_ms)) heard_at_ = moved_at_ = now;
  if (writing_.empty()) moved_at_ = now;
  const Duration limit = from_ms(options_.silence_ms);
  if (now - heard_at_ > limit) return lost("silent");
  if (now - moved_at_ > limit) return lost("does not read");
  arm_tick();
  if (ping_sent_at_ == MonoTime()) ping_due_ = true;
  pump();
}

void PeerConn::take_pong(uint64_t token) {
  if (token != ping_ || ping_sent_at_ == MonoTime()) return;
  const int64_t rtt_us = std::max<int64_t>(1, (now() - std::exchange(ping_sent_at_, {})) / 1us);
  stats_.rtt_us = stats_.rtt_us == 0 ? rtt_us : stats_.rtt_us + (rtt_us - stats_.rtt_us) / 8;
  owner_.on_pong();
}

// --- reading ---

void PeerConn::on_readable() {
  const auto self = shared_from_this();
  for (size_t moved = 0; conn_ && moved < kTurnBytes;) {
    const IoResult got = conn_->read(shared_.read_buffer.data(), shared_.read_buffer.size());
    if (got.kind == IoResult::kWouldBlock) break;
    if (got.kind == IoResult::kClosed) return lost("the other side closed the connection");
    moved += got.bytes;
    stats_.bytes_in += got.bytes;
    take({shared_.read_buffer.data(), got.bytes});
    if (got.bytes < shared_.read_buffer.size()) break;  // the socket is empty
  }
  if (conn_ && pong_due_) pump();
}

void PeerConn::take(std::string_view bytes) {
  decoder_.feed(bytes);
  const uint64_t before = decoder_.frames();
  while (conn_) {
    switch (decoder_.next()) {
      case Decoder::Got::kMore:
        if (decoder_.frames() == before) return;
        heard_at_ = now();
        if (is_within_copy()) note_delay();
        return;
      case Decoder::Got::kMessage:
        ++stats_.messages_in;
        if (std::holds_alternative<Busy>(decoder_.message().body)) {
          moved_at_ = now();  // it takes nothing meanwhile
          note_delay();
        } else if (!is_within_copy()) {
          delayed_until_ = {};  // Whoever sends other messages has ended its long task.
        }
        owner_.on_message(std::move(decoder_.message()));
        break;
      case Decoder::Got::kPing:
        pong_due_ = decoder_.token();
        break;
      case Decoder::Got::kPong:
        take_pong(decoder_.token());
        break;
      case Decoder::Got::kBroken:
        return lost(decoder_.error().message());
    }
  }
}

bool PeerConn::is_within_copy() const {
  return decoder_.is_within(FrameType::kSnapshotChunk) || decoder_.is_within(FrameType::kPulled) ||
         decoder_.is_within(FrameType::kTransactionStep);
}

bool PeerConn::is_delayed() const {
  const bool sends_step = bulk_sent_ > 0 && bulk_.front().type == FrameType::kTransactionStep;
  return sends_step || reactor_.clock().mono() < delayed_until_;
}

void PeerConn::note_delay() { delayed_until_ = now() + from_ms(options_.silence_ms); }

// --- writing ---

PeerConn::Flow PeerConn::flow_of(ShardId shard, FrameType type) {
  const bool of_snapshot = type == FrameType::kSnapshotBegin || type == FrameType::kSnapshotEnd;
  return {shard, of_snapshot ? FrameType::kSnapshotChunk : type};
}

// Published messages have no window that bounds them, so they get half of the queue and no more.
// Any other flow may have at least one message waiting.
bool PeerConn::has_room(ShardId shard, FrameType type) const {
  const auto flow = flow_bytes_.find(flow_of(shard, type));
  const size_t own = flow == flow_bytes_.end() ? 0 : flow->second;
  if (type == FrameType::kPublished) return own <= options_.max_queue_bytes / 2;
  const size_t share = type == FrameType::kPrepare ? options_.log_share_bytes : 0;
  return own <= share || queued_bytes() < options_.max_queue_bytes;
}

bool PeerConn::send(Payload payload) {
  HF_ASSERT(conn_ != nullptr);
  const size_t size = payload.size();
  if (urgent(payload.type)) {
    if (urgent_bytes_ + size > kMaxUrgentQueueBytes) return false;
    urgent_bytes_ += size;
    urgent_.push_back(std::move(payload));
  } else {
    if (!has_room(payload.shard, payload.type)) return false;
    flow_bytes_[flow_of(payload.shard, payload.type)] += size;
    bulk_bytes_ += size;
    bulk_.push_back(std::move(payload));
  }
  ++stats_.messages_out;
  return true;
}

// Frames what should leave next; false when nothing waits.
bool PeerConn::frame_next() {
  if (pong_due_) {
    writing_.push_back(encoder_.ping(FrameType::kPong, *std::exchange(pong_due_, std::nullopt)));
  } else if (ping_due_) {
    ping_due_ = false;
    ping_sent_at_ = now();
    writing_.push_back(encoder_.ping(FrameType::kPing, ++ping_));
  } else if (!urgent_.empty()) {
    size_t sent = 0;
    writing_.push_back(encoder_.next(urgent_.front(), &sent));
    urgent_bytes_ -= urgent_.front().size();
    urgent_.pop_front();
  } else if (!bulk_.empty()) {
    const size_t before = bulk_sent_;
    writing_.push_back(encoder_.next(bulk_.front(), &bulk_sent_));
    if (bulk_sent_ == Encoder::kAllSent) {
      const Payload& framed = bulk_.front();
      flow_bytes_[flow_of(framed.shard, framed.type)] -= framed.size();
      bulk_bytes_ -= framed.size() - before;
      bulk_sent_ = 0;
      bulk_.pop_front();
    } else {
      bulk_bytes_ -= bulk_sent_ - before;
    }
  } else {
    return false;
  }
  writing_bytes_ += writing_.back().size();
  return true;
}

void PeerConn::refill() {
  while (writing_bytes_ < kWriteAheadBytes && frame_next()) continue;
}

IoResult PeerConn::write_frames(size_t skip) {
  parts_.clear();
  for (const Frame& frame : writing_) {
    if (parts_.size() + 3 > kMaxParts) break;
    if (skip < frame.size()) frame.append_to(parts_, skip);
    skip -= std::min(skip, frame.size());
  }
  return conn_->writev(parts_);
}

// False when no more can be written now.
bool PeerConn::write_some(size_t* moved) {
  const IoResult put = write_frames(written_);
  if (put.kind != IoResult::kDone) {
    // The next read tells why, and what came before the end.
    write_failed_ = put.kind == IoResult::kClosed;
    return false;
  }
  *moved += put.bytes;
  note_written(put.bytes);
  return true;
}

void PeerConn::note_written(size_t bytes) {
  HF_ASSERT(bytes <= writing_bytes_);
  stats_.bytes_out += bytes;
  writing_bytes_ -= bytes;
  moved_at_ = now();
  written_ += bytes;
  while (!writing_.empty() && written_ >= writing_.front().size()) {
    written_ -= writing_.front().size();
    writing_.pop_front();
  }
}

void PeerConn::pump() {
  const std::lock_guard lock(shared_.sending);
  if (!conn_ || write_failed_) return;
  if (busy_written_ > 0) note_written(std::exchange(busy_written_, 0));
  if (!busy_rest_.empty()) {
    writing_bytes_ += busy_rest_.size();
    writing_.push_back({std::exchange(busy_rest_, {})});
  }
  if (writing_.empty()) moved_at_ = now();
  size_t moved = 0;
  do {
    refill();
  } while (!writing_.empty() && moved < kTurnBytes && write_some(&moved));
  conn_->want_write(!writing_.empty() && !write_failed_);
}

void PeerConn::say_busy(const Payload& busy) {
  if (write_failed_) return;
  // The reactor reads the queue's size without the lock, so only pump() takes frames off it.
  while (busy_written_ < writing_bytes_) {
    const IoResult put = write_frames(written_ + busy_written_);
    if (put.kind != IoResult::kDone) return;
    busy_written_ += put.bytes;
  }
  size_t sent = 0;
  if (busy_rest_.empty()) busy_rest_ = encoder_.next(busy, &sent).flat();
  const iovec part{busy_rest_.data(), busy_rest_.size()};
  const IoResult put = conn_->writev({&part, 1});
  if (put.kind == IoResult::kDone) busy_rest_.erase(0, put.bytes);
}

void PeerConn::on_writable() { pump(); }

}  // namespace holdfast

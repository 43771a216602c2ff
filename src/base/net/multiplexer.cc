// See multiplexer.h.
#include "base/net/multiplexer.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "base/assert.h"
#include "base/codec.h"
#include "base/net/write_rest.h"
#include "base/recycle.h"

namespace holdfast {

class Multiplexer::Stream final : public Conn {
 public:
  // A stream may take this part of the shared bytes that are still free. So the first few stalled
  // readers leave most of them to the others.
  static constexpr size_t kShare = 8;
  static constexpr size_t kMaxBytes = kOwnBytes + kSharedBytes / kShare;

  Stream(Multiplexer& owner, uint32_t id) : owner_(owner.shared_from_this()), id_(id) {
    const bool is_new = owner.streams_.emplace(id, this).second;
    HF_ASSERT(is_new);
  }
  ~Stream() override {
    set_unread(0);
    owner_->streams_.erase(id_);
    if (!has_ended) owner_->put_header(id_, Kind::kClose, 0);
  }

  // These two take what the other side has sent, and return false if it breaks the rules.
  bool take_data(std::string_view bytes) {
    if (has_ended || input_.size() - consumed_ + bytes.size() > kMaxBytes) return false;
    if (consumed_ > input_.size() / 2) input_.erase(0, std::exchange(consumed_, 0));
    input_.append(bytes);
    return true;
  }
  bool take_read(size_t bytes) {
    if (bytes > unread_) return false;
    set_unread(unread_ - bytes);
    return true;
  }

  uint32_t id() const { return id_; }
  bool readable() const { return wants_read_ && (!input_.empty() || has_ended); }
  bool writable() const { return wants_write_ && (has_ended || room() > 0); }

  void set_handler(ConnHandler* its_handler) override { handler = its_handler; }

  IoResult read(char* out, size_t capacity) override {
    constexpr size_t kKeptBytes = 1 << 10;  // Most streams are idle.
    if (input_.empty()) return {has_ended ? IoResult::kClosed : IoResult::kWouldBlock, 0};
    const size_t bytes = input_.copy(out, capacity, consumed_);
    consumed_ += bytes;
    if (consumed_ == input_.size()) {
      recycle(input_, kKeptBytes);
      consumed_ = 0;
    }
    untold_ += bytes;
    if (untold_ >= kOwnBytes / 2) owner_->put_header(id_, Kind::kRead, std::exchange(untold_, 0));
    return {IoResult::kDone, bytes};
  }

  IoResult writev(std::span<const iovec> parts) override {
    if (has_ended) return {IoResult::kClosed, 0};
    size_t bytes = 0;
    for (const iovec& part : parts) bytes += part.iov_len;
    bytes = std::min(bytes, room());
    if (bytes == 0) return {IoResult::kWouldBlock, 0};
    owner_->put_header(id_, Kind::kData, bytes);
    for (size_t left = bytes; const iovec& part : parts) {
      const size_t size = std::min(left, part.iov_len);
      owner_->output_.append(static_cast<const char*>(part.iov_base), size);
      left -= size;
    }
    set_unread(unread_ + bytes);
    HF_ASSERT(unread_ <= kMaxBytes && owner_->shared_bytes_ <= kSharedBytes);  // M3
    return {IoResult::kDone, bytes};
  }

  void want_read(bool on) override { want(&wants_read_, on); }
  void want_write(bool on) override { want(&wants_write_, on); }
  void set_keepalive(int) override {}
  Queued queued() const override { return {.input = input_.size() - consumed_}; }
  bool peer_closed() const override { return has_ended || owner_->link_->peer_closed(); }
  size_t undelivered() const override { return unread_; }
  bool encrypted() const override { return owner_->encrypted_; }
  const Address& peer() const override { return owner_->peer_; }
  const Address& local() const override { return owner_->local_; }
  int fd() const override { return owner_->closed() ? -1 : owner_->link_->fd(); }

  ConnHandler* handler = nullptr;
  bool has_ended = false;  // The other side has closed it, or the link has broken.
  bool is_listed = false;  // in ready_

 private:
  static size_t shared_part(size_t bytes) { return bytes - std::min(bytes, kOwnBytes); }

  // Without room, more than kOwnBytes / 2 are unread, so the reader is going to tell of them (M2).
  size_t room() const {
    const size_t of_others = owner_->shared_bytes_ - shared_part(unread_);
    const size_t most = kOwnBytes + (kSharedBytes - of_others) / kShare;
    return most - std::min(most, unread_);
  }
  void set_unread(size_t bytes) {
    owner_->shared_bytes_ += shared_part(bytes) - shared_part(unread_);
    unread_ = bytes;
  }
  void want(bool* wish, bool on) {
    if (std::exchange(*wish, on) || !on) return;
    owner_->list(*this);
    owner_->notify_soon();
  }

  const std::shared_ptr<Multiplexer> owner_;
  const uint32_t id_;
  std::string input_;
  size_t consumed_ = 0;  // of input_
  size_t untold_ = 0;    // bytes that were read here since the other side was last told
  size_t unread_ = 0;    // bytes that were sent, and of which it has not told
  bool wants_read_ = true, wants_write_ = false;
};

Multiplexer::Multiplexer(Reactor& reactor, std::unique_ptr<Conn> link, Net::OnAccept on_open,
                         std::string_view first)
    : reactor_(reactor),
      link_(std::move(link)),
      peer_(link_->peer()),
      local_(link_->local()),
      encrypted_(link_->encrypted()),
      on_open_(std::move(on_open)),
      heard_at_(reactor.clock().mono()),
      output_(first) {
  link_->set_handler(this);
  link_->set_keepalive(kKeepaliveS);
  link_->want_read(true);
  link_->want_write(false);
  flush();
}

Multiplexer::~Multiplexer() { HF_ASSERT(streams_.empty() && shared_bytes_ == 0); }

// An ID comes again only after four billion others, when no frame of its last stream is left.
std::unique_ptr<Conn> Multiplexer::open() {
  HF_ASSERT(!closed() && !on_open_);
  while (streams_.contains(++last_id_)) continue;
  put_header(last_id_, Kind::kOpen, 0);
  return std::make_unique<Stream>(*this, last_id_);
}

Multiplexer::Stream* Multiplexer::find(uint32_t id) const {
  const auto found = streams_.find(id);
  return found == streams_.end() ? nullptr : found->second;
}

void Multiplexer::close() {
  if (closed()) return;
  link_.reset();
  recycle(output_, 0);
  for (Stream* stream : std::views::values(streams_)) {
    stream->has_ended = true;
    list(*stream);
  }
  notify_soon();
}

void Multiplexer::check() {
  if (!closed() && link_->peer_vanished()) close();
}

// --- output ---

void Multiplexer::put_header(uint32_t id, Kind kind, size_t amount) {
  static_assert(Stream::kMaxBytes + kOwnBytes < 1 << 24);
  if (closed()) return;
  put_fixed<uint64_t>(output_, id | uint64_t{std::to_underlying(kind)} << 32 | amount << 40);
  if (std::exchange(flush_planned_, true)) return;
  reactor_.finish_turn_with(lifetime_.guard([this] {
    flush_planned_ = false;
    flush();
  }));
}

// A peer that does not read could make the output grow by its own frames, so it is not heard while
// it is far behind. Only the accepting side does this, or each could wait for the other.
void Multiplexer::flush() {
  if (closed() || (output_.empty() && !is_full_)) return;
  if (!write_rest(*link_, output_, &sent_)) return close();
  if (sent_ == output_.size()) {
    recycle(output_);
    sent_ = 0;
  } else if (sent_ > output_.size() / 2) {
    output_.erase(0, std::exchange(sent_, 0));
  }
  const bool is_deaf = on_open_ && output_.size() - sent_ > 2 * kSharedBytes;
  if (std::exchange(is_deaf_, is_deaf) != is_deaf) link_->want_read(!is_deaf);
  if (std::exchange(is_full_, !output_.empty()) != is_full_) link_->want_write(is_full_);
}

// --- input ---

void Multiplexer::receive() {
  if (!closed() && !read_link()) close();
  notify_soon();
}

void Multiplexer::on_readable() {
  if (!read_link()) close();
  notify();
}

bool Multiplexer::read_link() {
  constexpr int kReadsPerTurn = 16;
  char buffer[64 << 10];
  for (int i = 0; i < kReadsPerTurn; ++i) {
    const IoResult result = link_->read(buffer, sizeof buffer);
    if (result.kind != IoResult::kDone) return result.kind == IoResult::kWouldBlock;
    heard_at_ = reactor_.clock().mono();
    if (!take({buffer, result.bytes})) return false;
    if (result.bytes < sizeof buffer / 2) break;
  }
  return true;
}

bool Multiplexer::take(std::string_view bytes) {
  while (!bytes.empty()) {
    const size_t wanted = data_left_ > 0 ? data_left_ : kHeaderBytes - header_.size();
    const std::string_view piece = bytes.substr(0, wanted);
    bytes.remove_prefix(piece.size());
    if (data_left_ > 0) {
      data_left_ -= piece.size();
      Stream* stream = find(data_for_);
      if (stream == nullptr) continue;
      if (!stream->take_data(piece)) return false;
      list(*stream);
    } else if (piece.size() == kHeaderBytes) {
      if (!take_header(piece.data())) return false;
    } else if (header_.append(piece).size() == kHeaderBytes) {
      if (!take_header(std::exchange(header_, {}).data())) return false;
    }
  }
  return true;
}

// Frames may still come for a stream that was closed here, and are dropped.
bool Multiplexer::take_header(const char* header) {
  const auto word = load_fixed<uint64_t>(header);
  const auto id = static_cast<uint32_t>(word);
  const auto kind = static_cast<Kind>(word >> 32 & 0xff);
  const size_t amount = word >> 40;
  if (kind == Kind::kData) {
    data_for_ = id;
    data_left_ = amount;
    return true;
  }
  Stream* stream = find(id);
  if (kind == Kind::kOpen) {
    if (!on_open_ || stream != nullptr) return false;
    on_open_(std::make_unique<Stream>(*this, id));
    return true;
  }
  if (kind != Kind::kRead && kind != Kind::kClose) return false;
  if (stream == nullptr) return true;
  if (kind == Kind::kClose) stream->has_ended = true;
  if (kind == Kind::kRead && !stream->take_read(amount)) return false;
  list(*stream);
  return true;
}

// --- calling the owners of streams ---

void Multiplexer::list(Stream& stream) {
  if (stream.is_listed || !(stream.readable() || stream.writable())) return;
  stream.is_listed = true;
  ready_.push_back(stream.id());
}

void Multiplexer::notify_soon() {
  if (ready_.empty() || std::exchange(notify_planned_, true)) return;
  reactor_.post(lifetime_.guard([this] {
    notify_planned_ = false;
    notify();
  }));
}

// As with a socket, an owner is called again for as long as the reason lasts. It may destroy its
// stream, and with the last one this multiplexer.
void Multiplexer::notify() {
  const auto self = shared_from_this();
  for (const uint32_t id : std::exchange(ready_, {})) {
    Stream* stream = find(id);
    if (stream == nullptr) continue;
    stream->is_listed = false;
    if (stream->writable()) {
      stream->handler->on_writable();
      stream = find(id);
    }
    if (stream != nullptr && stream->readable()) {
      stream->handler->on_readable();
      stream = find(id);
    }
    if (stream != nullptr) list(*stream);
  }
  notify_soon();
}

}  // namespace holdfast

// Wire: messages as frames of one connection, in both directions, once its handshake is done.
//
// What must hold:
//  - frames arrive in the order in which Encoder::next() made them, each once, or the decoder says
//    kBroken and stays so: the MAC counts frames;
//  - who sent a message and to whom is the connection's: the handshake proved both members, so a
//    frame does not repeat them. It only says when it is the coordinator on either node;
//  - memory for a message grows with the bytes that have arrived, never with a length that was only
//    announced (but for one frame, which is at most kMaxFramePayload).
//
// Pure: no I/O, no clock.
#pragma once

#include <sys/uio.h>

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/input_buffer.h"
#include "base/sha.h"
#include "base/status.h"
#include "replica/consensus/message.h"
#include "replica/transport/frame.h"
#include "replica/transport/message_codec.h"

namespace holdfast {

// Features, offered and chosen in the handshake. A peer must have all those of 0.3.0, which sends a
// kind of message only if it was offered the bit for it. Bits 0 and 13 are not in use.
inline constexpr uint32_t kFeaturesOf03 = 0x7dffe;
// The receiver is 0.4.0 or later: it knows all that StoreFormat::kOf04 allows.
inline constexpr uint32_t kFeature04 = 0x80000;

// What a handshake has settled.
struct LinkSession {
  uint64_t cluster = 0;
  Member self;
  Member peer;
  uint8_t version = kMaxWireVersion;
  uint32_t features = 0;
  // With a secret, each frame has a MAC under the key of its direction.
  bool authenticated = false;
  Sha256 send_key{};
  Sha256 receive_key{};
};

// Bulk above this is sent in several frames, each with at most so much of it.
inline constexpr size_t kFragmentBytes = 512 << 10;

// A frame's bytes: head, then a part of shared bulk, then tail. Small bulk is in the head.
struct Frame {
  std::string head;
  Bytes bulk = {};
  std::string tail = {};

  size_t size() const { return head.size() + bulk.size() + tail.size(); }
  // What is left of it after its first `skip` bytes. REQUIRES: skip < size().
  void append_to(std::vector<iovec>& parts, size_t skip) const;
  std::string flat() const;
};

class Encoder {
 public:
  explicit Encoder(const LinkSession& session);

  // The next frame of a message of whose bulk *sent bytes are framed already. The message is done
  // when it returns with *sent == kAllSent; until then no other message with bulk may be begun,
  // while urgent ones, pings and pongs may come between.
  static constexpr size_t kAllSent = SIZE_MAX;
  Frame next(const Payload& payload, size_t* sent);
  Frame ping(FrameType type, uint64_t token);  // kPing or kPong

 private:
  Frame seal(FrameHeader header, const Bytes& bulk, std::string_view fields);

  const LinkSession session_;
  std::optional<HmacSha256> key_;
  uint64_t count_ = 0;
};

class Decoder {
 public:
  enum class Got : uint8_t {
    kMore,     // the bytes are used up
    kMessage,  // message()
    kPing,     // token()
    kPong,     // token()
    kBroken,   // error(): the connection is of no more use
  };

  explicit Decoder(const LinkSession& session);

  // REQUIRES: next() returned kMore, or was never called. The bytes stay in place until next()
  // returns kMore again.
  void feed(std::string_view bytes);
  Got next();

  Message& message() { return message_; }
  uint64_t token() const { return token_; }
  const Status& error() const { return error_; }
  uint64_t frames() const { return count_; }
  // Kept of frames and messages that are not complete.
  size_t held_bytes() const { return body_.size() + partial_.size(); }
  // Some fragments of a message of that type have arrived, and more are to come.
  bool is_within(FrameType type) const { return partial_of_ && partial_of_->type == type; }

 private:
  Got broken(Status why);
  Got read_frame();
  Got take_frame(std::string_view body, const Bytes& owned);
  Status check_header() const;
  Got take_ping(std::string_view payload);
  Got take_payload(std::string_view payload, const Bytes& owned);
  Got take_message(std::string_view fields, const Bytes& bulk);
  // Of the frame that is being read.
  size_t body_bytes() const { return header_.length + (key_ ? kMacBytes : 0); }

  const LinkSession session_;
  std::optional<HmacSha256> key_;
  uint64_t count_ = 0;

  std::string_view in_;  // fed and not looked at
  std::array<char, kFrameHeaderBytes> head_;
  size_t head_bytes_ = 0;  // of it that have arrived; when all have, header_ is what they say
  FrameHeader header_;
  std::string body_;     // payload and MAC of a frame that comes in parts
  InputBuffer partial_;  // of a message that comes in fragments, under this header:
  std::optional<FrameHeader> partial_of_;

  Message message_;
  uint64_t token_ = 0;
  Status error_;
};

}  // namespace holdfast

// NbdSession: the server's side of the NBD protocol, as far as it is bytes: what a client sends,
// taken apart, and the answers. https://github.com/NetworkBlockDevice/nbd/blob/master/doc/proto.md
//
// It speaks the fixed newstyle handshake and simple replies. What it does not know is refused in
// the protocol's own way, so that clients do without.
//
// Any bytes are safe: what cannot be understood ends the session. Numbers are big-endian.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast {

struct NbdRequest {
  enum Type : uint16_t { kRead, kWrite, kDisconnect, kFlush, kTrim, kCache, kWriteZeroes };

  uint16_t type = kRead;
  uint64_t cookie = 0;  // names it in the answer
  uint64_t offset = 0;
  uint32_t size = 0;
  std::string_view bytes;  // kWrite; until the next call

  bool changes() const { return type == kWrite || type == kTrim || type == kWriteZeroes; }
  bool has_range() const { return type == kRead || changes(); }
};

// As errno has them, whatever system the client has.
enum class NbdError : uint32_t {
  kNone = 0,
  kNotPermitted = 1,
  kIo = 5,
  kInvalid = 22,
  kNoSpace = 28
};

class NbdSession {
 public:
  static constexpr uint32_t kMostBytes = 32 << 20;  // of a request

  // What there is to connect to. `size` gives nothing if there is no such volume; an empty name is
  // the only one, if there is one.
  struct Exports {
    std::function<std::vector<std::string>()> names;
    std::function<std::optional<uint64_t>(std::string_view name)> size;
  };

  // Says hello.
  NbdSession(Exports exports, std::string* output);

  // Takes what it can of `input`, which is all that came and was not taken; gives how many bytes.
  // Behind the handshake that is one request, in *request. Answers of the handshake are appended
  // to the output.
  size_t take(std::string_view input, std::optional<NbdRequest>* request);
  // It is over: what comes is of no use. What was answered has still to be sent.
  bool ended() const { return phase_ == Phase::kEnded; }
  // The volume that was chosen; empty before that.
  const std::string& chosen() const { return chosen_; }

  // Of a request; bytes that were read follow.
  static void answer(uint64_t cookie, NbdError error, std::string* output);

 private:
  enum class Phase : uint8_t { kFlags, kOptions, kRequests, kEnded };

  size_t take_option(std::string_view input);
  void reply(uint32_t option, uint32_t type, std::string_view data = {});
  void list(uint32_t option, std::string_view data);
  void describe(uint32_t option, std::string_view data);
  void begin(std::string_view name);
  size_t take_request(std::string_view input, std::optional<NbdRequest>* request);

  const Exports exports_;
  std::string* output_;
  Phase phase_ = Phase::kFlags;
  bool no_zeroes_ = false;
  std::string chosen_;
};

}  // namespace holdfast

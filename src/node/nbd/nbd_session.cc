// See nbd_session.h.
#include "node/nbd/nbd_session.h"

#include <bit>
#include <utility>

#include "base/codec.h"

namespace holdfast {
namespace {

constexpr uint64_t kOptionMagic = 0x49484156454f5054, kReplyMagic = 0x3e889045565a9;
constexpr uint32_t kRequestMagic = 0x25609513, kAnswerMagic = 0x67446698;
constexpr uint16_t kFixedNewstyle = 1, kNoZeroes = 2;
// A volume: it has flags; it knows flush, FUA, trim and write zeroes.
constexpr uint16_t kVolumeFlags = 1 | 4 | 8 | 32 | 64;

enum Option : uint32_t { kExportName = 1, kAbort = 2, kList = 3, kInfo = 6, kGo = 7 };
constexpr uint32_t kAck = 1, kServer = 2, kInformation = 3;
constexpr uint32_t kError = 1U << 31, kUnsupported = kError + 1, kWrong = kError + 3,
                   kUnknown = kError + 6, kTooBig = kError + 9;

template <typename N>
void put(std::string* out, N value) {
  put_fixed(*out, std::byteswap(value));
}

template <typename N>
N take_number(Reader& in) {
  return std::byteswap(in.fixed<N>());
}

}  // namespace

NbdSession::NbdSession(Exports exports, std::string* output)
    : exports_(std::move(exports)), output_(output) {
  output->append("NBDMAGICIHAVEOPT");
  put(output, uint16_t{kFixedNewstyle | kNoZeroes});
}

size_t NbdSession::take(std::string_view input, std::optional<NbdRequest>* request) {
  request->reset();
  if (phase_ == Phase::kOptions) return take_option(input);
  if (phase_ == Phase::kRequests) return take_request(input, request);
  Reader in(input);
  const auto flags = take_number<uint32_t>(in);
  if (phase_ == Phase::kEnded || !in.ok()) return 0;
  const bool known = (flags & ~uint32_t{kFixedNewstyle | kNoZeroes}) == 0;
  phase_ = known ? Phase::kOptions : Phase::kEnded;
  no_zeroes_ = (flags & kNoZeroes) != 0;
  return sizeof flags;
}

size_t NbdSession::take_option(std::string_view input) {
  constexpr uint32_t kMostData = 64 << 10;
  Reader in(input);
  const auto magic = take_number<uint64_t>(in);
  const auto option = take_number<uint32_t>(in);
  const auto size = take_number<uint32_t>(in);
  if (!in.ok()) return 0;
  if (magic != kOptionMagic || size > kMostData) {
    if (magic == kOptionMagic) reply(option, kTooBig);
    phase_ = Phase::kEnded;
    return input.size();
  }
  const std::string_view data = in.bytes(size);
  if (!in.ok()) return 0;
  switch (option) {
    case kExportName:
      begin(data);
      break;
    case kAbort:
      reply(option, kAck);
      phase_ = Phase::kEnded;
      break;
    case kList:
      list(option, data);
      break;
    case kInfo:
    case kGo:
      describe(option, data);
      break;
    default:
      reply(option, kUnsupported);
  }
  return input.size() - in.left();
}

void NbdSession::reply(uint32_t option, uint32_t type, std::string_view data) {
  put(output_, kReplyMagic);
  put(output_, option);
  put(output_, type);
  put(output_, static_cast<uint32_t>(data.size()));
  output_->append(data);
}

void NbdSession::list(uint32_t option, std::string_view data) {
  if (!data.empty()) return reply(option, kWrong);
  for (const std::string& name : exports_.names()) {
    std::string named;
    put(&named, static_cast<uint32_t>(name.size()));
    reply(option, kServer, named + name);
  }
  reply(option, kAck);
}

// The oldest way: without an answer but the volume, or the end.
void NbdSession::begin(std::string_view name) {
  constexpr size_t kRoom = 124;
  const std::optional<uint64_t> size = exports_.size(name);
  phase_ = size ? Phase::kRequests : Phase::kEnded;
  if (!size) return;
  chosen_ = name;
  put(output_, *size);
  put(output_, kVolumeFlags);
  if (!no_zeroes_) output_->append(kRoom, '\0');
}

void NbdSession::describe(uint32_t option, std::string_view data) {
  constexpr uint16_t kOfExport = 0, kBlockSizes = 3;
  constexpr uint32_t kLeastBlock = 1, kBestBlock = 4096, kMostBlock = 4 << 20;
  Reader in(data);
  const std::string_view name = in.bytes(take_number<uint32_t>(in));
  const auto wishes = take_number<uint16_t>(in);
  if (!in.ok() || in.left() != sizeof(uint16_t) * wishes) return reply(option, kWrong);
  const std::optional<uint64_t> size = exports_.size(name);
  if (!size) return reply(option, kUnknown, "there is no such volume: VOLUME LIST tells of all");
  std::string about;
  put(&about, kOfExport);
  put(&about, *size);
  put(&about, kVolumeFlags);
  reply(option, kInformation, about);
  about.clear();
  put(&about, kBlockSizes);
  for (const uint32_t bytes : {kLeastBlock, kBestBlock, kMostBlock}) put(&about, bytes);
  reply(option, kInformation, about);
  reply(option, kAck);
  if (option != kGo) return;
  chosen_ = name;
  phase_ = Phase::kRequests;
}

size_t NbdSession::take_request(std::string_view input, std::optional<NbdRequest>* request) {
  Reader in(input);
  NbdRequest asked;
  const auto magic = take_number<uint32_t>(in);
  take_number<uint16_t>(in);  // flags: each write is durable as it is, so FUA changes nothing
  asked.type = take_number<uint16_t>(in);
  asked.cookie = take_number<uint64_t>(in);
  asked.offset = take_number<uint64_t>(in);
  asked.size = take_number<uint32_t>(in);
  if (!in.ok()) return 0;
  const bool writes = asked.type == NbdRequest::kWrite;
  if (magic != kRequestMagic || (writes && asked.size > kMostBytes)) {
    phase_ = Phase::kEnded;
    return input.size();
  }
  if (writes) asked.bytes = in.bytes(asked.size);
  if (!in.ok()) return 0;
  if (asked.type == NbdRequest::kDisconnect) phase_ = Phase::kEnded;
  *request = asked;
  return input.size() - in.left();
}

void NbdSession::answer(uint64_t cookie, NbdError error, std::string* output) {
  put(output, kAnswerMagic);
  put(output, static_cast<uint32_t>(error));
  put(output, cookie);
}

}  // namespace holdfast

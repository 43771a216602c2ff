// libFuzzer target: the frames that come over a gateway's link. Any bytes give streams or the end
// of the link, and the same in any pieces.
#include <cstdint>
#include <cstdlib>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/net/multiplexer.h"
#include "tests/support/bytes_conn.h"
#include "tests/support/manual_reactor.h"

namespace {

// What has come on each stream. `most`: bytes that come at a time.
std::vector<std::string> streams_of(std::string_view input, size_t most) {
  holdfast::ManualReactor reactor;
  std::string written;
  std::vector<std::unique_ptr<holdfast::Conn>> streams;
  const auto link = std::make_shared<holdfast::Multiplexer>(
      reactor, std::make_unique<holdfast::BytesConn>(input, most, &written),
      [&streams](std::unique_ptr<holdfast::Conn> stream) { streams.push_back(std::move(stream)); });
  for (size_t at = 0; at <= input.size(); at += most) link->receive();
  std::vector<std::string> told{link->closed() ? "closed" : "open"};
  for (const auto& stream : streams) {
    std::string& bytes = told.emplace_back(input.size() + 1, '\0');
    bytes.resize(stream->read(bytes.data(), bytes.size()).bytes);
  }
  return told;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  if (streams_of(input, 4096) != streams_of(input, 3)) std::abort();
  return 0;
}

// libFuzzer target: what an NBD client sends. Any bytes: requests or the end, and the same in any
// pieces.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <optional>
#include <string>
#include <string_view>

#include "node/nbd/nbd_session.h"

namespace {

using holdfast::NbdRequest;
using holdfast::NbdSession;

// All that a session makes of it. `most`: bytes that come at a time.
std::string told(std::string_view input, size_t most) {
  const NbdSession::Exports exports = {[] { return std::vector<std::string>{"disk"}; },
                                       [](std::string_view name) {
                                         return name == "disk" ? std::optional<uint64_t>(1 << 20)
                                                               : std::nullopt;
                                       }};
  std::string output;
  NbdSession session(exports, &output);
  std::string held;
  while (!session.ended()) {
    std::optional<NbdRequest> request;
    const size_t taken = session.take(held, &request);
    if (taken > held.size()) std::abort();
    if (request) {
      if (session.chosen() != "disk") std::abort();
      NbdSession::answer(request->cookie, holdfast::NbdError::kNone, &output);
      output.append(request->bytes);
    }
    held.erase(0, taken);
    if (taken > 0) continue;
    if (input.empty()) break;
    held.append(input.substr(0, most));
    input.remove_prefix(std::min(most, input.size()));
  }
  return output;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  if (told(input, size + 1) != told(input, 7)) std::abort();
  return 0;
}

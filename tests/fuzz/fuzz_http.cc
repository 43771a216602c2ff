// libFuzzer target: the requests of HTTP. Any bytes: a request or a refusal, and the same however
// they arrive.
#include <cstdint>
#include <cstdlib>
#include <string_view>

#include "base/net/http_parser.h"

namespace {

constexpr size_t kMostBytes = 1024;

void must(bool holds) {
  if (!holds) std::abort();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using holdfast::ParsedHttp;
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  const ParsedHttp whole = holdfast::parse_http(input, kMostBytes);
  must(whole.status != ParsedHttp::kPartial || size < kMostBytes);
  must(whole.status != 200 || (whole.bytes > 0 && whole.request.path.starts_with('/')));
  must(whole.status == 200 || whole.status == ParsedHttp::kPartial || !whole.why.empty());
  for (size_t part = 0; part < size; ++part) {
    const ParsedHttp some = holdfast::parse_http(input.substr(0, part), kMostBytes);
    if (some.status == ParsedHttp::kPartial) continue;
    must(some.status == whole.status && some.bytes == whole.bytes);
    break;
  }
  holdfast::http_password_is(input, "secret");
  return 0;
}

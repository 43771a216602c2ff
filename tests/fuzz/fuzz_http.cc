// libFuzzer target: the requests of HTTP. Any bytes: a request or a refusal, and the same however
// they arrive. What a POST has goes on to the rules of the dashboard's console.
#include <cstdint>
#include <cstdlib>
#include <string_view>

#include "base/net/http_parser.h"
#include "node/dashboard/console_rules.h"

namespace {

constexpr size_t kMostBytes = 1024;

void must(bool holds) {
  if (!holds) std::abort();
}

bool takes_post(std::string_view path) { return path.starts_with("/api/"); }

void try_console(const holdfast::HttpRequest& request) {
  using namespace holdfast;
  static const Options options;
  const Visitor stranger{Address::tcp("10.0.0.2", 1), Address::tcp("10.0.0.1", 2)};
  must(!why_closed(request, stranger, options, {{"*"}, true}).empty());
  const Result<std::vector<ConsoleWords>> commands = parse_console_body(request.body);
  if (commands.ok()) why_not_runnable(commands.value());
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using holdfast::ParsedHttp;
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  const ParsedHttp whole = holdfast::parse_http(input, kMostBytes, takes_post);
  must(holdfast::parse_http(input, kMostBytes).status != ParsedHttp::kPartial || size < kMostBytes);
  must(whole.bytes <= size && (whole.request.post || whole.request.body.empty()));
  must(input.substr(0, whole.bytes).ends_with(whole.request.body));
  if (whole.status == 200 && whole.request.post) try_console(whole.request);
  must(whole.status != 200 || (whole.bytes > 0 && whole.request.path.starts_with('/')));
  must(whole.status == 200 || whole.status == ParsedHttp::kPartial || !whole.why.empty());
  for (size_t part = 0; part < size; ++part) {
    const ParsedHttp some = holdfast::parse_http(input.substr(0, part), kMostBytes, takes_post);
    if (some.status == ParsedHttp::kPartial) continue;
    must(some.status == whole.status && some.bytes == whole.bytes);
    break;
  }
  holdfast::http_password_is(input, "secret");
  return 0;
}

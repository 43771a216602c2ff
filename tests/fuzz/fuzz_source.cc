// libFuzzer target: what a followed Redis sends. Any bytes: the same commands in any pieces.
#include <cstdint>
#include <cstdlib>
#include <memory>
#include <string>
#include <string_view>

#include "base/log.h"
#include "server/sync/source_conn.h"
#include "tests/support/bytes_conn.h"

namespace {

using namespace holdfast;

std::string commands_of(std::string_view answers, size_t part, bool keeps_copy) {
  const auto stream = std::make_shared<SourceStream>();
  IncomingCopy incoming(nullptr, "");
  SourceTerms terms;
  if (keeps_copy) terms.incoming = &incoming;
  terms.on_received = [&stream] { stream->state = SourceStream::State::kCopies; };
  return SourceReader(answers, part, terms, stream).commands + stream->problem;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  LogOptions quiet;
  quiet.level = LogLevel::kOff;
  static const Status configured = configure_log(quiet);
  if (!configured.ok()) std::abort();
  const std::string_view answers(reinterpret_cast<const char*>(data), size);
  for (const bool keeps : {false, true}) {
    if (commands_of(answers, size + 1, keeps) != commands_of(answers, 11, keeps)) std::abort();
  }
  return 0;
}

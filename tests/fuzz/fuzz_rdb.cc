// libFuzzer target: RDB files. Any bytes: keys, or a refusal, and the same however they arrive.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "store/rdb/rdb_file.h"
#include "store/rdb/rdb_value.h"

namespace {

using holdfast::RdbFile;

// All that is found, the bytes given in parts.
std::string read(std::string_view input, size_t part, size_t whole_bytes) {
  std::string seen;
  RdbFile file(whole_bytes);
  size_t given = 0;
  std::string_view rest = input.substr(0, 0);
  while (true) {
    const auto found = file.next(&rest);
    if (!found.ok()) return seen + "error";
    if (found.value() == RdbFile::Found::kEnd) return seen + "end";
    if (found.value() == RdbFile::Found::kLargeKey) {
      if (file.key().name.size() % 2 == 0) file.want(holdfast::RdbPiece::Wanted::kStandard);
    } else if (found.value() == RdbFile::Found::kPiece ||
               found.value() == RdbFile::Found::kLastPiece) {
      for (const auto& command : file.piece().commands) {
        for (const std::string& word : command) seen += word;
      }
      seen += file.piece().damaged ? "damaged" : "piece";
    } else if (found.value() != RdbFile::Found::kNothing) {
      seen += file.key().name + file.value().payload + file.value().foreign;
      std::string payload = file.value().payload;
      if (payload.empty()) continue;
      holdfast::put_dump_footer(file.version(), &payload);
      holdfast::RestoredValue value;
      if (holdfast::dump_is_known(payload)) {
        holdfast::restore_value(payload, uint64_t{1} << 20, {}, &value);
      }
    } else if (given == input.size()) {
      return seen;
    } else {
      const size_t start = given - rest.size();
      given = std::min(given + part, input.size());
      rest = input.substr(start, given - start);
    }
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  for (const size_t whole_bytes : {RdbFile::kWholeBytes, size_t{4}}) {
    if (read(input, size + 1, whole_bytes) != read(input, 13, whole_bytes)) std::abort();
  }
  std::string payload(input);  // The same bytes as one value of a newer Redis, given to RESTORE.
  holdfast::put_dump_footer(15, &payload);
  if (!holdfast::dump_is_known(payload)) payload = holdfast::as_known_dump(payload);
  holdfast::RestoredValue value;
  if (!payload.empty()) holdfast::restore_value(payload, uint64_t{1} << 20, {}, &value);
  return 0;
}

// libFuzzer target: a store's label, its kept commits, and a node's reply to GATEWAY MEET.
// Whatever is read must mean the same after it is written again. The input is also tried with a
// right checksum, which a fuzzer would not find.
#include <fmt/format.h>

#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "base/codec.h"
#include "base/crc32c.h"
#include "node/belonging/kept_commits.h"
#include "node/belonging/label.h"
#include "server/gateways/introduction.h"

namespace holdfast {
namespace {

void read_label(std::string_view bytes) {
  const Result<Label> label = Label::decode(bytes);
  if (label.ok() && (label.value().encode() != bytes || label.value().text().empty())) std::abort();
}

void read_commits(std::string_view bytes) {
  const KeptCommits::Positions positions = KeptCommits::decode(bytes);
  if (KeptCommits::decode(KeptCommits::encode(positions)) != positions) std::abort();
}

void read_as_each(std::string_view bytes) {
  const uint32_t crc = crc32c(bytes.data(), bytes.size());
  read_label(bytes);
  read_label(fmt::format("{}checksum {:08x}\n", bytes, crc));
  std::string file = "HFC1";
  put_fixed(file, crc);
  put_bytes(file, bytes);
  read_commits(bytes);
  read_commits(file);
  const auto node = Introduction::decode(bytes);
  if (node && Introduction::decode(node->encode()) != node) std::abort();
}

}  // namespace
}  // namespace holdfast

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  holdfast::read_as_each({reinterpret_cast<const char*>(data), size});
  return 0;
}

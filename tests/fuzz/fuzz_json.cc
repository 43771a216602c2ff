// libFuzzer target: JSON text, CBOR, and the RDB forms of documents and Bloom filters. What is
// taken is in normal form, and is the same as a tree.
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "json/cbor.h"
#include "json/parse.h"
#include "json/value.h"
#include "store/collection.h"
#include "store/rdb/rdb_module.h"
#include "store/types/bloom.h"

using namespace holdfast;

namespace {

void read_text(std::string_view input) {
  std::string normal, again, scratch;
  if (!json::parse(input, &normal).ok()) return;
  const std::string laid_out = *json::laid_out(normal, {" ", "\n", " "}, SIZE_MAX);
  if (!json::parse(laid_out, &again).ok() || again != normal) std::abort();
  if (!json::opens(normal[0])) return;
  std::string_view rest = normal;
  const json::Tree tree(&rest, 16);
  if (json::Value(tree).text(&scratch) != normal || tree.bytes() != normal.size()) std::abort();
}

void read_saved(uint64_t module, std::string_view parts) {
  std::string saved;
  rdb_module::begin(module, &saved);
  ObjectType type;
  Collection value;
  if (!decode_collection(saved.append(parts), {}, &type, &value)) return;
  uint64_t probes = 0;
  if (type == ObjectType::kBloom) (void)BloomFilter::of(value).may_have("item", &probes);
  destroy_collection(type, value);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  read_text(input);
  read_text(json::from_cbor(input).value_or(""));
  read_saved(rdb_module::kDocumentAsText, input);
  read_saved(rdb_module::kBloomFilter, input);
  return 0;
}

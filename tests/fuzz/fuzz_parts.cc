// libFuzzer target: the records of values in parts, each as a string in the sense of put_bytes.
// A list or stream that is loaded from them is one that can be encoded and read back. A hash or set
// in pages can be scanned, though no check tells whether its names lie where they belong.
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "base/codec.h"
#include "replica/record_loader.h"
#include "store/parts/in_parts.h"

using namespace holdfast;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  Keyspace keyspace(1);
  RecordLoader loader(keyspace, UINT64_MAX, {});
  RecordRef ref = 0;
  for (Reader in({reinterpret_cast<const char*>(data), size}); !in.at_end();) {
    const std::string_view image = in.sized_bytes();
    Head head;
    PartNumbers numbers;
    // Effects are asserted, as in the log: only a checksum guards them.
    const bool paged =
        !decode_head(image, &head, &numbers) || head.paged || (is_queue(head.type) && !head.logged);
    if (!in.ok() || !paged || !loader.add({0, 0, "key", ++ref}, image).ok()) return 0;
  }
  const Object* object = loader.finish().ok() ? keyspace.find(0, keyspace.key("key")) : nullptr;
  if (object == nullptr || !object->is_collection()) return 0;
  if (PagedTable* table = paged_table(object)) {
    uint64_t seen = 0, position = 0;
    do {
      position = table->scan(static_cast<uint32_t>(position), 3, [&](const PageEntry&) { ++seen; });
    } while (position != 0);
    if (seen != table->size()) std::abort();
    return 0;
  }
  std::string encoded;
  collection_type(object->type()).encode(object->collection(), &encoded);
  ObjectType type;
  Collection value;
  if (!decode_collection(encoded, {}, &type, &value)) std::abort();
  destroy_collection(type, value);
  return 0;
}

// libFuzzer target: the records of values in parts, each as a string in the sense of put_bytes.
// A list or stream that is loaded from them is one that can be encoded and read back.
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "base/codec.h"
#include "replica/record_loader.h"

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
        !decode_head(image, &head, &numbers) || (has_pages(head.type) && !head.logged);
    if (!in.ok() || !paged || !loader.add({0, 0, "key", ++ref}, image).ok()) return 0;
  }
  const Object* object = loader.finish().ok() ? keyspace.find(0, keyspace.key("key")) : nullptr;
  if (object == nullptr || !object->is_collection()) return 0;
  std::string encoded;
  collection_type(object->type()).encode(object->collection(), &encoded);
  ObjectType type;
  Collection value;
  if (!decode_collection(encoded, {}, &type, &value)) std::abort();
  destroy_collection(type, value);
  return 0;
}

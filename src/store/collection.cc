// See collection.h.
#include "store/collection.h"

#include "base/assert.h"
#include "base/slabs.h"
#include "store/parts/paged_table.h"
#include "store/rdb/rdb_module.h"
#include "store/types/bloom.h"
#include "store/types/document.h"
#include "store/types/hash.h"
#include "store/types/hash_forms.h"
#include "store/types/intset.h"
#include "store/types/list.h"
#include "store/types/listpack.h"
#include "store/types/set.h"
#include "store/types/stream/stream.h"
#include "store/types/zset.h"

namespace holdfast {
namespace {

// In the order of ObjectType.
constexpr const CollectionType* kTypes[] = {nullptr,    &kListType,   &kSetType,      &kZsetType,
                                            &kHashType, &kStreamType, &kDocumentType, &kBloomType};

}  // namespace

const CollectionType& collection_type(ObjectType type) {
  HF_ASSERT(type != ObjectType::kString && type <= ObjectType::kBloom);
  return *kTypes[static_cast<size_t>(type)];
}

void fit_collection(Collection* value) {
  if (value->data == nullptr) return;
  if (value->encoding == Encoding::kListpack) {
    value->data = slabs::reallocate(value->data, Listpack(value->data).total());
  } else if (value->encoding == Encoding::kIntset) {
    value->data = slabs::reallocate(value->data, Intset(value->data).bytes().size());
  }
}

uint64_t compact_collection(ObjectType type, Collection* value, uint64_t place) {
  void* const data = value->data;
  const auto index = static_cast<uint32_t>(place);
  switch (value->encoding) {
    case Encoding::kHashtable:
      return type == ObjectType::kHash ? static_cast<HashTable*>(data)->compact(index)
                                       : static_cast<SetTable*>(data)->compact(index);
    case Encoding::kPaged:
      return paged_table(*value)->compact(place);
    case Encoding::kSkiplist:
      return static_cast<ZsetIndex*>(data)->compact(place);
    case Encoding::kQuicklist:
      return static_cast<Quicklist*>(data)->pages().compact(place == 0) ? 1 : 0;
    case Encoding::kStream:
      return static_cast<Stream*>(data)->pages().compact(place == 0) ? 1 : 0;
    case Encoding::kListpackEx: {
      char*& block = static_cast<ExpiringListpack*>(data)->block;
      block = slabs::compact(block);
      return 0;
    }
    case Encoding::kListpack:
    case Encoding::kIntset:
    case Encoding::kJsonText:
      value->data = slabs::compact(data);
      return 0;
    default:
      return 0;  // It has nothing in slabs.
  }
}

void prefetch_member(ObjectType type, const Collection& value, std::string_view member,
                     bool entry) {
  if (value.encoding == Encoding::kSkiplist) Zset(value).index()->prefetch(member, entry);
  if (value.encoding != Encoding::kHashtable) return;
  if (type == ObjectType::kHash) hash_table(value)->prefetch(member, entry);
  if (type == ObjectType::kSet) set_table(value)->prefetch(member, entry);
}

bool type_of_rdb(std::string_view value, ObjectType* type) {
  if (const uint64_t id = rdb_module::id_in(value); id != 0) {
    const bool is_document = id == rdb_module::kDocumentAsText || id == rdb_module::kDocumentAsCbor;
    *type = is_document ? ObjectType::kDocument : ObjectType::kBloom;
    return is_document || id == rdb_module::kBloomFilter;
  }
  for (size_t i = 1; i < std::size(kTypes) && !value.empty(); ++i) {
    if (kTypes[i]->rdb_types.find(value[0]) == std::string_view::npos) continue;
    *type = static_cast<ObjectType>(i);
    return true;
  }
  return false;
}

void destroy_collection(ObjectType type, Collection value) { collection_type(type).destroy(value); }

bool decode_collection(std::string_view bytes, const CollectionLimits& limits, ObjectType* type,
                       Collection* out) {
  Reader in(bytes);
  const auto rdb_type = in.fixed<uint8_t>();
  if (!type_of_rdb(bytes, type)) return false;
  if (!collection_type(*type).decode(rdb_type, in, limits, out)) return false;
  if (in.ok() && in.at_end()) return true;
  destroy_collection(*type, *out);
  return false;
}

}  // namespace holdfast

// See collection_pieces.h.
#include "store/collection_pieces.h"

#include <string>
#include <vector>

#include "base/codec.h"
#include "base/prefetch.h"
#include "store/types/hash.h"
#include "store/types/list.h"
#include "store/types/set.h"
#include "store/types/stream/stream_block.h"
#include "store/types/stream/stream_effects.h"
#include "store/types/zset.h"

namespace holdfast {
namespace {

// Each entry lies elsewhere in memory, so those of a few buckets are asked for together.
template <typename Entry, typename Traits, typename Visit>
uint64_t read_table(const LinearTable<Entry, Traits>& table, uint64_t place,
                    const std::string& operands, size_t bytes, Visit&& visit) {
  constexpr size_t kTogether = 32;
  std::vector<const Entry*> found;
  size_t together = 1;
  do {
    found.clear();
    do {
      place = table.scan(place, [&](const Entry* entry) {
        prefetch_line(entry);
        found.push_back(entry);
      });
    } while (place != 0 && found.size() < together);
    const size_t before = operands.size();
    for (const Entry* entry : found) visit(entry);
    // Large entries come a bucket at a time, or the piece would be far too long.
    together = operands.size() - before < found.size() * (bytes / kTogether) ? kTogether : 1;
  } while (place != 0 && operands.size() < bytes);
  return place;
}

void read_block(const StreamBlock& block, const PieceVisitor& visit) {
  std::string operands;
  for (StreamBlock::Pos at = block.begin(); at != block.end();) {
    const StreamBlock::Entry entry = block.entry(at);
    at = block.next(entry);
    if (entry.dead) continue;
    operands.clear();
    put_stream_id(operands, entry.id);
    put_varint(operands, entry.pairs);
    StreamBlock::Pairs pairs;
    pairs.start(block, entry);
    for (uint64_t i = 0; i < entry.pairs; ++i) {
      std::string_view field, value;
      pairs.next(&field, &value);
      put_bytes(operands, field);
      put_bytes(operands, value);
    }
    visit(EffectType::kStreamAdd, operands);
  }
}

// A field's expiry goes into an effect of its own.
void put_field(const auto& entry, std::string& operands, std::string& expiries) {
  put_bytes(operands, entry.field());
  put_bytes(operands, entry.value());
  if (entry.expire_at_ms() == 0) return;
  put_varint(expiries, static_cast<uint64_t>(entry.expire_at_ms()));
  put_bytes(expiries, entry.field());
}

void read_table_page(ObjectType type, const TablePage& page, const PieceVisitor& visit) {
  const bool is_hash = type == ObjectType::kHash;
  std::string operands, expiries;
  for (uint32_t i = 0; i < page.count(); ++i) {
    const PageEntry entry = page.entry(i);
    is_hash ? put_field(entry, operands, expiries) : put_bytes(operands, entry.member());
  }
  visit(is_hash ? EffectType::kHashSet : EffectType::kSetAdd, operands);
  if (!expiries.empty()) visit(EffectType::kHashExpire, expiries);
}

}  // namespace

bool has_pieces(const Object& object) {
  if (object.cold()) return false;
  switch (object.type()) {
    case ObjectType::kHash:
      return hash_table(object.collection()) != nullptr;
    case ObjectType::kSet:
      return set_table(object.collection()) != nullptr;
    case ObjectType::kZset:
      return Zset(object.collection()).index() != nullptr;
    default:
      return false;
  }
}

uint64_t read_piece(const Object& object, uint64_t place, size_t bytes, const PieceVisitor& visit) {
  const Collection& value = object.collection();
  EffectType type = EffectType::kSetAdd;
  std::string operands, expiries;
  switch (object.type()) {
    case ObjectType::kHash:
      type = EffectType::kHashSet;
      place = read_table(hash_table(value)->table(), place, operands, bytes,
                         [&](const HashEntry* entry) { put_field(*entry, operands, expiries); });
      break;
    case ObjectType::kSet:
      place = read_table(set_table(value)->table(), place, operands, bytes,
                         [&](const SetEntry* entry) { put_bytes(operands, entry->member()); });
      break;
    default:
      HF_ASSERT(object.type() == ObjectType::kZset);
      type = EffectType::kZsetAdd;
      place = read_table(Zset(value).index()->table(), place, operands, bytes,
                         [&](const ScoredMember* entry) {
                           put_fixed(operands, entry->score);
                           put_bytes(operands, entry->member());
                         });
  }
  if (!operands.empty()) visit(type, operands);
  if (!expiries.empty()) visit(EffectType::kHashExpire, expiries);
  return place;
}

void read_page(ObjectType type, const PartLabel& label, std::string_view bytes,
               const PieceVisitor& visit) {
  if (is_hash_or_set(type)) return read_table_page(type, {label, bytes}, visit);
  char* data = const_cast<char*>(bytes.data());  // which is only read
  if (type == ObjectType::kStream) return read_block(StreamBlock(data, label.id), visit);
  std::string operands;
  put_fixed(operands, ListSide::kBack);
  if (label.count == 0) {
    put_bytes(operands, bytes);
  } else {
    const Listpack pack(data);
    IntScratch scratch;
    for (auto at = pack.first(); at != pack.end(); at = pack.next(at)) {
      put_bytes(operands, pack.text(at, scratch));
    }
  }
  visit(EffectType::kListPush, operands);
}

}  // namespace holdfast

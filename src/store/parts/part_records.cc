// See part_records.h.
#include "store/parts/part_records.h"

#include "base/codec.h"
#include "store/parts/table_page.h"
#include "store/types/listpack.h"
#include "store/types/stream/stream_block.h"
#include "store/types/stream/stream_effects.h"

namespace holdfast {
namespace {

constexpr char kPartsVersion = 2;   // of records
constexpr char kLoggedVersion = 3;  // of a head with Head::logged
constexpr char kPagedVersion = 4;   // of the head and the pages of a PagedTable
constexpr uint8_t kPartBit = 0x80;  // in the byte of the type

bool begins_as(std::string_view image, bool part) {
  if (image.size() < 2 || ((static_cast<uint8_t>(image[1]) & kPartBit) != 0) != part) return false;
  return image[0] == kPartsVersion || image[0] == kPagedVersion ||
         (image[0] == kLoggedVersion && !part);
}

ObjectType take_type(Reader& in) {
  in.fixed<char>();
  return static_cast<ObjectType>(in.fixed<uint8_t>() & ~kPartBit);
}

}  // namespace

void PartNumbers::add(uint64_t first, uint64_t count) {
  if (count == 0) return;
  if (!runs_.empty() && runs_.back().first + runs_.back().count == first) {
    runs_.back().count += count;
  } else {
    runs_.push_back({first, count});
  }
}

bool is_head(std::string_view image) { return begins_as(image, false); }
bool is_part(std::string_view image) { return begins_as(image, true); }

void encode_head(const Head& head, const PartNumbers& numbers, std::string* out) {
  put_fixed(*out, head.paged ? kPagedVersion : head.logged ? kLoggedVersion : kPartsVersion);
  put_fixed(*out, head.type);
  put_fixed(*out, head.mod_seq);
  put_varint(*out, static_cast<uint64_t>(head.expire_at_ms));
  put_varint(*out, head.size);
  put_varint(*out, numbers.runs().size());
  for (const PartNumbers::Run& run : numbers.runs()) {
    put_varint(*out, run.first);
    put_varint(*out, run.count);
  }
  out->append(head.state);
}

bool decode_head(std::string_view image, Head* head, PartNumbers* numbers) {
  Reader in(image);
  head->type = take_type(in);
  head->mod_seq = in.fixed<Seq>();
  head->expire_at_ms = static_cast<int64_t>(in.varint());
  head->size = in.varint();
  for (uint64_t runs = in.varint(); runs > 0 && in.ok(); --runs) {
    const uint64_t first = in.varint();
    numbers->add(first, in.varint());
  }
  head->state = in.bytes(in.left());
  head->logged = image.starts_with(kLoggedVersion);
  head->paged = image.starts_with(kPagedVersion);
  if (!is_head(image) || !in.ok()) return false;
  if (head->paged) return is_hash_or_set(head->type);
  return head->logged ? head->type == ObjectType::kStream : head->type <= ObjectType::kStream;
}

void encode_part(ObjectType type, const PartLabel& label, std::string_view bytes,
                 std::string* out) {
  put_fixed(*out, is_table_page(type, label) ? kPagedVersion : kPartsVersion);
  put_fixed(*out, static_cast<uint8_t>(static_cast<uint8_t>(type) | kPartBit));
  put_fixed(*out, label.number);
  put_fixed(*out, label.count);
  if (type == ObjectType::kStream) {
    put_stream_id(*out, label.id);
    put_stream_id(*out, label.last);
  } else if (is_table_page(type, label)) {
    put_fixed(*out, label.from);
    put_fixed(*out, label.to);
    put_varint(*out, static_cast<uint64_t>(label.due_ms));
  }
  out->append(bytes);
}

bool decode_part(std::string_view image, ObjectType* type, PartLabel* label,
                 std::string_view* bytes) {
  Reader in(image);
  *type = take_type(in);
  label->number = in.fixed<uint64_t>();
  label->count = in.fixed<uint32_t>();
  if (*type == ObjectType::kStream) {
    label->id = take_stream_id(in);
    label->last = take_stream_id(in);
  } else if (is_table_page(*type, *label)) {
    label->from = in.fixed<uint32_t>();
    label->to = in.fixed<uint32_t>();
    label->due_ms = static_cast<int64_t>(in.varint());
  }
  *bytes = in.bytes(in.left());
  label->size = static_cast<uint32_t>(bytes->size());
  return is_part(image) && in.ok() && *type <= ObjectType::kStream && !bytes->empty() &&
         bytes->size() <= UINT32_MAX && is_table_page(*type, *label) == (image[0] == kPagedVersion);
}

bool is_sound(ObjectType type, const PartLabel& label, std::string_view bytes) {
  if (type != ObjectType::kStream && label.count == 0) return true;
  if (is_hash_or_set(type)) return TablePage::valid(type, label, bytes);
  if (!is_queue(type) || !Listpack::valid(bytes)) return false;
  char* data = const_cast<char*>(bytes.data());  // which is only read
  if (type == ObjectType::kList) return Listpack(data).count() == label.count;
  if (!StreamBlock::valid(data, label.id)) return false;
  const StreamBlock block(data, label.id);
  return label.count > 0 && block.live() == label.count && block.last_live().id == label.last;
}

}  // namespace holdfast

// See part_records.h.
#include "store/parts/part_records.h"

#include "base/codec.h"
#include "store/types/listpack.h"
#include "store/types/stream/stream_block.h"
#include "store/types/stream/stream_effects.h"

namespace holdfast {
namespace {

constexpr char kPartsVersion = 2;   // of records
constexpr char kLoggedVersion = 3;  // of a head with Head::logged
constexpr uint8_t kPartBit = 0x80;  // in the byte of the type

bool begins_as(std::string_view image, bool part) {
  return image.size() > 1 && (image[0] == kPartsVersion || (image[0] == kLoggedVersion && !part)) &&
         ((static_cast<uint8_t>(image[1]) & kPartBit) != 0) == part;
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
  put_fixed(*out, head.logged ? kLoggedVersion : kPartsVersion);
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
  return is_head(image) && in.ok() &&
         (head->logged ? head->type == ObjectType::kStream : head->type <= ObjectType::kStream);
}

void encode_part(ObjectType type, const PartLabel& label, std::string_view bytes,
                 std::string* out) {
  put_fixed(*out, kPartsVersion);
  put_fixed(*out, static_cast<uint8_t>(static_cast<uint8_t>(type) | kPartBit));
  put_fixed(*out, label.number);
  put_fixed(*out, label.count);
  if (type == ObjectType::kStream) {
    put_stream_id(*out, label.id);
    put_stream_id(*out, label.last);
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
  }
  *bytes = in.bytes(in.left());
  label->size = static_cast<uint32_t>(bytes->size());
  return is_part(image) && in.ok() && *type <= ObjectType::kStream && !bytes->empty() &&
         bytes->size() <= UINT32_MAX;
}

bool is_sound(ObjectType type, const PartLabel& label, std::string_view bytes) {
  if (type != ObjectType::kStream && label.count == 0) return true;
  if (!has_pages(type) || !Listpack::valid(bytes)) return false;
  char* data = const_cast<char*>(bytes.data());  // which is only read
  if (type == ObjectType::kList) return Listpack(data).count() == label.count;
  if (!StreamBlock::valid(data, label.id)) return false;
  const StreamBlock block(data, label.id);
  return label.count > 0 && block.live() == label.count && block.last_live().id == label.last;
}

}  // namespace holdfast

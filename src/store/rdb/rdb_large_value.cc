// See rdb_large_value.h. Lists, sets, sorted sets and hashes are a count and that many items.
#include "store/rdb/rdb_large_value.h"

#include <cmath>
#include <optional>
#include <utility>
#include <vector>

#include "base/text/double_text.h"
#include "store/rdb/rdb_large_stream.h"
#include "store/rdb/rdb_types.h"
#include "store/types/ziplist.h"

namespace holdfast {
namespace {

using namespace rdb_types;

class LargeCollection final : public RdbLargeValue {
 public:
  explicit LargeCollection(uint8_t type) : type_(type) {}

  bool step(RdbWalk& in, RdbPiece& piece) override;

 private:
  void take_item(RdbWalk& in, RdbPiece& piece);
  void take_node(RdbWalk& in, RdbPiece& piece);
  void take_scored(RdbWalk& in, RdbPiece& piece) const;
  void take_field(RdbWalk& in, RdbPiece& piece) const;

  const uint8_t type_;
  std::optional<uint64_t> left_;   // items
  int64_t first_ms_ = 0;           // The expiries of a hash's fields count from this time.
  std::vector<std::string> node_;  // the elements of a list's current node
  size_t pushed_ = 0;              // of those
};

bool LargeCollection::step(RdbWalk& in, RdbPiece& piece) {
  if (!left_) {
    first_ms_ = type_ == kExpiringHash ? in.fixed<int64_t>() : 0;
    if (const uint64_t count = in.length(); in.ok()) left_ = count;
  } else if (pushed_ < node_.size() && piece.goes_on()) {
    piece.extend("RPUSH", node_[pushed_++]);
  } else if (*left_ > 0) {
    take_item(in, piece);
    if (in.ok()) --*left_;
  } else {
    return true;
  }
  return false;
}

void LargeCollection::take_item(RdbWalk& in, RdbPiece& piece) {
  if (type_ == kQuicklist || type_ == kQuicklist2) return take_node(in, piece);
  if (type_ == kZset || type_ == kZset2) return take_scored(in, piece);
  if (type_ != kList && type_ != kSet) return take_field(in, piece);
  const std::string_view raw = in.raw_string();
  std::string element;
  if (in.ok() && piece.decode(raw, &element)) {
    piece.extend(type_ == kList ? "RPUSH" : "SADD", element);
    if (type_ == kSet) ++piece.members;
  }
}

void LargeCollection::take_node(RdbWalk& in, RdbPiece& piece) {
  constexpr uint64_t kOneElement = 1, kListpack = 2;
  const uint64_t form = type_ == kQuicklist2 ? in.length() : 0;
  const std::string_view raw = in.raw_string();
  std::string bytes;
  if (!in.ok() || !piece.decode(raw, &bytes)) return;
  node_.clear();
  pushed_ = 0;
  if (type_ == kQuicklist) {
    piece.goes_on(read_ziplist(bytes, &node_));
  } else if (form == kOneElement) {
    piece.extend("RPUSH", bytes);
  } else if (piece.goes_on(form == kListpack && Listpack::valid(bytes))) {
    const Listpack pack(bytes.data());
    IntScratch scratch;
    for (Listpack::Pos at = pack.first(); at != pack.end(); at = pack.next(at)) {
      node_.emplace_back(pack.text(at, scratch));
    }
  }
}

void LargeCollection::take_scored(RdbWalk& in, RdbPiece& piece) const {
  constexpr uint8_t kNoNumber = 253, kPlusInfinity = 254;  // in place of the length of a text
  const std::string_view raw = in.raw_string();
  double score = NAN;
  if (type_ == kZset2) {
    score = in.fixed<double>();
  } else if (const auto length = in.fixed<uint8_t>(); length > kNoNumber) {
    score = length == kPlusInfinity ? HUGE_VAL : -HUGE_VAL;
  } else if (length == kNoNumber || !parse_double(in.bytes(length), &score)) {
    score = NAN;
  }
  std::string member;
  if (!in.ok() || !piece.goes_on(!std::isnan(score)) || !piece.decode(raw, &member)) return;
  char text[kMaxDoubleText];
  piece.extend("ZADD", format_double(score, text));
  piece.extend("ZADD", member);
}

void LargeCollection::take_field(RdbWalk& in, RdbPiece& piece) const {
  const uint64_t after = type_ == kExpiringHash ? in.length() : 0;  // 0: never; 1: at first_ms_
  const std::string_view raw_field = in.raw_string(), raw_value = in.raw_string();
  int64_t at_ms = type_ == kValkeyHash ? in.fixed<int64_t>() : -1;
  std::string field, value;
  if (!in.ok() || !piece.decode(raw_field, &field) || !piece.decode(raw_value, &value)) return;
  const bool overflows = after != 0 && __builtin_add_overflow(first_ms_, after - 1, &at_ms);
  if (!piece.goes_on(!overflows && first_ms_ >= 0 && (at_ms > 0 || at_ms == -1))) return;
  piece.extend("HSET", field);
  piece.extend("HSET", value);
  ++piece.members;
  if (at_ms > 0)
    piece.begin({"HPEXPIREAT", piece.key, std::to_string(at_ms), "FIELDS", "1", field});
}

}  // namespace

std::unique_ptr<RdbLargeValue> RdbLargeValue::of(uint8_t type, bool of_valkey,
                                                 std::string producers) {
  if (type >= kValkeyHash && of_valkey != (type == kValkeyHash)) return nullptr;
  switch (type) {
    case kList:
    case kQuicklist:
    case kQuicklist2:
    case kSet:
    case kZset:
    case kZset2:
    case kHash:
    case kValkeyHash:
    case kExpiringHash:
      return std::make_unique<LargeCollection>(type);
    case kStream:
    case kStream2:
    case kStream3:
    case kStream4:
    case kStream5:
      return std::make_unique<RdbLargeStream>(type, std::move(producers));
    default:
      return nullptr;
  }
}

}  // namespace holdfast

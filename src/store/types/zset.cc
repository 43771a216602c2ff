// See zset.h. The effects, the RDB forms and reading; the large form is in zset_index.cc.
#include "store/types/zset.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/prefetch.h"
#include "store/rdb/rdb_codec.h"
#include "store/types/ziplist.h"

namespace holdfast {
namespace {

using Pos = Listpack::Pos;

constexpr double kMaxIntegral = 4611686018427387903.0;

// RDB's types.
constexpr uint8_t kRdbText = 3;          // members, scores as text
constexpr uint8_t kRdbBinary = 5;        // members, scores of 8 bytes
constexpr uint8_t kRdbZsetZiplist = 12;  // before Redis 7
constexpr uint8_t kRdbListpack = 17;

// Lengths of a score as text that mean something else.
constexpr uint8_t kTextNan = 253, kTextInfinite = 254, kTextNegativeInfinite = 255;

ZsetIndex& index_of(const Collection& value) { return *static_cast<ZsetIndex*>(value.data); }
bool is_listpack(const Collection& value) { return value.encoding == Encoding::kListpack; }

// --- the compact form ---

bool parse_score(const Listpack::Element& element, double* score) {
  if (element.is_number) {
    *score = static_cast<double>(element.number);
    return true;
  }
  return parse_double(element.text, score);
}

double score_at(const Listpack& pack, Pos at) {
  double score = 0;
  const bool ok = parse_score(pack.get(at), &score);
  HF_ASSERT(ok);
  return score;
}

void insert_score(Listpack& pack, Pos at, double score) {
  // A zero loses its sign, as in Redis.
  const bool integral = std::abs(score) <= kMaxIntegral && std::trunc(score) == score;
  if (integral) {
    pack.insert_integer(at, static_cast<int64_t>(score));
    return;
  }
  char text[kMaxDoubleText];
  pack.insert(at, format_double(score, text));
}

// Whether the member at `at` with its score comes before the other.
bool pair_before(const Listpack& pack, Pos at, double score, std::string_view member) {
  const double here = score_at(pack, pack.next(at));
  if (here != score) return here < score;
  IntScratch scratch;
  return pack.text(at, scratch) < member;
}

void insert_pair(Listpack& pack, std::string_view member, double score) {
  Pos at = pack.end();
  // What comes in order is appended.
  if (!pack.empty() && !pair_before(pack, pack.prev(pack.last()), score, member)) {
    at = pack.first();
    while (pair_before(pack, at, score, member)) at = pack.next(pack.next(at));
  }
  insert_score(pack, at, score);
  pack.insert(at, member);
}

Collection to_index(const Listpack& pack, uint64_t seed) {
  auto* index = new ZsetIndex(seed);
  IntScratch scratch;
  Pos at = pack.first();
  const bool ok = index->fill(pack.count() / 2, [&](std::string_view* member, double* score) {
    *member = pack.text(at, scratch);
    *score = score_at(pack, pack.next(at));
    at = pack.next(pack.next(at));
    return true;
  });
  HF_ASSERT(ok);
  return {Encoding::kSkiplist, index};
}

// Nothing if the limits do not allow it. The items are in order.
std::optional<Listpack> to_pack(std::span<const ZsetItem> items, const CollectionLimits& limits) {
  if (items.size() > limits.zset_max_listpack_entries) return std::nullopt;
  size_t bytes = 0;
  for (const ZsetItem& item : items) {
    bytes += item.member.size() + kMaxDoubleText;
    if (item.member.size() > limits.zset_max_listpack_value || bytes >= Listpack::kFullBytes) {
      return std::nullopt;
    }
  }
  Listpack pack(Listpack::create());
  for (const ZsetItem& item : items) {
    pack.append(item.member);
    insert_score(pack, pack.end(), item.score);
  }
  return pack;
}

void into_index(Collection& value, uint64_t seed) {
  const Listpack pack(value.data);
  value = to_index(pack, seed);
  Listpack::destroy(pack.block());
}

void zset_add(Collection& value, std::string_view member, double score,
              const CollectionLimits& limits) {
  if (is_listpack(value)) {
    Listpack pack(value.data);
    const Pos found = pack.find(pack.first(), member, 1);
    if (found != pack.end()) {
      if (score_at(pack, pack.next(found)) == score) return;
      pack.erase(found, 2);
      insert_pair(pack, member, score);
      value.data = pack.block();
      return;
    }
    if (pack.count() / 2 < limits.zset_max_listpack_entries &&
        member.size() <= limits.zset_max_listpack_value &&
        pack.fits(member.size() + kMaxDoubleText)) {
      insert_pair(pack, member, score);
      value.data = pack.block();
      return;
    }
    into_index(value, limits.hash_seed);
  }
  index_of(value).set(member, score);
}

void zset_remove(Collection& value, std::string_view member) {
  if (!is_listpack(value)) {
    index_of(value).erase(member);
    return;
  }
  Listpack pack(value.data);
  const Pos found = pack.find(pack.first(), member, 1);
  if (found == pack.end()) return;
  pack.erase(found, 2);
  value.data = pack.block();
}

// --- CollectionType ---

Collection zset_create() { return {Encoding::kListpack, Listpack::create()}; }

bool zset_destroy_some(Collection& value, uint64_t* budget) {
  if (*budget == 0) return false;
  if (is_listpack(value)) {
    Listpack::destroy(static_cast<char*>(value.data));
    --*budget;
    return true;
  }
  uint32_t freed = 0;
  const auto limit = static_cast<uint32_t>(std::min<uint64_t>(*budget, UINT32_MAX));
  const bool done = index_of(value).drain(limit, &freed);
  *budget -= freed;
  if (done) delete &index_of(value);
  return done;
}

uint64_t zset_size(const Collection& value) { return Zset(value).size(); }

size_t zset_memory(const Collection& value) {
  return is_listpack(value) ? Listpack(value.data).memory() : index_of(value).memory();
}

void encode_zset_head(uint64_t members, std::string* out) {
  out->push_back(static_cast<char>(kRdbBinary));
  put_rdb_length(members, out);
}

void encode_member(const ScoredMember& entry, std::string* out) {
  put_rdb_compressed(entry.member(), out);
  put_fixed(*out, entry.score);
}

void encode_index(const ZsetIndex& index, std::string* out) {
  encode_zset_head(index.size(), out);
  if (index.size() == 0) return;
  // The greatest first, as Redis writes them. Each lies elsewhere in memory, and is asked for
  // early.
  constexpr int kAhead = 16;
  RankTree::Cursor ahead = index.order().at(index.size() - 1);
  for (int i = 0; i < kAhead && ahead.valid(); ++i) ahead.prev();
  for (RankTree::Cursor c = index.order().at(index.size() - 1); c.valid(); c.prev()) {
    if (ahead.valid()) {
      prefetch_line(ahead.get());
      ahead.prev();
    }
    encode_member(*c.get(), out);
  }
}

std::unique_ptr<CollectionImage> begin_zset_image(const Collection& value) {
  if (is_listpack(value)) return nullptr;
  std::string head;
  encode_zset_head(index_of(value).size(), &head);
  return index_of(value).begin_image(std::move(head), encode_member);
}

void zset_encode(const Collection& value, std::string* out) {
  if (is_listpack(value)) {
    out->push_back(static_cast<char>(kRdbListpack));
    put_rdb_compressed(Listpack(value.data).bytes(), out);
  } else {
    encode_index(index_of(value), out);
  }
}

// Pairs in order, with scores, no member twice. Bytes that are Listpack::valid().
bool is_zset(const Listpack& pack, uint64_t seed) {
  if (pack.empty()) return false;
  DistinctNames members(seed);
  members.reserve(pack.count() / 2);
  double before = -HUGE_VAL;
  for (Pos at = pack.first(); at != pack.end();) {
    const Pos score_place = pack.next(at);
    double score;
    if (score_place == pack.end() || !parse_score(pack.get(score_place), &score)) return false;
    IntScratch scratch;
    const std::string_view text = pack.text(at, scratch);
    const auto count = static_cast<DistinctNames::Id>(members.size());
    const bool in_order =
        count == 0 || before < score || (before == score && members.text(count - 1) < text);
    if (!in_order || !members.add(text)) return false;
    before = score;
    at = pack.next(score_place);
  }
  return true;
}

// The longest member, in bytes.
size_t longest_member(const Listpack& pack) {
  size_t longest = 0;
  IntScratch scratch;
  for (Pos at = pack.first(); at != pack.end(); at = pack.next(pack.next(at))) {
    longest = std::max(longest, pack.text(at, scratch).size());
  }
  return longest;
}

bool decode_pack(Reader& in, const CollectionLimits& limits, Collection* out) {
  std::string bytes;
  if (!take_rdb_string(in, Listpack::kMaxBytes, &bytes) || !Listpack::valid(bytes)) return false;
  const Listpack read(bytes.data());
  if (!is_zset(read, limits.hash_seed)) return false;
  if (!read.fits(0) || read.count() / 2 > limits.zset_max_listpack_entries ||
      longest_member(read) > limits.zset_max_listpack_value) {
    *out = to_index(read, limits.hash_seed);
  } else {
    *out = {Encoding::kListpack, Listpack::copy(bytes)};
  }
  return true;
}

// Compact where the limits allow.
Collection settled(std::unique_ptr<ZsetIndex> index, const CollectionLimits& limits) {
  if (index->size() <= limits.zset_max_listpack_entries) {
    std::vector<ZsetItem> items;
    for (RankTree::Cursor c = index->order().at(0); c.valid(); c.next()) {
      items.push_back({c.get()->member(), c.get()->score});
    }
    if (const auto pack = to_pack(items, limits)) return {Encoding::kListpack, pack->block()};
  }
  return {Encoding::kSkiplist, index.release()};
}

// Written before Redis 7.
bool decode_zset_ziplist(Reader& in, const CollectionLimits& limits, Collection* out) {
  std::string bytes;
  std::vector<std::string> elements;
  if (!take_rdb_string(in, Listpack::kMaxBytes, &bytes) || !read_ziplist(bytes, &elements) ||
      elements.empty() || elements.size() % 2 != 0) {
    return false;
  }
  auto index = std::make_unique<ZsetIndex>(limits.hash_seed);
  for (size_t i = 0; i < elements.size(); i += 2) {
    double score;
    if (!parse_double(elements[i + 1], &score) || !index->set(elements[i], score)) return false;
  }
  *out = settled(std::move(index), limits);
  return true;
}

bool take_text_score(Reader& in, double* score) {
  const auto length = in.fixed<uint8_t>();
  if (length == kTextNan) return false;
  if (length == kTextInfinite || length == kTextNegativeInfinite) {
    *score = length == kTextInfinite ? HUGE_VAL : -HUGE_VAL;
    return in.ok();
  }
  return parse_double(in.bytes(length), score);
}

bool decode_zset_members(uint8_t rdb_type, Reader& in, const CollectionLimits& limits,
                         Collection* out) {
  uint64_t count = 0;
  if (!take_rdb_length(in, &count) || count == 0 || count > in.left()) return false;
  auto index = std::make_unique<ZsetIndex>(limits.hash_seed);
  std::string bytes;
  const auto take = [&](std::string_view* member, double* score) {
    if (!take_rdb_string(in, UINT32_MAX, &bytes)) return false;
    *member = bytes;
    if (rdb_type == kRdbText && !take_text_score(in, score)) return false;
    if (rdb_type == kRdbBinary) *score = in.fixed<double>();
    return in.ok() && !std::isnan(*score);
  };
  if (!index->fill(count, take)) return false;
  *out = settled(std::move(index), limits);
  return true;
}

bool zset_decode(uint8_t rdb_type, Reader& in, const CollectionLimits& limits, Collection* out) {
  if (rdb_type == kRdbListpack) return decode_pack(in, limits, out);
  if (rdb_type == kRdbZsetZiplist) return decode_zset_ziplist(in, limits, out);
  return decode_zset_members(rdb_type, in, limits, out);
}

bool zset_creates(EffectType type) { return type == EffectType::kZsetAdd; }

// The buckets of many members lie all over memory, so they are asked for together.
void prefetch_added(Reader operands, const ZsetIndex& index) {
  while (operands.ok() && !operands.at_end()) {
    operands.fixed<double>();
    index.prefetch(operands.sized_bytes(), false);
  }
}

bool adds_more_than(Reader operands, uint64_t members) {
  if (operands.left() / sizeof(double) <= members) return false;
  uint64_t count = 0;
  for (; operands.ok() && !operands.at_end(); ++count) {
    operands.fixed<double>();
    operands.sized_bytes();
  }
  return count > members;
}

void zset_apply(EffectType type, Reader& operands, const CollectionLimits& limits,
                Collection* value) {
  constexpr size_t kManyBytes = 1024;
  const bool adds = type == EffectType::kZsetAdd;
  if (adds && is_listpack(*value) && adds_more_than(operands, limits.zset_max_listpack_entries)) {
    into_index(*value, limits.hash_seed);  // As in Redis, the number of arguments decides.
  }
  if (adds && operands.left() > kManyBytes && !is_listpack(*value)) {
    prefetch_added(operands, index_of(*value));
  }
  while (operands.ok() && !operands.at_end()) {
    switch (type) {
      case EffectType::kZsetAdd: {
        const auto score = operands.fixed<double>();
        zset_add(*value, operands.sized_bytes(), score, limits);
        break;
      }
      case EffectType::kZsetRemove:
        zset_remove(*value, operands.sized_bytes());
        break;
      default:
        HF_ASSERT(false);
    }
  }
}

}  // namespace

const CollectionType kZsetType = {
    zset_create,  zset_destroy_some, zset_size,          zset_memory, zset_encode,     zset_decode,
    zset_creates, zset_apply,        "\x03\x05\x0c\x11", nullptr,     begin_zset_image};

// --- ranges ---

namespace {

// As a comparison of a member with a bound: below, at or above it.
int compare(std::string_view member, const LexBound& bound) {
  if (bound.kind == LexBound::kLowest) return 1;
  if (bound.kind == LexBound::kHighest) return -1;
  return member.compare(bound.member);
}

}  // namespace

bool LexRange::before(std::string_view member) const {
  const int order = compare(member, min);
  return min.open ? order <= 0 : order < 0;
}

bool LexRange::behind(std::string_view member) const {
  const int order = compare(member, max);
  return max.open ? order >= 0 : order > 0;
}

// --- reading ---

bool Zset::score(std::string_view member, double* score) const {
  if (!compact_) {
    const ScoredMember* entry = large().find(member);
    if (entry != nullptr) *score = entry->score;
    return entry != nullptr;
  }
  const Pos found = pack().find(pack().first(), member, 1);
  if (found == pack().end()) return false;
  *score = score_at(pack(), pack().next(found));
  return true;
}

bool Zset::rank(std::string_view member, uint64_t* rank, double* score) const {
  if (!compact_) {
    const ScoredMember* entry = large().find(member);
    if (entry == nullptr) return false;
    *rank = large().order().rank(entry);
    *score = entry->score;
    return true;
  }
  *rank = 0;
  for (Pos at = pack().first(); at != pack().end(); ++*rank) {
    const Pos score_place = pack().next(at);
    if (pack().equals(at, member)) {
      *score = score_at(pack(), score_place);
      return true;
    }
    at = pack().next(score_place);
  }
  return false;
}

// `of(pair's position)`: what the range compares.
template <typename Range, typename Of>
RankRange Zset::within_pack(const Range& range, Of of) const {
  RankRange ranks;
  uint64_t rank = 0;
  bool inside = false;
  for (Pos at = pack().first(); at != pack().end(); at = pack().next(pack().next(at)), ++rank) {
    const auto here = of(at);
    if (!inside && range.before(here)) continue;
    if (!inside) ranks.first = rank;
    inside = true;
    if (range.behind(here)) break;
  }
  if (!inside) ranks.first = rank;
  ranks.end = rank;
  return ranks;
}

RankRange Zset::within(const ScoreRange& range) const {
  if (compact_) {
    return within_pack(range, [this](Pos at) { return score_at(pack(), pack().next(at)); });
  }
  const RankTree& order = large().order();
  RankRange ranks;
  ranks.first =
      order.count_before([&](double score, const ScoredMember*) { return range.before(score); });
  ranks.end =
      order.count_before([&](double score, const ScoredMember*) { return !range.behind(score); });
  ranks.end = std::max(ranks.first, ranks.end);
  return ranks;
}

RankRange Zset::within(const LexRange& range) const {
  if (compact_) {
    IntScratch scratch;
    return within_pack(range, [&](Pos at) { return pack().text(at, scratch); });
  }
  const RankTree& order = large().order();
  RankRange ranks;
  ranks.first = order.count_before(
      [&](double, const ScoredMember* entry) { return range.before(entry->member()); });
  ranks.end = order.count_before(
      [&](double, const ScoredMember* entry) { return !range.behind(entry->member()); });
  ranks.end = std::max(ranks.first, ranks.end);
  return ranks;
}

Zset::Cursor::Cursor(const Zset& owner, uint64_t rank)
    : compact_(owner.compact_), pack_(owner.data_) {
  if (!compact_) {
    place_ = owner.large().order().at(rank);
    return;
  }
  if (rank >= owner.size()) return;
  at_ = pack_.seek(static_cast<int64_t>(rank) * 2);
}

double Zset::Cursor::score() const {
  return compact_ ? score_at(pack_, pack_.next(at_)) : place_.get()->score;
}

void Zset::Cursor::next() {
  if (!compact_) {
    place_.next();
    return;
  }
  at_ = pack_.next(pack_.next(at_));
  if (at_ == pack_.end()) at_ = 0;
}

void Zset::Cursor::prev() {
  if (!compact_) {
    place_.prev();
    return;
  }
  at_ = at_ == pack_.first() ? 0 : pack_.prev(pack_.prev(at_));
}

std::vector<ZsetItem> ZsetBuilder::in_order() const {
  std::vector<ZsetItem> items(size());
  for (DistinctNames::Id id = 0; id < size(); ++id) items[id] = {members_.text(id), scores_[id]};
  const auto before = [](const ZsetItem& a, const ZsetItem& b) {
    return a.score != b.score ? a.score < b.score : a.member < b.member;
  };
  if (!std::ranges::is_sorted(items, before)) std::ranges::sort(items, before);
  return items;
}

void ZsetBuilder::encode(const CollectionLimits& limits, std::string* out) const {
  const std::vector<ZsetItem> items = in_order();
  if (const std::optional<Listpack> pack = to_pack(items, limits)) {
    out->push_back(static_cast<char>(kRdbListpack));
    put_rdb_compressed(pack->bytes(), out);
    return Listpack::destroy(pack->block());
  }
  encode_zset_head(items.size(), out);
  // Members such as UUIDs and addresses hardly shrink, and trying would double the command's time.
  constexpr size_t kWorthCompressing = 256;
  for (auto item = items.rbegin(); item != items.rend(); ++item) {
    const bool is_long = item->member.size() >= kWorthCompressing;
    (is_long ? put_rdb_compressed : put_rdb_string)(item->member, out);
    put_fixed(*out, item->score);
  }
}

}  // namespace holdfast

// See quotes.h.
#include "store/effects/quotes.h"

#include <algorithm>
#include <charconv>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/codec.h"
#include "store/types/hash.h"

namespace holdfast {
namespace {

struct QuotableValue {
  std::string_view value;
  DbId db;
  std::string_view key;
  std::optional<std::string> field = {};  // A copy, because a cursor prints one that is a number.
};

// A hash is searched for the values of a reply, and read whole if it has become cold. So only a
// small one is quoted.
bool is_quotable(const Object& object) {
  constexpr uint64_t kMostFields = 128, kMostHashBytes = 1 << 20;
  if (object.cold()) return false;
  if (!object.is_collection()) return object.string_size() >= QuotableKeys::kLeastValueBytes;
  return object.type() == ObjectType::kHash && object.encoding() != Encoding::kPaged &&
         hash_size(object.collection()) <= kMostFields &&
         kHashType.memory(object.collection()) <= kMostHashBytes;
}

void add_quotable_values(DbId db, const Object& object, std::vector<QuotableValue>* all) {
  if (!object.is_collection()) {
    IntScratch unused;  // No integer is that long.
    all->push_back({object.string(unused), db, object.key()});
    return;
  }
  for (HashCursor at(object.collection()); at.next();) {
    if (at.value().size() < QuotableKeys::kLeastValueBytes) continue;
    all->push_back({at.value(), db, object.key(), std::string(at.field())});
  }
}

// Returns the next bulk string of a reply that is long enough, and moves `at` behind it.
std::optional<std::string_view> next_large_bulk(std::string_view reply, size_t* at) {
  while (*at < reply.size()) {
    const size_t line = *at, end = reply.find("\r\n", line);
    if (end == std::string_view::npos) break;
    *at = end + 2;
    size_t size = 0;
    const bool has_bytes = reply[line] == '$' || reply[line] == '=' || reply[line] == '!';
    if (!has_bytes || std::from_chars(&reply[line + 1], &reply[end], size).ec != std::errc()) {
      continue;
    }
    const std::string_view bulk = reply.substr(*at, size);
    *at += bulk.size() + 2;
    if (bulk.size() >= QuotableKeys::kLeastValueBytes) return bulk;
  }
  return std::nullopt;
}

}  // namespace

void QuotableKeys::note(DbId db, std::string_view key, const Object& object) {
  if (!is_quotable(object) || keys_.size() + key.size() > kMaxBytes) return;
  put_fixed<uint8_t>(keys_, db);
  put_bytes(keys_, key);
}

std::optional<std::string> QuotableKeys::quote(std::string_view reply, Keyspace& keyspace,
                                               std::optional<SlotId> slot) const {
  constexpr size_t kMostValues = 256;  // Each is compared with each large string of the reply.
  std::vector<const Object*> objects;
  std::vector<QuotableValue> values;
  for (Reader in(keys_); !in.at_end() && values.size() < kMostValues;) {
    const DbId db = in.fixed<uint8_t>();
    const KeyRef key = keyspace.key(in.sized_bytes());
    const Object* object = keyspace.find(db, key);  // Q1
    if (object == nullptr || !is_quotable(*object) || (slot && owning_slot(db, key.slot) != slot) ||
        std::ranges::find(objects, object) != objects.end()) {
      continue;
    }
    objects.push_back(object);
    add_quotable_values(db, *object, &values);
  }
  if (values.empty()) return std::nullopt;
  QuotingReply quoting;
  size_t at = 0, done = 0;
  while (const std::optional<std::string_view> bulk = next_large_bulk(reply, &at)) {
    const auto same = std::ranges::find(values, *bulk, &QuotableValue::value);
    if (same == values.end()) continue;
    const auto start = static_cast<size_t>(bulk->data() - reply.data());
    quoting.pieces.push_back(
        {reply.substr(done, start - done), {same->db, same->key, same->field}});
    done = start + bulk->size();
  }
  if (quoting.pieces.empty()) return std::nullopt;
  quoting.size = reply.size();
  quoting.digest = hash_of(reply, 0);
  quoting.rest = reply.substr(done);
  std::string bytes = quoting.encode();
  if (bytes.size() >= reply.size()) return std::nullopt;
  return bytes;
}

bool QuotedValues::append(const Quote& quote, size_t most_bytes, std::string* out) {
  const Object* object = keyspace_.find(quote.db, keyspace_.key(quote.key));
  const ObjectType type = quote.field ? ObjectType::kHash : ObjectType::kString;
  if (object == nullptr || object->type() != type) return false;
  if (object->cold() && object != cold_) {
    ColdObjects& cold = keyspace_.cold();
    read_.reset(cold.decode(quote.key, type, cold.read(quote.db, *object), 0));
    cold_ = object;
    ++cold_reads_;
  }
  if (object->cold()) object = read_.get();
  if (object == nullptr) return false;
  IntScratch scratch;
  const std::optional<std::string_view> value =
      quote.field ? hash_get(object->collection(), *quote.field, scratch) : object->string(scratch);
  if (!value || out->size() + value->size() > most_bytes) return false;
  out->append(*value);
  return true;
}

std::optional<std::string> QuotedValues::spell_out(std::string_view quoting) {
  const std::optional<QuotingReply> stored = QuotingReply::decode(quoting);
  HF_ASSERT(stored.has_value());
  std::string reply;
  reply.reserve(stored->size);
  // A hash may have been cut into pages since, and the command at hand cannot wait for those.
  const bool deferred = keyspace_.parts().defers_reads();
  keyspace_.parts().defer_reads(false);
  bool found = true;
  try {
    for (const auto& [text, quote] : stored->pieces) {
      found = found && append(quote, stored->size, &reply.append(text));
    }
  } catch (const ValueUnreadable&) {
    found = false;
  } catch (const ValueTooLarge&) {
    found = false;
  }
  keyspace_.parts().defer_reads(deferred);
  if (!found || hash_of(reply.append(stored->rest), 0) != stored->digest) return std::nullopt;
  return reply;
}

// A reply that cannot be built is dropped, or each write to its key would try again. Not so if its
// key is merely elsewhere: a move brings along the outcomes of all slots, and brings them first.
void EndangeredReplies::save(const Effect& effect, bool keys_arrive, bool device_is_full) {
  if (effect.type == EffectType::kSetExpiry || effect.type == EffectType::kHashExpire) return;
  if (device_is_full) spent_bytes_ = kMostBytes;
  if (effect.type == EffectType::kRename) save_of_key(effect.db, effect.value, !keys_arrive);
  if (has_key(effect.type)) return save_of_key(effect.db, effect.key.bytes, !keys_arrive);
  if (!emptied_slots(effect, effect.db)) return;
  const auto goes = [&effect](const QuotingReply::Piece& piece) {
    const std::optional<SlotRange> slots = emptied_slots(effect, piece.quote.db);
    return slots && slots->has(slot_of(piece.quote.key));
  };
  std::vector<Remembered> all = keyspace_.catalog().outcomes().quoting(std::nullopt);
  std::erase_if(all, [&goes](const Remembered& each) {
    const std::optional<QuotingReply> stored = QuotingReply::decode(each.reply);
    HF_ASSERT(stored.has_value());
    return std::ranges::none_of(stored->pieces, goes);
  });
  save_replies(std::move(all), false);
}

void EndangeredReplies::save_of_key(DbId db, std::string_view key, bool drops) {
  const uint64_t id = Outcomes::quoted_id(db, key);
  if (seen_.contains(id)) return;
  std::vector<Remembered> all = keyspace_.catalog().outcomes().quoting(id);
  if (all.empty()) return;
  save_replies(std::move(all), drops);
  seen_.insert(id);
}

// A gateway that still lacks a reply has only just sent its write, so the newest are worth most.
void EndangeredReplies::save_replies(std::vector<Remembered> quoting, bool drops) {
  const Outcomes& outcomes = keyspace_.catalog().outcomes();
  std::ranges::stable_sort(quoting, std::greater(), [&outcomes](const Remembered& each) {
    return outcomes.find(each.tag).seq;
  });
  QuotedValues values(keyspace_);
  for (const Remembered& each : quoting) {
    const WriteTag& tag = each.tag;
    const Write write{tag.gateway, tag.sender(), tag.user, tag.number};
    if (saved_.contains(write)) continue;
    const bool affords = spent_bytes_ + values.cold_reads() * kBytesOfColdRead < kMostBytes;
    std::optional<std::string> reply = affords ? values.spell_out(each.reply) : std::nullopt;
    if (reply) spent_bytes_ += reply->size();
    if (reply || drops || !affords) saved_.emplace(write, Saved{tag, std::move(reply)});
  }
  spent_bytes_ += values.cold_reads() * kBytesOfColdRead;
}

void EndangeredReplies::visit(const std::function<void(const Effect&)>& visit) const {
  for (const auto& [write, saved] : saved_) {
    if (!keyspace_.catalog().outcomes().find(saved.tag).quotes) continue;
    Remembered amendment{.tag = saved.tag, .has_reply = saved.reply.has_value(), .amends = true};
    if (saved.reply) amendment.reply = *saved.reply;
    visit(Effect::remember(amendment.encode()));
  }
}

void EndangeredReplies::clear() {
  seen_.clear();
  saved_.clear();
  spent_bytes_ = 0;
}

}  // namespace holdfast

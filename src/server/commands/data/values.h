// What commands do to values whatever their type: finding the value at a key, taking elements out
// of a collection, and replying with elements.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/commands/arguments.h"
#include "server/context.h"
#include "store/collection_type.h"
#include "store/distinct_names.h"
#include "store/types/zset.h"

namespace holdfast {

// As TYPE prints it and SCAN ... TYPE takes it.
std::string_view type_name(ObjectType type);

// --- finding ---

// The elements of a collection; none without one.
inline uint64_t size_of(const Object* object) {
  if (object == nullptr) return 0;
  if (object->cold()) return object->cold_size().length;  // see Command::reads_length
  return collection_type(object->type()).size(object->collection());
}

// The bytes of a string; none without one.
inline std::string_view string_of(const Object* object, IntScratch& scratch) {
  return object == nullptr ? std::string_view() : object->string(scratch);
}

// A key of the call and its value, which is stale after the next effect on the key.
struct Lookup {
  KeyRef key = {};
  const Object* object = nullptr;  // null: the key is absent
  bool answered = true;            // the command has its reply, or waits: the handler returns

  explicit operator bool() const { return object != nullptr; }
  Collection collection() const { return object->collection(); }
  uint64_t size() const { return size_of(object); }
  int64_t expire_at_ms() const { return object == nullptr ? 0 : object->expire_at_ms(); }
};

// How a command answers when its key is absent; with kGoOn the handler decides.
enum class IfAbsent : uint8_t { kGoOn, kNull, kNullArray, kZero, kEmptyArray, kOk, kNoSuchKey };

inline Lookup checked_lookup(CommandContext& c, const KeyRef& key, const Object* object,
                             ObjectType type, IfAbsent absent) {
  if (object != nullptr) return {key, object, !c.expect_type(object, type)};
  if (absent == IfAbsent::kNull) c.reply.null();
  if (absent == IfAbsent::kNullArray) c.reply.null_array();
  if (absent == IfAbsent::kZero) c.reply.integer(0);
  if (absent == IfAbsent::kEmptyArray) c.reply.array(0);
  if (absent == IfAbsent::kOk) c.reply.ok();
  if (absent == IfAbsent::kNoSuchKey) c.fail(errors::kNoSuchKey);
  return {key, nullptr, absent != IfAbsent::kGoOn};
}

// The key in argument `i`, through find_read() or find_write(). A value of another type is answered
// with WRONGTYPE.
inline Lookup find_to_read(CommandContext& c, size_t i, ObjectType type,
                           IfAbsent absent = IfAbsent::kGoOn) {
  const KeyRef key = c.key(i);
  return checked_lookup(c, key, c.find_read(key), type, absent);
}
inline Lookup find_to_change(CommandContext& c, size_t i, ObjectType type,
                             IfAbsent absent = IfAbsent::kGoOn) {
  const KeyRef key = c.key(i);
  return checked_lookup(c, key, c.find_write(key), type, absent);
}

// Finds the key in argument `i` like find_read(), but does not count that as a use of it.
const Object* find_untouched(CommandContext& c, size_t i);

// The places from `start` to `stop`, both included and counted from the end when negative, among
// `size` elements.
inline RankRange rank_range(int64_t start, int64_t stop, uint64_t size) {
  const auto count = static_cast<int64_t>(size);
  if (start < 0) start = std::max<int64_t>(0, start + count);
  if (stop < 0) stop += count;
  if (start > stop || start >= count) return {};
  return {static_cast<uint64_t>(start), static_cast<uint64_t>(std::min(stop, count - 1)) + 1};
}

// A range of the bytes or bits of a string. A `stop` before the first place stands for that place.
inline RankRange string_range(int64_t start, int64_t stop, uint64_t size) {
  return rank_range(start, std::max(stop, -static_cast<int64_t>(size)), size);
}

// Calls visit(i, key) for every `step`th argument from `first` on, before `end`. The keys are asked
// for in groups, so that their cache misses overlap.
template <typename Visit>
void visit_keys(CommandContext& c, size_t first, size_t end, size_t step, const Visit& visit) {
  constexpr size_t kGroup = 16;
  if (end - first <= step) return visit(first, c.key(first));
  std::array<KeyRef, kGroup> group;
  for (size_t at = first; at < end;) {
    const auto keys = std::span(group).first(std::min(kGroup, (end - at + step - 1) / step));
    for (size_t i = 0; i < keys.size(); ++i) {
      keys[i] = c.key(at + i * step);
      c.keyspace().prefetch_slot(c.db(), keys[i].slot);
    }
    for (const KeyRef& key : keys) c.keyspace().prefetch_bucket(c.db(), key);
    for (const KeyRef& key : keys) c.keyspace().prefetch_object(c.db(), key);
    for (const KeyRef& key : keys) visit(std::exchange(at, at + step), key);
  }
}

// For the members that one call has met.
inline DistinctNames no_names(const CommandContext& c) {
  return DistinctNames(c.keyspace().limits().hash_seed);
}

// --- changing ---

// Erases a key that is there, and tells subscribers.
inline void delete_key(CommandContext& c, const KeyRef& key) {
  c.erase(key);
  c.notify_generic("del", key);
}

// The elements of a collection after an edit.
inline uint64_t size_now(CommandContext& c, const KeyRef& key) {
  return size_of(c.keyspace().find(c.db(), key));
}

// HDEL, SREM and ZREM: takes out the members from argument 2 on for which has(collection, member)
// holds, and replies how many went.
template <typename Has>
void remove_members(CommandContext& c, ObjectType type, EffectType effect, NotifyClass events,
                    Has has) {
  const Lookup found = find_to_change(c, 1, type, IfAbsent::kZero);
  if (found.answered) return;
  std::string& operands = c.operands();
  for (const std::string_view member : c.args.subspan(2)) {
    if (has(found.collection(), member)) put_bytes(operands, member);
  }
  if (operands.empty()) return c.reply.integer(0);
  const uint64_t before = found.size();
  c.edit(effect, found.key, operands);
  // Of several members one may be named twice.
  const uint64_t after = c.argc() == 3 ? before - 1 : size_now(c, found.key);
  c.reply.integer(static_cast<int64_t>(before - after));
  c.notify(events, c.command.spec.name, found.key);
  if (after == 0) c.notify_generic("del", found.key);
}

// --- replying ---

// LLEN, SCARD, ZCARD and XLEN.
inline void reply_size(CommandContext& c, ObjectType type) {
  const Lookup found = find_to_read(c, 1, type);
  if (!found.answered) c.reply.integer(static_cast<int64_t>(found.size()));
}

inline void reply_or_null(CommandContext& c, const std::optional<std::string_view>& value) {
  if (!value) return c.reply.null();
  c.reply.bulk(*value);
}

// Begins an array of `count` members, each with its value or score if `paired`. RESP3 nests the
// pairs and RESP2 does not.
inline void begin_items(CommandContext& c, uint64_t count, bool paired) {
  c.reply.array(paired && !c.reply.resp3() ? count * 2 : count);
}

// Puts the first `count` items in order. The others are left in any order.
template <typename Item, typename Less>
void sort_first(std::vector<Item>& items, size_t count, const Less& less) {
  const auto end = items.begin() + static_cast<ptrdiff_t>(count);
  std::nth_element(items.begin(), end, items.end(), less);
  std::sort(items.begin(), end, less);
}

// Replies with each string that put_bytes() has put into `packed`.
inline void reply_packed(CommandContext& c, std::string_view packed) {
  for (Reader in(packed); !in.at_end();) c.reply.bulk(in.sized_bytes());
}

}  // namespace holdfast

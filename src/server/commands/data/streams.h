// What the files of the stream family share.
#pragma once

#include <cstdint>
#include <optional>
#include <ranges>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/data/values.h"
#include "store/types/stream/stream.h"
#include "store/types/stream/stream_effects.h"

namespace holdfast {

std::span<const CommandSpec> stream_add_rows();
std::span<const CommandSpec> stream_claim_rows();
std::span<const CommandSpec> stream_delete_rows();
std::span<const CommandSpec> stream_group_rows();
std::span<const CommandSpec> stream_info_rows();
std::span<const CommandSpec> stream_read_rows();

// --- arguments; each replies with an error and returns false when it is wrong ---

inline constexpr std::string_view kInvalidStreamId =
    "ERR Invalid stream ID specified as stream command argument";

enum class RangeEnd : uint8_t { kLow, kHigh };

// An id; "-" and "+" are none.
bool stream_id_argument(CommandContext& c, size_t i, StreamId* id);
// One end of a range: "-", "+", an id, or "(id" for the one beyond it. A half that is not given is
// the lowest for the low end and the highest for the high one.
bool range_end_argument(CommandContext& c, size_t i, RangeEnd end, StreamId* id);
// "-" and "+" too.
bool any_stream_id_argument(CommandContext& c, size_t i, uint64_t missing_seq, StreamId* id);

// `count` ids from argument `first` on.
bool stream_ids_argument(CommandContext& c, size_t first, size_t count, std::vector<StreamId>* ids);

// Where the ids of "IDS numids id [id ...]" are among the arguments; `first` 0: not given.
struct IdArguments {
  size_t first = 0;
  uint64_t count = 0;
};
// *i is at the word IDS and is moved to the last id. The errors are for a count that is none, and
// for one that is more than what follows.
bool ids_option(CommandContext& c, size_t* i, std::string_view no_count, std::string_view too_few,
                IdArguments* ids);

// --- keys ---

// A group of a stream and what is around it, as a command looks at them. An effect on the key makes
// it stale until find() is called again.
struct FoundGroup {
  KeyRef key;
  std::string_view name;
  const Stream* stream = nullptr;
  const StreamGroup* group = nullptr;

  // False when there is no such group. REQUIRES: the key, if it is there, is a stream.
  bool find(const Object* object);
};
// The group that argument `name_at` names in a stream, which may be absent, as the group may.
FoundGroup group_of(const CommandContext& c, const Lookup& stream, size_t name_at);
// The error of XGROUP and XINFO for a stream without the group.
std::string no_such_group(const Call& c);
// The group of "key group ...". Replies WRONGTYPE, or that there is no such key or group.
bool find_group(CommandContext& c, FoundGroup* found);

// The consumers that clients see, which are all but kStreamNobody; how many they are; and the one
// of a name, or null.
inline auto shown_consumers(const StreamGroup& group) {
  return group.consumers |
         std::views::filter([](const auto& named) { return named.first != kStreamNobody; });
}
inline size_t count_shown_consumers(const StreamGroup& group) {
  return group.consumers.size() - group.consumers.count(kStreamNobody);
}
inline const StreamConsumers::value_type* shown_consumer(const StreamGroup& group,
                                                         std::string_view name) {
  return name == kStreamNobody ? nullptr : group.consumer(name);
}

// Begins the operands of an effect on a group.
std::string& group_operands(CommandContext& c, std::string_view group);

// Emits kStreamGroupCreate or kStreamGroupSet.
void set_group(CommandContext& c, EffectType effect, const KeyRef& key, std::string_view name,
               const StreamId& last, int64_t entries_read);

// Appends ids to the operands of an effect.
void put_ids(std::string& operands, const auto& ids) {
  StreamIdWriter writer(operands);
  for (const StreamId& id : ids) writer.put(id);
}

// The ids are pending in the group no more.
void acknowledge(CommandContext& c, const KeyRef& key, std::string_view group, const auto& ids) {
  std::string& operands = group_operands(c, group);
  put_ids(operands, ids);
  c.edit(EffectType::kStreamAck, key, operands);
}

void create_consumer(CommandContext& c, const KeyRef& key, std::string_view group,
                     std::string_view consumer, int64_t seen_ms);
// The consumer is here and asks for entries: makes it if need be, else only notes the time.
void consumer_asks(CommandContext& c, FoundGroup& found, std::string_view consumer);

struct ClaimTerms {
  std::string_view consumer;
  int64_t seen_ms;
  bool active;  // The consumer counts as active at the time when it was seen.
  int64_t delivered_ms;
};
struct ClaimedEntry {
  StreamId id;
  uint64_t deliveries;
};
// One effect gives all the entries to the consumer.
void emit_claim(CommandContext& c, const KeyRef& key, std::string_view group,
                const ClaimTerms& terms, std::span<const ClaimedEntry> entries);
// The entries have no owner from now on, and wait in this order behind those that have none
// already. REQUIRES: no id is there twice.
void release_entries(CommandContext& c, FoundGroup& found, std::vector<ClaimedEntry> entries);

// --- entries that go, and groups that know them: streams_delete.cc ---

// What becomes of an entry that is pending in groups: it goes and stays pending; it is pending no
// more; or it stays itself until all groups have read and acknowledged it.
enum class StreamRefs : uint8_t { kKeep, kDrop, kAcked };
// KEEPREF, DELREF or ACKED; nothing: argument i is something else.
std::optional<StreamRefs> refs_option(const Call& c, size_t i);
// Gives how many entries are gone. REQUIRES: there is a stream, and a strategy.
uint64_t trim_stream(CommandContext& c, const KeyRef& key, const StreamTrim& trim, StreamRefs refs);

// --- replies ---

void reply_stream_id(ReplyWriter& reply, const StreamId& id);
// The entry that the iterator is on: its id and its pairs, as the first of so many elements.
void reply_entry(ReplyWriter& reply, StreamIterator& entry, uint64_t elements = 2);
// The entry; false, and nothing, when there is none.
bool reply_entry_of(ReplyWriter& reply, const Stream& stream, const StreamId& id);
// An array of the entries of a range, `count` (0: all) at most; gives how many.
uint64_t reply_stream_range(ReplyWriter& reply, const Stream& stream, const StreamId& low,
                            const StreamId& high, uint64_t count, bool backward = false);

}  // namespace holdfast

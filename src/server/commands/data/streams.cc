// XLEN, XRANGE, XREVRANGE and XSETID, and what all commands on streams share (streams.h).
#include "server/commands/data/streams.h"

#include <algorithm>

#include "server/commands/families.h"

namespace holdfast {
namespace {

void xlen_command(CommandContext& c) { reply_size(c, ObjectType::kStream); }

void xrange(CommandContext& c, bool backward) {
  StreamId low, high;
  if (!range_end_argument(c, backward ? 3 : 2, RangeEnd::kLow, &low)) return;
  if (!range_end_argument(c, backward ? 2 : 3, RangeEnd::kHigh, &high)) return;
  int64_t count = -1;
  for (size_t i = 4; i < c.argc(); i += 2) {
    if (!c.is(i, "count") || i + 1 == c.argc()) return c.fail();
    if (!c.integer(i + 1, &count)) return;
    count = std::max<int64_t>(count, 0);
  }
  const Lookup stream = find_to_read(c, 1, ObjectType::kStream, IfAbsent::kEmptyArray);
  if (stream.answered) return;
  if (count == 0) return c.reply.null_array();
  const uint64_t most = count < 0 ? 0 : static_cast<uint64_t>(count);
  reply_stream_range(c.reply, Stream::of(*stream.object), low, high, most, backward);
}

void xrange_command(CommandContext& c) { xrange(c, false); }
void xrevrange_command(CommandContext& c) { xrange(c, true); }

struct SetIdOptions {
  StreamId last;
  int64_t entries_added = -1;
  StreamId max_deleted;  // 0-0: not given
};

bool parse_xsetid_options(CommandContext& c, SetIdOptions* options) {
  if (!stream_id_argument(c, 2, &options->last)) return false;
  for (size_t i = 3; i < c.argc(); i += 2) {
    const bool more = i + 1 < c.argc();
    if (c.is(i, "entriesadded") && more) {
      if (!integer_within(c, i + 1, 0, INT64_MAX, "ERR entries_added must be positive",
                          &options->entries_added)) {
        return false;
      }
    } else if (c.is(i, "maxdeletedid") && more) {
      if (!stream_id_argument(c, i + 1, &options->max_deleted)) return false;
      if (options->last < options->max_deleted) {
        return refuse(
            c, "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
      }
    } else {
      return refuse(c);
    }
  }
  return true;
}

void xsetid_command(CommandContext& c) {
  SetIdOptions options;
  if (!parse_xsetid_options(c, &options)) return;
  const Lookup found = find_to_change(c, 1, ObjectType::kStream, IfAbsent::kNoSuchKey);
  if (found.answered) return;
  const Stream& stream = Stream::of(*found.object);
  if (options.last < stream.max_deleted_id()) {
    return c.fail("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
  }
  const bool added_given = options.entries_added != -1;
  if (stream.length() > 0) {
    if (options.last < stream.top_id()) {
      return c.fail("ERR The ID specified in XSETID is smaller than the target stream top item");
    }
    if (added_given && static_cast<uint64_t>(options.entries_added) < stream.length()) {
      return c.fail(
          "ERR The entries_added specified in XSETID is smaller than the target stream length");
    }
  }
  std::string& operands = c.operands();
  put_stream_id(operands, options.last);
  put_varint(operands,
             added_given ? static_cast<uint64_t>(options.entries_added) : stream.entries_added());
  put_stream_id(operands,
                options.max_deleted.zero() ? stream.max_deleted_id() : options.max_deleted);
  c.edit(EffectType::kStreamSetIds, found.key, operands);
  c.reply.ok();
  c.notify(NotifyClass::kStream, "xsetid", found.key);
}

constexpr CommandSpec kStreamCommands[] = {
    kStreamRows.row("xlen", 2, kReadonly | kFast, {kLooksAtKey}, xlen_command, "5.0.0", "O(1)",
                    "Return the number of messages in a stream.", "key"),
    kStreamRows.row(
        "xrange", -4, kReadonly, {kReadsKey}, xrange_command, "5.0.0",
        "O(N) with N being the number of elements being returned. If N is constant (e.g. always "
        "asking for the first 10 elements with COUNT), you can consider it O(1).",
        "Returns the messages from a stream within a range of IDs.",
        "key start:string end:string [COUNT count]"),
    kStreamRows.row(
        "xrevrange", -4, kReadonly, {kReadsKey}, xrevrange_command, "5.0.0",
        "O(N) with N being the number of elements returned. If N is constant (e.g. always asking "
        "for the first 10 elements with COUNT), you can consider it O(1).",
        "Returns the messages from a stream within a range of IDs in reverse order.",
        "key end:string start:string [COUNT count]"),
    kStreamRows.row(
        "xsetid", -3, kWrite | kDenyOom | kFast, {kUpdatesKey}, xsetid_command, "5.0.0", "O(1)",
        "An internal command for replicating stream values.",
        "key last-id [ENTRIESADDED entries-added:integer] [MAXDELETEDID max-deleted-id]"),
};

}  // namespace

bool stream_id_argument(CommandContext& c, size_t i, StreamId* id) {
  if (parse_stream_id(c.args[i], 0, id)) return true;
  return refuse(c, kInvalidStreamId);
}

bool any_stream_id_argument(CommandContext& c, size_t i, uint64_t missing_seq, StreamId* id) {
  if (c.args[i] == "-" || c.args[i] == "+") {
    *id = c.args[i] == "-" ? StreamId() : StreamId::max();
    return true;
  }
  if (parse_stream_id(c.args[i], missing_seq, id)) return true;
  return refuse(c, kInvalidStreamId);
}

bool range_end_argument(CommandContext& c, size_t i, RangeEnd end, StreamId* id) {
  const bool is_low = end == RangeEnd::kLow;
  const uint64_t missing_seq = is_low ? 0 : UINT64_MAX;
  const std::string_view text = c.args[i];
  const bool open = text.size() > 1 && text[0] == '(';  // The end itself is not in the range.
  if (!open) return any_stream_id_argument(c, i, missing_seq, id);
  if (!parse_stream_id(text.substr(1), missing_seq, id)) return refuse(c, kInvalidStreamId);
  if (is_low) return id->step_forward() || refuse(c, "ERR invalid start ID for the interval");
  return id->step_back() || refuse(c, "ERR invalid end ID for the interval");
}

bool stream_ids_argument(CommandContext& c, size_t first, size_t count,
                         std::vector<StreamId>* ids) {
  ids->resize(count);
  for (size_t i = 0; i < count; ++i) {
    if (!stream_id_argument(c, first + i, &(*ids)[i])) return false;
  }
  return true;
}

bool ids_option(CommandContext& c, size_t* i, std::string_view no_count, std::string_view too_few,
                IdArguments* ids) {
  if (!c.number_from(*i + 1, 1, no_count, &ids->count)) return false;
  ids->first = *i + 2;
  *i += 1 + ids->count;
  return ids->count <= c.argc() - ids->first || refuse(c, too_few);
}

bool FoundGroup::find(const Object* object) {
  stream = object == nullptr ? nullptr : &Stream::of(*object);
  group = stream == nullptr ? nullptr : stream->group(name);
  return group != nullptr;
}

FoundGroup group_of(const CommandContext& c, const Lookup& stream, size_t name_at) {
  FoundGroup found{stream.key, c.args[name_at]};
  found.find(stream.object);
  return found;
}

std::string no_such_group(const Call& c) {
  return "NOGROUP No such consumer group '" + std::string(c.args[3]) + "' for key name '" +
         std::string(c.args[2]) + "'";
}

bool find_group(CommandContext& c, FoundGroup* found) {
  const Lookup stream = find_to_read(c, 1, ObjectType::kStream);
  if (stream.answered) return false;
  *found = group_of(c, stream, 2);
  if (found->group != nullptr) return true;
  return refuse(c, "NOGROUP No such key '" + std::string(c.args[1]) + "' or consumer group '" +
                       std::string(c.args[2]) + "'");
}

std::string& group_operands(CommandContext& c, std::string_view group) {
  std::string& operands = c.operands();
  put_bytes(operands, group);
  return operands;
}

void set_group(CommandContext& c, EffectType effect, const KeyRef& key, std::string_view name,
               const StreamId& last, int64_t entries_read) {
  std::string& operands = group_operands(c, name);
  put_stream_id(operands, last);
  put_count_or_none(operands, entries_read);
  c.edit(effect, key, operands);
}

void create_consumer(CommandContext& c, const KeyRef& key, std::string_view group,
                     std::string_view consumer, int64_t seen_ms) {
  std::string& operands = group_operands(c, group);
  put_bytes(operands, consumer);
  put_varint(operands, static_cast<uint64_t>(seen_ms));
  c.edit(EffectType::kStreamConsumerCreate, key, operands);
}

void consumer_asks(CommandContext& c, FoundGroup& found, std::string_view consumer) {
  const auto* there = found.group->consumer(consumer);
  if (there != nullptr) {
    there->second.seen_ms = c.now_ms;
    return;
  }
  create_consumer(c, found.key, found.name, consumer, c.now_ms);
  c.notify(NotifyClass::kStream, "xgroup-createconsumer", found.key);
  found.find(c.find_write(found.key));
}

void emit_claim(CommandContext& c, const KeyRef& key, std::string_view group,
                const ClaimTerms& terms, std::span<const ClaimedEntry> entries) {
  std::string& operands = group_operands(c, group);
  put_bytes(operands, terms.consumer);
  put_varint(operands, static_cast<uint64_t>(terms.seen_ms));
  operands.push_back(terms.active ? 1 : 0);
  put_varint(operands, static_cast<uint64_t>(terms.delivered_ms));
  StreamIdWriter writer(operands);
  for (const ClaimedEntry& entry : entries) {
    writer.put(entry.id);
    put_varint(operands, entry.deliveries);
  }
  c.edit(EffectType::kStreamClaim, key, operands);
}

void reply_stream_id(ReplyWriter& reply, const StreamId& id) {
  StreamIdScratch scratch;
  reply.bulk(format_stream_id(id, scratch));
}

void reply_entry(ReplyWriter& reply, StreamIterator& entry, uint64_t elements) {
  reply.array(elements);
  reply_stream_id(reply, entry.id());
  reply.array(2 * entry.pairs());
  for (uint64_t i = 0; i < entry.pairs(); ++i) {
    std::string_view field, value;
    entry.pair(&field, &value);
    reply.bulk(field);
    reply.bulk(value);
  }
}

bool reply_entry_of(ReplyWriter& reply, const Stream& stream, const StreamId& id) {
  StreamIterator entry(stream, id, id);
  if (!entry.next()) return false;
  reply_entry(reply, entry);
  return true;
}

uint64_t reply_stream_range(ReplyWriter& reply, const Stream& stream, const StreamId& low,
                            const StreamId& high, uint64_t count, bool backward) {
  const ReplyWriter::Late entries = reply.late();
  uint64_t replied = 0;
  StreamIterator entry(stream, low, high, backward);
  while (entry.next()) {
    reply_entry(reply, entry);
    if (++replied == count) break;
  }
  reply.array_was(entries, replied);
  return replied;
}

std::span<const CommandSpec> stream_commands() {
  static const auto all =
      joined_rows({kStreamCommands, stream_add_rows(), stream_claim_rows(), stream_delete_rows(),
                   stream_group_rows(), stream_info_rows(), stream_read_rows()});
  return all;
}

}  // namespace holdfast

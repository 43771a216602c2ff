// XINFO: what streams, groups and consumers are like.
#include <algorithm>

#include "resp/facts.h"
#include "resp/help.h"
#include "server/commands/data/streams.h"
#include "server/commands/rows.h"

namespace holdfast {
namespace {

void id_field(ReplyWriter& reply, std::string_view name, const StreamId& id) {
  reply.bulk(name);
  reply_stream_id(reply, id);
}

// Null when it is not known.
void entries_read_and_lag(ReplyWriter& reply, const Stream& stream, const StreamGroup& group) {
  reply.bulk("entries-read");
  if (group.entries_read == StreamGroup::kUnknownRead) {
    reply.null();
  } else {
    reply.integer(group.entries_read);
  }
  reply.bulk("lag");
  int64_t lag = 0;
  if (stream.lag(group, &lag)) {
    reply.integer(lag);
  } else {
    reply.null();
  }
}

// Null when an error was replied.
const Stream* find_stream_for_xinfo(CommandContext& c) {
  const Lookup found = find_to_read(c, 2, ObjectType::kStream, IfAbsent::kNoSuchKey);
  return found.answered ? nullptr : &Stream::of(*found.object);
}

// --- STREAM ---

void reply_stream_facts(ReplyWriter& reply, const Stream& stream) {
  const Facts facts{reply};
  facts.number("length", stream.length());
  facts.number("radix-tree-keys", stream.blocks());
  facts.number("radix-tree-nodes", stream.nodes());
  id_field(reply, "last-generated-id", stream.last_id());
  id_field(reply, "max-deleted-entry-id", stream.max_deleted_id());
  facts.number("entries-added", stream.entries_added());
  id_field(reply, "recorded-first-entry-id", stream.first_id());
  const StreamGroup* producers = stream.producers();
  if (producers == nullptr) return;
  facts.number("idmp-duration", producers->last_id.ms);
  facts.number("idmp-maxsize", producers->last_id.seq);
  facts.number("pids-tracked", producers->consumers.size());
  facts.number("iids-tracked", producers->pending.size());
  facts.number("iids-added", producers->entries_read);
  facts.number("iids-duplicates", producers->tags->sent_again);
}

// The fields of producers appear only once the stream has used IDMP or XCFGSET. Clients that were
// written for Redis 7, such as go-redis, fail on a field that they do not know.
size_t count_stream_facts(const Stream& stream) { return stream.producers() == nullptr ? 7 : 13; }

void reply_edge(ReplyWriter& reply, const Stream& stream, std::string_view name, bool last) {
  reply.bulk(name);
  StreamIterator entry(stream, StreamId(), StreamId::max(), last);
  if (entry.next()) {
    reply_entry(reply, entry);
  } else {
    reply.null();
  }
}

// How many of `size` things a count of `most` (0: all) shows.
uint64_t shown(uint64_t size, uint64_t most) { return most == 0 ? size : std::min(size, most); }

void reply_pending_times(ReplyWriter& reply, const StreamPending& pending) {
  reply.integer(pending.since_ms());
  reply.integer(static_cast<int64_t>(pending.deliveries));
}

void reply_full_consumer(ReplyWriter& reply, const StreamGroup& group,
                         const StreamConsumers::value_type& named, uint64_t most) {
  const StreamConsumer& consumer = named.second;
  const Facts facts{reply};
  reply.map(5);
  facts.text("name", named.first);
  facts.number("seen-time", consumer.seen_ms);
  facts.number("active-time", consumer.active_ms);
  facts.number("pel-count", consumer.pending.size());
  reply.bulk("pending");
  uint64_t left = shown(consumer.pending.size(), most);
  reply.array(left);
  for (auto at = consumer.pending.first(); left > 0; at.next(), --left) {
    reply.array(3);
    reply_stream_id(reply, at.id());
    reply_pending_times(reply, *group.pending.find(at.id()));
  }
}

void reply_full_group(ReplyWriter& reply, const Stream& stream,
                      const StreamGroups::value_type& named, uint64_t most) {
  const StreamGroup& group = named.second;
  // Like the fields of producers, this one is left out for those who do not use the feature.
  const auto* nobody = group.consumer(kStreamNobody);
  const uint64_t released = nobody == nullptr ? 0 : nobody->second.pending.size();
  const Facts facts{reply};
  reply.map(released == 0 ? 7 : 8);
  facts.text("name", named.first);
  id_field(reply, "last-delivered-id", group.last_id);
  entries_read_and_lag(reply, stream, group);
  facts.number("pel-count", group.pending.size());
  if (released != 0) facts.number("nacked-count", released);
  reply.bulk("pending");
  uint64_t left = shown(group.pending.size(), most);
  reply.array(left);
  for (auto at = group.pending.first(); left > 0; at.next(), --left) {
    reply.array(4);
    reply_stream_id(reply, at.id());
    reply.bulk(at.value().owner());
    reply_pending_times(reply, at.value());
  }
  reply.bulk("consumers");
  reply.array(count_shown_consumers(group));
  for (const auto& consumer : shown_consumers(group)) {
    reply_full_consumer(reply, group, consumer, most);
  }
}

void reply_full(ReplyWriter& reply, const Stream& stream, uint64_t most) {
  reply.map(count_stream_facts(stream) + 2);
  reply_stream_facts(reply, stream);
  reply.bulk("entries");
  reply_stream_range(reply, stream, StreamId(), StreamId::max(), most);
  reply.bulk("groups");
  reply.array(stream.groups().size());
  for (const auto& group : stream.groups()) reply_full_group(reply, stream, group, most);
}

void xinfo_stream_command(CommandContext& c) {
  const Stream* stream = find_stream_for_xinfo(c);
  if (stream == nullptr) return;
  if (c.argc() == 3) {
    c.reply.map(count_stream_facts(*stream) + 3);
    reply_stream_facts(c.reply, *stream);
    Facts{c.reply}.number("groups", stream->groups().size());
    reply_edge(c.reply, *stream, "first-entry", false);
    reply_edge(c.reply, *stream, "last-entry", true);
    return;
  }
  const bool with_count = c.argc() == 6;
  if ((c.argc() != 4 && !with_count) || !c.is(3, "full")) return fail_subcommand(c);
  constexpr int64_t kCount = 10;
  int64_t count = kCount;
  if (with_count) {
    if (!c.is(4, "count")) return fail_subcommand(c);
    if (!c.integer(5, &count)) return;
    if (count < 0) count = kCount;
  }
  reply_full(c.reply, *stream, static_cast<uint64_t>(count));
}

void xinfo_groups_command(CommandContext& c) {
  const Stream* stream = find_stream_for_xinfo(c);
  if (stream == nullptr) return;
  c.reply.array(stream->groups().size());
  for (const auto& [name, group] : stream->groups()) {
    const Facts facts{c.reply};
    c.reply.map(6);
    facts.text("name", name);
    facts.number("consumers", count_shown_consumers(group));
    facts.number("pending", group.pending.size());
    id_field(c.reply, "last-delivered-id", group.last_id);
    entries_read_and_lag(c.reply, *stream, group);
  }
}

void xinfo_consumers_command(CommandContext& c) {
  const Stream* stream = find_stream_for_xinfo(c);
  if (stream == nullptr) return;
  const StreamGroup* group = stream->group(c.args[3]);
  if (group == nullptr) return c.fail(no_such_group(c));
  c.reply.array(count_shown_consumers(*group));
  for (const auto& [name, consumer] : shown_consumers(*group)) {
    const bool was_active = consumer.active_ms != StreamConsumer::kNever;
    const Facts facts{c.reply};
    c.reply.map(4);
    facts.text("name", name);
    facts.number("pending", consumer.pending.size());
    facts.number("idle", std::max<int64_t>(c.now_ms - consumer.seen_ms, 0));
    facts.number("inactive", was_active ? c.now_ms - consumer.active_ms : StreamConsumer::kNever);
  }
}

constexpr CommandSpec kInfo[] = {
    kStreamRows.row("consumers", 4, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 2, 2)},
                    xinfo_consumers_command, "5.0.0", "O(1)",
                    "Returns a list of the consumers in a consumer group.", "key group"),
    kStreamRows.row("groups", 3, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 2, 2)},
                    xinfo_groups_command, "5.0.0", "O(1)",
                    "Returns a list of the consumer groups of a stream.", "key"),
    kStreamRows.help("5.0.0"),
    kStreamRows.row("stream", -3, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 2, 2)},
                    xinfo_stream_command, "5.0.0", "O(1)",
                    "Returns information about a stream; with FULL, its entries and groups too.",
                    "key [FULL [COUNT count]]"),
};

constexpr CommandSpec kXinfoCommands[] = {
    kStreamRows.container("xinfo", kInfo, "5.0.0",
                          "A container for stream introspection commands."),
};

}  // namespace

std::span<const CommandSpec> stream_info_rows() { return kXinfoCommands; }

}  // namespace holdfast

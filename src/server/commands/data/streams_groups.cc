// XGROUP, XACK, XPENDING: consumer groups and what is pending in them.
#include <algorithm>
#include <vector>

#include "resp/help.h"
#include "server/commands/data/streams.h"
#include "server/commands/rows.h"

namespace holdfast {
namespace {

// --- XGROUP ---

struct GroupOptions {
  bool make_key = false;
  int64_t entries_read = StreamGroup::kUnknownRead;
};

bool parse_xgroup_options(CommandContext& c, bool creates, GroupOptions* options) {
  for (size_t i = 5; i < c.argc(); ++i) {
    if (creates && c.is(i, "mkstream")) {
      options->make_key = true;
    } else if (c.is(i, "entriesread") && i + 1 < c.argc()) {
      if (!integer_within(c, ++i, StreamGroup::kUnknownRead, INT64_MAX,
                          "ERR value for ENTRIESREAD must be positive or -1",
                          &options->entries_read)) {
        return false;
      }
    } else {
      fail_subcommand(c);
      return false;
    }
  }
  return true;
}

// Finds the stream of XGROUP, and the group if it is there. False when an error was replied.
bool find_stream_for_xgroup(CommandContext& c, bool may_be_absent, FoundGroup* found) {
  const Lookup stream = find_to_change(c, 2, ObjectType::kStream);
  if (stream.answered) return false;
  *found = group_of(c, stream, 3);
  if (stream || may_be_absent) return true;
  return refuse(
      c,
      "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to "
      "use the MKSTREAM option to create an empty stream automatically.");
}

bool find_group_of_stream(CommandContext& c, FoundGroup* found) {
  if (!find_stream_for_xgroup(c, false, found)) return false;
  return found->group != nullptr || refuse(c, no_such_group(c));
}

// A group cannot have read more entries than were ever added; its lag would be negative.
int64_t entries_read(const GroupOptions& options, const Stream* stream) {
  const uint64_t added = stream == nullptr ? 0 : stream->entries_added();
  return std::min(options.entries_read, static_cast<int64_t>(added));
}

void xgroup_create_command(CommandContext& c) {
  GroupOptions options;
  FoundGroup found;
  if (!parse_xgroup_options(c, true, &options)) return;
  if (!find_stream_for_xgroup(c, options.make_key, &found)) return;
  constexpr size_t kMostArguments = 8;
  if (c.argc() > kMostArguments) return fail_subcommand(c);
  StreamId last;
  if (c.args[4] == "$") {
    if (found.stream != nullptr) last = found.stream->last_id();
  } else if (!stream_id_argument(c, 4, &last)) {
    return;
  }
  if (found.group != nullptr || found.name == kStreamProducers) {
    return c.fail("BUSYGROUP Consumer Group name already exists");
  }
  set_group(c, EffectType::kStreamGroupCreate, found.key, found.name, last,
            entries_read(options, found.stream));
  c.reply.ok();
  c.notify(NotifyClass::kStream, "xgroup-create", found.key);
}

void xgroup_setid_command(CommandContext& c) {
  GroupOptions options;
  FoundGroup found;
  if (!parse_xgroup_options(c, false, &options)) return;
  if (!find_group_of_stream(c, &found)) return;
  if (c.argc() != 5 && c.argc() != 7) return fail_subcommand(c);
  StreamId last;
  if (c.args[4] == "$") {
    last = found.stream->last_id();
  } else if (!any_stream_id_argument(c, 4, 0, &last)) {
    return;
  }
  set_group(c, EffectType::kStreamGroupSet, found.key, found.name, last,
            entries_read(options, found.stream));
  c.reply.ok();
  c.notify(NotifyClass::kStream, "xgroup-setid", found.key);
}

void xgroup_destroy_command(CommandContext& c) {
  FoundGroup found;
  if (!find_stream_for_xgroup(c, false, &found)) return;
  if (found.group == nullptr) return c.reply.integer(0);
  c.edit(EffectType::kStreamGroupDrop, found.key, group_operands(c, found.name));
  c.reply.integer(1);
  c.notify(NotifyClass::kStream, "xgroup-destroy", found.key);
}

void xgroup_createconsumer_command(CommandContext& c) {
  FoundGroup found;
  if (!find_group_of_stream(c, &found)) return;
  const bool there = c.args[4] == kStreamNobody || found.group->consumer(c.args[4]) != nullptr;
  if (!there) consumer_asks(c, found, c.args[4]);
  c.reply.integer(there ? 0 : 1);
}

// What version 0.2.0 has released is with an ordinary consumer, and must not go with it.
void keep_released_entries(CommandContext& c, FoundGroup& found) {
  std::vector<ClaimedEntry> entries;
  for (const StreamId& id : found.group->ids_of(*found.group->consumer(kStreamNobodyOf02))) {
    const StreamPending& pending = *found.group->pending.find(id);
    if (was_released(kStreamNobodyOf02, pending.delivered_ms)) {
      entries.push_back({id, pending.deliveries});
    }
  }
  release_entries(c, found, std::move(entries));
}

void xgroup_delconsumer_command(CommandContext& c) {
  FoundGroup found;
  if (!find_group_of_stream(c, &found)) return;
  if (shown_consumer(*found.group, c.args[4]) == nullptr) return c.reply.integer(0);
  if (c.args[4] == kStreamNobodyOf02 && !c.from_source()) keep_released_entries(c, found);
  c.reply.integer(static_cast<int64_t>(found.group->consumer(c.args[4])->second.pending.size()));
  std::string& operands = group_operands(c, found.name);
  put_bytes(operands, c.args[4]);
  c.edit(EffectType::kStreamConsumerDrop, found.key, operands);
  c.notify(NotifyClass::kStream, "xgroup-delconsumer", found.key);
}

// --- XACK ---

void xack_command(CommandContext& c) {
  const Lookup stream = find_to_read(c, 1, ObjectType::kStream);
  if (stream.answered) return;
  const FoundGroup found = group_of(c, stream, 2);
  if (found.group == nullptr) return c.reply.integer(0);
  std::vector<StreamId> ids;
  if (!stream_ids_argument(c, 3, c.argc() - 3, &ids)) return;
  std::sort(ids.begin(), ids.end());
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  std::erase_if(ids, [&](const StreamId& id) { return found.group->pending.find(id) == nullptr; });
  if (!ids.empty()) acknowledge(c, found.key, found.name, ids);
  c.reply.integer(static_cast<int64_t>(ids.size()));
}

// --- XPENDING ---

void reply_summary(CommandContext& c, const StreamGroup& group) {
  c.reply.array(4);
  c.reply.integer(static_cast<int64_t>(group.pending.size()));
  if (group.pending.empty()) {
    c.reply.null();
    c.reply.null();
    c.reply.null_array();
    return;
  }
  reply_stream_id(c.reply, group.pending.first().id());
  reply_stream_id(c.reply, group.pending.last().id());
  const ReplyWriter::Late consumers = c.reply.late();
  uint64_t count = 0;
  for (const auto& [name, consumer] : shown_consumers(group)) {
    if (consumer.pending.empty()) continue;
    c.reply.array(2);
    c.reply.bulk(name);
    c.reply.bulk_integer(static_cast<int64_t>(consumer.pending.size()));
    ++count;
  }
  c.reply.array_was(consumers, count);
}

struct PendingOptions {
  int64_t min_idle_ms = 0;
  StreamId low;
  StreamId high;
  int64_t count = 0;
  size_t consumer_at = 0;  // 0: of all
};

bool parse_xgroup_options(CommandContext& c, PendingOptions* options) {
  size_t at = 3;
  if (c.is(at, "idle")) {
    if (!c.integer(4, &options->min_idle_ms)) return false;
    if (c.argc() < 8) return refuse(c);
    at += 2;
  }
  if (!c.integer(at + 2, &options->count)) return false;
  if (!range_end_argument(c, at, RangeEnd::kLow, &options->low)) return false;
  if (!range_end_argument(c, at + 1, RangeEnd::kHigh, &options->high)) return false;
  if (at + 3 < c.argc()) options->consumer_at = at + 3;
  return true;
}

bool reply_pending(CommandContext& c, const PendingOptions& options, const StreamId& id,
                   const StreamPending& pending) {
  const int64_t idle_ms = c.now_ms - pending.delivered_ms;
  const bool released = pending.released();
  if (options.min_idle_ms != 0 && idle_ms < options.min_idle_ms && !released) return false;
  c.reply.array(4);
  reply_stream_id(c.reply, id);
  c.reply.bulk(pending.owner());
  c.reply.integer(released ? -1 : std::max<int64_t>(idle_ms, 0));
  c.reply.integer(static_cast<int64_t>(pending.deliveries));
  return true;
}

// Goes over the ids of `tree`, a group's or a consumer's.
template <typename Tree>
void reply_pending_of(CommandContext& c, const PendingOptions& options, const StreamGroup& group,
                      const Tree& tree) {
  const ReplyWriter::Late entries = c.reply.late();
  int64_t count = 0;
  for (auto at = tree.at_or_after(options.low); at && at.id() <= options.high; at.next()) {
    if (count >= options.count) break;
    if (reply_pending(c, options, at.id(), *group.pending.find(at.id()))) ++count;
  }
  c.reply.array_was(entries, static_cast<uint64_t>(count));
}

void xpending_command(CommandContext& c) {
  const bool summary = c.argc() == 3;
  if (!summary && (c.argc() < 6 || c.argc() > 9)) return c.fail();
  PendingOptions options;
  if (!summary && !parse_xgroup_options(c, &options)) return;
  FoundGroup found;
  if (!find_group(c, &found)) return;
  if (summary) return reply_summary(c, *found.group);
  if (options.consumer_at == 0) {
    return reply_pending_of(c, options, *found.group, found.group->pending);
  }
  const auto* consumer = shown_consumer(*found.group, c.args[options.consumer_at]);
  if (consumer == nullptr) return c.reply.array(0);
  reply_pending_of(c, options, *found.group, consumer->second.pending);
}

constexpr CommandSpec kGroup[] = {
    kStreamRows.row(
        "create", -5, kWrite | kDenyOom, {KeySpec::range(kKeyRW | kKeyInsert, 2, 2)},
        xgroup_create_command, "5.0.0", "O(1)",
        "Creates a consumer group that reads on behind the ID. MKSTREAM makes the stream if there "
        "is none; ENTRIESREAD says how many entries up to the ID were ever added.",
        "key group <id | $> [MKSTREAM] [ENTRIESREAD entries-read:integer]"),
    kStreamRows.row("createconsumer", 5, kWrite | kDenyOom,
                    {KeySpec::range(kKeyRW | kKeyInsert, 2, 2)}, xgroup_createconsumer_command,
                    "6.2.0", "O(1)", "Creates a consumer in a consumer group.",
                    "key group consumer"),
    kStreamRows.row("delconsumer", 5, kWrite, {KeySpec::range(kKeyRW | kKeyDelete, 2, 2)},
                    xgroup_delconsumer_command, "5.0.0", "O(1)",
                    "Deletes a consumer from a consumer group, and what is pending with it.",
                    "key group consumer"),
    kStreamRows.row(
        "destroy", 4, kWrite, {KeySpec::range(kKeyRW | kKeyDelete, 2, 2)}, xgroup_destroy_command,
        "5.0.0", "O(N) where N is the number of entries in the group's pending entries list (PEL).",
        "Destroys a consumer group.", "key group"),
    kStreamRows.help("5.0.0"),
    kStreamRows.row("setid", -5, kWrite, {KeySpec::range(kKeyRW | kKeyUpdate, 2, 2)},
                    xgroup_setid_command, "5.0.0", "O(1)",
                    "Sets the last-delivered ID of a consumer group.",
                    "key group <id | $> [ENTRIESREAD entries-read:integer]"),
};

constexpr CommandSpec kXgroupCommands[] = {
    kStreamRows.row("xack", -4, kWrite | kFast, {kUpdatesKey}, xack_command, "5.0.0",
                    "O(1) for each message ID processed.",
                    "Returns the number of messages that were successfully acknowledged by the "
                    "consumer group member of a stream.",
                    "key group id [id ...]"),
    kStreamRows.container("xgroup", kGroup, "5.0.0", "A container for consumer groups commands."),
    kStreamRows.row(
        "xpending", -3, kReadonly, {kReadsKey}, xpending_command, "5.0.0",
        "O(N) with N being the number of elements returned, so asking for a small fixed number of "
        "entries per call is O(1). O(M), where M is the total number of entries scanned when used "
        "with the IDLE filter. When the command returns just the summary and the list of consumers "
        "is small, it runs in O(1) time; otherwise, an additional O(N) time for iterating every "
        "consumer.",
        "Returns the information and entries from a stream consumer group's pending entries list.",
        "key group [[IDLE min-idle-time:integer] start:string end:string count [consumer]]"),
};

}  // namespace

std::span<const CommandSpec> stream_group_rows() { return kXgroupCommands; }

}  // namespace holdfast

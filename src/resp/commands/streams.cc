// XLEN, XRANGE, XREVRANGE, XSETID; and the rows of all commands on streams.
#include "resp/commands/streams.h"

#include <algorithm>

#include "resp/commands/families.h"

namespace holdfast {
namespace {

void xlen_command(CommandContext& c) {
  const Object* object = c.find_read(c.key(1));
  if (!c.expect_type(object, ObjectType::kStream)) return;
  c.reply.integer(object == nullptr ? 0 : static_cast<int64_t>(Stream::of(*object).length()));
}

void reply_range(CommandContext& c, bool backward) {
  StreamId low, high;
  if (!range_low_argument(c, backward ? 3 : 2, &low)) return;
  if (!range_high_argument(c, backward ? 2 : 3, &high)) return;
  int64_t count = -1;
  for (size_t i = 4; i < c.argc(); i += 2) {
    if (!c.is(i, "count") || i + 1 == c.argc()) return c.fail();
    if (!c.integer(i + 1, &count)) return;
    count = std::max<int64_t>(count, 0);
  }
  const Object* object = c.find_read(c.key(1));
  if (!c.expect_type(object, ObjectType::kStream)) return;
  if (object == nullptr) return c.reply.array(0);
  if (count == 0) return c.reply.null_array();
  const uint64_t most = count < 0 ? 0 : static_cast<uint64_t>(count);
  reply_stream_range(c.reply, Stream::of(*object), low, high, most, backward);
}

void xrange_command(CommandContext& c) { reply_range(c, false); }
void xrevrange_command(CommandContext& c) { reply_range(c, true); }

struct SetIdOptions {
  StreamId last;
  int64_t entries_added = -1;
  StreamId max_deleted;  // 0-0: not given
};

bool parse_options(CommandContext& c, SetIdOptions* options) {
  if (!stream_id_argument(c, 2, &options->last)) return false;
  for (size_t i = 3; i < c.argc(); i += 2) {
    const bool more = i + 1 < c.argc();
    if (c.is(i, "entriesadded") && more) {
      if (!c.integer(i + 1, &options->entries_added)) return false;
      if (options->entries_added < 0) {
        c.fail("ERR entries_added must be positive");
        return false;
      }
    } else if (c.is(i, "maxdeletedid") && more) {
      if (!stream_id_argument(c, i + 1, &options->max_deleted)) return false;
      if (options->last < options->max_deleted) {
        c.fail("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
        return false;
      }
    } else {
      c.fail();
      return false;
    }
  }
  return true;
}

void xsetid_command(CommandContext& c) {
  SetIdOptions options;
  if (!parse_options(c, &options)) return;
  const KeyRef key = c.key(1);
  const Object* object = c.find_write(key);
  if (object == nullptr) return c.fail(errors::kNoSuchKey);
  if (!c.expect_type(object, ObjectType::kStream)) return;
  const Stream& stream = Stream::of(*object);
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
  c.edit(EffectType::kStreamSetIds, key, operands);
  c.reply.ok();
  c.notify(NotifyClass::kStream, "xsetid", key);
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

constexpr OptionArguments kReading[] = {{"count", 1}, {"block", 1}, {"group", 2}, {"claim", 1}};

constexpr CommandSpec kCommands[] = {
    kStreamRows.row(
        "xack", -4, kWrite | kFast, {KeySpec::range(kKeyRW | kKeyUpdate, 1, 1)}, xack_command,
        "5.0.0", "O(1) for each message ID processed.",
        "Returns the number of messages that were successfully acknowledged by the consumer group "
        "member of a stream.",
        "key group id [id ...]"),
    kStreamRows.row("xackdel", -6, kWrite | kFast, {KeySpec::range(kKeyRW | kKeyDelete, 1, 1)},
                    xackdel_command, "8.2.0", "O(1) for each message ID processed.",
                    "Acknowledges messages of a consumer group and deletes them.",
                    "key group [KEEPREF | DELREF | ACKED] IDS numids id [id ...]"),
    kStreamRows.row(
        "xadd", -5, kWrite | kDenyOom | kFast, {KeySpec::range(kKeyRW | kKeyUpdate, 1, 1)},
        xadd_command, "5.0.0",
        "O(1) when adding a new entry, O(N) when trimming where N being the number of entries "
        "evicted.",
        "Appends a new message to a stream. Creates the key if it doesn't exist.",
        "key [NOMKSTREAM] [KEEPREF | DELREF | ACKED] [IDMPAUTO producer-id | IDMP producer-id "
        "idempotent-id] [<MAXLEN | MINID> [= | ~] threshold [LIMIT count]] <* | id> field value "
        "[field value ...]"),
    kStreamRows.row(
        "xautoclaim", -6, kWrite | kFast, {KeySpec::range(kKeyRW | kKeyDelete, 1, 1)},
        xautoclaim_command, "6.2.0", "O(1) if COUNT is small.",
        "Changes, or acquires, ownership of messages in a consumer group, as if the messages were "
        "delivered to as consumer group member.",
        "key group consumer min-idle-time start:string [COUNT count] [JUSTID]"),
    kStreamRows.row("xcfgset", -2, kWrite | kFast, {KeySpec::range(kKeyRW | kKeyUpdate, 1, 1)},
                    xcfgset_command, "8.6.0", "O(1)",
                    "Sets for how long, and how much, is remembered of what producers have sent.",
                    "key [IDMP-DURATION seconds] [IDMP-MAXSIZE entries]"),
    kStreamRows.row(
        "xclaim", -6, kWrite | kFast, {KeySpec::range(kKeyRW | kKeyUpdate, 1, 1)}, xclaim_command,
        "5.0.0", "O(log N) with N being the number of messages in the PEL of the consumer group.",
        "Changes, or acquires, ownership of a message in a consumer group, as if the message was "
        "delivered a consumer group member.",
        "key group consumer min-idle-time id [id ...] [IDLE ms:integer] [TIME "
        "unix-time-milliseconds] "
        "[RETRYCOUNT count] [FORCE] [JUSTID] [LASTID lastid]"),
    kStreamRows.row(
        "xdel", -3, kWrite | kFast, {KeySpec::range(kKeyRW | kKeyDelete, 1, 1)}, xdel_command,
        "5.0.0",
        "O(1) for each single item to delete in the stream, regardless of the stream size.",
        "Returns the number of messages after removing them from a stream.", "key id [id ...]"),
    kStreamRows.row(
        "xdelex", -5, kWrite | kFast, {KeySpec::range(kKeyRW | kKeyDelete, 1, 1)}, xdelex_command,
        "8.2.0",
        "O(1) for each single item to delete in the stream, regardless of the stream size.",
        "Deletes messages, and says what becomes of them where they are pending.",
        "key [KEEPREF | DELREF | ACKED] IDS numids id [id ...]"),
    kStreamRows.container("xgroup", kGroup, "5.0.0", "A container for consumer groups commands."),
    kStreamRows.row("xidmprecord", 5, kWrite | kDenyOom | kFast,
                    {KeySpec::range(kKeyRW | kKeyUpdate, 1, 1)}, xidmprecord_command, "8.6.2",
                    "O(1)", "An internal command for replicating what is known of producers.",
                    "key producer idempotent-id id"),
    kStreamRows.container("xinfo", kInfo, "5.0.0",
                          "A container for stream introspection commands."),
    kStreamRows.row("xlen", 2, kReadonly | kFast, {KeySpec::range(kKeyRO, 1, 1)}, xlen_command,
                    "5.0.0", "O(1)", "Return the number of messages in a stream.", "key"),
    kStreamRows.row(
        "xnack", -7, kWrite | kFast, {KeySpec::range(kKeyRW | kKeyUpdate, 1, 1)}, xnack_command,
        "8.8.0", "O(1) for each message ID processed.",
        "Gives pending messages back to their consumer group, for others to claim.",
        "key group <SILENT | FAIL | FATAL> IDS numids id [id ...] [RETRYCOUNT count] [FORCE]"),
    kStreamRows.row(
        "xpending", -3, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)}, xpending_command,
        "5.0.0",
        "O(N) with N being the number of elements returned, so asking for a small fixed number of "
        "entries per call is O(1). O(M), where M is the total number of entries scanned when used "
        "with the IDLE filter. When the command returns just the summary and the list of consumers "
        "is "
        "small, it runs in O(1) time; otherwise, an additional O(N) time for iterating every "
        "consumer.",
        "Returns the information and entries from a stream consumer group's pending entries list.",
        "key group [[IDLE min-idle-time:integer] start:string end:string count [consumer]]"),
    kStreamRows.row(
        "xrange", -4, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)}, xrange_command,
        "5.0.0",
        "O(N) with N being the number of elements being returned. If N is constant (e.g. always "
        "asking for the first 10 elements with COUNT), you can consider it O(1).",
        "Returns the messages from a stream within a range of IDs.",
        "key start:string end:string [COUNT count]"),
    kStreamRows.row(
        "xread", -4, kReadonly | kBlocking | kMovableKeys,
        {KeySpec::half_behind(kKeyRO | kKeyAccess, "STREAMS", 1)}, xread_command, "5.0.0",
        "For each stream mentioned: O(N) with N being the number of elements being returned, it "
        "means "
        "that XREAD-ing with a fixed COUNT is O(1). Note that when the BLOCK option is used, XADD "
        "will pay O(M) time in order to serve the M clients blocked on the stream getting new "
        "data.",
        "Returns messages from multiple streams with IDs greater than the ones requested. Blocks "
        "until a message is available otherwise.",
        "[COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]", {}, kReading),
    kStreamRows.row(
        "xreadgroup", -7, kWrite | kBlocking | kMovableKeys,
        {KeySpec::half_behind(kKeyRO | kKeyAccess, "STREAMS", 4)}, xreadgroup_command, "5.0.0",
        "For each stream mentioned: O(M) with M being the number of elements returned. If M is "
        "constant (e.g. always asking for the first 10 elements with COUNT), you can consider it "
        "O(1). On the other side when XREADGROUP blocks, XADD will pay the O(N) time in order to "
        "serve the N clients blocked on the stream getting new data.",
        "Returns new or historical messages from a stream for a consumer in a group. Blocks until "
        "a "
        "message is available otherwise.",
        "GROUP group consumer [COUNT count] [BLOCK milliseconds] [CLAIM min-idle-time] [NOACK] "
        "STREAMS key [key ...] id [id "
        "...]",
        {}, kReading),
    kStreamRows.row("xrevrange", -4, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)},
                    xrevrange_command, "5.0.0",
                    "O(N) with N being the number of elements returned. If N is constant (e.g. "
                    "always asking for "
                    "the first 10 elements with COUNT), you can consider it O(1).",
                    "Returns the messages from a stream within a range of IDs in reverse order.",
                    "key end:string start:string [COUNT count]"),
    kStreamRows.row(
        "xsetid", -3, kWrite | kDenyOom | kFast, {KeySpec::range(kKeyRW | kKeyUpdate, 1, 1)},
        xsetid_command, "5.0.0", "O(1)", "An internal command for replicating stream values.",
        "key last-id [ENTRIESADDED entries-added:integer] [MAXDELETEDID max-deleted-id]"),
    kStreamRows.row(
        "xtrim", -4, kWrite, {KeySpec::range(kKeyRW | kKeyDelete, 1, 1)}, xtrim_command, "5.0.0",
        "O(N), with N being the number of evicted entries. Constant times are very small however, "
        "since entries are organized in macro nodes containing multiple entries that can be "
        "released "
        "with a single deallocation.",
        "Deletes messages from the beginning of a stream.",
        "key <MAXLEN | MINID> [= | ~] threshold [LIMIT count] [KEEPREF | DELREF | ACKED]"),
};

}  // namespace

std::span<const CommandSpec> stream_commands() { return kCommands; }

}  // namespace holdfast

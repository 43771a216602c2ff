// XREAD and XREADGROUP: entries of one stream or several, read on from an id.
//
// XREADGROUP hands entries out: what it gives to whom is an effect, with the ids, the time and how
// far the group has come. ">" asks for entries that nobody has got yet; any other id for those that
// this consumer has got and not acknowledged.
#include <algorithm>
#include <functional>
#include <vector>

#include "resp/help.h"
#include "server/commands/data/repeated_names.h"
#include "server/commands/data/streams.h"
#include "server/commands/rows.h"
#include "server/server.h"

namespace holdfast {
namespace {

struct ReadOptions {
  bool grouped = false;
  int64_t timeout_ms = -1;  // -1: does not wait
  uint64_t count = 0;       // 0: any number
  bool no_ack = false;
  int64_t min_idle_ms = -1;  // what is pending for so long is read too; -1: nothing is
  size_t group_at = 0;       // the consumer's name is behind it
  size_t streams_at = 0;
  size_t streams = 0;
};

struct ReadStream {
  KeyRef key;
  StreamId after;
  bool fresh = false;  // ">"
  // With CLAIM: no entry that may become idle was delivered earlier.
  int64_t next_idle_since_ms = 0;
};

bool fail_without_group(CommandContext& c, std::string_view option) {
  return refuse(c, "ERR The " + std::string(option) +
                       " option is only supported by XREADGROUP. You called XREAD instead.");
}

bool take_streams(CommandContext& c, size_t at, ReadOptions* options) {
  options->streams_at = at;
  const size_t left = c.argc() - at;
  options->streams = left / 2;
  if (left % 2 == 0) return true;
  return refuse(c,
                "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be "
                "specified.");
}

bool parse_xread_options(CommandContext& c, ReadOptions* options) {
  for (size_t i = 1; i < c.argc() && options->streams_at == 0; ++i) {
    const size_t more = c.argc() - i - 1;
    if (c.is(i, "block") && more > 0) {
      if (!timeout_argument(c, ++i, &options->timeout_ms)) return false;
    } else if (c.is(i, "count") && more > 0) {
      int64_t count;
      if (!c.integer(++i, &count)) return false;
      options->count = count < 0 ? 0 : static_cast<uint64_t>(count);
    } else if (c.is(i, "streams") && more > 0) {
      if (!take_streams(c, i + 1, options)) return false;
    } else if (c.is(i, "group") && more >= 2) {
      if (!options->grouped) return fail_without_group(c, "GROUP");
      options->group_at = i + 1;
      i += 2;
    } else if (c.is(i, "claim") && more > 0) {
      if (!options->grouped) return fail_without_group(c, "CLAIM");
      if (!c.integer(++i, &options->min_idle_ms,
                     "ERR min-idle-time is not an integer or out of range")) {
        return false;
      }
      if (options->min_idle_ms < 0) {
        return refuse(c, "ERR min-idle-time must be a positive integer");
      }
    } else if (c.is(i, "noack")) {
      if (!options->grouped) return fail_without_group(c, "NOACK");
      options->no_ack = true;
    } else {
      return refuse(c);
    }
  }
  if (options->streams_at == 0) return refuse(c);
  if (options->grouped && options->group_at == 0) {
    return refuse(c, "ERR Missing GROUP option for XREADGROUP");
  }
  return true;
}

// "$" is behind the last entry, "+" just before it.
bool is_relative(std::string_view id) { return id == "$" || id == "+"; }

// From where one stream is read, by the id in argument `id_at`.
bool parse_id(CommandContext& c, const ReadOptions& options, size_t id_at, const Object* object,
              ReadStream* read) {
  const std::string_view text = c.args[id_at];
  if (is_relative(text)) {
    if (options.grouped) {
      const std::string id(text);
      return refuse(c, "ERR The " + id +
                           " ID is meaningless in the context of XREADGROUP: you want to read the "
                           "history of this consumer by specifying a proper ID, or use the > ID to "
                           "get new messages. The " +
                           id + " ID would just return an empty result set.");
    }
    if (object == nullptr) return true;
    const Stream& stream = Stream::of(*object);
    read->after = stream.last_id();
    if (text == "+" && stream.length() > 0) {
      read->after = stream.top_id();
      read->after.step_back();
    }
    return true;
  }
  if (text == ">") {
    if (!options.grouped) {
      return refuse(c,
                    "ERR The > ID can be specified only when calling XREADGROUP using the GROUP "
                    "<group> <consumer> option.");
    }
    read->fresh = true;
    return true;
  }
  if (!stream_id_argument(c, id_at, &read->after)) return false;
  read->fresh = options.grouped && read->after == StreamId::max();
  return true;
}

bool find_streams(CommandContext& c, const ReadOptions& options, std::vector<ReadStream>* reads) {
  reads->resize(options.streams);
  for (size_t i = 0; i < options.streams; ++i) {
    const size_t key_at = options.streams_at + i;
    const Lookup stream = find_to_read(c, key_at, ObjectType::kStream);
    if (stream.answered) return false;
    ReadStream& read = (*reads)[i];
    read.key = stream.key;
    if (options.grouped && group_of(c, stream, options.group_at).group == nullptr) {
      return refuse(c, "NOGROUP No such key '" + std::string(c.args[key_at]) +
                           "' or consumer group '" + std::string(c.args[options.group_at]) +
                           "' in XREADGROUP with GROUP option");
    }
    if (!parse_id(c, options, key_at + options.streams, stream.object, &read)) return false;
  }
  return true;
}

// The head of what a stream gives: an element of an array, or a pair of a map.
void begin_stream(CommandContext& c, const ReadStream& read) {
  if (!c.reply.resp3()) c.reply.array(2);
  c.reply.bulk(read.key.bytes);
}

bool read_xread_entries(CommandContext& c, const ReadOptions& options, const ReadStream& read) {
  const Object* object = c.find_write(read.key);
  if (object == nullptr) return false;
  const Stream& stream = Stream::of(*object);
  if (stream.length() == 0 || stream.top_id() <= read.after) return false;
  begin_stream(c, read);
  StreamId low = read.after;
  low.step_forward();
  reply_stream_range(c.reply, stream, low, StreamId::max(), options.count);
  return true;
}

// --- XREADGROUP ---

bool has_fresh(const FoundGroup& found) {
  return found.stream->length() > 0 && found.stream->top_id() > found.group->last_id;
}

// Replies entries that the group has not handed out yet, and hands them out. `most`: 0 for any
// number. Gives how many.
uint64_t read_fresh(CommandContext& c, const ReadOptions& options, const FoundGroup& found,
                    std::string_view consumer, uint64_t most) {
  const Stream& stream = *found.stream;
  const bool tells_idle = options.min_idle_ms >= 0;
  StreamId last = found.group->last_id;
  int64_t entries_read = found.group->entries_read;
  std::vector<StreamId> ids;
  StreamId low = last;
  low.step_forward();
  uint64_t replied = 0;
  StreamIterator entry(stream, low, StreamId::max());
  while (entry.next()) {
    // Counting on is right only if nothing was trimmed or deleted since the previous entry.
    const bool unbroken = last >= stream.first_id() && !stream.has_deleted_from(last);
    last = entry.id();
    if (entries_read != StreamGroup::kUnknownRead && unbroken) {
      ++entries_read;
    } else if (stream.entries_added() > 0) {
      entries_read = stream.entries_up_to(last);
    }
    reply_entry(c.reply, entry, tells_idle ? 4 : 2);
    if (tells_idle) {
      c.reply.integer(0);  // for how long, and how often, it was with somebody before
      c.reply.integer(0);
    }
    if (!options.no_ack) ids.push_back(last);
    if (++replied == most) break;
  }

  std::string& operands = group_operands(c, found.name);
  put_stream_id(operands, last);
  put_count_or_none(operands, entries_read);
  put_bytes(operands, consumer);
  put_varint(operands, static_cast<uint64_t>(c.now_ms));
  put_ids(operands, ids);
  c.edit(EffectType::kStreamRead, found.key, operands);
  return replied;
}

std::vector<StreamId> find_idle(const CommandContext& c, const ReadOptions& options,
                                const FoundGroup& found, ReadStream& read) {
  std::vector<StreamId> idle;
  if (options.min_idle_ms < 0) return idle;
  const auto take = [&](const StreamId& id) {
    if (found.stream->contains(id)) idle.push_back(id);
    return options.count == 0 || idle.size() < options.count;
  };
  read.next_idle_since_ms =
      std::min(c.now_ms, found.group->visit_idle(c.now_ms, options.min_idle_ms, take));
  return idle;
}

// Replies them, and hands them to the consumer.
void claim_idle(CommandContext& c, FoundGroup& found, std::string_view consumer,
                const std::vector<StreamId>& idle) {
  if (idle.empty()) return;
  std::vector<ClaimedEntry> claimed;
  for (const StreamId& id : idle) {
    const StreamPending& pending = *found.group->pending.find(id);
    StreamIterator entry(*found.stream, id, id);
    entry.next();
    reply_entry(c.reply, entry, 4);
    c.reply.integer(c.now_ms - pending.since_ms());
    c.reply.integer(static_cast<int64_t>(pending.deliveries));
    claimed.push_back({id, StreamPending::next_count(pending.deliveries)});
  }
  emit_claim(c, found.key, found.name, {consumer, c.now_ms, true, c.now_ms}, claimed);
  found.find(c.find_write(found.key));
}

// Replies what is pending with the consumer, of which an entry may be gone.
void read_history(CommandContext& c, const ReadOptions& options, const FoundGroup& found,
                  std::string_view consumer, const StreamId& after) {
  const auto& pending = found.group->consumer(consumer)->second.pending;
  std::vector<ClaimedEntry> delivered;
  StreamId low = after;
  low.step_forward();
  const ReplyWriter::Late entries = c.reply.late();
  uint64_t replied = 0;
  for (auto at = pending.at_or_after(low); at; at.next()) {
    if (options.count != 0 && replied == options.count) break;
    ++replied;
    if (reply_entry_of(c.reply, *found.stream, at.id())) {
      const uint64_t deliveries = found.group->pending.find(at.id())->deliveries;
      delivered.push_back({at.id(), StreamPending::next_count(deliveries)});
    } else {
      c.reply.array(2);
      reply_stream_id(c.reply, at.id());
      c.reply.null_array();
    }
  }
  c.reply.array_was(entries, replied);
  if (delivered.empty()) return;
  emit_claim(c, found.key, found.name, {consumer, c.now_ms, false, c.now_ms}, delivered);
}

bool read_for_group(CommandContext& c, const ReadOptions& options, ReadStream& read) {
  FoundGroup found{read.key, c.args[options.group_at]};
  if (!found.find(c.find_write(read.key))) return false;
  const std::string_view consumer = c.args[options.group_at + 1];
  consumer_asks(c, found, consumer);
  if (!read.fresh) {
    begin_stream(c, read);
    read_history(c, options, found, consumer, read.after);
    return true;
  }
  const std::vector<StreamId> idle = find_idle(c, options, found, read);
  if (idle.empty() && !has_fresh(found)) return false;
  begin_stream(c, read);
  const ReplyWriter::Late entries = c.reply.late();
  claim_idle(c, found, consumer, idle);
  uint64_t replied = idle.size();
  if (has_fresh(found) && (options.count == 0 || replied < options.count)) {
    const uint64_t most = options.count == 0 ? 0 : options.count - replied;
    replied += read_fresh(c, options, found, consumer, most);
  }
  c.reply.array_was(entries, replied);
  return true;
}

// The command runs again when something is added to one of the streams or released there, and with
// CLAIM when an entry may have been pending for long enough. "$" and "+" mean what they mean now.
void wait_for_entries(CommandContext& c, const ReadOptions& options,
                      const std::vector<ReadStream>& reads) {
  std::vector<std::string_view> args(c.args.begin(), c.args.end());
  std::vector<StreamIdScratch> ids(reads.size());
  for (size_t i = 0; i < reads.size(); ++i) {
    std::string_view& id = args[options.streams_at + options.streams + i];
    if (is_relative(id)) id = format_stream_id(reads[i].after, ids[i]);
  }
  const auto on_timeout = [](ReplyWriter& reply) { reply.null_array(); };
  // Who reads for a group is told when the key, or the group, is gone.
  const AwaitedKeys awaited{ObjectType::kStream, on_timeout, options.grouped};
  c.block_on(c.args.subspan(options.streams_at, options.streams), options.timeout_ms, awaited,
             args);
  if (options.min_idle_ms < 0) return;
  const int64_t since_ms =
      std::ranges::min(reads, {}, &ReadStream::next_idle_since_ms).next_idle_since_ms;
  const int64_t due_ms = since_ms + std::min(options.min_idle_ms, INT64_MAX - since_ms);
  c.server.blocked_keys().look_again_at(*c.origin.key_wait(), due_ms);
}

// XREAD and XREADGROUP.
void xread_command(CommandContext& c) {
  const bool grouped = c.command.has(kWrite);
  ReadOptions options;
  options.grouped = grouped;
  std::vector<ReadStream> reads;
  if (!parse_xread_options(c, &options) || !find_streams(c, options, &reads)) return;
  if (grouped) {
    const size_t name_bytes = c.args[options.group_at].size() + c.args[options.group_at + 1].size();
    if (!may_repeat_names(c, name_bytes, reads.size())) return;
  }
  const uint64_t start = c.reply.output().position();
  const ReplyWriter::Late streams = c.reply.late();
  uint64_t replied = 0;
  for (ReadStream& read : reads) {
    const bool any =
        grouped ? read_for_group(c, options, read) : read_xread_entries(c, options, read);
    if (any) ++replied;
  }
  if (replied > 0) {
    return c.reply.resp3() ? c.reply.map_was(streams, replied)
                           : c.reply.array_was(streams, replied);
  }
  c.reply.output().rewind(start);
  if (options.timeout_ms >= 0 && c.may_block()) return wait_for_entries(c, options, reads);
  c.reply.null_array();
}

constexpr OptionArguments kReading[] = {{"count", 1}, {"block", 1}, {"group", 2}, {"claim", 1}};

constexpr CommandSpec kXreadCommands[] = {
    kStreamRows.row(
        "xread", -4, kReadonly | kBlocking | kMovableKeys,
        {KeySpec::half_behind(kKeyRO | kKeyAccess, "STREAMS", 1)}, xread_command, "5.0.0",
        "For each stream mentioned: O(N) with N being the number of elements being returned, it "
        "means that XREAD-ing with a fixed COUNT is O(1). Note that when the BLOCK option is used, "
        "XADD will pay O(M) time in order to serve the M clients blocked on the stream getting new "
        "data.",
        "Returns messages from multiple streams with IDs greater than the ones requested. Blocks "
        "until a message is available otherwise.",
        "[COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]", {}, kReading),
    kStreamRows.row(
        "xreadgroup", -7, kWrite | kBlocking | kMovableKeys,
        {KeySpec::half_behind(kKeyRO | kKeyAccess, "STREAMS", 4)}, xread_command, "5.0.0",
        "For each stream mentioned: O(M) with M being the number of elements returned. If M is "
        "constant (e.g. always asking for the first 10 elements with COUNT), you can consider it "
        "O(1). On the other side when XREADGROUP blocks, XADD will pay the O(N) time in order to "
        "serve the N clients blocked on the stream getting new data.",
        "Returns new or historical messages from a stream for a consumer in a group. Blocks until "
        "a message is available otherwise.",
        "GROUP group consumer [COUNT count] [BLOCK milliseconds] [CLAIM min-idle-time] [NOACK] "
        "STREAMS key [key ...] id [id ...]",
        {}, kReading),
};

}  // namespace

std::span<const CommandSpec> stream_read_rows() { return kXreadCommands; }

}  // namespace holdfast

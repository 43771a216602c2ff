// XADD and XTRIM, and what producers have sent: XADD with IDMP or IDMPAUTO, XCFGSET, XIDMPRECORD.
//
// What a command decides, the id of a new entry, up to where is trimmed, is in its effect; so
// applying it needs neither a clock nor the rule.
#include <algorithm>
#include <set>
#include <string>

#include "server/commands/data/streams.h"
#include "server/commands/rows.h"

namespace holdfast {
namespace {

// --- what producers have sent ---
//
// A producer that got no answer sends its message again, and it is added once. What is remembered
// is written in the entry of the log that adds the message, and so is what is forgotten for it.

const StreamGroup* producers_of(CommandContext& c, const KeyRef& key) {
  return Stream::of(*c.find_write(key)).producers();
}

// A message is as old as its id says, as in Redis.
bool expired_stream_entry(const CommandContext& c, const StreamGroup& producers,
                          const StreamId& id) {
  const auto now_ms = static_cast<uint64_t>(c.now_ms);
  return now_ms > id.ms && now_ms - id.ms >= 1000 * producers.last_id.ms;
}

// `added`: messages ever.
void make_producers(CommandContext& c, const KeyRef& key, const StreamId& limits, int64_t added) {
  set_group(c, EffectType::kStreamGroupCreate, key, kStreamProducers, limits, added);
}

// Forgets what has expired, a part of it at a time, and what is too much of this producer.
void forget_some(CommandContext& c, const KeyRef& key, std::string_view producer) {
  constexpr size_t kMostAtOnce = 100;
  const StreamGroup* producers = producers_of(c, key);
  std::set<StreamId> ids;
  std::set<std::string, std::less<>> names;
  const auto forget = [&](const StreamId& id) {
    ids.insert(id);
    names.insert(producers->pending.find(id)->consumer->first);
  };
  for (auto at = producers->pending.first(); at && ids.size() < kMostAtOnce; at.next()) {
    if (!expired_stream_entry(c, *producers, at.id())) break;
    forget(at.id());
  }
  const auto& own = producers->consumer(producer)->second.pending;
  if (own.size() > producers->last_id.seq) forget(own.first().id());
  if (ids.empty()) return;
  acknowledge(c, key, kStreamProducers, ids);
  for (const std::string& name : names) {
    if (producers_of(c, key)->consumer(name)->second.pending.size() > 0) continue;
    std::string& operands = group_operands(c, kStreamProducers);
    put_bytes(operands, name);
    c.edit(EffectType::kStreamConsumerDrop, key, operands);
  }
}

// The entry that a producer has added with this tag; null: none, or too long ago.
const StreamId* find_sent(CommandContext& c, const Stream& stream, const StreamTag& tag) {
  const StreamGroup* producers = stream.producers();
  if (producers == nullptr) return nullptr;
  const auto at = producers->tags->ids.find(tag);
  if (at == producers->tags->ids.end() || expired_stream_entry(c, *producers, at->second))
    return nullptr;
  return &at->second;
}

// What is known of the stream is stale afterwards. REQUIRES: the stream has the entry.
void remember_sent(CommandContext& c, const KeyRef& key, std::string_view producer,
                   const StreamTag& tag, const StreamId& id) {
  if (producers_of(c, key) == nullptr) {
    make_producers(c, key, {kProducersDuration, kProducersMaxSize}, 0);
  }
  const ClaimTerms terms{producer, c.now_ms, true, static_cast<int64_t>(tag.time)};
  const ClaimedEntry entry{id, tag.deliveries};
  emit_claim(c, key, kStreamProducers, terms, {&entry, 1});
  forget_some(c, key, producer);
}

void xcfgset_command(CommandContext& c) {
  constexpr int64_t kMostSeconds = 86400, kMostEntries = 10000;
  const Lookup stream = find_to_change(c, 1, ObjectType::kStream, IfAbsent::kNoSuchKey);
  if (stream.answered) return;
  int64_t seconds = 0, entries = 0;  // not given
  for (size_t i = 2; i < c.argc(); i += 2) {
    const bool duration = c.is(i, "IDMP-DURATION");
    if ((!duration && !c.is(i, "IDMP-MAXSIZE")) || i + 1 == c.argc()) return c.fail();
    const std::string_view error = duration
                                       ? "ERR IDMP-DURATION must be between 1 and 86400 seconds"
                                       : "ERR IDMP-MAXSIZE must be between 1 and 10000 entries";
    const int64_t most = duration ? kMostSeconds : kMostEntries;
    if (!integer_within(c, i + 1, 1, most, error, duration ? &seconds : &entries)) return;
  }
  if (seconds == 0 && entries == 0) return c.fail("ERR At least one parameter must be specified");
  const StreamGroup* producers = Stream::of(*stream.object).producers();
  StreamId limits{kProducersDuration, kProducersMaxSize};
  if (producers != nullptr) limits = producers->last_id;
  if (seconds != 0) limits.ms = static_cast<uint64_t>(seconds);
  if (entries != 0) limits.seq = static_cast<uint64_t>(entries);
  c.reply.ok();
  if (producers != nullptr && limits == producers->last_id) return;
  if (producers == nullptr) return make_producers(c, stream.key, limits, 0);
  // What it remembers goes, as in Redis, but for how much there was.
  const int64_t added = producers->entries_read;
  const uint64_t sent_again = producers->tags->sent_again;
  c.edit(EffectType::kStreamGroupDrop, stream.key, group_operands(c, kStreamProducers));
  make_producers(c, stream.key, limits, added);
  producers_of(c, stream.key)->tags->sent_again = sent_again;
}

// The log holds only the tag of an idempotent ID. So EffectCommands sends an empty producer, which
// other servers refuse, and in place of the idempotent ID the tag and then the producer's name.
bool parse_record(CommandContext& c, std::string_view* producer, StreamTag* tag) {
  *producer = c.args[2];
  if (producer->empty() && c.from_source()) {
    Reader in(c.args[3]);
    *tag = {in.fixed<uint64_t>() & INT64_MAX, in.fixed<uint64_t>()};
    *producer = in.bytes(in.left());
  } else {
    *tag = StreamTag::of(*producer, c.args[3]);
  }
  if (!producer->empty() && !c.args[3].empty()) return true;
  return refuse(c, "ERR XIDMPRECORD requires a non-empty producer ID and idempotent ID");
}

void xidmprecord_command(CommandContext& c) {
  std::string_view producer;
  StreamTag tag;
  StreamId id;
  if (!parse_record(c, &producer, &tag) || !stream_id_argument(c, 4, &id)) return;
  const Lookup found = find_to_change(c, 1, ObjectType::kStream, IfAbsent::kNoSuchKey);
  if (found.answered) return;
  const Stream& stream = Stream::of(*found.object);
  if (!stream.contains(id)) return c.fail("ERR No such message in stream");
  const StreamId* sent = find_sent(c, stream, tag);
  if (sent != nullptr && *sent == id) return c.reply.ok();
  // A source may have forgotten the earlier entry sooner than this server does.
  if (sent != nullptr && !c.from_source()) {
    return c.fail("ERR IID already exists for this producer with a different stream ID");
  }
  const StreamGroup* producers = stream.producers();
  if (producers != nullptr && producers->pending.find(id) != nullptr) {
    return c.fail("ERR this entry has an idempotent ID already");
  }
  remember_sent(c, found.key, producer, tag, id);
  c.reply.ok();
}

// --- XADD, XTRIM ---

struct XaddOptions {
  bool make_key = true;
  StreamTrim trim;
  std::optional<StreamRefs> refs;
  std::string_view producer, message;  // no producer: it may be added again
  bool id_given = false;
  bool seq_given = false;
  StreamId id;
  size_t id_at = 0;
};

// "MAXLEN [=|~] n", "MINID [=|~] id", of which *i is the first word; it becomes the last.
bool parse_strategy(CommandContext& c, size_t* i, StreamTrim* trim) {
  if (trim->strategy != StreamTrim::kNone) {
    return refuse(c,
                  "ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
  }
  const bool by_length = c.is(*i, "maxlen");
  size_t at = *i + 1;
  const bool more = at + 1 < c.argc();
  trim->whole_blocks = more && c.args[at] == "~";
  if (more && (c.args[at] == "~" || c.args[at] == "=")) ++at;
  *i = at;
  if (!by_length) {
    trim->strategy = StreamTrim::kMinId;
    return stream_id_argument(c, at, &trim->min_id);
  }
  trim->strategy = StreamTrim::kMaxLength;
  return integer_within(c, at, 0, INT64_MAX, "ERR The MAXLEN argument must be >= 0.",
                        &trim->max_length);
}

bool check_trim(CommandContext& c, bool limit_given, StreamTrim* trim) {
  if (c.from_source()) {  // which has made it exact, and left the limit there
    trim->limit = 0;
    return true;
  }
  if (trim->limit != 0 && trim->strategy == StreamTrim::kNone) {
    return refuse(c,
                  "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
  }
  if (limit_given && !trim->whole_blocks) {
    return refuse(c, "ERR syntax error, LIMIT cannot be used without the special ~ option");
  }
  if (!limit_given && trim->whole_blocks) {
    // A hundred blocks.
    constexpr uint64_t kLeast = 10000, kMost = 1000000;
    const uint64_t most_entries = c.keyspace().limits().stream_node_max_entries;
    trim->limit = most_entries == 0 ? kLeast : std::min(kMost, 100 * std::min(kMost, most_entries));
  }
  return true;
}

// "IDMP producer id" or "IDMPAUTO producer", of which *i is the first word; it becomes the last.
bool parse_producer(CommandContext& c, size_t* i, XaddOptions* options) {
  const bool by_content = c.is(*i, "idmpauto");
  if (!options->producer.empty()) return refuse(c, "ERR IDMP/IDMPAUTO specified multiple times");
  options->producer = c.args[++*i];
  if (options->producer.empty()) {
    return refuse(c, by_content ? "ERR IDMPAUTO requires a non-empty producer ID"
                                : "ERR IDMP requires a non-empty producer ID");
  }
  if (by_content) return true;
  options->message = c.args[++*i];
  return !options->message.empty() || refuse(c, "ERR IDMP requires a non-empty idempotent ID");
}

// Of the same fields and values in any order it is the same.
StreamTag tag_of_content(std::string_view producer, CommandContext& c, size_t first) {
  StreamTag sum;
  for (size_t i = first; i < c.argc(); i += 2) {
    const StreamTag pair = StreamTag::of(c.args[i], c.args[i + 1]);
    sum.time += pair.time;
    sum.deliveries += pair.deliveries;
  }
  return StreamTag::of(producer, {reinterpret_cast<const char*>(&sum), sizeof(sum)});
}

// The options of XADD up to the id, or of XTRIM up to the end. `id_at` is behind the arguments when
// there is no id.
bool parse_xadd_options(CommandContext& c, bool adds, XaddOptions* options) {
  bool limit_given = false;
  size_t i = 2;
  for (; i < c.argc(); ++i) {
    const bool more = i + 1 < c.argc();
    if (adds && c.args[i] == "*") break;
    if ((c.is(i, "maxlen") || c.is(i, "minid")) && more) {
      if (!parse_strategy(c, &i, &options->trim)) return false;
    } else if (c.is(i, "limit") && more) {
      constexpr std::string_view kNegative = "ERR The LIMIT argument must be >= 0.";
      if (!integer_within(c, ++i, 0, INT64_MAX, kNegative, &options->trim.limit)) return false;
      limit_given = true;
    } else if (const auto refs = refs_option(c, i); refs && !options->refs) {
      options->refs = refs;
    } else if (adds && c.is(i, "nomkstream")) {
      options->make_key = false;
    } else if (adds && ((c.is(i, "idmp") && i + 2 < c.argc()) || (c.is(i, "idmpauto") && more))) {
      if (!parse_producer(c, &i, options)) return false;
    } else if (adds) {
      if (!parse_new_stream_id(c.args[i], &options->id, &options->seq_given)) {
        return refuse(c, kInvalidStreamId);
      }
      options->id_given = true;
      break;
    } else {
      return refuse(c);
    }
  }
  options->id_at = i;
  const bool trims = options->trim.strategy != StreamTrim::kNone;
  if (!adds && !trims && options->trim.limit == 0) {
    return refuse(c, "ERR syntax error, XTRIM must be called with a trimming strategy");
  }
  return check_trim(c, limit_given, &options->trim);
}

// The id of the new entry; replies why there is none.
bool choose_id(CommandContext& c, const XaddOptions& options, const StreamId& last, StreamId* id) {
  if (last == StreamId::max()) {
    return refuse(c, "ERR The stream has exhausted the last possible ID, unable to add more items");
  }
  *id = options.id;
  if (!options.id_given) {
    *id = {static_cast<uint64_t>(c.now_ms), 0};
    if (id->ms <= last.ms) {
      *id = last;
      id->step_forward();
    }
  } else if (!options.seq_given && id->ms == last.ms) {
    id->seq = last.seq == UINT64_MAX ? last.seq : last.seq + 1;  // or not above it
  }
  if (*id > last) return true;
  return refuse(c,
                "ERR The ID specified in XADD is equal or smaller than the target stream top item");
}

// A source has decided already: Redis passes on a new message with its id, and a duplicate with the
// "*" that its client sent. That holds even if the first message is no longer remembered here.
bool reply_if_duplicate(CommandContext& c, const XaddOptions& options, const Stream& stream,
                        const StreamTag& tag) {
  if (options.id_given || stream.producers() == nullptr) return false;
  const StreamId* sent = find_sent(c, stream, tag);
  if (sent == nullptr && !c.from_source()) return false;
  ++stream.producers()->tags->sent_again;
  if (sent == nullptr) {
    c.reply.null();
  } else {
    reply_stream_id(c.reply, *sent);
  }
  return true;
}

void xadd_command(CommandContext& c) {
  XaddOptions options;
  if (!parse_xadd_options(c, true, &options)) return;
  const size_t first = options.id_at + 1;
  if (c.argc() < first + 2 || (c.argc() - first) % 2 != 0) return c.fail(wrong_arity(c));
  if (options.id_given && options.seq_given && options.id.zero()) {
    return c.fail("ERR The ID specified in XADD must be greater than 0-0");
  }
  if (options.id_given && !options.producer.empty() && !c.from_source()) {
    return c.fail("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs");
  }
  const Lookup stream = find_to_change(c, 1, ObjectType::kStream);
  if (stream.answered) return;
  if (!stream && !options.make_key) return c.reply.null();
  StreamTag tag;
  if (!options.producer.empty()) {
    tag = options.message.empty() ? tag_of_content(options.producer, c, first)
                                  : StreamTag::of(options.producer, options.message);
    if (stream && reply_if_duplicate(c, options, Stream::of(*stream.object), tag)) return;
  }
  const StreamId last = stream ? Stream::of(*stream.object).last_id() : StreamId();
  StreamId id;
  if (!choose_id(c, options, last, &id)) return;

  std::string& operands = c.operands();
  put_stream_id(operands, id);
  StreamPairs pairs;
  pairs.count = (c.argc() - first) / 2;
  put_varint(operands, pairs.count);
  const size_t text = operands.size();
  for (size_t i = first; i < c.argc(); ++i) put_bytes(operands, c.args[i]);
  pairs.bytes = std::string_view(operands).substr(text);
  if (!pairs.storable()) return c.fail("ERR Elements are too large to be stored");
  c.edit(EffectType::kStreamAdd, stream.key, operands);
  if (!options.producer.empty()) remember_sent(c, stream.key, options.producer, tag, id);
  reply_stream_id(c.reply, id);
  c.notify(NotifyClass::kStream, "xadd", stream.key);
  if (options.trim.strategy != StreamTrim::kNone) {
    trim_stream(c, stream.key, options.trim, options.refs.value_or(StreamRefs::kKeep));
  }
}

void xtrim_command(CommandContext& c) {
  XaddOptions options;
  if (!parse_xadd_options(c, false, &options)) return;
  const Lookup stream = find_to_change(c, 1, ObjectType::kStream, IfAbsent::kZero);
  if (stream.answered) return;
  const StreamRefs refs = options.refs.value_or(StreamRefs::kKeep);
  c.reply.integer(static_cast<int64_t>(trim_stream(c, stream.key, options.trim, refs)));
}

constexpr CommandSpec kXaddCommands[] = {
    kStreamRows.row("xadd", -5, kWrite | kDenyOom | kFast, {kUpdatesKey}, xadd_command, "5.0.0",
                    "O(1) when adding a new entry, O(N) when trimming where N being the number of "
                    "entries evicted.",
                    "Appends a new message to a stream. Creates the key if it doesn't exist.",
                    "key [NOMKSTREAM] [KEEPREF | DELREF | ACKED] [IDMPAUTO producer-id | IDMP "
                    "producer-id idempotent-id] [<MAXLEN | MINID> [= | ~] threshold [LIMIT count]] "
                    "<* | id> field value [field value ...]"),
    kStreamRows.row("xcfgset", -2, kWrite | kFast, {kUpdatesKey}, xcfgset_command, "8.6.0", "O(1)",
                    "Sets for how long, and how much, is remembered of what producers have sent.",
                    "key [IDMP-DURATION seconds] [IDMP-MAXSIZE entries]"),
    kStreamRows.row("xidmprecord", 5, kWrite | kDenyOom | kFast, {kUpdatesKey}, xidmprecord_command,
                    "8.6.2", "O(1)",
                    "An internal command for replicating what is known of producers.",
                    "key producer idempotent-id id"),
    kStreamRows.row(
        "xtrim", -4, kWrite, {kRemovesFromKey}, xtrim_command, "5.0.0",
        "O(N), with N being the number of evicted entries. Constant times are very small however, "
        "since entries are organized in macro nodes containing multiple entries that can be "
        "released with a single deallocation.",
        "Deletes messages from the beginning of a stream.",
        "key <MAXLEN | MINID> [= | ~] threshold [LIMIT count] [KEEPREF | DELREF | ACKED]"),
};

}  // namespace

std::span<const CommandSpec> stream_add_rows() { return kXaddCommands; }

}  // namespace holdfast

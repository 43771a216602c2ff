// XCLAIM, XAUTOCLAIM and XNACK: pending entries change hands.
//
// What is claimed is one effect with the ids, whose delivery time and counts are decided here; what
// is pending and no longer in the stream is acknowledged instead.
#include <algorithm>
#include <limits>
#include <map>
#include <vector>

#include "server/commands/data/repeated_names.h"
#include "server/commands/data/streams.h"
#include "server/commands/rows.h"

namespace holdfast {
namespace {

struct ClaimOptions {
  int64_t min_idle_ms = 0;
  int64_t delivered_ms = 0;
  int64_t deliveries = -1;  // not given
  bool force = false;
  bool just_ids = false;
  StreamId last_id;  // of the group, if that is lower
  std::vector<StreamId> ids;
};

// Anybody may claim a released entry, whatever the minimum is.
bool is_idle(const CommandContext& c, const StreamPending& pending, int64_t min_idle_ms) {
  return min_idle_ms <= 0 || c.now_ms - pending.delivered_ms >= min_idle_ms || pending.released();
}

// Claims, gathered for one effect.
struct Claims {
  std::vector<ClaimedEntry> claimed;
  std::vector<StreamId> dropped;

  // Makes it so, and forgets it; what was found is found anew.
  void emit(CommandContext& c, FoundGroup& found, std::string_view consumer, int64_t delivered_ms) {
    if (claimed.empty() && dropped.empty()) return;
    const ClaimTerms terms{consumer, c.now_ms, consumer != kStreamNobody, delivered_ms};
    if (!claimed.empty()) emit_claim(c, found.key, found.name, terms, claimed);
    if (!dropped.empty()) acknowledge(c, found.key, found.name, dropped);
    claimed.clear();
    dropped.clear();
    found.find(c.find_write(found.key));
  }
};

bool option_with_number(CommandContext& c, size_t i, std::string_view name, int64_t* out) {
  return c.integer(i, out, "ERR Invalid " + std::string(name) + " option argument for XCLAIM");
}

bool parse_xclaim_option(CommandContext& c, size_t* i, ClaimOptions* options) {
  const bool more = *i + 1 < c.argc();
  if (c.is(*i, "force")) {
    options->force = true;
  } else if (c.is(*i, "justid")) {
    options->just_ids = true;
  } else if (c.is(*i, "idle") && more) {
    if (!option_with_number(c, ++*i, "IDLE", &options->delivered_ms)) return false;
    // Redis lets the difference wrap.
    __builtin_sub_overflow(c.now_ms, options->delivered_ms, &options->delivered_ms);
  } else if (c.is(*i, "time") && more) {
    return option_with_number(c, ++*i, "TIME", &options->delivered_ms);
  } else if (c.is(*i, "retrycount") && more) {
    return option_with_number(c, ++*i, "RETRYCOUNT", &options->deliveries);
  } else if (c.is(*i, "lastid") && more) {
    return stream_id_argument(c, ++*i, &options->last_id);
  } else {
    return refuse(c, "ERR Unrecognized XCLAIM option '" + std::string(c.args[*i]) + "'");
  }
  return true;
}

bool parse_xclaim_options(CommandContext& c, ClaimOptions* options) {
  if (!c.integer(4, &options->min_idle_ms, "ERR Invalid min-idle-time argument for XCLAIM")) {
    return false;
  }
  options->delivered_ms = -1;
  size_t i = 5;
  for (StreamId id; i < c.argc() && parse_stream_id(c.args[i], 0, &id); ++i) {
    options->ids.push_back(id);
  }
  for (; i < c.argc(); ++i) {
    if (!parse_xclaim_option(c, &i, options)) return false;
  }
  // A client's clock may be wrong; that is no reason to fail.
  const int64_t at_ms = options->delivered_ms;
  if (at_ms < 0 || at_ms > c.now_ms) options->delivered_ms = c.now_ms;
  return true;
}

// Whether the entry is claimed, and how often it was handed out then.
bool claims(const CommandContext& c, const ClaimOptions& options, const StreamPending* pending,
            uint64_t* deliveries) {
  *deliveries = 1;
  if (pending == nullptr) {
    if (!options.force) return false;
  } else {
    if (!is_idle(c, *pending, options.min_idle_ms)) return false;
    *deliveries = pending->deliveries;
  }
  if (options.deliveries >= 0) {
    *deliveries = static_cast<uint64_t>(options.deliveries);
  } else if (!options.just_ids) {
    *deliveries = StreamPending::next_count(*deliveries);
  }
  return true;
}

void reply_claimed(ReplyWriter& reply, const Stream& stream, const StreamId& id, bool just_id) {
  if (just_id) {
    reply_stream_id(reply, id);
  } else {
    reply_entry_of(reply, stream, id);
  }
}

void raise_last_id(CommandContext& c, FoundGroup& found, const StreamId& last) {
  if (last <= found.group->last_id) return;
  set_group(c, EffectType::kStreamGroupSet, found.key, found.name, last, found.group->entries_read);
  found.find(c.find_write(found.key));
}

void xclaim_command(CommandContext& c) {
  FoundGroup found;
  ClaimOptions options;
  if (!find_group(c, &found) || !parse_xclaim_options(c, &options)) return;
  const std::string_view consumer = c.args[3];
  const bool ascend =
      std::ranges::adjacent_find(options.ids, std::greater_equal()) == options.ids.end();
  const size_t name_bytes = found.key.bytes.size() + found.name.size() + consumer.size();
  if (!may_repeat_names(c, name_bytes, ascend ? 1 : options.ids.size())) return;
  raise_last_id(c, found, options.last_id);
  consumer_asks(c, found, consumer);

  Claims claims_made;
  const ReplyWriter::Late entries = c.reply.late();
  uint64_t count = 0;
  StreamId highest;
  for (size_t i = 0; i < options.ids.size(); ++i) {
    const StreamId& id = options.ids[i];
    // An id that may have come before has to see what was made of it.
    if (i > 0 && id <= highest) claims_made.emit(c, found, consumer, options.delivered_ms);
    highest = std::max(highest, id);
    const StreamPending* pending = found.group->pending.find(id);
    if (!found.stream->contains(id)) {
      if (pending != nullptr) claims_made.dropped.push_back(id);
      continue;
    }
    uint64_t deliveries = 0;
    if (!claims(c, options, pending, &deliveries)) continue;
    claims_made.claimed.push_back({id, deliveries});
    reply_claimed(c.reply, *found.stream, id, options.just_ids);
    ++count;
  }
  c.reply.array_was(entries, count);
  claims_made.emit(c, found, consumer, options.delivered_ms);
}

struct AutoclaimOptions {
  int64_t min_idle_ms = 0;
  StreamId low;
  int64_t count = 100;
  bool just_ids = false;
};

constexpr int64_t kLooksPerEntry = 10;  // pending entries that are looked at for each wanted

bool parse_xclaim_options(CommandContext& c, AutoclaimOptions* options) {
  if (!c.integer(4, &options->min_idle_ms, "ERR Invalid min-idle-time argument for XAUTOCLAIM")) {
    return false;
  }
  if (!range_end_argument(c, 5, RangeEnd::kLow, &options->low)) return false;
  constexpr std::string_view kCountError = "ERR COUNT must be > 0";
  constexpr int64_t kMostCount = std::numeric_limits<int64_t>::max() / 16;
  for (size_t i = 6; i < c.argc(); ++i) {
    if (c.is(i, "count") && i + 1 < c.argc()) {
      if (!number_within(c, ++i, 1, kMostCount, kCountError, &options->count)) return false;
    } else if (c.is(i, "justid")) {
      options->just_ids = true;
    } else {
      return refuse(c);
    }
  }
  return true;
}

// Gives from where the next call goes on; 0-0 at the end.
StreamId choose_claims(CommandContext& c, const AutoclaimOptions& options, const FoundGroup& found,
                       Claims* chosen) {
  int64_t wanted = options.count;
  int64_t looks = options.count * kLooksPerEntry;
  auto at = found.group->pending.at_or_after(options.low);
  for (; at && looks > 0 && wanted > 0; at.next(), --looks) {
    const StreamPending& pending = at.value();
    if (!found.stream->contains(at.id())) {
      chosen->dropped.push_back(at.id());
      --wanted;
      continue;
    }
    if (!is_idle(c, pending, options.min_idle_ms)) continue;
    const uint64_t count = pending.deliveries;
    chosen->claimed.push_back(
        {at.id(), options.just_ids ? count : StreamPending::next_count(count)});
    --wanted;
  }
  return at ? at.id() : StreamId();
}

void xautoclaim_command(CommandContext& c) {
  AutoclaimOptions options;
  FoundGroup found;
  if (!parse_xclaim_options(c, &options) || !find_group(c, &found)) return;
  const std::string_view consumer = c.args[3];
  consumer_asks(c, found, consumer);
  Claims chosen;
  const StreamId next = choose_claims(c, options, found, &chosen);

  c.reply.array(3);
  reply_stream_id(c.reply, next);
  c.reply.array(chosen.claimed.size());
  for (const ClaimedEntry& claimed : chosen.claimed) {
    reply_claimed(c.reply, *found.stream, claimed.id, options.just_ids);
  }
  c.reply.array(chosen.dropped.size());
  for (const StreamId& id : chosen.dropped) reply_stream_id(c.reply, id);
  chosen.emit(c, found, consumer, c.now_ms);
}

// --- XNACK: a consumer gives entries back, and others may claim them at once ---

struct ReleaseOptions {
  int64_t deliveries = -1;  // -1: as the mode says
  bool force = false;       // also what is not pending
  IdArguments ids;
};

bool parse_xclaim_options(CommandContext& c, ReleaseOptions* options) {
  for (size_t i = 4; i < c.argc(); ++i) {
    const bool more = i + 1 < c.argc();
    if (c.is(i, "IDS") && more) {
      if (!ids_option(c, &i, "ERR numids must be a positive integer",
                      "ERR number of IDs doesn't match numids", &options->ids)) {
        return false;
      }
    } else if (c.is(i, "FORCE")) {
      options->force = true;
    } else if (c.is(i, "RETRYCOUNT") && more) {
      if (!c.integer(++i, &options->deliveries)) return false;
      if (options->deliveries < 0) return refuse(c, "ERR Invalid RETRYCOUNT value, must be >= 0");
    } else {
      return refuse(c, "ERR Unrecognized XNACK option '" + std::string(c.args[i]) + "'");
    }
  }
  return options->ids.first != 0 || refuse(c, "ERR syntax error, expected IDS keyword");
}

void xnack_command(CommandContext& c) {
  FoundGroup found;
  if (!find_group(c, &found)) return;
  const bool silent = c.is(3, "SILENT"), fatal = c.is(3, "FATAL");
  if (!silent && !fatal && !c.is(3, "FAIL")) {
    return c.fail("ERR mode must be SILENT, FAIL, or FATAL");
  }
  ReleaseOptions options;
  if (!parse_xclaim_options(c, &options)) return;
  std::vector<StreamId> ids;
  if (!stream_ids_argument(c, options.ids.first, options.ids.count, &ids)) return;
  std::map<StreamId, uint64_t> released;  // and how often it was handed out
  int64_t count = 0;
  for (const StreamId& id : ids) {
    const StreamPending* pending = found.group->pending.find(id);
    if (pending == nullptr && !(options.force && found.stream->contains(id))) continue;
    const auto [at, added] = released.try_emplace(id, pending == nullptr ? 0 : pending->deliveries);
    uint64_t& deliveries = at->second;
    if (options.deliveries >= 0) {
      deliveries = static_cast<uint64_t>(options.deliveries);
    } else if (fatal) {
      deliveries = std::numeric_limits<int64_t>::max();
    } else if (silent && deliveries > 0) {
      --deliveries;
    }
    ++count;
  }
  c.reply.integer(count);
  // An entry that is named twice takes the later place.
  std::vector<ClaimedEntry> entries;
  for (const StreamId& id : std::views::reverse(ids)) {
    if (const auto named = released.extract(id)) entries.push_back({id, named.mapped()});
  }
  std::ranges::reverse(entries);
  release_entries(c, found, std::move(entries));
}

constexpr CommandSpec kXclaimCommands[] = {
    kStreamRows.row("xautoclaim", -6, kWrite | kFast, {kRemovesFromKey}, xautoclaim_command,
                    "6.2.0", "O(1) if COUNT is small.",
                    "Changes, or acquires, ownership of messages in a consumer group, as if the "
                    "messages were delivered to as consumer group member.",
                    "key group consumer min-idle-time start:string [COUNT count] [JUSTID]"),
    kStreamRows.row(
        "xclaim", -6, kWrite | kFast, {kUpdatesKey}, xclaim_command, "5.0.0",
        "O(log N) with N being the number of messages in the PEL of the consumer group.",
        "Changes, or acquires, ownership of a message in a consumer group, as if the message was "
        "delivered a consumer group member.",
        "key group consumer min-idle-time id [id ...] [IDLE ms:integer] [TIME "
        "unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID lastid]"),
    kStreamRows.row(
        "xnack", -7, kWrite | kFast, {kUpdatesKey}, xnack_command, "8.8.0",
        "O(1) for each message ID processed.",
        "Gives pending messages back to their consumer group, for others to claim.",
        "key group <SILENT | FAIL | FATAL> IDS numids id [id ...] [RETRYCOUNT count] [FORCE]"),
};

}  // namespace

// Ids that ascend share a turn, and so an effect.
void release_entries(CommandContext& c, FoundGroup& found, std::vector<ClaimedEntry> entries) {
  if (entries.empty()) return;
  // With very long names it is better to lose the order within one call than to refuse it.
  if (repeats_too_much(
          c, repeated_bytes(found.key.bytes.size() + found.name.size(), entries.size()))) {
    std::ranges::sort(entries, {}, &ClaimedEntry::id);
  }
  const auto* nobody = found.group->consumer(kStreamNobody);
  int64_t turn = nobody == nullptr ? 0 : nobody->second.latest_delivery_ms;
  for (auto first = entries.begin(); first != entries.end();) {
    const auto end = std::ranges::is_sorted_until(first, entries.end(), {}, &ClaimedEntry::id);
    if (turn < INT64_MAX) ++turn;  // RESTORE takes any time.
    emit_claim(c, found.key, found.name, {kStreamNobody, c.now_ms, false, turn}, {first, end});
    first = end;
  }
  found.find(c.find_write(found.key));
}

std::span<const CommandSpec> stream_claim_rows() { return kXclaimCommands; }

}  // namespace holdfast

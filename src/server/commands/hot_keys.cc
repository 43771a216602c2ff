// HOTKEYS: finds the keys that take the most processor time or traffic.
#include "server/metrics/hot_keys.h"

#include <memory>
#include <string>
#include <utility>

#include "resp/facts.h"
#include "server/commands/arguments.h"
#include "server/commands/families.h"
#include "server/server.h"

namespace holdfast {
namespace {

ProcessUsage usage_now(CommandContext& c) {
  const auto& usage = c.server.hooks().process_usage;
  return usage ? usage() : ProcessUsage();
}

// Each of these reads one option and leaves `*at` at the next; METRICS is always the first. They
// return false, and the error is replied, if the option is wrong.
bool hotkeys_metrics(CommandContext& c, size_t* at, HotKeys* session) {
  if (c.argc() < 4 || !c.is(2, "metrics")) return refuse(c, "ERR METRICS parameter is required");
  uint64_t count = 0;
  if (!number_within(c, 3, 1, 2, "ERR METRICS count must be > 0 and <= 2", &count)) return false;
  if (c.argc() < 4 + count) {
    return refuse(c, "ERR METRICS count does not match number of metric types provided");
  }
  for (size_t i = 4; i < 4 + count; ++i) {
    const bool cpu = c.is(i, "cpu");
    if (!cpu && !c.is(i, "net")) {
      return refuse(c, "ERR METRICS no valid metrics passed. Supported: CPU|NET");
    }
    std::optional<TopKeys>& top = cpu ? session->by_time : session->by_bytes;
    if (top) {
      return refuse(c, cpu ? "ERR METRICS CPU defined more than once!"
                           : "ERR METRICS NET defined more than once!");
    }
    top.emplace(HotKeys::kCapacity);
  }
  *at = 4 + count;
  return true;
}

bool hotkeys_slots(CommandContext& c, size_t* at, HotKeys* session) {
  if (!c.server.shards().in_cluster()) {
    return refuse(c, "ERR SLOTS parameter cannot be used in non-cluster mode");
  }
  const size_t first = *at + 2;
  uint64_t count = 0;
  const std::string_view mismatch = "ERR SLOTS count does not match number of slots provided";
  const int64_t most = std::ssize(c.args.subspan(first));
  if (!number_within(c, *at + 1, 1, most, mismatch, &count)) return false;
  SlotSet& slots = session->slots.emplace();
  for (*at = first; *at < first + count; ++*at) {
    int64_t slot = 0;
    if (!c.integer_between(*at, 0, kSlotCount - 1, &slot)) return false;
    slots.set(static_cast<size_t>(slot));
  }
  return true;
}

bool hotkeys_option(CommandContext& c, size_t* at, HotKeys* session) {
  const auto number = [&](int64_t most, std::string_view error, uint64_t* out) {
    *at += 2;
    return number_within(c, *at - 1, 1, most, error, out);
  };
  if (*at + 1 == c.argc()) return refuse(c);
  if (c.is(*at, "slots")) return hotkeys_slots(c, at, session);
  if (c.is(*at, "count")) return number(64, "ERR COUNT must be between 1 and 64", &session->shown);
  if (c.is(*at, "sample")) {
    return number(INT32_MAX, "ERR SAMPLE ratio must be positive", &session->sample_ratio);
  }
  if (c.is(*at, "duration")) {
    return number(1'000'000, "ERR DURATION must be between 1 and 1000000", &session->seconds);
  }
  return refuse(c);
}

void hotkeys_start(CommandContext& c) {
  if (c.executor.tracks_hot_keys()) {
    return c.fail("ERR hotkey tracking session already in progress");
  }
  auto session = std::make_unique<HotKeys>();
  size_t at = 0;
  if (!hotkeys_metrics(c, &at, session.get())) return;
  while (at < c.argc()) {
    if (!hotkeys_option(c, &at, session.get())) return;
  }
  session->started_ms = c.now_ms;
  session->usage_at_start = usage_now(c);
  c.executor.hot_keys = std::move(session);
  c.reply.ok();
}

void hotkeys_stop(CommandContext& c) {
  if (!c.executor.tracks_hot_keys()) return c.reply.null();
  c.executor.hot_keys->stop(c.now_ms, usage_now(c));
  c.reply.ok();
}

void hotkeys_reset(CommandContext& c) {
  if (c.executor.tracks_hot_keys()) {
    return c.fail("ERR hotkey tracking session in progress, stop tracking first");
  }
  c.executor.hot_keys.reset();
  c.reply.ok();
}

// Only the slots that are served here count, so the answers of several nodes can be told apart.
void reply_selected_slots(CommandContext& c, const HotKeys& session) {
  std::vector<SlotRange> ranges;
  for (SlotId slot = 0; slot < kSlotCount; ++slot) {
    const bool here = !c.server.shards().in_cluster() || c.server.shards().serving(slot) != nullptr;
    if (here && (!session.slots || session.slots->test(slot))) add_slot(&ranges, slot);
  }
  ReplyWriter& reply = c.reply;
  reply.array(ranges.size());
  for (const SlotRange& range : ranges) {
    reply.array(range.first == range.last ? 1 : 2);
    reply.integer(range.first);
    if (range.first != range.last) reply.integer(range.last);
  }
}

void reply_top_keys(ReplyWriter& reply, const TopKeys& keys, uint64_t count, uint64_t unit) {
  const auto top = keys.top(count);
  reply.array(2 * top.size());
  for (const auto& [key, sum] : top) Facts{reply}.number(key, sum / unit);
}

// The reply is an array of one map, so that a gateway can join those of several nodes.
void hotkeys_get(CommandContext& c) {
  if (c.executor.hot_keys == nullptr) return c.reply.null();
  const HotKeys& session = *c.executor.hot_keys;
  const bool samples_slots = session.slots && session.sample_ratio > 1;
  c.reply.array(1);
  CountedFacts facts(c.reply);
  facts.number("tracking-active", session.ended_ms ? 0 : 1);
  facts.number("sample-ratio", session.sample_ratio);
  facts.name("selected-slots");
  reply_selected_slots(c, session);
  if (samples_slots) {
    facts.number("sampled-commands-selected-slots-us", session.sampled.took_ns / 1000);
  }
  if (session.slots)
    facts.number("all-commands-selected-slots-us", session.selected.took_ns / 1000);
  facts.number("all-commands-all-slots-us", session.all.took_ns / 1000);
  if (samples_slots) {
    facts.number("net-bytes-sampled-commands-selected-slots", session.sampled.net_bytes);
  }
  if (session.slots) {
    facts.number("net-bytes-all-commands-selected-slots", session.selected.net_bytes);
  }
  facts.number("net-bytes-all-commands-all-slots", session.all.net_bytes);
  facts.number("collection-start-time-unix-ms", static_cast<uint64_t>(session.started_ms));
  const int64_t took_ms = session.ended_ms.value_or(c.now_ms) - session.started_ms;
  facts.number("collection-duration-ms", static_cast<uint64_t>(std::max<int64_t>(took_ms, 0)));
  if (session.by_time) {
    const ProcessUsage end = session.ended_ms ? session.usage_at_end : usage_now(c);
    const ProcessUsage& start = session.usage_at_start;
    const auto ms = [](double seconds) { return static_cast<uint64_t>(seconds * 1000); };
    facts.number("total-cpu-time-user-ms", ms(end.user_seconds - start.user_seconds));
    facts.number("total-cpu-time-sys-ms", ms(end.system_seconds - start.system_seconds));
  }
  if (session.by_bytes) facts.number("total-net-bytes", session.sampled.net_bytes);
  if (session.by_time) {
    facts.name("by-cpu-time-us");
    reply_top_keys(c.reply, *session.by_time, session.shown, 1000);
  }
  if (session.by_bytes) {
    facts.name("by-net-bytes");
    reply_top_keys(c.reply, *session.by_bytes, session.shown, 1);
  }
  facts.end();
}

constexpr CommandSpec kHotkeysSubcommands[] = {
    kServerRows.row("get", 2, kAdmin | kNoScript, {}, hotkeys_get, "8.6.0",
                    "O(K) where K is the number of keys that are tracked",
                    "Returns the keys that have taken the most processor time or traffic."),
    kServerRows.row("reset", 2, kAdmin | kNoScript, {}, hotkeys_reset, "8.6.0", "O(1)",
                    "Discards the results of the last tracking."),
    kServerRows.row("start", -2, kAdmin | kNoScript, {}, hotkeys_start, "8.6.0", "O(1)",
                    "Starts to track processor time or traffic by key.",
                    "METRICS count [CPU] [NET] [COUNT k] [DURATION seconds] [SAMPLE ratio] "
                    "[SLOTS count slot [slot ...]]"),
    kServerRows.row("stop", 2, kAdmin | kNoScript, {}, hotkeys_stop, "8.6.0", "O(1)",
                    "Stops the tracking, and keeps its results."),
    kServerRows.help("8.6.1"),
};

constexpr CommandSpec kHotkeysCommands[] = {
    kServerRows.container("hotkeys", kHotkeysSubcommands, "8.6.0",
                          "A container for commands that find the busiest keys."),
};

}  // namespace

std::span<const CommandSpec> hotkeys_commands() { return kHotkeysCommands; }

}  // namespace holdfast

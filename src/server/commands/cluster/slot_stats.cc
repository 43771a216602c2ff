// See slot_stats.h.
#include "server/commands/cluster/slot_stats.h"

#include <algorithm>
#include <array>
#include <string>
#include <vector>

#include "resp/facts.h"
#include "resp/help.h"
#include "server/commands/arguments.h"
#include "server/server.h"

namespace holdfast {
namespace {

// The last one is Holdfast's own.
constexpr std::array<std::string_view, 6> kSlotMetrics = {
    "key-count", "memory-bytes", "cpu-usec", "network-bytes-in", "network-bytes-out", "commands"};

struct SlotRow {
  SlotId slot;
  std::array<uint64_t, kSlotMetrics.size()> values;
};

std::vector<SlotRow> slot_rows(CommandContext& c, const SlotRange& range) {
  const SlotStats& stats = c.executor.slot_stats();
  std::vector<SlotRow> rows;
  for (SlotId slot = range.first; slot <= range.last; ++slot) {
    if (c.server.shards().serving(slot) == nullptr) continue;
    const auto& [commands, cost] = stats.use(slot);
    rows.push_back({slot,
                    {stats.keys(slot), stats.bytes(slot), cost.took_ns / 1000, cost.bytes_in,
                     cost.bytes_out, commands}});
  }
  return rows;
}

void reply_slot_rows(CommandContext& c, const std::vector<SlotRow>& rows) {
  for (DbId db = 0; db < kDbCount; ++db) c.observe_database(db);
  c.reply.array(rows.size());
  for (const auto& [slot, values] : rows) {
    c.reply.array(2);
    c.reply.integer(slot);
    CountedFacts facts(c.reply);
    for (size_t i = 0; i < values.size(); ++i) facts.number(kSlotMetrics[i], values[i]);
    const DbId db = database_at(slot);
    if (db != 0 && c.server.shards().of_slot(slot)->keyspace().size(db) > 0) {
      facts.number("database", db);
    }
    facts.end();
  }
}

void slot_stats_of_range(CommandContext& c) {
  constexpr std::string_view kNoSuchSlot = "ERR Invalid or out of range slot";
  SlotId first = 0, last = 0;
  if (!number_within(c, 3, 0, kSlotCount - 1, kNoSuchSlot, &first)) return;
  if (!number_within(c, 4, 0, kSlotCount - 1, kNoSuchSlot, &last)) return;
  if (first > last) {
    return c.fail("ERR Start slot number " + std::to_string(first) +
                  " is greater than end slot number " + std::to_string(last));
  }
  reply_slot_rows(c, slot_rows(c, {first, last}));
}

void slot_stats_in_order(CommandContext& c) {
  constexpr std::string_view kBadLimit =
      "ERR Limit has to lie in between 1 and 16384 (maximum number of slots).";
  size_t metric = 0;
  while (metric < kSlotMetrics.size() && !c.is(3, kSlotMetrics[metric])) ++metric;
  if (metric == kSlotMetrics.size()) return c.fail("ERR Unrecognized sort metric for ORDERBY.");
  uint64_t limit = 16;
  bool ascends = false;
  int limits = 0, orders = 0;
  for (size_t i = 4; i < c.argc(); ++i) {
    if (c.is(i, "limit") && i + 1 < c.argc()) {
      if (!number_within(c, ++i, 1, kSlotCount, kBadLimit, &limit)) return;
      ++limits;
    } else if (c.is(i, "asc") || c.is(i, "desc")) {
      ascends = c.is(i, "asc");
      ++orders;
    } else {
      return c.fail();
    }
    if (limits > 1 || orders > 1) {
      return c.fail("ERR Multiple filters of the same type are disallowed.");
    }
  }
  std::vector<SlotRow> rows = slot_rows(c, kAllSlots);
  std::ranges::stable_sort(rows, [=](const SlotRow& a, const SlotRow& b) {
    return ascends ? a.values[metric] < b.values[metric] : a.values[metric] > b.values[metric];
  });
  rows.resize(std::min<size_t>(rows.size(), limit));
  reply_slot_rows(c, rows);
}

}  // namespace

void reply_slot_stats(CommandContext& c) {
  if (c.is(2, "slotsrange") && c.argc() == 5) return slot_stats_of_range(c);
  if (c.is(2, "orderby")) return slot_stats_in_order(c);
  fail_subcommand(c);
}

}  // namespace holdfast

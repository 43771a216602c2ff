// MEMORY: what keys and the server cost. The figures are those of server/metrics/memory_report.h.
#include <string>

#include "resp/command_table.h"
#include "resp/facts.h"
#include "server/commands/arguments.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/metrics/memory_report.h"
#include "server/server.h"

namespace holdfast {
namespace {

void memory_usage_command(CommandContext& c) {
  if (c.argc() > 3) {
    int64_t samples;
    if (c.argc() != 5 || !c.is(3, "SAMPLES")) return c.fail();
    if (!integer_within(c, 4, 0, INT64_MAX, errors::kSyntax, &samples)) return;
  }
  const Object* object = c.find_write(c.key(2));
  if (object == nullptr) return c.reply.null();
  constexpr size_t kTableShare = 16;  // of buckets, per key
  c.reply.integer(static_cast<int64_t>(object->memory() + kTableShare));
}

// Replies with those of Redis's fields that have a meaning here.
void memory_stats_command(CommandContext& c) {
  const MemoryReport memory = memory_report(c.server);
  const AllocatorUsage& allocator = memory.allocator;
  const uint64_t data = memory.used > memory.startup ? memory.used - memory.startup : 0;
  CountedFacts fields(c.reply);
  const auto excess = [&fields](const std::string& name, uint64_t a, uint64_t b) {
    fields.real(name + ".ratio", ratio(a, b));
    fields.number(name + ".bytes", a - b);
  };
  fields.number("peak.allocated", memory.peak);
  fields.number("total.allocated", memory.used);
  fields.number("startup.allocated", memory.startup);
  fields.number("replication.backlog", memory.logs);
  fields.number("clients.slaves", 0);
  fields.number("clients.normal", memory.clients);
  fields.number("cluster.links", 0);
  fields.number("aof.buffer", uncommitted_bytes(c.server.shards()));
  fields.number("lua.caches", memory.scripts);
  fields.number("functions.caches", 0);
  for (const DatabaseMemory& database : memory.databases) {
    fields.name("db." + std::to_string(database.number));
    const Facts tables{c.reply};
    c.reply.map(3);
    tables.number("overhead.hashtable.main", database.tables);
    tables.number("overhead.hashtable.expires", 0);
    tables.number("overhead.hashtable.slot-to-keys", 0);
  }
  fields.number("overhead.total", memory.overhead());
  fields.number("keys.count", memory.keys);
  fields.number("keys.bytes-per-key", memory.keys == 0 ? 0 : data / memory.keys);
  fields.number("dataset.bytes", memory.dataset());
  fields.real("dataset.percentage", memory.dataset_percent());
  fields.real("peak.percentage", memory.peak_percent());
  fields.number("allocator.allocated", allocator.allocated);
  fields.number("allocator.active", allocator.active);
  fields.number("allocator.resident", allocator.resident);
  excess("allocator-fragmentation", allocator.active, allocator.allocated);
  excess("allocator-rss", allocator.resident, allocator.active);
  excess("rss-overhead", memory.process_resident, allocator.resident);
  fields.real("fragmentation", memory.fragmentation());
  fields.number("fragmentation.bytes", memory.process_resident - memory.used);
  fields.end();
}

void memory_doctor_command(CommandContext& c) {
  c.reply.verbatim("txt", memory_advice(memory_report(c.server)));
}

void memory_malloc_stats_command(CommandContext& c) {
  c.reply.verbatim("txt", c.server.hooks().allocator_stats
                              ? c.server.hooks().allocator_stats()
                              : std::string("Stats not supported for the current allocator"));
}

void memory_purge_command(CommandContext& c) {
  c.server.hooks().purge_memory();
  c.reply.ok();
}

constexpr CommandSpec kMemory[] = {
    kServerRows.row("usage", -3, kReadonly, {KeySpec::range(kKeyRO, 2, 2)}, memory_usage_command,
                    "4.0.0", "O(N) where N is the number of samples.",
                    "Estimates the memory usage of a key.", "key [SAMPLES count]"),
    kServerRows.row("stats", 2, 0, {}, memory_stats_command, "4.0.0", "O(1)",
                    "Returns details about memory usage."),
    kServerRows.row("doctor", 2, 0, {}, memory_doctor_command, "4.0.0", "O(1)",
                    "Outputs a memory problems report."),
    kServerRows.row("malloc-stats", 2, 0, {}, memory_malloc_stats_command, "4.0.0",
                    "Depends on how much memory is allocated, could be slow",
                    "Returns the allocator statistics."),
    kServerRows.row("purge", 2, 0, {}, memory_purge_command, "4.0.0",
                    "Depends on how much memory is allocated, could be slow",
                    "Asks the allocator to release memory."),
    kServerRows.help("4.0.0"),
};

constexpr CommandSpec kMemoryCommands[] = {
    kServerRows.container("memory", kMemory, "4.0.0",
                          "A container for memory diagnostics commands."),
};

}  // namespace

std::span<const CommandSpec> memory_commands() { return kMemoryCommands; }

}  // namespace holdfast

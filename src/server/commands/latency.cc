// LATENCY, SLOWLOG and COMMANDLOG: which events were slow, and which calls were slow or large.
#include <algorithm>
#include <ranges>
#include <string>
#include <vector>

#include "resp/command_table.h"
#include "resp/help.h"
#include "server/commands/arguments.h"
#include "server/commands/families.h"
#include "server/commands/trace.h"
#include "server/context.h"
#include "server/server.h"

namespace holdfast {
namespace {

// --- SLOWLOG and COMMANDLOG ---

// Each of these two has replied with an error if it returns false or null.
bool parse_entry_count(CommandContext& c, int64_t* count) {
  constexpr std::string_view kBadCount = "ERR count should be greater than or equal to -1";
  return number_within(c, 2, -1, INT64_MAX, kBadCount, count);
}

CommandLog* named_log(CommandContext& c, size_t argument) {
  CommandLogs& logs = c.executor.logs();
  if (c.is(argument, "slow")) return &logs.slow;
  if (c.is(argument, "large-request")) return &logs.large_requests;
  if (c.is(argument, "large-reply")) return &logs.large_replies;
  c.fail("ERR type should be one of the following: slow, large-request, large-reply");
  return nullptr;
}

void reply_log(CommandContext& c, const CommandLog& log, int64_t count) {
  const auto shown = log.entries() | std::views::take(count < 0 ? INT64_MAX : count);
  c.reply.array(shown.size());
  for (const CommandLogEntry& entry : shown) {
    c.reply.array(6);
    c.reply.integer(static_cast<int64_t>(entry.id));
    c.reply.integer(entry.wall_seconds);
    c.reply.integer(entry.amount);
    c.reply.bulks(entry.args);
    c.reply.bulk(entry.client_address);
    c.reply.bulk(entry.client_name);
  }
}

void reset_log(CommandContext& c, CommandLog& log) {
  log.clear();
  if (&log == &c.executor.logs().slow) {
    for (Shard* shard : c.server.shards().all()) shard->traces().forget_slow();
  }
  c.reply.ok();
}

void slowlog_get_command(CommandContext& c) {
  int64_t count = 10;
  if (c.argc() > 3) return fail_subcommand(c);
  if (c.argc() == 2 || parse_entry_count(c, &count)) reply_log(c, c.executor.logs().slow, count);
}

void slowlog_len_command(CommandContext& c) {
  c.reply.integer(std::ssize(c.executor.logs().slow.entries()));
}

void slowlog_reset_command(CommandContext& c) { reset_log(c, c.executor.logs().slow); }

void commandlog_get_command(CommandContext& c) {
  int64_t count = 0;
  if (!parse_entry_count(c, &count)) return;
  if (const CommandLog* log = named_log(c, 3)) reply_log(c, *log, count);
}

void commandlog_len_command(CommandContext& c) {
  if (const CommandLog* log = named_log(c, 2)) c.reply.integer(std::ssize(log->entries()));
}

void commandlog_reset_command(CommandContext& c) {
  if (CommandLog* log = named_log(c, 2)) reset_log(c, *log);
}

// --- LATENCY ---

void latency_latest_command(CommandContext& c) {
  const auto& events = c.server.latency().events();
  c.reply.array(events.size());
  for (const auto& [name, event] : events) {
    c.reply.array(4);
    c.reply.bulk(name);
    c.reply.integer(event.samples.back().wall_seconds);
    c.reply.integer(event.samples.back().milliseconds);
    c.reply.integer(event.max_ms);
  }
}

void latency_history_command(CommandContext& c) {
  const auto found = c.server.latency().events().find(c.args[2]);
  if (found == c.server.latency().events().end()) return c.reply.array(0);
  c.reply.array(found->second.samples.size());
  for (const LatencySample& sample : found->second.samples) {
    c.reply.array(2);
    c.reply.integer(sample.wall_seconds);
    c.reply.integer(sample.milliseconds);
  }
}

void latency_reset_command(CommandContext& c) {
  size_t count = 0;
  if (c.argc() == 2) count = c.server.latency().reset_all();
  for (size_t i = 2; i < c.argc(); ++i) count += c.server.latency().reset(c.args[i]);
  c.reply.integer(static_cast<int64_t>(count));
}

void latency_graph_command(CommandContext& c) {
  constexpr std::string_view kBars = "_.-=#";
  const auto found = c.server.latency().events().find(c.args[2]);
  if (found == c.server.latency().events().end()) {
    return c.fail("ERR No samples available for event '" + std::string(c.args[2]) + "'");
  }
  int64_t low = INT64_MAX, high = 0;
  for (const LatencySample& sample : found->second.samples) {
    low = std::min(low, sample.milliseconds);
    high = std::max(high, sample.milliseconds);
  }
  std::string text = std::string(c.args[2]) + " - high " + std::to_string(high) + " ms, low " +
                     std::to_string(low) + " ms (all time high " +
                     std::to_string(found->second.max_ms) + " ms)\n";
  for (const LatencySample& sample : found->second.samples) {
    const auto span = static_cast<size_t>(std::max<int64_t>(1, high - low));
    const auto height = static_cast<size_t>(sample.milliseconds - low);
    text.push_back(kBars[height * (kBars.size() - 1) / span]);
  }
  c.reply.verbatim("txt", text + "\n");
}

void latency_doctor_command(CommandContext& c) {
  const auto& events = c.server.latency().events();
  std::string text;
  if (c.options().latency_threshold_ms == 0) {
    text = "Latency is not monitored. Turn it on with CONFIG SET latency-monitor-threshold <ms>.\n";
  } else if (events.empty()) {
    text = "No latency spike of " + std::to_string(c.options().latency_threshold_ms) +
           " ms or more was seen.\n";
  }
  for (const auto& [name, event] : events) {
    text += name + ": " + std::to_string(event.samples.size()) + " spikes, worst " +
            std::to_string(event.max_ms) + " ms.\n";
  }
  c.reply.verbatim("txt", text);
}

// Counts per power of two of microseconds, cumulative, as Redis shows them.
void reply_histogram(Call& c, const Command& command, const Histogram& histogram) {
  std::vector<std::pair<uint64_t, uint64_t>> points;
  uint64_t before = 0;
  for (uint64_t usec = 1; before < histogram.count(); usec *= 2) {
    const uint64_t count =
        usec * 1000 > histogram.max() ? histogram.count() : histogram.count_at_most(usec * 1000);
    if (count > before) points.emplace_back(usec, count);
    before = count;
  }
  c.reply.bulk(command.full_name);
  c.reply.map(2);
  c.reply.bulk("calls");
  c.reply.integer(static_cast<int64_t>(histogram.count()));
  c.reply.bulk("histogram_usec");
  c.reply.map(points.size());
  for (const auto& [usec, count] : points) {
    c.reply.integer(static_cast<int64_t>(usec));
    c.reply.integer(static_cast<int64_t>(count));
  }
}

void latency_histogram_command(Call& c) {
  const CallStats& stats = c.client.front.stats().calls;
  const CommandTable& commands = c.client.clients().commands();
  std::vector<const Command*> shown;
  const auto add = [&](const Command& command) {
    if (stats.of(command).latency != nullptr) shown.push_back(&command);
    for (const auto& sub : command.subcommands) {
      if (stats.of(*sub).latency != nullptr) shown.push_back(sub.get());
    }
  };
  if (c.argc() == 2) {
    for (const auto& command : commands.commands()) add(*command);
  }
  for (size_t i = 2; i < c.argc(); ++i) {
    if (const Command* command = commands.find_full(c.args[i])) add(*command);
  }
  c.reply.map(shown.size());
  for (const Command* command : shown) {
    reply_histogram(c, *command, *stats.of(*command).latency);
  }
}

constexpr uint32_t kAdminFlags = kAdmin | kLoading | kStale;
constexpr uint32_t kLatencyFlags = kAdmin | kNoScript | kLoading | kStale;

constexpr CommandSpec kSlowlog[] = {
    kServerRows.row("get", -2, kAdminFlags, {}, slowlog_get_command, "2.2.12",
                    "O(N) where N is the number of entries returned",
                    "Returns the slow log's newest entries (default: 10; -1 means all): id, "
                    "timestamp, time in microseconds, arguments, client address and client name.",
                    "[count]"),
    kServerRows.row("len", 2, kAdminFlags, {}, slowlog_len_command, "2.2.12", "O(1)",
                    "Returns the number of entries in the slow log."),
    kServerRows.row("reset", 2, kAdminFlags, {}, slowlog_reset_command, "2.2.12",
                    "O(N) where N is the number of entries in the slowlog",
                    "Clears all entries from the slow log."),
    kServerRows.row("traces", -2, kAdminFlags, {}, slowlog_traces_command, "0.1.0",
                    "O(N) where N is the number of writes returned",
                    "Returns the steps of writes that were slow to commit (default: the last 10; "
                    "-1 means all).",
                    "[count]"),
    kServerRows.help("6.2.0"),
};

constexpr std::string_view kLogTypes = "<SLOW | LARGE-REQUEST | LARGE-REPLY>";

constexpr CommandSpec kCommandlog[] = {
    kServerRows.row("get", 4, kAdminFlags, {}, commandlog_get_command, "8.1.0",
                    "O(N) where N is the number of entries returned",
                    "Returns a log's newest entries (-1 means all): id, timestamp, microseconds or "
                    "bytes, arguments, client address and client name.",
                    "count <SLOW | LARGE-REQUEST | LARGE-REPLY>"),
    kServerRows.row("len", 3, kAdminFlags, {}, commandlog_len_command, "8.1.0", "O(1)",
                    "Returns the number of entries in a log.", kLogTypes),
    kServerRows.row("reset", 3, kAdminFlags, {}, commandlog_reset_command, "8.1.0",
                    "O(N) where N is the number of entries in the log",
                    "Clears all entries from a log.", kLogTypes),
    kServerRows.help("8.1.0"),
};

constexpr CommandSpec kLatency[] = {
    kServerRows.row("latest", 2, kLatencyFlags, {}, latency_latest_command, "2.8.13", "O(1)",
                    "Returns the latest latency samples for all events."),
    kServerRows.row("history", 3, kLatencyFlags, {}, latency_history_command, "2.8.13", "O(1)",
                    "Returns timestamp-latency samples for an event.", "event"),
    kServerRows.row("reset", -2, kLatencyFlags, {}, latency_reset_command, "2.8.13", "O(1)",
                    "Resets the latency data for one or more events (default: all).",
                    "[event [event ...]]"),
    kServerRows.row("graph", 3, kLatencyFlags, {}, latency_graph_command, "2.8.13", "O(1)",
                    "Returns a latency graph for an event.", "event"),
    kServerRows.row("doctor", 2, kLatencyFlags, {}, latency_doctor_command, "2.8.13", "O(1)",
                    "Returns a human-readable latency analysis report."),
    kServerRows.row(
        "histogram", -2, kLatencyFlags, {}, latency_histogram_command, "7.0.0",
        "O(N) where N is the number of commands with latency information being retrieved.",
        "Returns the cumulative distribution of latencies of a subset or all commands.",
        "[command [command ...]]"),
    kServerRows.help("2.8.13"),
};

constexpr CommandSpec kLatencyCommands[] = {
    kServerRows.container("slowlog", kSlowlog, "2.2.12", "A container for slow log commands."),
    kServerRows.container("commandlog", kCommandlog, "8.1.0",
                          "A container for the logs of slow commands, large requests and large "
                          "replies."),
    kServerRows.container("latency", kLatency, "2.8.13",
                          "A container for latency diagnostics commands."),
};

}  // namespace

std::span<const CommandSpec> latency_commands() { return kLatencyCommands; }

}  // namespace holdfast

// OPLOG: a command of our own: what is in a shard's log, in words. Entries that are committed and
// still kept: those behind the checkpoint before the last in a group, behind the last one alone.
#include <string>
#include <vector>

#include "replica/log_reader.h"
#include "resp/facts.h"
#include "server/commands/arguments.h"
#include "server/commands/cluster/known_map.h"
#include "server/commands/cluster/operator_rows.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/server.h"
#include "store/effects/entry_text.h"

namespace holdfast {
namespace {

constexpr int64_t kMaxOplogEntries = 1000;  // of one reply: they are read in one go

void reply_entry(ReplyWriter& reply, const EntryText& entry) {
  const Facts facts{reply};
  reply.map(9);
  facts.number("seq", entry.header.seq);
  facts.number("epoch", entry.header.epoch);
  facts.text("kind", entry_kind_name(entry.header.kind));
  facts.number("time_ms", static_cast<uint64_t>(entry.header.log_clock_ms));
  facts.number("checksum", entry.header.crc);
  facts.number("previous_checksum", entry.header.previous_crc);
  facts.number("bytes", entry.header.length);
  facts.number("effect_count", entry.header.effects);
  reply.bulk("effects");
  reply.bulks(entry.effects);
}

// False, and the reason is replied.
bool read_oplog_entries(CommandContext& c, Seq from, Seq to, std::vector<EntryText>* entries) {
  Status damaged;
  const Status read = read_committed(c.shard(), from, to, [&](Seq, std::string_view bytes) {
    Result<EntryText> entry = describe_entry(bytes, c.keyspace());
    damaged = entry.status();
    if (damaged.ok()) entries->push_back(std::move(entry.value()));
    return damaged.ok();
  });
  if (read.ok() && damaged.ok()) return true;
  std::string kept = "nothing";
  if (const Seq first = first_logged(c.shard()); first != 0) {
    kept = std::to_string(first) + " to " + std::to_string(c.shard().commit_seq());
  }
  return refuse(c, "ERR " + (read.ok() ? damaged : read).message() + "; it has " + kept);
}

// Whether the command ends with SHARD id behind at most `most` arguments, or with none of that; the
// shard is bound then, and `count` is of the arguments before it.
bool arguments(CommandContext& c, size_t most, size_t* count) {
  const bool names_shard = c.argc() >= 4 && c.is(c.argc() - 2, "SHARD");
  *count = c.argc() - (names_shard ? 2 : 0);
  if (*count > most) return refuse(c);
  if (!bind_shard(c, names_shard ? c.argc() - 1 : 0)) return false;
  if (!c.has_shard()) c.fail("ERR this server hosts no shard");
  return c.has_shard();
}

void reply_entries(CommandContext& c, Seq from, Seq to) {
  std::vector<EntryText> entries;
  if (!read_oplog_entries(c, from, to, &entries)) return;
  c.reply.array(entries.size());
  for (const EntryText& entry : entries) reply_entry(c.reply, entry);
}

// OPLOG TAIL [count] [SHARD id]
void tail(CommandContext& c) {
  size_t count = 0;
  int64_t most = 10;
  if (!arguments(c, 3, &count)) return;
  if (count == 3 && !c.integer_between(2, 1, kMaxOplogEntries, &most)) return;
  const Seq first = first_logged(c.shard());
  const Seq last = c.shard().commit_seq();
  if (first == 0) return c.reply.array(0);
  const auto wanted = static_cast<Seq>(most);
  reply_entries(c, last - first < wanted ? first : last - wanted + 1, last);
}

// OPLOG RANGE from to [SHARD id]
void oplog_range(CommandContext& c) {
  size_t count = 0;
  int64_t from = 0, to = 0;
  if (!arguments(c, 4, &count)) return;
  if (count != 4) return c.fail();
  if (!c.integer_between(2, 1, INT64_MAX, &from) || !c.integer_between(3, 1, INT64_MAX, &to))
    return;
  if (to - from >= kMaxOplogEntries) {
    return c.fail("ERR at most " + std::to_string(kMaxOplogEntries) + " entries at a time");
  }
  reply_entries(c, static_cast<Seq>(from), static_cast<Seq>(to));
}

// OPLOG ENTRY seq [SHARD id]
void entry(CommandContext& c) {
  size_t count = 0;
  int64_t seq = 0;
  if (!arguments(c, 3, &count)) return;
  if (count != 3) return c.fail();
  if (!c.integer_between(2, 1, INT64_MAX, &seq)) return;
  std::vector<EntryText> entries;
  const auto at = static_cast<Seq>(seq);
  if (read_oplog_entries(c, at, at, &entries)) reply_entry(c.reply, entries.at(0));
}

constexpr CommandSpec kOplog[] = {
    operator_row("tail", -2, kOperatorLook, tail,
                 "Returns the last committed entries of a shard's log.", "[count] [SHARD id]"),
    operator_row("range", -4, kOperatorLook, oplog_range, "Returns entries of a shard's log.",
                 "from to [SHARD id]"),
    operator_row("entry", -3, kOperatorLook, entry, "Returns an entry of a shard's log, in words.",
                 "seq [SHARD id]"),
    operator_help(),
};

constexpr CommandSpec kOplogCommands[] = {
    operator_container("oplog", "A container for commands about a shard's log.", kOplog),
};

}  // namespace

std::span<const CommandSpec> oplog_commands() { return kOplogCommands; }

}  // namespace holdfast

// See search_cursors.h.
#include "server/commands/documents/search_cursors.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/commands/documents/index_call.h"
#include "server/commands/documents/search_replies.h"
#include "server/search/cursors.h"
#include "server/server.h"

namespace holdfast {
namespace {

// Null if the call is answered. A refusal sends a gateway on to the slot's present primary.
const search::Index* index_of_cursor(CommandContext& c, std::string_view name, SlotId slot) {
  c.origin.request.nesting.may_prepare = false;  // What happens to a cursor cannot be undone.
  const Shards& shards = c.server.shards();
  Shard* shard = shards.in_cluster() ? shards.serving(slot) : shards.of_slot(slot);
  if (shard == nullptr) {
    c.fail(errors::kNotServed);
    return nullptr;
  }
  c.observe(*shard, shard->keyspace().catalog().indexes_at());
  const search::Index* index = c.server.indexing().find(*shard, name);
  if (index == nullptr) {
    c.fail(no_such_index(name));
    return nullptr;
  }
  return may_use_index(c, *index->definition(), kReadsIndex) ? index : nullptr;
}

// Returns whether rows are left.
bool reply_cursor_page(CommandContext& c, uint64_t id, Cursor& cursor, uint64_t count) {
  const search::Table& table = cursor.table;
  count = std::min(count, table.size - cursor.next.row);
  const bool has_more = cursor.next.row + count < table.size;
  c.reply.array(2);
  cursor.next.byte += reply_rows(c.reply, std::string_view(table.rows).substr(cursor.next.byte),
                                 count, table.total);
  cursor.next.row += count;
  c.reply.integer(has_more ? static_cast<int64_t>(id) : 0);
  return has_more;
}

}  // namespace

void begin_cursor(CommandContext& c, SlotId slot, const search::CursorOptions& options,
                  search::Table table) {
  constexpr uint64_t kIdsOfSlot = uint64_t{1} << 38;  // IDs stay exact as doubles.
  const search::Index* index = index_of_cursor(c, c.args[1], slot);
  if (index == nullptr) return;
  Cursors& cursors = c.server.indexing().cursors();
  const std::string& name = index->definition()->name;
  cursors.erase_orphans();
  if (table.size > options.count && !cursors.has_room(name, table)) {
    return c.fail(kNoRoomForCursor);
  }
  uint64_t id = 0;
  while (id == 0 || cursors.contains(id)) id = c.random().below(kIdsOfSlot) * kSlotCount + slot;
  Cursor cursor{name, index->identity(), std::string(c.client.user->name()), options,
                std::move(table)};
  if (reply_cursor_page(c, id, cursor, options.count)) cursors.add(id, std::move(cursor));
}

// Any client may send this. With more elements than a gateway has room for, a short request would
// keep others waiting for long.
void keep_rows_of_gateway(CommandContext& c) {
  constexpr uint64_t kMostElements = kRoomOfGateway / sizeof(std::string);
  search::Arguments in(c.args.subspan(4));
  const uint64_t slot = in.count();
  const search::CursorOptions options{in.count(), static_cast<int64_t>(in.count())};
  search::Table table{in.count(), in.count(), std::string(in.next())};
  if (!in.status().ok() || !in.at_end() || slot >= kSlotCount ||
      options.idle_ms > search::CursorOptions::kMaxIdleMs ||
      table.rows.size() > Cursors::kMostBytes || !table.is_sound(kMostElements)) {
    return c.fail();
  }
  begin_cursor(c, static_cast<SlotId>(slot), options, std::move(table));
}

void ft_cursor_read(CommandContext& c) {
  search::Arguments in(c.args.subspan(3));
  uint64_t id = 0, count = 0;
  if (parse_number(in.next(), &id) != std::errc()) return c.fail(kBadCursorId);
  if (in.take("COUNT")) count = in.count();
  const std::string_view token = in.take(kOnceOption) ? in.next() : std::string_view();
  in.refuse_next();
  if (!in.status().ok()) return c.fail(in.status().message());
  const search::Index* index = index_of_cursor(c, c.args[2], static_cast<SlotId>(id % kSlotCount));
  if (index == nullptr) return;
  Cursors& cursors = c.server.indexing().cursors();
  Cursor* cursor = cursors.use(id, index->identity(), c.client.user->name());
  if (cursor == nullptr) {
    return c.fail(fmt::format(
        "Cursor not found, id: {}. It has ended, was idle for too long, or was lost in a failover, "
        "restart or move: run the aggregation again",
        id));
  }
  constexpr size_t kTokenBytes = 20;
  if (!token.empty() && token == cursor->last_token) cursor->next = cursor->last;
  cursor->last_token = token.substr(0, kTokenBytes);
  cursor->last = cursor->next;
  if (!reply_cursor_page(c, id, *cursor, count > 0 ? count : cursor->options.count)) {
    cursors.erase(id);
  }
}

void ft_cursor_del(CommandContext& c) {
  uint64_t id = 0;
  if (parse_number(c.args[3], &id) != std::errc()) return c.fail(kBadCursorId);
  const search::Index* index = index_of_cursor(c, c.args[2], static_cast<SlotId>(id % kSlotCount));
  if (index == nullptr) return;
  Cursors& cursors = c.server.indexing().cursors();
  if (cursors.use(id, index->identity(), c.client.user->name()) == nullptr) {
    return c.fail("Cursor does not exist");
  }
  cursors.erase(id);
  c.reply.ok();
}

}  // namespace holdfast

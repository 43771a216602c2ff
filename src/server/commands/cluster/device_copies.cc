// See device_copies.h.
#include "server/commands/cluster/device_copies.h"

#include <fmt/format.h>

#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "base/text/parse_number.h"
#include "replica/log_reader.h"
#include "replica/replica.h"
#include "resp/facts.h"
#include "resp/protocol/errors.h"
#include "server/commands/arguments.h"
#include "server/commands/cluster/device_orders.h"
#include "server/server.h"
#include "server/session.h"
#include "store/effects/entry_text.h"

namespace holdfast {
namespace {

// Where a client is in a device's log. It reads in rounds, each of which ends with the entry that
// was the last committed one at its start, and so never amid an append.
struct ChangesCursor {
  uint64_t restored = 0;  // A restore keeps the log, but gives its entries another meaning.
  Seq round_end = 0;
  LogPosition at;

  std::string text() const {
    return fmt::format("{}/{}/{}", restored, round_end, position_text(at));
  }
  bool parse(std::string_view text) {
    const size_t first = text.find('/'), last = text.rfind('/');
    return first != last && parse_number(text.substr(0, first), &restored) == std::errc() &&
           parse_number(text.substr(first + 1, last - first - 1), &round_end) == std::errc() &&
           parse_position(text.substr(last + 1), &at) && at.seq <= round_end;
  }
  bool belongs_to(Device& device) const {
    const LogTail& tail = device.shard().replica()->core().tail();
    if (restored != device.restored() || at.seq < tail.base().seq ||
        round_end > device.shard().commit_seq()) {
      return false;
    }
    const Result<LogPosition> there = tail.position(at.seq);
    return there.ok() && there.value() == at;
  }
};

struct ChangesReply {
  uint64_t size = 0, fence = 0;
  int64_t now_ms = 0;
  ChangesCursor cursor;
  std::string changes = {};

  void write(ReplyWriter& reply) const {
    const Facts facts{reply};
    reply.map(6);
    facts.number("size", size);
    facts.number("fence", fence);
    facts.number("time", static_cast<uint64_t>(now_ms));
    facts.text("cursor", cursor.text());
    facts.number("more", cursor.at.seq < cursor.round_end ? 1 : 0);
    facts.text("changes", changes);
  }
};

constexpr std::string_view kChangesLost =
    "STALE the device no longer has the changes that follow the cursor";

void reply_first_cursor(CommandContext& c, Device& device, ChangesReply answer) {
  Shard& shard = device.shard();
  const Seq start = device.begin_changes(&answer.changes);
  const Result<LogPosition> at = shard.replica()->core().tail().position(start);
  if (!at.ok()) return c.fail("TRYAGAIN " + at.status().message());
  answer.cursor = {device.restored(), start, at.value()};
  device.keep_log_for(session_of(c).id(), at.value(), c.now_ms);
  c.observe(shard, shard.last_seq());
  answer.write(c.reply);
}

// Takes what the log has in memory. False: the reader waits for the disk, and nothing is replied.
bool try_to_reply(Device& device, LogReader& log, ChangesReply& answer, ReplyWriter& reply) {
  constexpr size_t kEnoughBytes = 2 << 20;
  const bool all =
      log.read(answer.cursor.round_end, [&](const EntryHeader& header, std::string_view entry) {
        device.add_changes(header, entry.substr(kEntryHeaderBytes), &answer.changes);
        return answer.changes.size() < kEnoughBytes;
      });
  answer.cursor.at = log.at();
  if (all || answer.changes.size() >= kEnoughBytes) {
    answer.write(reply);
    return true;
  }
  if (!log.lost().ok()) reply.error(kChangesLost);
  return !log.lost().ok();
}

void reply_restore_state(CommandContext& c, Device& device) {
  const Facts facts{c.reply};
  c.reply.map(3);
  facts.text("state", device.is_unfinished() ? "unfinished" : device.is_new() ? "new" : "used");
  facts.number("size", device.bytes());
  facts.number("fence", device.fence());
  c.observe(device.shard(), device.shard().last_seq());
}

}  // namespace

void reply_changes(CommandContext& c, DeviceRecord::Kind kind) {
  Device* device = whole_device(c, kind);
  if (device == nullptr) return;
  if (c.argc() > 4) return c.fail();
  Shard& shard = device->shard();
  if (!shard.serves()) return c.fail("ERR only the primary of a device tells its changes");
  ChangesReply answer{device->bytes(), device->fence(), c.now_ms, {}};
  if (c.argc() == 3) return reply_first_cursor(c, *device, std::move(answer));
  ChangesCursor& cursor = answer.cursor;
  if (!cursor.parse(c.args[3])) return c.fail("ERR invalid cursor");
  if (!cursor.belongs_to(*device)) return c.fail(kChangesLost);
  if (cursor.at.seq == cursor.round_end) cursor.round_end = shard.commit_seq();
  device->keep_log_for(session_of(c).id(), cursor.at, c.now_ms);
  constexpr uint64_t kReadBytes = 1 << 20;
  const auto log = std::make_shared<LogReader>(shard, cursor.at, kReadBytes);
  if (try_to_reply(*device, *log, answer, c.reply)) return;
  auto look = [devices = devices_here(c, kind), device, name = std::string(c.args[2]), log,
               answer = std::move(answer)](ReplyWriter& reply) mutable {
    const bool serves = devices->find_any(name) == device && device->shard().serves();
    if (serves && device->restored() == answer.cursor.restored) {
      return try_to_reply(*device, *log, answer, reply);
    }
    reply.error("TRYAGAIN the device was dropped or restored, or has another primary");
    return true;
  };
  session_of(c).wait_until(BlockReason::kWait, std::move(look));
}

Device* device_to_restore(CommandContext& c, DeviceRecord::Kind kind, uint64_t* fence) {
  Device* device = named_device(c, kind);
  if (device == nullptr) return nullptr;
  if (c.argc() == 4 && c.is(3, "STATE")) {
    reply_restore_state(c, *device);
  } else if (c.argc() == 4) {
    c.fail();
  } else if (c.number_from(4, 0, "ERR a fence is a number", fence)) {
    if (c.is(3, "BEGIN") || (device->is_unfinished() && *fence == device->fence())) return device;
    c.fail("FENCED another restore has begun since, or this one has ended");
  }
  return nullptr;
}

}  // namespace holdfast

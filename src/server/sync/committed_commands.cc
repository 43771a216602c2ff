// See committed_commands.h.
#include "server/sync/committed_commands.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "replica/consensus/log_tail.h"
#include "store/effects/entry_text.h"

namespace holdfast {

namespace {

// The scripts that make hash fields expire do nothing on a server that lacks the commands.
constexpr std::string_view kWarnOfExpiry =
    "if redis.pcall('HPEXPIREAT').err:find('Unknown') then redis.log(redis.LOG_WARNING,\n"
    "'Hash fields from Holdfast lose their expiry on this server: Redis 7.4 or later keeps it') "
    "end";

void put_note(std::string_view name, const LogPosition& at, int64_t clock_ms, std::string* out) {
  out->append(name).append(position_text(at)).append(":");
  out->append(std::to_string(clock_ms)).append("\r\n");
}

}  // namespace

CommittedCommands::CommittedCommands(Shard& shard, const LogPosition& behind, CommandsWanted wanted)
    : shard_(shard),
      log_(shard, behind),
      effects_(wanted.fields_expire),
      map_(shard.keyspace().catalog().db_map()),
      shaped_at_(shard.keyspace().catalog().shaped_at()),
      wanted_(wanted),
      begun_at_(shard.last_seq()) {
  HF_ASSERT(shard.keyspace().catalog().mapped_at() <= behind.seq);
}

void CommittedCommands::set_copy(std::shared_ptr<const RdbExport> copy) {
  copy_ = std::move(copy);
  copied_at_ = shard_.last_seq();
  completes_copy_ = copy_ != nullptr && wanted_.libraries;  // once, of several shards
  whole_ = false;
}

void CommittedCommands::note_place(int64_t now_ms, std::string* out) const {
  if (wanted_.notes && at_end() && whole_ && shard_.has_newest())
    put_note("#UPTO:", log_.at(), std::max(now_ms, shard_.log_clock_ms()), out);
}

std::string_view CommittedCommands::lost() const {
  if (!log_.lost().ok()) return "the log does not reach back to what it has";
  return shard_.keyspace().catalog().shaped_at() != shaped_at_ ? "slots have changed hands" : "";
}

void CommittedCommands::take(size_t most, int* db, std::string* out) {
  if (std::exchange(completes_copy_, false) && !copy_->expiries().empty()) {
    warn_of_expiry(out);
    out->append(copy_->expiries());
    *db = -1;  // whichever that was
  }
  log_.read(shard_.commit_seq(), [&](const EntryHeader& header, std::string_view entry) {
    take_entry(header, entry, db, out);
    return out->size() < most;
  });
  if (whole_ || at() < copied_at_) return;
  copy_ = nullptr;
  whole_ = true;
  if (wanted_.notes) out->append("#WHOLE\r\n");
}

void CommittedCommands::take_entry(const EntryHeader& header, std::string_view entry, int* db,
                                   std::string* out) {
  commands_.clear();
  int count = 0;
  const Status read = read_checked_effects(entry, shard_.keyspace(), [&](const Effect& effect) {
    count += put(effect, header.seq, db);
  });
  HF_ASSERT(read.ok());
  if (wanted_.notes) put_note("#AT:", position_of(header), header.log_clock_ms, out);
  if (count > 1) append_command(out, {"MULTI"});
  out->append(commands_);
  if (count > 1) append_command(out, {"EXEC"});
}

int CommittedCommands::put(const Effect& effect, Seq seq, int* db) {
  switch (effect.type) {
    case EffectType::kRemember:
    case EffectType::kHold:
    case EffectType::kFeeds:
    case EffectType::kShare:
    case EffectType::kPutTransaction:
    case EffectType::kEraseTransaction:
    case EffectType::kEmptyDb:
    case EffectType::kEmpty:  // slots that moved away, or a flush that no follower reads
      return 0;
    case EffectType::kMapDatabases:
      return map_databases(effect.value);
    case EffectType::kPutLibrary:
    case EffectType::kEraseLibrary:
    case EffectType::kPutIndex:
    case EffectType::kEraseIndex:
      if (!wanted_.libraries || (copied_at_ != 0 && seq <= begun_at_)) return 0;
      return effects_.append(effect, &commands_);
    default:
      break;
  }
  if (has(effect, seq)) return 0;
  const int number = logical(effect.db);
  const bool selects = std::exchange(*db, number) != number;
  if (selects) append_command(&commands_, {"SELECT", std::to_string(number)});
  const int count = effects_.append(effect, &commands_) + (selects ? 1 : 0);
  return effects_.scripted_expiry() && warn_of_expiry(&commands_) ? count + 1 : count;
}

// Appends the warning, unless this follower has had it.
bool CommittedCommands::warn_of_expiry(std::string* out) {
  if (std::exchange(warned_, true)) return false;
  append_command(out, {"EVAL", kWarnOfExpiry, "0"});
  return true;
}

// What is on its way from or to another shard is nobody's business, either.
bool CommittedCommands::has(const Effect& effect, Seq seq) const {
  const SlotId slot = effect.type == EffectType::kFlushDb ? SlotId{0} : effect.key.slot;
  if (effect.type != EffectType::kFlushDb && shard_.keyspace().hides(effect.db, slot)) return true;
  return copy_ != nullptr && copy_->shows(shard_, effect.db, slot, seq);
}

int CommittedCommands::logical(DbId physical) const {
  return static_cast<int>(std::ranges::find(map_, physical) - map_.begin());
}

int CommittedCommands::map_databases(std::string_view map) {
  int count = 0;
  for (size_t i = 0; i < map_.size(); ++i) {
    const auto wanted = static_cast<DbId>(map[i]);
    if (map_[i] == wanted) continue;
    const int other = logical(wanted);
    std::swap(map_[i], map_[static_cast<size_t>(other)]);
    append_command(&commands_, {"SWAPDB", std::to_string(i), std::to_string(other)});
    ++count;
  }
  return count;
}

}  // namespace holdfast

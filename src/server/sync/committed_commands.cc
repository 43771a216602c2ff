// See committed_commands.h.
#include "server/sync/committed_commands.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/recycle.h"
#include "base/text/quoted.h"
#include "replica/consensus/log_tail.h"
#include "replica/replica.h"
#include "replica/transactions/steps.h"
#include "server/sync/followed.h"
#include "store/effects/entry_text.h"
#include "store/slot_set.h"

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

// Redis reads 1,024 bytes of a note, and an escape has 4.
void note_bytes(std::string_view name, std::string_view bytes, std::string* out) {
  constexpr size_t kBytesInLine = 240;
  for (size_t at = 0; at < bytes.size(); at += kBytesInLine) {
    out->append(name);
    append_quoted(bytes.substr(at, kBytesInLine), out);
    out->append("\r\n");
  }
}

constexpr std::string_view kLoadNote = "#LOAD\r\n";

// Whether the effect says that this server is loading a full copy of the one that it follows.
bool tells_of_load(const Effect& remember) {
  Remembered remembered;
  HF_ASSERT(Remembered::decode(remember.value, &remembered));
  if (remembered.tag.gateway != WriteTag::kFollower || remembered.tag.session != 0) return false;
  Outcomes alone;
  alone.note(remembered, 0);
  return Followed::read(alone).partial();
}

}  // namespace

CommittedCommands::CommittedCommands(Shard& shard, const LogPosition& behind, CommandsWanted wanted)
    : shard_(shard),
      log_(shard, behind),
      effects_(wanted.fields_expire, wanted.modules),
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
  if (wanted_.notes && Followed::read(shard_.keyspace().catalog().outcomes()).partial()) {
    notes_ += kLoadNote;
  }
  const Catalog& catalog = shard_.keyspace().catalog();
  note_holdings(catalog.holdings());
  if (!catalog.feeds().empty() || catalog.feeds_at() != 0) note_feeds(catalog.feeds());
  for (const auto& [attempt, record] : catalog.transactions()) {
    note_transaction(attempt, record);
  }
}

void CommittedCommands::note_place(int64_t now_ms, std::string* out) const {
  if (!wanted_.notes || !at_end() || !whole_ || !shard_.accepts_writes()) return;
  if (!shard_.holds_lease()) return;  // Another primary may have taken writes.
  put_note("#UPTO:", log_.at(), std::max(now_ms, shard_.log_clock_ms()), out);
}

std::string_view CommittedCommands::lost() const {
  if (!log_.lost().ok()) return "the log does not reach back to what it has";
  const bool reshaped = shard_.keyspace().catalog().shaped_at() != shaped_at_;
  return reshaped && !wanted_.moves ? "slots have changed hands" : "";
}

void CommittedCommands::take(size_t most, int* db, std::string* out) {
  if (std::exchange(completes_copy_, false) && !copy_->expiries().empty()) {
    warn_of_expiry(out);
    out->append(copy_->expiries());
    *db = -1;  // whichever that was
  }
  out->append(std::exchange(notes_, {}));
  log_.read(shard_.commit_seq(), [&](const EntryHeader& header, std::string_view entry) {
    take_entry(header, entry, db, out);
    return out->size() < most;
  });
  if (whole_ || at() < copied_at_) return;
  copy_ = nullptr;
  emptied_.clear();
  whole_ = true;
  if (wanted_.notes) out->append("#WHOLE\r\n");
}

void CommittedCommands::take_entry(const EntryHeader& header, std::string_view entry, int* db,
                                   std::string* out) {
  commands_.clear();  // of an entry that ran out of memory
  int count = 0;
  const Status read = read_checked_effects(entry, shard_.keyspace(), [&](const Effect& effect) {
    count += put(effect, header.seq, db);
  });
  HF_ASSERT(read.ok());
  if (wanted_.notes) put_note("#AT:", position_of(header), header.log_clock_ms, out);
  if (!notes_.empty()) out->append(std::exchange(notes_, {}));
  if (count > 1) append_command(out, {"MULTI"});
  out->append(commands_);
  recycle(commands_);
  if (count > 1) append_command(out, {"EXEC"});
}

int CommittedCommands::put(const Effect& effect, Seq seq, int* db) {
  switch (effect.type) {
    case EffectType::kRemember:
      if (wanted_.notes && tells_of_load(effect)) notes_ += kLoadNote;
      return 0;
    case EffectType::kFeeds: {
      Feeds feeds;
      HF_ASSERT(decode_feeds(effect.value, &feeds));
      if (seq > copied_at_) note_feeds(std::move(feeds));
      return 0;
    }
    case EffectType::kShare:
      return 0;
    case EffectType::kHold: {
      Holdings holdings;
      HF_ASSERT(Holdings::decode(effect.value, &holdings));
      if (seq > copied_at_) note_holdings(holdings);
      return 0;
    }
    case EffectType::kEmptyDb:
    case EffectType::kEmpty:  // slots that move, or a flush that no other follower reads
      return wanted_.moves ? empty_slots(effect, seq, db) : 0;
    case EffectType::kPutTransaction: {
      std::string_view attempt, record;
      HF_ASSERT(parse_library_image(effect.value, &attempt, &record));
      note_transaction(attempt, record);
      return 0;
    }
    case EffectType::kEraseTransaction:
      if (!wanted_.notes) return 0;
      notes_.append(effect.offset != 0 ? "#SETTLE:" : "#FORGET:");
      notes_.append(effect.value).append("\r\n");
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
  const bool selects = append_select(logical(effect.db), db, &commands_);
  const int count = effects_.append(effect, &commands_) + (selects ? 1 : 0);
  return effects_.scripted_expiry() && warn_of_expiry(&commands_) ? count + 1 : count;
}

// A pledge comes with its commands, because a backup may end before the settlement.
void CommittedCommands::note_transaction(std::string_view attempt, std::string_view record) {
  // Outside of a cluster, such a record is left over from a rescue, and means nothing.
  if (!wanted_.notes || shard_.id() == 0) return;
  if (AttemptId::parse(attempt).value_or(AttemptId()).home == shard_.id()) {
    DecisionRecord decision;
    HF_ASSERT(decode(record, &decision));
    notes_.append("#DECIDE:").append(attempt);
    for (const auto& writer : decision.writers) notes_ += " " + std::to_string(writer.shard);
    notes_.append("\r\n");
    return;
  }
  PledgeRecord pledge;
  HF_ASSERT(decode(record, &pledge));
  std::string commands;
  EffectCommands translator(wanted_.fields_expire);
  int db = -1;
  visit_effects(pledge.effects, shard_.keyspace(), [&](const Effect& effect) {
    append_select(logical(effect.db), &db, &commands);
    translator.append(effect, &commands);
  });
  notes_.append("#PLEDGE:").append(attempt).append("\r\n");
  note_bytes("#DO:", commands, &notes_);
}

// An empty line ends them.
void CommittedCommands::note_feeds(Feeds feeds) {
  if (!wanted_.notes) return;
  for (Feed& feed : feeds) feed.db = static_cast<DbId>(logical(feed.db));
  note_bytes("#FEEDS:", encode_feeds(feeds), &notes_);
  notes_.append("#FEEDS:\r\n");
}

// Each range has a line of its own, and an empty line ends them.
void CommittedCommands::note_holdings(const Holdings& holdings) {
  if (!wanted_.moves || !holdings.known) return;
  SlotSet served;
  for (const HeldSlots& held : holdings.slots) served |= slot_set({held.slots});
  std::string notes;
  if (const MovePart& part = holdings.part; part.role == MovePart::kGives) {
    served &= ~slot_set({part.slots});
    notes = "#HOLDS:" + slots_text({part.slots}) + ">" + std::to_string(part.other) + "\r\n";
  }
  for (const SlotRange& range : ranges_of(served))
    notes += "#HOLDS:" + slots_text({range}) + "\r\n";
  notes += "#HOLDS:\r\n";
  if (std::exchange(noted_holdings_, notes) != notes) notes_ += notes;
}

// Redis has no command that empties slots. Any database but the first is emptied as a whole.
int CommittedCommands::empty_slots(const Effect& effect, Seq seq, int* db) {
  const std::optional<SlotRange> slots = emptied_slots(effect, effect.db);
  const Effect flush = Effect::flush_db(effect.db);
  if (!slots || has(flush, seq)) return 0;
  if (copy_ != nullptr) emptied_.emplace_back(effect.db, *slots);
  if (effect.db != 0) return put(flush, seq, db);
  commands_.append("#EMPTY:").append(slots_text({*slots})).append("\r\n");
  return 0;
}

// Appends the warning, unless this follower has had it.
bool CommittedCommands::warn_of_expiry(std::string* out) {
  if (std::exchange(warned_, true)) return false;
  append_command(out, {"EVAL", kWarnOfExpiry, "0"});
  return true;
}

// Keys on their way from or to another shard concern only a reader that follows moves.
bool CommittedCommands::has(const Effect& effect, Seq seq) const {
  if (effect.type != EffectType::kFlushDb) {
    if (!wanted_.moves && shard_.keyspace().hides(effect.db, effect.key.slot)) return true;
    for (const auto& [db, slots] : emptied_) {
      if (db == effect.db && slots.has(effect.key.slot)) return false;
    }
  }
  return copy_ != nullptr && copy_->shows(shard_, effect, seq);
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

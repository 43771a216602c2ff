// WHY: a command of our own: who last changed a key, how and when: entries of the log, which say
// what was done, and the traces of this primary's own writes, which say for whom.
//
// It tells of what is committed only. The log is read back from its end, in pieces, as far as it
// takes, at most kMostEntries or kMostBytes: nobody else is answered meanwhile.
#include <algorithm>
#include <string>
#include <vector>

#include "replica/log_reader.h"
#include "server/commands/cluster/operator_rows.h"
#include "server/commands/families.h"
#include "server/commands/trace.h"
#include "server/context.h"
#include "store/effects/entry_text.h"

namespace holdfast {
namespace {

constexpr Seq kMaxWhyEntries = 10'000;
constexpr uint64_t kMostBytes = 16 << 20;
constexpr uint64_t kPieceBytes = 1 << 20;

struct WhyChange {
  EntryHeader header;
  std::vector<std::string> effects;  // that have to do with the key
};

bool concerns(const Effect& effect, DbId db, std::string_view key) {
  if (has_key(effect.type)) return effect.db == db && effect.key.bytes == key;
  if (const auto slots = emptied_slots(effect, db)) return slots->has(slot_of(key));
  return effect.type == EffectType::kMapDatabases;
}

// The log from its end backwards.
class WhySearch {
 public:
  WhySearch(CommandContext& c, std::string_view key) : c_(c), key_(key) {}

  // Looks until so many changes are found or it has looked far enough.
  Status run(size_t wanted);
  // Newest first.
  const std::vector<WhyChange>& changes() const { return changes_; }
  // What it has looked at; from > to: nothing.
  Seq from() const { return from_; }
  Seq to() const { return to_; }

 private:
  Status look_at(Seq from, Seq to);
  Status look_at_newest();

  CommandContext& c_;
  const std::string_view key_;
  std::vector<WhyChange> changes_;
  Seq from_ = 0, to_ = 0;
  uint64_t bytes_ = 0;
};

Status WhySearch::look_at(Seq from, Seq to) {
  std::vector<WhyChange> found;
  Status damaged;
  const Status read = read_committed(c_.shard(), from, to, [&](Seq, std::string_view entry) {
    bytes_ += entry.size();
    WhyChange change;
    bool concerned = false;
    std::string number;
    bool unnumbered = false;  // a write's number follows its effects, and writes may share an entry
    damaged = read_effects(entry, c_.keyspace(), [&](const Effect& effect) {
      if (Remembered of; effect.type == EffectType::kRemember &&
                         Remembered::decode(effect.value, &of) && !of.amends &&
                         std::exchange(unnumbered, false)) {
        number = effect_text(effect);
      }
      if (!concerns(effect, c_.db(), key_)) return;
      concerned = unnumbered = true;
      if (change.effects.size() < EntryText::kMostEffects) {
        change.effects.push_back(effect_text(effect));
      }
    });
    if (!damaged.ok()) return false;
    if (!concerned) return true;
    if (!number.empty()) change.effects.push_back(std::move(number));
    change.header = peek_entry_header(entry);  // which read_effects() has checked
    found.push_back(std::move(change));
    return true;
  });
  std::move(found.rbegin(), found.rend(), std::back_inserter(changes_));
  return read.ok() ? damaged : read;
}

// The last change may lie before all that was looked at; its entry is known as long as the key is.
Status WhySearch::look_at_newest() {
  const Object* object = c_.keyspace().find(c_.db(), c_.keyspace().key(key_));
  if (object == nullptr || object->mod_seq() >= from_) return {};
  if (object->mod_seq() < first_logged(c_.shard())) return {};
  return look_at(object->mod_seq(), object->mod_seq());
}

Status WhySearch::run(size_t wanted) {
  const Seq first = first_logged(c_.shard());
  to_ = c_.shard().commit_seq();
  from_ = to_ + 1;
  if (first == 0) return {};
  Seq piece = 64;
  while (from_ > first && changes_.size() < wanted && to_ + 1 - from_ < kMaxWhyEntries &&
         bytes_ < kMostBytes) {
    const Seq begin = from_ - first > piece ? from_ - piece : first;
    const Status looked = look_at(begin, from_ - 1);
    if (!looked.ok()) return looked;
    from_ = begin;
    const uint64_t average = bytes_ / (to_ + 1 - from_) + 1;
    piece = std::clamp<Seq>(kPieceBytes / average, 1, 1000);
  }
  const Status looked = changes_.empty() ? look_at_newest() : Status();
  if (changes_.size() > wanted) changes_.resize(wanted);
  return looked;
}

void reply_change(CommandContext& c, const WhyChange& change) {
  const WriteTrace* write = c.shard().traces().write(change.header.seq);
  const GroupTrace* group = c.shard().traces().group_of(change.header.seq);
  CountedFacts facts(c.reply);
  facts.number("seq", change.header.seq);
  facts.number("epoch", change.header.epoch);
  facts.number("time_ms", static_cast<uint64_t>(change.header.log_clock_ms));
  if (write != nullptr) {
    origin_facts(c.server, facts, *write);
    trace_facts(c.reply, facts, write, group, {});
  }
  facts.name("effects");
  c.reply.bulks(change.effects);
  facts.end();
}

// Writes of the key that never reached the log; nothing is said if there were none.
void undone_facts(CommandContext& c, CountedFacts& facts, size_t wanted) {
  const std::pair key(c.db(), c.key(1).hash);
  std::vector<const UndoneWrite*> found;
  for (const UndoneWrite& write : c.shard().traces().undone()) {
    if (write.seq > c.shard().commit_seq() || found.size() == wanted) continue;
    if (std::ranges::find(write.keys, key) != write.keys.end()) found.push_back(&write);
  }
  if (found.empty()) return;
  facts.name("undone");
  c.reply.array(found.size());
  for (const UndoneWrite* undone : found) {
    CountedFacts each(c.reply);
    each.number("seq", undone->seq);
    each.number("time_ms", static_cast<uint64_t>(undone->wall_ms));
    if (const WriteTrace* write = c.shard().traces().write(undone->seq)) {
      origin_facts(c.server, each, *write);
    }
    each.text("error", undone->error);
    each.end();
  }
}

// WHY key [count]
void why_command(CommandContext& c) {
  int64_t wanted = 10;
  if (c.argc() > 3) return c.fail();
  if (c.argc() == 3 && !c.integer_between(2, 1, 1000, &wanted)) return;
  WhySearch search(c, c.args[1]);
  if (const Status status = search.run(static_cast<size_t>(wanted)); !status.ok()) {
    return c.fail("ERR " + status.message());
  }
  CountedFacts facts(c.reply);
  facts.text("key", c.args[1]);
  facts.number("database", static_cast<uint64_t>(c.client.settings.db));
  facts.number("shard", c.shard().id());
  if (c.slot() >= 0) facts.number("slot", static_cast<uint64_t>(c.slot()));
  facts.number("searched_from", search.from());
  facts.number("searched_to", search.to());
  facts.number("log_begins", first_logged(c.shard()));
  if (const KeyLocks::Owner* holder = c.shard().locks().holder(c.db(), c.key(1), true)) {
    facts.text("locked_by", holder->attempt.text());
    facts.number("waits_for_shard", holder->attempt.home);
  }
  facts.name("writes");
  c.reply.array(search.changes().size());
  for (const WhyChange& change : search.changes()) reply_change(c, change);
  undone_facts(c, facts, static_cast<size_t>(wanted));
  facts.end();
}

constexpr CommandSpec why_row() {
  CommandSpec row = operator_row("why", -2, kReadonly | kAdmin | kNoScript, why_command,
                                 "Returns the last writes of a key.", "key [count]");
  row.keys = {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)};
  return row;
}

constexpr CommandSpec kWhyCommands[] = {why_row()};

}  // namespace

std::span<const CommandSpec> why_commands() { return kWhyCommands; }

}  // namespace holdfast

// See entry_text.h.
#include "store/effects/entry_text.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/text/parse_number.h"
#include "base/text/quoted.h"
#include "store/types/document.h"

namespace holdfast {
namespace {

constexpr size_t kMostKey = 128;   // bytes of a key that are shown
constexpr size_t kMostValue = 48;  // and of a value

struct EffectName {
  EffectType type;
  std::string_view name;
};
constexpr EffectName kEffectNames[] = {
    {EffectType::kPutString, "put-string"},
    {EffectType::kWriteRange, "write-range"},
    {EffectType::kCountDistinct, "count-distinct"},
    {EffectType::kErase, "erase"},
    {EffectType::kSetExpiry, "set-expiry"},
    {EffectType::kFlushDb, "flush-database"},
    {EffectType::kMapDatabases, "map-databases"},
    {EffectType::kPutValue, "put-value"},
    {EffectType::kPutLibrary, "put-library"},
    {EffectType::kEraseLibrary, "erase-library"},
    {EffectType::kRemember, "remember"},
    {EffectType::kHold, "hold-slots"},
    {EffectType::kEmpty, "empty-slots"},
    {EffectType::kFeeds, "set-feeds"},
    {EffectType::kEmptyDb, "empty-slots"},
    {EffectType::kShare, "share"},
    {EffectType::kPutIndex, "put-index"},
    {EffectType::kEraseIndex, "erase-index"},
    {EffectType::kPutTransaction, "put-transaction"},
    {EffectType::kEraseTransaction, "erase-transaction"},
    {EffectType::kRename, "rename"},
    {EffectType::kHashSet, "hash-set"},
    {EffectType::kHashDelete, "hash-delete"},
    {EffectType::kHashUpdate, "hash-update"},
    {EffectType::kHashExpire, "hash-expire"},
    {EffectType::kListPush, "list-push"},
    {EffectType::kListPop, "list-pop"},
    {EffectType::kListSet, "list-set"},
    {EffectType::kListInsert, "list-insert"},
    {EffectType::kListRemove, "list-remove"},
    {EffectType::kSetAdd, "set-add"},
    {EffectType::kSetRemove, "set-remove"},
    {EffectType::kZsetAdd, "zset-add"},
    {EffectType::kZsetRemove, "zset-remove"},
    {EffectType::kStreamAdd, "stream-add"},
    {EffectType::kStreamRemove, "stream-remove"},
    {EffectType::kStreamTrim, "stream-trim"},
    {EffectType::kStreamSetIds, "stream-set-ids"},
    {EffectType::kStreamGroupCreate, "stream-group-create"},
    {EffectType::kStreamGroupSet, "stream-group-set"},
    {EffectType::kStreamGroupDrop, "stream-group-drop"},
    {EffectType::kStreamConsumerCreate, "stream-consumer-create"},
    {EffectType::kStreamConsumerDrop, "stream-consumer-drop"},
    {EffectType::kStreamRead, "stream-read"},
    {EffectType::kStreamClaim, "stream-claim"},
    {EffectType::kStreamAck, "stream-ack"},
    {EffectType::kJsonPut, "json-put"},
    {EffectType::kJsonRemove, "json-remove"},
    {EffectType::kJsonInsert, "json-insert"},
    {EffectType::kJsonAppend, "json-append"},
    {EffectType::kBloomGrow, "bloom-grow"},
    {EffectType::kBloomAdd, "bloom-add"},
};

std::string expiry_text(int64_t expire_at_ms) {
  return expire_at_ms == 0 ? ", never expires" : ", expires at " + std::to_string(expire_at_ms);
}

std::string header_line(const EntryHeader& header) {
  return fmt::format("entry {}, epoch {}, clock {} ms, checksum {:08x} after {:08x}, {} bytes: {}",
                     header.seq, header.epoch, header.log_clock_ms, header.crc, header.previous_crc,
                     header.length, entry_kind_name(header.kind));
}

}  // namespace

std::string_view entry_kind_name(EntryKind kind) {
  switch (kind) {
    case EntryKind::kEffects:
      return "effects";
    case EntryKind::kEpochStart:
      return "epoch-start";
    case EntryKind::kMembers:
      return "members";
    case EntryKind::kCommand:
      return "command";
  }
  return "unknown";
}

std::string_view effect_name(EffectType type) {
  const auto* found = std::ranges::find(kEffectNames, type, &EffectName::type);
  return found == std::end(kEffectNames) ? "unknown" : found->name;
}

std::string holdings_text(const Holdings& holdings) {
  std::string text;
  for (const HeldSlots& held : holdings.slots) text += ' ' + slots_text({held.slots});
  const MovePart& part = holdings.part;
  if (part.role != MovePart::kNone) {
    text += (part.role == MovePart::kPulls ? "; pulls " : "; gives ") + slots_text({part.slots}) +
            (part.role == MovePart::kPulls ? " of shard " : " to shard ") +
            std::to_string(part.other) + " in move " + std::to_string(part.move);
  }
  if (holdings.last_move == 0) return text;
  return text + "; move " + std::to_string(holdings.last_move) +
         (holdings.last_taken ? " taken" : " refused");
}

std::string effect_text(const Effect& effect) {
  std::string text(effect_name(effect.type));
  if (has_key(effect.type)) text += ' ' + quoted(effect.key.bytes, kMostKey);
  const bool of_database = has_key(effect.type) || effect.type == EffectType::kFlushDb ||
                           effect.type == EffectType::kEmptyDb;
  if (of_database) text += " in database " + std::to_string(effect.db);
  if (effect.type == EffectType::kWriteRange) text += " at " + std::to_string(effect.offset);
  if (effect.type == EffectType::kSetExpiry) return text + expiry_text(effect.expire_at_ms);
  if (effect.type == EffectType::kErase || effect.type == EffectType::kFlushDb) return text;
  if (effect.type == EffectType::kRename) return text + " from " + quoted(effect.value, kMostKey);
  if (Remembered of;
      effect.type == EffectType::kRemember && Remembered::decode(effect.value, &of)) {
    return text + (of.amends ? " the reply of write " : " write ") + std::to_string(of.tag.number) +
           " of client " + std::to_string(of.tag.client()) + " of gateway " + hex16(of.tag.gateway);
  }
  if (Holdings holdings;
      effect.type == EffectType::kHold && Holdings::decode(effect.value, &holdings)) {
    return text + holdings_text(holdings);
  }
  if (const auto slots = emptied_slots(effect, effect.db)) return text + ' ' + slots_text({*slots});
  if (effect.type == EffectType::kShare) return text + " users and settings";  // it has secrets
  if (std::string_view attempt, record; effect.type == EffectType::kPutTransaction &&
                                        parse_library_image(effect.value, &attempt, &record)) {
    return text + ": " + quoted(attempt, kMostKey);
  }
  if (edits_collection(effect.type) && edited_type(effect.type) == ObjectType::kDocument) {
    Reader operands(effect.value);
    const json::Edit edit = decode_edit(effect.type, operands);
    text += " at " + quoted(json::path_of(edit.place), kMostKey);
    return edit.text.empty() ? text : text + ": " + quoted(edit.text, kMostValue);
  }
  text += ": " + quoted(effect.value, kMostValue);
  return effect.expire_at_ms == 0 ? text : text + expiry_text(effect.expire_at_ms);
}

Result<EntryText> describe_entry(std::string_view entry, const Keyspace& keyspace) {
  const Result<EntryHeader> header = read_entry_header(entry);
  if (!header.ok()) return header.status();
  EntryText text{header.value(), {}};
  const Status read = read_effects(entry, keyspace, [&text](const Effect& effect) {
    if (text.effects.size() < EntryText::kMostEffects) text.effects.push_back(effect_text(effect));
  });
  if (!read.ok()) return read;
  return text;
}

std::vector<std::string> entry_lines(std::string_view entry, const Keyspace& keyspace) {
  const Result<EntryText> text = describe_entry(entry, keyspace);
  if (!text.ok()) return {text.status().message()};
  std::vector<std::string> lines = {header_line(text.value().header)};
  for (const std::string& effect : text.value().effects) lines.push_back("  " + effect);
  const uint64_t more = text.value().header.effects - text.value().effects.size();
  if (more > 0) lines.push_back("  and " + std::to_string(more) + " effects more");
  return lines;
}

std::string position_text(const LogPosition& at) {
  return fmt::format("{}:{}:{:08x}", at.epoch, at.seq, at.crc);
}

bool parse_position(std::string_view text, LogPosition* at) {
  constexpr int kHex = 16;
  const size_t seq = text.find(':');
  const size_t crc = seq == std::string_view::npos ? seq : text.find(':', seq + 1);
  return crc != std::string_view::npos &&
         parse_number(text.substr(0, seq), &at->epoch) == std::errc() &&
         parse_number(text.substr(seq + 1, crc - seq - 1), &at->seq) == std::errc() &&
         parse_number(text.substr(crc + 1), &at->crc, kHex) == std::errc();
}

}  // namespace holdfast

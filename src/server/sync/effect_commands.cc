// See effect_commands.h.
#include "server/sync/effect_commands.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/recycle.h"
#include "base/text/double_text.h"
#include "json/text.h"
#include "search/definition.h"
#include "server/sync/follower_modules.h"
#include "store/rdb/rdb_module.h"
#include "store/types/bloom.h"
#include "store/types/document.h"
#include "store/types/list.h"
#include "store/types/stream/stream_effects.h"
#include "store/types/stream/stream_tag.h"

namespace holdfast {
namespace {

// Gives the script the function try(), which is redis.call() for a command that the follower need
// not know. Any other error ends the script, so that a standby or a restore reports it.
std::string with_try(std::string_view script) {
  return "local function try(...) local r = redis.pcall(...)\n"
         "if type(r) == 'table' and r.err and not r.err:find('Unknown.*command called') then "
         "error(r) end\n"
         "return r end\n" +
         std::string(script);
}

// Fields expire since Redis 7.4, and none says which version it is.
constexpr std::string_view kExpireFields =
    "for i = 1, #ARGV, 2 do try('HPEXPIREAT', KEYS[1], ARGV[i], 'FIELDS', 1, ARGV[i + 1]) end";
constexpr std::string_view kPersistFields =
    "for i = 1, #ARGV do try('HPERSIST', KEYS[1], 'FIELDS', 1, ARGV[i]) end";
// HSET ends the expiry of a field, and what keeps it came with Redis 8.
constexpr std::string_view kUpdateFields =
    "for i = 1, #ARGV, 2 do\n"
    "local at = try('HPEXPIRETIME', KEYS[1], 'FIELDS', 1, ARGV[i])[1]\n"
    "redis.call('HSET', KEYS[1], ARGV[i], ARGV[i + 1])\n"
    "if at and at > 0 then redis.call('HPEXPIREAT', KEYS[1], at, 'FIELDS', 1, ARGV[i]) end end";

// XNACK came with Redis 8.8. Older servers get XCLAIM, but not for a deleted entry, which XCLAIM
// would acknowledge: there it stays pending with its consumer.
constexpr std::string_view kRelease =
    "local key, group = KEYS[1], ARGV[1]\n"
    "for i = 4, #ARGV, 2 do\n"
    "local id, n = ARGV[i], ARGV[i + 1]\n"
    "local done = try('XNACK', key, group, 'FAIL', 'IDS', 1, id, 'RETRYCOUNT', n, 'FORCE')\n"
    "if type(done) == 'table' and redis.call('XRANGE', key, id, id)[1] then\n"
    "redis.call('XCLAIM', key, group, ARGV[2], 0, id, 'TIME', ARGV[3], 'RETRYCOUNT', n, "
    "'FORCE', 'JUSTID')\n"
    "end end";
constexpr std::string_view kSetProducerLimits = "try('XCFGSET', KEYS[1], unpack(ARGV))";
// Only Holdfast takes an empty producer, and the entry may have been deleted.
constexpr std::string_view kRecordMessage =
    "local r = redis.pcall('XIDMPRECORD', KEYS[1], '', ARGV[1], ARGV[2])\n"
    "if r.err and not (r.err:find('Unknown.*command called') or r.err:find('non%-empty') or "
    "r.err:find('No such message')) then return r end";
// Runs a command of a module at a Redis that may lack it, and so may lack the key too.
constexpr std::string_view kIfKnown = "redis.pcall(ARGV[1], KEYS[1], unpack(ARGV, 2))";

// A definition may have more words than unpack() gives at once, but a function may return them.
constexpr std::string_view kPutIndex =
    "local function from(i)\n"
    "if #ARGV - i < 1000 then return unpack(ARGV, i) end\n"
    "local a, b, c, d, e, f, g, h = unpack(ARGV, i, i + 7)\n"
    "return a, b, c, d, e, f, g, h, from(i + 8) end\n"
    "try(from(1))";
// Only Holdfast knows an alias among the definitions. A Redis takes the second command, and only
// after the index.
constexpr std::string_view kPutAlias =
    "if redis.pcall(unpack(ARGV)).err then try('FT.ALIASUPDATE', ARGV[2], ARGV[5]) end";
// The name may be an alias. A Redis that still had it would drop the index behind it.
constexpr std::string_view kEraseIndex =
    "redis.pcall('FT.ALIASDEL', ARGV[1]) try('FT._DROPINDEXIFX', ARGV[1])";

// Whether the BF.RESERVE of every Redis makes this first layer. Redis 8 has bounds for each figure.
bool can_be_reserved(const BloomShape& shape) {
  constexpr uint64_t kMaxCapacity = 1 << 30, kMaxExpansion = 32768;
  return shape.error_of_filter() <= BloomShape::kMaxErrorOfRedis &&
         shape.capacity <= kMaxCapacity && shape.expansion <= kMaxExpansion;
}

std::string dump_of_new_filter(const Effect& effect) {
  BloomFilter filter;
  Reader operands(effect.value);
  filter.apply(effect.type, operands);
  std::string payload;
  filter.encode(&payload);
  put_dump_footer(kRdbVersionWritten, &payload);
  return payload;
}

}  // namespace

bool append_select(int db, int* selected, std::string* out) {
  if (std::exchange(*selected, db) == db) return false;
  append_command(out, {"SELECT", std::to_string(db)});
  return true;
}

int EffectCommands::append(const Effect& effect, std::string* out) {
  out_ = out;
  count_ = 0;
  words_.clear();  // of a command that ran out of memory
  guarded_ = false;
  put(effect);
  return count_;
}

void EffectCommands::append_expiries(std::string_view key, const std::vector<FieldExpiry>& expiries,
                                     std::string* out) {
  EffectCommands commands(false);
  commands.out_ = out;
  commands.put_expiries(key, expiries);
}

void EffectCommands::append_definition(std::vector<std::string_view> create, std::string* out) {
  const bool is_alias = search::aliased_by(search::Words(create).subspan(2)).has_value();
  const std::string script = with_try(is_alias ? kPutAlias : kPutIndex);
  create.insert(create.begin(), {"EVAL", script, "0"});
  append_command(out, create);
}

void EffectCommands::guard(ObjectType type) {
  guarded_ = modules_ != nullptr && modules_->need(type) != FollowerModules::Support::kPresent;
}

void EffectCommands::put(const Effect& effect) {
  const std::string_view key = effect.key.bytes;
  Reader operands(effect.value);
  if (edits_collection(effect.type)) {
    guard(edited_type(effect.type));
    switch (edited_type(effect.type)) {
      case ObjectType::kHash:
        return edit_hash(effect, operands);
      case ObjectType::kList:
        return edit_list(effect, operands);
      case ObjectType::kSet:
      case ObjectType::kZset:
        return edit_set(effect, operands);
      case ObjectType::kDocument:
        return edit_document(effect, operands);
      case ObjectType::kBloom:
        return edit_bloom(effect, operands);
      default:
        return edit_stream(effect, operands);
    }
  }
  switch (effect.type) {
    case EffectType::kPutString:
      add({"SET", key, effect.value});
      if (effect.expire_at_ms != 0) add({"PXAT", number(effect.expire_at_ms)});
      return end();
    case EffectType::kWriteRange:
      if (effect.value.empty()) return end({"APPEND", key, ""});  // makes an empty string
      return end({"SETRANGE", key, number(static_cast<int64_t>(effect.offset)), effect.value});
    case EffectType::kCountDistinct:
      add({"PFADD", key});
      while (!operands.at_end()) add({operands.sized_bytes()});
      return end();
    case EffectType::kErase:
      return end({"DEL", key});
    case EffectType::kSetExpiry:
      if (effect.expire_at_ms == 0) return end({"PERSIST", key});
      return end({"PEXPIREAT", key, number(effect.expire_at_ms)});
    case EffectType::kPutValue:
      return put_value(effect);
    case EffectType::kRename:
      guard(static_cast<ObjectType>(effect.offset));
      if (guarded_) end({"DEL", key});  // A RENAME that finds no value leaves the old one.
      return end({"RENAME", effect.value, key});
    case EffectType::kFlushDb:
      return end({"FLUSHDB"});
    case EffectType::kPutLibrary: {
      std::string_view name, code;
      const bool is_one = parse_library_image(effect.value, &name, &code);
      HF_ASSERT(is_one);
      return end({"FUNCTION", "LOAD", "REPLACE", code});
    }
    case EffectType::kEraseLibrary:
      if (effect.value.empty()) return end({"FUNCTION", "FLUSH"});
      return end({"FUNCTION", "DELETE", effect.value});
    case EffectType::kPutIndex: {
      std::string_view name, definition;
      const bool is_one = parse_library_image(effect.value, &name, &definition);
      HF_ASSERT(is_one);
      ++count_;
      return append_definition(index_command(name, definition), out_);
    }
    case EffectType::kEraseIndex:
      return end({"EVAL", with_try(kEraseIndex), "0", effect.value});
    default:
      HF_ASSERT(false);
  }
}

void EffectCommands::put_value(const Effect& effect) {
  if (const uint64_t module_id = rdb_module::id_in(effect.value); module_id != 0) {
    guard(module_id == rdb_module::kBloomFilter ? ObjectType::kBloom : ObjectType::kDocument);
    if (guarded_) end({"DEL", effect.key.bytes});  // A RESTORE that fails leaves the old value.
  }
  std::vector<FieldExpiry> expiries;
  std::string payload =
      fields_expire_ ? std::string(effect.value) : for_redis_7_0(effect.value, &expiries);
  put_dump_footer(kRdbVersionWritten, &payload);
  end({"RESTORE", effect.key.bytes, number(effect.expire_at_ms), payload, "REPLACE", "ABSTTL"});
  put_expiries(effect.key.bytes, expiries);
}

std::string_view EffectCommands::id(const StreamId& value) {
  StreamIdScratch scratch;
  return word(format_stream_id(value, scratch));
}

void EffectCommands::end(Words words) {
  add(words);
  if (guarded_) {
    std::swap(words_[0], words_[1]);  // The script takes the key first.
    words_.insert(words_.begin(), {"EVAL", kIfKnown, "1"});
  }
  append_command(out_, words_);
  ++count_;
  recycle(words_);
  made_.clear();
}

void EffectCommands::end_with_strings(Words words, Reader& operands) {
  add(words);
  while (!operands.at_end()) words_.push_back(operands.sized_bytes());
  end();
}

void EffectCommands::end_with_ids(Words words, Reader& operands, Words last) {
  add(words);
  for (StreamIdReader ids(operands); !operands.at_end();) words_.push_back(id(ids.take()));
  end(last);
}

// --- hashes ---

void EffectCommands::edit_hash(const Effect& effect, Reader& operands) {
  const std::string_view key = effect.key.bytes;
  if (effect.type == EffectType::kHashExpire) return expire_fields(key, operands);
  if (effect.type == EffectType::kHashDelete) return end_with_strings({"HDEL", key}, operands);
  if (effect.type == EffectType::kHashSet) return end_with_strings({"HSET", key}, operands);
  if (!fields_expire_)
    return end_with_strings({"EVAL", with_try(kUpdateFields), "1", key}, operands);
  int64_t strings = 0;
  for (Reader ahead = operands; !ahead.at_end(); ++strings) ahead.sized_bytes();
  end_with_strings({"HSETEX", key, "KEEPTTL", "FIELDS", number(strings / 2)}, operands);
}

void EffectCommands::expire_fields(std::string_view key, Reader& operands) {
  std::vector<FieldExpiry> expiries;
  while (!operands.at_end()) {
    const auto at_ms = static_cast<int64_t>(operands.varint());
    expiries.push_back({at_ms, std::string(operands.sized_bytes())});
  }
  if (!fields_expire_) return put_expiries(key, expiries);
  for (const auto& [at_ms, field] : expiries) {
    add({at_ms == 0 ? "HPERSIST" : "HPEXPIREAT", key});
    if (at_ms != 0) add({number(at_ms)});
    end({"FIELDS", "1", field});
  }
}

// In their order, since a field may come twice; some of them in one script.
void EffectCommands::put_expiries(std::string_view key, const std::vector<FieldExpiry>& expiries) {
  constexpr size_t kMostInScript = 1000;
  for (size_t i = 0; i < expiries.size();) {
    const bool persists = expiries[i].at_ms == 0;
    scripted_expiry_ |= !persists;
    add({"EVAL", word(with_try(persists ? kPersistFields : kExpireFields)), "1", key});
    const size_t end_at = std::min(i + kMostInScript, expiries.size());
    for (; i < end_at && (expiries[i].at_ms == 0) == persists; ++i) {
      if (!persists) add({number(expiries[i].at_ms)});
      add({expiries[i].field});
    }
    end();
  }
}

// --- lists, sets, sorted sets ---

void EffectCommands::edit_list(const Effect& effect, Reader& operands) {
  const std::string_view key = effect.key.bytes;
  if (effect.type == EffectType::kListSet || effect.type == EffectType::kListInsert) {
    const std::string_view at = number(static_cast<int64_t>(operands.varint()));
    if (effect.type == EffectType::kListSet) return end_with_strings({"LSET", key, at}, operands);
    return end_with_strings({"EVAL", kInsertAtIndex, "1", key, at}, operands);
  }
  const bool front = operands.fixed<ListSide>() == ListSide::kFront;
  if (effect.type == EffectType::kListPush) {
    return end_with_strings({front ? "LPUSH" : "RPUSH", key}, operands);
  }
  const auto count = static_cast<int64_t>(std::min<uint64_t>(operands.varint(), INT64_MAX));
  if (effect.type == EffectType::kListPop) {
    if (count <= 1 || !trims_) return end({front ? "LPOP" : "RPOP", key, number(count)});
    return end({"LTRIM", key, number(front ? count : 0), number(front ? -1 : -count - 1)});
  }
  end_with_strings({"LREM", key, number(front ? count : -count)}, operands);
}

void EffectCommands::edit_set(const Effect& effect, Reader& operands) {
  const std::string_view key = effect.key.bytes;
  if (effect.type == EffectType::kSetAdd) return end_with_strings({"SADD", key}, operands);
  if (effect.type == EffectType::kSetRemove) return end_with_strings({"SREM", key}, operands);
  if (effect.type == EffectType::kZsetRemove) return end_with_strings({"ZREM", key}, operands);
  add({"ZADD", key});
  while (!operands.at_end()) {
    char text[kMaxDoubleText];
    const std::string_view score = word(format_double(operands.fixed<double>(), text));
    add({score, operands.sized_bytes()});
  }
  end();
}

// --- documents and Bloom filters ---

void EffectCommands::edit_document(const Effect& effect, Reader& operands) {
  const std::string_view key = effect.key.bytes;
  const json::Edit edit = decode_edit(effect.type, operands);
  const std::string path = json::path_of(edit.place);
  if (edit.action == json::Edit::kPut) return end({"JSON.SET", key, path, edit.text});
  if (edit.action == json::Edit::kAppend) {
    return end({"JSON.STRAPPEND", key, path, '"' + std::string(edit.text) + '"'});
  }
  if (edit.action == json::Edit::kRemove && edit.count == 1) return end({"JSON.DEL", key, path});
  const std::string array = json::path_of(std::span(edit.place).first(edit.place.size() - 1));
  const auto index = static_cast<int64_t>(edit.place.back().index);
  if (edit.action == json::Edit::kRemove) {  // Only JSON.ARRTRIM removes several, at either end.
    if (index > 0) return end({"JSON.ARRTRIM", key, array, "0", number(index - 1)});
    // Valkey does not count negative positions from the end, but all stop at the last element.
    static_assert(json::kMaxBytes < INT32_MAX);
    const auto first = static_cast<int64_t>(edit.count);
    return end({"JSON.ARRTRIM", key, array, number(first), number(INT32_MAX)});
  }
  constexpr size_t kMaxScriptWords = 1000;  // Lua unpacks only a few thousand.
  const std::string elements = '[' + std::string(edit.text) + ']';
  int64_t at = index;
  add({"JSON.ARRINSERT", key, array, number(at)});
  for (json::TextCursor each(elements); each.next(); ++at) {
    if (guarded_ && words_.size() == kMaxScriptWords) {
      end();
      add({"JSON.ARRINSERT", key, array, number(at)});
    }
    add({each.value()});
  }
  end();
}

// A follower's filter grows by itself, at the same item.
void EffectCommands::edit_bloom(const Effect& effect, Reader& operands) {
  const std::string_view key = effect.key.bytes;
  if (effect.type == EffectType::kBloomAdd) return end({"BF.ADD", key, effect.value});
  const BloomShape shape = BloomShape::decode(operands);
  if (shape.layer > 0) return;
  if (!can_be_reserved(shape)) return end({"RESTORE", key, "0", dump_of_new_filter(effect)});
  char text[kMaxDoubleText];
  add({"BF.RESERVE", key, format_double(shape.error_of_filter(), text),
       number(static_cast<int64_t>(shape.capacity))});
  if (shape.expansion == 0) return end({"NONSCALING"});
  end({"EXPANSION", number(static_cast<int64_t>(shape.expansion))});
}

// --- streams ---

void EffectCommands::edit_stream(const Effect& effect, Reader& operands) {
  const std::string_view key = effect.key.bytes;
  StreamIdReader ids(operands);
  switch (effect.type) {
    case EffectType::kStreamAdd: {
      const StreamId added = ids.take();
      operands.varint();  // the number of pairs
      return end_with_strings({"XADD", key, id(added)}, operands);
    }
    case EffectType::kStreamRemove:
      return end_with_ids({"XDEL", key}, operands);
    case EffectType::kStreamTrim: {
      StreamId first_kept = ids.take();
      if (!first_kept.step_forward()) return end({"XTRIM", key, "MAXLEN", "0"});
      return end({"XTRIM", key, "MINID", id(first_kept)});
    }
    case EffectType::kStreamSetIds:
      add({"XSETID", key, id(take_stream_id(operands))});
      add({"ENTRIESADDED", number(static_cast<int64_t>(operands.varint()))});
      return end({"MAXDELETEDID", id(take_stream_id(operands))});
    default:
      return edit_group(effect, operands);
  }
}

void EffectCommands::edit_group(const Effect& effect, Reader& operands) {
  const std::string_view key = effect.key.bytes, group = operands.sized_bytes();
  if (group == kStreamProducers) return edit_producers(effect, operands);
  switch (effect.type) {
    case EffectType::kStreamGroupCreate:
      add({"XGROUP", "CREATE", key, group, id(take_stream_id(operands)), "MKSTREAM"});
      return end({"ENTRIESREAD", number(take_count_or_none(operands))});
    case EffectType::kStreamGroupSet:
      add({"XGROUP", "SETID", key, group, id(take_stream_id(operands))});
      return end({"ENTRIESREAD", number(take_count_or_none(operands))});
    case EffectType::kStreamGroupDrop:
      return end({"XGROUP", "DESTROY", key, group});
    case EffectType::kStreamConsumerCreate: {
      const std::string_view consumer = operands.sized_bytes();
      if (consumer != kStreamNobody) end({"XGROUP", "CREATECONSUMER", key, group, consumer});
      return;
    }
    case EffectType::kStreamConsumerDrop:
      return end({"XGROUP", "DELCONSUMER", key, group, operands.sized_bytes()});
    case EffectType::kStreamRead:
      return read(key, group, operands);
    case EffectType::kStreamClaim:
      return claim(key, group, operands);
    case EffectType::kStreamAck:
      return end_with_ids({"XACK", key, group}, operands);
    default:
      HF_ASSERT(false);
  }
}

void EffectCommands::read(std::string_view key, std::string_view group, Reader& operands) {
  const StreamId last = take_stream_id(operands);
  const int64_t entries_read = take_count_or_none(operands);
  const std::string_view consumer = operands.sized_bytes();
  const auto now_ms = static_cast<int64_t>(operands.varint());
  if (!operands.at_end()) {
    end_with_ids({"XCLAIM", key, group, consumer, "0"}, operands,
                 {"TIME", number(now_ms), "RETRYCOUNT", "1", "FORCE", "JUSTID"});
  }
  end({"XGROUP", "SETID", key, group, id(last), "ENTRIESREAD", number(entries_read)});
}

// Entries that were delivered equally often go together.
void EffectCommands::claim(std::string_view key, std::string_view group, Reader& operands) {
  const std::string_view consumer = operands.sized_bytes();
  operands.varint();          // seen at
  operands.fixed<uint8_t>();  // active
  const auto delivered_ms = static_cast<int64_t>(operands.varint());
  if (was_released(consumer, delivered_ms)) return release(key, group, delivered_ms, operands);
  int64_t deliveries = 0;
  const auto end_claim = [&] {
    if (words_.empty()) return;
    end({"TIME", number(delivered_ms), "RETRYCOUNT", number(deliveries), "FORCE", "JUSTID"});
  };
  for (StreamIdReader ids(operands); !operands.at_end();) {
    const StreamId claimed = ids.take();
    const auto of_this = static_cast<int64_t>(operands.varint());
    if (of_this != deliveries) end_claim();
    if (words_.empty()) add({"XCLAIM", key, group, consumer, "0"});
    deliveries = of_this;
    add({id(claimed)});
  }
  end_claim();
}

void EffectCommands::release(std::string_view key, std::string_view group, int64_t turn,
                             Reader& operands) {
  add({"EVAL", word(with_try(kRelease)), "1", key, group, kStreamNobody, number(turn)});
  for (StreamIdReader ids(operands); !operands.at_end();) {
    add({id(ids.take()), number(static_cast<int64_t>(operands.varint()))});
  }
  end();
}

// The follower forgets messages by itself, so it needs only the limits and each new tag.
void EffectCommands::edit_producers(const Effect& effect, Reader& operands) {
  const std::string_view key = effect.key.bytes;
  if (effect.type == EffectType::kStreamGroupCreate) {
    const StreamId limits = take_stream_id(operands);
    end({"EVAL", with_try(kSetProducerLimits), "1", key, "IDMP-DURATION",
         number(static_cast<int64_t>(limits.ms)), "IDMP-MAXSIZE",
         number(static_cast<int64_t>(limits.seq))});
  } else if (effect.type == EffectType::kStreamClaim) {
    const std::string_view producer = operands.sized_bytes();
    operands.varint();          // seen at
    operands.fixed<uint8_t>();  // active
    std::string record;         // the tag's two halves, then the producer
    put_fixed(record, operands.varint());
    const StreamId entry = take_stream_id(operands);
    put_fixed(record, operands.varint());
    record += producer;
    end({"EVAL", kRecordMessage, "1", key, word(record), id(entry)});
  }
}

}  // namespace holdfast

// See effect_commands.h.
#include "resp/effect_commands.h"

#include <algorithm>

#include "base/assert.h"
#include "base/double_text.h"
#include "store/types/list.h"
#include "store/types/stream_effects.h"
#include "store/types/stream_tag.h"

namespace holdfast {
namespace {

// Redis puts an element next to another, which it looks for, and not at an index: so the one that
// is there becomes, for a moment, one that the list has nowhere else.
constexpr std::string_view kInsertAtIndex =
    "local key, at, mark = KEYS[1], tonumber(ARGV[1]), 'here'\n"
    "local before = redis.call('LINDEX', key, at)\n"
    "if not before then return redis.call('RPUSH', key, ARGV[2]) end\n"
    "while redis.call('LPOS', key, mark) do mark = mark .. '.' end\n"
    "redis.call('LSET', key, at, mark)\n"
    "redis.call('LINSERT', key, 'BEFORE', mark, ARGV[2])\n"
    "return redis.call('LSET', key, at + 1, before)";

// Fields expire since Redis 7.4, and none says which version it is.
constexpr std::string_view kExpireFields =
    "for i = 1, #ARGV, 2 do\n"
    "redis.pcall('HPEXPIREAT', KEYS[1], ARGV[i], 'FIELDS', 1, ARGV[i + 1]) end";
constexpr std::string_view kPersistFields =
    "for i = 1, #ARGV do redis.pcall('HPERSIST', KEYS[1], 'FIELDS', 1, ARGV[i]) end";
// HSET ends the expiry of a field, and what keeps it came with Redis 8.
constexpr std::string_view kUpdateFields =
    "for i = 1, #ARGV, 2 do\n"
    "local at = redis.pcall('HPEXPIRETIME', KEYS[1], 'FIELDS', 1, ARGV[i])[1]\n"
    "redis.call('HSET', KEYS[1], ARGV[i], ARGV[i + 1])\n"
    "if at and at > 0 then redis.call('HPEXPIREAT', KEYS[1], at, 'FIELDS', 1, ARGV[i]) end end";

}  // namespace

int EffectCommands::append(const Effect& effect, std::string* out) {
  out_ = out;
  count_ = 0;
  put(effect);
  return count_;
}

int EffectCommands::append_expiries(std::string_view key, const std::vector<FieldExpiry>& expiries,
                                    std::string* out) {
  out_ = out;
  count_ = 0;
  put_expiries(key, expiries);
  return count_;
}

void EffectCommands::put(const Effect& effect) {
  const std::string_view key = effect.key.bytes;
  Reader operands(effect.value);
  if (edits_collection(effect.type)) {
    switch (edited_type(effect.type)) {
      case ObjectType::kHash:
        return edit_hash(effect, operands);
      case ObjectType::kList:
        return edit_list(effect, operands);
      case ObjectType::kSet:
      case ObjectType::kZset:
        return edit_set(effect, operands);
      default:
        return edit_stream(effect, operands);
    }
  }
  switch (effect.type) {
    case EffectType::kPutString:
      begin("SET", key);
      add(effect.value);
      if (effect.expire_at_ms != 0) {
        add("PXAT");
        add_number(effect.expire_at_ms);
      }
      return end();
    case EffectType::kWriteRange:
      begin(effect.value.empty() ? "APPEND" : "SETRANGE", key);  // APPEND makes an empty string
      if (!effect.value.empty()) add_number(static_cast<int64_t>(effect.offset));
      add(effect.value);
      return end();
    case EffectType::kErase:
      begin("DEL", key);
      return end();
    case EffectType::kSetExpiry:
      return expire(effect);
    case EffectType::kPutValue:
      return put_value(effect);
    case EffectType::kFlushDb:
      words_.assign({"FLUSHDB"});
      return end();
    case EffectType::kPutLibrary: {
      std::string_view name, code;
      const bool is_one = parse_library_image(effect.value, &name, &code);
      HF_ASSERT(is_one);
      words_.assign({"FUNCTION", "LOAD", "REPLACE", code});
      return end();
    }
    case EffectType::kEraseLibrary:
      words_.assign({"FUNCTION", effect.value.empty() ? "FLUSH" : "DELETE"});
      if (!effect.value.empty()) add(effect.value);
      return end();
    default:
      HF_ASSERT(false);
  }
}

void EffectCommands::put_value(const Effect& effect) {
  std::vector<FieldExpiry> expiries;
  std::string payload =
      fields_expire_ ? std::string(effect.value) : for_redis_7_0(effect.value, &expiries);
  put_dump_footer(kRdbVersionWritten, &payload);
  begin("RESTORE", effect.key.bytes);
  add_number(effect.expire_at_ms);
  add(payload);
  add("REPLACE");
  add("ABSTTL");
  end();
  put_expiries(effect.key.bytes, expiries);
}

void EffectCommands::expire(const Effect& effect) {
  begin(effect.expire_at_ms == 0 ? "PERSIST" : "PEXPIREAT", effect.key.bytes);
  if (effect.expire_at_ms != 0) add_number(effect.expire_at_ms);
  end();
}

void EffectCommands::add_strings(Reader& operands) {
  while (!operands.at_end()) add(operands.sized_bytes());
}

void EffectCommands::add_id(const StreamId& id) {
  StreamIdScratch scratch;
  add(numbers_.emplace_back(format_stream_id(id, scratch)));
}

// --- hashes ---

void EffectCommands::edit_hash(const Effect& effect, Reader& operands) {
  const std::string_view key = effect.key.bytes;
  if (effect.type == EffectType::kHashExpire) return expire_fields(key, operands);
  if (effect.type == EffectType::kHashUpdate && !fields_expire_) {
    begin_script(kUpdateFields, key);
  } else if (effect.type == EffectType::kHashUpdate) {
    begin("HSETEX", key);
    add("KEEPTTL");
    add("FIELDS");
    const size_t count = words_.size();
    add({});
    add_strings(operands);
    words_[count] = numbers_.emplace_back(std::to_string((words_.size() - count - 1) / 2));
    return end();
  } else {
    begin(effect.type == EffectType::kHashDelete ? "HDEL" : "HSET", key);
  }
  add_strings(operands);
  end();
}

void EffectCommands::expire_fields(std::string_view key, Reader& operands) {
  std::vector<FieldExpiry> expiries;
  while (!operands.at_end()) {
    const auto at_ms = static_cast<int64_t>(operands.varint());
    expiries.push_back({at_ms, std::string(operands.sized_bytes())});
  }
  if (!fields_expire_) return put_expiries(key, expiries);
  for (const auto& [at_ms, field] : expiries) {
    begin(at_ms == 0 ? "HPERSIST" : "HPEXPIREAT", key);
    if (at_ms != 0) add_number(at_ms);
    add("FIELDS");
    add("1");
    add(field);
    end();
  }
}

void EffectCommands::begin_script(std::string_view script, std::string_view key) {
  begin("EVAL", script);
  add("1");
  add(key);
}

// In their order, since a field may come twice; some of them in one script.
void EffectCommands::put_expiries(std::string_view key, const std::vector<FieldExpiry>& expiries) {
  constexpr size_t kMostInScript = 1000;
  for (size_t i = 0; i < expiries.size();) {
    const bool persists = expiries[i].at_ms == 0;
    scripted_expiry_ |= !persists;
    begin_script(persists ? kPersistFields : kExpireFields, key);
    const size_t end_at = std::min(i + kMostInScript, expiries.size());
    for (; i < end_at && (expiries[i].at_ms == 0) == persists; ++i) {
      if (!persists) add_number(expiries[i].at_ms);
      add(expiries[i].field);
    }
    end();
  }
}

// --- lists, sets, sorted sets ---

void EffectCommands::edit_list(const Effect& effect, Reader& operands) {
  const std::string_view key = effect.key.bytes;
  if (effect.type == EffectType::kListSet || effect.type == EffectType::kListInsert) {
    const auto at = static_cast<int64_t>(operands.varint());
    if (effect.type == EffectType::kListSet) {
      begin("LSET", key);
    } else {
      begin("EVAL", kInsertAtIndex);
      add("1");
      add(key);
    }
    add_number(at);
    add_strings(operands);
    return end();
  }
  const bool front = operands.fixed<uint8_t>() == static_cast<uint8_t>(ListSide::kFront);
  if (effect.type == EffectType::kListPush) {
    begin(front ? "LPUSH" : "RPUSH", key);
    add_strings(operands);
    return end();
  }
  const auto count =
      static_cast<int64_t>(std::min<uint64_t>(operands.varint(), static_cast<uint64_t>(INT64_MAX)));
  if (effect.type == EffectType::kListPop) {
    begin(front ? "LPOP" : "RPOP", key);
    add_number(count);
  } else {
    begin("LREM", key);
    add_number(front ? count : -count);
    add_strings(operands);
  }
  end();
}

void EffectCommands::edit_set(const Effect& effect, Reader& operands) {
  const std::string_view key = effect.key.bytes;
  switch (effect.type) {
    case EffectType::kSetAdd:
      begin("SADD", key);
      break;
    case EffectType::kSetRemove:
      begin("SREM", key);
      break;
    case EffectType::kZsetRemove:
      begin("ZREM", key);
      break;
    default:
      begin("ZADD", key);
      while (!operands.at_end()) {
        char text[kMaxDoubleText];
        add(numbers_.emplace_back(format_double(operands.fixed<double>(), text)));
        add(operands.sized_bytes());
      }
  }
  add_strings(operands);
  end();
}

// --- streams ---

void EffectCommands::edit_stream(const Effect& effect, Reader& operands) {
  const std::string_view key = effect.key.bytes;
  StreamIdReader ids(operands);
  switch (effect.type) {
    case EffectType::kStreamAdd:
      begin("XADD", key);
      add_id(ids.take());
      operands.varint();
      add_strings(operands);
      return end();
    case EffectType::kStreamRemove:
      begin("XDEL", key);
      while (!operands.at_end()) add_id(ids.take());
      return end();
    case EffectType::kStreamTrim: {
      StreamId first_kept = ids.take();
      const bool some = first_kept.step_forward();
      begin("XTRIM", key);
      add(some ? "MINID" : "MAXLEN");
      if (some) add_id(first_kept);
      if (!some) add("0");
      return end();
    }
    case EffectType::kStreamSetIds: {
      begin("XSETID", key);
      add_id(take_stream_id(operands));
      add("ENTRIESADDED");
      add_number(static_cast<int64_t>(operands.varint()));
      add("MAXDELETEDID");
      add_id(take_stream_id(operands));
      return end();
    }
    default:
      return edit_group(effect, operands);
  }
}

void EffectCommands::edit_group(const Effect& effect, Reader& operands) {
  const std::string_view key = effect.key.bytes, group = operands.sized_bytes();
  if (group == kStreamProducers) return;  // Redis 7.0 knows none
  switch (effect.type) {
    case EffectType::kStreamGroupCreate:
    case EffectType::kStreamGroupSet: {
      const StreamId last = take_stream_id(operands);
      const bool makes = effect.type == EffectType::kStreamGroupCreate;
      return set_group(makes ? "CREATE" : "SETID", key, group, last, take_count_or_none(operands));
    }
    case EffectType::kStreamGroupDrop:
      begin("XGROUP", "DESTROY");
      add(key);
      add(group);
      return end();
    case EffectType::kStreamConsumerCreate:
    case EffectType::kStreamConsumerDrop:
      begin("XGROUP",
            effect.type == EffectType::kStreamConsumerCreate ? "CREATECONSUMER" : "DELCONSUMER");
      add(key);
      add(group);
      add(operands.sized_bytes());
      return end();
    case EffectType::kStreamRead:
      return read(key, group, operands);
    case EffectType::kStreamClaim:
      return claim(key, group, operands);
    case EffectType::kStreamAck: {
      begin("XACK", key);
      add(group);
      StreamIdReader ids(operands);
      while (!operands.at_end()) add_id(ids.take());
      return end();
    }
    default:
      HF_ASSERT(false);
  }
}

void EffectCommands::set_group(std::string_view how, std::string_view key, std::string_view group,
                               const StreamId& last, int64_t entries_read) {
  begin("XGROUP", how);
  add(key);
  add(group);
  add_id(last);
  if (how == "CREATE") add("MKSTREAM");
  add("ENTRIESREAD");
  add_number(entries_read);
  end();
}

void EffectCommands::read(std::string_view key, std::string_view group, Reader& operands) {
  const StreamId last = take_stream_id(operands);
  const int64_t entries_read = take_count_or_none(operands);
  const std::string_view consumer = operands.sized_bytes();
  const auto now_ms = static_cast<int64_t>(operands.varint());
  if (!operands.at_end()) {
    begin("XCLAIM", key);
    for (const std::string_view word : {group, consumer, std::string_view("0")}) add(word);
    StreamIdReader ids(operands);
    while (!operands.at_end()) add_id(ids.take());
    add("TIME");
    add_number(now_ms);
    for (const std::string_view word : {"RETRYCOUNT", "1", "FORCE", "JUSTID"}) add(word);
    end();
  }
  set_group("SETID", key, group, last, entries_read);
}

// Entries that were delivered equally often go together.
void EffectCommands::claim(std::string_view key, std::string_view group, Reader& operands) {
  const std::string_view consumer = operands.sized_bytes();
  operands.varint();          // seen at
  operands.fixed<uint8_t>();  // active
  const auto delivered_ms = static_cast<int64_t>(operands.varint());
  StreamIdReader ids(operands);
  uint64_t deliveries = 0;
  const auto end_claim = [&] {
    add("TIME");
    add_number(delivered_ms);
    add("RETRYCOUNT");
    add_number(static_cast<int64_t>(deliveries));
    for (const std::string_view word : {"FORCE", "JUSTID"}) add(word);
    end();
  };
  bool open = false;
  while (!operands.at_end()) {
    const StreamId id = ids.take();
    const uint64_t of_this = operands.varint();
    if (open && of_this != deliveries) end_claim();
    if (!open || of_this != deliveries) {
      begin("XCLAIM", key);
      for (const std::string_view word : {group, consumer, std::string_view("0")}) add(word);
    }
    open = true;
    deliveries = of_this;
    add_id(id);
  }
  if (open) end_claim();
}

}  // namespace holdfast

// See hash.h. Changes come first, then reading; RDB forms are in hash_rdb.cc.
#include "store/types/hash.h"

#include <malloc.h>

#include <cstdlib>
#include <new>

#include "base/assert.h"
#include "store/types/hash_forms.h"

namespace holdfast {

// --- forms ---

uint32_t hash_pack_step(const Collection& hash) {
  return hash.encoding == Encoding::kListpackEx ? 3 : 2;
}

Listpack hash_pack(const Collection& hash) {
  if (hash.encoding == Encoding::kListpackEx) {
    return Listpack(static_cast<ExpiringListpack*>(hash.data)->block);
  }
  return Listpack(hash.data);
}

namespace {

// It may be in pages instead, which those who change a hash have ruled out.
bool is_hash_pack(const Collection& hash) { return hash.encoding != Encoding::kHashtable; }

HashTable& hash_table_of(const Collection& hash) { return *static_cast<HashTable*>(hash.data); }

ExpiringListpack& expiring(const Collection& hash) {
  return *static_cast<ExpiringListpack*>(hash.data);
}

void set_block(Collection* hash, char* block) {
  if (hash->encoding == Encoding::kListpackEx) {
    expiring(*hash).block = block;
  } else {
    hash->data = block;
  }
}

// The position of the field, or end(). As in FieldFinder, the search begins at `*from`, which is
// then set to what was found.
Listpack::Pos find_field(const Collection& hash, std::string_view field, Listpack::Pos* from) {
  return *from = hash_pack(hash).find_around(*from, field, hash_pack_step(hash) - 1);
}

constexpr Listpack::Pos kFirstField = Listpack::kHeaderBytes;

void refresh_next_expiry(const Collection& hash) {
  ExpiringListpack& ex = expiring(hash);
  const Listpack pack(ex.block);
  ex.next_ms = kNoFieldExpires;
  for (Listpack::Pos at = pack.first(); at != pack.end();) {
    at = pack.next(pack.next(at));
    int64_t expires = 0;
    pack.integer(at, &expires);
    if (expires != 0 && expires < ex.next_ms) ex.next_ms = expires;
    at = pack.next(at);
  }
}

}  // namespace

void hash_into_table(Collection* hash, uint64_t fields, uint64_t seed) {
  if (!is_hash_pack(*hash)) return;
  auto table = std::make_unique<HashTable>(seed);
  if (hash->data != nullptr) {
    table->reserve(std::max(fields, hash_size(*hash)));
    HashCursor cursor(*hash);
    while (cursor.next()) {
      table->set(cursor.field(), cursor.value(), false);
      if (cursor.expire_at_ms() != 0) table->set_expiry(cursor.field(), cursor.expire_at_ms());
    }
    table->place_in_keyspace = hash_place_in_keyspace(*hash);
    Listpack::destroy(hash_pack(*hash).block());
    if (hash->encoding == Encoding::kListpackEx) delete static_cast<ExpiringListpack*>(hash->data);
  } else {
    table->reserve(fields);
  }
  *hash = {Encoding::kHashtable, table.release()};
}

namespace {

void into_expiring(Collection* hash) {
  const Listpack old(hash->data);
  auto* ex = new ExpiringListpack{Listpack::create(old.total() + 2 * old.count())};
  Listpack pack(ex->block);
  IntScratch scratch;
  for (Listpack::Pos at = old.first(); at != old.end(); at = old.next(at)) {
    pack.append(old.text(at, scratch));
    at = old.next(at);
    pack.append(old.text(at, scratch));
    pack.append_integer(0);
  }
  ex->block = pack.block();
  Listpack::destroy(old.block());
  *hash = {Encoding::kListpackEx, ex};
}

// --- changing ---

// True if the field has lost its expiry.
bool set_in_pack(Collection* hash, std::string_view field, std::string_view value, bool keep_expiry,
                 Listpack::Pos* from) {
  Listpack pack = hash_pack(*hash);
  Listpack::Pos at = find_field(*hash, field, from);
  const bool ex = hash->encoding == Encoding::kListpackEx;
  if (at == pack.end()) {
    pack.append(field);
    pack.append(value);
    if (ex) pack.append_integer(0);
    set_block(hash, pack.block());
    return false;
  }
  at = pack.replace(pack.next(at), value);
  int64_t expires = 0;
  if (ex) pack.integer(pack.next(at), &expires);
  const bool persist = expires != 0 && !keep_expiry;
  if (persist) pack.replace_integer(pack.next(at), 0);
  set_block(hash, pack.block());
  return persist;
}

void hash_put(Reader& in, bool keep_expiry, const CollectionLimits& limits, Collection* hash) {
  if (hash->data == nullptr) hash->data = Listpack::create(in.left());
  Listpack::Pos from = kFirstField;
  bool persisted = false;
  while (in.ok() && !in.at_end()) {
    const std::string_view field = in.sized_bytes();
    const std::string_view value = in.sized_bytes();
    if (!in.ok()) break;
    if (is_hash_pack(*hash)) {
      const uint64_t longest = std::max(field.size(), value.size());
      if (longest > limits.hash_max_listpack_value ||
          !hash_pack(*hash).fits(field.size() + value.size())) {
        hash_into_table(hash, 0, limits.hash_seed);
      }
    }
    if (!is_hash_pack(*hash)) {
      hash_table_of(*hash).set(field, value, keep_expiry);
      continue;
    }
    persisted |= set_in_pack(hash, field, value, keep_expiry, &from);
    if (hash_size(*hash) > limits.hash_max_listpack_entries) {
      hash_into_table(hash, 0, limits.hash_seed);
    }
  }
  if (persisted && is_hash_pack(*hash)) refresh_next_expiry(*hash);
}

void erase(Reader& in, Collection* hash) {
  Listpack::Pos from = kFirstField;
  while (in.ok() && !in.at_end()) {
    const std::string_view field = in.sized_bytes();
    if (!in.ok() || hash->data == nullptr) return;
    if (!is_hash_pack(*hash)) {
      hash_table_of(*hash).erase(field);
      continue;
    }
    Listpack pack = hash_pack(*hash);
    const Listpack::Pos at = find_field(*hash, field, &from);
    if (at == pack.end()) continue;
    pack.erase(at, hash_pack_step(*hash));
    set_block(hash, pack.block());
  }
  if (hash->encoding == Encoding::kListpackEx) refresh_next_expiry(*hash);
}

constexpr uint64_t kHashExpiryBytes = 10;  // of a time in a listpack, at most

void expire(Reader& in, const CollectionLimits& limits, Collection* hash) {
  Listpack::Pos at = kFirstField;
  while (in.ok() && !in.at_end()) {
    const auto at_ms = static_cast<int64_t>(in.varint());
    const std::string_view field = in.sized_bytes();
    if (!in.ok() || hash->data == nullptr) return;
    const uint64_t needs = kHashExpiryBytes * hash_size(*hash);
    if (is_hash_pack(*hash) && !hash_pack(*hash).fits(needs)) {
      hash_into_table(hash, 0, limits.hash_seed);
    }
    if (!is_hash_pack(*hash)) {
      hash_table_of(*hash).set_expiry(field, at_ms);
      continue;
    }
    if (find_field(*hash, field, &at) == hash_pack(*hash).end()) continue;
    if (hash->encoding != Encoding::kListpackEx) {
      if (at_ms == 0) continue;
      into_expiring(hash);
      at = kFirstField;
      find_field(*hash, field, &at);
    }
    Listpack pack = hash_pack(*hash);
    pack.replace_integer(pack.next(pack.next(at)), at_ms);
    set_block(hash, pack.block());
  }
  if (hash->encoding == Encoding::kListpackEx) refresh_next_expiry(*hash);
}

void hash_apply(EffectType type, Reader& operands, const CollectionLimits& limits,
                Collection* hash) {
  if (PagedTable* paged = paged_table(*hash)) return paged->apply(type, operands);
  switch (type) {
    case EffectType::kHashSet:
      return hash_put(operands, false, limits, hash);
    case EffectType::kHashUpdate:
      return hash_put(operands, true, limits, hash);
    case EffectType::kHashDelete:
      return erase(operands, hash);
    case EffectType::kHashExpire:
      return expire(operands, limits, hash);
    default:
      HF_ASSERT(false);
  }
}

Collection hash_create() { return {Encoding::kListpack, nullptr}; }

bool hash_destroy_some(Collection& hash, uint64_t* budget) {
  if (hash.data == nullptr) return true;
  if (*budget == 0) return false;
  if (paged_table(hash) != nullptr) return PagedTable::destroy_some(hash, budget);
  if (is_hash_pack(hash)) {
    Listpack::destroy(hash_pack(hash).block());
    if (hash.encoding == Encoding::kListpackEx) delete static_cast<ExpiringListpack*>(hash.data);
    --*budget;
  } else {
    const auto limit = static_cast<uint32_t>(std::min<uint64_t>(*budget, UINT32_MAX));
    const uint32_t freed = hash_table_of(hash).drain(limit);
    *budget -= freed;
    if (hash_table_of(hash).size() != 0) return false;
    delete static_cast<HashTable*>(hash.data);
  }
  hash.data = nullptr;
  return true;
}

size_t hash_memory(const Collection& hash) {
  if (hash.data == nullptr) return 0;
  if (!is_hash_pack(hash)) return hash_table_of(hash).memory();
  if (const PagedTable* paged = paged_table(hash)) return paged->memory();
  const size_t head = hash.encoding == Encoding::kListpackEx ? malloc_usable_size(hash.data) : 0;
  return head + hash_pack(hash).memory();
}

bool hash_creates(EffectType type) {
  return type == EffectType::kHashSet || type == EffectType::kHashUpdate;
}

constexpr char kHashRdbTypes[] = {kRdbHash,         kRdbHashZipmap,   kRdbHashZiplist,
                                  kRdbHashListpack, kRdbHashExpiring, kRdbHashExpiringListpack,
                                  kRdbHashValkey};

}  // namespace

const CollectionType kHashType = {
    hash_create,  hash_destroy_some, hash_size,
    hash_memory,  encode_hash,       decode_hash,
    hash_creates, hash_apply,        {kHashRdbTypes, sizeof kHashRdbTypes},
    nullptr,      begin_hash_image};

// --- reading ---

uint64_t hash_size(const Collection& hash) {
  if (hash.data == nullptr) return 0;
  if (!is_hash_pack(hash)) return hash_table_of(hash).size();
  if (const PagedTable* paged = paged_table(hash)) return paged->size();
  return hash_pack(hash).count() / hash_pack_step(hash);
}

const HashTable* hash_table(const Collection& hash) {
  return is_hash_pack(hash) ? nullptr : &hash_table_of(hash);
}

FieldFinder::FieldFinder(const Collection& hash) : table_(hash_table(hash)) {
  if (table_ != nullptr) return;
  paged_ = paged_table(hash);
  if (paged_ != nullptr) return;
  pack_ = hash_pack(hash);
  at_ = pack_.first();
  step_ = hash_pack_step(hash);
}

bool FieldFinder::find_in_pack(std::string_view field) {
  if (step_ == 0) return false;
  at_ = pack_.find_around(at_, field, step_ - 1);
  return at_ != pack_.end();
}

std::optional<std::string_view> FieldFinder::value(std::string_view field, IntScratch& scratch) {
  if (table_ != nullptr) {
    const HashEntry* entry = table_->find(field);
    if (entry == nullptr) return std::nullopt;
    return entry->value();
  }
  if (paged_ != nullptr) {
    const std::optional<PageEntry> entry = paged_->find(field);
    return entry ? std::optional(entry->value()) : std::nullopt;
  }
  if (!find_in_pack(field)) return std::nullopt;
  return pack_.text(pack_.next(at_), scratch);
}

std::optional<int64_t> FieldFinder::expiry(std::string_view field) {
  if (table_ != nullptr) {
    const HashEntry* entry = table_->find(field);
    if (entry == nullptr) return std::nullopt;
    return entry->expire_at_ms();
  }
  if (paged_ != nullptr) {
    const std::optional<PageEntry> entry = paged_->find(field);
    return entry ? std::optional(entry->expire_at_ms()) : std::nullopt;
  }
  if (!find_in_pack(field)) return std::nullopt;
  return step_ == 3 ? pack_.get(pack_.next(pack_.next(at_))).number : 0;
}

HashCursor::HashCursor(const Collection& hash) {
  if (!is_hash_pack(hash)) {
    entries_ = hash_table_of(hash).table().begin();
    return;
  }
  if (PagedTable* paged = paged_table(hash)) {
    paged_ = std::make_unique<PagedTable::Cursor>(*paged);
    return;
  }
  pack_ = hash_pack(hash);
  step_ = hash_pack_step(hash);
  at_ = pack_.first();
}

bool HashCursor::take(const auto& entry) {
  if (!entry) return false;
  field_ = entry->field();
  value_ = entry->value();
  expire_at_ms_ = entry->expire_at_ms();
  return true;
}

bool HashCursor::next() {
  if (step_ == 0) return paged_ == nullptr ? take(entries_.next()) : take(paged_->next());
  if (at_ == pack_.end()) return false;
  field_ = pack_.text(at_, field_scratch_);
  at_ = pack_.next(at_);
  value_ = pack_.text(at_, value_scratch_);
  at_ = pack_.next(at_);
  if (step_ == 3) {
    pack_.integer(at_, &expire_at_ms_);
    at_ = pack_.next(at_);
  }
  return true;
}

HashField hash_random(const Collection& hash, Random& random, IntScratch& field_scratch,
                      IntScratch& value_scratch) {
  if (!is_hash_pack(hash)) {
    const HashEntry* entry = hash_table_of(hash).table().random_entry(
        [&random](uint64_t below) { return random.below(below); });
    return {entry->field(), entry->value()};
  }
  if (PagedTable* paged = paged_table(hash)) {
    const PageEntry entry = paged->draw(random);
    return {entry.field(), entry.value()};
  }
  const Listpack pack = hash_pack(hash);
  const uint64_t index = random.below(hash_size(hash)) * hash_pack_step(hash);
  const Listpack::Pos at = pack.seek(static_cast<int64_t>(index));
  return {pack.text(at, field_scratch), pack.text(pack.next(at), value_scratch)};
}

// --- fields that expire ---

int64_t hash_next_expiry_ms(const Collection& hash) {
  if (hash.encoding == Encoding::kListpackEx) return expiring(hash).next_ms;
  if (hash.encoding == Encoding::kHashtable) return hash_table_of(hash).next_expiry_ms();
  if (const PagedTable* paged = paged_table(hash)) return paged->next_expiry_ms();
  return kNoFieldExpires;
}

namespace {

// Calls visit(field) for up to `limit` of the fields that are due.
void visit_due_fields(const Collection& hash, int64_t now_ms, uint32_t limit, const auto& visit) {
  if (hash_next_expiry_ms(hash) > now_ms) return;
  if (const HashTable* table = hash_table(hash)) {
    return table->visit_due(now_ms, limit, [&](const HashEntry* entry) { visit(entry->field()); });
  }
  if (const PagedTable* paged = paged_table(hash)) {
    return paged->visit_due(now_ms, limit, [&](const PageEntry& entry) { visit(entry.field()); });
  }
  for (HashCursor at(hash); limit > 0 && at.next();) {
    if (at.expire_at_ms() == 0 || at.expire_at_ms() > now_ms) continue;
    visit(at.field());
    --limit;
  }
}

}  // namespace

uint64_t hash_count_due(const Collection& hash, int64_t now_ms) {
  if (PagedTable* paged = paged_table(hash)) return paged->count_due(now_ms);
  uint64_t count = 0;
  visit_due_fields(hash, now_ms, UINT32_MAX, [&count](std::string_view) { ++count; });
  return count;
}

uint32_t hash_take_due(const Collection& hash, int64_t now_ms, uint32_t limit,
                       std::string* operands) {
  uint32_t taken = 0;
  visit_due_fields(hash, now_ms, limit, [&](std::string_view field) {
    put_bytes(*operands, field);
    ++taken;
  });
  return taken;
}

uint32_t hash_place_in_keyspace(const Collection& hash) {
  if (hash.encoding == Encoding::kListpackEx) return expiring(hash).place_in_keyspace;
  if (hash.encoding == Encoding::kHashtable) return hash_table_of(hash).place_in_keyspace;
  if (const PagedTable* paged = paged_table(hash)) return paged->place_in_keyspace;
  return UINT32_MAX;
}

void set_hash_place_in_keyspace(const Collection& hash, uint32_t place) {
  if (hash.encoding == Encoding::kListpackEx) {
    expiring(hash).place_in_keyspace = place;
  } else if (PagedTable* paged = paged_table(hash)) {
    paged->place_in_keyspace = place;
  } else {
    hash_table_of(hash).place_in_keyspace = place;
  }
}

}  // namespace holdfast

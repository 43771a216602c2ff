// See search_definitions.h.
#include "server/commands/documents/search_definitions.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "search/record.h"
#include "server/commands/documents/index_call.h"
#include "server/commands/documents/search_replies.h"
#include "server/search/cursors.h"

namespace holdfast {
namespace {

constexpr uint16_t kDropsIndex = kKeyRM | kKeyDelete;

// Null if the shard has no index or alias of that name.
const std::string* words_in(Shard& shard, std::string_view name) {
  const auto& indexes = shard.keyspace().catalog().indexes();
  const auto found = indexes.find(name);
  return found == indexes.end() ? nullptr : &found->second;
}

// Whether the caller may do that with the index that the name stands for, if there is one.
// Otherwise the error is replied.
bool may_use_name(CommandContext& c, const Shard& shard, std::string_view name,
                  uint16_t key_flags) {
  const search::Index* index = c.server.indexing().find(shard, name);
  return index == nullptr || may_use_index(c, *index->definition(), key_flags);
}

void reply_changed(CommandContext& c, std::span<Shard* const> shards) {
  c.within != nullptr ? c.reply.integer(std::ssize(shards)) : c.reply.ok();
}

using Names = std::vector<std::string>;

Names aliases_of(const Catalog& catalog, std::string_view index) {
  Names names;
  for (const auto& [alias, words] : catalog.indexes()) {
    if (search::aliased_by(words) == index) names.push_back(alias);
  }
  return names;
}

// Gives a name these words, and replies. An earlier entry is erased first, because those who follow
// by commands are sent FT._CREATEIFNX. A Redis drops the aliases with it, so they are put again.
void put_definition(CommandContext& c, std::span<Shard* const> shards, std::string_view name,
                    std::string_view words) {
  constexpr size_t kMaxIndexes = 1000;
  for (Shard* shard : shards) {
    if (words_in(*shard, name) == nullptr &&
        shard->keyspace().catalog().indexes().size() >= kMaxIndexes) {
      return c.fail("ERR there may be at most 1000 indexes");
    }
  }
  for (Shard* shard : shards) {
    c.bind_all(*shard);
    if (words_in(*shard, name) != nullptr) c.emit(Effect::erase_index(name));
    c.emit(Effect::put_index(library_image(name, words)));
    for (const std::string& alias : aliases_of(shard->keyspace().catalog(), name)) {
      c.emit(Effect::put_index(library_image(alias, search::alias_words(name))));
    }
  }
  reply_changed(c, shards);
}

void create_index(CommandContext& c, bool quietly) {
  if (c.client.settings.db != 0 && !quietly) return c.fail("Cannot create index on db != 0");
  const Result<search::Definition> index = search::Definition::parse(c.args[1], c.args.subspan(2));
  if (!index.ok()) return c.fail(index.status().message());
  if (!may_use_index(c, index.value(), kReadsIndex)) return;
  const std::optional<Within> within = begin_on_indexes(c, quietly);
  if (!within) return;
  std::vector<Shard*> lack;
  for (Shard* shard : within->shards) {
    const std::string* words = words_in(*shard, c.args[1]);
    if (words == nullptr) {
      lack.push_back(shard);
    } else if (!quietly && (c.within == nullptr || *words != index.value().words)) {
      return c.fail(kIndexExists);
    }
  }
  put_definition(c, lack, c.args[1], index.value().words);
}

// The words of the new fields are appended to the definition.
void alter_index(CommandContext& c, bool quietly) {
  if (!c.is(2, "schema") || !c.is(3, "add")) {
    return c.fail("ERR FT.ALTER takes SCHEMA ADD and the new fields, and no options");
  }
  const std::optional<Within> within = begin_on_indexes(c);
  if (!within) return;
  std::string added;
  for (const std::string_view word : c.args.subspan(4)) put_bytes(added, word);
  std::optional<search::Definition> altered;
  std::vector<Shard*> lack;
  for (Shard* shard : within->shards) {
    const search::Index* found = c.server.indexing().find(*shard, c.args[1]);
    if (found == nullptr) return c.fail(kNoIndexToShow);
    const search::Definition& index = *found->definition();
    if (!may_use_index(c, index, kDropsIndex)) return;
    Result<search::Definition> next = index.with_fields(c.args.subspan(4));
    if (!next.ok() && c.within != nullptr && index.words.ends_with(added)) continue;
    if (!next.ok() && quietly && next.status().message().starts_with(kFieldsExist)) continue;
    if (!next.ok()) return c.fail(next.status().message());
    if (altered && altered->words != next.value().words) return c.fail(kIndexesDiffer);
    altered = std::move(next.value());
    lack.push_back(shard);
  }
  if (!altered) return reply_changed(c, lack);
  put_definition(c, lack, altered->name, altered->words);
}

enum class AliasChange : uint8_t { kAdd, kUpdate, kReplay };

// In a replay, an alias may come before its index.
void put_alias(CommandContext& c, std::string_view index, AliasChange change) {
  constexpr size_t kMaxBytes = 256 << 10;
  const std::string_view alias = c.args[1];
  if (alias.empty() || alias.size() + index.size() > kMaxBytes) return c.fail();
  const std::optional<Within> within = begin_on_indexes(c, change == AliasChange::kReplay);
  if (!within) return;
  const std::string wanted = search::alias_words(index);
  std::vector<Shard*> lack;
  for (Shard* shard : within->shards) {
    const std::string *words = words_in(*shard, alias), *of_index = words_in(*shard, index);
    if (!may_use_name(c, *shard, index, kReadsIndex)) return;
    if (change == AliasChange::kReplay) {
      if (words == nullptr) lack.push_back(shard);
      continue;
    }
    if (of_index == nullptr || search::aliased_by(*of_index)) {
      return c.fail("Unknown index name (or name is an alias itself)");
    }
    if (words != nullptr && !search::aliased_by(*words)) {
      return c.fail("Alias conflicts with an existing index name");
    }
    const bool is_done = words != nullptr && *words == wanted;
    if (words != nullptr && change == AliasChange::kAdd && (c.within == nullptr || !is_done)) {
      return c.fail(kAliasExists);
    }
    if (is_done) continue;
    if (!may_use_name(c, *shard, alias, kDropsIndex)) return;
    lack.push_back(shard);
  }
  put_definition(c, lack, alias, wanted);
}

void erase_key_of(CommandContext& c, const search::Index& index, const KeyRef& key) {
  c.emit(Effect::erase(index.db(), key));
  c.notify(NotifyClass::kGeneric, "del", index.db(), key);
}

// False: the call has paused. Throws TimedOut.
bool erase_keys_of_rows(CommandContext& c, IndexCall& call) {
  constexpr size_t kRowsInStep = 256;
  if (!call.bring_up_to_date()) return false;
  for (const search::Source& source : call.sources()) {
    c.bind_all(call.shard_of(*source.index));
    search::RowPlace place;
    while (const auto window = source.index->next_window(&place, kRowsInStep)) {
      const search::Segment& segment = *window->segment;
      const size_t before = c.shard().entry_bytes();
      for (size_t at = window->first; at < window->end; ++at) {
        const auto row = static_cast<search::Row>(at);
        if (!segment.shows(row) || (source.slots != nullptr && !(*source.slots)[segment.slot(row)]))
          continue;
        erase_key_of(c, *source.index, c.keyspace().key(segment.key(row)->name()));
      }
      if (c.shard().entry_bytes() != before && call.pauses()) return false;
    }
  }
  return true;
}

// A key that cannot be indexed stays, so its value has to be read. False: the key stays.
bool erase_if_indexable(CommandContext& c, const search::Index& index, std::string_view name) {
  const KeyRef key = c.keyspace().key(name);
  c.expire(index.db(), key);
  const Object* object = c.keyspace().find_value(index.db(), key);
  if (object == nullptr) return true;
  const search::Definition& definition = *index.definition();
  std::vector<search::FieldValues> values(definition.fields.size());
  if (!search::read_row(definition.fields, *object, index.row_room(), values).empty()) return false;
  if (!search::count_terms(definition, index.row_room(), values).empty()) return false;
  erase_key_of(c, index, key);
  return true;
}

// Takes the walk through one bucket. False: the call has paused. Throws TimedOut.
bool erase_keys_of_bucket(CommandContext& c, IndexCall& call, const search::Index& index) {
  KeyWalk& walk = *call.progress().walk;
  const search::Definition& definition = *index.definition();
  bool has_keys = false;
  Names names;
  const uint64_t next = index.keyspace().scan_slot(
      index.db(), static_cast<SlotId>(walk.slot), walk.place, [&](const Object* object) {
        has_keys = true;
        if (object->type() == definition.on && definition.covers(object->key()))
          names.emplace_back(object->key());
      });
  if (!names.empty()) c.bind_all(call.shard_of(index));
  // A pause repeats the bucket, so one after a key that stays could come again and again.
  for (const std::string& name : names) {
    if (erase_if_indexable(c, index, name) && call.pauses()) return false;
  }
  walk.place = next;
  if (next == 0) ++walk.slot;
  return !has_keys || !call.pauses();
}

// False: the call has paused. Throws TimedOut.
bool erase_keys_by_walk(CommandContext& c, IndexCall& call) {
  KeyWalk anew;
  for (const search::Source& source : call.sources()) {
    anew.sources.emplace_back(source.index->identity(), call.shard_of(*source.index).epoch(),
                              source.slots != nullptr ? *source.slots : SlotSet());
  }
  std::optional<KeyWalk>& walk = call.progress().walk;
  if (!walk || walk->sources != anew.sources) walk = std::move(anew);
  while (walk->slot < kSlotCount) {
    const auto source = std::ranges::find_if(call.sources(), [&walk](const search::Source& each) {
      return each.slots == nullptr || (*each.slots)[walk->slot];
    });
    if (source == call.sources().end()) {
      ++walk->slot;
    } else if (!erase_keys_of_bucket(c, call, *source->index)) {
      return false;
    }
  }
  return true;
}

// To refuse would leave the work half done, because other nodes or earlier slices have erased keys.
// False: the call has paused. Throws TimedOut.
bool erase_indexed_keys(CommandContext& c, IndexCall& call) {
  try {
    if (!call.progress().walk) return erase_keys_of_rows(c, call);
  } catch (const IndexCall::TimedOut&) {
    call.check_time();  // If there is time left, the index cannot be completed.
  }
  return erase_keys_by_walk(c, call);
}

// Erases the entries that `choose` names in each shard, and replies. `if_none` is the error if
// there are none; it may be empty.
void erase_named(CommandContext& c, std::vector<Shard*> shards, std::string_view if_none,
                 const std::function<Names(Shard&)>& choose) {
  std::erase_if(shards, [&](Shard* shard) {
    return words_in(*shard, c.args[1]) == nullptr || choose(*shard).empty();
  });
  for (const Shard* shard : shards) {
    if (!may_use_name(c, *shard, c.args[1], kDropsIndex)) return;
  }
  if (shards.empty() && c.within == nullptr && !if_none.empty()) return c.fail(if_none);
  for (Shard* shard : shards) {
    c.bind_all(*shard);
    for (const std::string& name : choose(*shard)) {
      c.emit(Effect::erase_index(name));
      c.server.indexing().cursors().erase_of(name);
    }
  }
  reply_changed(c, shards);
}

// The index that a name stands for, after its aliases.
Names index_with_aliases(Shard& shard, std::string_view name) {
  const Catalog& catalog = shard.keyspace().catalog();
  const std::string_view index = search::index_named(catalog, name);
  Names names = aliases_of(catalog, index);
  if (catalog.indexes().contains(index)) names.emplace_back(index);
  return names;
}

void erase_alias(CommandContext& c, std::string_view if_none) {
  std::optional<Within> within = begin_on_indexes(c);
  if (!within) return;
  erase_named(c, std::move(within->shards), if_none, [&c](Shard& shard) {
    return search::aliased_by(*words_in(shard, c.args[1])) ? Names{std::string(c.args[1])}
                                                           : Names();
  });
}

bool has_drop_syntax(CommandContext& c) {
  return c.argc() == 2 || (c.argc() == 3 && c.is(2, "dd")) || c.is(2, "_forcekeepdocs");
}

}  // namespace

void ft_create(CommandContext& c) { create_index(c, false); }

void ft_createifnx(CommandContext& c) {
  const bool is_alias = c.argc() == 5 && c.is(2, "alias") && c.is(3, "for");
  is_alias ? put_alias(c, c.args[4], AliasChange::kReplay) : create_index(c, true);
}

void ft_alter(CommandContext& c) { alter_index(c, false); }

void ft_alterifnx(CommandContext& c) { alter_index(c, true); }

// With DD, a gateway first has the keys erased at all nodes, and then asks again without it. So no
// key escapes by moving to a shard that has already dropped the index.
void ft_dropindex(CommandContext& c) {
  constexpr int64_t kDayMs = 24 * 3600 * 1000;
  if (!has_drop_syntax(c)) return c.fail();
  std::vector<Shard*> shards;
  if (c.argc() == 3 && c.is(2, "dd")) {
    IndexCall call(c, kDayMs);
    if (!call.open([] { return std::string(kNoIndexToDrop); }, kDropsIndex)) return;
    try {
      if (!erase_indexed_keys(c, call)) return;
    } catch (const IndexCall::TimedOut&) {
      return reply_timeout(c, call);
    }
    call.observe();
    if (c.within != nullptr) return c.reply.integer(0);
    shards.push_back(&c.shard());
  } else if (std::optional<Within> within = begin_on_indexes(c)) {
    shards = std::move(within->shards);
  } else {
    return;
  }
  erase_named(c, std::move(shards), kNoIndexToDrop,
              [&c](Shard& shard) { return index_with_aliases(shard, c.args[1]); });
}

// The aliases of an index stay, because the next command may make it again with more fields.
void ft_dropindexifx(CommandContext& c) {
  if (!has_drop_syntax(c)) return c.fail();
  std::optional<Within> within = begin_on_indexes(c, true);
  if (!within) return;
  erase_named(c, std::move(within->shards), {},
              [&c](Shard&) { return Names{std::string(c.args[1])}; });
}

void ft_list(CommandContext& c) {
  const std::optional<Within> within = begin_on_indexes(c, true);
  if (!within) return;
  std::set<std::string_view> names;
  for (Shard* shard : within->shards) {
    for (const auto& [name, words] : shard->keyspace().catalog().indexes()) {
      if (!search::aliased_by(words)) names.insert(name);
    }
  }
  c.reply.set(names.size());
  for (const std::string_view name : names) c.reply.bulk(name);
}

void ft_aliasadd(CommandContext& c) { put_alias(c, c.args[2], AliasChange::kAdd); }

void ft_aliasupdate(CommandContext& c) { put_alias(c, c.args[2], AliasChange::kUpdate); }

// A Holdfast source sends this for every name that it drops, also for that of an index.
void ft_aliasdel(CommandContext& c) { erase_alias(c, c.from_source() ? "" : kNoAlias); }

// A Redis drops an index's aliases with it, so one that is still here is outdated.
void ft_aliasaddifnx(CommandContext& c) {
  put_alias(c, c.args[2], c.from_source() ? AliasChange::kUpdate : AliasChange::kReplay);
}

void ft_aliasdelifx(CommandContext& c) { erase_alias(c, {}); }

}  // namespace holdfast

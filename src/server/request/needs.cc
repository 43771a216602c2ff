// See needs.h.
#include "server/request/needs.h"

#include <algorithm>

#include "replica/transactions/drafts.h"
#include "store/collection.h"
#include "store/parts/in_parts.h"
#include "store/types/set.h"
#include "store/types/zset.h"

namespace holdfast {
namespace {

bool has_cold_pages(Shard& shard) { return shard.keyspace().parts().cold_count() > 0; }

bool may_have_cold_fields(Shard& shard) {
  return shard.keyspace().cold().count() > 0 && has_expiring_fields(shard.keyspace());
}

// CommandContext::read_if_needed() has the reasons.
bool needs_value_of(const Command& command, Shard& shard, const Object& object) {
  if (!object.cold()) return command.reads_values;
  const auto [bytes, length] = object.cold_size();
  const bool is_due = shard.cold_values().hides_due_fields(object);
  return command.reads_values ? is_due || !command.reads_length || length == 0
                              : is_due && shard.keyspace().parts().has_room(bytes);
}

uint64_t elements_of(const Needs::Found& found) {
  const Object* object = found.object;
  if (object == nullptr || !object->is_collection()) return 0;
  return object->cold() ? object->cold_size().length
                        : collection_type(object->type()).size(object->collection());
}

// Returns the members of a set or sorted set, or none if they have yet to be read.
std::vector<std::string> members_in_memory(const Object* object) {
  std::vector<std::string> names;
  if (object == nullptr || object->cold()) return names;
  if (const PagedTable* table = paged_table(object); table != nullptr && !table->is_in_memory()) {
    return names;
  }
  if (object->type() == ObjectType::kSet) {
    for (SetCursor at(object->collection()); at.next();) names.emplace_back(at.member());
  } else if (object->type() == ObjectType::kZset) {
    for (Zset::Cursor at = Zset(object->collection()).at(0); at.valid(); at.next()) {
      names.emplace_back(at.member());
    }
  }
  return names;
}

}  // namespace

void Needs::add(const Command& command, std::span<const std::string_view> words, int its_db) {
  if (!command.arity_ok(words.size())) return;
  args = words;
  db = its_db;
  spec_ = &command.spec;
  if (command.spec.needs != nullptr) command.spec.needs(*this);
  std::vector<FoundKey> keys;
  if (!shards.any(command.reads_values ? has_cold_data : may_have_cold_fields) ||
      !find_keys(command.spec, args, &keys)) {
    return;
  }
  for (const FoundKey& key : keys) {
    Found found = find(key.index);
    if (found.object == nullptr) continue;
    found.is_guess = command.has(kNoMandatoryKeys);
    if (needs_value_of(command, *found.shard, *found.object)) {
      add_value(std::move(found), command.walks_pages ? Pages::kIfFew : Pages::kNone);
    }
  }
}

void Needs::add_kept(const Command& command, std::span<const std::string> words, int its_db) {
  add(command, std::vector<std::string_view>(words.begin(), words.end()), its_db);
}

void Needs::add_copy(int its_db, std::string_view key) {
  Found found = find(its_db, key);
  const Pages which = paged_table(found.object) != nullptr ? Pages::kAll : Pages::kIfFew;
  add_value(std::move(found), which);
}

void Needs::add_met(const ValuesAreCold& met) {
  for (const std::string& key : met.keys) {
    Found found = find(met.db, key);
    if (found.object == nullptr || !found.object->has_ref()) continue;
    cold_bytes += bytes_of_value(*found.object);
    cold.push_back(std::move(found));
  }
}

Needs::Found Needs::find(int logical_db, std::string_view name) const {
  const KeyRef key = shards.key(name);
  Shard* shard = shards.of_key(logical_db, key);
  if (shard == nullptr) return {};
  const DbId physical = shards.physical(logical_db);
  return {shard, physical, key, shard->keyspace().find(physical, key)};
}

// A list or stream of moderate size comes back whole, like any other value.
void Needs::add_value(Found found, Pages which) {
  if (found.object == nullptr) return;
  Keyspace& keyspace = found.shard->keyspace();
  const Parts* pages = which != Pages::kNone ? pages_of(*found.object, keyspace.limits()) : nullptr;
  if (pages != nullptr) {
    found.pages = which == Pages::kAll ? keyspace.parts().pages_to_read_whole(*pages)
                                       : keyspace.parts().cold_pages_if_short(*pages);
  }
  add_found(std::move(found));
}

void Needs::add_found(Found found) {
  std::erase_if(found.pages, [this](const Part* page) { return !added_.insert(page).second; });
  if (found.object->cold() ? !added_.insert(found.object).second : found.pages.empty()) return;
  if (found.object->cold()) cold_bytes += found.object->cold_size().bytes;
  for (const Part* page : found.pages) {
    cold_bytes += page->size;
    if (!found.is_for_names || page->data != nullptr) continue;
    named_page_bytes += page->size;
    ++named_pages;
  }
  cold.push_back(std::move(found));
}

void Needs::add_members(Found found, std::vector<std::string_view> names) {
  const PartStore& parts = found.shard->keyspace().parts();
  PagedTable* table = paged_table(found.object);
  PagedTable::Demand demand = table->demand_of(names);
  const uint64_t bytes = std::min(demand.cold_bytes, demand.excerpt_bytes);
  // A source that is refused would have to send a whole copy.
  const bool fits = parts.has_room(bytes) || caller == Caller::kSource;
  is_too_large |= !fits;
  if (!fits) return;
  named.push_back({table, std::move(names)});
  excerpt_bytes += demand.excerpt_bytes;
  found.pages = parts.pages_to_read(std::move(demand.pages));
  found.is_for_names = true;
  add_found(std::move(found));
  takes_turns |= named_pages > 1 && table->pages().takes_turns(named_page_bytes, excerpt_bytes);
}

void Needs::members(size_t argument, size_t first, size_t step) {
  if (!shards.any(has_cold_pages)) return;
  Found found = find(argument);
  if (paged_table(found.object) == nullptr) return;
  std::vector<std::string_view> names;
  for (size_t i = first; i < args.size(); i += step) names.push_back(args[i]);
  add_members(std::move(found), std::move(names));
}

void Needs::tables(Probe probe) {
  std::vector<FoundKey> keys;
  if (!shards.any(has_cold_pages) || !find_keys(*spec_, args, &keys)) return;
  std::vector<Found> inputs;
  for (const FoundKey& key : keys) {
    if ((key.flags & kKeyAccess) != 0) inputs.push_back(find(key.index));
  }
  if (probe == Probe::kSmallest) std::ranges::stable_sort(inputs, {}, elements_of);
  for (Found& input : inputs) {
    const PagedTable* table = paged_table(input.object);
    if (table == nullptr) continue;
    const PartStore& parts = input.shard->keyspace().parts();
    const uint64_t probes = elements_of(inputs.front()), bytes = table->pages().bytes();
    const uint64_t least = probes * Excerpt::kBytesOfName;
    const bool is_short = probes < table->pages().count() ||
                          (table->pages().takes_turns(bytes, least) && parts.has_room(least));
    if (probe == Probe::kNone || &input == &inputs.front() || !is_short) {
      is_too_large |= !parts.has_room(bytes);
      add_value(input, Pages::kAll);
    } else {
      const auto& names = probes_.emplace_back(members_in_memory(inputs.front().object));
      add_members(input, std::vector<std::string_view>(names.begin(), names.end()));
    }
  }
}

void Needs::search(size_t argument, const ListSearch::Wanted& wanted) {
  const Found found = find(argument);
  if (found.object == nullptr || found.object->cold()) return;
  const CollectionLimits& limits = found.shard->keyspace().limits();
  if (found.object->type() == ObjectType::kList &&
      ListSearch::is_long(found.object->collection(), limits)) {
    searches.push_back({found.object->collection(), &limits, wanted});
  }
}

}  // namespace holdfast

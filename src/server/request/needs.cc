// See needs.h.
#include "server/request/needs.h"

#include "replica/transactions/drafts.h"
#include "store/parts/in_parts.h"

namespace holdfast {

void Needs::add(const Command& command, std::span<const std::string_view> words, int its_db) {
  if (!command.arity_ok(words.size())) return;
  args = words;
  db = its_db;
  if (command.spec.needs != nullptr) command.spec.needs(*this);
  std::vector<FoundKey> keys;
  if (!command.reads_values || !shards.any(has_cold_data) ||
      !find_keys(command.spec, args, &keys)) {
    return;
  }
  for (const FoundKey& key : keys) {
    Found found = find(key.index);
    found.is_guess = command.has(kNoMandatoryKeys);
    const bool knows_length = command.reads_length && found.object != nullptr &&
                              found.object->cold() && found.object->cold_size().length > 0;
    if (!knows_length)
      add_value(std::move(found), command.walks_pages ? Pages::kIfFew : Pages::kNone);
  }
}

void Needs::add_kept(const Command& command, std::span<const std::string> words, int its_db) {
  add(command, std::vector<std::string_view>(words.begin(), words.end()), its_db);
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
  if ((!found.object->cold() && found.pages.empty()) || !added_.insert(found.object).second) return;
  if (found.object->cold()) cold_bytes += found.object->cold_size().bytes;
  for (const Part* page : found.pages) cold_bytes += page->size;
  cold.push_back(std::move(found));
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

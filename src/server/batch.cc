// See batch.h.
#include "server/batch.h"

#include <array>
#include <utility>

#include "base/assert.h"
#include "base/prefetch.h"
#include "replica/shards.h"
#include "resp/protocol/parser.h"
#include "store/collection.h"

namespace holdfast {
namespace {

// The command may have keys beside ParsedRequest::key, which it does not prefetch itself.
bool hides_keys(const Command* command) {
  return command != nullptr && (command->spec.keys[1].has_keys() || !command->subcommands.empty());
}

// Prefetches the key of a subcommand, and the sources of a command that has a destination.
template <typename KeyspaceOf>
void prefetch_other_keys(const Batch& batch, Shards& shards, DbId db,
                         const KeyspaceOf& keyspace_of) {
  constexpr size_t kMostWords = 8;
  std::array<std::pair<const Keyspace*, KeyRef>, Batch::kMaxRequests> others;
  size_t count = 0;
  std::vector<FoundKey> found;
  for (const ParsedRequest& parsed : batch.requests) {
    if (!hides_keys(parsed.command) || parsed.argc > kMostWords) continue;
    const auto args = batch.args_of(parsed);
    const Command* command = parsed.command->called(args);
    found.clear();
    if (command == nullptr || !command->arity_ok(args.size())) continue;
    if (!find_keys(command->spec, args, &found)) continue;
    for (const FoundKey& each : found) {
      if (each.index == parsed.key_index || count == others.size()) continue;
      const KeyRef key = shards.key(args[each.index]);
      const Keyspace* keyspace = keyspace_of(key.slot);
      if (keyspace == nullptr) continue;
      keyspace->prefetch_slot(db, key.slot);
      others[count++] = {keyspace, key};
    }
  }
  const auto keys = std::span(others).first(count);
  for (const auto& [keyspace, key] : keys) keyspace->prefetch_bucket(db, key);
  for (const auto& [keyspace, key] : keys) keyspace->prefetch_object(db, key);
}

// In a large hash, set or sorted set, finding a member misses the cache as finding a key does.
// Nearly all commands name one right behind the key, but those of sorted sets name it last. A small
// collection is one block, which misses the cache too.
template <typename KeyspaceOf>
void prefetch_members(const Batch& batch, DbId db, const KeyspaceOf& keyspace_of) {
  constexpr size_t kBytesOfBlock = 256;
  std::array<std::pair<const Object*, std::string_view>, Batch::kMaxRequests> members;
  size_t count = 0;
  const Object* object = nullptr;
  for (const ParsedRequest& parsed : batch.requests) {
    if (!parsed.same_key) object = nullptr;
    if (parsed.key_index == 0) continue;
    const auto categories = parsed.command->spec.categories;
    if ((categories & (kCatHash | kCatSet | kCatSortedSet | kCatList)) == 0) continue;
    if (object == nullptr) {
      auto* keyspace = keyspace_of(parsed.key.slot);
      const Object* found = keyspace == nullptr ? nullptr : keyspace->find(db, parsed.key);
      if (found == nullptr || found->cold() || !found->is_collection()) continue;
      object = found;
      prefetch_lines(object->collection().data, kBytesOfBlock);
    }
    const bool is_table =
        object->encoding() == Encoding::kHashtable || object->encoding() == Encoding::kSkiplist;
    if (!is_table || parsed.key_index + 1 == parsed.argc) continue;
    const size_t at = (categories & kCatSortedSet) != 0 ? parsed.argc - 1 : parsed.key_index + 1;
    members[count++] = {object, batch.args_of(parsed)[at]};
  }
  for (const bool entry : {false, true}) {
    for (const auto& [large, member] : std::span(members).first(count)) {
      prefetch_member(large->type(), large->collection(), member, entry);
    }
  }
}

// Each pass asks for the line that the next pass needs, for all keys of the batch, so that the
// fetches overlap instead of following one another.
template <typename KeyspaceOf>
void prefetch_keys(const Batch& batch, Shards& shards, DbId db, const KeyspaceOf& keyspace_of) {
  std::array<std::pair<const Keyspace*, const KeyRef*>, Batch::kMaxRequests> found;
  size_t count = 0;
  bool has_other_keys = false;
  for (const ParsedRequest& parsed : batch.requests) {
    if (!parsed.same_command && hides_keys(parsed.command)) has_other_keys = true;
    if (parsed.key_index == 0 || parsed.same_key) continue;
    if (const Keyspace* keyspace = keyspace_of(parsed.key.slot)) {
      keyspace->prefetch_slot(db, parsed.key.slot);
      found[count++] = {keyspace, &parsed.key};
    }
  }
  const auto keys = std::span(found).first(count);
  for (const auto& [keyspace, key] : keys) keyspace->prefetch_bucket(db, *key);
  for (const auto& [keyspace, key] : keys) keyspace->prefetch_object(db, *key);
  prefetch_members(batch, db, keyspace_of);
  if (has_other_keys) prefetch_other_keys(batch, shards, db, keyspace_of);
}

}  // namespace

void prefetch_batch(const Batch& batch, Shards& shards, int db) {
  HF_ASSERT(batch.requests.size() <= Batch::kMaxRequests);
  if (Shard* only = shards.only()) {
    prefetch_keys(batch, shards, shards.physical(db),
                  [&keyspace = only->keyspace()](SlotId) { return &keyspace; });
  } else {
    prefetch_keys(batch, shards, shards.physical(db), [&shards, db](SlotId slot) {
      Shard* shard = shards.of_slot(owning_slot(db, slot));
      return shard == nullptr ? nullptr : &shard->keyspace();
    });
  }
}

// Takes the second word for the key: a wrong guess costs less than looking up the command.
void NextKey::prefetch(int pass, std::string_view input, Batch& idle, Shards& shards, int db) {
  constexpr uint64_t kMostBytes = 4096;  // Beside a longer argument, a cache miss is nothing.
  if (pass == 0) {
    idle.args.clear();
    size_t used = 0;
    const bool whole = RequestParser::parse_whole(input, &used, &idle.args, {kMostBytes, true});
    key_ = whole && idle.args.size() > 1 ? shards.key(idle.args[1]) : KeyRef();
  }
  Shard* const shard = shards.of_key(db, key_);
  if (shard == nullptr) return;
  const DbId physical = shards.physical(db);
  if (pass == 0) return shard->keyspace().prefetch_slot(physical, key_.slot);
  if (pass == 1) return shard->keyspace().prefetch_bucket(physical, key_);
  shard->keyspace().prefetch_object(physical, key_);
}

}  // namespace holdfast

// ShardCalls: turns one command of a cross-shard transaction into calls at the shards of its keys,
// and their results into the command's reply.
//
// A command whose keys are on one shard goes there as it is. Common ones over several shards become
// a few ordinary commands, so that their cost does not depend on the size of the values. Any other
// runs at the shard with most of its data, which borrows copies of the other keys and hands back
// what it did to them.
//
// Threads: the reactor's only.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"
#include "replica/shards.h"
#include "replica/transactions/home.h"
#include "resp/command_table.h"

namespace holdfast {

class ShardCalls {
 public:
  using Words = std::span<const std::string_view>;
  // A whole reply; nothing until the attempt's next round has brought it.
  using Reply = std::optional<std::string>;

  // Both outlive this. `how`: the database, protocol and origin of the command.
  ShardCalls(Attempt& attempt, const CommandTable& commands, ShardCall how)
      : attempt_(attempt), commands_(commands), how_(std::move(how)) {}

  bool may_defer() const { return how_.in_script && attempt_.may_defer(); }
  // `defers`: nobody needs the reply, so it may be a stand-in. may_defer() must allow that.
  Reply run(const Command& command, Words args, bool defers = false);
  // For KEYS, SCAN, DBSIZE and RANDOMKEY. A node's own client sees only the shards that `only_here`
  // serves, as it does outside of such a request. Null means all shards. `may_check`: all nodes
  // know a CheckedRead.
  Reply read_all_keys(const Command& command, Words args, Random& random, const Shards* only_here,
                      bool may_check);
  // Whether the client of that name still watches the keys.
  std::optional<bool> check_watch(std::string_view watcher, Words keys);
  // The command's further calls depend on a result that has not come. Calls of later commands would
  // overtake them, so the run has to stop.
  bool stuck() const { return stuck_; }

 private:
  using KeysByShard = std::map<ShardId, std::vector<LockedKey>>;
  struct Cut;

  Reply ask(const std::vector<std::string_view>& words, bool defers = false);
  // Returns whether all are known, and is stuck otherwise.
  bool need(const auto&... replies) { return !(stuck_ = stuck_ || (!replies || ...)); }
  ShardId shard_of(DbId db, std::string_view key);
  ShardId shard_of(const LockedKey& key) { return shard_of(key.db, key.name); }
  KeysByShard by_shard(const auto& keys);
  ShardCall call_of(ShardCall::Kind kind, std::vector<LockedKey> keys, Words words,
                    std::string effects = {}) const;
  const CallResult* call(ShardId at, ShardCall::Kind kind, std::vector<LockedKey> keys,
                         Words words = {}, std::string effects = {});

  Reply over_shards(const Command& command, Words args, const std::vector<FoundKey>& found);
  Reply cut(const Cut& how, Words args);
  Reply set_if_none_exists(Words args);
  Reply move_element(std::string_view from, std::string_view to, bool from_left, bool to_left);
  Reply move_member(Words args);
  Reply pop_first(const Command& command, Words args, const std::vector<FoundKey>& found);
  Reply read_streams(Words args, const std::vector<FoundKey>& found);
  // Returns false until all replies have come.
  bool read_shards(Words words, const std::map<ShardId, std::string>& slots, std::string_view check,
                   std::vector<std::string_view>* replies);
  Reply count_keys(Words words, const std::map<ShardId, std::string>& all_slots);
  Reply scan(std::vector<std::string_view> words, const Shards* only_here);
  const CallResult* size_of(const LockedKey& key);
  ShardId shard_with_most(const std::vector<LockedKey>& keys, ShardId preferred);
  Reply borrow(Words args, std::set<LockedKey> keys, ShardId at);

  Attempt& attempt_;
  const CommandTable& commands_;
  const ShardCall how_;
  bool stuck_ = false;
};

}  // namespace holdfast

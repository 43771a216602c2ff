// Router: which shard runs a command, and what to say if none here can. A node of a cluster has
// only some of the slots, and a member of a group does not always serve.
//
// It knows no client. `flags` are those of the command, and for EXEC also of all that it runs.
//
// Threads: the reactor's only.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replica/shards.h"
#include "resp/command.h"
#include "server/route.h"
#include "server/server_hooks.h"
#include "server/transaction.h"

namespace holdfast {

// True if the command reads or changes data.
bool needs_data(uint32_t flags, const Command& command);
// True if the command writes, or runs a script that may. A script is admitted as a whole, because
// it cannot be sent elsewhere once it has begun.
bool may_write(uint32_t flags);

class Router {
 public:
  // All outlive the router.
  Router(const Options& options, Shards& shards, const ServerHooks& hooks)
      : options_(options), shards_(shards), hooks_(hooks) {}

  // `command`: may be a container with its subcommand in `args`; null if it is unknown.
  // `transaction`: what the caller has queued; may be null. `db`: the caller's database.
  Route route(const Transaction* transaction, int db, const Command* command,
              std::span<const std::string_view> args) {
    if (command != nullptr && command->on_device()) return route_to_device(*command, args);
    if (Shard* only = shards_.only()) return {.shard = only};
    return route_in_cluster(transaction, db, command, args);
  }
  // In a cluster: the slot of the keys that a command names, and its shard.
  Route route_of_keys(int db, const Command& command, std::span<const std::string_view> args);

  // Why the command may not run here; empty if it may. `reads_backups`: a backup may answer reads.
  std::string not_served(bool reads_backups, const Route& route, uint32_t flags,
                         const Command& command, std::span<const std::string_view> args) const;
  // Why the first key of that database may not be written yet; empty if it may.
  std::string refusal_of_database(const Route& route, int db) const;
  // The error that says where to ask instead.
  std::string moved(const Route& route, const Command& command,
                    std::span<const std::string_view> args) const;
  // A *stranded* shard is led here, but commits nothing, because its majority does not answer.
  // Finds those that are, and returns them. Until the next call, refusal_if_stranded() goes by
  // that.
  const std::vector<Shard*>& find_stranded();
  bool has_stranded() const { return !stranded_.empty(); }
  // The error for a command that would wait for a stranded shard; empty for any other.
  std::string_view refusal_if_stranded(uint32_t flags, const Command& command,
                                       const Route& route) const;
  // True if the slot, or any slot for a command without keys, is being handed to another shard.
  bool waits_for_move(uint32_t flags, const Command& command, const Route& route) const;
  // True if another node is about to serve the command, and it is not known yet which one.
  bool awaits_primary(bool reads_backups, uint32_t flags, const Command& command,
                      const Route& route) const;
  // Whether a command without keys may run inside of a transaction or script, which has waited only
  // for the shard of its own keys.
  // Sets `*looks` if the command reads them at all.
  bool may_look_everywhere(const Command& command, bool* looks) const;

  // The shards whose keys DBSIZE, KEYS, SCAN and RANDOMKEY show: those that serve here. With
  // `reads_backups`, a node that clients know as a replica adds its copies. Nothing if one of these
  // is incomplete.
  std::optional<std::vector<Shard*>> shards_to_list(bool reads_backups,
                                                    std::string_view library) const;

  // Calls visit(kind, name, device).
  template <typename Visit>
  void visit_devices(const Visit& visit) const {
    for (size_t i = 0; i < hooks_.devices().size(); ++i) {
      if (hooks_.devices()[i] == nullptr) continue;
      const auto kind = i == 0 ? DeviceRecord::kWal : DeviceRecord::kVolume;
      hooks_.devices()[i]->visit_any(
          [&](const std::string& name, Device& device) { visit(kind, name, device); });
    }
  }
  // With the copies of a cluster's devices that are here.
  std::vector<Shard*> hosted_shards() const;
  Shard* find_hosted(ShardId id) const;  // null: it is not here

 private:
  Route route_in_cluster(const Transaction* transaction, int db, const Command* command,
                         std::span<const std::string_view> args);
  Route route_to_device(const Command& container, std::span<const std::string_view> args);
  std::string who_has_device(std::string_view name, int slot) const;

  const Options& options_;
  Shards& shards_;
  const ServerHooks& hooks_;
  std::vector<Shard*> stranded_;
  std::vector<FoundKey> found_keys_;  // kept, so that routing allocates nothing
};

}  // namespace holdfast

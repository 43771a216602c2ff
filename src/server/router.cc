// See router.h.
#include "server/router.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/recycle.h"
#include "replica/replica.h"
#include "resp/protocol/errors.h"
#include "server/gateways/shared_keeper.h"
#include "store/key.h"

namespace holdfast {
namespace {

// A backup shows what it has applied, all of which is committed. Only in a cluster does it run
// the scripts of EVAL_RO and its like.
bool backup_answers(bool reads_backups, const Route& route, uint32_t flags) {
  const bool reads = (flags & kReadonly) != 0 && (flags & kWrite) == 0;
  const bool script_stays_out = (flags & kNoMandatoryKeys) != 0 &&
                                ((flags & kMayReplicate) != 0 || route.slot == Route::kNoSlot);
  return reads_backups && reads && !script_stays_out && route.shard->shows_committed();
}

// Whom the map names for the slot; empty: nobody, or this node, which has it no more, or not yet.
std::string served_at(const ServerHooks& hooks, SlotId slot) {
  const std::string address = hooks.moved_to(slot);
  const bool here = !address.empty() && hooks.cluster_self &&
                    address == hooks.client_address(hooks.cluster_self().node);
  return here ? std::string() : address;
}

// The map makes this node the primary of slots that it does not serve yet, as after a restart or a
// failover. Nobody else is asked for their keys, so DBSIZE, SCAN or FLUSHALL would miss them.
bool lacks_own_shard(const ServerHooks& hooks, const Shards& shards) {
  if (!hooks.cluster_map) return false;
  const NodeId self = hooks.cluster_self().node;
  const std::vector<ClusterShard>& mapped = hooks.cluster_map()->shards;
  return mapped.empty() || std::ranges::any_of(mapped, [&](const ClusterShard& shard) {
           if (shard.primary().node != self || shard.slots.empty()) return false;
           const Shard* here = shards.find(shard.id);
           return here == nullptr || !here->serves();
         });
}

}  // namespace

bool needs_data(uint32_t flags, const Command& command) {
  if ((flags & (kWrite | kReadonly | kNoMandatoryKeys)) != 0) return true;
  if (command.spec.keys[0].find != KeySpec::kNone) return true;
  return std::ranges::any_of(command.subcommands, [](const auto& subcommand) {
    return needs_data(subcommand->spec.flags, *subcommand);
  });
}

bool may_write(uint32_t flags) {
  constexpr uint32_t kWritingScript = kNoMandatoryKeys | kMayReplicate;
  const bool script = (flags & kWritingScript) == kWritingScript;
  return (flags & kWrite) != 0 || (script && !mutant(Mutant::kScriptUnnumbered));
}

// --- where a command runs ---

Route Router::route_in_cluster(const Transaction* transaction, int db, const Command* command,
                               std::span<const std::string_view> args) {
  if (command != nullptr) command = command->called(args);
  Route route{.everywhere = true};
  if (command == nullptr || command->has(kOnAllShards)) return route;
  if (command->has(kOnShared)) return {.shard = shards_.of_slot(kSharedSlot), .slot = kSharedSlot};
  if (transaction != nullptr) db = transaction->database(db);
  if (transaction != nullptr && command->has(kRunsQueue)) {
    route.slot = transaction->slot();
    route.crosses_slots = transaction->crosses_slots();
    if (route.slot != Route::kNoSlot)
      route.shard = shards_.of_slot(static_cast<SlotId>(route.slot));
    return route;
  }
  return route_of_keys(db, *command, args);
}

// A device's name has a slot, for clients that go by slots. Who is where that is tells them whom to
// ask.
Route Router::route_to_device(const Command& container, std::span<const std::string_view> args) {
  Route route{.shard = shards_.only(), .everywhere = true};
  const Command* command = container.called(args);
  if (command == nullptr || !command->on_device() || args.size() < 3) return route;
  const Devices* devices = command->has(kOnWal) ? static_cast<Devices*>(hooks_.wal)
                                                : static_cast<Devices*>(hooks_.volumes);
  Device* here = devices == nullptr ? nullptr : devices->find_any(args[2]);
  if (!shards_.in_cluster()) return here == nullptr ? route : Route{.shard = &here->shard()};
  const int slot = slot_of(args[2]);
  if (here != nullptr) return {.shard = &here->shard(), .slot = slot};
  const ClusterShard* elsewhere = hooks_.cluster_map()->device(args[2]);
  const auto kind = command->has(kOnWal) ? DeviceRecord::kWal : DeviceRecord::kVolume;
  return elsewhere != nullptr && elsewhere->device.kind == kind ? Route{.slot = slot} : route;
}

std::vector<Shard*> Router::hosted_shards() const {
  std::vector<Shard*> all = shards_.all();
  visit_devices([&](DeviceRecord::Kind, const std::string&, Device& device) {
    if (shards_.in_cluster()) all.push_back(&device.shard());
  });
  return all;
}

Shard* Router::find_hosted(ShardId id) const {
  const std::vector<Shard*> all = hosted_shards();
  const auto found = std::ranges::find(all, id, &Shard::id);
  return found == all.end() ? nullptr : *found;
}

std::string Router::who_has_device(std::string_view name, int slot) const {
  const ClusterMap& map = *hooks_.cluster_map();
  const ClusterShard* device = map.device(name);
  const NodeRecord* primary = device == nullptr ? nullptr : map.node(device->primary().node);
  const bool other = primary != nullptr && primary->id != hooks_.cluster_self().node;
  if (!other || primary->resp_address.empty()) return std::string(errors::kNotServed);
  return errors::ask(slot, primary->resp_address);
}

Route Router::route_of_keys(int db, const Command& command,
                            std::span<const std::string_view> args) {
  Route route;
  const auto add = [&](SlotId slot) {
    if (route.slot == Route::kNoSlot) route.slot = slot;
    if (route.slot == slot) return;
    route.crosses_slots = true;
    const Shard* shard = shards_.serving(slot);
    if (shard == nullptr || shard != shards_.serving(static_cast<SlotId>(route.slot))) {
      route.crosses_shards = true;
    }
  };
  recycle(found_keys_);
  if (command.arity_ok(args.size()) && find_keys(command.spec, args, &found_keys_)) {
    for (const FoundKey& found : found_keys_) add(owning_slot(db, slot_of(args[found.index])));
    for (const KeySpec& spec : command.spec.keys) {
      if (spec.find != KeySpec::kRange || spec.has_keys()) continue;  // channels of a shard
      const auto behind = static_cast<int>(args.size()) + (spec.last < 0 ? spec.last + 1 : 0);
      const int last = spec.last < 0 ? behind - 1 : spec.last;
      for (int i = spec.first; i <= last; i += spec.step)
        add(slot_of(args[static_cast<size_t>(i)]));
    }
  }
  const bool script = command.has(kNoMandatoryKeys);
  if (db != 0 && (script || command.on_database())) add(database_slot(db));
  route.everywhere = script || route.slot == Route::kNoSlot;
  if (route.slot != Route::kNoSlot) route.shard = shards_.of_slot(static_cast<SlotId>(route.slot));
  return route;
}

// Of a group alone, any slot will do for a command without keys.
std::string Router::moved(const Route& route, const Command& command,
                          std::span<const std::string_view> args) const {
  if (command.on_device()) return who_has_device(args[2], route.slot);
  std::string address;
  if (route.shard != nullptr) {
    const ReplicaCore& core = route.shard->replica()->core();
    const Member& leader = core.leader();
    if (leader.valid() && leader != core.self()) address = hooks_.client_address(leader.node);
  }
  int slot = route.slot;
  if (slot == Route::kNoSlot) {
    std::vector<FoundKey> keys;
    find_keys(command.spec, args, &keys);
    slot = keys.empty() ? 0 : slot_of(args[keys[0].index]);
  }
  if (address.empty()) address = served_at(hooks_, static_cast<SlotId>(slot));
  if (address.empty()) return std::string(errors::kNotServed);
  return errors::moved(slot, address);
}

std::string Router::not_served(bool reads_backups, const Route& route, uint32_t flags,
                               const Command& command,
                               std::span<const std::string_view> args) const {
  if (!needs_data(flags, command) && !route.spans) return {};
  if (options_.mode == Mode::kCoordinator) {
    return "ERR this node is a coordinator and keeps no data; ask a storage node or a gateway";
  }
  if (route.crosses_slots) return std::string(errors::kCrossSlot);
  if (waits_for_move(flags, command, route)) return std::string(errors::kMoving);
  const bool writes = may_write(flags);
  const auto cannot_write = [](const Shard& shard) {
    return !shard.failed() && !shard.accepts_writes();
  };
  if (route.shard != nullptr || route.slot != Route::kNoSlot) {
    const bool may_be_backup = reads_backups && !route.spans;  // Only a primary can be a home.
    if (route.shard != nullptr && backup_answers(may_be_backup, route, flags)) return {};
    if (route.shard == nullptr || !route.shard->serves()) return moved(route, command, args);
    if (!writes || !cannot_write(*route.shard)) return {};
    const bool goes = route.shard->replica()->core().hands_over();
    if (!goes && copies_are_full(*route.shard)) return std::string(errors::kCopiesFull);
    return std::string(goes ? errors::kLeadsNext : errors::kNoReplicas);
  }
  // Without keys: whatever is served here.
  const Shard* first = shards_.first();
  const bool script = (flags & kNoMandatoryKeys) != 0;  // its commands are checked as they run
  if (first == nullptr || ((flags & kWrite) != 0 && !first->serves()) ||
      (!script && lacks_own_shard(hooks_, shards_))) {
    return std::string(errors::kNotServed);
  }
  const bool stopped = writes && std::ranges::any_of(shards_.served(), [&](const Shard* shard) {
                         return cannot_write(*shard);
                       });
  return stopped ? std::string(errors::kNoReplicas) : std::string();
}

// A single server may have swapped empty databases before it became a shard. Nothing in a cluster
// follows such a map.
std::string Router::refusal_of_database(const Route& route, int db) const {
  if (route.slot == Route::kNoSlot || route.shard == nullptr) return {};
  Keyspace& keyspace = route.shard->keyspace();
  if (keyspace.size(static_cast<DbId>(db)) > 0) return {};
  if (keyspace.physical(db) == db) return {};
  return "ERR database " + std::to_string(db) +
         " was swapped before this server joined a cluster: use another one";
}

// --- shards without a majority ---

const std::vector<Shard*>& Router::find_stranded() {
  if (mutant(Mutant::kWaitBehindStuckShard)) return stranded_;
  stranded_ = hosted_shards();
  std::erase_if(stranded_, [](const Shard* shard) {
    return !shard->serves() || shard->failed() || shard->accepts_writes() ||
           shard->replica()->core().hands_over();
  });
  return stranded_;
}

std::string_view Router::refusal_if_stranded(uint32_t flags, const Command& command,
                                             const Route& route) const {
  const bool keyless = route.shard == nullptr && route.slot == Route::kNoSlot;
  // Members whose disks are full still confirm reads, and writes are refused with that reason.
  const bool concerned = std::ranges::any_of(stranded_, [&](const Shard* shard) {
    return shard->serves() && (keyless || shard == route.shard) && !copies_are_full(*shard);
  });
  if (!concerned || !needs_data(flags, command)) return {};
  return "CLUSTERDOWN Most copies of a shard do not answer; 'holdfast status' names their nodes";
}

// --- slots and primaries that change ---

bool Router::awaits_primary(bool reads_backups, uint32_t flags, const Command& command,
                            const Route& route) const {
  const auto hands_over = [](const Shard& shard) {
    return shard.serves() && !shard.failed() && shard.replica()->core().hands_over();
  };
  Shard* shard = route.shard;
  const bool goes = shard != nullptr ? hands_over(*shard)
                                     : route.slot == Route::kNoSlot && shards_.any(hands_over);
  if (!goes && (shard == nullptr || shard->serves() || shard->failed())) return false;
  if (route.crosses_slots || !needs_data(flags, command)) return false;
  if (goes) return may_write(flags);
  const ReplicaCore& core = shard->replica()->core();
  const bool known = core.leader().valid() && core.leader() != core.self();
  return !known && !backup_answers(reads_backups, route, flags);
}

bool Router::waits_for_move(uint32_t flags, const Command& command, const Route& route) const {
  if (!shards_.in_cluster() || mutant(Mutant::kServeGiven)) return false;
  const auto gives = [](Shard& shard) {
    return shard.serves() && shard.keyspace().catalog().holdings().part.role == MovePart::kGives;
  };
  if (route.slot == Route::kNoSlot) return needs_data(flags, command) && shards_.any(gives);
  return route.shard != nullptr &&
         (route.shard->keyspace().hides(static_cast<SlotId>(route.slot)) ||
          (route.keyless && gives(*route.shard)));
}

// Clients add the keys of a node that leads any shard to those of the other primaries. Lettuce
// scans a replica in place of its primary, and sends no READONLY first.
std::optional<std::vector<Shard*>> Router::shards_to_list(bool reads_backups,
                                                          std::string_view library) const {
  std::vector<Shard*> listed = shards_.served();
  const bool replaces_primary = !reads_backups && library.starts_with("Lettuce");
  if (!(reads_backups || replaces_primary) || !shards_.in_cluster() || !hooks_.cluster_map) {
    return listed;
  }
  const ClusterMap& map = *hooks_.cluster_map();
  const Member self = hooks_.cluster_self();
  const ClusterShard* followed = map.shard_followed(self);
  if (map.leads_any_shard(self) || (replaces_primary && followed == nullptr)) return listed;
  for (const ClusterShard& shard : map.shards) {
    const bool counts =
        replaces_primary ? shard.primary() == followed->primary() : shard.record.active.has(self);
    if (shard.slots.empty() || !counts) continue;
    Shard* copy = shards_.find(shard.id);
    if (copy != nullptr && copy->serves()) continue;
    if (copy == nullptr || !copy->shows_committed()) return std::nullopt;
    listed.push_back(copy);
  }
  return listed;
}

bool Router::may_look_everywhere(const Command& command, bool* looks) const {
  if (!needs_data(command.spec.flags, command)) return true;
  *looks = true;
  if (lacks_own_shard(hooks_, shards_)) return false;
  return std::ranges::all_of(shards_.served(), [&command](const Shard* shard) {
    return shard->holds_lease() && !(command.has(kWrite) && shard->failed());
  });
}

}  // namespace holdfast

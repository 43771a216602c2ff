// Server: how its clients meet memory.limit (memory_limit.h): they wait for room, and for values
// that have to be read back from the device.
#include <algorithm>

#include "base/text/parse_number.h"
#include "base/text/plain_text.h"
#include "replica/devices/volume.h"
#include "server/metrics/memory_report.h"
#include "server/server.h"
#include "store/parts/in_parts.h"

namespace holdfast {
namespace {

constexpr int64_t kVolumesBudgetUs = 1000;
constexpr uint64_t kVolumesShare = 4;  // of the limit, and beside it: what volumes may remember

// With this much in its allocators, a process comes near its bound on resident memory.
uint64_t trim_mark(uint64_t limit) { return limit + limit / 8 + (16 << 20); }

// What a checkpoint has still to write, stays.
void cool_volumes(const Volumes& volumes, uint64_t bytes) {
  const auto count = volumes.count();
  volumes.visit([bytes, count](const std::string&, Volume& volume) {
    if (volume.shard().failed()) return;
    volume.shard().cold_values().cool(bytes / count,
                                      kVolumesBudgetUs / static_cast<int64_t>(count));
  });
}

// Whether a value may be read before its turn. Too much of that would be forgotten again before it
// is used. The values on their way are taken to be as large as this one.
bool fits_ahead(const Shards& shards, const Object& object, uint64_t memory_limit) {
  constexpr uint64_t kAheadShare = 16;  // of the limit
  if (memory_limit == 0) return true;
  const uint64_t values = 1 + shards.sum([](Shard& s) { return s.cold_values().fetching(); });
  return values * object.cold_size().bytes <= memory_limit / kAheadShare;
}

// SET and the deletions need no value, unless they are to return it or to compare it.
bool asks_for_string(const Command& command, std::span<const std::string_view> args) {
  const std::string_view name = command.full_name;
  if (name != "set") return name == "delifeq" || (name == "delex" && args.size() > 2);
  return args.size() > 3 && std::ranges::any_of(args.subspan(3), [](std::string_view option) {
           return equals_ignoring_case(option, "get") ||
                  equals_ignoring_case(option.substr(0, 2), "if");
         });
}

// A list or stream of moderate size comes back whole, like any other value. True: it has to.
bool fetch_pages(Keyspace& keyspace, const Object& object, const Server::Waker& waker,
                 bool only_counts) {
  const Parts* pages = pages_of(object, keyspace.limits());
  if (pages == nullptr) return false;
  const std::vector<Part*> cold = keyspace.parts().cold_pages_if_short(*pages);
  if (!cold.empty() && !only_counts) keyspace.parts().fetch_all(cold, waker());
  return !cold.empty();
}

}  // namespace

size_t Server::fetch_values(Session& session, const Command* command,
                            std::span<const std::string_view> args, bool waits) {
  if (command != nullptr) command = command->called(args);
  if (command != nullptr && command->has(kOnVolume)) {
    return fetch_blocks(session, *command, args, waits);
  }
  if (command == nullptr) return 0;
  const Waker waker = waits ? Waker([&] { return value_for(session); }) : nullptr;
  return fetch_values(session.settings.db, *command, args, waker, memory_.makes_room());
}

size_t Server::fetch_values(int db, const Command& command, std::span<const std::string_view> args,
                            const Waker& waker, bool only_counts) {
  const bool waits = waker != nullptr;
  const bool of_collections = !command.reads_values && command.full_name == "object|encoding";
  if (!command.reads_values && !of_collections && !asks_for_string(command, args)) return 0;
  std::vector<FoundKey> keys;
  if (!command.arity_ok(args.size()) || !find_keys(command.spec, args, &keys)) return 0;
  const DbId physical = shards_.physical(db);
  size_t wanted = 0;
  for (const FoundKey& found : keys) {
    const KeyRef key = shards_.key(args[found.index]);
    Shard* shard = shards_.of_key(db, key);
    if (shard == nullptr) continue;
    if (!waits && shard->cold_values().fetching() >= ColdValues::kMaxAhead) continue;
    const Object* object = shard->keyspace().find(physical, key);
    if (object != nullptr && waits && command.walks_pages) {
      wanted += fetch_pages(shard->keyspace(), *object, waker, only_counts) ? 1 : 0;
    }
    if (object == nullptr || !object->cold()) continue;
    if (of_collections && !object->is_collection()) continue;
    if (command.reads_length && object->cold_size().length > 0) continue;
    if (!waits && !fits_ahead(shards_, *object, options_.memory_limit)) continue;
    if (waits) memory_.want(*object);
    ++wanted;
    if (only_counts) continue;
    shard->cold_values().fetch(physical, key, *object, waits ? waker() : nullptr);
  }
  return wanted;
}

std::function<void()> Server::value_for(const Session& session) {
  return lifetime_.guard([this, id = session.id()] {
    if (Session* waiter = this->session(id)) waiter->value_arrived();
  });
}

// fetch_values() for a volume. If the arguments are wrong, the command says so itself.
size_t Server::fetch_blocks(const Session& session, const Command& command,
                            std::span<const std::string_view> args, bool waits) {
  if (!waits || !command.arity_ok(args.size()) || args.size() < 5) return 0;
  Volume* volume = hooks_.volumes == nullptr ? nullptr : hooks_.volumes->find(args[2]);
  if (volume == nullptr) return 0;
  uint64_t offset = 0, size = args[4].size();
  if (parse_number(args[3], &offset) != std::errc()) return 0;
  if (command.spec.name != "write" && parse_number(args[4], &size) != std::errc()) return 0;
  if (offset > volume->bytes() || size > volume->bytes() - offset) return 0;
  if (size > (command.spec.name == "zero" ? UINT32_MAX : Volume::kMostAtOnce)) return 0;
  return volume->prepare(offset, size, command.has(kWrite), value_for(session)) ? 0 : 1;
}

MemoryLimit::Host Server::memory_host() {
  const auto used = [this](uint64_t exact_above) -> MemoryLimit::Used {
    const uint64_t all = hooks_.used_bytes();
    const uint64_t padding = hooks_.malloc_padding ? hooks_.malloc_padding() : 0;
    if (all + padding <= exact_above) return {all, all, padding};
    // The allocator keeps free pages for a fixed time, so fast writes leave many of them.
    if (hooks_.trim_memory) hooks_.trim_memory(trim_mark(options_.memory_limit));
    const WorkMemory work = work_memory(*this);
    const uint64_t most = options_.memory_limit / kVolumesShare;
    if (hooks_.volumes != nullptr && work.volumes > most) {
      cool_volumes(*hooks_.volumes, work.volumes - most);
    }
    return {all, all - std::min(all, work.work()), padding};
  };
  return {used, [this](uint64_t data) { compaction_.look(data); }, [this] { return follows(); },
          hooks_.ask_to_evict};
}

}  // namespace holdfast

// What the server's memory is spent on, as far as it knows: one account for INFO memory, MEMORY
// STATS and MEMORY DOCTOR. Pure function of the server.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/process.h"

namespace holdfast {

class Server;
class Shards;

struct DatabaseMemory {
  int number = 0;  // logical
  uint64_t keys = 0;
  uint64_t tables = 0;  // bytes of its tables and expiry heaps
};

// What the server works with, beside the data: memory.limit is not about it. Each part has a bound
// of its own, and gives back what it does not need.
struct WorkMemory {
  uint64_t logs = 0;  // newest entries, which other members may want
  uint64_t checkpoints =
      0;  // lists of changed keys; large images and groups on their way to the device
  uint64_t buffers = 0;  // of clients
  uint64_t devices = 0;  // newest records of WAL devices, and
  uint64_t volumes = 0;  // what volumes remember
  uint64_t scripts = 0;  // of Lua

  uint64_t work() const { return logs + checkpoints + buffers + devices + volumes + scripts; }
};

// Cheap: it is asked for all the time while there is a limit.
WorkMemory work_memory(Server& server);

struct MemoryReport : WorkMemory {
  uint64_t used = 0;  // allocated
  uint64_t peak = 0;
  uint64_t limit = 0;    // memory.limit; 0: it is not set
  uint64_t bound = 0;    // of resident memory, under that limit or the default one; 0: none
  bool full = false;     // The limit is reached, and nothing can be freed.
  uint64_t startup = 0;  // before any data was loaded
  uint64_t clients = 0;
  uint64_t feeds = 0;    // their streams, which are data
  uint64_t indexes = 0;  // for searches; they are data too
  uint64_t tables = 0;
  uint64_t keys = 0;
  uint64_t process_resident = 0;
  AllocatorUsage allocator;
  std::vector<DatabaseMemory> databases;  // that hold keys

  // All that is not keys and values.
  uint64_t overhead() const { return startup + clients + work() - buffers + tables; }
  uint64_t dataset() const { return used > overhead() ? used - overhead() : 0; }
  double dataset_percent() const;
  double peak_percent() const;
  // Resident memory of the process to what is allocated.
  double fragmentation() const;
};

MemoryReport memory_report(Server& server);

// Logged by all shards and not committed.
uint64_t uncommitted_bytes(const Shards& shards);

// Advice for people, a line each; never empty.
std::string memory_advice(const MemoryReport& report);

double ratio(uint64_t a, uint64_t b);     // 0 when b is 0
std::string human_bytes(uint64_t bytes);  // "1.50M", as Redis writes it

}  // namespace holdfast

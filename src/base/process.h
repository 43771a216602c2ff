// What the operating system says of this process and machine: for INFO and the log. Layers above
// take these figures through hooks, so that a simulated server does not show the machine it runs
// on.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace holdfast {

struct ProcessUsage {
  uint64_t resident_bytes = 0;
  double system_seconds = 0;
  double user_seconds = 0;
};

// What does not change while the process lives.
struct ProcessFacts {
  int64_t id = 0;
  uint64_t machine_memory_bytes = 0;
  uint64_t usable_memory_bytes = 0;  // less where a container or a service has a limit
  std::string operating_system;      // "Linux 6.1.0 x86_64"
  std::string executable;
};

struct AllocatorUsage {
  uint64_t allocated = 0;  // handed out
  uint64_t active = 0;     // in pages that hold something handed out
  uint64_t resident = 0;   // in pages taken from the kernel
};

ProcessUsage process_usage();
ProcessFacts process_facts();
// The processors that this process may run on, or less if the quota of its control group, or of one
// above it, is less: a container that is limited to half a processor gets 0.5. `root` is where the
// system's files are, another place in tests.
double usable_processors(const std::string& root = "");

// Tells the service manager, if one waits for it: "READY=1". As sd_notify(3) of systemd does.
void tell_service_manager(std::string_view state);

}  // namespace holdfast

// See process.h.
#include "base/process.h"

#include <sched.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <limits>
#include <sstream>
#include <thread>
#include <vector>

namespace holdfast {
namespace {

double seconds(const timeval& time) { return double(time.tv_sec) + double(time.tv_usec) / 1e6; }

uint64_t resident_bytes() {
  unsigned long long total = 0, resident = 0;
  if (std::FILE* file = std::fopen("/proc/self/statm", "r")) {
    if (std::fscanf(file, "%llu %llu", &total, &resident) != 2) resident = 0;
    std::fclose(file);
  }
  return resident * static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
}

// The directories of the control groups that this process is in, and of those above them: the
// limits in all of them hold. `controller`: "cpu", "memory". Of version 1 each controller has a
// tree of its own, of version 2 all share one.
//
// A container may see its own group as the top of the tree, but be told its place in the whole one:
// then some of these do not exist.
std::vector<std::string> control_groups(const std::string& controller, const std::string& root) {
  std::vector<std::string> all;
  std::ifstream groups(root + "/proc/self/cgroup");  // number:controllers:path
  for (std::string line; std::getline(groups, line);) {
    std::istringstream fields(line);
    std::string number, controllers, path;
    std::getline(std::getline(std::getline(fields, number, ':'), controllers, ':'), path);
    std::string top = root + "/sys/fs/cgroup";
    if (!controllers.empty()) {
      if (("," + controllers + ",").find("," + controller + ",") == std::string::npos) continue;
      top += "/" + controller;
    }
    for (; path.starts_with("/"); path.erase(path.rfind('/'))) all.push_back(top + path);
    all.push_back(top);
  }
  return all;
}

// In processors. Version 2 has both numbers in one file, or "max"; version 1 has a file for each,
// or -1.
double quota_of(const std::string& group) {
  double quota = 0, period = 0;
  std::ifstream both(group + "/cpu.max");
  if (!(both >> quota >> period)) {
    std::ifstream(group + "/cpu.cfs_quota_us") >> quota;
    std::ifstream(group + "/cpu.cfs_period_us") >> period;
  }
  return quota > 0 && period > 0 ? quota / period : std::numeric_limits<double>::infinity();
}

double allowed_processors() {
  cpu_set_t set;
  if (sched_getaffinity(0, sizeof set, &set) == 0) return CPU_COUNT(&set);
  return std::thread::hardware_concurrency();  // more than the set can tell
}

uint64_t machine_memory_bytes() {
  return static_cast<uint64_t>(sysconf(_SC_PHYS_PAGES)) *
         static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
}

uint64_t usable_memory_bytes() {
  uint64_t usable = machine_memory_bytes();
  for (const std::string& group : control_groups("memory", "")) {
    for (const char* name : {"/memory.max", "/memory.limit_in_bytes"}) {  // of either version
      uint64_t most = 0;
      if (std::ifstream(group + name) >> most) usable = std::min(usable, most);  // or it is "max"
    }
  }
  return usable;
}

std::string operating_system() {
  utsname name{};
  if (uname(&name) != 0) return "unknown";
  return std::string(name.sysname) + " " + name.release + " " + name.machine;
}

std::string executable_path() {
  char path[PATH_MAX];
  const ssize_t size = readlink("/proc/self/exe", path, sizeof path);
  return size < 0 ? std::string() : std::string(path, static_cast<size_t>(size));
}

}  // namespace

ProcessUsage process_usage() {
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  return {resident_bytes(), seconds(usage.ru_stime), seconds(usage.ru_utime)};
}

ProcessFacts process_facts() {
  return {getpid(), machine_memory_bytes(), usable_memory_bytes(), operating_system(),
          executable_path()};
}

double usable_processors(const std::string& root) {
  double least = allowed_processors();
  for (const std::string& group : control_groups("cpu", root)) {
    least = std::min(least, quota_of(group));
  }
  return least;
}

void tell_service_manager(std::string_view state) {
  const char* name = std::getenv("NOTIFY_SOCKET");
  sockaddr_un address{};
  const std::string_view path = name == nullptr ? "" : name;
  if (path.empty() || path.size() >= sizeof address.sun_path) return;
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, path.size());
  if (path[0] == '@') address.sun_path[0] = '\0';  // an abstract name
  const int socket = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (socket < 0) return;
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size());
  // Nothing is lost if nobody listens: the manager then says that it waits in vain.
  sendto(socket, state.data(), state.size(), MSG_NOSIGNAL,
         reinterpret_cast<const sockaddr*>(&address), size);
  ::close(socket);
}

}  // namespace holdfast

// Quotas of control groups, read from files as systems have them.
#include "base/process.h"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>

#include "tests/support/scratch_directory.h"

namespace holdfast::usable_processors_test {
namespace {

struct System {
  void file(const std::string& path, const std::string& text) const {
    const std::filesystem::path at = root.path() + path;
    std::filesystem::create_directories(at.parent_path());
    std::ofstream(at) << text;
  }
  double usable() const { return usable_processors(root.path()); }

  ScratchDirectory root;
  const double all = usable();  // there are no groups yet
};

TEST_CASE("usable processors: all, without a quota or with one that is larger") {
  const System s;
  CHECK(s.all >= 1);
  s.file("/proc/self/cgroup", "0::/user.slice\n");
  s.file("/sys/fs/cgroup/user.slice/cpu.max", "max 100000\n");
  CHECK(s.usable() == s.all);
  s.file("/sys/fs/cgroup/user.slice/cpu.max", "900000000 100000\n");
  CHECK(s.usable() == s.all);
}

TEST_CASE("usable processors: the least quota of a group and those above it") {
  const System s;
  s.file("/proc/self/cgroup", "0::/pod/server\n");
  s.file("/sys/fs/cgroup/pod/server/cpu.max", "75000 100000\n");
  CHECK(s.usable() == 0.75);
  s.file("/sys/fs/cgroup/pod/cpu.max", "50000 100000\n");
  CHECK(s.usable() == 0.5);
}

TEST_CASE("usable processors: a container that sees its own group as the top") {
  const System s;
  s.file("/proc/self/cgroup", "0::/\n");
  s.file("/sys/fs/cgroup/cpu.max", "50000 100000\n");
  CHECK(s.usable() == 0.5);
}

TEST_CASE("usable processors: version 1, in a container that is told its place outside") {
  const System s;
  s.file("/proc/self/cgroup", "5:memory:/docker/1f\n4:cpu,cpuacct:/docker/1f\n0::/\n");
  s.file("/sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n");
  s.file("/sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n");
  CHECK(s.usable() == s.all);
  s.file("/sys/fs/cgroup/cpu/cpu.cfs_quota_us", "25000\n");
  CHECK(s.usable() == 0.25);
}

}  // namespace
}  // namespace holdfast::usable_processors_test

// What file systems and kernels lack, and copies of files.
#include "base/io/real_disk.h"

#include <doctest/doctest.h>
#include <fcntl.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/fs.h>
#include <linux/io_uring.h>
#include <linux/seccomp.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <span>
#include <thread>

#include "base/io/thread_writer.h"
#include "tests/support/scratch_directory.h"
#include "tests/support/worlds.h"

namespace holdfast::real_disk_test {
namespace {

constexpr uint64_t kSize = 64 * kBlock;

std::unique_ptr<File> open(const std::string& path) {
  RealDisk disk;
  auto file = disk.open(path, {.create = true, .direct = true});
  REQUIRE(file.ok());
  return std::move(file.value());
}

AlignedBuffer filled(size_t size, char byte) {
  AlignedBuffer buffer(size);
  std::ranges::fill(buffer.span(), byte);
  return buffer;
}

bool holds(File& file, uint64_t offset, uint64_t size, char byte) {
  AlignedBuffer read(size);
  return file.read_at(offset, read.span()).ok() &&
         std::ranges::all_of(read.span(), [byte](char c) { return c == byte; });
}

// Filters the system calls of this thread and of those that it starts.
bool install(std::span<sock_filter> rules) {
  const sock_fprog all{static_cast<uint16_t>(rules.size()), rules.data()};
  return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
         prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &all) == 0;
}

// Makes `call` fail unless its argument at `index` is zero.
bool refuse(uint32_t call, uint32_t index, uint32_t error_number) {
  const auto argument =
      static_cast<uint32_t>(offsetof(seccomp_data, args) + index * sizeof(uint64_t));
  sock_filter rules[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 3),
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, argument),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, 0, 1, 0),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | error_number),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
  };
  return install(rules);
}

Status write_block(File& file, Reactor& reactor) {
  const auto writer = std::move(file.open_writer(reactor).value());
  CHECK(dynamic_cast<ThreadWriter*>(writer.get()) != nullptr);
  Status written = Status::unavailable("not yet");
  writer->write(kBlock, filled(kBlock, 'x'), [&written](Status status) { written = status; });
  writer->drain();
  return written;
}

// For this thread, and those that it starts: no flags of pwritev2() (before Linux 4.7, gVisor), no
// fallocate() (ext2, ext3), no question what io_uring can do (Linux 5.1 to 5.5).
bool know_less() {
  constexpr auto kCall = static_cast<uint32_t>(offsetof(seccomp_data, nr));
  const auto argument = [](size_t i) {
    return static_cast<uint32_t>(offsetof(seccomp_data, args) + i * sizeof(uint64_t));
  };
  constexpr uint32_t kUnsupported = SECCOMP_RET_ERRNO | EOPNOTSUPP;
  sock_filter rules[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, kCall),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fallocate, 6, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_pwritev2, 0, 2),
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, argument(5)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, 0, 4, 3),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_io_uring_register, 0, 3),
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, argument(1)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, IORING_REGISTER_PROBE, 2, 1),
      BPF_STMT(BPF_RET | BPF_K, kUnsupported),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EINVAL),
  };
  return install(rules);
}

}  // namespace

TEST_CASE("real disk: what the kernel does not know is done another way") {
  const ScratchDirectory scratch;
  std::thread([&scratch] {
    if (!know_less()) {
      MESSAGE("no filter of system calls here");
      return;
    }
    RealWorld world;
    const auto file = open(scratch.file("store"));
    CHECK(file->reserve(kSize + 3 * kBlock).ok());
    CHECK(file->size().value() == kSize + 3 * kBlock);
    CHECK(holds(*file, 0, kSize + 3 * kBlock, '\0'));
    CHECK(write_block(*file, world.reactor).message().empty());
    CHECK(holds(*file, kBlock, kBlock, 'x'));
  }).join();
}

TEST_CASE("real disk: without RWF_DSYNC a write is done only when a flush has succeeded") {
  const ScratchDirectory scratch;
  std::thread([&scratch] {
    if (!refuse(SYS_preadv2, 5, EOPNOTSUPP) || !refuse(SYS_pwritev2, 5, EOPNOTSUPP)) {
      MESSAGE("no filter of system calls here");
      return;
    }
    RealWorld world;
    const auto file = open(scratch.file("store"));
    CHECK(write_block(*file, world.reactor).message().empty());
    CHECK(holds(*file, kBlock, kBlock, 'x'));
    CHECK(refuse(SYS_fdatasync, 0, EIO));
    CHECK(write_block(*file, world.reactor).message().starts_with("sync "));
  }).join();
}

TEST_CASE("real disk: a copy gets the room that it lacks") {
  const ScratchDirectory scratch;
  const std::string path = scratch.file("original");
  const auto file = open(path);
  REQUIRE(file->write_at(0, filled(kSize, 'x').span()).ok());
  CHECK(file->first_hole(0).value() == kSize);

  const int other = ::open(path.c_str(), O_RDWR);
  REQUIRE(other >= 0);
  const int punched =
      ::fallocate(other, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 8 * kBlock, 4 * kBlock);
  if (punched == 0) {
    const auto sparse = open(path);
    CHECK(sparse->first_hole(0).value() == 8 * kBlock);
    CHECK(sparse->first_hole(9 * kBlock).value() == 9 * kBlock);
    CHECK(sparse->reserve(kSize).ok());
    CHECK(sparse->first_hole(0).value() == kSize);
    CHECK(holds(*sparse, 8 * kBlock, 4 * kBlock, '\0'));
    CHECK(holds(*sparse, 12 * kBlock, kSize - 12 * kBlock, 'x'));
  }

  const auto copy = open(scratch.file("copy"));
  const int clone = ::open(scratch.file("copy").c_str(), O_RDWR);
  if (::ioctl(clone, FICLONE, other) == 0) {  // btrfs and XFS have shared blocks
    CHECK(copy->first_hole(0).value() == 0);
    CHECK(copy->reserve(kSize).ok());
    CHECK(copy->first_hole(0).value() == kSize);
    CHECK(holds(*copy, 0, 8 * kBlock, 'x'));
  }
  ::close(clone);
  ::close(other);
}

TEST_CASE("real disk: room that is reserved on tmpfs is no hole") {
  const int fd = ::memfd_create("data", 0);
  REQUIRE(fd >= 0);
  const auto file = RealDisk().open("/proc/self/fd/" + std::to_string(fd), {});
  REQUIRE(file.ok());
  REQUIRE(file.value()->truncate(kSize).ok());
  CHECK(file.value()->first_hole(0).value() == 0);
  REQUIRE(file.value()->reserve(kSize).ok());
  CHECK(file.value()->first_hole(0).value() == kSize);
  ::close(fd);
}

}  // namespace holdfast::real_disk_test

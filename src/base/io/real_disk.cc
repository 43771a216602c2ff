// See real_disk.h and disk.h.
#include "base/io/real_disk.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <future>
#include <new>
#include <optional>
#include <thread>

#include "base/io/direct_io.h"
#include "base/io/thread_writer.h"
#include "base/io/uring_writer.h"
#include "base/reactor/libevent_reactor.h"
#include "base/reactor/reactor_scope.h"

namespace holdfast {
namespace {

constexpr mode_t kFileMode = 0640;
constexpr mode_t kDirectoryMode = 0750;

std::string at(const char* verb, const std::string& path, uint64_t offset) {
  return std::string(verb) + " " + path + " at " + std::to_string(offset);
}

// A part of a file that has no room of its own on the medium, so that a full device could not take
// a write to it: a copy may have holes, or share blocks with its original (reflinks, snapshots).
struct Lacking {
  uint64_t offset, size;
  bool shared;  // else a hole
};

// Whether writing to what SEEK_HOLE finds would gain any room. tmpfs calls reserved room a hole
// until it is written. ZFS reserves nothing, and compresses zeros into holes again.
bool holes_lack_room(int fd) {
  constexpr int64_t kZfsMagic = 0x2fc12fc1;
  struct statfs system{};
  struct stat file{};
  if (::fstatfs(fd, &system) != 0 || ::fstat(fd, &file) != 0) return true;
  if (system.f_type == TMPFS_MAGIC) return file.st_blocks * S_BLKSIZE < file.st_size;
  return system.f_type != kZfsMagic;
}

std::optional<Lacking> next_hole(int fd, uint64_t offset, uint64_t end) {
  if (!holes_lack_room(fd)) return {};
  const off_t hole = ::lseek(fd, static_cast<off_t>(offset), SEEK_HOLE);
  if (hole < 0 || static_cast<uint64_t>(hole) >= end) return {};
  const off_t data = ::lseek(fd, hole, SEEK_DATA);
  const uint64_t until = data < 0 ? end : std::min(end, static_cast<uint64_t>(data));
  return Lacking{static_cast<uint64_t>(hole), until - static_cast<uint64_t>(hole), false};
}

// The first at or behind `offset`; none, too, where the file system cannot tell.
std::optional<Lacking> next_lacking(int fd, uint64_t offset, uint64_t end) {
  constexpr uint32_t kExtents = 64;  // at a time
  alignas(fiemap) std::array<char, sizeof(fiemap) + kExtents * sizeof(fiemap_extent)> memory;
  while (offset < end) {
    memory.fill(0);
    auto* const map = new (memory.data()) fiemap;
    map->fm_start = offset;
    map->fm_length = end - offset;
    map->fm_extent_count = kExtents;
    if (::ioctl(fd, FS_IOC_FIEMAP, map) != 0) return next_hole(fd, offset, end);
    if (map->fm_mapped_extents == 0) return Lacking{offset, end - offset, false};
    for (uint32_t i = 0; i < map->fm_mapped_extents; ++i) {
      const fiemap_extent& extent = map->fm_extents[i];
      const uint64_t from = std::min<uint64_t>(end, extent.fe_logical);
      const uint64_t until = std::min<uint64_t>(end, extent.fe_logical + extent.fe_length);
      if (from > offset) return Lacking{offset, from - offset, false};
      if ((extent.fe_flags & FIEMAP_EXTENT_SHARED) != 0) {
        return Lacking{offset, until - offset, true};
      }
      offset = until;
    }
  }
  return {};
}

// Where a file system has no RWF_DSYNC, io_uring fails the write or drops the flag in silence. A
// read meets the same check in the kernel as a write, and changes nothing.
bool supports_write_flags(int fd) {
  char byte = 0;
  const iovec part{&byte, 1};
  return ::preadv2(fd, &part, 1, 0, RWF_DSYNC) >= 0 || errno != EOPNOTSUPP;
}

class RealFile final : public File {
 public:
  RealFile(std::string path, int fd, bool write_through)
      : path_(std::move(path)), fd_(fd), write_through_(write_through) {
    const bool by_itself = (::fcntl(fd, F_GETFL) & O_DSYNC) != 0;
    if (write_through && !by_itself) write_flags_ = RWF_DSYNC;
  }
  ~RealFile() override {
    await_ahead();
    ::close(fd_);
  }
  RealFile(const RealFile&) = delete;
  RealFile& operator=(const RealFile&) = delete;

  Status read_at(uint64_t offset, std::span<char> out) override {
    await_ahead();
    return read_now(offset, out);
  }

  Status fill(uint64_t offset, AlignedBuffer* out) override {
    const std::optional<Status> read = await_ahead();
    if (!read || offset != ahead_offset_ || out->size() != ahead_buffer_.size()) {
      return read_now(offset, out->span());
    }
    std::swap(*out, ahead_buffer_);
    return *read;
  }

  void will_read(uint64_t offset, size_t size) override {
    await_ahead();
    if (ahead_buffer_.size() != size) ahead_buffer_ = AlignedBuffer::uninitialized(size);
    if (size == 0) return;
    ahead_offset_ = offset;
    // In two halves: a device is faster with more than one read to do.
    const std::span<char> all = ahead_buffer_.span();
    const size_t half = round_up(size / 2, kBlock);
    const auto begin = [&](size_t from, size_t count) {
      return std::async(std::launch::async,
                        [this, at = offset + from, part = all.subspan(from, count)] {
                          return read_now(at, part);
                        });
    };
    ahead_ = {begin(0, half), begin(half, size - half)};
  }

  Status write_at(uint64_t offset, std::span<const char> data) override {
    if (poisoned_) return poisoned();
    bool again = false;
    while (!data.empty()) {
      const iovec part{const_cast<char*>(data.data()), data.size()};
      const ssize_t put = ::pwritev2(fd_, &part, 1, static_cast<off_t>(offset), write_flags_);
      if (put < 0 && (errno == EINTR || without_direct(fd_, errno, &again))) continue;
      if (put < 0 && errno == EOPNOTSUPP && write_flags_ != 0) {
        write_flags_ = 0;  // not every kernel, nor what stands in for one, knows such writes
        syncs_ = true;
        continue;
      }
      if (put < 0) {
        const int error_number = errno;
        if (write_through_ && error_number == EIO) poisoned_ = true;
        return Status::from_errno(at("write", path_, offset), error_number);
      }
      data = data.subspan(static_cast<size_t>(put));
      offset += static_cast<uint64_t>(put);
    }
    return syncs_ ? sync() : Status();
  }

  Status sync() override {
    if (poisoned_) return poisoned();
    // fdatasync also flushes a changed size: all that is needed to read the data back.
    if (::fdatasync(fd_) == 0) return {};
    const int error_number = errno;
    poisoned_ = true;
    return Status::from_errno("sync " + path_, error_number);
  }

  Status truncate(uint64_t size) override {
    if (poisoned_) return poisoned();
    whole_from_ = UINT64_MAX;
    if (::ftruncate(fd_, static_cast<off_t>(size)) == 0) return {};
    return Status::from_errno(at("truncate", path_, size), errno);
  }

  Status reserve(uint64_t size) override {
    if (poisoned_) return poisoned();
    const Result<uint64_t> now = this->size();
    if (!now.ok()) return now.status();
    if (size <= now.value()) return take_lacking(size);
    Status status = take_room(now.value(), size - now.value());
    if (status.ok()) return status;
    // What a failed attempt took is given back: the space is short, others need it.
    [[maybe_unused]] const int shortened = ::ftruncate(fd_, static_cast<off_t>(now.value()));
    return status;
  }

  Result<uint64_t> size() override {
    struct stat info{};
    if (::fstat(fd_, &info) != 0) return Status::from_errno("size of " + path_, errno);
    if (!S_ISBLK(info.st_mode)) return static_cast<uint64_t>(info.st_size);
    uint64_t bytes = 0;
    if (::ioctl(fd_, BLKGETSIZE64, &bytes) != 0) {
      return Status::from_errno("size of device " + path_, errno);
    }
    return bytes;
  }

  Result<uint64_t> first_hole(uint64_t offset) override {
    Result<uint64_t> end = size();
    if (!end.ok() || offset >= whole_from_) return end;
    const std::optional<Lacking> part = next_lacking(fd_, offset, end.value());
    if (part) return part->offset;
    whole_from_ = offset;
    return end;
  }

  bool removed() override {
    struct stat named{}, open{};
    if (::stat(path_.c_str(), &named) != 0) return errno == ENOENT || errno == ENOTDIR;
    if (::fstat(fd_, &open) != 0) return false;
    return named.st_ino != open.st_ino || named.st_dev != open.st_dev;
  }

  // By a copy of the descriptor: a lock of flock() is gone with the last use of what it was taken
  // on.
  Result<std::unique_ptr<BlockWriter>> open_writer(Reactor& reactor) override {
    const int fd = ::fcntl(fd_, F_DUPFD_CLOEXEC, 0);
    if (fd < 0) return Status::from_errno("open " + path_, errno);
    auto* scope = dynamic_cast<ReactorScope*>(&reactor);  // a writer ends with its owner anyway
    auto* loop = dynamic_cast<LibeventReactor*>(scope != nullptr ? &scope->real() : &reactor);
    if (loop != nullptr && std::getenv("HOLDFAST_NO_URING") == nullptr &&
        supports_write_flags(fd)) {
      if (auto writer = UringWriter::create(*loop, fd, path_)) {
        return std::unique_ptr<BlockWriter>(std::move(writer));
      }
    }
    return std::unique_ptr<BlockWriter>(
        std::make_unique<ThreadWriter>(reactor, std::make_unique<RealFile>(path_, fd, true)));
  }

 private:
  // REQUIRES: nothing is there, which reads as zeros. File systems that cannot reserve (ext2, ext3)
  // are sent those.
  Status take_room(uint64_t offset, uint64_t size) {
    int done = 0;
    do {
      done = ::fallocate(fd_, 0, static_cast<off_t>(offset), static_cast<off_t>(size));
    } while (done != 0 && errno == EINTR);
    if (done == 0) return {};
    if (errno != EOPNOTSUPP && errno != ENOSYS) {
      return Status::from_errno(at("reserve", path_, offset + size), errno);
    }
    const AlignedBuffer zeros(std::min(size, kPieceBytes));
    for (uint64_t part = 0; size > 0; offset += part, size -= part) {
      part = std::min(size, kPieceBytes);
      if (Status status = write_at(offset, zeros.span().first(part)); !status.ok()) return status;
    }
    return {};
  }

  Status take_lacking(uint64_t end) {
    Status status;
    uint64_t offset = 0;
    while (const std::optional<Lacking> part = next_lacking(fd_, offset, end)) {
      status = part->shared ? write_again(part->offset, part->size)
                            : take_room(part->offset, part->size);
      if (!status.ok()) return status;
      offset = part->offset + part->size;
    }
    return status;
  }

  // What is written to a shared block goes to one of the file's own.
  Status write_again(uint64_t offset, uint64_t size) {
    AlignedBuffer piece = AlignedBuffer::uninitialized(std::min(size, kPieceBytes));
    for (uint64_t part = 0; size > 0; offset += part, size -= part) {
      part = std::min(size, kPieceBytes);
      const std::span<char> bytes = piece.span().first(part);
      Status status = read_now(offset, bytes);
      if (status.ok()) status = write_at(offset, bytes);
      if (!status.ok()) return status;
    }
    return {};
  }

  // How the read ahead ended, if there is one.
  std::optional<Status> await_ahead() {
    if (!ahead_[0].valid()) return {};
    const Status first = ahead_[0].get();
    const Status second = ahead_[1].get();
    return first.ok() ? second : first;
  }

  Status read_now(uint64_t offset, std::span<char> out) const {
    bool again = false;
    while (!out.empty()) {
      const ssize_t got = ::pread(fd_, out.data(), out.size(), static_cast<off_t>(offset));
      if (got < 0 && (errno == EINTR || without_direct(fd_, errno, &again))) continue;
      if (got < 0) return Status::from_errno(at("read", path_, offset), errno);
      if (got == 0) return Status::corrupt(at("read", path_, offset) + ": the file ends there");
      out = out.subspan(static_cast<size_t>(got));
      offset += static_cast<uint64_t>(got);
    }
    return {};
  }

  Status poisoned() const {
    return {Code::kPoisoned, path_ + ": an earlier flush failed, its data may be lost"};
  }

  static constexpr uint64_t kPieceBytes = 1 << 20;

  std::string path_;
  int fd_;
  bool write_through_;
  int write_flags_ = 0;
  bool syncs_ = false;                // after each write, for want of such flags
  uint64_t whole_from_ = UINT64_MAX;  // no hole was found behind it
  bool poisoned_ = false;
  std::array<std::future<Status>, 2> ahead_;  // of the read at ahead_offset_ into ahead_buffer_
  uint64_t ahead_offset_ = 0;
  AlignedBuffer ahead_buffer_;
};

int open_flags(OpenMode mode) {
  int flags = O_CLOEXEC | (mode.read_only ? O_RDONLY : O_RDWR);
  if (mode.create) flags |= O_CREAT;
  if (mode.direct) flags |= O_DIRECT;
  if (mode.write_through) flags |= O_DSYNC;
  return flags;
}

int open_descriptor(const std::string& path, int flags) {
  while (true) {
    const int fd = ::open(path.c_str(), flags, kFileMode);
    const bool no_direct = fd < 0 && errno == EINVAL && (flags & O_DIRECT) != 0;
    if (no_direct) flags &= ~O_DIRECT;  // the file system has none
    if (fd >= 0 || (errno != EINTR && !no_direct)) return fd;
  }
}

// A copy-on-write file system (btrfs) needs new room for each write to a file that is there, and
// has none when the device is full. Others know no such flag, and need none.
void write_in_place(int fd) {
  int flags = 0;
  if (::ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0) return;
  flags |= FS_NOCOW_FL;
  (void)::ioctl(fd, FS_IOC_SETFLAGS, &flags);
}

// A process that was killed a moment ago holds the lock until its last write is over.
bool lock(int fd) {
  constexpr auto kStep = std::chrono::milliseconds(5);
  for (int steps = 200; steps > 0; --steps) {
    if (::flock(fd, LOCK_EX | LOCK_NB) == 0) return true;
    if (errno != EWOULDBLOCK && errno != EINTR) return false;
    std::this_thread::sleep_for(kStep);
  }
  errno = EWOULDBLOCK;
  return false;
}

void make_like(int fd, const std::string& path) {
  struct stat info{};
  if (::stat(path.c_str(), &info) != 0) return;
  (void)::fchmod(fd, info.st_mode & 07777);
  // Only root may give files away.
  if (::fchown(fd, info.st_uid, info.st_gid) != 0) return;
}

}  // namespace

Result<std::unique_ptr<File>> RealDisk::open(const std::string& path, OpenMode mode) {
  const int fd = open_descriptor(path, open_flags(mode));
  if (fd < 0) return Status::from_errno("open " + path, errno);
  if (mode.create && mode.direct) write_in_place(fd);
  if (!mode.like.empty()) make_like(fd, std::string(mode.like));
  auto file = std::make_unique<RealFile>(path, fd, mode.write_through);
  if (mode.exclusive && !lock(fd)) {
    if (errno != EWOULDBLOCK) return Status::from_errno("lock " + path, errno);
    return Status::unavailable(path + ": in use by another process");
  }
  return std::unique_ptr<File>(std::move(file));
}

bool RealDisk::exists(const std::string& path) { return ::access(path.c_str(), F_OK) == 0; }

Status RealDisk::make_directory(const std::string& path) {
  for (size_t end = 0; end < path.size();) {
    end = std::min(path.find('/', end + 1), path.size());
    const std::string part = path.substr(0, end);
    if (::mkdir(part.c_str(), kDirectoryMode) == 0) {
      if (Status status = sync_directory(directory_of(part)); !status.ok()) return status;
      continue;
    }
    const int error_number = errno;
    struct stat info{};
    const bool there = ::stat(part.c_str(), &info) == 0 && S_ISDIR(info.st_mode);
    if (!there) return Status::from_errno("make directory " + part, error_number);
  }
  return {};
}

Result<std::vector<std::string>> RealDisk::list(const std::string& directory) {
  DIR* dir = ::opendir(directory.c_str());
  if (dir == nullptr) return Status::from_errno("list " + directory, errno);
  std::vector<std::string> names;
  errno = 0;
  while (const dirent* entry = ::readdir(dir)) {
    const std::string name = entry->d_name;
    if (name != "." && name != "..") names.push_back(name);
  }
  const int error_number = errno;
  ::closedir(dir);
  if (error_number != 0) return Status::from_errno("list " + directory, error_number);
  std::sort(names.begin(), names.end());
  return names;
}

Status RealDisk::rename(const std::string& from, const std::string& to) {
  if (::rename(from.c_str(), to.c_str()) == 0) return {};
  return Status::from_errno("rename " + from + " to " + to, errno);
}

Status RealDisk::remove(const std::string& path) {
  if (std::remove(path.c_str()) == 0) return {};
  return Status::from_errno("remove " + path, errno);
}

Status RealDisk::sync_directory(const std::string& directory) {
  const int fd = ::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd < 0) return Status::from_errno("open directory " + directory, errno);
  const int done = ::fsync(fd);
  const int error_number = errno;
  ::close(fd);
  if (done == 0) return {};
  return Status::from_errno("sync directory " + directory, error_number);
}

DiskRoom RealDisk::room(const std::string& directory) {
  struct statvfs of{};
  if (::statvfs(directory.c_str(), &of) != 0) return {};
  return {uint64_t{of.f_blocks} * of.f_frsize, uint64_t{of.f_bavail} * of.f_frsize};
}

}  // namespace holdfast

// Disk: the only way to files and devices. Real: RealDisk. Simulated: SimDisk (tests/support/sim),
// which keeps what was written apart from what was flushed, and at a crash loses, tears and
// reorders the rest under one seed; it can also rot bits, fail reads and flushes, and fill up.
//
// Errors: a short read is an error (kCorrupt when the file ends early); every error names the file
// and offset. A failed write or sync means that nothing about unflushed data may be assumed: the
// caller stops the node (the caller never retries).
// Threads: a File may be used by one thread at a time, several Files by several threads.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/io/block_writer.h"
#include "base/status.h"

namespace holdfast {

class Reactor;

class File {
 public:
  virtual ~File() = default;

  // Fills `out` from `offset`.
  virtual Status read_at(uint64_t offset, std::span<char> out) = 0;
  // The same of a whole buffer, which may be exchanged for another of its size.
  virtual Status fill(uint64_t offset, AlignedBuffer* out) { return read_at(offset, out->span()); }
  // The next read will be fill() of just this range: it may be read already, beside the caller.
  // REQUIRES: nothing writes there until then. Size 0: there is no such read after all.
  virtual void will_read(uint64_t /*offset*/, size_t /*size*/) {}
  // Writes all of `data`; extends the file if needed. Not durable before sync() returns ok, unless
  // the file was opened with OpenMode::write_through.
  virtual Status write_at(uint64_t offset, std::span<const char> data) = 0;
  // Everything written before is on stable media when this returns ok.
  virtual Status sync() = 0;
  virtual Status truncate(uint64_t size) = 0;
  // Takes room on the medium up to `size`, so that later writes below it find space; kNoSpace
  // leaves the file as it was. New room reads as zeros; what is there stays. Never shortens.
  virtual Status reserve(uint64_t size) = 0;
  virtual Result<uint64_t> size() = 0;
  // Where the first part at or behind `offset` begins that has no room of its own on the medium:
  // a hole, or what a copy of the file shares with its original. The size, if there is none.
  virtual Result<uint64_t> first_hole(uint64_t /*offset*/) { return size(); }
  // The name that it was opened by leads to no file any more, or to another one: what is written
  // is lost when this one is closed.
  virtual bool removed() { return false; }
  // Asynchronous durable writes to this file, which was opened direct. The writer shares its lock,
  // which holds until the last write is over: writes outlive a process that is killed. `reactor`
  // outlives the writer.
  virtual Result<std::unique_ptr<BlockWriter>> open_writer(Reactor& reactor) = 0;
};

struct OpenMode {
  bool create = false;         // make it if it is absent; direct: to be overwritten in place
  bool read_only = false;      //
  bool direct = false;         // O_DIRECT: offset, size and memory aligned to 4096
  bool write_through = false;  // O_DSYNC: a write is durable when it returns
  bool exclusive = false;      // kUnavailable while another process has it open so, for a second
  std::string_view like = {};  // a file whose owner and permissions it gets, if there is one
};

// Of a file system; 0: not known.
struct DiskRoom {
  uint64_t bytes = 0;
  uint64_t free_bytes = 0;
};

class Disk {
 public:
  virtual ~Disk() = default;

  virtual Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) = 0;
  virtual bool exists(const std::string& path) = 0;
  // Parents too; ok if it exists. Durable when it returns.
  virtual Status make_directory(const std::string& path) = 0;
  virtual Result<std::vector<std::string>> list(const std::string& directory) = 0;  // sorted
  virtual Status rename(const std::string& from, const std::string& to) = 0;
  virtual Status remove(const std::string& path) = 0;
  // Makes creations, renames and removals in the directory durable.
  virtual Status sync_directory(const std::string& directory) = 0;
  // Where that directory is.
  virtual DiskRoom room(const std::string& /*directory*/) { return {}; }

  // Replaces `path` atomically and durably: temporary file, sync, rename, directory sync. Who may
  // read it stays the same.
  Status replace_file(const std::string& path, std::span<const char> content);
  Result<std::string> read_file(const std::string& path);

 protected:
  static std::string directory_of(const std::string& path);
};

}  // namespace holdfast

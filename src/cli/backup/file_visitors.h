// Reads the two long files of a backup's part from beginning to end, a little at a time.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/io/disk.h"
#include "base/status.h"
#include "store/log_position.h"
#include "store/rdb/rdb_file.h"

namespace holdfast {

// A note or a command of a log.
struct LogItem {
  std::string_view note;  // without its line end; empty for a command
  std::span<const std::string_view> words;
  std::string_view bytes;
  uint64_t end = 0;  // in the file
};
// What a note "#AT" or "#UPTO" says.
struct LogPlace {
  LogPosition position;
  int64_t clock_ms = 0;
};
std::optional<LogPlace> place_in(std::string_view note);
// Visits the items in the first `size` bytes, until `visit` returns false.
Status visit_log(File& log, uint64_t size, const std::function<bool(const LogItem&)>& visit);

// Visits whatever the reader finds in an RDB file, with the number of bytes that it took. Large
// values are passed over.
using RdbVisitor = std::function<Status(const RdbFile& file, RdbFile::Found found, size_t bytes)>;
Status visit_rdb(Disk& disk, const std::string& path, const RdbVisitor& visit);

}  // namespace holdfast

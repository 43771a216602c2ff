// See disk.h: what every Disk does the same way.
#include "base/io/disk.h"

#include <algorithm>

namespace holdfast {
namespace {

Status write_whole(Disk& disk, const std::string& path, std::string_view like,
                   std::span<const char> content) {
  auto file = disk.open(path, {.create = true, .like = like});
  if (!file.ok()) return file.status();
  // A crash may have left a longer one.
  if (Status status = file.value()->truncate(0); !status.ok()) return status;
  if (Status status = file.value()->write_at(0, content); !status.ok()) return status;
  return file.value()->sync();
}

// Of a file that is a mount by itself, as in a container: its name cannot be given to another one.
// The first write makes all of it valid, with empty lines where the old text was longer.
Status write_in_place(Disk& disk, const std::string& path, std::span<const char> content) {
  const Result<std::string> before = disk.read_file(path);
  if (!before.ok()) return before.status();
  std::string whole(content.begin(), content.end());
  whole.resize(std::max(content.size(), before.value().size()), '\n');
  auto file = disk.open(path, {});
  if (!file.ok()) return file.status();
  Status status = file.value()->write_at(0, whole);
  if (status.ok()) status = file.value()->sync();
  if (status.ok()) status = file.value()->truncate(content.size());
  if (status.ok()) return file.value()->sync();
  (void)file.value()->write_at(0, before.value());  // the first error is the one to tell
  (void)file.value()->truncate(before.value().size());
  return status;
}

}  // namespace

std::string Disk::directory_of(const std::string& path) {
  const size_t slash = path.find_last_of('/');
  if (slash == std::string::npos) return ".";
  return slash == 0 ? "/" : path.substr(0, slash);
}

Status Disk::replace_file(const std::string& path, std::span<const char> content) {
  const std::string temporary = path + ".tmp";
  Status status = write_whole(*this, temporary, path, content);
  if (status.ok()) status = rename(temporary, path);
  if (status.ok()) return sync_directory(directory_of(path));
  if (status.code() == Code::kUnavailable) status = write_in_place(*this, path, content);
  if (exists(temporary)) (void)remove(temporary);  // the first error is the one to tell
  return status;
}

Result<std::string> Disk::read_file(const std::string& path) {
  auto file = open(path, {.read_only = true});
  if (!file.ok()) return file.status();
  const auto size = file.value()->size();
  if (!size.ok()) return size.status();
  std::string content(size.value(), '\0');
  if (Status status = file.value()->read_at(0, content); !status.ok()) return status;
  return content;
}

}  // namespace holdfast

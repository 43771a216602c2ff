// TemporaryDirectory: a private directory that is removed, with its contents, by the destructor.
#pragma once

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <string>

#include "base/status.h"

namespace holdfast {

class TemporaryDirectory {
 public:
  TemporaryDirectory() = default;
  ~TemporaryDirectory() {
    std::error_code ignored;
    if (!path_.empty()) std::filesystem::remove_all(path_, ignored);
  }
  TemporaryDirectory(const TemporaryDirectory&) = delete;
  TemporaryDirectory& operator=(const TemporaryDirectory&) = delete;

  // Creates it in $TMPDIR or /tmp, or in the working directory if that one does not exist.
  Status create() {
    std::error_code ignored;
    std::string name = std::filesystem::temp_directory_path(ignored) / "holdfast-XXXXXX";
    if (::mkdtemp(name.data()) == nullptr) {
      const Status failed = Status::from_errno("create " + name, errno);
      return {failed.code(), failed.message() + "; set TMPDIR to a writable directory"};
    }
    path_ = name;
    return {};
  }
  const std::string& path() const { return path_; }

 private:
  std::string path_;
};

}  // namespace holdfast

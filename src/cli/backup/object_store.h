// ObjectStore: a place that keeps whole files under names such as "packs/NAME". It is a directory
// on this machine, or whatever rclone reaches:
//
//   s3://BUCKET/PATH      with the AWS_* variables
//   rclone:REMOTE:PATH    a remote of rclone's configuration
//   file:///PATH          which needs no rclone
//
// Errors: kUnavailable may pass, and the caller retries. Any other code needs a person.
// Threads: any, also several at once.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/io/disk.h"
#include "base/status.h"

namespace holdfast {

// Work that is under way is given up when the store has failed for this long.
inline constexpr int kStorePatienceS = 60;

class ObjectStore {
 public:
  virtual ~ObjectStore() = default;

  // Gives the sorted names in a folder; for "", those at the top and in all its folders. A store
  // in trouble may leave names out without an error, so only has() shows that an object is missing.
  virtual Result<std::vector<std::string>> list(const std::string& folder) = 0;
  virtual Status put(const std::string& name, std::string_view bytes) = 0;
  // Visits the objects in the given order, until `visit` returns false. A missing one has no bytes.
  using Visitor = std::function<bool(size_t index, std::optional<std::string_view> bytes)>;
  virtual Status read(std::span<const std::string> names, const Visitor& visit) = 0;
  // Fetches the object by its name.
  Result<bool> has(const std::string& name);
  // Missing objects are no error.
  virtual Status remove(std::span<const std::string> names) = 0;
};

// Whether the text has one of the three forms above, and so is not a path.
bool names_object_store(std::string_view text);
// Gives the usual spelling of what a person has typed. An error never repeats the text, which may
// have a secret. REQUIRES: names_object_store(text).
Result<std::string> typed_object_store(std::string_view text);
// `place` is a result of typed_object_store(), or a path. The disk outlives the store.
std::unique_ptr<ObjectStore> open_object_store(Disk& disk, const std::string& place);

}  // namespace holdfast

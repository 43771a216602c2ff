// What the commands that use hashes share.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

#include "server/commands/data/values.h"
#include "store/types/hash.h"

namespace holdfast {

std::span<const CommandSpec> hash_expiry_rows();

// The fields of a hash that have not expired. CommandContext::find deletes the others where it may,
// but not at a standby, for example, so every reader goes through this class. It skips them instead
// of copying the hash, which would make each HGET as slow as the hash is large.
class LiveFields {
 public:
  // `hash` may be null, and must not change meanwhile.
  LiveFields(const CommandContext& c, const Object* hash);

  bool hides_any() const { return due_by_ms_ != 0; }
  // Whether a field with this time of expiry is one of them.
  bool shows(int64_t expire_at_ms) const { return expire_at_ms == 0 || expire_at_ms > due_by_ms_; }
  uint64_t size() const;  // takes a step for each hidden field
  // As those of FieldFinder.
  std::optional<std::string_view> value(std::string_view field, IntScratch& scratch);
  std::optional<int64_t> expiry(std::string_view field);

 private:
  const Object* hash_;
  FieldFinder finder_;
  int64_t due_by_ms_ = 0;  // 0: no field is hidden
};

}  // namespace holdfast

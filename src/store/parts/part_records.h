// The records of a value in parts: one head, which names the parts by their numbers, and one record
// for each part. Their bytes are in docs/internals/ONDISK.md, "Values in parts".
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "store/parts/part.h"

namespace holdfast {

// What a head says beside the numbers of the parts.
struct Head {
  ObjectType type = ObjectType::kString;
  Seq mod_seq = 0;
  int64_t expire_at_ms = 0;
  uint64_t size = 0;    // elements, or bytes of a string
  std::string state;    // of a stream, all but its entries; of a PagedTable, its seed
  bool logged = false;  // The stream's pending entries are not in `state`, but in its last parts.
  bool paged = false;   // The value is a PagedTable.
};

// Numbers of parts, in the value's order. A checkpoint numbers what it writes one after the other,
// so a few runs name a long queue.
class PartNumbers {
 public:
  struct Run {
    uint64_t first, count;
  };
  void add(uint64_t first, uint64_t count = 1);
  const std::vector<Run>& runs() const { return runs_; }

 private:
  std::vector<Run> runs_;
};

bool is_head(std::string_view image);
bool is_part(std::string_view image);

void encode_head(const Head& head, const PartNumbers& numbers, std::string* out);
void encode_part(ObjectType type, const PartLabel& label, std::string_view bytes, std::string* out);
// No image of a part is more than this longer than its bytes.
inline constexpr uint64_t kPartImageHead = 64;

// These take any bytes, and say false if they are no such image. `bytes` is a view into the image.
bool decode_head(std::string_view image, Head* head, PartNumbers* numbers);
bool decode_part(std::string_view image, ObjectType* type, PartLabel* label,
                 std::string_view* bytes);
// Whether the bytes of a page are what its label says. Other parts are checked as they are
// applied.
bool is_sound(ObjectType type, const PartLabel& label, std::string_view bytes);

}  // namespace holdfast

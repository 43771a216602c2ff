// What SCAN, HSCAN, SSCAN and ZSCAN share: their arguments and the way through a table.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/commands/data/values.h"
#include "store/glob.h"
#include "store/parts/paged_table.h"

namespace holdfast {

// As strtoul reads it, which is what clients can rely on: a sign is allowed, "" is 0, and what
// follows a zero byte is not looked at.
bool parse_cursor(std::string_view text, uint64_t* cursor);

struct ScanArguments {
  uint64_t cursor = 0;
  uint64_t count = 10;
  std::optional<std::string_view> pattern;  // none for "*"
  std::optional<std::string_view> type;     // of SCAN
  bool no_values = false;                   // NOVALUES of HSCAN, NOSCORES of ZSCAN

  bool wants(std::string_view name) const { return !pattern || glob_match(*pattern, name); }
  // One call looks at no more than ten buckets for each entry that it was asked for.
  uint64_t most_buckets() const { return std::min(count, UINT64_MAX / 10) * 10; }
};

// The options from argument `from` on. False when an error was replied.
bool parse_scan_options(CommandContext& c, size_t from, ScanArguments* scan);

// One call of HSCAN, SSCAN or ZSCAN.
class CollectionScan : public ScanArguments {
 public:
  explicit CollectionScan(CommandContext& c) : c_(c) {}

  // Reads the arguments and finds the collection.
  Lookup begin(ObjectType of);
  // Adds a string to the reply.
  void add(std::string_view bytes) {
    put_bytes(*found_, bytes);
    ++strings_;
  }
  // Replies with what was added; `next` is the next cursor.
  void reply(uint64_t next);

  // Goes through some buckets of a LinearTable as the arguments say, and replies.
  template <typename Table, typename Visit>
  void reply_from(const Table& table, Visit&& visit) {
    uint64_t position = cursor & ((uint64_t{1} << Table::kScanBits) - 1);
    uint64_t seen = 0;
    for (uint64_t left = most_buckets(); left > 0; --left) {
      position = table.scan(position, [&](const auto* entry) {
        ++seen;
        visit(*entry);
      });
      if (position == 0 || seen >= count) break;
    }
    reply(position);
  }
  template <typename Visit>
  void reply_from(PagedTable& table, Visit&& visit) {
    reply(table.scan(static_cast<uint32_t>(cursor), count, visit));
  }

 private:
  CommandContext& c_;
  std::string* found_ = nullptr;
  uint64_t strings_ = 0;
};

}  // namespace holdfast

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
#include "store/scan_cursor.h"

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

  // Goes through some buckets of a LinearTable as the arguments say, and replies. The table has the
  // keyspace's seed, like all that are not in pages.
  template <typename Table, typename Visit>
  void reply_from(const Table& table, Visit&& visit) {
    MemberCursor at = MemberCursor::read(cursor);
    if (!take_over(&at, c_.keyspace().limits().hash_seed, table.size())) return reply(at.value());
    uint64_t seen = 0, buckets = 0;
    do {
      at.place = static_cast<uint32_t>(table.scan(at.place, [&](const auto* entry) {
        ++seen;
        visit(*entry);
      }));
      ++buckets;
    } while (at.place % MemberCursor::kStep != 0 ||
             (at.place != 0 && seen < count && buckets < most_buckets()));
    reply(at.value());
  }
  template <typename Visit>
  void reply_from(PagedTable& table, Visit&& visit) {
    reply_from_pages(table, visit);
  }

 private:
  // Makes the cursor one of a table with that seed. False: it is foreign, and stays so for now.
  bool take_over(MemberCursor* at, uint64_t seed, uint64_t size) const;
  void reply_from_pages(PagedTable& table, const PagedTable::Visit& visit);

  CommandContext& c_;
  std::string* found_ = nullptr;
  uint64_t strings_ = 0;
};

}  // namespace holdfast

// See import_report.h.
#include "cli/import/import_report.h"

#include <fmt/format.h>

#include "base/text/quoted.h"
#include "cli/tool_output.h"

namespace holdfast {

void ImportReport::leave_out(std::string_view why, std::string_view key) {
  constexpr size_t kSome = 10;
  LeftOut& those = left_out[std::string(why)];
  ++those.count;
  if (those.some.size() < kSome) those.some.push_back(quoted(key, kQuotedBytes));
}

void ImportReport::print(bool only_checked, double seconds) const {
  if (only_checked) say("{} keys can be imported", keys);
  if (!only_checked) say("imported {} keys in {:.1f} s", keys, seconds);
  if (libraries > 0) say("function libraries: {}", libraries);
  if (indexes > 0) say("search indexes: {}", indexes);
  if (!kept_indexes.empty()) {
    say("indexes that keep their definitions, {}: {}", kAlreadyThere, fmt::join(kept_indexes, " "));
  }
  if (foreign_indexes) {
    say("the search indexes of Redis are not imported: create them again with FT.CREATE");
  }
  if (commands > 0)
    say("{} {} commands of the append-only log", only_checked ? "read" : "replayed", commands);
  if (cut_off > 0) say("left out {} bytes at the end: they are an incomplete command", cut_off);
  if (expired > 0) say("skipped {} keys that had expired", expired);
  if (evicted > 0) {
    say("the server evicted {} keys meanwhile: raise memory.limit, and run this command again with "
        "--replace",
        evicted);
  }
  if (inexact > 0) {
    say("{} large streams lack the idle times of their consumers, and any pending entries that "
        "were deleted: this server cannot take those in pieces",
        inexact);
  }
  for (const auto& [why, those] : left_out) {
    say("{} left out, {}: {}{}", those.count, why, fmt::join(those.some, " "),
        those.count > those.some.size() ? " ..." : "");
  }
}

}  // namespace holdfast

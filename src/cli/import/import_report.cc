// See import_report.h.
#include "cli/import/import_report.h"

#include <fmt/format.h>

#include "base/text/quoted.h"
#include "cli/tool_output.h"

namespace holdfast {
namespace {

constexpr size_t kTalliedNames = 10;

}  // namespace

void NameTally::add(std::string_view name) {
  ++count;
  if (some.size() < kTalliedNames) some.push_back(quoted(name, kQuotedBytes));
}

void NameTally::add(const NameTally& other) {
  count += other.count;
  some.insert(some.end(), other.some.begin(), other.some.end());
  if (some.size() > kTalliedNames) some.resize(kTalliedNames);
}

std::string NameTally::text() const {
  return fmt::format("{}{}", fmt::join(some, " "), count > some.size() ? " ..." : "");
}

void ImportReport::leave_out(std::string_view why, std::string_view key) {
  left_out[std::string(why)].add(key);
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
    say("left out the search indexes, whose format only Redis knows: create them again with "
        "FT.CREATE");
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
  if (kept.count > 0) say("kept {} that the server has already: {}", kept.count, kept.text());
  for (const auto& [why, those] : left_out)
    say("{} left out, {}: {}", those.count, why, those.text());
}

}  // namespace holdfast

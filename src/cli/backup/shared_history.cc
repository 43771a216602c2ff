// See shared_history.h.
#include "cli/backup/shared_history.h"

#include <utility>

#include "base/assert.h"
#include "base/text/parse_number.h"
#include "store/difference.h"

namespace holdfast {
namespace {

constexpr std::string_view kSharedFolder = "shared/";

}  // namespace

std::string SharedHistory::path_of(int64_t since_ms) {
  return std::string(kSharedFolder) + std::to_string(since_ms);
}

std::optional<int64_t> SharedHistory::time_of(std::string_view path) {
  int64_t since_ms = 0;
  const bool is_one = path.starts_with(kSharedFolder) &&
                      parse_number(path.substr(kSharedFolder.size()), &since_ms) == std::errc();
  return is_one ? std::optional(since_ms) : std::nullopt;
}

bool SharedHistory::add(int64_t since_ms, std::string_view bytes) {
  if (since_ms <= newest_ms()) return false;
  if (!states.empty()) {
    std::string& newest = states.rbegin()->second;
    std::string difference = difference_from(bytes, newest);
    HF_ASSERT(with_difference(bytes, difference) == newest);
    newest.swap(difference);
  }
  states[since_ms] = bytes;
  return true;
}

bool SharedHistory::add_older(int64_t since_ms, std::string_view difference) {
  return since_ms >= 0 && since_ms < newest_ms() && states.emplace(since_ms, difference).second;
}

void SharedHistory::remove_upto(int64_t since_ms) {
  states.erase(states.begin(), states.upper_bound(since_ms));
}

Status SharedHistory::visit(const std::function<bool(int64_t, std::string_view)>& take) const {
  std::optional<std::string> bytes;
  for (auto each = states.rbegin(); each != states.rend(); ++each) {
    bytes = bytes ? with_difference(*bytes, each->second) : each->second;
    if (!bytes) return Status::corrupt("the backup's file " + path_of(each->first) + " is damaged");
    if (!take(each->first, *bytes)) break;
  }
  return {};
}

}  // namespace holdfast

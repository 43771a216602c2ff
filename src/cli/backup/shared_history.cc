// See shared_history.h. A difference is a run of steps, each of which has bytes of its own, and
// then the offset and the length of bytes of the next state.
#include "cli/backup/shared_history.h"

#include <algorithm>
#include <unordered_map>
#include <utility>

#include "base/codec.h"
#include "base/text/parse_number.h"

namespace holdfast {
namespace {

constexpr std::string_view kSharedFolder = "shared/";

std::string difference_from(std::string_view next, std::string_view state) {
  constexpr size_t kBlock = 32;
  std::unordered_map<std::string_view, size_t> blocks;
  for (size_t at = 0; at + kBlock <= next.size(); at += kBlock) {
    blocks.emplace(next.substr(at, kBlock), at);
  }
  std::string steps;
  while (!state.empty()) {
    size_t own = 0;
    while (own < state.size() && !blocks.contains(state.substr(own, kBlock))) ++own;
    put_bytes(steps, state.substr(0, own));
    state.remove_prefix(own);
    const size_t offset = state.empty() ? 0 : blocks.at(state.substr(0, kBlock));
    const auto length =
        static_cast<size_t>(std::ranges::mismatch(state, next.substr(offset)).in1 - state.begin());
    put_varint(steps, offset);
    put_varint(steps, length);
    state.remove_prefix(length);
  }
  return steps;
}

std::optional<std::string> state_before(std::string_view next, std::string_view difference) {
  constexpr size_t kMaxStateBytes = 1 << 30;
  std::string state;
  for (Reader in(difference); !in.at_end();) {
    state += in.sized_bytes();
    const uint64_t offset = in.varint(), length = in.varint();
    const bool is_within = offset <= next.size() && length <= next.size() - offset;
    if (!in.ok() || !is_within || state.size() + length > kMaxStateBytes) return std::nullopt;
    state += next.substr(offset, length);
  }
  return state;
}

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
    HF_ASSERT(state_before(bytes, difference) == newest);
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
    bytes = bytes ? state_before(*bytes, each->second) : each->second;
    if (!bytes) return Status::corrupt("the backup's file " + path_of(each->first) + " is damaged");
    if (!take(each->first, *bytes)) break;
  }
  return {};
}

}  // namespace holdfast

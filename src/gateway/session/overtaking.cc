// See overtaking.h.
#include "gateway/session/overtaking.h"

#include <algorithm>
#include <map>

#include "resp/protocol/parser.h"

namespace holdfast {
namespace {

// The keys of a call that has one command; empty when it has several, runs a script, or none is
// found.
std::vector<std::string_view> keys_of(const NodeCall& call) {
  std::vector<std::string_view> keys;
  if (call.preludes > 0 || call.runs_scripts() || call.command == nullptr) return keys;
  RequestParser parser;
  std::vector<std::string_view> args;
  std::vector<FoundKey> found;
  size_t at = 0;
  ParserLimits limits;
  limits.max_bulk_bytes = call.bytes().size();
  if (parser.parse(call.bytes(), &at, &args, limits) != RequestParser::Outcome::kCommand ||
      !find_keys(call.command->spec, args, &found)) {
    return keys;
  }
  for (const FoundKey& key : found) keys.push_back(args[key.index]);
  return keys;
}

// A node that refuses data still answers other commands, and those overtake nothing.
bool uses_data(const NodeCall& call) {
  constexpr uint32_t kOfData =
      kWrite | kReadonly | kNoMandatoryKeys | kRunsQueue | kPubSub | kOnWal | kOnVolume;
  return call.command != nullptr &&
         ((call.command->spec.flags & kOfData) != 0 || call.command->spec.keys[0].has_keys());
}

}  // namespace

bool share_a_key(const NodeCall& a, const NodeCall& b) {
  if (a.slot != b.slot || !uses_data(a) || !uses_data(b)) return false;
  const std::vector<std::string_view> of_a = keys_of(a), of_b = keys_of(b);
  if (of_a.empty() || of_b.empty()) return true;  // who knows
  return std::any_of(of_a.begin(), of_a.end(), [&of_b](std::string_view key) {
    return std::find(of_b.begin(), of_b.end(), key) != of_b.end();
  });
}

void guard_reads(const std::vector<NodeCall*>& calls) {
  constexpr uint64_t kNoWrite = UINT64_MAX;
  struct FirstWrites {
    uint64_t any = kNoWrite, of_unknown_keys = kNoWrite;
    std::map<std::string_view, uint64_t> of_key;
  };
  std::map<SlotId, FirstWrites> slots;
  for (size_t i = calls.size(); i-- > 0;) {
    NodeCall& call = *calls[i];
    if (!uses_data(call) || (!call.lost() && !slots.contains(call.slot))) continue;
    FirstWrites& later = slots[call.slot];
    const std::vector<std::string_view> keys = keys_of(call);
    if (call.lost()) {
      later.any = call.number;
      if (keys.empty()) later.of_unknown_keys = call.number;
      for (const std::string_view key : keys) later.of_key[key] = call.number;
    } else if (call.read_only() && call.watching != Watching::kBegins) {
      uint64_t first = keys.empty() ? later.any : later.of_unknown_keys;
      for (const std::string_view key : keys) {
        if (later.of_key.contains(key)) first = std::min(first, later.of_key[key]);
      }
      if (first == kNoWrite) continue;
      call.before = first;
      // BEFORE and CLIENT CACHING would both have to stand right in front of the read.
      if (call.caching != Caching::kUnsaid) call.overtaken = true;
    }
  }
}

}  // namespace holdfast

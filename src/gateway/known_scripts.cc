// See known_scripts.h.
#include "gateway/known_scripts.h"

#include <algorithm>
#include <vector>

#include "base/sha.h"
#include "resp/command_table.h"

namespace holdfast {

std::shared_ptr<KnownScript> KnownScripts::add(std::string_view text) {
  std::shared_ptr<KnownScript>& script = by_sha_[to_hex(sha1(text))];
  if (script == nullptr) {
    script = std::make_shared<KnownScript>(KnownScript{++last_serial_, std::string(text)});
    bytes_ += cost_of(*script);
  }
  return script;
}

std::shared_ptr<KnownScript> KnownScripts::find(std::string_view sha) const {
  auto found = by_sha_.find(sha);
  if (found == by_sha_.end()) found = by_sha_.find(lower_case(sha));
  return found == by_sha_.end() ? nullptr : found->second;
}

std::vector<std::string_view> KnownScripts::to_hand_on() const {
  std::map<uint64_t, const KnownScript*, std::greater<>> named;
  for (const auto& [sha, script] : by_sha_) {
    if (script->named) named.emplace(script->serial, script.get());
  }
  std::vector<std::string_view> texts;
  size_t room = max_bytes_ / 16;
  for (const auto& [serial, script] : named) {
    if (cost_of(*script) > room) continue;
    room -= cost_of(*script);
    texts.emplace_back(script->text);
  }
  std::ranges::reverse(texts);
  return texts;
}

void KnownScripts::clear() {
  by_sha_.clear();
  bytes_ = 0;
}

// A quarter of the room is freed at once, so that sorting them is rare.
std::set<uint64_t> KnownScripts::trim() {
  std::set<uint64_t> named;
  if (bytes_ <= max_bytes_) return named;
  std::vector<decltype(by_sha_)::iterator> all;
  for (auto at = by_sha_.begin(); at != by_sha_.end(); ++at) all.push_back(at);
  std::ranges::sort(all, {},
                    [](auto at) { return std::pair(at->second->named, at->second->serial); });
  for (const auto at : all) {
    if (bytes_ <= max_bytes_ / 4 * 3) break;
    if (at->second->named) named.insert(at->second->serial);
    bytes_ -= cost_of(*at->second);
    by_sha_.erase(at);
  }
  return named;
}

}  // namespace holdfast

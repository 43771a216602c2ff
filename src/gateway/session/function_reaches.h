// FunctionReaches: what the nodes have told one client's session about the keys of functions.
//
// Anybody can replace a library at any node, so an answer that spares a function its wait (G2)
// holds only for the pipeline during which it was given. If the library is replaced even then, the
// node keeps the function in its slot, because the gateway sends WITHIN in front of it.
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "script/declared_keys.h"

namespace holdfast {

class FunctionReaches {
 public:
  // Longer names are not asked about, so that a session keeps little.
  static constexpr size_t kMaxNameBytes = 256;

  // Returns nothing if there is no answer that still holds.
  std::optional<KeyReach> find(std::string_view function, MonoTime now) const {
    const auto found = answers_.find(function);
    if (found == answers_.end()) return std::nullopt;
    const Answer& answer = found->second;
    const bool holds = now - answer.given_at < kHoldsTime &&
                       (answer.pipeline == pipeline_ || answer.reach == KeyReach::kAny);
    return holds ? std::optional(answer.reach) : std::nullopt;
  }
  // Whether the last answer was one that spares waits, so that the next is likely to be one too.
  bool was_narrow(std::string_view function) const {
    const auto found = answers_.find(function);
    return found != answers_.end() && found->second.reach != KeyReach::kAny;
  }
  void note(std::string_view function, KeyReach reach, MonoTime now) {
    if (answers_.size() == kMaxFunctions && !answers_.contains(function)) answers_.clear();
    answers_[std::string(function)] = {reach, pipeline_, now};
  }
  // A new pipeline begins, or a library may have changed.
  void outdate() { ++pipeline_; }

 private:
  static constexpr size_t kMaxFunctions = 128;
  static constexpr Duration kHoldsTime = 1s;  // Some clients never pause.

  struct Answer {
    KeyReach reach = KeyReach::kAny;
    uint64_t pipeline = 0;
    MonoTime given_at = {};
  };
  std::map<std::string, Answer, std::less<>> answers_;
  uint64_t pipeline_ = 0;
};

}  // namespace holdfast

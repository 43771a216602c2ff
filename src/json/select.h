// Finds what a path selects in a document. Pure.
#pragma once

#include <functional>

#include "base/budget.h"
#include "json/path.h"
#include "json/value.h"

namespace holdfast::json {

// Calls `visit` for each match, in the order of RFC 9535. False: the steps have run out.
// A path such as $..*..*..* can take any time, so it earns some tens of passes over a new document,
// and only a few over one that the same work has met before.
[[nodiscard]] bool select(const Path& path, const Value& root, StepBudget& steps,
                          const std::function<void(const Value&, const Place&)>& visit);

}  // namespace holdfast::json

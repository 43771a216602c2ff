// Finds what a path selects in a document. Pure.
#pragma once

#include <functional>

#include "json/path.h"
#include "json/value.h"

namespace holdfast::json {

// Calls `visit` for each match, in the order of RFC 9535. A path such as $..*..*..* can take any
// time, so the work is bounded by some passes over the document. False: that bound was reached.
[[nodiscard]] bool select(const Path& path, const Value& root,
                          const std::function<void(const Value&, const Place&)>& visit);

}  // namespace holdfast::json

// Reads JSON as people send it, and gives its normal form (text.h). Any bytes are safe.
//
// A byte order mark is ignored. Of members with the same name, the last value counts and stands in
// the place of the first. A number may have any digits, but must be within the range of a double.
//
// Threads: any.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "base/status.h"

namespace holdfast::json {

// Appends the value to `out`, and returns how deep its arrays and objects nest. An error names the
// line and column, and leaves `out` as it was.
Result<size_t> parse(std::string_view input, std::string* out);

}  // namespace holdfast::json

// What people mean by the paths and words that they type, in files and on the command line.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "base/status.h"

namespace holdfast {

// "~/x" is in the home directory. What only shells and other programs understand is refused, as
// "$HOME/x", "s3://bucket/x" and "me@host:/x": taken by the letter, it would be a new directory of
// that name.
Result<std::string> typed_path(std::string_view text);

// The one of `words` that differs in the fewest letters; empty: none is near enough.
std::string_view nearest_word(std::string_view typed, std::span<const std::string_view> words);

}  // namespace holdfast

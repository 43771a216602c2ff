// Reads CBOR (RFC 8949) with typed arrays (RFC 8746), which is how Redis saves documents since 8.8.
// Pure; any bytes are safe.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace holdfast::json {

// The same value as JSON text, which is still to be parsed. Nothing if JSON has no such value, or
// it is beyond the limits of a document.
std::optional<std::string> from_cbor(std::string_view bytes);

}  // namespace holdfast::json

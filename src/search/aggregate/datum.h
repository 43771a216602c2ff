// Datum: a value in a row of FT.AGGREGATE. Pure; any bytes are safe to decode.
#pragma once

#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/codec.h"

namespace holdfast::search {

using Texts = std::vector<std::string>;
// Nothing, a number other than NaN, a text, or a list of texts.
using Datum = std::variant<std::monostate, double, std::string, Texts>;
using Values = std::vector<Datum>;

// From here on, a double no longer tells an integer from the next.
inline constexpr double kInexactInteger = 9007199254740992.0;

Datum as_datum(double number);  // nothing for NaN
inline bool is_nothing(const Datum& datum) { return datum.index() == 0; }
// Also of a text that reads as a number.
std::optional<double> number_of(const Datum& datum);
std::string text_of(const Datum& datum);
bool is_true(const Datum& datum);
// The order of sorting: numbers, texts, lists, and then nothing, which is last in both directions.
// Negative if `a` comes first.
int compare(const Datum& a, const Datum& b, bool descending = false);

size_t bytes_of(const Datum& datum);  // in memory
size_t bytes_of(const Values& values);

void put_datum(std::string& out, const Datum& datum);
Datum read_datum(Reader& in);
// If a list comes next, this reads only its length. Its texts follow as put_bytes() writes them.
std::optional<uint64_t> read_list_size(Reader& in);

}  // namespace holdfast::search

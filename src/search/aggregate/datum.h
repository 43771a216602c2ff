// Datum: a value in a row of FT.AGGREGATE. Pure; any bytes are safe to decode.
#pragma once

#include <compare>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/codec.h"

namespace holdfast::search {

using Texts = std::vector<std::string>;
// No value. The result of arithmetic that is no number, such as 0/0, is shown as `nan` and has a
// group of its own. Otherwise it counts as a missing value, so sorting stays a total order.
struct Nothing {
  bool is_nan = false;

  auto operator<=>(const Nothing&) const = default;
};
// Nothing, a number other than NaN, a text, or a list of texts.
using Datum = std::variant<Nothing, double, std::string, Texts>;
using Values = std::vector<Datum>;

// From here on, a double no longer tells an integer from the next.
inline constexpr double kInexactInteger = 9007199254740992.0;

Datum as_datum(double number);   // a missing value for NaN
Datum as_result(double number);  // `nan` for NaN
inline bool is_nothing(const Datum& datum) { return datum.index() == 0; }
inline bool is_nan(const Datum& datum) {
  return is_nothing(datum) && std::get<Nothing>(datum).is_nan;
}
// Also of a text that reads as a number.
std::optional<double> number_of(const Datum& datum);
// The number that arithmetic reads from a datum. Unlike number_of(), it also takes `nan`.
std::optional<double> operand_of(const Datum& datum);
std::string text_of(const Datum& datum);
bool is_true(const Datum& datum);
// The order of sorting: numbers, texts, lists, and then nothing, which is last in both directions.
// Negative if `a` comes first.
int compare(const Datum& a, const Datum& b, bool descending = false);
// The same for values that no schema gives a type: a text that reads as a number counts as one.
int compare_untyped(const Datum& a, const Datum& b, bool descending = false);

size_t bytes_of(const Datum& datum);  // in memory
size_t bytes_of(const Values& values);

void put_datum(std::string& out, const Datum& datum);
Datum read_datum(Reader& in);
// If a list comes next, this reads only its length. Its texts follow as put_bytes() writes them.
std::optional<uint64_t> read_list_size(Reader& in);

}  // namespace holdfast::search

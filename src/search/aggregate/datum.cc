// See datum.h.
#include "search/aggregate/datum.h"

#include <fmt/format.h>

#include <cmath>

#include "base/text/double_text.h"
#include "search/words.h"

namespace holdfast::search {

// Adding 0 turns -0 into 0, so that both are one group with one name.
Datum as_datum(double number) { return std::isnan(number) ? Datum() : Datum(number + 0.0); }

Datum as_result(double number) { return std::isnan(number) ? Nothing{true} : as_datum(number); }

std::optional<double> number_of(const Datum& datum) {
  if (const double* number = std::get_if<double>(&datum)) return *number;
  const std::string* text = std::get_if<std::string>(&datum);
  double number = 0;
  if (text == nullptr || !parse_double(trimmed(*text), &number)) return std::nullopt;
  return number;
}

std::optional<double> operand_of(const Datum& datum) {
  return is_nan(datum) ? std::optional<double>(NAN) : number_of(datum);
}

std::string text_of(const Datum& datum) {
  if (const std::string* text = std::get_if<std::string>(&datum)) return *text;
  const double* number = std::get_if<double>(&datum);
  if (number == nullptr) return is_nan(datum) ? "nan" : "";
  if (*number == std::floor(*number) && std::abs(*number) < 0x1p63) {
    return std::to_string(static_cast<int64_t>(*number));
  }
  char digits[kMaxDoubleText];
  return *number == std::floor(*number) ? std::string(format_double(*number, digits))
                                        : fmt::format("{:.12g}", *number);
}

bool is_true(const Datum& datum) {
  if (const std::optional<double> number = number_of(datum)) return *number != 0;
  if (const Texts* list = std::get_if<Texts>(&datum)) return !list->empty();
  return !is_nothing(datum) && !std::get<std::string>(datum).empty();
}

int compare(const Datum& a, const Datum& b, bool descending) {
  if (is_nothing(a) || is_nothing(b)) return int{is_nothing(a)} - int{is_nothing(b)};
  const std::partial_ordering order = descending ? b <=> a : a <=> b;
  return std::is_lt(order) ? -1 : std::is_gt(order) ? 1 : 0;
}

// IDs that are too long for a double are told apart by their digits.
int compare_untyped(const Datum& a, const Datum& b, bool descending) {
  const Datum x = as_datum(number_of(a).value_or(NAN)), y = as_datum(number_of(b).value_or(NAN));
  const int order = compare(is_nothing(x) ? a : x, is_nothing(y) ? b : y, descending);
  const bool is_inexact = !is_nothing(x) && std::abs(std::get<double>(x)) >= kInexactInteger;
  return order == 0 && is_inexact ? compare(a, b, descending) : order;
}

size_t bytes_of(const Datum& datum) {
  size_t bytes = sizeof datum;
  if (const std::string* text = std::get_if<std::string>(&datum)) bytes += text->size();
  if (const Texts* list = std::get_if<Texts>(&datum)) {
    for (const std::string& text : *list) bytes += sizeof(std::string) + text.size();
  }
  return bytes;
}

size_t bytes_of(const Values& values) {
  size_t bytes = 0;
  for (const Datum& datum : values) bytes += bytes_of(datum);
  return bytes;
}

// The first number is the place of the type in the variant, or for a list 3 plus its length.
// `nan` goes as a number.
void put_datum(std::string& out, const Datum& datum) {
  if (is_nan(datum)) return put_datum(out, double{NAN});
  const Texts* list = std::get_if<Texts>(&datum);
  put_varint(out, datum.index() + (list != nullptr ? list->size() : 0));
  if (const double* number = std::get_if<double>(&datum)) put_fixed(out, *number);
  if (const std::string* text = std::get_if<std::string>(&datum)) put_bytes(out, *text);
  if (list == nullptr) return;
  for (const std::string& text : *list) put_bytes(out, text);
}

std::optional<uint64_t> read_list_size(Reader& in) {
  constexpr uint64_t kEmptyList = 3;
  if (Reader(in).varint() < kEmptyList) return std::nullopt;
  return in.varint() - kEmptyList;
}

Datum read_datum(Reader& in) {
  if (const std::optional<uint64_t> size = read_list_size(in)) {
    Texts list;
    while (list.size() < *size && in.ok()) list.emplace_back(in.sized_bytes());
    return list;
  }
  const uint64_t type = in.varint();
  if (type == 0) return {};
  return type == 1 ? as_result(in.fixed<double>()) : Datum(std::string(in.sized_bytes()));
}

}  // namespace holdfast::search

// See functions.h.
#include "search/aggregate/functions.h"

#include <utf8proc.h>

#include <algorithm>
#include <bitset>
#include <cmath>
#include <cstring>
#include <ctime>
#include <stdexcept>

#include "base/text/plain_text.h"
#include "search/words.h"
#include "store/types/geohash.h"

namespace holdfast::search {
namespace {

using Operands = Function::Operands;

double number_in(const Datum& datum) { return number_of(datum).value_or(NAN); }

double same_number(double x) { return x; }

// --- texts ---

size_t work_of_case(Operands x) {
  constexpr size_t kWorkOfUnicode = 12;
  const std::string* text = std::get_if<std::string>(&x[0]);
  const bool is_ascii =
      text != nullptr && std::ranges::none_of(*text, [](char c) { return c < 0; });
  return is_ascii ? 0 : kWorkOfUnicode * bytes_of(x[0]);
}

// Bytes that are not UTF-8 stay as they are.
Datum upper_case(Operands x) {
  const std::string text = text_of(x[0]);
  std::string result;
  for (size_t at = 0; at < text.size();) {
    if (const char c = text[at]; c >= 0) {
      result += c >= 'a' && c <= 'z' ? static_cast<char>(c - 0x20) : c;
      ++at;
      continue;
    }
    utf8proc_int32_t code = 0;
    const utf8proc_ssize_t size =
        utf8proc_iterate(reinterpret_cast<const uint8_t*>(&text[at]),
                         static_cast<utf8proc_ssize_t>(text.size() - at), &code);
    if (size <= 0) {
      result += text[at++];
      continue;
    }
    uint8_t bytes[4];
    const utf8proc_ssize_t encoded = utf8proc_encode_char(utf8proc_toupper(code), bytes);
    result.append(reinterpret_cast<const char*>(bytes), encoded);
    at += size;
  }
  return result;
}

// memmem() takes linear time, which std::string::find() does not.
Datum occurrences(Operands x) {
  const std::string text = text_of(x[0]), part = text_of(x[1]);
  if (part.empty()) return static_cast<double>(text.size() + 1);
  double count = 0;
  for (std::string_view rest = text;; ++count) {
    const void* found = memmem(rest.data(), rest.size(), part.data(), part.size());
    if (found == nullptr) return count;
    rest.remove_prefix(static_cast<const char*>(found) - rest.data() + part.size());
  }
}

// A negative offset counts from the end, and a negative count takes all the rest.
Datum substring(Operands x) {
  const std::string text = text_of(x[0]);
  const auto size = static_cast<double>(text.size());
  const double offset = std::trunc(number_in(x[1])), count = number_in(x[2]);
  if (std::isnan(offset) || std::isnan(count)) return {};
  const double first = std::clamp(offset < 0 ? size + offset : offset, 0.0, size);
  return text.substr(static_cast<size_t>(first),
                     static_cast<size_t>(count < 0 ? size : std::min(count, size)));
}

Datum formatted(Operands x) {
  if (is_nothing(x[0])) return {};
  const std::string format = text_of(x[0]);
  std::string result;
  size_t next = 1;
  for (size_t at = 0; at < format.size(); ++at) {
    if (format[at] != '%' || format[++at] == '%') {
      result += format[at];
    } else if (format[at] == 's' && next < x.size()) {
      result += is_nothing(x[next]) ? "(null)" : text_of(x[next]);
      ++next;
    } else {
      return {};
    }
  }
  return result;
}

std::bitset<256> byte_set(std::string_view bytes) {
  std::bitset<256> set;
  for (const char byte : bytes) set.set(static_cast<uint8_t>(byte));
  return set;
}

Datum split_text(Operands x) {
  constexpr size_t kMostParts = 1 << 18;
  const std::string text = text_of(x[0]);
  const auto separators = byte_set(x.size() > 1 ? text_of(x[1]) : ",");
  const auto stripped = byte_set(x.size() > 2 ? text_of(x[2]) : " ");
  const auto byte = [&text](size_t at) { return static_cast<uint8_t>(text[at]); };
  Texts parts;
  for (size_t begin = 0, next = 0; begin < text.size(); begin = ++next) {
    while (next < text.size() && !separators[byte(next)]) ++next;
    size_t end = next;
    while (begin < end && stripped[byte(begin)]) ++begin;
    while (begin < end && stripped[byte(end - 1)]) --end;
    if (begin < end) parts.push_back(text.substr(begin, end - begin));
    if (parts.size() > kMostParts) throw std::length_error("split");
  }
  return parts;
}

// --- times ---

constexpr int kMinuteS = 60, kHourS = 3600, kDayS = 86400;
// A byte of a format costs far more than the copy for which a RowBudget counts it.
constexpr size_t kMaxTimeFormatBytes = 1024;

std::optional<std::tm> calendar_time(const Datum& datum) {
  constexpr double kLatestS = 1e15;  // Its year still fits an int.
  const double seconds = std::floor(number_in(datum));
  if (std::isnan(seconds) || std::abs(seconds) > kLatestS) return std::nullopt;
  const auto time = static_cast<std::time_t>(seconds);
  std::tm parts{};
  gmtime_r(&time, &parts);
  return parts;
}

template <int std::tm::* kPart, int kAdded = 0>
Datum part_of_time(Operands x) {
  const std::optional<std::tm> time = calendar_time(x[0]);
  return time ? Datum(static_cast<double>((*time).*kPart + kAdded)) : Datum();
}

template <int kSeconds>
Datum rounded_time(Operands x) {
  return as_datum(std::floor(number_in(x[0]) / kSeconds) * kSeconds);
}

Datum start_of_month(Operands x) {
  const std::optional<std::tm> time = calendar_time(x[0]);
  if (!time) return {};
  return (std::floor(number_in(x[0]) / kDayS) - (time->tm_mday - 1)) * kDayS;
}

// The C library takes %s for local time, so that is replaced here.
Datum time_text(Operands x) {
  const std::optional<std::tm> time = calendar_time(x[0]);
  if (!time) return {};
  const std::string given = x.size() > 1 ? text_of(x[1]) : "%FT%TZ";
  if (given.size() > kMaxTimeFormatBytes) return {};
  const std::string seconds = text_of(std::floor(number_in(x[0])));
  std::string format;
  for (size_t at = 0; at < given.size(); ++at) {
    if (given.compare(at, 2, "%s") == 0) {
      format += seconds;
      ++at;
    } else {
      format += given[at];
      if (given[at] == '%') format += given[++at];
    }
  }
  char text[1024];
  const size_t size = std::strftime(text, sizeof text, format.c_str(), &*time);
  return size > 0 ? Datum(std::string(text, size)) : Datum();
}

Datum parsed_time(Operands x) {
  std::tm time{};
  time.tm_mday = 1;
  time.tm_year = 70;
  const std::string format = text_of(x[1]);
  if (format.size() > kMaxTimeFormatBytes) return {};
  if (strptime(text_of(x[0]).c_str(), format.c_str(), &time) == nullptr) return {};
  const auto offset_s = static_cast<double>(time.tm_gmtoff);  // timegm() clears it
  return static_cast<double>(timegm(&time)) - offset_s;
}

// --- places ---

// A place is a text "longitude,latitude", or two numbers.
Datum meters_between(Operands x) {
  std::vector<double> degrees;
  for (const Datum& operand : x) {
    if (const std::optional<double> number = number_of(operand)) {
      degrees.push_back(*number);
      continue;
    }
    const std::string text(trimmed(text_of(operand)));
    const size_t cut = text.find(text.find(',') != std::string::npos ? ',' : ' ');
    if (cut == std::string::npos || degrees.size() % 2 != 0) return {};
    degrees.push_back(number_in(text.substr(0, cut)));
    degrees.push_back(number_in(text.substr(cut + 1)));
  }
  if (degrees.size() != 4) return {};
  const double meters = geo_distance({.longitude = degrees[0], .latitude = degrees[1]},
                                     {.longitude = degrees[2], .latitude = degrees[3]});
  return as_datum(std::round(meters * 100) / 100);
}

constexpr Function kFunctions[] = {
    {"exists", 1, 1, [](Operands x) { return Datum(is_nothing(x[0]) ? 0.0 : 1.0); }, true},
    {"case", 3, 3, [](Operands x) { return x[is_true(x[0]) ? 1 : 2]; }, true},
    of_number<same_number>("to_number"),
    {"to_str", 1, 1, [](Operands x) { return Datum(text_of(x[0])); }},
    of_number<std::fabs>("abs"),
    of_number<std::ceil>("ceil"),
    of_number<std::floor>("floor"),
    of_number<std::sqrt>("sqrt"),
    of_number<std::log>("log"),
    of_number<std::log2>("log2"),
    of_number<std::exp>("exp"),
    {"lower", 1, 1, [](Operands x) { return Datum(folded(text_of(x[0]))); }, false, work_of_case},
    {"upper", 1, 1, upper_case, false, work_of_case},
    {"strlen", 1, 1, [](Operands x) { return Datum(static_cast<double>(text_of(x[0]).size())); }},
    {"startswith", 2, 2,
     [](Operands x) { return Datum(text_of(x[0]).starts_with(text_of(x[1])) ? 1.0 : 0.0); }},
    {"contains", 2, 2, occurrences},
    {"substr", 3, 3, substring},
    {"format", 1, SIZE_MAX, formatted, true},
    {"split", 1, 3, split_text},
    {"timefmt", 1, 2, time_text},
    {"parsetime", 2, 2, parsed_time},
    {"minute", 1, 1, rounded_time<kMinuteS>},
    {"hour", 1, 1, rounded_time<kHourS>},
    {"day", 1, 1, rounded_time<kDayS>},
    {"month", 1, 1, start_of_month},
    {"dayofweek", 1, 1, part_of_time<&std::tm::tm_wday>},
    {"dayofmonth", 1, 1, part_of_time<&std::tm::tm_mday>},
    {"dayofyear", 1, 1, part_of_time<&std::tm::tm_yday>},
    {"monthofyear", 1, 1, part_of_time<&std::tm::tm_mon>},
    {"year", 1, 1, part_of_time<&std::tm::tm_year, 1900>},
    {"geodistance", 2, 4, meters_between},
};

}  // namespace

const Function* find_function(std::string_view name) {
  for (const Function& function : kFunctions) {
    if (equals_ignoring_case(name, function.name)) return &function;
  }
  return nullptr;
}

}  // namespace holdfast::search

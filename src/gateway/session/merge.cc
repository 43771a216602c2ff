// See merge.h.
#include "gateway/session/merge.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <map>
#include <set>
#include <utility>

#include "resp/protocol/reply_framer.h"
#include "store/scan_cursor.h"

namespace holdfast {
namespace {

constexpr std::string_view kNotUnderstood = "-ERR the answers of the nodes do not fit together\r\n";

int64_t number_of(std::string_view text) {
  int64_t value = 0;
  std::from_chars(text.data(), text.data() + text.size(), value);
  return value;
}

void append_header(std::string* out, char kind, uint64_t count) {
  out->push_back(kind);
  out->append(std::to_string(count)).append("\r\n");
}

std::string sum(std::span<const std::string_view> parts) {
  int64_t total = 0;
  for (const std::string_view part : parts) {
    ReplyElement element;
    if (!ReplyCursor(part).next(&element) || element.kind != ':')
      return std::string(kNotUnderstood);
    total += number_of(element.text);
  }
  return ":" + std::to_string(total) + "\r\n";
}

// The header of each part's array; false if one has none.
bool open_arrays(std::span<const std::string_view> parts, std::vector<ReplyCursor>* cursors,
                 std::vector<ReplyElement>* headers) {
  for (const std::string_view part : parts) {
    ReplyElement header;
    cursors->emplace_back(part);
    if (!cursors->back().next(&header) || !header.is_aggregate() || header.null) return false;
    headers->push_back(header);
  }
  return true;
}

std::string gather(std::span<const std::string_view> parts, std::span<const uint32_t> order) {
  std::vector<ReplyCursor> cursors;
  std::vector<ReplyElement> headers;
  if (!open_arrays(parts, &cursors, &headers)) return std::string(kNotUnderstood);
  size_t size = 16;
  for (const std::string_view part : parts) size += part.size();
  std::string out;
  out.reserve(size);
  append_header(&out, '*', order.size());
  for (const uint32_t part : order) {
    const std::string_view element = cursors[part].next_whole();
    if (element.empty()) return std::string(kNotUnderstood);
    out.append(element);
  }
  return out;
}

std::string concatenate(std::span<const std::string_view> parts, bool each_once) {
  std::vector<ReplyCursor> cursors;
  std::vector<ReplyElement> headers;
  if (!open_arrays(parts, &cursors, &headers)) return std::string(kNotUnderstood);
  uint64_t count = 0;
  std::string elements;
  std::set<std::string_view> seen;
  for (size_t i = 0; i < parts.size(); ++i) {
    if (!each_once) {
      elements.append(cursors[i].rest());
      count += static_cast<uint64_t>(headers[i].count);
      continue;
    }
    for (int64_t k = 0; k < headers[i].count; ++k) {
      const std::string_view element = cursors[i].next_whole();
      if (!seen.insert(element).second) continue;
      elements.append(element);
      ++count;
    }
  }
  std::string out;
  append_header(&out, headers.empty() ? '*' : headers[0].kind, count);
  return out + elements;
}

// A node answers HOTKEYS GET with null if it has tracked nothing.
std::string concatenate_present(std::span<const std::string_view> parts) {
  std::vector<std::string_view> present(parts.begin(), parts.end());
  std::erase_if(present,
                [](std::string_view part) { return part == "$-1\r\n" || part == "_\r\n"; });
  return present.empty() ? std::string(parts[0]) : concatenate(present, false);
}

using Join = int64_t (*)(int64_t, int64_t);
constexpr Join kAdd = [](int64_t a, int64_t b) { return a + b; };
constexpr Join kBoth = [](int64_t a, int64_t b) { return int64_t{a != 0 && b != 0}; };
constexpr Join kLess = [](int64_t a, int64_t b) { return std::min(a, b); };

// Arrays of the same length: integers of one place are joined, all else must be the same.
std::string element_by_element(std::span<const std::string_view> parts, Join join) {
  std::vector<ReplyCursor> cursors;
  std::vector<ReplyElement> headers;
  if (!open_arrays(parts, &cursors, &headers) || headers.empty())
    return std::string(kNotUnderstood);
  std::string out;
  append_header(&out, '*', static_cast<uint64_t>(headers[0].count));
  for (int64_t i = 0; i < headers[0].count; ++i) {
    int64_t total = 0;
    bool number = false;
    std::string_view first;
    for (size_t p = 0; p < cursors.size(); ++p) {
      const std::string_view whole = cursors[p].next_whole();
      if (whole.empty()) return std::string(kNotUnderstood);
      if (p == 0) first = whole;
      if (whole[0] != ':') continue;
      const int64_t value = number_of(whole.substr(1));
      total = std::exchange(number, true) ? join(total, value) : value;
    }
    if (number) {
      append_header(&out, ':', static_cast<uint64_t>(total));
    } else {
      out.append(first);
    }
  }
  return out;
}

std::string least(std::span<const std::string_view> parts) {
  if (!parts[0].starts_with(':')) return element_by_element(parts, kLess);
  return std::string(*std::ranges::min_element(
      parts, {}, [](std::string_view part) { return number_of(part.substr(1)); }));
}

// One figure of MEMORY STATS, or a map of them. Counts are added up; ratios, and counts that are
// `averaged`, give their mean.
std::string figures(std::span<const std::string_view> parts, bool averaged, int depth) {
  constexpr int kMostDepth = 2;
  std::vector<ReplyCursor> cursors;
  std::vector<ReplyElement> headers;
  std::string out;
  if (depth < kMostDepth && open_arrays(parts, &cursors, &headers)) {
    std::vector<std::string_view> names;  // in the order of the nodes
    std::map<std::string_view, std::vector<std::string_view>> values;
    for (ReplyCursor& cursor : cursors) {
      for (auto name = cursor.next_whole(); !name.empty(); name = cursor.next_whole()) {
        if (!values.contains(name)) names.push_back(name);
        values[name].push_back(cursor.next_whole());
      }
    }
    append_header(&out, headers[0].kind, names.size() * (headers[0].kind == '%' ? 1 : 2));
    for (const std::string_view name : names) {
      out.append(name).append(figures(values[name], name.ends_with("-per-key\r\n"), depth + 1));
    }
    return out;
  }
  if (parts[0].starts_with(':') && !averaged) return sum(parts);
  double mean = 0;
  ReplyElement element;
  for (const std::string_view part : parts) {
    if (!ReplyCursor(part).next(&element)) return std::string(kNotUnderstood);
    mean += std::strtod(std::string(element.text).c_str(), nullptr) / double(parts.size());
  }
  if (element.kind == ':') return fmt::format(":{:.0f}\r\n", mean);
  return element.kind == ',' ? fmt::format(",{}\r\n", mean)
                             : text_reply(fmt::format("{}", mean), 2);
}

std::string one_of(std::span<const std::string_view> parts, Random& random) {
  std::vector<std::string_view> some;
  for (const std::string_view part : parts) {
    ReplyElement element;
    if (ReplyCursor(part).next(&element) && !element.null) some.push_back(part);
  }
  if (some.empty()) return std::string(parts[0]);
  return std::string(some[random.below(some.size())]);
}

}  // namespace

std::string merge_answers(Merge merge, std::span<const std::string_view> parts,
                          std::span<const uint32_t> order, Random& random) {
  if (merge == Merge::kAnyOk) {
    const auto ok =
        std::ranges::find_if(parts, [](std::string_view part) { return !part.starts_with('-'); });
    return std::string(ok == parts.end() ? parts[0] : *ok);
  }
  for (const std::string_view part : parts) {
    if (!part.empty() && (part[0] == '-' || part[0] == '!')) return std::string(part);
  }
  switch (merge) {
    case Merge::kSum:
      return sum(parts);
    case Merge::kAllTrue:
      return element_by_element(parts, kBoth);
    case Merge::kSums:
      return element_by_element(parts, kAdd);
    case Merge::kMost:
      return std::string(
          std::ranges::max(parts, {}, [](auto part) { return number_of(part.substr(1)); }));
    case Merge::kShortest:
      return std::string(std::ranges::min(parts, {}, &std::string_view::size));
    case Merge::kLongest:
      return std::string(std::ranges::max(parts, {}, &std::string_view::size));
    case Merge::kLeast:
      return least(parts);
    case Merge::kGather:
      return gather(parts, order);
    case Merge::kConcat:
      if (parts[0].starts_with('+')) return std::string(parts[0]);  // ACL LOG RESET
      return concatenate_present(parts);
    case Merge::kFigures:
      return figures(parts, false, 0);
    case Merge::kUnion:
      return concatenate(parts, true);
    case Merge::kRandom:
      return one_of(parts, random);
    default:
      return std::string(parts[0]);
  }
}

std::string merge_logs(std::span<const std::string_view> parts, size_t count) {
  std::vector<std::pair<int64_t, std::string_view>> entries;  // each with its time
  for (const std::string_view part : parts) {
    ReplyCursor list(part);
    ReplyElement element;
    if (!list.next(&element) || element.is_error()) return std::string(part);
    for (std::string_view entry; !(entry = list.next_whole()).empty();) {
      ReplyCursor fields(entry);
      for (int i = 0; i < 3; ++i) fields.next(&element);  // the array, the ID and the time
      entries.emplace_back(number_of(element.text), entry);
    }
  }
  std::ranges::stable_sort(entries, std::greater(), [](const auto& each) { return each.first; });
  entries.resize(std::min(entries.size(), count));
  std::string out;
  append_header(&out, '*', entries.size());
  for (const auto& [time, entry] : entries) out.append(entry);
  return out;
}

std::string text_reply(const std::string& text, int protocol) {
  return protocol == 3 ? fmt::format("={}\r\ntxt:{}\r\n", text.size() + 4, text)
                       : fmt::format("${}\r\n{}\r\n", text.size(), text);
}

std::string_view answer_within(std::string_view answer, std::vector<SlotRange>* elsewhere) {
  ReplyCursor cursor(answer);
  ReplyElement header, slots;
  const bool told = cursor.next(&header) && header.kind == '*' && header.count == 2 &&
                    cursor.next(&slots) && slots.is_string();
  return told && parse_slots(slots.text, elsewhere) ? cursor.rest() : answer;
}

uint64_t join_cursor(uint64_t of_node, SlotId slot) {
  return ScanCursor::names_slot(of_node) ? of_node : of_node << ScanCursor::kSlotBits | slot;
}

void split_cursor(uint64_t cursor, uint64_t* of_node, SlotId* slot) {
  *of_node = ScanCursor::names_slot(cursor) ? cursor : cursor >> ScanCursor::kSlotBits;
  *slot = ScanCursor::slot_of(cursor);
}

std::string merge_scan(std::string_view answer, SlotId slot, int next_slot) {
  ReplyCursor cursor(answer);
  ReplyElement header, text;
  if (!cursor.next(&header) || !header.is_aggregate() || header.count != 2) return {};
  if (!cursor.next(&text) || !text.is_string()) return {};
  uint64_t of_node = 0;
  const char* end = text.text.data() + text.text.size();
  const auto [stop, error] = std::from_chars(text.text.data(), end, of_node);
  const bool fits = ScanCursor::names_slot(of_node) || of_node >> 32 == 0;
  if (error != std::errc() || stop != end || !fits) return {};
  uint64_t joined = 0;
  if (of_node == ScanCursor::kEnd) {
    joined = 0;
  } else if (of_node != 0) {
    joined = join_cursor(of_node & ~ScanCursor::kInOrder, slot);
  } else if (next_slot >= 0) {
    joined = join_cursor(0, static_cast<SlotId>(next_slot));
  }
  const std::string digits = std::to_string(joined);
  std::string out = "*2\r\n$" + std::to_string(digits.size()) + "\r\n" + digits + "\r\n";
  return out.append(cursor.rest());
}

}  // namespace holdfast

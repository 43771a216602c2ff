// The JSON commands for arrays.
#include <algorithm>
#include <optional>
#include <string>

#include "server/commands/documents/json.h"

namespace holdfast {
namespace {

int64_t json_length(const JsonMatch& array) { return static_cast<int64_t>(array.value.length()); }

json::Place place_in(const JsonMatch& array, int64_t index) {
  json::Place place = array.place;
  place.push_back({static_cast<size_t>(index)});
  return place;
}

// A negative position counts from the end.
int64_t from_start(int64_t index, int64_t length) { return index < 0 ? index + length : index; }

// Inserts the arguments from `first` on before `index`, or at the end.
void insert_json_elements(CommandContext& c, size_t first, std::optional<int64_t> index) {
  std::string elements;
  size_t depth = 0;
  for (size_t i = first; i < c.argc(); ++i) {
    const JsonArgument element(c, i);
    elements.append(i == first ? "" : ",").append(element.text);
    depth = std::max(depth, element.depth);
  }
  for_json_matches(c, {c, 2}, json::Kind::kArray, [&](const JsonMatch& array, JsonEdits& edits) {
    const int64_t length = json_length(array), at = from_start(index.value_or(length), length);
    if (at < 0 || at > length) throw JsonRefusal{"ERR index out of bounds"};
    edits.add({json::Edit::kInsert, place_in(array, at), elements}, depth);
    c.reply.integer(length + static_cast<int64_t>(c.argc() - first));
  });
}

void json_arrappend(CommandContext& c) { insert_json_elements(c, 3, std::nullopt); }

void json_arrinsert(CommandContext& c) {
  if (int64_t index = 0; c.integer(3, &index)) insert_json_elements(c, 4, index);
}

void json_arrlen(CommandContext& c) { reply_json_lengths(c, json::Kind::kArray); }

// A `stop` of 0 is the end.
void json_arrindex(CommandContext& c) {
  int64_t start = 0, stop = 0;
  if (c.argc() > 6) return c.fail(wrong_arity(c));
  if ((c.argc() > 4 && !c.integer(4, &start)) || (c.argc() > 5 && !c.integer(5, &stop))) return;
  const JsonArgument wanted(c, 3);
  JsonWork work;
  for_json_matches(c, {c, 2}, json::Kind::kArray, [&](const JsonMatch& array, JsonEdits&) {
    work.add(array.value.bytes());
    const int64_t length = json_length(array), end = stop == 0 ? length : from_start(stop, length);
    int64_t at = std::max<int64_t>(0, from_start(start, length));
    for (json::Children each(array.value, static_cast<size_t>(at)); at < end && each.next(); ++at) {
      if (work.equal(each.value(), json::Value(wanted.text))) return c.reply.integer(at);
    }
    c.reply.integer(-1);
  });
}

// A position beyond either end means the element at that end.
void json_arrpop(CommandContext& c) {
  int64_t index = -1;
  if (c.argc() > 4) return c.fail(wrong_arity(c));
  if (c.argc() == 4 && !c.integer(3, &index)) return;
  for_json_matches(c, {c, 2}, json::Kind::kArray, [&](const JsonMatch& array, JsonEdits& edits) {
    const int64_t length = json_length(array);
    if (length == 0) return c.reply.null();
    const int64_t at = std::clamp<int64_t>(from_start(index, length), 0, length - 1);
    std::string scratch;
    c.reply.bulk(array.value.element(static_cast<size_t>(at))->text(&scratch));
    edits.add({json::Edit::kRemove, place_in(array, at)});
  });
}

void json_arrtrim(CommandContext& c) {
  int64_t start = 0, stop = 0;
  if (!c.integer(3, &start) || !c.integer(4, &stop)) return;
  for_json_matches(c, {c, 2}, json::Kind::kArray, [&](const JsonMatch& array, JsonEdits& edits) {
    const uint64_t length = array.value.length();
    const auto [first, end] = rank_range(start, stop, length);
    if (end < length) {
      edits.add(
          {json::Edit::kRemove, place_in(array, static_cast<int64_t>(end)), {}, length - end});
    }
    if (first > 0) edits.add({json::Edit::kRemove, place_in(array, 0), {}, first});
    c.reply.integer(static_cast<int64_t>(end - first));
  });
}

constexpr std::string_view kJsonArrayCost =
    "O(N) where N is the number of elements that are added, removed or compared";

constexpr CommandSpec kJsonArrayCommands[] = {
    kJsonRows.row("json.arrappend", -4, kWrite | kDenyOom, {kAddsToKey},
                  json_handler<json_arrappend>, "1.0.0", kJsonArrayCost,
                  "Appends values to arrays in a document.", "key path value [value ...]"),
    kJsonRows.row("json.arrindex", -4, kReadonly, {kReadsKey}, json_handler<json_arrindex>, "1.0.0",
                  kJsonArrayCost, "Returns where a value first occurs in arrays of a document.",
                  "key path value [start [stop]]"),
    kJsonRows.row("json.arrinsert", -5, kWrite | kDenyOom, {kAddsToKey},
                  json_handler<json_arrinsert>, "1.0.0", kJsonArrayCost,
                  "Inserts values into arrays in a document.", "key path index value [value ...]"),
    kJsonRows.row("json.arrlen", -2, kReadonly, {kLooksAtKey}, json_handler<json_arrlen>, "1.0.0",
                  "O(1) for each array", "Returns the lengths of arrays in a document.",
                  "key [path]"),
    kJsonRows.row("json.arrpop", -2, kWrite, {kTakesFromKey}, json_handler<json_arrpop>, "1.0.0",
                  kJsonArrayCost, "Removes and returns an element of arrays in a document.",
                  "key [path [index]]"),
    kJsonRows.row("json.arrtrim", 5, kWrite, {kRemovesFromKey}, json_handler<json_arrtrim>, "1.0.0",
                  kJsonArrayCost, "Keeps only a range of the elements of arrays in a document.",
                  "key path start stop"),
};

}  // namespace

std::span<const CommandSpec> json_array_commands() { return kJsonArrayCommands; }

}  // namespace holdfast

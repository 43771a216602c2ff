// What a hash or document has for an index, and for the reply to a search. Pure.
//
// All of these REQUIRE: the object is of the index's type, and in memory.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "json/select.h"
#include "search/definition.h"
#include "store/object.h"

namespace holdfast::search {

// A row is made in one step, and can take forty times the memory of its text. So that memory has a
// bound between these two, which depends on memory.limit. The larger is about a second of work.
inline constexpr size_t kMinRowRoom = 56 << 20, kMaxRowRoom = 96 << 20;

// A document may have several values for one field.
struct FieldValues {
  bool present = false;
  // The field is one string or number. An array, a boolean or null is not.
  bool is_plain = false;
  size_t bytes = 0;           // of all its values, also of those that were too many to be kept
  size_t room = kMaxRowRoom;  // No values are kept beyond so many bytes.
  std::vector<std::string> strings;
  std::vector<double> numbers;  // of places: longitude and latitude, in turn
  std::vector<float> vectors;   // one after the other, prepared for distance()
  // Of a long text; see Segment::recognize(). Otherwise the digest is 0.
  uint64_t digest = 0;
  std::optional<size_t> known_words;  // with stop words, if the key's last row has this very text
};

// read_row() reads all fields of a key, and count_terms() counts their terms. Each returns why the
// key cannot be indexed in `room` bytes; empty if it can.
std::string read_row(std::span<const Field> fields, const Object& object, size_t room,
                     std::span<FieldValues> values);
std::string count_terms(const Definition& index, size_t room, std::span<const FieldValues> values);

// Of the nearest of the object's vectors in that field; NaN if it has none.
float distance_of(const Field& field, const Object& object, std::span<const float> vector);

// Visits the tags in one value of the field, for as long as `visit` returns true.
void visit_tags(const Field& field, std::string_view value,
                const std::function<bool(std::string_view tag)>& visit);

// What a field of tags or text is sorted by; nothing if it has no value.
std::optional<std::string> sort_text(const Field& field, const FieldValues& values);
// Also of places and vectors, which are sorted by their bytes.
std::optional<std::string> sort_text(const Field& field, const Object& object);

// A field that a search is to return.
struct Returned {
  std::string identifier, name;
  std::optional<json::Path> path = {};  // in a document
  bool booleans_as_digits = false;
};
using Content = std::vector<std::pair<std::string, std::string>>;  // names and values

// Returns the kind of the value that was added, which in a hash is a string; kNull if none was.
json::Kind add_content(const Object& object, const Returned& field, StepBudget& budget,
                       Content* content);
// All fields of a hash, or a document as "$".
void add_whole_content(const Object& object, Content* content);

}  // namespace holdfast::search

// See record.h.
#include "search/record.h"

#include <unordered_set>

#include "json/select.h"
#include "search/words.h"
#include "store/types/document.h"
#include "store/types/geohash.h"
#include "store/types/hash.h"

namespace holdfast::search {
namespace {

constexpr size_t kSortedBytes = 1024;
// What a term takes while its row is made: each time it occurs, and the first time. A word also has
// a stem.
constexpr size_t kBytesOfUse = 16, kBytesOfNewTag = 128, kBytesOfNewWord = 192;

std::string too_large_for(size_t room) {
  return "it needs more than " + std::to_string(room >> 20) + " MiB in the index: " +
         (room < kMaxRowRoom ? "raise memory.limit and write it again, or " : "") +
         "spread it over several keys";
}

// Counts a value that is about to be kept. False: the row has no room for it.
bool count_value(size_t bytes, FieldValues* values) {
  values->bytes += sizeof(std::string) + bytes;
  return values->bytes <= values->room;
}

// "longitude,latitude", or the same with a space.
bool add_place(std::string_view text, FieldValues* values) {
  text = trimmed(text);
  const size_t cut = std::min(text.find(','), text.rfind(' '));
  GeoPoint point;
  const bool read =
      cut != std::string_view::npos &&
      parse_double(trimmed(text.substr(0, cut)), &point.longitude) &&
      parse_double(trimmed(text.substr(text.find_last_of(", ") + 1)), &point.latitude);
  values->numbers.insert(values->numbers.end(), {point.longitude, point.latitude});
  return read && std::abs(point.longitude) <= 180 && std::abs(point.latitude) <= 90;
}

bool end_vector(const Field& field, size_t first, FieldValues* values) {
  return values->vectors.size() - first == field.dimensions &&
         prepare_vector(field.metric, std::span(values->vectors).subspan(first));
}

// These return false if the value is not of the field's type.
bool add_hash_value(const Field& field, std::string_view value, FieldValues* values) {
  if (!count_value(value.size(), values)) return false;
  if (field.has_strings()) {
    values->strings.emplace_back(value);
    return true;
  }
  if (field.type == Field::kGeo) return add_place(value, values);
  if (field.type == Field::kNumeric) {
    return parse_double(trimmed(value), &values->numbers.emplace_back());
  }
  if (value.size() != field.dimensions * bytes_of(field.number_type)) return false;
  values->vectors.resize(field.dimensions);
  return read_vector(field.number_type, value, values->vectors) && end_vector(field, 0, values);
}

bool add_json_vector(const Field& field, const json::Value& array, FieldValues* values) {
  if (!count_value(field.dimensions * sizeof(float), values)) return false;
  const size_t first = values->vectors.size();
  for (json::Children each(array); each.next();) {
    if (each.value().kind() != json::Kind::kNumber) return false;
    values->vectors.push_back(static_cast<float>(json::to_double(each.value().scalar())));
  }
  return end_vector(field, first, values);
}

bool add_json_value(const Field& field, const json::Value& value, FieldValues* values) {
  std::string scratch;
  switch (value.kind()) {
    case json::Kind::kNull:
      return true;
    case json::Kind::kObject:
      return false;
    case json::Kind::kArray:
      if (field.type == Field::kVector) return add_json_vector(field, value, values);
      for (json::Children each(value); each.next();) {
        if (!add_json_value(field, each.value(), values)) return false;
      }
      return true;
    case json::Kind::kString:
      return field.type != Field::kNumeric && field.type != Field::kVector &&
             add_hash_value(field, value.string(&scratch), values);
    default:
      if (field.has_strings()) return add_hash_value(field, value.scalar(), values);
      if (field.type != Field::kNumeric || value.kind() != json::Kind::kNumber) return false;
      values->numbers.push_back(json::to_double(value.scalar()));
      return count_value(0, values);
  }
}

std::string wrong_value(const Field& field) {
  const std::string wanted = field.type == Field::kVector
                                 ? "a vector of " + std::to_string(field.dimensions) + " numbers"
                             : field.type == Field::kGeo     ? "a longitude and a latitude"
                             : field.type == Field::kNumeric ? "a number"
                                                             : "a string";
  return "the field " + shown(field.name) + " is not " + wanted;
}

// Returns why the object cannot be indexed; empty if it can.
std::string read_values(const Field& field, const Object& object, StepBudget& budget,
                        FieldValues* values) {
  values->present = values->is_plain = false;
  values->bytes = values->digest = 0;
  values->known_words.reset();
  values->strings.clear();
  values->numbers.clear();
  values->vectors.clear();
  bool sound = true;
  if (object.type() == ObjectType::kHash) {
    IntScratch scratch;
    const auto value = hash_get(object.collection(), field.identifier, scratch);
    values->present = values->is_plain = value.has_value();
    sound = !value || add_hash_value(field, *value, values);
  } else {
    const auto add = [&](const json::Value& value, const json::Place&) {
      const json::Kind plain = field.has_strings() ? json::Kind::kString : json::Kind::kNumber;
      if (!values->present) values->is_plain = value.kind() == plain && !field.path.is_root();
      values->present = true;
      sound = sound && add_json_value(field, value, values);
    };
    if (!json::select(field.path, document_root(object.collection()), budget, std::ref(add))) {
      return "the path of the field " + shown(field.name) + " takes too long";
    }
  }
  return sound ? std::string() : wrong_value(field);
}

}  // namespace

std::string read_row(std::span<const Field> fields, const Object& object, size_t room,
                     std::span<FieldValues> values) {
  size_t bytes = 0;
  StepBudget budget;
  for (size_t i = 0; i < fields.size(); ++i) {
    values[i].room = room - bytes;
    std::string fault = read_values(fields[i], object, budget, &values[i]);
    bytes += values[i].bytes;
    if (bytes > room) return too_large_for(room);
    if (!fault.empty()) return fault;
  }
  return {};
}

std::string count_terms(const Definition& index, size_t room, std::span<const FieldValues> values) {
  size_t bytes = 0, most_terms = 0;  // Each term takes a byte of the text.
  for (const FieldValues& each : values) {
    bytes += each.bytes;
    most_terms += each.known_words.value_or(each.bytes);
  }
  if (bytes + most_terms * (kBytesOfUse + kBytesOfNewWord) <= room) return {};
  std::unordered_set<size_t> seen;
  for (size_t i = 0; i < values.size(); ++i) {
    const Field& field = index.fields[i];
    if (field.no_index) continue;
    const bool has_tags = field.type == Field::kTag;
    const auto add = [&](std::string_view term) {
      if (seen.insert(std::hash<std::string_view>()(term)).second) {
        bytes += has_tags ? kBytesOfNewTag : kBytesOfNewWord;
      }
      bytes += kBytesOfUse;
      return bytes <= room;
    };
    for (const std::string& text : values[i].strings) {
      has_tags ? visit_tags(field, text, add) : visit_words(text, index.language, add);
      if (bytes > room) return too_large_for(room);
    }
  }
  return {};
}

float distance_of(const Field& field, const Object& object, std::span<const float> vector) {
  FieldValues values;
  StepBudget budget;
  if (!read_values(field, object, budget, &values).empty()) return NAN;
  return least_distance(field.metric, vector, values.vectors);
}

void visit_tags(const Field& field, std::string_view value,
                const std::function<bool(std::string_view tag)>& visit) {
  for (size_t begin = 0, end = 0; begin <= value.size(); begin = end + 1) {
    end = field.separator.empty() ? value.size() : value.find(field.separator[0], begin);
    end = std::min(end, value.size());
    const std::string_view tag = trimmed(value.substr(begin, end - begin));
    if ((!tag.empty() || field.index_empty) && !visit(tag)) return;
  }
}

std::optional<std::string> sort_text(const Field& field, const FieldValues& values) {
  if (values.strings.empty()) return std::nullopt;
  const std::string& text = values.strings[0];
  return (field.unfolded ? text : folded(text)).substr(0, kSortedBytes);
}

std::optional<std::string> sort_text(const Field& field, const Object& object) {
  StepBudget budget;
  if (field.has_strings()) {
    FieldValues values;
    read_values(field, object, budget, &values);
    return sort_text(field, values);
  }
  Content content;
  add_content(object, {field.identifier, {}, field.path}, budget, &content);
  if (content.empty()) return std::nullopt;
  return content[0].second.substr(0, kSortedBytes);
}

json::Kind add_content(const Object& object, const Returned& field, StepBudget& budget,
                       Content* content) {
  if (object.type() == ObjectType::kHash) {
    IntScratch scratch;
    const auto value = hash_get(object.collection(), field.identifier, scratch);
    if (value) content->emplace_back(field.name, *value);
    return value ? json::Kind::kString : json::Kind::kNull;
  }
  if (!field.path) return json::Kind::kNull;
  std::optional<json::Value> first;
  (void)json::select(*field.path, document_root(object.collection()), budget,
                     [&first](const json::Value& value, const json::Place&) {
                       if (!first) first = value;
                     });
  if (!first || first->kind() == json::Kind::kNull) return json::Kind::kNull;
  std::string scratch;
  const bool is_string = first->kind() == json::Kind::kString && !field.path->is_root();
  content->emplace_back(field.name, is_string ? first->string(&scratch) : first->text(&scratch));
  if (first->kind() == json::Kind::kBoolean && field.booleans_as_digits) {
    content->back().second = content->back().second == "true" ? "1" : "0";
  }
  return first->kind();
}

void add_whole_content(const Object& object, Content* content) {
  if (object.type() == ObjectType::kDocument) {
    return document_root(object.collection()).append_to(&content->emplace_back("$", "").second);
  }
  for (HashCursor at(object.collection()); at.next();)
    content->emplace_back(at.field(), at.value());
}

}  // namespace holdfast::search

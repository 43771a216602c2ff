// Random JSON in normal form, with few names so that edits meet each other.
#pragma once

#include <string>

#include "base/random.h"
#include "json/value.h"

namespace holdfast {

inline std::string random_json_name(Random& random) {
  constexpr std::string_view kOdd[] = {"", "\\\"", "\\\\", "é", "]", "a,b"};
  return random.below(8) == 0 ? std::string(kOdd[random.below(std::size(kOdd))])
                              : "n" + std::to_string(random.below(30));
}

inline std::string random_json(Random& random, int depth) {
  constexpr std::string_view kScalars[] = {"null", "true",         "-1",           "2.50",
                                           "\"\"", "\"]}\\\",[\"", "\"ends\\\\\"", "7"};
  if (depth == 0 || random.below(3) == 0) return std::string(kScalars[random.below(8)]);
  const bool is_object = random.below(2) == 0;
  std::string text = is_object ? "{" : "[";
  for (uint64_t left = random.below(9); left > 0; --left) {
    const std::string name = random_json_name(random);
    if (is_object && json::Value(text + '}').member(name)) continue;
    if (text.size() > 1) text += ',';
    text += (is_object ? '"' + name + "\":" : "") + random_json(random, depth - 1);
  }
  return text + (is_object ? '}' : ']');
}

// Nearly always in the document, or right beside what is.
inline json::Place random_json_place(Random& random, json::Value value) {
  json::Place place;
  while (value.is_container() && (place.empty() || random.below(3) > 0)) {
    json::Children child(value, random.below(value.length() + 1));
    const bool is_array = value.kind() == json::Kind::kArray, there = child.next();
    place.push_back(is_array ? json::Step{there ? child.index() : value.length()}
                             : json::Step{.name = there ? std::string(child.name())
                                                        : random_json_name(random)});
    if (!there) break;
    value = child.value();
  }
  return place;
}

}  // namespace holdfast

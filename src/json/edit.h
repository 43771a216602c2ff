// Edit: one change of a document, at a place that is given by names and positions. An edit whose
// place is not there does nothing. Pure.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/codec.h"

namespace holdfast::json {

// From an object to a member, or from an array to an element.
struct Step {
  static constexpr size_t kByName = SIZE_MAX;

  size_t index = kByName;
  std::string name = {};  // as it stands between quotes

  bool by_name() const { return index == kByName; }
  auto operator<=>(const Step&) const = default;
};
using Place = std::vector<Step>;  // empty: the root

// The JSONPath that selects the place.
std::string path_of(std::span<const Step> place);

struct Edit {
  enum Action : uint8_t {
    kPut,      // `text` replaces the value, or becomes a new member
    kRemove,   // `count` children go, from this one on
    kInsert,   // the elements in `text`, which commas separate, come before this position
    kAppend,   // `text`, which has no quotes, is added to a string
    kRestore,  // the member in `text` comes back to this position; it only undoes a removal
  };

  Action action = kPut;
  Place place = {};
  std::string_view text = {};  // in normal form
  uint64_t count = 1;

  bool inserts() const { return action == kInsert || action == kRestore; }
  // The bytes are in docs/internals/ONDISK.md. They do not say which action it is.
  void encode(std::string* out) const;
  static Edit decode(Action action, Reader& in);
};

// What an edit does to a text: `length` bytes at `offset` give way to the three pieces.
struct Splice {
  size_t offset = 0, length = 0;
  std::string before = {};
  std::string_view text = {}, after = {};

  size_t added() const { return before.size() + text.size() + after.size(); }
  // REQUIRES: the `size` bytes at `data` have room for the result.
  void apply(char* data, size_t size) const;
  void apply(std::string* to) const;
};
// `place` is within `text`, and counts instead of the edit's own. Nothing if it is not there.
std::optional<Splice> splice_for(std::string_view text, std::span<const Step> place,
                                 const Edit& edit);

}  // namespace holdfast::json

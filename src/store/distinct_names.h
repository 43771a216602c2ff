// DistinctNames: gives each different text a number, counting from 0, and keeps a copy of it.
// Nothing is ever taken out, and all texts lie in one block, so a name costs no allocation of its
// own.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/key.h"

namespace holdfast {

class DistinctNames {
 public:
  using Id = uint32_t;
  // `hash`: of the text, by a seed that clients do not know.
  struct Key {
    std::string_view text;
    uint64_t hash;
  };

  // The seed is for the functions that take a text without its hash.
  explicit DistinctNames(uint64_t seed = 0) : seed_(seed) {}

  size_t size() const { return names_.size(); }
  // Makes room for so many names.
  void reserve(size_t count);
  void shrink();

  std::optional<Id> find(const Key& key) const;
  std::optional<Id> find(std::string_view text) const { return find({text, hash_of(text, seed_)}); }
  // Finds the name, or adds it with the next ID. Throws std::length_error beyond 4 GiB of text.
  Id insert(const Key& key);
  Id insert(std::string_view text) { return insert({text, hash_of(text, seed_)}); }
  // Inserts the name, and returns whether it is new.
  bool add(std::string_view text) {
    const size_t before = size();
    return insert(text) == before;
  }

  // The view is valid until the next insert.
  std::string_view text(Id id) const {
    const uint32_t begin = id == 0 ? 0 : names_[id - 1].text_end;
    return {texts_.data() + begin, names_[id].text_end - begin};
  }
  Key key(Id id) const { return {text(id), names_[id].hash}; }

 private:
  struct Name {
    uint32_t text_end;
    uint32_t hash;
  };

  size_t place_of(const Key& key) const;
  void rehash(size_t places);

  uint64_t seed_;
  std::vector<Name> names_;
  std::string texts_;
  std::vector<Id> table_;  // by hash, with linear probing: an ID plus one, or 0
};

}  // namespace holdfast

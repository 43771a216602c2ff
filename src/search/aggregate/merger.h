// Merger: a gateway's side of FT.AGGREGATE. It joins what the nodes have kept, and runs the other
// stages, in short steps. Pure; any bytes are safe.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "search/aggregate/pipeline.h"

namespace holdfast::search {

class Merger {
 public:
  // `parts` are NodePart::rows. Older nodes send hits with their fields instead, whose types are in
  // `index`; without hits it may be null. Only step() and table() need the plan and the index.
  Merger(const Aggregation& plan, Results results, std::vector<std::string> parts,
         const Definition* index, uint64_t seed, std::unique_ptr<Charge> room);

  // False if there was none left to take. Throws std::length_error.
  bool step();
  // An error is the whole reply. REQUIRES: step() has said false.
  Result<Table> table();
  bool free_some() { return pipeline_.free_some(); }

 private:
  bool take_one();
  void add_hit(Hit hit);

  const Aggregation& plan_;
  Results results_;
  std::vector<std::string> parts_;
  const Definition* const index_;
  const std::unique_ptr<Charge> room_;
  Pipeline pipeline_;
  std::optional<Reader> in_;  // of the last part
  bool is_sound_ = true;
  Table table_;
};

// --- what a node and a gateway do alike ---

// A node's part has one of these for each input. To a gateway of 0.2.0, both say that it exists.
inline constexpr uint64_t kTypedInput = 1, kUntypedInput = 2;

// The place of the field that has this name, or else this identifier.
std::optional<size_t> place_of_field(const Definition& index, std::string_view identifier);
// The value of a key, which was `kind` there. `field` is null if the index does not have it.
Datum typed(std::string text, json::Kind kind, const Field* field);
// Throws std::length_error if the key is asked for so often that this would be huge.
void add_key_and_score(const Request& request, std::string_view key, double score, Charge& room,
                       Content* content);

}  // namespace holdfast::search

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
  // `parts` are NodePart::rows. Only step() and table() need the plan.
  Merger(const Aggregation& plan, const Results& results, std::vector<std::string> parts,
         uint64_t seed, std::unique_ptr<Charge> room);

  // False if there was none left to take. Throws std::length_error.
  bool step();
  // An error is the whole reply. REQUIRES: step() has said false.
  Result<Table> table();
  bool free_some() { return pipeline_.free_some(); }

 private:
  bool take_one();

  const Aggregation& plan_;
  std::vector<std::string> parts_;
  const std::unique_ptr<Charge> room_;
  Pipeline pipeline_;
  std::optional<Reader> in_;  // of the last part
  bool is_sound_ = true;
  Table table_;
};

// A node's part has one of these for each input.
inline constexpr uint64_t kTypedInput = 1, kUntypedInput = 2;

}  // namespace holdfast::search

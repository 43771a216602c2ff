// Finds what a path selects in a document. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <unordered_set>

#include "json/path.h"
#include "json/value.h"

namespace holdfast::json {

// The work that all paths of one command, or of one indexed key, may take together. A path such as
// $..*..*..* can take any time, so that is some tens of passes over each document, and a few more
// for each path.
class Budget {
 public:
  // Adds the share of one path on that document, and returns what is left, to be drawn on.
  int64_t* for_path(const Value& root);

 private:
  int64_t left_ = 1 << 22;  // children to look at, each of which stands for some bytes of text
  const void* first_ = nullptr;
  std::unordered_set<const void*> others_;  // documents
};

// Calls `visit` for each match, in the order of RFC 9535. False: the budget is used up.
[[nodiscard]] bool select(const Path& path, const Value& root, Budget& budget,
                          const std::function<void(const Value&, const Place&)>& visit);

}  // namespace holdfast::json

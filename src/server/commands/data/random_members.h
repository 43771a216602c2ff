// Random members of a collection, each equally likely: for HRANDFIELD, SRANDMEMBER, SPOP and
// ZRANDMEMBER with a count.
#pragma once

#include <cstdint>
#include <cstdlib>
#include <string_view>
#include <unordered_set>

#include "base/random.h"
#include "server/commands/data/values.h"
#include "store/parts/in_parts.h"

namespace holdfast {

// What "key [count [WITH...]]" asks for.
struct Draws {
  uint64_t count = 1;   // without `repeats`, no more than there are
  bool repeats = true;  // each is drawn by itself, so a member may come again
  bool paired = false;  // each with its value or score
  uint64_t size = 0;    // how many there are to draw from
};

// Reads the arguments of HRANDFIELD, SRANDMEMBER or ZRANDMEMBER, whose last word may be `with`, and
// finds the collection. With a count, begins the reply. `members` counts those that may be drawn.
template <typename Members = decltype(&size_of)>
Lookup begin_draws(CommandContext& c, ObjectType type, std::string_view with, Draws* draws,
                   Members members = size_of) {
  constexpr int64_t kMostRepeated = 1 << 24;  // the reply is built in memory
  constexpr std::string_view kTooMany = "ERR value is out of range";
  const auto failed = [&c](std::string_view error) {
    c.fail(error);
    return Lookup{};
  };
  const auto find = [&](IfAbsent absent) {
    const Lookup found = find_to_read(c, 1, type, absent);
    if (found.answered) return found;
    draws->size = members(found.object);
    return draws->size > 0 ? found : checked_lookup(c, found.key, nullptr, type, absent);
  };
  if (c.argc() == 2) return find(IfAbsent::kNull);
  int64_t count;
  if (!c.integer_between(2, -INT64_MAX, INT64_MAX, &count)) return {};
  draws->paired = c.argc() > 3;
  if (c.argc() > 4 || (draws->paired && !c.is(3, with))) return failed(errors::kSyntax);
  if (draws->paired && std::abs(count) > INT64_MAX / 2) return failed(kTooMany);
  const Lookup found = find(IfAbsent::kEmptyArray);
  if (found.answered) return found;
  if (count < -kMostRepeated) return failed(kTooMany);
  draws->repeats = count < 0;
  draws->count = static_cast<uint64_t>(std::abs(count));
  if (!draws->repeats) draws->count = std::min(draws->count, draws->size);
  if (PagedTable* paged = draws->repeats ? paged_table(found.object) : nullptr) {
    paged->expect_draws(draws->count, c.random());
  }
  begin_items(c, draws->count, draws->paired);
  return found;
}

// Calls visit() for `count` different ones of the `size` members of a hash or a set, every choice
// of them being equally likely. `large` is the collection's table, if it has one.
template <typename Cursor, typename Large, typename Visit>
void sample(const Collection& collection, const Large* large, uint64_t size, uint64_t count,
            Random& random, Visit&& visit) {
  PagedTable* paged = paged_table(collection);
  if ((large != nullptr || paged != nullptr) && count * 3 < size) {
    // Few of many are drawn one by one, and drawn again if they came before. O(count).
    if (paged != nullptr) {
      paged->expect_draws(count + (count * (count - 1) + size - 1) / size, random);
      // A name may lie in an excerpt and in its page, so its address does not identify it.
      for (std::unordered_set<std::string_view> names(count); names.size() < count;) {
        const PageEntry entry = paged->draw(random);
        if (names.insert(entry.member()).second) visit(entry);
      }
      return;
    }
    std::unordered_set<const void*> drawn;
    drawn.reserve(count);
    while (drawn.size() < count) {
      const auto* entry =
          large->table().random_entry([&](uint64_t below) { return random.below(below); });
      if (drawn.insert(entry).second) visit(*entry);
    }
    return;
  }
  // Knuth 3.4.2, algorithm S. O(size).
  if (paged != nullptr) paged->load_all();
  Cursor cursor(collection);
  for (uint64_t left = size; count > 0 && cursor.next(); --left) {
    if (random.below(left) >= count) continue;
    visit(cursor);
    --count;
  }
}

}  // namespace holdfast

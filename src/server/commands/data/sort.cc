// SORT, SORT_RO: the elements of a list, set or sorted set in order, by themselves or by what other
// keys say of them.
//
// All elements are copied first: what a pattern leads to may be a key that has expired, whose erase
// is an effect, and an effect moves values.
#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstdlib>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <unordered_set>
#include <vector>

#include "server/commands/data/hashes.h"
#include "server/commands/data/values.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/request/needs.h"
#include "server/server.h"
#include "store/parts/in_parts.h"
#include "store/types/hash.h"
#include "store/types/list.h"
#include "store/types/set.h"
#include "store/types/zset.h"

namespace holdfast {
namespace {

struct SortOptions {
  bool descending = false;
  bool alphabetic = false;
  bool sorts = true;  // BY a pattern without a star keeps the order that there is
  int64_t offset = 0;
  int64_t count = -1;   // negative: all
  std::string_view by;  // empty: the elements themselves
  std::vector<std::string_view> get;
  size_t store_at = 0;  // the argument with the key; 0: not asked for
};

struct Item {
  std::string text;
  double score = 0;
  const std::string* by = nullptr;  // what it is sorted by alphabetically; null: no such value
};

struct SortPass {
  CommandContext& c;
  const SortOptions& options;
  // A short request can name the value that a pattern leads to many times.
  Charge copies{c.origin.request.budget, c.executor.spare()};
  std::deque<std::string> texts = {};  // of Item::by
};

// --- patterns ---

// The key that a pattern leads to: its star stands for the element. "->" leads on to a `field`.
std::optional<std::string> key_of_pattern(std::string_view pattern, std::string_view element,
                                          std::string_view* field) {
  const size_t star = pattern.find('*');
  if (star == std::string_view::npos) return std::nullopt;
  const size_t arrow = pattern.find("->", star + 1);
  if (arrow != std::string_view::npos && arrow + 2 < pattern.size()) {
    *field = pattern.substr(arrow + 2);
    pattern = pattern.substr(0, arrow);
  }
  std::string key(pattern.substr(0, star));
  key.append(element).append(pattern.substr(star + 1));
  return key;
}

// The value that a pattern leads to, if there is one; "#" is the element. The text is valid until
// the next lookup.
std::optional<std::string_view> lookup(const SortPass& pass, std::string_view pattern,
                                       std::string_view element, IntScratch& scratch) {
  if (pattern == "#") return element;
  std::string_view field;
  const std::optional<std::string> key = key_of_pattern(pattern, element, &field);
  const Object* object = key ? pass.c.find_read(pass.c.keyspace().key(*key)) : nullptr;
  const ObjectType type = field.empty() ? ObjectType::kString : ObjectType::kHash;
  if (object == nullptr || object->type() != type) return std::nullopt;
  if (field.empty()) return object->string(scratch);
  return LiveFields(pass.c, object).value(field, scratch);
}

void need_values_of(CommandContext& c, std::span<const std::string_view> patterns,
                    const std::vector<Item>& items) {
  PartStore& parts = c.keyspace().parts();
  if (c.keyspace().cold().count() + parts.cold_count() == 0) return;
  std::unordered_set<const void*> seen;
  std::vector<const Object*> found;
  std::vector<Part*> pages;
  for (std::string_view field; const std::string_view pattern : patterns) {
    for (const Item& item : items) {
      const std::optional<std::string> key = key_of_pattern(pattern, item.text, &field);
      if (!key) break;
      const Object* object = c.keyspace().find(c.db(), c.keyspace().key(*key));
      if (const PagedTable* table = paged_table(object)) {
        for (Part* page : table->pages_of({&field, 1})) {
          if (seen.insert(page).second) pages.push_back(page);
        }
      } else if (object != nullptr && seen.insert(object).second) {
        found.push_back(object);
      }
    }
  }
  c.need_values(found);
  parts.load(pages);
}

// --- arguments ---

// Whether a whole hash tag before the star puts all keys of the pattern into that slot.
bool stays_in_slot(std::string_view pattern, SlotId slot) {
  const std::string_view fixed = pattern.substr(0, pattern.find('*'));
  const size_t open = fixed.find('{'), close = fixed.find('}', open);
  return close != std::string_view::npos && close > open + 1 && slot_of(fixed) == slot;
}

// Patterns lead to keys that the arguments do not name: they take the right to read every key.
bool may_use_pattern(CommandContext& c, std::string_view option, std::string_view pattern) {
  if (c.server.shards().spreads(c.client.settings.db) && !c.borrows() &&
      !stays_in_slot(pattern, c.key(1).slot)) {
    return refuse(c, "ERR " + std::string(option) + " option of SORT denied in cluster mode.");
  }
  const AclUser& user = *c.client.user;
  if (user.unrestricted() ||
      user.check_with_prefix(c.command, c.args, "", kKeyRO | kKeyAccess, c.client.settings.db)) {
    return true;
  }
  return refuse(c, "ERR " + std::string(option) +
                       " option of SORT denied due to insufficient ACL permissions.");
}

bool parse(CommandContext& c, SortOptions* options) {
  for (size_t i = 2; i < c.argc(); ++i) {
    const size_t left = c.argc() - i - 1;
    if (c.is(i, "asc")) {
      options->descending = false;
    } else if (c.is(i, "desc")) {
      options->descending = true;
    } else if (c.is(i, "alpha")) {
      options->alphabetic = true;
    } else if (c.is(i, "limit") && left >= 2) {
      if (!c.integer(i + 1, &options->offset) || !c.integer(i + 2, &options->count)) return false;
      i += 2;
    } else if (c.is(i, "store") && left >= 1 && c.command.has(kWrite)) {
      ++i;
    } else if (c.is(i, "by") && left >= 1) {
      const bool pattern = c.args[++i].find('*') != std::string_view::npos;
      if (pattern && !may_use_pattern(c, "BY", c.args[i])) return false;
      if (pattern) options->by = c.args[i];
      options->sorts = options->sorts && pattern;
    } else if (c.is(i, "get") && left >= 1) {
      options->get.push_back(c.args[++i]);
      if (c.args[i] != "#" && !may_use_pattern(c, "GET", c.args[i])) return false;
    } else {
      return refuse(c);
    }
  }
  options->store_at = find_key_option(c.command.spec, c.args).index;
  return true;
}

// --- elements ---

// In the order they have: that of the list, of the scores; of a set any.
std::vector<Item> elements(const Object* object) {
  std::vector<Item> items;
  if (object == nullptr) return items;
  const Collection value = object->collection();
  items.reserve(size_of(object));
  if (object->type() == ObjectType::kList) {
    IntScratch scratch;
    for (ListCursor at(value, 0, true); at.valid(); at.step()) {
      items.push_back({std::string(element_text(at.get(), scratch)), 0, {}});
    }
  } else if (object->type() == ObjectType::kSet) {
    SetCursor cursor(value);
    while (cursor.next()) items.push_back({std::string(cursor.member()), 0, {}});
  } else {
    for (Zset::Cursor i = Zset(value).at(0); i.valid(); i.next()) {
      items.push_back({std::string(i.member()), 0, {}});
    }
  }
  return items;
}

bool to_score(const std::string& text, double* score) {
  if (parse_double(text, score) && std::isnormal(*score)) return true;
  char* end = nullptr;
  errno = 0;
  *score = std::strtod(text.c_str(), &end);
  return *end == '\0' && errno != ERANGE && !std::isnan(*score);
}

// What the items are sorted by; false if that should be a number and is none. Equal elements lead
// to the same value, so a long one is copied or parsed only for the first of them.
bool weigh(SortPass& pass, std::vector<Item>* items) {
  constexpr size_t kLongBytes = 128;
  const SortOptions& options = pass.options;
  bool numbers = true;
  std::map<std::string_view, const Item*> with_long_value;
  IntScratch scratch;
  for (Item& item : *items) {
    if (options.by.empty()) {
      if (!options.alphabetic) numbers = to_score(item.text, &item.score) && numbers;
      continue;
    }
    const std::optional<std::string_view> by = lookup(pass, options.by, item.text, scratch);
    if (!by) continue;  // Without a value it weighs nothing.
    const Item* first = &item;
    if (by->size() > kLongBytes) first = with_long_value.emplace(item.text, &item).first->second;
    if (first != &item) {
      item.score = first->score;
      item.by = first->by;
    } else if (options.alphabetic) {
      pass.copies.take(by->size());
      item.by = &pass.texts.emplace_back(*by);
    } else {
      numbers = to_score(std::string(*by), &item.score) && numbers;
    }
  }
  return numbers;
}

// In an alphabetic sort all scores are equal, so this decides. Items that BY gives equal texts stay
// in the order that they had.
bool before_in_tie(const SortOptions& options, const Item& a, const Item& b) {
  int order = 0;
  if (options.alphabetic && !options.by.empty()) {
    const bool has_a = a.by != nullptr, has_b = b.by != nullptr;
    order = has_a && has_b && a.by != b.by ? a.by->compare(*b.by) : int{has_a} - int{has_b};
  } else {
    order = a.text.compare(b.text);
  }
  if (order == 0) return &a < &b;
  return options.descending ? order > 0 : order < 0;
}

// Leaves those that LIMIT asks for, in order.
void arrange(const SortOptions& options, std::vector<Item>* items) {
  const auto size = static_cast<int64_t>(items->size());
  const int64_t from = std::clamp<int64_t>(options.offset, 0, size);
  const int64_t most = options.count < 0 ? size - from : std::min(options.count, size - from);
  // Items are large, so only their places are sorted. Most comparisons need only the score.
  struct Place {
    double score;
    Item* item;
  };
  std::vector<Place> places;
  places.reserve(items->size());
  for (Item& item : *items)
    places.push_back({options.descending ? -item.score : item.score, &item});
  if (options.sorts) {
    sort_first(places, from + most, [&options](const Place& a, const Place& b) {
      return a.score != b.score ? a.score < b.score : before_in_tie(options, *a.item, *b.item);
    });
  } else if (options.descending) {
    std::ranges::reverse(places);
  }
  std::vector<Item> chosen;
  chosen.reserve(most);
  for (const Place& place : std::span(places).subspan(from, most)) {
    chosen.push_back(std::move(*place.item));
  }
  *items = std::move(chosen);
}

// --- the result ---

void reply_items(const SortPass& pass, const std::vector<Item>& items) {
  CommandContext& c = pass.c;
  const SortOptions& options = pass.options;
  c.reply.array(items.size() * std::max<size_t>(1, options.get.size()));
  IntScratch scratch;
  for (const Item& item : items) {
    if (options.get.empty()) c.reply.bulk(item.text);
    for (const std::string_view pattern : options.get) {
      reply_or_null(c, lookup(pass, pattern, item.text, scratch));
    }
  }
}

// As a list; a value that is not there is an empty string in it.
void store_items(SortPass& pass, const std::vector<Item>& items) {
  CommandContext& c = pass.c;
  const SortOptions& options = pass.options;
  std::string operands;  // The buffer of the server would stay large after a refusal.
  put_fixed(operands, ListSide::kBack);
  IntScratch scratch;
  for (const Item& item : items) {
    if (options.get.empty()) put_bytes(operands, item.text);
    for (const std::string_view pattern : options.get) {
      const std::string_view value = lookup(pass, pattern, item.text, scratch).value_or("");
      pass.copies.take(2 * (sizeof(uint32_t) + value.size()));  // in the log, and in the list
      put_bytes(operands, value);
    }
  }
  const KeyRef key = c.key(options.store_at);
  const bool existed = c.find_write(key) != nullptr;
  if (existed) c.erase(key);
  if (!items.empty()) {
    c.edit(EffectType::kListPush, key, operands);
    c.notify(NotifyClass::kList, "sortstore", key);
  } else if (existed) {
    c.notify(NotifyClass::kGeneric, "del", key);
  }
  c.reply.integer(static_cast<int64_t>(items.size() * std::max<size_t>(1, options.get.size())));
}

// SORT and SORT_RO.
void sort_command(CommandContext& c) {
  SortOptions options;
  if (!parse(c, &options)) return;
  const Object* object = c.find_read(c.key(1));
  if (object != nullptr && object->type() != ObjectType::kList &&
      object->type() != ObjectType::kSet && object->type() != ObjectType::kZset) {
    return c.fail(errors::kWrongType);
  }
  // A set has no order for DESC to reverse. It gets one where the result is kept or computed with.
  if (!options.sorts && object != nullptr && object->type() == ObjectType::kSet) {
    if (options.store_at != 0 || c.in_script()) {
      options.sorts = options.alphabetic = true;
      options.by = {};
    } else {
      options.descending = false;
    }
  }
  if (object != nullptr) expect_room_for(*object);
  SortPass pass{c, options};
  std::vector<Item> items = elements(object);
  if (options.sorts) need_values_of(c, {&options.by, 1}, items);
  if (options.sorts && !weigh(pass, &items)) {
    return c.fail("ERR One or more scores can't be converted into double");
  }
  arrange(options, &items);
  need_values_of(c, options.get, items);
  if (options.store_at != 0) {
    store_items(pass, items);
  } else {
    reply_items(pass, items);
  }
}

void sort_needs(Needs& needs) { needs.all_pages(1); }

constexpr uint32_t kSorted = kCatSet | kCatSortedSet | kCatList | kCatDangerous;
constexpr std::string_view kComplexity =
    "O(N+M*log(M)) where N is the number of elements in the list or set to sort, and M the number "
    "of returned elements. When the elements are not sorted, complexity is O(N).";

constexpr OptionArguments kSortOptions[] = {{"limit", 2}, {"store", 1}, {"by", 1}, {"get", 1}};

constexpr CommandSpec kSortCommands[] = {
    kGenericRows.in(kSorted)
        .row("sort", -2, kWrite | kDenyOom | kMovableKeys | kReachesOut,
             {kReadsKey, KeySpec::option(kKeyOW | kKeyUpdate, "STORE", 2)}, sort_command, "1.0.0",
             kComplexity, "Sort the elements in a list, set or sorted set",
             "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern "
             "...]] [ASC | DESC] [ALPHA] "
             "[STORE destination]",
             {}, kSortOptions)
        .needing(sort_needs),
    kGenericRows.in(kSorted)
        .row("sort_ro", -2, kReadonly | kMovableKeys | kReachesOut, {kReadsKey}, sort_command,
             "7.0.0", kComplexity,
             "Sort the elements in a list, set or sorted set. Read-only variant of SORT.",
             "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] "
             "[ALPHA]")
        .needing(sort_needs),
};

}  // namespace

std::span<const CommandSpec> sort_commands() { return kSortCommands; }

}  // namespace holdfast

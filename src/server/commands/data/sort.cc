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
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "server/commands/data/hashes.h"
#include "server/commands/data/sort_reads.h"
#include "server/commands/data/values.h"
#include "server/commands/families.h"
#include "server/context.h"
#include "server/server.h"
#include "server/session.h"
#include "store/collection_pieces.h"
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

// One pass of a sort through its data. A rehearsal only finds out what has to come from the device.
struct SortPass {
  CommandContext& c;
  const SortOptions& options;
  SortReads& reads;
  bool is_rehearsal;
  mutable Charge copies{c.origin.request.budget, c.executor.spare()};
  mutable std::deque<std::string> texts = {};

  const Object* find(const KeyRef& key) const {
    if (is_rehearsal) return reads.want_value(c, key);
    reads.restore(c, key);
    return c.find_read(key);
  }
};

// --- patterns ---

// What a pattern leads to for an element: the star stands for it, "->" leads to a field of a hash,
// "#" is the element. Nothing when there is no such value. The text is valid until the next lookup.
std::optional<std::string_view> lookup(const SortPass& pass, std::string_view pattern,
                                       std::string_view element, IntScratch& scratch) {
  if (pattern == "#") return element;
  const size_t star = pattern.find('*');
  if (star == std::string_view::npos) return std::nullopt;
  std::string_view name = pattern;
  std::string_view field;
  const size_t arrow = pattern.find("->", star + 1);
  if (arrow != std::string_view::npos && arrow + 2 < pattern.size()) {
    name = pattern.substr(0, arrow);
    field = pattern.substr(arrow + 2);
  }
  std::string key(name.substr(0, star));
  key.append(element).append(name.substr(star + 1));
  const Object* object = pass.find(pass.c.keyspace().key(key));
  if (object == nullptr) return std::nullopt;
  if (field.empty()) {
    if (object->type() != ObjectType::kString) return std::nullopt;
    return object->string(scratch);
  }
  if (object->type() != ObjectType::kHash) return std::nullopt;
  return LiveFields(pass.c, object).value(field, scratch);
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
    c.fail("ERR " + std::string(option) + " option of SORT denied in cluster mode.");
    return false;
  }
  const AclUser& user = *c.client.user;
  if (user.unrestricted() || user.check_with_prefix(c.command, c.args, "", kKeyRO | kKeyAccess)) {
    return true;
  }
  c.fail("ERR " + std::string(option) +
         " option of SORT denied due to insufficient ACL permissions.");
  return false;
}

bool parse(CommandContext& c, bool may_store, SortOptions* options) {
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
    } else if (c.is(i, "store") && left >= 1 && may_store) {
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
      c.fail();
      return false;
    }
  }
  options->store_at = find_key_option(c.command.spec, c.args).index;
  return true;
}

// --- elements ---

void add_pages(const SortPass& pass, Parts& pages, std::vector<Item>* items) {
  const auto add = [items](EffectType, std::string_view push) {
    for (Reader in(push.substr(sizeof(ListSide))); !in.at_end();) {
      items->push_back({std::string(in.sized_bytes()), 0, {}});
    }
  };
  const Hold hold(pages);
  for (const Part* page = hold.first(); page != nullptr; page = hold.next(*page)) {
    read_page(ObjectType::kList, *page, pass.reads.page(*page, !pass.is_rehearsal), add);
  }
}

// Null if the object is no list, or cannot have pages on the device only.
Parts* stored_pages(const Object* object) {
  Parts* pages = object == nullptr ? nullptr : any_pages_of(*object);
  return pages != nullptr && pages->home() != nullptr ? pages : nullptr;
}

// In the order they have: that of the list, of the scores; of a set any.
std::vector<Item> elements(const SortPass& pass, const Object* object) {
  std::vector<Item> items;
  if (object == nullptr) return items;
  const Collection value = object->collection();
  items.reserve(collection_type(object->type()).size(value));
  if (Parts* pages = stored_pages(object)) {
    add_pages(pass, *pages, &items);
  } else if (object->type() == ObjectType::kList) {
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
bool weigh(const SortPass& pass, std::vector<Item>* items) {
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
      const std::optional<std::string_view> value = lookup(pass, pattern, item.text, scratch);
      if (value) {
        c.reply.bulk(*value);
      } else {
        c.reply.null();
      }
    }
  }
}

// As a list; a value that is not there is an empty string in it.
void store_items(const SortPass& pass, const std::vector<Item>& items) {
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

// --- the device ---

// The pages say which keys BY leads to, and those say which keys GET needs.
void rehearse(const SortPass& pass, const Object* object) {
  const SortOptions& options = pass.options;
  if (Parts* pages = stored_pages(object)) pass.reads.want_pages(*pages);
  const bool has_patterns = (options.sorts && !options.by.empty()) || !options.get.empty();
  if (pass.reads.misses() || !has_patterns || pass.c.keyspace().cold().count() == 0) return;
  std::vector<Item> items = elements(pass, object);
  if (options.sorts && !weigh(pass, &items)) return;
  if (pass.reads.misses() || options.get.empty()) return;
  if (options.count >= 0 || options.offset > 0) arrange(options, &items);
  IntScratch scratch;
  for (const Item& item : items) {
    for (const std::string_view pattern : options.get) lookup(pass, pattern, item.text, scratch);
  }
}

// True: the command runs again when more has come from the device.
bool misses_reads(const SortPass& rehearsal, const Object* object) {
  SortReads& reads = rehearsal.reads;
  reads.go_on(rehearsal.c);
  if (reads.misses() || !reads.may_look()) return reads.misses();
  rehearse(rehearsal, object);
  reads.looked(rehearsal.c);
  reads.go_on(rehearsal.c);
  return reads.misses();
}

void sort(CommandContext& c, bool may_store) {
  constexpr int64_t kLookMs = 1000;  // Nobody wakes the session if the shard goes.
  SortOptions options;
  if (!parse(c, may_store, &options)) return;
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
  const bool may_pause = c.may_pause() && !c.borrows();
  std::unique_ptr<CallProgress> progress =
      may_pause ? std::move(c.origin.request.progress) : nullptr;
  if (progress == nullptr) progress = std::make_unique<SortReads>();
  auto& reads = static_cast<SortReads&>(*progress);
  if (may_pause && misses_reads({c, options, reads, true}, object)) {
    return c.repeat(std::move(progress), kLookMs);
  }
  const SortPass pass{c, options, reads, false};
  std::vector<Item> items = elements(pass, object);
  if (options.sorts && !weigh(pass, &items)) {
    return c.fail("ERR One or more scores can't be converted into double");
  }
  arrange(options, &items);
  if (options.store_at != 0) {
    store_items(pass, items);
  } else {
    reply_items(pass, items);
  }
}

void sort_command(CommandContext& c) { sort(c, true); }
void sort_ro_command(CommandContext& c) { sort(c, false); }

constexpr uint32_t kSorted = kCatSet | kCatSortedSet | kCatList | kCatDangerous;
constexpr std::string_view kComplexity =
    "O(N+M*log(M)) where N is the number of elements in the list or set to sort, and M the number "
    "of returned elements. When the elements are not sorted, complexity is O(N).";

constexpr OptionArguments kSortOptions[] = {{"limit", 2}, {"store", 1}, {"by", 1}, {"get", 1}};

constexpr CommandSpec kSortCommands[] = {
    kGenericRows.in(kSorted).row("sort", -2, kWrite | kDenyOom | kMovableKeys | kReachesOut,
                                 {KeySpec::range(kKeyRO | kKeyAccess, 1, 1),
                                  KeySpec::option(kKeyOW | kKeyUpdate, "STORE", 2)},
                                 sort_command, "1.0.0", kComplexity,
                                 "Sort the elements in a list, set or sorted set",
                                 "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern "
                                 "...]] [ASC | DESC] [ALPHA] "
                                 "[STORE destination]",
                                 {}, kSortOptions),
    kGenericRows.in(kSorted).row(
        "sort_ro", -2, kReadonly | kMovableKeys | kReachesOut,
        {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)}, sort_ro_command, "7.0.0", kComplexity,
        "Sort the elements in a list, set or sorted set. Read-only variant of SORT.",
        "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] "
        "[ALPHA]"),
};

}  // namespace

std::span<const CommandSpec> sort_commands() { return kSortCommands; }

}  // namespace holdfast

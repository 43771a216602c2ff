// The BF commands: Bloom filters (store/types/bloom.h).
#include "store/types/bloom.h"

#include <algorithm>
#include <optional>
#include <string>

#include "base/probe_room.h"
#include "server/commands/data/repeated_names.h"
#include "server/commands/data/values.h"
#include "server/commands/families.h"

namespace holdfast {
namespace {

constexpr std::string_view kBloomTooLarge = "ERR a Bloom filter may take at most 256 MiB";
constexpr std::string_view kBloomHasAllLayers =
    "ERR a Bloom filter may have no more layers: reserve one with a larger capacity or EXPANSION";
constexpr std::string_view kBloomNotFound = "ERR not found";
constexpr std::string_view kBloomTooSlow =
    "ERR too many items for this Bloom filter: send fewer at a time";

// A filter with very many layers or a tiny error rate looks at thousands of bits for each item.
void spend_probes(CommandContext& c, int64_t probes) {
  if (!c.from_source()) c.steps().left -= probes * 5 / 3;
}

// An item earns more than an ordinary filter needs, so a command may have any number of those.
bool may_have_item(CommandContext& c, const BloomFilter& filter, std::string_view item) {
  constexpr int64_t kOrdinaryProbes = 200;
  uint64_t probes = 0;
  const bool may_have = filter.may_have(item, &probes);
  spend_probes(c, static_cast<int64_t>(probes) - kOrdinaryProbes);
  return may_have;
}

// What a command says of a new filter. The server's options give the rest.
struct BloomOptions {
  std::optional<double> error;
  std::optional<uint64_t> capacity;
  std::optional<uint64_t> expansion;
  bool scales = true;
  bool creates = true;
};

bool read_bloom_error(CommandContext& c, size_t i, BloomOptions* options) {
  double& error = options->error.emplace();
  return c.real(i, &error, "ERR bad error rate") &&
         ((error > 0 && error < 1) || refuse(c, "ERR (0 < error rate range < 1)"));
}

bool read_bloom_capacity(CommandContext& c, size_t i, BloomOptions* options) {
  return c.number_from(i, 1, "ERR (capacity should be larger than 0)",
                       &options->capacity.emplace());
}

// Reads the option at `*i`, and moves on to the next.
bool read_bloom_option(CommandContext& c, size_t* i, bool of_insert, BloomOptions* options) {
  const size_t at = (*i)++;
  if (c.is(at, "nonscaling")) {
    options->scales = false;
    return true;
  }
  if (of_insert && c.is(at, "nocreate")) {
    options->creates = false;
    return true;
  }
  if ((*i)++ == c.argc()) return refuse(c);
  if (of_insert && c.is(at, "error")) return read_bloom_error(c, at + 1, options);
  if (of_insert && c.is(at, "capacity")) return read_bloom_capacity(c, at + 1, options);
  if (!c.is(at, "expansion")) return refuse(c);
  return c.number_from(at + 1, 0, "ERR bad expansion", &options->expansion.emplace());
}

void add_bloom_layer(CommandContext& c, const KeyRef& key, const BloomShape& shape) {
  probe_room(shape.bytes);
  std::string& operands = c.operands();
  shape.encode(&operands);
  c.edit(EffectType::kBloomGrow, key, operands);
}

bool create_bloom(CommandContext& c, const KeyRef& key, const BloomOptions& options) {
  if (!options.scales && options.expansion.value_or(0) != 0) {
    return refuse(c, "ERR Nonscaling filters cannot expand");
  }
  const Options& defaults = c.options();
  const std::optional<BloomShape> shape = BloomShape::first(
      options.capacity.value_or(defaults.bloom_capacity),
      options.error.value_or(std::min(defaults.bloom_error_rate, BloomShape::kMaxErrorOfRedis)),
      options.scales ? options.expansion.value_or(defaults.bloom_expansion) : 0);
  if (!shape) return refuse(c, kBloomTooLarge);
  if (!c.may_make_value(shape->bytes)) return false;
  add_bloom_layer(c, key, *shape);
  return true;
}

void bf_reserve(CommandContext& c) {
  BloomOptions options;
  if (!read_bloom_error(c, 2, &options) || !read_bloom_capacity(c, 3, &options)) return;
  for (size_t i = 4; i < c.argc();) {
    if (!read_bloom_option(c, &i, false, &options)) return;
  }
  const Lookup found = find_to_change(c, 1, ObjectType::kBloom);
  if (found.answered) return;
  if (found) return c.fail("ERR item exists");
  if (!create_bloom(c, found.key, options)) return;
  c.notify(NotifyClass::kModule, c.command.spec.name, found.key);
  c.reply.ok();
}

// Replies, and returns whether the item was new.
bool add_bloom_item(CommandContext& c, const KeyRef& key, std::string_view item) {
  if (c.steps().left < 0) return refuse(c, kBloomTooSlow);
  const BloomFilter& filter = BloomFilter::of(c.keyspace().find(c.db(), key)->collection());
  if (may_have_item(c, filter, item)) {
    c.reply.boolean(false);
    return false;
  }
  if (filter.full()) {
    if (filter.last_shape().expansion == 0) return refuse(c, "ERR non scaling filter is full");
    if (filter.has_all_layers()) return refuse(c, kBloomHasAllLayers);
    const std::optional<BloomShape> next = filter.last_shape().next();
    if (!next || filter.bytes() + next->bytes > BloomFilter::kMaxBytes) {
      return refuse(c, kBloomTooLarge);
    }
    if (!c.may_make_value(filter.bytes() + next->bytes)) return false;
    add_bloom_layer(c, key, *next);
  }
  spend_probes(c, 3 * static_cast<int64_t>(filter.last_shape().hashes));  // Setting a bit is slow.
  c.edit(EffectType::kBloomAdd, key, item);
  c.reply.boolean(true);
  return true;
}

void add_bloom_items(CommandContext& c, size_t first, const BloomOptions& options, bool as_array) {
  const Lookup found = find_to_change(c, 1, ObjectType::kBloom);
  if (found.answered) return;
  if (!found && !options.creates) return c.fail(kBloomNotFound);
  if (!may_repeat_names(c, found.key.bytes.size(), c.argc() - first)) return;
  if (!found && !create_bloom(c, found.key, options)) return;
  if (as_array) c.reply.array(c.argc() - first);
  bool added = false;
  for (const std::string_view item : c.args.subspan(first))
    added |= add_bloom_item(c, found.key, item);
  if (added) c.notify(NotifyClass::kModule, c.command.spec.name, found.key);
}

void bf_add(CommandContext& c) { add_bloom_items(c, 2, {}, false); }
void bf_madd(CommandContext& c) { add_bloom_items(c, 2, {}, true); }

void bf_insert(CommandContext& c) {
  BloomOptions options;
  size_t i = 2;
  while (i < c.argc() && !c.is(i, "items")) {
    if (!read_bloom_option(c, &i, true, &options)) return;
  }
  if (i + 1 >= c.argc()) return c.fail(wrong_arity(c));
  add_bloom_items(c, i + 1, options, true);
}

template <bool kAsArray>
void bf_exists(CommandContext& c) {
  const Lookup found = find_to_read(c, 1, ObjectType::kBloom);
  if (found.answered) return;
  const uint64_t start = c.reply.output().position();
  if (kAsArray) c.reply.array(c.argc() - 2);
  for (const std::string_view item : c.args.subspan(2)) {
    if (c.steps().left < 0) {
      c.reply.output().rewind(start);
      return c.fail(kBloomTooSlow);
    }
    c.reply.boolean(found && may_have_item(c, BloomFilter::of(found.collection()), item));
  }
}

void bf_card(CommandContext& c) {
  const Lookup found = find_to_read(c, 1, ObjectType::kBloom, IfAbsent::kZero);
  if (!found.answered)
    c.reply.integer(static_cast<int64_t>(BloomFilter::of(found.collection()).items()));
}

void bf_info(CommandContext& c) {
  if (c.argc() > 3) return c.fail(wrong_arity(c));
  const Lookup found = find_to_read(c, 1, ObjectType::kBloom);
  if (found.answered) return;
  if (!found) return c.fail(kBloomNotFound);
  const BloomFilter& filter = BloomFilter::of(found.collection());
  struct Figure {
    std::string_view option, label;
    uint64_t value;
  };
  std::vector<Figure> figures = {{"capacity", "Capacity", filter.capacity()},
                                 {"size", "Size", filter.bytes()},
                                 {"filters", "Number of filters", filter.layers()},
                                 {"items", "Number of items inserted", filter.items()},
                                 {"expansion", "Expansion rate", filter.last_shape().expansion}};
  if (c.argc() == 3)
    std::erase_if(figures, [&c](const Figure& one) { return !c.is(2, one.option); });
  if (figures.empty()) return c.fail();
  const bool labelled = c.argc() == 2 || c.reply.resp3();
  labelled ? c.reply.map(figures.size()) : c.reply.array(1);
  for (const Figure& figure : figures) {
    if (labelled) c.reply.simple(figure.label);
    const bool is_fixed = figure.option == "expansion" && figure.value == 0;
    is_fixed ? c.reply.null() : c.reply.integer(static_cast<int64_t>(figure.value));
  }
}

constexpr CommandRows kBloomRows{"bf", kCatBloom};
constexpr std::string_view kBloomCost =
    "O(K) for each item, where K is the number of hash functions";

constexpr CommandSpec kBloomCommands[] = {
    kBloomRows.row("bf.add", 3, kWrite | kDenyOom, {kChangesKey}, bf_add, "1.0.0", kBloomCost,
                   "Adds an item to a Bloom filter, which is made if it is absent.", "key item"),
    kBloomRows.row("bf.card", 2, kReadonly | kFast, {kLooksAtKey}, bf_card, "2.4.4", "O(1)",
                   "Returns the number of items in a Bloom filter.", "key"),
    kBloomRows.row("bf.exists", 3, kReadonly, {kReadsKey}, bf_exists<false>, "1.0.0", kBloomCost,
                   "Says whether an item may be in a Bloom filter.", "key item"),
    kBloomRows.row("bf.info", -2, kReadonly | kFast, {kLooksAtKey}, bf_info, "1.0.0", "O(1)",
                   "Returns the figures of a Bloom filter.",
                   "key [CAPACITY | SIZE | FILTERS | ITEMS | EXPANSION]"),
    kBloomRows.row(
        "bf.insert", -4, kWrite | kDenyOom, {kChangesKey}, bf_insert, "1.0.0", kBloomCost,
        "Adds items to a Bloom filter, which is made as the options say if it is absent.",
        "key [CAPACITY capacity] [ERROR error] [EXPANSION expansion] [NOCREATE] "
        "[NONSCALING] ITEMS item [item ...]"),
    kBloomRows.row("bf.madd", -3, kWrite | kDenyOom, {kChangesKey}, bf_madd, "1.0.0", kBloomCost,
                   "Adds items to a Bloom filter, which is made if it is absent.",
                   "key item [item ...]"),
    kBloomRows.row("bf.mexists", -3, kReadonly, {kReadsKey}, bf_exists<true>, "1.0.0", kBloomCost,
                   "Says whether each item may be in a Bloom filter.", "key item [item ...]"),
    kBloomRows.row("bf.reserve", -4, kWrite | kDenyOom, {kAddsToKey}, bf_reserve, "1.0.0",
                   "O(N) where N is the capacity", "Makes an empty Bloom filter.",
                   "key error_rate capacity [EXPANSION expansion] [NONSCALING]"),
};

}  // namespace

std::span<const CommandSpec> bloom_commands() { return kBloomCommands; }

}  // namespace holdfast

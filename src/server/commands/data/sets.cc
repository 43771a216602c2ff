// Set commands: adding, removing and asking for members, drawing them at random, and putting sets
// together.
#include <algorithm>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "server/commands/data/collection_scan.h"
#include "server/commands/data/random_members.h"
#include "server/commands/data/values.h"
#include "server/commands/families.h"
#include "server/request/needs.h"
#include "store/types/set.h"

namespace holdfast {
namespace {

bool has(const Lookup& set, std::string_view member) {
  return set && set_contains(set.collection(), member);
}

void reply_set(CommandContext& c, const Collection& set) {
  if (PagedTable* paged = paged_table(set)) paged->load_all();
  c.reply.set(set_size(set));
  for (SetCursor cursor(set); cursor.next();) c.reply.bulk(cursor.member());
}

// --- SADD, SREM, SMOVE ---

// Members that are there already are left out: what changes nothing is not logged.
void sadd_command(CommandContext& c) {
  const Lookup set = find_to_change(c, 1, ObjectType::kSet);
  if (set.answered) return;
  std::string& operands = c.operands();
  for (size_t i = 2; i < c.argc(); ++i) {
    if (!has(set, c.args[i])) put_bytes(operands, c.args[i]);
  }
  if (operands.empty()) return c.reply.integer(0);
  const uint64_t before = set.size();
  c.edit(EffectType::kSetAdd, set.key, operands);
  c.reply.integer(c.argc() == 3 ? 1 : static_cast<int64_t>(size_now(c, set.key) - before));
  c.notify(NotifyClass::kSet, "sadd", set.key);
}

void srem_command(CommandContext& c) {
  remove_members(c, ObjectType::kSet, EffectType::kSetRemove, NotifyClass::kSet, set_contains);
}

void smove_command(CommandContext& c) {
  const KeyRef from = c.key(1);
  const KeyRef to = c.key(2);
  const Object* source = c.find_write(from);
  const Object* target = c.find_write(to);
  if (source == nullptr) return c.reply.integer(0);
  if (!c.expect_type(source, ObjectType::kSet) || !c.expect_type(target, ObjectType::kSet)) return;
  const std::string_view member = c.args[3];
  if (!set_contains(source->collection(), member)) return c.reply.integer(0);
  if (source == target) return c.reply.integer(1);
  const bool last = size_of(source) == 1;
  const bool there = target != nullptr && set_contains(target->collection(), member);
  std::string& operands = c.operands();
  put_bytes(operands, member);
  c.edit(EffectType::kSetRemove, from, operands);
  c.notify(NotifyClass::kSet, "srem", from);
  if (last) c.notify_generic("del", from);
  if (!there) {
    c.edit(EffectType::kSetAdd, to, operands);
    c.notify(NotifyClass::kSet, "sadd", to);
  }
  c.reply.integer(1);
}

void smove_needs(Needs& needs) {
  needs.members(1, 3);
  needs.members(2, 3);
}

// --- reading ---

void sismember_command(CommandContext& c) {
  const Lookup set = find_to_read(c, 1, ObjectType::kSet);
  if (!set.answered) c.reply.integer(has(set, c.args[2]) ? 1 : 0);
}

void smismember_command(CommandContext& c) {
  const Lookup set = find_to_read(c, 1, ObjectType::kSet);
  if (set.answered) return;
  c.reply.array(c.argc() - 2);
  for (size_t i = 2; i < c.argc(); ++i) c.reply.integer(has(set, c.args[i]) ? 1 : 0);
}

void scard_command(CommandContext& c) { reply_size(c, ObjectType::kSet); }

void smembers_command(CommandContext& c) {
  const Lookup set = find_to_read(c, 1, ObjectType::kSet);
  if (set.answered) return;
  if (!set) return c.reply.set(0);
  reply_set(c, set.collection());
}

void sscan_command(CommandContext& c) {
  CollectionScan scan(c);
  const Lookup set = scan.begin(ObjectType::kSet);
  if (set.answered) return;
  const auto visit = [&scan](const auto& each) {
    if (scan.wants(each.member())) scan.add(each.member());
  };
  if (const SetTable* large = set_table(set.collection()))
    return scan.reply_from(large->table(), visit);
  if (PagedTable* paged = paged_table(set.collection())) return scan.reply_from(*paged, visit);
  for (SetCursor members(set.collection()); members.next();) visit(members);
  scan.reply(0);
}

// --- SPOP, SRANDMEMBER ---

// Calls visit(member) for `count` different members. REQUIRES: count <= size.
template <typename Visit>
void sample_members(const Lookup& set, uint64_t count, Random& random, Visit&& visit) {
  sample<SetCursor>(set.collection(), set_table(set.collection()), set.size(), count, random,
                    [&](const auto& each) { visit(each.member()); });
}

// The effect names the members that were drawn.
void spop_command(CommandContext& c) {
  if (c.argc() > 3) return c.fail();
  const bool one = c.argc() == 2;
  uint64_t count = 1;
  if (!one && !c.number_from(2, 0, errors::kNotPositive, &count)) return;
  const Lookup set =
      find_to_change(c, 1, ObjectType::kSet, one ? IfAbsent::kNull : IfAbsent::kGoOn);
  if (set.answered) return;
  if (!set || count == 0) return c.reply.set(0);
  const bool emptied = count >= set.size();
  if (emptied && !one) {
    reply_set(c, set.collection());
    c.erase(set.key);
  } else {
    std::string& operands = c.operands();
    if (one) {
      IntScratch scratch;
      put_bytes(operands, set_random(set.collection(), c.random(), scratch));
    } else {
      sample_members(set, count, c.random(),
                     [&](std::string_view member) { put_bytes(operands, member); });
      c.reply.set(count);
    }
    reply_packed(c, operands);
    c.edit(EffectType::kSetRemove, set.key, operands);
  }
  c.notify(NotifyClass::kSet, "spop", set.key);
  if (emptied) c.notify_generic("del", set.key);
}

void srandmember_command(CommandContext& c) {
  if (c.argc() > 3) return c.fail();
  Draws draws;
  const Lookup set = begin_draws(c, ObjectType::kSet, {}, &draws);
  if (set.answered) return;
  Random& random = c.random();
  const auto reply = [&c](std::string_view member) { c.reply.bulk(member); };
  if (!draws.repeats) return sample_members(set, draws.count, random, reply);
  IntScratch scratch;
  for (uint64_t i = 0; i < draws.count; ++i) reply(set_random(set.collection(), random, scratch));
}

// --- SINTER, SUNION, SDIFF, and their forms that store or count ---

using Sets = std::vector<Lookup>;

// The sets of arguments first..last-1; a missing one is empty. False when an error was replied.
bool read_sets(CommandContext& c, size_t first, size_t last, Sets* sets) {
  for (size_t i = first; i < last; ++i) {
    sets->push_back(find_to_read(c, i, ObjectType::kSet));
    if (sets->back().answered) return false;
  }
  return true;
}

// The different members of a result, in the form that reply_packed() takes.
struct Members {
  std::string packed;
  uint64_t count = 0;

  void add(std::string_view member) {
    put_bytes(packed, member);
    ++count;
  }
};

// Stores the set at argument 1 and replies its size; an empty one erases the key.
void set_store(CommandContext& c, const Members& result) {
  const KeyRef key = c.key(1);
  if (result.count == 0) {
    if (c.find_write(key) != nullptr) delete_key(c, key);
    return c.reply.integer(0);
  }
  std::string bytes;
  bytes.reserve(result.packed.size() + kMaxVarintBytes);
  encode_set_of(result.packed, result.count, &bytes);
  c.put_value(c.db(), key, ObjectType::kSet, bytes, 0);
  c.reply.integer(static_cast<int64_t>(result.count));
  c.notify(NotifyClass::kSet, c.command.spec.name, key);
}

template <typename Visit>
void visit_members(std::span<const Lookup> sets, const Visit& visit) {
  for (const Lookup& set : sets) {
    if (!set) continue;
    for (SetCursor cursor(set.collection()); cursor.next();) visit(cursor.member());
  }
}

// Programs may rely on a small set of integers being in ascending order, as an intset is.
void order_integers(const CollectionLimits& limits, Members* result) {
  if (result->count > limits.set_max_intset_entries) return;
  std::vector<int64_t> numbers;
  for (Reader in(result->packed); !in.at_end();) {
    int64_t number;
    if (!parse_int64(in.sized_bytes(), &number)) return;
    numbers.push_back(number);
  }
  if (std::ranges::is_sorted(numbers)) return;
  std::ranges::sort(numbers);
  result->packed.clear();
  IntScratch text;
  for (const int64_t number : numbers) put_bytes(result->packed, format_int64(number, text.bytes));
}

// Calls visit(member) for each that is in all sets, until it returns false. The smallest set is
// gone through and asked for in the others, smaller ones first.
template <typename Visit>
void set_intersect(Sets& sets, Visit&& visit) {
  std::ranges::sort(sets, {}, &Lookup::size);
  if (sets[0].size() == 0) return;
  SetCursor cursor(sets[0].collection());
  while (cursor.next()) {
    const std::string_view member = cursor.member();
    const bool in_all = std::all_of(sets.begin() + 1, sets.end(),
                                    [&](const auto& set) { return has(set, member); });
    if (in_all && !visit(member)) return;
  }
}

void set_unite(CommandContext& c, Sets& sets, Members* result) {
  DistinctNames seen = no_names(c);
  seen.reserve(std::ranges::max(sets, {}, &Lookup::size).size());
  visit_members(sets, [&](std::string_view member) {
    if (seen.add(member)) result->add(member);
  });
  order_integers(c.keyspace().limits(), result);
}

// Whichever is cheaper: to ask for each member of the first set in the others, or to take the
// members of the others out of the first.
void set_subtract(CommandContext& c, Sets& sets, Members* result) {
  if (sets[0].size() == 0) return;
  uint64_t all = 0;
  for (const auto& set : sets) all += set.size();
  const std::span<Lookup> first = std::span(sets).first(1), others = std::span(sets).subspan(1);
  if (sets[0].size() * sets.size() / 2 <= all) {
    // The largest others are likeliest to have a member.
    std::ranges::sort(others, std::greater(), &Lookup::size);
    visit_members(first, [&](std::string_view member) {
      const auto has_it = [member](const Lookup& set) { return has(set, member); };
      if (std::ranges::none_of(others, has_it)) result->add(member);
    });
  } else {
    DistinctNames members = no_names(c);
    visit_members(first, [&](std::string_view member) { members.insert(member); });
    std::vector<bool> taken(members.size());
    visit_members(others, [&](std::string_view member) {
      if (const auto id = members.find(member)) taken[*id] = true;
    });
    for (DistinctNames::Id id = 0; id < taken.size(); ++id) {
      if (!taken[id]) result->add(members.text(id));
    }
  }
  order_integers(c.keyspace().limits(), result);
}

void keep_common(CommandContext&, Sets& sets, Members* result) {
  set_intersect(sets, [&](std::string_view member) {
    result->add(member);
    return true;
  });
}

// Replies with what `operation` makes of the sets; a command that writes stores it instead.
void set_combine(CommandContext& c, void (*operation)(CommandContext&, Sets&, Members*)) {
  const bool stores = c.command.has(kWrite);
  Sets sets;
  if (!read_sets(c, stores ? 2 : 1, c.argc(), &sets)) return;
  Members result;
  operation(c, sets, &result);
  if (stores) return set_store(c, result);
  c.reply.set(result.count);
  reply_packed(c, result.packed);
}

void sintercard_command(CommandContext& c) {
  uint64_t keys;
  if (!c.number_from(1, 1, "ERR numkeys should be greater than 0", &keys)) return;
  if (keys > c.argc() - 2) return c.fail("ERR Number of keys can't be greater than number of args");
  const size_t end = 2 + keys;
  uint64_t limit = 0;  // none
  for (size_t i = end; i < c.argc(); i += 2) {
    if (!c.is(i, "limit") || i + 1 == c.argc()) return c.fail();
    if (!c.number_from(i + 1, 0, "ERR LIMIT can't be negative", &limit)) return;
  }
  Sets sets;
  if (!read_sets(c, 2, end, &sets)) return;
  uint64_t count = 0;
  set_intersect(sets, [&](std::string_view) { return ++count != limit; });
  c.reply.integer(static_cast<int64_t>(count));
}

void sinter_command(CommandContext& c) { set_combine(c, keep_common); }
void sunion_command(CommandContext& c) { set_combine(c, set_unite); }
void sdiff_command(CommandContext& c) { set_combine(c, set_subtract); }

constexpr auto kReadAll = KeySpec::range(kKeyRO | kKeyAccess, 1, -1);
constexpr auto kReadRest = KeySpec::range(kKeyRO | kKeyAccess, 2, -1);

constexpr std::string_view kUnionCost =
    "O(N) where N is the total number of elements in all given sets.";
constexpr std::string_view kIntersectionCost =
    "O(N*M) worst case where N is the cardinality of the smallest set and M is the number of sets.";

constexpr CommandSpec kSetCommands[] = {
    kSetRows
        .row("sadd", -3, kWrite | kDenyOom | kFast, {kAddsToKey}, sadd_command, "1.0.0",
             "O(1) for each element added, so O(N) to add N elements when the command is "
             "called with multiple arguments.",
             "Adds one or more members to a set. Creates the key if it doesn't exist.",
             "key member [member ...]")
        .needing(needs_members),
    kSetRows.row("scard", 2, kReadonly | kFast, {kLooksAtKey}, scard_command, "1.0.0", "O(1)",
                 "Returns the number of members in a set.", "key"),
    kSetRows
        .row("sdiff", -2, kReadonly, {kReadAll}, sdiff_command, "1.0.0", kUnionCost,
             "Returns the difference of multiple sets.", "key [key ...]")
        .needing(needs_difference),
    kSetRows
        .row("sdiffstore", -3, kWrite | kDenyOom, {kOverwritesKey, kReadRest}, sdiff_command,
             "1.0.0", kUnionCost, "Stores the difference of multiple sets in a key.",
             "destination:key key [key ...]")
        .needing(needs_difference),
    kSetRows
        .row("sinter", -2, kReadonly, {kReadAll}, sinter_command, "1.0.0", kIntersectionCost,
             "Returns the intersect of multiple sets.", "key [key ...]")
        .needing(needs_intersection),
    kSetRows
        .row("sintercard", -3, kReadonly | kMovableKeys, {KeySpec::counted(kKeyRO | kKeyAccess, 1)},
             sintercard_command, "7.0.0", kIntersectionCost,
             "Returns the number of members of the intersect of multiple sets.",
             "numkeys key [key ...] [LIMIT limit:integer]")
        .needing(needs_intersection),
    kSetRows
        .row("sinterstore", -3, kWrite | kDenyOom, {kOverwritesKey, kReadRest}, sinter_command,
             "1.0.0", kIntersectionCost, "Stores the intersect of multiple sets in a key.",
             "destination:key key [key ...]")
        .needing(needs_intersection),
    kSetRows
        .row("sismember", 3, kReadonly | kFast, {kLooksAtKey}, sismember_command, "1.0.0", "O(1)",
             "Determines whether a member belongs to a set.", "key member")
        .needing(needs_members),
    kSetRows
        .row("smembers", 2, kReadonly, {kReadsKey}, smembers_command, "1.0.0",
             "O(N) where N is the set cardinality.", "Returns all members of a set.", "key")
        .needing(needs_whole_tables),
    kSetRows
        .row("smismember", -3, kReadonly | kFast, {kReadsKey}, smismember_command, "6.2.0",
             "O(N) where N is the number of elements being checked for membership",
             "Determines whether multiple members belong to a set.", "key member [member ...]")
        .needing(needs_members),
    kSetRows
        .row("smove", 4, kWrite | kFast, {kTakesFromKey, KeySpec::range(kKeyRW | kKeyInsert, 2, 2)},
             smove_command, "1.0.0", "O(1)", "Moves a member from one set to another.",
             "source:key destination:key member")
        .needing(smove_needs),
    kSetRows.row(
        "spop", -2, kWrite | kFast, {kTakesFromKey}, spop_command, "1.0.0",
        "Without the count argument O(1), otherwise O(N) where N is the value of the passed count.",
        "Returns one or more random members from a set after removing them. Deletes the set if the "
        "last member was popped.",
        "key [count]"),
    kSetRows.row("srandmember", -2, kReadonly, {kReadsKey}, srandmember_command, "1.0.0",
                 "Without the count argument O(1), otherwise O(N) where N is the absolute value of "
                 "the passed count.",
                 "Get one or multiple random members from a set", "key [count]"),
    kSetRows
        .row("srem", -3, kWrite | kFast, {kRemovesFromKey}, srem_command, "1.0.0",
             "O(N) where N is the number of members to be removed.",
             "Removes one or more members from a set. Deletes the set if the last member was "
             "removed.",
             "key member [member ...]")
        .needing(needs_members),
    kSetRows.row(
        "sscan", -3, kReadonly, {kReadsKey}, sscan_command, "2.8.0",
        "O(1) for every call. O(N) for a complete iteration, including enough command calls for "
        "the cursor to return back to 0. N is the number of elements inside the collection.",
        "Iterates over members of a set.", "key cursor [MATCH pattern] [COUNT count]"),
    kSetRows
        .row("sunion", -2, kReadonly, {kReadAll}, sunion_command, "1.0.0", kUnionCost,
             "Returns the union of multiple sets.", "key [key ...]")
        .needing(needs_whole_tables),
    kSetRows
        .row("sunionstore", -3, kWrite | kDenyOom, {kOverwritesKey, kReadRest}, sunion_command,
             "1.0.0", kUnionCost, "Stores the union of multiple sets in a key.",
             "destination:key key [key ...]")
        .needing(needs_whole_tables),
};

}  // namespace

std::span<const CommandSpec> set_commands() { return kSetCommands; }

}  // namespace holdfast

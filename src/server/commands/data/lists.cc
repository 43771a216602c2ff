// List commands: pushing, looking at, changing, searching, popping and moving elements.
#include <algorithm>
#include <string>
#include <vector>

#include "base/text/parse_number.h"
#include "base/text/plain_text.h"
#include "server/commands/data/pops.h"
#include "server/commands/data/values.h"
#include "server/commands/families.h"
#include "server/request/needs.h"
#include "store/parts/in_parts.h"
#include "store/types/list.h"

namespace holdfast {
namespace {

constexpr std::string_view kPushEvents[] = {"lpush", "rpush"};  // by ListSide

void reply_element(ReplyWriter& reply, const Listpack::Element& element) {
  if (element.is_number) return reply.bulk_integer(element.number);
  reply.bulk(element.text);
}

// Replies with `count` elements from `index` on, as an array. REQUIRES: they are there.
void reply_elements(ReplyWriter& reply, const Collection& list, int64_t index, uint64_t count,
                    bool forward) {
  reply.array(count);
  if (count == 0) return;
  for (ListCursor at(list, index, forward); count > 0; --count, at.step()) {
    reply_element(reply, at.get());
  }
}

// Takes `count` elements off one end.
void list_drop(CommandContext& c, const KeyRef& key, ListSide side, uint64_t count) {
  if (count == 0) return;
  std::string& operands = c.operands();
  put_list_pop(operands, side, count);
  c.edit(EffectType::kListPop, key, operands);
}

// --- pushing ---

void push(CommandContext& c, ListSide side, bool only_existing) {
  const Lookup list = find_to_change(c, 1, ObjectType::kList);
  if (list.answered) return;
  if (!list && only_existing) return c.reply.integer(0);
  const uint64_t size = list.size();
  std::string& operands = c.operands();
  put_fixed(operands, side);
  for (const std::string_view element : c.args.subspan(2)) put_bytes(operands, element);
  c.edit(EffectType::kListPush, list.key, operands);
  c.reply.integer(static_cast<int64_t>(size + c.argc() - 2));
  c.notify(NotifyClass::kList, kPushEvents[static_cast<size_t>(side)], list.key);
}

void lpush_command(CommandContext& c) { push(c, ListSide::kFront, false); }
void rpush_command(CommandContext& c) { push(c, ListSide::kBack, false); }
void lpushx_command(CommandContext& c) { push(c, ListSide::kFront, true); }
void rpushx_command(CommandContext& c) { push(c, ListSide::kBack, true); }

// How many elements come before the first equal one from that side; the size when there is none.
uint64_t index_of(const Collection& list, std::string_view element, bool forward = true) {
  return ListCursor(list, forward ? 0 : -1, forward).find(element);
}

void linsert_needs(Needs& n) { n.search(1, {n.args[3]}); }

void linsert_command(CommandContext& c) {
  const bool before = c.is(2, "before");
  if (!before && !c.is(2, "after")) return c.fail();
  const Lookup list = find_to_change(c, 1, ObjectType::kList, IfAbsent::kZero);
  if (list.answered) return;
  const uint64_t size = list.size();
  const uint64_t pivot = index_of(list.collection(), c.args[3]);
  if (pivot == size) return c.reply.integer(-1);
  std::string& operands = c.operands();
  put_list_element(operands, before ? pivot : pivot + 1, c.args[4]);
  c.edit(EffectType::kListInsert, list.key, operands);
  c.reply.integer(static_cast<int64_t>(size + 1));
  c.notify(NotifyClass::kList, "linsert", list.key);
}

void lset_command(CommandContext& c) {
  const Lookup list = find_to_change(c, 1, ObjectType::kList, IfAbsent::kNoSuchKey);
  if (list.answered) return;
  int64_t index;
  if (!c.integer(2, &index)) return;
  const auto size = static_cast<int64_t>(list.size());
  if (index < 0) index += size;
  if (index < 0 || index >= size) return c.fail(errors::kOutOfRange);
  std::string& operands = c.operands();
  put_list_element(operands, static_cast<uint64_t>(index), c.args[3]);
  c.edit(EffectType::kListSet, list.key, operands);
  c.reply.ok();
  c.notify(NotifyClass::kList, "lset", list.key);
}

// --- looking ---

void llen_command(CommandContext& c) { reply_size(c, ObjectType::kList); }

void lindex_command(CommandContext& c) {
  const Lookup list = find_to_read(c, 1, ObjectType::kList, IfAbsent::kNull);
  if (list.answered) return;
  int64_t index;
  if (!c.integer(2, &index)) return;
  const ListCursor at(list.collection(), index, true);
  if (!at.valid()) return c.reply.null();
  reply_element(c.reply, at.get());
}

void lrange_command(CommandContext& c) {
  int64_t start, end;
  if (!c.integer(2, &start) || !c.integer(3, &end)) return;
  const Lookup list = find_to_read(c, 1, ObjectType::kList, IfAbsent::kEmptyArray);
  if (list.answered) return;
  const RankRange range = rank_range(start, end, list.size());
  reply_elements(c.reply, list.collection(), static_cast<int64_t>(range.first), range.size(), true);
}

void ltrim_command(CommandContext& c) {
  int64_t start, end;
  if (!c.integer(2, &start) || !c.integer(3, &end)) return;
  const Lookup list = find_to_change(c, 1, ObjectType::kList, IfAbsent::kOk);
  if (list.answered) return;
  const uint64_t size = list.size();
  const RankRange kept = rank_range(start, end, size);
  list_drop(c, list.key, ListSide::kFront, kept.first);
  list_drop(c, list.key, ListSide::kBack, size - kept.end);
  c.reply.ok();
  c.notify(NotifyClass::kList, "ltrim", list.key);
  if (kept.size() == 0) c.notify_generic("del", list.key);
}

// --- searching ---

uint64_t magnitude(int64_t count) {
  return count < 0 ? 0 - static_cast<uint64_t>(count) : static_cast<uint64_t>(count);
}

void lrem_needs(Needs& n) {
  int64_t count = 0;
  if (!parse_int64(n.args[2], &count)) return;
  n.search(1, {n.args[3], count >= 0, count == 0 ? UINT64_MAX : magnitude(count)});
}

void lrem_command(CommandContext& c) {
  int64_t wanted;
  if (!c.integer(2, &wanted)) return;
  const Lookup list = find_to_change(c, 1, ObjectType::kList, IfAbsent::kZero);
  if (list.answered) return;
  const uint64_t size = list.size();
  const ListSide side = wanted < 0 ? ListSide::kBack : ListSide::kFront;
  const uint64_t count = wanted == 0 ? size : magnitude(wanted);
  // An entry is written only if there is something to remove; how much shows afterwards.
  if (index_of(list.collection(), c.args[3], wanted >= 0) == size) return c.reply.integer(0);
  std::string& operands = c.operands();
  put_list_remove(operands, side, count, c.args[3]);
  c.edit(EffectType::kListRemove, list.key, operands);
  const uint64_t left = size_now(c, list.key);
  c.reply.integer(static_cast<int64_t>(size - left));
  c.notify(NotifyClass::kList, "lrem", list.key);
  if (left == 0) c.notify_generic("del", list.key);
}

struct Positions {
  int64_t rank = 1;
  bool counted = false;  // an array is wanted
  uint64_t count = 1;    // 0: all
  uint64_t most = 0;     // elements to look at; 0: all
};

bool parse_search(CommandContext& c, Positions* search) {
  for (size_t i = 3; i < c.argc(); i += 2) {
    if (i + 1 == c.argc()) return refuse(c);
    if (c.is(i, "rank")) {
      if (!c.integer_between(i + 1, -INT64_MAX, INT64_MAX, &search->rank)) return false;
      if (search->rank == 0) {
        return refuse(
            c,
            "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... "
            "or use negative to start from the end of the list");
      }
    } else if (c.is(i, "count")) {
      if (!c.number_from(i + 1, 0, "ERR COUNT can't be negative", &search->count)) return false;
      search->counted = true;
    } else if (c.is(i, "maxlen")) {
      if (!c.number_from(i + 1, 0, "ERR MAXLEN can't be negative", &search->most)) return false;
    } else {
      return refuse(c);
    }
  }
  return true;
}

// Indexes of the equal elements that were asked for.
std::vector<uint64_t> find_all(const Collection& list, const Positions& search,
                               std::string_view element) {
  std::vector<uint64_t> found;
  const bool forward = search.rank > 0;
  const uint64_t size = list_size(list);
  const uint64_t most = search.most == 0 ? size : search.most;
  const uint64_t wanted = search.count == 0 ? size : search.count;
  int64_t skip = std::abs(search.rank) - 1;
  uint64_t seen = 0;
  for (ListCursor at(list, forward ? 0 : -1, forward);; at.step()) {
    seen += at.find(element, most - seen) + 1;
    if (!at.valid() || seen > most) break;
    if (skip-- > 0) continue;
    found.push_back(forward ? seen - 1 : size - seen);
    if (found.size() == wanted) break;
  }
  return found;
}

void lpos_needs(Needs& n) {
  int64_t rank = 1, count = 1, most = 0;
  for (size_t i = 3; i + 1 < n.args.size(); i += 2) {
    const auto is = [&](std::string_view name) { return equals_ignoring_case(n.args[i], name); };
    if (!parse_int64(n.args[i + 1], is("rank") ? &rank : is("count") ? &count : &most)) return;
  }
  if (rank == 0 || count < 0 || most < 0) return;
  n.search(1, {n.args[2], rank > 0, count == 0 ? UINT64_MAX : magnitude(rank) - 1 + count,
               most == 0 ? UINT64_MAX : most});
}

void lpos_command(CommandContext& c) {
  Positions search;
  if (!parse_search(c, &search)) return;
  const Object* object = c.find_read(c.key(1));
  if (!c.expect_type(object, ObjectType::kList)) return;
  std::vector<uint64_t> found;
  if (object != nullptr) found = find_all(object->collection(), search, c.args[2]);
  if (search.counted) {
    c.reply.array(found.size());
    for (const uint64_t index : found) c.reply.integer(static_cast<int64_t>(index));
  } else if (found.empty()) {
    c.reply.null();
  } else {
    c.reply.integer(static_cast<int64_t>(found[0]));
  }
}

// --- popping ---

// After the reply: takes `count` elements off a list of `size`, and tells of it.
void take(CommandContext& c, const KeyRef& key, ListSide side, uint64_t count, uint64_t size) {
  list_drop(c, key, side, count);
  c.notify(NotifyClass::kList, side == ListSide::kFront ? "lpop" : "rpop", key);
  if (count == size) c.notify_generic("del", key);
}

// Replies with the element at that end, and takes it.
void pop_one(CommandContext& c, const Lookup& list, ListSide side) {
  const ListCursor end(list.collection(), side == ListSide::kFront ? 0 : -1, true);
  reply_element(c.reply, end.get());
  take(c, list.key, side, 1, list.size());
}

// Replies with an array of the elements from that end on, and takes them. REQUIRES: they are there.
void pop_many(CommandContext& c, const Lookup& list, ListSide side, uint64_t count) {
  const bool front = side == ListSide::kFront;
  // Older releases send a trim as a pop, and their backups hold it so. Nobody looks at that reply.
  const bool is_trim =
      c.from_source() && !c.in_script() && pages_of(*list.object, c.keyspace().limits()) != nullptr;
  reply_elements(c.reply, list.collection(), front ? 0 : -1, is_trim ? 0 : count, front);
  if (count > 0) take(c, list.key, side, count, list.size());
}

void list_pop(CommandContext& c, ListSide side) {
  if (c.argc() > 3) return c.fail(wrong_arity(c));
  const bool many = c.argc() == 3;
  uint64_t count = 1;
  if (many && !c.number_from(2, 0, errors::kNotPositive, &count)) return;
  const Lookup list =
      find_to_change(c, 1, ObjectType::kList, many ? IfAbsent::kNullArray : IfAbsent::kNull);
  if (list.answered) return;
  if (many) return pop_many(c, list, side, std::min(count, list.size()));
  pop_one(c, list, side);
}

void lpop_command(CommandContext& c) { list_pop(c, ListSide::kFront); }
void rpop_command(CommandContext& c) { list_pop(c, ListSide::kBack); }

void blocking_list_pop(CommandContext& c, ListSide side) {
  const Lookup list = find_for_blocking_pop(c, ObjectType::kList);
  if (list.answered) return;
  c.reply.array(2);
  c.reply.bulk(list.key.bytes);
  pop_one(c, list, side);
}

void blpop_command(CommandContext& c) { blocking_list_pop(c, ListSide::kFront); }
void brpop_command(CommandContext& c) { blocking_list_pop(c, ListSide::kBack); }

// LMPOP and BLMPOP.
void lmpop_command(CommandContext& c) {
  bool right = false;
  uint64_t count;
  const Lookup list = find_for_multi_pop(c, ObjectType::kList, "left", "right", &right, &count);
  if (list.answered) return;
  c.reply.array(2);
  c.reply.bulk(list.key.bytes);
  pop_many(c, list, right ? ListSide::kBack : ListSide::kFront, count);
}

// --- from one list to another ---

// The blocking forms have their timeout as the last argument.
void move(CommandContext& c, ListSide from, ListSide to) {
  const bool blocking = c.command.has(kBlocking);
  int64_t timeout_ms = 0;
  if (blocking && !timeout_in_seconds(c, c.argc() - 1, &timeout_ms)) return;
  const IfAbsent absent = blocking && c.may_block() ? IfAbsent::kGoOn : IfAbsent::kNull;
  const Lookup source = find_to_change(c, 1, ObjectType::kList, absent);
  if (source.answered) return;
  if (!source) return wait_for_keys(c, ObjectType::kList, 1, 1, timeout_ms);
  const Lookup target = find_to_change(c, 2, ObjectType::kList);
  if (target.answered) return;
  const uint64_t size = source.size();
  const ListCursor end(source.collection(), from == ListSide::kFront ? 0 : -1, true);
  reply_element(c.reply, end.get());
  IntScratch scratch;
  std::string& operands = c.operands();
  put_fixed(operands, to);
  put_bytes(operands, element_text(end.get(), scratch));
  // Put first: within one list the key must not go, and its expiry with it.
  c.edit(EffectType::kListPush, target.key, operands);
  c.notify(NotifyClass::kList, kPushEvents[static_cast<size_t>(to)], target.key);
  take(c, source.key, from, 1, source.key.bytes == target.key.bytes ? size + 1 : size);
}

bool parse_side(CommandContext& c, size_t i, ListSide* side) {
  return choice_argument(c, i, {{"left", ListSide::kFront}, {"right", ListSide::kBack}}, side);
}

void lmove_command(CommandContext& c) {
  ListSide from, to;
  if (parse_side(c, 3, &from) && parse_side(c, 4, &to)) move(c, from, to);
}

void rpoplpush_command(CommandContext& c) { move(c, ListSide::kBack, ListSide::kFront); }

constexpr std::string_view kPushCost =
    "O(1) for each element added, so O(N) to add N elements when the command is called with "
    "multiple arguments.";

constexpr CommandSpec kListCommands[] = {
    kListRows.row("lpush", -3, kWrite | kDenyOom | kFast, {kAddsToKey}, lpush_command, "1.0.0",
                  kPushCost, "Prepend one or multiple elements to a list",
                  "key element [element ...]"),
    kListRows.row("rpush", -3, kWrite | kDenyOom | kFast, {kAddsToKey}, rpush_command, "1.0.0",
                  kPushCost, "Append one or multiple elements to a list",
                  "key element [element ...]"),
    kListRows.row("lpushx", -3, kWrite | kDenyOom | kFast, {kAddsToKey}, lpushx_command, "2.2.0",
                  kPushCost, "Prepend an element to a list, only if the list exists",
                  "key element [element ...]"),
    kListRows.row("rpushx", -3, kWrite | kDenyOom | kFast, {kAddsToKey}, rpushx_command, "2.2.0",
                  kPushCost, "Append an element to a list, only if the list exists",
                  "key element [element ...]"),
    kListRows.row("lpop", -2, kWrite | kFast, {kTakesFromKey}, lpop_command, "1.0.0",
                  "O(N) where N is the number of elements returned",
                  "Remove and get the first elements in a list", "key [count]"),
    kListRows.row("rpop", -2, kWrite | kFast, {kTakesFromKey}, rpop_command, "1.0.0",
                  "O(N) where N is the number of elements returned",
                  "Remove and get the last elements in a list", "key [count]"),
    kListRows.row("llen", 2, kReadonly | kFast, {kLooksAtKey}, llen_command, "1.0.0", "O(1)",
                  "Get the length of a list", "key"),
    kListRows.row("lrange", 4, kReadonly, {kReadsKey}, lrange_command, "1.0.0",
                  "O(S+N) where S is the distance of start offset from HEAD for small lists, from "
                  "nearest end (HEAD or TAIL) for large lists; and N is the number of elements in "
                  "the specified range.",
                  "Get a range of elements from a list", "key start stop"),
    kListRows.row("lindex", 3, kReadonly, {kReadsKey}, lindex_command, "1.0.0",
                  "O(N) where N is the number of elements to traverse to get to the element at "
                  "index. This makes asking for the first or the last element of the list O(1).",
                  "Get an element from a list by its index", "key index"),
    kListRows.row("lset", 4, kWrite | kDenyOom, {kUpdatesKey}, lset_command, "1.0.0",
                  "O(N) where N is the length of the list. Setting either the first or the last "
                  "element of the list is O(1).",
                  "Set the value of an element in a list by its index", "key index element"),
    kListRows
        .row("linsert", 5, kWrite | kDenyOom, {kAddsToKey}, linsert_command, "2.2.0",
             "O(N) where N is the number of elements to traverse before seeing the value "
             "pivot. This means that inserting somewhere on the left end on the list (head) "
             "can be considered O(1) and inserting somewhere on the right end (tail) is O(N).",
             "Insert an element before or after another element in a list",
             "key <BEFORE | AFTER> pivot element")
        .needing(linsert_needs),
    kListRows
        .row("lrem", 4, kWrite, {kRemovesFromKey}, lrem_command, "1.0.0",
             "O(N+M) where N is the length of the list and M is the number of elements removed.",
             "Remove elements from a list", "key count element")
        .needing(lrem_needs),
    kListRows.row("ltrim", 4, kWrite, {kRemovesFromKey}, ltrim_command, "1.0.0",
                  "O(N) where N is the number of elements to be removed by the operation.",
                  "Trim a list to the specified range", "key start stop"),
    kListRows
        .row("lpos", -3, kReadonly, {kReadsKey}, lpos_command, "6.0.6",
             "O(N) where N is the number of elements in the list, for the average case. When "
             "searching for elements near the head or the tail of the list, or when the "
             "MAXLEN option is provided, the command may run in constant time.",
             "Return the index of matching elements on a list",
             "key element [RANK rank] [COUNT num-matches] [MAXLEN len]")
        .needing(lpos_needs),
    kListRows.row("lmove", 5, kWrite | kDenyOom,
                  {kTakesFromKey, KeySpec::range(kKeyRW | kKeyInsert, 2, 2)}, lmove_command,
                  "6.2.0", "O(1)",
                  "Pop an element from a list, push it to another list and return it",
                  "source destination <LEFT | RIGHT> <LEFT | RIGHT>"),
    kListRows.row("rpoplpush", 3, kWrite | kDenyOom,
                  {kTakesFromKey, KeySpec::range(kKeyRW | kKeyInsert, 2, 2)}, rpoplpush_command,
                  "1.2.0", "O(1)",
                  "Remove the last element in a list, prepend it to another list and return it",
                  "source destination"),
    kListRows.row(
        "lmpop", -4, kWrite | kMovableKeys, {KeySpec::counted(kKeyRW | kKeyAccess | kKeyDelete, 1)},
        lmpop_command, "7.0.0",
        "O(N+M) where N is the number of provided keys and M is the number of elements returned.",
        "Pop elements from a list", "numkeys key [key ...] <LEFT | RIGHT> [COUNT count]"),
    kListRows.row("blpop", -3, kWrite | kBlocking,
                  {KeySpec::range(kKeyRW | kKeyAccess | kKeyDelete, 1, -2)}, blpop_command, "2.0.0",
                  "O(N) where N is the number of provided keys.",
                  "Remove and get the first element in a list, or block until one is available",
                  "key [key ...] timeout"),
    kListRows.row("brpop", -3, kWrite | kBlocking,
                  {KeySpec::range(kKeyRW | kKeyAccess | kKeyDelete, 1, -2)}, brpop_command, "2.0.0",
                  "O(N) where N is the number of provided keys.",
                  "Remove and get the last element in a list, or block until one is available",
                  "key [key ...] timeout"),
    kListRows.row("blmove", 6, kWrite | kDenyOom | kBlocking,
                  {kTakesFromKey, KeySpec::range(kKeyRW | kKeyInsert, 2, 2)}, lmove_command,
                  "6.2.0", "O(1)",
                  "Pop an element from a list, push it to another list and return it; or block "
                  "until one is available",
                  "source destination <LEFT | RIGHT> <LEFT | RIGHT> timeout"),
    kListRows.row("brpoplpush", 4, kWrite | kDenyOom | kBlocking,
                  {kTakesFromKey, KeySpec::range(kKeyRW | kKeyInsert, 2, 2)}, rpoplpush_command,
                  "2.2.0", "O(1)",
                  "Pop an element from a list, push it to another list and return it; or block "
                  "until one is available",
                  "source destination timeout"),
    kListRows.row(
        "blmpop", -5, kWrite | kBlocking | kMovableKeys,
        {KeySpec::counted(kKeyRW | kKeyAccess | kKeyDelete, 2)}, lmpop_command, "7.0.0",
        "O(N+M) where N is the number of provided keys and M is the number of elements returned.",
        "Pop elements from a list, or block until one is available",
        "timeout numkeys key [key ...] <LEFT | RIGHT> [COUNT count]"),
};

}  // namespace

std::span<const CommandSpec> list_commands() { return kListCommands; }

}  // namespace holdfast

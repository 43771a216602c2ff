// HyperLogLog commands, over string values (store/types/hyperloglog.h).
//
// PFADD logs the changed bytes of a dense value, and the new elements of a sparse one, whose bytes
// move. PFCOUNT keeps its estimate in the value, as Redis does.
#include "store/types/hyperloglog.h"

#include "replica/shard.h"
#include "server/commands/data/repeated_names.h"
#include "server/commands/data/values.h"
#include "server/commands/families.h"

namespace holdfast {
namespace {

constexpr std::string_view kNotOne = "WRONGTYPE Key is not a valid HyperLogLog string value.";
constexpr std::string_view kDamaged = "INVALIDOBJ Corrupted HLL object detected";

// The value of a key that holds one; false when it does not (replied). None: `object` is null.
bool value_of(CommandContext& c, const Object* object, IntScratch& scratch,
              std::string_view* value) {
  if (!c.expect_type(object, ObjectType::kString)) return false;
  *value = string_of(object, scratch);
  if (object == nullptr || hll::plausible(*value)) return true;
  return refuse(c, kNotOne);
}

void hll_put(CommandContext& c, const KeyRef& key, const std::string& value) {
  const Object* old = c.find_write(key);
  c.put_string(key, value, old == nullptr ? 0 : old->expire_at_ms());
}

// Raises the registers of a dense value in place; true when any was lower.
bool add_to_dense(CommandContext& c, const KeyRef& key) {
  bool changed = false;
  IntScratch scratch;
  for (size_t i = 2; i < c.argc(); ++i) {
    // Looked up each time: an effect may move the value.
    const std::string_view value = c.keyspace().find(c.db(), key)->string(scratch);
    const hll::Patch patch = hll::raised_dense(value, hll::place_of(c.args[i]));
    if (patch.bytes.empty()) continue;
    c.write_range(key, patch.offset, patch.bytes);
    changed = true;
  }
  if (!changed) return false;
  const std::string_view value = c.keyspace().find(c.db(), key)->string(scratch);
  const char outdated = hll::outdated_byte(value);
  if (outdated != value[hll::kCountAt + 7]) {
    c.write_range(key, hll::kCountAt + 7, {&outdated, 1});
  }
  return true;
}

// Raises the registers in a copy, and logs that unless the new elements are shorter. False when it
// is damaged (replied).
bool add_to_copy(CommandContext& c, const KeyRef& key, std::string value, bool fresh,
                 bool* changed) {
  std::string& elements = c.operands();
  const bool was_short = value.size() < hll::kDenseBytes;
  for (size_t i = 2; i < c.argc(); ++i) {
    bool raised = false;
    if (!hll::raise(&value, hll::place_of(c.args[i]), c.options().hll_sparse_max_bytes, &raised)) {
      return refuse(c, kDamaged);
    }
    if (raised && elements.size() < hll::kDenseBytes) put_bytes(elements, c.args[i]);
  }
  *changed = fresh || !elements.empty();
  if (!*changed) return true;
  if (!fresh && was_short && value.size() < hll::kDenseBytes && elements.size() < value.size()) {
    c.edit(EffectType::kCountDistinct, key, elements);
  } else {
    hll::mark_outdated(&value);
    hll_put(c, key, value);
  }
  return true;
}

void pfadd_command(CommandContext& c) {
  const KeyRef key = c.key(1);
  const Object* object = c.find_write(key);
  IntScratch scratch;
  std::string_view value;
  if (!value_of(c, object, scratch, &value)) return;
  bool changed = false;
  const bool patches_are_smaller =
      repeated_bytes(key.bytes.size(), c.argc() - 2) <= hll::kDenseBytes;
  if (object != nullptr && hll::dense(value) && patches_are_smaller) {
    changed = add_to_dense(c, key);
  } else {
    const bool fresh = object == nullptr;
    if (!add_to_copy(c, key, fresh ? hll::empty() : std::string(value), fresh, &changed)) return;
  }
  if (changed) c.notify(NotifyClass::kString, "pfadd", key);
  c.reply.integer(changed ? 1 : 0);
}

// Raises `registers` by the values of all keys from argument `from` on; false when an error was
// replied.
bool merge_keys(CommandContext& c, size_t from, hll::Registers* registers, bool* any_dense) {
  for (size_t i = from; i < c.argc(); ++i) {
    const Object* object = c.find_read(c.key(i));
    IntScratch scratch;
    std::string_view value;
    if (!value_of(c, object, scratch, &value)) return false;
    if (object == nullptr) continue;
    *any_dense = *any_dense || hll::dense(value);
    if (!hll::merge(value, registers)) return refuse(c, kDamaged);
  }
  return true;
}

void pfcount_command(CommandContext& c) {
  if (c.argc() > 2) {
    hll::Registers registers{};
    bool any_dense = false;
    if (!merge_keys(c, 1, &registers, &any_dense)) return;
    c.reply.integer(static_cast<int64_t>(hll::estimate(registers)));
    return;
  }
  const KeyRef key = c.key(1);
  const Object* object = c.find_read(key);
  IntScratch scratch;
  std::string_view value;
  if (!value_of(c, object, scratch, &value)) return;
  uint64_t count = 0;
  if (object != nullptr && !hll::stored_count(value, &count)) {
    if (!hll::estimate(value, &count)) return c.fail(kDamaged);
    const bool may_write =
        !c.shard().failed() && c.shard().serves() && !c.origin.request.as_replica;
    if (may_write) c.write_range(key, hll::kCountAt, hll::count_bytes(count));
  }
  c.reply.integer(static_cast<int64_t>(count));
}

// Logs only the stretch of registers that a merge has raised, and the mark on the estimate.
void put_dense_changes(CommandContext& c, const KeyRef& key, std::string_view before,
                       std::string_view after) {
  constexpr size_t kStep = 256, kMarkAt = hll::kCountAt + 7;
  static_assert((hll::kDenseBytes - hll::kHeaderBytes) % kStep == 0);
  const auto same = [&](size_t at) { return before.substr(at, kStep) == after.substr(at, kStep); };
  size_t from = hll::kHeaderBytes, to = hll::kDenseBytes;
  while (from < to && same(from)) from += kStep;
  while (from < to && same(to - kStep)) to -= kStep;
  if (from < to) c.write_range(key, from, after.substr(from, to - from));
  c.write_range(key, kMarkAt, after.substr(kMarkAt, 1));
}

void pfmerge_command(CommandContext& c) {
  hll::Registers registers{};
  bool dense = false;
  if (!merge_keys(c, 1, &registers, &dense)) return;
  const KeyRef key = c.key(1);
  const Object* object = c.find_write(key);
  IntScratch scratch;
  const std::string_view before = string_of(object, scratch);
  std::string value = object == nullptr ? hll::empty() : std::string(before);
  if ((dense && !hll::make_dense(&value)) ||
      !hll::raise_all(&value, registers, c.options().hll_sparse_max_bytes)) {
    return c.fail(kDamaged);
  }
  hll::mark_outdated(&value);
  if (object != nullptr && hll::dense(before)) {
    put_dense_changes(c, key, before, value);
  } else {
    hll_put(c, key, value);
  }
  c.notify(NotifyClass::kString, "pfadd", key);
  c.reply.ok();
}

// --- PFDEBUG ---

void debug_registers(CommandContext& c, const KeyRef& key, std::string value) {
  hll::Registers registers{};
  if (!hll::merge(value, &registers)) return c.fail(kDamaged);
  if (!hll::dense(value)) {  // Redis converts before it looks
    hll::make_dense(&value);
    hll_put(c, key, value);
  }
  c.reply.array(hll::kRegisters);
  for (const uint8_t rank : registers) c.reply.integer(rank);
}

void debug_to_dense(CommandContext& c, const KeyRef& key, std::string value) {
  const bool converts = !hll::dense(value);
  if (!hll::make_dense(&value)) return c.fail(kDamaged);
  if (converts) hll_put(c, key, value);
  c.reply.integer(converts ? 1 : 0);
}

void pfdebug_command(CommandContext& c) {
  const KeyRef key = c.key(2);
  const Object* object = c.find_write(key);
  if (object == nullptr) return c.fail("ERR The specified key does not exist");
  IntScratch scratch;
  std::string_view value;
  if (!value_of(c, object, scratch, &value)) return;
  if (c.is(1, "getreg")) {
    debug_registers(c, key, std::string(value));
  } else if (c.is(1, "decode")) {
    if (hll::dense(value)) return c.fail("ERR HLL encoding is not sparse");
    c.reply.bulk(hll::decode_runs(value));
  } else if (c.is(1, "encoding")) {
    c.reply.simple(hll::dense(value) ? "dense" : "sparse");
  } else if (c.is(1, "todense")) {
    debug_to_dense(c, key, std::string(value));
  } else {
    c.fail("ERR Unknown PFDEBUG subcommand '" + std::string(c.args[1]) + "'");
  }
}

// Adds known numbers of elements and compares the estimates with them: three times the standard
// error is allowed, as in Redis.
void pfselftest_command(CommandContext& c) {
  constexpr double kStandardError = 1.04 / 128;
  std::string value = hll::empty();
  for (uint64_t added = 1; added <= 100'000; ++added) {
    bool raised = false;
    const std::string element = std::to_string(added * 0x9e3779b97f4a7c15ULL);
    hll::raise(&value, hll::place_of(element), c.options().hll_sparse_max_bytes, &raised);
    if (added % 10'000 != 0) continue;
    hll::Registers registers{};
    const bool ok = hll::merge(value, &registers);
    const double estimate = static_cast<double>(hll::estimate(registers));
    const double wanted = static_cast<double>(added);
    if (ok && std::abs(estimate - wanted) <= 3 * kStandardError * wanted + 1) continue;
    c.fail("ERR TESTFAILED Too big error. card:" + std::to_string(added));
    return;
  }
  c.reply.ok();
}

constexpr CommandSpec kHllCommands[] = {
    kHyperLogLogRows.row("pfadd", -2, kWrite | kDenyOom | kFast, {kAddsToKey}, pfadd_command,
                         "2.8.9", "O(1) to add every element.",
                         "Adds the specified elements to the specified HyperLogLog.",
                         "key [element [element ...]]"),
    kHyperLogLogRows.row(
        "pfcount", -2, kReadonly | kMayReplicate, {KeySpec::range(kKeyRW | kKeyAccess, 1, -1)},
        pfcount_command, "2.8.9",
        "O(1) with a very small average constant time when called with a single key. O(N) with N "
        "being the number of keys, and much bigger constant times, when called with multiple keys.",
        "Return the approximated cardinality of the set(s) observed by the HyperLogLog at key(s).",
        "key [key ...]"),
    kHyperLogLogRows.row("pfdebug", 3, kWrite | kDenyOom | kAdmin,
                         {KeySpec::range(kKeyRW | kKeyAccess, 2, 2)}, pfdebug_command, "2.8.9",
                         "N/A", "Internal commands for debugging HyperLogLog values",
                         "subcommand key"),
    kHyperLogLogRows.row(
        "pfmerge", -2, kWrite | kDenyOom,
        {KeySpec::range(kKeyRW | kKeyAccess | kKeyInsert, 1, 1),
         KeySpec::range(kKeyRO | kKeyAccess, 2, -1)},
        pfmerge_command, "2.8.9", "O(N) to merge N HyperLogLogs, but with high constant times.",
        "Merge N different HyperLogLogs into a single one.", "destkey [sourcekey [sourcekey ...]]"),
    kHyperLogLogRows.row("pfselftest", 1, kAdmin, {}, pfselftest_command, "2.8.9", "N/A",
                         "An internal command for testing HyperLogLog values"),
};

}  // namespace

std::span<const CommandSpec> hyperloglog_commands() { return kHllCommands; }

}  // namespace holdfast

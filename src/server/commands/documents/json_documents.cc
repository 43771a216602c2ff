// The JSON commands that work on values of any kind: JSON.GET, SET, MERGE, DEL and their like.
#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "json/parse.h"
#include "json/select.h"
#include "server/commands/data/repeated_names.h"
#include "server/commands/documents/json.h"
#include "server/commands/families.h"
#include "store/types/document.h"

namespace holdfast {
namespace {

// --- reading ---

// Returns where the paths begin.
size_t read_json_layout(CommandContext& c, json::Layout* layout) {
  size_t i = 2;
  for (; i < c.argc(); ++i) {
    std::string_view* part = c.is(i, "indent")    ? &layout->indent
                             : c.is(i, "newline") ? &layout->newline
                             : c.is(i, "space")   ? &layout->space
                                                  : nullptr;
    if (c.is(i, "format")) throw JsonRefusal{"ERR FORMAT is not supported; see LIMITS.md"};
    if (part == nullptr && !c.is(i, "noescape")) break;
    if (part != nullptr && ++i == c.argc()) throw JsonRefusal{wrong_arity(c)};
    if (part != nullptr) *part = c.args[i];
  }
  return i;
}

// Several paths give an object with the matches of each. One JSONPath among them makes all give
// arrays.
void append_json_paths(CommandContext& c, size_t first, const json::Value& root, std::string* out) {
  std::vector<JsonPath> paths;
  for (size_t i = first; i < c.argc(); ++i) paths.emplace_back(c, i);
  const bool legacy = std::ranges::all_of(paths, &JsonPath::legacy);
  std::set<std::string_view> seen;
  for (size_t i = 0; i < paths.size(); ++i) {
    if (!seen.insert(c.args[first + i]).second) continue;
    out->push_back(i == 0 ? '{' : ',');
    json::append_string(c.args[first + i], out);
    out->push_back(':');
    if (!paths[i].append_matches(root, legacy, out)) throw paths[i].missing();
  }
  out->push_back('}');
}

void json_get(CommandContext& c) {
  json::Layout layout;
  const size_t first = read_json_layout(c, &layout);
  const Lookup document = find_to_read(c, 1, ObjectType::kDocument, IfAbsent::kNull);
  if (document.answered) return;
  const json::Value root = document_root(document.collection());
  std::string& scratch = c.operands();
  if (first + 1 < c.argc()) {
    append_json_paths(c, first, root, &scratch);
  } else if (first < c.argc()) {
    const JsonPath path(c, first);
    if (!path.append_matches(root, path.legacy(), &scratch)) throw path.missing();
  }
  const std::string_view text = first < c.argc() ? scratch : root.text(&scratch);
  if (layout.plain()) return c.reply.bulk(text);
  const std::optional<std::string> laid_out =
      json::laid_out(text, layout, c.options().resp_max_bulk_bytes);
  if (!laid_out) return c.fail(errors::kTooMuchMemory);
  c.reply.bulk(*laid_out);
}

void json_mget(CommandContext& c) {
  const JsonPath path(c, c.argc() - 1);
  c.reply.array(c.argc() - 2);
  for (size_t i = 1; i + 1 < c.argc(); ++i) {
    const Object* object = c.find_read(c.key(i));
    std::string& text = c.operands();
    if (object != nullptr && object->type() == ObjectType::kDocument &&
        path.append_matches(document_root(object->collection()), path.legacy(), &text)) {
      c.reply.bulk(text);
    } else {
      c.reply.null();
    }
  }
}

void json_type(CommandContext& c) {
  if (c.argc() > 3) return c.fail(wrong_arity(c));
  const JsonPath path(c, 2);
  const Lookup document = find_to_read(c, 1, ObjectType::kDocument);
  if (document.answered) return;
  std::vector<JsonMatch> matches;
  if (document) matches = path.matches(document_root(document.collection()));
  if (c.reply.resp3()) c.reply.array(1);
  if (!document || (path.legacy() && matches.empty())) return c.reply.null();
  if (path.legacy()) return c.reply.bulk(json_type_name(matches[0].value));
  c.reply.array(matches.size());
  for (const JsonMatch& match : matches) c.reply.bulk(json_type_name(match.value));
}

// --- setting and merging ---

// The place of a member that the path names and the document lacks. Nothing if there is no object
// to add it to.
std::optional<json::Place> new_json_place(const JsonPath& path, const json::Value& root) {
  if (!path.parsed().is_singular()) {
    throw JsonRefusal{"ERR wrong static path: a new member needs a path of names and positions"};
  }
  json::Path to_parent = path.parsed();
  const json::Selector last = to_parent.segments.back().selectors[0];
  to_parent.segments.pop_back();
  std::optional<JsonMatch> parent;
  StepBudget budget;
  (void)json::select(
      to_parent, root, budget,
      [&parent](const json::Value& value, const json::Place& place) { parent = {value, place}; });
  const json::Kind kind = parent ? parent->value.kind() : json::Kind::kNull;
  if (last.kind == json::Selector::kIndex && kind == json::Kind::kArray) {
    throw JsonRefusal{"ERR array index out of range"};
  }
  if (last.kind != json::Selector::kName || kind != json::Kind::kObject) return std::nullopt;
  parent->place.push_back({.name = last.name});
  return std::move(parent->place);
}

// Where a value is to be put: at the path's matches, or else at one new place.
struct JsonTargets {
  std::vector<JsonMatch> matches;
  std::optional<json::Place> fresh;
};

JsonTargets json_targets(const Lookup& document, const JsonPath& path, bool may_add = true) {
  if (!document) {
    if (!may_add) return {};
    if (!path.parsed().is_root()) throw JsonRefusal{"ERR new objects must be created at the root"};
    return {{}, json::Place()};
  }
  const json::Value root = document_root(document.collection());
  JsonTargets targets{path.matches(root), {}};
  if (targets.matches.empty() && may_add) targets.fresh = new_json_place(path, root);
  return targets;
}

void put_json(const JsonTargets& targets, const JsonArgument& value, JsonEdits& edits) {
  for (const JsonMatch& match : targets.matches) edits.put(match, value.text, value.depth);
  if (targets.fresh) edits.add({json::Edit::kPut, *targets.fresh, value.text}, value.depth);
}

// Most calls are of this form, in which the text goes straight into the effect.
void json_set_root(CommandContext& c, const Lookup& document) {
  std::string& operands = c.operands();
  json::Edit().encode(&operands);
  const Result<size_t> parsed = json::parse(c.args[3], &operands);
  if (!parsed.ok()) return c.fail("ERR " + parsed.status().message());
  c.edit(EffectType::kJsonPut, document.key, operands);
  c.notify(NotifyClass::kModule, c.command.spec.name, document.key);
  c.reply.ok();
}

void json_set(CommandContext& c) {
  const bool only_new = c.argc() == 5 && c.is(4, "nx"), only_old = c.argc() == 5 && c.is(4, "xx");
  if (c.argc() > 4 && !only_new && !only_old) return c.fail();
  const JsonPath path(c, 2);
  const Lookup document = find_to_change(c, 1, ObjectType::kDocument);
  if (document.answered) return;
  if (path.parsed().is_root() && c.argc() == 4) return json_set_root(c, document);
  const JsonArgument value(c, 3);
  JsonTargets targets = json_targets(document, path, !only_old);
  if (only_new) targets.matches.clear();
  JsonEdits edits(c, document);
  put_json(targets, value, edits);
  if (edits.emit() == 0) return c.reply.null();
  c.reply.ok();
}

// All places are found in the documents as they are, before any is set. Setting one moves no other,
// unless that lies inside it.
void json_mset(CommandContext& c) {
  if (c.argc() % 3 != 1) return c.fail(wrong_arity(c));
  struct Changed {
    const JsonEdits* last = nullptr;
    std::set<json::Place> places;
  };
  std::map<std::string_view, Changed> by_key;
  std::deque<JsonArgument> values;
  std::deque<JsonEdits> all;
  uint64_t repeated = 0;
  for (size_t i = 1; i < c.argc(); i += 3) {
    const JsonArgument& value = values.emplace_back(c, i + 2);
    const JsonPath path(c, i + 1);
    const Lookup document = find_to_change(c, i, ObjectType::kDocument);
    if (document.answered) return;
    JsonEdits& edits = all.emplace_back(c, document);
    Changed& changed = by_key[c.args[i]];
    if (const JsonEdits* earlier = std::exchange(changed.last, &edits)) edits.follow(*earlier);
    put_json(json_targets(document, path), value, edits);
    if (edits.all().empty()) throw path.missing();
    repeated += repeated_bytes(c.args[i].size(), edits.all().size());
    if (repeats_too_much(c, repeated)) return c.fail(kNamesRepeatTooOften);
    for (const json::Edit& edit : edits.all()) {
      for (json::Place outer = edit.place; !outer.empty();) {
        outer.pop_back();
        if (!changed.places.contains(outer)) continue;
        throw JsonRefusal{"ERR JSON.MSET cannot set a value inside one that it replaces"};
      }
    }
    for (const json::Edit& edit : edits.all()) changed.places.insert(edit.place);
  }
  for (JsonEdits& edits : all) edits.emit();
  c.reply.ok();
}

// What a patch of RFC 7396 makes of a value that is not an object: itself, without null members.
void append_patched_nothing(const json::Value& patch, std::string* out) {
  if (patch.kind() != json::Kind::kObject) return patch.append_to(out);
  out->push_back('{');
  for (json::Children member(patch); member.next();) {
    if (member.value().kind() == json::Kind::kNull) continue;
    out->append(out->back() == '{' ? "\"" : ",\"").append(member.name()).append("\":");
    append_patched_nothing(member.value(), out);
  }
  out->push_back('}');
}

// `depth`: of the patch, at most.
void merge_json(const std::optional<json::Value>& target, json::Place& place,
                const json::Value& patch, size_t depth, JsonEdits& edits) {
  const bool removes =
      patch.kind() == json::Kind::kNull && !place.empty() && place.back().by_name();
  if (removes) {
    if (target) edits.add({json::Edit::kRemove, place});
  } else if (!target || target->kind() != json::Kind::kObject ||
             patch.kind() != json::Kind::kObject) {
    std::string text;
    append_patched_nothing(patch, &text);
    edits.add({json::Edit::kPut, place, edits.keep(std::move(text))}, depth,
              target ? target->bytes() : 0);
  } else {
    for (json::Children member(patch); member.next();) {
      place.push_back({.name = std::string(member.name())});
      merge_json(target->member(member.name()), place, member.value(), depth - 1, edits);
      place.pop_back();
    }
  }
}

void json_merge(CommandContext& c) {
  const JsonPath path(c, 2);
  const JsonArgument patch(c, 3);
  const Lookup document = find_to_change(c, 1, ObjectType::kDocument);
  if (document.answered) return;
  JsonTargets targets = json_targets(document, path);
  if (targets.matches.empty() && !targets.fresh) return c.reply.null();
  JsonEdits edits(c, document);
  JsonWork().add(targets.matches.size() * patch.text.size());
  const json::Value value(patch.text);
  for (JsonMatch& match : targets.matches)
    merge_json(match.value, match.place, value, patch.depth, edits);
  if (targets.fresh) merge_json(std::nullopt, *targets.fresh, value, patch.depth, edits);
  edits.emit();
  c.reply.ok();
}

// --- removing ---

// A match within another one goes with that.
std::vector<JsonMatch> outermost(std::vector<JsonMatch> matches) {
  std::ranges::sort(matches, {}, &JsonMatch::place);
  std::vector<JsonMatch> outer;
  for (JsonMatch& match : matches) {
    const bool is_inner =
        !outer.empty() &&
        std::ranges::mismatch(outer.back().place, match.place).in1 == outer.back().place.end();
    if (!is_inner) outer.push_back(std::move(match));
  }
  return outer;
}

void json_del(CommandContext& c) {
  if (c.argc() > 3) return c.fail(wrong_arity(c));
  const JsonPath path(c, 2);
  const Lookup document = find_to_change(c, 1, ObjectType::kDocument, IfAbsent::kZero);
  if (document.answered) return;
  if (path.parsed().is_root()) {
    c.erase(document.key);
    c.notify(NotifyClass::kModule, "json.del", document.key);
    return c.reply.integer(1);
  }
  JsonEdits edits(c, document);
  for (const JsonMatch& match : outermost(path.matches(document_root(document.collection())))) {
    edits.add({json::Edit::kRemove, match.place});
  }
  c.reply.integer(static_cast<int64_t>(edits.emit()));
}

void json_clear(CommandContext& c) {
  if (c.argc() > 3) return c.fail(wrong_arity(c));
  const JsonPath path(c, 2);
  const Lookup document = find_to_change(c, 1, ObjectType::kDocument);
  if (document.answered) return;
  if (!document) throw json_key_missing();
  JsonEdits edits(c, document);
  for (const JsonMatch& match : outermost(path.matches(document_root(document.collection())))) {
    const json::Value& value = match.value;
    if (value.is_container() && value.bytes() > 2) {
      edits.put(match, value.kind() == json::Kind::kArray ? "[]" : "{}");
    } else if (value.kind() == json::Kind::kNumber && json::to_double(value.scalar()) != 0) {
      edits.put(match, "0");
    }
  }
  c.reply.integer(static_cast<int64_t>(edits.emit()));
}

constexpr std::string_view kJsonCost =
    "O(N) where N is the size of the values that the path selects or goes through";

constexpr CommandSpec kJsonDocumentCommands[] = {
    kJsonRows.row("json.clear", -2, kWrite, {kUpdatesKey}, json_handler<json_clear>, "2.0.0",
                  kJsonCost, "Empties arrays and objects, and sets numbers to 0.", "key [path]"),
    kJsonRows.row("json.del", -2, kWrite, {kRemovesFromKey}, json_handler<json_del>, "1.0.0",
                  kJsonCost, "Deletes values of a document, or the whole key.", "key [path]"),
    kJsonRows.row("json.forget", -2, kWrite, {kRemovesFromKey}, json_handler<json_del>, "1.0.0",
                  kJsonCost, "The same as JSON.DEL.", "key [path]"),
    kJsonRows.row("json.get", -2, kReadonly, {kReadsKey}, json_handler<json_get>, "1.0.0",
                  kJsonCost, "Returns a document, or values of it, as JSON.",
                  "key [INDENT indent] [NEWLINE newline] [SPACE space] [path [path ...]]"),
    kJsonRows.row("json.merge", 4, kWrite | kDenyOom, {kUpdatesKey}, json_handler<json_merge>,
                  "2.6.0", kJsonCost,
                  "Merges a patch into a document, in which null deletes a member.",
                  "key path value"),
    kJsonRows.row("json.mget", -3, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 1, -2)},
                  json_handler<json_mget>, "1.0.0", kJsonCost,
                  "Returns the values at one path of several documents.", "key [key ...] path"),
    kJsonRows.row("json.mset", -4, kWrite | kDenyOom,
                  {KeySpec::range(kKeyRW | kKeyUpdate, 1, -1, 3)}, json_handler<json_mset>, "2.6.0",
                  kJsonCost, "Sets values in several documents.",
                  "key path value [key path value ...]"),
    kJsonRows.row("json.set", -4, kWrite | kDenyOom, {kUpdatesKey}, json_handler<json_set>, "1.0.0",
                  kJsonCost, "Sets a document, or values of it.", "key path value [NX | XX]"),
    kJsonRows.row("json.type", -2, kReadonly, {kLooksAtKey}, json_handler<json_type>, "1.0.0",
                  kJsonCost, "Returns the types of values in a document.", "key [path]"),
};

}  // namespace

std::span<const CommandSpec> json_commands() {
  static const std::vector<CommandSpec> rows =
      joined_rows({kJsonDocumentCommands, json_value_commands(), json_array_commands()});
  return rows;
}

}  // namespace holdfast

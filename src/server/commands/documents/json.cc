// See json.h.
#include "server/commands/documents/json.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "json/parse.h"
#include "json/select.h"
#include "server/commands/data/repeated_names.h"
#include "server/commands/families.h"
#include "store/types/document.h"

namespace holdfast {
namespace {

constexpr size_t kMaxJsonMatches = 100'000;
constexpr size_t kMaxJsonReplyBytes = 512 << 20;
constexpr size_t kMaxJsonWorkBytes = 3 * json::kMaxBytes;
constexpr char kJsonPathTooSlow[] =
    "ERR this path takes too long on this document: use a simpler one";
constexpr std::string_view kJsonKindNames[] = {"null",   "boolean", "number",
                                               "string", "array",   "object"};

// An edit moves only the places that are deeper than its own, or as deep and later in an array.
// All members have the same position.
std::pair<size_t, size_t> depth_and_position(const json::Edit& edit) {
  return {edit.place.size(), edit.place.empty() ? 0 : edit.place.back().index};
}

}  // namespace

void JsonWork::add(size_t bytes) {
  bytes_ += bytes;
  if (bytes_ > kMaxJsonWorkBytes) throw JsonRefusal{kJsonPathTooSlow};
}

void JsonWork::add(const json::Place& place) {
  for (const json::Step& step : place) add(sizeof(step) + step.name.size());
}

bool JsonWork::equal(const json::Value& a, const json::Value& b) {
  const auto before = static_cast<int64_t>(kMaxJsonWorkBytes - bytes_);
  int64_t left = before;
  const bool result = json::equal(a, b, json::Numbers::kByTypeAndValue, &left);
  add(static_cast<size_t>(before - left));
  return result;
}

JsonPath::JsonPath(const CommandContext& c, size_t i)
    : text_(i < c.argc() ? c.args[i] : "."), steps_(c.steps()) {
  Result<json::Path> path = json::Path::parse_of_command(text_);
  if (!path.ok()) throw JsonRefusal{"ERR " + path.status().message()};
  path_ = std::move(path.value());
}

void JsonPath::select(
    const json::Value& root,
    const std::function<void(const json::Value&, const json::Place&)>& visit) const {
  if (!json::select(path_, root, steps_, visit)) throw JsonRefusal{kJsonPathTooSlow};
}

bool JsonPath::append_matches(const json::Value& root, bool as_legacy, std::string* out) const {
  size_t count = 0;
  if (!as_legacy) out->push_back('[');
  const auto append = [&](const json::Value& value, const json::Place&) {
    if (count++ > 0 && as_legacy) return;
    if (out->size() + value.bytes() > kMaxJsonReplyBytes) {
      throw JsonRefusal{std::string(errors::kTooMuchMemory)};
    }
    if (count > 1) out->push_back(',');
    value.append_to(out);
  };
  select(root, std::ref(append));
  if (!as_legacy) out->push_back(']');
  return count > 0 || !as_legacy;
}

std::vector<JsonMatch> JsonPath::matches(const json::Value& root) const {
  std::vector<JsonMatch> all;
  JsonWork work;
  select(root, [&](const json::Value& value, const json::Place& place) {
    if (all.size() == kMaxJsonMatches) {
      throw JsonRefusal{"ERR this path has more than 100,000 matches: use it on a part at a time"};
    }
    work.add(place);
    all.push_back({value, place});
  });
  return all;
}

JsonRefusal JsonPath::missing() const {
  constexpr size_t kMostShown = 200;
  const std::string_view root = !legacy() ? "" : text_[0] == '.' || text_[0] == '[' ? "$" : "$.";
  return {fmt::format("ERR Path '{}{}' does not exist", root, text_.substr(0, kMostShown))};
}

JsonArgument::JsonArgument(const CommandContext& c, size_t i) {
  const Result<size_t> parsed = json::parse(c.args[i], &text);
  if (!parsed.ok()) throw JsonRefusal{"ERR " + parsed.status().message()};
  depth = parsed.value();
}

JsonEdits::JsonEdits(CommandContext& c, const Lookup& document)
    : c_(c),
      key_(document.key),
      bytes_(document ? document_root(document.collection()).bytes() : 0) {}

void JsonEdits::add(json::Edit edit, size_t depth, size_t replaced) {
  const bool is_new = replaced == 0 && !edit.place.empty() && edit.action != json::Edit::kRemove;
  const size_t added = edit.text.size() + (is_new ? edit.place.back().name.size() + 4 : 0);
  bytes_ += added - std::min(added, replaced);
  if (bytes_ > json::kMaxBytes) throw JsonRefusal{"ERR a document may have at most 64 MiB"};
  if (edit.place.size() + depth > json::kMaxDepth) {
    throw JsonRefusal{"ERR arrays and objects nest more than 128 deep"};
  }
  work_.add(edit.place);
  work_.add(edit.text.size());
  edits_.push_back(std::move(edit));
  if (repeats_too_much(c_, repeated_bytes(key_.bytes.size(), edits_.size()))) {
    throw JsonRefusal{std::string(kNamesRepeatTooOften)};
  }
}

size_t JsonEdits::emit() {
  if (edits_.size() > 1) {
    std::set<json::Place> seen;
    std::erase_if(edits_,
                  [&seen](const json::Edit& edit) { return !seen.insert(edit.place).second; });
    std::ranges::stable_sort(edits_, std::greater(), depth_and_position);
  }
  for (const json::Edit& edit : edits_) {
    std::string& operands = c_.operands();
    edit.encode(&operands);
    c_.edit(effect_of(edit.action), key_, operands);
  }
  if (!edits_.empty()) c_.notify(NotifyClass::kModule, c_.command.spec.name, key_);
  return edits_.size();
}

void for_json_matches(CommandContext& c, const JsonPath& path, json::Kind kind,
                      const JsonAction& act) {
  const bool reads = c.command.has(kReadonly);
  const Lookup document = reads ? find_to_read(c, 1, ObjectType::kDocument)
                                : find_to_change(c, 1, ObjectType::kDocument);
  if (document.answered) return;
  if (!document && reads && path.legacy()) return c.reply.null();
  if (!document) throw json_key_missing();
  const std::vector<JsonMatch> matches = path.matches(document_root(document.collection()));
  JsonEdits edits(c, document);
  const uint64_t start = c.reply.output().position();
  if (!path.legacy()) c.reply.array(matches.size());
  for (const JsonMatch& match : matches) {
    if (match.value.kind() != kind) {
      if (!path.legacy()) c.reply.null();
      continue;
    }
    if (path.legacy()) c.reply.output().rewind(start);
    act(match, edits);
    if (path.legacy() && reads) return;
  }
  if (c.reply.output().position() == start) {
    if (matches.empty() && kind == json::Kind::kObject) return c.reply.null();
    if (matches.empty()) throw path.missing();
    throw JsonRefusal{fmt::format("WRONGTYPE wrong type of path value - expected {} but found {}",
                                  kJsonKindNames[static_cast<size_t>(kind)],
                                  json_type_name(matches[0].value))};
  }
  edits.emit();
}

std::string_view json_type_name(const json::Value& value) {
  if (value.kind() == json::Kind::kNumber && json::is_integer(value.scalar())) return "integer";
  return kJsonKindNames[static_cast<size_t>(value.kind())];
}

JsonRefusal json_key_missing() {
  return {"ERR could not perform this operation on a key that doesn't exist"};
}

}  // namespace holdfast

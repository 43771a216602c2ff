// The JSON commands for numbers, booleans, strings and objects.
#include <cmath>
#include <optional>
#include <string>
#include <vector>

#include "server/commands/documents/json.h"
#include "store/types/document.h"

namespace holdfast {
namespace {

// A number may have any number of digits, so an argument is parsed once for all matches.
struct JsonNumber {
  explicit JsonNumber(std::string_view text)
      : is_integer(json::is_integer(text)),
        integer(json::to_integer(text)),
        real(json::to_double(text)) {}

  bool is_integer;
  std::optional<int64_t> integer;  // nothing if it does not fit
  double real;
};

// Two integers give an integer, and are never rounded.
std::string json_arithmetic(std::string_view a, const JsonNumber& b, bool multiplies) {
  if (json::is_integer(a) && b.is_integer) {
    const std::optional<int64_t> x = json::to_integer(a), y = b.integer;
    int64_t result = 0;
    if (!x || !y ||
        (multiplies ? __builtin_mul_overflow(*x, *y, &result)
                    : __builtin_add_overflow(*x, *y, &result))) {
      throw JsonRefusal{"ERR numeric overflow"};
    }
    return std::to_string(result);
  }
  const double x = json::to_double(a), y = b.real;
  const double result = multiplies ? x * y : x + y;
  if (!std::isfinite(result)) throw JsonRefusal{"ERR numeric overflow"};
  std::string digits;
  json::append_number(result, &digits);
  return digits;
}

// RESP3 gives an array of numbers. RESP2 gives JSON, of which a legacy path shows the last number.
void reply_json_numbers(CommandContext& c, const std::vector<std::string_view>& numbers,
                        bool legacy) {
  if (!c.reply.resp3()) {
    std::string text;
    for (const std::string_view number : numbers)
      text.append(text.empty() ? "" : ",").append(number);
    return c.reply.bulk(legacy ? std::string(numbers.back()) : '[' + text + ']');
  }
  c.reply.array(numbers.size());
  for (const std::string_view number : numbers) {
    if (number == "null") {
      c.reply.null();
    } else if (json::is_integer(number)) {
      c.reply.integer(*json::to_integer(number));
    } else {
      c.reply.real(json::to_double(number));
    }
  }
}

template <bool kMultiplies>
void json_change_number(CommandContext& c) {
  const JsonPath path(c, 2);
  const JsonArgument by(c, 3);
  if (json::kind_of(by.text[0]) != json::Kind::kNumber) return c.fail(errors::kNotFloat);
  const Lookup document = find_to_change(c, 1, ObjectType::kDocument);
  if (document.answered) return;
  if (!document) throw json_key_missing();
  JsonEdits edits(c, document);
  const JsonNumber operand(by.text);
  std::vector<std::string_view> results;
  for (const JsonMatch& match : path.matches(document_root(document.collection()))) {
    if (match.value.kind() == json::Kind::kNumber) {
      results.push_back(edits.keep(json_arithmetic(match.value.scalar(), operand, kMultiplies)));
      edits.put(match, results.back());
    } else if (!path.legacy()) {
      results.emplace_back("null");
    }
  }
  if (path.legacy() && results.empty()) {
    throw JsonRefusal{path.missing().error + " or does not contain a number"};
  }
  edits.emit();
  reply_json_numbers(c, results, path.legacy());
}

void json_toggle(CommandContext& c) {
  const JsonPath path(c, 2);
  for_json_matches(c, path, json::Kind::kBoolean, [&](const JsonMatch& match, JsonEdits& edits) {
    const std::string_view toggled = match.value.scalar() == "true" ? "false" : "true";
    edits.put(match, toggled);
    if (path.legacy()) return c.reply.bulk(toggled);
    c.reply.integer(toggled == "true" ? 1 : 0);
  });
}

// In bytes of UTF-8, as in Redis.
int64_t json_string_length(const json::Value& string) {
  std::string scratch;
  return std::ssize(string.string(&scratch));
}

void json_strlen(CommandContext& c) { reply_json_lengths(c, json::Kind::kString); }

void json_strappend(CommandContext& c) {
  if (c.argc() > 4) return c.fail(wrong_arity(c));
  const JsonArgument added(c, c.argc() - 1);
  if (!added.text.starts_with('"')) return c.fail("ERR the value must be a JSON string, in quotes");
  const int64_t length = json_string_length(json::Value(added.text));
  for_json_matches(
      c, {c, c.argc() == 4 ? 2 : c.argc()}, json::Kind::kString,
      [&](const JsonMatch& match, JsonEdits& edits) {
        edits.add({json::Edit::kAppend, match.place, json::without_quotes(added.text)});
        c.reply.integer(json_string_length(match.value) + length);
      });
}

void json_objlen(CommandContext& c) { reply_json_lengths(c, json::Kind::kObject); }

void json_objkeys(CommandContext& c) {
  if (c.argc() > 3) return c.fail(wrong_arity(c));
  for_json_matches(c, {c, 2}, json::Kind::kObject, [&c](const JsonMatch& match, JsonEdits&) {
    c.reply.array(match.value.length());
    std::string scratch;
    for (json::Children member(match.value); member.next();) {
      c.reply.bulk(json::unescaped(member.name(), &scratch));
    }
  });
}

constexpr std::string_view kJsonValueCost = "O(N) where N is the number of matches";

constexpr CommandSpec kJsonValueCommands[] = {
    kJsonRows.row("json.numincrby", 4, kWrite | kDenyOom, {kChangesKey},
                  json_handler<json_change_number<false>>, "1.0.0", kJsonValueCost,
                  "Adds to numbers in a document.", "key path value"),
    kJsonRows.row("json.nummultby", 4, kWrite | kDenyOom, {kChangesKey},
                  json_handler<json_change_number<true>>, "1.0.0", kJsonValueCost,
                  "Multiplies numbers in a document.", "key path value"),
    kJsonRows.row("json.objkeys", -2, kReadonly, {kReadsKey}, json_handler<json_objkeys>, "1.0.0",
                  "O(N) where N is the number of names",
                  "Returns the names in objects of a document.", "key [path]"),
    kJsonRows.row("json.objlen", -2, kReadonly, {kLooksAtKey}, json_handler<json_objlen>, "1.0.0",
                  kJsonValueCost, "Returns the number of members in objects of a document.",
                  "key [path]"),
    kJsonRows.row("json.strappend", -3, kWrite | kDenyOom, {kAddsToKey},
                  json_handler<json_strappend>, "1.0.0",
                  "O(N) where N is the length of the strings", "Appends to strings in a document.",
                  "key [path] value"),
    kJsonRows.row("json.strlen", -2, kReadonly, {kLooksAtKey}, json_handler<json_strlen>, "1.0.0",
                  "O(N) where N is the length of the strings",
                  "Returns the lengths of strings in a document.", "key [path]"),
    kJsonRows.row("json.toggle", 3, kWrite, {kChangesKey}, json_handler<json_toggle>, "2.0.0",
                  kJsonValueCost, "Turns true into false and false into true in a document.",
                  "key path"),
};

}  // namespace

void reply_json_lengths(CommandContext& c, json::Kind kind) {
  if (c.argc() > 3) return c.fail(wrong_arity(c));
  for_json_matches(c, {c, 2}, kind, [&](const JsonMatch& match, JsonEdits&) {
    if (kind == json::Kind::kString) return c.reply.integer(json_string_length(match.value));
    c.reply.integer(static_cast<int64_t>(match.value.length()));
  });
}

std::span<const CommandSpec> json_value_commands() { return kJsonValueCommands; }

}  // namespace holdfast

// What the JSON commands share: finding what a path selects, and turning changes into effects.
//
// A command checks everything before its first effect. Until then it may throw JsonRefusal, and
// whatever it has replied so far is taken back.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "json/path.h"
#include "json/select.h"
#include "json/value.h"
#include "server/commands/data/values.h"
#include "server/commands/rows.h"

namespace holdfast {

struct JsonRefusal {
  std::string error;
};

// The handler for a function that may throw JsonRefusal.
template <void (*kRun)(CommandContext&)>
void json_handler(CommandContext& c) {
  const uint64_t start = c.reply.output().position();
  try {
    kRun(c);
  } catch (const JsonRefusal& refusal) {
    c.reply.output().rewind(start);
    c.fail(refusal.error);
  }
}

// Counts the bytes that a command copies or reads for its matches, which may overlap or repeat.
class JsonWork {
 public:
  // add() throws JsonRefusal when the count passes the limit.
  void add(size_t bytes);
  void add(const json::Place& place);
  // Compares as JSON.ARRINDEX does, and adds what that has read.
  bool equal(const json::Value& a, const json::Value& b);

 private:
  size_t bytes_ = 0;
};

struct JsonMatch {
  json::Value value;
  json::Place place;
};

// A path in a call. All of these throw JsonRefusal.
class JsonPath {
 public:
  // Argument `i`, or the legacy root if the call has none there.
  JsonPath(const CommandContext& c, size_t i);

  const json::Path& parsed() const { return path_; }
  bool legacy() const { return path_.legacy; }
  // Appends what JSON.GET shows. False, and nothing is appended, if `as_legacy` finds no match.
  bool append_matches(const json::Value& root, bool as_legacy, std::string* out) const;
  std::vector<JsonMatch> matches(const json::Value& root) const;
  JsonRefusal missing() const;

 private:
  void select(const json::Value& root,
              const std::function<void(const json::Value&, const json::Place&)>& visit) const;

  std::string_view text_;
  json::Path path_;
  StepBudget& steps_;
};

// Argument `i` in normal form.
struct JsonArgument {
  JsonArgument(const CommandContext& c, size_t i);

  std::string text;
  size_t depth = 0;
};

// The changes of one command to one document. They are all found in the document as it is, and then
// applied in such an order that none moves the place of another. New members of an object keep the
// order in which they were given.
class JsonEdits {
 public:
  JsonEdits(CommandContext& c, const Lookup& document);

  // Keeps a text for as long as the edits.
  std::string_view keep(std::string text) { return texts_.emplace_back(std::move(text)); }
  // `depth`: of the edit's text. `replaced`: the bytes that give way to it. Throws JsonRefusal.
  void add(json::Edit edit, size_t depth = 0, size_t replaced = 0);
  void put(const JsonMatch& match, std::string_view text, size_t depth = 0) {
    add({json::Edit::kPut, match.place, text}, depth, match.value.bytes());
  }
  // follow() orders this batch after an earlier one on the same document.
  void follow(const JsonEdits& earlier) { bytes_ = earlier.bytes_; }
  const std::vector<json::Edit>& all() const { return edits_; }
  // Returns the number of edits, of which those at the same place count once.
  size_t emit();

 private:
  CommandContext& c_;
  const KeyRef key_;
  size_t bytes_;  // of the document after the edits, at most
  JsonWork work_;
  std::vector<json::Edit> edits_;
  std::deque<std::string> texts_;
};

// How a command that takes one kind of value treats each match. `act` writes one reply. With a
// legacy path, only that of the last match is kept, or of the first if the command only reads.
using JsonAction = std::function<void(const JsonMatch&, JsonEdits&)>;
void for_json_matches(CommandContext& c, const JsonPath& path, json::Kind kind,
                      const JsonAction& act);

// JSON.ARRLEN, JSON.OBJLEN and JSON.STRLEN.
void reply_json_lengths(CommandContext& c, json::Kind kind);

// As JSON.TYPE says it.
std::string_view json_type_name(const json::Value& value);
JsonRefusal json_key_missing();

inline constexpr CommandRows kJsonRows{"json", kCatJson};
std::span<const CommandSpec> json_value_commands();
std::span<const CommandSpec> json_array_commands();

}  // namespace holdfast

// See definitions.h.
#include "cli/import/definitions.h"

#include <algorithm>
#include <initializer_list>
#include <string_view>
#include <utility>

#include "base/text/quoted.h"
#include "resp/protocol/refusals.h"

namespace holdfast {
namespace {

std::string word_of_info(const RespValue& value) {
  return value.type == ':' ? std::to_string(value.number) : value.text;
}

void add_counted(const char* option, const RespValue& list, std::vector<std::string>* words) {
  words->insert(words->end(), {option, std::to_string(list.elements.size())});
  for (const RespValue& element : list.elements) words->push_back(element.text);
}

// A field has three pairs that name it. Its options follow as FT.CREATE takes them, except for
// those of a vector.
void add_index_field(const RespValue& field, std::vector<std::string>* words) {
  constexpr size_t kFirstOption = 6;
  const std::string& type = field.field("type").text;
  words->insert(words->end(),
                {field.field("identifier").text, "AS", field.field("attribute").text, type});
  if (type == "VECTOR") {
    words->insert(
        words->end(),
        {field.field("algorithm").text, "6", "TYPE", field.field("data_type").text, "DIM",
         word_of_info(field.field("dim")), "DISTANCE_METRIC", field.field("distance_metric").text});
  }
  for (size_t i = kFirstOption; i < field.elements.size(); ++i) {
    const std::string word = word_of_info(field.elements[i]);
    const bool has_empty_value =
        i + 1 < field.elements.size() && word_of_info(field.elements[i + 1]).empty();
    if (word == "SEPARATOR" && has_empty_value) {  // The tags of a document have none.
      ++i;
    } else if (type != "VECTOR" || word == "INDEXMISSING") {
      words->push_back(word);
    }
  }
}

// Gives the target's refusal of a definition, which is empty if there is none.
Result<std::string> try_definition(RespClient& target, std::vector<std::string> command,
                                   const std::vector<std::string>& arguments) {
  command.insert(command.end(), arguments.begin(), arguments.end());
  const Result<RespValue> answer = target.ask(command);
  if (!answer.ok()) return answer.status();
  if (!answer.value().error()) return std::string();
  if (!invites_retry(answer.value().text)) return answer.value().text;
  return Status::unavailable(command[0] + ": " + answer.value().text);
}

}  // namespace

std::vector<std::string> index_arguments(const RespValue& info) {
  const RespValue& definition = info.field("index_definition");
  std::vector<std::string> words = {"ON", definition.field("key_type").text};
  if (const RespValue& prefixes = definition.field("prefixes"); !prefixes.elements.empty()) {
    add_counted("PREFIX", prefixes, &words);
  }
  // Older versions show the defaults of the last three, which stand for no such field.
  struct Option {
    std::string_view label, name, unset;
  };
  for (const Option& option : {Option{"default_language", "LANGUAGE", ""},
                               {"default_score", "SCORE", ""},
                               {"filter", "FILTER", ""},
                               {"language_field", "LANGUAGE_FIELD", "__language"},
                               {"score_field", "SCORE_FIELD", "__score"},
                               {"payload_field", "PAYLOAD_FIELD", "__payload"}}) {
    const std::string value = word_of_info(definition.field(option.label));
    if (value.empty() || value == option.unset) continue;
    words.insert(words.end(), {std::string(option.name), value});
  }
  for (const RespValue& flag : info.field("index_options").elements) words.push_back(flag.text);
  if (const RespValue& list = info.field("stopwords_list"); list.type == '*') {
    add_counted("STOPWORDS", list, &words);
  }
  words.emplace_back("SCHEMA");
  for (const RespValue& field : info.field("attributes").elements) add_index_field(field, &words);
  return words;
}

Status Definitions::update(SourceNodes& source, RespClient& target) {
  missing_.clear();
  ByName libraries, indexes;
  Status status;
  for (SourceNodes::Node* node : source.primaries()) {
    if (status.ok()) status = list_libraries(node->client, &libraries);
    if (status.ok() && with_indexes_) status = SourceNodes::select(*node, 0);
    if (status.ok() && with_indexes_) status = list_indexes(node->client, &indexes);
  }
  if (status.ok()) status = update_libraries(libraries, target);
  if (status.ok() && with_indexes_) status = update_indexes(indexes, target);
  std::ranges::sort(missing_);
  missing_.erase(std::ranges::unique(missing_).begin(), missing_.end());
  return status;
}

// A server that lacks the command has nothing to list.
Result<RespValue> Definitions::list(RespClient& server, const Words& command) {
  Result<RespValue> answer = server.ask(command);
  if (!answer.ok() || !answer.value().error()) return answer;
  const std::string& error = answer.value().text;
  if (invites_retry(error)) return Status::unavailable(command[0] + ": " + error);
  if (!error.starts_with(kUnknownPrefix)) {
    missing_.push_back("whatever " + command[0] + " would list, which is refused with " + error);
  }
  return answer;
}

Status Definitions::list_libraries(RespClient& server, ByName* found) {
  const Result<RespValue> all = list(server, {"FUNCTION", "LIST", "WITHCODE"});
  if (!all.ok()) return all.status();
  for (const RespValue& library : all.value().elements) {
    found->try_emplace(library.field("library_name").text,
                       Words{library.field("library_code").text});
  }
  return {};
}

Status Definitions::list_indexes(RespClient& server, ByName* found) {
  const Result<RespValue> names = list(server, {"FT._LIST"});
  if (!names.ok()) return names.status();
  for (const RespValue& name : names.value().elements) {
    if (found->contains(name.text)) continue;
    const Result<RespValue> info = list(server, {"FT.INFO", name.text});
    if (!info.ok()) return info.status();
    if (!info.value().error()) found->emplace(name.text, index_arguments(info.value()));
  }
  return {};
}

// Deletions come first, because a function may have moved to another library.
Status Definitions::update_libraries(const ByName& wanted, RespClient& target) {
  ByName there;
  if (const Status listed = list_libraries(target, &there); !listed.ok()) return listed;
  for (const auto& [name, code] : there) {
    if (wanted.contains(name) || (!exact_ && !libraries_.contains(name))) continue;
    const Result<RespValue> deleted = target.ask_ok({"FUNCTION", "DELETE", name});
    if (!deleted.ok()) return deleted.status();
    libraries_.erase(name);
  }
  for (const auto& [name, code] : wanted) {
    const Result<std::string> refusal =
        there[name] == code ? std::string()
                            : try_definition(target, {"FUNCTION", "LOAD", "REPLACE"}, code);
    if (!refusal.ok()) return refusal.status();
    if (refusal.value().empty()) {
      libraries_[name] = code;
    } else {
      missing_.push_back("the library " + quoted(name, kQuotedBytes) + ", refused with " +
                         refusal.value());
    }
  }
  return {};
}

// FT._CREATEIFNX leaves an existing index alone, but shows whether the target takes the new one. If
// it does not, an index of that name stays: the operator has made it in its place.
Status Definitions::update_indexes(const ByName& wanted, RespClient& target) {
  const Result<RespValue> there = list(target, {"FT._LIST"});
  if (!there.ok()) return there.status();
  for (const RespValue& name : there.value().elements) {
    if (wanted.contains(name.text) || (!exact_ && !indexes_.contains(name.text))) continue;
    const Result<RespValue> dropped = target.ask_ok({"FT._DROPINDEXIFX", name.text});
    if (!dropped.ok()) return dropped.status();
    indexes_.erase(name.text);
  }
  for (const auto& [name, arguments] : wanted) {
    const bool exists = std::ranges::count(there.value().elements, name, &RespValue::text) > 0;
    if (exists && indexes_.contains(name) && indexes_[name] == arguments) continue;
    Result<std::string> refusal = try_definition(target, {"FT._CREATEIFNX", name}, arguments);
    if (refusal.ok() && exists) {
      if (!refusal.value().empty()) continue;
      const Status dropped = target.ask_ok({"FT._DROPINDEXIFX", name}).status();
      refusal =
          dropped.ok() ? try_definition(target, {"FT._CREATEIFNX", name}, arguments) : dropped;
    }
    if (!refusal.ok()) return refusal.status();
    if (refusal.value().empty()) {
      indexes_[name] = arguments;
    } else {
      missing_.push_back("the index " + quoted(name, kQuotedBytes) + ", refused with " +
                         refusal.value() + "; create one of that name with FT.CREATE");
    }
  }
  return {};
}

}  // namespace holdfast

// See definitions.h.
#include "cli/import/definitions.h"

#include <algorithm>
#include <initializer_list>
#include <string_view>
#include <utility>

#include "base/text/quoted.h"
#include "cli/wait.h"
#include "resp/protocol/refusals.h"

namespace holdfast {
namespace {

constexpr const char* kNameIsTaken =
    "because the target has another of that name; delete that one, or add --exact";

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
  return with_context(command[0], answer.value().status());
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

Status Definitions::update(SourceNodes& source) {
  const Result<RespClient*> client = target_.client(0);
  if (!client.ok()) return client.status();
  missing_.clear();
  ByName libraries, indexes;
  Status status;
  for (SourceNodes::Node* node : source.primaries()) {
    if (status.ok()) status = list_libraries(node->client, &libraries);
    if (status.ok() && with_indexes_) status = SourceNodes::select(*node, 0);
    if (status.ok() && with_indexes_) status = list_indexes(node->client, &indexes);
  }
  if (status.ok()) status = update_libraries(libraries, *client.value());
  if (status.ok() && with_indexes_) status = update_indexes(indexes, *client.value());
  std::ranges::sort(missing_);
  missing_.erase(std::ranges::unique(missing_).begin(), missing_.end());
  return status;
}

// A server that lacks the command has nothing to list.
Result<RespValue> Definitions::list(RespClient& server, const Words& command) {
  Result<RespValue> answer = server.ask(command);
  if (!answer.ok() || !answer.value().error()) return answer;
  const std::string& error = answer.value().text;
  const Status refusal = with_context(command[0], answer.value().status());
  if (refusal.code() == Code::kUnavailable) return refusal;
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

Status Definitions::delete_unwanted(int kind, const ByName& there, const ByName& wanted,
                                    RespClient& client) {
  const bool of_libraries = kind == Ledger::kLibraries;
  std::erase_if(of_libraries ? libraries_ : indexes_,
                [&](const auto& each) { return !wanted.contains(each.first); });
  for (const auto& [name, arguments] : there) {
    if (wanted.contains(name) || (!exact_ && !target_.has_brought(kind, name))) continue;
    const Words command =
        of_libraries ? Words{"FUNCTION", "DELETE", name} : Words{"FT._DROPINDEXIFX", name};
    Status deleted = client.ask_ok(command).status();
    if (deleted.ok()) deleted = target_.note_definition(kind, name, false);
    if (!deleted.ok()) return deleted;
  }
  return {};
}

// Deletions come first, because a function may have moved to another library.
Status Definitions::update_libraries(const ByName& wanted, RespClient& client) {
  ByName there;
  Status status = list_libraries(client, &there);
  if (status.ok()) status = delete_unwanted(Ledger::kLibraries, there, wanted, client);
  if (!status.ok()) return status;
  for (const auto& [name, code] : wanted) {
    const std::string what = "the library " + quoted(name, kQuotedBytes) + ", ";
    const Words& found = there[name];
    if (!found.empty() && found != code && !target_.may_overwrite(Ledger::kLibraries, name)) {
      missing_.push_back(what + kNameIsTaken);
      continue;
    }
    if (found != code) status = target_.note_definition(Ledger::kLibraries, name, true);
    if (!status.ok()) return status;
    const Result<std::string> refusal =
        found == code ? std::string()
                      : try_definition(client, {"FUNCTION", "LOAD", "REPLACE"}, code);
    if (!refusal.ok()) return refusal.status();
    if (refusal.value().empty()) {
      libraries_[name] = code;
      continue;
    }
    missing_.push_back(what + "refused with " + refusal.value());
    if (found.empty()) status = target_.note_definition(Ledger::kLibraries, name, false);
    if (!status.ok()) return status;
  }
  return {};
}

Status Definitions::update_indexes(const ByName& wanted, RespClient& client) {
  ByName there;
  Status status = list_indexes(client, &there);
  if (status.ok()) status = delete_unwanted(Ledger::kIndexes, there, wanted, client);
  if (!status.ok()) return status;
  for (const auto& [name, arguments] : wanted) {
    if (!there.contains(name)) {  // FT._LIST leaves out aliases, but one may have the name.
      const Result<RespValue> info = client.ask({"FT.INFO", name});
      if (!info.ok()) return info.status();
      if (!info.value().error()) there[name] = {};
    }
    const Words* found = there.contains(name) ? &there[name] : nullptr;
    if (found != nullptr && indexes_.contains(name) && indexes_[name] == arguments) continue;
    const Result<std::string> obstacle = create_index(name, arguments, found, client);
    if (!obstacle.ok()) return obstacle.status();
    if (obstacle.value().empty()) continue;
    missing_.push_back("the index " + quoted(name, kQuotedBytes) + ", " + obstacle.value());
  }
  return {};
}

// Gives the reason why the target lacks the index, which is empty if there is none.
//
// FT._CREATEIFNX leaves an existing index alone, but shows whether the target takes the new one. If
// it does not, an index of that name stays: the operator has made it in its place.
Result<std::string> Definitions::create_index(const std::string& name, const Words& arguments,
                                              const Words* there, RespClient& client) {
  const Words create = {"FT._CREATEIFNX", name};
  const bool differs = there != nullptr && *there != arguments;
  if (differs) {
    const Result<std::string> refusal = try_definition(client, create, arguments);
    if (!refusal.ok()) return refusal;
    if (!refusal.value().empty()) return std::string();
    if (!target_.may_overwrite(Ledger::kIndexes, name)) return std::string(kNameIsTaken);
  }
  const bool brings = there == nullptr || differs;  // An equal one may be another client's.
  Status status = brings ? target_.note_definition(Ledger::kIndexes, name, true) : Status();
  if (status.ok() && differs) status = client.ask_ok({"FT._DROPINDEXIFX", name}).status();
  const Result<std::string> refusal =
      status.ok() ? try_definition(client, create, arguments) : status;
  if (!refusal.ok()) return refusal;
  if (refusal.value().empty()) {
    indexes_[name] = arguments;
    return refusal;
  }
  if (status = target_.note_definition(Ledger::kIndexes, name, false); !status.ok()) return status;
  return "refused with " + refusal.value() + "; create one of that name with FT.CREATE";
}

}  // namespace holdfast

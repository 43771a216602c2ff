// See definitions.h.
#include "cli/import/definitions.h"

#include <fmt/format.h>

#include <algorithm>
#include <initializer_list>
#include <set>
#include <string_view>
#include <utility>

#include "base/text/quoted.h"
#include "cli/wait.h"
#include "node/info_reply.h"
#include "resp/command_table.h"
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
  return with_context(command[0], answer.value().status());
}

// A server that answers with the error `none` has nothing to list. Any other refusal gets a line.
Result<RespValue> ask_for_list(RespClient& server, const std::vector<std::string>& command,
                               std::vector<std::string>* missing,
                               std::string_view none = kUnknownPrefix) {
  Result<RespValue> answer = server.ask(command);
  if (!answer.ok() || !answer.value().error()) return answer;
  const std::string& error = answer.value().text;
  const Status refusal = with_context(command[0], answer.value().status());
  if (refusal.code() == Code::kUnavailable) return refusal;
  if (!error.starts_with(none)) {
    missing->push_back("whatever " + command[0] + " would list, which is refused with " + error);
  }
  return answer;
}

// The name of the index that this name or alias stands for; empty if there is none.
Result<std::string> ask_index_name(RespClient& server, const std::string& name) {
  const Result<RespValue> info = server.ask({"FT.INFO", name});
  if (!info.ok()) return info.status();
  if (invites_retry(info.value().text)) return with_context("FT.INFO", info.value().status());
  return info.value().field("index_name").text;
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

Status IndexList::add_indexes(RespClient& server) {
  const Result<RespValue> names = ask_for_list(server, {"FT._LIST"}, &missing);
  if (!names.ok()) return names.status();
  for (const RespValue& name : names.value().elements) {
    if (indexes.contains(name.text)) continue;
    const Result<RespValue> info = ask_for_list(server, {"FT.INFO", name.text}, &missing);
    if (!info.ok()) return info.status();
    if (!info.value().error()) indexes.emplace(name.text, index_arguments(info.value()));
  }
  return {};
}

// Only Redis 8.10 and later list aliases. Elsewhere, the counts of commands may show that some
// exist.
Status IndexList::add_aliases(RespClient& server) {
  for (const auto& [name, arguments] : indexes) {
    const Result<RespValue> listed = server.ask({"FT.ALIASLIST", name});
    if (!listed.ok()) return listed.status();
    for (const RespValue& alias : listed.value().elements) aliases[alias.text] = name;
    if (!listed.value().error()) continue;
    hides_aliases = true;
    const Result<RespValue> info = server.ask({"INFO", "commandstats"});
    if (!info.ok()) return info.status();
    const std::string counts = lower_case(info.value().text);
    if (counts.contains("cmdstat_ft.aliasadd:") || counts.contains("cmdstat_ft.aliasupdate:")) {
      missing.push_back(fmt::format("aliases, because {}", kHiddenAliases));
    }
    break;
  }
  return {};
}

Status Definitions::update(SourceNodes& source, bool keys_are_in) {
  Status status;
  if (keys_are_in || !awaits_keys_) {
    awaits_keys_ = false;
    status = update_feeds_and_devices(source.primaries().front()->client, keys_are_in);
    awaits_keys_ = status.ok() && !keys_are_in;
  }
  const Result<RespClient*> client = status.ok() ? target_.client(0) : status;
  if (!client.ok()) return client.status();
  missing_ = missing_feeds_and_devices_;
  const bool with_indexes = target_.databases().has(0);
  ByName libraries;
  IndexList search;
  for (SourceNodes::Node* node : source.primaries()) {
    if (status.ok()) status = list_libraries(node->client, &libraries);
    if (status.ok() && with_indexes) status = SourceNodes::select(*node, 0);
    if (status.ok() && with_indexes) status = search.add_indexes(node->client);
    if (status.ok() && with_indexes) status = search.add_aliases(node->client);
  }
  if (status.ok()) status = update_libraries(libraries, *client.value());
  if (status.ok() && with_indexes) status = update_indexes(search.indexes, *client.value());
  if (status.ok() && with_indexes) status = update_aliases(search.aliases, *client.value());
  hides_aliases_ = search.hides_aliases;
  missing_.append_range(search.missing);
  std::ranges::sort(missing_);
  missing_.erase(std::ranges::unique(missing_).begin(), missing_.end());
  return status;
}

Status Definitions::list_libraries(RespClient& server, ByName* found) {
  const Result<RespValue> all = ask_for_list(server, {"FUNCTION", "LIST", "WITHCODE"}, &missing_);
  if (!all.ok()) return all.status();
  for (const RespValue& library : all.value().elements) {
    found->try_emplace(library.field("library_name").text,
                       Words{library.field("library_code").text});
  }
  return {};
}

// The libraries and indexes of a target may serve databases that are not imported.
bool Definitions::may_delete(int kind, const std::string& name) const {
  return target_.databases().only < 0 ? target_.may_overwrite(kind, name)
                                      : target_.has_brought(kind, name);
}

std::string Definitions::name_is_taken() const {
  return fmt::format("because the target has another of that name; delete that one{}",
                     target_.is_exact() ? "" : ", or add --exact");
}

Status Definitions::delete_unwanted(int kind, const ByName& there, const ByName& wanted,
                                    RespClient& client) {
  const bool of_libraries = kind == Ledger::kLibraries;
  std::erase_if(of_libraries ? libraries_ : indexes_,
                [&](const auto& each) { return !wanted.contains(each.first); });
  for (const auto& [name, arguments] : there) {
    if (wanted.contains(name) || !may_delete(kind, name)) continue;
    const Words command =
        of_libraries ? Words{"FUNCTION", "DELETE", name} : Words{"FT._DROPINDEXIFX", name};
    Status deleted = client.ask_ok(command).status();
    if (deleted.ok()) deleted = target_.note_brought(kind, name, false);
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
    const bool differs = !found.empty() && found != code;
    if (differs && libraries_.contains(name) && found != libraries_[name]) {
      libraries_.erase(name);  // Another client has replaced it.
      status = target_.note_brought(Ledger::kLibraries, name, false);
      if (!status.ok()) return status;
    }
    const bool may_overwrite = target_.may_overwrite(Ledger::kLibraries, name);
    if (differs && !may_overwrite) {
      missing_.push_back(what + name_is_taken());
      continue;
    }
    if (found != code || may_overwrite)
      status = target_.note_brought(Ledger::kLibraries, name, true);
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
    if (found.empty()) status = target_.note_brought(Ledger::kLibraries, name, false);
    if (!status.ok()) return status;
  }
  return {};
}

Status Definitions::update_indexes(const ByName& wanted, RespClient& client) {
  IndexList listed;
  Status status = listed.add_indexes(client);
  ByName& there = listed.indexes;
  missing_.append_range(listed.missing);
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
    if (!target_.may_overwrite(Ledger::kIndexes, name)) return name_is_taken();
  }
  // An equal one may be another client's.
  const bool brings = there == nullptr || target_.may_overwrite(Ledger::kIndexes, name);
  Status status = brings ? target_.note_brought(Ledger::kIndexes, name, true) : Status();
  if (status.ok() && differs) status = client.ask_ok({"FT._DROPINDEXIFX", name}).status();
  const Result<std::string> refusal =
      status.ok() ? try_definition(client, create, arguments) : status;
  if (!refusal.ok()) return refusal;
  if (refusal.value().empty()) {
    indexes_[name] = arguments;
    return refusal;
  }
  if (status = target_.note_brought(Ledger::kIndexes, name, false); !status.ok()) return status;
  return "refused with " + refusal.value() + "; create one of that name with FT.CREATE";
}

// Aliases and indexes share their names, also in the ledger.
Status Definitions::update_aliases(const std::map<std::string, std::string>& wanted,
                                   RespClient& client) {
  Status status;
  for (const auto& [alias, index] : aliases_) {
    if (!status.ok() || wanted.contains(alias) || indexes_.contains(alias)) continue;
    if (!target_.has_brought(Ledger::kIndexes, alias)) continue;
    status = client.ask_ok({"FT._ALIASDELIFX", alias}).status();
    if (status.ok()) status = target_.note_brought(Ledger::kIndexes, alias, false);
  }
  if (!status.ok()) return status;
  std::erase_if(aliases_, [&](const auto& each) { return !wanted.contains(each.first); });
  for (const auto& [alias, index] : wanted) {
    const std::string what = "the alias " + quoted(alias, kQuotedBytes) + ", ";
    const Result<std::string> found = ask_index_name(client, alias);
    if (!found.ok()) return found.status();
    const bool differs = !found.value().empty() && found.value() != index;
    const bool is_replaced = aliases_.contains(alias) && found.value() != aliases_[alias];
    const bool may_overwrite = target_.may_overwrite(Ledger::kIndexes, alias);
    if (differs && (is_replaced || !may_overwrite)) {
      missing_.push_back(what + name_is_taken());
      continue;
    }
    if (found.value().empty() || may_overwrite) {
      status = target_.note_brought(Ledger::kIndexes, alias, true);
      if (!status.ok()) return status;
    }
    const Result<std::string> refusal =
        found.value() == index ? std::string()
                               : try_definition(client, {"FT.ALIASUPDATE"}, {alias, index});
    if (!refusal.ok()) return refusal.status();
    if (refusal.value().empty()) {
      aliases_[alias] = index;
      continue;
    }
    missing_.push_back(what + "refused with " + refusal.value());
    if (found.value().empty()) status = target_.note_brought(Ledger::kIndexes, alias, false);
    if (!status.ok()) return status;
  }
  return {};
}

// --- what only a Holdfast has ---

Status Definitions::update_feeds_and_devices(RespClient& source, bool keys_are_in) {
  missing_feeds_and_devices_.clear();
  feeds_ = 0;
  const Result<RespValue> info = source.ask({"INFO", "server"});
  if (!info.ok() || info_field(info.value().text, "holdfast_version").empty()) return info.status();
  const Result<RespClient*> client = target_.client(target_.databases().first());
  Status status = client.ok() ? drop_feeds(*client.value()) : client.status();
  if (status.ok() && target_.databases().only < 0) status = name_devices(source, *client.value());
  if (!status.ok() || !keys_are_in) return status;
  const auto feeds = ask_for_list(source, {"FEED", "LIST"}, &missing_feeds_and_devices_);
  if (!feeds.ok()) return feeds.status();
  std::set<std::string> seen;  // A cluster lists a feed once for each of its streams.
  for (const RespValue& feed : feeds.value().elements) {
    const bool is_wanted = target_.databases().has(static_cast<int>(feed.field("db").number));
    if (status.ok() && is_wanted && seen.insert(feed.field("name").text).second) {
      status = create_feed(feed);
    }
  }
  return status;
}

// Groups have no devices, and say so with an error.
Status Definitions::name_devices(RespClient& source, RespClient& client) {
  const auto name_of = [](const RespValue& device) {
    return device.elements.empty() ? device.text : device.field("name").text;
  };
  for (const auto& [command, kind] : {std::pair{"WAL", "WAL device"}, {"VOLUME", "volume"}}) {
    const auto there = ask_for_list(source, {command, "LIST"}, &missing_feeds_and_devices_, "ERR ");
    if (!there.ok()) return there.status();
    if (there.value().elements.empty()) continue;
    const Result<RespValue> here = client.ask({command, "LIST"});
    if (!here.ok()) return here.status();
    for (const RespValue& device : there.value().elements) {
      if (std::ranges::contains(here.value().elements, name_of(device), name_of)) continue;
      missing_feeds_and_devices_.push_back(
          fmt::format("the {} {}; copy it with 'holdfast backup' and 'holdfast restore --devices'",
                      kind, quoted(name_of(device), kQuotedBytes)));
    }
  }
  return {};
}

// An earlier run may have come as far as to create them.
Status Definitions::drop_feeds(RespClient& client) {
  const Result<RespValue> feeds = client.ask({"FEED", "LIST"});
  if (!feeds.ok()) return feeds.status();
  Status status;
  for (const RespValue& feed : feeds.value().elements) {
    const std::string& name = feed.field("name").text;
    if (!status.ok() || !target_.has_brought(Ledger::kFeeds, name)) continue;
    status = client.ask_ok({"FEED", "DROP", name}).status();
    if (status.ok()) status = target_.note_brought(Ledger::kFeeds, name, false);
  }
  return status;
}

// A feed makes its own streams, and a later run must not take those for another client's keys.
Status Definitions::create_feed(const RespValue& feed) {
  const std::string& name = feed.field("name").text;
  const auto db = static_cast<int>(feed.field("db").number);
  const auto ask_streams = [&]() -> Result<Words> {
    const Result<RespClient*> client = target_.client(db);
    const Result<RespValue> all =
        client.ok() ? client.value()->ask({"FEED", "LIST"}) : client.status();
    if (!all.ok()) return all.status();
    Words streams;
    for (const RespValue& one : all.value().elements) {
      if (one.field("name").text == name) streams.push_back(one.field("stream").text);
    }
    return streams;
  };
  const Result<Words> before = ask_streams();
  if (!before.ok()) return before.status();
  const bool brings = before.value().empty();
  Status status = brings ? target_.note_brought(Ledger::kFeeds, name, true) : Status();
  const Result<RespClient*> client = status.ok() ? target_.client(db) : status;
  if (!client.ok()) return client.status();
  const Result<std::string> refusal = try_definition(
      *client.value(), {"FEED", "CREATE"},
      {name, "MATCH", feed.field("match").text, "MAXLEN", word_of_info(feed.field("maxlen")),
       "VALUES", word_of_info(feed.field("values"))});
  if (!refusal.ok()) return refusal.status();
  if (!refusal.value().empty()) {
    missing_feeds_and_devices_.push_back(
        fmt::format("the feed {}, refused with {}", quoted(name, kQuotedBytes), refusal.value()));
    return target_.note_brought(Ledger::kFeeds, name, false);
  }
  ++feeds_;
  const Result<Words> streams = brings ? ask_streams() : Words();
  if (!streams.ok()) return streams.status();
  for (const std::string& stream : streams.value()) {
    if (status.ok()) status = target_.note_brought(db, stream, true);
  }
  return status;
}

}  // namespace holdfast

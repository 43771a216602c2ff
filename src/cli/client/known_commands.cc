// See known_commands.h.
#include "cli/client/known_commands.h"

#include <algorithm>

#include "options/option_lists.h"
#include "resp/command_table.h"

namespace holdfast {
namespace {

std::string in_capitals(std::string text) {
  for (char& c : text) {
    if (c >= 'a' && c <= 'z') c = static_cast<char>(c - 'a' + 'A');
  }
  return text;
}

// Returns the syntax of a list of arguments, and adds their keywords.
std::string syntax_of(const RespValue& arguments, std::string_view separator,
                      std::set<std::string>* keywords) {
  std::string all;
  for (const RespValue& argument : arguments.elements) {
    const auto has_flag = [&argument](std::string_view flag) {
      return std::ranges::count(argument.field("flags").elements, flag, &RespValue::text) > 0;
    };
    const std::string &type = argument.field("type").text, &token = argument.field("token").text;
    std::string value = argument.field("display_text").text;
    if (value.empty()) value = argument.field("name").text;
    if (type == "oneof" || type == "block") {
      value = syntax_of(argument.field("arguments"), type == "oneof" ? " | " : " ", keywords);
    }
    const bool stands_alone = has_flag("optional") && token.empty();
    if (type == "oneof" && !stands_alone) value = "<" + std::move(value) + ">";
    if (!token.empty()) keywords->insert(lower_case(token));
    std::string text = token;
    if (type != "pure-token") text += (token.empty() ? "" : " ") + value;
    if (has_flag("multiple")) text += " [" + (has_flag("multiple_token") ? text : value) + " ...]";
    if (!all.empty()) all += separator;
    all += has_flag("optional") ? "[" + text + "]" : text;
  }
  return all;
}

}  // namespace

void KnownCommands::add_docs(const RespValue& docs) {
  for (size_t i = 0; i + 1 < docs.elements.size(); i += 2) {
    std::string name = lower_case(docs.elements[i].text);
    if (const size_t bar = name.find('|'); bar != name.npos) {
      commands_[name.substr(0, bar)].keywords.insert(name.substr(bar + 1));
      name[bar] = ' ';
    }
    const RespValue& told = docs.elements[i + 1];
    Entry& entry = commands_[name];
    entry.summary = told.field("summary").text;
    entry.syntax = syntax_of(told.field("arguments"), " ", &entry.keywords);
    add_docs(told.field("subcommands"));
  }
}

void KnownCommands::add_names(const RespValue& commands) {
  for (const RespValue& command : commands.elements) {
    if (!command.elements.empty()) commands_.try_emplace(lower_case(command.elements[0].text));
  }
}

std::vector<std::string> KnownCommands::completions(std::string_view line) const {
  const std::string_view typed = line.substr(line.rfind(' ') + 1);
  const std::string before = lower_case(line.substr(0, line.size() - typed.size()));
  std::vector<std::string_view> words = kinds::split_words(before);
  if (!words.empty() && words[0] == "help") words.erase(words.begin());
  std::set<std::string> offered;
  if (words.empty()) {
    for (const auto& [name, entry] : commands_) offered.insert(name.substr(0, name.find(' ')));
  } else {
    const std::string name(words[0]);
    auto found = commands_.find(words.size() > 1 ? name + " " + std::string(words[1]) : name);
    if (found == commands_.end()) found = commands_.find(name);
    if (found != commands_.end()) offered = found->second.keywords;
  }
  const std::string start = lower_case(typed);
  const std::string_view sample = typed.empty() ? line : typed;
  const bool capitals = sample == in_capitals(std::string(sample));
  std::vector<std::string> fitting;
  for (const std::string& word : offered) {
    if (word.starts_with(start)) fitting.push_back(capitals ? in_capitals(word) : word);
  }
  return fitting;
}

std::string KnownCommands::help(const std::string& name) const {
  const std::string wanted = lower_case(name);
  std::string text;
  for (const auto& [each, entry] : commands_) {
    if (each != wanted && !each.starts_with(wanted + " ")) continue;
    text += in_capitals(each) + (entry.syntax.empty() ? "" : " ") + entry.syntax + "\n";
    if (!entry.summary.empty()) text += "    " + entry.summary + "\n";
  }
  return text;
}

}  // namespace holdfast

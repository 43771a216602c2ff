// See config.h: a file in YAML.
#include <map>
#include <ranges>
#include <string>
#include <vector>

#include "base/text/plain_text.h"
#include "node/config/config_draft.h"
#include "node/config/yaml.h"
#include "options/option_table.h"
#include "options/redis_settings.h"

namespace holdfast {
namespace {

constexpr std::string_view kNoneInYaml =
    "has no value, as # begins a comment, and ~ and null are none: if that is meant, put it in "
    "quotes";

// Whoever writes a comment puts a blank behind its sign.
bool begins_like_a_comment(std::string_view text) {
  return text.size() == 1 || text[1] == ' ' || text[1] == '\t' || text[1] == '#';
}

bool is_free_text(const OptionSpec& option) {
  return option.type == "secret" || option.type == "text" || option.type == "path";
}

// Any text can be a password or a path, so that a misread one is not noticed: what looks like one
// is refused. Empty: it is as it was meant.
std::string doubt(const OptionSpec& option, const std::string& value, std::string_view written) {
  constexpr std::string_view kQuotes[] = {"\xe2\x80\x9c", "\xe2\x80\x9d", "\xe2\x80\x9e",
                                          "\xe2\x80\x98", "\xe2\x80\x99", "\xc2\xab"};
  const bool secret = option.type == "secret";
  if (!is_free_text(option)) return {};
  for (const std::string_view quote : kQuotes) {
    if (value.starts_with(quote)) return "typographic quotes would be part of it: write \" or '";
  }
  if (const std::string name = invisible_character(value); !name.empty()) {
    return "has an invisible character, " + name + ": type it anew";
  }
  if (option.type == "path") return {};
  if (!is_utf8(value)) return "is not in UTF-8: save the file in this encoding";
  if (!secret || !written.starts_with(value)) return {};
  const size_t sign = written.find_first_not_of(" \t", value.size());
  const bool commented = sign != std::string_view::npos && written[sign] == '#';
  if (!commented || begins_like_a_comment(written.substr(sign))) return {};
  return "ends before \" #\": put it in quotes, or put a space after the # of a comment";
}

std::string bracket_advice(const OptionSpec& option, const YamlEntry& entry) {
  const bool bracket = entry.written.starts_with('{') || entry.written.starts_with('[');
  return bracket && is_free_text(option) ? "; " + quote_it(entry.written[0]) : "";
}

// In "- app on #5e88 +get", the hash of the password would begin a comment.
bool loses_a_hash(std::string_view line) {
  line = trimmed(line);
  const size_t sign = line.find(" #");
  return line.starts_with('-') && sign != line.npos && line.find_first_of("\"'") > sign &&
         !begins_like_a_comment(line.substr(sign + 1));
}

class YamlReader {
 public:
  YamlReader(ConfigDraft& draft, std::string_view text) : draft_(draft), text_(lines_of(text)) {}

  void take(const YamlEntry& entry) {
    if (!passed_over_.empty() && entry.path.starts_with(passed_over_)) return;
    passed_over_.clear();
    const auto [first, is_new] = lines_.try_emplace(entry.path, entry.line);
    if (!is_new) {
      return error(entry, "given twice, first in line " + std::to_string(first->second));
    }
    const OptionSpec* option = own_option(entry.path);
    if (option != nullptr) return take_option(entry, *option);
    if (entry.path == kUsersKey) return take_users(entry);
    const RedisSetting* setting = find_redis_setting(entry.path);
    if (setting != nullptr && setting->why.empty() && setting->name == entry.path) {
      return take_setting(entry, *setting);
    }
    if (!is_section(entry.path)) {
      if (entry.kind == YamlEntry::Kind::kSection) passed_over_ = entry.path + ".";
      return error(entry, draft_.full() ? "unknown key" : unknown_key(entry.path));
    }
    if (entry.kind != YamlEntry::Kind::kSection && entry.kind != YamlEntry::Kind::kNull) {
      error(entry, "is a section: it takes keys, not a value");
    }
  }

 private:
  void error(const YamlEntry& entry, const std::string& text) {
    const std::string invisible = invisible_character(entry.key + entry.written);
    const bool told = invisible.empty() || text.find(invisible) != std::string::npos;
    draft_.error_at(entry.line,
                    shown_key(entry.path) + ": " + text +
                        (told ? "" : "; the line has an invisible character, " + invisible));
  }

  void take_users(const YamlEntry& entry) {
    if (entry.kind == YamlEntry::Kind::kSection) passed_over_ = entry.path + ".";
    const auto lines = text_ | std::views::take(entry.last_line) | std::views::drop(entry.line);
    if (entry.kind != YamlEntry::Kind::kList || std::ranges::any_of(lines, loses_a_hash)) {
      return error(entry, "takes a list, with each user in quotes: - \"app on >secret ~* +@read\"");
    }
    for (const std::string& user : entry.values) {
      std::vector<std::string_view> words;
      for (const auto word : std::views::split(user, ' ')) {
        if (!word.empty()) words.emplace_back(word.begin(), word.end());
      }
      if (const Status added = draft_.add_user(words); !added.ok()) error(entry, added.message());
    }
  }

  void take_setting(const YamlEntry& entry, const RedisSetting& setting) {
    if (entry.kind != YamlEntry::Kind::kScalar) return error(entry, "takes one value");
    const Status kept = keep_redis_setting(setting, draft_.options(), entry.values[0]);
    if (!kept.ok()) error(entry, kept.message());
  }

  void take_option(const YamlEntry& entry, const OptionSpec& option) {
    using Kind = YamlEntry::Kind;
    const std::string allowed = "; allowed: " + option.allowed;
    std::string text;
    switch (entry.kind) {
      case Kind::kOther:
        return;  // told already
      case Kind::kNull:
        return error(entry,
                     std::string(entry.written.empty() ? "has no value" : kNoneInYaml) + allowed);
      case Kind::kSection:
        passed_over_ = entry.path + ".";
        return error(entry, "takes a value, not keys" + bracket_advice(option, entry) + allowed);
      case Kind::kList:
        if (!option.list) {
          return error(entry,
                       "takes one value, not a list" + bracket_advice(option, entry) + allowed);
        }
        [[fallthrough]];
      case Kind::kScalar:
        for (const std::string& value : entry.values) {
          text.append(text.empty() ? "" : " ").append(value);
        }
    }
    const bool block = entry.written.starts_with('|') || entry.written.starts_with('>');
    if (block && text.ends_with('\n')) text.pop_back();  // of the line, not of the value
    const std::string why = doubt(option, text, entry.written);
    if (!why.empty()) return error(entry, why);
    const bool is_quoted = entry.written.starts_with('"') || entry.written.starts_with('\'');
    const Status status = draft_.set(option, text, draft_.place(entry.line), is_quoted);
    if (!status.ok()) error(entry, status.message());
  }

  ConfigDraft& draft_;
  const std::vector<std::string_view> text_;
  std::map<std::string, int> lines_;  // of each key
  std::string passed_over_;           // prefix of the entries of a refused section
};

}  // namespace

void read_yaml_config(std::string_view text, ConfigDraft* draft) {
  const YamlFile file = read_yaml(text);
  for (const YamlProblem& problem : file.problems) draft->error_at(problem.line, problem.text);
  YamlReader reader(*draft, text);
  for (const YamlEntry& entry : file.entries) reader.take(entry);
}

}  // namespace holdfast

// See config.h: CONFIG REWRITE.
//
// Lines are edited, not a tree printed, so that everything else in the file stays as it is. A form
// that the editing does not understand (a flow map over several lines, say) gives a text that does
// not read back as wanted; then nothing is written.
#include <algorithm>
#include <filesystem>
#include <iterator>
#include <optional>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

#include "base/text/plain_text.h"
#include "base/text/quoted.h"
#include "node/config/config.h"
#include "node/config/config_draft.h"
#include "node/config/yaml.h"
#include "options/option_kinds.h"
#include "options/option_table.h"
#include "options/redis_settings.h"

namespace holdfast {
namespace {

using Lines = std::vector<std::string>;

std::string join_lines(const Lines& lines) {
  std::string out;
  for (const std::string& line : lines) out.append(line).append("\n");
  return out;
}

std::string with_crlf(std::string_view text) {
  std::string out;
  for (const char c : text) out.append(c == '\n' ? "\r\n" : std::string_view(&c, 1));
  return out;
}

// Where the comment behind a value begins, with the spaces before it; the line's end if none.
size_t comment_start(std::string_view line, size_t from) {
  char quote = 0;
  for (size_t i = from; i < line.size(); ++i) {
    const char before = i > from ? line[i - 1] : ' ';
    const bool opens = before == ' ' || before == '[' || before == ',' || before == '{';
    if (quote != 0) {
      if (quote == '"' && line[i] == '\\') ++i;
      if (i < line.size() && line[i] == quote) quote = 0;
    } else if ((line[i] == '"' || line[i] == '\'') && opens) {
      quote = line[i];
    } else if (line[i] == '#' && (before == ' ' || before == '\t')) {
      const size_t last = line.find_last_not_of(" \t", i - 1);
      return last == std::string_view::npos ? i : std::max(last + 1, from);
    }
  }
  return line.size();
}

// The file with the value of `entry` replaced; no value when its line is not "key: value".
std::optional<Lines> replaced(Lines lines, const YamlEntry& entry, const std::string& value) {
  const size_t at = size_t(entry.line - 1);
  if (at >= lines.size()) return std::nullopt;
  std::string& line = lines[at];
  const size_t place = value_place(line, entry);
  if (place == std::string::npos) return std::nullopt;
  const size_t comment = comment_start(line, place);
  line = line.substr(0, place) + " " + value + line.substr(comment);
  // Items of a list in block form go; comments between them stay.
  for (size_t i = std::min(size_t(entry.last_line), lines.size()); i > at + 1; --i) {
    const size_t first = lines[i - 1].find_first_not_of(" \t");
    if (first != std::string::npos && lines[i - 1][first] == '-') {
      lines.erase(lines.begin() + std::ptrdiff_t(i - 1));
    }
  }
  return lines;
}

// The file with the option added behind the last one of its section, if that is there.
std::optional<Lines> inserted(Lines lines, const YamlFile& file, std::string_view name,
                              const std::string& value) {
  const size_t dot = name.find('.');
  if (dot == std::string_view::npos) return std::nullopt;
  const YamlEntry* last = nullptr;
  for (const YamlEntry& entry : file.entries) {
    if (entry.depth == 2 && entry.path.starts_with(name.substr(0, dot + 1))) last = &entry;
  }
  if (last == nullptr || size_t(last->last_line) > lines.size()) return std::nullopt;
  // Theirs, be it of tabs; the one of a key behind "{" is no indentation.
  std::string indent = lines[size_t(last->line - 1)].substr(0, size_t(std::max(last->column, 0)));
  if (indent.find_first_not_of(" \t") != std::string::npos) return std::nullopt;
  lines.insert(lines.begin() + last->last_line,
               indent + std::string(name.substr(dot + 1)) + ": " + value);
  return lines;
}

// True if the text is valid and gives `option` the value it has in `current`.
bool says(const std::string& text, const OptionSpec& option, const Options& current) {
  const Result<Config> read = read_config_values(text, "");
  return read.ok() && option.get(read.value().options) == option.get(current);
}

// --- redis.conf ---

// The text with these lines for all that begin with one of `names`, in the place of the first.
// Empty names are ignored.
std::string with_directives(std::string_view text, const std::vector<std::string_view>& names,
                            const std::vector<std::string>& lines) {
  std::string out;
  bool placed = false;
  const auto place = [&] {
    for (const std::string& line : lines) out.append(placed ? "" : line + "\n");
    placed = true;
  };
  for (const std::string_view line : lines_of(text)) {
    const std::string_view start = trimmed(line);
    const std::string_view name = start.substr(0, start.find_first_of(" \t"));
    const bool is_one = std::ranges::any_of(names, [name](std::string_view each) {
      return !each.empty() && equals_ignoring_case(each, name);
    });
    if (is_one) {
      place();
    } else {
      out.append(line).append("\n");
    }
  }
  place();
  return out;
}

std::string directive(std::string_view name, std::string_view value, bool several_words) {
  constexpr std::string_view kSpecial = " \t\"'\\#$";
  std::string line = std::string(name) + ' ';
  const bool plain = !value.empty() && std::ranges::all_of(value, [&](char c) {
    return c > ' ' && c != 0x7f && kSpecial.find(c) == std::string_view::npos;
  });
  if (plain || (several_words && !value.empty())) return line.append(value);
  append_quoted(value, &line);
  return line;
}

// Under Redis's name and in its words, if that says the same.
std::optional<std::string> with_redis_option(const std::string& text, const OptionSpec& option,
                                             const Options& current) {
  const std::vector<std::string_view> names = {option.name, option.redis_name,
                                               option.redis_old_name};
  const bool several = option.list || option.type == "output limits";
  std::vector<std::string> lines = {directive(option.name, option.get(current), several)};
  if (!option.redis_name.empty()) {
    lines.push_back(directive(option.redis_name, option.get(current), several));
    lines.push_back(directive(option.redis_name, redis_text(option, current), several));
  }
  for (; !lines.empty(); lines.pop_back()) {
    std::string candidate = with_directives(text, names, {lines.back()});
    if (says(candidate, option, current)) return candidate;
  }
  return std::nullopt;
}

// A quote in a name or a pattern would otherwise be taken for the file's own.
std::string user_directive(std::string_view words) {
  std::string line = "user";
  while (!words.empty()) {
    const std::string_view word = words.substr(0, words.find(' '));
    words.remove_prefix(std::min(word.size() + 1, words.size()));
    line = directive(line, word, word.find_first_of("\"'") == std::string_view::npos);
  }
  return line;
}

// --- either kind of file ---

// The YAML text with `entry` in the place of the top-level key, or at the end.
std::string with_entry(const std::string& text, std::string_view key, const Lines& entry) {
  const std::vector<std::string_view> views = lines_of(text);
  Lines lines(views.begin(), views.end());
  const YamlFile file = read_yaml(text);
  const auto found = std::ranges::find(file.entries, key, &YamlEntry::path);
  auto at = lines.end();
  if (found != file.entries.end() && std::cmp_less_equal(found->last_line, lines.size())) {
    at = lines.erase(lines.begin() + found->line - 1,
                     lines.begin() + std::max(found->line, found->last_line));
  }
  lines.insert(at, entry.begin(), entry.end());
  return join_lines(lines);
}

// Only a redis.conf keeps the settings that have no effect.
std::string with_settings(std::string text, const Options& said, const Options& current) {
  const bool of_redis = is_redis_conf(text);
  for (const RedisSetting& setting : redis_settings()) {
    const std::string value = redis_setting_text(setting, current);
    if (setting.get != nullptr || value == redis_setting_text(setting, said)) continue;
    if (of_redis) {
      text = with_directives(text, {setting.name, setting.old_name},
                             {directive(setting.name, value, setting.is_list())});
    } else if (setting.why.empty()) {
      const std::string line = std::string(setting.name) + ": " + yaml_scalar(value);
      text = with_entry(text, setting.name, value == setting.initial ? Lines() : Lines{line});
    }
  }
  return text;
}

std::string with_users(const std::string& text, bool of_redis, const Lines& users) {
  Lines lines;
  if (!of_redis && !users.empty()) lines.push_back(std::string(kUsersKey) + ":");
  for (const std::string& user : users) {
    lines.push_back(of_redis ? user_directive(user) : "  - " + yaml_scalar(user));
  }
  return of_redis ? with_directives(text, {"user"}, lines) : with_entry(text, kUsersKey, lines);
}

// Names what differs, of all that has an effect and is not an option; empty if nothing does.
std::string_view difference_beyond_options(const Options& a, const Options& b) {
  if (a.users != b.users) return kUsersKey;
  for (const RedisSetting& setting : redis_settings()) {
    const bool differs = redis_setting_text(setting, a) != redis_setting_text(setting, b);
    if (differs && setting.why.empty()) return setting.name;
  }
  return {};
}

// Names the first thing that `text` does not give as it is in `current`; empty if there is none.
std::string_view first_unsaid(const std::string& text, const Options& current) {
  const Result<Config> read = read_config_values(text, current.config_file);
  if (!read.ok()) return current.users.empty() ? "a setting" : kUsersKey;
  for (const OptionSpec& option : option_table()) {
    if (option.get(read.value().options) != option.get(current)) return option.name;
  }
  return difference_beyond_options(read.value().options, current);
}

// The environment and the command line win over the file again at the next start.
Status check_overrides(const Options& current) {
  for (const auto& [name, given] : current.overrides) {
    const OptionSpec& option = *find_option(name);
    if (!option.runtime || option.get(current) == given.value) continue;
    return Status::invalid("all else is saved, but the next start takes " + std::string(name) +
                           " from " + given.place + " again: change it there too");
  }
  return {};
}

// The text with the one option as in `current`; no value when the file's form is too unusual.
std::optional<std::string> with_option(const std::string& text, const OptionSpec& option,
                                       const Options& current) {
  if (is_redis_conf(text)) return with_redis_option(text, option, current);
  const YamlFile file = read_yaml(text);
  const std::vector<std::string_view> views = lines_of(text);
  const Lines lines(views.begin(), views.end());
  const std::string value = yaml_value(option, current);
  const auto found = std::ranges::find(file.entries, option.name, &YamlEntry::path);
  std::vector<std::optional<Lines>> tries;
  if (found != file.entries.end()) {
    tries.push_back(replaced(lines, *found, value));
  } else {
    tries.push_back(inserted(lines, file, option.name, value));
    Lines appended = lines;
    appended.push_back(std::string(option.name) + ": " + value);
    tries.push_back(std::move(appended));
  }
  for (const std::optional<Lines>& each : tries) {
    if (!each.has_value()) continue;
    std::string candidate = join_lines(*each);
    if (says(candidate, option, current)) return candidate;
  }
  return std::nullopt;
}

// Explains why with_option() failed. The message leaves out the value, which may be a secret.
std::string why_not_rewritten(const OptionSpec& option, const Options& current) {
  if (with_option("", option, current).has_value()) {
    return "cannot be rewritten in this form; write each key on a line of its own";
  }
  const std::string value = option.get(current);
  const std::string invisible = invisible_character(value);
  const std::string fault = !is_utf8(value)      ? "is not UTF-8"
                            : !invisible.empty() ? "has the invisible character " + invisible
                                                 : "would not be read back as it is";
  return "cannot be saved, because its value " + fault + "; set another value first";
}

}  // namespace

Result<std::string> rewritten_config(std::string_view old_text, const Options& current) {
  const std::string plain = plain_text(old_text);
  std::string text = plain;
  Result<Config> read = read_config_values(text, current.config_file);
  // In a redis.conf one directive can change another option, too: `dir` where paths begin.
  constexpr size_t kRounds = 2;
  for (size_t i = 0; i < kRounds * option_table().size(); ++i) {
    const OptionSpec& option = option_table()[i % option_table().size()];
    if (!read.ok()) return read.status();
    if (option.get(read.value().options) == option.get(current)) continue;
    std::optional<std::string> changed = with_option(text, option, current);
    if (!changed.has_value()) {
      return Status::invalid(current.config_file + ": " + std::string(option.name) + ": " +
                             why_not_rewritten(option, current));
    }
    text = std::move(*changed);
    read = read_config_values(text, current.config_file);
  }
  if (!read.ok()) return read.status();
  const Options& said = read.value().options;
  text = with_settings(std::move(text), said, current);
  if (said.users != current.users) text = with_users(text, read.value().of_redis, current.users);
  if (const std::string_view unsaid = first_unsaid(text, current); !unsaid.empty()) {
    return Status::invalid(current.config_file + ": " + std::string(unsaid) +
                           ": cannot be rewritten");
  }
  if (text == plain) return std::string(old_text);
  return old_text.find("\r\n") == std::string_view::npos ? text : with_crlf(text);
}

Status rewrite_config(const Options& current, Disk& disk, StoreFormat format) {
  const std::string& path = current.config_file;
  if (path.empty()) return Status::invalid("The server is running without a config file");
  const Result<std::string> old_text = disk.read_file(path);
  if (!old_text.ok()) return old_text.status();
  const Result<Config> in_file = read_config_values(old_text.value(), path);
  if (!in_file.ok()) return in_file.status();
  Options wanted = current;
  const bool is_generated = old_text.value().starts_with(kWrittenAtEachStart);
  std::vector<std::string_view> unsaved = current.external;
  if (is_generated)
    std::ranges::copy(current.overrides | std::views::keys, std::back_inserter(unsaved));
  for (const std::string_view name : unsaved) {
    const OptionSpec* option = find_option(name);
    const Status kept = option->set(wanted, option->get(in_file.value().options));
    if (!kept.ok()) return kept;
  }
  const bool may_go_back = format < StoreFormat::kOf04 && current.engine_type != EngineType::kMem;
  if (may_go_back && !in_file.value().of_redis) {
    const std::string_view key = difference_beyond_options(wanted, {});
    if (!key.empty() && difference_beyond_options(in_file.value().options, {}).empty()) {
      return Status::invalid(path + ": " + std::string(key) + ": an older release could not read " +
                             "that in YAML: run `holdfast upgrade finish` first");
    }
  }
  const Result<std::string> text = rewritten_config(old_text.value(), wanted);
  if (!text.ok()) return text.status();
  if (text.value() == old_text.value()) return check_overrides(current);
  if (is_generated) {
    return Status::invalid(path + " is written anew at each start: make the change at a gateway, " +
                           "which keeps it, or with 'holdfast cluster start --set'");
  }
  const auto is_new_secret = [&](const OptionSpec& option) {
    return option.type == "secret" && option.get(wanted) != option.get(in_file.value().options);
  };
  if (std::ranges::any_of(option_table(), is_new_secret)) {
    std::error_code ignored;  // The new file gets the old one's mode, if the file system has modes.
    std::filesystem::permissions(path, std::filesystem::perms::others_all,
                                 std::filesystem::perm_options::remove, ignored);
  }
  const Status saved = disk.replace_file(path, text.value());
  return saved.ok() ? check_overrides(current) : saved;
}

}  // namespace holdfast

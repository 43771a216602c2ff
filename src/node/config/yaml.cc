// See yaml.h. The library's event interface is used, not its tree: events carry positions, show
// duplicate keys, and never expand an alias.
#include "node/config/yaml.h"

#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/exceptions.h>
#include <yaml-cpp/parser.h>

#include <algorithm>
#include <span>
#include <sstream>
#include <stdexcept>

#include "base/text/plain_text.h"
#include "resp/command_table.h"

namespace holdfast {
namespace {

using Kind = YamlEntry::Kind;

struct StopReading {};  // thrown through the parser after the problem was noted

// YAML indents with blanks only. Behind blanks, a tab can belong to a text of several lines.
std::string without_leading_tabs(std::string_view text) {
  std::string out(text);
  for (size_t start = 0; start < out.size();
       start = std::min(out.find('\n', start), out.size()) + 1) {
    if (out[start] != '\t') continue;
    for (size_t i = start; i < out.size() && (out[i] == '\t' || out[i] == ' '); ++i) out[i] = ' ';
  }
  return out;
}

// What is behind the first colon that ends a key.
std::string_view value_of(std::string_view line) {
  const size_t colon = std::min(line.find(": "), line.find(":\t"));
  return colon == std::string_view::npos ? std::string_view() : trimmed(line.substr(colon + 1));
}

// Says so of a line like "port:6380", which is no key and value; empty: it is not like that.
std::string missing_blank(std::string_view line) {
  line = trimmed(line);
  const size_t colon = line.find(':');
  if (!value_of(line).empty() || colon >= line.size() - 1 || line[0] == '#') return {};
  const std::string name = invisible_character(line.substr(colon));
  return "a space is missing after the colon" +
         (name.empty() ? "" : "; there is an invisible character, " + name);
}

// What is wrong in a line (from 0) that the parser stumbled over, in its writer's words; empty: who
// knows. REQUIRES: the line is there.
std::string mistake_in(std::span<const std::string_view> lines, size_t number) {
  constexpr std::string_view kIndicators = "!&*%@`|>}],?-";
  const std::string_view line = trimmed(lines[number]);
  if (!is_utf8(line)) return "the line is not in UTF-8: save the file in this encoding";
  if (const std::string name = invisible_character(line); !name.empty()) {
    return "the line has an invisible character, " + name;
  }
  if (line.starts_with("```")) return "``` belongs to the text around the file, not to the file";
  const auto some_indent_with = [lines](char c) {
    return std::ranges::any_of(lines, [c](std::string_view each) {
      const size_t text = each.find_first_not_of(" \t");
      return text != each.npos && each[text] != '#' && each.find(c) < text;
    });
  };
  if (some_indent_with(' ') && some_indent_with('\t')) {
    return "some lines begin with a tab and others with spaces";
  }
  const std::string_view value = value_of(line);
  if (value.starts_with('"') || value.starts_with('\'')) {
    return "quotes must be around all of a value, and closed";
  }
  if (!value.empty() && kIndicators.find(value[0]) != std::string_view::npos) {
    return quote_it(value[0]);
  }
  if (value.find(": ") != std::string_view::npos || value.ends_with(':')) {
    return "a value with a colon in it must be in quotes";
  }
  return {};
}

class Collector final : public YAML::EventHandler {
 public:
  Collector(YamlFile& out, std::span<const std::string_view> lines) : out_(out), lines_(lines) {}

  // Line of the innermost list or map that has not ended; 0: there is none.
  int open_line() const { return open_.empty() ? 0 : open_.back(); }

  void OnDocumentStart(const YAML::Mark& mark) override {
    if (++documents_ > 1) stop(mark, "more than one document");
  }
  void OnDocumentEnd() override {}

  void OnNull(const YAML::Mark& mark, YAML::anchor_t anchor) override {
    if (skipping_ > 0) return;
    if (wants_key()) return bad_key(mark);
    set_value(mark, refuse_anchor(mark, anchor) ? Kind::kOther : Kind::kNull);
  }
  void OnAlias(const YAML::Mark& mark, YAML::anchor_t) override {
    if (skipping_ > 0) return;
    if (wants_key()) return bad_key(mark);
    value_problem(mark, quote_it('*'));
    set_value(mark, Kind::kOther);
  }
  void OnScalar(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                const std::string& value) override {
    check_quotes(mark);
    if (skipping_ > 0) return;
    const bool good = !refuse_tag(mark, tag) && !refuse_anchor(mark, anchor);
    if (wants_key()) return take_key(mark, value, good);
    set_value(mark, good ? Kind::kScalar : Kind::kOther, value);
  }

  void OnSequenceStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                       YAML::EmitterStyle::value) override {
    open_.push_back(line_of(mark));
    refuse_tag(mark, tag);
    refuse_anchor(mark, anchor);
    if (start_skipping(mark)) return;
    if (frames_.empty()) return refuse_root(mark);
    set_value(mark, Kind::kList);
    in_list_ = true;
  }
  void OnSequenceEnd() override {
    open_.pop_back();
    if (skipping_ > 0) return stop_skipping();
    in_list_ = false;
  }

  void OnMapStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                  YAML::EmitterStyle::value) override {
    open_.push_back(line_of(mark));
    refuse_tag(mark, tag);
    refuse_anchor(mark, anchor);
    if (start_skipping(mark)) return;
    if (frames_.size() == kMaxYamlDepth) stop(mark, "nested too deeply");
    std::string prefix;
    if (!frames_.empty()) {
      prefix = path_of(key_) + ".";
      set_value(mark, Kind::kSection);
    }
    frames_.push_back(std::move(prefix));
    have_key_ = false;
  }
  void OnMapEnd() override {
    open_.pop_back();
    if (skipping_ > 0) return stop_skipping();
    frames_.pop_back();
    have_key_ = false;
  }

 private:
  bool wants_key() const { return !frames_.empty() && !have_key_ && !in_list_; }
  std::string path_of(std::string_view key) const { return frames_.back() + lower_case(key); }
  static int line_of(const YAML::Mark& mark) { return std::max(mark.line, 0) + 1; }

  void problem(const YAML::Mark& mark, std::string text) {
    out_.problems.push_back({line_of(mark), std::move(text)});
  }
  // Names the key, if it is a value's.
  void value_problem(const YAML::Mark& mark, const std::string& text) {
    const bool named = have_key_ && key_is_good_ && !frames_.empty();
    problem(mark, (named ? path_of(key_) + ": " : std::string()) + text);
  }
  [[noreturn]] void stop(const YAML::Mark& mark, std::string text) {
    problem(mark, std::move(text));
    throw StopReading();
  }
  bool refuse_anchor(const YAML::Mark& mark, YAML::anchor_t anchor) {
    if (anchor != 0) value_problem(mark, quote_it('&'));
    return anchor != 0;
  }
  // A tag of YAML's own ("!!str") says what the value is anyway.
  bool refuse_tag(const YAML::Mark& mark, std::string_view tag) {
    constexpr std::string_view kOwn = "tag:yaml.org,2002:";
    constexpr std::string_view kNames[] = {"str", "int", "float", "bool", "seq", "map"};
    if (!rest_at(mark).starts_with('!')) return false;
    if (tag.starts_with(kOwn) && std::ranges::count(kNames, tag.substr(kOwn.size())) > 0) {
      return false;
    }
    value_problem(mark, quote_it('!'));
    return true;
  }
  // The parser takes the end of the text for the end of a quote, and all between for one value.
  void check_quotes(const YAML::Mark& mark) {
    const std::string_view rest = rest_at(mark);
    const char quote = rest.empty() ? '\0' : rest[0];
    if (quote != '"' && quote != '\'') return;
    size_t end = 1;
    const std::string_view escaped = quote == '"' ? "\\" : "''";
    while (end < rest.size() && (rest[end] != quote || rest.substr(end).starts_with(escaped))) {
      end += rest.substr(end).starts_with(escaped) ? 2 : 1;
    }
    if (end >= rest.size()) stop(mark, "a quote is not closed");
  }
  void refuse_root(const YAML::Mark& mark) {
    const std::string mistake = missing_blank(line_at(mark));
    stop(mark, "keys and values are expected, as in 'durability: always'" +
                   (mistake.empty() ? "" : "; " + mistake));
  }

  // The text from there on.
  std::string_view rest_at(const YAML::Mark& mark) const {
    const std::string_view line = line_at(mark);
    const auto column = static_cast<size_t>(std::max(mark.column, 0));
    if (column >= line.size()) return {};
    return {line.data() + column, lines_.back().data() + lines_.back().size()};
  }
  std::string_view line_at(const YAML::Mark& mark) const {
    const auto at = static_cast<size_t>(line_of(mark) - 1);
    return at < lines_.size() ? lines_[at] : std::string_view();
  }

  void take_key(const YAML::Mark& mark, const std::string& key, bool good) {
    have_key_ = true;
    key_is_good_ = good;
    key_ = key;
    key_mark_ = mark;
  }
  void bad_key(const YAML::Mark& mark) {
    problem(mark, "a key must be a word");
    take_key(mark, {}, false);
  }

  // A list or map that cannot be used is passed over: as a key, under a bad key, in a list.
  bool start_skipping(const YAML::Mark& mark) {
    if (skipping_ > 0) {
      ++skipping_;
      return true;
    }
    if (wants_key()) {
      bad_key(mark);
      skipped_key_ = true;
    } else if (in_list_) {
      problem(mark, out_.entries.back().path + ": a list of plain values is expected");
      out_.entries.back().kind = Kind::kOther;
    } else if (!(have_key_ && !key_is_good_)) {
      return false;
    }
    ++skipping_;
    return true;
  }
  void stop_skipping() {
    if (--skipping_ > 0 || in_list_) return;
    if (!skipped_key_) have_key_ = false;  // it was the value of a bad key
    skipped_key_ = false;
  }

  void set_value(const YAML::Mark& mark, Kind kind, const std::string& value = {}) {
    if (frames_.empty()) {
      if (kind == Kind::kNull) return;  // an empty file
      return refuse_root(mark);
    }
    if (in_list_) return add_item(mark, kind, value);
    have_key_ = false;
    if (!key_is_good_) return;
    YamlEntry entry;
    entry.path = path_of(key_);
    entry.key = key_;
    entry.kind = kind;
    if (kind == Kind::kScalar) entry.values.push_back(value);
    entry.depth = static_cast<int>(frames_.size());
    entry.line = line_of(key_mark_);
    entry.column = key_mark_.column;
    const std::string_view line = line_at(key_mark_);
    entry.written = trimmed(line.substr(std::min(value_place(line, entry), line.size())));
    // The mark of a missing value is that of whatever follows.
    entry.last_line = kind == Kind::kNull ? entry.line : line_of(mark);
    out_.entries.push_back(std::move(entry));
  }
  void add_item(const YAML::Mark& mark, Kind kind, const std::string& value) {
    YamlEntry& list = out_.entries.back();
    list.last_line = line_of(mark);
    if (kind == Kind::kScalar) return list.values.push_back(value);
    if (kind == Kind::kNull && list.kind != Kind::kOther) {
      problem(mark, list.path + ": an item of the list has no value");
    }
    list.kind = Kind::kOther;
  }

  YamlFile& out_;
  std::span<const std::string_view> lines_;
  std::vector<int> open_;            // lines where lists and maps begin that have not ended
  std::vector<std::string> frames_;  // path prefix of each open map
  int documents_ = 0;
  int skipping_ = 0;  // open lists and maps that are passed over
  bool skipped_key_ = false;
  bool in_list_ = false;
  bool have_key_ = false;
  bool key_is_good_ = false;
  std::string key_;
  YAML::Mark key_mark_;
};

// The parser names what it missed where it missed it, often in the next line.
YamlProblem explained(const YAML::Exception& error, std::span<const std::string_view> lines,
                      int open_line) {
  const auto problem = [](int line, const std::string& what) {
    return YamlProblem{line, "not valid YAML: " + what};
  };
  if (error.msg.find("flow not found") != std::string::npos) {
    return problem(open_line,
                   "a bracket is not closed; a value that begins with one must be in quotes");
  }
  const auto line = static_cast<size_t>(std::max(error.mark.line, 0));
  if (line < lines.size()) {
    std::string mistake = missing_blank(lines[line]);
    if (mistake.empty()) mistake = mistake_in(lines, line);
    if (!mistake.empty()) return problem(error.mark.line + 1, mistake);
    // That is missed at the next colon only, be it some lines below.
    for (size_t above = line; above > 0; --above) {
      const std::string_view text = trimmed(lines[above - 1]);
      if (text.empty() || text[0] == '#') continue;
      mistake = missing_blank(text);
      if (!mistake.empty()) return problem(static_cast<int>(above), mistake);
      break;
    }
  }
  return problem(static_cast<int>(line) + 1, error.msg);
}

bool is_plain(std::string_view text) {
  constexpr std::string_view kSafe =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_./+-";
  if (text.empty() || text.find_first_not_of(kSafe) != std::string_view::npos) return false;
  if (text.front() == '-' && text.find_first_not_of("0123456789", 1) != std::string_view::npos) {
    return false;
  }
  return text != "-" && text != "..." && text != "null" && text != "Null" && text != "NULL";
}

}  // namespace

std::string quote_it(char first) {
  return std::string("a value that begins with ") + first +
         " means something else in YAML: put it in quotes";
}

size_t value_place(std::string_view line, const YamlEntry& entry) {
  const size_t key = line.find(entry.key, static_cast<size_t>(std::max(entry.column, 0)));
  if (key == std::string_view::npos) return key;
  const size_t colon = line.find(':', key + entry.key.size());
  return colon == std::string_view::npos ? colon : colon + 1;
}

YamlFile read_yaml(std::string_view text) {
  YamlFile file;
  const std::string own = without_leading_tabs(text) + '\n';
  const std::vector<std::string_view> lines = lines_of(own);
  Collector collector(file, lines);
  std::istringstream stream(own);
  try {
    YAML::Parser parser(stream);
    while (parser.HandleNextDocument(collector)) {
    }
  } catch (const StopReading&) {
  } catch (const YAML::Exception& e) {
    // What was read of a text that is not YAML misleads: an open bracket turns values into keys.
    file = {};
    file.problems.push_back(explained(e, lines_of(text), collector.open_line()));
  } catch (const std::exception& e) {
    file.problems.push_back({1, std::string("not readable: ") + e.what()});
  }
  return file;
}

std::string yaml_scalar(std::string_view text) {
  if (is_plain(text)) return std::string(text);
  constexpr char kHex[] = "0123456789abcdef";
  std::string out = "\"";
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (c == '"' || c == '\\') {
      out.append({'\\', c});
    } else if (byte < 0x20 || byte == 0x7f) {
      out.append({'\\', 'x', kHex[byte >> 4], kHex[byte & 15]});
    } else {
      out.push_back(c);
    }
  }
  return out + '"';
}

}  // namespace holdfast

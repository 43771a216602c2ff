// The YAML that configuration files use: nested maps of scalars and lists of scalars, read into a
// flat list of entries with their lines, so that errors can name them and a rewrite can find them.
//
// What begins with one of YAML's own characters is seldom meant so: "!Summer" is a tag and an empty
// text, "&Summer" an anchor. All of that is refused, with the advice to put the value in quotes.
// Tabs at the start of a line are taken for blanks, one for one, so that columns stay. No exception
// of the YAML library leaves this file. Memory and nesting are bounded by the input's size and
// kMaxYamlDepth.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast {

inline constexpr int kMaxYamlDepth = 8;

struct YamlEntry {
  // kOther: a value that no option can take; a problem says why.
  enum class Kind { kScalar, kList, kNull, kSection, kOther };

  std::string path;  // keys joined by dots, in small letters: "resp.port"
  std::string key;   // the last one as the file writes it; may have dots itself
  Kind kind = Kind::kNull;
  std::vector<std::string> values;  // one for kScalar
  std::string written;              // the rest of the key's line, behind the colon and blanks
  int depth = 1;                    // maps around it; 1: top level
  int line = 0;                     // of the key, from 1
  int column = 0;                   // of the key, from 0
  int last_line = 0;                // where the last value begins
};

struct YamlProblem {
  int line;
  std::string text;
};

struct YamlFile {
  std::vector<YamlEntry> entries;  // in the order of the file; a section before its entries
  std::vector<YamlProblem> problems;
};

// `text` as plain_text() gives it.
YamlFile read_yaml(std::string_view text);

// Where in its line the entry's value is written, behind the colon; npos: not there.
size_t value_place(std::string_view line, const YamlEntry& entry);

// The advice for a value that begins with one of YAML's own characters.
std::string quote_it(char first);

// The text as a YAML scalar, in quotes where it needs them.
std::string yaml_scalar(std::string_view text);

}  // namespace holdfast

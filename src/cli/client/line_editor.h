// LineEditor: reads lines at a terminal, with editing, history and completion, by libedit.
//
// The editor needs no file: without a terminfo entry, libedit redraws with backspaces and blanks.
#pragma once

#include <cstdio>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

struct editline;  // NOLINT(readability-identifier-naming): libedit's
struct history;   // NOLINT(readability-identifier-naming): libedit's

namespace holdfast {

class LineEditor {
 public:
  struct Hooks {
    // Gets the line up to the cursor, and returns what its last word can become.
    std::function<std::vector<std::string>(std::string_view line)> complete;
    std::function<bool()> interrupted;  // true discards the line
  };

  // With an empty `history_file`, the history lasts only as long as the editor.
  LineEditor(std::string history_file, Hooks hooks);
  ~LineEditor();
  LineEditor(const LineEditor&) = delete;
  LineEditor& operator=(const LineEditor&) = delete;

  // kNotFound: the input has ended. kInvalid: the line had bytes that libedit cannot keep.
  Result<std::string> read(const std::string& prompt);
  // Adds the line to the history, and saves that in a file which only its owner can read.
  void remember(const std::string& line);

 private:
  static LineEditor& of(editline* editor);
  int read_character(wchar_t* character);
  unsigned char complete();

  const std::string history_file_;
  const Hooks hooks_;
  std::FILE* const complaints_;  // takes libedit's remarks about a missing terminfo entry
  struct history* const history_;
  editline* editor_ = nullptr;
  std::string prompt_;
  bool dropped_bytes_ = false;
};

}  // namespace holdfast

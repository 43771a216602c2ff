// See line_editor.h.
#include "cli/client/line_editor.h"

#include <histedit.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <clocale>
#include <cstdlib>
#include <cwchar>
#include <deque>
#include <utility>

#include "resp/protocol/parser.h"

namespace holdfast {
namespace {

bool input_comes_within(int ms) {
  pollfd input{STDIN_FILENO, POLLIN, 0};
  return ::poll(&input, 1, ms) > 0;
}

bool ends_within_quotes(std::string_view line) {
  std::vector<std::string_view> words;
  std::deque<std::string> storage;
  return !split_inline(line, &words, &storage);
}

void print_in_columns(const std::vector<std::string>& words) {
  winsize window{};
  const bool known = ::ioctl(STDOUT_FILENO, TIOCGWINSZ, &window) == 0 && window.ws_col > 0;
  size_t width = 0;
  for (const std::string& word : words) width = std::max(width, word.size() + 2);
  const size_t columns = std::max<size_t>(1, (known ? window.ws_col : 80) / width);
  for (size_t i = 0; i < words.size(); ++i) {
    std::printf("%s%-*s", i % columns == 0 ? "\n" : "", static_cast<int>(width), words[i].c_str());
  }
  std::puts("");
}

}  // namespace

LineEditor::LineEditor(std::string history_file, Hooks hooks)
    : history_file_(std::move(history_file)),
      hooks_(std::move(hooks)),
      complaints_(::fmemopen(nullptr, BUFSIZ, "w")),
      history_(history_init()) {
  constexpr int kHistoryLines = 1000;
  std::setlocale(LC_CTYPE, "C.UTF-8");
  std::setvbuf(stdin, nullptr, _IONBF, 0);  // poll() would not see what is in a buffer
  HistEvent event;
  history(history_, &event, H_SETSIZE, kHistoryLines);
  history(history_, &event, H_SETUNIQUE, 1);
  if (!history_file_.empty()) history(history_, &event, H_LOAD, history_file_.c_str());
  editor_ = el_init("holdfast", stdin, stdout, complaints_);
  el_set(editor_, EL_CLIENTDATA, this);
  el_set(editor_, EL_EDITOR, "emacs");
  el_set(editor_, EL_SIGNAL, 1);
  el_set(editor_, EL_HIST, history, history_);
  el_set(editor_, EL_PROMPT, +[](EditLine* editor) { return of(editor).prompt_.data(); });
  el_set(
      editor_, EL_GETCFN,
      +[](EditLine* editor, wchar_t* character) { return of(editor).read_character(character); });
  el_set(
      editor_, EL_ADDFN, "complete", "Complete a word",
      +[](EditLine* editor, int) { return of(editor).complete(); });
  for (const auto& [key, action] : {std::pair{"^I", "complete"},
                                    {"^R", "em-inc-search-prev"},
                                    {"^W", "ed-delete-prev-word"},
                                    {"\\e[3~", "ed-delete-next-char"},
                                    {"\\e[1~", "ed-move-to-beg"},
                                    {"\\e[4~", "ed-move-to-end"}}) {
    el_set(editor_, EL_BIND, key, action, nullptr);
  }
  // While a command runs, the kernel must not collect lines, because it cuts them at 4,095 bytes.
  el_set(editor_, EL_SETTY, "-x", "-icanon", nullptr);
  el_source(editor_, nullptr);  // ~/.editrc
}

LineEditor::~LineEditor() {
  el_end(editor_);
  history_end(history_);
  std::fclose(complaints_);
}

LineEditor& LineEditor::of(EditLine* editor) {
  void* self = nullptr;
  el_get(editor, EL_CLIENTDATA, &self);
  return *static_cast<LineEditor*>(self);
}

Result<std::string> LineEditor::read(const std::string& prompt) {
  prompt_ = prompt;
  dropped_bytes_ = false;
  // libedit would show the prompt first, and keys typed at once would be echoed twice.
  el_set(editor_, EL_PREP_TERM, 1);
  int length = 0;
  const char* line = el_gets(editor_, &length);
  if (line == nullptr || hooks_.interrupted()) {
    std::puts("");
    return hooks_.interrupted() ? Result<std::string>("") : Status::not_found("no more input");
  }
  if (dropped_bytes_) {
    return Status::invalid(
        "the line is not in UTF-8; write its bytes in double quotes, as in \"caf\\xe9\"");
  }
  std::string text = line;
  if (text.ends_with('\n')) text.pop_back();
  return text;
}

// libedit's own reader drops the bytes that the locale does not know, which would change a value.
int LineEditor::read_character(wchar_t* character) {
  constexpr int kLookMs = 200, kLastAscii = 0x7f;
  std::mbstate_t state{};
  while (!hooks_.interrupted()) {
    if (!input_comes_within(kLookMs)) continue;
    const int next = std::fgetc(stdin);
    if (next == EOF) return 0;
    const char byte = static_cast<char>(next);
    const size_t used = std::mbrtowc(character, &byte, 1, &state);
    if (used == static_cast<size_t>(-2)) continue;  // a part of a character
    if (used <= 1 && (next <= kLastAscii || MB_CUR_MAX > 1)) return 1;
    dropped_bytes_ = true;
    *character = next <= kLastAscii ? next : L'?';
    return 1;
  }
  return -1;
}

unsigned char LineEditor::complete() {
  const LineInfo* info = el_line(editor_);
  const std::string line(info->buffer, info->cursor);
  // A tab that has more input right behind it was pasted, and is a part of the text.
  if (input_comes_within(0) || ends_within_quotes(line)) {
    el_insertstr(editor_, "\t");
    return CC_REFRESH;
  }
  const std::vector<std::string> words = hooks_.complete(line);
  if (words.empty()) return CC_ERROR;
  std::string common = words.front();
  for (const std::string& word : words) {
    common.erase(std::ranges::mismatch(common, word).in1, common.end());
  }
  const size_t typed = line.size() - (line.rfind(' ') + 1);
  if (words.size() > 1 && common.size() == typed) {
    print_in_columns(words);
    return CC_REDISPLAY;
  }
  if (words.size() == 1) common += ' ';
  el_insertstr(editor_, common.substr(typed).c_str());
  return CC_REFRESH;
}

void LineEditor::remember(const std::string& line) {
  HistEvent event;
  history(history_, &event, H_ENTER, line.c_str());
  // libedit changes the file's mode, which must not happen to /dev/null behind a link.
  struct stat file{};
  const bool exists = ::stat(history_file_.c_str(), &file) == 0;
  if (history_file_.empty() || (exists && !S_ISREG(file.st_mode))) return;
  const mode_t mask = ::umask(S_IRWXG | S_IRWXO);
  history(history_, &event, H_SAVE, history_file_.c_str());
  ::umask(mask);
}

}  // namespace holdfast

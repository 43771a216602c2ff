// JSON in *normal form*, which is how documents are kept: valid, without white space and without
// repeated names, and with only the escapes that JSON demands. So two names are equal if their
// bytes are. Numbers keep the digits that they came with.
//
// parse.h makes such text. The functions here rely on it, and check nothing. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace holdfast::json {

inline constexpr size_t kMaxBytes = 64 << 20;  // of a document
inline constexpr size_t kMaxDepth = 128;       // of arrays and objects within each other

enum class Kind : uint8_t { kNull, kBoolean, kNumber, kString, kArray, kObject };

// Of the value that begins with this character.
Kind kind_of(char first);
inline bool opens(char first) { return first == '[' || first == '{'; }

// The end of the value that begins at `at`. Null if a string, array or object goes on past `end`.
const char* skip_value(const char* at, const char* end);

// Goes through the elements of an array, or the members of an object.
class TextCursor {
 public:
  TextCursor() = default;  // of nothing
  explicit TextCursor(std::string_view container)
      : at_(container.data()), end_(&container.back()), named_(container[0] == '{') {}

  // Moves to the next child; false after the last one.
  bool next();
  // Moves over that many children, to the last of them; false if there are fewer.
  bool advance(size_t count);
  // Moves to the member of that name; false if none follows.
  bool find(std::string_view name);

  std::string_view name() const { return name_; }  // without its quotes; empty in an array
  std::string_view value() const { return value_; }
  // Where the child begins, which in an object is at its name.
  const char* begin() const { return named_ ? name_.data() - 1 : value_.data(); }

 private:
  const char* at_ = nullptr;   // the bracket or comma before the next child
  const char* end_ = nullptr;  // the closing bracket
  bool named_ = false;
  std::string_view name_, value_;
};

size_t count_children(std::string_view container);

// --- strings ---

// Appends UTF-8 text as it stands between quotes.
void append_escaped(std::string_view text, std::string* out);
void append_string(std::string_view text, std::string* out);  // with the quotes
// The text that stands between quotes. It is put into `scratch` if it has escapes.
std::string_view unescaped(std::string_view escaped, std::string* scratch);
inline std::string_view without_quotes(std::string_view string) {
  return string.substr(1, string.size() - 2);
}

// --- numbers ---

// How many bytes at the start of any text are a JSON number; 0 if it begins with none.
size_t number_length(std::string_view text);
inline bool is_integer(std::string_view number) {
  return number.find_first_of(".eE") == std::string_view::npos;
}
// Nothing if the number has a fraction or an exponent, or does not fit.
std::optional<int64_t> to_integer(std::string_view number);
// The nearest double, which is infinite if the number is too large.
double to_double(std::string_view number);
// The shortest digits that give the value again, never as an integer. REQUIRES: it is finite.
void append_number(double value, std::string* out);
void append_number(float value, std::string* out);

// --- for people ---

struct Layout {
  std::string_view indent, newline, space;
  bool plain() const { return indent.empty() && newline.empty() && space.empty(); }
};
// Nothing if the result would be longer than `most`.
std::optional<std::string> laid_out(std::string_view text, const Layout& layout, size_t most);

}  // namespace holdfast::json

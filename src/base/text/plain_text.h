// Text files as people save them: in UTF-8, with or without a byte-order mark, and with any line
// ends. Whatever reads a file that people write begins here.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace holdfast {

// Refuses a file that would be misread as text. Bytes that are merely not UTF-8 pass, because
// Redis's own files are bytes. `name` stands for the file in the error.
Status check_text(std::string_view file, std::string_view name);
// Returns the text without a byte-order mark, and with lines that end in \n.
std::string plain_text(std::string_view file);

// Without the ends of the lines; what follows the last one is a line if it is not empty.
std::vector<std::string_view> lines_of(std::string_view text);
// Without blanks and tabs around it.
std::string_view trimmed(std::string_view text);
// Only the letters of ASCII have a case here.
bool equals_ignoring_case(std::string_view a, std::string_view b);

// Length of the valid UTF-8 sequence at the start of `text`, or 0 (RFC 3629: no overlong forms, no
// surrogates, nothing above U+10FFFF). REQUIRES: text is not empty.
size_t utf8_length(std::string_view text);
bool is_utf8(std::string_view text);

// The first character that cannot be seen, or looks like a blank and is none: "U+00A0"; empty:
// none. Texts that are copied from web pages and chats bring them along.
std::string invisible_character(std::string_view text);

}  // namespace holdfast

// Text files as people save them: any Unicode encoding, any line ends. Who reads a file that people
// write begins here.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast {

// The text in UTF-8, its lines ending in \n, without a byte-order mark. The mark tells the
// encoding; without one the first character does, if it is ASCII. Bytes that are no UTF-8 stay as
// they are: nothing tells which code page they are of.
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

// The reference of Holdfast's own commands, which `make reference` saves as docs/COMMANDS.md.
#pragma once

#include <string>
#include <string_view>

namespace holdfast {

// src/server/commands/reference.md: what the rows of the command table do not say.
std::string_view command_texts();

// The page, in Markdown. It is command_texts() with a table of contents before the first section,
// and with the syntax, summary and rights from its row in each entry ("### FEED CREATE").
std::string command_reference();

}  // namespace holdfast

// Redis's words for a command that there is not.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "front/command.h"

namespace holdfast {

// `args` begin with its name.
std::string unknown_command(std::span<const std::string_view> args);
// POST and Host: begin lines of HTTP: what follows comes from a web page that a browser was made to
// send, and must not be carried out.
bool is_http(std::string_view name);
std::string unknown_subcommand(const Command& container, std::string_view name);

}  // namespace holdfast

// The arguments that several commands of the command line share.
#pragma once

#include <CLI/CLI.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "resp/protocol/resp_client.h"

namespace holdfast {

// Expands a path where no shell has done so: in a unit of systemd, in quotes, behind "=".
const CLI::Validator& is_path();
// Refuses an empty argument, which usually comes from a shell variable that is not set.
std::string is_given(const std::string& text);
// Whether the text is written as scp and rclone write another host's path: HOST:PATH.
bool looks_remote(std::string_view text);
// Adds a required path, which must not look remote.
void add_path(CLI::App& app, const char* name, std::string& out, const char* about);
// Adds --dir, whose default is the present value of `out`.
void add_directory(CLI::App& app, std::string& out, const char* about);
// Adds an option that takes a number, whose default is the present value of `out`.
CLI::Option* add_number(CLI::App& app, const char* name, auto& out, const char* about,
                        const CLI::Validator& allowed, const char* type = "N") {
  return app.add_option(name, out, about)->type_name(type)->capture_default_str()->check(allowed);
}
// Adds the options for the user and for TLS.
void add_access(CLI::App& app, ServerChoice& out);
// Adds the options for the host and the port, and those of add_access(). What the command line
// leaves out comes from ThisMachine.
void add_server(CLI::App& app, const std::string& about, ServerChoice& out);
// Does the same for a tool that takes several servers. Each of `hosts` is HOST or HOST:PORT.
void add_servers(CLI::App& app, const std::string& about, ServerChoice& out,
                 std::vector<std::string>& hosts);

}  // namespace holdfast

// The argument that names a backup, which `holdfast verify` takes too.
#pragma once

#include <CLI/CLI.hpp>
#include <string>

namespace holdfast {

// Adds the required argument DIR: a path, or the name of an object store.
void add_backup_place(CLI::App& app, std::string& out, const std::string& about);

}  // namespace holdfast

// The options of `holdfast import`, with their help texts.
#include "cli/arguments.h"
#include "cli/grammar.h"

namespace holdfast {

void describe_import(CLI::App& app, ImportCommand& out) {
  CLI::App* import = app.add_subcommand(
      "import", "Load data saved by Redis or Valkey into a running server or cluster");
  add_path(*import, "FILE", out.path,
           "A dump.rdb, appendonlydir or appendonly.aof, or - for standard input");
  add_server(*import, "The server's host", out.server);
  import->add_flag("--check", out.check, "Only read the file");
  import->add_flag("--replace", out.replace, "Replace existing keys instead of keeping them");
  import->add_flag("--json-as-strings", out.json_as_strings,
                   "Store the JSON documents of an RDB file as strings");
  import->add_option("--to", out.moment, "Load an append-only file up to this time")
      ->type_name("TIME");
  import->add_option("--db", out.db, "Load only this database, into database 0")
      ->type_name("N")
      ->check(CLI::NonNegativeNumber);
  import->footer("Exit code 1: some keys were skipped; they are listed.\n");
}

}  // namespace holdfast

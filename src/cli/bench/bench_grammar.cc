// The command line of `holdfast bench`. See grammar.h.
#include <memory>

#include "cli/arguments.h"
#include "cli/bench/bench_command.h"
#include "cli/grammar.h"

namespace holdfast {

void describe_bench(CLI::App& app, Parsed& out) {
  const auto command = std::make_shared<BenchCommand>();
  CLI::App* bench = app.add_subcommand("bench", "Measure what a server, group or cluster can do");
  add_server(*bench, "Host of the server, or of any node or gateway", command->server);
  add_number(*bench, "--seconds", command->seconds, "How long all workloads take together",
             CLI::Range(1, 3600));
  add_number(*bench, "--clients", command->clients, "How many connections the busy workloads have",
             CLI::Range(1, 1000));
  bench->add_option("--size", command->value_bytes, "Bytes in each value, up to 1mb")
      ->type_name("SIZE")
      ->capture_default_str()
      ->transform(CLI::AsSizeValue(false))
      ->check(CLI::Range(1, 1 << 20));
  bench->add_option("--prefix", command->prefix, "What the names of its keys begin with")
      ->type_name("PREFIX")
      ->capture_default_str();
  bench->add_flag("--json", command->json, "Print JSON");
  bench->footer(
      "It writes and reads keys of its own at full speed, so other clients are slower meanwhile.\n"
      "It removes the keys at the end, and after Ctrl-C. The password is read from\n"
      "HOLDFAST_PASSWORD. Exit code 1: a node has too little memory or disk space left.\n");
  bench->callback([command, &out] { out.tool.run = [command] { return run_bench(*command); }; });
}

}  // namespace holdfast

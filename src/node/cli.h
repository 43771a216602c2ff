// The command line: what to do, as a plain value, so that main only acts on it.
//
//   holdfast CONFIG.yaml [--set KEY=VALUE]...   serve
//   holdfast check CONFIG.yaml [--set KEY=VALUE]...
//                                               what would it serve with?
//   holdfast status [--host H] [--port P]       ask a running server how it is
//   holdfast rebalance [--plan] [--wait]        spread slots and copies over a cluster's nodes
//   holdfast remove NODE [--wait]               let others have what a cluster's node has
//   holdfast import FILE [--port P]             put what a Redis has saved into a running server
//   holdfast cut-over [--port P]                let it take the place of the Redis that it follows
//   holdfast compare [SOURCE] [--port P]        do the two have the same data?
//   holdfast backup DIR [--follow] [--port P]   copy what a running server has, and what it logs
//   holdfast restore DIR [--to TIME] [--port P] put that into a running server
//   holdfast export DIR FILE [--to TIME]        put that into an RDB file
//   holdfast reference | version | --help       print
//   holdfast inspect [--log] [--records] DIR    what is in a stopped store
//   holdfast verify DIR                         check all of a stopped store
//   holdfast rescue FROM TO                     go on from one copy of a group that is lost
//
// Exit codes: exit_codes.h. No exception of the parser leaves cli.cc.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <variant>
#include <vector>

#include "node/backup_command.h"
#include "node/check_command.h"
#include "node/compare_command.h"
#include "node/cut_over_command.h"
#include "node/import_command.h"
#include "node/inspect_command.h"
#include "node/rescue_command.h"
#include "node/reshape_command.h"
#include "node/resp_client.h"
#include "node/restore_command.h"
#include "node/status_command.h"

namespace holdfast {

struct PrintCommand {
  std::string text;  // for standard output; ends in a newline
};
struct RefuseCommand {
  int exit_code;
  std::string message;  // for standard error, without a newline at the end
};
using CliCommand =
    std::variant<RunCommand, CheckCommand, StatusCommand, InspectCommand, RescueCommand,
                 ReshapeCommand, ImportCommand, CutOverCommand, CompareCommand, BackupCommand,
                 RestoreCommand, PrintCommand, RefuseCommand>;

CliCommand parse_command_line(int argc, const char* const* argv);

// Does the command, `run` being the server itself; returns the exit code of the process.
int run_cli(int argc, const char* const* argv, const std::function<int(const RunCommand&)>& run);

}  // namespace holdfast

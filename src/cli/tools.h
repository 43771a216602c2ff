// The subcommands other than `status`: what each is given on the command line, and the function
// that does it. These print to standard output and error.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "cli/backup/backup_commands.h"
#include "cli/import/import_command.h"
#include "cli/init/init_command.h"
#include "node/config/config.h"
#include "node/exit_codes.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

// `holdfast [CONFIG]` serves; main.cc does that.
struct RunCommand {
  std::string config_path;             // empty: there is no file
  std::vector<std::string> overrides;  // as config.h describes them, in order
  bool empty = false;                  // without the data that a Redis left in its directory
};

// A command that is ready to run. Its callback in the parser has bound the arguments.
struct ToolCommand {
  std::function<ExitCode()> run;
};

// `holdfast cli`: sends the command in `words`, the lines of standard input, or what a person types
// at its prompt.
struct ClientCommand {
  ServerChoice server;
  std::string socket;  // a unix socket, in place of the server's host and port
  std::vector<std::string> words;
  uint32_t db = 0;
  bool resp3 = false;
  bool ask_password = false;
  bool last_from_input = false;         // standard input is one more word
  bool raw = false, formatted = false;  // neither: formatted at a terminal
  bool stop_at_error = false;
  bool scan = false;  // list the keys instead
  std::string pattern = "*";
  uint32_t count = 1000;  // of each SCAN
};
// kUnhealthy, as with redis-cli: there is no connection, or `stop_at_error` has met an error reply.
ExitCode run_client(const ClientCommand& command);

// `holdfast cluster`: a cluster of processes on this machine, which outlive the command.
struct LocalClusterCommand {
  std::string verb;
  std::string argument;  // a node, or a number of nodes
  std::string directory = "./data/cluster";
  std::vector<std::string> layout;    // words such as "storage=3"
  std::vector<std::string> settings;  // arguments of the nodes' --set
  std::string program;                // that the nodes run; empty: this one
  std::string called;                 // the name of the wrapper script, if that was used
  bool nbd = false;                   // The gateways offer volumes from now on.
};
// kUnhealthy: it has failed.
ExitCode run_local_cluster(const LocalClusterCommand& command);

// `holdfast check`: what a configuration says, and everything that is wrong with it. Starts nothing
// and makes nothing.
struct CheckCommand {
  RunCommand of;
};
// kConfig: a server would not start with it.
ExitCode run_check(const RunCommand& command);
// Every option with its value and who said it, as YAML that a server would take, but for secrets:
// instead of one there is what no server takes, so that none is lost unseen.
std::string format_config(const Config& config);

// `holdfast health`: asks the server that a configuration describes whether it is ready.
struct HealthCommand {
  RunCommand of;
};
// Prints one line. kUnhealthy: it is not ready, or has not answered within three seconds.
ExitCode run_health(const RunCommand& command);

// `holdfast inspect` and `holdfast verify`: what is in a stopped server's data directory.
struct InspectCommand {
  std::string directory;
  bool quiet = false;  // verify: problems and the summary only
  bool log = false;
  bool records = false;
};
// kDataError: damage; kUnavailable: it cannot be looked into (in use, not there).
ExitCode run_inspect(const InspectCommand& command);
// Checks a backup or a store, or both if the directory has both.
ExitCode run_verify(const InspectCommand& command);

// `holdfast rescue FROM TO`: goes on from one copy of a group whose majority is lost for good.
struct RescueCommand {
  std::string from;  // the copy's data directory, of a stopped node; it stays as it is
  std::string to;    // a new one
};
ExitCode run_rescue(const RescueCommand& command);

// `holdfast rebalance` and `holdfast remove NODE`: what SHARD BALANCE and NODE LEAVE do, from a
// shell.
struct ReshapeCommand {
  ServerChoice server;  // any of the cluster
  uint32_t node = 0;    // that is to go; 0: slots and copies are spread evenly
  bool plan = false;    // only tell what would move
  bool wait = false;
  bool forget = false;  // the node has stopped for good: NODE FORGET
};
// kUnhealthy: not done yet; kUnavailable: no coordinator answers; kUsage: it is refused.
ExitCode run_reshape(const ReshapeCommand& command);

// `holdfast cut-over`: lets a server that follows a Redis (REPLICAOF) take its place, with all that
// was written there.
struct CutOverCommand {
  ServerChoice server;
  ServerChoice source{.source = true};  // how to get in at the Redis; `server` knows where it is
  // Although data, users or settings are missing, or the Redis goes on taking writes.
  bool accept = false;
};
// kUnavailable: all stays as it was.
ExitCode run_cut_over(const CutOverCommand& command);

// `holdfast compare`: tells whether two running servers have the same data, say a Redis and the
// Holdfast that follows it. Clients may write meanwhile.
struct CompareCommand {
  ServerChoice server;
  std::string other;                    // "HOST:PORT"; empty: the one that `server` follows
  ServerChoice source{.source = true};  // how to get in there
};
// kUnhealthy: they differ.
ExitCode run_compare(const CompareCommand& command);

}  // namespace holdfast

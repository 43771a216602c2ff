// holdfast: parse the command line, read the configuration, run the node, tell how it ended.
#include <sys/resource.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>

#include "base/io/real_disk.h"
#include "base/log.h"
#include "base/net/libevent_net.h"
#include "base/net/threaded_net.h"
#include "base/net/tls_net.h"
#include "base/process.h"
#include "base/reactor/beacon.h"
#include "base/reactor/libevent_reactor.h"
#include "base/reactor/reactor_scope.h"
#include "cli/cli.h"
#include "cli/machine_data.h"
#include "cli/status/status_command.h"
#include "node/child_server.h"
#include "node/config/config.h"
#include "node/first_start.h"
#include "node/gateway_process.h"
#include "node/machine/machine.h"
#include "node/memory.h"
#include "node/node.h"
#include "node/own_names.h"

namespace holdfast {
namespace {

// Tells why there is no server here: on standard error, and in the log if that is a file.
int fail(ExitCode code, const std::string& message, const LogOptions& log) {
  std::fprintf(stderr, "holdfast: %s\n", message.c_str());
  if (!log.file.empty()) {
    log_error("not started", {{"exit_code", static_cast<int>(code)}, {"reason", message}});
  }
  return static_cast<int>(code);
}

ExitCode exit_code_of(const Status& status) {
  switch (status.code()) {
    case Code::kInvalid:
      return ExitCode::kConfig;
    case Code::kCorrupt:
      return ExitCode::kDataError;
    default:
      return ExitCode::kUnavailable;
  }
}

int not_started(const Status& why, const Options& options) {
  return fail(exit_code_of(why), with_advice(why.message(), options), options.log);
}

constexpr uint64_t kOwnFiles = 256;  // engine, listeners, log

// How many clients the hard limit on open files has room for.
uint64_t room_for_clients() {
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  return limit.rlim_max > kOwnFiles ? limit.rlim_max - kOwnFiles : 0;
}

// Raises the soft limit as far as the clients and the engine need; false: even the hard one is low.
bool allow_files(uint64_t clients, std::string* message) {
  const uint64_t needed = clients + kOwnFiles;
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  if (limit.rlim_cur >= needed) return true;
  limit.rlim_cur = limit.rlim_max < needed ? limit.rlim_max : needed;
  setrlimit(RLIMIT_NOFILE, &limit);
  if (limit.rlim_cur >= needed) return true;
  *message = "too few file descriptors: resp.max_clients " + std::to_string(clients) + " needs " +
             std::to_string(needed) + ", the limit is " + std::to_string(limit.rlim_cur) +
             "; raise it (ulimit -n) or lower resp.max_clients";
  return false;
}

// `greeted`: the options of a server that a person has started, or null.
void say_ready(const std::vector<Address>& addresses, const Options* greeted) {
  std::printf("ready: resp=%s\n", addresses.empty() ? "none" : addresses[0].to_string().c_str());
  if (greeted != nullptr) std::fputs(greeting(*greeted, addresses).c_str(), stdout);
  std::fflush(stdout);
  tell_service_manager("READY=1");
}

// Runs nodes of that kind, one after the other, until one ends for good. The gateway within a node
// goes on meanwhile, with its clients.
template <typename Kind>
int serve(Options& options, const OnReady& on_ready, const MachineNode* machine) {
  constexpr bool kHasData = std::is_same_v<Kind, Node>;
  set_default_memory_limit(&options);
  LibeventReactor reactor;
  reactor.set_poll(options.poll_us);
  LibeventNet sockets(reactor);
  if (machine != nullptr) machine->prepare(sockets);
  RealDisk disk;
  TlsNet tls(reactor, sockets, disk);
  if (const Status status = tls.configure(options.tls); !status.ok()) {
    return fail(ExitCode::kConfig, status.message(), options.log);
  }
  ThreadedNet net(reactor, tls, options.network_threads, usable_processors(), start_network_thread);
  SeededRandom random(secure_seed());
  std::optional<ReactorScope> scope;  // of the node
  std::optional<Kind> node;
  std::unique_ptr<Gateway> gateway;
  std::optional<Beacon> beacon;
  ServerHooks facts = process_facts_hooks();
  facts.process.usable_memory_bytes = available_memory(options);
  facts.change_tls = [&tls](const TlsOptions& to) { return tls.configure(to); };
  facts.certificate = [&tls] { return tls.certificate(); };
  if constexpr (kHasData) {
    if (options.gateway_port != 0 && options.mode != Mode::kCoordinator) {
      const auto suspect = [&node](ShardId, NodeId primary) {
        if (node) node->suspect(primary);
      };
      GatewayHooks hooks{.on_suspect = suspect,
                         .change_tls = {},  // the server's
                         .certificate = facts.certificate,
                         .memory_used = facts.memory_used,
                         .process_usage = facts.process_usage,
                         .process = facts.process};
      if (machine != nullptr) {
        hooks.whole_server = &machine->common;
        hooks.shutdown = [parent = ::getppid()] { ::kill(parent, SIGTERM); };
      }
      gateway = std::make_unique<Gateway>(reactor, net, random, options, std::move(hooks));
    }
  }
  bool stopping = false;  // asked for, be it while a node was about to start anew
  for (const int signal : {SIGTERM, SIGINT}) {
    reactor.add_signal(signal, [&node, &stopping] {
      stopping = true;
      if (node) node->stop();
    });
  }
  reactor.add_signal(SIGHUP, [&tls] {
    reopen_log();
    tls.look_at_files();
  });
  ExitCode end = ExitCode::kAgain;
  while (end == ExitCode::kAgain && !stopping) {
    scope.emplace(reactor);
    NodeSystem system{*scope, net, disk, random, [&](ExitCode code, std::string_view) {
                        end = code;
                        reactor.stop();
                      }};
    system.facts = facts;
    system.gateway = gateway.get();
    system.machine = machine;
    system.turn = [&reactor](bool wait) {
      if (!wait) reactor.post([] {});
      reactor.run_turn();
    };
    if constexpr (kHasData) {
      system.joined = [&] {
        if (options.cluster_busy_timeout_ms == 0) return;
        beacon.emplace(*scope, options.cluster_busy_timeout_ms, [&node] { node->say_busy(); });
      };
    }
    node.emplace(std::move(system), options);
    const Status started = node->start();
    if (!started.ok()) return not_started(started, options);
    on_ready(node->addresses());
    reactor.run();
    beacon.reset();
    node.reset();
  }
  return static_cast<int>(end == ExitCode::kAgain ? ExitCode::kOk : end);
}

int serve_role(Options& options, const OnReady& on_ready, const MachineNode* machine = nullptr) {
  return options.mode == Mode::kGateway ? serve<GatewayProcess>(options, on_ready, machine)
                                        : serve<Node>(options, on_ready, machine);
}

int serve_in_child(ChildServer& child) {
  const auto on_ready = [](const std::vector<Address>& addresses) {
    say_ready(addresses, nullptr);
  };
  return serve_role(child.options(), on_ready, child.machine);
}

int run(const RunCommand& command) {
  LogOptions log;
  Result<Config> config =
      load_config(command.config_path, command.overrides, &log, holdfast_variables());
  const Status logging = configure_log(log);
  if (!config.ok()) return fail(ExitCode::kConfig, config.status().message(), log);
  if (!logging.ok()) return fail(ExitCode::kUnavailable, logging.message(), {});
  if (const Status fits = remember_processes(&config.value()); !fits.ok()) {
    return fail(ExitCode::kConfig, fits.message(), log);
  }
  if (command.config_path.empty()) adapt_defaults(&config.value(), room_for_clients());
  Options options = config.value().options;
  for (const std::string& warning : config.value().warnings) log_warning(warning);
  std::string names;
  for (const auto& [name, why] : config.value().notes) names += (names.empty() ? "" : ", ") + name;
  if (!names.empty()) {
    log_info("settings of Redis that have no effect here; 'holdfast check' says why",
             {{"names", names}});
  }
  std::string message;
  if (!allow_files(options.resp_max_clients, &message)) {
    return fail(ExitCode::kOsError, message, log);
  }
  RealDisk disk;
  if (const Status lacks = check_redis_data(disk, options); !lacks.ok() && !command.empty) {
    return fail(ExitCode::kConfig, lacks.message(), log);
  }
  if (const std::string left = redis_data_beside(disk, options); !left.empty()) {
    log_warning("the data of Redis in this directory is not read; see docs/MIGRATING.md",
                {{"directory", options.data_dir}, {"found", left}});
  }
  std::signal(SIGPIPE, SIG_IGN);
  if (!wait_for_own_names(options)) return static_cast<int>(ExitCode::kOk);
  MachineData data;
  if (const Status prepared = data.prepare(options); !prepared.ok()) {
    return not_started(prepared, options);
  }
  bool greets = options.config_file.empty() && !options.log.json;
  const auto on_ready = [&](const std::vector<Address>& addresses) {
    // Only once: a node may start again within the process.
    say_ready(addresses, std::exchange(greets, false) ? &options : nullptr);
  };
  if (options.machine_processes == 1) return serve_role(options, on_ready);
  const Result<ExitCode> end = run_machine(options, on_ready);
  return end.ok() ? static_cast<int>(end.value()) : not_started(end.status(), options);
}

}  // namespace
}  // namespace holdfast

int main(int argc, char** argv) {
  // Where there is no /etc/host.conf, as in a minimal container, glibc would otherwise find only
  // the first address that /etc/hosts has for a name.
  ::setenv("RESOLV_MULTI", "on", 0);
  holdfast::ChildServer::serve = holdfast::serve_in_child;
  const std::vector<std::string> words(argv, argv + argc);
  holdfast::hide_secrets(argc, argv);
  std::vector<const char*> copies;
  for (const std::string& word : words) copies.push_back(word.c_str());
  return holdfast::run_cli(argc, copies.data(), holdfast::run);
}

// See machine.h.
#include "node/machine/machine.h"

#include <poll.h>

#include <algorithm>
#include <csignal>
#include <ranges>

#include "base/clock.h"
#include "base/io/real_disk.h"
#include "base/net/libevent_net.h"
#include "node/first_start.h"
#include "node/machine/machine_layout.h"
#include "node/machine/machine_options.h"
#include "options/client_listeners.h"

namespace holdfast {
namespace {

constexpr int64_t kStartPollMs = 5, kWatchPollMs = 100;
constexpr int64_t kSlowStartMs = 30'000;
constexpr int64_t kFirstDelayMs = 100, kLongestDelayMs = 5000;  // between restarts
constexpr int64_t kStableMs = 10'000;       // a process that ran this long is restarted at once
constexpr int64_t kLongestStopMs = 30'000;  // a node needs 11 s at most (node.h)

int64_t machine_now_ms() { return RealClock().mono().time_since_epoch() / 1ms; }

sigset_t supervised_signals() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int number : {SIGTERM, SIGINT, SIGHUP, SIGCHLD}) sigaddset(&signals, number);
  return signals;
}

// Listens once without SO_REUSEPORT, so that the gateways cannot join another server on its port.
Result<Address> probe_ports(const Options& options) {
  LibeventReactor reactor;
  LibeventNet net(reactor);
  const auto listeners = listen_for_clients(net, options, [](std::unique_ptr<Conn>) {});
  if (!listeners.ok()) return listeners.status();
  return listeners.value().addresses().front();
}

// Some file systems cannot hold sockets, such as FAT and the shared folders of virtual machines.
// `stores` may not exist yet, so the trial is made in the directory above it.
bool holds_sockets(const std::string& stores) {
  LibeventReactor reactor;
  LibeventNet net(reactor);
  return net.listen(Address::unix_socket(stores + ".sock"), {}, [](std::unique_ptr<Conn>) {}).ok();
}

}  // namespace

Status Machine::plan(const Options& options, const std::string& directory) {
  if (options.machine_processes > 1) return plan_processes(options, directory);
  const Result<std::vector<uint16_t>> port = ports_.reserve(1);
  if (!port.ok()) return port.status();
  address_ = Address::tcp("127.0.0.1", port.value()[0]);
  Options& single = processes_.emplace_back("server", options).server.options();
  single.data_dir = directory;
  single.resp_port = address_.port;
  return {};
}

Status Machine::plan_processes(const Options& options, const std::string& directory) {
  constexpr size_t kLongestSocketDirectory = 107 - std::string_view("/node-64.sock").size();
  const bool fits = directory.size() <= kLongestSocketDirectory && holds_sockets(directory);
  if (const Status created = fits ? Status() : sockets_.create(); !created.ok()) return created;
  const auto all = machine_options(options, directory, fits ? directory : sockets_.path(), ports_);
  if (!all.ok()) return all.status();
  const Result<Address> address = probe_ports(all.value().places.front().common);
  if (!address.ok()) return address.status();
  address_ = address.value();
  RealDisk disk;
  const bool is_new = !disk.exists(directory);
  const Status made = make_node_directories(disk, directory, options.machine_processes);
  if (!made.ok()) return made;
  figures_.emplace(options.machine_processes);
  if (is_new) figures_->set_phase(MachineFigures::Phase::kFirstStart);
  const auto add = [this](std::string name, const Options& own, const MachineNode& place) {
    Process& process = processes_.emplace_back(std::move(name), own);
    process.place = place;
    process.place.figures = &*figures_;
    process.server.machine = &process.place;
  };
  add("coordinator", all.value().coordinator, all.value().places.front());
  for (const MachineNode& place : all.value().places) {
    add("node-" + std::to_string(place.index + 1), all.value().nodes[place.index], place);
  }
  return {};
}

std::optional<ExitCode> Machine::start() {
  int64_t report_ms = machine_now_ms() + kSlowStartMs;
  while (!ready_) {
    if (machine_now_ms() >= report_ms) {
      log_warning("not ready yet: some shards are not served; holdfast status says why",
                  {{"port", address_.port}});
      report_ms += kSlowStartMs;
    }
    for (Process& process : processes_) {
      if (const std::optional<ExitCode> end = supervise(process)) return end;
      // The coordinator starts alone, so that a mistake in common options is reported only once.
      if (!processes_.front().server.is_ready()) break;
    }
    if (const std::optional<ExitCode> end = wait_for_signal(kStartPollMs)) return end;
    ready_ = std::ranges::all_of(processes_, [](Process& each) { return each.server.is_ready(); });
    publish_readiness();
  }
  if (figures_) figures_->set_phase(MachineFigures::Phase::kRunning);
  return std::nullopt;
}

ExitCode Machine::watch() {
  while (true) {
    for (Process& process : processes_) {
      if (const std::optional<ExitCode> end = supervise(process)) return *end;
    }
    publish_readiness();
    if (const std::optional<ExitCode> end = wait_for_signal(kWatchPollMs)) return *end;
  }
}

void Machine::publish_readiness() {
  if (!figures_) return;
  for (Process& node : processes_ | std::views::drop(1)) {
    figures_->set_ready(node.place.index, node.server.is_ready());
  }
}

// Notices that the process has exited, and starts it when that is due.
std::optional<ExitCode> Machine::supervise(Process& process) {
  ChildServer& server = process.server;
  const int64_t now_ms = machine_now_ms();
  const auto restart_later = [&](const std::string& reason) {
    if (now_ms - process.start_ms >= kStableMs) process.delay_ms = 0;
    log_warning("restarting a process",
                {{"process", server.name()}, {"reason", reason}, {"delay_ms", process.delay_ms}});
    process.start_ms = now_ms + process.delay_ms;
    process.delay_ms = std::clamp(2 * process.delay_ms, kFirstDelayMs, kLongestDelayMs);
  };
  const auto give_up = [&](const std::string& reason, ExitCode code) {
    log_error("stopping: a process failed", {{"process", server.name()}, {"reason", reason}});
    stop();
    return code;
  };
  if (const std::optional<ChildServer::Exit> exit = server.exited()) {
    const ExitCode code = exit->code == 0 ? ExitCode::kUnavailable : ExitCode{exit->code};
    const bool fatal = !ready_ || code == ExitCode::kIoError || code == ExitCode::kDataError;
    if (fatal) return give_up(exit->text(), code);
    restart_later(exit->text());
  }
  if (server.pid() != 0 || now_ms < process.start_ms) return std::nullopt;
  process.start_ms = now_ms;
  const Status started = server.start();
  if (started.ok()) {
    log_line(ready_ ? LogLevel::kInfo : LogLevel::kDebug, "process started",
             {{"process", server.name()}, {"pid", server.pid()}});
  } else if (ready_) {
    restart_later(started.message());
  } else {
    return give_up(started.message(), ExitCode::kUnavailable);
  }
  return std::nullopt;
}

// Sees only the signals that are blocked, as run_machine() has them.
std::optional<ExitCode> Machine::wait_for_signal(int64_t ms) {
  const sigset_t signals = supervised_signals();
  const timespec limit{0, from_ms(ms) / 1ns};
  const int number = ::sigtimedwait(&signals, nullptr, &limit);
  if (number == SIGTERM || number == SIGINT) return stop();
  if (number == SIGHUP) {
    reopen_log();
    for (const Process& process : processes_) process.server.signal(SIGHUP);
  }
  return std::nullopt;
}

ExitCode Machine::stop() {
  if (figures_) figures_->set_ready(0, false);
  ExitCode end = ExitCode::kOk;
  const auto stop_all = [&end](auto&& some) {
    const int64_t deadline_ms = machine_now_ms() + kLongestStopMs;
    for (const Process& process : some) process.server.signal(SIGTERM);
    for (Process& process : some) {
      while (process.server.pid() != 0 && machine_now_ms() < deadline_ms) {
        const std::optional<ChildServer::Exit> exit = process.server.exited();
        if (!exit) ::poll(nullptr, 0, kStartPollMs);
        if (exit && ExitCode{exit->code} == ExitCode::kIoError) end = ExitCode::kIoError;
      }
      process.server.kill();
    }
  };
  if (figures_) figures_->set_phase(MachineFigures::Phase::kStopping);
  stop_all(processes_ | std::views::drop(1));
  stop_all(processes_ | std::views::take(1));
  return end;
}

Result<ExitCode> run_machine(const Options& options, const OnReady& on_ready) {
  const sigset_t signals = supervised_signals();
  ::sigprocmask(SIG_BLOCK, &signals, nullptr);
  Machine machine;
  const std::string directory = stores_in(options.data_dir, options.machine_processes);
  if (const Status planned = machine.plan(options, directory); !planned.ok()) return planned;
  if (const std::optional<ExitCode> end = machine.start()) return *end;
  log_info("listening",
           {{"resp", machine.address().to_string()}, {"processes", options.machine_processes}});
  if (options.http_port != 0) {
    const Address http = local_address_of(options.http_bind, options.http_port);
    log_info("listening", {{"dashboard", "http://" + http.to_string() + "/"}});
  }
  on_ready({machine.address()});
  return machine.watch();
}

}  // namespace holdfast

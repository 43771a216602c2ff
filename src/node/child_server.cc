// See child_server.h.
#include "node/child_server.h"

#include <poll.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>

#include "base/log.h"
#include "base/log_hook.h"
#include "base/random.h"
#include "base/sha.h"
#include "node/exit_codes.h"
#include "node/machine/machine_node.h"
#include "node/memory.h"

namespace holdfast {
namespace {

void close_inherited_files() {
  constexpr int kFirst = STDERR_FILENO + 1;
  constexpr int kCloseRange = 436;  // close_range(2), since Linux 5.9, on every architecture
  if (::syscall(kCloseRange, kFirst, ~0U, 0) == 0) return;
  constexpr int kMostFiles = 4096;  // far more than a parent opens
  for (int fd = kFirst; fd < kMostFiles; ++fd) ::close(fd);
}

void restore_signals() {
  for (const int number : {SIGTERM, SIGINT}) std::signal(number, SIG_DFL);
  // SIGHUP must not end a server that has yet to install its handler.
  for (const int number : {SIGHUP, SIGPIPE, SIGTTOU}) std::signal(number, SIG_IGN);
  sigset_t none;
  sigemptyset(&none);
  ::sigprocmask(SIG_SETMASK, &none, nullptr);
}

}  // namespace

std::string ChildServer::Exit::text() const {
  return signal != 0 ? "signal " + std::to_string(signal) : "exit code " + std::to_string(code);
}

Status ChildServer::start() {
  HF_ASSERT(pid_ == 0 && serve != nullptr);
  std::array<int, 2> output{};
  if (::pipe(output.data()) != 0) return Status::from_errno("start " + name_, errno);
  std::signal(SIGCHLD, SIG_DFL);  // if it were ignored, the kernel would discard exit codes
  std::fflush(nullptr);           // or the child would print buffered text a second time
  const pid_t parent = ::getpid();
  const pid_t child = ::fork();
  if (child == 0) run_child(parent, output[1]);
  const Status started = child < 0 ? Status::from_errno("start " + name_, errno) : Status();
  ::close(output[1]);
  output_ = output[0];
  if (started.ok()) {
    pid_ = child;
  } else {
    close_output();
  }
  return started;
}

// Leaves by _exit(): the destructors on the stack belong to the parent.
void ChildServer::run_child(pid_t parent, int output) {
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (::getppid() != parent) ::_exit(0);  // the parent died before the line above
  ::prctl(PR_SET_NAME, ("holdfast-" + std::to_string(options_.cluster_node)).c_str());
  ::setpgid(0, 0);
  restore_signals();
  memory_after_fork();
  ::unsetenv("NOTIFY_SOCKET");  // only the parent reports to the service manager
  ::dup2(output, STDOUT_FILENO);
  (void)configure_log({});  // closes the parent's log file while its descriptor is still valid
  close_inherited_files();
  if (options_.machine_processes > 1) set_log_process(name_);
  if (machine != nullptr) {
    set_log_details(std::bind_front(&MachineFigures::is_routine, machine->figures));
  }
  if (const Status logging = configure_log(options_.log); !logging.ok()) {
    log_error("not started", {{"reason", logging.message()}});
    ::_exit(static_cast<int>(ExitCode::kUnavailable));
  }
  ::_exit(serve(*this));
}

// The ready line is the first thing that a server writes to standard output.
bool ChildServer::is_ready(int wait_ms) {
  pollfd output{output_, POLLIN, 0};
  if (output_ >= 0 && ::poll(&output, 1, wait_ms) > 0) {
    ready_ = (output.revents & POLLIN) != 0;
    close_output();
  }
  return ready_;
}

std::optional<ChildServer::Exit> ChildServer::exited() {
  return pid_ == 0 ? std::nullopt : reap(WNOHANG);
}

void ChildServer::signal(int number) const {
  if (pid_ != 0) ::kill(pid_, number);
}

ChildServer::Exit ChildServer::wait() {
  HF_ASSERT(pid_ != 0);
  while (true) {
    if (const std::optional<Exit> exit = reap(0)) return *exit;
  }
}

void ChildServer::kill() {
  if (pid_ == 0) return;
  signal(SIGKILL);
  wait();
}

std::optional<ChildServer::Exit> ChildServer::reap(int flags) {
  int status = 0;
  if (::waitpid(pid_, &status, flags) != pid_) return std::nullopt;
  pid_ = 0;
  ready_ = false;
  close_output();
  return WIFSIGNALED(status) ? Exit{.signal = WTERMSIG(status)} : Exit{.code = WEXITSTATUS(status)};
}

void ChildServer::close_output() {
  if (output_ >= 0) ::close(std::exchange(output_, -1));
}

std::string random_secret() {
  std::array<uint8_t, 32> bytes{};
  secure_bytes(bytes.data(), bytes.size());
  return to_hex(bytes);
}

}  // namespace holdfast

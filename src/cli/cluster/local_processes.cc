// See local_processes.h.
#include "cli/cluster/local_processes.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <spawn.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "base/process.h"
#include "base/text/parse_number.h"
#include "cli/wait.h"

namespace holdfast {
namespace {

// Starts a program in a session of its own, and appends all that it prints to a file. Its
// environment also has `variable`, unless that is empty.
Result<pid_t> spawn_detached(std::vector<std::string> words, std::string variable,
                             const std::string& output) {
  std::vector<char*> argv, envp;
  for (char** each = environ; *each != nullptr; ++each) envp.push_back(*each);
  if (!variable.empty()) envp.push_back(variable.data());
  envp.push_back(nullptr);
  for (std::string& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  posix_spawn_file_actions_t files;
  ::posix_spawn_file_actions_init(&files);
  ::posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  ::posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, output.c_str(),
                                     O_WRONLY | O_CREAT | O_APPEND, 0666);
  ::posix_spawn_file_actions_adddup2(&files, STDOUT_FILENO, STDERR_FILENO);
  posix_spawnattr_t attributes;
  ::posix_spawnattr_init(&attributes);
  ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID);
  pid_t pid = 0;
  const int error = ::posix_spawn(&pid, argv[0], &files, &attributes, argv.data(), envp.data());
  ::posix_spawnattr_destroy(&attributes);
  ::posix_spawn_file_actions_destroy(&files);
  if (error != 0) return Status::from_errno("start " + words[0], error);
  return pid;
}

// A process that has ended stays in /proc until its parent asks for it. Its files are closed only
// when its last thread has gone.
bool has_ended(pid_t pid) {
  const std::string status = text_of_file(fmt::format("/proc/{}/status", pid));
  const auto says = [&status](const char* line) { return status.find(line) != status.npos; };
  return status.empty() || (says("\nState:\tZ") && says("\nThreads:\t1\n"));
}

}  // namespace

std::string text_of_file(const std::string& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

Status write_text_file(const std::string& path, const std::string& text) {
  const mode_t usual = ::umask(S_IRWXG | S_IRWXO);
  std::ofstream file(path);
  ::umask(usual);
  if (file) (void)::chmod(path.c_str(), S_IRUSR | S_IWUSR);  // It may be from an older release.
  return file << text << std::flush ? Status() : Status::from_errno("write " + path, errno);
}

std::string LocalProcesses::file(LocalNode node, const char* name) const {
  return fmt::format("{}/{}/{}", directory_, node.name(), name);
}

Status LocalProcesses::start(LocalNode node, const LocalLayout& layout,
                             const std::vector<std::string>& settings) {
  std::error_code ignored;  // writing the configuration reports it
  std::filesystem::create_directories(file(node, ""), ignored);
  const Status written =
      write_text_file(file(node, "node.yaml"), layout.configuration(node, file(node, "data")));
  if (!written.ok()) return written;
  std::vector<std::string> words = {program_.empty() ? process_facts().executable : program_,
                                    file(node, "node.yaml")};
  for (const std::string& setting : settings) words.insert(words.end(), {"--set", setting});
  const size_t log_bytes = log(node).size();
  // The program may be 0.3.0, which would refuse this option in its file, but ignores a variable.
  std::string memory;
  if (node.kind != LocalNode::kCoordinator && std::getenv("HOLDFAST_MEMORY_AVAILABLE") == nullptr) {
    memory = fmt::format("HOLDFAST_MEMORY_AVAILABLE={}mb",
                         layout.memory_of(node, process_facts().usable_memory_bytes) >> 20);
  }
  const Result<pid_t> child =
      spawn_detached(std::move(words), std::move(memory), file(node, "log"));
  if (!child.ok()) return child.status();
  started_[node.name()] = {child.value(), log_bytes};
  return write_text_file(file(node, "pid"), fmt::format("{}\n", child.value()));
}

pid_t LocalProcesses::pid(LocalNode node) const {
  if (const auto own = started_.find(node.name()); own != started_.end()) {
    return has_ended(own->second.pid) ? 0 : own->second.pid;
  }
  const std::string text = text_of_file(file(node, "pid"));
  pid_t noted = 0;
  if (parse_number(std::string_view(text).substr(0, text.find('\n')), &noted) != std::errc())
    return 0;
  // Another process may have got the number since.
  const std::string arguments = text_of_file(fmt::format("/proc/{}/cmdline", noted));
  return arguments.find("/" + node.name() + "/node.yaml") == arguments.npos ? 0 : noted;
}

bool LocalProcesses::is_ready(LocalNode node) const {
  const auto own = started_.find(node.name());
  return own == started_.end() ||
         log(node).find("ready: resp=", own->second.log_bytes) != std::string::npos;
}

Status LocalProcesses::end(const std::vector<LocalNode>& nodes, int signal) const {
  std::vector<std::pair<LocalNode, pid_t>> ending;
  for (const LocalNode node : nodes) {
    const pid_t found = pid(node);
    if (found > 0 && ::kill(found, signal) == 0) ending.emplace_back(node, found);
  }
  return Wait("the nodes to stop", {.seconds = 600, .max_pause_ms = 100}).until([&] {
    std::erase_if(ending, [](const auto& each) { return has_ended(each.second); });
    if (ending.empty()) return Status();
    const auto& [node, running] = ending.front();
    return Status::unavailable(fmt::format("{} (pid {}) is still running; see {}", node.name(),
                                           running, file(node, "log")));
  });
}

}  // namespace holdfast

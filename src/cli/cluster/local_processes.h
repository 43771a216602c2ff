// LocalProcesses: starts, finds and ends the processes of a cluster on this machine. They outlive
// the command that starts them, so all that is known of them is in their directories: DIR/NAME has
// the files node.yaml, pid and log, and the node's data.
#pragma once

#include <sys/types.h>

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "cli/cluster/local_layout.h"

namespace holdfast {

// The contents of a file, also of one in /proc; empty if it cannot be read.
std::string text_of_file(const std::string& path);
// Only the owner may read the file, because settings include passwords.
Status write_text_file(const std::string& path, const std::string& text);

class LocalProcesses {
 public:
  // An empty `program` means this one.
  LocalProcesses(std::string directory, std::string program)
      : directory_(std::move(directory)), program_(std::move(program)) {}

  // Each of `settings` is an argument of --set.
  Status start(LocalNode node, const LocalLayout& layout, const std::vector<std::string>& settings);
  // 0 if the node does not run.
  pid_t pid(LocalNode node) const;
  // Whether a node that start() has started has printed its ready line; true for any other.
  bool is_ready(LocalNode node) const;
  // Sends the signal to those that run, and waits until their ports and files are free.
  Status end(const std::vector<LocalNode>& nodes, int signal) const;
  std::string log(LocalNode node) const { return text_of_file(file(node, "log")); }

 private:
  struct Started {
    pid_t pid;
    size_t log_bytes;  // before the start
  };

  std::string file(LocalNode node, const char* name) const;

  const std::string directory_, program_;
  std::map<std::string, Started> started_;
};

}  // namespace holdfast

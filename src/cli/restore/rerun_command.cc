// See rerun_command.h.
#include "cli/restore/rerun_command.h"

#include "base/text/shell_word.h"
#include "cli/backup/moment.h"

namespace holdfast {

std::vector<std::string> added_by_rerun(const RestoreCommand& command, int64_t moment_ms,
                                        bool clears) {
  std::vector<std::string> words;
  if (command.entry == 0 && command.moment.empty()) words = {"--to", moment_text(moment_ms)};
  if (clears && !command.exact) words.emplace_back("--exact");
  if (!clears && !command.replace && !command.missing) words.emplace_back("--missing");
  return words;
}

std::string rerun_command(const RestoreCommand& command, int64_t moment_ms, bool clears) {
  const ServerChoice& server = command.server;
  std::string line = "holdfast restore " + shell_word(command.directory);
  const auto flag = [&line](bool is_set, const std::string& name) {
    if (is_set) line += " " + name;
  };
  const auto option = [&flag](const std::string& name, const std::string& value) {
    flag(!value.empty(), name + (value.starts_with('-') ? "=" : " ") + shell_word(value));
  };
  option("--host", server.host);
  option("--port", std::to_string(server.port));
  option("--user", server.user);
  flag(server.tls, "--tls");
  option("--cacert", server.ca_file);
  flag(!server.check_names, "--no-check-names");
  option("--cert", server.cert_file);
  option("--key", server.key_file);
  if (command.entry != 0) option("--entry", std::to_string(command.entry));
  if (command.entry == 0) option("--to", moment_text(moment_ms));
  for (const std::string& pattern : command.patterns) option("--match", pattern);
  line += clears ? " --exact" : command.replace ? " --replace" : " --missing";
  flag(command.shared, "--shared");
  flag(command.devices, "--devices");
  return line;
}

}  // namespace holdfast

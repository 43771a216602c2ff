// KnownCommands: what a server says of its commands, for completion and `help` at the prompt.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "resp/protocol/resp_client.h"

namespace holdfast {

class KnownCommands {
 public:
  // Takes the answer to COMMAND DOCS, in RESP2.
  void add_docs(const RespValue& docs);
  // Takes the answer to COMMAND, which has only names, from a server that refuses COMMAND DOCS.
  void add_names(const RespValue& commands);
  bool empty() const { return commands_.empty(); }

  // The commands, subcommands or keywords that the last word of `line` can become, in its case.
  std::vector<std::string> completions(std::string_view line) const;
  // The syntax and summary of a command and its subcommands; empty if it is unknown.
  std::string help(const std::string& name) const;

 private:
  struct Entry {
    std::string syntax, summary;
    std::set<std::string> keywords;  // the words that may follow, in lower case
  };

  std::map<std::string, Entry> commands_;  // by names such as "config get"
};

}  // namespace holdfast

// `holdfast rotate`: gives a user a new password beside the old one, and later revokes the old one.
//
// The deployment alone knows how far a rotation has got: one is under way while the user has
// several passwords, of which SHARE ACL ROTATE has added the last. So each step can be killed and
// repeated.
#pragma once

#include <string>

#include "node/exit_codes.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

struct RotateCommand {
  ServerChoice server;
  std::string user = "default";  // whose password changes
  bool revoke = false;
  std::string password_file;  // has the new password; "-" is standard input; empty: one is made
  std::string directory = "holdfast-setup";
  std::string save;       // where the new password goes; empty: the tool chooses
  std::string arguments;  // as they were given, quoted, for the commands that are printed
};

// kUsage: it is refused, and nothing has changed. kUnavailable: it should be run again.
ExitCode run_rotate(const RotateCommand& command);

}  // namespace holdfast

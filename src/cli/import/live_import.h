// `holdfast import URL`: copies a running Redis, follows it, and ends by comparing everything.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "node/exit_codes.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

struct LiveImportOptions {
  ServerChoice source{.source = true};  // how to get in there; the URL says where it is
  std::string master;                   // its name, if the URL is that of a Sentinel
  bool follow = false;
  bool exact = false;  // The target may have keys of its own, which are overwritten or deleted.
  bool scan = false;   // even if the source could be replicated
  bool trust_events = false;  // to name every change, so that the last comparison can be short
  uint64_t bytes_per_second = 64 << 20;  // 0: no limit
  std::vector<std::string> excluded;     // patterns of the keys that are left out
  std::optional<int> timeout;            // as it was given

  // How long any one wait may last; 0: no limit.
  int timeout_s() const { return timeout.value_or(follow ? 0 : 600); }
};

// `db`: only this database, into database 0; -1: those that the URL names, each into its own.
// Gives kOk only if the target was seen to equal the source while no client wrote, and kUnhealthy
// if it differs.
ExitCode run_live_import(const std::string& source_url, int db, const ServerChoice& target,
                         const LiveImportOptions& options);

}  // namespace holdfast

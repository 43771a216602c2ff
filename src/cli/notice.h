// NoticeKeeper: keeps a tool's notice (resp/notices.h) up to date in the deployment that the tool
// works on. The work itself never depends on it, because the user may lack the right.
//
// Threads: one, beside the keeper's own.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "cli/shard_finder.h"
#include "resp/notices.h"

namespace holdfast {

// Sends a NOTICE command to the node that keeps the notices. An error reply becomes its status().
Result<RespValue> ask_notice(ShardFinder& finder, const Credentials& credentials,
                             const std::vector<std::string>& words);

// Keeps the words behind the subcommand, from which a notice makes the command that repeats its
// work. The process's own arguments will not do, because hide_secrets() has overwritten some.
void remember_arguments(std::vector<std::string> arguments);

class NoticeKeeper {
 public:
  // `place` is as it stands on the command line. A repetition needs `repeat_with` as well.
  NoticeKeeper(const ServerChoice& server, std::string_view kind, const std::string& place,
               const std::vector<std::string>& repeat_with = {});
  // Says that the work has stopped, if it has begun and not finished.
  ~NoticeKeeper();
  NoticeKeeper(const NoticeKeeper&) = delete;
  NoticeKeeper& operator=(const NoticeKeeper&) = delete;

  // Names a further server of the same deployment.
  void add_server(const Address& server);
  // Call this before the first change. Further calls do nothing.
  void begin();
  // A backup can be restored to this moment. It is reported at once.
  void reach(int64_t moment_ms);
  // Takes the notice back, also if an earlier run of the same work has left it.
  void finish();

 private:
  Status send(const std::vector<std::string>& words);
  Status report(bool goes_on);
  void renew(Status last);
  void stop_renewing();

  std::optional<ShardFinder> finder_;  // absent if the tool cannot log in either
  Credentials credentials_;
  bool warned_ = false;
  std::thread renewing_;

  std::mutex mutex_;
  std::condition_variable woken_;
  Notice notice_;
  bool has_news_ = false, stops_ = false;
};

}  // namespace holdfast

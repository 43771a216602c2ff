// DocumentComparison: which documents and Bloom filters differ between a source and the server that
// replicates it. A source sends its commands as its clients gave them, and the modules of Redis
// and Valkey do not agree with each other, or with Holdfast, on what each of them does.
//
// All keys are compared while clients write. A key that seems to differ is only a *doubt*, because
// the replica may have been behind. The few doubts are decided while writes are paused.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "cli/value_comparison.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {

class DocumentComparison {
 public:
  // `catch_up` returns when the replica has all that was written before the call. find_doubts()
  // calls it before each further look at a key, and otherwise once a second.
  explicit DocumentComparison(std::function<Status()> catch_up) : catch_up_(std::move(catch_up)) {}

  // Makes connections of its own, because it selects databases and may leave replies unread.
  Status find_doubts(const ServerChoice& source, const ServerChoice& replica);
  // Names the first doubts that differ, in a line each; empty if none does.
  // REQUIRES: find_doubts() has succeeded, and the replica has all that the source has.
  Result<std::string> differences();

 private:
  Result<std::vector<std::string>> types_of_source();
  Status select(int db);
  Status scan(int db, const std::string& type);
  Status look_at(int db, std::vector<std::string> keys, bool values);

  const std::function<Status()> catch_up_;
  MonoTime caught_up_at_;
  std::unique_ptr<RespClient> source_, replica_;
  std::optional<ValueComparison> values_;
  std::map<int, std::set<std::string>> doubts_;  // by database
  size_t doubt_count_ = 0;
  uint64_t doubt_bytes_ = 0;  // that both servers have sent for the last looks at them
};

}  // namespace holdfast

// KnownServers: the servers of one deployment that a tool has been given or has heard of. A tool
// finds a node by asking them in turn, so it goes on working when the first one fails.
//
// Threads: any.
#pragma once

#include <functional>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/net/net.h"
#include "base/status.h"

namespace holdfast {

class KnownServers {
 public:
  explicit KnownServers(const Address& first) : servers_{first} {}

  void add(const Address& server);
  // Moves the first server to the end, because its answers may be out of date.
  void rotate();

  // Calls `ask` with one server after another until it succeeds, beginning with the server that
  // answered last. `ask` may add servers. If all fail, the error is a denial or else the first one.
  template <typename T>
  Result<T> ask_any(const std::function<Result<T>(const Address&)>& ask) {
    Status problem;
    std::set<std::string> asked;
    while (const std::optional<Address> server = next(&asked)) {
      Result<T> answer = ask(*server);
      if (answer.ok()) {
        prefer(*server);
        return answer;
      }
      if (problem.ok() || answer.status().code() == Code::kDenied) problem = answer.status();
    }
    return problem;
  }

 private:
  std::optional<Address> next(std::set<std::string>* asked);
  void prefer(const Address& server);

  std::mutex mutex_;
  std::vector<Address> servers_;  // never empty
};

}  // namespace holdfast

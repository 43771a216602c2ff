// CommandLog: the last commands whose time, request or reply reached a threshold, newest first
// (SLOWLOG, COMMANDLOG). Passwords are left out. As in Redis, an entry keeps 32 arguments of 128
// bytes.
#pragma once

#include <cstdint>
#include <deque>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast {

struct CommandLogEntry {
  uint64_t id;
  int64_t wall_seconds;
  int64_t amount;  // microseconds or bytes
  std::vector<std::string> args;
  std::string client_address;
  std::string client_name;
};

class CommandLog {
 public:
  // `threshold` < 0: nothing is logged.
  void record(std::span<const std::string_view> args, int64_t wall_seconds, int64_t amount,
              int64_t threshold, uint64_t max_len, std::string_view address, std::string_view name);
  void trim(uint64_t max_len);
  void clear() { entries_.clear(); }
  const std::deque<CommandLogEntry>& entries() const { return entries_; }

 private:
  static constexpr size_t kMaxArgs = 32;
  static constexpr size_t kMaxArgBytes = 128;

  std::deque<CommandLogEntry> entries_;  // newest first
  uint64_t next_id_ = 0;
};

struct CommandLogs {
  CommandLog slow, large_requests, large_replies;
};

// The size of a request as a client library sends it.
inline uint64_t encoded_bytes(std::span<const std::string_view> args) {
  const auto count_line = [](size_t count) {
    uint64_t bytes = 4;
    for (; count >= 10; count /= 10) ++bytes;
    return bytes;
  };
  uint64_t bytes = count_line(args.size());
  for (const std::string_view arg : args) bytes += count_line(arg.size()) + arg.size() + 2;
  return bytes;
}

// The size of the request, if that may reach `threshold`; otherwise 0.
inline int64_t request_bytes(std::span<const std::string_view> args, int64_t threshold) {
  constexpr size_t kMostFraming = 32;  // of one argument, or of the request
  size_t bytes = kMostFraming;
  for (const std::string_view arg : args) bytes += arg.size() + kMostFraming;
  if (threshold < 0 || bytes < static_cast<size_t>(threshold)) return 0;
  return static_cast<int64_t>(encoded_bytes(args));
}

}  // namespace holdfast

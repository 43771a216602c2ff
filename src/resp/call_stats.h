// CallStats: how often each command was called, how long that took, and which errors were answered,
// since the start or CONFIG RESETSTAT. Of a server, or of a gateway.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/metrics.h"
#include "resp/command_table.h"

namespace holdfast {

class CallStats {
 public:
  struct OfCommand {
    uint64_t calls = 0;
    uint64_t nanoseconds = 0;
    uint64_t rejected = 0;               // refused before it ran
    uint64_t failed = 0;                 // ran and answered an error
    std::unique_ptr<Histogram> latency;  // made at the first call
  };

  explicit CallStats(const CommandTable& table) : commands_(table.id_count()) {}

  OfCommand& of(const Command& command) { return commands_[command.id]; }
  const OfCommand& of(const Command& command) const { return commands_[command.id]; }
  // Counts calls of the command, each of which took so long.
  void ran(const Command& command, Duration took, uint64_t times = 1) {
    const auto nanoseconds = static_cast<uint64_t>(took / 1ns);
    OfCommand& stats = of(command);
    stats.calls += times;
    stats.nanoseconds += nanoseconds * times;
    if (stats.latency == nullptr) stats.latency = std::make_unique<Histogram>();
    stats.latency->record(nanoseconds, times);
  }

  // An error reply whose first word that was.
  void count_error(const std::string& code) {
    ++error_replies_;
    if (errors_.size() < kMostCodes || errors_.contains(code)) ++errors_[code];
  }
  uint64_t error_replies() const { return error_replies_; }
  const std::map<std::string, uint64_t>& errors() const { return errors_; }

 private:
  static constexpr size_t kMostCodes = 128;

  std::vector<OfCommand> commands_;  // by Command::id
  uint64_t error_replies_ = 0;
  std::map<std::string, uint64_t> errors_;
};

}  // namespace holdfast

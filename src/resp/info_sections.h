// Sections of INFO that a server and a gateway have alike, as Redis's tools read them.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

#include "base/process.h"
#include "front/call_stats.h"
#include "front/clients.h"

namespace holdfast {

// Sections of "name:value" lines.
class InfoText {
 public:
  void section(std::string_view title);
  void line(std::string_view name, std::string_view value) {
    text_.append(name).append(":").append(value).append("\r\n");
  }
  template <typename N>
  void number(std::string_view name, N value) {
    line(name, std::to_string(value));
  }
  void real(std::string_view name, double value, int digits = 2) {
    line(name, fixed(value, digits));
  }
  // Fields of Redis's for what does not exist here, and so never happens.
  void zeros(std::initializer_list<std::string_view> names) {
    for (const std::string_view name : names) line(name, "0");
  }
  void bytes(std::string_view name, uint64_t value);  // and in a form for people
  void raw(std::string_view lines) { text_.append(lines); }
  static std::string fixed(double value, int digits);
  std::string take() { return std::move(text_); }

 private:
  std::string text_;
};

struct InfoServer {
  const Clients& clients;
  const ProcessFacts& process;
  std::string_view run_id;
  int64_t start_wall_ms = 0;
  bool cluster = false;
  std::string_view role;  // of the process: "storage", "gateway"
};
void server_section(const InfoServer& server, InfoText& text);

struct InfoClients {
  uint64_t blocked = 0, with_timeout = 0, tracking = 0, listening = 0;
  uint64_t blocking_keys = 0, blocking_keys_or_gone = 0;
  size_t largest_input = 0, largest_output = 0;  // buffers of one client

  void add_buffers(const ClientConn& client);
};
void clients_section(const Clients& clients, const InfoClients& counts, InfoText& text);

struct InfoStats {
  uint64_t commands = 0;
  uint64_t expired_keys = 0, evicted_keys = 0, keyspace_hits = 0, keyspace_misses = 0;
  uint64_t unexpected_errors = 0;
  uint64_t kept_targets = 0;  // connections for the next MIGRATE
  uint64_t channels = 0, patterns = 0, shard_channels = 0;
  uint64_t tracked_keys = 0, tracked_items = 0, tracked_prefixes = 0;
  uint64_t denied_auth = 0, denied_command = 0, denied_key = 0, denied_channel = 0;
};
void stats_section(const Clients& clients, const CallStats& calls, const InfoStats& stats,
                   InfoText& text);

void cpu_section(const ProcessUsage& usage, InfoText& text);
void modules_section(InfoText& text);
void commandstats_section(const CommandTable& table, const CallStats& calls, InfoText& text);
void errorstats_section(const CallStats& calls, InfoText& text);
void latencystats_section(const CommandTable& table, const CallStats& calls, InfoText& text);

// Whether a section was asked for: by its name, or by "default", "all" or "everything".
bool info_wanted(std::string_view section, bool in_default, bool in_all,
                 const std::vector<std::string_view>& asked);

}  // namespace holdfast

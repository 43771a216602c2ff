// See status_command.h.
#include "cli/status/status_command.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <sstream>

#include "base/net/net.h"
#include "base/text/escape.h"
#include "base/text/json_writer.h"
#include "cli/shard_finder.h"
#include "cli/status/cluster_survey.h"
#include "cli/status/group_status.h"
#include "cli/upgrade_command.h"
#include "node/exit_codes.h"
#include "node/info_reply.h"
#include "resp/protocol/resp_client.h"
#include "server/metrics/info_sections.h"
#include "server/metrics/remedies.h"

namespace holdfast {
namespace {

// A number as JSON has it, of a field that never is anything else.
bool is_figure(std::string_view name, std::string_view value) {
  constexpr size_t kMostDigits = 20;
  if (name == "redis_git_sha1" || name == "redis_build_id" || name == "identity") return false;
  if (value.starts_with('-')) value.remove_prefix(1);
  const size_t point = std::min(value.find('.'), value.size());
  const auto is_digits = [](std::string_view text) {
    return !text.empty() && text.find_first_not_of("0123456789") == std::string_view::npos;
  };
  return value.size() <= kMostDigits && is_digits(value.substr(0, point)) &&
         (point == value.size() || is_digits(value.substr(point + 1))) &&
         (point == 1 || value[0] != '0');
}

// Connects to the node to which a gateway forwards, if `info` is a gateway's. A single server's
// gateway reports store_format itself, so the password need not go to a second address.
bool connect_behind_gateway(std::string_view info, RespClient& node) {
  constexpr std::string_view kAddress = "address=";
  const std::string_view row = info_field(info, "gateway_node0");
  if (!row.starts_with(kAddress) || !info_field(info, "store_format").empty()) return false;
  const Result<Address> at = Address::parse(row.substr(0, row.find(',')).substr(kAddress.size()));
  return at.ok() && node.connect(at.value()).ok();
}

// Empty unless the server replicates another one by REPLICAOF.
std::string source_line(std::string_view info) {
  if (info_field(info, "master_sync_left_out").empty()) return {};
  const std::string_view lag = info_field(info, "master_lag_seconds");
  const bool copies = info_field(info, "master_sync_in_progress") == "1";
  return fmt::format(
      "source    host {}, port {}, link {}, seconds behind {}{}\n", info_field(info, "master_host"),
      info_field(info, "master_port"), info_field(info, "master_link_status"),
      lag.empty() || lag == "-1" ? "unknown" : lag, copies ? ", a full copy is under way" : "");
}

// A server of several processes is a cluster inside, which its user need not know.
bool has_several_processes(RespClient& server) {
  const Result<RespValue> told = server.ask_ok({"CONFIG", "GET", "machine.processes"});
  return told.ok() && told.value().elements.size() == 2 && told.value().elements[1].text != "1";
}

std::string with_remedies(const std::vector<Problem>& problems, bool colours) {
  constexpr size_t kColumns = 100;
  std::string out = problems.empty() ? format_problems({}, colours) : "";
  for (const Problem& problem : problems) {
    out += format_problems({problem}, colours);
    std::string line = "  ->";
    std::istringstream words{std::string(remedy_for(problem))};
    for (std::string word; words >> word;) {
      if (line.size() + word.size() >= kColumns) out += std::exchange(line, "    ") + "\n";
      line.append(" ").append(word);
    }
    out += line + "\n";
  }
  return out;
}

}  // namespace

std::string format_status(std::string_view info) {
  std::string out;
  // `shown`: fields of INFO, each with its label.
  const auto topic = [&](std::string_view name,
                         const std::vector<std::pair<const char*, const char*>>& shown) {
    std::string line;
    for (const auto& [field, label] : shown) {
      const std::string_view value = info_field(info, field);
      if (!value.empty()) line += fmt::format("{}{} {}", line.empty() ? "" : ", ", label, value);
    }
    if (!line.empty()) out += fmt::format("{:<9} {}\n", name, line);
  };
  topic("server", {{"holdfast_version", "version"},
                   {"role", "role"},
                   {"process_id", "pid"},
                   {"uptime_in_seconds", "up seconds"}});
  out += source_line(info);
  topic("clients", {{"connected_clients", "connected"},
                    {"blocked_clients", "blocked"},
                    {"maxclients", "at most"},
                    {"rejected_connections", "refused"}});
  topic("memory", {{"used_memory_human", "used"},
                   {"used_memory_peak_human", "peak"},
                   {"used_memory_rss_human", "of the process"},
                   {"maxmemory_human", "limit"}});
  topic("commands", {{"total_commands_processed", "done"},
                     {"instantaneous_ops_per_sec", "a second"},
                     {"total_error_replies", "errors"}});
  topic("data", {{"engine", "engine"},
                 {"durability", "durability"},
                 {"loading", "loading"},
                 {"expired_keys", "expired"}});
  topic("reads", {{"keyspace_hits", "hits"}, {"keyspace_misses", "misses"}});
  for (int db = 0; db < kDbCount; ++db) {
    const std::string_view value = info_field(info, "db" + std::to_string(db));
    if (!value.empty()) out += fmt::format("db{:<7} {}\n", db, value);
  }
  return out;
}

std::string info_json(std::string_view info, bool typed) {
  std::string out = "{";
  for (const auto& [name, value] : info_fields(info)) {
    if (out.size() > 1) out += ',';
    append_json_string(out, name);
    out += ':';
    if (typed && is_figure(name, value)) {
      out += value;
    } else {
      append_json_string(out, value);
    }
  }
  return out + "}";
}

int run_status(const StatusCommand& command) {
  const auto connected = connect_to(command.server);
  Result<RespValue> info = connected.ok() ? connected.value()->ask({"INFO"}) : connected.status();
  if (info.ok() && info.value().error()) info = Status::unavailable(info.value().text);
  if (!info.ok()) {
    std::fprintf(stderr, "holdfast: status: %s\n", info.status().message().c_str());
    return static_cast<int>(ExitCode::kUnavailable);
  }
  RespClient& client = *connected.value();
  const Result<ClusterStatus> cluster = ask_cluster(client);
  std::vector<Problem> problems =
      cluster.ok() ? cluster.value().problems : info_problems(info.value().text);
  const std::string& text = info.value().text;
  std::vector<std::string> notes;
  if (cluster.ok()) notes = cluster.value().notes;
  std::vector<NodeRelease> releases;
  if (cluster.ok()) releases = cluster.value().releases;
  std::optional<GroupStatus> group;
  if (cluster.status().code() == Code::kNotFound) {
    ask_group(client, &problems, &notes, &releases);
    // A gateway of its own hears only the primary of a group, and the other members may know more.
    RespClient behind(client.credentials());
    const bool is_gateway = connect_behind_gateway(text, behind);
    if (is_gateway && problems.empty()) {
      releases.clear();
      ask_group(behind, &problems, &notes, &releases);
    }
    if (is_gateway && releases.empty()) {
      const Result<RespValue> own = behind.ask_ok({"INFO"});
      if (own.ok()) releases.push_back(release_in_info("server", own.value().text));
    }
    group = ask_group_status(is_gateway ? behind : client);
    // A learner that has all data is no problem to itself or its primary, but has no vote yet.
    for (size_t i = 0; group && problems.empty() && i < group->members.size(); ++i) {
      if (group->members[i].role != "learner") continue;
      const std::string node = "node " + std::to_string(group->members[i].node);
      problems.push_back(
          {"behind " + node, node + " of this group is still catching up: stop no other member"});
    }
  } else if (!cluster.ok()) {
    problems.push_back(
        {"silent", "the cluster does not say how it is: " + cluster.status().message()});
  } else {
    // The cluster does not ask a gateway, nor a node that it refuses or takes for down.
    for (const Problem& own : info_problems(text)) {
      const auto tells = [&own](const Problem& each) { return each.text.ends_with(own.text); };
      if (std::ranges::none_of(problems, tells)) problems.push_back(own);
    }
  }
  // A node that is starting has not looked for problems yet, and others may be starting too.
  if (problems.empty() && info_field(text, "loading") == "1") {
    problems.push_back({"loading", "this server is still loading its data"});
  }
  if (notes.empty()) notes = info_list(text, "note");
  if (releases.empty()) releases.push_back(release_in_info("server", text));
  if (command.json) {
    // "server" has had texts only since its first version: scripts compare them.
    const auto list = [](const std::vector<std::string>& texts) {
      JsonWriter listed;
      listed.list(texts, [&listed](const std::string& each) { listed.value(each); });
      return listed.take();
    };
    std::vector<std::string> told, remedies;
    for (const Problem& problem : problems) {
      told.push_back(problem.text);
      remedies.emplace_back(remedy_for(problem));
    }
    std::string out = "{\"server\":" + info_json(text, false) +
                      ",\"info\":" + info_json(text, true) + ",\"problems\":" + list(told);
    if (!remedies.empty()) out += ",\"remedies\":" + list(remedies);
    out += ",\"upgrade\":" + releases_json(releases);
    if (group) out += ",\"group\":" + group_json(*group);
    if (!notes.empty()) out += ",\"notes\":" + list(notes);
    if (cluster.ok()) out += ",\"cluster\":" + cluster_json(cluster.value());
    std::printf("%s}\n", out.c_str());
  } else {
    const bool colours = ::isatty(STDOUT_FILENO) != 0;
    std::string out = group ? format_group(*group) + "\n" : "";
    if (cluster.ok() && has_several_processes(client)) {
      releases = {std::ranges::max(releases, {}, &NodeRelease::format)};
      releases[0].who = "server";
    } else if (cluster.ok()) {
      out += format_cluster(cluster.value(), colours) + "\n";
    }
    out += format_status(text);
    // Of a standby group, only the primary is connected to the source.
    if (group && source_line(text).empty()) out += source_line(group->primary_info);
    out += format_releases(releases) + "\n";
    for (const std::string& note : notes) out += note + "\n";
    std::fputs((out + with_remedies(problems, colours)).c_str(), stdout);
  }
  return static_cast<int>(problems.empty() ? ExitCode::kOk : ExitCode::kUnhealthy);
}

}  // namespace holdfast

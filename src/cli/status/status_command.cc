// See status_command.h.
#include "cli/status/status_command.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <sstream>

#include "base/clock.h"
#include "base/net/net.h"
#include "base/text/escape.h"
#include "base/text/json_writer.h"
#include "base/text/parse_number.h"
#include "base/text/shell_word.h"
#include "cli/known_servers.h"
#include "cli/status/differences.h"
#include "cli/status/this_machine.h"
#include "cli/survey/node_health.h"
#include "cli/tool_output.h"
#include "cli/upgrade_command.h"
#include "node/dashboard/verdict.h"
#include "node/exit_codes.h"
#include "node/info_reply.h"
#include "resp/protocol/resp_client.h"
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

// All that `status` has learned.
struct Diagnosis {
  Survey survey;
  std::string asked, info;        // a server's address, and its INFO
  std::string primary_info = {};  // of a group
  Reach reach = {};
};

Result<Diagnosis> diagnose_at(const Address& server, const Credentials& credentials) {
  const auto client = connect_to(server, credentials);
  const Result<RespValue> info = client.ok() ? client.value()->ask({"INFO"}) : client.status();
  if (!info.ok()) return info.status();
  if (info.value().error()) return Status::denied(info.value().text);
  Result<Survey> survey = take_survey(server, credentials, Survey::Depth::kWhole);
  if (!survey.ok()) return survey.status();
  Diagnosis found{std::move(survey.value()), server.to_string(), info.value().text};
  found.primary_info =
      add_health(found.asked, found.info, health_asker(credentials), &found.survey);
  MoreStatus& more = *found.survey.all.more;
  if (more.kind == "cluster") {
    (void)parse_number(told_setting(*client.value(), "machine.processes"), &more.processes);
  }
  if (more.processes <= 1) note_differences(credentials, &found.survey.all);
  more.is_standby = !source_line(found.info).empty() || !source_line(found.primary_info).empty();
  more.wall_ms = RealClock().wall_ms();
  found.reach.from_init =
      more.kind != "server" && is_from_init(told_setting(*client.value(), "data.dir"));
  return found;
}

// `machine` is null unless its other nodes may be asked in place of the one here.
Result<Diagnosis> diagnose(const ServerChoice& server, const ThisMachine* machine) {
  const Result<Credentials> credentials = server.credentials();
  if (!credentials.ok()) return credentials.status();
  KnownServers known(Address::tcp(std::string(without_brackets(server.host)), server.port));
  for (size_t i = 0; machine != nullptr && i < machine->peers().size(); ++i) {
    known.add(Address::tcp(machine->peers()[i].host, machine->peers()[i].resp_port));
  }
  return known.ask_any<Diagnosis>(
      [&](const Address& at) { return diagnose_at(at, credentials.value()); });
}

// When no node answers, the files still say which should.
StatusVerdict verdict_on_silence(const ThisMachine& machine) {
  ClusterStatus all;
  all.more.emplace().kind = machine.is_in_cluster() ? "cluster" : "group";
  all.problems = {{"no-primary", "no node answers, so nothing more is known"}};
  std::vector<ClusterStatus::Node>& peers =
      machine.is_in_cluster() ? all.more->coordinators : all.nodes;
  for (const GroupMember& peer : machine.peers()) {
    peers.emplace_back(configured_node(peer)).state = "down";
  }
  if (machine.is_in_cluster()) {
    const Address own = Address::tcp(machine.host(), machine.node.resp_port);
    all.nodes = {{machine.node.cluster_node, "down", own.to_string()}};
  }
  StatusVerdict verdict = judge(all, {.from_init = true, .own_host = machine.host()});
  verdict.restore = "unknown";
  return verdict;
}

// Returns the flags by which another tool logs in as this one has.
std::string login_flags(const ServerChoice& server) {
  std::string flags = server.tls ? " --tls" : "";
  if (!server.check_names) flags += " --no-check-names";
  for (const auto& [flag, value] : {std::pair{"user", server.user},
                                    {"cacert", server.ca_file},
                                    {"cert", server.cert_file},
                                    {"key", server.key_file}}) {
    if (!value.empty()) flags += fmt::format(" --{} {}", flag, shell_word(value));
  }
  return flags;
}

std::string advice_lines(const std::string& advice) {
  constexpr size_t kColumns = 100;
  std::string out, line = "  ->";
  std::istringstream words(advice);
  for (std::string word; words >> word;) {
    if (line.size() + word.size() >= kColumns) out += std::exchange(line, "    ") + "\n";
    line.append(" ").append(word);
  }
  return advice.empty() ? "" : out + line + "\n";
}

// Red if it is `bad`, and else green.
std::string painted(const std::string& text, bool bad, bool colours) {
  if (!colours) return text;
  return (bad ? "\033[31m" : "\033[32m") + text + "\033[0m";
}

std::string or_dash(int64_t number) { return number < 0 ? "-" : std::to_string(number); }

// A line of a group's table. Only the primary knows the figures, which are negative otherwise.
struct MemberRow {
  std::string_view role;
  int64_t behind = -1;  // committed entries that are not on the member's disk
  int64_t silent_ms = -1;

  MemberRow(const Roster& group, const Roster::Member& member)
      : role(!member.is_connected           ? "down"
             : member.node == group.primary ? "primary"
             : member.votes                 ? "replica"
                                            : "learner") {
    if (!group.is_from_primary) return;
    if (member.durable > 0) behind = std::max<int64_t>(0, group.commit - member.durable);
    silent_ms = member.silent_ms;
  }
};

std::string format_group(const Roster& group) {
  constexpr std::string_view kRow = "{:>5}  {:<9} {:<22} {:>14} {:>10}\n";
  std::string out =
      fmt::format("group     members {}, primary {}\n\n", group.members.size(),
                  group.primary == 0 ? "none" : "node " + std::to_string(group.primary));
  out += fmt::format(kRow, "node", "role", "address", "entries behind", "silent ms");
  for (const Roster::Member& member : group.members) {
    const MemberRow row(group, member);
    out += fmt::format(kRow, member.node, row.role, member.address, or_dash(row.behind),
                       or_dash(row.silent_ms));
  }
  return out;
}

std::string group_json(const Roster& group) {
  JsonWriter json;
  const auto figure = [&json](std::string_view name, int64_t number) {
    if (number < 0) return json.at(name).null();
    json.field(name, number);
  };
  json.object([&] {
    figure("primary", group.primary == 0 ? -1 : group.primary);
    json.at("members").list(group.members, [&](const Roster::Member& member) {
      const MemberRow row(group, member);
      json.object([&] {
        json.field("node", member.node);
        json.field("role", row.role);
        json.field("address", member.address);
        figure("behind", row.behind);
        figure("silent_ms", row.silent_ms);
      });
    });
  });
  return json.take();
}

bool has_group_table(const Survey& survey) {
  return survey.all.more->kind == "group" && !survey.roster.members.empty();
}

std::string format_verdict(const StatusVerdict& verdict, bool colours) {
  const bool serves = verdict.service == StatusVerdict::Service::kAll;
  std::string out =
      fmt::format("serves    {}\ncan lose  {}\nrestore   {}\n\n",
                  painted(verdict.serves, !serves, colours), verdict.can_lose, verdict.restore);
  for (const Cause& cause : verdict.causes) {
    const std::string label = cause.is_notice ? "NOTICE" : "PROBLEM";
    out += painted(cause.title.empty() ? label : fmt::format("{:<9} {}", label, cause.title), true,
                   colours) +
           "\n";
    for (const std::string& report : cause.reports) out += report + "\n";
    out += advice_lines(cause.advice);
    for (const RepairStep& step : cause.steps) {
      out += advice_lines(step.purpose + ":") + "       " + step.command + "\n";
    }
    out += "\n";
  }
  return out;
}

// A terminal shows the end of the output, so the last line points back at the causes.
std::string last_line(const StatusVerdict& verdict, bool colours) {
  if (verdict.causes.empty()) return painted("all is well", false, colours) + "\n";
  const auto notices = std::ranges::count(verdict.causes, true, &Cause::is_notice);
  std::string text;
  for (const auto& [count, what] :
       {std::pair{std::ssize(verdict.causes) - notices, "problem"}, {notices, "notice"}}) {
    if (count == 0) continue;
    text +=
        fmt::format("{}{} {}{}", text.empty() ? "" : " and ", count, what, count > 1 ? "s" : "");
  }
  return painted(text + "; see above for what to do", true, colours) + "\n";
}

std::string diagnosis_text(const Diagnosis& found, const StatusVerdict& verdict, bool colours) {
  const ClusterStatus& all = found.survey.all;
  const bool is_cluster = all.more->kind == "cluster";
  std::string out = format_verdict(verdict, colours);
  std::vector<NodeRelease> releases = all.releases;
  if (has_group_table(found.survey)) out += format_group(found.survey.roster) + "\n";
  if (all.more->processes > 1) {
    // A server of several processes is a cluster inside, which its user need not know.
    releases = {std::ranges::max(releases, {}, &NodeRelease::format)};
    releases[0].who = "server";
  } else if (all.more->kind != "server") {
    if (is_cluster) out += format_cluster(all, colours) + "\n";
    if (info_field(found.info, "holdfast_role") != "gateway") {
      out += fmt::format("asked     {}; the figures below are its own{}\n", found.asked,
                         is_cluster ? ", and count only its share of the keys" : "");
    }
  }
  out += format_status(found.info);
  // Of a standby group, only the primary is connected to the source.
  if (source_line(found.info).empty()) out += source_line(found.primary_info);
  out += format_releases(releases) + "\n";
  for (const std::string& note : all.notes) out += note + "\n";
  return out + last_line(verdict, colours);
}

// "server" has had texts only since its first version: scripts compare them.
std::string diagnosis_json(Diagnosis found, const StatusVerdict& verdict) {
  const auto list = [](const std::vector<std::string>& texts) {
    JsonWriter listed;
    listed.list(texts, [&listed](const std::string& each) { listed.value(each); });
    return listed.take();
  };
  ClusterStatus& all = found.survey.all;
  std::vector<std::string> told, remedies;
  for (const Problem& problem : all.problems) {
    told.push_back(problem.text);
    remedies.emplace_back(remedy_for(problem));
  }
  std::string out = "{\"server\":" + info_json(found.info, false) +
                    ",\"info\":" + info_json(found.info, true) + ",\"problems\":" + list(told);
  if (!remedies.empty()) out += ",\"remedies\":" + list(remedies);
  out += ",\"upgrade\":" + releases_json(all.releases);
  if (has_group_table(found.survey)) out += ",\"group\":" + group_json(found.survey.roster);
  if (!all.notes.empty()) out += ",\"notes\":" + list(all.notes);
  if (all.more->kind == "cluster") {
    all.more.reset();  // Only a dashboard knows all of it.
    out += ",\"cluster\":" + cluster_json(all);
  }
  JsonWriter json;
  write_verdict(verdict, json);
  return out + ",\"verdict\":" + json.take() + "}\n";
}

}  // namespace

std::string format_cluster(const ClusterStatus& cluster, bool colours) {
  std::string out = fmt::format("cluster   revision {}\n", cluster.revision);
  out += fmt::format("\n{:>5}  {:<9} {:<22} {:>9} {:>6} {:>10}\n", "node", "state", "address",
                     "primaries", "copies", "silent ms");
  for (const NodeStatus& node : cluster.nodes) {
    out += fmt::format("{:>5}  {} {:<22} {:>9} {:>6} {:>10}\n", node.id,
                       painted(fmt::format("{:<9}", node.state), node.state == "down", colours),
                       node.address, node.primaries, node.copies, or_dash(node.silent_ms));
  }
  out += fmt::format("\n{:>5}  {:<9} {:>6} {:>8}  {:<24} {}\n", "shard", "view", "epoch", "primary",
                     "copies (entries behind)", "slots");
  for (const ClusterStatus::Shard& shard : cluster.shards) {
    std::string copies;
    for (const ClusterStatus::Copy& copy : shard.copies) {
      copies +=
          fmt::format("{}{} ({})", copies.empty() ? "" : " ", copy.node, or_dash(copy.behind));
    }
    out += fmt::format("{:>5}  {} {:>6} {:>8}  {:<24} {}\n", shard.id,
                       painted(fmt::format("{:<9}", shard.phase), shard.phase != "active", colours),
                       shard.epoch, shard.primary, copies,
                       shard.device.empty() ? shard.slots : shard.device);
  }
  return out;
}

std::string format_status(std::string_view info) {
  std::string out;
  // `shown` has fields of INFO, each with its label. `gloss` explains one of Redis's values.
  const auto topic = [&](std::string_view name,
                         const std::vector<std::pair<const char*, const char*>>& shown,
                         std::string_view gloss = {}) {
    std::string line;
    for (const auto& [field, label] : shown) {
      const std::string_view value = info_field(info, field);
      if (!value.empty()) line += fmt::format("{}{} {}", line.empty() ? "" : ", ", label, value);
    }
    if (!line.empty()) out += fmt::format("{:<9} {}{}\n", name, line, gloss);
  };
  topic("server",
        {{"holdfast_version", "version"},
         {"role", "role"},
         {"process_id", "pid"},
         {"uptime_in_seconds", "up seconds"}},
        info_field(info, "role") == "slave" ? " (a slave is a replica)" : "");
  out += source_line(info);
  topic("clients", {{"connected_clients", "connected"},
                    {"blocked_clients", "blocked"},
                    {"maxclients", "at most"},
                    {"rejected_connections", "refused"}});
  topic("memory",
        {{"used_memory_human", "used"},
         {"used_memory_peak_human", "peak"},
         {"used_memory_rss_human", "of the process"},
         {"maxmemory_human", "limit"}},
        info_field(info, "maxmemory") == "0" ? " (no limit is set)" : "");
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
  const bool colours = ::isatty(STDOUT_FILENO) != 0;
  const Result<ThisMachine> machine = ThisMachine::read();
  const bool is_own =
      !command.has_host && machine.ok() && command.server.host == machine.value().host();
  Result<Diagnosis> taken = diagnose(command.server, is_own ? &machine.value() : nullptr);
  if (!taken.ok()) {
    std::string why = "status: " + taken.status().message();
    if (!command.has_host && machine.status().code() == Code::kDenied) {
      why += ". If this machine is from 'holdfast init', " + machine.status().message();
    }
    if (why.ends_with("certificate has expired")) {
      why +=
          ". If it is from 'holdfast init', run 'holdfast init renew' where you keep "
          "holdfast-setup";
    }
    if (command.has_host && taken.status().code() == Code::kUnavailable) {
      why += ". In a group or cluster, ask another machine with --host";
    }
    if (is_own && !command.json && taken.status().code() == Code::kUnavailable) {
      std::fputs(format_verdict(verdict_on_silence(machine.value()), colours).c_str(), stdout);
      std::fflush(stdout);
    }
    return static_cast<int>(fail(ExitCode::kUnavailable, why));
  }
  Diagnosis& found = taken.value();
  if (machine.ok()) found.reach.own_host = machine.value().host();
  found.reach.flags = login_flags(command.server);
  const StatusVerdict verdict = judge(found.survey.all, found.reach);
  const bool is_well = command.strict ? verdict.causes.empty() : found.survey.all.problems.empty();
  const std::string out = command.json ? diagnosis_json(std::move(found), verdict)
                                       : diagnosis_text(found, verdict, colours);
  std::fputs(out.c_str(), stdout);
  return static_cast<int>(is_well ? ExitCode::kOk : ExitCode::kUnhealthy);
}

}  // namespace holdfast

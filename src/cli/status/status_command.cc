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
#include "cli/shard_finder.h"
#include "cli/status/cluster_survey.h"
#include "cli/status/group_status.h"
#include "cli/status/this_machine.h"
#include "cli/tool_output.h"
#include "cli/upgrade_command.h"
#include "node/dashboard/verdict.h"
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

// Empty if the server does not tell.
std::string told_setting(RespClient& server, const std::string& name) {
  const Result<RespValue> told = server.ask_ok({"CONFIG", "GET", name});
  return told.ok() ? told.value().field(name).text : "";
}

// All that `status` has learned.
struct Survey {
  std::string asked, info;  // a server's address, and its INFO
  ClusterStatus all = {};   // always has `more`
  std::optional<GroupStatus> group = {};
  Reach reach = {};

  bool is_cluster() const { return all.more->kind == "cluster"; }
};

void survey_single(Survey* survey) {
  ClusterStatus& all = survey->all;
  all.more->kind = "server";
  all.nodes = {{0, "up", survey->asked}};
  (void)parse_number(info_field(survey->info, "maxmemory"), &all.nodes[0].memory_limit);
  all.shards = {{.slots = {}, .phase = "active", .write_quorum = 1, .copies = {{0}}}};
}

void survey_group(RespClient& client, Survey* survey) {
  ClusterStatus& all = survey->all;
  ask_group(client, &all);
  // A gateway of its own hears only the primary of a group, and the other members may know more.
  RespClient behind(client.credentials());
  const bool is_gateway = connect_behind_gateway(survey->info, behind);
  if (is_gateway && (all.problems.empty() || all.nodes.empty())) {
    all.releases.clear();
    all.nodes.clear();
    ask_group(behind, &all);
  }
  if (is_gateway && all.releases.empty()) {
    const Result<RespValue> own = behind.ask_ok({"INFO"});
    if (own.ok()) all.releases.push_back(release_in_info("server", own.value().text));
  }
  const auto& group = survey->group = ask_group_status(is_gateway ? behind : client);
  if (!group && all.nodes.empty()) return survey_single(survey);
  all.more->kind = "group";
  add_group(group, client.credentials(), &all);
  // A learner that has all data is no problem to itself or its primary, but has no vote yet.
  for (size_t i = 0; group && all.problems.empty() && i < group->members.size(); ++i) {
    const GroupStatus::Row& member = group->members[i];
    if (member.role == "learner") all.problems.push_back(catching_up(member.node));
  }
}

// A member that was taken out while it was down still counts itself in, and misses a primary. If
// the others have one, and that lacks this member, the survey is taken there instead.
void look_past_former_member(RespClient& client, Survey* survey) {
  const ClusterStatus& all = survey->all;
  if (!survey->group || survey->group->primary != 0 || all.shards.empty()) return;
  int64_t own = 0;
  (void)parse_number(told_setting(client, "cluster.node"), &own);
  const auto row = std::ranges::find(survey->group->members, own, &GroupStatus::Row::node);
  const auto leader = std::ranges::find(all.nodes, all.shards[0].primary, &ClusterStatus::Node::id);
  if (row == survey->group->members.end() || leader == all.nodes.end()) return;
  const Result<Address> at = Address::parse(leader->address);
  RespClient primary(client.credentials());
  if (!at.ok() || !primary.connect(at.value()).ok()) return;
  const std::optional<GroupStatus> group = ask_group_status(primary);
  if (!group || std::ranges::count(group->members, own, &GroupStatus::Row::node) > 0) return;
  survey->all = {};
  survey->all.more.emplace();
  survey_group(primary, survey);
  survey->all.problems.push_back(
      {fmt::format("retired node {}", own),
       fmt::format("node {} ({}) is no longer a member, but is running again", own,
                   survey->asked)});
}

Survey survey_from(RespClient& client, std::string info) {
  Survey survey{client.address().to_string(), std::move(info)};
  ClusterStatus& all = survey.all;
  Result<ClusterStatus> cluster = ask_cluster(client);
  if (cluster.ok()) {
    all = std::move(cluster.value());
    // The cluster does not ask a gateway, nor a node that it refuses or takes for down.
    for (const Problem& own : info_problems(survey.info)) {
      const auto tells = [&own](const Problem& each) { return each.text.ends_with(own.text); };
      if (std::ranges::none_of(all.problems, tells)) all.problems.push_back(own);
    }
    (void)parse_number(told_setting(client, "machine.processes"), &all.more->processes);
  } else {
    all.more.emplace();
    all.problems = info_problems(survey.info);
    if (cluster.status().code() == Code::kNotFound) {
      survey_group(client, &survey);
      look_past_former_member(client, &survey);
    } else {
      all.problems.push_back(
          {"silent", "the cluster does not say how it is: " + cluster.status().message()});
    }
  }
  // A node that is starting has not looked for problems yet, and others may be starting too.
  if (all.problems.empty() && info_field(survey.info, "loading") == "1") {
    all.problems.push_back({"loading", "this server is still loading its data"});
  }
  if (all.notes.empty()) all.notes = info_list(survey.info, "note");
  if (all.releases.empty()) all.releases.push_back(release_in_info("server", survey.info));
  add_notices(survey.info, &all);
  all.more->is_standby = !source_line(survey.info).empty() ||
                         (survey.group && !source_line(survey.group->primary_info).empty());
  all.more->wall_ms = RealClock().wall_ms();
  survey.reach.from_init =
      all.more->kind != "server" && is_from_init(told_setting(client, "data.dir"));
  return survey;
}

Result<Survey> survey_at(const Address& server, const Credentials& credentials) {
  RespClient client(credentials);
  const Status connected = client.connect(server);
  Result<RespValue> info = connected.ok() ? client.ask({"INFO"}) : connected;
  if (!info.ok()) return info.status();
  if (info.value().error()) return Status(Code::kDenied, info.value().text);
  return survey_from(client, std::move(info.value().text));
}

// `machine` is null unless its other nodes may be asked in place of the one here.
Result<Survey> take_survey(const ServerChoice& server, const ThisMachine* machine) {
  const Result<Credentials> credentials = server.credentials();
  if (!credentials.ok()) return credentials.status();
  KnownServers known(Address::tcp(std::string(without_brackets(server.host)), server.port));
  for (size_t i = 0; machine != nullptr && i < machine->peers().size(); ++i) {
    known.add(Address::tcp(machine->peers()[i].host, machine->peers()[i].resp_port));
  }
  return known.ask_any<Survey>(
      [&](const Address& at) { return survey_at(at, credentials.value()); });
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
  if (verdict.causes.empty()) return format_problems({}, colours);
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

std::string survey_text(const Survey& survey, const StatusVerdict& verdict, bool colours) {
  const ClusterStatus& all = survey.all;
  std::string out = format_verdict(verdict, colours);
  std::vector<NodeRelease> releases = all.releases;
  if (survey.group) out += format_group(*survey.group) + "\n";
  if (all.more->processes > 1) {
    // A server of several processes is a cluster inside, which its user need not know.
    releases = {std::ranges::max(releases, {}, &NodeRelease::format)};
    releases[0].who = "server";
  } else if (all.more->kind != "server") {
    if (survey.is_cluster()) out += format_cluster(all, colours) + "\n";
    if (info_field(survey.info, "holdfast_role") != "gateway") {
      out += fmt::format("asked     {}; the figures below are its own{}\n", survey.asked,
                         survey.is_cluster() ? ", and count only its share of the keys" : "");
    }
  }
  out += format_status(survey.info);
  // Of a standby group, only the primary is connected to the source.
  if (survey.group && source_line(survey.info).empty()) {
    out += source_line(survey.group->primary_info);
  }
  // A deployment gets its format when it begins, so until then there is no upgrade to speak of.
  for (NodeRelease& release : releases) {
    if (all.shards.empty()) release.format = 0;
  }
  out += format_releases(releases) + "\n";
  for (const std::string& note : all.notes) out += note + "\n";
  return out + last_line(verdict, colours);
}

// "server" has had texts only since its first version: scripts compare them.
std::string survey_json(Survey survey, const StatusVerdict& verdict) {
  const auto list = [](const std::vector<std::string>& texts) {
    JsonWriter listed;
    listed.list(texts, [&listed](const std::string& each) { listed.value(each); });
    return listed.take();
  };
  ClusterStatus& all = survey.all;
  std::vector<std::string> told, remedies;
  for (const Problem& problem : all.problems) {
    told.push_back(problem.text);
    remedies.emplace_back(remedy_for(problem));
  }
  std::string out = "{\"server\":" + info_json(survey.info, false) +
                    ",\"info\":" + info_json(survey.info, true) + ",\"problems\":" + list(told);
  if (!remedies.empty()) out += ",\"remedies\":" + list(remedies);
  out += ",\"upgrade\":" + releases_json(all.releases);
  if (survey.group) out += ",\"group\":" + group_json(*survey.group);
  if (!all.notes.empty()) out += ",\"notes\":" + list(all.notes);
  if (survey.is_cluster()) {
    all.more.reset();  // Only a dashboard knows all of it.
    out += ",\"cluster\":" + cluster_json(all);
  }
  JsonWriter json;
  write_verdict(verdict, json);
  return out + ",\"verdict\":" + json.take() + "}\n";
}

}  // namespace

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
  Result<Survey> taken = take_survey(command.server, is_own ? &machine.value() : nullptr);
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
  Survey& survey = taken.value();
  if (machine.ok()) survey.reach.own_host = machine.value().host();
  survey.reach.flags = login_flags(command.server);
  const StatusVerdict verdict = judge(survey.all, survey.reach);
  const bool is_well = command.strict ? verdict.causes.empty() : survey.all.problems.empty();
  const std::string out = command.json ? survey_json(std::move(survey), verdict)
                                       : survey_text(survey, verdict, colours);
  std::fputs(out.c_str(), stdout);
  return static_cast<int>(is_well ? ExitCode::kOk : ExitCode::kUnhealthy);
}

}  // namespace holdfast

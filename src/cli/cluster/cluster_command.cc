// `holdfast cluster`: see tools.h.
//
// Besides a directory for each node, DIR has the file "cluster" with the layout, and the file
// "settings" with a line for each --set.

#include <fmt/ranges.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <ranges>
#include <utility>

#include "base/text/parse_number.h"
#include "base/text/plain_text.h"
#include "cli/client/cli_connection.h"
#include "cli/cluster/local_processes.h"
#include "cli/shard_finder.h"
#include "cli/tool_output.h"
#include "cli/tools.h"
#include "cli/wait.h"
#include "node/info_reply.h"
#include "options/option_lists.h"

namespace holdfast {
namespace {

std::string full_path(const std::string& path) {
  std::error_code error;
  const auto full =
      std::filesystem::weakly_canonical(std::filesystem::absolute(path, error), error);
  return path.empty() || error ? path : full.string();
}

class LocalCluster {
 public:
  explicit LocalCluster(const LocalClusterCommand& command)
      : command_(command),
        directory_(full_path(command.directory)),
        processes_(directory_, full_path(command.program)) {}

  Status run();

 private:
  using Nodes = std::vector<LocalNode>;

  Status start();
  Status status() const;
  Status restart(LocalNode node);
  Status grow();

  Status load();
  Status choose_layout();
  Status save_layout() const;
  std::string layout_file() const { return directory_ + "/cluster"; }
  std::string settings_file() const { return directory_ + "/settings"; }
  // Those of the directory, and then those of the command line.
  std::vector<std::string> settings() const;
  // The value of resp.password among them; empty if there is none.
  std::string password() const;
  Status start_node(LocalNode node);
  Result<LocalNode> named_node() const;
  std::string node_names() const;
  std::string own_name() const;
  void tell_redis_cli() const;
  void tell_ready() const;

  Credentials login() const;
  Address address_of(LocalNode node) const { return Address::tcp("127.0.0.1", layout_.port(node)); }
  // Follows redirections. A failure becomes an error reply.
  RespValue ask(LocalNode node, const std::vector<std::string>& words) const;
  Result<Survey> ask_leader() const;
  // Each of these checks says what is still missing.
  Status answers(LocalNode node, const std::string& key = "ready") const;
  Status knows_all_slots(LocalNode node) const;
  Status is_working(LocalNode node) const;
  Status can_stop(LocalNode node) const;
  Status serves() const;
  Status has_admitted_all() const;
  // Waits until `check` passes. kNotFound: one of `watched` has ended.
  Status wait_for(const std::string& what, const Nodes& watched,
                  const std::function<Status()>& check) const;

  const LocalClusterCommand& command_;
  const std::string directory_;
  LocalProcesses processes_;
  LocalLayout layout_;
};

Credentials LocalCluster::login() const {
  Credentials login;
  login.password = password();
  for (const char* variable : {"REDISCLI_AUTH", "HOLDFAST_PASSWORD"}) {
    if (const char* password = std::getenv(variable)) login.password = password;
  }
  return login;
}

RespValue LocalCluster::ask(LocalNode node, const std::vector<std::string>& words) const {
  constexpr int kSeconds = 2;
  CliConnection connection(
      {.address = address_of(node), .credentials = login(), .reply_seconds = kSeconds});
  Result<RespValue> reply = connection.ask(words);
  return reply.ok() ? std::move(reply.value()) : RespValue{'-', reply.status().message(), 0, {}};
}

Result<Survey> LocalCluster::ask_leader() const {
  ShardFinder finder(address_of({LocalNode::kCoordinator, 1}), login());
  for (const LocalNode node : layout_.nodes(LocalNode::kCoordinator))
    finder.add_server(address_of(node));
  Result<Survey> survey = finder.ask_leader(Survey::Shape::kCluster);
  // A node that is starting may not know the password yet.
  return survey.ok() ? std::move(survey) : Status::unavailable(survey.status().message());
}

Status LocalCluster::answers(LocalNode node, const std::string& key) const {
  const RespValue reply = ask(node, {"EXISTS", key});
  return reply.error() ? Status::unavailable(node.name() + ": " + reply.text) : Status();
}

Status LocalCluster::knows_all_slots(LocalNode node) const {
  if (layout_.coordinators == 0) return {};
  const RespValue info = ask(node, {"CLUSTER", "INFO"});
  if (info_field(info.text, "cluster_state") == "ok") return {};
  return Status::unavailable(node.name() + ": " +
                             (info.error() ? info.text : "some slots have no primary"));
}

Status LocalCluster::is_working(LocalNode node) const {
  if (node.kind == LocalNode::kGateway) return answers(node);
  // Other nodes may be down, and their slots with them.
  if (node.kind == LocalNode::kStorage && layout_.coordinators > 0) {
    const RespValue map = ask(node, {"CLUSTER", "INFO"});
    if (info_field(map.text, "cluster_slots_assigned") != "16384") {
      return Status::unavailable(node.name() + ": " + (map.error() ? map.text : "it has no map"));
    }
  }
  const RespValue info = ask(node, {"INFO", "replication"});
  if (info_field(info.text, "role") == "master") return {};
  if (info_field(info.text, "master_link_status") == "up") return {};
  return Status::unavailable(node.name() + ": " + (info.error() ? info.text : "it has no primary"));
}

Status LocalCluster::can_stop(LocalNode node) const {
  if (node.kind == LocalNode::kGateway) return {};
  if (node.kind == LocalNode::kStorage && layout_.coordinators > 0) {
    const Result<Survey> survey = ask_leader();
    if (!survey.ok()) return survey.status();
    const auto reply =
        survey.value().leader->ask_ok({"NODE", "CAN-STOP", std::to_string(node.number())});
    if (reply.ok() && reply.value().field("can_stop").text == "yes") return {};
    return Status::unavailable(reply.ok() ? reply.value().field("reason").text
                                          : reply.status().message());
  }
  for (const LocalNode other : layout_.nodes(node.kind)) {
    if (other == node) continue;
    if (const Status working = is_working(other); !working.ok()) return working;
  }
  return {};
}

Status LocalCluster::serves() const {
  constexpr int kTrialKeys = 8;
  Status status;
  for (const LocalNode node : layout_.nodes()) {
    if (status.ok() && node.kind == LocalNode::kStorage) status = knows_all_slots(node);
    if (status.ok() && node.kind == LocalNode::kGateway) status = answers(node);
  }
  for (int i = 1; status.ok() && i <= kTrialKeys; ++i) {
    status = answers({LocalNode::kStorage, 1}, fmt::format("ready{}", i));
  }
  return status;
}

// A majority can serve while another node is still empty, and refuses settings and users.
Status LocalCluster::has_admitted_all() const {
  for (const LocalNode node : layout_.nodes()) {
    const RespValue info = ask(node, {"INFO", "persistence"});
    if (info.error() || info_field(info.text, "admitted") == "no") {
      return Status::unavailable(node.name() + ": " +
                                 (info.error() ? info.text : "it is still empty"));
    }
  }
  return {};
}

Status LocalCluster::wait_for(const std::string& what, const Nodes& watched,
                              const std::function<Status()>& check) const {
  Status waited = Wait(what, {.seconds = 60, .max_pause_ms = 100}).until([&] {
    Status status;
    for (const LocalNode node : watched) {
      // Until its ready line, the node's port may be that of another cluster.
      if (!processes_.is_ready(node)) status = Status::unavailable(node.name() + " is starting");
      if (processes_.pid(node) != 0) continue;
      const std::string log = processes_.log(node);
      return Status::not_found(
          fmt::format("node {} ended: {}", node.name(), log.empty() ? "" : lines_of(log).back()));
    }
    return status.ok() ? check() : status;
  });
  if (waited.code() != Code::kUnavailable) return waited;
  return Status::unavailable(fmt::format("{}; see {}/*/log", waited.message(), directory_));
}

// Older releases read only the first line, and refuse a word there that they do not know.
Status LocalCluster::save_layout() const {
  return write_text_file(layout_file(), fmt::format("{}\n{}{}", layout_.text(),
                                                    layout_.has_sentinels ? "sentinels\n" : "",
                                                    layout_.has_nbd ? "" : "no-nbd\n"));
}

Status LocalCluster::load() {
  const std::string text = text_of_file(layout_file());
  if (text.empty())
    return Status::invalid(command_.directory + " holds no cluster: start one first");
  layout_.has_sentinels = text.find("\nsentinels") != std::string::npos;
  layout_.has_nbd = !text.contains("\nno-nbd");  // Before 0.4.0, every cluster had NBD.
  const Status read = layout_.apply(text.substr(0, text.find('\n')));
  return read.ok() ? read : Status::invalid(layout_file() + " is damaged: " + read.message());
}

// A directory keeps its layout, because its stores know each other's numbers and ports.
Status LocalCluster::choose_layout() {
  const std::string given = fmt::format("{}", fmt::join(command_.layout, " "));
  if (text_of_file(layout_file()).empty()) {
    if (const Status valid = layout_.apply(given); !valid.ok()) return valid;
    if (layout_.replicas > layout_.storage) {
      return Status::invalid(
          fmt::format("--replicas {}: allowed: 1 to {}, the number of storage nodes",
                      layout_.replicas, layout_.storage));
    }
    std::error_code error;
    std::filesystem::create_directories(directory_, error);
    return error ? Status::from_errno("create " + directory_, error.value()) : save_layout();
  }
  Status status = load();
  LocalLayout wanted = layout_;
  if (status.ok()) status = wanted.apply(given);
  const std::string has = layout_.text(), wants = wanted.text();
  if (!status.ok() || has == wants) return status;
  const auto old_words = kinds::split_words(has), new_words = kinds::split_words(wants);
  const auto [kept, asked] = std::ranges::mismatch(old_words, new_words);
  return Status::invalid(fmt::format(
      "{} holds a cluster with {}, not {}: start it without that, or another one with --dir",
      directory_, *kept, asked->substr(asked->find('=') + 1)));
}

std::vector<std::string> LocalCluster::settings() const {
  const std::string kept = text_of_file(settings_file());
  std::vector<std::string> all;
  for (const std::string_view line : lines_of(kept)) all.emplace_back(line);
  all.insert(all.end(), command_.settings.begin(), command_.settings.end());
  return all;
}

std::string LocalCluster::password() const {
  constexpr std::string_view kKey = "resp.password=";
  std::string last;
  for (const std::string& setting : settings()) {
    if (setting.starts_with(kKey)) last = setting.substr(kKey.size());
  }
  return last;
}

Status LocalCluster::start_node(LocalNode node) {
  std::vector<std::string> all = settings();
  // A gateway that runs alone does not log in to the nodes with its own password.
  if (const std::string word = password(); node.kind == LocalNode::kGateway && !word.empty()) {
    all.insert(all.begin(), "gateway.password=" + word);
  }
  return processes_.start(node, layout_, all);
}

Status LocalCluster::start() {
  const bool is_new = text_of_file(layout_file()).empty();
  Status status = choose_layout();
  if (status.ok() && command_.nbd && !std::exchange(layout_.has_nbd, true)) status = save_layout();
  if (!status.ok()) return status;
  Nodes started;
  for (const LocalNode node : layout_.nodes()) {
    if (!status.ok() || processes_.pid(node) != 0) continue;
    status = start_node(node);
    started.push_back(node);
  }
  // The settings are saved before the wait, which Ctrl-C may end while the nodes run on.
  const std::string before = text_of_file(settings_file());
  std::string after = before;
  for (const std::string& setting : command_.settings) after += setting + "\n";
  if (status.ok()) status = write_text_file(settings_file(), after);
  if (status.ok()) {
    status = wait_for("the cluster to serve", layout_.nodes(), [&] {
      const Status served = serves();
      return served.ok() && is_new ? has_admitted_all() : served;
    });
  }
  if (status.ok()) tell_ready();
  if (status.ok() || status.code() == Code::kUnavailable) return status;
  const Status ended = processes_.end(started, SIGTERM);
  (void)write_text_file(settings_file(), before);  // a new one may be the cause
  if (!ended.ok()) return {status.code(), status.message() + "; " + ended.message()};
  return {status.code(),
          status.message() + (started.size() > 1 ? "; the other nodes were stopped" : "")};
}

std::string LocalCluster::own_name() const {
  return command_.called.empty() ? program_invocation_name + std::string(" cluster")
                                 : command_.called;
}

std::string LocalCluster::node_names() const {
  std::string names;
  for (const LocalNode node : layout_.nodes()) names += (names.empty() ? "" : " ") + node.name();
  return names;
}

// Scripts that call holdfast-cluster take the ports from these lines.
void LocalCluster::tell_redis_cli() const {
  if (layout_.gateways > 0) {
    say("  redis-cli -p {} set greeting hello      # through the gateway",
        layout_.port({LocalNode::kGateway, 1}));
  }
  say("  redis-cli -c -p {} set greeting hello   # a client that knows clusters",
      layout_.port({LocalNode::kStorage, 1}));
  if (layout_.coordinators > 0) {
    say("  redis-cli -c -p {} view list            # who serves what",
        layout_.port({LocalNode::kCoordinator, 1}));
  }
}

void LocalCluster::tell_ready() const {
  const LocalNode entry{layout_.gateways > 0 ? LocalNode::kGateway : LocalNode::kStorage, 1};
  const std::string where =
      command_.directory == LocalClusterCommand().directory ? "" : " --dir " + directory_;
  say("ready: {}", node_names());
  if (command_.called.empty()) {
    say("  Connect:    {} cli -p {}", program_invocation_name, layout_.port(entry));
  } else {
    tell_redis_cli();
  }
  say("  Dashboard:  http://127.0.0.1:{}",
      layout_.port(layout_.nodes().front()) + LocalLayout::kHttpOffset);
  say("  Nodes:      {} status{}", own_name(), where);
  say("  Stop:       {} stop{}", own_name(), where);
}

Status LocalCluster::status() const {
  for (const LocalNode node : layout_.nodes()) {
    // Scripts that call holdfast-cluster count on its columns.
    const std::string number =
        command_.called.empty() ? fmt::format("node {:<2}  ", node.number()) : "";
    std::string state = "down";
    if (const pid_t pid = processes_.pid(node); pid != 0) {
      state = fmt::format("pid {}  {}", pid,
                          info_field(ask(node, {"INFO", "replication"}).text, "role"));
    }
    say("{}  {}127.0.0.1:{}  {}", node.name(), number, layout_.port(node), state);
  }
  if (layout_.coordinators == 0) return {};
  const Result<Survey> survey = ask_leader();
  if (!survey.ok()) {
    say("the coordinators have no leader");
    return {};
  }
  for (const ClusterStatus::Shard& shard : survey.value().all.shards) {
    say("shard {}  slots {}  epoch {}  {}  primary {}  members {}", shard.id, shard.slots,
        shard.epoch, shard.phase, shard.primary,
        fmt::join(shard.copies | std::views::transform(&ClusterStatus::Copy::node), " "));
  }
  return {};
}

Status LocalCluster::restart(LocalNode node) {
  const std::string name = node.name();
  Status status;
  if (processes_.pid(node) != 0) {
    status = wait_for("the others to do without " + name, {}, [&] { return can_stop(node); });
    if (status.ok()) status = processes_.end({node}, SIGTERM);
    if (!status.ok()) return status;
  }
  status = start_node(node);
  return status.ok() ? wait_for(name + " to work", {node}, [&] { return is_working(node); })
                     : status;
}

Status LocalCluster::grow() {
  if (layout_.coordinators == 0) {
    return Status::invalid("only a cluster with coordinators can grow; this is a group");
  }
  int more = 0;
  if (parse_number(std::string_view(command_.argument), &more) != std::errc() || more < 1) {
    return Status::invalid("say how many nodes to add, as in: " + own_name() + " grow 3");
  }
  if (more > LocalLayout::kMaxNodes - layout_.storage) {
    return Status::invalid(
        fmt::format("a local cluster has at most {} storage nodes, and this one has {}",
                    LocalLayout::kMaxNodes, layout_.storage));
  }
  for (; more > 0; --more) {
    const LocalNode node{LocalNode::kStorage, ++layout_.storage};
    const auto is_listed = [&] {
      const Result<Survey> survey = ask_leader();
      if (!survey.ok()) return survey.status();
      const bool lists =
          std::ranges::contains(survey.value().all.nodes, node.number(), &NodeStatus::id);
      return lists ? Status() : Status::unavailable("NODE LIST lacks it");
    };
    Status status = save_layout();
    if (status.ok()) status = start_node(node);
    if (status.ok()) status = wait_for(node.name() + " to join", {node}, is_listed);
    if (!status.ok()) return status;
    say("{}  127.0.0.1:{}", node.name(), layout_.port(node));
  }
  say("  {} rebalance --port {} --wait   # gives them slots and copies", program_invocation_name,
      layout_.port(layout_.nodes().front()));
  return {};
}

// A single digit has always meant a storage node, so a coordinator goes only by its name.
Result<LocalNode> LocalCluster::named_node() const {
  const std::string& given = command_.argument;
  const std::string name = given.size() == 1 ? "s" + given : given;
  for (const LocalNode node : layout_.nodes()) {
    if (name == node.name() || name == std::to_string(node.number())) return node;
  }
  return Status::invalid("name one of the nodes: " + node_names());
}

Status LocalCluster::run() {
  const std::string& verb = command_.verb;
  if (verb == "start") return start();
  if (const Status loaded = load(); !loaded.ok()) return loaded;
  if (verb == "status") return status();
  if (verb == "grow") return grow();
  if (verb == "stop") return processes_.end(layout_.nodes(), SIGTERM);
  if (verb == "restart" && command_.argument == "all") {
    for (const LocalNode node : layout_.nodes()) {
      say("{}", node.name());
      std::fflush(stdout);
      if (const Status restarted = restart(node); !restarted.ok()) return restarted;
    }
    return {};
  }
  const Result<LocalNode> node = named_node();
  if (!node.ok()) return node.status();
  if (verb == "restart") return restart(node.value());
  if (verb == "logs") {
    std::fputs(processes_.log(node.value()).c_str(), stdout);
    return {};
  }
  if (processes_.pid(node.value()) == 0) return Status::invalid(node.value().name() + " is down");
  return processes_.end({node.value()}, SIGKILL);
}

}  // namespace

ExitCode run_local_cluster(const LocalClusterCommand& command) {
  const Status status = LocalCluster(command).run();
  return status.ok() ? ExitCode::kOk : fail(ExitCode::kUnhealthy, status.message());
}

}  // namespace holdfast

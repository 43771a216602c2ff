// See demo_command.h.
#include "cli/demo_command.h"

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <deque>
#include <memory>
#include <vector>

#include "base/net/reserved_ports.h"
#include "cli/demo_screen.h"
#include "cli/survey/node_health.h"
#include "cli/tool_output.h"
#include "cli/wait.h"
#include "node/child_server.h"
#include "node/temporary_directory.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/resp_client.h"

namespace holdfast {
namespace {

constexpr uint32_t kDemoNodes = 3, kDemoCoordinator = 10, kDemoGateway = 20;
constexpr size_t kDemoClients = 8;
constexpr int kDemoPollMs = 20;
constexpr int64_t kDemoPatienceMs = 20'000;  // for any one step
constexpr int64_t kDemoQuietMs = 5000;

volatile std::sig_atomic_t demo_interrupted_by = 0;

int64_t demo_now_ms() { return RealClock().mono().time_since_epoch() / 1ms; }
std::string demo_key(uint64_t write) { return fmt::format("demo:{}", write); }
std::string demo_value(uint64_t write) { return fmt::format("write number {}", write); }

class Demo {
 public:
  Demo(const DemoCommand& command, DemoScreen& screen)
      : screen_(screen), act_ms_(command.seconds * int64_t{1000} / 3) {}

  // Returns how many acknowledged writes were lost.
  Result<uint64_t> run();

 private:
  Status start_cluster();
  Status start_server(ChildServer& server);
  Status connect_clients();
  Status kill_primary();
  Status restart_victim();
  Result<uint64_t> count_lost();

  Status send_writes();
  Status receive_replies();
  Status write_for(int64_t ms);
  // Fails after a signal, or when the step that began at `since_ms` has taken too long. Before
  // that, it says once what it is waiting for.
  Status may_go_on(int64_t since_ms, const std::string& waiting_for);
  // The coordinator's view, if it reports one shard.
  std::optional<ClusterStatus> look() const;
  bool is_healthy() const;

  DemoScreen& screen_;
  const int64_t act_ms_;
  TemporaryDirectory directory_;  // outlives the servers
  ReservedPorts ports_;
  std::deque<ChildServer> servers_;  // storage nodes 1 to 3, the coordinator, the gateway
  uint16_t coordinator_port_ = 0, gateway_port_ = 0;
  std::vector<std::unique_ptr<RespClient>> clients_;
  ChildServer* victim_ = nullptr;
  uint64_t acknowledged_ = 0;  // writes are numbered from 0, and every one below this got its OK
  int64_t last_reply_ms_ = 0, longest_pause_ms_ = 0;
  int64_t told_step_ms_ = 0;  // when the last step began that was slow
};

Status Demo::may_go_on(int64_t since_ms, const std::string& waiting_for) {
  if (demo_interrupted_by != 0) return Status::unavailable("interrupted");
  const int64_t waited_ms = demo_now_ms() - since_ms;
  if (waited_ms >= kDemoQuietMs && std::exchange(told_step_ms_, since_ms) != since_ms) {
    screen_.clear_progress();
    std::fprintf(stderr, "waiting for %s\n", waiting_for.c_str());
  }
  if (waited_ms < kDemoPatienceMs) return {};
  return Status::unavailable(
      fmt::format("gave up waiting for {} after {} s", waiting_for, kDemoPatienceMs / 1000));
}

std::optional<ClusterStatus> Demo::look() const {
  const Address coordinator = Address::tcp("127.0.0.1", coordinator_port_);
  Result<Survey> survey = take_survey(coordinator, {}, Survey::Depth::kWhole);
  if (!survey.ok() || survey.value().all.shards.size() != 1) return std::nullopt;
  add_health(coordinator.to_string(), "", health_asker({}), &survey.value());
  return std::move(survey.value().all);
}

bool Demo::is_healthy() const {
  const std::optional<ClusterStatus> cluster = look();
  return cluster && cluster->problems.empty() && cluster->shards[0].copies.size() == kDemoNodes;
}

Status Demo::start_cluster() {
  if (const Status created = directory_.create(); !created.ok()) return created;
  const Result<std::vector<uint16_t>> reserved = ports_.reserve(2 * kDemoNodes + 4);
  if (!reserved.ok()) return reserved.status();
  auto port = reserved.value().begin();
  coordinator_port_ = *port++;
  gateway_port_ = *port++;
  Options common;
  common.log.level = LogLevel::kError;
  common.resp_max_clients = 100;  // fits the lowest usual limit of open files
  common.engine_wal_bytes = 8 << 20;
  common.checkpoint_log_bytes = 2 << 20;
  common.cluster_secret = random_secret();
  common.cluster_founding = Founding::kAuto;
  common.cluster_coordinators = {{kDemoCoordinator, "127.0.0.1", *port++, coordinator_port_}};
  const auto add = [&](const std::string& name, Mode mode, uint32_t node,
                       uint16_t resp_port) -> Options& {
    Options& options = servers_.emplace_back(name, common).options();
    options.mode = mode;
    options.cluster_node = node;
    options.resp_port = resp_port;
    options.data_dir = fmt::format("{}/{}", directory_.path(), node);
    return options;
  };
  for (uint32_t node = 1; node <= kDemoNodes; ++node) {
    Options& options = add(fmt::format("node {}", node), Mode::kStorage, node, *port++);
    options.cluster_listen = fmt::format("127.0.0.1:{}", *port++);
  }
  const uint16_t dashboard = *port++;
  add("the coordinator", Mode::kCoordinator, kDemoCoordinator, coordinator_port_).http_port =
      dashboard;
  add("the gateway", Mode::kGateway, kDemoGateway, gateway_port_);

  for (ChildServer& server : servers_) {
    if (const Status started = start_server(server); !started.ok()) return started;
  }
  const int64_t began_ms = demo_now_ms();
  while (!is_healthy()) {
    if (const Status status = may_go_on(began_ms, "the cluster"); !status.ok()) return status;
    pause_ms(kDemoPollMs);
  }
  screen_.step(DemoScreen::kGood, "Started 3 storage nodes, a coordinator and a gateway.");
  screen_.detail("Dashboard", fmt::format("http://127.0.0.1:{}", dashboard));
  screen_.detail("Connect", fmt::format("{} cli -p {}", program_invocation_name, gateway_port_));
  screen_.detail("Data", directory_.path() + " (removed at the end)");
  return {};
}

Status Demo::start_server(ChildServer& server) {
  const int64_t began_ms = demo_now_ms();
  Status status = server.start();
  while (status.ok() && !server.is_ready(kDemoPollMs)) {
    const std::optional<ChildServer::Exit> ended = server.exited();
    status = ended ? Status::unavailable(server.name() + " did not start (" + ended->text() + ")")
                   : may_go_on(began_ms, server.name());
  }
  return status;
}

Status Demo::connect_clients() {
  while (clients_.size() < kDemoClients) {
    RespClient& client = *clients_.emplace_back(std::make_unique<RespClient>(Credentials()));
    Status status = client.connect("127.0.0.1", gateway_port_);
    if (status.ok()) status = client.ask_ok({"EXISTS", demo_key(0)}).status();
    if (!status.ok()) return status;
  }
  screen_.step(
      DemoScreen::kGood,
      fmt::format("{} clients are writing. Each OK means: flushed by 2 of 3 nodes.", kDemoClients));
  screen_.begin_writes(3 * act_ms_);
  last_reply_ms_ = demo_now_ms();
  return {};
}

Status Demo::send_writes() {
  uint64_t write = acknowledged_;
  for (const auto& client : clients_) {
    const std::string key = demo_key(write), value = demo_value(write);
    const std::string_view words[] = {"SET", key, value};
    std::string request;
    append_command(&request, words);
    if (const Status sent = client->send(request); !sent.ok()) return sent;
    ++write;
  }
  return {};
}

Status Demo::receive_replies() {
  for (const auto& client : clients_) {
    for (bool answered = false; !answered;) {
      answered = client->has_more_within(kDemoPollMs);
      if (const Status status = may_go_on(last_reply_ms_, "a reply"); !status.ok()) return status;
      screen_.show_writes(acknowledged_);
    }
    const Result<RespValue> reply = client->receive_reply();
    if (!reply.ok()) return reply.status();
    if (reply.value().error()) return Status::unavailable("a write failed: " + reply.value().text);
    ++acknowledged_;
    const int64_t now_ms = demo_now_ms();
    longest_pause_ms_ = std::max(longest_pause_ms_, now_ms - std::exchange(last_reply_ms_, now_ms));
  }
  return {};
}

Status Demo::write_for(int64_t ms) {
  const int64_t end_ms = demo_now_ms() + ms;
  Status status;
  while (status.ok() && demo_now_ms() < end_ms) {
    status = send_writes();
    if (status.ok()) status = receive_replies();
  }
  return status;
}

Status Demo::kill_primary() {
  const auto primary = [this] {
    const std::optional<ClusterStatus> cluster = look();
    return cluster ? cluster->shards[0].primary : 0;
  };
  const int64_t before = primary();
  if (before == 0) return Status::unavailable("the coordinator names no primary");
  victim_ = &servers_[before - 1];
  const pid_t pid = victim_->pid();
  if (const Status sent = send_writes(); !sent.ok()) return sent;
  const int64_t killed_ms = demo_now_ms();
  victim_->kill();
  screen_.step(DemoScreen::kBad, fmt::format("kill -9 {}: the primary, {}, dies in mid-write.", pid,
                                             victim_->name()));
  // Replies to the first round may have left the old primary before it died.
  Status status = receive_replies();
  if (status.ok()) status = send_writes();
  if (status.ok()) status = receive_replies();
  if (!status.ok()) return status;
  const int64_t took_ms = demo_now_ms() - killed_ms;
  const int64_t after = primary();
  screen_.step(DemoScreen::kGood,
               fmt::format("Node {} took over in {} ms. No client saw an error.", after, took_ms));
  return {};
}

Status Demo::restart_victim() {
  const int64_t began_ms = demo_now_ms();
  Status status = victim_->start();
  if (status.ok()) screen_.step(DemoScreen::kBusy, fmt::format("Restarted {}.", victim_->name()));
  while (status.ok() && !(victim_->is_ready() && is_healthy())) {
    status = may_go_on(began_ms, victim_->name());
    if (status.ok()) status = write_for(100);
  }
  if (!status.ok()) return status;
  screen_.step(DemoScreen::kGood, "It has rejoined, and there are 3 copies again.");
  return write_for(act_ms_ - (demo_now_ms() - began_ms));
}

Result<uint64_t> Demo::count_lost() {
  constexpr uint64_t kBatch = 500;
  uint64_t lost = 0;
  for (uint64_t first = 0; first < acknowledged_; first += kBatch) {
    if (const Status status = may_go_on(demo_now_ms(), ""); !status.ok()) return status;
    std::vector<std::string> words = {"MGET"};
    const uint64_t count = std::min(kBatch, acknowledged_ - first);
    for (uint64_t i = 0; i < count; ++i) words.push_back(demo_key(first + i));
    const Result<RespValue> reply = clients_[0]->ask_ok(words);
    if (!reply.ok()) return reply.status();
    const std::vector<RespValue>& values = reply.value().elements;
    for (uint64_t i = 0; i < count; ++i) {
      if (i >= values.size() || values[i].text != demo_value(first + i)) ++lost;
    }
    screen_.show_reads(first + count, acknowledged_);
  }
  return lost;
}

Result<uint64_t> Demo::run() {
  Status status = start_cluster();
  if (status.ok()) status = connect_clients();
  if (status.ok()) status = write_for(act_ms_);
  if (status.ok()) status = kill_primary();
  if (status.ok()) status = write_for(act_ms_);
  if (status.ok()) status = restart_victim();
  if (!status.ok()) return status;
  Result<uint64_t> lost = count_lost();
  if (!lost.ok()) return lost;
  screen_.step(lost.value() == 0 ? DemoScreen::kGood : DemoScreen::kBad,
               "Read back every acknowledged write and compared its value.");
  screen_.summary(acknowledged_, lost.value(), longest_pause_ms_);
  return lost;
}

}  // namespace

ExitCode run_demo(const DemoCommand& command) {
  for (const int number : {SIGINT, SIGTERM, SIGHUP, SIGPIPE}) {
    std::signal(number, [](int received) { demo_interrupted_by = received; });
  }
  DemoScreen screen;
  const Result<uint64_t> lost = Demo(command, screen).run();
  screen.clear_progress();
  if (const int number = demo_interrupted_by; number != 0) {
    std::signal(number, SIG_DFL);
    std::raise(number);
  }
  if (!lost.ok()) return fail(ExitCode::kUnavailable, "demo: " + lost.status().message());
  return lost.value() == 0 ? ExitCode::kOk : ExitCode::kUnhealthy;
}

}  // namespace holdfast

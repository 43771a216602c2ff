// See bench_command.h.
#include "cli/bench/bench_command.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <csignal>
#include <deque>

#include "base/process.h"
#include "base/random.h"
#include "base/text/quoted.h"
#include "cli/bench/bench_report.h"
#include "cli/bench/bench_target.h"
#include "cli/bench/load_loop.h"
#include "cli/known_servers.h"
#include "cli/tool_output.h"
#include "cli/wait.h"
#include "resp/protocol/append_command.h"

namespace holdfast {
namespace {

volatile std::sig_atomic_t bench_interrupted_by = 0;

// Large values get fewer keys and shorter pipelines, so that the memory for them stays bounded.
uint32_t bench_keys_for(uint32_t value_bytes) {
  constexpr uint32_t kMostKeys = 10'000, kMostBytes = 32 << 20;
  return std::min(kMostKeys, kMostBytes / value_bytes);
}

uint32_t bench_pipeline_for(uint32_t value_bytes) {
  constexpr uint32_t kDeepest = 16, kMostBytes = 256 << 10;
  return std::clamp(kMostBytes / value_bytes, 1U, kDeepest);
}

class Bench {
 public:
  Bench(const BenchCommand& command, Credentials credentials, BenchTarget target)
      : command_(command), credentials_(std::move(credentials)), target_(std::move(target)) {}

  // Writes nothing. It fails unless there is room, all clients get in, and the user has the rights.
  Status prepare();
  Status measure_all();
  Status remove_keys();

 private:
  static constexpr int kSilenceS = 10;

  std::string key(uint64_t number) const {
    return fmt::format("{}{:0{}}", stem_, number, LoadClient::kBlankBytes);
  }
  std::vector<std::string> request(bool writes) const;
  std::vector<BenchWorkload> workloads() const;
  uint64_t bytes_under_way() const;
  Status connect_clients();
  std::span<LoadClient> clients_for(const BenchWorkload& workload, const LoadClient::Draw& draw);
  Status run_part(std::span<LoadClient> clients, int64_t ns, LoadOutcome* outcome);
  Status fill();
  Status measure(Measurement* measured, Duration length);
  void conclude(const std::vector<Measurement>& all) const;
  Result<int64_t> delete_at(const Address& server) const;

  const BenchCommand& command_;
  const Credentials credentials_;
  BenchTarget target_;
  const std::string stem_ = command_.prefix + hex16(secure_seed()) + ":";
  const uint32_t keys_ = bench_keys_for(command_.value_bytes);
  const uint32_t pipeline_ = bench_pipeline_for(command_.value_bytes);
  const uint32_t lifetime_s_ = command_.seconds + 120;
  std::deque<RespClient> connections_;
  std::vector<LoadClient> clients_;
};

// The value is random, so that no compression flatters the disk or the network.
std::vector<std::string> Bench::request(bool writes) const {
  if (!writes) return {"GET", key(0)};
  std::string value(command_.value_bytes, '\0');
  secure_bytes(value.data(), value.size());
  return {"SET", key(0), std::move(value), "EX", std::to_string(lifetime_s_)};
}

std::vector<BenchWorkload> Bench::workloads() const {
  std::vector<BenchWorkload> all;
  const auto add = [&all](uint32_t clients, uint32_t pipeline) {
    for (const bool writes : {true, false}) all.push_back({writes, clients, pipeline});
  };
  add(1, 1);
  if (command_.clients > 1) add(command_.clients, 1);
  if (pipeline_ > 1) add(command_.clients, pipeline_);
  return all;
}

// A node holds a write twice until it is committed: as the value, and in the log.
uint64_t Bench::bytes_under_way() const {
  return uint64_t{2} * command_.clients * pipeline_ * (stem_.size() + command_.value_bytes);
}

Status Bench::prepare() {
  constexpr uint64_t kBytesPerKey = 128;
  const uint64_t allocated = command_.value_bytes + command_.value_bytes / 4;
  const uint64_t data_bytes = keys_ * (kBytesPerKey + stem_.size() + allocated);
  Status status = target_.check_room(data_bytes + bytes_under_way());
  if (status.ok()) status = connect_clients();
  if (!status.ok()) return status;
  // With XX, even the SET leaves no key behind.
  using Words = std::vector<std::string>;
  for (const Words& words :
       {Words{"DEL", key(0)}, Words{"GET", key(0)}, Words{"SET", key(0), "", "XX"}}) {
    status = connections_.front().ask_ok(words).status();
    if (status.code() == Code::kDenied) {
      return Status::denied(status.message() +
                            "; bench needs SET, GET and DEL for keys that begin "
                            "with its --prefix");
    }
    if (!status.ok()) return status;
  }
  return {};
}

Status Bench::connect_clients() {
  const std::vector<Address>& entrances = target_.entrances();
  while (clients_.size() < command_.clients) {
    RespClient& connection = connections_.emplace_back(credentials_);
    Status status = connection.connect(entrances[clients_.size() % entrances.size()]);
    // TLS sends its tickets before the first reply, and they must not pass for one later.
    if (status.ok()) status = connection.ask({"GET", key(0)}).status();
    if (!status.ok()) return with_context(fmt::format("client {}", clients_.size() + 1), status);
    clients_.emplace_back(connection.fd(), connection.ssl());
  }
  return {};
}

std::span<LoadClient> Bench::clients_for(const BenchWorkload& workload,
                                         const LoadClient::Draw& draw) {
  const std::span<LoadClient> chosen = std::span(clients_).first(workload.clients);
  for (LoadClient& client : chosen) {
    std::string batch;
    for (uint32_t i = 0; i < workload.pipeline; ++i) {
      const std::vector<std::string> words = request(workload.writes);
      append_command(&batch, std::vector<std::string_view>(words.begin(), words.end()));
    }
    const size_t first = batch.find(stem_) + stem_.size(), step = batch.size() / workload.pipeline;
    client.set_batch(std::move(batch), static_cast<int>(workload.pipeline),
                     workload.writes ? 0 : command_.value_bytes);
    for (uint32_t i = 0; i < workload.pipeline; ++i) client.add_blank(first + i * step, draw);
  }
  return chosen;
}

// The load runs in short parts. The nodes are asked between them, so that no latency includes that.
Status Bench::run_part(std::span<LoadClient> clients, int64_t ns, LoadOutcome* outcome) {
  const Status status = run_load(clients, {.ns = ns, .silence_s = kSilenceS}, outcome);
  if (status.ok()) return target_.check_room(bytes_under_way());
  if (status.code() == Code::kNotFound) {
    return Status::not_found("a key of this run is gone, and reads of it would not count");
  }
  if (status.code() == Code::kInvalid) return Status::invalid("the server " + status.message());
  return {status.code(), status.message() + "; see 'holdfast status'"};
}

// Writes each key once, so that every read finds a value.
Status Bench::fill() {
  uint64_t written = 0;
  const LoadClient::Draw next = [&] { return written++ % keys_; };
  const std::span<LoadClient> clients = clients_for({true, command_.clients, pipeline_}, next);
  Status status;
  for (ProgressLine progress; status.ok() && written < keys_ && bench_interrupted_by == 0;) {
    LoadOutcome outcome;
    status = run_part(clients, 0, &outcome);
    if (progress.due()) ProgressLine::show(fmt::format("{} of {} keys written", written, keys_));
  }
  ProgressLine::clear();
  return status;
}

Status Bench::measure(Measurement* measured, Duration length) {
  constexpr Duration kPartTime = 250ms;
  SeededRandom random(secure_seed());
  const LoadClient::Draw any = [&] { return random.below(keys_); };
  const std::span<LoadClient> clients = clients_for(measured->workload, any);
  const MonoTime end_time = RealClock().mono() + length;
  for (Duration left = length; left > 0s && bench_interrupted_by == 0;
       left = end_time - RealClock().mono()) {
    LoadOutcome part;
    if (Status status = run_part(clients, std::min(left, kPartTime) / 1ns, &part); !status.ok())
      return status;
    measured->add(part);
  }
  return {};
}

Status Bench::measure_all() {
  std::vector<std::string> entrances;
  for (const Address& each : target_.entrances()) entrances.push_back(each.to_string());
  remark("Measuring {} for {} s, with {} values of {} bytes under {}.", fmt::join(entrances, ", "),
         command_.seconds, keys_, command_.value_bytes, quoted(stem_, kQuotedBytes));
  if (Status filled = fill(); !filled.ok() || bench_interrupted_by != 0) return filled;
  if (!command_.json) say("{}", bench_heading());
  const std::vector<BenchWorkload> planned = workloads();
  const Duration length = Duration(command_.seconds * 1s) / std::ssize(planned);
  std::vector<Measurement> all;
  for (const BenchWorkload& workload : planned) {
    std::fflush(stdout);
    all.push_back({workload, std::min(1.0, usable_processors())});
    Status status = measure(&all.back(), length);
    if (!status.ok() || bench_interrupted_by != 0) return status;
    if (!command_.json) say("{}", bench_row(all.back()));
  }
  conclude(all);
  return {};
}

void Bench::conclude(const std::vector<Measurement>& all) const {
  std::vector<std::string> notes = target_.notes();
  if (std::ranges::any_of(all, &Measurement::is_limited_by_tool)) {
    notes.emplace_back(
        "Where this tool was the limit, the server can do more: run several at once, and add up "
        "their rates.");
  }
  if (target_.entrances().front().is_loopback()) {
    notes.emplace_back(
        "This tool shared the server's processors. Run it on your application's machine to include "
        "the network.");
  }
  if (command_.json) return say("{}", bench_json(all, notes));
  for (const std::string& note : notes) say("{}", note);
}

// Returns how many keys there were. Each has a DEL of its own, because a cluster's node refuses
// keys of several slots.
Result<int64_t> Bench::delete_at(const Address& server) const {
  constexpr uint32_t kAtOnce = 500;
  RespClient client(credentials_);
  if (Status connected = client.connect(server); !connected.ok()) return connected;
  int64_t deleted = 0;
  for (uint32_t first = 0; first < keys_; first += kAtOnce) {
    const uint32_t count = std::min(kAtOnce, keys_ - first);
    std::string requests;
    for (uint32_t i = 0; i < count; ++i) append_command(&requests, {"DEL", key(first + i)});
    if (Status sent = client.send(requests); !sent.ok()) return sent;
    for (uint32_t i = 0; i < count; ++i) {
      const Result<RespValue> reply = client.receive_reply();
      if (!reply.ok()) return reply.status();
      if (reply.value().error()) return reply.value().status();
      deleted += reply.value().number;
    }
  }
  return deleted;
}

// After a failure, a write may still be under way and bring its key back. So the keys are deleted
// until none is found.
Status Bench::remove_keys() {
  clients_.clear();
  connections_.clear();
  KnownServers servers(target_.entrances().front());
  for (const Address& entrance : target_.entrances()) servers.add(entrance);
  for (const Address& node : target_.nodes()) servers.add(node);
  const auto attempt = [&] {
    return servers.ask_any<int64_t>([this](const Address& server) { return delete_at(server); });
  };
  Wait wait("the removal of the keys", {.seconds = kSilenceS});
  Result<int64_t> deleted = wait.until(attempt);
  while (deleted.ok() && deleted.value() > 0) deleted = wait.until(attempt);
  if (deleted.ok()) remark("Removed the keys.");
  return with_context(
      fmt::format("the keys were not removed, but they expire within {} s", lifetime_s_),
      deleted.status());
}

// The first signal ends the run in order, and the next one ends the process.
void catch_bench_signals() {
  std::signal(SIGPIPE, SIG_IGN);
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
    const auto before = std::signal(number, [](int received) {
      bench_interrupted_by = received;
      if (received != SIGHUP) std::signal(received, SIG_DFL);
    });
    if (number == SIGHUP && before == SIG_IGN) std::signal(number, SIG_IGN);  // as under nohup
  }
}

ExitCode bench_exit(std::string_view context, const Status& status) {
  if (status.ok()) return ExitCode::kOk;
  std::fflush(stdout);
  return fail(status.code() == Code::kNoSpace ? ExitCode::kUnhealthy : ExitCode::kUnavailable,
              with_context(context, status).message());
}

}  // namespace

ExitCode run_bench(const BenchCommand& command) {
  constexpr std::string_view kNotBegun = "nothing was measured";
  const Result<Credentials> credentials = command.server.credentials();
  if (!credentials.ok()) return fail(ExitCode::kUsage, credentials.status().message());
  const Address first =
      Address::tcp(std::string(without_brackets(command.server.host)), command.server.port);
  Result<BenchTarget> target = BenchTarget::find(first, credentials.value());
  if (!target.ok()) return bench_exit(kNotBegun, target.status());
  Bench bench(command, credentials.value(), std::move(target.value()));
  if (const Status ready = bench.prepare(); !ready.ok()) return bench_exit(kNotBegun, ready);
  catch_bench_signals();
  const ExitCode measured = bench_exit("stopped early", bench.measure_all());
  const ExitCode removed = bench_exit("bench", bench.remove_keys());
  if (const int number = bench_interrupted_by; number != 0) {
    std::fflush(stdout);
    std::signal(number, SIG_DFL);
    std::raise(number);
  }
  return measured != ExitCode::kOk ? measured : removed;
}

}  // namespace holdfast

// See one_moment.h.
#include "cli/backup/one_moment.h"

#include <algorithm>
#include <cmath>
#include <memory>
#include <optional>
#include <string>

#include "base/clock.h"
#include "base/text/parse_number.h"
#include "cli/wait.h"
#include "resp/protocol/append_command.h"

namespace holdfast {
namespace {

using Primaries = std::vector<std::unique_ptr<RespClient>>;  // one connection for each shard

// Sends every question before it waits for an answer, so that all take one round trip together.
Result<std::vector<RespValue>> ask_all(const Primaries& primaries,
                                       const std::vector<std::string>& questions) {
  for (size_t i = 0; i < primaries.size(); ++i) {
    if (const Status sent = primaries[i]->send(questions[i]); !sent.ok()) return sent;
  }
  std::vector<RespValue> answers;
  for (const auto& primary : primaries) {
    Result<RespValue> answer = primary->receive_reply();
    if (!answer.ok()) return answer.status();
    if (answer.value().error()) return Status::unavailable(answer.value().text);
    answers.push_back(std::move(answer.value()));
  }
  return answers;
}

// What the primaries say of their logs.
struct LogEnds {
  std::map<ShardId, Seq> last, committed;
  bool writing = false;  // A transaction over several shards holds keys in order to write them.
};

Result<LogEnds> read_ends(const Primaries& primaries,
                          const std::vector<ShardFinder::Found>& shards) {
  std::vector<std::string> questions;
  for (const ShardFinder::Found& found : shards) {
    append_command(&questions.emplace_back(), {"SHARD", "INFO", std::to_string(found.shard)});
  }
  const Result<std::vector<RespValue>> answers = ask_all(primaries, questions);
  if (!answers.ok()) return answers.status();
  LogEnds ends;
  for (size_t i = 0; i < shards.size(); ++i) {
    const RespValue& info = answers.value()[i];
    if (info.field("accepting").number == 0) {
      return Status::unavailable("shard " + std::to_string(shards[i].shard) +
                                 " is not accepting writes");
    }
    ends.last[shards[i].shard] = static_cast<Seq>(info.field("last").number);
    ends.committed[shards[i].shard] = static_cast<Seq>(info.field("commit").number);
    ends.writing = ends.writing || info.field("cross_shard_writers").number != 0;
  }
  return ends;
}

// Transactions that are under way go on in a pause, but no new one writes. So once none holds keys,
// the logs have all of each. Gives commits that include those logs, or nothing after the deadline.
Result<std::optional<LogEnds>> wait_for_transactions(const Primaries& primaries,
                                                     const std::vector<ShardFinder::Found>& shards,
                                                     MonoTime deadline) {
  for (std::map<ShardId, Seq> wanted;; pause_ms(1)) {
    const Result<LogEnds> read = read_ends(primaries, shards);
    if (!read.ok()) return read.status();
    if (RealClock().mono() >= deadline) return std::optional<LogEnds>();
    const LogEnds& ends = read.value();
    if (wanted.empty() && !ends.writing) wanted = ends.last;
    const auto is_committed = [&ends](const auto& each) {
      return ends.committed.at(each.first) >= each.second;
    };
    if (!wanted.empty() && std::ranges::all_of(wanted, is_committed)) return std::optional(ends);
  }
}

}  // namespace

Status RemoteClock::measure(RespClient& server) {
  constexpr int64_t kDrift = 10'000;  // two clocks may differ by 100 ppm
  RealClock clock;
  const int64_t asked_us = clock.wall_us();
  const MonoTime asked_at = clock.mono();
  const Result<RespValue> time = server.ask_ok({"TIME"});
  if (!time.ok()) return time.status();
  const MonoTime now = clock.mono();
  const std::vector<RespValue>& parts = time.value().elements;
  uint32_t seconds = 0, micros = 0;
  if (parts.size() != 2 || parse_number(std::string_view(parts[0].text), &seconds) != std::errc() ||
      parse_number(std::string_view(parts[1].text), &micros) != std::errc()) {
    return Status::invalid("the answer to TIME is not a time");
  }
  const int64_t error_us = (now - asked_at) / 2 / 1us;
  const int64_t ahead_us = int64_t{seconds} * 1'000'000 + micros - (asked_us + error_us);
  const int64_t old_error_us = error_us_ + (now - measured_at_) / kDrift / 1us;
  const bool was_set = std::abs(ahead_us - ahead_us_) > error_us + old_error_us;
  if (measured_at_ != MonoTime() && error_us > old_error_us && !was_set) return {};
  ahead_us_ = ahead_us;
  error_us_ = error_us;
  measured_at_ = now;
  return {};
}

int64_t RemoteClock::to_local_ms(int64_t remote_ms) const {
  const int64_t ahead_ms = std::llround(static_cast<double>(ahead_us_) / 1000);
  return std::min(remote_ms - ahead_ms, RealClock().wall_ms());
}

Result<std::map<ShardId, Seq>> commits_at_one_moment(const std::vector<ShardFinder::Found>& shards,
                                                     const Credentials& credentials) {
  constexpr int64_t kLeastPauseMs = 20, kMostPauseMs = 2000;
  Primaries primaries;
  for (const ShardFinder::Found& found : shards) {
    primaries.push_back(std::make_unique<RespClient>(credentials));
    const Status status = primaries.back()->connect(found.primary.host, found.primary.port);
    if (!status.ok()) return status;
  }
  RealClock clock;
  // The first reading pauses nothing. It shows that the questions are allowed, and how long they
  // take.
  MonoTime begun_at = clock.mono();
  if (const Result<LogEnds> first = read_ends(primaries, shards); !first.ok())
    return first.status();
  while (true) {
    const int64_t took_ms = 1 + (clock.mono() - begun_at) / 1ms;
    const int64_t pause_ms = kLeastPauseMs + 3 * took_ms;
    if (pause_ms > kMostPauseMs) {
      return Status::unavailable("the primaries answer, commit or end transactions too slowly");
    }
    std::string pause;
    append_command(&pause, {"CLIENT", "PAUSE", std::to_string(pause_ms), "WRITE"});
    begun_at = clock.mono();
    const auto paused = ask_all(primaries, std::vector(shards.size(), pause));
    if (!paused.ok()) return paused.status();
    const auto ends = wait_for_transactions(primaries, shards, begun_at + from_ms(pause_ms - 1));
    if (!ends.ok()) return ends.status();
    if (const std::optional<LogEnds>& found = ends.value()) return found->committed;
  }
}

}  // namespace holdfast

// See change_feed.h.
#include "cli/import/change_feed.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "resp/protocol/append_command.h"

namespace holdfast {
namespace {

constexpr int kSnapshotWaitMs = 20;

// Only a refusal that lasts shows that the source does not allow a command.
Status as_not_allowed(const Status& status) {
  const bool lasts = !status.ok() && status.code() != Code::kUnavailable;
  return lasts ? Status::not_found(status.message()) : status;
}

}  // namespace

Status ChangeFeed::replicate(const Address& primary) {
  if (const Status connected = client_.connect(primary); !connected.ok()) return connected;
  replicates_ = true;
  heard_at_ = drained_at_ = RealClock().mono();
  // With "eof" the source need not write a file. Valkey sends its newer forms only to a replica
  // that names its version, which Redis refuses.
  Result<RespValue> answer = client_.ask({"REPLCONF", "capa", "eof", "capa", "field-expiry"});
  if (answer.ok() && answer.value().error()) return as_not_allowed(answer.value().status());
  if (answer.ok()) answer = client_.ask({"REPLCONF", "version", "9.1.0"});
  // Sentinels take each replica with a valid port, even the default of 0, for one of theirs, and a
  // failover then waits for it. A source that refuses this is replicated all the same.
  if (answer.ok()) answer = client_.ask({"REPLCONF", "listening-port", "-1"});
  std::string request;
  append_command(&request, {"PSYNC", "?", "-1"});
  Status status = answer.ok() ? client_.send(request) : answer.status();
  while (status.ok() && unread().empty()) status = receive(kSnapshotWaitMs);
  if (!status.ok()) return Status::not_found(status.message());  // Some proxies just hang up.
  // A refusal comes at once, whereas a master may keep a replica waiting with empty lines.
  while (status.ok() && sync_.stage() == Stage::kAnswer && unread().starts_with('-')) {
    status = read_line();
  }
  return as_not_allowed(status);
}

Status ChangeFeed::subscribe(const Address& primary) {
  if (const Status connected = client_.connect(primary); !connected.ok()) return connected;
  heard_at_ = drained_at_ = RealClock().mono();
  const Result<RespValue> answer = client_.ask({"PSUBSCRIBE", std::string(kEventChannels)});
  return answer.ok() ? as_not_allowed(answer.value().status()) : answer.status();
}

// A value larger than the buffer makes it twice as large, so that no byte is looked at too often.
Status ChangeFeed::receive(int wait_ms) {
  constexpr size_t kStepBytes = 1 << 20;
  constexpr int64_t kSilenceS = 60;  // A master sends PING every ten seconds.
  buffer_.erase(0, std::exchange(taken_, 0));
  const size_t before = buffer_.size(), enough = before + std::max(kStepBytes, before);
  while (buffer_.size() < enough && client_.has_more_within(std::exchange(wait_ms, 0))) {
    const Result<std::string> part = client_.receive_some();
    if (!part.ok()) {
      return Status::unavailable(part.status().message() +
                                 "; if this recurs, raise its client-output-buffer-limit for " +
                                 (replicates() ? "replica" : "pubsub"));
    }
    buffer_ += part.value();
  }
  received_bytes_ += buffer_.size() - before;
  const MonoTime now = RealClock().mono();
  if (buffer_.size() > before) heard_at_ = now;
  if (now - heard_at_ < kSilenceS * 1s) return {};
  return Status::unavailable("it has been silent for " + std::to_string(kSilenceS) + " s");
}

// Waits briefly for more bytes if no whole line has arrived.
Status ChangeFeed::read_line() {
  std::string_view input = unread();
  const std::string_view line = SyncReader::take_line(&input);
  taken_ = buffer_.size() - input.size();
  return line.empty() ? receive(kSnapshotWaitMs) : sync_.read_line(line);
}

Result<RdbFile::Found> ChangeFeed::read_snapshot(RdbFile& file) {
  HF_ASSERT(replicates_);
  if (sync_.stage() == Stage::kCommands) {
    return Status::invalid("it sends no snapshot; add --scan to do without one");
  }
  if (awaits_snapshot()) {
    // A master that has accepted PSYNC can still fail to fork, and may succeed the next time.
    if (const Status read = read_line(); !read.ok()) return Status::unavailable(read.message());
    return RdbFile::Found::kNothing;
  }
  std::string_view input = unread();
  const Result<RdbFile::Found> found = file.next(&input);
  taken_ = buffer_.size() - input.size();
  if (!found.ok()) {
    return Status::invalid(found.status().message() + "; add --scan to do without it");
  }
  Status status = found.value() == RdbFile::Found::kNothing ? receive(kSnapshotWaitMs) : Status();
  if (found.value() != RdbFile::Found::kEnd) return status.ok() ? found : status;
  sync_.skip_file();
  while (status.ok() && sync_.stage() == Stage::kCopy) {
    input = unread();
    sync_.read_copy(&input);
    taken_ = buffer_.size() - input.size();
    if (sync_.stage() == Stage::kCopy) status = receive(kSnapshotWaitMs);
  }
  if (!status.ok()) return status;
  status = keep_alive();  // The master sends no command before the first acknowledgement.
  return status.ok() ? found : status;
}

Status ChangeFeed::read_changes(const TakeChange& take) {
  if (replicates_ && sync_.stage() != Stage::kCommands) return {};
  constexpr int kMaxSteps = 16;  // Others get their turn even if the source is faster.
  const ParserLimits limits{.max_bulk_bytes = UINT32_MAX};
  std::vector<std::string_view> words;
  for (int steps = 0; steps < kMaxSteps;) {
    words.clear();
    const size_t begin = taken_;
    const RequestParser::Outcome outcome = parser_.parse(buffer_, &taken_, &words, limits);
    command_bytes_ += taken_ - begin;
    if (outcome == RequestParser::Outcome::kError) return Status::unavailable(parser_.error());
    if (outcome == RequestParser::Outcome::kCommand) {
      if (!replicates_ && !words.empty() && words[0] != "pmessage") ++pongs_;
      if (!take(replicates() ? Change::of_command(words, &db_) : Change::of_event(words), words)) {
        break;
      }
      continue;
    }
    const uint64_t before = received_bytes_;
    if (const Status received = receive(0); !received.ok()) return received;
    ++steps;
    if (received_bytes_ > before) continue;
    const uint64_t reached = replicates_ ? offset() : pongs_;
    while (!expected_.empty() && expected_.front().position <= reached) expected_.pop_front();
    drained_at_ = expected_.empty() ? RealClock().mono() : expected_.front().since;
    break;
  }
  return {};
}

void ChangeFeed::expect(uint64_t position) {
  if (!expected_.empty() && expected_.back().position >= position) {
    expected_.back().position = position;
  } else {
    expected_.push_back({position, RealClock().mono()});
  }
}

// While it loads a snapshot, a replica sends empty lines. It sends nothing before that, because
// Redis begins a snapshot only when a replica has been silent for repl-diskless-sync-delay.
Status ChangeFeed::keep_alive() {
  if (awaits_snapshot()) return {};
  std::string request;
  if (!replicates_) {
    append_command(&request, {"PING"});
    expect(++pings_);
  }
  if (sync_.stage() == Stage::kCommands) append_command(&request, {"REPLCONF", "ACK", "0"});
  return client_.send(request.empty() ? "\n" : request);
}

}  // namespace holdfast

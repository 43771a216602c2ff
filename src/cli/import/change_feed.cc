// See change_feed.h.
#include "cli/import/change_feed.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/refusals.h"

namespace holdfast {
namespace {

constexpr int kSnapshotWaitMs = 20;

}  // namespace

Status ChangeFeed::replicate(const Address& primary) {
  if (const Status connected = client_.connect(primary); !connected.ok()) return connected;
  stage_ = Stage::kAnswer;
  heard_ns_ = drained_ns_ = RealClock().mono_ns();
  // With "eof" the source need not write a file. Valkey sends its newer forms only to a replica
  // that names its version, which Redis refuses.
  Result<RespValue> answer = client_.ask({"REPLCONF", "capa", "eof", "capa", "field-expiry"});
  if (answer.ok() && answer.value().error()) return Status::not_found(answer.value().text);
  if (answer.ok()) answer = client_.ask({"REPLCONF", "version", "9.1.0"});
  std::string request, line;
  append_command(&request, {"PSYNC", "?", "-1"});
  Status status = answer.ok() ? client_.send(request) : answer.status();
  while (status.ok() && unread().empty()) status = receive(kSnapshotWaitMs);
  // A refusal comes at once, whereas a master may keep a replica waiting with empty lines.
  while (status.ok() && line.empty() && unread().starts_with('-')) status = take_line(&line);
  if (!status.ok()) return Status::not_found(status.message());  // Some proxies just hang up.
  if (line.empty()) return {};
  line.erase(0, 1);
  return {has_error_code(line, {"ERR", "NOPERM"}) ? Code::kNotFound : Code::kUnavailable, line};
}

Status ChangeFeed::subscribe(const Address& primary) {
  if (const Status connected = client_.connect(primary); !connected.ok()) return connected;
  heard_ns_ = drained_ns_ = RealClock().mono_ns();
  const Result<RespValue> answer = client_.ask({"PSUBSCRIBE", std::string(kEventChannels)});
  if (!answer.ok() || !answer.value().error()) return answer.status();
  return Status::not_found(answer.value().text);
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
  const int64_t now_ns = RealClock().mono_ns();
  if (buffer_.size() > before) heard_ns_ = now_ns;
  if (now_ns - heard_ns_ < kSilenceS * kNsPerSecond) return {};
  return Status::unavailable("it has been silent for " + std::to_string(kSilenceS) + " s");
}

// Leaves `line` empty if no whole line has arrived.
Status ChangeFeed::take_line(std::string* line) {
  while (unread().starts_with('\n')) ++taken_;
  const size_t end = unread().find("\r\n");
  if (end == std::string_view::npos) return receive(kSnapshotWaitMs);
  *line = unread().substr(0, end);
  taken_ += end + 2;
  return {};
}

// "+FULLRESYNC ID OFFSET"; "$LENGTH" or "$EOF:MARK"; the file; and the mark again, if there is one.
Result<RdbFile::Found> ChangeFeed::read_snapshot(RdbFile& file) {
  constexpr std::string_view kMarked = "$EOF:";
  HF_ASSERT(stage_ != Stage::kEvents && stage_ != Stage::kCommands);
  if (stage_ != Stage::kSnapshot) {
    std::string line;
    if (const Status taken = take_line(&line); !taken.ok()) return taken;
    if (line.empty()) return RdbFile::Found::kNothing;
    if (!line.starts_with(stage_ == Stage::kAnswer ? "+FULLRESYNC " : "$")) {
      return Status::unavailable(line);
    }
    if (line.starts_with(kMarked)) mark_bytes_ = line.size() - kMarked.size();
    stage_ = stage_ == Stage::kAnswer ? Stage::kLength : Stage::kSnapshot;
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
  while (status.ok() && unread().size() < mark_bytes_) status = receive(kSnapshotWaitMs);
  if (!status.ok()) return status;
  taken_ += mark_bytes_;
  stage_ = Stage::kCommands;
  status = keep_alive();  // The master sends no command before the first acknowledgement.
  return status.ok() ? found : status;
}

Status ChangeFeed::read_changes(const TakeChange& take) {
  if (stage_ != Stage::kEvents && stage_ != Stage::kCommands) return {};
  constexpr int kMaxSteps = 16;  // Others get their turn even if the source is faster.
  const ParserLimits limits{.max_bulk_bytes = UINT32_MAX};
  std::vector<std::string_view> words;
  for (int steps = 0; steps < kMaxSteps;) {
    words.clear();
    const RequestParser::Outcome outcome = parser_.parse(buffer_, &taken_, &words, limits);
    if (outcome == RequestParser::Outcome::kError) return Status::unavailable(parser_.error());
    if (outcome == RequestParser::Outcome::kCommand) {
      if (!take(replicates() ? Change::of_command(words, &db_) : Change::of_event(words), words)) {
        break;
      }
      continue;
    }
    const uint64_t before = received_bytes_;
    if (const Status received = receive(0); !received.ok()) return received;
    ++steps;
    if (received_bytes_ > before) continue;
    drained_ns_ = RealClock().mono_ns();
    break;
  }
  return {};
}

// While it loads a snapshot, a replica sends empty lines.
Status ChangeFeed::keep_alive() {
  std::string request;
  if (stage_ == Stage::kEvents) append_command(&request, {"PING"});
  if (stage_ == Stage::kCommands) append_command(&request, {"REPLCONF", "ACK", "0"});
  return client_.send(request.empty() ? "\n" : request);
}

}  // namespace holdfast

// See shard_backup.h.
#include "cli/backup/shard_backup.h"

#include <algorithm>
#include <cstdio>
#include <utility>

#include "base/clock.h"
#include "cli/tool_output.h"
#include "resp/protocol/append_command.h"
#include "store/effects/entry_text.h"

namespace holdfast {
namespace {

constexpr int kShardPatienceS = 60;
constexpr int kMostCopies = 5;

}  // namespace

ShardBackup::ShardBackup(BackupDestination& destination, Work work)
    : destination_(destination),
      work_(std::move(work)),
      wait_(fmt::format("shard {}", work_.shard),
            {.seconds = work_.patient ? Wait::kNoDeadline : kShardPatienceS, .min_pause_ms = 500},
            nullptr),
      caught_up_at_(RealClock().mono()),
      thread_([this] { run(); }) {}

ShardBackup::~ShardBackup() { (void)end(); }

Status ShardBackup::problem() const {
  const std::lock_guard lock(mutex_);
  return problem_;
}

void ShardBackup::tell(const Status& status) {
  const std::lock_guard lock(mutex_);
  problem_ = status;
}

int64_t ShardBackup::behind_s() const { return (RealClock().mono() - caught_up_at_.load()) / 1s; }

void ShardBackup::run() {
  while (!stops_ && !ended_) {
    Status status = follow();
    if (stops_) break;
    // A shard that is flushed again and again would otherwise be copied for ever.
    if (!work_.patient && copies_ >= kMostCopies && status.code() == Code::kUnavailable) {
      status = Status::not_found("gave up after repeated failures: " + status.message());
    }
    tell(status);
    status = wait_.pause_after(status);
    if (status.ok()) continue;
    // What is there stays as it is: what follows belongs to another part, or nowhere.
    tell(status);
    failed_ = status.code() == Code::kIo || status.code() == Code::kNoSpace;
    ended_ = true;
  }
  if (!writer_ || failed_) return;
  const Status finished = writer_->finish();
  if (!finished.ok()) tell(finished);
  failed_ = !finished.ok();
}

Status ShardBackup::end() {
  stops_ = true;
  if (thread_.joinable()) thread_.join();
  return failed_ ? problem() : Status();
}

Status ShardBackup::follow() {
  if (const Status problem = destination_.problem(); !problem.ok()) return problem;
  const Result<Address> primary = work_.primary();
  if (!primary.ok()) return as_passing(primary.status());
  RespClient client(work_.credentials);
  Status status = client.connect(primary.value().host, primary.value().port);
  if (!status.ok()) return as_passing(status);
  client.wait_up_to(kPatienceS);
  begun_at_ = RealClock().mono();
  bytes_ = 0;
  time_client_.reset();  // the primary may be another one
  measured_at_ = {};
  status = greet(client);
  return status.ok() ? take_log(client, primary.value()) : status;
}

// The shards of a cluster need one clock for all. Outside of a cluster, the server's clock counts.
void ShardBackup::make_writer() {
  writer_.reset();  // An unfinished part is given up, and the next one takes its name.
  std::function<int64_t(int64_t)> convert_ms;
  if (work_.shard != 0) convert_ms = [this](int64_t ms) { return remote_clock_.to_local_ms(ms); };
  writer_.emplace(destination_.new_sink(), std::move(convert_ms));
}

void ShardBackup::measure_clock(const Address& primary) {
  constexpr Duration kEvery = 2s;
  constexpr int kFirstReadings = 8;
  const MonoTime now = RealClock().mono();
  if (work_.shard == 0 || now - measured_at_ < kEvery) return;
  measured_at_ = now;
  const int readings = time_client_ ? 1 : kFirstReadings;
  Status status;
  if (!time_client_) {
    status = time_client_.emplace(work_.credentials).connect(primary.host, primary.port);
  }
  for (int i = 0; i < readings && status.ok(); ++i) status = remote_clock_.measure(*time_client_);
  if (status.ok()) return;
  time_client_.reset();
  if (std::exchange(warned_of_clock_, true)) return;
  std::fprintf(stderr, "the clock of shard %u cannot be read, so its times may be off: %s\n",
               work_.shard, status.message().c_str());
}

// It goes on behind what there is, or copies everything.
Status ShardBackup::greet(RespClient& client) {
  if (!writer_ && work_.part) {
    make_writer();
    if (const Status opened = writer_->go_on(*work_.part); !opened.ok()) return opened;
    clock_ms_ = writer_->clock_ms();
    whole_ = true;
  }
  if (writer_) writer_->begin_anew();
  const bool has_part = writer_ && writer_->whole();
  std::vector<std::string> terms = {"REPLCONF",     "capa", "eof",  "capa",
                                    "field-expiry", "capa", "notes"};
  if (work_.patient) terms.insert(terms.end(), {"capa", "continuous"});
  if (work_.shard != 0) {
    terms.insert(terms.end(), {"shard", std::to_string(work_.shard), "capa", "moves"});
  }
  if (has_part || work_.absent_ms != 0) {
    terms.insert(terms.end(), {"behind", position_text(has_part ? writer_->at() : LogPosition())});
  }
  std::string request;
  append_command(&request, {"PSYNC", "?", "-1"});
  SyncReader sync;
  Status status = client.ask_ok(terms).status();
  if (status.ok()) status = client.send(request);
  if (status.ok()) status = client.receive_line(sync);
  if (!status.ok()) return status;
  if (sync.stage() == SyncReader::Stage::kCommands) {
    if (has_part) return {};
    make_writer();
    return writer_->begin_empty(work_.directory, work_.absent_ms);
  }
  if (has_part) {
    return Status::not_found(
        "the server no longer has the writes that follow the end of the backup");
  }
  if (work_.absent_ms != 0 && copies_ == 0) {
    std::fprintf(stderr,
                 "starting a full copy of shard %u: the server no longer has its first writes\n",
                 work_.shard);
  }
  return take_copy(client, sync);
}

Status ShardBackup::take_copy(RespClient& client, SyncReader& sync) {
  ++copies_;
  if (work_.patient) remark("copying shard {} from {}", work_.shard, client.address().to_string());
  make_writer();
  if (const Status begun = writer_->begin(work_.directory); !begun.ok()) return begun;
  tell({});
  const Status copied = client.receive_copy(sync, [this](std::string_view part) {
    const Status paced = stops_ ? Status::unavailable("ended") : pace(part.size());
    return paced.ok() ? writer_->add_copy(part) : paced;
  });
  if (!copied.ok()) return copied;
  return client.send("*3\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n$1\r\n0\r\n");  // the rest may come
}

Status ShardBackup::add_log(std::string_view part) {
  const std::lock_guard lock(adding_);
  if (end_) writer_->end_at(*end_);
  return writer_->add_log(part);
}

// What has come is on disk soon, be the server silent or not.
Status ShardBackup::take_log(RespClient& client, const Address& primary) {
  constexpr Duration kSyncTime = 200ms;
  RealClock clock;
  MonoTime due = {};
  bool announces = work_.patient;
  while (!stops_) {
    const int64_t left_ms = std::max(Duration(), due - clock.mono()) / 1ms;
    if (!writer_->has_news() || client.has_more_within(left_ms)) {
      const Result<std::string> part = client.receive_some();
      if (!part.ok()) return primary_lost(primary, part.status());
      if (const Status paced = pace(part.value().size()); !paced.ok()) return paced;
      measure_clock(primary);
      const Status added = add_log(part.value());
      if (added.code() == Code::kStale && !whole_) return as_passing(added);
      if (!added.ok()) return added;
    }
    const bool first = writer_->whole() && !whole_;
    if (!first && clock.mono() < due) continue;
    if (const Status synced = writer_->sync(); !synced.ok()) return synced;
    const MonoTime now = clock.mono();
    due = now + kSyncTime;
    if (writer_->caught_up()) caught_up_at_ = now;
    clock_ms_ = writer_->clock_ms();
    whole_ = writer_->whole();
    if (whole_ && std::exchange(announces, false)) {
      remark("recording the writes of shard {} at {}", work_.shard, primary.to_string());
    }
    tell({});
  }
  return {};
}

// Waits until these bytes may be written. An error: they may not, so the connection is to end.
Status ShardBackup::pace(uint64_t bytes) {
  constexpr int kFullMs = 10;
  while (destination_.is_full() && destination_.problem().ok() && !stops_) {
    pause_ms(kFullMs);
  }
  if (const Status problem = destination_.problem(); !problem.ok()) return problem;
  bytes_ += bytes;
  (void)wait_.note({});
  if (work_.bytes_per_second == 0) return {};
  const double due_s = static_cast<double>(bytes_) / static_cast<double>(work_.bytes_per_second);
  const double took_s = to_seconds(RealClock().mono() - begun_at_);
  if (due_s > took_s) pause_ms(static_cast<int64_t>((due_s - took_s) * 1000));
  return {};
}

}  // namespace holdfast

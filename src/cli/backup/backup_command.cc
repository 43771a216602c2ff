// `holdfast backup`: see backup_commands.h.

#include <algorithm>
#include <csignal>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "base/clock.h"
#include "base/io/real_disk.h"
#include "cli/backup/archive_reader.h"
#include "cli/backup/archive_writer.h"
#include "cli/backup/backup_commands.h"
#include "cli/backup/backup_destination.h"
#include "cli/backup/backup_origin.h"
#include "cli/backup/backup_shared.h"
#include "cli/backup/devices/device_backup.h"
#include "cli/backup/devices/device_restore.h"
#include "cli/backup/moment.h"
#include "cli/backup/one_moment.h"
#include "cli/backup/shard_backup.h"
#include "cli/backup/whole_transactions.h"
#include "cli/notice.h"
#include "cli/shard_finder.h"
#include "cli/shared_copy.h"
#include "cli/tool_output.h"
#include "cli/wait.h"

namespace holdfast {
namespace {

volatile std::sig_atomic_t interrupted = 0;

constexpr int kFirstContactS = 10;  // A shard lacks a primary while it joins or fails over.
constexpr Duration kLookForShardsTime = 5s;

std::vector<Address> servers_to_back_up(const BackupCommand& command) {
  std::vector<Address> servers;
  for (const std::string& host : command.hosts) {
    const Result<Address> with_port = Address::parse(host);
    servers.push_back(with_port.ok()
                          ? with_port.value()
                          : Address::tcp(std::string(without_brackets(host)), command.server.port));
  }
  if (servers.empty()) servers.push_back(Address::tcp(command.server.host, command.server.port));
  return servers;
}

ServerChoice first_to_back_up(const BackupCommand& command) {
  const Address first = servers_to_back_up(command).front();
  ServerChoice server = command.server;
  server.host = first.host;
  server.port = first.port;
  return server;
}

class Backup {
 public:
  Backup(const BackupCommand& command, Credentials credentials, ShardFinder& finder,
         BackupDestination& destination, NoticeKeeper& notice)
      : command_(command),
        destination_(destination),
        notice_(notice),
        credentials_(std::move(credentials)),
        finder_(finder) {}

  Status run();

 private:
  // One shard: what is being written, and the copy that takes its place.
  struct Pulled {
    std::unique_ptr<ShardBackup> now, next;
    int64_t begun_ms = 0;  // the newer one
  };

  Status until_it_works(const char* what, int seconds,
                        const std::function<Status()>& attempt) const;
  Status run_until_whole();
  Status open();
  Status begin();
  Status record();
  Result<std::vector<ShardFinder::Found>> find();
  Status check_fork(const BackupOrigin& origin);
  Status save_shared(const Address& primary);
  Result<Address> primary(ShardId shard);
  Status list_shards();
  Status look_for_shards();
  std::unique_ptr<ShardBackup> start(ShardId shard, std::optional<BackupPart> part,
                                     int64_t absent_ms = 0);
  Status look();
  Status look_at(Pulled& shard);
  Status end_at_one_moment();
  bool done();
  Status what_lacks(const ShardBackup& shard) const;
  Status worst_problem() const;
  void tell_progress();
  void tell_moment();
  void prune();

  const BackupCommand command_;
  BackupDestination& destination_;
  NoticeKeeper& notice_;
  const Credentials credentials_;
  ShardFinder& finder_;
  RealDisk disk_;
  RealClock clock_;
  DeviceBackup devices_{disk_, command_, destination_, finder_, credentials_};
  std::vector<Pulled> shards_;
  std::vector<BackupShards> listed_;
  int64_t as_of_ms_ = 0;  // what there was when shards were looked for last
  MonoTime looked_at_;
  int64_t found_ms_ = 0;  // when there were no other shards than those that were found last
  MonoTime begun_at_;
  Status look_problem_;                   // why the last look for shards failed
  uint64_t size_ = 0;                     // of the copies, estimated; 0: not known
  int64_t ends_ms_ = 0;                   // all shards are whole: there is a backup of that moment
  bool resumes_ = command_.follow;        // The backup goes on with the parts that are there.
  MonoTime prunes_at_ = MonoTime::min();  // when it is time to prune again
  MonoTime tells_at_ = MonoTime::min();   // when it is time to tell the moment again
  bool knows_origin_ = false;  // The last look has shown that the stores are those of the backup.
  ProgressLine progress_;
};

// The devices end after the keys, so that they have the last moment of those.
Status Backup::run() {
  const Status keys = run_until_whole();
  const Status devices = devices_.finish();
  if (!keys.ok()) return keys;
  return devices.ok() ? devices_.tidy_up() : devices;
}

// Each shard's part can be whole while slots that were just changing hands are in none of them. A
// single backup then goes on to a later moment.
Status Backup::run_until_whole() {
  constexpr int kAttempts = 5;
  Status status = until_it_works("the backup to start", kFirstContactS, [this] { return open(); });
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    if (status.ok()) status = begin();
    if (status.ok() && command_.follow) notice_.begin();
    if (status.ok()) status = record();
    if (status.ok() && !command_.follow) {
      status =
          until_it_works("the store", kStorePatienceS, [this] { return destination_.flush(); });
    }
    if (!status.ok() || command_.follow) return status;
    const Result<FoundBackup> found = destination_.find();
    if (!found.ok() && found.status().code() != Code::kInvalid) return found.status();
    if (found.ok() && parts_at(found.value(), ends_ms_).ok()) return {};
    shards_.clear();
    ends_ms_ = 0;
    resumes_ = true;
  }
  return Status::unavailable("slots moved during the backup, so it lacks some; run it again");
}

// A continuous backup has no deadline, so a signal has to end the wait.
Status Backup::until_it_works(const char* what, int seconds,
                              const std::function<Status()>& attempt) const {
  return Wait(what, {.seconds = command_.follow ? Wait::kNoDeadline : seconds}).until([&] {
    const Status status = attempt();
    return status.ok() || interrupted == 0 ? status : Status::io(status.message());
  });
}

Status Backup::open() {
  return destination_.open([this]() -> Result<BackupOrigin> {
    const auto shards = finder_.find();
    return shards.ok() ? ask_origin(shards.value(), credentials_) : as_passing(shards.status());
  });
}

Status Backup::record() {
  constexpr int kLookMs = 50;
  Wait wait("the backup to resume",
            {.seconds = Wait::kNoDeadline});  // The shards keep the deadlines.
  while (interrupted == 0) {
    if (const Status worked = destination_.work(); !worked.ok()) return worked;
    if (const Status looked = look(); !looked.ok()) return looked;
    if (done()) break;
    if (const Status waits = wait.note(as_passing(worst_problem())); !waits.ok()) return waits;
    tell_progress();
    pause_ms(kLookMs);
  }
  Status ended;
  for (Pulled& shard : shards_) {
    const Status lacks = what_lacks(*shard.now);
    const Status written = shard.now->end();  // what it has
    if (ended.ok()) ended = written.ok() ? lacks : written;
  }
  return ended;
}

// Of one that is ended by a signal, or has done all.
Status Backup::what_lacks(const ShardBackup& shard) const {
  constexpr int64_t kBehindS = 5;  // it hears each second that there is no more
  if (!command_.follow && interrupted != 0) {
    return Status::unavailable("stopped before the backup was complete; run it again");
  }
  if (!shard.whole()) return Status::unavailable("stopped before the first full copy was complete");
  const int64_t behind_s = shard.behind_s();
  if (!command_.follow || behind_s < kBehindS) return {};
  const std::string problem = shard.problem().message();
  return Status::unavailable("stopped while the backup was " + std::to_string(behind_s) +
                             " s behind the server" + (problem.empty() ? "" : ": " + problem));
}

Status Backup::begin() {
  std::vector<ShardFinder::Found> shards;
  const Status reached = until_it_works("the server", kFirstContactS, [&] {
    const auto found = find();
    if (found.ok()) shards = found.value();
    return found.status();
  });
  if (!reached.ok()) return reached;
  begun_at_ = looked_at_ = clock_.mono();
  size_ = finder_.data_bytes(shards);
  const Result<FoundBackup> before = destination_.find();
  if (!before.ok() && before.status().code() == Code::kCorrupt) return before.status();
  if (before.ok()) {
    listed_ = before.value().shards;
    as_of_ms_ = newest_moment(before.value());
  }
  const bool is_same_cluster = std::ranges::any_of(shards, [this](const ShardFinder::Found& one) {
    return !listed_.empty() && std::ranges::count(listed_.back().shards, one.shard) > 0;
  });
  for (const ShardFinder::Found& one : shards) {
    std::optional<BackupPart> last;
    for (const BackupPart& part : before.ok() ? before.value().parts : std::vector<BackupPart>()) {
      if (resumes_ && part.shard == one.shard) last = part;
    }
    const int64_t absent_ms = last || !is_same_cluster ? 0 : as_of_ms_;
    // A part with fixed slots lacks the keys that were moving when it began, so it cannot go on.
    if (last && (last->slots || destination_.has_gaps(last->directory))) last.reset();
    // What lies behind the damage is not overwritten, because it may be of use.
    for (const BackupFlaw& flaw : last ? before.value().flaws : std::vector<BackupFlaw>()) {
      if (flaw.shard != one.shard || !flaw.is_damage || !flaw.is_at_end) continue;
      std::fprintf(stderr, "starting a new full copy: %s\n", flaw.what.c_str());
      last.reset();
    }
    const int64_t begun_ms = last ? last->points.front().clock_ms : clock_.wall_ms();
    shards_.push_back({start(one.shard, std::move(last), absent_ms), nullptr, begun_ms});
  }
  return list_shards();
}

// The shards. kInvalid: the directory belongs to another server.
Result<std::vector<ShardFinder::Found>> Backup::find() {
  const int64_t asked_ms = clock_.wall_ms();
  auto found = finder_.find();
  if (!found.ok()) return as_passing(found.status());
  const Result<BackupOrigin> origin = ask_origin(found.value(), credentials_);
  if (!origin.ok()) return origin.status();
  const std::string& directory = destination_.directory();
  Status noted = check_origin(disk_, directory, origin.value(), command_.directory);
  if (noted.ok() && shards_.empty()) noted = check_fork(origin.value());
  if (noted.ok()) noted = note_origin(disk_, directory, origin.value(), clock_.wall_ms());
  if (noted.ok()) noted = save_shared(found.value().front().primary);
  if (noted.ok()) noted = devices_.note(origin.value());
  if (!noted.ok()) return noted;
  found_ms_ = asked_ms;
  knows_origin_ = !origin.value().stores.empty();
  return found;
}

// Later on, each shard's thread hears of a fork when it connects.
Status Backup::check_fork(const BackupOrigin& origin) {
  const Result<FoundBackup> before = destination_.find();
  if (!before.ok()) return {};
  const Status same = check_logs(origin, before.value(), command_.directory);
  if (same.code() != Code::kInvalid || has_origin(disk_, destination_.directory())) return same;
  resumes_ = false;
  return {};
}

Status Backup::save_shared(const Address& primary) {
  RespClient client(credentials_);
  const Status connected = client.connect(primary.host, primary.port);
  if (!connected.ok()) return primary_lost(primary, connected);
  const Result<SharedState> state = ask_shared(client);
  if (state.ok())
    return note_shared(disk_, destination_.directory(), state.value(), clock_.wall_ms());
  const bool is_forbidden = state.status().code() == Code::kInvalid;
  return is_forbidden ? lacks_backup_rights(state.status().message())
                      : primary_lost(primary, state.status());
}

// Called by a shard's thread before each connection. Nothing is copied from stores that the
// directory does not know: the thread waits until look_for_shards() accepts them or ends the
// backup.
Result<Address> Backup::primary(ShardId shard) {
  Result<Address> address = finder_.primary(shard);
  if (!address.ok() || !command_.follow) return address;
  const Result<BackupOrigin> origin = ask_origin({{shard, address.value()}}, credentials_);
  if (!origin.ok()) return origin.status();
  const Status same =
      check_origin(disk_, destination_.directory(), origin.value(), command_.directory);
  if (same.code() != Code::kInvalid) return same.ok() ? address : same;
  return Status::invalid(origin.value().address + " has a store that the backup does not know yet");
}

// Which shards there are belongs to each moment. What was read so far is of those before.
Status Backup::list_shards() {
  BackupShards now{.since_ms = listed_.empty() ? 0 : as_of_ms_ + 1, .shards = {}};
  for (const Pulled& shard : shards_) now.shards.push_back(shard.now->shard());
  std::ranges::sort(now.shards);
  if (!listed_.empty() && listed_.back().shards == now.shards) return {};
  listed_.push_back(std::move(now));
  return save_shards(disk_, destination_.directory(), listed_);
}

// Shards come and go while a cluster grows and shrinks.
Status Backup::look_for_shards() {
  looked_at_ = clock_.mono();
  const int64_t found_before_ms = found_ms_;
  const auto found = find();
  look_problem_ = found.status();
  if (!found.ok()) return found.status().code() == Code::kInvalid ? found.status() : Status();
  std::set<ShardId> there;
  for (const ShardFinder::Found& one : found.value()) there.insert(one.shard);
  // Between two looks, all shards of a cluster may have been merged into new ones.
  const bool is_same_cluster = knows_origin_ && shards_.front().now->shard() != 0;
  std::erase_if(shards_, [&](const Pulled& shard) { return !there.contains(shard.now->shard()); });
  for (const Pulled& shard : shards_) there.erase(shard.now->shard());
  const int64_t absent_ms = is_same_cluster || !shards_.empty() ? found_before_ms : 0;
  for (const ShardId shard : there)
    shards_.push_back({start(shard, {}, absent_ms), nullptr, clock_.wall_ms()});
  const Status listed = list_shards();
  int64_t oldest_ms = INT64_MAX;  // 0 while a shard's first copy is under way
  for (const Pulled& shard : shards_) oldest_ms = std::min(oldest_ms, shard.now->clock_ms());
  as_of_ms_ = std::max(as_of_ms_, oldest_ms);
  return listed;
}

// `absent_ms`: a time before the shard began, if this is its first part; 0: none is known. The
// part then says that the shard was empty, which is only safe in the cluster that the backup had
// before. Otherwise the keys of that time were on a single server or in another cluster.
std::unique_ptr<ShardBackup> Backup::start(ShardId shard, std::optional<BackupPart> part,
                                           int64_t absent_ms) {
  const bool is_new = command_.follow && shard != 0 && !part;
  const std::string directory =
      shard_directory(command_.directory, shard) + "/" + moment_as_name(clock_.wall_ms());
  return std::make_unique<ShardBackup>(
      destination_, ShardBackup::Work{shard, [this, shard] { return primary(shard); }, credentials_,
                                      command_.bytes_per_second, command_.follow, directory,
                                      std::move(part), is_new ? absent_ms : 0});
}

Status Backup::look() {
  for (Pulled& shard : shards_) {
    if (const Status looked = look_at(shard); !looked.ok()) return looked;
  }
  if (const Status worked = devices_.work(); !worked.ok()) return worked;
  const int64_t devices_ms = command_.follow ? 0 : devices_.first_moment();
  if (ends_ms_ == 0 && devices_ms >= 0 &&
      std::ranges::all_of(shards_, [](const Pulled& shard) { return shard.now->whole(); })) {
    ends_ms_ = devices_ms;
    for (const Pulled& shard : shards_) ends_ms_ = std::max(ends_ms_, shard.now->clock_ms());
    const Status exact = command_.follow || shards_.size() == 1 ? Status() : end_at_one_moment();
    if (exact.code() == Code::kStale) {
      ends_ms_ = 0;
      looked_at_ = {};
    } else if (!exact.ok()) {
      ends_ms_ += kYoungPartMs;
      std::fprintf(stderr, "the shards may be a few milliseconds apart in this backup: %s\n",
                   exact.message().c_str());
    }
  }
  if (clock_.mono() - looked_at_ > kLookForShardsTime) {
    if (const Status looked = look_for_shards(); !looked.ok()) return looked;
  }
  if (command_.follow && ends_ms_ != 0 && clock_.mono() > tells_at_) tell_moment();
  if (command_.keep_s > 0 && clock_.mono() > prunes_at_) prune();
  return {};
}

Status Backup::look_at(Pulled& shard) {
  if (shard.next != nullptr && shard.next->whole()) shard.now = std::move(shard.next);
  if (shard.next != nullptr && shard.next->ended()) {
    return as_passing(shard.next->problem());
  }
  const bool old = clock_.wall_ms() - shard.begun_ms > command_.renew_s * 1000;
  const bool ended = shard.now->ended();
  if (ended && tells_of_fork(shard.now->problem())) return refusal_of_fork(command_.directory);
  if (ended &&
      (!command_.follow || !shard.now->whole() || shard.now->problem().code() == Code::kDenied)) {
    return as_passing(shard.now->problem());
  }
  const bool has_gaps = destination_.has_gaps(shard.now->directory());
  if (has_gaps && !command_.follow) {
    return Status::unavailable("objects of the backup were deleted while it ran; run it again");
  }
  if (shard.next == nullptr && command_.follow && (old || ended || has_gaps)) {
    std::fprintf(stderr, "starting a new full copy of shard %u%s\n", shard.now->shard(),
                 ended ? (": " + shard.now->problem().message()).c_str() : "");
    shard.next = start(shard.now->shard(), {});
    shard.begun_ms = clock_.wall_ms();
  }
  return {};
}

// Clocks cannot tell the order of writes that follow each other closely, but a pause can.
// kStale: the cluster has other shards by now.
Status Backup::end_at_one_moment() {
  const auto found = finder_.find();
  if (!found.ok()) return found.status();
  const auto is_there = [&](const Pulled& shard) {
    return std::ranges::count(found.value(), shard.now->shard(), &ShardFinder::Found::shard) > 0;
  };
  if (found.value().size() != shards_.size() || !std::ranges::all_of(shards_, is_there)) {
    return Status::stale("the cluster's shards have changed during the backup");
  }
  std::vector<ShardBackup::Hold> held;
  for (Pulled& shard : shards_) held.push_back(shard.now->hold());
  const auto commits = commits_at_one_moment(found.value(), credentials_);
  if (!commits.ok()) return commits.status();
  ends_ms_ = std::max(ends_ms_, clock_.wall_ms()) + 1;
  for (Pulled& shard : shards_) {
    shard.now->end_at({commits.value().at(shard.now->shard()), ends_ms_});
  }
  return {};
}

bool Backup::done() {
  if (command_.follow || ends_ms_ == 0) return false;
  return std::ranges::all_of(
      shards_, [this](const Pulled& shard) { return shard.now->clock_ms() >= ends_ms_; });
}

Status Backup::worst_problem() const {
  Status worst = look_problem_;
  for (const Pulled& shard : shards_) {
    const Status problem = (shard.next != nullptr ? shard.next : shard.now)->problem();
    if (!problem.ok() && worst.code() != Code::kDenied) worst = problem;
  }
  return worst;
}

// The log of a continuous backup gets no such lines after the first copy.
void Backup::tell_progress() {
  if (!progress_.due() || (command_.follow && ends_ms_ != 0 && !ProgressLine::on_terminal()))
    return;
  constexpr double kMb = 1 << 20;
  uint64_t bytes = devices_.bytes();
  int64_t as_of_ms = INT64_MAX;
  for (const Pulled& shard : shards_) {
    const ShardBackup& newest = shard.next != nullptr ? *shard.next : *shard.now;
    bytes += newest.bytes();
    as_of_ms = std::min(as_of_ms, shard.now->clock_ms());
  }
  const double seconds = to_seconds(clock_.mono() - begun_at_);
  const double rate = static_cast<double>(bytes) / kMb / seconds;
  std::string line = fmt::format("{:.0f} MB, {:.0f} MB/s", static_cast<double>(bytes) / kMb, rate);
  if (ends_ms_ != 0) line += ", as of " + moment_text(as_of_ms);
  if (ends_ms_ == 0 && size_ > bytes && rate > 0) {
    const double left = static_cast<double>(size_ - bytes) / kMb;
    line += fmt::format(", about {:.0f} s left", left / rate);
  }
  ProgressLine::show(line);
}

// Finding the moment reads the points of all parts, so it is rare once there is one.
void Backup::tell_moment() {
  const Result<FoundBackup> found = destination_.find();
  const int64_t moment_ms = found.ok() ? newest_moment(found.value()) : 0;
  tells_at_ = clock_.mono() + (moment_ms == 0 ? 1 : 60) * 1s;
  if (moment_ms != 0) notice_.reach(moment_ms);
}

// A part may go when the next one of its shard reaches back far enough, or when the shard has gone
// long enough ago. The newest moment that can be restored is kept, however old it is.
void Backup::prune() {
  // Pruning reads the points of all parts, so it is rare.
  prunes_at_ = clock_.mono() + std::max<int64_t>(60, command_.keep_s / 100) * 1s;
  const Result<FoundBackup> found = destination_.find();
  if (!found.ok()) {
    if (found.status().code() != Code::kInvalid) {
      std::fprintf(stderr, "nothing is pruned: %s\n", found.status().message().c_str());
    }
    return;
  }
  const int64_t oldest_ms =
      std::min(clock_.wall_ms() - command_.keep_s * 1000, newest_moment(found.value()));
  destination_.prune_shared(oldest_ms);
  devices_.prune(oldest_ms);
  const std::vector<BackupPart>& parts = found.value().parts;
  int64_t first_ms = oldest_ms;  // that can still be restored
  for (const BackupPart& part : parts) first_ms = std::min(first_ms, part.points.front().clock_ms);
  prune_besides(disk_, destination_.directory(), first_ms);
  const std::vector<ShardId>& shards = listed_.back().shards;
  std::vector<BackupPart> outdated = outdated_ruins(found.value(), oldest_ms);
  for (size_t i = 0; i < parts.size(); ++i) {
    const BackupPart& part = parts[i];
    const bool replaced = i + 1 < parts.size() && parts[i + 1].shard == part.shard &&
                          parts[i + 1].points.front().clock_ms <= oldest_ms &&
                          !destination_.has_gaps(parts[i + 1].directory);
    const bool gone =
        std::ranges::count(shards, part.shard) == 0 && part.points.back().clock_ms < oldest_ms;
    if (replaced || gone) outdated.push_back(part);
  }
  for (const BackupPart& part : outdated) {
    destination_.remove(part);
    say("removed {}", part.directory);
  }
  std::fflush(stdout);
}

std::unique_ptr<BackupDestination> destination_of(Disk& disk, const std::string& place) {
  if (!is_archive(disk, place)) return std::make_unique<BackupDirectory>(disk, place);
  return std::make_unique<ArchiveWriter>(disk, open_object_store(disk, place), place);
}

}  // namespace

ExitCode run_backup(const BackupCommand& command) {
  RealDisk disk;
  const std::unique_ptr<BackupDestination> destination = destination_of(disk, command.directory);
  const Result<Credentials> credentials = command.server.credentials();
  if (!credentials.ok()) return fail(ExitCode::kUnavailable, credentials.status().message());
  NoticeKeeper notice(first_to_back_up(command), Notice::kBackup, command.directory);
  ShardFinder finder(servers_to_back_up(command).front(), credentials.value());
  finder.look_behind_gateways();
  for (const Address& server : servers_to_back_up(command)) {
    notice.add_server(server);
    finder.add_server(server);
  }
  if (command.follow) remark("starting a continuous backup to {}", command.directory);
  if (command.keep_s > 0) {
    const int64_t oldest_ms = std::max<int64_t>(0, RealClock().wall_ms() - command.keep_s * 1000);
    say("--prune will delete what is needed only to restore moments before {}",
        moment_text(oldest_ms));
    std::fflush(stdout);
  }
  for (const int signal : {SIGINT, SIGTERM}) std::signal(signal, [](int) { interrupted = 1; });
  Status status = Backup(command, credentials.value(), finder, *destination, notice).run();
  if (status.code() == Code::kDenied) {
    status = with_context(
        "access is denied; correct HOLDFAST_PASSWORD, the user's rights or the certificates, and "
        "start the backup again",
        status);
  }
  if (const Status closed = destination->close(); status.ok()) status = closed;
  ProgressLine::clear();
  const Result<FoundBackup> found = destination->find();
  if (found.ok() && status.code() != Code::kInvalid) {
    if (command.follow) notice.reach(newest_moment(found.value()));
    tell_of_devices(disk, destination->directory(), newest_moment(found.value()));
    say("{}: can be restored as of {}", command.directory,
        moment_text(newest_moment(found.value())));
    std::fflush(stdout);  // what went wrong comes last
  }
  if (status.ok()) status = found.status();
  if (!status.ok()) return fail(ExitCode::kUnavailable, status.message());
  if (!command.follow) status = tell_stored(finder, credentials.value(), found.value());
  if (!status.ok()) remark("the server's metrics will not show this backup: {}", status.message());
  return ExitCode::kOk;
}

}  // namespace holdfast

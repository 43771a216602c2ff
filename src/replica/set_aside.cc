// See set_aside.h.
#include "replica/set_aside.h"

#include <fmt/chrono.h>

#include <algorithm>
#include <ctime>
#include <utility>

#include "base/log.h"
#include "base/reactor/beacon.h"
#include "base/text/parse_number.h"
#include "engine/disk/disk_engine.h"
#include "replica/replica.h"
#include "replica/shard_copy.h"

namespace holdfast {
namespace {

constexpr char kAsideDirectory[] = "/set-aside";
constexpr char kCompleteFile[] = "/complete";

uint64_t keys_in(Disk& disk, const std::string& directory) {
  const Result<std::string> text = disk.read_file(directory + kCompleteFile);
  uint64_t keys = UINT64_MAX;  // A directory of unknown size is not taken for the smaller one.
  if (text.ok()) (void)parse_number(text.value(), &keys);
  return keys;
}

}  // namespace

class SetAside::Job {
 public:
  Job(SetAside& owner, Shard& shard, std::string name, Engine::Done done)
      : owner_(owner), shard_(shard), kept_{std::move(name)}, done_(std::move(done)) {
    owner_.jobs_.push_back(this);
    owner_.reactor_.post(lifetime_.guard([this] { watch(); }));
  }
  ~Job() { std::erase(owner_.jobs_, this); }
  Job(const Job&) = delete;
  Job& operator=(const Job&) = delete;

  bool writes(const std::string& path) const {
    return store_ != nullptr && path == owner_.path(kept_);
  }
  const std::string& name() const { return kept_.name; }
  const std::string& trouble() const { return trouble_; }

 private:
  static constexpr Duration kWatchTime = 50ms;
  static constexpr Duration kRetryTime = 10s;
  static constexpr uint64_t kStepBytes = 1 << 20;  // by which the files grow

  uint64_t keys() const {
    uint64_t count = 0;
    for (DbId db = 0; db < kDbCount; ++db) count += shard_.keyspace().size(db);
    return count;
  }
  bool has_data() const {
    return keys() > 0 || shard_.replica()->core().last().seq > shard_.last_seq();
  }

  // The node's own store needs room too, so a tenth of the disk, or 1 GiB, has to stay free.
  void watch() {
    owner_.reactor_.run_after(kWatchTime, lifetime_.guard([this] { watch(); }));
    const bool is_wanted = owner_.options_.data_set_aside_s != 0 || name().starts_with(kLostWrites);
    if (!is_wanted || !has_data()) return end({});
    const DiskRoom room = owner_.disk_.room(owner_.options_.data_dir);
    const uint64_t reserve = std::min<uint64_t>(room.bytes / 10, 1 << 30);
    if (store_ != nullptr) {
      if (room.free_bytes >= reserve && !store_->out_of_space()) return;
      too_little_ = free_at_start_ + reserve;
      fail("the disk has no room for it");
    } else if (room.free_bytes < std::max(reserve, too_little_)) {
      trouble_ = "the disk has no room for it";
    } else if (owner_.reactor_.clock().mono() >= retry_at_) {
      free_at_start_ = room.free_bytes;
      start();
    }
  }

  void start() {
    const FileWork work;
    kept_.since_s = owner_.reactor_.clock().wall_ms() / 1000;
    while (owner_.disk_.exists(owner_.path(kept_))) ++kept_.since_s;
    DiskEngineOptions options;
    options.wal_bytes = 3 * shard_.engine().log_bytes_of(shard_.id()) + 8 * kStepBytes;
    options.alone = true;  // so the log takes only the room that it uses
    options.wal_step_bytes = options.grow_bytes = kStepBytes;
    store_ = std::make_unique<DiskEngine>(owner_.reactor_, owner_.disk_, owner_.random_,
                                          owner_.path(kept_), options);
    Status status = owner_.disk_.make_directory(owner_.path(kept_));
    if (status.ok()) status = store_->open().status();
    if (!status.ok()) return fail(status.message());
    trouble_.clear();
    copy_ = std::make_unique<ShardCopy>(owner_.reactor_, shard_, *store_,
                                        [this](const Status& result) { copied(result); });
  }

  void copied(Status status) {
    if (status.code() == Code::kStale) return end(status);
    if (status.ok()) store_->close();
    if (status.ok())
      status =
          owner_.disk_.replace_file(owner_.path(kept_) + kCompleteFile, std::to_string(keys()));
    if (!status.ok()) return fail(status.message());
    log_warning("data was set aside", {{"directory", owner_.path(kept_)}});
    end({});
  }

  void fail(const std::string& why) {
    drop_store();
    trouble_ = why;
    retry_at_ = owner_.reactor_.clock().mono() + kRetryTime;
  }

  // `done_` may destroy the job.
  void end(const Status& status) {
    drop_store();
    trouble_.clear();
    lifetime_.end();
    std::exchange(done_, {})(status);
  }

  void drop_store() {
    copy_.reset();
    store_.reset();
    owner_.look();
  }

  SetAside& owner_;
  Shard& shard_;
  Kept kept_;
  Engine::Done done_;
  std::unique_ptr<DiskEngine> store_;  // null: nothing is being written
  std::unique_ptr<ShardCopy> copy_;
  std::string trouble_;  // why it waits; empty: it does not
  MonoTime retry_at_;
  uint64_t free_at_start_ = 0;
  uint64_t too_little_ = 0;  // free bytes, as an earlier attempt has shown
  Lifetime lifetime_;
};

SetAside::SetAside(Reactor& reactor, Disk& disk, Random& random, const Options& options)
    : reactor_(reactor), disk_(disk), random_(random), options_(options) {
  look_later(0);
}

std::shared_ptr<SetAside::Job> SetAside::begin(Shard& shard, std::string name, Engine::Done done) {
  return std::make_shared<Job>(*this, shard, std::move(name), std::move(done));
}

std::string SetAside::path(const Kept& kept) const {
  return fmt::format("{}{}/{}@{}", options_.data_dir, kAsideDirectory, kept.name, kept.since_s);
}

void SetAside::look_later(int64_t ms) {
  constexpr int64_t kLookMs = 1000, kRemoveMs = 20;
  reactor_.run_after(from_ms(ms), lifetime_.guard([this] {
    look();
    look_later(removing_ ? kRemoveMs : kLookMs);
  }));
}

// Lists what is there, and removes a piece of one directory that is not to stay.
void SetAside::look() {
  const std::string directory = options_.data_dir + kAsideDirectory;
  kept_.clear();
  removing_ = false;
  if (!disk_.exists(directory)) return;
  const Result<std::vector<std::string>> entries = disk_.list(directory);
  if (!entries.ok()) return;
  const int64_t now_s = reactor_.clock().wall_ms() / 1000;
  std::vector<Kept> to_remove;
  for (const std::string& entry : entries.value()) {
    const size_t at = entry.find('@');
    Kept kept{entry.substr(0, at)};
    if (at == entry.npos || parse_number(entry.substr(at + 1), &kept.since_s) != std::errc()) {
      continue;
    }
    if (std::ranges::any_of(jobs_, [&](const Job* job) { return job->writes(path(kept)); })) {
      continue;
    }
    const int64_t keep_s = options_.data_set_aside_s;
    const bool is_lost = kept.name.starts_with(kLostWrites);
    const bool stays = (is_lost || (keep_s != 0 && kept.since_s > now_s - keep_s)) &&
                       disk_.exists(path(kept) + kCompleteFile);
    // Of four with one name, the smaller of the two in the middle goes.
    const auto keys = [this](const Kept& each) { return keys_in(disk_, path(each)); };
    if (stays && !is_lost && kept_.size() >= 3 && kept_.end()[-3].name == kept.name) {
      const auto smaller = kept_.end() - (keys(kept_.end()[-2]) > keys(kept_.back()) ? 1 : 2);
      to_remove.push_back(std::move(*smaller));
      kept_.erase(smaller);
    }
    (stays ? kept_ : to_remove).push_back(std::move(kept));
  }
  removing_ =
      std::ranges::any_of(to_remove, [this](const Kept& kept) { return remove_some(path(kept)); });
}

// A file system takes long to free a large file, so that is done in pieces. The mark goes first, so
// that a part of a store is never taken for all of it. False: nothing can be removed.
bool SetAside::remove_some(const std::string& directory) {
  constexpr uint64_t kPieceBytes = 16 << 20;
  if (disk_.exists(directory + kCompleteFile)) {
    if (!disk_.remove(directory + kCompleteFile).ok()) return false;
    log_info("data that was set aside is deleted", {{"directory", directory}});
    return disk_.sync_directory(directory).ok();
  }
  const Result<std::vector<std::string>> names = disk_.list(directory);
  if (!names.ok()) return false;
  if (names.value().empty()) return disk_.remove(directory).ok();
  const std::string first = directory + "/" + names.value().front();
  const auto file = disk_.open(first, {});
  const Result<uint64_t> size = file.ok() ? file.value()->size() : file.status();
  const bool large = size.ok() && size.value() > kPieceBytes;
  return (large ? file.value()->truncate(size.value() - kPieceBytes) : disk_.remove(first)).ok();
}

std::vector<std::string> SetAside::describe() const {
  std::vector<std::string> lines;
  for (const Kept& kept : kept_) {
    if (kept.name.starts_with(kLostWrites)) continue;
    const std::time_t until = kept.since_s + options_.data_set_aside_s;
    lines.push_back(fmt::format(
        "discarded data is set aside in {} until {:%Y-%m-%d %H:%M} UTC; holdfast rescue reads it",
        path(kept), fmt::gmtime(until)));
  }
  return lines;
}

std::vector<Problem> SetAside::problems() const {
  std::vector<Problem> found;
  for (const Kept& kept : kept_) {
    if (!kept.name.starts_with(kLostWrites)) continue;
    found.push_back(
        {"lost-writes",
         "the other copies have lost acknowledged writes; the copy that has them is set aside in " +
             path(kept)});
  }
  for (const Job* job : jobs_) {
    if (job->trouble().empty()) continue;
    found.push_back({"set-aside " + job->name(),
                     fmt::format("data ({}) cannot be set aside before it is discarded: {}. Free "
                                 "space{}",
                                 job->name(), job->trouble(),
                                 job->name().starts_with(kLostWrites)
                                     ? ""
                                     : ", or delete it with CONFIG SET data.set_aside_s 0")});
  }
  return found;
}

}  // namespace holdfast

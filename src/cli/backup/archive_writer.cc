// See archive_writer.h.
#include "cli/backup/archive_writer.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <filesystem>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "base/random.h"
#include "cli/backup/archive_reader.h"
#include "cli/wait.h"

namespace holdfast {
namespace {

// Each pack is a request that costs money, and the writes since the last one can be lost.
constexpr Duration kPackEvery = 2s;
constexpr size_t kFullPackBytes = 32 << 20;
// Every reader needs the packs behind the newest manifest.
constexpr uint64_t kManifestEveryPacks = 150, kManifestEveryBytes = 64 << 20;
constexpr Duration kCheckEvery = 10s;
constexpr Duration kSilentWriterTime =
    3 * kPackEvery;                   // A writer that is silent for longer has ended.
constexpr Duration kOutageTime = 5s;  // Shorter failures disturb nobody.

// Removes the objects with lower numbers, except those of writers after `writer`.
Status remove_before(ObjectStore& store, uint64_t number, const ArchiveWriterId& writer) {
  Wait wait("the store to delete old objects", {});
  size_t left = 0;
  return wait.until([&] {
    const Result<std::vector<std::string>> names = store.list("");
    if (!names.ok()) return names.status();
    std::vector<std::string> unneeded;
    const auto is_old = [&](const ObjectName& object) {
      return object.number < number && object.writer <= writer;
    };
    const std::vector<ObjectName> manifests = objects_in(kManifests, names.value());
    for (const std::string_view folder : {kManifests, kPacks}) {
      for (const ObjectName& object : objects_in(folder, names.value())) {
        if (is_old(object)) unneeded.push_back(object.in(folder));
      }
    }
    // A writer's mark goes with its last manifest. That of writer 0 stays.
    const auto kept = std::ranges::find_if_not(manifests, is_old);
    for (const ObjectName& mark : objects_in(kMarks, names.value())) {
      if (kept != manifests.end() && mark.writer < kept->writer && mark.writer.generation != 0) {
        unneeded.push_back(mark.in(kMarks));
      }
    }
    if (unneeded.size() < std::exchange(left, unneeded.size())) wait.extend();
    return store.remove(unneeded);
  });
}

}  // namespace

class ArchiveWriter::Sink final : public PartSink {
 public:
  explicit Sink(ArchiveWriter& archive) : archive_(archive) {}
  ~Sink() override {
    if (unfinished_) archive_.add(Type::kRemove, directory_);
  }
  Sink(const Sink&) = delete;
  Sink& operator=(const Sink&) = delete;

  Status begin(const std::string& directory) override {
    directory_ = directory;
    unfinished_ = true;
    return add(Type::kBegin, 0, {});
  }
  Status go_on(const BackupPart& part) override {
    directory_ = part.directory;
    return {};
  }
  Status write_copy(uint64_t at, std::string_view bytes) override {
    return add(Type::kCopy, at, bytes);
  }
  Status write_log(uint64_t at, std::string_view bytes) override {
    return add(Type::kLog, at, bytes);
  }
  Status add_points(std::span<const BackupPoint> points) override {
    unfinished_ = false;
    return add(Type::kPoints, 0, points_text(points));
  }

 private:
  Status add(Type type, uint64_t number, std::string_view bytes) {
    archive_.add(type, directory_, number, bytes);
    return {};
  }

  ArchiveWriter& archive_;
  std::string directory_;
  bool unfinished_ = false;
};

// --- becoming the writer ---

// A claim displaces the writer before, and cuts off its packs behind a gap (A3). So only a backup
// that has reached the right server makes one.
Status ArchiveWriter::open(const AskOrigin& ask_origin) {
  const Result<BackupOrigin> origin = ask_origin();
  if (!origin.ok()) return origin.status();
  ArchiveReader reader(*store_, place_, ArchiveReader::Retries::kByCaller);
  Status status = reader.open();
  if (status.ok() && directory().empty()) status = small_files_.create();
  if (status.ok()) status = reader.unpack_files(disk_, directory(), ArchiveReader::Shared::kNewest);
  if (status.ok()) status = check_origin(disk_, directory(), origin.value(), place_);
  if (const Result<FoundBackup> before = reader.outline().backup(place_);
      status.ok() && before.ok() && has_origin(disk_, directory())) {
    status = check_logs(origin.value(), before.value(), place_);
  }
  if (status.ok()) status = wait_for_silence(reader);
  if (status.ok()) status = claim(reader);
  if (status.ok()) note_gaps(reader.packs(), last_pack_);
  if (status.ok() && !reader.damage().ok()) {
    std::fprintf(stderr, "going on from before this damage: %s\n",
                 reader.damage().message().c_str());
  }
  return status;
}

Status ArchiveWriter::another_writer() const {
  return {Code::kExists, "another holdfast backup is writing to " + place_ +
                             ": stop one of them, or give each a path of its own"};
}

// Clocks of two machines cannot be compared, so a running writer is known by its next pack.
Status ArchiveWriter::wait_for_silence(const ArchiveReader& reader) {
  if (reader.outline().writers.empty() || reader.outline().closed) return {};
  ObjectName next = reader.outline().pack(reader.last_pack() + 1);
  if (next.writer == tried_) return {};
  for (const ObjectName& pack : reader.packs()) {
    if (pack.writer == next.writer) next.number = std::max(next.number, pack.number + 1);
  }
  std::fprintf(stderr, "waiting to see whether the previous backup still writes to %s\n",
               place_.c_str());
  // The last upload of a writer that was killed may still arrive, so it takes two.
  int arrived = 0;
  for (MonoTime heard_at = clock_.mono(); clock_.mono() - heard_at < kSilentWriterTime;) {
    pause_ms(kMsPerSecond);
    const Status read = store_->read(std::vector{next.in(kPacks)}, [&](size_t, auto bytes) {
      if (!bytes) return false;
      heard_at = clock_.mono();
      ++next.number;
      ++arrived;
      return true;
    });
    if (!read.ok() || arrived == 2) return read.ok() ? another_writer() : read;
  }
  return {};
}

// Of two writers that begin at once, at least one sees the other's manifest, and withdraws.
Status ArchiveWriter::claim(const ArchiveReader& reader) {
  uint64_t generation = 0;
  for (const auto* objects : {&reader.manifests(), &reader.packs()}) {
    if (!objects->empty()) generation = std::max(generation, objects->back().writer.generation);
  }
  tried_ = {.generation = generation + 1};
  secure_bytes(&tried_.random, sizeof tried_.random);
  outline_ = reader.outline();
  std::erase_if(outline_.parts, [](const auto& each) { return each.second.part.points.empty(); });
  last_pack_ = reader.last_pack();
  filling_ = last_pack_ + 1;
  outline_.writers[filling_] = tried_;
  outline_.closed = false;
  if (const Status sent = send_manifest(tried_); !sent.ok()) return sent;
  if (const Status alone = check_alone(reader); !alone.ok()) {
    (void)store_->remove(std::vector{ObjectName{tried_, last_pack_}.in(kManifests)});
    return alone;
  }
  // Releases before 0.4.0 wrote no marks, so even an old archive may lack that of writer 0.
  for (const ArchiveWriterId& earlier : std::set{ArchiveWriterId(), reader.newest_writer()}) {
    if (std::ranges::binary_search(reader.marks(), ObjectName{earlier})) continue;
    const std::string mark = replaced_mark(earlier);
    if (const Status put = store_->put(mark, seal_object(mark, {})); !put.ok()) return put;
  }
  id_ = tried_;
  sent_at_ = checked_at_ = listed_at_ = clock_.mono();
  return {};
}

// A listing that lacks this writer's own manifest may lack that of another writer too.
Status ArchiveWriter::check_alone(const ArchiveReader& reader) {
  constexpr int kPatienceS = 10;
  return Wait("the store", {.seconds = kPatienceS}).until([&]() -> Status {
    const Result<std::vector<std::string>> names = store_->list(std::string(kManifests));
    if (!names.ok()) return names.status();
    bool has_own = false;
    for (const ObjectName& manifest : objects_in(kManifests, names.value())) {
      if (manifest.writer == tried_) {
        has_own = true;
      } else if (!std::ranges::binary_search(reader.manifests(), manifest)) {
        return another_writer();
      }
    }
    return has_own ? Status()
                   : Status::unavailable(place_ + " does not list what was just written");
  });
}

// `packs`: those that the store had when it was to have all up to `last_pack`.
void ArchiveWriter::note_gaps(const std::vector<ObjectName>& packs, uint64_t last_pack) {
  for (const auto& [path, part] : outline_.parts) {
    if (part.part.points.empty() || has_gaps(place_ + "/" + path)) continue;
    for (uint64_t number = part.first_pack; number <= std::min(part.last_pack, last_pack);
         ++number) {
      const ObjectName pack = outline_.pack(number);
      if (std::ranges::binary_search(packs, pack)) continue;
      // If the pack is there after all, then the listing is of no use. The next one will do.
      const Result<bool> there = store_->has(pack.in(kPacks));
      if (!there.ok() || there.value()) return;
      const std::string& directory = *with_gaps_.insert(place_ + "/" + path).first;
      std::fprintf(stderr, "%s cannot be restored in full, because %s is missing\n",
                   directory.c_str(), pack.in(kPacks).c_str());
      break;
    }
  }
}

// A list of all packs takes a request for each thousand, so a large archive is listed more rarely,
// and beside the uploads. If the list fails, the next one will do.
void ArchiveWriter::look_for_losses() {
  constexpr Duration kTimeForEachPack = kCheckEvery / 1000;
  if (!listing_.valid()) {
    uint64_t first = last_pack_;
    for (const auto& [path, part] : outline_.parts) first = std::min(first, part.first_pack);
    const Duration every =
        kCheckEvery + static_cast<int64_t>(last_pack_ - first) * kTimeForEachPack;
    if (clock_.mono() - listed_at_ < every) return;
    listed_upto_ = last_pack_;
    listing_ = std::async(std::launch::async, [this] { return store_->list(std::string(kPacks)); });
  }
  if (listing_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return;
  listed_at_ = clock_.mono();
  const Result<std::vector<std::string>> names = listing_.get();
  if (!names.ok()) return;
  const std::vector<ObjectName> packs = objects_in(kPacks, names.value());
  note_gaps(packs, listed_upto_);
  for (uint64_t number = manifest_at_ + 1; number <= listed_upto_; ++number) {
    if (!std::ranges::binary_search(packs, outline_.pack(number))) needs_manifest_ = true;
  }
}

Status ArchiveWriter::check_still_newest() {
  const Result<std::vector<std::string>> names = store_->list(std::string(kManifests));
  if (!names.ok()) return names.status();
  checked_at_ = clock_.mono();
  const std::vector<ObjectName> manifests = objects_in(kManifests, names.value());
  if (!manifests.empty() && manifests.back().writer == id_) {
    if (manifests.back().number < manifest_at_) needs_manifest_ = true;
    return {};
  }
  // The listing may be incomplete, so what it lacks is looked up by name.
  const auto is_known = [&](const auto& each) { return each.second == manifests.back().writer; };
  Result<bool> replaced = !manifests.empty() && std::ranges::none_of(outline_.writers, is_known);
  if (!replaced.value()) replaced = store_->has(replaced_mark(id_));
  if (!replaced.ok()) return replaced.status();
  if (replaced.value()) {
    id_ = {};
    outline_ = {};  // The store differs from the outline.
    return another_writer();
  }
  const Result<bool> there = store_->has(ObjectName{id_, manifest_at_}.in(kManifests));
  if (there.ok() && !there.value()) needs_manifest_ = true;
  return there.status();
}

// --- filling a pack ---

std::unique_ptr<PartSink> ArchiveWriter::new_sink() { return std::make_unique<Sink>(*this); }

void ArchiveWriter::add(Type type, std::string_view directory, uint64_t number,
                        std::string_view bytes) {
  HF_ASSERT(directory.empty() || directory.starts_with(place_));
  directory.remove_prefix(std::min(directory.size(), place_.size() + 1));
  const std::lock_guard lock(mutex_);
  if (type == Type::kBegin || type == Type::kPoints) number = filling_;
  ArchiveRecord{type, directory, number, bytes}.append_to(&records_);
}

void ArchiveWriter::remove(const BackupPart& part) {
  add(Type::kRemove, part.directory);
  removed_in_ = filling_;  // Only this thread changes it.
}

void ArchiveWriter::prune_shared(int64_t oldest_ms) {
  const auto& states = outline_.shared.states;
  const auto later = states.upper_bound(oldest_ms);
  if (std::distance(states.begin(), later) < 2) return;
  add(Type::kRemove, place_ + "/" + SharedHistory::path_of(std::prev(later, 2)->first));
}

// The main thread writes these files too, so none changes meanwhile.
Status ArchiveWriter::add_small_files() {
  namespace fs = std::filesystem;
  std::set<std::string> there;
  std::map<int64_t, std::string> new_states;
  std::error_code error;
  for (const auto& entry : fs::recursive_directory_iterator(directory(), error)) {
    if (entry.is_directory(error)) continue;
    const std::string& name = *there.insert(entry.path().lexically_relative(directory())).first;
    // The file of a shared state never changes, and only the newest is needed here.
    const std::optional<int64_t> shared_ms = SharedHistory::time_of(name);
    if (shared_ms && *shared_ms <= outline_.shared.newest_ms()) {
      if (*shared_ms < outline_.shared.newest_ms()) (void)disk_.remove(entry.path());
      continue;
    }
    Result<std::string> bytes = disk_.read_file(entry.path());
    if (!bytes.ok()) return bytes.status();
    const auto known = outline_.files.find(name);
    if (shared_ms) {
      new_states[*shared_ms] = std::move(bytes.value());
    } else if (known == outline_.files.end() || known->second != bytes.value()) {
      add(Type::kFile, fmt::format("{}/{}", place_, name), 0, bytes.value());
    }
  }
  for (const auto& [name, bytes] : outline_.files) {
    if (there.contains(name)) continue;
    // That is the work of a program that cleans /tmp.
    return Status::io(fmt::format("{}/{} has vanished; start the backup again", directory(), name));
  }
  // States are added in order, and only when nothing can fail, because none may be added twice.
  for (const auto& [since_ms, bytes] : new_states) {
    add(Type::kFile, place_ + "/" + SharedHistory::path_of(since_ms), 0, bytes);
  }
  return {};
}

bool ArchiveWriter::is_full() const {
  const std::lock_guard lock(mutex_);
  return records_.size() >= kFullPackBytes;
}

Status ArchiveWriter::problem() const {
  const std::lock_guard lock(mutex_);
  return problem_;
}

// --- sending ---

Status ArchiveWriter::send_pack() {
  const std::string name = ObjectName{id_, last_pack_ + 1}.in(kPacks);
  if (sealed_.empty()) {
    if (const Status added = add_small_files(); !added.ok()) return added;
    const std::lock_guard lock(mutex_);
    if (records_.empty()) return {};
    HF_ASSERT(filling_ == last_pack_ + 1);
    sealed_ = seal_object(name, records_);
    records_.clear();
    ++filling_;
  }
  if (const Status put = store_->put(name, sealed_); !put.ok()) return put;
  const Result<std::vector<ArchiveRecord>> records = open_object(name, sealed_);
  const bool applied = outline_.apply(records.value());
  HF_ASSERT(applied);
  ++last_pack_;
  bytes_since_manifest_ += std::exchange(sealed_, {}).size();
  return {};
}

Status ArchiveWriter::send_manifest(const ArchiveWriterId& writer) {
  const std::string name = ObjectName{writer, last_pack_}.in(kManifests);
  const Status put = store_->put(name, seal_object(name, outline_.encode()));
  if (!put.ok()) return put;
  manifest_at_ = last_pack_;
  needs_manifest_ = false;
  bytes_since_manifest_ = 0;
  return {};
}

// A day has 43,200 packs, and the uploads cannot wait until those are deleted.
// REQUIRES: the newest manifest lacks the parts that were removed.
void ArchiveWriter::begin_removal() {
  uint64_t needed = manifest_at_;
  for (const auto& [path, part] : outline_.parts) needed = std::min(needed, part.first_pack);
  removed_in_ = 0;
  removal_ = std::jthread([this, needed, id = id_, earlier = std::move(removal_)]() mutable {
    if (earlier.joinable()) earlier.join();
    const Status removed = remove_before(*store_, needed, id);
    // A bucket may forbid deletions, which must not end the backup.
    if (removed.ok()) return;
    std::fprintf(stderr, "old objects stay for now: %s\n", removed.message().c_str());
  });
}

Status ArchiveWriter::send() {
  sent_at_ = clock_.mono();
  Status status = send_pack();
  const bool prunes = removed_in_ != 0 && removed_in_ <= last_pack_;
  const bool due = prunes || needs_manifest_ || outline_.closed ||
                   last_pack_ - manifest_at_ >= kManifestEveryPacks ||
                   bytes_since_manifest_ >= kManifestEveryBytes;
  if (status.ok() && due && manifest_at_ != last_pack_) status = send_manifest(id_);
  if (status.ok() && (due || sent_at_ - checked_at_ > kCheckEvery)) status = check_still_newest();
  if (status.ok() && prunes) begin_removal();
  return status;
}

Status ArchiveWriter::work() {
  const bool hurries = failing_since_ == MonoTime() && is_full();
  if (!hurries && clock_.mono() - sent_at_ < kPackEvery) return {};
  const Status sent = send();
  if (id_.generation == 0) return sent;
  if (sent.ok()) look_for_losses();
  if (sent.ok() || failing_since_ == MonoTime()) failing_since_ = sent.ok() ? MonoTime() : sent_at_;
  const bool lasts = !sent.ok() && clock_.mono() - failing_since_ > kOutageTime;
  if (lasts && sent.code() != Code::kUnavailable) return sent;
  const std::lock_guard lock(mutex_);
  if (sent.ok() || (lasts && problem_.ok())) problem_ = sent;
  return {};
}

// A pack that has failed before goes first.
Status ArchiveWriter::flush() {
  const Status earlier = sealed_.empty() ? Status() : send();
  return earlier.ok() ? send() : earlier;
}

Status ArchiveWriter::close() {
  if (id_.generation == 0) return {};
  add(Type::kClosed, {});
  constexpr int kStopS = 10;  // Whoever has stopped the backup will not wait much longer.
  const Status flushed = Wait("the store", {.seconds = kStopS}).until([this] { return flush(); });
  if (removal_.joinable()) removal_.join();
  return flushed;
}

}  // namespace holdfast

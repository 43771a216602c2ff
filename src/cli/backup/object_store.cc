// See object_store.h.
#include "cli/backup/object_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cctype>
#include <utility>

#include "base/clock.h"
#include "base/text/plain_text.h"
#include "cli/backup/rclone.h"
#include "cli/wait.h"
#include "node/temporary_directory.h"

namespace holdfast {
namespace {

constexpr std::string_view kS3Prefix = "s3://", kRclonePrefix = "rclone:", kFilePrefix = "file://";

// Gives the prefix that the text begins with, in either case; empty if there is none.
std::string_view prefix_of_store(std::string_view text) {
  for (const std::string_view prefix : {kS3Prefix, kRclonePrefix, kFilePrefix}) {
    if (equals_ignoring_case(text.substr(0, prefix.size()), prefix)) return prefix;
  }
  return {};
}

class DirectoryStore final : public ObjectStore {
 public:
  DirectoryStore(Disk& disk, std::string root) : disk_(disk), root_(std::move(root) + "/") {}

  Result<std::vector<std::string>> list(const std::string& folder) override {
    std::vector<std::string> found;
    if (!disk_.exists(root_ + folder)) return found;
    const Result<std::vector<std::string>> names = disk_.list(root_ + folder);
    if (!names.ok()) return names.status();
    for (const std::string& name : names.value()) {
      found.push_back(folder.empty() ? name : fmt::format("{}/{}", folder, name));
      if (!folder.empty() || !disk_.exists(root_ + name + "/")) continue;
      const Result<std::vector<std::string>> within = list(name);
      if (!within.ok()) return within.status();
      found.insert(found.end(), within.value().begin(), within.value().end());
    }
    std::ranges::sort(found);
    return found;
  }

  Status put(const std::string& name, std::string_view bytes) override {
    const Status made = disk_.make_directory(root_ + name.substr(0, name.find('/')));
    return made.ok() ? disk_.replace_file(root_ + name, bytes) : made;
  }

  Status read(std::span<const std::string> names, const Visitor& visit) override {
    for (size_t i = 0; i < names.size(); ++i) {
      const bool there = disk_.exists(root_ + names[i]);
      const Result<std::string> bytes = there ? disk_.read_file(root_ + names[i]) : std::string();
      if (!bytes.ok()) return bytes.status();
      if (!visit(i, there ? std::optional<std::string_view>(bytes.value()) : std::nullopt)) break;
    }
    return {};
  }

  Status remove(std::span<const std::string> names) override {
    for (const std::string& name : names) {
      const Status removed = disk_.exists(root_ + name) ? disk_.remove(root_ + name) : Status();
      if (!removed.ok()) return removed;
    }
    return {};
  }

 private:
  Disk& disk_;
  const std::string root_;
};

class RcloneStore final : public ObjectStore {
 public:
  // `remote`: the place in rclone's words.
  RcloneStore(Disk& disk, std::string place, std::string remote)
      : disk_(disk), place_(std::move(place)), remote_(std::move(remote)) {}

  Result<std::vector<std::string>> list(const std::string& folder) override {
    const Result<std::string> lines =
        run(listing_, {"lsf", "--recursive", "--max-depth=2", "--files-only", path_of(folder)}, {});
    if (!lines.ok() && lines.status().code() != Code::kNotFound) return lines.status();
    std::vector<std::string> names;
    for (const std::string_view line : lines_of(lines.ok() ? lines.value() : std::string_view())) {
      names.push_back(fmt::format("{}{}{}", folder, folder.empty() ? "" : "/", line));
    }
    std::ranges::sort(names);
    return names;
  }

  Status put(const std::string& name, std::string_view bytes) override {
    return run(uploading_, {"rcat", path_of(name)}, bytes).status();
  }

  // One run of rclone fetches many small objects, or a few large ones. If it cannot look up one of
  // them it fetches none, and rclone 1.60 hangs if that befalls 16 in a batch of more than 32. So
  // batches shrink after a failure, and grow back slowly.
  Status read(std::span<const std::string> names, const Visitor& visit) override {
    constexpr size_t kMinBatch = 8, kBatchBytes = 256 << 20;
    bool more = true;
    for (size_t done = 0, count = kMinBatch; more && done < names.size();) {
      const auto batch =
          names.subspan(done, std::min({count, batch_limit_.load(), names.size() - done}));
      TemporaryDirectory fetched;
      if (const Status created = fetched.create(); !created.ok()) return created;
      Status status = run_on(batch, fetching_, {"copy", "--no-traverse", remote_, fetched.path()});
      batch_limit_ =
          status.ok() ? std::min(batch_limit_ * 5 / 4 + 1, kMaxBatch) : batch.size() / 4 + 1;
      size_t largest = 1;
      if (status.ok()) {
        status = DirectoryStore(disk_, fetched.path()).read(batch, [&](size_t i, auto bytes) {
          largest = std::max(largest, bytes.value_or("").size());
          more = visit(done + i, bytes);
          return more;
        });
      }
      if (!status.ok()) return status;
      done += batch.size();
      count = std::clamp(kBatchBytes / largest, kMinBatch, std::min(4 * count, kMaxBatch));
    }
    return {};
  }

  // rclone finds the objects in a list, which takes far fewer requests than looking each one up.
  Status remove(std::span<const std::string> names) override {
    return names.empty() ? Status() : run_on(names, deleting_, {"delete", remote_});
  }

 private:
  static constexpr size_t kMaxBatch = 512;

  // A store can fail at one kind of job while it does the others.
  struct Job {
    const char* purpose;
    std::atomic<MonoTime> unknown_since = {};  // 0: the last run had no unknown error
  };

  std::string path_of(const std::string& name) const {
    return remote_ + (remote_.ends_with(':') || name.empty() ? "" : "/") + name;
  }

  // An error that we do not know counts as an outage, until it has lasted for a minute.
  Result<std::string> run(Job& job, std::vector<std::string> words, std::string_view input) {
    Result<std::string> output =
        run_rclone(std::move(words), input, place_.starts_with(kS3Prefix), job.purpose);
    const Status status = with_context(place_, output.status());
    if (status.code() != Code::kIo) {
      job.unknown_since = MonoTime();
      if (output.ok()) return output;
      // Unlike a node's denial, that of a store is not worth waiting out.
      return status.code() == Code::kDenied ? Status::io(status.message()) : status;
    }
    const MonoTime now = RealClock().mono();
    MonoTime since = {};
    const bool is_first = job.unknown_since.compare_exchange_strong(since, now);
    const bool lasts = !is_first && now - since >= kStorePatienceS * 1s;
    return lasts ? status : Status::unavailable(status.message());
  }

  Status run_on(std::span<const std::string> names, Job& job, std::vector<std::string> words) {
    words.insert(words.end(), {"--files-from-raw=-", "--transfers=16", "--checkers=16"});
    return run(job, std::move(words), fmt::format("{}\n", fmt::join(names, "\n"))).status();
  }

  Disk& disk_;
  const std::string place_, remote_;
  std::atomic<size_t> batch_limit_ = kMaxBatch;
  Job listing_{"list objects"}, fetching_{"fetch objects"};
  Job uploading_{"upload an object"}, deleting_{"delete objects"};
};

}  // namespace

Result<bool> ObjectStore::has(const std::string& name) {
  bool there = false;
  const Status status = read({&name, 1}, [&there](size_t, std::optional<std::string_view> bytes) {
    there = bytes.has_value();
    return true;
  });
  // kNotFound: the place itself does not exist yet.
  if (!status.ok() && status.code() != Code::kNotFound) return status;
  return there;
}

bool names_object_store(std::string_view text) { return !prefix_of_store(text).empty(); }

Result<std::string> typed_object_store(std::string_view text) {
  const std::string_view prefix = prefix_of_store(text);
  HF_ASSERT(!prefix.empty());
  text.remove_prefix(prefix.size());
  while (text.size() > 1 && text.ends_with('/') && !text.ends_with(":/")) text.remove_suffix(1);
  const std::string_view first = text.substr(0, text.find(prefix == kS3Prefix ? '/' : ':'));
  const auto is_control = [](unsigned char c) { return std::iscntrl(c) != 0; };
  if (std::ranges::any_of(text, is_control) || text.ends_with(' ') || text.starts_with(' ')) {
    return Status::invalid("it has a control character, or a space at one end; remove that");
  }
  if (prefix == kFilePrefix && !text.starts_with('/')) {
    return Status::invalid("file:// needs an absolute path, as in file:///backup/live");
  }
  if (prefix == kRclonePrefix && (first.empty() || first == text || first.starts_with('-') ||
                                  first.find_first_of(",/") != first.npos)) {
    return Status::invalid(
        "write rclone:REMOTE:PATH, with a remote that 'rclone listremotes' shows, and no options");
  }
  if (prefix == kS3Prefix) {
    if (first.empty() || first.find_first_of(":@ $") != first.npos || text.find('?') != text.npos) {
      return Status::invalid(
          "write s3://BUCKET/PATH; keys belong in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and "
          "a host in AWS_ENDPOINT_URL");
    }
    const std::string steps = std::string(text) + "/";
    if (std::ranges::any_of(std::array{"//", "/./", "/../"},
                            [&](const char* odd) { return steps.find(odd) != steps.npos; })) {
      return Status::invalid("a path in a bucket cannot have //, . or .. in it");
    }
  }
  return std::string(prefix).append(text);
}

std::unique_ptr<ObjectStore> open_object_store(Disk& disk, const std::string& place) {
  const std::string_view prefix = prefix_of_store(place);
  std::string rest = place.substr(prefix.size());
  if (prefix == kS3Prefix) return std::make_unique<RcloneStore>(disk, place, ":s3:" + rest);
  if (prefix == kRclonePrefix) return std::make_unique<RcloneStore>(disk, place, std::move(rest));
  return std::make_unique<DirectoryStore>(disk, std::move(rest));
}

}  // namespace holdfast

// See backup_shared.h.
#include "cli/backup/backup_shared.h"

#include <algorithm>
#include <vector>

#include "base/codec.h"
#include "base/crc32c.h"
#include "base/text/parse_number.h"

namespace holdfast {
namespace {

std::string shared_directory(const std::string& directory) { return directory + "/shared"; }

std::string shared_file(const std::string& directory, int64_t since_ms) {
  return shared_directory(directory) + "/" + std::to_string(since_ms);
}

// The oldest first.
std::vector<int64_t> shared_times(Disk& disk, const std::string& directory) {
  const Result<std::vector<std::string>> names = disk.list(shared_directory(directory));
  std::vector<int64_t> times;
  if (!names.ok()) return times;
  for (const std::string_view name : names.value()) {
    if (int64_t ms = 0; parse_number(name, &ms) == std::errc()) times.push_back(ms);
  }
  std::ranges::sort(times);
  return times;
}

Result<SharedState> read_shared_file(Disk& disk, const std::string& path) {
  const Result<std::string> file = disk.read_file(path);
  if (!file.ok()) return file.status();
  Reader in(file.value());
  const auto crc = in.fixed<uint32_t>();
  const std::string_view bytes = in.bytes(in.left());
  std::optional<SharedState> state = SharedState::decode(bytes);
  if (state && crc == crc32c(bytes.data(), bytes.size())) return std::move(*state);
  return Status::corrupt(path + " is damaged");
}

}  // namespace

Status note_shared(Disk& disk, const std::string& directory, const SharedState& state,
                   int64_t now_ms) {
  if (const std::vector<int64_t> times = shared_times(disk, directory); !times.empty()) {
    const Result<SharedState> last = read_shared_file(disk, shared_file(directory, times.back()));
    if (last.ok() && last.value() == state) return {};
    now_ms = std::max(now_ms, times.back() + 1);  // the clock may have been set back
  }
  const std::string bytes = state.encode();
  std::string file;
  put_fixed(file, crc32c(bytes.data(), bytes.size()));
  file += bytes;
  const Status made = disk.make_directory(shared_directory(directory));
  return made.ok() ? disk.replace_file(shared_file(directory, now_ms), file) : made;
}

Result<std::optional<SharedState>> shared_at(Disk& disk, const std::string& directory,
                                             int64_t moment_ms) {
  const std::vector<int64_t> times = shared_times(disk, directory);
  if (times.empty()) return std::optional<SharedState>();
  const auto later = std::ranges::upper_bound(times, moment_ms);
  const int64_t since_ms = later == times.begin() ? times.front() : *(later - 1);
  Result<SharedState> state = read_shared_file(disk, shared_file(directory, since_ms));
  if (!state.ok()) return state.status();
  return std::optional(std::move(state.value()));
}

Status verify_shared(Disk& disk, const std::string& directory) {
  for (const int64_t since_ms : shared_times(disk, directory)) {
    const Result<SharedState> state = read_shared_file(disk, shared_file(directory, since_ms));
    if (!state.ok()) return state.status();
  }
  return {};
}

void prune_shared(Disk& disk, const std::string& directory, int64_t oldest_ms) {
  const std::vector<int64_t> times = shared_times(disk, directory);
  for (size_t i = 0; i + 1 < times.size() && times[i + 1] <= oldest_ms; ++i) {
    (void)disk.remove(shared_file(directory, times[i]));
  }
}

}  // namespace holdfast

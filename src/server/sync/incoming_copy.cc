// See incoming_copy.h.
#include "server/sync/incoming_copy.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/crc32c.h"

namespace holdfast {

IncomingCopy::IncomingCopy(Disk* disk, std::string directory)
    : disk_(disk), directory_(std::move(directory)) {
  for (const State state : {State::kUnfinished, State::kWhole}) {
    if (disk_ != nullptr && disk_->exists(path(state))) state_ = state;
  }
}

std::string IncomingCopy::path(State state) const {
  return directory_ + (state == State::kWhole ? "/incoming-copy" : "/incoming-copy.part");
}

Status IncomingCopy::begin() {
  remove();
  state_ = State::kUnfinished;
  if (disk_ == nullptr) return {};
  Result<std::unique_ptr<File>> opened = disk_->open(path(state_), {.create = true});
  if (!opened.ok()) return opened.status();
  file_ = std::move(opened.value());
  return file_->truncate(0);
}

Status IncomingCopy::add(std::string_view bytes) {
  constexpr uint64_t kSyncBytes = 4 << 20;  // Clients wait for each sync, so none may take long.
  HF_ASSERT(state_ == State::kUnfinished);
  if (disk_ == nullptr) {
    memory_.append(bytes);
    return {};
  }
  const Status written = file_->write_at(size_, bytes);
  size_ += bytes.size();
  if (!written.ok() || size_ - synced_ < kSyncBytes) return written;
  synced_ = size_;
  return file_->sync();
}

Status IncomingCopy::finish() {
  if (disk_ != nullptr) {
    Status status = file_->sync();
    if (status.ok()) status = disk_->rename(path(State::kUnfinished), path(State::kWhole));
    if (status.ok()) status = disk_->sync_directory(directory_);
    if (!status.ok()) return status;
  }
  state_ = State::kWhole;
  return {};
}

void IncomingCopy::remove() {
  if (disk_ != nullptr && exists()) {
    for (const State state : {State::kUnfinished, State::kWhole}) (void)disk_->remove(path(state));
  }
  state_ = State::kAbsent;
  file_ = nullptr;
  size_ = synced_ = 0;
  std::string().swap(memory_);
}

uint64_t IncomingCopy::name_of(std::string_view bytes) {
  const std::string_view line = bytes.substr(0, bytes.find('\r'));
  return uint64_t{crc32c(line.data(), line.size())} + 1;
}

bool IncomingCopy::has_name(uint64_t name) {
  constexpr size_t kLineBytes = 4096;
  std::string begin;
  return read(0, kLineBytes, &begin).ok() && name_of(begin) == name;
}

Status IncomingCopy::read(uint64_t offset, size_t most, std::string* out) {
  HF_ASSERT(whole());
  if (disk_ == nullptr) {
    out->append(memory_, offset, most);
    return {};
  }
  if (file_ == nullptr) {
    Result<std::unique_ptr<File>> opened = disk_->open(path(state_), {.read_only = true});
    if (!opened.ok()) return opened.status();
    file_ = std::move(opened.value());
  }
  const Result<uint64_t> size = file_->size();
  if (!size.ok()) return size.status();
  const size_t before = out->size();
  out->resize(before + std::min<uint64_t>(most, size.value() - offset));
  return file_->read_at(offset, std::span(*out).subspan(before));
}

}  // namespace holdfast

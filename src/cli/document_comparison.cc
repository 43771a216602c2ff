// See document_comparison.h.
#include "cli/document_comparison.h"

#include <fmt/format.h>

#include <utility>

#include "base/assert.h"
#include "base/clock.h"
#include "base/text/quoted.h"
#include "cli/key_scan.h"
#include "cli/shard_finder.h"

namespace holdfast {

Status DocumentComparison::find_doubts(const ServerChoice& source, const ServerChoice& replica) {
  HF_ASSERT(!values_);
  auto theirs = connect_to(source), ours = connect_to(replica);
  if (!theirs.ok() || !ours.ok()) return theirs.ok() ? ours.status() : theirs.status();
  source_ = std::move(theirs.value());
  replica_ = std::move(ours.value());
  values_.emplace(*source_, *replica_);
  const Result<std::vector<std::string>> types = types_of_source();
  if (!types.ok() || types.value().empty()) return types.status();
  std::set<int> databases;
  for (RespClient* server : {source_.get(), replica_.get()}) {
    server->expect_replies_of(kLargestElement);
    const auto counts = ask_databases(*server, 0);
    if (!counts.ok()) return counts.status();
    for (const auto& [db, keys] : counts.value()) databases.insert(db);
  }
  Status status = values_->begin();
  for (const int db : databases) {
    if (status.ok()) status = select(db);
    for (const std::string& type : types.value()) {
      if (status.ok()) status = scan(db, type);
    }
  }
  return status;
}

// A command without its arguments does nothing, but the error says whether it is known.
Result<std::vector<std::string>> DocumentComparison::types_of_source() {
  std::vector<std::string> types;
  for (const auto& [command, type] :
       {std::pair{"JSON.GET", "ReJSON-RL"}, std::pair{"BF.EXISTS", "MBbloom--"}}) {
    const Result<RespValue> answer = source_->ask({command});
    if (!answer.ok()) return answer.status();
    if (!answer.value().text.starts_with("ERR unknown command")) types.emplace_back(type);
  }
  return types;
}

Status DocumentComparison::select(int db) {
  const Status status = select_database(*source_, db);
  return status.ok() ? select_database(*replica_, db) : status;
}

// The values of the source's keys are compared. Of the replica's keys, it is then enough to ask
// whether the source has them.
Status DocumentComparison::scan(int db, const std::string& type) {
  constexpr size_t kKeysAtOnce = 256;
  Status status;
  for (RespClient* server : {source_.get(), replica_.get()}) {
    const auto take = [&](std::vector<std::string> keys) {
      return look_at(db, std::move(keys), server == source_.get());
    };
    if (status.ok()) status = scan_keys(*server, kKeysAtOnce, take, type);
  }
  return status;
}

Status DocumentComparison::look_at(int db, std::vector<std::string> keys, bool values) {
  constexpr size_t kMaxDoubts = 1000;
  constexpr uint64_t kMaxDoubtMegabytes = 16;  // at each server
  constexpr int kLooks = 3;
  const auto received = [this] { return source_->received_bytes() + replica_->received_bytes(); };
  uint64_t before_look = 0;
  for (int look = 0; look < kLooks; ++look) {
    if (const MonoTime now = RealClock().mono(); look > 0 || now - caught_up_at_ > 1s) {
      if (const Status waited = catch_up_(); !waited.ok()) return waited;
      caught_up_at_ = now;
    }
    before_look = received();
    const auto found = values_->find(std::exchange(keys, {}), values);
    if (!found.ok() || found.value().empty()) return found.status();
    for (const ValueComparison::Difference& one : found.value()) keys.push_back(one.key);
  }
  for (const std::string& key : keys) doubt_count_ += doubts_[db].insert(key).second ? 1 : 0;
  doubt_bytes_ += received() - before_look;
  if (doubt_count_ <= kMaxDoubts && doubt_bytes_ <= 2 * (kMaxDoubtMegabytes << 20)) return {};
  return Status::unavailable(
      fmt::format("more than {} differ or change all the time; run holdfast compare",
                  doubt_count_ > kMaxDoubts ? std::to_string(kMaxDoubts)
                                            : fmt::format("{} MB", kMaxDoubtMegabytes)));
}

Result<std::string> DocumentComparison::differences() {
  constexpr size_t kShown = 20;
  HF_ASSERT(values_.has_value());
  std::string lines;
  size_t count = 0;
  for (const auto& [db, keys] : doubts_) {
    if (const Status selected = select(db); !selected.ok()) return selected;
    const auto found = values_->find({keys.begin(), keys.end()});
    if (!found.ok()) return found.status();
    for (const auto& [key, what] : found.value()) {
      if (++count > kShown) continue;
      lines += fmt::format("\n  db{} {}: {}", db, quoted(key, kQuotedBytes), what);
    }
  }
  return count <= kShown ? lines : lines + fmt::format("\n  and {} more", count - kShown);
}

}  // namespace holdfast

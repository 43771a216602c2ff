// See fetcher.h.
#include "engine/disk/log/fetcher.h"

#include "base/held_memory.h"
#include "engine/log_group.h"

namespace holdfast::disk {
namespace {

Status not_kept() { return Status::not_found("the log does not hold these entries"); }

// Of a group's entries those that are asked for and were not truncated.
Status append_entries(const LoggedGroup& group, std::string_view bytes, Seq from, Seq to,
                      std::string* out) {
  return split_group(group.first, group.written_last, bytes, [&](Seq seq, std::string_view entry) {
    if (seq > std::min(to, group.last)) return false;
    if (seq >= from) out->append(entry);
    return true;
  });
}

// How much of a group lies in the data file.
uint64_t bytes_outside(const LoggedGroup& group) {
  return group.bytes - std::min(group.bytes, group.at.size);
}

// Joins the pieces before the first one that could not be read. If that leaves none, it says why.
Result<std::string> join_pieces(std::deque<Result<std::string>> pieces) {
  Result<std::string> entries = std::move(pieces.front());
  for (size_t i = 1; entries.ok() && i < pieces.size() && pieces[i].ok(); ++i) {
    entries.value() += std::exchange(pieces[i].value(), {});
  }
  return entries;
}

}  // namespace

bool LogFetcher::holds(ShardId shard, Seq from, Seq to) const {
  return from != 0 && from <= to && from >= logs_.first(shard) && to <= logs_.last(shard);
}

// --- waiting for it ---

Status LogFetcher::read_log(ShardId shard, Seq from, Seq to, const Engine::EntryVisitor& visit) {
  if (!holds(shard, from, to)) return not_kept();
  reader_.set_ring(appender_.wal().identity().ring_blocks);
  reader_.forget();
  Status status;
  for (bool more = true; more && from <= to && status.ok();) {
    const MovedGroup* moved = logs_.moved_with(shard, from);
    const LoggedGroup& group =
        moved != nullptr ? moved->entries : *logs_.log_with(shard, from)->at_or_above(from);
    const auto wanted = [&](Seq seq, std::string_view entry) {
      return seq < from || (seq <= group.last && (more = seq <= to && visit(seq, entry)));
    };
    if (moved == nullptr) {
      status = visit_group(group, from, wanted);
    } else {
      const Result<std::string> bytes = overflow_.read(moved->place);
      status =
          bytes.ok() ? split_group(group.first, group.last, bytes.value(), wanted) : bytes.status();
    }
    from = group.last + 1;
  }
  reader_.forget();
  return files_.with_place(status);
}

// A large group stays in memory for a second, because its reader may come back for each piece of
// it. Earlier releases wrote groups of any size.
Status LogFetcher::visit_group(const LoggedGroup& group, Seq from,
                               const Engine::EntryVisitor& visit) {
  constexpr uint64_t kLargeBytes = 1 << 20;
  if (!group.placed()) {
    return split_group(group.first, group.written_last, *group.in_memory.together(),
                       [&](Seq seq, auto entry) { return seq < from || visit(seq, entry); });
  }
  std::shared_ptr<ReadGroup> read = large_group_;
  if (read == nullptr || read->at.batch.block != group.at.batch.block ||
      read->at.offset != group.at.offset) {
    WalRecord record;
    if (Status status = reader_.read(group.at, &record); !status.ok()) return status;
    Result<std::string> bytes = overflow_.read(record);
    if (!bytes.ok()) return bytes.status();
    read = std::make_shared<ReadGroup>(ReadGroup{group.at, std::move(bytes.value()), group.first});
    if (read->bytes.size() > kLargeBytes) large_group_ = read;
  }
  read->used = true;
  if (from < read->seq) {
    read->seq = group.first;
    read->offset = 0;
  }
  const std::string_view all = read->bytes;
  return split_group(read->seq, group.written_last, all.substr(read->offset),
                     [&](Seq seq, std::string_view entry) {
                       if (seq == from) {
                         read->seq = seq;
                         read->offset = static_cast<size_t>(entry.data() - all.data());
                       }
                       return seq < from || visit(seq, entry);
                     });
}

// --- not waiting ---

// Nothing that a group of the log names is written again before the log forgets the group. So a
// group that is still there, in the same place, when the read is done was there all the time.
const LoggedGroup* LogFetcher::still_logged(const LogFetch& fetch) const {
  const ShardLog* log = logs_.log_with(fetch.shard, fetch.from);
  if (log == nullptr) return nullptr;
  const LoggedGroup& group = *log->at_or_above(fetch.from);
  const bool same = group.placed() && group.at.batch.block == fetch.at.batch.block &&
                    group.at.offset == fetch.at.offset;
  return same ? &group : nullptr;
}

Seq LogFetcher::fetch_log(ShardId shard, Seq from, Seq to, uint64_t max_bytes,
                          const Engine::LogRead& done) {
  if (!holds(shard, from, to)) {
    done(not_kept());
    return 0;
  }
  if (const MovedGroup* moved = logs_.moved_with(shard, from)) {
    const Seq last = std::min(to, moved->entries.last);
    fetch_moved(*moved, {shard, from, last, {}, 0, done});
    return last;
  }
  const ShardLog& log = *logs_.log_with(shard, from);
  const auto first = log.at_or_above(from);
  if (!first->placed()) {
    std::string entries;
    const Status status = read_log(shard, from, to, [&](Seq, std::string_view entry) {
      return entries.append(entry).size() < max_bytes;
    });
    done(status.ok() ? Result<std::string>(std::move(entries)) : status);
    return 0;
  }
  const uint64_t block = first->at.first_block();
  const uint64_t most = block + blocks_for(max_bytes);
  uint64_t end = first->at.end_block();
  Seq last = first->last;
  uint64_t outside = bytes_outside(*first);
  for (auto next = first + 1; next != log.groups().end(); ++next) {
    if (!next->placed() || next->first > to) break;
    outside += bytes_outside(*next);
    if (next->at.end_block() + blocks_for(outside) > most) break;
    end = next->at.end_block();
    last = next->last;
  }
  last = std::min(last, to);
  LogFetch fetch{shard, from, last, first->at, end, done};
  appender_.wal().read(
      block, end - block,
      [this, fetch = std::move(fetch)](const Status& status, AlignedBuffer blocks) {
        if (still_logged(fetch) == nullptr) return fetch_again(fetch);
        if (!status.ok()) return fetch.done(files_.with_place(status));
        WalReader reader(appender_.wal().identity(), fetch.at.first_block(), std::move(blocks));
        take_fetched(fetch, &reader);
      });
  return last;
}

// The entries are not where they were read. They still exist if they were moved or carried forward.
void LogFetcher::fetch_again(const LogFetch& fetch) {
  const ShardLog* log = logs_.log_with(fetch.shard, fetch.from);
  const bool exist = log != nullptr ? log->at_or_above(fetch.from)->carried
                                    : logs_.moved_with(fetch.shard, fetch.from) != nullptr;
  if (!exist) return fetch.done(not_kept());
  fetch_log(fetch.shard, fetch.from, fetch.to, 1, fetch.done);
}

void LogFetcher::fetch_moved(const MovedGroup& group, const LogFetch& fetch) {
  // The group has megabytes, which are no data while they are on their way.
  const auto held = std::make_shared<HeldMemory>(group.place.extent.bytes());
  const auto was_read = [this, fetch, held,
                         extent = group.place.extent](const Result<std::string>& all) {
    const MovedGroup* same = logs_.moved_with(fetch.shard, fetch.from);
    if (same == nullptr || same->place.extent != extent) return fetch.done(not_kept());
    fetch.done(entries_of(same->entries, all, fetch));
  };
  overflow_.fetch(group.place, was_read);
}

Result<std::string> LogFetcher::entries_of(const LoggedGroup& group,
                                           const Result<std::string>& bytes,
                                           const LogFetch& fetch) const {
  std::string entries;
  if (bytes.ok() && fetch.to >= group.last) entries.reserve(bytes.value().size());
  const Status status = bytes.ok()
                            ? append_entries(group, bytes.value(), fetch.from, fetch.to, &entries)
                            : bytes.status();
  if (!status.ok()) return files_.with_place(status);
  return entries;
}

// Gives all groups that the reader has in whole, so that no block of the ring is read in vain. What
// they have in the data file is read side by side.
void LogFetcher::take_fetched(const LogFetch& fetch, WalReader* reader) {
  struct Gathered {
    LogFetch fetch;
    LogFetch last;  // It names the last entry that was taken, and the place of its group.
    // A piece is a group from the data file, or a run of groups from the ring.
    std::deque<Result<std::string>> pieces = {};
    size_t awaited = 1;
  };
  const auto all = std::make_shared<Gathered>(Gathered{fetch, fetch});
  // The log changes only at its ends, so what lies between two groups that stayed has stayed too.
  const auto arrived = [this, all] {
    if (--all->awaited > 0) return;
    const LogFetch& asked = all->fetch;
    if (still_logged(asked) == nullptr) return fetch_again(asked);
    if (still_logged(all->last) == nullptr) {
      const Seq kept = std::min(asked.to, logs_.last(asked.shard));
      fetch_log(asked.shard, asked.from, kept, 1, asked.done);
      return;
    }
    asked.done(join_pieces(std::move(all->pieces)));
  };
  std::string run;
  run.reserve((fetch.end - fetch.at.first_block()) * kWalPayload);
  const auto end_run = [&] {
    if (!run.empty()) all->pieces.emplace_back(std::exchange(run, {}));
  };
  const ShardLog& log = *logs_.log_with(fetch.shard, fetch.from);
  Status status;
  for (auto group = log.at_or_above(fetch.from); group != log.groups().end(); ++group) {
    if (!group->placed() || group->first > fetch.to || group->at.end_block() > fetch.end) break;
    WalRecord record;
    status = reader->read(group->at, &record);
    if (!status.ok()) break;
    all->last.from = std::min(group->last, fetch.to);
    all->last.at = group->at;
    if (record.type == WalRecordType::kGroup) {
      status = append_entries(*group, record.payload, fetch.from, fetch.to, &run);
      if (!status.ok()) break;
      continue;
    }
    end_run();
    const auto keep = [all, arrived, piece = all->pieces.size()](Result<std::string> entries) {
      all->pieces[piece] = std::move(entries);
      arrived();
    };
    all->pieces.emplace_back(not_kept());
    ++all->awaited;
    const Seq from = std::max(fetch.from, group->first);
    fetch_large({fetch.shard, from, fetch.to, group->at, fetch.end, keep}, record);
  }
  end_run();
  if (!status.ok()) all->pieces.emplace_back(files_.with_place(status));
  HF_ASSERT(!all->pieces.empty());
  arrived();
}

// Fetches one group that is in the data file, or has values there.
void LogFetcher::fetch_large(const LogFetch& fetch, const WalRecord& record) {
  overflow_.fetch(record, [this, fetch](const Result<std::string>& bytes) {
    const LoggedGroup* group = still_logged(fetch);
    if (group == nullptr) return fetch.done(not_kept());
    fetch.done(entries_of(*group, bytes, fetch));
  });
}

}  // namespace holdfast::disk

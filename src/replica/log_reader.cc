// See log_reader.h.
#include "replica/log_reader.h"

#include <algorithm>
#include <utility>

#include "base/held_memory.h"
#include "replica/consensus/log_tail.h"
#include "replica/replica.h"

namespace holdfast {

LogReader::LogReader(Shard& shard, const LogPosition& at, uint64_t read_bytes)
    : shard_(shard), shard_lives_(shard.kept_log().alive()), at_(at), read_bytes_(read_bytes) {
  shard_.kept_log().keep(*this, at_.seq);
}

LogReader::~LogReader() {
  if (*shard_lives_) shard_.kept_log().forget(*this);
}

void LogReader::keep_behind(Seq seq) {
  kept_by_owner_ = true;
  shard_.kept_log().keep(*this, seq);
}

bool LogReader::read(Seq upto, const Visitor& visit) {
  const LogTail& tail = shard_.replica()->core().tail();
  while (!fetched_.empty()) {
    if (!take(fetched_.front(), upto, visit)) return false;
    fetched_.pop_front();
    read_ahead(upto);
  }
  while (at_.seq < upto) {
    if (!fetches_.empty() || !lost_.ok()) return false;
    if (!tail.in_memory(at_.seq + 1)) {
      read_ahead(upto);
      return false;
    }
    const Result<LogSlice> slice = tail.slice(at_.seq + 1, read_bytes_);
    if (!slice.ok()) {
      lost_ = slice.status();
      return false;
    }
    if (!take(slice.value().entries.together(), upto, visit)) return false;
  }
  return true;
}

// False: the visitor has enough.
bool LogReader::take(const Bytes& entries, Seq upto, const Visitor& visit) {
  bool more = true;
  visited_ = &entries;
  visit_entries(*entries, [&](const EntryHeader& header, std::string_view entry) {
    if (header.seq > upto) return false;
    if (header.seq <= at_.seq) return true;
    at_ = position_of(header);
    more = visit(header, entry);
    return more;
  });
  if (!kept_by_owner_) shard_.kept_log().keep(*this, at_.seq);
  return more;
}

void LogReader::read_ahead(Seq upto) {
  while (fetches_.size() < kMostFetches && fetches_.size() + fetched_.size() < kMostFetched &&
         fetch(upto)) {
  }
}

// False: what follows is not known, not on the device, or not wanted.
bool LogReader::fetch(Seq upto) {
  if (!lost_.ok() || (!fetches_.empty() && fetches_.back()->last == 0)) return false;
  const Seq before = !fetches_.empty()  ? fetches_.back()->last
                     : fetched_.empty() ? at_.seq
                                        : std::max(at_.seq, fetched_to_);
  if (before >= upto || shard_.replica()->core().tail().in_memory(before + 1)) return false;
  const auto made = std::make_shared<Fetch>();
  fetches_.push_back(made);
  made->last = shard_.engine().fetch_log(
      shard_.id(), before + 1, upto, read_bytes_,
      [this, upto, wanted = std::weak_ptr<Fetch>(made)](Result<std::string> entries) {
        const std::shared_ptr<Fetch> fetch = wanted.lock();
        if (fetch == nullptr) return;
        fetch->entries = std::move(entries);
        take_fetched();
        read_ahead(upto);
      });
  return true;
}

// What ends earlier than was known is followed by a gap: that has to be asked for anew.
void LogReader::take_fetched() {
  while (!fetches_.empty() && fetches_.front()->entries) {
    const std::shared_ptr<Fetch> fetch = std::move(fetches_.front());
    fetches_.pop_front();
    if (!fetch->entries->ok()) {
      lost_ = fetch->entries->status();
      return fetches_.clear();
    }
    // What is read ahead is no data, so it must neither evict keys nor get writes refused.
    struct Counted {
      const std::string entries;
      const HeldMemory held{entries.capacity()};
    };
    const auto counted = std::make_shared<Counted>(std::move(fetch->entries->value()));
    fetched_.emplace_back(counted, counted->entries);
    visit_headers(fetched_.back(), [this](const EntryHeader& header) {
      fetched_to_ = header.seq;
      return true;
    });
    if (fetch->last != fetched_to_) fetches_.clear();
  }
}

Seq first_logged(Shard& shard) {
  const Seq first = shard.engine().first_logged(shard.id());
  return first <= shard.commit_seq() ? first : 0;
}

Status read_committed(Shard& shard, Seq from, Seq to, const Engine::EntryVisitor& visit) {
  const Seq first = first_logged(shard);
  if (first == 0 || from < first || to > shard.commit_seq() || from > to) {
    return Status::not_found("the log does not hold these entries");
  }
  constexpr uint64_t kBytes = 256 << 10;  // what is committed may be on other devices than this
  for (Seq next = from; next <= to;) {
    const Result<LogSlice> slice = shard.replica()->core().tail().slice(next, kBytes);
    if (!slice.ok()) return slice.status();
    bool more = true;
    const Bytes entries = slice.value().entries.together();
    visit_entries(*entries, [&](const EntryHeader& header, std::string_view entry) {
      more = header.seq <= to && visit(header.seq, entry);
      return more;
    });
    if (!more) break;
    next = slice.value().last.seq + 1;
  }
  return {};
}

}  // namespace holdfast

// How to tell that two logs of one shard have *forked*: one lacks an entry that was committed in
// the other, and has gone on without it. The protocol never lets that happen. It takes a store that
// has forgotten what it acknowledged, such as one that was put back to a snapshot.
#pragma once

#include <algorithm>

#include "replica/consensus/log_tail.h"

namespace holdfast {

// Whether the summary proves that its log does not have that entry.
inline bool lacks_entry(const LogSummary& log, const LogPosition& entry) {
  if (entry.seq == 0) return false;
  if (entry.seq >= log.last.seq) return entry != log.last;
  const auto end = std::ranges::lower_bound(log.ended, entry.seq, {}, &EpochEnd::last);
  const Epoch epoch = end == log.ended.end() ? log.last.epoch : end->epoch;
  // A summary may have dropped the epochs before its first.
  return end == log.ended.begin() ? epoch < entry.epoch : epoch != entry.epoch;
}

// Whether `other` cannot be committed in a log that is committed up to `own`. Members that have
// forgotten an epoch may use its number again, and then only the entry's checksum shows the fork.
inline bool has_forked(const LogTail& log, const LogPosition& own, const LogPosition& other) {
  if (other.seq > own.seq) return other.epoch < own.epoch;
  if (lacks_entry(log.summary(), other)) return true;
  const Result<LogPosition> there = log.position(other.seq);
  return there.ok() && there.value() != other;
}

}  // namespace holdfast

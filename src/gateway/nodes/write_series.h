// WriteSeries: the series in which a gateway's clients number their writes (WriteTag).
//
// Nodes remember the last write of each series, and do not learn when a client leaves. So a new
// client goes on with the series of one that has left, and they remember no more series than the
// gateway has had clients at once.
//
// All series draw their numbers from one counter. So a single number tells a node which writes of
// this gateway it may have forgotten (O1).
//
// Threads: the reactor's only.
#pragma once

#include <cstdint>
#include <deque>

#include "store/outcomes.h"

namespace holdfast {

class WriteSeries {
 public:
  struct Series {
    uint64_t id = 0;  // 0: all are in use, and the nodes know the client by its own ID

    uint64_t session_of(uint64_t client) const {
      if (id == 0) return client;
      return WriteTag::kInSeries | id << WriteTag::kClientBits | (client & WriteTag::kClientMask);
    }
  };

  Series take() {
    if (unused_.empty() && made_ < WriteTag::kMaxSeries) return {.id = ++made_};
    std::deque<Series>& from = unused_.empty() ? resting_ : unused_;
    if (from.empty()) return {};
    const Series series = from.front();
    from.pop_front();
    return series;
  }

  // The next client's writes could keep one that is still on its way from running. So such a series
  // rests for as long as there are others.
  void give_back(const Series& series, bool all_answered) {
    if (series.id != 0) (all_answered ? unused_ : resting_).push_back(series);
  }

  uint64_t next_number = 1;

 private:
  uint64_t made_ = 0;
  std::deque<Series> unused_, resting_;
};

}  // namespace holdfast

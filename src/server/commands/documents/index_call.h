// IndexCall: one call of an FT command on the shards that it concerns here.
//
// A call that has more to do than fits into one slice pauses. Its request stays in the client's
// buffer, goes through all checks again in a later turn, and finds its progress in the session. So
// the reply rests on a lease and on slots that were valid in its own turn. Within a transaction or
// a script, a call cannot pause and runs in one piece.
//
// Paused calls go on in order. If all shared the time, a burst would make all of them late. The
// others get an eighth of it together, so that a short call still passes a long one.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "base/clock.h"
#include "search/aggregate/aggregator.h"
#include "search/search.h"
#include "server/commands/documents/place_in_line.h"
#include "server/commands/within.h"
#include "server/context.h"
#include "server/request/cold_reads.h"
#include "server/search/freed_in_steps.h"

namespace holdfast {

inline constexpr uint16_t kReadsIndex = kKeyRO | kKeyAccess;

// How far FT.DROPINDEX has come through the keyspace, where it cannot use the index's rows.
struct KeyWalk {
  // The walk begins again if one of these changes.
  std::vector<std::tuple<std::shared_ptr<const bool>, Epoch, SlotSet>> sources;
  int slot = 0;
  uint64_t place = 0;
};

struct IndexProgress : CallProgress {
  std::optional<PlaceInLine> place;
  MonoTime began_at = {};
  uint32_t pauses = 0;
  // The arguments may be long, so they are parsed only once.
  std::shared_ptr<search::Request> request;
  std::shared_ptr<search::Aggregation> plan;
  std::optional<search::Search> search;
  // If the reading of the page pauses, the rows are searched once more for what has changed.
  enum { kSearching, kReading, kSearchingAgain } phase = kSearching;
  FreedInSteps<search::Aggregator> aggregator;
  std::vector<Epoch> epochs;       // of the shards, when the aggregator began
  std::optional<ColdReads> reads;  // of the next values
  std::optional<KeyWalk> walk;
  HoldBack hold;  // see CheckOutcome
};

// The shards of a command on indexes. Nothing, and the error is replied, if it cannot run here.
// `directly`: it may be sent to each node of a cluster, instead of to a gateway.
std::optional<Within> begin_on_indexes(CommandContext& c, bool directly = false);
// Whether the caller may do that with all keys of the index. Otherwise the error is replied.
bool may_use_index(CommandContext& c, const search::Definition& index, uint16_t key_flags);

class IndexCall;
// The reply to a call that has thrown IndexCall::TimedOut.
void reply_timeout(CommandContext& c, const IndexCall& call);

class IndexCall {
 public:
  // Thrown by check_time(), and at once if the call cannot complete an index.
  struct TimedOut {};

  IndexCall(CommandContext& c, int64_t timeout_ms);

  // Finds the index that argument 1 names. False if the call is answered; with `missing` if a shard
  // has none.
  bool open(const std::function<std::string()>& missing, uint16_t key_flags);
  const std::vector<search::Source>& sources() const { return sources_; }
  const std::vector<Shard*>& shards() const { return shards_; }
  Shard& shard_of(const search::Index& index) const;
  IndexProgress& progress() { return *progress_; }

  // Indexes the keys that have changed. False: the call has paused. Throws TimedOut.
  bool catch_up();
  // Completes the indexes, and erases their keys that have expired. False: the call has paused.
  // Throws TimedOut.
  bool bring_up_to_date();
  // To be called after each step. True: the call has paused. Throws TimedOut.
  bool pauses();
  // There is nothing to do until a value has been read.
  void pause_for_device();
  bool may_pause() const { return c_.may_block() && !c_.from_source(); }
  void check_time() const;
  // The reply shows all keys of the index.
  void observe();

 private:
  void pause_in_line(int64_t least_ms);
  void pause(int64_t ms);
  bool catch_up(search::Index& index);
  bool complete(search::Index& index);
  size_t erase_due(const search::Source& source);

  CommandContext& c_;
  Clock& clock_;
  const int64_t timeout_ms_;
  MonoTime began_at_;  // of this slice
  uint32_t steps_ = 0;
  std::unique_ptr<IndexProgress> progress_;
  std::vector<Shard*> shards_;
  std::vector<search::Source> sources_;  // one for each shard
};

}  // namespace holdfast

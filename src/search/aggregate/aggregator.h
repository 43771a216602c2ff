// Aggregator: FT.AGGREGATE on the indexes of some shards, carried out in short steps while the data
// change. Its result is the true answer at one moment, which is when its scan (scan.h) ends.
//
// The scan notes the matches, and copies those values for the steps that are in no column. From
// that moment on, the pipeline needs nothing that can change: columns stay as they are, and
// segments keep the keys of rows that die.
//
// Contents that are only shown are read last, for the rows that are left. If one of those has died
// by then, the scan goes on to a later moment and the pipeline runs again. The contents that were
// read are kept, and those of new rows are read at once, so keys that change often cannot do that
// twice. Where the best rows go all the time, as in a queue, later rounds also read ever more of
// the rows that would take their places.
//
// Threads: the keyspace's.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "search/aggregate/pipeline.h"
#include "search/scan.h"

namespace holdfast::search {

// The sources must be complete() whenever a function here is called. Any of these may throw
// std::length_error, and those that read ValueUnreadable.
class Aggregator {
 public:
  // An error is the whole reply. For `of_part`, see Scan::begin().
  static Result<std::unique_ptr<Aggregator>> begin(Aggregation plan, std::vector<Source> sources,
                                                   bool of_part, uint64_t seed,
                                                   std::unique_ptr<Charge> room);
  Aggregator(Aggregation plan, Scan scan, uint64_t seed, std::unique_ptr<Charge> room);

  const Scan& scan() const { return scan_; }

  // False if there was none left to take. Keys that have expired by `now_ms` are left out. `check`
  // is called every so often, and may throw. REQUIRES: nothing is unread.
  bool step(int64_t now_ms, const std::function<void()>& check);

  // Values are read from their keys one at a time, as in Search.
  bool has_unread() const { return !unread_.empty(); }
  void read_next();
  void look_ahead(size_t count, const ColdVisitor& visit);

  // One of these gives the result, depending on `of_part`. REQUIRES: step() has said false.
  Table table() { return std::move(table_); }
  NodePart node_part();
  // Frees what is kept, one short step at a time. False if nothing is left. This is the only
  // function that needs no sources.
  bool free_some();

 private:
  struct Input {
    enum From : uint8_t { kKey, kScore, kDistance, kNumbers, kSpellings, kValue };
    From from;
    Returned field;
    std::optional<size_t> place;  // among the index's fields
    size_t slot;
    bool is_repeated = false;  // An earlier input has the same identifier.
  };
  // The matches of one window.
  struct Part {
    Index* index;
    std::shared_ptr<const Segment> segment;
    std::shared_ptr<const Segment::DeadKeys> dead_keys;
    size_t dead;  // rows of the segment, when the matches were last looked at
    Rows rows = {};
    std::vector<double> scores = {};    // empty if the query has no words
    std::vector<float> distances = {};  // empty if it has no vector
    std::vector<bool> gone = {};
    Terms copies = {};                     // encoded values
    std::vector<Terms::Id> copy_ids = {};  // for each input of each match; empty without copies
  };
  // A match is known by the place of its part, times this, plus its place there.
  static constexpr uint64_t kMatchesInPart = 1 << 16;

  Status resolve_inputs();
  void add_part(Index& index, const std::shared_ptr<Segment>& segment,
                const std::vector<Match>& matches);
  static bool needs_copy(const Input& input, const Segment& segment, Row row);
  void copy_inputs(Part& part, size_t at, const Object& object);
  static std::string_view key_of(const Part& part, size_t at);
  double score_of(const Part& part, size_t at) const;
  void read_input(const Part& part, size_t at, size_t input, Datum* value) const;
  Content content_of(const Part& part, size_t at, const Object* object);

  void end_scan(int64_t now_ms);
  void add_rows();
  void ask_for_spare_rows();
  void advance();
  void end_round();
  bool write_rows();

  const Aggregation plan_;
  Scan scan_;
  const uint64_t seed_;
  const std::unique_ptr<Charge> room_;
  std::vector<Input> inputs_;
  bool reads_contents_;

  enum { kScanning, kAdding, kSparing, kAdvancing, kReading, kWriting } phase_ = kScanning;
  bool missed_ = false;  // In this round, a row has died before its content was read.
  int misses_ = 0;       // earlier rounds in which that happened
  std::deque<Part> parts_;
  std::deque<uint64_t> unread_;  // matches
  size_t looked_ahead_ = 0;      // of those
  std::map<uint64_t, Content> contents_;

  std::optional<Pipeline> pipeline_;
  uint64_t next_ = 0;  // the match that is added next, or the row whose content is asked for
  uint64_t matches_ = 0;
  std::vector<bool> untyped_;  // for each input: it is a field outside the index
  Table table_;
};

}  // namespace holdfast::search

// Searcher: an application that keeps hashes or JSON documents in a few slots, changes them, lets
// them expire, and searches them meanwhile. It also adds to Bloom filters.
//
//   C26 each search equals a full scan at some moment between its request and its reply: its hits,
//       their contents and order, and its total (search_history.h). Each shard has its own moment;
//       where slots move, each slot has. What a search has shown, a write or an expiry, is never
//       taken back. A Bloom filter has every item that it has acknowledged.
//
// Each write is a script that acts only on the version before its own, and is sent until it is
// answered. So it takes effect exactly once, and a copy that comes late does nothing.
#pragma once

#include <deque>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/types.h"
#include "tests/sim/search_history.h"
#include "tests/sim/story.h"
#include "tests/support/sim/sim_reactor.h"

namespace holdfast {

class Searcher {
 public:
  struct Surroundings {
    std::vector<std::string> doors;     // that take searches
    std::vector<std::string> refusers;  // nodes of a cluster, which do not
    std::vector<std::string> coordinators;
    ConnectTo connect;
    std::function<uint32_t(SlotId)> shard_of;  // Slots with the same answer share their moment.
  };

  // All references outlive it, but for events.
  Searcher(const Story& story, uint64_t seed, Surroundings surroundings, SimReactor& reactor,
           MarkCounts& marks);

  void start();
  void note_clock_step() { clocks_agree_ = false; }
  // A node that starts with its clock ahead only hides due keys, and shows them again if it errs.
  void note_start_ahead() { expiry_is_final_ = false; }
  // Writes nothing new. It has finished when all writes, and then some searches, have succeeded.
  void finish() { finishing_ = true; }
  bool finished() const;
  std::vector<SlotId> slots() const;
  const std::string& last_error() const { return last_error_; }

 private:
  using Answered = std::function<void(std::span<const Reply>)>;
  struct Line {
    std::unique_ptr<Asker> asker;
    std::function<void(Line&)> act;
    std::vector<std::string> doors;
    int64_t think_ms = 0, patience_ms = 0;
    MonoTime asked_at = {};
    size_t expected = 0;  // replies; 0: it waits for none
    std::vector<Reply> replies;
    Answered answered;
    bool leaves = false;  // for another door
  };
  struct Writer {
    Request unanswered;              // empty: none
    std::vector<std::string> items;  // that its filter has acknowledged
  };

  MonoTime now() { return reactor_.clock().mono(); }
  void add_line(std::function<void(Line&)> act, std::vector<std::string> doors, int64_t think_ms);
  void think(Line& line);
  void ask(Line& line, const std::vector<Request>& requests, Answered answered);
  void told(Line& line, const Reply& reply);
  bool failed(Line& line, const Reply& reply);

  void write(Line& line, size_t slot);
  std::vector<Request> change(size_t slot, SearchHistory::Values* values, const std::string& label);
  void begin_version(size_t slot);
  void send_version(Line& line, size_t slot);
  void write_and_undo(Line& line, size_t slot);
  void use_filter(Line& line, size_t slot);

  void read(Line& line);
  void search_new_index(Line& line);
  SearchHistory::Search begin_search(SimQuery query);
  bool judge(Line& line, SearchHistory::Search search, const Reply& reply);
  void ask_refuser(Line& line);
  void move_slot(Line& line);

  const Story story_;
  const Surroundings surroundings_;
  SimNodeReactor reactor_;
  SeededRandom random_;
  MarkCounts& marks_;
  const bool json_;
  const uint64_t keys_;  // in each slot
  std::vector<Writer> writers_;
  SearchHistory history_;
  std::deque<Line> lines_;
  uint64_t names_ = 0;
  uint64_t last_searches_ = 0;  // that have succeeded, after the last write
  bool has_index_ = false, finishing_ = false, clocks_agree_ = true, expiry_is_final_ = true;
  std::string last_error_;
};

}  // namespace holdfast

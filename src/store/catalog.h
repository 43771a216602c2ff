// Catalog: the part of a keyspace that belongs to no key, with the seq of each part's newest
// change. A checkpoint writes all of it at once, as its state.
//
// Threads: the reactor's only.
#pragma once

#include <algorithm>
#include <array>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "store/feed.h"
#include "store/holdings.h"
#include "store/outcomes.h"

namespace holdfast {

using DbMap = std::array<DbId, kDbCount>;  // logical number -> physical number
// Reads a map from bytes that came from outside; false unless it names each database once.
bool parse_db_map(std::string_view bytes, DbMap* map);
// Maps each number to itself.
DbMap plain_db_map();

// The command that makes an index of that definition, unless there is one of its name.
std::vector<std::string_view> index_command(std::string_view name, std::string_view definition);

class Catalog {
 public:
  const DbMap& db_map() const { return db_map_; }
  Seq mapped_at() const { return mapped_at_; }  // any answer about a logical database rests on it

  // The code of the libraries of functions, by name.
  const std::map<std::string, std::string, std::less<>>& libraries() const { return libraries_; }
  Seq libraries_at() const { return libraries_at_; }
  uint64_t libraries_version() const { return libraries_version_; }  // counts their changes

  // The definitions of the search indexes, by name. Each is the words of FT.CREATE that follow the
  // name, as put_bytes() writes them.
  const std::map<std::string, std::string, std::less<>>& indexes() const { return indexes_; }
  Seq indexes_at() const { return indexes_at_; }
  uint64_t indexes_version() const { return indexes_version_; }  // counts their changes

  // What became of the writes that gateways numbered.
  const Outcomes& outcomes() const { return outcomes_; }

  // The pledges and decisions of cross-shard transactions that are still open, by attempt
  // (replica/transactions/steps.h).
  const std::map<std::string, std::string, std::less<>>& transactions() const {
    return transactions_;
  }

  // The slots that are the shard's (docs/internals/REPLICATION_MOVES.md).
  const Holdings& holdings() const { return holdings_; }
  // The newest change of the holdings other than the progress of a copy.
  Seq shaped_at() const { return shaped_at_; }

  const Feeds& feeds() const { return feeds_; }
  Seq feeds_at() const { return feeds_at_; }

  // The users and settings that all nodes share (resp/shared_state.h); empty if there are none.
  const std::string& shared() const { return shared_; }
  Seq shared_at() const { return shared_at_; }
  uint64_t shared_version() const { return shared_version_; }  // counts its changes

  // The newest change of any part.
  Seq changed_at() const {
    return std::max({mapped_at_, libraries_at_, outcomes_.newest(), held_at_, feeds_at_, shared_at_,
                     indexes_at_, transactions_at_});
  }

  // --- changing: by apply(), and when a checkpoint is loaded ---
  void put_library(std::string_view name, std::string_view code, Seq seq);
  void erase_library(std::string_view name, Seq seq);  // an empty name: all
  void put_index(std::string_view name, std::string_view definition, Seq seq);
  void erase_index(std::string_view name, Seq seq);
  void put_transaction(std::string_view attempt, std::string_view record, Seq seq);
  void erase_transaction(std::string_view attempt, Seq seq);
  void remember(const Remembered& remembered, Seq seq) { outcomes_.note(remembered, seq); }
  void set_feeds(Feeds feeds, Seq seq) {
    feeds_ = std::move(feeds);
    feeds_at_ = seq;
  }
  void set_shared(std::string_view state, Seq seq) {
    shared_ = state;
    shared_at_ = seq;
    ++shared_version_;
  }

 private:
  friend class Keyspace;  // changes the map and the holdings, because its keys depend on them

  DbMap db_map_ = plain_db_map();
  Seq mapped_at_ = 0;
  std::map<std::string, std::string, std::less<>> libraries_;
  Seq libraries_at_ = 0;
  uint64_t libraries_version_ = 0;
  std::map<std::string, std::string, std::less<>> indexes_;
  Seq indexes_at_ = 0;
  uint64_t indexes_version_ = 0;
  Outcomes outcomes_;
  std::map<std::string, std::string, std::less<>> transactions_;
  Seq transactions_at_ = 0;
  Feeds feeds_;
  Seq feeds_at_ = 0;
  std::string shared_;
  Seq shared_at_ = 0;
  uint64_t shared_version_ = 0;
  Holdings holdings_;
  Seq held_at_ = 0, shaped_at_ = 0;
};

}  // namespace holdfast

// SearchHistory: what the keys of an index were when, and whether the reply to a search can be
// true.
//
// The keys of one slot have one writer, whose writes take effect one after the other. So a slot has
// a row of versions. A version may be there from when its write was sent until the next one is
// known to be there, by its acknowledgement or because a search has shown it.
//
// A key with an expiry may be gone in any version. It must be gone once a search has shown that.
// While no wall clock has been stepped, it must also go at its time.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/campaign.h"
#include "tests/sim/search_model.h"

namespace holdfast {

class SearchHistory {
 public:
  static constexpr MonoTime kNever = MonoTime::max();

  struct Expiry {
    int64_t after_ms;
    size_t version;              // that has set it
    MonoTime shown_at = kNever;  // when a search first showed that the key had expired
  };
  struct Value {
    SimDocument document;
    std::string content;
    std::shared_ptr<Expiry> expiry;  // null: none
  };
  using Values = std::map<std::string, std::shared_ptr<const Value>>;  // by key
  struct Version {
    Values values;
    MonoTime sent_at = {};
    MonoTime known_at = kNever;
  };
  using Versions = std::vector<Version>;

  struct Search {
    SimQuery query;
    MonoTime asked_at = {}, answered_at = {};
    bool clocks_agree = true, expiry_is_final = true;
    // For each slot. Those with the same number must have been searched at the same moment.
    std::vector<uint32_t> shards;
  };

  SearchHistory(size_t slots, MarkCounts& marks) : slots_(slots, {{{}, {}, {}}}), marks_(marks) {}

  static std::string tag(size_t slot) { return "{docs" + std::to_string(slot) + "}"; }
  Versions& versions(size_t slot) { return slots_[slot]; }
  // Throws Violation. Otherwise later searches are held to what this one has shown.
  void judge(const Search& search, const Reply& reply);

 private:
  using Place = SimQuery::Place;
  // How many keys may have matched, and how many of those come before the page.
  using Counts = std::set<std::pair<size_t, size_t>>;
  struct Page {
    std::map<std::string, std::string> contents;  // by key
    // Every match between these two is on the page. Nothing: there is no such bound.
    std::optional<Place> first, last;
    bool tells_keys = true;  // False: it is empty whatever matches.
  };
  // A version that agrees with the page.
  struct Fit {
    size_t version;
    Counts counts;
    std::set<std::shared_ptr<Expiry>> expired;  // The page would show these keys otherwise.
  };
  using Fits = std::vector<Fit>;

  MonoTime end_time(size_t slot, size_t version) const;
  size_t first_version(size_t slot, MonoTime at) const;
  const Value* find(const Search& search, const std::string& key, const std::string& content) const;
  Page read_page(const Search& search, const Reply& reply) const;
  std::optional<Fit> fit(const Search& search, const Page& page, size_t slot, size_t version) const;
  Counts counts_of_shard(const Search& search, const std::vector<Fits>& fits, uint32_t shard) const;
  void learn(const Search& search, size_t slot, const Fits& fits);
  [[noreturn]] void refute(const Search& search, const Reply& reply, const std::string& why) const;

  std::vector<Versions> slots_;
  MarkCounts& marks_;
};

}  // namespace holdfast

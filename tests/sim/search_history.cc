// See search_history.h.
//
// To try every choice of versions would take too long. So each slot is compared with the page by
// itself, which leaves only its counts to be added to those of the others.
#include "tests/sim/search_history.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/clock.h"
#include "tests/sim/violation.h"

namespace holdfast {
namespace {

constexpr int64_t kExpirySlackMs = 3;  // Expiries are rounded to milliseconds.

using MatchCounts = std::set<std::pair<size_t, size_t>>;

MatchCounts sums_of(const MatchCounts& some, const MatchCounts& others) {
  MatchCounts sums;
  for (const auto& a : some) {
    for (const auto& b : others) sums.emplace(a.first + b.first, a.second + b.second);
  }
  return sums;
}

// In the form of SimDocument::content().
std::string content_of_hit(const Reply& fields, std::string* distance) {
  std::map<std::string, std::string> by_name;
  for (size_t i = 1; i < fields.elements.size(); i += 2) {
    const std::string& name = fields.elements[i - 1].text;
    (name == SimQuery::kDistance ? *distance : by_name[name]) += fields.elements[i].text;
  }
  std::string content;
  for (const auto& [name, value] : by_name)
    content += name == "$" ? value : name + "=" + value + ";";
  return content;
}

std::string without_binary(std::string text) {
  std::ranges::replace_if(text, [](char c) { return c != '\n' && (c < ' ' || c > '~'); }, '.');
  return text;
}

}  // namespace

MonoTime SearchHistory::end_time(size_t slot, size_t version) const {
  return version + 1 < slots_[slot].size() ? slots_[slot][version + 1].known_at : kNever;
}

size_t SearchHistory::first_version(size_t slot, MonoTime at) const {
  size_t version = slots_[slot].size() - 1;
  while (version > 0 && end_time(slot, version - 1) >= at) --version;
  return version;
}

const SearchHistory::Value* SearchHistory::find(const Search& search, const std::string& key,
                                                const std::string& content) const {
  for (size_t slot = 0; slot < slots_.size(); ++slot) {
    for (size_t i = first_version(slot, search.asked_at); i < slots_[slot].size(); ++i) {
      const Values& values = slots_[slot][i].values;
      const auto found = values.find(key);
      if (found != values.end() && found->second->content == content) return found->second.get();
    }
  }
  return nullptr;
}

SearchHistory::Page SearchHistory::read_page(const Search& search, const Reply& reply) const {
  const SimQuery& query = search.query;
  if (reply.elements.size() % 2 != 1) refute(search, reply, "has no list of results");
  const auto total = static_cast<size_t>(reply.elements[0].number);
  const size_t hits = reply.elements.size() / 2;
  if (hits != std::min(query.count, total - std::min(total, query.offset))) {
    refute(search, reply, "has a page whose length does not fit its total");
  }
  Page page;
  std::vector<Place> places;
  for (size_t i = 1; i < reply.elements.size(); i += 2) {
    const std::string& key = reply.elements[i].text;
    std::string distance;
    const std::string content = content_of_hit(reply.elements[i + 1], &distance);
    const Value* value = find(search, key, content);
    if (value == nullptr) refute(search, reply, "shows a value that " + key + " did not have");
    if (!query.matches(value->document)) refute(search, reply, "shows " + key + ", no match");
    if (!page.contents.emplace(key, content).second) refute(search, reply, "repeats " + key);
    if (query.order == SimQuery::Order::kNearest &&
        distance != std::to_string(query.distance(value->document))) {
      refute(search, reply, "has a wrong distance of " + key);
    }
    places.push_back(query.place(key, value->document));
  }
  if (query.order != SimQuery::Order::kAny && !std::ranges::is_sorted(places)) {
    refute(search, reply, "is out of order");
  }
  page.tells_keys = hits > 0 || (query.offset == 0 && query.count > 0);
  if (hits > 0 && query.offset > 0) page.first = places.front();
  if (hits > 0 && (hits == query.count || query.offset + hits == query.nearest)) {
    page.last = places.back();
  }
  return page;
}

std::optional<SearchHistory::Fit> SearchHistory::fit(const Search& search, const Page& page,
                                                     size_t slot, size_t version) const {
  const Values& values = slots_[slot][version].values;
  for (const auto& [key, content] : page.contents) {
    if (key.find(tag(slot)) == std::string::npos) continue;
    const auto found = values.find(key);
    if (found == values.end() || found->second->content != content) return std::nullopt;
  }
  Fit result{version, {{0, 0}}, {}};
  for (const auto& [key, value] : values) {
    if (!search.query.matches(value->document)) continue;
    bool may_be_there = true, may_be_gone = false;
    if (const Expiry* expiry = value->expiry.get()) {
      const Version& set = slots_[slot][expiry->version];
      const bool early =
          search.answered_at - set.sent_at < from_ms(expiry->after_ms - kExpirySlackMs);
      const bool late = search.asked_at - from_ms(expiry->after_ms + kExpirySlackMs) > set.known_at;
      const bool was_gone = search.expiry_is_final && expiry->shown_at < search.asked_at;
      may_be_there = !was_gone && !(search.clocks_agree && late);
      may_be_gone = !(search.clocks_agree && early);
    }
    const Place place = search.query.place(key, value->document);
    const bool before = page.first && place < *page.first;
    if (page.contents.contains(key)) {
      may_be_gone = false;
    } else if (page.tells_keys && !before && !(page.last && *page.last < place)) {
      may_be_there = false;
      result.expired.insert(value->expiry);
    }
    Counts ways;
    if (may_be_there) ways.emplace(1, before ? 1 : 0);
    if (may_be_gone) ways.emplace(0, 0);
    if (ways.empty()) return std::nullopt;
    result.counts = sums_of(result.counts, ways);
  }
  return result;
}

// If versions have a moment in common, then the latest of their beginnings is such a moment.
SearchHistory::Counts SearchHistory::counts_of_shard(const Search& search,
                                                     const std::vector<Fits>& fits,
                                                     uint32_t shard) const {
  std::set<MonoTime> moments;
  for (size_t slot = 0; slot < slots_.size(); ++slot) {
    if (search.shards[slot] != shard) continue;
    for (const Fit& each : fits[slot]) {
      moments.insert(std::max(search.asked_at, slots_[slot][each.version].sent_at));
    }
  }
  Counts all;
  for (const MonoTime at : moments) {
    Counts then{{0, 0}};
    for (size_t slot = 0; slot < slots_.size(); ++slot) {
      if (search.shards[slot] != shard) continue;
      Counts of_slot;
      for (const Fit& each : fits[slot]) {
        if (slots_[slot][each.version].sent_at > at || end_time(slot, each.version) < at) continue;
        of_slot.insert(each.counts.begin(), each.counts.end());
      }
      then = sums_of(then, of_slot);
    }
    all.merge(then);
  }
  return all;
}

void SearchHistory::learn(const Search& search, size_t slot, const Fits& fits) {
  MonoTime& known_at = slots_[slot][fits.front().version].known_at;
  if (known_at == kNever) ++marks_["searches that showed a write before its reply"];
  known_at = std::min(known_at, search.answered_at);
  for (const auto& expiry : fits.front().expired) {
    const auto needs_it = [&expiry](const Fit& each) { return each.expired.contains(expiry); };
    if (expiry->shown_at != kNever || !std::ranges::all_of(fits, needs_it)) continue;
    expiry->shown_at = search.answered_at;
    ++marks_["searches that showed an expiry"];
  }
}

void SearchHistory::judge(const Search& search, const Reply& reply) {
  const Page page = read_page(search, reply);
  std::vector<Fits> fits(slots_.size());
  for (size_t slot = 0; slot < slots_.size(); ++slot) {
    for (size_t i = first_version(slot, search.asked_at); i < slots_[slot].size(); ++i) {
      if (std::optional<Fit> found = fit(search, page, slot, i)) fits[slot].push_back(*found);
    }
    if (fits[slot].empty()) refute(search, reply, "fits no version of the keys of " + tag(slot));
  }
  Counts counts{{0, 0}};
  for (const uint32_t shard : std::set(search.shards.begin(), search.shards.end())) {
    counts = sums_of(counts, counts_of_shard(search, fits, shard));
  }
  if (counts.empty()) refute(search, reply, "shows a shard as it was at no one moment");
  const auto is_told = [&](const std::pair<size_t, size_t>& count) {
    return std::cmp_equal(std::min(count.first, search.query.nearest), reply.elements[0].number) &&
           (!page.first || count.second == search.query.offset);
  };
  if (std::ranges::none_of(counts, is_told)) refute(search, reply, "has a wrong total or offset");
  for (size_t slot = 0; slot < slots_.size(); ++slot) learn(search, slot, fits[slot]);
}

void SearchHistory::refute(const Search& search, const Reply& reply, const std::string& why) const {
  constexpr size_t kVersionsTold = 8;
  std::string text = "C26: a search " + why + "\n ";
  for (const std::string& word : search.query.request("index")) text += " " + word;
  text += fmt::format("\n  from {} to {} ns; total {}", search.asked_at.time_since_epoch() / 1ns,
                      search.answered_at.time_since_epoch() / 1ns,
                      reply.elements.empty() ? -1 : reply.elements[0].number);
  for (size_t i = 2; i < reply.elements.size(); i += 2) {
    std::string distance;
    text += "\n    " + reply.elements[i - 1].text + " ";
    text += content_of_hit(reply.elements[i], &distance);
  }
  for (size_t slot = 0; slot < slots_.size(); ++slot) {
    const size_t first = first_version(slot, search.asked_at);
    for (size_t i = first; i < std::min(slots_[slot].size(), first + kVersionsTold); ++i) {
      text += fmt::format("\n  matches of {} in shard {}, version {}, from {} to {} ns", tag(slot),
                          search.shards[slot], i, slots_[slot][i].sent_at.time_since_epoch() / 1ns,
                          end_time(slot, i).time_since_epoch() / 1ns);
      for (const auto& [key, value] : slots_[slot][i].values) {
        if (!search.query.matches(value->document)) continue;
        text += "\n    " + key + " " + value->content + (value->expiry ? " (expires)" : "");
        if (value->expiry && value->expiry->shown_at != kNever) {
          text += fmt::format(" (gone at {} ns)", value->expiry->shown_at.time_since_epoch() / 1ns);
        }
      }
    }
  }
  throw Violation(without_binary(text));
}

}  // namespace holdfast

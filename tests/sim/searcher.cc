// See searcher.h.
#include "tests/sim/searcher.h"

#include <algorithm>
#include <utility>

#include "store/key.h"
#include "tests/sim/violation.h"
#include "tests/sim/workload.h"

namespace holdfast {
namespace {

constexpr char kMainIndex[] = "index";
constexpr uint64_t kLastSearches = 4;
constexpr int64_t kLastPatienceMs = 3000;

// The arguments are the version that it expects, and commands, each behind its number of words.
constexpr char kWritesVersion[] = R"(
local found = tonumber(redis.call('GET', KEYS[1]) or 0)
if found ~= tonumber(ARGV[1]) then return found end
redis.call('SET', KEYS[1], found + 1)
local at = 2
while at <= #ARGV do
  redis.call(unpack(ARGV, at + 1, at + ARGV[at]))
  at = at + ARGV[at] + 1
end
return found)";

}  // namespace

Searcher::Searcher(const Story& story, uint64_t seed, Surroundings surroundings,
                   SimReactor& reactor, MarkCounts& marks)
    : story_(story),
      surroundings_(std::move(surroundings)),
      reactor_(reactor),
      random_(seed),
      marks_(marks),
      json_(!random_.one_in(3)),
      keys_(3 + random_.below(8)),
      writers_(2 + random_.below(3)),
      history_(writers_.size(), marks) {
  const auto think_ms = static_cast<int64_t>(30 + random_.below(120));
  for (size_t slot = 0; slot < writers_.size(); ++slot) {
    add_line([this, slot](Line& line) { write(line, slot); }, surroundings_.doors, think_ms);
  }
  for (uint64_t i = 2 + random_.below(2); i > 0; --i) {
    add_line([this](Line& line) { read(line); }, surroundings_.doors, think_ms);
  }
  if (story_.moves) {
    add_line([this](Line& line) { move_slot(line); }, surroundings_.coordinators, 600);
  }
  if (surroundings_.refusers.empty()) return;
  add_line([this](Line& line) { ask_refuser(line); }, surroundings_.refusers, 3000);
}

void Searcher::start() {
  for (Line& line : lines_) think(line);
}

bool Searcher::finished() const { return last_searches_ >= kLastSearches; }

std::vector<SlotId> Searcher::slots() const {
  std::vector<SlotId> slots(writers_.size());
  for (size_t i = 0; i < slots.size(); ++i) slots[i] = slot_of(SearchHistory::tag(i));
  return slots;
}

// --- connections ---

void Searcher::add_line(std::function<void(Line&)> act, std::vector<std::string> doors,
                        int64_t think_ms) {
  Line& line = lines_.emplace_back();
  line.asker = std::make_unique<Asker>(
      surroundings_.connect,
      Asker::Hooks{{}, [] {}, [this, &line](const Reply& reply) { told(line, reply); }});
  line.act = std::move(act);
  line.doors = std::move(doors);
  line.think_ms = think_ms;
  line.patience_ms = static_cast<int64_t>(300 + random_.below(2500));
}

void Searcher::think(Line& line) {
  if (finished()) return;
  reactor_.run_after(
      from_ms(1 + static_cast<int64_t>(random_.below(line.think_ms))), [this, &line] {
        const int64_t patience_ms = finishing_ ? kLastPatienceMs : line.patience_ms;
        const bool late = line.expected > 0 && now() - line.asked_at > from_ms(patience_ms);
        if (std::exchange(line.leaves, false) || late) line.asker->disconnect();
        if (!line.asker->connected()) {
          line.expected = 0;
          line.asker->connect(line.doors[random_.below(line.doors.size())]);
        }
        if (line.asker->connected() && line.expected == 0) line.act(line);
        think(line);
      });
}

void Searcher::ask(Line& line, const std::vector<Request>& requests, Answered answered) {
  line.asked_at = now();
  line.expected = requests.size();
  line.replies.clear();
  line.answered = std::move(answered);
  for (const Request& request : requests) line.asker->send(request);
}

void Searcher::told(Line& line, const Reply& reply) {
  if (line.expected == 0) throw Violation("a reply to nothing: " + reply.text);
  line.replies.push_back(reply);
  if (--line.expected == 0) line.answered(line.replies);
}

// Any error that no fault explains is a violation.
bool Searcher::failed(Line& line, const Reply& reply) {
  if (!reply.error()) return false;
  const bool timed_out = reply.text == "Timeout limit was reached" ||
                         reply.text.starts_with("ERR the index is still being built");
  if (!timed_out && !Workload::refused(reply) && !Workload::outcome_unknown(reply)) {
    throw Violation("C26: an unexpected reply: " + reply.text);
  }
  last_error_ = reply.text;
  line.leaves = true;
  return true;
}

// --- writes ---

void Searcher::write(Line& line, size_t slot) {
  if (!writers_[slot].unanswered.empty()) return send_version(line, slot);
  if (finishing_) return;
  const uint64_t kind = random_.below(8);
  if (kind == 0) return write_and_undo(line, slot);
  if (kind == 1) return use_filter(line, slot);
  begin_version(slot);
  send_version(line, slot);
}

// A key that expires is only replaced or deleted, since nobody knows whether it is still there.
std::vector<Request> Searcher::change(size_t slot, SearchHistory::Values* values,
                                      const std::string& label) {
  const auto any_key = [&] {
    return "doc:" + SearchHistory::tag(slot) + std::to_string(random_.below(keys_));
  };
  const std::string key = any_key();
  const auto found = values->find(key);
  const bool stays = found != values->end() && found->second->expiry == nullptr;
  const uint64_t kind = random_.below(16);
  if (kind <= 1) {
    values->erase(key);
    if (kind == 0) return {{"SET", key, "of another type"}};
    return {{stays && json_ && random_.one_in(2) ? "JSON.DEL" : "DEL", key}};
  }
  SearchHistory::Value value = stays ? *found->second : SearchHistory::Value();
  std::vector<Request> commands;
  if (!stays || kind == 2) {
    value.document = SimDocument::draw(random_, json_, label);
    commands = value.document.put(key);
  } else if (kind == 3) {
    const std::string other = any_key();
    if (other == key) return {};
    (*values)[other] = found->second;
    if (random_.one_in(2)) return {{"COPY", key, other, "REPLACE"}};
    values->erase(key);
    return {{"RENAME", key, other}};
  } else if (kind <= 5) {
    const auto after_ms = static_cast<int64_t>(1 + random_.below(random_.one_in(2) ? 60 : 600));
    value.expiry = std::make_shared<SearchHistory::Expiry>(
        SearchHistory::Expiry{after_ms, history_.versions(slot).size()});
    commands = {{"PEXPIRE", key, std::to_string(after_ms)}};
  } else {
    commands = {value.document.edit(random_, key)};
  }
  value.content = value.document.content();
  (*values)[key] = std::make_shared<const SearchHistory::Value>(std::move(value));
  return commands;
}

void Searcher::begin_version(size_t slot) {
  SearchHistory::Versions& versions = history_.versions(slot);
  SearchHistory::Values values = versions.back().values;
  Request& request = writers_[slot].unanswered;
  request = {"EVAL", kWritesVersion, "1", "version:" + SearchHistory::tag(slot),
             std::to_string(versions.size() - 1)};
  for (uint64_t i = versions.size() == 1 ? keys_ : 1 + random_.below(3); i > 0; --i) {
    for (const Request& command : change(slot, &values, std::to_string(++names_))) {
      request.push_back(std::to_string(command.size()));
      request.insert(request.end(), command.begin(), command.end());
    }
  }
  versions.push_back({std::move(values), now()});
}

void Searcher::send_version(Line& line, size_t slot) {
  ask(line, {writers_[slot].unanswered}, [this, &line, slot](std::span<const Reply> got) {
    if (failed(line, got[0])) return;
    SearchHistory::Version& version = history_.versions(slot).back();
    const int64_t number = std::ssize(history_.versions(slot)) - 1;
    const std::string name =
        "version " + std::to_string(number) + " of " + SearchHistory::tag(slot);
    if (got[0].number == number - 1) {
      if (version.known_at < line.asked_at) {
        throw Violation("C26: a search showed " + name + ", which was taken back");
      }
      version.sent_at = line.asked_at;
    } else if (got[0].number != number) {
      throw Violation("C26: the write of " + name + " finds " + std::to_string(got[0].number));
    }
    version.known_at = std::min(version.known_at, now());
    writers_[slot].unanswered.clear();
  });
}

// A search within the transaction makes the index take in what is then undone.
void Searcher::write_and_undo(Line& line, size_t slot) {
  SearchHistory::Values values = history_.versions(slot).back().values;
  std::vector<Request> requests{{"MULTI"}};
  for (uint64_t i = 1 + random_.below(4); i > 0; --i) {
    for (Request& command : change(slot, &values, std::string(Workload::kUndone))) {
      requests.push_back(std::move(command));
    }
  }
  const bool searches = !story_.coordinated() && has_index_ && !random_.one_in(4);
  if (searches) requests.push_back(SimQuery::draw(random_).request(kMainIndex));
  const std::string word = "word:" + SearchHistory::tag(slot);
  requests.insert(requests.end(), {{"SET", word, "no number"}, {"INCR", word}});
  if (!story_.rollback) requests.push_back({"ATOMIC"});
  requests.push_back({"EXEC"});
  ask(line, requests, [this, &line, searches](std::span<const Reply> got) {
    if (got.back().text.starts_with("EXECABORT Transaction undone")) {
      ++marks_[searches ? "searches in undone transactions" : "documents undone"];
    } else if (!failed(line, got.back())) {
      throw Violation("C26: a transaction with an error was not undone");
    }
  });
}

// The small capacity makes the filter grow.
void Searcher::use_filter(Line& line, size_t slot) {
  const std::string key = "filter:" + SearchHistory::tag(slot);
  std::vector<std::string>& items = writers_[slot].items;
  if (items.empty() || random_.one_in(2)) {
    const std::string item = std::to_string(++names_);
    const Request add = items.empty() ? Request{"BF.INSERT", key, "CAPACITY", "2", "ITEMS", item}
                                      : Request{"BF.ADD", key, item};
    return ask(line, {add}, [this, &line, &items, item](std::span<const Reply> got) {
      if (!failed(line, got[0])) items.push_back(item);
    });
  }
  const std::string item = items[random_.below(items.size())];
  ask(line, {{"BF.EXISTS", key, item}}, [this, &line, key, item](std::span<const Reply> got) {
    if (failed(line, got[0])) return;
    if (got[0].number != 1) throw Violation("C26: " + key + " has lost the item " + item);
    ++marks_["items found in Bloom filters"];
  });
}

// --- searches ---

void Searcher::read(Line& line) {
  if (!has_index_) {
    const Request create = SimQuery::create_index(kMainIndex, json_);
    return ask(line, {create}, [this, &line](std::span<const Reply> got) {
      if (got[0].text == "Index already exists" || !failed(line, got[0])) has_index_ = true;
    });
  }
  if (!finishing_ && random_.one_in(30)) return search_new_index(line);
  const auto is_done = [](const Writer& writer) { return writer.unanswered.empty(); };
  const bool last = finishing_ && std::ranges::all_of(writers_, is_done);
  const SearchHistory::Search search = begin_search(last ? SimQuery() : SimQuery::draw(random_));
  ask(line, {search.query.request(kMainIndex)}, [=, this, &line](std::span<const Reply> got) {
    if (judge(line, search, got[0]) && last) ++last_searches_;
  });
}

// The search comes while the index is being built. A gateway that had to ask a node twice may say
// that the index exists.
void Searcher::search_new_index(Line& line) {
  const std::string index = "index" + std::to_string(++names_);
  const SearchHistory::Search search = begin_search(SimQuery::draw(random_));
  const std::vector<Request> requests{
      SimQuery::create_index(index, json_), search.query.request(index), {"FT.DROPINDEX", index}};
  ask(line, requests, [this, &line, search](std::span<const Reply> got) {
    if (got[0].text != "Index already exists" && failed(line, got[0])) return;
    if (judge(line, search, got[1])) ++marks_["searches of new indexes"];
  });
}

SearchHistory::Search Searcher::begin_search(SimQuery query) {
  SearchHistory::Search search;
  search.query = std::move(query);
  search.asked_at = now();
  return search;
}

// False if the search has failed.
bool Searcher::judge(Line& line, SearchHistory::Search search, const Reply& reply) {
  if (failed(line, reply)) return false;
  search.answered_at = now();
  search.clocks_agree = clocks_agree_;
  search.expiry_is_final = expiry_is_final_;
  for (const SlotId slot : slots()) search.shards.push_back(surroundings_.shard_of(slot));
  history_.judge(search, search.query.as_search_reply(reply));
  if (search.query.aggregates) ++marks_["aggregations"];
  ++marks_[story_.moves           ? "searches where slots move"
           : story_.coordinated() ? "searches where slots stay"
                                  : "searches without shards"];
  if (random_.one_in(20)) line.leaves = true;
  return true;
}

void Searcher::ask_refuser(Line& line) {
  ask(line, {SimQuery().request(kMainIndex)}, [this, &line](std::span<const Reply> got) {
    line.leaves = true;
    if (got[0].text.starts_with("ERR an index spans all shards")) {
      ++marks_["searches refused by a node"];
    } else if (!failed(line, got[0])) {
      throw Violation("C26: a node of a cluster answers a search by itself");
    }
  });
}

// Slots go back and forth between two shards, so an index meets keys again that it has had before.
void Searcher::move_slot(Line& line) {
  if (finishing_) return;
  const SlotId slot = slots()[random_.below(2)];
  const Request move{"SHARD", "MOVE", std::to_string(1 + random_.below(2)), std::to_string(slot)};
  ask(line, {move}, [&line](std::span<const Reply> got) {
    line.leaves = got[0].error() && got[0].code() != "ERR";  // Another one leads, or nobody.
  });
}

}  // namespace holdfast

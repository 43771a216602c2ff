// How a KeyCopier replays the source's commands: see key_copier.h.
//
// A replay is only a cheaper way to copy. Whenever it may have gone wrong, its key goes back into
// the backlog, and like a copy it counts only once the key has been compared.
#include <algorithm>
#include <map>
#include <utility>

#include "base/clock.h"
#include "cli/import/key_copier.h"

namespace holdfast {
namespace {

using MovedElements = std::map<uint64_t, std::string>;  // by the number of the move

// The steps of one key that have yet to be sent.
class KeyReplay {
 public:
  explicit KeyReplay(std::span<Backlog::Step> steps) : steps_(steps) {}

  bool is_done() const { return steps_.empty() && !has_failed_; }

  // Returns the next transaction, or nothing if its first step waits for another key. The target
  // lags, so a key can expire there although the source has given it more time. TYPE shows that.
  std::vector<Backlog::Command> take_commands(const std::string& key, MovedElements& moved) {
    constexpr size_t kMaxCommands = 4096;
    const Backlog::Command look = {"TYPE", key};
    std::vector<Backlog::Command> commands = {look};
    moves_.clear();
    for (; !has_failed_ && !steps_.empty() && commands.size() < kMaxCommands;
         steps_ = steps_.subspan(1)) {
      Backlog::Step& step = steps_.front();
      if (step.takes != 0) {
        auto element = moved.extract(step.takes);
        if (element.empty()) break;
        step.words.push_back(std::move(element.mapped()));
      }
      if (step.gives != 0) moves_.emplace_back(commands.size(), step.gives);
      const bool sets_expiry = step.words[0].ends_with("expireat");
      commands.push_back(std::move(step.words));
      if (sets_expiry) commands.push_back(look);
    }
    if (commands.size() == 1) return {};
    commands.push_back(look);
    return commands;
  }

  // A key that its last step has emptied is copied too, which takes it out of the ledger.
  void take_answer(const RespValue& answer, MovedElements& moved) {
    const auto gone = std::ranges::find_if(answer.elements, shows_absence);
    has_failed_ = answer.error() || gone != answer.elements.end();
    for (const auto& [index, move] : moves_) {
      if (std::cmp_less(index, gone - answer.elements.begin())) {
        moved[move] = answer.elements[index].text;
      }
    }
  }

 private:
  static bool shows_absence(const RespValue& answer) {
    constexpr int64_t kNoSuchField = -2;  // from HPEXPIREAT and HPERSIST
    return (answer.type == '+' && answer.text == "none") ||
           std::ranges::count(answer.elements, kNoSuchField, &RespValue::number) > 0;
  }

  std::span<Backlog::Step> steps_;
  std::vector<std::pair<size_t, uint64_t>> moves_;  // the pops that were sent, and their numbers
  bool has_failed_ = false;
};

// A short value that changes very often is cheaper to copy, unless another list needs its elements.
bool is_worth_replaying(const std::vector<Backlog::Step>& steps, uint64_t value_bytes) {
  uint64_t bytes = 0;
  for (const Backlog::Step& step : steps) {
    if (step.gives != 0) return true;
    for (const std::string& word : step.words) bytes += word.size();
  }
  return bytes <= value_bytes;
}

// All keys share a round. More rounds are needed by pushes that wait for the pops of other keys.
Status replay_in_rounds(ImportTarget& target, int db, std::map<std::string, KeyReplay>& replays) {
  constexpr int kMaxRounds = 100;
  MovedElements moved;
  Status status;
  for (int round = 0; status.ok() && round < kMaxRounds; ++round) {
    ImportTarget::Transactions transactions;
    for (auto& [key, replay] : replays) {
      auto commands = replay.take_commands(key, moved);
      if (!commands.empty()) transactions[key] = std::move(commands);
    }
    if (transactions.empty()) break;
    status = target.run_each(db, transactions, [&](std::string_view key, const RespValue& answer) {
      replays.at(std::string(key)).take_answer(answer, moved);
      return Status();
    });
  }
  return status;
}

}  // namespace

Result<std::set<std::string>> KeyCopier::replay(int db, Backlog::Replays& replays) {
  std::vector<std::string> keys;
  for (const auto& [key, steps] : replays) keys.push_back(key);
  const Result<std::vector<uint64_t>> sizes = estimate_sizes(db, keys);
  if (!sizes.ok()) return sizes.status();
  std::set<std::string> large;
  std::map<std::string, KeyReplay> chosen;
  for (size_t i = 0; i < keys.size(); ++i) {
    std::vector<Backlog::Step>& steps = replays[keys[i]];
    const bool is_large = sizes.value()[i] > kPieceBytes;
    if (is_large) large.insert(keys[i]);
    if (!target_.has_brought(db, keys[i])) continue;
    if (is_large || is_worth_replaying(steps, sizes.value()[i])) chosen.emplace(keys[i], steps);
    const auto claims = [](const Backlog::Step& step) { return step.words[0] == "xclaim"; };
    if (std::ranges::any_of(steps, claims)) claimed_.insert({db, keys[i]});
  }
  if (const Status sent = replay_in_rounds(target_, db, chosen); !sent.ok()) return sent;
  for (std::string& key : keys) {
    const auto replay = chosen.find(key);
    if (replay != chosen.end() && replay->second.is_done()) continue;
    backlog_.add({db, std::move(key)}, RealClock().mono());
  }
  return large;
}

Status KeyCopier::copy_read_counts() {
  std::map<int, std::vector<Words>> by_database;
  for (const DbKey& key : claimed_) by_database[key.db].push_back({"XINFO", "GROUPS", key.name});
  for (const auto& [db, reads] : by_database) {
    const Result<std::vector<RespValue>> groups = read(db, reads);
    if (!groups.ok()) return groups.status();
    ImportTarget::Transactions transactions;
    for (size_t i = 0; i < reads.size(); ++i) {
      const std::string& key = reads[i].back();
      for (const RespValue& group : groups.value()[i].elements) {
        const RespValue& count = group.field("entries-read");
        if (count.type == 0 || !target_.has_brought(db, key)) continue;
        transactions[key].push_back({"XGROUP", "SETID", key, group.field("name").text,
                                     group.field("last-delivered-id").text, "ENTRIESREAD",
                                     std::to_string(count.number)});
      }
    }
    std::vector<std::string> refused;
    Status status =
        target_.run_each(db, transactions, [&](std::string_view key, const RespValue& answer) {
          if (answer.error()) refused.emplace_back(key);
          return Status();
        });
    if (status.ok()) status = copy(db, refused);
    if (!status.ok()) return status;
  }
  return {};
}

}  // namespace holdfast

// Workload: transactions over several shards, in every form that a gateway takes.
//
// Each is a transaction of the history, which appends to logs and reads them. A log is a list, or a
// string of numbers so that MGET can read it. Some steps make a detour over a scratch key, which is
// gone again when their transaction ends.
#include <set>
#include <sstream>

#include "tests/sim/violation.h"
#include "tests/sim/workload.h"

namespace holdfast {
namespace {

using history::Step;

// Each argument is a command.
constexpr std::string_view kRunsCommands = R"(
    local replies = {}
    for i, command in ipairs(ARGV) do
      local words = {}
      for word in command:gmatch('%S+') do words[#words + 1] = word end
      if #command % 3 == 0 or words[1] == 'GET' or words[1] == 'LRANGE' then
        replies[i] = redis.call(unpack(words))
      else
        replies[i] = 0
        redis.call(unpack(words))  -- The script does not wait for this call.
      end
      local function fail()
        redis.call('lset', words[2], 1e9, 'x')
      end
      assert(#command % 7 ~= 2 or not pcall(fail), 'a failed write goes unnoticed')
      -- So many calls on a key make its shard keep a draft of it.
      for _ = 1, #command % 7 == 0 and 25 or 0 do redis.call('type', words[2]) end
      -- KEYS is refused until the upgrade is finished.
      local found = #command % 7 == 1 and redis.pcall('keys', words[2])
      assert(not found or found.err or #found == redis.call('exists', words[2]), 'KEYS is wrong')
    end
    return replies)";

std::vector<history::Value> elements_of(const Reply& log) {
  if (log.error()) throw Violation("an unexpected reply: -" + log.text);
  std::vector<history::Value> values;
  for (const Reply& element : log.elements) values.push_back(std::stoll(element.text));
  std::istringstream text(log.type == '$' && !log.nil ? log.text : "");
  for (std::string number; std::getline(text, number, ',');) values.push_back(std::stoll(number));
  return values;
}

bool is_string(history::KeyId log) { return log % 2 == 1; }

Request command_of(const Step& step, const std::string& key) {
  const std::string element = std::to_string(step.element);
  if (is_string(step.key)) {
    return step.is_append ? Request{"APPEND", key, element + ","} : Request{"GET", key};
  }
  return step.is_append ? Request{"RPUSH", key, element} : Request{"LRANGE", key, "0", "-1"};
}

Asked together(const Asked& first, const Asked& second) {
  Asked both{first.requests, [first, second](std::span<const Reply> got) {
               first.answered(got.first(first.requests.size()));
               second.answered(got.last(second.requests.size()));
             }};
  both.requests.append_range(second.requests);
  return both;
}

}  // namespace

struct Workload::Plan {
  std::vector<Step> steps;
  std::vector<Request> commands;
  std::vector<size_t> reads;  // the commands that answer the steps that read
  std::set<std::string> keys;

  std::vector<std::vector<Value>> values(std::span<const Reply> replies) const {
    if (replies.size() != commands.size()) throw Violation("C1: a transaction lacks replies");
    for (const Reply& reply : replies) {
      if (reply.error()) throw Violation("an unexpected reply: -" + reply.text);
    }
    std::vector<std::vector<Value>> all;
    all.reserve(reads.size());
    for (const size_t place : reads) all.push_back(elements_of(replies[place]));
    return all;
  }
};

Step Workload::any_step() {
  const history::KeyId log = lists_[random_.below(lists_.size())].first;
  return random_.one_in(2) ? Step::append(log, next_value_++) : Step::read(log);
}

Workload::Plan Workload::draw_plan() {
  Plan plan;
  for (uint64_t i = 2 + random_.below(3); i > 0; --i) {
    const Step step = plan.steps.emplace_back(any_step());
    const std::string& log = lists_[step.key].second;
    const std::string scratch = std::string(kScratch) + std::to_string(random_.below(8));
    std::vector<Request>& all = plan.commands;
    plan.keys.insert(log);
    if (!random_.one_in(6)) {
      if (!step.is_append) plan.reads.push_back(all.size());
      all.push_back(command_of(step, log));
      continue;
    }
    plan.keys.insert(scratch);
    if (!step.is_append) {
      plan.reads.push_back(all.size() + 1);
      all.insert(all.end(), {{"COPY", log, scratch}, command_of(step, scratch), {"DEL", scratch}});
    } else if (is_string(step.key) || random_.one_in(3)) {
      all.insert(all.end(),
                 {command_of(step, log), {"RENAME", log, scratch}, {"RENAME", scratch, log}});
    } else {
      all.insert(all.end(), {command_of(step, scratch), {"LMOVE", scratch, log, "LEFT", "RIGHT"}});
    }
  }
  return plan;
}

Asked Workload::ask_over_shards(uint32_t client) {
  switch (random_.below(12)) {
    case 0:
    case 1:
      return lone_step(client, any_step());
    case 2:
      return lone_steps(client);
    case 3:
      return read_strings(client);
    case 4:
      return stir_shards();
    case 5:
      return watch_and_run(client, draw_plan());
    case 6:
    case 7:
      return run_as_script(client, draw_plan());
    case 8:
      return run_two(client);
    default:
      return run_as_multi(client, draw_plan());
  }
}

// Returns false if the reply is not that of a transaction which was carried out.
bool Workload::carried_out(history::TransactionId id, const Reply& last, const char* form) {
  if (outcome_unknown(last)) return false;
  if (refused(last)) {
    note_refusal(last);
    transactions_.fail(id);
    return false;
  }
  if (last.error()) throw Violation("an unexpected reply: -" + last.text);
  ++marks_[std::string("over shards: ") + form];
  ++acknowledged_;
  return true;
}

Asked Workload::lone_step(uint32_t client, const Step& step) {
  const auto id = transactions_.invoke(client, transactions_.next_moment(), {step});
  return {{command_of(step, lists_[step.key].second)},
          [this, id, step](std::span<const Reply> got) {
            if (!carried_out(id, got[0], "commands on the same keys")) return;
            std::vector<std::vector<Value>> reads;
            if (!step.is_append) reads.push_back(elements_of(got[0]));
            transactions_.ok(id, transactions_.next_moment(), reads);
          }};
}

Asked Workload::read_strings(uint32_t client) {
  Request words = {"MGET"};
  std::vector<Step> steps;
  for (const auto& [log, name] : lists_) {
    if (!is_string(log)) continue;
    words.push_back(name);
    steps.push_back(Step::read(log));
  }
  const auto id = transactions_.invoke(client, transactions_.next_moment(), steps);
  return {{words}, [this, id](std::span<const Reply> got) {
            if (!carried_out(id, got[0], "MGET")) return;
            std::vector<std::vector<Value>> reads;
            for (const Reply& log : got[0].elements) reads.push_back(elements_of(log));
            transactions_.ok(id, transactions_.next_moment(), reads);
          }};
}

Asked Workload::run_as_multi(uint32_t client, const Plan& plan) {
  const auto id = transactions_.invoke(client, transactions_.next_moment(), plan.steps);
  Asked asked{plan.commands, [this, id, plan](std::span<const Reply> got) {
                if (!carried_out(id, got.back(), "MULTI")) return;
                transactions_.ok(id, transactions_.next_moment(), plan.values(got.back().elements));
              }};
  asked.requests.insert(asked.requests.begin(), Request{"MULTI"});
  asked.requests.push_back({"EXEC"});
  if (random_.one_in(6)) make_fail(&asked, lists_[0].second);
  return asked;
}

// A gateway gathers the two requests, if they reach it together.
Asked Workload::run_two(uint32_t client) {
  const auto one = [&] {
    return random_.one_in(3) ? run_as_script(client, draw_plan())
                             : run_as_multi(client, draw_plan());
  };
  const Asked first = one();
  return together(first, one());
}

// A gateway makes a batch of these, if they change the slot often enough.
Asked Workload::lone_steps(uint32_t client) {
  Asked all = lone_step(client, any_step());
  for (uint64_t i = 3 + random_.below(4); i > 0; --i) {
    all = together(all, lone_step(client, any_step()));
  }
  return all;
}

// The script declares all its keys, one of them, or none. It may say that it will use others.
Asked Workload::run_as_script(uint32_t client, const Plan& plan) {
  const size_t declared = random_.one_in(2) ? plan.keys.size() : random_.below(2);
  const std::string head =
      declared < plan.keys.size() && client % 3 == 0 ? "#!lua flags=allow-cross-shard-keys\n" : "";
  Request call = {"EVAL", head + std::string(kRunsCommands), std::to_string(declared)};
  std::copy_n(plan.keys.begin(), declared, std::back_inserter(call));
  for (const Request& command : plan.commands) {
    call.emplace_back();
    for (const std::string& word : command) call.back() += word + " ";
  }
  const Way way = random_.one_in(3) ? Way::kScriptInMulti : Way::kScript;
  const auto id = transactions_.invoke(client, transactions_.next_moment(), plan.steps);
  Asked asked{{call}, [this, id, plan, way](std::span<const Reply> got) {
                const Reply reply = unwrap(way, got.back());
                if (!carried_out(id, reply, "scripts")) return;
                transactions_.ok(id, transactions_.next_moment(), plan.values(reply.elements));
              }};
  if (way == Way::kScriptInMulti) asked.requests = {{"MULTI"}, call, {"EXEC"}};
  return asked;
}

// If EXEC runs, what was read between WATCH and MULTI counts as the transaction's first step.
Asked Workload::watch_and_run(uint32_t client, const Plan& plan) {
  std::vector<Step> steps = plan.steps;
  steps.insert(steps.begin(), Step::read(any_step().key));
  const std::string& watched = lists_[steps[0].key].second;
  Asked asked;
  asked.requests = {{"WATCH", watched}, command_of(steps[0], watched), {"MULTI"}};
  if (random_.one_in(2)) {
    asked.requests[0].insert(asked.requests[0].begin() + 1, lists_[any_step().key].second);
  }
  asked.requests.insert(asked.requests.end(), plan.commands.begin(), plan.commands.end());
  asked.requests.push_back({"EXEC"});
  const auto id = transactions_.invoke(client, transactions_.next_moment(), steps);
  asked.answered = [this, id, plan](std::span<const Reply> got) {
    if (got.back().nil) {
      ++marks_["over shards: spoiled watches"];
      return transactions_.fail(id);
    }
    if (!carried_out(id, got.back(), "WATCH")) return;
    const int64_t now = transactions_.next_moment();
    if (refused(got[0]) || refused(got[1])) return transactions_.resolve(id, true, now);
    std::vector<std::vector<Value>> reads = plan.values(got.back().elements);
    reads.insert(reads.begin(), elements_of(got[1]));
    transactions_.ok(id, now, reads);
  };
  return asked;
}

// These keys expire while they are locked, and the queues are kept in parts.
Asked Workload::stir_shards() {
  const auto brief = [this] { return "brief" + std::to_string(random_.below(4)); };
  const std::string soon = std::to_string(1 + random_.below(300));
  const std::vector<Request> commands = {{"SET", brief(), soon, "PX", soon},
                                         {"SET", brief(), soon, "PX", soon},
                                         {"APPEND", brief(), soon},
                                         {"MGET", brief(), brief()},
                                         {"DEL", brief(), brief()},
                                         {"MSETNX", brief(), soon, brief(), soon},
                                         {"BITOP", "OR", brief(), brief(), brief()},
                                         {"PUBLISH", brief(), soon},
                                         stir_queue()};
  Asked asked{{{"MULTI"}}, [this](std::span<const Reply> got) {
                const Reply& last = got.back();
                if (refused(last) || outcome_unknown(last)) return;
                if (last.error()) throw Violation("an unexpected reply: -" + last.text);
                for (const Reply& reply : last.elements) {
                  if (reply.error()) throw Violation("an unexpected reply: -" + reply.text);
                }
                ++marks_["over shards: keys that expire"];
              }};
  for (int i = 0; i < 3; ++i) asked.requests.push_back(commands[random_.below(commands.size())]);
  asked.requests.push_back({"EXEC"});
  return asked;
}

}  // namespace holdfast

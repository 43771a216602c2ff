// See workload.h.
#include "tests/sim/workload.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "base/sha.h"
#include "engine/engine.h"
#include "store/effects/quotes.h"
#include "store/key.h"
#include "tests/sim/violation.h"
#include "tests/support/history/linearizable.h"

namespace holdfast {
namespace {

using history::kNil;
using history::ObjectKind;
using history::OpKind;
using history::Step;
using history::Value;

constexpr uint64_t kStepsPerObject = 200'000;  // of the search; few objects need a thousand
constexpr uint64_t kSetMembers = 6;
// KEYS is refused in database 0 of a cluster.
constexpr std::string_view kRunsAndLooksAround = R"(
    local reply = redis.call(unpack(ARGV))
    redis.call('info', 'server')
    redis.pcall('keys', 'none')
    return reply)";

Value value_of(const Reply& reply) {
  if (reply.nil) return kNil;
  if (reply.type == ':') return reply.number;
  return std::strtoll(reply.text.c_str(), nullptr, 10);
}

std::vector<Value> values_of(const Reply& reply) {
  std::vector<Value> values;
  for (const Reply& element : reply.elements) values.push_back(value_of(element));
  return values;
}

bool in_multi(Workload::Way way) { return way >= Workload::Way::kScriptInMulti; }
bool by_hash(Workload::Way way) {
  return way == Workload::Way::kHash || way == Workload::Way::kHashInMulti;
}
bool by_function(Workload::Way way) {
  return way == Workload::Way::kFunction || way == Workload::Way::kFunctionInMulti;
}

[[noreturn]] void unexpected(const Reply& reply) {
  if (reply.code() == "NOSCRIPT") throw Violation("C21: a connection has lost its script");
  throw Violation("an unexpected reply: " + std::string(1, reply.type) + reply.text);
}

}  // namespace

// The checkers cannot follow a flush of groups, or of the lists of transactions.
Workload::Workload(Random& random, const Story& story, int database)
    : random_(random),
      database_(database),
      one_slot_(story.one_slot),
      rollback_(story.rollback),
      flushes_(story.flushes && database != 0),
      parts_(story.parts),
      spans_(story.transactions),
      mixes_(story.mixtures),
      forgets_(story.forgets),
      ordered_(story.ordered) {
  history_.set_pipelined();
  transactions_.set_pipelined();
  const auto some = [&](uint64_t most) { return random_.below(most + 1); };
  if (spans_) add("group", ObjectKind::kRegister, 1, 3);  // It is hot.
  add("register", ObjectKind::kRegister, spans_ ? 1 : 2 + some(4), 1);
  add("group", ObjectKind::kRegister, flushes_ || spans_ ? 0 : some(2), 3);
  add("counter", ObjectKind::kCounter, 1 + some(2), 1);
  add("set", ObjectKind::kSet, some(2), 1);
  add("list", ObjectKind::kList, some(4), 1);
  for (uint64_t i = flushes_ ? 0 : some(4) + (spans_ ? 4 : 0); i > 0; --i) {
    const std::string name = (spans_ ? "log" : tag("log")) + std::to_string(i);
    lists_.emplace_back(transactions_.add_key(name), name);
  }
  stir_percent_ = some(40);
  transaction_percent_ = lists_.empty() || spans_ ? 0 : 5 + some(30);
  read_percent_ = 10 + some(70);
  large_percent_ = random_.one_in(2) ? 0 : some(20);
  hot_ = 1 + some(2);
  hot_percent_ = some(70);
  script_percent_ = random_.one_in(3) ? 0 : some(60);
  if (mixes_) script_percent_ = 30 + some(30);
  list_percent_ = random_.one_in(2) ? 0 : some(15);
}

std::string Workload::tag(const std::string& name) const {
  return database_ == 0 ? "{" + name + "}" : name;
}

void Workload::add(const std::string& name, ObjectKind kind, uint64_t count, uint32_t members) {
  for (uint64_t i = 0; i < count; ++i) {
    Object object{history_.add_object(name + std::to_string(i), kind, members), kind, {}};
    for (uint32_t member = 0; member < members; ++member) {
      const std::string numbered = name + std::to_string(i);
      const std::string stem = spans_      ? numbered + ":"
                               : one_slot_ ? tag("log") + numbered + ":"
                                           : tag(numbered);
      object.keys.push_back(stem + std::to_string(member));
    }
    objects_.push_back(std::move(object));
  }
}

std::vector<SlotId> Workload::slots() const {
  if (database_ != 0) return std::vector<SlotId>(objects_.size(), database_slot(database_));
  std::vector<SlotId> slots;
  for (const Object& object : objects_) slots.push_back(slot_of(object.keys.front()));
  for (const auto& [key, name] : lists_) {
    if (key == 0 || spans_) slots.push_back(slot_of(name));
  }
  return slots;
}

std::vector<std::string> Workload::load_library() {
  return {"FUNCTION", "LOAD", "REPLACE",
          "#!lua name=workload\n"
          "redis.register_function('run', function(_, args) return redis.call(unpack(args)) end)"};
}

std::vector<std::vector<std::string>> Workload::wrap(Way way, const std::vector<std::string>& words,
                                                     std::string_view script, bool declares_key) {
  if (way == Way::kPlain) return {words};
  std::vector<std::string> call = {"EVAL", std::string(script)};
  if (by_function(way)) call = {"FCALL", "run"};
  if (by_hash(way)) call = {"EVALSHA", to_hex(sha1(script))};
  call.emplace_back(declares_key ? "1" : "0");
  if (declares_key) call.push_back(words[1]);
  call.insert(call.end(), words.begin(), words.end());
  if (!in_multi(way)) return {call};
  return {{"MULTI"}, call, {"EXEC"}};
}

Reply Workload::unwrap(Way way, const Reply& last) {
  if (!in_multi(way) || last.error()) return last;
  if (last.elements.size() != 1) unexpected(last);
  return last.elements[0];
}

// Commands follow SELECT at once, so a gateway that refuses it must not run them.
std::optional<Asked> Workload::at_gateway(uint32_t client) {
  if (spans_ && ordered_) transactions_.set_ordered(client);
  const std::string_view script =
      mixes_ && random_.one_in(2) ? kRunsAndLooksAround : kRunsArguments;
  connections_[client] = {std::string(script) + " -- " + std::to_string(database_) + " " +
                          std::to_string(++scripts_)};
  if (database_ == 0) return std::nullopt;
  return Asked{{{"SELECT", std::to_string(database_)}}, [](std::span<const Reply> got) {
                 if (got[0].error() && !refused(got[0])) unexpected(got[0]);
               }};
}

Asked Workload::next(uint32_t client) {
  if (spans_ && !connections_.contains(client)) return lone_step(client, any_step());
  if (spans_ && !random_.one_in(4)) return ask_over_shards(client);
  if (script_percent_ > 0 && std::exchange(library_missing_, false)) {
    return {{load_library()}, [](std::span<const Reply>) {}};
  }
  if (const auto at = connections_.find(client); at != connections_.end()) {
    if (!at->second.has_sent_it && random_.below(400) < script_percent_) {
      return load_script(at->second);
    }
    if (flushes_ && random_.one_in(40)) return flush(client);
    if (random_.below(100) < list_percent_) return use_lists(client);
  }
  const uint64_t draw = random_.below(100);
  if (draw < stir_percent_) return stir();
  if (random_.below(100) < transaction_percent_) return ask_transaction(client);
  const Object& object = any_object();
  return random_.below(100) < read_percent_ ? read(client, object) : write(client, object);
}

std::vector<Asked> Workload::pipeline(uint32_t client) {
  const Object& object = objects_[random_.below(objects_.size())];
  std::vector<Asked> all;
  bool reads = random_.one_in(2);
  for (uint64_t i = 3 + random_.below(2); i > 0; --i) {
    if (reads) {
      all.push_back(read_whole(client, object));
    } else if (object.kind == ObjectKind::kCounter && random_.one_in(3)) {
      all.push_back(refusing_script(client, object));
    } else {
      all.push_back(write(client, object));
    }
    if (!random_.one_in(4)) reads = !reads;
  }
  return all;
}

Asked Workload::write(uint32_t client, const Object& object) {
  if (object.keys.size() > 1) return ask_group(client, object, false);
  switch (object.kind) {
    case ObjectKind::kRegister:
      return ask_register(client, object);
    case ObjectKind::kCounter:
      return ask_counter(client, object);
    case ObjectKind::kSet:
      return ask_set(client, object);
    case ObjectKind::kList:
      return ask_list(client, object);
  }
  std::abort();
}

Asked Workload::next_read(uint32_t client) { return read(client, objects_[random_.below(hot_)]); }

const Workload::Object& Workload::any_object() {
  const bool hot = random_.below(100) < hot_percent_;
  return objects_[random_.below(hot ? hot_ : objects_.size())];
}

std::vector<std::function<Asked()>> Workload::final_reads(uint32_t client) {
  std::vector<std::function<Asked()>> all;
  if (spans_ && client != 1) return all;  // One client of a gateway is enough, and quicker.
  for (const Object& object : objects_) {
    all.emplace_back([this, client, &object] { return read_whole(client, object); });
  }
  for (const auto& [key, name] : lists_) {
    all.emplace_back([this, client, step = Step::read(key)] {
      return spans_ ? lone_step(client, step) : transaction(client, {step});
    });
  }
  return all;
}

// --- asking ---

Asked Workload::ask(uint32_t client, const Object& object, OpKind kind, Value argument,
                    const std::vector<std::string>& words) {
  const auto op = history_.invoke(client, object.id, kind, history_.next_moment(), argument);
  const bool scripted = object.keys.size() == 1 && random_.below(100) < script_percent_;
  Way way = scripted ? static_cast<Way>(1 + random_.below(kWays - 1)) : Way::kPlain;
  const auto at = connections_.find(client);
  Connection* own = at == connections_.end() ? nullptr : &at->second;
  if (by_hash(way) && (own == nullptr || !own->has_sent_it)) {
    way = in_multi(way) ? Way::kScriptInMulti : Way::kScript;
  }
  const bool may_hide_key = database_ != 0 || (spans_ ? !in_multi(way) : mixes_ && own != nullptr);
  const bool declares_key = !may_hide_key || random_.one_in(2);
  return {wrap(way, words, own == nullptr ? kRunsArguments : own->script, declares_key),
          [this, op, way, own](std::span<const Reply> got) {
            take_wrapped(op, way, got.back());
            const bool has_text = way == Way::kScript || way == Way::kScriptInMulti;
            if (own != nullptr && has_text && !got.back().error()) own->has_sent_it = true;
          }};
}

Asked Workload::load_script(Connection& connection) {
  return {{{"SCRIPT", "LOAD", connection.script}}, [&connection](std::span<const Reply> got) {
            if (refused(got[0])) return;
            if (got[0].error()) unexpected(got[0]);
            connection.has_sent_it = true;
          }};
}

Asked Workload::flush(uint32_t client) {
  std::vector<history::OpId> ops;
  ops.reserve(objects_.size());
  for (const Object& object : objects_) {
    ops.push_back(history_.invoke(client, object.id, OpKind::kDel, history_.next_moment()));
  }
  return {{{"FLUSHDB"}}, [this, ops](std::span<const Reply> got) {
            const bool done = !refused(got[0]);
            if (done && got[0].error()) unexpected(got[0]);
            if (done) ++marks_["databases flushed"];
            for (const history::OpId op : ops) history_.resolve(op, done, history_.next_moment());
          }};
}

Asked Workload::read(uint32_t client, const Object& object) {
  if (object.kind != ObjectKind::kSet || random_.one_in(2)) return read_whole(client, object);
  const auto member = static_cast<Value>(random_.below(kSetMembers));
  return ask(client, object, OpKind::kSismember, member,
             {"SISMEMBER", object.keys[0], std::to_string(member)});
}

Asked Workload::read_whole(uint32_t client, const Object& object) {
  const std::string& key = object.keys[0];
  if (object.keys.size() > 1) return ask_group(client, object, true);
  switch (object.kind) {
    case ObjectKind::kSet:
      return ask(client, object, OpKind::kSmembers, 0, {"SMEMBERS", key});
    case ObjectKind::kList:
      return ask(client, object, OpKind::kLrange, 0, {"LRANGE", key, "0", "-1"});
    default:
      // A gateway numbers GETEX, because it may write.
      const bool numbered = object.kind == ObjectKind::kRegister && connections_.contains(client) &&
                            next_value_ % 3 == 0;
      return ask(client, object, OpKind::kGet, 0, {numbered ? "GETEX" : "GET", key});
  }
}

Asked Workload::ask_register(uint32_t client, const Object& object) {
  const std::string& key = object.keys[0];
  const Value value = next_value_++;
  // Every other value is long enough to be quoted by a stored reply.
  const std::string text =
      std::to_string(value).append(value % 2 * QuotableKeys::kLeastValueBytes, ' ');
  switch (random_.below(8)) {
    case 0:
      return ask(client, object, OpKind::kSetNx, value, {"SETNX", key, text});
    case 1:
      return ask(client, object, OpKind::kGetSet, value, {"SET", key, text, "GET"});
    case 2:
      return ask(client, object, OpKind::kDel, 0, {"DEL", key});
    default:
      return ask(client, object, OpKind::kSet, value, {"SET", key, text});
  }
}

Asked Workload::ask_group(uint32_t client, const Object& object, bool read) {
  std::vector<std::string> words = {read ? "MGET" : "MSET"};
  std::vector<Value> values;
  for (const std::string& key : object.keys) {
    words.push_back(key);
    if (read) continue;
    values.push_back(next_value_++);
    words.push_back(std::to_string(values.back()));
  }
  if (read) return ask(client, object, OpKind::kMget, 0, words);
  const auto op = history_.invoke_mset(client, object.id, history_.next_moment(), values);
  return {{std::move(words)}, [this, op](std::span<const Reply> got) { take(op, got[0]); }};
}

Asked Workload::ask_counter(uint32_t client, const Object& object) {
  const Value by = 1 + static_cast<Value>(random_.below(3));
  return ask(client, object, OpKind::kIncr, by, {"INCRBY", object.keys[0], std::to_string(by)});
}

Asked Workload::ask_set(uint32_t client, const Object& object) {
  const auto member = static_cast<Value>(random_.below(kSetMembers));
  const bool add = random_.one_in(2);
  return ask(client, object, add ? OpKind::kSadd : OpKind::kSrem, member,
             {add ? "SADD" : "SREM", object.keys[0], std::to_string(member)});
}

// Few pops: many open ones of one list are hard to judge.
Asked Workload::ask_list(uint32_t client, const Object& object) {
  const std::string& key = object.keys[0];
  const uint64_t draw = random_.below(12);
  if (draw == 0) return ask(client, object, OpKind::kDel, 0, {"DEL", key});
  if (draw == 1) return blocking_pop(client, object);
  if (draw < 4) return ask(client, object, OpKind::kLpop, 0, {"LPOP", key});
  const Value value = next_value_++;
  return ask(client, object, OpKind::kRpush, value, {"RPUSH", key, std::to_string(value)});
}

// A pop that times out has found the list empty, as an LPOP that returns nil.
Asked Workload::blocking_pop(uint32_t client, const Object& object) {
  const auto op = history_.invoke(client, object.id, OpKind::kLpop, history_.next_moment());
  return {{{"BLPOP", object.keys[0], random_.one_in(2) ? "0.02" : "0.2"}},
          [this, op](std::span<const Reply> got) {
            const bool popped = got[0].elements.size() == 2;
            if (popped) ++marks_["blocking pops"];
            take(op, popped ? got[0].elements[1] : got[0]);
          }};
}

// Pushes to one list, or pops from whichever has an element.
Asked Workload::use_lists(uint32_t client) {
  std::vector<const Object*> lists;
  for (const Object& object : objects_) {
    if (object.kind == ObjectKind::kList) lists.push_back(&object);
  }
  if (lists.size() < 2) return stir();
  std::swap(lists[0], lists[random_.below(lists.size())]);
  if (random_.one_in(2)) return spread_pop(client, lists);
  const Value value = next_value_++;
  return ask(client, *lists[0], OpKind::kRpush, value,
             {"RPUSH", lists[0]->keys[0], std::to_string(value)});
}

// The history has a pop of each list, and the reply tells which of them has happened. So an element
// that is lost or given twice breaks C1.
Asked Workload::spread_pop(uint32_t client, const std::vector<const Object*>& lists) {
  std::vector<std::string> words = {"BLPOP"};
  std::map<std::string, history::OpId> ops;
  for (const Object* list : lists) {
    words.push_back(list->keys[0]);
    ops[words.back()] = history_.invoke(client, list->id, OpKind::kLpop, history_.next_moment());
  }
  words.emplace_back(random_.one_in(2) ? "0.02" : "0.2");
  return {{std::move(words)}, [this, ops](std::span<const Reply> got) {
            const Reply& reply = got[0];
            const bool popped = reply.elements.size() == 2 && ops.contains(reply.elements[0].text);
            if (!popped && !reply.nil && !refused(reply)) unexpected(reply);
            if (popped && database_ == 0 && !one_slot_) ++marks_["pops over several slots"];
            for (const auto& [key, op] : ops) {
              if (popped && key == reply.elements[0].text) {
                take(op, reply.elements[1]);
              } else {
                history_.fail(op);
              }
            }
          }};
}

Asked Workload::ask_transaction(uint32_t client) {
  std::vector<Step> steps;
  for (uint64_t i = 1 + random_.below(4); i > 0; --i) {
    const history::KeyId key = lists_[random_.below(lists_.size())].first;
    steps.push_back(random_.one_in(2) ? Step::append(key, next_value_++) : Step::read(key));
  }
  Asked asked = transaction(client, steps);
  if (fails_next()) make_fail(&asked, lists_[0].second);
  return asked;
}

// Adds a write to `list`, and behind it a command that fails on a list, to a transaction.
void Workload::make_fail(Asked* asked, const std::string& list) {
  auto& requests = asked->requests;
  requests.insert(requests.end() - 1, {{"RPUSH", list, std::string(kUndone)}, {"INCR", list}});
  if (!rollback_) requests.insert(requests.end() - 1, std::vector<std::string>{"ATOMIC"});
  asked->answered = [this, inner = asked->answered](std::span<const Reply> got) {
    if (!got.back().error()) unexpected(got.back());
    if (got.back().text.starts_with("EXECABORT Transaction undone")) ++undone_;
    inner(got);
  };
}

Asked Workload::transaction(uint32_t client, const std::vector<Step>& steps) {
  Asked asked;
  asked.requests.push_back({"MULTI"});
  for (const Step& step : steps) {
    const std::string& name = lists_[step.key].second;
    if (step.is_append) {
      asked.requests.push_back({"RPUSH", name, std::to_string(step.element)});
    } else {
      asked.requests.push_back({"LRANGE", name, "0", "-1"});
    }
  }
  asked.requests.push_back({"EXEC"});
  const auto id = transactions_.invoke(client, transactions_.next_moment(), steps);
  asked.answered = [this, id](std::span<const Reply> got) { take_transaction(id, got); };
  return asked;
}

// What is not judged by itself: effects of all types, for the replicas.
Asked Workload::stir() {
  const std::string key = tag("stir" + std::to_string(random_.below(12)));
  const std::string number = std::to_string(random_.below(100));
  const std::string soon = std::to_string(1 + random_.below(3000));
  std::vector<std::string> words;
  switch (random_.below(12)) {
    case 0:
      words = {"SET", key + "s", number, "PX", soon};
      break;
    case 1:
      words = {"HSET", key + "h", "f" + number, number};
      break;
    case 2:
      words = {"HPEXPIRE", key + "h", soon, "FIELDS", "1", "f" + number};
      break;
    case 3:
      words = {"ZADD", key + "z", number, "m" + number};
      break;
    case 4:
      words = {"XADD", key + "x", "MAXLEN", "20", "*", "f", number};
      break;
    case 5:
      words = {"PEXPIRE", key + (random_.one_in(2) ? "h" : "z"), soon};
      break;
    case 6:
      words = {"SETRANGE", key + "b", number, "bytes"};
      break;
    case 7:
      words = {"DEL", key + "b", key + "x", key + "h"};
      break;
    case 8:
      words = {"EVAL",    "redis.call('incr',KEYS[1]); return redis.call('rpush',KEYS[2],ARGV[1])",
               "2",       key + "n",
               key + "l", number};
      if (fails_next()) return failing_script(key);
      break;
    case 9:
      words = {"PUBLISH", key, number};
      break;
    case 10:
      words = {"DBSIZE"};
      break;
    default:
      words = {"LTRIM", key + "l", "-10", "-1"};
  }
  if (parts_ && random_.one_in(2)) words = random_.one_in(3) ? stir_renames() : stir_queue();
  if (random_.below(100) < large_percent_) {
    // One in ten is written to the data file at once.
    size_t size = random_.below(30'000);
    if (size < 3'000) size += LogGroup::kLarge;
    words = {"SET", key + "b", std::string(size, 'a' + char(random_.below(26)))};
  }
  const auto answered = [this, renames = words[0] == "RENAMENX"](std::span<const Reply> got) {
    if (renames && got[0].text == "ERR no such key") return;
    if (refused(got[0])) {
      note_refusal(got[0]);
    } else if (got[0].error() && !outcome_unknown(got[0])) {
      unexpected(got[0]);
    }
  };
  return {{std::move(words)}, answered};
}

// Changes all keys that are stirred under this tag, and ends with an error.
Asked Workload::failing_script(const std::string& tag) {
  const std::string script = R"(
      local k, v = KEYS[1], ARGV[1]
      redis.call('incr', k .. 'n')
      redis.call('set', k .. 's', v)
      redis.call('hset', k .. 'h', 'f1', v)
      redis.call('zpopmin', k .. 'z', 3)
      redis.call('zadd', k .. 'z', 1, v)
      redis.call('xadd', k .. 'x', 'MAXLEN', 2, '*', 'f', v)
      redis.call('setrange', k .. 'b', 10, v)
      redis.call('lpush', k .. 'l', v)
      redis.call('del', k .. 'b', k .. 'h')
      return redis.error_reply('ERR on purpose'))";
  Asked asked;
  asked.requests = {{"EVAL", script, "1", tag, std::string(kUndone)}};
  if (!rollback_) asked.requests = {{"MULTI"}, {"ATOMIC"}, asked.requests[0], {"EXEC"}};
  asked.answered = [this](std::span<const Reply> got) {
    const Reply& reply = got.back();
    if (reply.text.ends_with("on purpose")) {
      ++undone_;
    } else if (!refused(reply) && !outcome_unknown(reply)) {
      unexpected(reply);
    }
  };
  return asked;
}

// The script counts, and then returns an error with which a node would say that nothing was done.
Asked Workload::refusing_script(uint32_t client, const Object& counter) {
  constexpr const char* kCodes[] = {"TRYAGAIN", "CLUSTERDOWN", "LOADING", "NOREPLICAS", "READONLY"};
  const std::string error = std::string(kCodes[random_.below(std::size(kCodes))]) + " on purpose";
  const std::string script = "redis.call(unpack(ARGV)) return redis.error_reply('" + error + "')";
  const auto op = history_.invoke(client, counter.id, OpKind::kIncr, history_.next_moment(), 1);
  return {wrap(Way::kScript, {"INCR", counter.keys[0]}, script, random_.one_in(2)),
          [this, op, error](std::span<const Reply> got) {
            if (!got[0].error()) unexpected(got[0]);
            if (got[0].text != error) return take_wrapped(op, Way::kScript, got[0]);
            ++marks_["scripts that return a refusal"];
            history_.resolve(op, !rollback_, history_.next_moment());
          }};
}

// --- answers ---

bool Workload::refused(const Reply& reply) {
  constexpr std::string_view kNothingDone[] = {"MOVED",     "CLUSTERDOWN", "NOREPLICAS",
                                               "MISCONF",   "LOADING",     "TRYAGAIN",
                                               "EXECABORT", "BUSY",        "UNBLOCKED"};
  // A gateway cannot repeat a read once a later write of its pipeline has run.
  if (reply.error() && reply.text.starts_with("ERR the reply to this read was lost")) return true;
  return reply.error() && std::ranges::find(kNothingDone, reply.code()) != std::end(kNothingDone);
}

void Workload::note_refusal(const Reply& reply) {
  ++refused_;
  if (reply.text.starts_with("MISCONF The device")) ++device_full_;
}

// Of a script whose nodes ended, one after the other: a gateway gives it to no third one.
bool Workload::outcome_unknown(const Reply& reply) {
  return reply.text.ends_with("it is not sent again, and may have been carried out or not");
}

void Workload::take(history::OpId op, const Reply& reply) {
  if (spans_ && outcome_unknown(reply)) return;  // It has shared a batch with a script.
  if (refused(reply)) {
    note_refusal(reply);
    history_.fail(op);
    return;
  }
  if (reply.error()) unexpected(reply);
  const int64_t now = history_.next_moment();
  switch (history_.operation(op).kind) {
    case OpKind::kSet:
    case OpKind::kMset:
      if (reply.text != "OK") unexpected(reply);
      history_.ok(op, now);
      break;
    case OpKind::kMget:
    case OpKind::kSmembers:
    case OpKind::kLrange:
      history_.ok(op, now, values_of(reply));
      break;
    default:
      history_.ok(op, now, value_of(reply));
  }
  ++acknowledged_;
}

void Workload::take_wrapped(history::OpId op, Way way, const Reply& last) {
  if (way == Way::kPlain) return take(op, last);
  const Reply reply = unwrap(way, last);
  if (outcome_unknown(reply)) return;
  if (reply.error() && reply.text.find("Function not found") != std::string::npos) {
    library_missing_ = true;
    return history_.fail(op);
  }
  if (!reply.error() && by_hash(way)) {
    ++marks_[in_multi(way) ? "acknowledged by a hash in a transaction" : "acknowledged by a hash"];
  } else if (!reply.error()) {
    ++marks_[in_multi(way)           ? "acknowledged in a script in a transaction"
             : way == Way::kFunction ? "acknowledged in a function"
                                     : "acknowledged in a script"];
  }
  take(op, reply);
}

void Workload::take_transaction(history::TransactionId id, std::span<const Reply> replies) {
  const Reply& last = replies.back();
  if (spans_ && outcome_unknown(last)) return;  // It has shared a batch with a script.
  if (refused(last)) {
    for (const Reply& reply : replies) {
      if (refused(reply)) note_refusal(reply);
    }
    transactions_.fail(id);
    return;
  }
  if (last.error() || last.nil) unexpected(last);
  std::vector<std::vector<Value>> reads;
  const auto steps = std::as_const(transactions_).steps(id);
  for (size_t i = 0; i < steps.size(); ++i) {
    if (last.elements[i].error()) unexpected(last.elements[i]);
    if (!steps[i].is_append) reads.push_back(values_of(last.elements[i]));
  }
  transactions_.ok(id, transactions_.next_moment(), reads);
  ++acknowledged_;
}

uint64_t Workload::unknown() const {
  uint64_t open = 0;
  for (history::OpId op = 0; op < history_.size(); ++op) {
    if (history_.operation(op).outcome == history::Outcome::kOpen) ++open;
  }
  for (history::TransactionId id = 0; id < transactions_.size(); ++id) {
    if (transactions_.transaction(id).outcome == history::Outcome::kOpen) ++open;
  }
  return open;
}

void Workload::count(MarkCounts& marks) const {
  for (const auto& [name, count] : marks_) marks[name] += count;
  if (undecided_) ++marks["histories without a verdict"];
  marks[database_ == 0 ? "acknowledged" : "acknowledged in another database"] += acknowledged_;
  marks["transactions and scripts undone"] += undone_;
  marks["refused"] += refused_;
  marks["refused: the device is full"] += device_full_;
  marks["unknown outcomes"] += unknown();
}

std::string Workload::judge() {
  history::SearchLimits limits;
  limits.steps_per_object = kStepsPerObject;
  const history::Judgement objects = check_linearizable(history_, limits);
  undecided_ = objects.verdict == history::Verdict::kUnknown;
  if (objects.verdict == history::Verdict::kWrong) return "not linearizable: " + objects.why;
  const history::Judgement all = check_transactions(transactions_);
  if (all.verdict == history::Verdict::kWrong) return "not serializable: " + all.why;
  return {};
}

}  // namespace holdfast

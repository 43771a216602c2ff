// See shard_calls.h.
#include "server/cross_shard/shard_calls.h"

#include <algorithm>
#include <utility>

#include "base/text/parse_number.h"
#include "base/text/plain_text.h"
#include "resp/long_double.h"
#include "resp/protocol/cut_by_keys.h"
#include "resp/protocol/errors.h"
#include "resp/protocol/reply_framer.h"
#include "server/commands/data/collection_scan.h"
#include "server/cross_shard/branch_runner.h"
#include "server/cross_shard/checked_read.h"
#include "server/cross_shard/obstacles.h"
#include "store/scan_cursor.h"
#include "store/types/stream/stream_id.h"

namespace holdfast {

// A command that does the same to each of its keys, which begin with the first argument.
struct ShardCalls::Cut {
  enum Join : uint8_t { kSum, kOk, kInOrder };
  std::string_view name;
  Join join;
  size_t step = 1;  // arguments of each key
  size_t tail = 0;  // arguments behind the keys
};

namespace {

std::string error_reply(std::string_view text) { return "-" + std::string(text) + "\r\n"; }
std::string integer_reply(int64_t value) { return ":" + std::to_string(value) + "\r\n"; }
bool is_error(const std::string& reply) { return reply.starts_with('-'); }

ReplyElement first_of(std::string_view reply) {
  ReplyElement element;
  ReplyCursor(reply).next(&element);
  return element;
}

// `type`: a reply to TYPE.
bool is_none_or(const std::string& type, std::string_view wanted) {
  return first_of(type).text == "none" || first_of(type).text == wanted;
}

std::optional<bool> is_left(std::string_view side) {
  if (equals_ignoring_case(side, "left")) return true;
  return equals_ignoring_case(side, "right") ? std::optional(false) : std::nullopt;
}

bool is_plain_timeout(std::string_view text) {
  long double seconds;
  return parse_long_double(text, &seconds) && seconds >= 0 && seconds < 1e12;
}

// The calls of read_streams() repeat the options for each key.
bool may_repeat(ShardCalls::Words options, size_t times) {
  constexpr size_t kUsualBytes = 1 << 10, kMaxBytes = 4 << 20;
  size_t bytes = 0;
  for (const std::string_view option : options) bytes += sizeof(std::string) + option.size();
  return bytes <= kUsualBytes || bytes * times <= kMaxBytes;
}

bool is_any_of(const Command& command, std::initializer_list<std::string_view> names) {
  return std::ranges::find(names, command.full_name) != names.end();
}

}  // namespace

ShardId ShardCalls::shard_of(DbId db, std::string_view key) {
  return attempt_.shard_of(owning_slot(db, slot_of(key)));
}

ShardCalls::KeysByShard ShardCalls::by_shard(const auto& keys) {
  KeysByShard all;
  for (const LockedKey& key : keys) all[shard_of(key)].push_back(key);
  return all;
}

ShardCall ShardCalls::call_of(ShardCall::Kind kind, std::vector<LockedKey> keys, Words words,
                              std::string effects) const {
  ShardCall call = how_;
  call.kind = kind;
  call.keys = std::move(keys);
  call.words.assign(words.begin(), words.end());
  call.effects = std::move(effects);
  return call;
}

const CallResult* ShardCalls::call(ShardId at, ShardCall::Kind kind, std::vector<LockedKey> keys,
                                   Words words, std::string effects) {
  return attempt_.call(at, call_of(kind, std::move(keys), words, std::move(effects)));
}

ShardCalls::Reply ShardCalls::ask(const std::vector<std::string_view>& words, bool defers) {
  return run(*commands_.find(words[0]), words, defers);
}

std::optional<bool> ShardCalls::check_watch(std::string_view watcher, Words names) {
  std::vector<LockedKey> keys;
  for (const std::string_view name : names) keys.push_back({how_.db, std::string(name)});
  bool known = true, watches = true;
  for (auto& [shard, of_shard] : by_shard(keys)) {
    const CallResult* result =
        call(shard, ShardCall::kCheckWatch, std::move(of_shard), {&watcher, 1});
    known = known && result != nullptr;
    watches = watches && known && result->reply == integer_reply(1);
  }
  return known ? std::optional(watches) : std::nullopt;
}

ShardCalls::Reply ShardCalls::run(const Command& command, Words args, bool defers) {
  std::vector<FoundKey> found;
  if (!find_keys(command.spec, args, &found)) found.clear();  // The handler says what is wrong.
  const auto shard_at = [&](const FoundKey& key) { return shard_of(how_.db, args[key.index]); };
  ShardId at = attempt_.id().home;
  if (command.full_name == "spublish") at = attempt_.shard_of(slot_of(args[1]));
  if (!found.empty()) at = shard_at(found[0]);
  const bool spans = std::ranges::any_of(found, [&](auto& key) { return shard_at(key) != at; });
  if (spans) {
    Reply reply = over_shards(command, args, found);
    if (!reply || !reply->empty()) return reply;
  }
  std::vector<LockedKey> keys;
  keys.reserve(found.size());
  for (const FoundKey& key : found) {
    keys.push_back({how_.db, std::string(args[key.index]), needs_exclusive_lock(command, key)});
  }
  if (!spans && !uses_unnamed_keys(command, args, 0)) {
    if (defers) {
      ShardCall deferred = call_of(ShardCall::kRun, std::move(keys), args);
      deferred.brief = true;  // One round could otherwise bring hundreds of large replies.
      attempt_.defer(at, std::move(deferred));
      return integer_reply(0);
    }
    const CallResult* result = call(at, ShardCall::kRun, std::move(keys), args);
    return result == nullptr ? Reply() : result->reply;
  }
  const auto destination =
      std::ranges::find_if(found, [](const FoundKey& key) { return (key.flags & kKeyOW) != 0; });
  if (destination != found.end()) at = shard_at(*destination);
  const bool copies_whole = is_any_of(command, {"rename", "renamenx", "copy"});
  if (spans && !copies_whole) at = shard_with_most(keys, at);
  if (stuck_) return {};
  return borrow(args, {keys.begin(), keys.end()}, at);
}

// The reply is null for an absent key. The call counts as no hit or miss, and reads no value.
const CallResult* ShardCalls::size_of(const LockedKey& key) {
  const std::string_view words[] = {"memory", "usage", key.name};
  return call(shard_of(key), ShardCall::kRun, {key}, words, std::string(kWholeSize));
}

ShardId ShardCalls::shard_with_most(const std::vector<LockedKey>& keys, ShardId preferred) {
  constexpr int64_t kCheapBytes = 64 << 10;
  std::map<ShardId, int64_t> bytes = {{preferred, kCheapBytes}};
  for (const LockedKey& key : keys) {
    const CallResult* usage = size_of(key);
    int64_t of_key = 0;
    if (need(usage) && parse_number(first_of(usage->reply).text, &of_key) == std::errc()) {
      bytes[shard_of(key)] += of_key;
    }
  }
  return std::ranges::max_element(bytes, {}, [](const auto& each) { return each.second; })->first;
}

bool ShardCalls::read_shards(Words words, const std::map<ShardId, std::string>& slots,
                             std::string_view check, std::vector<std::string_view>* replies) {
  replies->clear();
  for (const auto& [shard, text] : slots) {
    const CallResult* result =
        call(shard, ShardCall::kReadAll, {}, words, text + std::string(check));
    if (result != nullptr) replies->push_back(result->reply);
  }
  return replies->size() == slots.size();
}

ShardCalls::Reply ShardCalls::read_all_keys(const Command& command, Words args, Random& random,
                                            const Shards* only_here, bool may_check) {
  std::vector<std::string_view> words(args.begin(), args.end());
  words[0] = command.spec.name;
  if (words[0] == "scan") return scan(words, only_here);
  const SlotId own = database_slot(how_.db);
  std::map<ShardId, std::string> slots =
      how_.db == 0 ? attempt_.all_slots()
                   : std::map{std::pair(attempt_.shard_of(own), slots_text({{own, own}}))};
  if (only_here != nullptr) {
    std::erase_if(slots, [only_here](const auto& each) {
      const Shard* shard = only_here->find(each.first);
      return shard == nullptr || !shard->serves();
    });
    if (slots.empty()) return error_reply(kShardChanges);
  }
  if (words[0] == "dbsize" && how_.db == 0) return count_keys(words, slots);
  std::vector<std::string_view> replies;
  if (may_check && words[0] == "keys" && slots.size() > 1) {
    // Each run has to make the same calls, so these rest on nothing but the attempt's own results.
    ShardStamps stamps;
    CheckedRead read(hash_of(attempt_.id().text(), 0), stamps);
    CheckedRead::Verdict verdict{.asks_again = true};
    while (verdict.asks_again) {
      if (!need(read_shards(words, slots, read.begin_round(), &replies))) return {};
      verdict = read.judge(replies);
    }
    // A script cannot try again by itself, but its gateway can send it again.
    if (verdict.error.starts_with("-TRYAGAIN")) attempt_.fail(first_of(verdict.error).text);
    if (!verdict.error.empty()) return std::string(verdict.error);
  } else if (!read_shards(words, slots, {}, &replies)) {
    return {};
  }
  int64_t count = 0;
  std::string keys;
  for (const std::string_view reply : replies) {
    if (reply.starts_with('-')) return std::string(reply);
    ReplyCursor cursor(reply);
    ReplyElement head;
    cursor.next(&head);
    if (int64_t here = 0; parse_number(head.text, &here) == std::errc()) count += here;
    keys += cursor.rest();
  }
  if (words[0] == "dbsize") return integer_reply(count);
  if (words[0] == "keys") return "*" + std::to_string(count) + "\r\n" + keys;
  const std::string_view none = replies[0];
  std::erase_if(replies, [](std::string_view reply) { return first_of(reply).null; });
  return std::string(replies.empty() ? none : replies[random.below(replies.size())]);
}

// Each shard counts at a moment of its own, and keeps a tally before and after it. A transaction
// that some shard has counted is in the earlier tally of one, or in all counts. The later tallies
// wait for its pledges, so they have what the counts lack of it. Any other is in no count (T13).
ShardCalls::Reply ShardCalls::count_keys(Words words,
                                         const std::map<ShardId, std::string>& all_slots) {
  const auto at_all = [&](ShardCall::Kind kind) {
    std::vector<const CallResult*> results;
    for (const auto& [shard, slots] : all_slots) {
      results.push_back(kind == ShardCall::kReadAll ? call(shard, kind, {}, words, slots)
                                                    : call(shard, kind, {}));
      need(results.back());
    }
    return results;
  };
  const auto changes_in = [this](const CallResult* result) {
    Tally tally;
    if (!decode(result->effects, &tally)) attempt_.fail(kShardChanges);
    return std::move(tally.changes);
  };
  at_all(ShardCall::kBeginTally);
  if (stuck_) return {};
  const auto earlier = at_all(ShardCall::kEndTally);
  const auto counts = at_all(ShardCall::kReadAll);
  at_all(ShardCall::kBeginTally);
  if (stuck_) return {};
  const auto later = at_all(ShardCall::kEndTally);
  if (stuck_) return {};

  int64_t keys = 0;
  for (const CallResult* count : counts) {
    int64_t here = 0;
    if (parse_number(first_of(count->reply).text, &here) != std::errc()) return count->reply;
    keys += here;
  }
  std::set<AttemptId> counted;
  for (const CallResult* tally : earlier) {
    for (const Tally::Change& change : changes_in(tally)) counted.insert(change.attempt);
  }
  for (const CallResult* tally : later) {
    for (const auto& [attempt, before, after] : changes_in(tally)) {
      if (counted.contains(attempt)) keys += static_cast<int64_t>(after - before);
    }
  }
  return integer_reply(std::max<int64_t>(keys, 0));
}

// The cursor names a slot, so the scan meets a slot wherever that is by then.
ShardCalls::Reply ShardCalls::scan(std::vector<std::string_view> words, const Shards* only_here) {
  uint64_t cursor = 0;
  if (!parse_cursor(words[1], &cursor)) return error_reply(errors::kInvalidCursor);
  SlotId slot = owning_slot(how_.db, ScanCursor::slot_of(cursor));
  while (only_here != nullptr && only_here->serving(slot) == nullptr) {
    cursor = ScanCursor::at_slot(++slot);
    if (cursor == 0) return "*2\r\n$1\r\n0\r\n*0\r\n";
  }
  if (how_.db == 0) cursor = (cursor == 0 ? ScanCursor::at_slot(0) : cursor) | ScanCursor::kInOrder;
  const std::string digits = std::to_string(cursor);
  words[1] = digits;
  const CallResult* result =
      call(attempt_.shard_of(slot), ShardCall::kReadAll, {}, words, slots_text({{slot, slot}}));
  if (result == nullptr) return {};
  ReplyCursor reply(result->reply);
  ReplyElement head, next;
  if (!reply.next(&head) || !reply.next(&next) || !parse_cursor(next.text, &cursor))
    return result->reply;
  if (cursor == ScanCursor::kEnd) cursor = 0;
  const std::string text = std::to_string(cursor & ~ScanCursor::kInOrder);
  return "*2\r\n$" + std::to_string(text.size()) + "\r\n" + text + "\r\n" +
         std::string(reply.rest());
}

// An empty reply: the command is none of these, or its arguments are unusual.
ShardCalls::Reply ShardCalls::over_shards(const Command& command, Words args,
                                          const std::vector<FoundKey>& found) {
  static constexpr Cut kCuts[] = {{"mget", Cut::kInOrder}, {"json.mget", Cut::kInOrder, 1, 1},
                                  {"mset", Cut::kOk, 2},   {"del", Cut::kSum},
                                  {"unlink", Cut::kSum},   {"exists", Cut::kSum},
                                  {"touch", Cut::kSum}};
  const std::string& name = command.full_name;
  if (is_any_of(command, {"mset", "msetnx"}) && args.size() % 2 == 0) {
    return error_reply(errors::wrong_arity(name));
  }
  if (const Cut* how = std::ranges::find(kCuts, name, &Cut::name); how != std::end(kCuts)) {
    return cut(*how, args);
  }
  const bool moves = is_any_of(command, {"brpoplpush", "blmove"});
  if (moves && !is_plain_timeout(args.back())) return std::string();
  if (name == "msetnx") return set_if_none_exists(args);
  if (name == "smove") return move_member(args);
  if (is_any_of(command, {"rpoplpush", "brpoplpush"})) {
    return move_element(args[1], args[2], false, true);
  }
  if (is_any_of(command, {"lmove", "blmove"})) {
    const std::optional<bool> from_left = is_left(args[3]), to_left = is_left(args[4]);
    if (!from_left || !to_left) return error_reply(errors::kSyntax);
    return move_element(args[1], args[2], *from_left, *to_left);
  }
  if (is_any_of(command, {"xread", "xreadgroup"})) {
    const Words ids = args.subspan(found.back().index + 1);
    const bool plain =
        ids.size() == found.size() && std::ranges::all_of(ids, [&](auto id) {
          StreamId parsed;
          return parse_stream_id(id, 0, &parsed) || id == (name == "xread" ? "$" : ">");
        });
    const bool is_short = may_repeat(args.first(found.front().index), found.size());
    return plain && is_short ? read_streams(args, found) : std::string();
  }
  if (name.ends_with("mpop") || command.has(kBlocking)) return pop_first(command, args, found);
  return std::string();
}

ShardCalls::Reply ShardCalls::cut(const Cut& how, Words args) {
  const auto place_of = [this](std::string_view key) { return shard_of(how_.db, key); };
  const auto all = cut_by_keys<ShardId>(args, how.step, how.tail, place_of);
  std::map<ShardId, std::string> replies;
  for (const auto& [shard, part] : all.part_of) {
    if (Reply reply = ask(all.parts[part].words)) replies[shard] = std::move(*reply);
  }
  if (replies.size() < all.parts.size()) return {};
  int64_t sum = 0;
  std::map<ShardId, ReplyCursor> cursors;
  for (const auto& [shard, reply] : replies) {
    if (is_error(reply)) return reply;
    ReplyElement head;
    cursors.emplace(shard, reply).first->second.next(&head);
    if (int64_t count = 0; parse_number(head.text, &count) == std::errc()) sum += count;
  }
  if (how.join != Cut::kInOrder) return how.join == Cut::kSum ? integer_reply(sum) : "+OK\r\n";
  std::string joined = "*" + std::to_string(all.order.size()) + "\r\n";
  for (const uint32_t part : all.order) joined += cursors.at(all.parts[part].place).next_whole();
  return joined;
}

ShardCalls::Reply ShardCalls::set_if_none_exists(Words args) {
  std::vector<std::string_view> words = {"exists"};
  for (size_t i = 1; i < args.size(); i += 2) words.push_back(args[i]);
  const Reply existing = ask(words);
  if (!need(existing)) return {};
  if (*existing != integer_reply(0)) return is_error(*existing) ? *existing : integer_reply(0);
  words.assign(args.begin(), args.end());
  words[0] = "mset";
  const Reply set = ask(words);
  return !set || is_error(*set) ? set : integer_reply(1);
}

// The pop comes last, because the push may fail. The source is usually at the home, so only the
// push needs a round trip. A script does not wait for either.
ShardCalls::Reply ShardCalls::move_element(std::string_view from, std::string_view to,
                                           bool from_left, bool to_left) {
  const Reply element = ask({"lindex", from, from_left ? "0" : "-1"});
  if (!need(element) || is_error(*element) || first_of(*element).null) return element;
  const bool defers = may_defer();
  const Reply pushed = ask({to_left ? "lpush" : "rpush", to, first_of(*element).text}, defers);
  if (!need(pushed) || is_error(*pushed)) return pushed;
  const Reply popped = ask({from_left ? "lpop" : "rpop", from}, defers);
  return defers ? element : popped;
}

ShardCalls::Reply ShardCalls::move_member(Words args) {
  const Reply from = ask({"type", args[1]}), to = ask({"type", args[2]});
  const Reply has = ask({"sismember", args[1], args[3]});
  if (!need(from, to, has)) return {};
  if (first_of(*from).text == "none") return integer_reply(0);
  if (!is_none_or(*from, "set") || !is_none_or(*to, "set")) return error_reply(errors::kWrongType);
  if (*has != integer_reply(1)) return has;
  Reply removed = ask({"srem", args[1], args[3]});
  const Reply added = ask({"sadd", args[2], args[3]});
  if (added && is_error(*added)) attempt_.fail(first_of(*added).text);
  return removed;
}

// Each pop takes a round, and each round a run over all keys. So after a few pops, one round finds
// out which of the other keys exist.
ShardCalls::Reply ShardCalls::pop_first(const Command& command, Words args,
                                        const std::vector<FoundKey>& found) {
  constexpr size_t kOneByOne = 8;
  const size_t first = found.front().index;
  std::vector<std::string_view> words(args.begin(),
                                      args.begin() + static_cast<ptrdiff_t>(first + 1));
  std::ranges::copy(args.subspan(first + found.size()), std::back_inserter(words));
  if (command.spec.keys[0].find == KeySpec::kCounted) words[first - 1] = "1";
  Reply reply;
  std::vector<const CallResult*> sizes(found.size());
  for (size_t i = 0; i < found.size(); ++i) {
    for (size_t next = i; i == kOneByOne && next < found.size(); ++next) {
      sizes[next] = size_of({how_.db, std::string(args[found[next].index]), true});
      need(sizes[next]);
    }
    if (stuck_) return {};
    if (sizes[i] != nullptr && first_of(sizes[i]->reply).null) continue;
    words[first] = args[found[i].index];
    reply = ask(words);
    if (!need(reply) || !first_of(*reply).null) break;
  }
  return reply;
}

// An error about one stream must leave the groups of the others as they were.
ShardCalls::Reply ShardCalls::read_streams(Words args, const std::vector<FoundKey>& found) {
  const size_t first = found.front().index;
  const auto read = [&](const FoundKey& key) {
    std::vector<std::string_view> words(args.begin(), args.begin() + static_cast<ptrdiff_t>(first));
    words.insert(words.end(), {args[key.index], args[key.index + found.size()]});
    return ask(words);
  };
  for (size_t i = 1; i + 2 < first; ++i) {
    if (!equals_ignoring_case(args[i], "group")) continue;
    const FoundKey* wrong = nullptr;
    for (const FoundKey& key : found) {
      const Reply pending = ask({"xpending", args[key.index], args[i + 1], "-", "+", "0"});
      if (need(pending) && wrong == nullptr && is_error(*pending)) wrong = &key;
    }
    if (stuck_) return {};
    if (wrong != nullptr) return read(*wrong);
    break;
  }
  std::vector<Reply> replies;
  replies.reserve(found.size());
  for (const FoundKey& key : found) replies.push_back(read(key));
  std::string streams;
  size_t count = 0;
  for (const Reply& reply : replies) {
    if (!reply || is_error(*reply)) return reply;
    ReplyCursor cursor(*reply);
    ReplyElement head;
    if (!cursor.next(&head) || head.null) continue;
    streams += cursor.rest();
    ++count;
  }
  if (count == 0) return replies[0];
  return (how_.resp3 ? "%" : "*") + std::to_string(count) + "\r\n" + streams;
}

// A command such as SORT BY finds out only as it runs which keys it needs, and then runs again.
ShardCalls::Reply ShardCalls::borrow(Words args, std::set<LockedKey> keys, ShardId at) {
  const CallResult* result = nullptr;
  do {
    if (result != nullptr) keys.insert(result->missing.begin(), result->missing.end());
    KeysByShard lenders = by_shard(keys);
    std::vector<LockedKey> own = std::move(lenders[at]);
    lenders.erase(at);
    std::string copies;
    for (auto& [shard, lent] : lenders) {
      const CallResult* copy = call(shard, ShardCall::kLend, std::move(lent));
      if (need(copy)) copies += copy->effects;
    }
    if (stuck_) return {};
    result = call(at, ShardCall::kRunWithLent, std::move(own), args, std::move(copies));
    if (!need(result)) return {};
  } while (!result->missing.empty());
  std::map<ShardId, ShardCall> changes;
  visit_effects(result->effects, attempt_.home().shard().keyspace(), [&](const Effect& effect) {
    const LockedKey key{effect.db, std::string(effect.key.bytes), true};
    ShardCall& change =
        changes.try_emplace(shard_of(key), call_of(ShardCall::kApply, {}, {})).first->second;
    change.keys.push_back(key);
    append_effect(effect, &change.effects);
  });
  for (const KeyEvent& event : result->events) {
    const auto change = changes.find(shard_of(event.db, event.key));
    if (change != changes.end()) change->second.events.push_back(event);
  }
  for (auto& [shard, change] : changes) attempt_.call(shard, std::move(change));
  return result->reply;
}

}  // namespace holdfast

// See spread_pop.h.
#include "gateway/spread_pop.h"

#include <algorithm>
#include <map>

#include "gateway/gateway.h"
#include "gateway/waits.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/errors.h"

namespace holdfast {
namespace {

bool moves_element(const Command& command) {
  return command.spec.name == "blmove" || command.spec.name == "brpoplpush";
}

}  // namespace

bool SpreadPop::takes(const Command& command, bool spans_shards) {
  constexpr std::string_view kNames[] = {"blpop",  "brpop", "bzpopmin", "bzpopmax", "blmpop",
                                         "bzmpop", "lmpop", "zmpop",    "xread",    "xreadgroup"};
  return std::ranges::find(kNames, command.spec.name) != std::end(kNames) ||
         (spans_shards && moves_element(command));
}

// The first round tries keys without a look wherever a node may have something to say: of a wrong
// argument, or of a stream's history.
SpreadPop::SpreadPop(GatewaySession& session, const Command& command, CommandArgs args)
    : session_(session), command_(command), of_streams_(command.spec.name.starts_with("xread")) {
  std::vector<FoundKey> found;
  find_keys(command.spec, args, &found);
  if (moves_element(command)) found.resize(1);  // The destination is not waited for.
  const size_t first = found.front().index, end = first + found.size();
  const bool counted = command.spec.keys[0].find == KeySpec::kCounted;
  before_.assign(args.begin(), args.begin() + static_cast<ptrdiff_t>(first));
  if (counted) before_.back() = "1";
  if (!of_streams_) behind_.assign(args.begin() + static_cast<ptrdiff_t>(end), args.end());
  for (size_t i = 1; of_streams_ && i + 1 < first && group_.empty(); ++i) {
    if (equals_ignoring_case(args[i], "group")) group_ = args[i + 1];
  }
  const int64_t timeout_ms = command.has(kBlocking) ? timeout_of(command, args).value_or(-1) : -1;
  blocks_ = timeout_ms >= 0;
  for (size_t i = first; i < end; ++i) {
    const bool tried = of_streams_ || !blocks_ || (counted && i == first) || moves_element(command);
    keys_.push_back(
        {std::string(args[i]), std::string(of_streams_ ? args[i + found.size()] : ""), tried});
  }
  phase_ = of_streams_ ? Phase::kFixIds : keys_[0].ready ? Phase::kPop : Phase::kLook;
  if (timeout_ms <= 0) return;
  timer_ = session_.gateway().context().reactor.run_after(timeout_ms, [this] {
    timer_ = 0;
    is_over_ = true;
    if (phase_ == Phase::kWait) session_.run_again();
  });
}

SpreadPop::~SpreadPop() { session_.gateway().context().reactor.cancel(timer_); }

bool SpreadPop::unblock(bool with_error) {
  if (phase_ != Phase::kWait || is_over_) return false;
  is_over_ = true;
  if (with_error) error_ = "-" + std::string(errors::kUnblocked) + "\r\n";
  session_.run_again();
  return true;
}

bool SpreadPop::step() {
  if (phase_ == Phase::kFixIds && !fix_ids()) return false;
  if (phase_ == Phase::kLook) {
    await("LOOK");
    return false;
  }
  if (phase_ == Phase::kWait) {
    end_waits();
    if (is_over_) return finish();
    has_waited_ = true;
    phase_ = Phase::kPop;
  }
  if (!error_.empty()) return finish();
  if (!pop()) return false;
  if (!found_.empty() || !error_.empty() || !blocks_ || (is_over_ && has_looked_)) return finish();
  // A key of another type would end each wait at once, before the other nodes could answer.
  if (std::exchange(met_other_type_, false)) has_looked_ = false;
  phase_ = has_looked_ ? Phase::kWait : Phase::kLook;
  // A key that seems ready and has nothing, as at a node in trouble, must not cause a busy loop.
  constexpr int kFreeRounds = 20;
  if (++vain_rounds_ <= kFreeRounds) {
    await(has_looked_ ? "WAIT" : "LOOK");
  } else {
    session_.suspend();
    session_.gateway().run_after(vain_rounds_ > 2 * kFreeRounds ? 100 : 5,
                                 round_.guard([this] { await(has_looked_ ? "WAIT" : "LOOK"); }));
  }
  return false;
}

// False: the command runs again.
bool SpreadPop::fix_ids() {
  for (Key& key : keys_) {
    if (command_.spec.name != "xread" || (key.id != "$" && key.id != "+")) continue;
    const std::string* newest =
        session_.consult(encode_command({"XREVRANGE", key.name, "+", "-", "COUNT", "1"}),
                         {.of_gateway = true}, slot_of(key.name));
    if (newest == nullptr) return false;
    if (newest->starts_with('-')) error_ = *newest;
    key.id = std::string(fixed_id(key.id, *newest));
  }
  phase_ = Phase::kPop;
  return true;
}

std::string SpreadPop::condition_of(const Key& key) const {
  return !of_streams_ ? "*" : command_.spec.name == "xread" ? ">" + key.id : "@" + group_;
}

// A key without a node counts as ready, because its pop waits for a node as any command does.
void SpreadPop::await(std::string_view how) {
  std::map<uint16_t, std::pair<GatewayNode*, std::vector<size_t>>> of_nodes;
  for (size_t i = 0; i < keys_.size(); ++i) {
    GatewayNode* node = session_.gateway().topology().owner(slot_of(keys_[i].name));
    auto& [at, keys] = of_nodes[node == nullptr ? 0 : node->number];
    at = node;
    keys.push_back(i);
  }
  session_.suspend();
  for (const auto& [number, of_node] : of_nodes) {
    const auto& [node, keys] = of_node;
    std::vector<std::string> words{"AWAIT", std::string(how)};
    for (const size_t i : keys) words.insert(words.end(), {keys_[i].name, condition_of(keys_[i])});
    std::string bytes;
    append_command(&bytes, std::vector<std::string_view>(words.begin(), words.end()));
    auto done = round_.guard([this, node, keys](std::string_view reply) {
      std::erase(awaiting_, node);
      awaited(keys, reply);
    });
    awaiting_.push_back(node);
    if (node == nullptr) {
      session_.gateway().post([done]() mutable { done(std::string_view()); });
    } else {
      session_.own_link(*node)->ask(bytes, done);
    }
  }
}

void SpreadPop::awaited(const std::vector<size_t>& keys, std::string_view reply) {
  ReplyCursor cursor(reply);
  ReplyElement element;
  const bool listed = cursor.next(&element) && element.is_aggregate();
  if (reply.starts_with("-ERR unknown command"))
    error_ = "-" + std::string(errors::kCrossSlot) + "\r\n";
  if (reply.starts_with("-NOPERM")) error_ = reply;
  for (const size_t i : keys)
    keys_[i].ready = !listed || !cursor.next(&element) || element.text != "0";
  if (phase_ == Phase::kLook && !awaiting_.empty()) return;
  if (phase_ == Phase::kLook) phase_ = Phase::kPop;
  has_looked_ = true;
  session_.run_again();
}

// Any command ends a wait at its node.
void SpreadPop::end_waits() {
  round_.renew();
  for (GatewayNode* node : std::exchange(awaiting_, {})) {
    if (node != nullptr) session_.own_link(*node)->ask(encode_command({"HELLO"}), {});
  }
}

// In a transaction, no command waits.
std::string SpreadPop::request_for(const Key& key) const {
  std::vector<std::string_view> words(before_.begin(), before_.end());
  words.push_back(key.name);
  if (of_streams_) words.push_back(key.id);
  words.insert(words.end(), behind_.begin(), behind_.end());
  std::string bytes = encode_command({"MULTI"});
  append_command(&bytes, words);
  return bytes + encode_command({"EXEC"});
}

// Tries the keys that are ready, until one has something; of streams, all. False: the command runs
// again.
bool SpreadPop::pop() {
  for (; next_key_ < keys_.size() && error_.empty() && (found_.empty() || of_streams_);
       ++next_key_) {
    Key& key = keys_[next_key_];
    if (!key.ready) continue;
    const std::string* reply = session_.consult(
        request_for(key),
        {.own_link = moves_element(command_), .writes = !command_.has(kReadonly), .preludes = 2},
        slot_of(key.name));
    if (reply == nullptr) return false;
    ReplyCursor cursor(*reply);
    ReplyElement element;
    if (!reply->starts_with('-')) cursor.next(&element);  // the array of EXEC
    const std::string_view answer = cursor.rest();
    cursor.next(&element);
    bool other_type = has_waited_ && !of_streams_ && answer.starts_with("-WRONGTYPE");
    if (other_type && moves_element(command_)) {  // It may be the destination that has it.
      const std::string* type = session_.consult(encode_command({"TYPE", key.name}),
                                                 {.of_gateway = true}, slot_of(key.name));
      if (type == nullptr) return false;
      other_type = type->starts_with('+') && *type != "+list\r\n";
    }
    if (other_type) {
      met_other_type_ = true;  // as at a server, the wait goes on
    } else if (element.is_error()) {
      // What was taken from other streams must not be lost.
      if (found_.empty()) error_ = without_execabort(answer);
    } else if (!element.null) {
      found_ += of_streams_ ? cursor.rest() : answer;
      ++streams_;
    }
    session_.forget_answers();
  }
  next_key_ = 0;
  for (Key& key : keys_) key.ready = false;
  return true;
}

bool SpreadPop::finish() {
  if (!error_.empty()) {
    session_.answer_as_told(error_);
  } else if (found_.empty()) {
    session_.answer([](ReplyWriter& reply) { reply.null_array(); });
  } else if (of_streams_) {
    const char* kind = session_.protocol() == 3 ? "%" : "*";
    session_.answer_as_told(kind + std::to_string(streams_) + "\r\n" + found_);
  } else {
    session_.answer_as_told(found_);
  }
  session_.gateway().calls().ran(command_, 0);
  return true;
}

}  // namespace holdfast

// Pops and reads of streams whose keys are in several slots, such as BLPOP a b 0.
//
// Such a command needs no transaction across nodes. The gateway asks the nodes which keys have
// something (AWAIT, which takes nothing), and then sends the command for one such key at a time,
// numbered and without waiting. So an element is taken only for a client that gets it. One that
// arrives during the call may be passed over for that of a later key.
#include <algorithm>
#include <map>
#include <optional>

#include "base/lifetime.h"
#include "base/mutant.h"
#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "gateway/session/waits.h"
#include "resp/protocol/append_command.h"
#include "resp/protocol/errors.h"
#include "store/object.h"

namespace holdfast {
namespace {

bool moves_element(const Command& command) {
  return command.spec.name == "blmove" || command.spec.name == "brpoplpush";
}

// If XREAD were sent again with "$", it would skip the entries that were added meanwhile. So each
// stream's node is asked where it ends. Returns a refusal, or nothing if `words` have such IDs now.
Async<std::string> fix_ids(GatewaySession& session, const ClientRequest& request, Question how,
                           std::vector<std::string>& words) {
  for (const RelativeId relative : relative_ids(*request.command, request.args)) {
    const std::string_view key = request.args[relative.key];
    const std::string question = encode_command({"XREVRANGE", key, "+", "-", "COUNT", "1"});
    how.slot = session.nodes.topology.slot_for(session.settings.db, key);
    const std::string newest = co_await session.ask(question, how);
    if (invites_retry(error_in(newest))) co_return std::string(error_in(newest));
    words[relative.id] = fixed_id(request.args[relative.id], newest);
  }
  co_return std::string();
}

// AWAIT knows only of new entries, so a wait with CLAIM tries its streams at intervals. Returns
// that interval, or 0 without CLAIM.
int64_t claim_interval_ms(const Command& command, CommandArgs args) {
  constexpr int64_t kLeastMs = 100, kMostMs = 1000;
  const size_t at = argument_of_option(command, args, "claim");
  int64_t idle_ms = 0;
  if (at == 0 || !parse_int64(args[at], &idle_ms)) return 0;
  return std::clamp(idle_ms, kLeastMs, kMostMs);
}

class SpreadPop {
 public:
  SpreadPop(GatewaySession& session, ClientRequest& request);
  ~SpreadPop() {
    session_.nodes.context.reactor.cancel(timer_);
    end_waits();
  }
  SpreadPop(const SpreadPop&) = delete;
  SpreadPop& operator=(const SpreadPop&) = delete;

  Async<> run();

 private:
  struct Key {
    std::string_view name;
    std::string_view id;  // of a stream: where to read from
    bool ready = false;
  };

  bool repeats_too_much() const;
  Question how_to_ask(SlotId slot) const;
  Async<> await(bool waits);
  void ask_node(GatewayNode& node, const std::vector<Key*>& keys, bool waits);
  void end_waits();
  Async<> rest(int64_t ms);
  Async<> pop(const Key& key);
  void answer();

  GatewaySession& session_;
  ClientRequest& request_;
  const Command& command_;
  const bool of_streams_;
  std::vector<std::string_view> before_, behind_;  // the words around the keys
  std::vector<Key> keys_;
  std::optional<std::string_view> group_;  // of XREADGROUP
  bool blocks_ = false;
  int64_t claim_interval_ms_ = 0;

  std::vector<Backend*> awaiting_;  // the connections that have not answered AWAIT
  Lifetime round_;                  // of AWAIT
  bool has_news_ = false;           // One of them has.
  bool has_waited_ = false, is_over_ = false;
  bool met_other_type_ = false;  // in this round
  bool claim_is_due_ = false;    // in this round
  std::string found_;            // the reply; of streams, the parts so far
  size_t streams_ = 0;
  std::string error_;
  TimerId timer_ = 0;
};

// The first round tries keys without a look wherever a node may have something to say: of a wrong
// argument, or of a stream's history.
SpreadPop::SpreadPop(GatewaySession& session, ClientRequest& request)
    : session_(session),
      request_(request),
      command_(*request.command),
      of_streams_((command_.spec.categories & kCatStream) != 0) {
  const Command& command = command_;
  const CommandArgs args = request.args;
  std::vector<FoundKey> found;
  find_keys(command.spec, args, &found);
  if (moves_element(command)) found.resize(1);  // The destination is not waited for.
  const size_t first = found.front().index, end = first + found.size();
  const bool counted = command.spec.keys[0].find == KeySpec::kCounted;
  before_.assign(args.begin(), args.begin() + static_cast<ptrdiff_t>(first));
  if (counted) before_.back() = "1";
  if (!of_streams_) behind_.assign(args.begin() + static_cast<ptrdiff_t>(end), args.end());
  const size_t group_at = of_streams_ ? argument_of_option(command, args, "group") : 0;
  if (group_at != 0) group_ = args[group_at];
  const int64_t timeout_ms = command.has(kBlocking) ? timeout_of(command, args).value_or(-1) : -1;
  blocks_ = timeout_ms >= 0;
  if (blocks_ && group_) claim_interval_ms_ = claim_interval_ms(command, args);
  for (size_t i = first; i < end; ++i) {
    const bool tried = of_streams_ || !blocks_ || (counted && i == first) || moves_element(command);
    keys_.push_back({args[i], of_streams_ ? args[i + found.size()] : "", tried});
  }
  if (timeout_ms <= 0) return;
  timer_ = session.nodes.context.reactor.run_after(from_ms(timeout_ms), [this] {
    timer_ = 0;
    is_over_ = true;
    session_.resume_soon();
  });
}

// Each key's pop has all options of the command, and AWAIT names the group for each key.
bool SpreadPop::repeats_too_much() const {
  constexpr size_t kMostBytes = 16 << 20, kFramingBytes = 6;
  size_t bytes = 0;
  for (const auto* words : {&before_, &behind_}) {
    for (const std::string_view word : *words) bytes += word.size() + kFramingBytes;
  }
  return bytes > kMostBytes / keys_.size();
}

Async<> SpreadPop::run() {
  constexpr int kFreeRounds = 20;
  if (repeats_too_much()) {
    co_return session_.refuse(
        &command_,
        "ERR over several slots, the options of this command are repeated for each key, and would "
        "take more than 16 MiB: name fewer keys, or give them a common hash tag");
  }
  bool has_looked = false;
  for (int round = 0;; ++round) {
    for (Key& key : keys_) {
      const bool wants_more = error_.empty() && (found_.empty() || of_streams_);
      if (std::exchange(key.ready, false) && wants_more) co_await pop(key);
    }
    if (!found_.empty() || !error_.empty() || !blocks_ || (is_over_ && has_looked)) break;
    // A key that seems ready and has nothing, as at a node in trouble, must not cause a busy loop.
    if (round > kFreeRounds) co_await rest(round > 2 * kFreeRounds ? 100 : 5);
    // A key of another type would end each wait at once, before the other nodes could answer.
    const bool waits = has_looked && !std::exchange(met_other_type_, false);
    co_await await(waits);
    has_looked = true;
    if (waits && is_over_) break;
    if (!std::exchange(claim_is_due_, false)) continue;
    for (Key& key : keys_) key.ready = true;
    round = 0;  // It has waited, so this is no busy loop.
  }
  answer();
}

Async<> SpreadPop::rest(int64_t ms) {
  has_news_ = false;
  session_.gateway.run_after(from_ms(ms), round_.guard([this] {
    has_news_ = true;
    session_.resume_soon();
  }));
  co_await session_.steps.until([this] { return has_news_; });
}

// The client needs no right to the commands that are sent for it, unless a read has to be tracked.
// The EXEC that is sent would end a watch on its own connection.
Question SpreadPop::how_to_ask(SlotId slot) const {
  const OwnLinks& links = session_.links;
  const auto may_run = [this](std::string_view name) {
    return session_.user->check(*session_.gateway.commands().find(name), {&name, 1}).allowed();
  };
  const bool own_will_do = session_.tracking
                               ? command_.has(kReadonly) || (may_run("multi") && may_run("exec"))
                               : !links.has_user() && session_.user->unrestricted();
  Question how = own_will_do && !links.watch.is_on() ? Question() : session_.as_gateway();
  how.slot = slot;
  return how;
}

// A key without a node counts as ready, because its pop waits for a node as any command does.
Async<> SpreadPop::await(bool waits) {
  std::map<uint16_t, std::pair<GatewayNode*, std::vector<Key*>>> of_nodes;
  has_news_ = false;
  for (Key& key : keys_) {
    GatewayNode* node = session_.nodes.topology.owner(slot_of(key.name));
    if (node == nullptr) {
      key.ready = has_news_ = true;
    } else {
      of_nodes[node->number].first = node;
      of_nodes[node->number].second.push_back(&key);
    }
  }
  for (const auto& [number, of_node] : of_nodes) ask_node(*of_node.first, of_node.second, waits);
  if (waits) {
    has_waited_ = true;
    session_.steps.unblock = [this](bool with_error) {
      if (std::exchange(is_over_, true)) return false;
      if (with_error) error_ = "-" + std::string(errors::kUnblocked) + "\r\n";
      session_.resume_soon();
      return true;
    };
  }
  if (waits && claim_interval_ms_ > 0) {
    session_.gateway.run_after(from_ms(claim_interval_ms_), round_.guard([this] {
      has_news_ = claim_is_due_ = true;
      session_.resume_soon();
    }));
  }
  co_await session_.steps.until(
      [this, waits] { return waits ? has_news_ || is_over_ : awaiting_.empty(); });
  end_waits();
}

void SpreadPop::ask_node(GatewayNode& node, const std::vector<Key*>& keys, bool waits) {
  std::vector<std::string> words = {"AWAIT", waits ? "WAIT" : "LOOK"};
  for (const Key* key : keys) {
    words.emplace_back(key->name);
    words.push_back(!of_streams_ ? "*"
                    : group_     ? "@" + std::string(*group_)
                                 : ">" + std::string(key->id));
  }
  std::string bytes;
  append_command(&bytes, std::vector<std::string_view>(words.begin(), words.end()));
  Backend* link = &session_.links.to(node, how_to_ask(0).use);
  awaiting_.push_back(link);
  const auto answered = [this, link, keys](std::string_view reply) {
    std::erase(awaiting_, link);
    ReplyCursor cursor(reply);
    ReplyElement element;
    const bool listed = cursor.next(&element) && element.is_aggregate();
    // A client that sends no more has probably left by the end of a failover.
    if (reply.empty() && session_.input_ended()) session_.close_now("it left during a failover");
    if (reply.starts_with("-ERR unknown command"))
      error_ = "-" + std::string(errors::kCrossSlot) + "\r\n";
    if (reply.starts_with("-NOPERM")) error_ = reply;
    for (Key* key : keys) key->ready = !listed || !cursor.next(&element) || element.text != "0";
    has_news_ = true;
    session_.resume_soon();
  };
  link->ask(bytes, round_.guard(answered), waits);
}

// Any command ends a wait at its node.
void SpreadPop::end_waits() {
  round_.renew();
  session_.steps.unblock = nullptr;
  for (Backend* link : std::exchange(awaiting_, {})) link->ask(encode_command({"HELLO"}), {});
}

// The command goes in a transaction, where none waits. Rights may have changed during a wait.
Async<> SpreadPop::pop(const Key& key) {
  if (has_waited_ && found_.empty()) {
    std::string denied = session_.front.refusal(session_, command_, request_.args);
    request_.permitted = false;
    if (denied.empty() && session_.links.has_user())
      denied = co_await session_.denial(request_, false);
    if (!denied.empty()) {
      error_ = "-" + denied + "\r\n";
      co_return;
    }
  }
  std::vector<std::string_view> words = before_;
  words.push_back(key.name);
  if (of_streams_) words.push_back(key.id);
  words.insert(words.end(), behind_.begin(), behind_.end());
  std::string bytes = encode_command({"MULTI"});
  append_command(&bytes, words);
  bytes += encode_command({"EXEC"});
  Question how = how_to_ask(slot_of(key.name));
  how.writes = !command_.has(kReadonly);
  how.apart = moves_element(command_);
  how.preludes = 2;
  const std::string reply = co_await session_.ask(bytes, how);

  ReplyCursor cursor(reply);
  ReplyElement element;
  if (!reply.starts_with('-')) cursor.next(&element);  // the array of EXEC
  const std::string_view answer = cursor.rest();
  cursor.next(&element);
  bool other_type = has_waited_ && !of_streams_ && answer.starts_with("-WRONGTYPE");
  if (other_type && moves_element(command_)) {  // It may be the destination that has it.
    const std::string question = encode_command({"TYPE", key.name});
    const std::string type = co_await session_.ask(question, how_to_ask(slot_of(key.name)));
    other_type = type.starts_with('+') && type != "+list\r\n";
  }
  if (other_type) {
    met_other_type_ = true;  // As at a server, the wait goes on.
  } else if (element.is_error()) {
    // What was taken from other streams must not be lost.
    if (found_.empty()) error_ = without_execabort(answer);
  } else if (!element.null) {
    found_ += of_streams_ ? cursor.rest() : answer;
    ++streams_;
  }
}

void SpreadPop::answer() {
  const char* kind = session_.protocol() == 3 ? "%" : "*";
  session_.replies.as_told(!error_.empty()  ? error_
                           : found_.empty() ? null_array(session_.protocol())
                           : of_streams_    ? kind + std::to_string(streams_) + "\r\n" + found_
                                            : found_);
  session_.front.stats().calls.ran(command_, 0s);
}

// Where requests may span shards, one that does not wait goes to its home like any other.
bool is_spread(GatewaySession& session, const ClientRequest& request) {
  const bool goes_home =
      session.nodes.topology.spans_shards ? !request.blocks : moves_element(*request.command);
  return !goes_home && !request.traced &&
         session.forwarder.slots_of(session.settings.db, *request.command, request.args).several;
}

bool pop_takes_steps(GatewaySession& session, const ClientRequest& request) {
  return is_spread(session, request) || (request.blocks && !mutant(Mutant::kResendDollar) &&
                                         !relative_ids(*request.command, request.args).empty());
}

Async<> pop_in_steps(GatewaySession& session, ClientRequest& request) {
  co_await session.all_answered();
  const bool spread = is_spread(session, request);
  if (spread && session.links.has_user()) {
    const bool permitted = co_await session.permitted(request);
    if (!permitted) co_return;
  }
  std::vector<std::string> words(request.args.begin(), request.args.end());
  const Question how = spread ? session.as_gateway() : Question{.use = LinkUse::kNone};
  const std::string refusal = co_await fix_ids(session, request, how, words);
  if (!refusal.empty()) co_return session.refuse(request.command, refusal);
  const std::vector<std::string_view> args(words.begin(), words.end());
  request.args = args;
  if (spread) {
    SpreadPop pop(session, request);
    co_await pop.run();
    co_return;
  }
  std::string raw;
  append_command(&raw, args);
  request.raw = raw;
  co_await session.forward(request);
}

}  // namespace

void plan_pop(const Command& command, CommandPlan& plan) {
  constexpr std::string_view kNames[] = {"blpop",  "brpop", "bzpopmin", "bzpopmax", "blmpop",
                                         "bzmpop", "lmpop", "zmpop",    "xread",    "xreadgroup"};
  if (std::ranges::count(kNames, command.spec.name) == 0 && !moves_element(command)) return;
  plan.here = pop_in_steps;
  plan.applies = pop_takes_steps;
}

}  // namespace holdfast

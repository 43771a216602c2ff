// See delivery.h.
#include "gateway/session/delivery.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/mutant.h"
#include "gateway/session/overtaking.h"
#include "gateway/session/waits.h"
#include "resp/protocol/errors.h"

namespace holdfast {
namespace {

// A node that had a command that waits for so long had taken it: no connecting takes as long.
constexpr Duration kTakenTime = 2s;

constexpr std::string_view kHeld =
    " a primary was replaced because it computed for cluster.busy_timeout_ms, probably at this "
    "request";

// Writes a number as a word of a command, and returns the end. It takes at most kNumberWordBytes.
constexpr size_t kNumberWordBytes = 32;
char* put_number_word(char* out, uint64_t number) {
  char digits[20];
  char* const end = std::to_chars(digits, digits + sizeof digits, number).ptr;
  *out++ = '$';
  out = std::to_chars(out, out + 2, end - digits).ptr;
  out = std::copy(digits, end, std::copy_n("\r\n", 2, out));
  return std::copy_n("\r\n", 2, out);
}

// Nodes have a copy of the map, so `status` and `backup` need not wait for lost coordinators.
bool node_answers_instead(const NodeCall& call, MonoTime now) {
  return call.addressee == Addressee::kAnyMap && now - call.started_at > 300ms;
}

// What the client gets for the first piece of EXEC's answer. The answers to queued commands that
// were held back come first. If the node refused a command that is answered already, EXEC says why.
std::string begin_exec_answer(NodeCall& call, std::string_view piece, int protocol) {
  std::string text, outcome(piece);
  if (call.watching == Watching::kAsksOutcome && error_in(piece) == errors::kNotInteger) {
    outcome = null_array(protocol);
    call.error = CallError::kNone;
  }
  std::map<uint32_t, std::string_view> refused;
  if (piece.starts_with("-EXECABORT Transaction discarded")) {
    for (const auto& [distance, error] : call.prelude_errors) {
      if (classify_refusal(error).kind == RefusalKind::kNone) refused[distance] = error;
    }
  }
  if (!refused.empty() && refused.rbegin()->first > call.preludes_owed) {
    outcome =
        "-EXECABORT Transaction discarded because of: " + std::string(refused.rbegin()->second) +
        "\r\n";
  }
  for (uint32_t distance = call.preludes_owed; distance > 0; --distance) {
    const auto error = refused.find(distance);
    text += error == refused.end() ? "+QUEUED\r\n" : "-" + std::string(error->second) + "\r\n";
  }
  return text + outcome;
}

}  // namespace

bool is_blamed_for_hold(std::string_view reply) {
  const std::string_view error = error_in(reply);
  return error.substr(std::min(error.find(' '), error.size())).starts_with(kHeld);
}

Delivery::~Delivery() {
  nodes_.series.give_back(series_, idle());
  if (nodes_.trial.of == this) nodes_.trial.of = nullptr;
}

// --- whether the next command may go ---

bool Delivery::wait_for_lone() {
  overlaps_ = true;
  return is_alone();
}

// Only the commands of one slot are sure to run in order (G2).
bool Delivery::keeps_slot(int slot, bool roams) {
  if ((slot < 0 || slot != slot_in_flight_) && !is_alone()) return false;
  roams_ = roams_ || roams;
  return true;
}

bool Delivery::stays_at_nearest(bool nearest) {
  const bool fits = nearest && nearest_generation_ == nodes_.nearest.generation();
  return fits || mutant(Mutant::kWriteOvertakesRead) || is_alone();
}

bool Delivery::has_room(GatewayNode* node, size_t bytes) {
  // One short command always goes, so that a client is not stuck behind all who send floods.
  constexpr size_t kShortBytes = 1024;
  if (node == nullptr || reads_nearest_ || (idle() && bytes <= kShortBytes)) return true;
  NodeLink& link = links_.to(*node).link();
  if (link.queued_bytes <= nodes_.context.queue_limit) return true;
  throttled_ = true;
  ++nodes_.context.stats.throttled;
  link.throttled.push_back(client_.id());
  return false;
}

// Requests are kept until they are answered, and answers of other nodes until it is their turn.
void Delivery::count_request(uint64_t bytes) {
  constexpr size_t kMostInFlight = 20'000;
  constexpr uint64_t kMostBytes = 4 << 20;
  request_bytes_ += bytes;
  const uint64_t on_its_way = request_bytes_ + in_flight_ * answer_bytes_;
  if (in_flight_ >= kMostInFlight || on_its_way >= kMostBytes) run_alone();
}

// --- sending ---

NodeCall& Delivery::take_call() {
  NodeCall& call = *nodes_.context.calls.take();
  call.sink = this;
  call.sequence = next_sequence_++;
  call.started_at = call.sent_at = now_;
  call.silent = !client_.wants_reply();
  call.command = client_.last_command;
  if (const ClientTracking* tracking = client_.tracking.get(); tracking && tracking->caching) {
    call.caching = tracking->opt_in ? Caching::kYes : Caching::kNo;
  }
  call.next_number = nodes_.series.next_number;
  call.ended_shards = nodes_.topology.ended_shards();
  return call;
}

void Delivery::number_write(NodeCall& call) {
  // TAG and CLIENT CACHING both have to stand right before the command. Without a NO the client
  // only gets a needless invalidation, but without a YES it would miss one.
  if (call.caching != Caching::kYes && nodes_.are_holdfast())
    call.number = nodes_.series.next_number++;
}

// A node that leads all shards would not remember such a script, because there it may write to
// several.
void Delivery::number_at(SlotId home, NodeCall& call) {
  const Topology& topology = nodes_.topology;
  size_t ranges = 0;  // In a map from seeds, only its ranges show that a node has several shards.
  for (const ClusterShard& shard : topology.map().shards) ranges += shard.slots.size();
  if (ranges > 1 && topology.slots_of_all().size() == 1) return;
  nodes_.series.next_number += (home - nodes_.series.next_number) % kSlotCount;
  number_write(call);
}

// What goes to the node in front of it; empty without a number. Until the next one is asked for.
std::string_view Delivery::tag_of(const NodeCall& call, const Backend& backend) {
  if (call.number == 0) return {};
  // What the client has been answered, or will be before anything that is on its way, is not asked
  // for again.
  const uint64_t first = std::min(replies_.first()->next_number, call.number);
  // Nothing is sent behind a call that blocks, or a question of the gateway's own.
  const bool is_last = call.blocks() || call.result != nullptr;
  const bool is_lone = (is_last || (may_be_lone_ && idle() && call.part_of == nullptr)) &&
                       first == call.number && !call.lost() &&
                       (backend.has_features() || !backend.connected());
  sent_lone_ = sent_lone_ || (is_lone && !is_last);
  if (tag_.empty()) {
    tag_ = encode_command({"TAG", nodes_.tag_name, session_name()});
    tag_[1] = '5';  // the last two words are each write's own
    tag_.append(2 * kNumberWordBytes, ' ');
  }
  char* const words = tag_.data() + tag_.size() - 2 * kNumberWordBytes;
  return {tag_.data(), put_number_word(put_number_word(words, call.number), is_lone ? 0 : first)};
}

// Subscribers must not get this message before those that were published at another node.
void Delivery::fence(Backend& backend, GatewayNode& node) {
  const Nodes::MessageWay way{&node, node.lost_fences};
  const auto of_client = std::exchange(published_at_, way);
  const auto of_any = std::exchange(nodes_.published_at, way);
  const auto differs = [&way](const Nodes::MessageWay& last) { return last.node && last != way; };
  if ((differs(of_client) || differs(of_any)) && nodes_.are_holdfast()) {
    const std::string now_us = std::to_string(nodes_.clock().wall_us());
    // If this client may not publish, the next one has to announce the change.
    backend.ask(encode_command({"GATEWAY", "FENCE", now_us}),
                [&nodes = nodes_, &node, of_any](std::string_view reply) {
                  if (reply.starts_with("-NOPERM") || reply.starts_with("-WRONGPASS")) {
                    nodes.published_at = of_any;
                  }
                  if (reply.empty()) ++node.lost_fences;
                });
  }
}

inline GatewayNode* Delivery::node_for(const NodeCall& call) {
  if (call.at_nearest) return nodes_.nearest.of(call.slot);
  return call.hint.empty() ? nodes_.topology.owner(call.slot) : &nodes_.topology.node(call.hint);
}

// False: it cannot go now, and call.why says so. `bytes` may not be the call's own.
bool Delivery::try_send(NodeCall& call, std::string_view bytes) {
  Topology& topology = nodes_.topology;
  if (node_answers_instead(call, now_)) {
    call.addressee = Addressee::kNode;
    call.hint.clear();
  }
  const bool to_coordinator = call.addressee != Addressee::kNode;
  if (to_coordinator) call.hint = topology.coordinator();
  GatewayNode* node = node_for(call);
  if (to_coordinator) node->coordinates = true;
  if (node == nullptr) {
    call.why = errors::kNotServed;
    return false;
  }
  Backend& backend = links_.to(*node, call.at_nearest ? LinkUse::kReads : call.use);
  if (!backend.may_send(now_)) {
    if (to_coordinator) topology.try_coordinator({});
    call.why = std::string(kUnreachableNode) + node->address + ": it cannot be reached";
    return false;
  }
  call.hint.clear();
  if (call.publishes) fence(backend, *node);
  if (call.before != 0) [[unlikely]] {
    const uint64_t first = std::min(replies_.first()->next_number, call.before);
    backend.send(call, bytes, call.refused == RefusalKind::kAsk,
                 encode_command({"BEFORE", nodes_.tag_name, session_name(),
                                 std::to_string(call.before), std::to_string(first)}));
  } else {
    backend.send(call, bytes, call.refused == RefusalKind::kAsk, tag_of(call, backend));
  }
  last_sent_ = &backend;
  call.sent_at = now_;
  call.suspicion = Suspicion::kNone;
  ++in_flight_;
  return true;
}

void Delivery::send(NodeCall& call, std::string_view bytes) {
  slot_in_flight_ = idle() || slot_in_flight_ == call.slot ? call.slot : -1;
  call.at_nearest = reads_nearest_ && call.read_only() && call.command != nullptr &&
                    call.use == LinkUse::kCommands;
  if (try_send(call, bytes)) return;
  if (call.watched()) return refuse_watched(call, std::string(call.why));
  call.keep_bytes(bytes);
  if (call.at_nearest) return send_to_primary(call, true);
  wait_for_retry(call, RefusalKind::kLater, std::string(call.why));
  nodes_.refresh_map();
  land();
}

// --- answers ---

void Delivery::on_reply(NodeCall& call, std::string_view piece, bool done) {
  if (done) {
    HF_ASSERT(in_flight_ > 0);
    --in_flight_;
  }
  if (client_.closing()) return;
  if (done && call.failed()) [[unlikely]] {
    const std::string_view error = error_in(piece);
    if (call.lost() && call.error == CallError::kPlain && error.starts_with("UNKNOWN ")) {
      return close_unknown("its node does not remember the answer");
    }
    if (call.pace == Pace::kCalledOff && error == kWithdrawn) return client_.close_after_reply();
    // A user that only the nodes know has been deleted or changed, and a server would close.
    if (error.starts_with("WRONGPASS") && links_.has_nodes_user() && call.use != LinkUse::kLogin &&
        !call.runs_scripts()) {
      owner_.on_login_refused();
    }
    if (call.watching != Watching::kAsksOutcome && call.result == nullptr) {
      client_.front.stats().calls.count_error(error_code(error));
    }
  }
  std::string of_exec;
  if ((call.preludes > 0 || call.watching == Watching::kAsksOutcome) && !call.streamed() &&
      call.reply.empty()) {
    of_exec = begin_exec_answer(call, piece, client_.reply.protocol());
    piece = of_exec;
    if (call.watched()) {
      unwatched_at_ = {};
      unwatched_holds_ = 0;
    }
  }
  const uint64_t of_this = replies_.take_piece(call, piece, done);
  constexpr uint64_t kRecentAnswers = 16;
  answer_bytes_ += piece.size() / kRecentAnswers;
  if (done) {
    answer_bytes_ -= answer_bytes_ / kRecentAnswers;
    // A node that has not taken CLIENT CACHING YES will not tell when this answer gets old.
    if (call.caching == Caching::kLost ||
        (call.caching == Caching::kYes && !call.prelude_errors.empty())) {
      links_.forget_caches();
    }
    settle(call);
    land();
  }
  // A burst of small replies is checked once, at its end.
  const uint64_t kept = client_.output.unsent_bytes() + replies_.memory();
  if (in_flight_ == 0 || kept >= ClientMemory::kBehindBytes) replies_.check_limit(of_this);
  if (kept >= ClientMemory::kBehindBytes) owner_.on_behind();
}

void Delivery::record(const NodeCall& call) {
  if (call.command == nullptr || call.part_of != nullptr) return;
  CallStats& calls = client_.front.stats().calls;
  const Duration took = std::max(Duration(), call.answered_at - call.started_at);
  calls.ran(*call.command, took);
  if (call.failed()) ++calls.of(*call.command).failed;
}

inline void Delivery::settle(NodeCall& call) {
  if (!waiting_.empty()) {
    if (read_too_early(call)) return;
    note_overtaking(call);
  }
  record(call);
  Fanout* const fanout = call.part_of;
  replies_.finish(call);
  if (fanout != nullptr && --fanout->left == 0) owner_.on_all_parts(*fanout);
}

void Delivery::land() {
  if (in_flight_ > 0 || client_.closing()) return;
  if (nodes_.trial.of == this) [[unlikely]] {
    nodes_.trial.of = nullptr;
    if (waiting_.empty()) nodes_.trial.passed_at = nodes_.clock().mono();
  }
  if (waiting_.empty()) links_.unwatch_if_due();
  const bool held = waiting_.empty() && std::exchange(alone_, false);
  if (held) client_.resume_soon();
  owner_.on_landed();
}

// The reply is the gateway's own, and goes the way of a node's.
void Delivery::answer_instead(NodeCall& call, const std::string& reply) {
  replies_.forget(call);
  call.error = reply.starts_with('-') ? CallError::kPlain : CallError::kNone;
  ++in_flight_;
  on_reply(call, reply, true);
}

// EXEC was not carried out, and what was watched is forgotten with the connection: as if a watched
// key had been changed.
void Delivery::answer_unwatched(NodeCall& call) {
  links_.unwatch_later();  // The node of its WATCH may have seen no EXEC.
  call.watching = Watching::kSkipped;
  answer_instead(call, null_array(client_.reply.protocol()));
}

// Null makes the client start again, which is the retry of such an EXEC. Like any retry, it ends
// after gateway.retry_ms, or the client would go on for ever and never learn the reason.
void Delivery::refuse_watched(NodeCall& call, std::string_view why) {
  const Duration limit = from_ms(nodes_.options().gateway_retry_ms);
  const bool starts_again = unwatched_at_ != MonoTime() && call.started_at - unwatched_at_ <= limit;
  unwatched_at_ = nodes_.clock().mono();
  if (!starts_again) first_unwatched_at_ = unwatched_at_;
  if (unwatched_at_ - first_unwatched_at_ <= limit || has_error_code(why, {"MOVED", "ASK"})) {
    return answer_unwatched(call);
  }
  ++nodes_.context.stats.given_up;
  unwatched_at_ = {};
  links_.unwatch_later();
  call.watching = Watching::kSkipped;
  answer_instead(call, "-" + std::string(why) + "\r\n");
}

// --- refusals and losses ---

void Delivery::wait_for_retry(NodeCall& call, RefusalKind kind, std::string_view why) {
  HF_ASSERT(call.backend == nullptr && !call.done());
  const MonoTime now = nodes_.clock().mono();
  const bool waited = call.apart() && now - call.sent_at > kTakenTime;
  if (call.refused_at == MonoTime() || waited) call.refused_at = now;
  replies_.forget(call);
  call.refused = kind;
  call.at_nearest = false;
  if (call.blocks()) call.pace = Pace::kBlocks;
  call.why = why;
  waiting_.push_back(&call);
  client_.update_reading();
}

// Nothing has moved, but like a redirect this needs no pause.
void Delivery::send_to_primary(NodeCall& call, bool is_unreachable) {
  ++nodes_.context.stats.sent_to_primary;
  const bool is_still_chosen = nearest_generation_ == nodes_.nearest.generation();
  if (const GatewayNode* node = node_for(call); node && is_unreachable && is_still_chosen) {
    nodes_.nearest.avoid(*node, nodes_.clock().mono());
  }
  wait_for_retry(call, RefusalKind::kMoved, errors::kNotServed);
  land();
}

void Delivery::on_refused(NodeCall& call, const NodeRefusal& refusal, std::string_view line) {
  HF_ASSERT(call.error != CallError::kAfterRun);  // G5
  --in_flight_;
  if (client_.closing()) return;
  if (call.at_nearest) return send_to_primary(call, line.starts_with(kUnreachableNode));
  // The home of a request over several shards refuses it when another of its nodes is replaced.
  if (call.apart() && refusal.kind == RefusalKind::kLater && has_held_too_often(call)) {
    return end_held(call);
  }
  if (call.watched()) return refuse_watched(call, line);
  GatewayStats& stats = nodes_.context.stats;
  wait_for_retry(call, refusal.kind, line);
  call.hint = refusal.address;
  if (call.addressee != Addressee::kNode) {
    nodes_.topology.try_coordinator(refusal.address);
  } else if (refusal.kind == RefusalKind::kMoved) {
    ++stats.moved;
    links_.watch.lost = links_.watch.is_on();  // EXEC may go to another node than WATCH does.
    nodes_.moved(refusal.slot, refusal.address);
  } else if (refusal.kind == RefusalKind::kAsk) {
    ++stats.asked;
  } else {
    nodes_.refresh_map();
  }
  land();
}

void Delivery::on_lost(NodeCall& call) {
  --in_flight_;
  if (client_.closing()) return;
  if (call.streamed()) return client_.close_now("the connection to a node broke within an answer");
  if (!call.read_only()) {
    call.access = CallAccess::kLostWrite;
    call.fails_fast = false;  // Only a retry can tell whether it has run.
  }
  if (has_held_too_often(call)) return end_held(call);
  if (call.watched() && call.read_only()) return answer_unwatched(call);
  const bool may_be_repeated = call.read_only() || call.number != 0;  // G3
  if (call.runs_scripts() && call.times_lost >= (may_be_repeated ? kMostScriptLosses : 1)) {
    return end_lost_script(call);
  }
  if (!may_be_repeated || (call.times_lost >= kMostLosses && !call.blocks())) {
    return close_unknown("the connection to its node broke");
  }
  if (call.at_nearest) return send_to_primary(call, true);
  if (call.watched()) ask_outcome(call);
  wait_for_retry(call, RefusalKind::kLater, "CLUSTERDOWN the connection to the node broke");
  call.hint.clear();
  land();
}

// An EXEC that depends on WATCH cannot be sent again, because the watch ended with its connection.
// A write that always fails goes in its place, under the same number. If the transaction was
// carried out, the node gives its remembered answer. If not, the node remembers the failure, so a
// late copy cannot run, and the client is answered as if a watched key had changed.
void Delivery::ask_outcome(NodeCall& call) {
  call.keep_bytes(encode_command({"EXPIRE", watched_key, "never"}));
  call.preludes = 0;
  call.runs = CallScripts::kNone;
  call.watching = Watching::kAsksOutcome;
  // Only an administrator is told another user's reply, and a shared "default" may be none.
  call.use =
      client_.front.access().shared().key.empty() ? LinkUse::kNone : LinkUse::kItselfInDatabase;
  if (call.use == LinkUse::kItselfInDatabase) call.pace = Pace::kLong;
}

void Delivery::end_lost_script(NodeCall& call) {
  log_warning("a script is not sent again: the nodes that had it ended, or were replaced",
              {{"client", client_.id()},
               {"address", client_.conn().peer().to_string()},
               {"command", call.command == nullptr ? "" : call.command->full_name},
               {"nodes", call.times_lost}});
  answer_instead(call,
                 "-ERR " + std::to_string(call.times_lost) +
                     " node(s) that had this script ended, or were replaced, before they "
                     "answered: it is not sent again, and may have been carried out or not\r\n");
}

// Counts an attempt that has failed. A request that is to blame holds two nodes at most unless it
// looks quick or follows WATCH, so those that only stood beside it stay below their own bound.
bool Delivery::has_held_too_often(NodeCall& call) {
  const Duration limit = from_ms(nodes_.options().cluster_busy_timeout_ms);
  if (limit == 0s || call.blocks()) return false;
  const Duration time_waited = nodes_.clock().mono() - call.sent_at;
  // A second hold must not use up the time for retries of those that wait behind it.
  if (time_waited >= limit / 2) call.refused_at = {};
  if (call.suspicion == Suspicion::kNone && time_waited < limit) return false;
  call.holds = call.watched() ? ++unwatched_holds_ : static_cast<uint8_t>(call.holds + 1);
  if (call.suspicion == Suspicion::kAlone || call.holds >= kMostHolds) return true;
  if (call.watched()) return false;
  const Suspicion earlier = std::exchange(call.earlier, std::max(call.earlier, call.suspicion));
  return earlier == Suspicion::kAmongOthers && call.suspicion == earlier;
}

std::string Delivery::blame_for_hold(const Command* command, bool may_have_run) {
  log_warning(
      "a request is not sent again: it seems to have held a primary until that was replaced",
      {{"client", client_.id()},
       {"address", client_.conn().peer().to_string()},
       {"command", command == nullptr ? "" : command->full_name}});
  ++(may_have_run ? nodes_.context.stats.unknown : nodes_.context.stats.given_up);
  return (may_have_run ? "UNKNOWN" : "ERR") + std::string(kHeld) + ": it is not sent again, and " +
         (may_have_run ? "may have been carried out or not" : "has changed nothing");
}

void Delivery::end_held(NodeCall& call) {
  if (call.watched()) links_.unwatch_later();
  const bool may_have_run = call.lost();
  if (may_have_run) call.access = CallAccess::kWrite;  // on_reply() would close its client.
  call.suspicion = Suspicion::kAlone;
  answer_instead(call, "-" + blame_for_hold(call.command, may_have_run) + "\r\n");
}

void Delivery::close_unknown(std::string_view reason) {
  ++nodes_.context.stats.unknown;
  log_info("client closed: nobody knows whether its command was carried out",
           {{"client", client_.id()},
            {"address", client_.conn().peer().to_string()},
            {"command", client_.last_command == nullptr ? "" : client_.last_command->full_name},
            {"reason", reason}});
  client_.close_after_reply();
}

// A node that has refused a command may still serve the next. True: `done` is a read that has
// overtaken a command on its keys, so its answer is dropped and it waits behind that command.
bool Delivery::read_too_early(NodeCall& done) {
  if (!done.read_only() || (done.failed() && !done.at_nearest) || done.watching > Watching::kBegins)
    return false;
  const bool overtook = std::ranges::any_of(waiting_, [&done](const NodeCall* call) {
    // A replica refuses single reads, where a primary would refuse the rest of the slot too.
    return call->sequence < done.sequence &&
           ((done.at_nearest && call->slot == done.slot) || share_a_key(*call, done));
  });
  if (!overtook) return false;
  done.error = CallError::kNone;
  done.refused_at = {};  // its own time for retries begins when the other's is over
  wait_for_retry(done, done.at_nearest ? RefusalKind::kMoved : RefusalKind::kLater,
                 "TRYAGAIN An earlier command is still to be carried out");
  return true;
}

// `done` was carried out although something that was sent before it is still to be.
void Delivery::note_overtaking(const NodeCall& done) {
  if (done.watching == Watching::kSkipped) return;
  for (NodeCall* call : waiting_) {
    if (call->sequence > done.sequence || call->overtaken) continue;
    if (call->read_only() && done.read_only()) continue;
    // If a request that was given up has run, so have the writes that were lost before it.
    if (call->lost() && done.failed() && done.suspicion == Suspicion::kAlone) continue;
    call->overtaken = share_a_key(*call, done);
  }
}

// --- retries ---

bool Delivery::may_retry_at_once() const {
  constexpr int kMostRedirects = 5;  // in a row, without a pause
  return std::ranges::all_of(waiting_, [](const NodeCall* call) {
    const bool redirected =
        call->refused == RefusalKind::kMoved || call->refused == RefusalKind::kAsk;
    return (redirected && call->attempts < kMostRedirects) || call->overtaken || call->fails_fast;
  });
}

void Delivery::give_up(NodeCall& call) {
  if (!call.fails_fast) ++nodes_.context.stats.given_up;
  // A redirect is nothing to a client that has no other place to go.
  if (call.refused != RefusalKind::kLater) {
    call.why = "TRYAGAIN The slot moved while this command was on its way";
  }
  if (call.before != 0 && call.overtaken) call.why = kReadLost;
  answer_instead(call, "-" + call.why + "\r\n");
}

// False: it still has to wait.
bool Delivery::resend(NodeCall& call, MonoTime now) {
  const Duration limit = from_ms(nodes_.options().gateway_retry_ms);
  // Even with no time for retries, a read gets from the nearest copy to the primary.
  const bool has_time = now - call.refused_at <= limit || (reads_nearest_ && call.attempts == 0 &&
                                                           call.refused == RefusalKind::kMoved);
  // A home that is given up takes the write's number with it, but not its effects on other shards.
  const bool may_run_twice = call.lost() && call.pace == Pace::kLong &&
                             call.ended_shards != nodes_.topology.ended_shards();
  if (call.overtaken || call.fails_fast || !has_time || may_run_twice) {
    if (call.lost()) {
      close_unknown("nobody could be asked in time");
    } else {
      give_up(call);
    }
    return true;
  }
  // A WATCH whose transaction is over would spoil the next one on its connection.
  if (call.watching == Watching::kBegins && !links_.watch.is_on()) links_.unwatch_later();
  ++call.attempts;
  ++nodes_.context.stats.retries;
  std::string wire = std::move(call.wire);
  const std::string_view bytes = std::string_view(wire).substr(call.head_bytes);
  std::string why = call.why, shorter;
  if (call.blocks() && call.command != nullptr) {
    shorter = with_time_left(*call.command, bytes, (now - call.sent_at) / 1ms);
  }
  if (try_send(call, shorter.empty() ? bytes : shorter)) return true;
  call.wire = std::move(wire);
  call.why = std::move(why);  // The node's own reason says more.
  call.refused = RefusalKind::kLater;
  call.hint.clear();
  return false;
}

// False: another client's suspects are under way. The time for retries does not run while these
// compute or are answered one after the other, but it does while nodes refuse them.
bool Delivery::begin_trial() {
  Nodes::Trial& trial = nodes_.trial;
  if (trial.of == nullptr || trial.of->in_flight_ == 0 || trial.of->client_.closing()) {
    trial.of = this;
    trial.began_at = now_;
    return true;
  }
  const MonoTime from = now_ - trial.began_at > kTakenTime ? now_ : trial.passed_at;
  for (NodeCall* call : waiting_) call->refused_at = std::max(call->refused_at, from);
  return false;
}

void Delivery::retry(MonoTime now) {
  HF_ASSERT(waits_for_retry());  // G2
  now_ = now;
  const auto suspects = std::ranges::count(waiting_, Suspicion::kAmongOthers, &NodeCall::earlier);
  if (suspects > 0 && !begin_trial()) return;
  std::vector<NodeCall*> calls = std::exchange(waiting_, {});
  std::ranges::sort(calls, {}, &NodeCall::sequence);
  if (!mutant(Mutant::kRereadBehindWrite)) guard_reads(calls);
  may_be_lone_ = may_be_lone_ && calls.size() == 1;
  // Of one slot, all go to one connection, or those behind wait.
  const std::string nowhere = "-";
  std::map<SlotId, std::string> sent;
  std::vector<NodeCall*> kept;
  for (NodeCall* call : calls) {
    const SlotId slot = call->slot;
    const auto before = sent.find(slot);
    const GatewayNode* owner = nodes_.topology.owner(slot);
    const std::string to = !call->hint.empty() ? call->hint
                           : owner != nullptr  ? owner->address
                                               : "";
    const bool behind = before != sent.end() && before->second != to;
    last_sent_ = nullptr;
    if (behind || !resend(*call, now)) {
      kept.push_back(call);
      sent[slot] = nowhere;
    } else if (last_sent_ != nullptr) {
      sent[slot] = last_sent_->address();
    }
    if (client_.closing()) break;
  }
  waiting_.insert(waiting_.end(), kept.begin(), kept.end());
  if (!waiting_.empty()) return;
  alone_ = true;  // Some may have gone to other nodes than new ones would.
  land();
}

}  // namespace holdfast

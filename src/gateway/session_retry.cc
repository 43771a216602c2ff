// GatewaySession: sending to nodes, and again what was refused. The rules are G2 and G3.
#include <algorithm>
#include <charconv>
#include <map>

#include "base/assert.h"
#include "base/log.h"
#include "base/mutant.h"
#include "gateway/gateway.h"
#include "gateway/session.h"
#include "gateway/waits.h"
#include "store/key.h"

namespace holdfast {
namespace {

// Nodes have a copy of the map, so `status` and `backup` need not wait for lost coordinators.
bool node_answers_instead(const NodeCall& call, int64_t now_ns) {
  constexpr int64_t kPatienceNs = 300'000'000;
  constexpr std::string_view kOfMap[] = {"view|list", "view|get", "node|list", "coordinator|list"};
  return now_ns - call.started_ns > kPatienceNs && call.command != nullptr &&
         std::ranges::count(kOfMap, call.command->full_name) > 0;
}

// The keys of a call that has one command; empty when it has several, runs a script, or none is
// found.
std::vector<std::string_view> keys_of(const NodeCall& call) {
  std::vector<std::string_view> keys;
  if (call.preludes > 0 || call.runs_scripts || call.command == nullptr) return keys;
  RequestParser parser;
  std::vector<std::string_view> args;
  std::vector<FoundKey> found;
  size_t at = 0;
  ParserLimits limits;
  limits.max_bulk_bytes = SendQueue::kMaxBytes;
  if (parser.parse(call.bytes.view(), &at, &args, limits) != RequestParser::Outcome::kCommand ||
      !find_keys(call.command->spec, args, &found)) {
    return keys;
  }
  for (const FoundKey& key : found) keys.push_back(args[key.index]);
  return keys;
}

// A node that refuses data still answers other commands, and those overtake nothing.
bool uses_data(const NodeCall& call) {
  constexpr uint32_t kOfData =
      kWrite | kReadonly | kNoMandatoryKeys | kRunsQueue | kPubSub | kOnWal | kOnVolume;
  return call.command != nullptr &&
         ((call.command->spec.flags & kOfData) != 0 || call.command->spec.keys[0].has_keys());
}

bool share_a_key(const NodeCall& a, const NodeCall& b) {
  if (a.slot != b.slot || !uses_data(a) || !uses_data(b)) return false;
  const std::vector<std::string_view> of_a = keys_of(a), of_b = keys_of(b);
  if (of_a.empty() || of_b.empty()) return true;  // who knows
  return std::any_of(of_a.begin(), of_a.end(), [&of_b](std::string_view key) {
    return std::find(of_b.begin(), of_b.end(), key) != of_b.end();
  });
}

// Finds for each read the first later write on its keys that may have run already (G2). `calls` are
// in the order of the client's requests.
void guard_reads(const std::vector<NodeCall*>& calls) {
  constexpr uint64_t kNoWrite = UINT64_MAX;
  struct FirstWrites {
    uint64_t any = kNoWrite, of_unknown_keys = kNoWrite;
    std::map<std::string_view, uint64_t> of_key;
  };
  std::map<SlotId, FirstWrites> slots;
  for (size_t i = calls.size(); i-- > 0;) {
    NodeCall& call = *calls[i];
    if (!uses_data(call) || (!call.lost && !slots.contains(call.slot))) continue;
    FirstWrites& later = slots[call.slot];
    const std::vector<std::string_view> keys = keys_of(call);
    if (call.lost) {
      later.any = call.number;
      if (keys.empty()) later.of_unknown_keys = call.number;
      for (const std::string_view key : keys) later.of_key[key] = call.number;
    } else if (call.read_only && call.command->spec.name != "watch") {
      uint64_t first = keys.empty() ? later.any : later.of_unknown_keys;
      for (const std::string_view key : keys) {
        if (later.of_key.contains(key)) first = std::min(first, later.of_key[key]);
      }
      if (first == kNoWrite) continue;
      call.before = first;
      // BEFORE and CLIENT CACHING would both have to stand right in front of the read.
      if (call.caching != Caching::kUnsaid) call.overtaken = true;
    }
  }
}

}  // namespace

// A write that the nodes know again: its keys say which shard remembers it.
void GatewaySession::give_number(NodeCall& call, const CommandPlan& plan) {
  // TAG and CLIENT CACHING both have to stand right before the command. Without a NO the client
  // only gets a needless invalidation, but without a YES it would miss one.
  if (call.caching == Caching::kYes) return;
  if (plan.writes && gateway_.nodes_are_holdfast()) call.number = next_number_++;
}

// A script without keys says by its number which slot remembers it. A released node would not
// remember it at all. Nor can a node that leads all shards, because there it may write to several.
void GatewaySession::give_number_at(SlotId home, NodeCall& call, const CommandPlan& plan) {
  const Topology& topology = gateway_.topology();
  size_t ranges = 0;  // In a map from seeds, only its ranges show that a node has several shards.
  for (const ClusterShard& shard : topology.map().shards) ranges += shard.slots.size();
  if (!topology.map().allows(StoreFormat::kOf02)) return;
  if (ranges > 1 && gateway_.slots_of_all().size() == 1) return;
  next_number_ += (home - next_number_) % kSlotCount;
  give_number(call, plan);
}

// What goes to the node in front of it; empty without a number. Until the next one is asked for.
std::string_view GatewaySession::tag_of(const NodeCall& call) {
  if (call.number == 0) return {};
  // What the client has been answered, or will be before anything that is on its way, is not asked
  // for again.
  const uint64_t first = first_ == nullptr ? call.number : first_->next_number;
  if (tag_.empty()) {
    tag_ = encode_command({"TAG", gateway_.tag_name(), std::to_string(id())});
    tag_[1] = '5';  // the last two words are each write's own
    tag_head_bytes_ = static_cast<uint8_t>(tag_.size());
  }
  tag_.resize(tag_head_bytes_);
  for (const uint64_t word : {call.number, std::min(first, call.number)}) {
    char digits[24];
    char* const end = std::to_chars(digits, digits + sizeof digits, word).ptr;
    const auto size = static_cast<size_t>(end - digits);
    tag_.append(size < 10 ? "$" : "$1");
    tag_.push_back(static_cast<char>('0' + size % 10));
    tag_.append("\r\n").append(digits, size).append("\r\n");
  }
  return tag_;
}

// False: it cannot go now, and *why says so. `bytes` may not be the call's own.
bool GatewaySession::try_send(NodeCall& call, std::string_view bytes, std::string* why) {
  Topology& topology = gateway_.topology();
  if (call.to_coordinator && node_answers_instead(call, now_ns_)) {
    call.to_coordinator = false;
    call.hint.clear();
  }
  if (call.to_coordinator) call.hint = topology.coordinator();
  GatewayNode* node = call.hint.empty() ? topology.owner(call.slot) : &topology.node(call.hint);
  if (call.to_coordinator) node->coordinates = true;
  last_sent_ = nullptr;
  if (node == nullptr) {
    *why = "CLUSTERDOWN Hash slot not served";
    return false;
  }
  const bool own = call.own_link || own_mode();
  Backend& backend = own && !call.of_gateway ? *own_link(*node, call.use)
                     : call.searches ? gateway_.for_search(*node, protocol(), settings.db, now_ns_)
                                     : gateway_.shared(*node, protocol(), settings.db, id());
  if (!backend.may_send(now_ns_)) {
    if (call.to_coordinator) topology.try_coordinator({});
    *why = "CLUSTERDOWN node " + node->address + ": it cannot be reached";
    return false;
  }
  call.hint.clear();
  if (call.before != 0) [[unlikely]] {
    const std::string number = std::to_string(call.before);
    backend.send(call, bytes, call.refused == RefusalKind::kAsk,
                 encode_command({"BEFORE", gateway_.tag_name(), std::to_string(id()), number,
                                 std::to_string(std::min(first_->next_number, call.before))}));
  } else {
    backend.send(call, bytes, call.refused == RefusalKind::kAsk, tag_of(call));
  }
  last_sent_ = &backend;
  call.sent_ns = now_ns_;
  ++in_flight_;
  return true;
}

void GatewaySession::send(NodeCall& call, std::string_view bytes) {
  slot_in_flight_ = idle() || slot_in_flight_ == call.slot ? call.slot : -1;
  std::string why;
  if (try_send(call, bytes, &why)) return;
  if (call.watched) return answer_unwatched(call);
  call.bytes = keep_bytes(bytes);
  wait_for_retry(call, RefusalKind::kLater, why);
  gateway_.refresh_map();
  wake();
}

void GatewaySession::wait_for_retry(NodeCall& call, RefusalKind kind, std::string_view line) {
  kept_bytes_ -=
      std::min<uint64_t>(kept_bytes_, call.refused == RefusalKind::kNone ? call.reply.size() : 0);
  const int64_t now_ns = gateway_.clock().mono_ns();
  const bool waited = call.own_link && now_ns - call.sent_ns > kTakenNs;
  if (call.refused_ns == 0 || waited) call.refused_ns = now_ns;
  call.refused = kind;
  call.reply.assign(line);
  waiting_.push_back(&call);
}

void GatewaySession::on_refused(NodeCall& call, const NodeRefusal& refusal, std::string_view line) {
  HF_ASSERT(!call.ran);  // G5
  --in_flight_;
  if (closing()) return;
  if (call.watched) return answer_unwatched(call);
  BackendContext& context = gateway_.context();
  wait_for_retry(call, refusal.kind, line);
  call.hint = refusal.address;
  if (call.to_coordinator) {
    gateway_.topology().try_coordinator(refusal.address);
  } else if (refusal.kind == RefusalKind::kMoved) {
    ++context.stats.moved;
    if (watching()) watch_lost_ = true;  // EXEC may go to another node than WATCH does
    gateway_.moved(refusal.slot, refusal.address);
  } else if (refusal.kind == RefusalKind::kAsk) {
    ++context.stats.asked;
  } else {
    gateway_.refresh_map();
  }
  update_reading();
  wake();
}

void GatewaySession::on_lost(NodeCall& call) {
  --in_flight_;
  if (closing()) return;
  if (&call == question_) verdict_->clear();
  if (call.streamed) return close_now("the connection to a node broke within an answer");
  if (call.watched && call.read_only) {
    kept_bytes_ -= call.reply.size();
    call.reply.clear();
    return answer_unwatched(call);
  }
  const bool may_be_repeated = call.read_only || call.number != 0;
  if (call.runs_scripts && call.times_lost >= (may_be_repeated ? kMostScriptLosses : 1)) {
    return end_lost_script(call);
  }
  if (!may_be_repeated || (call.times_lost >= kMostLosses && !call.own_link)) {
    call.done = true;
    return close_unknown("the connection to its node broke");
  }
  if (call.watched) ask_outcome(call);
  call.lost = !call.read_only;
  wait_for_retry(call, RefusalKind::kLater, "CLUSTERDOWN the connection to the node broke");
  call.hint.clear();
  update_reading();
  wake();
}

void GatewaySession::end_lost_script(NodeCall& call) {
  log_warning("a script is not sent again: the nodes that had it ended, or were replaced",
              {{"client", id()},
               {"address", conn().peer().to_string()},
               {"command", call.command == nullptr ? "" : call.command->full_name},
               {"nodes", call.times_lost}});
  kept_bytes_ -= call.reply.size();
  answer_failure(call, "ERR " + std::to_string(call.times_lost) +
                           " node(s) that had this script ended, or were replaced, before they "
                           "answered: it is not sent again, and may have been carried out or not");
}

// A node that has refused a command may still serve the next. True: `done` is a read that has
// overtaken a command on its keys, so its answer is dropped and it waits behind that command.
bool GatewaySession::read_too_early(NodeCall& done) {
  if (!done.read_only || done.failed || done.watched) return false;
  const bool overtook = std::ranges::any_of(waiting_, [&done](const NodeCall* call) {
    return call->sequence < done.sequence && share_a_key(*call, done);
  });
  if (!overtook) return false;
  if (&done == question_) verdict_->clear();
  done.refused_ns = 0;  // its own time for retries begins when the other's is over
  wait_for_retry(done, RefusalKind::kLater,
                 "TRYAGAIN An earlier command is still to be carried out");
  update_reading();
  return true;
}

// `done` was carried out although something that was sent before it is still to be.
void GatewaySession::note_overtaking(const NodeCall& done) {
  if (done.skipped) return;
  for (NodeCall* call : waiting_) {
    if (call->sequence > done.sequence || call->overtaken) continue;
    if (call->read_only && done.read_only) continue;
    call->overtaken = share_a_key(*call, done);
  }
}

bool GatewaySession::retry_at_once() const {
  return std::all_of(waiting_.begin(), waiting_.end(), [](const NodeCall* call) {
    const bool redirected =
        call->refused == RefusalKind::kMoved || call->refused == RefusalKind::kAsk;
    return (redirected && call->attempts < kMaxRedirects) || call->overtaken || call->fails_fast;
  });
}

// EXEC was not carried out, and what was watched is forgotten with the connection: as if a watched
// key had been changed.
void GatewaySession::answer_unwatched(NodeCall& call) {
  unwatches_ = true;  // The node of its WATCH may have seen no EXEC.
  call.skipped = true;
  ++in_flight_;
  on_reply(call, protocol() == 3 ? "_\r\n" : "*-1\r\n", true);
}

void GatewaySession::give_up(NodeCall& call) {
  ++gateway_.context().stats.given_up;
  // A redirect is nothing to a client that has no other place to go.
  const bool redirect = call.refused == RefusalKind::kMoved || call.refused == RefusalKind::kAsk;
  const std::string_view why =
      redirect ? std::string_view("TRYAGAIN The slot moved while this command was on its way")
               : std::string_view(call.reply);
  answer_failure(call, call.before != 0 && call.overtaken ? kReadLost : why);
}

void GatewaySession::answer_failure(NodeCall& call, std::string_view error) {
  const std::string text = "-" + std::string(error) + "\r\n";
  call.refused = RefusalKind::kNone;
  call.reply.clear();
  call.failed = true;
  ++in_flight_;  // as if it had come from a node
  on_reply(call, text, true);
}

// False: it still has to wait.
bool GatewaySession::resend(NodeCall& call, int64_t now_ns) {
  const int64_t limit_ns = gateway_.options().gateway_retry_ms * 1'000'000;
  if (call.overtaken || call.fails_fast || now_ns - call.refused_ns > limit_ns) {
    if (call.lost) {
      close_unknown("nobody could be asked in time");
    } else {
      give_up(call);
    }
    return true;
  }
  // A WATCH whose transaction is over would spoil the next one on its connection.
  if (call.command != nullptr && call.command->spec.name == "watch" && !watching()) {
    unwatches_ = true;
  }
  ++call.attempts;
  ++gateway_.context().stats.retries;
  WireBytes bytes = std::move(call.bytes);
  std::string line = std::move(call.reply);
  call.reply.clear();
  std::string why, shorter;
  if (call.own_link && call.command != nullptr)
    shorter = with_time_left(*call.command, bytes.view(), (now_ns - call.sent_ns) / 1'000'000);
  if (try_send(call, shorter.empty() ? bytes.view() : shorter, &why)) return true;
  call.bytes = std::move(bytes);
  call.reply = std::move(line);
  call.refused = RefusalKind::kLater;
  call.hint.clear();
  return false;
}

bool GatewaySession::retry(int64_t now_ns) {
  if (!waits_for_retry()) return false;
  now_ns_ = now_ns;
  std::vector<NodeCall*> calls = std::move(waiting_);
  waiting_.clear();
  std::sort(calls.begin(), calls.end(),
            [](const NodeCall* a, const NodeCall* b) { return a->sequence < b->sequence; });
  if (!mutant(Mutant::kRereadBehindWrite)) guard_reads(calls);
  // Of one slot, all go to one connection, or those behind wait.
  const std::string nowhere = "-";
  std::map<SlotId, std::string> sent;
  std::vector<NodeCall*> kept;
  for (NodeCall* call : calls) {
    const SlotId slot = call->slot;
    const auto before = sent.find(slot);
    const GatewayNode* owner = gateway_.topology().owner(slot);
    const std::string to = !call->hint.empty() ? call->hint
                           : owner != nullptr  ? owner->address
                                               : "";
    const bool behind = before != sent.end() && before->second != to;
    last_sent_ = nullptr;
    if (behind || !resend(*call, now_ns)) {
      kept.push_back(call);
      sent[slot] = nowhere;
    } else if (last_sent_ != nullptr) {
      sent[slot] = last_sent_->address();
    }
    if (closing()) return false;
  }
  waiting_.insert(waiting_.end(), kept.begin(), kept.end());
  if (waiting_.empty()) {
    // Some may have gone to other nodes than new ones would: those come when these are answered.
    wants_idle_ = true;
    wake();
  }
  return !waiting_.empty();
}

}  // namespace holdfast

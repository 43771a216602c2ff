// Batches: requests that would each wait for the one before go to a home as one transaction.
//
// A pipeline keeps its order over all keys (G2), so alone each change of slot takes a round trip,
// and for a write a commit. A batch takes three at most, whatever its length. Small batches of
// reads cost mostly messages and wake-ups, so those of different clients are joined further.
//
// A batch that is refused has had no effect. Its requests then go in smaller portions or one by
// one, so that each gets the reply that it would have had alone.
//
// Threads: the reactor's only.
#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "base/assert.h"
#include "base/lifetime.h"
#include "gateway/commands/families.h"
#include "gateway/gateway.h"
#include "resp/protocol/refusals.h"
#include "server/cross_shard/branch_runner.h"
#include "server/rollback.h"

namespace holdfast {
namespace {

// --- a batch and its reply ---

// One command, script or transaction.
struct BatchedRequest {
  const Command* command = nullptr;  // EXEC for a transaction
  size_t begin = 0, end = 0;         // in RequestBatch::bytes, without MULTI and EXEC
  uint32_t count = 0;                // of the commands in those
  int slot = -1;                     // of its first key
  bool spans = false, writes = false;
  bool lacks_preludes = false;  // Its MULTI and its commands have not been answered.

  bool is_script() const { return command->has(kNoMandatoryKeys); }
  bool is_transaction() const { return command->has(kRunsQueue); }
};
using Portion = std::span<const BatchedRequest>;

struct RequestBatch {
  std::string bytes;
  std::vector<BatchedRequest> requests;
  std::vector<std::shared_ptr<KnownScript>> scripts;

  void add(BatchedRequest request, std::string_view its_bytes) {
    HF_ASSERT(request.slot >= 0 && request.count > 0);
    request.begin = bytes.size();
    request.end = bytes.append(its_bytes).size();
    requests.push_back(request);
  }
  std::string_view bytes_of(Portion some) const {
    return std::string_view(bytes).substr(some.front().begin, some.back().end - some.front().begin);
  }
};

// Several requests give up at the first refusal, which may concern only one of them. `is_joint`:
// they are reads of several clients, which do not even wait for a lock.
Async<std::string> ask_home(GatewaySession& session, const RequestBatch& batch, Portion some,
                            bool is_joint = false) {
  Question how{.slot = static_cast<SlotId>(some[0].slot),
               .apart = true,
               .fails_fast = some.size() > 1,
               .scripts = batch.scripts};
  for (const BatchedRequest& each : some) {
    how.writes = how.writes || each.writes;
    how.runs_scripts = how.runs_scripts || each.is_script();
    how.preludes += each.count;
  }
  HF_ASSERT(!is_joint || (!how.writes && some.size() > 1));
  if (how.writes) session.forwarder.wrote_everywhere();
  session.delivery.choose_copy(false);
  if (some.size() == 1 && !some[0].is_transaction()) {
    how.preludes = 0;
    return session.ask(std::string(batch.bytes_of(some)), std::move(how));
  }
  std::string bytes = encode_command({"MULTI"}).append(batch.bytes_of(some));
  ++how.preludes;
  if (some.size() > 1) {
    bytes += is_joint ? encode_command({"GATEWAY", "GATHERED", "JOINT"})
                      : encode_command({"GATEWAY", "GATHERED"});
    ++how.preludes;
  }
  bytes += encode_command({"EXEC"});
  return session.ask(std::move(bytes), std::move(how));
}

// Gives each request its part of the home's reply. An error is for all of them.
std::vector<std::string> cut_reply(Portion some, std::string_view reply) {
  std::vector<std::string> parts(some.size());
  HF_ASSERT(some.size() > 1);
  if (!reply.starts_with('*')) {
    std::ranges::fill(parts, reply);
    return parts;
  }
  ReplyCursor elements(reply.substr(reply.find('\n') + 1));
  for (size_t i = 0; i < some.size(); ++i) {
    if (some[i].is_transaction()) parts[i] = "*" + std::to_string(some[i].count) + "\r\n";
    for (uint32_t n = 0; n < some[i].count; ++n) parts[i] += elements.next_whole();
  }
  HF_ASSERT(elements.rest() == "+OK\r\n");  // of GATEWAY GATHERED
  return parts;
}

// Nothing more is asked for a client that is behind with reading.
void answer_portion(GatewaySession& session, Portion some, std::span<const std::string> replies,
                    MonoTime asked_at) {
  HF_ASSERT(replies.size() == some.size());
  const Duration took = session.nodes.clock().mono() - asked_at;
  ServerStats& stats = session.front.stats();
  session.replies.answer([&](ReplyWriter& to) {
    for (size_t i = 0; i < some.size(); ++i) {
      for (uint32_t n = 0; some[i].lacks_preludes && n <= some[i].count; ++n) {
        to.simple(n == 0 ? "OK" : "QUEUED");
        ++stats.commands_processed;
      }
      to.output().append(replies[i]);
      stats.calls.ran(*some[i].command, took);
      if (!replies[i].starts_with('-')) continue;
      ++stats.calls.of(*some[i].command).failed;
      stats.calls.count_error(error_code(error_in(replies[i])));
    }
  });
  session.last_command = some.back().command;
  session.wait_for_itself();
}

// Whether the requests can go again: none has had an effect, and not all may deserve this error.
bool refuses_all(std::string_view reply) {
  return reply.starts_with('-') && !is_blamed_for_hold(reply) &&
         (reply.starts_with("-EXECABORT") || invites_retry(error_in(reply)));
}

// A script that was killed, or ended for its time, is not sent again.
Async<> send_one_by_one(GatewaySession& session, const RequestBatch& batch, Portion some,
                        std::string refusal) {
  size_t number = 0;
  for (const BatchedRequest& each : some) {
    number += each.count;
    const std::string blame = "of: " + blame_on(number, each.command->full_name);
    const size_t blamed = each.is_script() ? refusal.find(blame) : std::string::npos;
    const MonoTime asked_at = session.nodes.clock().mono();
    std::string reply;
    if (blamed == std::string::npos) {
      reply = co_await ask_home(session, batch, {&each, 1});
    } else {
      reply = "-ERR " + refusal.substr(blamed + blame.size());
    }
    answer_portion(session, {&each, 1}, {&reply, 1}, asked_at);
  }
}

Async<> send_in_portions(GatewaySession& session, const RequestBatch& batch) {
  constexpr std::string_view kTooLarge = kTooLargeForShards.substr(sizeof "ERR");
  Portion rest = batch.requests;
  for (size_t most = rest.size(); !rest.empty();) {
    const Portion some = rest.first(std::min(most, rest.size()));
    const MonoTime asked_at = session.nodes.clock().mono();
    const std::string reply = co_await ask_home(session, batch, some);
    if (some.size() == 1) {
      answer_portion(session, some, {&reply, 1}, asked_at);
    } else if (!refuses_all(reply)) {
      answer_portion(session, some, cut_reply(some, reply), asked_at);
    } else if (!reply.contains(kTooLarge)) {
      co_await send_one_by_one(session, batch, some, reply);
    } else {
      most = std::max<size_t>(1, some.size() / 4);
      continue;
    }
    rest = rest.subspan(some.size());
  }
}

// --- which requests make a batch ---

constexpr size_t kMostBatchBytes = 256 << 10;

BatchedRequest describe_command(GatewaySession& session, const ClientRequest& request) {
  const auto [first, several] = session.forwarder.slots_of(0, *request.command, request.args);
  return {.command = request.command,
          .count = 1,
          .slot = first,
          .spans = several || uses_unnamed_keys(*request.command, request.args, 0),
          .writes = request.plan->writes};
}

BatchedRequest describe_queue(const GatewaySession& session, const ClientRequest& exec) {
  const QueuedTransaction::Queue& queue = session.transaction.queue();
  return {.command = exec.command,
          .count = queue.count,
          .slot = queue.slot,
          .spans = queue.spans,
          .writes = queue.writes};
}

// Whether the request would wait for the client's commands in other slots, and a home may run it. A
// read that is meant for the nearest copy goes there.
bool belongs_in_batch(GatewaySession& session, const ClientRequest& request,
                      const BatchedRequest& described) {
  if (described.slot < 0) return false;
  if (described.spans) {
    return request.plan->route != CommandRoute::kSplit || !session.forwarder.splits();
  }
  return (request.roams || session.nodes.options().gateway_ordered) &&
         !(request.command->suits_replicas && session.wants_nearest());
}

// The gateway itself refuses an MSET that lacks a value.
bool has_whole_keys(const ClientRequest& request) {
  const CommandPlan& plan = *request.plan;
  return plan.route != CommandRoute::kSplit ||
         (request.args.size() - plan.tail - plan.key) % plan.step == 0;
}

// Reads the client's input ahead, as far as its requests belong in a batch. It stops at whatever
// the gateway would have to refuse or to do itself.
class Lookahead {
 public:
  explicit Lookahead(GatewaySession& session)
      : session_(session), input_(session.input_behind().substr(0, kMostBatchBytes)) {}

  size_t taken_bytes() const { return taken_bytes_; }

  bool add_next(RequestBatch& batch) {
    if (!read()) return false;
    std::string_view bytes = request_.raw;
    BatchedRequest next;
    if (request_.plan->trait == Trait::kMulti) {
      if (!read_transaction(&next, &bytes)) return false;
    } else if (request_.plan->here == send_batch &&
               (request_.plan->script == ScriptUse::kNone || note_script(session_, request_))) {
      next = describe_command(session_, request_);
    }
    if (!belongs_in_batch(session_, request_, next)) return false;
    if (next.writes && session_.port != GatewayPort::kData) return false;
    batch.add(next, bytes);
    batch.scripts.append_range(request_.scripts);
    taken_bytes_ = read_bytes_;
    return true;
  }

 private:
  bool read() {
    args_.clear();
    const size_t begin = read_bytes_;
    const ParserLimits limits{session_.nodes.options().resp_max_bulk_bytes, true};
    const std::string_view rest = input_.substr(begin);
    if (rest.size() < 2 || rest[0] != '*' || rest[1] <= '0' || rest[1] > '9' ||
        parser_.parse(input_, &read_bytes_, &args_, limits) != RequestParser::Outcome::kCommand) {
      return false;
    }
    const Command* command = session_.gateway.commands().find(args_[0]);
    if (command != nullptr) command = command->called(args_);
    if (command == nullptr || command->audited || !command->arity_ok(args_.size()) ||
        !session_.front.access().check(session_, *command, args_).allowed()) {
      return false;
    }
    request_ = {command, &session_.gateway.plans().of(*command), args_,
                rest.substr(0, read_bytes_ - begin)};
    return has_whole_keys(request_);
  }

  // Takes a transaction whose commands the gateway would only queue for a node.
  bool read_transaction(BatchedRequest* whole, std::string_view* bytes) {
    const size_t begin = read_bytes_;
    for (whole->lacks_preludes = true;; ++whole->count) {
      *bytes = input_.substr(begin, read_bytes_ - begin);
      if (!read()) return false;
      whole->command = request_.command;
      if (whole->is_transaction()) return true;
      const CommandPlan& plan = *request_.plan;
      if (!(plan.goes_by_keys() || plan.route == CommandRoute::kSplit) || !plan.in_multi ||
          plan.trait == Trait::kOneSlot || plan.script != ScriptUse::kNone) {
        return false;
      }
      const BatchedRequest one = describe_command(session_, request_);
      if (whole->slot < 0) whole->slot = one.slot;
      whole->spans = whole->spans || one.spans || (one.slot >= 0 && one.slot != whole->slot);
      whole->writes = whole->writes || one.writes;
    }
  }

  GatewaySession& session_;
  const std::string_view input_;
  RequestParser parser_;
  std::vector<std::string_view> args_;
  ClientRequest request_;
  size_t read_bytes_ = 0, taken_bytes_ = 0;
};

// A batch takes locks and two rounds, so it has to save more waits than that.
bool saves_waits(Portion all) {
  constexpr size_t kLeastWaits = 4;
  size_t waits = 0;
  for (int slot = -1; const BatchedRequest& each : all) {
    waits += each.spans ? 2 : each.slot != slot ? 1 : 0;
    slot = each.spans ? -1 : each.slot;
  }
  return waits >= kLeastWaits;
}

// A node that has all the keys of a lone read answers it without a transaction.
bool reads_several_nodes(Topology& topology, const ClientRequest& request) {
  if (request.plan->route != CommandRoute::kSplit || request.plan->writes) return false;
  const auto keys = request.args.subspan(1, request.args.size() - 1 - request.plan->tail);
  const GatewayNode* const first = topology.owner(slot_of(keys[0]));
  return std::ranges::any_of(keys, [&](auto key) { return topology.owner(slot_of(key)) != first; });
}

bool may_send_transactions(GatewaySession& session) {
  const auto may_run = [&session](std::string_view name) {
    return session.user->check(*session.gateway.commands().find(name), {&name, 1}).allowed();
  };
  return session.user->unrestricted() || (may_run("multi") && may_run("exec"));
}

}  // namespace

// --- the reads of several clients ---

// While one joint batch is under way the next gathers, and its first client then asks for all.
class JointReads {
 public:
  // The gateway outlives this.
  explicit JointReads(Gateway& gateway) : gateway_(gateway) {}

  static bool suits(const RequestBatch& batch) {
    const auto only_reads = [](const BatchedRequest& each) {
      return !each.writes && !each.is_script();
    };
    return batch.bytes.size() <= kMostBytes / 8 && std::ranges::all_of(batch.requests, only_reads);
  }
  // False: the client has to ask by itself. REQUIRES: suits(batch).
  Async<bool> read(GatewaySession& session, const RequestBatch& batch);

  int64_t readers = 0;  // clients whose batches suit and have not been answered

 private:
  static constexpr size_t kMostBytes = 24 << 10;

  struct Joint {
    const AclUser* user;
    int protocol;
    RequestBatch batch = {};
    std::vector<uint64_t> clients = {};
    std::vector<std::string> replies = {};  // to the requests; empty if the batch has failed
    TimerId patience = 0;
    bool is_due = false, is_over = false;
  };
  using JointPtr = std::shared_ptr<Joint>;

  JointPtr joint_for(const GatewaySession& session);
  void send_open();
  void end(Joint& joint);

  Gateway& gateway_;
  std::vector<JointPtr> open_;  // These have not been sent.
  int64_t joints_ = 0;          // that have not ended
  MonoTime rests_until_;        // After a failure, reads go alone for a while.
  Lifetime lifetime_;
};

Async<bool> JointReads::read(GatewaySession& session, const RequestBatch& batch) {
  constexpr int64_t kFewReaders = 4;
  const MonoTime came_at = gateway_.clock().mono();
  if (readers <= kFewReaders || came_at < rests_until_) co_return false;
  const JointPtr joint = joint_for(session);
  const size_t place = joint->batch.requests.size();
  for (const auto& each : batch.requests) joint->batch.add(each, batch.bytes_of({&each, 1}));
  joint->clients.push_back(session.id());
  if (place == 0) {
    co_await session.steps.until([due = &joint->is_due] { return *due; });
    if (joint->clients.size() > 1 && !joint->is_over) {
      const Portion all = joint->batch.requests;
      const std::string reply = co_await ask_home(session, joint->batch, all, true);
      if (reply.starts_with('*')) {
        joint->replies = cut_reply(all, reply);
        gateway_.context().stats.joint_reads += all.size();
      }
    }
    end(*joint);
  }
  co_await session.steps.until([over = &joint->is_over] { return *over; });
  if (joint->replies.empty()) co_return false;
  answer_portion(session, batch.requests,
                 std::span(joint->replies).subspan(place, batch.requests.size()), came_at);
  co_return true;
}

// The batch's own timers move it on, because its first client may leave, or its home may be silent.
JointReads::JointPtr JointReads::joint_for(const GatewaySession& session) {
  constexpr Duration kMostWait = 1ms, kPatience = 100ms;
  const auto found = std::ranges::find_if(open_, [&](const JointPtr& each) {
    return each->user == session.user && each->protocol == session.protocol() &&
           each->batch.bytes.size() < kMostBytes;
  });
  if (found != open_.end()) return *found;
  const auto joint = std::make_shared<Joint>(Joint{session.user, session.protocol()});
  open_.push_back(joint);
  Reactor& reactor = gateway_.context().reactor;
  const auto send = lifetime_.guard([this, joint] {
    if (!joint->is_due) send_open();
  });
  joints_++ == 0 ? reactor.post(send) : void(reactor.run_after(kMostWait, send));
  joint->patience = reactor.run_after(kPatience, lifetime_.guard([this, joint] { end(*joint); }));
  return joint;
}

void JointReads::send_open() {
  for (const JointPtr& joint : std::exchange(open_, {})) {
    joint->is_due = true;
    if (GatewaySession* first = gateway_.session(joint->clients[0])) first->resume_soon();
  }
}

// What has failed one batch, such as a silent shard or long values, is likely to fail the next.
void JointReads::end(Joint& joint) {
  if (std::exchange(joint.is_over, true)) return;
  gateway_.context().reactor.cancel(joint.patience);
  HF_ASSERT(joints_-- > 0);
  send_open();
  if (joint.replies.empty() && joint.clients.size() > 1) {
    rests_until_ = gateway_.clock().mono() + 1s;
  }
  for (const uint64_t id : joint.clients) {
    if (GatewaySession* session = gateway_.session(id)) session->resume_soon();
  }
}

// --- the handler ---

// A command that follows others of its slot waits for nothing, so no batch begins with it.
bool may_batch(GatewaySession& session, const ClientRequest& request) {
  Topology& topology = session.nodes.topology;
  if ((request.last && !reads_several_nodes(topology, request)) || request.traced ||
      request.as_replica || session.settings.db != 0 || !topology.spans_shards ||
      request.raw.size() > kMostBatchBytes || !has_whole_keys(request)) {
    return false;
  }
  const bool is_exec = request.command->has(kRunsQueue);
  const QueuedTransaction::Queue& queue = session.transaction.queue();
  if (is_exec &&
      (queue.is_mixed() || queue.runs_scripts || queue.publishes ||
       queue.bytes.size() > kMostBatchBytes || session.multi_refused || session.links.watch.lost)) {
    return false;
  }
  const BatchedRequest first =
      is_exec ? describe_queue(session, request) : describe_command(session, request);
  return belongs_in_batch(session, request, first) &&
         (first.spans || session.delivery.idle() || session.delivery.has_other_slots(first.slot)) &&
         !session.links.have_state() && may_send_transactions(session) &&
         session.settings.reply_mode == ReplyMode::kOn &&
         !session.front.paused(session.nodes.clock().wall_ms());
}

Async<> send_batch(GatewaySession& session, ClientRequest& request) {
  // A script takes many round trips, during which all keys stay locked.
  constexpr size_t kMostWeight = 128, kWeightOfScript = 4;
  const bool is_exec = request.command->has(kRunsQueue);
  RequestBatch batch;
  batch.scripts = request.scripts;
  if (is_exec) {
    batch.add(describe_queue(session, request), session.transaction.queue().bytes);
  } else {
    batch.add(describe_command(session, request), request.raw);
  }
  Lookahead ahead(session);
  for (size_t weight = 1; weight < kMostWeight && ahead.add_next(batch);) {
    weight += batch.requests.back().is_script() ? kWeightOfScript : 1;
  }
  const size_t input_bytes = ahead.taken_bytes();
  const bool is_lone_read =
      input_bytes == 0 && reads_several_nodes(session.nodes.topology, request);
  if (!is_lone_read && !saves_waits(batch.requests)) co_return co_await session.forward(request);
  if (is_exec) session.transaction.discard();
  co_await session.all_answered();

  std::shared_ptr<JointReads>& joint = session.gateway.joint_reads;
  if (joint == nullptr) joint = std::make_shared<JointReads>(session.gateway);
  struct Counted {
    int64_t& count;
    const int64_t amount;
    ~Counted() { count -= amount; }
  };
  const bool may_join = JointReads::suits(batch);
  const Counted counted{joint->readers += may_join ? 1 : 0, may_join ? 1 : 0};
  bool is_answered = false;
  if (may_join) is_answered = co_await joint->read(session, batch);
  if (!is_answered && is_lone_read) {  // Its reply may be long, and is then passed on as it comes.
    co_await session.forward(request);
    co_await session.all_answered();
  } else if (!is_answered) {
    co_await send_in_portions(session, batch);
  }
  session.front.stats().commands_processed += batch.requests.size() - 1;
  session.take_input(input_bytes);
}

}  // namespace holdfast

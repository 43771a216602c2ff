// JointReads: reads over several shards that many clients send at the same time go as one request.
//
// Such a read costs mostly messages and wake-ups, whatever the number of its keys. So while one
// batch is under way the next gathers, and its first client then asks for all. A read may be
// repeated, so each client asks again by itself if that fails or takes long.
//
// Threads: the reactor's only.
#include <algorithm>
#include <memory>
#include <utility>

#include "base/assert.h"
#include "base/lifetime.h"
#include "gateway/commands/families.h"
#include "gateway/commands/gathered_requests.h"
#include "gateway/gateway.h"

namespace holdfast {

class JointReads {
 public:
  // The gateway outlives this.
  explicit JointReads(Gateway& gateway) : gateway_(gateway) {}

  Async<> read(GatewaySession& session, ClientRequest& request);

 private:
  struct Batch;
  using BatchPtr = std::shared_ptr<Batch>;

  BatchPtr batch_for(const GatewaySession& session, const ClientRequest& request);
  Async<> ask_for_all(GatewaySession& session, BatchPtr batch);
  void send_open();
  void end(Batch& batch);

  Gateway& gateway_;
  std::vector<BatchPtr> open_;  // These have not been sent.
  int64_t batches_ = 0;         // that have not ended
  int64_t under_way_ = 0;       // reads
  MonoTime rests_until_;        // After a failure, reads go alone for a while.
  Lifetime lifetime_;
};

struct JointReads::Batch {
  const SharedLinks* login;
  int protocol;
  std::vector<GatheredRequest> requests = {};
  std::vector<uint64_t> clients = {};     // of those
  std::vector<std::string> replies = {};  // to those; empty if each has to ask again
  size_t keys = 0;
  TimerId patience = 0;
  bool is_due = false, is_over = false;
};

namespace {

constexpr size_t kMostJointKeys = 1024, kMostKeysOfJointRead = 128,
                 kMostBytesOfJointRead = 16 << 10;

// A user with selectors may read the keys of two commands, but not all of them in one.
bool may_send_transactions(GatewaySession& session) {
  const auto may_run = [&session](std::string_view name) {
    return session.user->check(*session.gateway.commands().find(name), {&name, 1}).allowed();
  };
  return session.user->unrestricted() ||
         (session.user->selectors().size() == 1 && may_run("multi") && may_run("exec"));
}

// A node that has all the keys answers without a transaction.
bool needs_several_nodes(Topology& topology, const ClientRequest& request) {
  const auto keys = request.args.subspan(1, request.args.size() - 1 - request.plan->tail);
  const GatewayNode* const first = topology.owner(slot_of(keys[0]));
  return std::ranges::any_of(keys, [&](auto key) { return topology.owner(slot_of(key)) != first; });
}

}  // namespace

bool may_read_jointly(GatewaySession& session, const ClientRequest& request) {
  return request.last && request.plan->route == CommandRoute::kSplit && !request.plan->writes &&
         request.args.size() <= kMostKeysOfJointRead &&
         request.raw.size() <= kMostBytesOfJointRead &&
         needs_several_nodes(session.nodes.topology, request) && may_send_transactions(session);
}

Async<> read_jointly(GatewaySession& session, ClientRequest& request) {
  std::shared_ptr<JointReads>& all = session.gateway.joint_reads;
  if (all == nullptr) all = std::make_shared<JointReads>(session.gateway);
  return all->read(session, request);
}

Async<> JointReads::read(GatewaySession& session, ClientRequest& request) {
  constexpr int64_t kFewReads = 4;
  struct UnderWay {
    int64_t& count;
    ~UnderWay() { --count; }
  };
  co_await session.all_answered();  // The read has to see its client's earlier writes.
  const UnderWay counted{++under_way_};
  const MonoTime came_at = gateway_.clock().mono();
  if (under_way_ > kFewReads && came_at >= rests_until_) {
    const BatchPtr batch = batch_for(session, request);
    const size_t place = batch->requests.size();
    batch->requests.emplace_back(GatheredRequest{request.command}).add(session, request);
    batch->clients.push_back(session.id());
    batch->keys += request.args.size() - 1;
    if (place == 0) co_await ask_for_all(session, batch);
    co_await session.steps.until([over = &batch->is_over] { return *over; });
    if (!batch->replies.empty() && !batch->replies[place].starts_with('-')) {
      co_return answer_gathered(session, batch->requests[place], batch->replies[place],
                                gateway_.clock().mono() - came_at);
    }
  }
  co_await session.forward(request);
  co_await session.all_answered();
}

// The batch's own timers move it on, because its first client may leave, or its home may be silent.
JointReads::BatchPtr JointReads::batch_for(const GatewaySession& session,
                                           const ClientRequest& request) {
  constexpr int64_t kMostWaitMs = 1, kPatienceMs = 100;
  const auto found = std::ranges::find_if(open_, [&](const BatchPtr& each) {
    return each->login == &session.links.shared() && each->protocol == session.protocol() &&
           each->requests[0].command == request.command && each->keys < kMostJointKeys;
  });
  if (found != open_.end()) return *found;
  const BatchPtr batch =
      std::make_shared<Batch>(Batch{&session.links.shared(), session.protocol()});
  open_.push_back(batch);
  Reactor& reactor = gateway_.context().reactor;
  const auto send = lifetime_.guard([this, batch] {
    if (!batch->is_due) send_open();
  });
  batches_++ == 0 ? reactor.post(send) : void(reactor.run_after(from_ms(kMostWaitMs), send));
  batch->patience =
      reactor.run_after(from_ms(kPatienceMs), lifetime_.guard([this, batch] { end(*batch); }));
  return batch;
}

void JointReads::send_open() {
  for (const BatchPtr& batch : std::exchange(open_, {})) {
    batch->is_due = true;
    if (GatewaySession* first = gateway_.session(batch->clients[0])) first->resume_soon();
  }
}

Async<> JointReads::ask_for_all(GatewaySession& session, BatchPtr batch) {
  co_await session.steps.until([due = &batch->is_due] { return *due; });
  if (batch->requests.size() > 1 && !batch->is_over) {
    session.delivery.choose_lane(Lane::kMixed);
    const std::string reply = co_await ask_home(session, batch->requests, true);
    if (reply.starts_with('*')) {
      cut_reply(batch->requests, reply,
                [&batch](auto&, std::string_view part) { batch->replies.emplace_back(part); });
      HF_ASSERT(batch->replies.size() == batch->clients.size());
      gateway_.context().stats.joint_reads += batch->clients.size();
    }
  }
  end(*batch);
}

// What has failed one batch, such as a silent shard or long values, is likely to fail the next.
void JointReads::end(Batch& batch) {
  if (std::exchange(batch.is_over, true)) return;
  gateway_.context().reactor.cancel(batch.patience);
  --batches_;
  send_open();
  if (batch.replies.empty() && batch.clients.size() > 1) {
    rests_until_ = gateway_.clock().mono() + 1s;
  }
  for (const uint64_t id : batch.clients) {
    if (GatewaySession* session = gateway_.session(id)) session->resume_soon();
  }
}

}  // namespace holdfast

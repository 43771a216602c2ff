// See peer_link.h.
#include "replica/transport/peer_link.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/net/socket_address.h"

namespace holdfast {
namespace {

constexpr Duration kSpareRetryTime = 10s;
constexpr int64_t kSpareLookMs = 100;

}  // namespace

PeerLink::PeerLink(PeerContext& context, Member wanted, std::vector<Address> addresses, Dial dial)
    : context_(context), wanted_(wanted), dial_(dial), retry_ms_(context.options.min_retry_ms) {
  set_places(std::move(addresses));
  HF_ASSERT(wanted_.valid() && wanted_.node != context_.identity.self.node);
}

PeerLink::~PeerLink() { stop(); }

void PeerLink::start() {
  if (dials()) connect();
}

void PeerLink::stop() {
  stopped_ = true;
  context_.reactor.cancel(std::exchange(retry_timer_, 0));
  greeter_.reset();
  if (conn_) conn_->close();
  conn_.reset();
}

// --- connecting ---

void PeerLink::hurry() {
  if (stopped_ || conn_ || greeter_ || !dials()) return;
  context_.reactor.cancel(std::exchange(retry_timer_, 0));
  retry_ms_ = context_.options.min_retry_ms;
  connect();
}

void PeerLink::learn(std::vector<Address> addresses, Dial dial) {
  const auto same = [](const Place& place, const Address& address) {
    return place.address.to_string() == address.to_string();
  };
  if (dial == dial_ && std::ranges::equal(places_, addresses, same)) return;
  set_places(std::move(addresses));
  dial_ = dial;
  hurry();
}

// Who is being dialled at one of them still is.
void PeerLink::set_places(std::vector<Address> addresses) {
  HF_ASSERT(!addresses.empty());
  const std::string now = places_.empty() ? std::string() : address().to_string();
  places_.clear();
  at_ = tried_ = 0;
  for (Address& each : addresses) {
    if (each.to_string() == now) at_ = places_.size();
    places_.push_back({std::move(each), {}});
  }
}

void PeerLink::connect() {
  auto conn = context_.net.connect(address());
  if (!conn.ok()) return retry(conn.status().message(), false);
  greeter_ = std::make_shared<Greeter>(
      context_.reactor, std::move(conn.value()),
      Handshake::dial(context_.identity, wanted_, context_.nonce()), context_.options.handshake_ms,
      [this](Greeter& greeter) { greeted(greeter); });
  greeter_->start();
}

void PeerLink::greeted(Greeter& greeter) {
  const auto kept = std::exchange(greeter_, nullptr);
  if (greeter.ok()) return adopt(greeter);
  // That the number is in use may be over in a moment, with the connection that was lost.
  const bool for_good = greeter.refused() && greeter.handshake().refusal() != Refusal::kNumberInUse;
  refused_as_stranger_ = for_good && greeter.handshake().refusal() == Refusal::kStranger;
  if (for_good && greeter.handshake().refusal() == Refusal::kOlderRelease) {
    context_.met_older(wanted_.node);
  }
  retry(greeter.why(), for_good);
}

void PeerLink::retry(const std::string& why, bool refused) {
  was_tried_ = true;
  const bool expected = !refused && context_.hooks.is_spare(wanted_.node);
  // Nodes that start together do not begin to listen at the same moment.
  constexpr Duration kStartTime = 5s;
  const bool early = !refused && context_.reactor.clock().mono() - made_at_ < kStartTime;
  if (!expected && !early && why != std::exchange(places_[at_].failure, why)) {
    log_warning(refused ? "peer refused" : "peer not reached",
                {{"node", wanted_.node}, {"address", address().to_string()}, {"why", why}});
  }
  at_ = (at_ + 1) % places_.size();
  if (++tried_ < places_.size()) return connect();
  tried_ = 0;
  const int64_t most = context_.options.max_retry_ms;
  if (refused) retry_ms_ = most;
  // From half of it on: nodes that lost each other together do not come back in step.
  const int64_t half = retry_ms_ / 2;
  const auto jitter = static_cast<int64_t>(context_.random.below(static_cast<uint64_t>(half) + 1));
  const bool seldom = expected && retry_ms_ == most && is_host_name(address().host);
  retry_ms_ = std::min(2 * retry_ms_, most);
  connect_after(half + jitter,
                seldom ? context_.reactor.clock().mono() + kSpareRetryTime : MonoTime());
}

// A spare is not dialled before `spare_due`. Meanwhile the timer looks whether it has joined
// through another member, because it may then soon be needed for a majority.
void PeerLink::connect_after(int64_t delay_ms, MonoTime spare_due) {
  context_.reactor.cancel(retry_timer_);
  retry_timer_ = context_.reactor.run_after(from_ms(delay_ms), [this, spare_due] {
    retry_timer_ = 0;
    const bool early = context_.reactor.clock().mono() < spare_due;
    if (!early || !context_.hooks.is_spare(wanted_.node)) return connect();
    connect_after(kSpareLookMs, spare_due);
  });
}

void PeerLink::adopt(Greeter& greeter) {
  const auto self = shared_from_this();
  if (meets_stranger(greeter.handshake().peer_cluster_identity())) {
    if (!conn_ && !greeter_ && dials()) retry(std::string(refusal_text(Refusal::kStranger)), true);
    return;
  }
  if (conn_) drop_conn("the other side connected anew");
  if (stopped_) return;
  context_.reactor.cancel(std::exchange(retry_timer_, 0));
  greeter_.reset();
  tried_ = 0;
  for (Place& place : places_) place.failure.clear();
  ++stats_.connects;
  refused_as_stranger_ = store_told_ = store_heard_ = false;
  was_tried_ = true;
  stranger_ = 0;
  cluster_identity_ = greeter.handshake().peer_cluster_identity();
  const LinkSession& session = greeter.handshake().session();
  store_ = {};
  conn_ = std::make_shared<PeerConn>(context_.reactor, greeter.take_conn(), session,
                                     context_.options, context_.conns, stats_, *this);
  log_info("peer up", {{"node", session.peer.node},
                       {"store", session.peer.store},
                       {"address", greeter.address().to_string()},
                       {"authenticated", session.authenticated}});
  const auto conn = conn_;
  tell_store();
  context_.hooks.on_link(session.peer, true);
  if (conn == conn_) conn->start(greeter.early());
  if (context_.store) flush();
}

bool PeerLink::meets_stranger(Identity identity) {
  if (!are_strangers(identity, context_.identity.cluster_identity)) return false;
  refused_as_stranger_ = true;
  stranger_ = identity;
  stranger_at_ = context_.reactor.clock().mono();
  return true;
}

Identity PeerLink::stranger() const {
  const Duration lately = 3 * from_ms(context_.options.max_retry_ms);
  return !conn_ && context_.reactor.clock().mono() - stranger_at_ < lately ? stranger_ : 0;
}

void PeerLink::own_store_changed() {
  store_told_ = false;
  if (!conn_) return;
  if (meets_stranger(cluster_identity_))
    return on_lost(std::string(refusal_text(Refusal::kStranger)));
  tell_store();
}

// Such a 0.3.0 would go on with old stores, and change their members. Once this node's deployment
// has been migrated, that peer follows it like an absent member.
bool PeerLink::is_unfinished(const StoreIs& store) const {
  if (readable_format() > StoreFormat::kOf03 || !context_.store) return false;
  const bool is_migrated =
      context_.store->format >= StoreFormat::kOf03 && context_.identity.cluster_identity != 0;
  return !is_migrated && store.has_data && store.format < StoreFormat::kOf03;
}

// No other message leaves before this one, because the peer judges them by it.
bool PeerLink::tell_store() {
  if (store_told_ || !context_.store || peer().store == 0) return true;
  StoreIs store = *context_.store;
  store.identity = context_.identity.cluster_identity;
  store.format = std::min(store.format, readable_format());
  store_told_ = conn_->send(encode_message({0, 0, context_.identity.self, peer(), store}));
  return store_told_;
}

void PeerLink::drop_conn(const std::string& why) {
  const Member peer = conn_->session().peer;
  conn_->close();
  conn_.reset();
  log_warning("peer down", {{"node", peer.node}, {"why", why}});
  context_.hooks.on_link(peer, false);
}

// --- what the connection says ---

void PeerLink::on_message(Message message) {
  if (const auto* store = std::get_if<StoreIs>(&message.body)) {
    if (meets_stranger(store->identity))
      return on_lost(std::string(refusal_text(Refusal::kStranger)));
    // A store that was empty when it connected has its data from this deployment.
    if (!std::exchange(store_heard_, true) && is_unfinished(*store)) {
      context_.met_older(wanted_.node);
      retry_ms_ = context_.options.max_retry_ms;
      return on_lost(std::string(refusal_text(Refusal::kOlderRelease)));
    }
    store_ = *store;
    if (store->identity != 0) cluster_identity_ = store->identity;
  }
  context_.hooks.on_message(std::move(message));
}

// Only now: a side that ends connections right behind the handshake is not dialled in a hurry.
void PeerLink::on_pong() { retry_ms_ = context_.options.min_retry_ms; }

void PeerLink::on_lost(const std::string& why) {
  const auto self = shared_from_this();
  drop_conn(why);
  if (!stopped_ && !conn_ && !greeter_ && dials()) retry(why, false);
}

// --- sending ---

SendResult PeerLink::send(const Message& message) {
  HF_ASSERT(message.to.node == wanted_.node || message.to == kCoordinatorMember);
  if (!conn_) return SendResult::kDown;
  if (message.to.store != 0 && message.to.store != peer().store) return SendResult::kOtherMember;
  return tell_store() && conn_->send(encode_message(message)) ? SendResult::kQueued
                                                              : SendResult::kFull;
}

void PeerLink::flush() {
  if (conn_) conn_->flush();
}

}  // namespace holdfast

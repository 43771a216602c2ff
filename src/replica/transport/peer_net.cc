// See peer_net.h.
#include "replica/transport/peer_net.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "base/assert.h"
#include "base/log.h"

namespace holdfast {
namespace {

Handshake::Nonce kernel_nonce() {
  Handshake::Nonce nonce;
  secure_bytes(nonce.data(), nonce.size());
  return nonce;
}

bool among(const std::vector<Address>& addresses, const Address& address) {
  return std::ranges::any_of(addresses, [text = address.to_string()](const Address& each) {
    return each.to_string() == text;
  });
}

}  // namespace

PeerNet::PeerNet(Reactor& reactor, Net& net, Random& random, LinkIdentity identity,
                 const PeerOptions& options, PeerHooks hooks,
                 std::function<Handshake::Nonce()> nonce)
    : context_{reactor,
               net,
               random,
               std::move(identity),
               options,
               std::move(hooks),
               nonce ? std::move(nonce) : kernel_nonce,
               PeerConnShared(kReadBufferBytes)} {}

PeerNet::~PeerNet() {
  lifetime_.end();
  for (const auto& [node, link] : links_) link->stop();
}

// --- who is known ---

void PeerNet::set_peer(NodeId node, std::vector<Address> addresses, StoreId store, Dial dial) {
  if (node == context_.identity.self.node) return;
  const auto found = links_.find(node);
  if (found != links_.end()) {
    PeerLink& link = *found->second;
    const bool stays =
        link.dial() == Dial::kThey || (link.dial() == dial && among(addresses, link.address()));
    if (stays && link.wanted().store == store) return link.learn(std::move(addresses), dial);
    remove_peer(node);
  }
  const auto link =
      std::make_shared<PeerLink>(context_, Member{node, store}, std::move(addresses), dial);
  links_[node] = link;
  link->start();
}

void PeerNet::set_cluster_identity(Identity identity) {
  if (std::exchange(context_.identity.cluster_identity, identity) != identity) own_store_changed();
}

void PeerNet::tell_of_store(const StoreIs& store) {
  if (std::exchange(context_.store, store) != store) own_store_changed();
}

void PeerNet::own_store_changed() {
  for (const auto& [node, link] : std::map(links_)) {
    link->own_store_changed();
    unflushed_.push_back(link);
  }
  flush_later();
}

void PeerNet::hurry(NodeId node) {
  const auto found = links_.find(node);
  if (found != links_.end()) found->second->hurry();
}

void PeerNet::remove_peer(NodeId node) {
  const auto found = links_.find(node);
  if (found == links_.end()) return;
  const auto link = found->second;
  links_.erase(found);
  const bool was_up = link->up();
  const Member peer = was_up ? link->peer() : Member{};
  link->stop();
  if (was_up) context_.hooks.on_link(peer, false);
}

const PeerLink* PeerNet::link(NodeId node) const {
  const auto found = links_.find(node);
  return found == links_.end() ? nullptr : found->second.get();
}

std::vector<NodeId> PeerNet::nodes() const {
  return links_ | std::views::keys | std::ranges::to<std::vector>();
}

std::vector<Problem> PeerNet::problems() const {
  const auto [node, met_at] = context_.older;
  const Duration lately = 3 * from_ms(context_.options.max_retry_ms);
  if (node == 0 || context_.reactor.clock().mono() - met_at >= lately) return {};
  return {{"older-release", "node " + std::to_string(node) + " is refused: " +
                                std::string(refusal_text(Refusal::kOlderRelease))}};
}

// --- being dialled ---

Status PeerNet::listen(const Address& address) {
  auto listener =
      context_.net.listen(address, {.for_nodes = true},
                          [this](std::unique_ptr<Conn> conn) { accepted(std::move(conn)); });
  if (!listener.ok()) return listener.status();
  listener_ = std::move(listener.value());
  return {};
}

// A node that connects anew has ended its old connection. Only if that goes on, there are two.
std::optional<Handshake::Refused> PeerNet::judge(const Member& from) const {
  const auto found = links_.find(from.node);
  if (found == links_.end()) {
    if (accepts_unknown_) return {};
    return Handshake::Refused{Refusal::kUnknownNode};
  }
  const PeerLink& link = *found->second;
  const StoreId wanted = link.wanted().store;
  if (wanted != 0 && wanted != from.store) return Handshake::Refused{Refusal::kChangedStore};
  if (!link.hears()) return {};
  return Handshake::Refused{Refusal::kNumberInUse, link.remote().to_string()};
}

void PeerNet::accepted(std::unique_ptr<Conn> conn) {
  if (greeters_.size() >= kMaxGreeters) greeters_.pop_front();
  auto handshake = Handshake::accept(
      context_.identity, [this](const Member& from) { return judge(from); }, context_.nonce());
  greeters_.push_back(std::make_shared<Greeter>(context_.reactor, std::move(conn),
                                                std::move(handshake), context_.options.handshake_ms,
                                                [this](Greeter& greeter) { greeted(greeter); }));
  greeters_.back()->start();
}

void PeerNet::greeted(Greeter& greeter) {
  const auto kept = greeter.shared_from_this();
  greeters_.remove(kept);
  if (!greeter.ok()) return say_refused(greeter);
  const NodeId node = greeter.handshake().peer().node;
  if (accepts_unknown_ && !links_.contains(node)) set_peer(node, greeter.address(), 0, Dial::kThey);
  // It may have been removed since its Hello.
  const auto found = links_.find(node);
  if (found != links_.end()) std::shared_ptr<PeerLink>(found->second)->adopt(greeter);
}

void PeerNet::say_refused(const Greeter& greeter) {
  const Member peer = greeter.handshake().peer();
  if (greeter.refused() && greeter.handshake().refusal() == Refusal::kOlderRelease) {
    context_.met_older(peer.node);
  }
  const std::string what = greeter.address().host + ' ' + std::to_string(peer.node) + greeter.why();
  if (!refusals_.may_say(what, context_.reactor.clock().mono())) return;
  log_warning("incoming peer refused", {{"node", peer.node},
                                        {"store", peer.store},
                                        {"address", greeter.address().to_string()},
                                        {"why", greeter.why()}});
}

// --- sending ---

SendResult PeerNet::send_to(NodeId node, const Message& message) {
  const Member self = context_.identity.self;
  HF_ASSERT(message.from == self || message.from == kCoordinatorMember);
  HF_ASSERT(message.to.node == node || message.to == kCoordinatorMember);
  if (context_.options.watch) context_.options.watch(message);
  if (node == self.node) {
    if (message.to.store != 0 && message.to.store != self.store) return SendResult::kOtherMember;
    Message own = message;
    if (own.to != kCoordinatorMember) own.to = self;
    context_.reactor.post(lifetime_.guard(
        [this, own = std::move(own)]() mutable { context_.hooks.on_message(std::move(own)); }));
    return SendResult::kQueued;
  }
  const auto found = links_.find(node);
  if (found == links_.end()) return SendResult::kDown;
  const auto& link = found->second;
  const SendResult result = link->send(message);
  if (result != SendResult::kQueued) return result;
  if (std::find(unflushed_.begin(), unflushed_.end(), link) == unflushed_.end()) {
    unflushed_.push_back(link);
    flush_later();
  }
  return result;
}

void PeerNet::flush_later() {
  if (std::exchange(flush_posted_, true)) return;
  context_.reactor.post(lifetime_.guard([this] {
    flush_posted_ = false;
    flush();
  }));
}

void PeerNet::say_busy() {
  const Member self = context_.identity.self;
  const Payload busy = encode_message({0, busy_epoch_.load(), self, {}, Busy{self.node}});
  const std::lock_guard lock(context_.conns.sending);
  for (PeerConn* conn : context_.conns.open) conn->say_busy(busy);
}

void PeerNet::flush() {
  flushing_.swap(unflushed_);
  for (const auto& link : flushing_) link->flush();
  flushing_.clear();
}

}  // namespace holdfast

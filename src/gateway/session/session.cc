// See session.h: the client's input and its end, and what happens to it between requests.
#include "gateway/session/session.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/mutant.h"
#include "base/recycle.h"
#include "gateway/gateway.h"
#include "resp/call.h"
#include "resp/protocol/append_command.h"

namespace holdfast {
namespace {

GatewayPort port_of(const Conn& conn, const Options& options) {
  if (options.gateway_read_port == 0 && options.sentinel_port == 0) return GatewayPort::kData;
  const uint16_t port = conn.local().port;
  if (port != 0 && port == options.gateway_read_port) return GatewayPort::kRead;
  return port != 0 && port == options.sentinel_port ? GatewayPort::kSentinel : GatewayPort::kData;
}

}  // namespace

GatewaySession::GatewaySession(Gateway& its_gateway, uint64_t id, std::unique_ptr<Conn> conn)
    : FrontClient(its_gateway.front(), its_gateway.clients(), id, std::move(conn)),
      gateway(its_gateway),
      nodes(its_gateway.nodes()),
      port(port_of(this->conn(), nodes.options())),
      fanouts(nodes, replies, delivery, its_gateway.random(), reply),
      direct(*this, nodes, its_gateway.plans(), links, delivery, forwarder) {}

GatewaySession::~GatewaySession() { steps.abandon(); }

ClientFacts GatewaySession::facts() const {
  const QueuedTransaction::Queue& queue = transaction.queue();
  ClientFacts facts = common_facts(is_blocked(), false);
  if (links.has_user()) facts.user = links.user();
  if (in_multi) facts.queued = queue.count + std::ssize(queue.own);
  facts.queued_bytes = queue.bytes.size();
  facts.memory = sizeof *this + buffer_memory() + state_memory() + budget.bytes();
  return facts;
}

FrontClient::Greeting GatewaySession::greeting() const {
  if (port == GatewayPort::kSentinel) return {"sentinel", {}};
  return {"standalone", port == GatewayPort::kRead ? "replica" : "master"};
}

size_t GatewaySession::state_memory() const {
  return replies.memory() + direct.memory() + transaction.queue().bytes.capacity() +
         transaction.queue().own_bytes + (subscriber != nullptr ? subscriber->memory() : 0);
}

// --- input ---

// Input is read ahead only if the wait may have no end: to notice that the client has left, or
// because it sends all before it reads. Otherwise it stays in the socket.
bool GatewaySession::has_room() const {
  constexpr size_t kMostAheadBytes = 1 << 20;
  if (closing() || may_run()) return true;
  const bool reads_ahead = waits_for_readers() || waits_for_others();
  return query_buffer_bytes() < (reads_ahead ? kMostAheadBytes : Clients::kReadBufferBytes);
}

bool GatewaySession::is_idle() const {
  return is_answered() && !subscribed() && !monitor && !steps.is_waiting();
}

size_t GatewaySession::process(std::string_view input) {
  const size_t used = run_requests(input);
  replies.pay_queued();
  return used;
}

size_t GatewaySession::run_requests(std::string_view input) {
  std::vector<std::string_view>& args = gateway.args();
  delivery.set_time(nodes.clock().mono());
  last_active_ms_ = nodes.clock().wall_ms();
  parser_.forget_inline();
  size_t used = 0;
  if (steps.is_waiting() || is_recovering_) {
    input_behind_ = {};
    if (is_recovering_) steps_bytes_ = 0;
    if (!(steps.is_waiting() ? steps.go_on() : steps.begin(recover()))) return 0;
    used = steps_bytes_;
    end_request(used);
  }
  while (may_run()) {
    recycle(args);
    size_t at = used;
    const ParserLimits limits{nodes.options().resp_max_bulk_bytes,
                              !front.access().needs_auth(*this)};
    const RequestParser::Outcome outcome = parser_.parse(input, &at, &args, limits);
    if (outcome == RequestParser::Outcome::kIncomplete) return at;
    const bool is_error = outcome == RequestParser::Outcome::kError;
    const bool may_be_direct = !is_error && port == GatewayPort::kData && gateway.is_ready();
    Server* node = may_be_direct ? gateway.own_node : nullptr;
    if (const size_t bytes = direct.run(node, input.substr(used), args); bytes > 0) {
      parser_.forget_inline();
      blocks_ = false;
      used += bytes;
      end_request(0);
      continue;
    }
    if (!direct.idle()) {  // G10
      held_ = true;
      break;
    }
    if (is_error) {
      if (!delivery.is_alone()) break;  // What stands before it is answered first.
      log_debug("protocol error", {{"client", id()}, {"error", parser_.error()}});
      replies.error("ERR " + parser_.error());
      close_after_reply();
      return input.size();
    }
    input_behind_ = {input.data() + at, input.size() - at};
    const bool ended = execute(args, input.substr(used, at - used));
    if (input[used] != '*') parser_.forget_inline();
    if (!ended) {
      steps_bytes_ = at - used;
      break;
    }
    end_request(at - std::exchange(used, at));
  }
  parser_.reset();
  return used;
}

inline void GatewaySession::end_request(size_t bytes) {
  if (ends_) close_when_answered();
  end_command(last_command);
  delivery.count_request(bytes);
  if (output.unsent_bytes() >= ClientMemory::kBehindBytes) on_behind();
  if (std::exchange(adds_to_flood_, false)) wait_for_subscribers();
}

void GatewaySession::on_landed() {
  if (delivery.waits_for_retry()) gateway.retry_later(*this);
  if (ends_ || input_ended()) close_if_due();
}

// The replies that a client is not ready for stay at their nodes, which then treat it as they treat
// their own slow readers.
void GatewaySession::on_behind() {
  wait_for_itself();
  if (waits_for_itself()) links.want_read(false);
  update_reading();
}

void GatewaySession::end_wait() {
  links.want_read(true);
  FrontClient::end_wait();
}

void GatewaySession::release() {
  if (std::exchange(held_, false) && !closing()) resume_soon();
}

// --- direct requests ---

bool GatewaySession::gains_by_prefetch() const { return direct.is_usual() && gateway.is_ready(); }

void GatewaySession::prefetch(int pass, std::string_view input) {
  if (gateway.own_node != nullptr) direct.prefetch(*gateway.own_node, pass, input);
}

void GatewaySession::on_released() {
  direct.release();
  if (!direct.idle()) return;
  release();
  if (ends_) close_if_due();
}

void GatewaySession::take_back() {
  if (!direct.take_back()) return;
  if (is_told_invalid_) tell_invalid(OwnLinks::kForgetAll);  // Some may stand among the replies.
  is_recovering_ = true;
  held_ = false;
  flush_soon();
  resume_soon();
}

Async<> GatewaySession::recover() {
  Seq lasted = direct.last_write();
  if (lasted != 0 && !mutant(Mutant::kTrustDeposedLog)) {
    const std::string epoch = std::to_string(direct.epoch()), seq = std::to_string(lasted);
    const std::string answer = co_await ask(encode_command({"GATEWAY", "LASTED", epoch, seq}), {});
    if (!answer.starts_with(':')) co_return delivery.close_unknown(error_in(answer));
    lasted = mutant(Mutant::kRepeatDirect) ? 0 : leading_number(answer.substr(1));
  }
  const std::vector<Direct::Lost> lost = direct.settle(lasted);
  for (const Direct::Lost& each : lost) {
    if (each.held_node) {
      replies.error(delivery.blame_for_hold(each.command, false));
    } else {
      ++nodes.context.stats.retries;
      co_await run(each.words);
    }
  }
  is_recovering_ = false;
}

// --- commands that wait for others ---

bool GatewaySession::waits_for_others() const {
  if (subscribed() || monitor) return true;
  if (blocks_ && delivery.waits_for_retry()) return true;  // A pop after a failover is too late.
  if (steps.is_waiting()) return steps.unblock != nullptr || subscriber != nullptr;
  if (!is_blocked()) return false;
  const NodeCall& call = *replies.first();
  return call.pace != Pace::kCalledOff ||
         (call.backend->connected() && !call.backend->has_features());
}

// A pop that need not wait is answered, as at a server. Any further input tells its node not to
// wait.
void GatewaySession::input_ends() {
  if (steps.is_waiting() || !is_blocked()) return;
  NodeCall& call = *replies.first();
  if (call.backend == nullptr || !nodes.are_holdfast() || last_command->on_device()) return;
  if (std::exchange(call.pace, Pace::kCalledOff) != Pace::kCalledOff) {
    call.backend->ask(encode_command({"GATEWAY", "FEATURES"}), {});
  }
}

// A wait at a node is ended there, because the node may be answering it at this moment.
void GatewaySession::unblock(bool with_error, const std::function<void(bool)>& done) {
  const NodeCall* call = is_blocked() && !steps.is_waiting() ? replies.first() : nullptr;
  if (call != nullptr && call->fanout != nullptr) {
    const auto part = std::ranges::find(call->fanout->parts, false, &NodeCall::done);
    call = part == call->fanout->parts.end() ? nullptr : *part;
  }
  if (call == nullptr || call->backend == nullptr || call->backend->client_id().empty()) {
    const bool ended = steps.unblock && steps.unblock(with_error);
    return gateway.post([done, ended] { done(ended); });
  }
  const std::string_view how = with_error ? "ERROR" : "TIMEOUT";
  nodes.own_link(nodes.topology.node(call->backend->address()))
      .ask(encode_command({"CLIENT", "UNBLOCK", call->backend->client_id(), how}),
           [done](std::string_view answer) { done(answer.starts_with(":1")); });
}

// --- the client's user ---

// The user "default" and shared users are checked here. For any other, the handler fails without a
// reply, and is run again when `login` has a node's verdict.
bool GatewaySession::log_in(Call& call, std::string_view name, std::string_view password) {
  const bool known = front.access().acl().find(name) != nullptr;
  if (known && !front.log_in(call, name, password)) return false;
  if (known && nodes.options().resp_shared_users && front.access().shared().users.contains(name) &&
      !user->no_password() && user->accepts(password)) {
    gateway.learn_password(name, password);
  }
  if (known && !(default_is_named && name == "default")) {
    if (name == "default") name = password = {};
  } else if (!login) {
    login = Login{std::string(name), std::string(password)};
    return false;
  } else if (login->verdict.starts_with('-')) {
    call.fail(error_in(login->verdict));
    return false;
  } else {
    authenticated = true;
    user = &front.access().unrestricted_user();
    front.access().logins().begin(*this, name, password);
  }
  links.set_user(name, password);
  return true;
}

// Without the key, a client whose password no longer works could not follow a failover.
void GatewaySession::users_changed() {
  const SharedState& shared = front.access().shared();
  if (!links.has_user() || !nodes.options().resp_shared_users ||
      !shared.users.contains(links.user())) {
    return;
  }
  AclUser* now = front.access().acl().find(links.user());
  if (now == nullptr ||
      (shared.key.empty() && !(now->enabled() && now->accepts(links.password())))) {
    return lose_user();
  }
  if (authenticated) user = now;
}

// The command at hand may be the ACL DELUSER itself, which gets its reply.
void GatewaySession::lose_user() {
  const bool administers =
      steps.is_waiting() && !blocks_ && last_command->has(kAdmin) && whole_copy == nullptr;
  if (!administers) return FrontClient::lose_user();
  close_when_answered();
}

void GatewaySession::reset() {
  links.set_user({}, {});
  links.drop_all();
  subscriber.reset();
}

// --- what nodes tell without being asked ---

bool GatewaySession::can_redirect_to(uint64_t other) const {
  return gateway.session(other) != nullptr || other == redirects_to;
}

void GatewaySession::on_push(std::string_view frame, uint64_t behind) {
  constexpr uint64_t kGatewayMask = (uint64_t{1} << kGatewayBits) - 1;
  if (frame.starts_with('+') && monitor) replies.push_behind_replies(frame);
  if (!frame.starts_with('>') || tracking == nullptr) return;
  const uint64_t to = tracking->redirect;
  if (to == 0) {
    if (protocol() == 3) replies.push_behind_replies(frame, behind);
  } else if ((to & kGatewayMask) != (id() & kGatewayMask)) {
    const std::string digits = std::to_string(to);
    const std::string_view words[] = {"invalidate", digits, frame};
    gateway.others().tell(to & kGatewayMask, words);
  } else if (GatewaySession* other = gateway.session(to)) {
    other->tell_invalid(frame);
  } else {
    tracking->redirect_broken = true;
    if (protocol() != 3) return;
    replies.push_behind_replies(">2\r\n$21\r\ntracking-redir-broken\r\n:" + std::to_string(to) +
                                "\r\n");
  }
}

// RESP2 has no pushes, so there it is a message, for a client that listens to messages.
void GatewaySession::tell_invalid(std::string_view frame) {
  constexpr std::string_view kInvalidate = ">2\r\n$10\r\ninvalidate\r\n";
  if (!frame.starts_with(kInvalidate)) return;
  is_told_invalid_ = true;
  if (protocol() == 3) return replies.push_behind_replies(frame);
  if (!subscribed()) return;
  const std::string_view keys =
      frame == OwnLinks::kForgetAll ? "$-1\r\n" : frame.substr(kInvalidate.size());
  replies.push_behind_replies("*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n" +
                              std::string(keys));
}

void GatewaySession::on_link_settled() {
  if (links.confirming) resume_soon();
}

void GatewaySession::topology_changed() {
  links.forget_caches();  // What changes at another node is not told by the one that was asked.
  links.listen_everywhere();
  if (subscriber != nullptr) subscriber->look();
}

// Invalidations between gateways may have been lost.
void GatewaySession::hub_changed() {
  if (hears_other_gateways) tell_invalid(OwnLinks::kForgetAll);
  if (tracking != nullptr && tracking->redirect != 0 && !gateway.session(tracking->redirect)) {
    links.forget_caches();
  }
}

void GatewaySession::every_100ms() {
  if (!links.confirming) links.listen_everywhere();
  if (is_idle()) links.drop_idle(nodes.clock().mono());
  if (subscriber != nullptr) subscriber->look();
  if (steps.is_waiting() && may_run()) resume_soon();  // It may be waiting for a time.
  if (input_ended()) close_if_due();
}

// --- closing ---

// No command is left without its answer, or with an unknown outcome.
void GatewaySession::close_when_answered() {
  ends_ = true;
  if (steps.is_waiting()) return;
  delivery.run_alone();
  if (!direct.idle() && !is_recovering_) held_ = true;
  close_if_due();
}

void GatewaySession::close_if_due() {
  if (ends_ && !steps.is_waiting() && is_answered()) close_after_reply();
  if (input_ended() && waits_for_others()) close_now("the client closed the connection");
}

}  // namespace holdfast

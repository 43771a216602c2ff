// See backend.h.
#include "gateway/nodes/backend.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/recycle.h"
#include "resp/protocol/append_command.h"

namespace holdfast {
namespace {

constexpr std::string_view kAskingFirst = "*1\r\n$6\r\nASKING\r\n";

}  // namespace

bool BackendContext::is_in_single_server() const {
  return options.mode == Mode::kStandalone && options.replication == Replication::kNone;
}

BackendContext::BackendContext(Reactor& reactor_in, Net& net_in, const Options& options_in)
    : reactor(reactor_in), net(net_in), options(options_in) {}
BackendContext::~BackendContext() = default;

NodeLink& BackendContext::link_to(const std::string& address) {
  std::unique_ptr<NodeLink>& link = links[address];
  if (link == nullptr) link = std::make_unique<NodeLink>(*this, address);
  return *link;
}

std::string encode_command(std::initializer_list<std::string_view> words) {
  std::string bytes;
  append_command(&bytes, words);
  return bytes;
}

Backend::Backend(BackendContext& context, const std::string& address, BackendOptions options)
    : context_(context), link_(context.link_to(address)), options_(std::move(options)) {
  self_ = context_.backends.insert(context_.backends.end(), this);
}

Backend::~Backend() {
  context_.backends.erase(self_);
  if (flush_pending_) std::erase(context_.unflushed, this);
  drop_conn();
  while (NodeCall* call = pop()) {
    if (call->sink != nullptr && call->sink != this) {
      call->backend = nullptr;  // its owner goes too, and frees it
    } else {
      context_.calls.give_back(call);
    }
  }
}

void Backend::connect() {
  since_ = context_.reactor.clock().mono();
  state_ = State::kWaiting;
  greeting_.reset();
  link_.connect(*this, options_.own_socket || !context_.holdfast);
}

void Backend::take_conn(std::unique_ptr<Conn> conn, bool is_stream) {
  HF_ASSERT(state_ == State::kWaiting);
  state_ = State::kConnecting;
  since_ = context_.reactor.clock().mono();
  is_stream_ = is_stream;
  conn_ = std::move(conn);
  if (conn_ == nullptr) {
    since_ -= 2 * NodeLink::kConnectTime;
    return;
  }
  conn_->set_handler(this);
  if (is_stream) on_writable();
}

void Backend::drop_conn() {
  if (state_ == State::kWaiting) link_.cancel(*this);
  conn_.reset();
  framer_ = {};
  kept_.clear();
  write_wanted_ = false;
}

bool Backend::may_try_other_login() const {
  // A Redis before version 6 knows no user names, and says so in other words.
  const bool is_refused = refusal_.starts_with("-WRONGPASS") ||
                          (refusal_.starts_with("-ERR") && greeting_.is_as_gateway());
  return state_ == State::kGreeting && is_refused && greeting_.has_other_login();
}

void Backend::ask(std::string_view bytes, Done done, bool blocks) {
  NodeCall& call = *context_.calls.take();
  if (blocks) call.pace = Pace::kBlocks;
  call.sink = this;
  call.started_at = context_.reactor.clock().mono();
  asked_.push_back(std::move(done));
  send(call, bytes, false);
  --context_.stats.forwarded;
}

void Backend::on_reply(NodeCall& call, std::string_view piece, bool done) {
  call.reply.append(piece);
  if (!done) return;
  const std::string reply = std::move(call.reply);
  context_.calls.give_back(&call);
  const Done asked = std::move(asked_.front());
  asked_.pop_front();
  if (asked) asked(reply);
}

void Backend::on_lost(NodeCall& call) {
  call.reply.clear();
  on_reply(call, {}, true);
}

void Backend::mute() {
  options_.on_push = [](std::string_view, uint64_t) {};
  options_.on_ready = options_.on_break = nullptr;
  options_.client = nullptr;
  std::ranges::fill(asked_, nullptr);
}

void Backend::want_read(bool on) {
  if (on == reads_) return;
  count_queued(unanswered_bytes_, on);
  if (!connected()) return;
  since_ = context_.reactor.clock().mono();
  conn_->want_read(on);
}

// The requests of a client that does not read must not keep those of others from their node.
void Backend::count_queued(uint64_t bytes, bool reads) {
  link_.queued_bytes += (reads ? bytes : 0) - (reads_ ? unanswered_bytes_ : 0);
  unanswered_bytes_ = bytes;
  reads_ = reads;
  if (link_.throttled.empty() || link_.queued_bytes > context_.queue_limit / 2) return;
  context_.on_relief(std::exchange(link_.throttled, {}));
}

// HELLO, unlike PING, is allowed to every user.
void Backend::probe() {
  if (!options_.takes_probes || !connected() || first_ != nullptr || !reads_) return;
  ask(encode_command({"HELLO"}), {});
  probing_ = true;
}

void Backend::meet_again() {
  if (!connected() || !context_.holdfast || first_ != nullptr) return;
  const std::string nonce = std::to_string(++context_.nonce);
  ask(context_.deployment.request(nonce), [this, nonce](std::string_view reply) {
    if (reply.starts_with('+')) context_.deployment.meet(address(), nonce, reply);
  });
}

void Backend::change_protocol(int protocol) {
  options_.protocol = protocol;
  if (!closed()) ask(encode_command({"HELLO", std::to_string(protocol)}), {});
}

void Backend::client_renamed() {
  if (is_stream_ && state_ >= State::kGreeting) send_plain(introduction_of(*options_.client));
}

// A node that was too busy for a script gets it again with the next command that names it.
void Backend::load_scripts(const NodeCall& call) {
  constexpr size_t kMaxOfLink = 10'000, kMaxOwn = 100;
  if (link_.scripts.size() > kMaxOfLink) link_.scripts.clear();
  if (scripts_.size() > kMaxOwn) scripts_.clear();
  for (const auto& script : call.scripts) {
    const uint64_t serial = script->serial;
    if (link_.has_script(serial) || std::ranges::contains(scripts_, serial)) continue;
    scripts_.push_back(serial);
    ask(encode_command({"SCRIPT", "LOAD", script->text}), [this, serial](std::string_view reply) {
      if (reply.starts_with('$') && is_stream_) link_.scripts.insert(serial);
      if (!reply.starts_with('$') && !reply.starts_with("-NOPERM")) std::erase(scripts_, serial);
    });
  }
}

void Backend::send(NodeCall& call, std::string_view bytes, bool asking, std::string_view head) {
  HF_ASSERT(call.backend == nullptr);
  if (!call.scripts.empty()) load_scripts(call);
  if (state_ == State::kClosed) connect();
  if (first_ == nullptr && state_ == State::kReady) {
    since_ = call.attempts == 0 ? call.started_at : context_.reactor.clock().mono();
  }
  call.preludes_left = call.preludes;
  call.prelude_errors.clear();
  call.prefix_unknown = false;
  may_watch = may_watch || call.watching == Watching::kBegins;
  call.wire.assign(tail_).append(head);
  tail_.clear();
  if (call.caching != Caching::kUnsaid && call.number == 0) {
    append_command(&call.wire, {"CLIENT", "CACHING", call.caching == Caching::kYes ? "YES" : "NO"});
    ++call.preludes_left;
  }
  if (asking) {
    call.wire.append(kAskingFirst);
    ++call.preludes_left;
  }
  call.head_bytes = call.wire.size();
  call.wire.append(bytes);
  count_queued(unanswered_bytes_ + call.wire.size(), reads_);
  if (unsent_ == nullptr) unsent_ = &call;
  call.backend = this;
  call.refused = RefusalKind::kNone;
  call.next_of_backend = nullptr;
  (last_ == nullptr ? first_ : last_->next_of_backend) = &call;
  last_ = &call;
  ++unanswered_;
  ++context_.stats.forwarded;
  flush_soon();
}

void Backend::send_plain(std::string_view bytes) {
  if (state_ == State::kClosed) connect();
  tail_.append(bytes);
  flush_soon();
}

void Backend::flush_soon() {
  if (flush_pending_) return;
  flush_pending_ = true;
  context_.unflushed.push_back(this);
}

void Backend::flush() {
  flush_pending_ = false;
  if (state_ != State::kReady) return;
  constexpr size_t kMaxParts = 256;  // in one system call
  iovec parts[kMaxParts];
  bool full = false;
  while (!full && (unsent_ != nullptr || !tail_.empty())) {
    size_t count = 0;
    for (NodeCall* call = unsent_; call && count < kMaxParts; call = call->next_of_backend) {
      const size_t skipped = count == 0 ? sent_ : 0;
      parts[count++] = {call->wire.data() + skipped, call->wire.size() - skipped};
    }
    if (count == 0) parts[count++] = {tail_.data(), tail_.size()};
    const IoResult result = conn_->writev(std::span(parts, count));
    if (result.kind == IoResult::kClosed) return close("the node closed the connection");
    full = result.kind == IoResult::kWouldBlock;
    if (!full) advance(result.bytes);
  }
  if (full != write_wanted_) {
    write_wanted_ = full;
    conn_->want_write(full);
  }
}

void Backend::advance(size_t bytes) {
  context_.stats.backend_output_bytes += bytes;
  if (unsent_ == nullptr) {
    tail_.erase(0, bytes);
    return;
  }
  for (sent_ += bytes; unsent_ && sent_ >= unsent_->wire.size();
       unsent_ = unsent_->next_of_backend) {
    sent_ -= unsent_->wire.size();
  }
}

void Backend::on_writable() {
  if (state_ == State::kConnecting) {
    state_ = State::kGreeting;
    greeting_.write(is_stream_);
  }
  if (state_ == State::kGreeting) {
    send_greeting();
  } else {
    flush_soon();
  }
}

void Backend::send_greeting() {
  if (!greeting_.send(*conn_)) return close("the node closed the connection");
  const bool full = !greeting_.is_sent();
  if (full != write_wanted_) {
    write_wanted_ = full;
    conn_->want_write(full);
  }
}

void Backend::greeted() {
  state_ = State::kReady;
  greeting_.forget_logins();
  if (is_stream_ && is_admitted()) link_.has_admitted = true;
  if (!reads_) conn_->want_read(false);
  since_ = context_.reactor.clock().mono();
  not_before_ = {};
  suspected_ = false;
  log_debug("connected", {{"node", address()}, {"protocol", options_.protocol}});
  if (options_.on_ready) options_.on_ready();
  flush_soon();
}

bool Backend::take_greeting(std::string_view piece, bool done) {
  const bool failed = framer_.kind() == '-';
  if (failed && greeting_.needs_success()) return take_refusal(piece, done);
  if (!greeting_.take(piece, done, failed)) return false;
  if (greeting_.is_answered()) greeted();
  return true;
}

bool Backend::take_refusal(std::string_view piece, bool done) {
  kept_.append(piece);
  if (!done) return true;
  refusal_ = kept_.substr(0, kept_.find('\r'));
  if (may_try_other_login()) {
    return false;  // close() connects again
  }
  if (!options_.answers_refusal && context_.logged.may_say(address() + refusal_, since_)) {
    log_warning("a node refuses this gateway", {{"node", address()}, {"reason", refusal_}});
  }
  return false;
}

void Backend::on_readable() {
  for (size_t i = 0; i < kReadsPerTurn && (reads_ || !connected()); ++i) {
    char* buffer = context_.read_buffer.get();
    const IoResult result = conn_->read(buffer, BackendContext::kReadBufferBytes);
    if (result.kind == IoResult::kWouldBlock) return;
    if (result.kind == IoResult::kClosed) return close("the node closed the connection");
    context_.stats.backend_input_bytes += result.bytes;
    heard_at_ = since_ = context_.reactor.clock().mono();
    suspected_ = false;
    probing_ = false;
    if (!take({buffer, result.bytes}, since_)) {
      return close(state_ == State::kGreeting ? "its greeting has failed"
                                              : "what came is no answer");
    }
    if (result.bytes < BackendContext::kReadBufferBytes) return;
  }
}

bool Backend::take(std::string_view bytes, MonoTime now) {
  while (!bytes.empty()) {
    size_t used = 0;
    const ReplyFramer::Outcome outcome = framer_.feed(bytes, &used);
    if (outcome == ReplyFramer::Outcome::kError) return false;
    const bool done = outcome == ReplyFramer::Outcome::kDone;
    const std::string_view piece = bytes.substr(0, used);
    bytes.remove_prefix(used);
    const bool monitored =
        first_ == nullptr && connected() && framer_.kind() == '+' && options_.on_push;
    if (framer_.kind() == '>' || monitored) {
      if (!options_.on_push) continue;
      kept_.append(piece);
      if (done) options_.on_push(std::exchange(kept_, {}), answered_sequence_);
    } else if (state_ == State::kGreeting) {
      if (!take_greeting(piece, done)) return false;
    } else if (first_ == nullptr) {
      if (framer_.kind() != '-' || !take_refusal(piece, done)) return false;
    } else if (first_->preludes_left > 0) {
      take_prelude(*first_, piece, done);
    } else {
      const NodeCall* const early = first_ == unsent_ ? first_ : nullptr;
      take_piece(*first_, piece, done, now);
      // A node that refuses a command from its first bytes ends the connection.
      if (early != nullptr && early != first_) return false;
    }
  }
  return true;
}

NodeCall* Backend::pop() {
  NodeCall* call = first_;
  if (call == nullptr) return nullptr;
  HF_ASSERT(call->backend == this && unanswered_ > 0);
  first_ = call->next_of_backend;
  if (first_ == nullptr) last_ = nullptr;
  count_queued(unanswered_bytes_ - call->wire.size(), reads_);
  if (call == unsent_) unsent_ = first_;
  call->backend = nullptr;
  --unanswered_;
  return call;
}

void Backend::take_prelude(NodeCall& call, std::string_view piece, bool done) {
  if (framer_.kind() == '-' && kept_.size() < kMaxErrorBytes) kept_.append(piece);
  if (!done || take_unknown_prefix(call)) return;
  if (framer_.kind() == '-') {
    call.prelude_errors.emplace_back(call.preludes_left, error_in(kept_));
  }
  kept_.clear();
  --call.preludes_left;
}

// A prefix has no reply, except from a server that does not know it. True: the error at hand is
// such a reply, and the one that the call waits for is still to come.
bool Backend::take_unknown_prefix(NodeCall& call) {
  const std::string_view error = error_in(kept_);
  if (call.runs == CallScripts::kUnmarked || !error.starts_with(kUnknownPrefix) ||
      error == kUnknownPrefix)
    return false;
  const std::string_view name = error.substr(kUnknownPrefix.size() + 1);  // no quote
  if (!name.starts_with("TAG") && !name.starts_with("BEFORE") && !name.starts_with("WITHIN")) {
    return false;
  }
  call.prefix_unknown = true;
  call.number = 0;
  kept_.clear();
  return true;
}

// An error is looked at before anybody sees it. True: the call was refused, and is over here.
bool Backend::take_error(NodeCall& call) {
  std::string_view line = error_in(kept_);
  if (call.runs == CallScripts::kUnmarked && !is_refusal_of_redis(line)) return false;
  if (line.starts_with(kRan)) {  // G5
    call.error = CallError::kAfterRun;
    kept_.erase(1, kRan.size());
    return false;
  }
  NodeRefusal refusal = classify_refusal(line);
  // The reason for a discarded transaction came when a command was queued, or comes with EXEC.
  if (line.starts_with("EXECABORT Transaction discarded")) {
    const size_t colon = line.find(": ");
    std::string_view reason = colon == std::string_view::npos ? line : line.substr(colon + 2);
    if (!call.prelude_errors.empty()) reason = call.prelude_errors.front().second;
    refusal = classify_refusal(reason);
    if (refusal.kind != RefusalKind::kNone) line = reason;
  }
  if (refusal.kind == RefusalKind::kNone && call.lost() && refused_this_time(line)) {
    refusal.kind = RefusalKind::kLater;
  }
  if (refusal.kind == RefusalKind::kNone) return false;
  if (refusal.kind == RefusalKind::kAsk && call.preludes > 0) refusal.kind = RefusalKind::kLater;
  pop();
  if (call.sink == nullptr) {
    context_.calls.give_back(&call);
  } else {
    call.sink->on_refused(call, refusal, line);
  }
  kept_.clear();
  return true;
}

void Backend::take_piece(NodeCall& call, std::string_view piece, bool done, MonoTime now) {
  const bool unchecked = call.prefix_unknown && call.before != 0;
  if (framer_.kind() == '-') {
    kept_.append(piece);
    if (!done || take_unknown_prefix(call) || take_error(call)) return;
    call.error = std::max(call.error, CallError::kPlain);
    piece = kept_;
  }
  if (unchecked) [[unlikely]] {  // A released node may have let the read see the later write.
    if (!done) return;
    piece = kept_.assign("-").append(kReadLost).append("\r\n");
    call.error = std::max(call.error, CallError::kPlain);
  }
  if (!done) {
    if (call.sink != nullptr) call.sink->on_reply(call, piece, false);
    return;
  }
  pop();
  if (call.selects >= 0 && !call.failed()) options_.database = call.selects;
  call.answered_at = now;
  answered_sequence_ = std::max(answered_sequence_, call.sequence);
  if (call.sink != this)
    context_.stats.answer_us.record(static_cast<uint64_t>((now - call.started_at) / 1us));
  if (call.sink == nullptr) {
    context_.calls.give_back(&call);
  } else {
    call.sink->on_reply(call, piece, true);
  }
  recycle(kept_);
}

void Backend::close(std::string_view reason) {
  if (state_ == State::kClosed) return;
  const bool tries_again = may_try_other_login();
  const std::string refusal = std::exchange(refusal_, {});
  drop_conn();
  if (tries_again) return connect();  // No command was sent yet, so all can wait for the next try.
  const MonoTime now = context_.reactor.clock().mono();
  if (!options_.own_socket) link_.doubt(since_);
  if (first_ != nullptr && context_.on_break) context_.on_break();
  greeting_.forget_logins();
  const bool was_ready = state_ == State::kReady;
  const bool told = options_.quiet || reason.empty() || !refusal.empty() ||
                    (!was_ready && !context_.deployment.refusal().empty());
  if (!told && (was_ready || !suspected_) &&
      context_.logged.may_say(address() + (first_ == nullptr ? "" : " with calls"), now)) {
    log_info("connection to a node lost", {{"node", address()},
                                           {"reason", reason},
                                           {"connected", was_ready},
                                           {"unanswered", unanswered_}});
  }
  ++context_.stats.backend_breaks;
  scripts_.clear();
  probing_ = false;
  state_ = State::kClosed;
  // One that worked may be tried again at once.
  if (!was_ready) not_before_ = now + NodeLink::kBackoff;
  suspected_ = true;
  fail_all(refusal);
  if (options_.on_break) options_.on_break();
  // A node that refuses the gateway is there.
  if (refusal.empty() && (was_ready || !options_.optional)) context_.on_trouble(address());
}

// `refusal`: of the node, empty if it said nothing.
void Backend::fail_all(std::string_view refusal) {
  // A node that has just started may not have the others' key yet.
  const bool lacks_key = refusal.starts_with("-WRONGPASS") && greeting_.vouches();
  const bool is_answer = options_.answers_refusal && !refusal.empty() && !lacks_key &&
                         classify_refusal(refusal).kind == RefusalKind::kNone;
  const NodeCall* const unsent = std::exchange(unsent_, nullptr);
  sent_ = 0;
  tail_.clear();
  count_queued(0, reads_);
  NodeCall* call = std::exchange(first_, nullptr);
  last_ = nullptr;
  unanswered_ = 0;
  const std::string answer = std::string(refusal) + "\r\n";
  const std::string stranger(context_.deployment.refusal());
  const std::string line =
      std::string(kUnreachableNode) + address() +
      (refusal.empty() ? ": it cannot be reached" : ": the node refuses this gateway") +
      (stranger.empty() ? "" : "; " + stranger);
  // What may have ended the node: scripts, if any was there.
  bool scripts = false;
  for (const NodeCall* each = call; each != unsent; each = each->next_of_backend) {
    scripts = scripts || each->runs_scripts();
  }
  for (bool was_sent = true; call != nullptr;) {
    was_sent = was_sent && call != unsent;
    NodeCall* next = call->next_of_backend;
    call->backend = nullptr;
    if (was_sent && call->runs_scripts() == scripts) ++call->times_lost;
    if (call->sink == nullptr) {
      context_.calls.give_back(call);
    } else if (was_sent) {
      call->sink->on_lost(*call);
    } else if (is_answer && !call->lost()) {
      call->error = CallError::kPlain;
      call->sink->on_reply(*call, answer, true);
    } else {
      call->sink->on_refused(*call, {RefusalKind::kLater, 0, {}}, line);
    }
    call = next;
  }
}

void Backend::is_busy(MonoTime now) {
  if (state_ == State::kReady || state_ == State::kGreeting) since_ = now;
}

void Backend::check(MonoTime now) {
  const bool unproven = state_ == State::kConnecting || state_ == State::kGreeting || probing_;
  if (unproven && now - since_ > NodeLink::kConnectTime) {
    // A new stream waits for a slow node as the others do.
    if (!greets_on_link() || link_.made_at() > since_) return close("it does not answer");
    link_.doubt(since_);
  }
  if (suspected_ || options_.may_be_silent || !silent_for(context_.silence, now)) return;
  if (connected() && first_->apart()) return;
  suspected_ = true;
  context_.on_trouble(address());
}

}  // namespace holdfast

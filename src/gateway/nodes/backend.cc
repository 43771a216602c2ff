// See backend.h.
#include "gateway/nodes/backend.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/recycle.h"
#include "resp/protocol/append_command.h"
#include "server/gateways/gateway_link.h"

namespace holdfast {
namespace {

constexpr std::string_view kAskingFirst = "*1\r\n$6\r\nASKING\r\n";

Result<std::unique_ptr<Conn>> connect_to(BackendContext& context, const std::string& address) {
  // A single server has no other node, and its address may belong to another program by now.
  if (context.connect_own_node && context.is_in_single_server()) {
    return Status::unavailable("the server is stopping");
  }
  const Result<Address> to = Address::parse(address);
  if (!to.ok()) return to.status();
  return context.net.connect(to.value());
}

}  // namespace

bool BackendContext::is_in_single_server() const {
  return options.mode == Mode::kStandalone && options.replication == Replication::kNone;
}

std::string encode_command(std::initializer_list<std::string_view> words) {
  std::string bytes;
  append_command(&bytes, words);
  return bytes;
}

Backend::Backend(BackendContext& context, std::string address, BackendOptions options)
    : context_(context), address_(std::move(address)), options_(std::move(options)) {
  self_ = context_.backends.insert(context_.backends.end(), this);
}

Backend::~Backend() {
  context_.backends.erase(self_);
  if (flush_pending_) std::erase(context_.unflushed, this);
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
  std::unique_ptr<Conn> own =
      context_.connect_own_node ? context_.connect_own_node(address_) : nullptr;
  is_in_memory_ = own != nullptr;
  Result<std::unique_ptr<Conn>> conn = is_in_memory_ ? Result<std::unique_ptr<Conn>>(std::move(own))
                                                     : connect_to(context_, address_);
  state_ = State::kConnecting;
  greeting_.reset();
  if (!conn.ok()) {
    // Never inside send(): the caller has not linked the call yet.
    since_ -= 2 * kConnectTime;
    return;
  }
  conn_ = std::move(conn.value());
  conn_->set_handler(this);
  conn_->set_keepalive(GatewayLink::kKeepaliveS);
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
  std::ranges::fill(asked_, nullptr);
}

void Backend::call_back(const BackendOptions& options) {
  options_.on_push = options.on_push;
  options_.on_ready = options.on_ready;
  options_.on_break = options.on_break;
  answered_sequence_ = 0;
}

// HELLO, unlike PING, is allowed to every user.
void Backend::probe() {
  if (!options_.takes_probes || !connected() || first_ != nullptr) return;
  ask(encode_command({"HELLO"}), {});
  probing_ = true;
}

void Backend::meet_again() {
  if (!connected() || !context_.holdfast || first_ != nullptr) return;
  ask(context_.deployment.request(greeting_.nonce()), [this](std::string_view reply) {
    if (reply.starts_with('+')) context_.deployment.meet(address_, greeting_.nonce(), reply);
  });
}

void Backend::change_protocol(int protocol) {
  options_.protocol = protocol;
  if (!closed()) ask(encode_command({"HELLO", std::to_string(protocol)}), {});
}

// A node that was too busy for a script gets it again with the next command that names it.
void Backend::load_scripts(const NodeCall& call) {
  constexpr size_t kMaxRemembered = 10'000;
  if (scripts_.size() > kMaxRemembered) scripts_.clear();
  for (const auto& script : call.scripts) {
    if (!scripts_.insert(script->serial).second) continue;
    ask(encode_command({"SCRIPT", "LOAD", script->text}),
        [this, serial = script->serial](std::string_view reply) {
          if (!reply.starts_with('$') && !reply.starts_with("-NOPERM")) scripts_.erase(serial);
        });
  }
}

void Backend::send(NodeCall& call, std::string_view bytes, bool asking, std::string_view head) {
  HF_ASSERT(call.backend == nullptr);
  if (!call.scripts.empty()) load_scripts(call);
  if (state_ == State::kClosed) connect();
  if (first_ == nullptr) {
    answered_ = queue_.appended();
    if (state_ == State::kReady) {
      since_ = call.attempts == 0 ? call.started_at : context_.reactor.clock().mono();
    }
  }
  call.preludes_left = call.preludes;
  call.prelude_errors.clear();
  call.prefix_unknown = false;
  if (turns_away() && owner_ != call.owner) name_owner(call.owner);
  if (!head.empty()) queue_.append(head);
  if (call.caching != Caching::kUnsaid && call.number == 0) {
    queue_.append(
        encode_command({"CLIENT", "CACHING", call.caching == Caching::kYes ? "YES" : "NO"}));
    ++call.preludes_left;
  }
  if (asking) {
    queue_.append(kAskingFirst);
    ++call.preludes_left;
  }
  call.bytes = queue_.append(bytes);
  call.end = queue_.appended();
  call.backend = this;
  call.refused = RefusalKind::kNone;
  call.next_of_backend = nullptr;
  (last_ == nullptr ? first_ : last_->next_of_backend) = &call;
  last_ = &call;
  ++unanswered_;
  ++context_.stats.forwarded;
  flush_soon();
}

void Backend::name_owner(uint64_t owner) {
  owner_ = owner;
  constexpr std::string_view kFor = "*3\r\n$7\r\nGATEWAY\r\n$3\r\nFOR\r\n";
  char command[kFor.size() + kNumberWordBytes];
  WireBytes name =
      queue_.append({command, put_number_word(std::ranges::copy(kFor, command).out, owner)});
  if (!connected()) early_names_.push_back(std::move(name));
}

void Backend::send_plain(std::string_view bytes) {
  if (state_ == State::kClosed) connect();
  queue_.append(bytes);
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
  constexpr size_t kMostParts = 64;  // in one system call
  iovec parts[kMostParts];
  bool full = false;
  while (!full && !queue_.empty()) {
    const size_t count = queue_.gather(parts);
    const IoResult result = conn_->writev(std::span(parts, count));
    if (result.kind == IoResult::kClosed) return close("the node closed the connection");
    full = result.kind == IoResult::kWouldBlock;
    if (!full) {
      context_.stats.backend_output_bytes += result.bytes;
      queue_.consume(result.bytes);
    }
  }
  if (full != write_wanted_) {
    write_wanted_ = full;
    conn_->want_write(full);
  }
}

void Backend::on_writable() {
  if (state_ == State::kConnecting) {
    state_ = State::kGreeting;
    greeting_.write();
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
  // A node without the features would answer GATEWAY FOR with an error, but skips empty lines.
  for (WireBytes& name : std::exchange(early_names_, {})) {
    if (!greeting_.has_features()) name.fill('\n');
  }
  since_ = context_.reactor.clock().mono();
  not_before_ = {};
  suspected_ = false;
  log_debug("connected", {{"node", address_}, {"protocol", options_.protocol}});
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
  if (!options_.answers_refusal) {
    log_warning("a node refuses this gateway", {{"node", address_}, {"reason", refusal_}});
  }
  return false;
}

void Backend::on_readable() {
  for (size_t i = 0; i < kReadsPerTurn; ++i) {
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
    relieve();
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
      take_piece(*first_, piece, done, now);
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
  answered_ = call->end;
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
  // The client sends nothing more before all its calls are back, so this comes behind them.
  const bool resumed = resumed_ == call.owner && resumed_at_ >= call.end;
  if (refusal.kind == RefusalKind::kApart && call.owner != 0 && !resumed) {
    send_plain(encode_command({"GATEWAY", "RESUME", std::to_string(call.owner)}));
    resumed_ = call.owner;
    resumed_at_ = queue_.appended();
  }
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
  if (may_try_other_login()) {  // no command was sent yet, so all of them can wait for the next try
    conn_.reset();
    framer_ = {};
    kept_.clear();
    refusal_.clear();
    write_wanted_ = false;
    return connect();
  }
  if (first_ != nullptr && context_.on_break) context_.on_break();
  greeting_.forget_logins();
  const bool was_ready = state_ == State::kReady;
  const bool told = options_.quiet || (options_.answers_refusal && !refusal_.empty()) ||
                    (!was_ready && !context_.deployment.refusal().empty());
  if (!told && (was_ready || !suspected_)) {
    log_info("connection to a node lost", {{"node", address_},
                                           {"reason", reason},
                                           {"connected", was_ready},
                                           {"unanswered", unanswered_}});
  }
  ++context_.stats.backend_breaks;
  scripts_.clear();
  probing_ = false;
  early_names_.clear();
  owner_.reset();
  resumed_ = 0;
  state_ = State::kClosed;
  conn_.reset();
  framer_ = {};
  kept_.clear();
  write_wanted_ = false;
  // One that worked may be tried again at once.
  if (!was_ready) not_before_ = context_.reactor.clock().mono() + kBackoff;
  suspected_ = true;
  const std::string refusal = std::exchange(refusal_, {});
  fail_all(refusal);
  if (options_.on_break) options_.on_break();
  // A node that refuses the gateway is there.
  if (refusal.empty() && (was_ready || !options_.optional)) context_.on_trouble(address_);
  relieve();
}

void Backend::relieve() {
  if (!throttled.empty() && !full(2)) context_.on_relief(std::exchange(throttled, {}));
  if (first_ == nullptr && options_.on_idle) options_.on_idle();
}

// `refusal`: of the node, empty if it said nothing.
void Backend::fail_all(std::string_view refusal) {
  // A node that has just started may not have the others' key yet.
  const bool lacks_key = refusal.starts_with("-WRONGPASS") && greeting_.vouches();
  const bool is_answer = options_.answers_refusal && !refusal.empty() && !lacks_key &&
                         classify_refusal(refusal).kind == RefusalKind::kNone;
  const uint64_t sent = queue_.sent();
  queue_.clear();
  NodeCall* call = std::exchange(first_, nullptr);
  last_ = nullptr;
  unanswered_ = 0;
  const std::string answer = std::string(refusal) + "\r\n";
  const std::string stranger(context_.deployment.refusal());
  const std::string line =
      std::string(kUnreachableNode) + address_ +
      (refusal.empty() ? ": it cannot be reached" : ": the node refuses this gateway") +
      (stranger.empty() ? "" : "; " + stranger);
  // What may have ended the node: scripts, if any was there.
  bool scripts = false;
  for (const NodeCall* each = call; each != nullptr && each->end <= sent;
       each = each->next_of_backend) {
    scripts = scripts || each->runs_scripts();
  }
  while (call != nullptr) {
    NodeCall* next = call->next_of_backend;
    call->backend = nullptr;
    if (call->end <= sent && call->runs_scripts() == scripts) ++call->times_lost;
    if (call->sink == nullptr) {
      context_.calls.give_back(call);
    } else if (call->end <= sent) {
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
  if (unproven && now - since_ > kConnectTime) return close("it does not answer");
  if (state_ != State::kReady || first_ == nullptr || suspected_) return;
  if (options_.may_be_silent) return;
  if (now - since_ <= context_.silence) return;
  suspected_ = true;
  context_.on_trouble(address_);
}

}  // namespace holdfast

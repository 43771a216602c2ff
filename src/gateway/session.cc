// See session.h: input, answers in order, closing. What a command does is in session_dispatch.cc,
// sending and sending again in session_retry.cc, connections of its own in session_links.cc.
#include "gateway/session.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/mutant.h"
#include "gateway/gateway.h"
#include "gateway/merge.h"
#include "resp/call.h"
#include "resp/protocol/errors.h"

namespace holdfast {

GatewaySession::GatewaySession(Gateway& gateway, uint64_t id, std::unique_ptr<Conn> conn)
    : FrontClient(gateway.front(), gateway.clients(), id, std::move(conn)), gateway_(gateway) {}

GatewaySession::~GatewaySession() {
  long_command_.reset();
  free_calls();
}

void GatewaySession::free_calls() {
  const auto free_one = [this](NodeCall* call) {
    if (call->backend != nullptr) {
      Backend::abandon(*call);
    } else {
      gateway_.context().calls.give_back(call);
    }
  };
  while (first_ != nullptr) {
    NodeCall* call = std::exchange(first_, first_->next_of_session);
    if (call->fanout != nullptr) {
      for (NodeCall* part : call->fanout->parts) free_one(part);
    }
    free_one(call);
  }
}

ClientFacts GatewaySession::facts() const {
  ClientFacts facts = common_facts(is_blocked(), false);
  if (has_own_user()) facts.user = user_;
  if (in_multi) facts.queued = transaction_.count + std::ssize(transaction_.own);
  facts.queued_bytes = transaction_.bytes.size();
  facts.memory = sizeof *this + buffer_memory() + state_memory();
  return facts;
}

void GatewaySession::answer_error(std::string_view text) {
  gateway_.calls().count_error(error_code(text));
  answer([text](ReplyWriter& to) { to.error(text); });
}

void GatewaySession::answer_ok() {
  answer([](ReplyWriter& to) { to.ok(); });
}

void GatewaySession::answer_as_told(std::string_view told) {
  if (told.starts_with('-')) return answer_error(error_in(told));
  answer([told](ReplyWriter& to) { to.output().append(told); });
}

void GatewaySession::run_here(CommandArgs args) {
  const Command& command = *last_command;
  CallStats& calls = gateway_.calls();
  const auto run = [&](ReplyWriter& to) {
    const uint64_t errors_before = to.error_count();
    Call call(*this, command, args, to, gateway_.clock().wall_ms());
    command.spec.handler.on_client(call);
    if (to.error_count() == errors_before) return;
    ++calls.of(command).failed;
    calls.count_error(to.last_error_code());
  };
  answer(run, &command);
  if (question_ == nullptr) calls.ran(command, 0);
}

bool GatewaySession::apply_here(CommandArgs args) {
  Call call(*this, *last_command, args, aside_writer_, gateway_.clock().wall_ms());
  last_command->spec.handler.on_client(call);
  std::string said;
  aside_.copy_to(&said);
  aside_.clear();
  if (said.starts_with('-')) answer_error(error_in(said));
  return !said.starts_with('-');
}

// --- input ---

bool GatewaySession::is_blocked() const {
  return long_command_ != nullptr ? long_command_->waits_for_others() : blocks_ && !idle();
}

bool GatewaySession::waits_for_others() const {
  return is_blocked() || subscribed() || subscribing_ || monitor;
}

size_t GatewaySession::process(std::string_view input) {
  const size_t used = run_requests(input);
  send_gathered();
  if (transaction_.unanswered > 0) answer_queued();
  return used;
}

size_t GatewaySession::run_requests(std::string_view input) {
  std::vector<std::string_view>& args = gateway_.args();
  const Options& options = gateway_.options();
  now_ns_ = gateway_.clock().mono_ns();
  last_active_ms_ = gateway_.clock().wall_ms();
  parser_.forget_inline();
  size_t used = 0;
  while (may_run()) {
    args.clear();
    size_t at = used;
    const ParserLimits limits{options.resp_max_bulk_bytes, !front.access().needs_auth(*this)};
    switch (parser_.parse(input, &at, &args, limits)) {
      case RequestParser::Outcome::kIncomplete:
        return at;
      case RequestParser::Outcome::kError:
        send_gathered();
        if (idle()) {
          protocol_error();
          return input.size();
        }
        wants_idle_ = true;  // what stands before it is answered first
        parser_.reset();
        return used;
      case RequestParser::Outcome::kCommand:
        break;
    }
    if (in_flight_ == 0) request_bytes_ = 0;
    const bool ran = long_command_ != nullptr
                         ? go_on()
                         : execute(args, input.substr(used, at - used), at == input.size());
    if (input[used] != '*') parser_.forget_inline();
    if (!ran) {
      parser_.reset();
      return used;
    }
    if (has_begun()) forget_answers();
    if (ends_) close_when_answered();
    end_command(last_command);
    request_bytes_ += at - std::exchange(used, at);
    const uint64_t on_its_way = in_flight_ == 0 ? 0 : request_bytes_ + in_flight_ * answer_bytes_;
    if (in_flight_ >= kMaxInFlight || on_its_way >= kMaxAskedBytes) wants_idle_ = true;
    if (output.unsent_bytes() >= ClientMemory::kBehindBytes) wait_for_itself();
    if (clients().memory().slows_publishers() && last_command != nullptr &&
        last_command->has(kPubSub) && last_command->has(kMayReplicate)) {
      wait_for_subscribers();
    }
  }
  parser_.reset();
  return used;
}

void GatewaySession::protocol_error() {
  log_debug("protocol error", {{"client", id()}, {"error", parser_.error()}});
  answer_error("ERR " + parser_.error());
  close_after_reply();
}

// --- answers ---

NodeCall& GatewaySession::take_call() {
  NodeCall* call = gateway_.context().calls.take();
  call->sink = this;
  call->sequence = next_sequence_++;
  call->started_ns = call->sent_ns = now_ns_;
  call->silent = !wants_reply();
  call->command = last_command;
  if (tracking != nullptr && tracking->caching) {
    call->caching = tracking->opt_in ? Caching::kYes : Caching::kNo;
  }
  call->next_number = next_number_;
  if (!needed_scripts_.empty()) call->scripts = needed_scripts_;
  return *call;
}

void GatewaySession::append(NodeCall* call) {
  call->next_of_session = nullptr;
  (last_ == nullptr ? first_ : last_->next_of_session) = call;
  last_ = call;
}

void GatewaySession::on_reply(NodeCall& call, std::string_view piece, bool done) {
  if (closing()) {
    if (done) {
      --in_flight_;
      call.done = true;
    }
    return;
  }
  if (call.lost && done && call.failed && !call.ran && piece.starts_with("-UNKNOWN ")) {
    --in_flight_;
    call.done = true;
    return close_unknown("its node does not remember the answer");
  }
  if (done && call.failed && !call.asks_outcome && &call != question_) {
    gateway_.calls().count_error(error_code(error_in(piece)));
  }
  std::string of_exec;
  if ((call.preludes > 0 || call.asks_outcome) && !call.streamed && call.reply.empty()) {
    of_exec = begin_exec_answer(call, piece);
    piece = of_exec;
  }
  uint64_t of_this = 0;  // bytes of this answer that are here
  if (&call == question_) {
    verdict_->append(piece);
  } else if (&call == first_ && !call.silent) {
    if (!std::exchange(call.streamed, true)) answer_start_ = output.position();
    output.append(piece);
    of_this = std::min(output.position() - answer_start_, output.unsent_bytes());
    flush_soon();
  } else if (!call.silent || call.part_of != nullptr) {
    call.reply.append(piece);
    kept_bytes_ += piece.size();
    of_this = call.reply.size();
  }
  constexpr uint64_t kRecentAnswers = 16;
  answer_bytes_ += piece.size() / kRecentAnswers;
  if (done) answer_bytes_ -= answer_bytes_ / kRecentAnswers;
  // A node that refused CLIENT CACHING YES will not tell when this answer gets old.
  if (done && call.caching == Caching::kYes && !call.prelude_errors.empty()) forget_caches();
  if (done) settle(call);
  check_answers(of_this);
}

// The first word: "ERR wrong ..." -> "ERR".
std::string GatewaySession::error_code(std::string_view error) {
  constexpr size_t kMost = 32;
  return std::string(error.substr(0, std::min(error.find_first_of(" \r"), kMost)));
}

void GatewaySession::record(const NodeCall& call) {
  if (call.command == nullptr || call.part_of != nullptr) return;
  const int64_t took_ns = std::max<int64_t>(0, call.answered_ns - call.started_ns);
  gateway_.calls().ran(*call.command, static_cast<uint64_t>(took_ns));
  if (call.failed) ++gateway_.calls().of(*call.command).failed;
}

void GatewaySession::settle(NodeCall& call) {
  --in_flight_;
  if (!waiting_.empty()) {
    if (read_too_early(call)) return wake();
    note_overtaking(call);
  }
  record(call);
  call.bytes.reset();
  call.done = true;
  if (&call == question_) question_ = nullptr;
  if (call.part_of != nullptr) {
    part_settled(call);
  } else if (&call == first_) {
    advance();
  }
  wake();
}

// Moves what is complete at the head of the line into the output.
void GatewaySession::advance() {
  NodeCallPool& pool = gateway_.context().calls;
  while (first_ != nullptr && first_->done) {
    NodeCall* call = first_;
    first_ = call->next_of_session;
    if (first_ == nullptr) last_ = nullptr;
    kept_bytes_ -= call->reply.size();
    output.append(call->reply);
    pool.give_back(call);
  }
  // The next one's answer may have begun.
  if (first_ != nullptr && first_->fanout == nullptr && first_->refused == RefusalKind::kNone &&
      !first_->reply.empty()) {
    answer_start_ = output.position();
    output.append(first_->reply);
    kept_bytes_ -= first_->reply.size();
    first_->reply.clear();
    first_->streamed = true;
  }
  if (!pushes_.empty() && !holds_pushes() && (first_ == nullptr || !first_->streamed)) {
    output.append(pushes_);
    pushes_.clear();
  }
  flush_soon();
}

void GatewaySession::part_settled(NodeCall& part) {
  Fanout& fanout = *part.part_of;
  if (--fanout.left > 0) return;
  NodeCall& whole = *fanout.whole;
  whole.answered_ns = fanout.parts.back()->answered_ns;
  std::vector<std::string_view> answers;
  for (const NodeCall* each : fanout.parts) answers.emplace_back(each->reply);
  std::vector<SlotRange> elsewhere;
  bool accounted = true;  // every node has said which slots its answer covers
  for (size_t i = 0; i < answers.size(); ++i) {
    const size_t size = answers[i].size();
    std::vector<SlotRange> known;
    if (fanout.within && !fanout.parts[i]->prefix_unknown) {
      answers[i] = answer_within(answers[i], i < fanout.not_seen ? &known : &elsewhere);
    }
    accounted = accounted && answers[i].size() < size;
  }
  if (std::ranges::none_of(fanout.parts, &NodeCall::failed)) {
    if (!elsewhere.empty()) return ask_within(fanout, elsewhere);
    // A part that went to a new primary may have left out some slots, or covered others twice.
    const bool rerouted = fanout.generation != gateway_.topology().generation() &&
                          (fanout.not_seen > 0 || std::ranges::any_of(fanout.parts, [](auto* each) {
                             return each->attempts > 0;
                           }));
    if (rerouted && !accounted && fanout.plan.repeatable && !mutant(Mutant::kFlushWhatIsServed)) {
      free_parts(fanout);
      return ask_all(fanout, false);
    }
  }
  std::string text = fanout.gathered == 0
                         ? gateway_.merge(*this, static_cast<Merge>(fanout.merge), whole, answers)
                         : scatter(whole, answers[0]);
  free_parts(fanout);
  complete(whole, std::move(text));
}

void GatewaySession::free_parts(Fanout& fanout) {
  for (NodeCall* part : fanout.parts) {
    kept_bytes_ -= part->reply.size();
    gateway_.context().calls.give_back(part);
  }
  fanout.parts.clear();
}

void GatewaySession::complete(NodeCall& whole, std::string text) {
  record(whole);
  if (&whole == question_) {
    *verdict_ = std::move(text);
    question_ = nullptr;
  } else if (!whole.silent) {
    kept_bytes_ += text.size();
    whole.reply = std::move(text);
  }
  whole.done = true;
  if (&whole == first_) advance();
}

void GatewaySession::push(std::string_view frame) {
  if (closing()) return;
  if (holds_pushes() || (first_ != nullptr && first_->streamed)) {
    pushes_.append(frame);
  } else {
    output.append(frame);
    flush_soon();
  }
  check_answers(frame.size(), true);
}

void GatewaySession::wake() {
  if (in_flight_ > 0 || closing()) return;
  if (!waiting_.empty()) {
    gateway_.retry_later(*this);
    return;
  }
  if (std::exchange(unwatches_, false)) unwatch_everywhere();
  if (ends_ && long_command_ == nullptr && !has_begun()) return close_after_reply();
  if (!wants_idle_) return;
  wants_idle_ = false;
  if (!old_links_.empty()) gateway_.clean_later(*this);
  resume_soon();
}

void GatewaySession::end_throttle() {
  throttled_ = false;
  if (!closing()) resume_soon();
}

void GatewaySession::set_subscribing(bool on) {
  subscribing_ = on;
  if (!on && !closing()) resume_soon();
}

Subscriber& GatewaySession::subscriber() {
  if (subscriber_ == nullptr) subscriber_ = std::make_unique<Subscriber>(gateway_, *this);
  return *subscriber_;
}

void GatewaySession::topology_changed() {
  forget_caches();  // what changes at another node is not told by the one that was asked
  listen_everywhere();
  if (subscriber_ != nullptr && !closing()) subscriber_->place_all();
}

// --- closing, limits ---

void GatewaySession::close_unknown(std::string_view reason) {
  if (closing()) return;
  ++gateway_.context().stats.unknown;
  log_info("client closed: nobody knows whether its command was carried out",
           {{"client", id()},
            {"address", conn().peer().to_string()},
            {"command", last_command == nullptr ? "" : last_command->full_name},
            {"reason", reason}});
  close_after_reply();
}

// No command is left without its answer, or with an unknown outcome.
void GatewaySession::close_when_answered() {
  ends_ = true;
  if (long_command_ != nullptr || has_begun()) return;
  wants_idle_ = true;
  wake();
}

// The command at hand may be the ACL DELUSER itself, which gets its reply.
void GatewaySession::lose_user() {
  const bool administers = long_command_ == nullptr && has_begun() && last_command != nullptr &&
                           last_command->has(kAdmin);
  if (!administers) return FrontClient::lose_user();
  close_when_answered();
}

void GatewaySession::check_answers(uint64_t of_this, bool is_push) {
  const uint64_t all = output.unsent_bytes() + kept_bytes_ + pushes_.size();
  // This one is left out, because it may be merged into less, or sent.
  check_piled_up(all - std::min(all, of_this), is_push ? of_this : 0);
}

void GatewaySession::check() {
  if (confirmation_ == nullptr) listen_everywhere();
}

}  // namespace holdfast

// See other_gateways.h. A message is a kind, the number of its question, and words.
#include "gateway/other_gateways.h"

#include <algorithm>
#include <utility>

#include "base/codec.h"
#include "resp/protocol/refusals.h"
#include "server/gateways/gateway_hub.h"

namespace holdfast {
namespace {

enum MessageKind : uint8_t { kQuestion = 1, kAnswer = 2 };
constexpr uint64_t kWantsNoAnswer = 0;  // in place of a question's number

std::string gateway_message(MessageKind kind, uint64_t question, CommandArgs words) {
  std::string message;
  put_fixed<uint8_t>(message, kind);
  put_varint(message, question);
  for (const std::string_view word : words) put_bytes(message, word);
  return message;
}

}  // namespace

void OtherGateways::look(const std::string& hub) {
  if (link_ != nullptr && link_->address() != hub) {
    // This may be one of the link's own callbacks.
    context_.reactor.post(lifetime_.guard([this] { old_link_.reset(); }));
    link_->mute();
    old_link_ = std::move(link_);
    state_ = State::kAlone;
  }
  if (link_ == nullptr && !hub.empty()) {
    BackendOptions options;
    options.protocol = 3;
    options.may_be_silent = options.quiet = options.answers_refusal = true;
    options.login = BackendOptions::Login::kItself;
    options.on_push = [this](std::string_view frame, uint64_t) { on_push(frame); };
    options.on_ready = [this] { join(); };
    options.on_break = [this] { settle(State::kAlone); };
    link_ = std::make_unique<Backend>(context_, hub, std::move(options));
    state_ = State::kJoining;
  }
  if (link_ != nullptr) link_->open(now());
  if (joins_again_ && link_ != nullptr && link_->connected()) join();
  go_on();
}

void OtherGateways::probe() { send(number_, {}); }

void OtherGateways::join() {
  joins_again_ = false;
  const std::string proof = GatewayHub::proof_of(context_.options.cluster_secret, number_);
  link_->ask(encode_command({"GATEWAY", "JOIN", std::to_string(number_), proof}),
             [this](std::string_view reply) {
               joined_at_ = now();
               joins_again_ = reply.starts_with('-') && invites_retry(reply.substr(1));
               settle(reply.starts_with('+') ? State::kJoined : State::kAlone);
               context_.reactor.run_after(from_ms(kFollowMs + 1),
                                          lifetime_.guard([this] { go_on(); }));
             });
}

void OtherGateways::settle(State state) {
  const bool news = std::exchange(state_, state) != state || !settled_;
  settled_ = true;
  silent_.clear();
  for (auto& [number, question] : questions_) question.asked.clear();
  if (news) hooks_.on_settled();
  go_on();
}

bool OtherGateways::may_exist() const {
  return state_ == State::kJoining ||
         (state_ == State::kJoined && (!members_.empty() || !all_have_joined()));
}

void OtherGateways::on_push(std::string_view frame) {
  ReplyCursor cursor(frame);
  ReplyElement header, kind, word, message;
  if (!cursor.next(&header) || !cursor.next(&kind)) return;
  if (kind.text == "members") {
    members_.clear();
    while (cursor.next(&word)) members_.insert(leading_number(word.text));
    members_.erase(number_);
    go_on();
  } else if (kind.text == "shared" && cursor.next(&word)) {
    const std::optional<SharedState> state = SharedState::decode(word.text);
    const bool late = cursor.next(&message);
    if (state) hooks_.on_shared(*state, late);
  } else if (kind.text == "message" && cursor.next(&word) && cursor.next(&message)) {
    on_message(leading_number(word.text), message.text);
  } else if (kind.text == "monitored" && cursor.next(&word)) {
    hub_is_monitored_ = word.text == "1";
  } else if (kind.text == "logins" && cursor.next(&word) && cursor.next(&message)) {
    send(GatewayHub::kHub, std::string(word.text) + " " + hooks_.report_logins(message.text));
  }
}

void OtherGateways::on_message(uint64_t from, std::string_view message) {
  silent_.erase(from);
  Reader in(message);
  const auto kind = in.fixed<uint8_t>();
  const uint64_t number = in.varint();
  std::vector<std::string_view> words;
  while (in.ok() && !in.at_end()) words.push_back(in.sized_bytes());
  if (!in.ok() || words.empty()) return;
  if (kind == kQuestion) {
    hooks_.on_question(words, lifetime_.guard([this, from, number](const std::string& answer) {
      const std::string_view text = answer;
      if (number != kWantsNoAnswer) send(from, gateway_message(kAnswer, number, {&text, 1}));
    }));
  } else if (const auto found = questions_.find(number); found != questions_.end()) {
    found->second.answers.emplace(from, words[0]);
    go_on();
  }
}

void OtherGateways::send(uint64_t to, std::string_view message) {
  if (state_ != State::kJoined) return;
  link_->send_plain(encode_command({"GATEWAY", "SEND", std::to_string(to), message}));
}

void OtherGateways::tell(uint64_t number, CommandArgs words) {
  send(number, gateway_message(kQuestion, kWantsNoAnswer, words));
}

void OtherGateways::ask(CommandArgs question, std::function<void(Answers)> done) {
  const uint64_t number = ++last_question_;
  questions_.emplace(number, Question{gateway_message(kQuestion, number, question), std::move(done),
                                      now() + from_ms(kPatienceMs)});
  go_on();
}

void OtherGateways::meet() {
  if (state_ != State::kJoined) return;
  if (!new_until_) new_until_ = now() + kNewTime;
  if (now() > *new_until_) return;
  for (const uint64_t member : members_) {
    if (met_.insert(member).second) hooks_.on_met(member);
  }
}

void OtherGateways::go_on() {
  meet();
  for (auto at = questions_.begin(); at != questions_.end();) {
    Question& question = at->second;
    const bool late = now() >= question.deadline;
    bool waits = state_ == State::kJoining || (state_ == State::kJoined && !all_have_joined());
    for (const uint64_t member : state_ == State::kJoined ? members_ : std::set<uint64_t>()) {
      if (question.answers.contains(member)) continue;
      if (question.asked.insert(member).second) send(member, question.message);
      if (late) silent_.insert(member);
      waits = waits || !silent_.contains(member);
    }
    if (waits && !late) {
      ++at;
      continue;
    }
    Answers answers;
    for (auto& [member, answer] : question.answers) answers.push_back(std::move(answer));
    context_.reactor.post(lifetime_.guard(
        [done = std::move(question.done), answers = std::move(answers)] { done(answers); }));
    at = questions_.erase(at);
  }
}

}  // namespace holdfast

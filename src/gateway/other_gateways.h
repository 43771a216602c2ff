// OtherGateways: how a gateway asks the others of its group or cluster, so that a command such as
// CLIENT KILL covers the clients of all. Each has a connection to the same node, Topology::hub(),
// which passes their messages on (server/gateways/gateway_hub.h).
//
// A gateway that is silent for kPatienceMs is left out of the answers, and is not waited for again
// until it is heard. Without a hub, there are no others.
//
// Threads: the reactor's only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/lifetime.h"
#include "gateway/nodes/backend.h"
#include "resp/shared_state.h"

namespace holdfast {

class OtherGateways {
 public:
  using Answers = std::vector<std::string>;
  using Reply = std::function<void(std::string answer)>;
  struct Hooks {
    std::function<void(CommandArgs question, const Reply&)> on_question;
    std::function<void(const SharedState&, bool catching_up)> on_shared;
    // This gateway has joined a hub, or has failed to. Messages may have been lost until now.
    std::function<void()> on_settled;
    // This gateway has started lately, and meets that one for the first time.
    std::function<void(uint64_t number)> on_met;
    // Returns this gateway's address on a line, and its Logins::report() on that user.
    std::function<std::string(std::string_view user)> report_logins;
  };

  // `number` is this gateway's, and no other's.
  OtherGateways(BackendContext& context, uint64_t number, Hooks hooks)
      : context_(context), number_(number), hooks_(std::move(hooks)) {}

  // Joins the hub at that address, if there is one. Called regularly, and when the hub changes.
  void look(const std::string& hub);
  // The link is silent by nature, so only a message finds out that the hub has restarted unseen.
  void probe();
  // The first attempt to join is over.
  bool settled() const { return settled_; }
  // False if a question would certainly get no answers.
  bool may_exist() const;
  bool hub_is_monitored() const { return state_ == State::kJoined && hub_is_monitored_; }
  uint64_t number() const { return number_; }
  const std::set<uint64_t>& members() const { return members_; }  // as the hub last said
  // This gateway's host on its way to the hub; empty if it is not known.
  std::string local_host() const { return link_ == nullptr ? std::string() : link_->local_host(); }
  // `done` is called in a later turn.
  void ask(CommandArgs question, std::function<void(Answers)> done);
  // To one gateway, which does not answer.
  void tell(uint64_t number, CommandArgs words);

 private:
  enum class State : uint8_t { kAlone, kJoining, kJoined };
  static constexpr int64_t kPatienceMs = 1000;
  // When the hub changes, the others need about this long to follow.
  static constexpr int64_t kFollowMs = 150;
  static constexpr Duration kNewTime = 10s;  // from its first join on, it "has started lately"

  struct Question {
    std::string message;
    std::function<void(Answers)> done;
    MonoTime deadline = {};
    std::set<uint64_t> asked = {};
    std::map<uint64_t, std::string> answers = {};
  };

  MonoTime now() const { return context_.reactor.clock().mono(); }
  bool all_have_joined() const { return now() - joined_at_ >= from_ms(kFollowMs); }
  void join();
  void settle(State state);
  void on_push(std::string_view frame);
  void on_message(uint64_t from, std::string_view message);
  void send(uint64_t to, std::string_view message);
  void meet();
  void go_on();

  BackendContext& context_;
  const uint64_t number_;
  const Hooks hooks_;
  State state_ = State::kAlone;
  bool hub_is_monitored_ = false;
  bool settled_ = false;
  bool joins_again_ = false;  // the hub has refused for a reason that passes, such as LOADING
  MonoTime joined_at_;
  std::optional<MonoTime> new_until_;
  std::set<uint64_t> members_, silent_, met_;
  std::map<uint64_t, Question> questions_;
  uint64_t last_question_ = 0;
  std::unique_ptr<Backend> link_, old_link_;
  Lifetime lifetime_;
};

}  // namespace holdfast

// GatewaySession: one client of a gateway: its requests on their way to nodes, and the answers in
// the order of the requests.
//
// G1 Answers leave in the order of the requests, however many nodes they come from.
// G2 Commands of one client on one key are carried out in the order in which the client sent them,
//    also when some are refused and sent again: nothing new is sent while one waits to be sent
//    again, it is sent again only when all others have been answered, and a command that a later
//    write on its keys has overtaken meanwhile is answered with its refusal. A read that has
//    overtaken a write is sent again behind it, and a repeated read fails if it would see a later
//    write. A script that may use undeclared keys is in flight only with commands of its own slot.
// G3 A command that changes something is sent again only if it was certainly not carried out, or if
//    it has a number, by which the nodes know it again and do it once. If neither is so and nobody
//    knows, the client's connection is closed, which is how clients learn of it.
//
// G4 What may have ended the nodes that it was sent to is not sent on and on (kMostLosses). A
//    script is answered with an error that says so: if its connection were closed, many clients
//    would connect and send it again.
// G5 A command that has run is never taken for refused, whatever its reply (refusals.h).
//
// Threads: the reactor's. Owned by the Gateway; closing is deferred to the end of the turn.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "gateway/backend.h"
#include "gateway/command_plan.h"
#include "gateway/other_gateways.h"
#include "gateway/subscriber.h"
#include "gateway/topology.h"
#include "resp/front.h"

namespace holdfast {

class Gateway;
class WholeCopy;

inline constexpr std::string_view kSeveralSlots =
    "CROSSSLOT Keys in request don't hash to the same slot. Give them a common hash tag, as in "
    "{user1}:a and {user1}:b, or switch on transactions over several shards: SHARD TRANSACTIONS ON";

// What is queued between MULTI and EXEC. It goes to its node as a whole, when EXEC comes.
struct GatewayTransaction {
  bool writes = false;
  int slot = -1;       // of its first key; -1: none yet
  bool spans = false;  // it may use other slots too
  uint32_t count = 0;
  // The last commands, whose QUEUED is held back while more input is at hand: if EXEC is part of
  // that input, the client gets the node's answers to them.
  uint32_t unanswered = 0;
  bool scripts = false;
  bool roams = false;  // one of them may use keys that it has not declared
  std::string bytes;
  std::vector<std::shared_ptr<KnownScript>> named_scripts;
  int selected = -1;  // the database of the last SELECT; -1: there was none

  // A command that the gateway runs itself (mixed_exec.h), `behind` so many of the node's.
  struct Own {
    uint32_t behind;
    int database;
    std::vector<std::string> words;
  };
  std::vector<Own> own;
  size_t own_bytes = 0;
  bool reads_all_slots = false, writes_all_slots = false;  // one of those does
  bool changes_tracking = false;
};

// A command that takes several steps. Its request stays in the client's buffer meanwhile.
class LongCommand {
 public:
  virtual ~LongCommand() = default;
  // True when the command is answered. Otherwise the session calls it again when it may go on.
  virtual bool step() = 0;
  virtual bool waits_for_others() const { return false; }
  // CLIENT UNBLOCK. False if it was not waiting.
  virtual bool unblock(bool /*with_error*/) { return false; }
  // The command's answer has begun, so no message may come in between.
  virtual bool holds_pushes() const { return false; }
};

class GatewaySession final : public FrontClient, public ReplySink {
 public:
  GatewaySession(Gateway& gateway, uint64_t id, std::unique_ptr<Conn> conn);
  ~GatewaySession() override;

  ClientFacts facts() const override;
  void refuse(const Command* command, std::string_view reason) override;
  bool log_in(Call& call, std::string_view name, std::string_view password) override;
  void discard_transaction() override;
  void reset() override;
  void pause_ended() override { end_throttle(); }
  Greeting greeting() const override { return {}; }
  void lose_user() override;
  bool can_redirect_to(uint64_t other) const override;

  // The user "default" has to pass the nodes' check too, and its commands go with its own password
  // instead of the gateway's login.
  bool default_is_named = false;

  // --- for the handlers of what is answered here ---
  Gateway& gateway() { return gateway_; }
  int protocol() const { return reply.protocol(); }
  // Adds an answer of the gateway's own: `write` is given a ReplyWriter. `ran`: see wants_reply().
  template <typename Write>
  void answer(Write&& write, const Command* ran = nullptr);
  void answer_error(std::string_view text);
  void answer_ok();
  void answer_as_told(std::string_view reply);  // a whole reply, as a node would send it
  // Runs the handler that servers have for the current command, which needs no data.
  void run_here(CommandArgs args);
  // Runs it for its effect alone. False: it has failed, and its error is the answer.
  bool apply_here(CommandArgs args);
  bool idle() const { return in_flight_ == 0 && waiting_.empty(); }

  // To the node of the slot. The answer is the client's. `call` may be prepared (take_call()).
  void forward(NodeCall& call, SlotId slot, std::string_view bytes, const CommandPlan& plan);
  NodeCall& take_call();
  // One part to each of the slots, with the same bytes.
  Fanout& forward_to_all(std::string_view bytes, const CommandPlan& plan, bool fails_fast);
  std::string_view raw() const { return raw_; }  // of the command that is being run

  // --- questions that the current command depends on (session_questions.cc) ---
  // Each returns null while the answer is on its way. The handler must then return without an
  // effect, and the command runs again when the answer is there.
  struct Question {
    bool of_gateway = false;  // it goes over a shared connection, whoever the client's user is
    bool own_link = true;     // otherwise: over one of the session's own
    LinkUse use = LinkUse::kCommands;
    int selects = -1;  // see NodeCall, as for the rest
    bool writes = false;
    bool fails_fast = false;
    uint32_t preludes = 0;
  };
  // A node's reply. `slot` says which node, if that matters.
  const std::string* consult(const std::string& question, const Question& how,
                             std::optional<SlotId> slot = {});
  // The merged replies of all primaries.
  const std::string* consult_all(std::string_view question, const CommandPlan& plan);
  const OtherGateways::Answers* ask_gateways(CommandArgs question);
  const OtherGateways::Answers* ask_gateways(std::initializer_list<std::string_view> question) {
    return ask_gateways(CommandArgs(question.begin(), question.size()));
  }
  // Any other answers, which `ask` hands to its argument in a later turn.
  using TakeAnswers = std::function<void(OtherGateways::Answers)>;
  const OtherGateways::Answers* await_answers(const std::string& question,
                                              const std::function<void(TakeAnswers)>& ask);
  void forget_answers();
  // Why the nodes do not let this client run the command; empty if they do.
  const std::string* denial(CommandArgs args, bool fails_fast);
  // True if they do. Otherwise the command is refused, or will run again.
  bool permitted(const Command& command, CommandArgs args);
  // Nothing runs from suspend() until run_again().
  void suspend() { suspended_ = true; }
  void run_again();
  void run_alone() { wants_idle_ = !idle(); }  // nothing runs until all is answered

  // Has the script sent along with the current command. False: the command runs again.
  bool need_script(std::string_view sha, SlotId slot);
  void use_script(std::shared_ptr<KnownScript> script);
  // One of a transaction's commands; see MixedExec. False: it is to be run again.
  bool run_queued(const std::vector<std::string>& words);
  // The client is in that database from now on. The nodes have said that it may be.
  void enter_database(int database);
  Backend* own_link(GatewayNode& node, LinkUse use = LinkUse::kCommands);
  void protocol_changed();
  // CLIENT UNBLOCK. `done` is told in a later turn whether the client was waiting.
  void unblock(bool with_error, const std::function<void(bool)>& done);
  // Sends an invalidation, given in RESP3, that another client has redirected to this one.
  void tell_invalid(std::string_view frame);
  bool hears_other_gateways = false;  // it may be sent such invalidations from there
  void select(int database);
  void change_tracking(CommandArgs args);
  // Answers OK when every primary has answered the greeting of the connection that carries its
  // invalidations or its lines of MONITOR, so that no later write goes untold.
  void confirm_when_listening();
  // For a connection of this client's own, as its user.
  BackendOptions link_options(int protocol) const;
  void watch(CommandArgs keys);
  void drop_watch();
  void wait_for_copies();

  std::shared_ptr<WholeCopy> whole_copy;  // see whole_copy.h; null before REPLCONF or SYNC

  Subscriber& subscriber();
  // SUBSCRIBE waits for nodes and then runs again; nothing else runs meanwhile.
  void set_subscribing(bool on);
  // Out of band, between two answers.
  void push(std::string_view frame);

 private:
  // --- called by the gateway ---
  void check();
  bool waits_for_others() const override;
  bool is_blocked() const;
  // Sends again what waits for that. True: some of it still waits.
  bool retry(int64_t now_ns);
  // The soonest that makes sense: at once, after a redirect; or at the next look.
  bool retry_at_once() const;
  bool waits_for_retry() const { return in_flight_ == 0 && !waiting_.empty() && !closing(); }
  void end_throttle();
  // The map has changed: subscriptions move.
  void topology_changed();
  void hub_changed();
  void users_changed();
  void close_when_answered();
  bool in_retry_list_ = false;

  void on_reply(NodeCall& call, std::string_view piece, bool done) override;
  void on_refused(NodeCall& call, const NodeRefusal& refusal, std::string_view line) override;
  void on_lost(NodeCall& call) override;

  static constexpr size_t kMaxInFlight = 20'000;       // commands of one client
  static constexpr size_t kMaxStalledBytes = 1 << 20;  // read ahead while nothing may run
  // Requests are kept until they are answered, and answers come whether or not the client reads. So
  // about this much of both may be on its way.
  static constexpr uint64_t kMaxAskedBytes = 4 << 20;
  static constexpr int kMaxRedirects = 5;        // in a row, without a pause
  static constexpr uint32_t kWrittenParts = 64;  // see written_parts_
  static constexpr uint32_t kSlotsOfPart = kSlotCount / kWrittenParts;
  static constexpr uint16_t kMostLosses = 5;        // of a command that does not wait, see G4
  static constexpr uint16_t kMostScriptLosses = 2;  // of one that runs scripts
  // A node that had a command that waits for so long had taken it: no connecting takes as long.
  static constexpr int64_t kTakenNs = 2'000'000'000;

  struct OwnLink {
    GatewayNode* node;
    LinkUse use;
    std::unique_ptr<Backend> backend;
  };

  // session.cc
  size_t process(std::string_view input) override;
  size_t state_memory() const override {
    return kept_bytes_ + pushes_.size() + transaction_.bytes.size() + transaction_.own_bytes;
  }
  bool may_run() const override {
    return !closing() && !wants_idle_ && !throttled_ && !subscribing_ && !suspended_ &&
           waiting_.empty() && !resume_pending() && !waits_for_readers();
  }
  bool has_room() const override {
    if (closing() || may_run()) return true;
    return query_buffer_bytes() < (throttled_ ? Clients::kReadBufferBytes : kMaxStalledBytes);
  }
  bool answered() const override { return first_ == nullptr && idle() && may_run(); }
  bool is_idle() const override {
    return idle() && !subscribed() && !monitor && long_command_ == nullptr;
  }
  size_t run_requests(std::string_view input);
  void protocol_error();
  // `of_this`: bytes of the answer in the making, which do not count: one large one is not a client
  // that does not read.
  void check_answers(uint64_t of_this, bool is_push = false);
  void wake();
  void append(NodeCall* call);
  void advance();
  void settle(NodeCall& call);
  void record(const NodeCall& call);
  static std::string error_code(std::string_view error);
  void complete(NodeCall& whole, std::string text);
  void part_settled(NodeCall& part);
  void free_parts(Fanout& fanout);
  void free_calls();
  void close_unknown(std::string_view reason);
  // session_dispatch.cc
  bool execute(CommandArgs args, std::string_view raw, bool last);
  bool go_on();
  bool has_begun() const { return !verdicts_.empty() || !answers_.empty(); }
  bool runs_again() const { return question_ != nullptr || subscribing_ || suspended_; }
  bool refused(const Command* command, std::string_view reason);
  void refuse_as_told(const Command& command, std::string_view error);
  bool run_plan(const Command& command, const CommandPlan& plan, CommandArgs args);
  bool traceable(const Command& command, const CommandPlan& plan, CommandArgs args);
  bool splits(const CommandPlan& plan) const;
  bool to_home(SlotId slot, const CommandPlan& plan);
  bool one_slot(int db, const Command& command, CommandArgs args, int* slot);
  bool note_script(const Command& command, CommandArgs args, int slot, bool* roams);
  bool keeps_order(int slot, bool roams);
  void become_question(NodeCall& call, std::string* verdict);
  bool split(const CommandPlan& plan, CommandArgs args);
  bool scan(const CommandPlan& plan, CommandArgs args);
  bool has_room(GatewayNode* node);
  bool has_room(SlotId slot);
  bool to_slot(SlotId slot, bool keyed, const CommandPlan& plan, CommandArgs args,
               bool roams = false);
  bool fix_ids(SlotId slot, CommandArgs args);
  Fanout& start_fanout(const CommandPlan& plan);
  NodeCall& add_part(Fanout& fanout, SlotId slot, const CommandPlan& plan);
  void ask_all(Fanout& fanout, bool fails_fast);
  void ask_within(Fanout& fanout, const std::vector<SlotRange>& slots);
  void note_written(SlotId slot) { written_parts_ |= uint64_t{1} << slot / kSlotsOfPart; }
  // gather.cc
  bool may_gather(const Command* command, CommandArgs args) const;
  void gather(SlotId slot, const CommandPlan& plan);
  void send_gathered();
  std::string scatter(const NodeCall& whole, std::string_view of_all);
  // session_retry.cc
  void send(NodeCall& call, std::string_view bytes);
  bool try_send(NodeCall& call, std::string_view bytes, std::string* why);
  void give_number(NodeCall& call, const CommandPlan& plan);
  void give_number_at(SlotId home, NodeCall& call, const CommandPlan& plan);
  std::string_view tag_of(const NodeCall& call);
  void wait_for_retry(NodeCall& call, RefusalKind kind, std::string_view line);
  bool resend(NodeCall& call, int64_t now_ns);
  void give_up(NodeCall& call);
  void answer_failure(NodeCall& call, std::string_view error);
  void end_lost_script(NodeCall& call);
  void answer_unwatched(NodeCall& call);
  bool read_too_early(NodeCall& done);
  void note_overtaking(const NodeCall& done);
  // transaction_commands.cc
  bool queue(const Command& command, const CommandPlan& plan, CommandArgs args);
  bool queue_own(const Command& command, const CommandPlan& plan, CommandArgs args);
  int database_of_queue() const {
    return transaction_.selected < 0 ? settings.db : transaction_.selected;
  }
  bool exec_spans() const;
  void exec();
  void unwatch_everywhere();
  void answer_queued();
  void end_watching();
  std::string begin_exec_answer(NodeCall& call, std::string_view piece);
  void ask_outcome(NodeCall& call);
  // session_links.cc
  void drop_own_links();
  void invalidate(std::string_view frame);
  void drop_links(const std::function<bool(const OwnLink&)>& which);
  std::string tracking_command() const;
  void listen_everywhere();
  void link_settled();
  void forget_caches();
  void push_behind_answers(std::string_view frame);
  bool watching() const { return watched_slot_ >= 0; }
  bool has_own_user() const { return !user_.empty(); }
  // The client's user is not shared, so only the nodes know what it may do.
  bool has_nodes_user() const { return user == &front.access().unrestricted_user(); }
  bool holds_pushes() const { return long_command_ != nullptr && long_command_->holds_pushes(); }
  bool own_mode() const { return watching() || tracking != nullptr || has_own_user(); }

  Gateway& gateway_;
  int64_t now_ns_ = 0;  // when the input at hand was read

  std::string encoded_;  // a request that cannot go on as it came
  std::string_view raw_;
  bool traced_ = false;        // it begins with TRACE
  bool last_at_hand_ = false;  // no input follows it yet
  bool blocks_ = false;        // it may wait for others

  Output aside_;  // an answer that is not next
  ReplyWriter aside_writer_{&aside_};
  std::string pushes_;                // that wait for the end of the answer in the making
  uint64_t kept_bytes_ = 0;           // of answers that came before their turn
  uint64_t request_bytes_ = 0;        // since nothing was in flight
  uint64_t answer_bytes_ = 64 << 10;  // of recent answers, on average; at first a cautious guess
  uint64_t answer_start_ = 0;         // where the streamed one begins in the output

  NodeCall* first_ = nullptr;  // requests that were not answered to the client, in order
  NodeCall* last_ = nullptr;
  size_t in_flight_ = 0;            // calls at backends
  std::vector<NodeCall*> waiting_;  // refused ones
  uint64_t next_sequence_ = 1;
  uint64_t next_number_ = 1;  // of a write that is numbered
  int slot_in_flight_ = -1;   // of all calls since the session was last idle; -1: they have several
  bool roams_ = false;        // one of these calls may use keys that it has not declared
  uint64_t generation_ = 0;   // of the topology, when something was sent last

  std::string user_, password_;  // empty: the gateway's own
  GatewayTransaction transaction_;
  // What nodes have answered to the questions of the current command; see consult().
  std::map<std::string, std::string> verdicts_;
  std::map<std::string, OtherGateways::Answers> answers_;  // see await_answers()
  std::unique_ptr<LongCommand> long_command_;
  std::vector<std::shared_ptr<KnownScript>> needed_scripts_;  // by the current command
  std::set<uint64_t> named_scripts_;  // the serials of all that it has named
  NodeCall* question_ = nullptr;
  std::string* verdict_ = nullptr;    // where the answer to question_ goes
  NodeCall* confirmation_ = nullptr;  // see confirm_when_listening()
  int watched_slot_ = -1;
  std::vector<std::string> watched_keys_;  // the first is of that slot
  std::string home_key_;                   // that first key, while its EXEC is on its way
  int watched_db_ = 0;
  bool watches_slots_ = false;  // several
  bool unwatches_ = false;      // see unwatch_everywhere()
  // Commands of a pipeline that go as one request (gather.cc).
  struct Gathered {
    std::string bytes;
    uint32_t count = 0;
    SlotId slot = 0;
    bool writes = false;
  } gathered_;
  bool watch_lost_ = false;
  uint64_t written_parts_ = 0;          // of the slots: a bit for each that a write went to
  const Backend* last_sent_ = nullptr;  // that try_send() used
  std::vector<OwnLink> own_links_;
  std::vector<std::unique_ptr<Backend>> old_links_;  // freed when nothing is called back any more
  std::unique_ptr<Subscriber> subscriber_;

  bool wants_idle_ = false;  // the next command waits until nothing is on its way
  bool throttled_ = false;
  bool subscribing_ = false;
  bool suspended_ = false;
  std::string tag_;             // of the last write; see tag_of()
  uint8_t tag_head_bytes_ = 0;  // of its part that never changes
  bool awaits_hub_ = false;     // it is suspended until Gateway::knows_users()
  bool ends_ = false;           // see close_when_answered()

  friend class Gateway;
};

template <typename Write>
void GatewaySession::answer(Write&& write, const Command* ran) {
  if (transaction_.unanswered > 0) answer_queued();
  if (first_ == nullptr) {
    const uint64_t start = output.position();
    write(reply);
    if (!wants_reply(ran)) output.rewind(start);
    flush_soon();
    return;
  }
  aside_writer_.set_protocol(protocol());
  write(aside_writer_);
  NodeCall& call = take_call();
  if (wants_reply(ran)) aside_.copy_to(&call.reply);
  aside_.clear();
  kept_bytes_ += call.reply.size();
  call.done = true;
  append(&call);
}

}  // namespace holdfast

// See scenario.h.
#include "tests/support/scenario.h"

#include <fmt/format.h>

#include <sstream>
#include <utility>

#include "replica/consensus/coordinated_core.h"
#include "replica/consensus/elected_core.h"
#include "replica/transport/message_codec.h"
#include "tests/support/core_fixture.h"

namespace holdfast {
namespace {

std::string name(const Member& member) {
  return member == kCoordinatorMember ? "coordinator" : std::to_string(member.node);
}

// What replicas say all the time tells nothing.
bool is_news(const Message& message) {
  const MessageBody& body = message.body;
  return !std::holds_alternative<Prepare>(body) && !std::holds_alternative<PrepareOk>(body) &&
         !std::holds_alternative<Heartbeat>(body) && !std::holds_alternative<HeartbeatOk>(body) &&
         !std::holds_alternative<LogMatch>(body) && !std::holds_alternative<MatchPoint>(body);
}

std::string details(const MessageBody& body) {
  if (const auto* vote = std::get_if<VoteRequest>(&body)) {
    return fmt::format("{}, log to {}", vote->pre ? " only asks" : "", vote->last.seq);
  }
  if (const auto* vote = std::get_if<Vote>(&body)) return vote->granted ? " yes" : " no";
  if (const auto* ok = std::get_if<FenceOk>(&body)) return fmt::format(", log to {}", ok->last.seq);
  if (const auto* form = std::get_if<Form>(&body)) {
    return fmt::format(" with {} members", form->view.members.size());
  }
  return "";
}

}  // namespace

struct Scenario::Node final : public LogSource {
  Member self;
  HardState hard_state;
  std::vector<std::pair<LogPosition, std::string>> disk;
  Membership members;                 // of an elected group
  std::unique_ptr<ReplicaCore> core;  // null: crashed

  LogSummary summary() const {
    LogSummary log;
    for (const auto& entry : disk) log.advance(entry.first);
    return log;
  }
  Result<LogSlice> read_entries(Seq from, uint64_t) override {
    if (from == 0 || from > disk.size()) return Status::not_found("not kept");
    const auto& [at, bytes] = disk[from - 1];
    return LogSlice{{}, std::make_shared<const std::string>(bytes), at};
  }
};

Scenario::Scenario() = default;
Scenario::~Scenario() = default;

Scenario::Node* Scenario::node_of(const Member& member) {
  return member.node == 0 || member.node > nodes_.size() ? nullptr : nodes_[member.node - 1].get();
}

void Scenario::make(bool coordinated, int count) {
  std::vector<Member> members;
  for (int i = 1; i <= count; ++i) members.push_back(CoreFixture::member(i));
  if (coordinated) {
    ShardRecord record;
    record.active.members = members;
    record.active.write_quorum = static_cast<uint32_t>(count / 2 + 1);
    coordinator_.emplace(ViewChange::Options{}, record);
  }
  for (const Member& member : members) {
    nodes_.push_back(std::make_unique<Node>());
    nodes_.back()->self = member;
    nodes_.back()->members = {members, {}};
    start(*nodes_.back());
  }
  if (coordinated) lead(*nodes_.front());
}

void Scenario::start(Node& node) {
  ReplicaOptions options;
  options.self = node.self;
  ReplicaState state{node.hard_state, {}, node.summary()};
  if (coordinator_) {
    node.core = std::make_unique<CoordinatedCore>(options, std::move(state), node, random_, now_);
  } else {
    node.core =
        std::make_unique<ElectedCore>(options, std::move(state), node.members, node, random_, now_);
  }
}

void Scenario::step(Node& node, const Event& event) {
  if (node.core == nullptr) return;
  ReplicaCore::Actions actions;
  node.core->step(event, now_, &actions);
  for (const Action& action : actions) perform(node, action);
}

// The disk is as fast as the network: at once.
void Scenario::perform(Node& node, const Action& action) {
  if (const auto* sent = std::get_if<Send>(&action)) {
    send(sent->message);
  } else if (const auto* save = std::get_if<SaveHardState>(&action)) {
    node.hard_state = save->state;
    step(node, Written{save->write});
  } else if (const auto* append = std::get_if<AppendLog>(&action)) {
    visit_entries(*append->slice.entries, [&](const EntryHeader& header, std::string_view entry) {
      node.disk.emplace_back(position_of(header), entry);
      return true;
    });
    step(node, Written{append->write});
  } else if (const auto* cut = std::get_if<TruncateLog>(&action)) {
    say(fmt::format("{} cuts its log from {} to {}", name(node.self), node.disk.size(),
                    cut->last_kept));
    node.disk.resize(cut->last_kept);
    step(node, Written{cut->write});
  } else if (const auto* role = std::get_if<RoleChanged>(&action)) {
    say(fmt::format("{} is {} in epoch {}", name(node.self), role_name(role->role), role->epoch));
  } else if (const auto* read = std::get_if<ReadReady>(&action)) {
    say(fmt::format("{} may{} be read", name(node.self), read->ok ? "" : " not"));
  } else if (const auto* log = std::get_if<ReadLog>(&action)) {
    const Result<LogSlice> found = node.read_entries(log->from, 0);
    step(node, LogRead{log->read, found.status(), found.ok() ? found.value().entries : nullptr});
  }
}

void Scenario::send(const Message& message) {
  const std::string line = fmt::format("{} -> {}: {} {}{}", name(message.from), name(message.to),
                                       frame_type_name(encode_message(message).type), message.epoch,
                                       details(message.body));
  // Many are sent again until they are answered.
  if (is_news(message) && said_.find(line + "\n") == std::string::npos) say(line);
  if (!cut_.contains(message.from.node) && !cut_.contains(message.to.node)) {
    on_the_way_.push_back(message);
  }
}

void Scenario::coordinator_does(const ViewChange::Actions& actions) {
  for (const ViewChange::Action& action : actions) {
    if (const auto* sent = std::get_if<Send>(&action)) {
      send(sent->message);
      continue;
    }
    const ShardRecord& record = std::get<ViewChange::Decide>(action).record;
    say(fmt::format("decided: {}, epoch {}", phase_name(record), record.allocated));
    ViewChange::Actions next;
    coordinator_->decided(now_, &next);
    coordinator_does(next);
  }
}

void Scenario::settle() {
  while (!on_the_way_.empty()) {
    const Message message = std::move(on_the_way_.front());
    on_the_way_.pop_front();
    if (message.to == kCoordinatorMember) {
      ViewChange::Actions actions;
      coordinator_->receive(message, now_, &actions);
      coordinator_does(actions);
    } else if (Node* node = node_of(message.to)) {
      step(*node, Received{message});
    }
  }
}

void Scenario::tick(int64_t ms) {
  constexpr int64_t kStepMs = 10;
  for (; ms > 0; ms -= kStepMs) {
    now_ += from_ms(kStepMs);
    for (const auto& node : nodes_) step(*node, Tick{});
    if (coordinator_) {
      ViewChange::Actions actions;
      coordinator_->tick(now_, &actions);
      coordinator_does(actions);
    }
    settle();
  }
}

void Scenario::write(Node& node, int count) {
  if (node.core == nullptr || !node.core->accepting(now_)) {
    return say(name(node.self) + " takes no writes");
  }
  step(node, Proposed{entries_behind(node.core->last(), node.core->epoch(), count)});
}

void Scenario::lead(Node& node) {
  if (!coordinator_) {
    for (const auto& each : nodes_) {
      if (each->core != nullptr && each->core->serving()) step(*each, HandOver{node.self});
    }
    return;
  }
  const View view = coordinator_->record().active;
  ViewChange::Actions actions;
  coordinator_->begin(view.members, view.write_quorum, node.self, now_, &actions);
  coordinator_does(actions);
}

std::string Scenario::status() const {
  std::string text;
  for (const auto& node : nodes_) {
    text += node->core == nullptr
                ? fmt::format("{} crashed, log to {}\n", name(node->self), node->disk.size())
                : fmt::format("{} {} in epoch {}, log to {}, committed {}\n", name(node->self),
                              role_name(node->core->role()), node->core->epoch(),
                              node->core->last().seq, node->core->committed().seq);
  }
  return text;
}

// False: there is no such command.
bool Scenario::run_at(Node& node, const std::string& verb, int count) {
  if (verb == "write") {
    write(node, count);
  } else if (verb == "read") {
    step(node, ReadAsked{1});
  } else if (verb == "cut") {
    cut_.insert(node.self.node);
  } else if (verb == "crash") {
    node.core.reset();
  } else if (verb == "start") {
    start(node);
  } else if (verb == "lead") {
    lead(node);
  } else {
    return false;
  }
  return true;
}

std::string Scenario::run(const std::string& command) {
  said_.clear();
  std::istringstream words(command);
  std::string verb;
  int number = 0, count = 1;
  words >> verb >> number >> count;
  Node* node = node_of(CoreFixture::member(number));
  if (verb == "elected" || verb == "coordinated") {
    make(verb == "coordinated", number);
  } else if (verb == "tick") {
    tick(number);
  } else if (verb == "status") {
    return status();
  } else if (verb == "heal") {
    cut_.clear();
  } else if (node == nullptr || !run_at(*node, verb, count)) {
    return "no such command: " + command + "\n";
  }
  settle();
  return said_;
}

}  // namespace holdfast

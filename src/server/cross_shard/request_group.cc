// See request_group.h.
#include "server/cross_shard/request_group.h"

#include <new>
#include <utility>

#include "base/assert.h"
#include "resp/protocol/errors.h"

namespace holdfast {

RequestGroup::RequestGroup(Home& home, Line* line, Request& first, std::vector<LockedKey> declared)
    : line_(line), attempt_(home, std::move(declared), [this] { go_on(); }), requests_{&first} {
  if (line_ != nullptr) ++line_->requests;
}

RequestGroup::~RequestGroup() {
  leave_line();
  leave_lane();
  if (is_impatient()) reactor_->cancel(patience_);
}

void RequestGroup::be_impatient(Reactor& reactor) {
  constexpr int64_t kPatienceMs = 50;
  if (std::exchange(reactor_, &reactor) != nullptr) return;
  attempt_.never_wait();
  patience_ = reactor.run_after(kPatienceMs, [this] {
    rest();
    attempt_.fail(kWouldWait);
  });
}

void RequestGroup::rest() {
  if (is_shared_) line_->rests_until_ns = line_->reactor.clock().mono_ns() + kNsPerSecond;
}

// Reads have groups of their own, so that they do not wait for the commits of others.
std::shared_ptr<RequestGroup> RequestGroup::gather(Home& home, Line& line, Request& request,
                                                   Short kind) {
  constexpr size_t kMostBytes = 128 << 10;
  constexpr int64_t kFewRequests = 4, kMostWaitMs = 5;
  if (line.requests < kFewRequests || line.reactor.clock().mono_ns() < line.rests_until_ns) {
    return nullptr;
  }
  Lane& lane = line.lanes[{home.shard().id(), kind.writes}];
  std::shared_ptr<RequestGroup> group = lane.newest.lock();
  if (group != nullptr && group->room_bytes_ > kind.bytes &&
      group->requests_.size() < kMostRequests) {
    group->requests_.push_back(&request);
    ++line.requests;
    group->room_bytes_ -= kind.bytes;
    group->is_shared_ = true;
    group->be_impatient(line.reactor);
    return group;
  }
  if (group != nullptr) group->begin_after(0);
  lane.newest = group =
      std::make_shared<RequestGroup>(home, &line, request, std::vector<LockedKey>());
  group->lane_ = &lane;
  group->room_bytes_ = kMostBytes;
  group->begin_after(lane.groups++ == 0 ? 0 : kMostWaitMs);
  return group;
}

void RequestGroup::begin_after(int64_t ms) {
  if (room_bytes_ == 0) return;
  const auto begin = [self = weak_from_this()] {
    const std::shared_ptr<RequestGroup> group = self.lock();
    if (group != nullptr && group->room_bytes_ > 0) group->go_on();
  };
  ms == 0 ? line_->reactor.post(begin) : void(line_->reactor.run_after(ms, begin));
}

void RequestGroup::leave_lane() {
  Lane* const lane = std::exchange(lane_, nullptr);
  if (lane == nullptr) return;
  --lane->groups;
  if (const std::shared_ptr<RequestGroup> next = lane->newest.lock()) next->begin_after(0);
}

void RequestGroup::leave_line() {
  if (place_) line_->waiting.erase(*std::exchange(place_, std::nullopt));
}

void RequestGroup::go_on() {
  room_bytes_ = 0;
  if (std::exchange(begun_, attempt_.id()) != attempt_.id()) {
    for (Request* request : requests_) request->begin_anew();
    done_ = 0;
    leave_lane();
    if (line_ != nullptr && !place_) place_ = line_->waiting.insert(line_->waiting.end(), this);
  }
  if (attempt_.state() == Attempt::State::kWaiting) return;
  const bool has_waited = place_.has_value();
  leave_line();
  if (attempt_.state() == Attempt::State::kFailed) {
    if (attempt_.error() != kWouldWait) rest();
    for (const Request* request : requests_) request->wake();
    return;
  }
  if (attempt_.state() == Attempt::State::kRunning) {
    try {
      if (has_waited) take_in_waiting();
      attempt_.end_run(run());
    } catch (const std::bad_alloc&) {
      attempt_.fail(errors::kTooMuchMemory);
    }
  }
  if (attempt_.state() == Attempt::State::kPledged) requests_[0]->wake();
}

// Only the head of the line is looked at, so that a wait costs the same however many there are.
void RequestGroup::take_in_waiting() {
  constexpr size_t kMostLooks = 256;
  auto next = line_->waiting.begin();
  for (size_t looks = 0; looks < kMostLooks && next != line_->waiting.end(); ++looks) {
    const std::shared_ptr<RequestGroup> other = (*next++)->shared_from_this();
    if (requests_.size() + other->requests_.size() > kMostRequests) continue;
    requests_.reserve(kMostRequests);
    if (!attempt_.take_over(other->attempt_)) continue;
    for (Request* request : std::exchange(other->requests_, {})) {
      requests_.push_back(request);
      request->join(shared_from_this());
    }
    is_shared_ = true;
  }
}

// Returns whether the effects are to be kept, if this is the last run.
bool RequestGroup::run() {
  attempt_.rewind();
  for (size_t i = done_; i < requests_.size(); ++i) {
    const Request::Progress progress = requests_[i]->run();
    if (progress == Request::Progress::kStuck) break;
    if (!attempt_.knows_all()) continue;
    HF_ASSERT(i == done_++);
    attempt_.mark();
    if (progress == Request::Progress::kKeeps) continue;
    if (is_shared_) attempt_.fail(kShardChanges);  // T11
    return false;
  }
  return true;
}

bool RequestGroup::decide() {
  is_decided_ = attempt_.state() != Attempt::State::kFailed && attempt_.decide();
  return is_decided_;
}

void RequestGroup::remove(Request& request) {
  HF_ASSERT(std::erase(requests_, &request) == 1);
  if (line_ != nullptr) --line_->requests;
  if (!is_decided_ && !requests_.empty()) attempt_.fail(kShardChanges);  // T11
}

}  // namespace holdfast

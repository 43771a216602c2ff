// See request_group.h.
#include "server/cross_shard/request_group.h"

#include <new>
#include <utility>

#include "base/assert.h"
#include "resp/protocol/errors.h"

namespace holdfast {

RequestGroup::RequestGroup(Home& home, Line* line, Request& first, std::vector<LockedKey> declared)
    : line_(line), attempt_(home, std::move(declared), [this] { go_on(); }), requests_{&first} {}

void RequestGroup::leave_line() {
  if (place_) line_->erase(*std::exchange(place_, std::nullopt));
}

void RequestGroup::go_on() {
  if (std::exchange(begun_, attempt_.id()) != attempt_.id()) {
    for (Request* request : requests_) request->begin_anew();
    done_ = 0;
    if (line_ != nullptr && !place_) place_ = line_->insert(line_->end(), this);
  }
  if (attempt_.state() == Attempt::State::kWaiting) return;
  const bool has_waited = place_.has_value();
  leave_line();
  if (attempt_.state() == Attempt::State::kFailed) {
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
  constexpr size_t kMostRequests = 128, kMostLooks = 256;
  auto next = line_->begin();
  for (size_t looks = 0; looks < kMostLooks && next != line_->end(); ++looks) {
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
  if (!is_decided_ && !requests_.empty()) attempt_.fail(kShardChanges);  // T11
}

}  // namespace holdfast

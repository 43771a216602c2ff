// See reply_queue.h.
#include "gateway/session/reply_queue.h"

#include <algorithm>

#include "base/assert.h"

namespace holdfast {

std::string error_code(std::string_view error) {
  constexpr size_t kMost = 32;
  return std::string(error.substr(0, std::min(error.find_first_of(" \r"), kMost)));
}

ReplyQueue::~ReplyQueue() {
  const auto free_one = [this](NodeCall* call) {
    if (call->backend == nullptr) return nodes_.context.calls.give_back(call);
    Backend::abandon(*call);
  };
  while (first_ != nullptr) {
    NodeCall* call = std::exchange(first_, first_->next_of_session);
    if (call->fanout != nullptr) std::ranges::for_each(call->fanout->parts, free_one);
    free_one(call);
  }
}

void ReplyQueue::ok() {
  answer([](ReplyWriter& to) { to.ok(); });
}

void ReplyQueue::error(std::string_view text) {
  client_.front.stats().calls.count_error(error_code(text));
  answer([text](ReplyWriter& to) { to.error(text); });
}

void ReplyQueue::as_told(std::string_view reply) {
  if (reply.starts_with('-')) return error(error_in(reply));
  answer([reply](ReplyWriter& to) { to.output().append(reply); });
}

void ReplyQueue::write_queued() {
  answer([count = take_owed()](ReplyWriter& to) {
    for (uint32_t i = 0; i < count; ++i) to.simple("QUEUED");
  });
}

void ReplyQueue::keep(std::string_view whole) {
  HF_ASSERT(first_ != nullptr && !first_->done());
  NodeCall& call = *nodes_.context.calls.take();
  call.reply = whole;
  call.progress = ReplyProgress::kDone;
  kept_bytes_ += whole.size();
  append(call);
}

uint64_t ReplyQueue::take_piece(NodeCall& call, std::string_view piece, bool is_last) {
  constexpr size_t kMaxKeptBytes = 1 << 20;
  Output& output = client_.output;
  const auto is_long = [&] {
    const bool begins_string = call.reply.empty() && piece.starts_with('$');
    return (begins_string ? leading_number(piece.substr(1)) : call.reply.size()) >= kMaxKeptBytes;
  };
  if (&call == first_ && !call.silent && (is_last || call.streamed() || is_long())) {
    if (!call.streamed()) {
      reply_start_ = output.position();
      output.append(call.reply);
      forget(call);
    }
    call.progress = ReplyProgress::kStreamed;
    output.append(piece);
    client_.flush_soon();
    return std::min(output.position() - reply_start_, output.unsent_bytes());
  }
  if (call.silent && call.part_of == nullptr && call.result == nullptr) return 0;
  call.reply.append(piece);
  kept_bytes_ += piece.size();
  return call.reply.size();
}

void ReplyQueue::forget(NodeCall& call) {
  HF_ASSERT(!call.streamed() && kept_bytes_ >= call.reply.size());  // G1
  kept_bytes_ -= call.reply.size();
  call.reply.clear();
}

void ReplyQueue::finish(NodeCall& call) {
  HF_ASSERT(!call.done());
  call.progress = ReplyProgress::kDone;
  if (call.result != nullptr) {
    kept_bytes_ -= call.reply.size();
    *call.result = std::exchange(call.reply, {});
  }
  if (&call == first_) advance();
}

// Moves what is complete at the head of the line into the output.
void ReplyQueue::advance() {
  Output& output = client_.output;
  while (first_ != nullptr && first_->done()) {
    NodeCall* call = std::exchange(first_, first_->next_of_session);
    if (!call->reply.empty()) output.append(call->reply);
    kept_bytes_ -= call->reply.size();
    nodes_.context.calls.give_back(call);
  }
  if (first_ == nullptr) last_ = nullptr;
  while (!late_pushes_.empty() &&
         (first_ == nullptr || late_pushes_.begin()->first < first_->sequence)) {
    const auto due = late_pushes_.extract(late_pushes_.begin());
    kept_bytes_ -= due.mapped().size();
    pushes_.append(due.mapped());
  }
  if (!pushes_.empty() && holds_pushes_ == 0 && (first_ == nullptr || !first_->streamed())) {
    output.append(std::exchange(pushes_, {}));
  }
  client_.flush_soon();
}

void ReplyQueue::check_limit(uint64_t of_this, bool is_push) {
  const uint64_t all = client_.output.unsent_bytes() + memory();
  client_.check_piled_up(all - std::min(all, of_this), is_push ? of_this : 0);
}

void ReplyQueue::push(std::string_view frame) {
  if (client_.closing()) return;
  if (holds_pushes_ > 0 || (first_ != nullptr && first_->streamed())) {
    pushes_.append(frame);
  } else {
    client_.output.append(frame);
    client_.flush_soon();
  }
  check_limit(frame.size(), true);
}

// A command that goes apart is alone, and may wait for ever.
void ReplyQueue::push_behind_replies(std::string_view frame, uint64_t behind) {
  const bool is_due =
      first_ == nullptr || first_->sequence > behind || (first_ == last_ && first_->apart());
  if (is_due || holds_pushes_ > 0 || client_.closing()) return push(frame);
  if (behind == UINT64_MAX) {
    keep(frame);
  } else {
    late_pushes_.emplace(behind, frame);
    kept_bytes_ += frame.size();
  }
  check_limit(frame.size(), true);
}

void ReplyQueue::hold_pushes(bool on) {
  HF_ASSERT(on || holds_pushes_ > 0);
  holds_pushes_ = on ? holds_pushes_ + 1 : holds_pushes_ - 1;
  if (!on) advance();
}

}  // namespace holdfast

// See mailbox.h.
#include "base/net/mailbox.h"

#include <utility>

#include "base/assert.h"
#include "base/net/net.h"

namespace holdfast {

inline Mailbox::Message Mailbox::Batch::message(const Entry& entry) const {
  if (entry.shared) return {entry.kind, *entry.socket, *shared[entry.at], &shared[entry.at]};
  return {entry.kind, *entry.socket, {bytes.data() + entry.at, entry.size}, nullptr};
}

Mailbox::Batch& Mailbox::open_batch() {
  if (open_ != nullptr) return *open_;
  open_ = std::make_shared<Batch>();
  open_->entries.reserve(kBatchMessages);
  open_->bytes.reserve(kBatchMessages * 64);
  if (!std::exchange(flush_planned_, true)) {
    sender_.finish_turn_with(lifetime_.guard([this] {
      flush_planned_ = false;
      flush();
    }));
  }
  return *open_;
}

void Mailbox::send(Kind kind, RemoteSocket& socket, std::string_view bytes) {
  HF_ASSERT(bytes.size() <= UINT32_MAX - kBatchBytes);
  Batch& batch = open_batch();
  const auto size = static_cast<uint32_t>(bytes.size());
  Entry* const last = batch.entries.empty() ? nullptr : &batch.entries.back();
  if (size > 0 && last != nullptr && last->socket == &socket && last->kind == kind &&
      !last->shared) {
    last->size += size;
  } else {
    batch.entries.push_back({&socket, static_cast<uint32_t>(batch.bytes.size()), size, kind});
  }
  batch.bytes.append(bytes);
  if (batch.bytes.size() >= kBatchBytes || batch.entries.size() >= kBatchMessages) flush();
}

void Mailbox::send_shared(Kind kind, RemoteSocket& socket, Bytes bytes) {
  Batch& batch = open_batch();
  batch.entries.push_back({&socket, static_cast<uint32_t>(batch.shared.size()), 0, kind, true});
  batch.shared.push_back(std::move(bytes));
}

void Mailbox::flush() {
  if (open_ == nullptr) return;
  {
    const std::lock_guard lock(mutex_);
    handed_over_.push_back(std::move(open_));
    if (handed_over_.size() > 1) return;  // the task for the first batch has not run yet
  }
  receiver_.post(lifetime_.guard([this] { receive(handler_); }));
}

void Mailbox::receive(Handler handler) {
  {
    const std::lock_guard lock(mutex_);
    for (auto& batch : handed_over_) taken_.push_back(std::move(batch));
    handed_over_.clear();
  }
  while (!taken_.empty()) {
    const std::shared_ptr<Batch> batch = taken_.front();  // a nested call may finish and drop it
    const bool previews = preview_ != nullptr && batch->received == 0 && batch->entries.size() > 1;
    for (int pass = 0; previews && pass < ConnHandler::kPrefetchPasses; ++pass) {
      for (const Entry& entry : batch->entries) preview_(pass, batch->message(entry));
    }
    while (batch->received < batch->entries.size()) {
      handler(batch->message(batch->entries[batch->received++]));
    }
    if (!taken_.empty() && taken_.front() == batch) taken_.pop_front();
  }
}

}  // namespace holdfast

// See snapshots.h.
#include "replica/snapshots/snapshots.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "replica/snapshots/snapshot_receiver.h"
#include "replica/snapshots/snapshot_sender.h"

namespace holdfast {

Snapshots::Snapshots(SnapshotHost host) : host_(std::move(host)) {}
Snapshots::~Snapshots() = default;

void Snapshots::send_to(const Member& to) {
  // One that was given up a moment ago may still be there.
  senders_[to] = std::make_unique<SnapshotSender>(
      host_, catch_ups_, to, [this, to](bool installed) { sent(to, installed); });
}

// Inside a call of the sender: it goes in a later turn.
void Snapshots::sent(const Member& to, bool installed) {
  Task report = lifetime_.guard([this, to, installed] {
    const auto found = senders_.find(to);
    if (found == senders_.end() || !found->second->ended()) return;
    if (installed) {
      last_base_ = found->second->base();
      last_installed_at_ = host_.reactor.clock().mono();
    }
    senders_.erase(found);
    host_.replica.step(SnapshotSent{to, installed});
  });
  if (senders_.at(to)->hopeless()) {
    host_.reactor.run_after(kHopelessTime, std::move(report));
  } else {
    host_.reactor.post(std::move(report));
  }
}

void Snapshots::receive(const Message& message) {
  if (const auto* ok = std::get_if<SnapshotOk>(&message.body)) {
    const auto sender = senders_.find(message.from);
    if (sender != senders_.end()) sender->second->acknowledged(*ok);
    return;
  }
  if (const auto* begin = std::get_if<SnapshotBegin>(&message.body)) {
    if (receiver_ != nullptr && !receiver_->gives_way(*begin)) return;
    if (SnapshotReceiver::may_begin(host_, message, *begin)) {
      receiver_ = std::make_unique<SnapshotReceiver>(host_, message.from, *begin);
    }
    return;
  }
  if (receiver_ != nullptr) receiver_->receive(message);
}

void Snapshots::committed() {
  if (receiver_ != nullptr && receiver_->installed()) receiver_.reset();
  for (auto& [to, sender] : senders_) sender->pump();
}

void Snapshots::stop_sending(std::string_view why) {
  for (auto& [to, sender] : senders_) sender->give_up(why);
}

void Snapshots::role_changed() {
  if (!host_.replica.core().serving()) stop_sending("this replica does not lead any more");
  if (receiver_ != nullptr) receiver_->role_changed();
}

void Snapshots::disconnected(const Member& member) {
  const auto found = senders_.find(member);
  if (found != senders_.end()) found->second->give_up("the connection is gone");
  catch_ups_.disconnected(member);
}

void Snapshots::log_released(Seq upto) {
  for (auto& [to, sender] : senders_) {
    if (sender->ended() || sender->base() >= upto || catch_ups_.holds_log_for(to)) continue;
    catch_ups_.outrun(to);
    sender->give_up("the log has no more room");
  }
}

bool Snapshots::installing() const { return receiver_ != nullptr && !receiver_->installed(); }

Seq Snapshots::log_needed() const {
  Seq needed = UINT64_MAX;
  const Duration age = host_.reactor.clock().mono() - last_installed_at_;
  if (last_base_ != 0 && age < kStartTime) needed = last_base_;
  for (const auto& [to, sender] : senders_) {
    if (!sender->ended() && !catch_ups_.holds_log_for(to))
      needed = std::min(needed, sender->base());
  }
  return needed;
}

}  // namespace holdfast

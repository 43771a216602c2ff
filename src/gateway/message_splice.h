// MessageSplice: joins the published messages that two nodes send one subscriber, while it changes
// from one node to the other. Both send the same messages, but the new one begins later, and either
// may be ahead. The old node's are delivered as they come. The new node's are held until the splice
// is closed, and then those are delivered that the old one has not sent.
//
// Messages have no numbers, so they are told apart by their bytes. Threads: the reactor's only.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <unordered_set>
#include <utility>
#include <vector>

namespace holdfast {

class MessageSplice {
 public:
  void came_from_old(std::string_view message) { delivered_.insert(hash_of(message)); }
  void hold(std::string_view message) { held_.emplace_back(message); }
  // Halfway: the old node has time to send all that is held by now, or sent it before the splice.
  void mark_early() { early_ = held_.size(); }
  // The old node is no longer listened to. Returns what is left to deliver.
  std::vector<std::string> close() {
    std::vector<std::string> rest;
    for (size_t i = 0; i < held_.size(); ++i) {
      if (is_new(held_[i]) && i >= early_) rest.push_back(std::move(held_[i]));
    }
    held_.clear();
    return rest;
  }
  // For what the new node sends afterwards, while it may still be behind.
  bool is_new(std::string_view message) {
    return delivered_.empty() || delivered_.extract(hash_of(message)).empty();
  }

 private:
  static size_t hash_of(std::string_view message) { return std::hash<std::string_view>()(message); }

  std::unordered_multiset<size_t> delivered_;
  std::vector<std::string> held_;
  size_t early_ = 0;
};

}  // namespace holdfast

// See rollback.h.
#include "server/rollback.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "resp/protocol/errors.h"

namespace holdfast {
namespace {

// Commands on the server or the connection that leave nothing to undo.
constexpr std::string_view kHarmless[] = {
    "atomic",         "unwatch",       "wait",           "waitaof",       "role",
    "config|get",     "client|id",     "client|getname", "client|info",   "client|list",
    "client|caching", "acl|whoami",    "script|load",    "script|exists", "function|list",
    "function|stats", "function|dump", "slowlog|get",    "slowlog|len",   "script|show",
    "commandlog|get", "commandlog|len"};

}  // namespace

// Changes of single keys can be undone. Changes of whole databases, of functions, of the server
// (a checkpoint too: U2) and of the connection cannot.
bool can_be_undone(const Command& command) {
  if (command.has(kReadonly)) return true;
  if (command.spec.keys[0].has_keys() && !command.has(kAdmin)) return true;
  if ((command.spec.flags & (kWrite | kAdmin | kNoScript)) == 0) return true;
  return std::ranges::find(kHarmless, command.full_name) != std::end(kHarmless);
}

std::string blame_on(size_t number, std::string_view name) {
  return "command " + std::to_string(number) + " (" + std::string(name) + "): ";
}

std::string undone_because(size_t number, const Command& command, std::string_view error) {
  return std::string(errors::kUndone) + " because of " + blame_on(number, command.full_name) +
         std::string(error);
}

void Rollback::begin(std::span<Shard* const> shards, uint64_t most_bytes, uint64_t cheap_bytes) {
  HF_ASSERT(!begun());
  state_ = cheap_bytes != 0 ? State::kPrecaution : State::kActive;
  left_traces_ = false;
  shards_ = shards;
  most_bytes_ = most_bytes;
  for (Shard* shard : shards_) shard->begin_undoable(nullptr, cheap_bytes);
  pubsub_.hold();
}

bool Rollback::can_undo() const {
  const auto saves = [](const Shard* shard) { return shard->undo().is_begun(); };
  return begun() && std::ranges::all_of(shards_, saves);
}

bool Rollback::insist() {
  if (can_undo()) state_ = State::kActive;
  return active();
}

std::string Rollback::admit(const Command& command) {
  std::string reason = refusal(command);
  if (reason.empty() || active()) return reason;
  for (Shard* shard : shards_) shard->keep_effects();
  const bool on_keyspace = command.has(kWrite) && !command.on_device() && !command.has(kOnShared);
  if (pubsub_.held_bytes() > most_bytes_ || !(on_keyspace || can_be_undone(command))) {
    left_traces_ = true;
    pubsub_.release();
  }
  return {};
}

bool Rollback::force() {
  HF_ASSERT(begun());
  state_ = State::kActive;
  return !left_traces_;
}

std::string Rollback::refusal(const Command& command) const {
  if (!can_be_undone(command)) {
    return "ERR '" + command.full_name +
           "' cannot be undone: send it outside of the transaction or script";
  }
  if (!command.has(kWrite) && !command.has(kMayReplicate)) return {};
  uint64_t bytes = pubsub_.held_bytes();
  for (const Shard* shard : shards_) bytes += shard->undo().bytes();
  if (bytes <= most_bytes_) return {};
  return "ERR more than " + std::to_string(most_bytes_ >> 20) +
         " MiB would have to be undone: split the transaction or script";
}

void Rollback::keep() {
  if (std::exchange(state_, State::kNone) == State::kNone) return;
  for (Shard* shard : shards_) shard->keep_effects();
  pubsub_.release();
}

std::vector<Rollback::Key> Rollback::undo(std::string_view error) {
  HF_ASSERT(active());
  state_ = State::kNone;
  std::vector<Key> keys;
  for (Shard* shard : shards_) {
    UndoneWrite trace{shard->last_seq(), shard->now_ms(),
                      std::string(error.substr(0, UndoneWrite::kMostErrorBytes))};
    shard->undo().visit([&](const Effect& effect) {
      keys.push_back({shard, effect.db, std::string(effect.key.bytes)});
      if (trace.keys.size() == UndoneWrite::kMostKeys) return;
      trace.keys.emplace_back(effect.db, effect.key.hash);
    });
    shard->undo_effects();
    if (!trace.keys.empty() && !error.empty()) shard->traces().undid(std::move(trace));
  }
  pubsub_.take_held();
  relay_.take_pending();
  return keys;
}

}  // namespace holdfast

// See transaction.h.
#include "server/transaction.h"

#include <algorithm>

#include "base/text/plain_text.h"
#include "resp/front.h"

namespace holdfast {
namespace {

bool is_set_with_get(const Command& command, std::span<const std::string_view> args) {
  const auto is_get = [](std::string_view option) { return equals_ignoring_case(option, "get"); };
  return args.size() > 3 && command.spec.name == "set" &&
         std::ranges::any_of(args.subspan(3), is_get);
}

}  // namespace

std::string_view Transaction::keep(std::string_view bytes) {
  if (bytes.empty()) return {};
  constexpr size_t kLeastBlock = 1000, kMostBlock = 60 << 10;
  if (blocks_.empty() || blocks_.back().capacity() - blocks_.back().size() < bytes.size()) {
    // A long argument leaves little room behind it: just enough for the next command's key.
    const size_t usual = std::clamp(block_bytes_, kLeastBlock, kMostBlock);
    blocks_.emplace_back().reserve(bytes.size() > usual / 8 ? bytes.size() + kLeastBlock : usual);
    block_bytes_ += blocks_.back().capacity();
  }
  std::string& block = blocks_.back().append(bytes);
  return std::string_view(block).substr(block.size() - bytes.size());
}

void Transaction::queue(const Command& command, std::span<const std::string_view> args,
                        const Route& route, bool refused) {
  if (route.slot != Route::kNoSlot) {
    if (slot_ == Route::kNoSlot) slot_ = route.slot;
    crosses_slots_ = crosses_slots_ || route.crosses_slots || slot_ != route.slot;
  }
  if (command.spec.name == "select") selected_ = parse_database(args[1]).value_or(selected_);
  if (refused || spoiled()) return;
  constexpr size_t kUsualArguments = 16;
  args_.reserve(kUsualArguments);
  commands_.push_back({&command, args_.size(), args.size()});
  for (const std::string_view arg : args) {
    args_.push_back(keep(arg));
    argument_bytes_ += arg.size();
  }
  flags_ |= command.flags;
  returns_values_ = returns_values_ || !command.only_writes || is_set_with_get(command, args);
}

size_t Transaction::memory() const {
  return block_bytes_ + args_.capacity() * sizeof(std::string_view) +
         commands_.capacity() * sizeof(Queued) + watches.size() * sizeof(WatchedKeys::Watch);
}

void Transaction::end() {
  selected_ = -1;
  crosses_slots_ = returns_values_ = false;
  slot_ = Route::kNoSlot;
  flags_ = 0;
  drop_commands();
}

void Transaction::drop_commands() {
  argument_bytes_ = block_bytes_ = 0;
  // Swapped, not cleared: a large queue leaves nothing behind.
  std::vector<Queued>().swap(commands_);
  std::vector<std::string_view>().swap(args_);
  std::vector<std::string>().swap(blocks_);
}

std::string denial_at_exec(FrontClient& client, const Command& command,
                           std::span<const std::string_view> args) {
  const AclDecision access = client.front.access().check(client, command, args);
  if (access.allowed()) return {};
  client.front.access().record_denial(client, access, AclContext::kMulti, command, args);
  return "NOPERM ACLs rules changed between the moment the transaction was accumulated and the "
         "EXEC call. This command is no longer allowed for the following reason: " +
         std::string(acl_exec_denial_text(access.reason));
}

}  // namespace holdfast

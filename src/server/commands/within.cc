// See within.h.
#include "server/commands/within.h"

#include <algorithm>
#include <utility>

#include "server/cross_shard/cross_shard.h"
#include "server/server.h"

namespace holdfast {

void take_slots(Session& session, std::string_view text) {
  auto slots = std::make_unique<std::vector<SlotRange>>();
  const size_t end = std::min(text.find(ReadCheck::kSeparator), text.size());
  std::optional<ReadCheck> check = ReadCheck::parse(text.substr(end));
  const bool parsed =
      parse_slots(text.substr(0, end), slots.get()) && (check || end == text.size());
  size_t count = 0;  // Repeated ranges would make the next command take any time and memory.
  for (const SlotRange& range : *slots) count += size_t{1} + range.last - range.first;
  if (!parsed || count > kSlotCount) return session.close_now("slots that are none");
  session.request.slots = std::move(slots);
  session.request.check = check ? std::make_shared<ReadCheck>(std::move(*check)) : nullptr;
}

Within find_within(const CommandContext& c, std::vector<SlotRange>* elsewhere) {
  const Shards& shards = c.server.shards();
  if (c.within == nullptr) return {{}, shards.served()};
  Within here;
  for (const SlotRange& range : *c.within) {
    for (uint32_t s = range.first; s <= range.last; ++s) {
      const auto slot = static_cast<SlotId>(s);
      Shard* shard = shards.serving(slot);
      if (shard == nullptr) {
        add_slot(elsewhere, slot);
        continue;
      }
      here.slots.push_back(slot);
      if (std::ranges::find(here.shards, shard) == here.shards.end()) here.shards.push_back(shard);
    }
  }
  return here;
}

std::optional<Within> begin_within(CommandContext& c) {
  std::vector<SlotRange> elsewhere;
  Within here = find_within(c, &elsewhere);
  if (c.within == nullptr) return here;
  if (here.slots.empty()) {
    c.fail(errors::kNotServed);
    return {};
  }
  c.reply.array(2);
  c.reply.bulk(slots_text(elsewhere));
  const ReadCheck* check = c.origin.request.check.get();
  if (check == nullptr || c.server.cross_shard() == nullptr) return here;
  const bool of_indexes = (c.command.spec.categories & kCatSearch) != 0;
  CheckOutcome checked = c.server.cross_shard()->check_read(*check, here.shards, of_indexes);
  if (!checked.instead.empty()) {
    c.reply.output().append(checked.instead);
    return {};
  }
  here.hold = std::move(checked.hold);
  return here;
}

bool may_span_databases(CommandContext& c, std::string_view what) {
  if (!c.server.shards().in_cluster() || c.borrows()) return true;
  c.fail("ERR " + std::string(what) +
         " is not allowed in cluster mode, because databases are on different shards");
  return false;
}

}  // namespace holdfast

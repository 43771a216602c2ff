// See sentinel_view.h.
#include "gateway/sentinel_view.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>

namespace holdfast {
namespace {

std::string host_and_port_words(const Address& address) {
  return fmt::format("{} {}", address.host, address.port);
}

bool is_same_place(const SentinelView::Instance& one, const SentinelView::Instance& other) {
  return one.address.host == other.address.host && one.address.port == other.address.port;
}

}  // namespace

void note_down_times(const SentinelView& before, SentinelView* view, MonoTime now) {
  const auto note = [now](std::span<const SentinelView::Instance> earlier,
                          SentinelView::Instance& each) {
    const auto was = std::ranges::find_if(earlier, [&each](const auto& other) {
      return other.is_down && is_same_place(each, other);
    });
    each.down_since = was == earlier.end() ? now : was->down_since;
  };
  note({&before.master, 1}, view->master);
  for (SentinelView::Instance& each : view->replicas) note(before.replicas, each);
  for (SentinelView::Instance& each : view->sentinels) note(before.sentinels, each);
}

std::vector<SentinelEvent> events_between(const SentinelView& before, const SentinelView& now,
                                          std::string_view name) {
  std::vector<SentinelEvent> events;
  const std::string master = fmt::format("{} {}", name, host_and_port_words(now.master.address));
  const bool has_switched = !is_same_place(before.master, now.master);
  if (has_switched) {
    events.push_back(
        {kSwitchChannel, fmt::format("{} {} {}", name, host_and_port_words(before.master.address),
                                     host_and_port_words(now.master.address))});
  } else if (before.master.is_down != now.master.is_down) {
    const bool is_down = now.master.is_down;
    events.push_back({is_down ? "+sdown" : "-sdown", "master " + master});
    events.push_back(
        {is_down ? "+odown" : "-odown", "master " + master + (is_down ? " #quorum 1/1" : "")});
  }
  const auto compare = [&](bool are_replicas, const auto& earlier, const auto& all) {
    for (const SentinelView::Instance& each : all) {
      const auto was = std::ranges::find_if(
          earlier, [&each](const auto& other) { return is_same_place(each, other); });
      const std::string text = fmt::format("{} {} {} @ {}", are_replicas ? "slave" : "sentinel",
                                           are_replicas ? each.address.to_string() : each.run_id,
                                           host_and_port_words(each.address), master);
      // A switch gives the replicas a new master, so they are all new.
      const bool is_new = was == earlier.end() || (has_switched && are_replicas);
      if (is_new) events.push_back({are_replicas ? "+slave" : "+sentinel", text});
      if (each.is_down != (!is_new && was->is_down)) {
        events.push_back({each.is_down ? "+sdown" : "-sdown", text});
      }
    }
  };
  compare(true, before.replicas, now.replicas);
  compare(false, before.sentinels, now.sentinels);
  return events;
}

}  // namespace holdfast

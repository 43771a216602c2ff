// The events by which a Sentinel tells of changes.
#include "gateway/sentinel_view.h"

#include <doctest/doctest.h>

namespace holdfast::sentinel_view_test {
namespace {

SentinelView::Instance at(const char* host, uint16_t port, bool is_down = false) {
  return {Address::tcp(host, port), std::string("id-") + host, is_down};
}

std::string told(const SentinelView& before, const SentinelView& now) {
  std::string text;
  for (const SentinelEvent& event : events_between(before, now, "m")) {
    text.append(event.channel).append(" ").append(event.text).append("\n");
  }
  return text;
}

}  // namespace

TEST_CASE("sentinel view: a failure, the switch and the return are each told once") {
  const SentinelView whole{at("a", 1), {at("a", 2), at("b", 2)}, {at("a", 3)}};
  const SentinelView failed{at("a", 1, true), {at("a", 2, true), at("b", 2)}, {at("a", 3, true)}};
  SentinelView switched = failed, healed = whole;
  switched.master = healed.master = at("b", 1);
  CHECK(told(failed, failed).empty());
  CHECK(told(whole, failed) ==
        "+sdown master m a 1\n+odown master m a 1 #quorum 1/1\n"
        "+sdown slave a:2 a 2 @ m a 1\n+sdown sentinel id-a a 3 @ m a 1\n");
  CHECK(told(failed, switched) ==
        "+switch-master m a 1 b 1\n+slave slave a:2 a 2 @ m b 1\n+sdown slave a:2 a 2 @ m b 1\n"
        "+slave slave b:2 b 2 @ m b 1\n");
  CHECK(told(switched, healed) ==
        "-sdown slave a:2 a 2 @ m b 1\n-sdown sentinel id-a a 3 @ m b 1\n");
}

TEST_CASE("sentinel view: an instance is down since the first view in a row that says so") {
  SentinelView view{at("a", 1)};
  const auto show = [&view](SentinelView next, int second) {
    note_down_times(view, &next, MonoTime(second * 1s));
    view = next;
  };
  show({at("a", 1, true), {at("a", 2, true), at("b", 2)}, {at("a", 3, true)}}, 10);
  show({at("a", 1, true), {at("a", 2, true), at("b", 2, true)}, {at("a", 3)}}, 20);
  CHECK(view.master.down_since == MonoTime(10s));
  show({at("b", 1, true), {at("a", 2, true), at("b", 2, true)}, {at("a", 3, true)}}, 30);
  CHECK(view.master.down_since == MonoTime(30s));
  CHECK(view.replicas[0].down_since == MonoTime(10s));
  CHECK(view.replicas[1].down_since == MonoTime(20s));
  CHECK(view.sentinels[0].down_since == MonoTime(30s));
}

}  // namespace holdfast::sentinel_view_test

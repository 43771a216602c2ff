// Intake: who may send a large request, and when.
#include "resp/intake.h"

#include <doctest/doctest.h>

#include <array>

#include "tests/support/sim/sim_reactor.h"

namespace holdfast::intake_test {
namespace {

constexpr uint64_t kMb = 1 << 20;

struct Sender final : Intake::Sender {
  bool is_awaited() const override { return !is_complete; }
  void update_reading() override {}
  void evict(std::string_view) override { evicted = true; }

  bool is_complete = false, evicted = false;
};

// The budget is 8 MB.
struct Fixture {
  Fixture() { options.memory_limit = 64 * kMb; }

  void has_sent(size_t sender, uint64_t bytes) { intake.claim(senders[sender], bytes); }
  void has_run(size_t sender) { intake.release(senders[sender]); }
  // A letter for each sender: r if it reads, w if it waits.
  std::string after(int64_t ms) {
    reactor.run_for(ms);
    intake.turn_end();
    std::string states;
    for (const Sender& each : senders) {
      states += each.evicted ? 'x' : !each.has_claim() ? '-' : each.waits_for_intake() ? 'w' : 'r';
    }
    return states;
  }

  SimReactor reactor;
  Options options;
  Intake intake{reactor.clock(), options};
  std::array<Sender, 5> senders;
};

}  // namespace

TEST_CASE("intake: requests that find no room are let in in order, and one is exempt") {
  Fixture f;
  for (size_t i = 0; i < 4; ++i) f.has_sent(i, 3 * kMb);
  f.has_sent(4, kMb / 8);
  CHECK(f.after(1) == "rrwww");
  f.has_sent(1, 100 * kMb);
  f.has_sent(0, 6 * kMb);
  CHECK(f.after(1) == "wrwww");
  f.has_run(1);
  CHECK(f.after(1) == "r-www");
  f.has_run(0);
  CHECK(f.after(1) == "--rrw");
  f.has_run(3);
  CHECK(f.after(1) == "--r-r");
}

TEST_CASE("intake: a silent sender holds up others briefly, and is closed if they wait") {
  Fixture f;
  for (size_t i = 0; i < 4; ++i) f.has_sent(i, 4 * kMb);
  CHECK(f.after(1) == "rrww-");
  CHECK(f.after(60) == "rrwr-");
  CHECK(f.after(60) == "rrrr-");
  CHECK(f.after(60'000) == "rrrr-");
  f.has_sent(3, 4 * kMb + 1);
  f.has_sent(4, kMb);
  CHECK(f.after(1) == "xxxrr");
}

TEST_CASE("intake: requests that cannot run stay, and the newest passes them after a second") {
  Fixture f;
  for (size_t i = 0; i < 5; ++i) f.has_sent(i, 4 * kMb);
  for (Sender& sender : f.senders) sender.is_complete = true;
  CHECK(f.after(1) == "rrwww");
  CHECK(f.after(900) == "rrwww");
  CHECK(f.after(200) == "rrwwr");
  CHECK(f.after(60'000) == "rrrwr");
}

}  // namespace holdfast::intake_test

// Intake: who may send a large request, and when.
#include "resp/intake.h"

#include <doctest/doctest.h>

#include <array>

#include "tests/support/sim/sim_reactor.h"

namespace holdfast::intake_test {
namespace {

constexpr uint64_t kMb = 1 << 20, kFirstBytes = 16 << 10;

struct Sender final : Intake::Sender {
  Input input() const override { return {bytes, is_held_up, !is_held_up}; }
  void update_reading() override {}
  void evict(std::string_view) override { evicted = true; }

  uint64_t bytes = kFirstBytes;
  bool is_held_up = false, evicted = false;
};

// The budget is 8 MB.
struct Fixture {
  Fixture() { options.memory_limit = 64 * kMb; }

  void begin(size_t sender, uint64_t needed) { intake.claim(senders[sender], kFirstBytes, needed); }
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
  std::array<Sender, 4> senders;
};

}  // namespace

TEST_CASE("intake: requests that find no room are let in in order") {
  Fixture f;
  f.begin(0, 5 * kMb);
  f.begin(1, 5 * kMb);
  f.begin(2, kMb);
  f.begin(3, 5 * kMb);
  CHECK(f.after(1) == "rwww");
  f.intake.release(f.senders[0]);
  CHECK(f.after(1) == "-rrw");
  f.intake.release(f.senders[1]);
  CHECK(f.after(1) == "--rr");
}

TEST_CASE("intake: a request that is larger than the budget comes alone") {
  Fixture f;
  f.begin(0, kMb);
  f.begin(1, 100 * kMb);
  f.begin(2, kMb);
  CHECK(f.after(1) == "rww-");
  f.intake.release(f.senders[0]);
  CHECK(f.after(1) == "-rw-");
}

TEST_CASE("intake: a slow sender holds up nobody, and a silent one is closed if others wait") {
  Fixture f;
  f.begin(0, 7 * kMb);
  f.begin(1, 7 * kMb);
  CHECK(f.after(900) == "rw--");
  CHECK(f.after(200) == "rr--");
  f.intake.release(f.senders[1]);
  CHECK(f.after(60'000) == "r---");
  f.begin(2, 7 * kMb);
  CHECK(f.after(1) == "x-r-");
}

TEST_CASE("intake: requests that wait to be run keep their room, however long that takes") {
  Fixture f;
  f.begin(0, 7 * kMb);
  f.senders[0].bytes = 7 * kMb;
  f.senders[0].is_held_up = true;
  f.begin(1, 7 * kMb);
  CHECK(f.after(60'000) == "rw--");
}

}  // namespace holdfast::intake_test

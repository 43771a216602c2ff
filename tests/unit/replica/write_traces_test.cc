// WriteTraces: what is remembered of the newest writes of a shard, and of slow ones.
#include "replica/write_traces.h"

#include <doctest/doctest.h>

namespace holdfast::write_traces_test {
namespace {

void write(WriteTraces& traces, Seq seq, MonoTime received_at) {
  traces.wrote({seq, 7, "set", received_at, received_at + 1ns, received_at + 2ns});
}

void log_group(WriteTraces& traces, Seq first, Seq last, MonoTime now) {
  GroupTrace group{.first = first, .last = last, .epoch = 3, .bytes = 100};
  group.logged_at = now;
  traces.logged(group);
}

}  // namespace

TEST_CASE("write traces: a group's copies and its commit, in the order of arrival") {
  WriteTraces traces;
  CHECK(traces.write(1) == nullptr);
  CHECK(traces.group_of(1) == nullptr);
  for (Seq seq = 1; seq <= 4; ++seq) write(traces, seq, MonoTime(Duration(seq)));
  log_group(traces, 1, 2, MonoTime(10ns));
  log_group(traces, 3, 4, MonoTime(20ns));
  traces.copied(12, 2, MonoTime(30ns));
  traces.flushed(4, MonoTime(40ns));
  traces.committed(2, MonoTime(41ns), 1000);
  traces.copied(11, 4, MonoTime(50ns));
  traces.copied(12, 4, MonoTime(60ns));
  traces.copied(12, 4, MonoTime(70ns));  // told again

  const GroupTrace& first = *traces.group_of(1);
  CHECK(&first == traces.group_of(2));
  CHECK(first.flushed_at == MonoTime(40ns));
  CHECK(first.committed_at == MonoTime(41ns));
  CHECK(first.copies[0].node == 12);
  CHECK(first.copies[0].at == MonoTime(30ns));
  CHECK(first.copies[1].node == 11);
  const GroupTrace& second = *traces.group_of(4);
  CHECK(second.committed_at == MonoTime());
  CHECK(second.copies[0].node == 11);
  CHECK(second.copies[1].at == MonoTime(60ns));
  CHECK(second.copies[2].node == 0);
  CHECK(traces.group_of(5) == nullptr);
  REQUIRE(traces.write(3) != nullptr);
  CHECK(traces.write(3)->received_at == MonoTime(3ns));
}

TEST_CASE("write traces: more copies than there is room for are not remembered") {
  WriteTraces traces;
  log_group(traces, 1, 1, MonoTime(1ns));
  for (NodeId node = 1; node <= GroupTrace::kMaxCopies + 2; ++node)
    traces.copied(node, 1, MonoTime(Duration(node)));
  CHECK(traces.group_of(1)->copies.back().node == GroupTrace::kMaxCopies);
}

TEST_CASE("write traces: the newest are remembered, seqs may have gaps") {
  WriteTraces traces;
  constexpr Seq kLast = 3 * WriteTraces::kWrites;
  for (Seq seq = 2; seq <= kLast; seq += 2) {
    write(traces, seq, MonoTime(1ns));
    log_group(traces, seq, seq, MonoTime(1ns));
  }
  CHECK(traces.write(kLast)->seq == kLast);
  CHECK(traces.write(kLast - 1) == nullptr);
  CHECK(traces.write(kLast + 2) == nullptr);
  const Seq oldest = kLast - 2 * (WriteTraces::kWrites - 1);
  CHECK(traces.write(oldest)->seq == oldest);
  CHECK(traces.write(oldest - 2) == nullptr);
  const Seq oldest_group = kLast - 2 * (WriteTraces::kGroups - 1);
  CHECK(traces.group_of(oldest_group)->first == oldest_group);
  CHECK(traces.group_of(oldest_group - 2) == nullptr);
}

TEST_CASE("write traces: of a slow group, the write that was received first") {
  WriteTraces traces;
  traces.keep_slow(5000, 2);
  write(traces, 1, MonoTime(9ms));
  write(traces, 2, MonoTime(3ms));  // it had to wait before it ran
  write(traces, 3, MonoTime(9ms));
  log_group(traces, 1, 3, MonoTime(9ms));
  traces.committed(3, MonoTime(10ms), 77);
  REQUIRE(traces.slow().size() == 1);
  CHECK(traces.slow()[0].write.seq == 2);
  CHECK(traces.slow()[0].took() == 7ms);
  CHECK(traces.slow()[0].wall_ms == 77);

  write(traces, 4, MonoTime(10ms));
  log_group(traces, 4, 4, MonoTime(10ms));
  traces.committed(4, MonoTime(15ms - 1ns), 78);
  CHECK(traces.slow().size() == 1);         // fast enough
  log_group(traces, 5, 5, MonoTime(10ms));  // no client's
  traces.committed(5, MonoTime(100ms), 79);
  CHECK(traces.slow().size() == 1);

  for (Seq seq = 6; seq <= 8; ++seq) {
    write(traces, seq, MonoTime(0ns));
    log_group(traces, seq, seq, MonoTime(0ns));
    traces.committed(seq, MonoTime(6ms), 80);
  }
  REQUIRE(traces.slow().size() == 2);
  CHECK(traces.slow()[0].write.seq == 8);
  traces.keep_slow(5000, 1);
  CHECK(traces.slow().size() == 1);
  traces.keep_slow(-1, 1);
  write(traces, 9, MonoTime(0ns));
  log_group(traces, 9, 9, MonoTime(0ns));
  traces.committed(9, MonoTime(100ms), 81);
  CHECK(traces.slow()[0].write.seq == 8);
  traces.forget_slow();
  CHECK(traces.slow().empty());
}

}  // namespace holdfast::write_traces_test

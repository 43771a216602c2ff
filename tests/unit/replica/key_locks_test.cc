// KeyLocks: whose turn it is, and that nobody else is looked at.
#include "replica/transactions/key_locks.h"

#include <doctest/doctest.h>

#include <deque>

namespace holdfast::key_locks_test {

TEST_CASE("key locks: a release names only those whose turn has come") {
  constexpr int64_t kOwners = 300;
  KeyLocks locks(1);
  std::deque<KeyLocks::Owner> owners(kOwners);
  // Each writer is followed by two readers. They are enqueued in reverse order of their age.
  for (int64_t i = kOwners - 1; i >= 0; --i) {
    KeyLocks::Owner& owner = owners[static_cast<size_t>(i)];
    owner.came_at = MonoTime(i * 1ns);
    const LockedKey keys[] = {{0, "hot", false}, {0, "hot", i % 3 == 0}};
    locks.enqueue(owner, keys);
  }
  CHECK_FALSE(locks.grant(owners[1], {}));
  for (size_t i = 0; i < kOwners; i += 3) {
    REQUIRE(locks.grant(owners[i], {}));
    CHECK_FALSE(locks.grant(owners[i + 1], {}));
    locks.release(owners[i]);
    CHECK(locks.take_candidates().size() == (i + 3 < kOwners ? 3 : 2));
    REQUIRE(locks.grant(owners[i + 1], {}));
    REQUIRE(locks.grant(owners[i + 2], {}));
    if (i + 3 < kOwners) CHECK_FALSE(locks.grant(owners[i + 3], {}));
    locks.release(owners[i + 1]);
    CHECK(locks.take_candidates().empty());
    locks.release(owners[i + 2]);
    CHECK(locks.take_candidates().size() == (i + 3 < kOwners ? 1 : 0));
  }
  CHECK(locks.empty());
  CHECK(locks.size() == 0);
}

}  // namespace holdfast::key_locks_test

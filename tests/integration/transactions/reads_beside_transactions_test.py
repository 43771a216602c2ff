"""Whoever has overwritten a key that a transaction read, sees what that transaction wrote."""
import concurrent.futures

import pytest

from fixtures.cluster import STEADY, Cluster
from fixtures.harness import check_equal, info, main, wait_for

# The tag {b} is in the first shard, and {a} in the second.
OPEN, BIDS = "{b}open", "{a}bids"
BID = f"""
if redis.call('GET', '{OPEN}') ~= '1' then return 0 end
return redis.call('RPUSH', '{BIDS}', 1)
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(STEADY, coordinators=1, shards=2, gateway_ports=True) as made:
        made.whole()
        made.healthy()
        yield made


def bid_until_closed(bidder, keys):
    while bidder("EVAL", BID, 2, *keys):
        pass


@pytest.mark.parametrize("keys", [(OPEN, BIDS), (BIDS, OPEN)], ids=["home reads", "home writes"])
def test_a_replica_shows_all_bids_once_the_auction_is_closed(cluster, keys):
    replica = next(name for name in cluster.storage() if name != cluster.primary(2))
    gateway = f"g@{replica}"
    with cluster.client(gateway, 30) as owner, cluster.client(gateway, 30) as reader, \
            cluster.client(gateway, 30) as bidder, cluster.client(replica, 30) as node, \
            concurrent.futures.ThreadPoolExecutor() as threads:
        reader("READONLY")
        earlier = info(node)["replica_reads"]
        wait_for("a read at the replica",
                 lambda: reader("LLEN", BIDS) >= 0 and info(node)["replica_reads"] != earlier)
        for _ in range(30):
            before = owner("LLEN", BIDS)
            owner("SET", OPEN, 1)
            bidding = threads.submit(bid_until_closed, bidder, keys)
            try:
                wait_for("a bid", lambda n=before: owner("LLEN", BIDS) > n)
            finally:
                owner("SET", OPEN, 0)
            counted = reader("LLEN", BIDS)
            bidding.result()
            check_equal(counted, owner("LLEN", BIDS), "bids at the replica, and in the end")


if __name__ == "__main__":
    main(globals())

"""KEYS and searches show a transaction over shards wholly or not at all."""
import concurrent.futures
import contextlib
import threading

import pytest
from fixtures.cluster import STEADY, Cluster
from fixtures.harness import check, check_equal, main, wait_for

WRITERS = 3
# The keys of each writer. The tags b, c and a are in three different shards.
KEYS = [[f"{writer}:{{{tag}}}{n}" for tag in "abc" for n in (1, 2)] for writer in range(WRITERS)]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(STEADY, coordinators=1, gateways=1, shards=3, replicas=1) as made:
        made.whole()
        with made.client("g1", 60) as c:
            wait_for("the index", lambda: c.pipeline(
                [("FT.CREATE", "i", "SCHEMA", "name", "TAG")]) == ["OK"])
        yield made


@contextlib.contextmanager
def coming_and_going(cluster):
    """Each writer makes all its keys and deletes them again. Gives how often each has done so."""
    done, rounds = threading.Event(), [0] * WRITERS

    def write(writer):
        with cluster.client("g1", 60) as c:
            while not done.is_set():
                sets = [("HSET", key, "name", key) for key in KEYS[writer]]
                check_equal(c.pipeline([("MULTI",), *sets, ("EXEC",)])[-1], [1] * 6)
                check_equal(c("DEL", *KEYS[writer]), 6)
                rounds[writer] += 1

    with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
        writers = [pool.submit(write, writer) for writer in range(WRITERS)]
        try:
            yield rounds
        finally:
            done.set()
        for writer in writers:
            writer.result()


def documents(c):
    facts = c("FT.INFO", "i")
    return int(facts[facts.index("num_docs") + 1])


COUNTS = {
    "KEYS": lambda c: len(c("KEYS", "*")),
    "script": lambda c: c("EVAL", "return #redis.call('KEYS', '*')", 0),
    "FT.SEARCH": lambda c: c("FT.SEARCH", "i", "*")[0],
    "FT.AGGREGATE": lambda c: len(c("FT.AGGREGATE", "i", "*", "GROUPBY", 1, "@name")) - 1,
    "FT.TAGVALS": lambda c: len(c("FT.TAGVALS", "i", "name")),
    "FT.INFO": documents}


@pytest.mark.parametrize("read", COUNTS)
def test_no_read_shows_half_of_a_transaction_and_none_starves_the_writers(cluster, read):
    counts = []
    with coming_and_going(cluster) as rounds, cluster.client("g1", 60) as c:
        while len(counts) < 40 or min(rounds) < 5 or len(set(counts)) < 2:
            counts.append(COUNTS[read](c))
            check(len(counts) < 20_000, f"the writers have done only {rounds} rounds")
    check_equal([count for count in counts if count % 6], [], "keys that were shown")


def test_a_reader_that_is_gone_holds_no_transaction_back(cluster):
    with cluster.client(cluster.primary(1)) as node:
        node.send("WITHIN", "0-16383; 1 7")  # The reader 7 probes, and knows no stamps.
        check(node("KEYS", "*")[1].startswith("STAMPS"), "the answer to a probe")
    with cluster.client("g1", 60) as c:
        check_equal([c("MSET", "a", 1, "b", 2), c("DEL", "a", "b")], ["OK", 2])


if __name__ == "__main__":
    main(globals())

"""Without gateway.ordered: when scripts and functions wait for commands in other slots."""
import contextlib

import pytest

from fixtures.cluster import STEADY, UNORDERED, Cluster
from fixtures.harness import check_equal, main, wait_for

STAYS = "return redis.call('incr', KEYS[1])"
LEAVES = "redis.call('incr', KEYS[1]) return redis.call('getset', ARGV[1], 'script')"


@pytest.fixture(scope="module")
def cluster():
    """The keys b, c and a are in its shards 1, 2 and 3, each at a node of its own."""
    with Cluster(STEADY, UNORDERED, coordinators=1, gateways=1, shards=3, replicas=1) as made:
        made.whole()
        yield made


@pytest.fixture
def c(cluster):
    with cluster.client("g1", timeout=60) as client:
        client("FLUSHALL")
        yield client


def load(body, flags=""):
    return ("FUNCTION", "LOAD", "REPLACE",
            "#!lua name=l\nredis.register_function{function_name = 'f', "
            f"flags = {{{flags}}}, callback = function(KEYS, ARGV) {body} end}}")


def name_for(c, command, body):
    c(*load(body))
    return {"EVAL": body, "EVALSHA": c("SCRIPT", "LOAD", body), "FCALL": "f"}[command]


@contextlib.contextmanager
def paused(cluster, shard):
    with cluster.client(cluster.primary(shard)) as node:
        node("CLIENT", "PAUSE", 600_000, "WRITE")
        try:
            yield node
        finally:
            node("CLIENT", "UNPAUSE")


@pytest.mark.parametrize("command", ["EVAL", "EVALSHA", "FCALL"])
def test_with_declared_keys_a_script_holds_up_no_other_slot(cluster, c, command):
    name = name_for(c, command, STAYS)
    c("CONFIG", "SET", "gateway.declared_keys", "yes")
    try:
        with paused(cluster, 1), cluster.client("g1") as other:
            c.send_raw(b"".join(c.encode(command, name, 1, key) for key in "acbc"))
            wait_for("the last script", lambda: other("GET", "c") == b"2")
        check_equal([c.read() for _ in range(4)], [1, 1, 1, 2])
    finally:
        c("CONFIG", "SET", "gateway.declared_keys", "no")


@pytest.mark.parametrize("command", ["EVAL", "EVALSHA", "FCALL"])
def test_a_script_keeps_its_place_for_a_key_that_it_has_not_declared(c, command):
    call = (command, name_for(c, command, LEAVES), 1, "b", "c2")
    replies = c.pipeline([("SET", "c2", "before"), call, ("GET", "c2")] * 10)
    check_equal(replies, ["OK", b"before", b"script"] * 10)


def test_a_function_in_a_pipeline_runs_once_through_a_broken_connection(cluster, c):
    c(*load(STAYS))
    with paused(cluster, 1) as node:
        c.send_raw(b"".join(c.encode("FCALL", "f", 1, key) for key in "acbb"))
        wait_for("the function", lambda: b"flags=b" in node("CLIENT", "LIST"))
        node("CLIENT", "KILL", "TYPE", "normal")
    check_equal([c.read() for _ in range(4)], [1, 1, 1, 2])


@pytest.mark.parametrize("prelude", [("READONLY",), ("CLIENT", "TRACKING", "ON"), ("SELECT", 1)])
def test_a_pipeline_of_functions_that_read(c, prelude):
    c(*load("return redis.call('get', KEYS[1])", "'no-writes'"))
    c("HELLO", 3)
    c(*prelude)
    c.pipeline([("SET", key, key) for key in "abc"])
    for _ in range(2):
        replies = c.pipeline([("FCALL_RO", "f", 1, key) for key in "abc" * 3])
        check_equal(replies, [b"a", b"b", b"c"] * 3)


if __name__ == "__main__":
    main(globals())

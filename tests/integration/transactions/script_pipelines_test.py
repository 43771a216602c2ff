"""Without gateway.ordered: which scripts and functions wait for commands in other slots."""
import contextlib

import pytest

from fixtures.cluster import STEADY, UNORDERED, Cluster
from fixtures.harness import check, check_equal, main, wait_for

STAYS = "local key, n = KEYS[1], ARGV[1] return redis.call('incrby', key, n)"
LEAVES = "redis.call('incr', KEYS[1]) return redis.call('getset', ARGV[2], 'function')"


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


def fcall(key, other="c2"):
    return ("FCALL", "f", 1, key, 1, other)


def questions(cluster):
    count = 0
    for name in cluster.storage():
        with cluster.client(name) as node:
            stats = node("INFO", "commandstats").decode() + "gateway|reach:calls=0,"
            count += int(stats.split("gateway|reach:calls=")[1].split(",")[0])
    return count


@contextlib.contextmanager
def paused(cluster, shard):
    with cluster.client(cluster.primary(shard)) as node:
        node("CLIENT", "PAUSE", 600_000, "WRITE")
        try:
            yield node
        finally:
            node("CLIENT", "UNPAUSE")


@pytest.mark.parametrize("command", ["EVAL", "EVALSHA", "FCALL"])
@pytest.mark.parametrize("body, suffix", [
    (STAYS, ""),
    ("local function add(k) return redis.call('incr', k) end return add(KEYS[1])", ""),
    ("for _, key in ipairs(KEYS) do return redis.call('incr', key) end", ""),
    ("return redis.call('incr', KEYS[1] .. ':n')", ":n")], ids=["locals", "call", "loop", "suffix"])
def test_what_stays_in_its_slot_holds_up_no_other_slot(cluster, c, command, body, suffix):
    c(*load(body))
    name = {"EVAL": body, "EVALSHA": c("SCRIPT", "LOAD", body), "FCALL": "f"}[command]
    with paused(cluster, 1), cluster.client("g1") as other:
        c.send_raw(b"".join(c.encode(command, name, 1, "{%s}" % tag, 1) for tag in "acbc"))
        wait_for("the last script", lambda: other("GET", "{c}" + suffix) == b"2")
    check_equal([c.read() for _ in range(4)], [1, 1, 1, 2])


def test_a_function_that_waits_for_nothing_costs_no_question(cluster, c):
    c(*load(STAYS))
    before = questions(cluster)
    check_equal([c(*fcall(key)) for key in "abc"], [1, 1, 1])
    check_equal(c.pipeline([fcall("a")] * 3), [2, 3, 4])
    check_equal(questions(cluster), before)
    c.pipeline([fcall(key) for key in "abc" * 100])
    check(0 < questions(cluster) - before < 100, "a question for each call")


@pytest.mark.parametrize("by", ["the same pipeline", "another client", "the nodes"])
def test_a_replaced_function_keeps_its_place(cluster, c, by):
    c(*load(STAYS))
    first = [fcall(key) for key in "abcabc"]
    second = [("SET", "c2", "before"), fcall("b"), ("GET", "c2")] * 10
    if by == "the same pipeline":
        replies = c.pipeline([*first, load(LEAVES), *second])[-30:]
    else:
        c.pipeline(first)
        for name in cluster.storage() if by == "the nodes" else ["g1"]:
            with cluster.client(name) as other:
                other(*load(LEAVES))
        replies = c.pipeline(second)
    check_equal(replies, ["OK", b"before", b"function"] * 10)


@pytest.mark.parametrize("flags, other", [
    ("", "c2"), ("'allow-cross-shard-keys'", "c2"), ("'allow-cross-slot-keys'", "f")])
def test_a_function_that_is_replaced_under_a_pipeline_stays_in_its_slot(cluster, c, flags, other):
    c(*load(STAYS))
    with cluster.client(cluster.primary(1)) as node:  # The gateway is going to ask another node.
        node(*load(LEAVES, flags))
    replies = c.pipeline([fcall("a"), fcall("c"), fcall("b", other), ("SET", other, "later")])
    check("TRYAGAIN the function was replaced" in str(replies[2]), f"{replies}")
    check_equal([c("GET", "b"), c("GET", other)], [None, b"later"])
    check_equal(c(*fcall("b", other)), b"later", "by itself")


def test_a_function_in_a_pipeline_runs_once_through_a_broken_connection(cluster, c):
    c(*load(STAYS))
    with paused(cluster, 1) as node:
        c.send_raw(b"".join(c.encode(*fcall(key)) for key in "acbb"))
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


def test_a_node_remembers_a_function_behind_within(cluster, c):
    c(*load(STAYS))
    with cluster.client(cluster.primary(1)) as node:
        node("CLIENT", "SETNAME", "holdfast-gateway")
        for library in (load(STAYS), load(LEAVES, "'allow-cross-shard-keys'")):
            node(*library)
            node.send("TAG", 7, 1, 1, 1)
            node.send("WITHIN", 3300)  # the slot of b
            check_equal(node(*fcall("b")), 1)


if __name__ == "__main__":
    main(globals())

#!/usr/bin/python3
"""Balance by size and load, and the commands that show both: CLUSTER SLOT-STATS and HOTKEYS.

HOLDFAST_THOROUGH=1 uses the default window, and watches for ten minutes that nothing moves.
"""
import binascii
import contextlib
import itertools
import os
import threading
import time

import pytest

from fixtures.cluster import STEADY, UNORDERED, Cluster
from fixtures.harness import BINARY, Server, check, check_equal, main, run, wait_for

THOROUGH = os.environ.get("HOLDFAST_THOROUGH") == "1"
QUICK = [STEADY, "cluster.move_rate=0", *([] if THOROUGH else ["balance.window_s=1"])]
PATIENCE = 300


def slot_of(tag):
    return binascii.crc_hqx(tag.encode(), 0) % 16384


def tags_of(shard, count):
    """Hash tags whose slots belong to that one of three new shards."""
    tags = (f"t{i}" for i in itertools.count())
    return list(itertools.islice((t for t in tags if slot_of(t) * 3 // 16384 == shard - 1), count))


def fill(cluster, tags, keys):
    with cluster.client("g1", timeout=60) as c:
        for tag, first in itertools.product(tags, range(0, keys, 1000)):
            pairs = [(f"{{{tag}}}{i}", f"{i:064}") for i in range(first, first + 1000)]
            check_equal(c("MSET", *itertools.chain(*pairs)), "OK")


@contextlib.contextmanager
def reading(cluster, keys):
    """A client reads these keys in turn, and counts up under each tag. It must see no error."""
    wrong, stop = [], threading.Event()
    counters = sorted({key.split("}")[0] + "}counter" for key in keys})

    def work():
        with cluster.client("g1", timeout=60) as c:
            for count in itertools.count(1):
                got = c.pipeline([("GET", key) for key in keys] + [("INCR", k) for k in counters])
                wanted = [b"%064d" % int(key.split("}")[1]) for key in keys]
                if got != wanted + [count] * len(counters):
                    wrong.append(got)
                if stop.wait(0.02):
                    return wrong.append(None)

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    check_equal(wrong, [None], "what the client saw")


def slot_stats(cluster, name):
    return dict(cluster.ask(name, "CLUSTER", "SLOT-STATS", "ORDERBY", "memory-bytes", "LIMIT", 20))


def peak(amounts):
    return max(amounts) * len(amounts) / sum(amounts)


def peak_of(cluster, metric):
    return peak([sum(row[metric] for row in slot_stats(cluster, name).values())
                 for name in cluster.storage()])


def rebalance(cluster, *options, expect=0):
    return run(BINARY, "rebalance", *options, "--port", str(cluster.ports["c1"]), expect=expect,
               timeout=PATIENCE)


def check_rests(cluster):
    revision = cluster.admin("VIEW", "LIST")["revision"]
    time.sleep(600 if THOROUGH else 6)
    check_equal(cluster.admin("VIEW", "LIST")["revision"], revision, "revision of the map")


def three_nodes(settings=QUICK):
    return Cluster(*settings, UNORDERED, coordinators=1, gateways=1, shards=3, replicas=1)


def test_large_slots_are_spread():
    with three_nodes() as cluster:
        cluster.whole()
        tags = tags_of(1, 8)
        fill(cluster, tags, 25_000)
        plan = rebalance(cluster, "--dry-run", expect=1)
        check_equal(plan.count("from shard 1 to shard"), 5, plan)
        check_equal(cluster.admin("SHARD", "BALANCE"), b"off")
        check_equal(peak_of(cluster, "memory-bytes"), 3)
        check("uneven" in run(BINARY, "status", "--port", str(cluster.ports["c1"])), "no note")
        with reading(cluster, [f"{{{tag}}}7" for tag in tags]):
            check(rebalance(cluster, "--wait").endswith("done\n"), "not done")
            fullest = peak_of(cluster, "memory-bytes")
            print(f"        the fullest node has {fullest:.3f} of the mean")
            check(fullest <= 1.25, "bytes are uneven")
            check_equal(sorted(cluster.ask(n, "DBSIZE") for n in cluster.storage()),
                        [50_002, 75_003, 75_003])
            check_rests(cluster)
        cluster.grow()
        wait_for("the new node", lambda: len(cluster.admin("NODE", "LIST")) == 4)
        plan = rebalance(cluster, "--dry-run", expect=1)
        check("add shards until there are 4" in plan, plan)


@pytest.mark.parametrize("settings", [
    pytest.param(QUICK, id="quick"),
    pytest.param([STEADY], id="defaults", marks=pytest.mark.release)])
def test_busy_slots_are_spread(settings):
    with three_nodes(settings) as cluster:
        cluster.whole()
        busy = tags_of(1, 8)
        fill(cluster, busy + tags_of(2, 8) + tags_of(3, 8), 9000 if THOROUGH else 3000)
        with reading(cluster, [f"{{{tag}}}{i}" for tag in busy for i in range(40)]):
            time.sleep(2 if "balance.window_s=1" in settings else 20)
            check(rebalance(cluster, "--wait").endswith("done\n"), "not done")
            hot = [len(set(map(slot_of, busy)) & set(slot_stats(cluster, name)))
                   for name in cluster.storage()]
            print(f"        the busiest node has {peak(hot):.3f} of the mean load, and the "
                  f"fullest {peak_of(cluster, 'memory-bytes'):.3f} of the mean size")
            check(peak(hot) <= 1.25, hot)
            check(peak_of(cluster, "memory-bytes") <= 1.25, "bytes are uneven")
            check_rests(cluster)
        check_rests(cluster)


def test_shards_split_and_merge_and_a_hot_key_is_named():
    with Cluster(*QUICK, coordinators=1, storage=1, gateways=1, replicas=1) as cluster:
        def shards():
            return cluster.admin("SHARD", "BALANCE", "STATUS")["shards"]

        cluster.whole()
        tags = [f"t{i}" for i in range(16)]
        fill(cluster, tags, 4000)
        check_equal(cluster.ask("g1", "CONFIG", "SET", "balance.split_bytes", "4500kb"), "OK")
        rebalance(cluster, "--wait")
        check_equal([shard["bytes"] < 4500 * 1024 for shard in shards()], [True, True])
        with reading(cluster, ["{t3}5"] * 300):
            wait_for("the hot key to be named", lambda: any(
                note.startswith(b'key "{t3}5" in slot %d is too hot' % slot_of("t3"))
                for note in cluster.admin("SHARD", "BALANCE", "STATUS")["notes"]), PATIENCE)
        cluster.ask("g1", "CONFIG", "SET", "balance.split_bytes", "1gb", "balance.merge_bytes",
                    "100mb")
        wait_for("one shard", lambda: [shard["keys"] for shard in shards()] == [64_001], PATIENCE)


def test_slot_stats():
    with three_nodes() as cluster:
        cluster.whole()
        time.sleep(1.5)  # A node notices within a second that it serves a slot.
        a, of_database = slot_of("a"), 10125
        with cluster.client("g1") as c:
            c("HELLO", 3)
            c.pipeline([("SET", "a", "x" * 100), ("GET", "a"), ("GET", "a"), ("SELECT", 1),
                        ("MSET", "b", 1, "c", 2)])

            def row(slot):
                return dict(c("CLUSTER", "SLOT-STATS", "SLOTSRANGE", slot, slot))[slot]

            wait_for("the census", lambda: row(a)["memory-bytes"] == 133)
            wait_for("the census", lambda: row(of_database)["memory-bytes"] == 68)
            check_equal({name: row(a)[name] for name in row(a) if name != "cpu-usec"},
                        {"key-count": 1, "memory-bytes": 133, "commands": 3,
                         "network-bytes-in": 128 + 2 * 20, "network-bytes-out": 5 + 2 * 108})
            check_equal((row(of_database)["key-count"], row(of_database)["database"]), (2, 1))
            check_equal(len(c("CLUSTER", "SLOT-STATS", "SLOTSRANGE", 0, 16383)), 16384)
            check_equal(c.error("CLUSTER", "SLOT-STATS", "ORDERBY", "size"),
                        "ERR Unrecognized sort metric for ORDERBY.")
            check_equal(c("HOTKEYS", "GET"), None)
            check_equal(c("HOTKEYS", "START", "METRICS", 1, "NET", "SLOTS", 1, of_database), "OK")
            c.pipeline([("GET", "b"), ("SELECT", 0), ("GET", "a")])
            check_equal(c("HOTKEYS", "STOP"), "OK")
            check_equal(sorted(node["by-net-bytes"] for node in c("HOTKEYS", "GET")),
                        [[], [], [b"b", 27]])


def test_hotkeys():
    with Server() as server, server.client() as c:
        c("HELLO", 3)
        check_equal(c("HOTKEYS", "STOP"), None)
        check_equal(c.error("HOTKEYS", "START"), "ERR METRICS parameter is required")
        check_equal(c("HOTKEYS", "START", "METRICS", 2, "CPU", "NET", "COUNT", 2), "OK")
        check("in progress" in c.error("HOTKEYS", "RESET"), "reset while it runs")
        c("SET", "large", "x" * 50_000)
        for first in range(0, 10_000, 100):  # The table overflows several times.
            c.pipeline([("GET", f"k{first + i}") for i in range(100)] +
                       [("MULTI",), ("GET", "often"), ("GET", "often"), ("EXEC",)])
        [found] = c("HOTKEYS", "GET")
        check_equal(found["by-net-bytes"][::2], [b"large", b"often"])
        check_equal((found["tracking-active"], len(found["by-cpu-time-us"])), (1, 4))
        check_equal(c.pipeline([("HOTKEYS", "STOP"), ("HOTKEYS", "RESET"), ("HOTKEYS", "GET")]),
                    ["OK", "OK", None])
        c("HOTKEYS", "START", "METRICS", 1, "CPU", "DURATION", 1)
        wait_for("its end", lambda: c("HOTKEYS", "GET")[0]["tracking-active"] == 0)


if __name__ == "__main__":
    main(globals())

"""A cluster whose shape changes in order, again and again: shards, copies, primaries and nodes. No
client notices, no node starts anew, and nothing of what has gone stays in memory.

HOLDFAST_SHAPES: how many changes (2). HOLDFAST_SHAPES_SEED: which ones (HOLDFAST_TEST_SEED).
"""
import logging
import os
import random
import subprocess
import threading
import time

import redis
from redis.cluster import RedisCluster

from fixtures import chance
from fixtures.cluster import Cluster
from fixtures.harness import BINARY, Skipped, check, info, main, run, wait_for
from fixtures.node_packages import NODE_DIRECTORY, install

logging.getLogger("redis.cluster").disabled = True  # it tells of every MOVED
CHANGES = int(os.environ.get("HOLDFAST_SHAPES", "2"))
SEED = int(os.environ.get("HOLDFAST_SHAPES_SEED", chance.SEED))
NODES = 4


class Counter(threading.Thread):
    """Counts keys up, each by one, and notes whatever else it is told."""

    def __init__(self, name, client):
        super().__init__(daemon=True)
        self.name_, self.client = name, client
        self.counts = [0] * 200
        self.done = 0
        self.errors = []
        self.slowest = (0, None)
        self.doing = ""
        self.ending = threading.Event()

    def run(self):
        while not self.ending.is_set():
            i = self.done % len(self.counts)
            key = f"{self.name_}:{i}"
            began = time.monotonic()
            try:
                count = self.client.incr(key)
                if count != self.counts[i] + 1:
                    self.errors.append(f"{self.doing}: {key} is {count} behind {self.counts[i]}")
                self.counts[i] = count
            except Exception as e:  # whatever a client library makes of it
                self.errors.append(f"{self.doing}: {key}: {type(e).__name__} {e}")
                self.counts[i] = int(self.client.get(key) or 0)
            self.slowest = max(self.slowest, (time.monotonic() - began, self.doing))
            self.done += 1
            time.sleep(0.001)


class Shape:
    """What an operator may ask for next, and how it is seen to be done."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.random = random.Random(SEED)
        self.copies = 3
        self.away = None  # a node that was told to leave or to drain
        self.how = None

    def shards(self):
        return {view["shard"]: view for view in self.cluster.admin("VIEW", "LIST")["views"]}

    def next(self):
        shards = self.shards()
        having = [n for n, view in shards.items() if view["slots"]]
        one = self.random.choice(having)
        kinds = ["handover", "handover", "copies"]
        kinds += ["split", "join"] if len(having) < 5 else []
        kinds += ["merge", "leave"] if len(having) > 1 else []
        kinds += ["back"] * 3 if self.away else ["away", "drain"]
        kind = self.random.choice(kinds)
        if kind == "handover":
            others = [m for m in self.members(shards[one]) if m != shards[one]["primary"]]
            if not others:
                return self.next()
            return "SHARD", "HANDOVER", one, self.random.choice(others)
        if kind == "copies":
            return "SHARD", "COPIES", self.random.choice([n for n in (1, 2, 3) if n != self.copies])
        if kind == "split":
            return "SHARD", "SPLIT", one
        if kind == "join":
            return ("SHARD", "JOIN")
        if kind == "merge":
            return "SHARD", "MERGE", one, self.random.choice([n for n in having if n != one])
        if kind == "leave":
            return "SHARD", "LEAVE", one
        if kind == "back":
            return "NODE", self.how, self.away, "OFF"
        return "NODE", "LEAVE" if kind == "away" else "DRAIN", 11 + self.random.randrange(NODES)

    def ask(self, *command):
        self.cluster.ask("c1", *command, timeout=20)
        if command[0] == "NODE":
            self.how, self.away = command[1], None if "OFF" in command else command[2]
        elif command[1] == "COPIES":
            self.copies = command[2]

    @staticmethod
    def members(view):
        return [m["node"] if isinstance(m, dict) else int(m) for m in view["members"]]

    def settled(self):
        """Every copy is where it belongs, and nothing is on its way."""
        def look():
            if self.cluster.admin("SHARD", "MOVES"):
                return False
            for view in self.shards().values():
                members = self.members(view)
                if view["phase"] != b"active" or len(members) != self.copies:
                    return False
                if self.how == "LEAVE" and self.away in members:
                    return False
                if self.how == "DRAIN" and self.away == view["primary"] and self.copies > 1:
                    return False
            return True
        wait_for("the cluster to have its shape", look, 120)

    def restore(self):
        """As it was at first, for the comparison of what it takes."""
        if self.away:
            self.cluster.admin("NODE", self.how, self.away, "OFF")
            self.away = None
        self.copies = 3
        self.cluster.admin("SHARD", "COPIES", 3)
        self.settled()
        having = [n for n, view in self.shards().items() if view["slots"]]
        for shard in having[NODES:]:
            self.cluster.admin("SHARD", "LEAVE", shard)
        for _ in range(NODES - len(having)):
            self.cluster.admin("SHARD", "JOIN")
        self.settled()


def memory(cluster, logs=True):
    """Megabytes of all storage nodes, with or without the newest entries of their logs."""
    total = 0
    for name in cluster.storage():
        with cluster.client(name, timeout=20) as c:
            fields = info(c)
        total += int(fields["used_memory"])
        total -= 0 if logs else int(fields["mem_replication_backlog"])
    return total / 1e6


class IoRedis:
    """ioredis does the same as a Counter."""

    def __init__(self, port):
        self.process = subprocess.Popen(["node", "ioredis_writes.mjs", str(port)],
                                        cwd=NODE_DIRECTORY, stdin=subprocess.PIPE, text=True,
                                        stdout=subprocess.PIPE)

    def stop(self):
        """What was wrong."""
        *errors, done = self.process.communicate("", timeout=60)[0].splitlines()
        check(done.startswith("done: "), done)
        return errors


def change(shape, counters, n):
    def attempt():
        asked = shape.next()
        for counter in counters:
            counter.doing = f"{n} " + " ".join(map(str, asked))
        shape.ask(*asked)
        return True

    began = time.monotonic()
    wait_for("a change that the present shape allows", attempt)
    shape.settled()
    print(f"        {counters[0].doing}: {time.monotonic() - began:.1f} s, "
          f"{memory(shape.cluster):.0f} MB, {sum(len(c.errors) for c in counters)} errors",
          flush=True)


def test_no_client_notices_changes():
    if missing := install():
        raise Skipped(missing)
    with Cluster("cluster.move_rate=64mb", "cluster.failure_timeout_ms=5000", coordinators=1,
                 storage=3, gateways=1, shards=2) as cluster:
        cluster.healthy()
        new = cluster.grow()
        print(run(BINARY, "rebalance", "--wait", "--port", str(cluster.ports["c1"])), end="")
        shape = Shape(cluster)
        check(any(view["primary"] == cluster.id(new) and view["slots"]
                  for view in shape.shards().values()), "the new node serves no slots")
        with cluster.client("g1", timeout=60) as c:
            for i in range(50):
                c.pipeline([("SET", f"filler:{i}:{j}", "x" * 1000) for j in range(400)])
        counters = [
            Counter("smart", RedisCluster(host="127.0.0.1", port=cluster.ports["s1"])),
            Counter("plain", redis.Redis(port=cluster.ports["g1"]))]
        ioredis = IoRedis(cluster.ports["s2"])
        for counter in counters:
            counter.start()
        before, bare = memory(cluster), memory(cluster, logs=False)
        for n in range(CHANGES):
            change(shape, counters, n)
        shape.restore()
        for counter in counters:
            counter.ending.set()
            counter.join(timeout=60)
            check(not counter.is_alive(), f"{counter.name_} has no answer since {counter.doing}")
        errors = [e for counter in counters for e in counter.errors] + ioredis.stop()
        errors += [f"{name} has started anew" for name in cluster.storage()
                   if "starting anew" in cluster.servers[name].log()]
        print(f"        {[c.done for c in counters]} writes, the slowest "
              f"{[c.slowest for c in counters]}; {before:.1f} MB, then {memory(cluster):.1f} MB")
        check(not errors, "\n".join(errors[:40]))
        wait_for("the memory to come back", lambda: memory(cluster) < 1.1 * before, 30)
        # Logs that were full at the beginning must not hide a leak.
        wait_for(f"the memory without logs to be near {bare:.1f} MB",
                 lambda: memory(cluster, logs=False) < 1.1 * bare, 30)


if __name__ == "__main__":
    main(globals())

"""A cluster whose shape changes in order, again and again: shards, copies, primaries and nodes. No
client notices, no node starts anew, and nothing of what has gone stays in memory.

HOLDFAST_SHAPES: how many changes (2). HOLDFAST_SHAPES_SEED: which ones (HOLDFAST_TEST_SEED).
"""
import logging
import os
import subprocess
import threading
import time

import redis
from redis.cluster import RedisCluster

from fixtures.cluster import UNORDERED, Cluster
from fixtures.harness import BINARY, Skipped, check, info, main, run, wait_for
from fixtures.node_packages import NODE_DIRECTORY, install
from fixtures.shapes import Shape

logging.getLogger("redis.cluster").disabled = True  # it tells of every MOVED
CHANGES = int(os.environ.get("HOLDFAST_SHAPES", "2"))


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
    with Cluster("cluster.move_rate=64mb", "cluster.failure_timeout_ms=5000", UNORDERED,
                 coordinators=1, storage=3, gateways=1, shards=2) as cluster:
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

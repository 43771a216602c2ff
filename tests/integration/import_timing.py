"""Times `holdfast import --follow` while clients write, and checks its result by digests.

Usage: import_timing.py cluster|managed KEYS MEGABYTES
The source has that many small keys, and a list of that size. The tool is killed once, and the
cluster fails over and reshards. The digests are comparable only with Redis 7.0.
"""
import contextlib
import os
import pathlib
import re
import signal
import sys
import time

from fixtures.harness import Client, Server, check_equal, wait_for
from fixtures.importing import (EVENTS, FOLLOWS, MANAGED, Import, Nodes, moving_slot, redis_cluster,
                                url_of, writing)
from fixtures.reference import Redis

DEBUG = ("--enable-debug-command", "yes")
# The keys of small_value(). A cluster's node makes those that it owns.
FILL = """#!lua flags=allow-cross-slot-keys
for i = tonumber(ARGV[1]), ARGV[1] + ARGV[2] - 1 do
  local k = 'k' .. i
  redis.pcall(unpack(({{'set', k, i}, {'set', k, string.rep('x', 40), 'pxat', 4e12 + i},
                       {'rpush', k, i, 'b'}, {'sadd', k, i, 'b'}, {'hset', k, 'f', i},
                       {'zadd', k, i, 'm'}, {'xadd', k, '*', 'f', i}})[i % 7 + 1]))
end"""


def ask(server, *words):
    with Client(server.port, timeout=600) as c:
        return c(*words)


@contextlib.contextmanager
def timed(what, tool):
    """The tool may end within the block, as long as nobody waits for its process."""
    def seconds():
        times = pathlib.Path(f"/proc/{tool.process.pid}/stat").read_text().split()[13:15]
        return time.monotonic(), sum(map(int, times)) / os.sysconf("SC_CLK_TCK")
    before = seconds()
    yield
    wall, processor = (now - then for now, then in zip(seconds(), before))
    print(f"{what}: {wall:.1f} s, and {processor:.1f} s of the tool's processor time", flush=True)


def peak_megabytes(tool):
    """Waits until the tool ends."""
    peak = 0
    while found := re.search(r"VmHWM:\s*(\d+)",
                             pathlib.Path(f"/proc/{tool.process.pid}/status").read_text()):
        peak = int(found[1]) >> 10
        time.sleep(0.1)
    return peak


def measure(nodes, server, keys, megabytes):
    ports, primaries = [node.port for node in nodes], nodes[:3]
    for node in primaries:
        for first in range(0, keys, 50_000):
            ask(node, "EVAL", FILL, 0, first, min(50_000, keys - first))
    with contextlib.closing(Nodes(ports)) as c:
        for _ in range(megabytes):
            c("RPUSH", "large", *(os.urandom(1000) for _ in range(1000)))
    with contextlib.ExitStack() as stack:
        with writing(ports, keys):
            with Import(url_of(nodes[0]), server.port, "--follow"):
                wait_for("a part", lambda: ask(server, "DBSIZE") > keys // 20, 600)
            tool = stack.enter_context(Import(url_of(nodes[0]), server.port, "--follow"))
            if len(nodes) > 1:
                tool.says("replicating")
                nodes[0].process.kill()
                ask(nodes[3], "CLUSTER", "FAILOVER", "TAKEOVER")
                primaries = nodes[1:]
                tool.says("starting over")
                tool.says("replicating")
            with timed("copying, and looking for deleted keys", tool):
                for key in (f"k{i}" for i in range(100 * (len(nodes) > 1))):
                    if ask(nodes[2], "CLUSTER", "KEYSLOT", key) > 10000:
                        with moving_slot(key, nodes[2], nodes[1], nodes[3:]):
                            pass
                tool.says(FOLLOWS, 3600)
            time.sleep(10)
        with timed("writers are stopped", tool):
            tool.process.send_signal(signal.SIGINT)
            peak = peak_megabytes(tool)
        print(f"{tool.ends()}the tool's memory: {peak} MB")
    # A digest is the XOR of those of the keys and that of the database, which three nodes keep.
    digest = 0
    for node in primaries:
        digest ^= int(ask(node, "DEBUG", "DIGEST"), 16)
    check_equal(int(ask(server, "DEBUG", "DIGEST"), 16), digest, "the digest")
    print("the digests are equal")


def main():
    if len(sys.argv) != 4 or sys.argv[1] not in ("cluster", "managed"):
        sys.exit(__doc__)
    with contextlib.ExitStack() as stack:
        nodes = (stack.enter_context(redis_cluster(*DEBUG)) if sys.argv[1] == "cluster" else
                 [stack.enter_context(Redis(*MANAGED, *EVENTS, *DEBUG))])
        server = stack.enter_context(Server("engine.wal_bytes=512mb"))
        measure(nodes, server, int(sys.argv[2]), int(sys.argv[3]))


if __name__ == "__main__":
    main()

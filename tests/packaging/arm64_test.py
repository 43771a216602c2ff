"""Stores move between the x86-64 program and the ARM64 one, which runs under qemu-user.

`make arm64-test` starts this, with the path of the ARM64 program in HOLDFAST_ARM64.
"""
import os
import random
import tempfile

from fixtures.harness import BINARY, Server, check_equal, main, run

ARM64 = os.path.abspath(os.environ["HOLDFAST_ARM64"])
QEMU = ["qemu-aarch64", "-cpu", "cortex-a72"]


class Arm64Server(Server):
    page_size = []  # qemu's option

    def command(self):
        return [*QEMU, *self.page_size, ARM64, *super().command()[1:]]


class LargePageServer(Arm64Server):
    page_size = ["-p", "65536"]


def write(client, prefix):
    """Writes each type, with bytes above 127 and values long enough for every checksum routine."""
    noise = random.Random(prefix).randbytes
    members = [x for i in range(200) for x in (i / 7, noise(20))]
    commands = [("SET", f"{prefix}:{size}", noise(size)) for size in (0, 9, 300, 5000, 300_000)] + [
        ("HSET", f"{prefix}:hash", *members), ("ZADD", f"{prefix}:zset", *members),
        ("SADD", f"{prefix}:set", *members), ("RPUSH", f"{prefix}:list", *members),
        ("PFADD", f"{prefix}:hll", *members), ("XADD", f"{prefix}:stream", "1-1", *members),
        ("GEOADD", f"{prefix}:geo", 13.361389, 38.115556, "a", 15.087269, 37.502669, "b")]
    for command in commands:
        client(*command)


def contents(client):
    readers = {"string": ["DUMP"], "hash": ["HGETALL"], "zset": ["ZRANGE", 0, -1, "WITHSCORES"],
               "set": ["SMEMBERS"], "list": ["LRANGE", 0, -1], "stream": ["XRANGE", "-", "+"]}
    found = {}
    for key in client("KEYS", "*"):
        kind = client("TYPE", key)
        reply = client(readers[kind][0], key, *readers[kind][1:])
        found[key] = sorted(reply) if kind in ("hash", "set") else reply
    return found


def pass_around(servers, *sets):
    """Each server finds what the last one left, in a checkpoint and in the log, and adds to it."""
    with tempfile.TemporaryDirectory() as directory:
        left = {}
        for turn, start in enumerate(servers):
            with start(*sets, directory=directory) as server, server.client() as client:
                check_equal(contents(client) == left, True, f"the same data in turn {turn}")
                write(client, f"saved{turn}")
                client("SAVE")
                write(client, f"logged{turn}")
                left = contents(client)
                server.kill()
        if not sets:
            for program in [BINARY], [*QEMU, ARM64]:
                run(*program, "verify", f"{directory}/data")


def test_stores_move_both_ways():
    pass_around([Server, Arm64Server, Server])
    pass_around([Arm64Server, Server, Arm64Server])


def test_rocksdb_stores_move_both_ways():
    pass_around([Server, Arm64Server, Server], "engine.type=rocks")


def test_pages_of_64_kib():
    pass_around([Server, LargePageServer, Server])


if __name__ == "__main__":
    main(globals())

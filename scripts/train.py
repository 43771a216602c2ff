#!/usr/bin/env python3
"""Gives a program that counts its branches the usual work, so that the compiler can learn from it.

Usage: HOLDFAST=PROGRAM scripts/train.py   (`make guided` and `make static` call it)

The work is the common commands, with and without pipelines: in memory, on disk, and through the
gateway of a group. Code that none of it reaches is optimised as usual.
"""
import pathlib
import signal
import sys
import tempfile

from benchmark.gateway import Node
from benchmark.replicated import Group
from benchmark.servers import ROOT, Asked, benchmark, fail, start_holdfast, stop_all

TESTS = ("set", "get", "incr", "lpush", "rpush", "lpop", "rpop", "hset", "sadd", "spop", "zadd",
         "zpopmin", "mset", "multi")
KEYS = 30_000


def work(server: Asked) -> None:
    for test in TESTS:
        requests = {"mset": 5_000, "multi": 5_000, "set": 100_000, "get": 100_000}.get(test, 40_000)
        benchmark(server, ["-t", test, "-P", "16"], requests, KEYS)
        benchmark(server, ["-t", test], requests // 20, KEYS)


def train(directory: pathlib.Path) -> None:
    servers = []
    for durable in (False, True):
        server = start_holdfast(directory, durable, [], f"durable-{durable}")
        work(server)
        server.cli("SAVE")
        server.stop()
        servers.append(server)
    group = Group(directory, [], gateways=True)
    work(Node("gateway", group.gateways[group.port]))
    group.stop()
    for server in servers + group.nodes:
        if server.process.returncode != 0:  # it has not written its counts
            fail(f"{server.name} ended with {server.process.returncode}: {server.tail()}")


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("train: terminated"))
    with tempfile.TemporaryDirectory(dir=ROOT / "build") as directory:
        try:
            train(pathlib.Path(directory))
        finally:
            stop_all()


if __name__ == "__main__":
    main()

"""Section overload: a group, and three shards with three copies each, are offered more SETs than
they can serve. Overload may make them slower, but it must not cause a failover."""
import argparse
import contextlib
import copy
import dataclasses
import itertools
import pathlib
import re
import resource
import shutil
import socket
import statistics
import subprocess
import time
from collections.abc import Iterator

from benchmark.gateway import Node, local_cluster
from benchmark.jobs import Queue, jobs_in
from benchmark.probes import Pinger, forget_peak, peak_bytes
from benchmark.replicated import Group
from benchmark.servers import ROOT, Rival, encoded, fail, settle

SECONDS = 4
LIMIT_MB = 1280
# By the size of a value: its bytes, the keys, and how many requests a client sends at a time.
SIZES = {"100 B": (100, 100_000, 32), "100 KB": (100_000, 600, 2), "8 MB": (8_000_000, 8, 1)}
TAGS = ["{a}", "{b}", "{c}"]  # They belong to three different shards.

Door = list[tuple[int, str]]  # ports, each with the prefix of its keys


@dataclasses.dataclass
class Shape:
    nodes: list[Rival]  # that keep data
    gateway: Rival

    def door(self, direct: bool) -> Door:
        if not direct:
            return [(self.gateway.port, tag) for tag in TAGS]
        return [(node.port, tag) for tag in TAGS for node in self.nodes
                if node.cli("SET", tag, "1").strip() == "OK"]

    def epochs(self) -> int:
        """The sum of those of all shards."""
        found = re.findall(r"^promised\n(\d+)", self.nodes[0].cli("EPOCH"), re.M)
        return sum(map(int, found)) or fail("EPOCH names no epoch")

    def pids(self) -> set[int]:
        return {node.info("process_id") for node in [*self.nodes, self.gateway]}


@contextlib.contextmanager
def group(options: argparse.Namespace, directory: pathlib.Path) -> Iterator[Shape]:
    members = Group(directory, options.holdfast_set, gateways=True)
    follower = next(port for port in members.gateways if port != members.port)
    yield Shape(members.nodes, Node("gateway", members.gateways[follower]))
    members.stop()


@contextlib.contextmanager
def shards(options: argparse.Namespace, directory: pathlib.Path) -> Iterator[Shape]:
    with local_cluster(options, directory, shards=3) as base:
        yield Shape([Node(f"s{n}", base + 10 + n) for n in (1, 2, 3)], Node("gateway", base))


def flood(door: Door, size: str, clients: int, rate: float = 0) -> tuple[float, int]:
    """Returns the OKs a second, and how many requests failed. Without a rate, clients wait."""
    size_bytes, keys, window = SIZES[size]
    numbers = [SECONDS, clients, size_bytes, keys, rate, window]
    done = subprocess.run([ROOT / "build/tests/flood", *map(str, numbers),
                           *(f"{port}:{prefix}" for port, prefix in door)],
                          capture_output=True, text=True)
    if done.returncode != 0:
        fail(done.stderr)
    served, errors, closed, *first = done.stdout.split(maxsplit=3)
    if first:
        print(f"  {first[0].strip()}")
    return float(served), int(errors) + int(closed)


def latency_ms(door: Door) -> float:
    """The mean of twenty SETs, one after another, so that the first counts too."""
    times = []
    with socket.create_connection(("127.0.0.1", door[0][0]), timeout=60) as server:
        for _ in range(20):
            began = time.monotonic()
            server.sendall(encoded(b"SET", door[0][1].encode(), b"1"))
            server.recv(1000)
            times.append((time.monotonic() - began) * 1000)
    return statistics.mean(times)


def measure(name: str, shape: Shape, direct: bool, size: str) -> None:
    """Prints a row for each number of clients and each factor."""
    door, pids = shape.door(direct), shape.pids()
    normal_ms = latency_ms(door)
    few = 6 if size == "8 MB" else 50
    peak, _ = flood(door, size, few)
    peak = max(peak, flood(door, size, few, 1.5 * peak)[0])  # Longer batches may be faster.
    time.sleep(1)
    for clients, factor in itertools.product((50, 2000), (2, 10)):
        for pid in pids:
            forget_peak(pid)
        door, before = shape.door(direct), shape.epochs()
        rate, failed = flood(door, size, clients, factor * peak)
        time.sleep(2)
        print(f"{name:42}{clients:8}{factor:7}{peak:10,.0f}{rate / peak:7.2f}{failed:8}"
              f"{max(map(peak_bytes, pids)) >> 20:8}{normal_ms:9.1f}{latency_ms(door):9.1f}"
              f"{shape.epochs() - before:8}", flush=True)


def backlog(options: argparse.Namespace, directory: pathlib.Path) -> None:
    limited = copy.copy(options)
    limited.holdfast_set = ["memory.limit=256mb", *options.holdfast_set]
    with group(limited, directory) as shape:
        primary = next(node for node in shape.nodes if node.port == shape.door(True)[0][0])
        Queue("list").run("push", primary, jobs=jobs_in(3))
        primary.cli("RPUSH", "jobs", "last")
        settle(shape.nodes)
        before, began = shape.epochs(), time.monotonic()
        with Pinger(primary.port, primary.process.pid) as others:
            if primary.cli("LREM", "jobs", "1", "last").strip() != "1":
                fail("LREM has not found the job")
        print(f"\nLREM at the end of a backlog of 3 GB: {time.monotonic() - began:.1f} s; another "
              f"client waited at most {others.wait_ms:.0f} ms, of which the node worked "
              f"{others.busy_ms:.0f} ms; {shape.epochs() - before} new epochs")


def overload(options: argparse.Namespace, directory: pathlib.Path) -> None:
    print(f"\noverload: SETs are offered for {SECONDS} s at a multiple of the peak rate. The "
          "columns are the rate as a share of\nthat peak, failed requests, the most resident MB of "
          "a process, a SET's ms before and 2 s after, and new epochs\n\n"
          f"{'':42} clients factor    peak/s  share  failed      MB   before    after  epochs")
    most_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    for start, limit_mb in itertools.product((group, shards), (LIMIT_MB, 0)):
        title = f"{start.__name__}, {f'limit {limit_mb} MB' if limit_mb else 'no limit'}"
        cases = [(f"{title}, {'direct' if direct else 'gateway'}, {size}", direct, size)
                 for direct in (True, False) for size in SIZES]
        cases = [c for c in cases if any(part in c[0] for part in options.only or [""])]
        if not cases:
            continue
        limited = copy.copy(options)
        limited.holdfast_set = [f"memory.limit={limit_mb}mb", *options.holdfast_set]
        place = directory / f"{start.__name__}-{limit_mb}"
        place.mkdir()
        with start(limited, place) as shape:
            for name, direct, size in cases:
                measure(name, shape, direct, size)
        shutil.rmtree(place)
    if "backlog" in (options.only or ["backlog"]):
        backlog(options, directory)

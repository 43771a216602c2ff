"""Section tiered: more data than memory. It has three parts, which --tiered-parts selects.

upkeep  A group holds a tenth of the example of docs/SIZING.md and 200 hashes of 2 MB, which is five
        times its memory.limit. It is backed up and restarted, and loses its primary and a replica's
        disk. One client writes and reads through a gateway, in batches, and in the end reads back a
        sample of what it wrote.
backup  A single server holds the whole example under a limit of 5 GB, and is backed up under load.
fields  HGET and HSET use fields of 1 KB, in hashes that are chosen by Zipf's law with exponent 0.9.
        Holdfast and Kvrocks use the real disk, and flush each write. Kvrocks has Holdfast's memory
        limit as its block cache, and its files are kept out of the page cache.

The first two parts run once, with each server on the imitated disk of tests/programs/cloud_disk.cc.
They fail if a write is lost, if a process holds more than 1.2 times the limit plus 50 MiB, or if a
copy or a failover was not planned.
"""
import argparse
import json
import os
import pathlib
import random
import shutil
import socket
import statistics
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any, BinaryIO

from benchmark import rivals
from benchmark.probes import forget_peak, proc_number, written_bytes
from benchmark.queue_copies import holdfast
from benchmark.replicated import Group
from benchmark.servers import (HOLDFAST, ROOT, Rival, benchmark, encoded, fail, pipe_in, settle,
                               start_holdfast, start_kvrocks)

MB = 1 << 20
SESSIONS, WRITES = 20_000_000, 10_000  # of the example; the writes are those of a second
SESSION_BYTES, FIELDS, FIELD_BYTES = 500, 2000, 1000
NOISE = random.Random(1).randbytes(MB + FIELD_BYTES)  # It cannot be compressed.


def noise(number: int, size: int) -> bytes:
    at = number * 7919 % MB
    return NOISE[at:at + size]


def field_of(key: int, field: int) -> tuple[bytes, bytes]:
    return b"hash:%012d" % key, b"%012d" % field


def all_data(sessions: int, hashes: int) -> Iterator[bytes]:
    for number in range(sessions):
        yield encoded(b"SET", b"session:%d" % number, noise(number, SESSION_BYTES))
    for number in range(hashes * FIELDS):
        yield encoded(b"HSET", *field_of(*divmod(number, FIELDS)), noise(number, FIELD_BYTES))


def read_bytes(server: Rival) -> int:
    return proc_number(f"{server.process.pid}/io", "read_bytes")


def data_of(server: Rival) -> pathlib.Path:
    return server.directory / f"{server.name}-data"


def shard_info(server: Rival) -> Any:
    answer = server.cli("--json", "SHARD", "INFO")
    if not answer.startswith("{"):
        fail(f"{server.name} answers SHARD INFO with {answer!r}: {server.tail()}")
    return json.loads(answer)


def wait_for(what: str, condition: Callable[[], bool], seconds: float = 900) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            fail(f"{what} did not come within {seconds} s")
        time.sleep(0.5)


def wait_until_well(server: Rival) -> None:
    def is_well() -> bool:
        server.check_alive()
        return subprocess.run([HOLDFAST, "status", "--port", str(server.port)],
                              capture_output=True).returncode == 0

    wait_for(f"a good status of {server.name}", is_well)


def move_to_cloud(servers: Sequence[Rival], directory: pathlib.Path) -> None:
    """Restarts the servers, each on a cloud disk of its own."""
    library = directory / "cloud_disk.so"
    subprocess.run(["g++", "-std=c++23", "-shared", "-fPIC", "-o", library,
                    ROOT / "tests/programs/cloud_disk.cc"], check=True)
    for server in servers:
        server.stop()
    for server in servers:
        server.command = ["env", f"LD_PRELOAD={library}", *server.command]
        server.start()
    wait_until_well(servers[0])


def read_reply(replies: BinaryIO) -> bytes:
    line = replies.readline()
    if not line or line.startswith(b"-"):
        raise ConnectionError(line.decode().strip() or "the connection was closed")
    return replies.read(int(line[1:]) + 2)[:-2] if line[:1] == b"$" and line[1:2] != b"-" else line


class Application(threading.Thread):
    """Works at a steady rate until the block ends, and then reads back all that it has written.

    It uses a fifth of the sessions. If there are hashes, they get every tenth write, and there is a
    read for each write. A batch that fails is sent again, to the next port."""
    BATCHES = 50  # a second

    def __init__(self, ports: Sequence[int], sessions: int, hashes: int, rate: int) -> None:
        super().__init__(daemon=True)
        self.ports, self.sessions, self.hashes, self.rate = list(ports), sessions, hashes, rate
        self.random = random.Random(2)
        self.connection: tuple[socket.socket, BinaryIO] | None = None
        self.written: dict[tuple[bytes, ...], bytes] = {}  # by the command that reads it
        self.writes, self.longest_wait_s = 0, 0.0
        self.errors: set[str] = set()
        self.ended = False

    def ask(self, commands: Sequence[tuple[bytes, ...]]) -> list[bytes]:
        while True:
            try:
                if self.connection is None:
                    link = socket.create_connection(("127.0.0.1", self.ports[0]), timeout=60)
                    self.connection = link, link.makefile("rb")
                link, replies = self.connection
                link.sendall(b"".join(encoded(*words) for words in commands))
                return [read_reply(replies) for _ in commands]
            except OSError as error:
                self.errors.add(str(error))
                self.connection = None
                self.ports.append(self.ports.pop(0))
                time.sleep(0.05)

    def pick(self, number: int) -> tuple[bytes, ...]:
        if self.hashes and number % 10 == 0:
            return b"HGET", *field_of(self.random.randrange(self.hashes),
                                      self.random.randrange(FIELDS))
        return b"GET", b"session:%d" % (5 * self.random.randrange(self.sessions // 5))

    def run(self) -> None:
        due, count = time.monotonic(), self.rate // self.BATCHES
        while not self.ended:
            batch = []
            for number in range(self.writes, self.writes + count):
                read = self.pick(number)
                is_field = read[0] == b"HGET"
                self.written[read] = noise(number, FIELD_BYTES if is_field else SESSION_BYTES)
                batch.append((b"HSET" if is_field else b"SET", *read[1:], self.written[read]))
                if self.hashes:
                    batch.append(self.pick(number))
            began = time.monotonic()
            self.ask(batch)
            self.longest_wait_s = max(self.longest_wait_s, time.monotonic() - began)
            self.writes += count
            due = max(due + 1 / self.BATCHES, time.monotonic() - 1)
            time.sleep(max(0.0, due - time.monotonic()))

    def __enter__(self) -> "Application":
        self.start()
        return self

    def __exit__(self, *failure: object) -> None:
        self.ended = True
        if failure[0] is not None:
            return
        self.join()
        if any(error.startswith("-OOM") for error in self.errors):
            fail("a write was refused for lack of memory")
        reads = list(self.written)[::max(1, len(self.written) // 20_000)]
        for at in range(0, len(reads), 200):
            some = reads[at:at + 200]
            if self.ask(some) != [self.written[read] for read in some]:
                fail("a write that was acknowledged is lost")
        print(f"\nOf the acknowledged writes, {len(reads):,} were read back.")


class Upkeep:
    """Prints a row for each step, and collects what breaks a promise."""

    def __init__(self, title: str, servers: Sequence[Rival], limit: int,
                 application: Application) -> None:
        self.servers, self.application = servers, application
        self.bound = 1.2 * limit + 50 * MB
        self.peak = 0
        self.faults: list[str] = []
        print(f"\n| {title}; `memory.limit` {limit / MB:,.0f} MiB, so at most "
              f"{self.bound / MB:,.0f} resident | Seconds | Writes a second | Longest wait, s "
              f"| Peak memory, MiB | Read by the primary, in data files | Failovers |\n"
              f"|---|{'--:|' * 6}", flush=True)

    def primary(self) -> Rival:
        return next(server for server in self.servers if shard_info(server)["role"] == "primary")

    def epoch(self) -> int:
        return int(shard_info(self.primary())["epoch"])

    def copies_begun(self) -> int:
        logs = "".join(server.log_file.read_text(errors="replace") for server in self.servers)
        return logs.count("sending a snapshot") + logs.count("has to begin anew")

    def note_peak(self, server: Rival) -> None:
        self.peak = max(self.peak, server.resident_bytes("VmHWM"))
        forget_peak(server.process.pid)

    def restart(self, server: Rival, kill: bool = False, new_disk: bool = False) -> None:
        self.note_peak(server)
        server.stop(kill)
        if new_disk:
            shutil.rmtree(data_of(server))
        server.start()
        wait_until_well(server)

    def step(self, title: str, act: Callable[[], object], copies: int = 0,
             failovers: int = 0) -> float:
        """Returns its seconds. It may take so many snapshots and failovers."""
        application, source = self.application, self.primary()
        epoch, begun, read = self.epoch(), self.copies_begun(), read_bytes(source)
        began, writes = time.monotonic(), application.writes
        application.longest_wait_s, self.peak = 0, 0
        act()
        seconds, writes = time.monotonic() - began, application.writes - writes
        for server in self.servers:
            self.note_peak(server)
        files = (read_bytes(source) - read) / (data_of(source) / "data").stat().st_size
        failed_over = self.epoch() - epoch
        print(f"| {title} | {seconds:.0f} | {writes / seconds:,.0f} "
              f"| {application.longest_wait_s:.2f} | {self.peak / MB:,.0f} "
              f"| {'' if failovers else f'{files:.2f}'} | {failed_over} |", flush=True)
        self.faults += [f"{title}: {fault}" for fault, happened in [
            ("memory passed its bound", self.peak > self.bound),
            ("the primary read more than twice its data file", not failovers and files > 2),
            ("a copy began that was not planned", self.copies_begun() - begun > copies),
            ("a failover was not planned", failed_over > failovers)] if happened]
        return seconds

    def back_up(self, directory: pathlib.Path) -> float:
        place = directory / "backup"
        seconds = self.step("Backup", lambda: holdfast(
            "backup", place, "--port", self.primary().port, timeout=3600))
        shutil.rmtree(place)
        return seconds


def upkeep(options: argparse.Namespace, directory: pathlib.Path) -> list[str]:
    share = options.tiered_share
    sessions, hashes = int(SESSIONS * share), int(2000 * share)
    size = sessions * (16 + SESSION_BYTES) + hashes * FIELDS * FIELD_BYTES
    group = Group(directory, [f"memory.limit={size // 5}", *options.holdfast_set], gateways=True)
    pipe_in(next(node for node in group.nodes if node.port == group.port),
            all_data(sessions, hashes))
    wait_until_well(group.nodes[0])
    move_to_cloud(group.nodes, directory)
    with Application(list(group.gateways.values()), sessions, hashes, int(WRITES * share)) as load:
        steps = Upkeep(f"A group with {size / 1e9:.2f} GB", group.nodes, size // 5, load)

        def replicas() -> list[Rival]:
            return [node for node in group.nodes if node is not steps.primary()]

        steps.step("Start, and a minute of work", lambda: time.sleep(600 * share))
        steps.back_up(directory)
        steps.step("Rolling restart",
                   lambda: [*map(steps.restart, [*replicas(), steps.primary()])], failovers=1)
        steps.step("`kill -9` of the primary", lambda: steps.restart(steps.primary(), kill=True),
                   failovers=1)
        steps.step("A replica's disk is replaced",
                   lambda: steps.restart(replicas()[0], kill=True, new_disk=True), copies=1)
    for node in group.nodes:
        node.stop(kill=True)
        shutil.rmtree(data_of(node))
    return steps.faults


def backup(options: argparse.Namespace, directory: pathlib.Path) -> list[str]:
    limit = 5 << 30
    server = start_holdfast(directory, True, [f"memory.limit={limit}", *options.holdfast_set])
    pipe_in(server, all_data(SESSIONS, 0))
    move_to_cloud([server], directory)
    with Application([server.port], SESSIONS, 0, WRITES) as load:
        steps = Upkeep("A single server with 10.3 GB", [server], limit, load)
        seconds = steps.back_up(directory)
    server.stop(kill=True)
    shutil.rmtree(data_of(server))
    return steps.faults + ["Backup: it took more than 15 minutes"] * (seconds > 900)


class Uncached(threading.Thread):
    """Keeps a server's files out of the page cache until the block ends."""

    def __init__(self, server: Rival) -> None:
        super().__init__(daemon=True)
        self.directory, self.ended = data_of(server), threading.Event()

    def run(self) -> None:
        while not self.ended.wait(0.02):
            for file in self.directory.rglob("*.sst"):
                try:
                    with open(file, "rb") as opened:
                        os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                except FileNotFoundError:
                    pass  # A compaction has removed it.

    def __enter__(self) -> None:
        self.start()

    def __exit__(self, *_: object) -> None:
        self.ended.set()


def fields(options: argparse.Namespace, directory: pathlib.Path) -> list[str]:
    hashes, megabytes, requests = 100, 128, 50_000
    servers = [start_holdfast(directory, True,
                              [f"memory.limit={megabytes}mb", *options.holdfast_set])]
    if program := rivals.kvrocks():
        servers.append(start_kvrocks(directory, program, sync=False, cache_mb=megabytes))
    else:
        print("\nKvrocks is left out, because it could not be installed.")
    for server in servers:
        pipe_in(server, all_data(0, hashes))
    for server in servers[1:]:  # It would have flushed for each field of the load.
        server.stop()
        server.command[-1] = "yes"
        server.start()
        wait_for("Kvrocks", lambda: "PONG" in server.cli("PING"))
    field = ["--zipf", str(hashes), "hash:__zipf_int__", "__rand_int__"]
    found: dict[str, list[list[float]]] = {}
    values: dict[str, list[str]] = {
        "HGET": [], "HSET": [f"__hex__{noise(0, FIELD_BYTES).hex()}"]}
    for name, value in values.items():
        for run in range(1 + options.runs):
            for n, server in enumerate(servers):
                settle(servers)
                before = read_bytes(server), written_bytes(server.process.pid)
                with Uncached(server):
                    rate, _ = benchmark(server, [name, *field, *value], requests, FIELDS)
                figures = {
                    f"`{name}`s a second": rate,
                    f"KB read for each `{name}`": (read_bytes(server) - before[0]) / requests / 1e3,
                    f"KB written for each `{name}`":
                        (written_bytes(server.process.pid) - before[1]) / requests / 1e3}
                for row, figure in figures.items() if run > 0 else ():  # The first warms up.
                    found.setdefault(row, [[] for _ in servers])[n].append(figure)
    found["Peak memory, MiB"] = [[server.resident_bytes("VmHWM") / MB] for server in servers]
    print(f"\n| {hashes} hashes of 2 MB, {megabytes} MiB of memory | "
          f"{' | '.join(server.name.title() for server in servers)} |\n"
          f"|---|{'--:|' * len(servers)}")
    for row, columns in found.items():
        print(f"| {row} | {' | '.join(f'{statistics.median(each):,.0f}' for each in columns)} |")
    read_kb = statistics.median(found["KB read for each `HGET`"][0])
    return ["An HGET read more than 32 KB"] * (read_kb > 32)


PARTS = {part.__name__: part for part in (upkeep, backup, fields)}


def add_tiered_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("section tiered")
    group.add_argument("--tiered-parts", nargs="+", choices=list(PARTS), default=list(PARTS),
                       help="what to measure (default: all; part backup needs 40 GB of disk)")
    group.add_argument("--tiered-share", type=float, default=0.1,
                       help="of the example's size and rate, in part upkeep (default: %(default)s)")


def tiered(options: argparse.Namespace, directory: pathlib.Path) -> None:
    faults = [fault for part in options.tiered_parts for fault in PARTS[part](options, directory)]
    if faults:
        fail("; ".join(faults))

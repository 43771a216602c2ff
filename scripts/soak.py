#!/usr/bin/env python3
"""Uses a server, a group and Redis as one cache each, for a long time and with the same commands.
With --shapes cluster it uses a cluster, and twice a minute kills one of its nodes amid writes.

It charts resident memory, disk and latency in build/soak. It fails if Holdfast refuses a command or
gives a wrong reply, if one of its processes ever holds more than 1.2 times the limit plus 50 MB, or
if it keeps fewer than 0.9 of the keys that Redis does. For the cluster that is 15/16 as many,
because its nodes begin to evict so much earlier.
"""
import argparse
import contextlib
import pathlib
import random
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

from benchmark import rivals
from benchmark.plot import save_plot
from benchmark.replicated import Cluster, Group
from benchmark.servers import (HOLDFAST, ROOT, Rival, encoded, fail, start_holdfast, start_redis,
                               stop_all)
from benchmark.soak_mix import CHANNEL, INDEX, Command, Mix

MB = 1 << 20
TICK_S = 0.05
SAMPLES = 180
ROUNDS = 6  # Each has a burst, a backup and a flood of messages.
KILL_EVERY_S = 30
# By default, Redis starts only at 100 MB of waste, and takes a quarter of a core at most.
DEFRAG = ["--activedefrag", "yes", "--active-defrag-ignore-bytes", "1mb",
          "--active-defrag-threshold-lower", "5", "--active-defrag-cycle-min", "10",
          "--active-defrag-cycle-max", "50"]
COLOURS = {"server": "#1f77b4", "group": "#2ca02c", "cluster": "#9467bd", "redis": "#d62728"}


class Sample(NamedTuple):
    at_s: float
    resident_mb: float
    disk_mb: float
    p99_ms: float
    keys: int


class Connection:
    def __init__(self, name: str, port: int, subscribes: bool = False) -> None:
        self.name = name
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=120)
        self.file = self.socket.makefile("rb")
        if subscribes:
            self.socket.sendall(encoded(b"SUBSCRIBE", CHANNEL))
            self.expect(b"SUBSCRIBE", [b"*3\r\n$9\r\nsubscribe\r\n$4\r\n%s\r\n:1\r\n" % CHANNEL])

    def expect(self, request: bytes, replies: Sequence[bytes]) -> None:
        got = self.file.readline()
        for reply in replies:
            if got and reply.startswith(got):
                got += self.file.read(len(reply) - len(got))
                break
        if not (got in replies if replies else got.startswith(b":")):
            fail(f"{self.name} answers {got[:200]!r} to {request[:80]!r}")

    def skip_reply(self) -> bool:
        """Returns whether it was an error. No command of the mix is answered with an array."""
        line = self.file.readline() or fail(f"{self.name} has closed the connection")
        if line.startswith(b"$") and (size := int(line[1:])) >= 0:
            self.file.read(size + 2)
        return line.startswith(b"-")

    def close(self) -> None:
        self.file.close()
        self.socket.close()


class Target:
    """The processes behind one port, and what was seen of them."""
    least_share = 0.9  # of Redis's keys

    def __init__(self, name: str, port: int, nodes: Sequence[Rival]) -> None:
        self.name, self.port, self.nodes = name, port, nodes
        self.is_ours = name != "redis"
        self.client = Connection(name, port)
        self.subscriber = Connection(name, port, subscribes=True)
        self.stalled: list[Connection] = []
        self.backup: subprocess.Popen[str] | None = None
        self.refusals = 0
        self.peak_bytes = 0
        self.latencies: list[float] = []
        self.samples: list[Sample] = []
        if self.is_ours:
            self.client.socket.sendall(encoded(*INDEX.encode().split()))
            self.client.expect(b"FT.CREATE", [b"+OK\r\n"])

    def send(self, requests: bytes) -> None:
        self.client.socket.sendall(requests)

    def run(self, commands: Sequence[Command], messages: Sequence[bytes]) -> float:
        """Returns how many seconds the pipeline took."""
        requests = b"".join(c.request if self.is_ours else c.without_json or c.request
                            for c in commands)
        start = time.monotonic()
        self.send(requests)
        for command in commands:
            if self.is_ours:
                self.client.expect(command.request, command.replies)
            else:
                self.refusals += self.client.skip_reply()
        took = time.monotonic() - start
        for message in messages:
            self.subscriber.expect(b"SUBSCRIBE", [message])
        return took

    def stall_subscribers(self, count: int) -> None:
        for old in self.stalled:
            old.close()
        self.stalled = [Connection(self.name, self.port, subscribes=True) for _ in range(count)]

    def begin_backup(self) -> None:
        self.end_backup()
        if not self.is_ours:
            self.nodes[0].cli("BGSAVE")
            return
        directory = self.nodes[0].directory / f"{self.name}-backup"
        shutil.rmtree(directory, ignore_errors=True)
        self.backup = subprocess.Popen(
            [HOLDFAST, "backup", directory, "--port", str(self.nodes[0].port)],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def end_backup(self) -> None:
        if backup := self.backup:
            said, self.backup = backup.communicate()[0], None
            if backup.returncode != 0:
                fail(f"the backup of the {self.name} failed: {said}")

    def note_peak(self) -> None:
        self.peak_bytes = max(self.peak_bytes, *(n.resident_bytes("VmHWM") for n in self.nodes))

    def sample(self, at_s: float) -> None:
        self.client.socket.sendall(encoded(b"DBSIZE"))
        keys = int(self.client.file.readline()[1:])
        ordered = sorted(self.latencies or [0])
        self.latencies = []
        self.samples.append(Sample(at_s, max(node.resident_bytes() for node in self.nodes) / MB,
                                   max(map(disk_bytes, self.nodes)) / MB,
                                   1000 * ordered[len(ordered) * 99 // 100], keys))


class ClusterTarget(Target):
    """A cluster behind its gateway, which must hide the deaths of all other nodes."""
    least_share = Target.least_share * 15 / 16

    def __init__(self, cluster: Cluster, seed: int) -> None:
        super().__init__("cluster", cluster.port, cluster.nodes)
        self.cluster = cluster
        self.random = random.Random(seed)
        self.victim: Rival | None = None
        self.kills = 0

    def choose_victim(self) -> None:
        """The victim dies when the next requests have been sent."""
        self.end_backup()
        self.cluster.await_health()
        self.note_peak()
        coordinators, storage = self.nodes[:3], self.nodes[3:6]
        self.victim = self.random.choice(storage if self.random.random() < 0.75 else coordinators)

    def send(self, requests: bytes) -> None:
        super().send(requests)
        if self.victim:
            time.sleep(self.random.uniform(0, 0.005))
            self.victim.stop(kill=True)
            self.kills += 1

    def restart_victim(self) -> None:
        assert self.victim
        self.victim.start()
        self.victim = None
        self.subscriber.close()  # A gateway closes its subscribers when a primary fails.
        self.subscriber = Connection(self.name, self.port, subscribes=True)

    def begin_backup(self) -> None:
        self.cluster.await_health()
        super().begin_backup()


def disk_bytes(node: Rival) -> int:
    total = 0
    for file in (node.directory / f"{node.name}-data").rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            total += file.stat().st_blocks * 512
    return total


def start(options: argparse.Namespace, directory: pathlib.Path) -> list[Target]:
    limit = f"{options.limit_mb}mb"
    sets = [f"memory.limit={limit}", "memory.policy=allkeys-lru"]
    targets = []
    if "server" in options.shapes:
        server = start_holdfast(directory, True, sets)
        targets.append(Target("server", server.port, [server]))
    if "group" in options.shapes:
        group = Group(directory, sets, gateways=True)
        targets.append(Target("group", group.gateways[group.port], group.nodes))
    if "cluster" in options.shapes:
        # With a round trip for each slot, the cluster would hold up the writes of all targets.
        cluster = Cluster(directory, [*sets, "gateway.ordered=no"])
        targets.append(ClusterTarget(cluster, options.seed))
    redis = start_redis(directory, more=["--maxmemory", limit, "--maxmemory-policy", "allkeys-lru",
                                         *DEFRAG])
    return [*targets, Target("redis", redis.port, [redis])]


class Soak:
    def __init__(self, targets: Sequence[Target], options: argparse.Namespace) -> None:
        self.targets = targets
        self.seconds: float = options.minutes * 60
        self.mix = Mix(options.seed, options.limit_mb * MB)
        self.tick_bytes = int(options.rate_mb * MB * TICK_S)

    def send(self, commands: Sequence[Command], timed: bool = False) -> None:
        messages, self.mix.messages = self.mix.messages, []
        for target in self.targets:
            took = target.run(commands, messages)
            if timed:
                target.latencies.append(took)

    def burst(self) -> None:
        self.send(self.mix.batch(self.mix.limit // 8, only_writes=True))

    def backup(self) -> None:
        for target in self.targets:
            target.begin_backup()

    def flood(self) -> None:
        """Twenty subscribers stop reading. Redis is spared, because it would evict its keys."""
        for target in self.targets:
            target.stall_subscribers(20 if target.is_ours else 0)
        for _ in range(200):
            self.send([command for _ in range(10) for command in self.mix.message(10_000)])

    def kill(self, cluster: ClusterTarget) -> None:
        cluster.choose_victim()
        self.send(self.mix.writes(1000))
        cluster.restart_victim()

    def run(self) -> None:
        events: list[Callable[[], None]] = [self.burst, self.backup, self.flood] * ROUNDS
        every_s = self.seconds / (len(events) + 1)
        began, happened, sampled = time.monotonic(), 0, 0
        while (now := time.monotonic() - began) < self.seconds:
            self.send(self.mix.batch(self.tick_bytes), timed=True)
            if now > (happened + 1) * every_s and happened < len(events):
                events[happened]()
                happened += 1
            for target in self.targets:
                if isinstance(target, ClusterTarget) and now > (target.kills + 1) * KILL_EVERY_S:
                    self.kill(target)
            if now > (sampled + 1) * self.seconds / SAMPLES:
                sampled = int(now * SAMPLES / self.seconds)
                for target in self.targets:
                    target.sample(now)
            time.sleep(max(0, began + now + TICK_S - time.monotonic()))
        for target in self.targets:
            target.end_backup()
            if isinstance(target, ClusterTarget):
                target.cluster.await_health()
                print(f"the cluster is healthy after {target.kills} kills")
            target.note_peak()


def report(targets: Sequence[Target], limit_mb: int) -> list[str]:
    """Prints the figures, draws the charts, and returns what is wrong."""
    for field, title, unit in (("resident_mb", "resident memory", "MB"), ("disk_mb", "disk", "MB"),
                               ("p99_ms", "p99 of a pipeline", "ms")):
        print(f"{title}, {unit}: medians of each quarter of the run")
        lines = {t.name: [(s.at_s, getattr(s, field)) for s in t.samples] for t in targets}
        for name, points in lines.items():
            quarters = (points[len(points) * i // 4:len(points) * (i + 1) // 4] for i in range(4))
            print(f"  {name:<8}", *(f"{statistics.median(y for _, y in quarter):8.1f}"
                                    for quarter in quarters))
        save_plot(ROOT / f"build/soak/{limit_mb}mb-{field.split('_')[0]}.svg",
                  f"{title}, with a limit of {limit_mb} MB",
                  [(name, COLOURS[name], "", points, []) for name, points in lines.items()], unit)
    faults, most_mb = [], 1.2 * limit_mb + 50
    for target in targets:
        peak_mb = target.peak_bytes / MB
        pairs = list(zip(target.samples, targets[-1].samples))
        shares = [ours.keys / theirs.keys for ours, theirs in pairs[len(pairs) // 4:]]
        share = statistics.median(shares)
        print(f"{target.name}: at most {peak_mb:.0f} MB resident; after the first quarter, a "
              f"median of {share:.2f} of Redis's keys ({min(shares):.2f} to {max(shares):.2f}); "
              f"{target.refusals} commands refused")
        if target.is_ours and peak_mb > most_mb:
            faults.append(f"the {target.name} held more than {most_mb:.0f} MB")
        if share < target.least_share:
            faults.append(f"the {target.name} kept too few keys")
    return faults


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=30)
    parser.add_argument("--limit-mb", type=int, default=128, help="memory.limit")
    parser.add_argument("--rate-mb", type=float, default=4,
                        help="the most new data in a second, apart from bursts")
    parser.add_argument("--shapes", nargs="+", choices=("server", "group", "cluster"),
                        default=("server", "group"))
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--dir", help="where the stores go; by default in $TMPDIR")
    options = parser.parse_args()
    rivals.prefer_newest()
    redis = rivals.find("redis") or fail("redis-server is missing: run make deps")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("soak: terminated"))
    print(f"seed {options.seed}, {options.minutes:g} minutes, beside {redis.title}", flush=True)
    with tempfile.TemporaryDirectory(prefix="holdfast-soak-", dir=options.dir) as directory:
        try:
            soak = Soak(start(options, pathlib.Path(directory)), options)
            soak.run()
            print(f"new data: {soak.mix.written / soak.mix.limit:.1f} times the limit")
            faults = report(soak.targets, options.limit_mb)
        except (SystemExit, OSError):
            for node in Rival.running:
                print(f"-- the end of the log of {node.name}:\n{node.tail()}")
            raise
        finally:
            stop_all()
    if faults:
        sys.exit("soak: " + "; ".join(faults))
    print("soak: passed; the charts are in build/soak")


if __name__ == "__main__":
    main()

"""Section gateway: the rate through a gateway, beside the rate of the same store without one.

It prints a table for a separate gateway in front of the engine mem, and one for a separate gateway
in front of a shard with three durable copies. A third compares processor time at the primary's own
gateway in a group. A separate gateway numbers each write so that it takes effect exactly once. That
adds about 30 bytes and the reply to a SET's log entry, and about 90 bytes to the traffic between
gateway and node. The column "unnumbered" shows a gateway that does not do this.
"""
import argparse
import contextlib
import pathlib
import statistics
import subprocess
from collections.abc import Iterator, Sequence

from benchmark.replicated import Group
from benchmark.servers import HOLDFAST, ROOT, Rival, benchmark, fail, free_port, start_holdfast
from benchmark.speed import compare, table_head, wanted

CASES = [
    ("SET P=32", ["-t", "set", "-P", "32"], 0.5),
    ("GET P=32", ["-t", "get", "-P", "32"], 0.5),
    ("SET P=16", ["-t", "set", "-P", "16"], 0.5),
    ("GET P=16", ["-t", "get", "-P", "16"], 0.5),
    ("MSET(10) P=16", ["-t", "mset", "-P", "16"], 0.1),
    ("SET P=1", ["-t", "set"], 0.1),
    ("GET P=1", ["-t", "get"], 0.1),
    ("SET P=1 c=1", ["-t", "set", "-c", "1"], 0.02),
    ("GET P=1 c=1", ["-t", "get", "-c", "1"], 0.02),
]
CLUSTER = [
    ("SET P=32", ["-t", "set", "-P", "32"], 0.3),
    ("SET P=16", ["-t", "set", "-P", "16"], 0.3),
    ("GET P=32", ["-t", "get", "-P", "32"], 0.5),
    ("SET P=1", ["-t", "set"], 0.05),
    ("SET P=1 c=1", ["-t", "set", "-c", "1"], 0.005),
    ("GET P=1 c=1", ["-t", "get", "-c", "1"], 0.02),
]
OWN = [
    ("SET P=16", ["-t", "set", "-P", "16"], 0.5),
    ("GET P=16", ["-t", "get", "-P", "16"], 0.5),
    ("SET P=1", ["-t", "set"], 0.05),
    ("GET P=1", ["-t", "get"], 0.1),
    ("SET P=1 c=1", ["-t", "set", "-c", "1"], 0.002),
    ("GET P=1 c=1", ["-t", "get", "-c", "1"], 0.01),
    ("SET 100 KB", ["-t", "set", "-d", "100000", "-r", "100"], 0.002),
    ("GET 100 KB", ["-t", "get", "-d", "100000", "-r", "100"], 0.01),
    ("EVAL P=16", ["-P", "16", "EVAL", "return redis.call('incr', KEYS[1])", "1", "n"], 0.1),
]
# By default, a pipeline in a cluster takes a round trip for each slot, which hides all other costs.
UNORDERED = "gateway.ordered=no"
ALONE = [("SET P=16", ["-t", "set", "-P", "16"], 0.5), ("GET P=16", ["-t", "get", "-P", "16"], 0.5)]


def start_gateway(directory: pathlib.Path, store: Rival, sets: Sequence[str] = (),
                  name: str = "gateway", program: pathlib.Path = HOLDFAST) -> Rival:
    port = free_port()
    settings = [f"resp.port={port}", f"gateway.seeds=127.0.0.1:{store.port}", UNORDERED, *sets]
    return Rival(name, [str(program), str(ROOT / "conf/cluster/gateway.yaml"),
                        *[x for s in settings for x in ("--set", s)]], port, directory)


def processor(store: Rival, gateway: Rival, options: argparse.Namespace) -> None:
    """Microseconds of processor time a command, which other work on the machine hardly changes."""
    print(f"\n{'us a command':<16}{'store alone':>14}{'store behind':>14}{'gateway':>10}")
    for name, args, share in wanted(ALONE, options.only):
        requests = int(options.requests * share)
        used = []
        for asked in (store, gateway):
            before = store.processor_s(), gateway.processor_s()
            benchmark(asked, args, requests, options.keys)
            used.append([(now - was) / requests * 1e6 for now, was in
                         zip((store.processor_s(), gateway.processor_s()), before)])
        print(f"{name:<16}{used[0][0]:>14.2f}{used[1][0]:>14.2f}{used[1][1]:>10.2f}", flush=True)


class Node(Rival):
    """A port of a process that something else starts and stops."""

    def __init__(self, name: str, port: int) -> None:
        self.name, self.port = name, port

    def check_alive(self) -> None:
        if self.cli("PING").strip() != "PONG":
            fail(f"{self.name} does not answer")

    def processor_s(self) -> float:
        return 0.0  # its heartbeats never rest: there is nothing to wait for


@contextlib.contextmanager
def local_cluster(options: argparse.Namespace, directory: pathlib.Path,
                  shards: int) -> Iterator[int]:
    """Gives the port of its gateway. Those of its three storage nodes are 11 to 13 higher."""
    base = 20000 + free_port() % 12000  # The kernel gives ports from 32768 on to connections.
    script = [str(ROOT / "scripts/cluster.sh")]
    where = ["--dir", str(directory / f"cluster-{shards}")]
    size = ["--coordinators", "1", "--storage", "3", "--gateways", "1", "--shards", str(shards),
            "--replicas", "3", "--base-port", str(base)]
    sets = [x for s in [UNORDERED, *options.holdfast_set] for x in ("--set", s)]
    done = subprocess.run([*script, "start", *where, *size, *sets], capture_output=True, text=True)
    if done.returncode != 0:
        fail(f"the cluster did not start: {done.stderr}")
    try:
        yield base
    finally:
        subprocess.run([*script, "stop", *where], capture_output=True)


def cluster(options: argparse.Namespace, directory: pathlib.Path) -> None:
    """Writes through a gateway that has coordinators are numbered, through one with seeds not."""
    with local_cluster(options, directory, shards=1) as base:
        nodes = [Node(f"s{n}", base + 10 + n) for n in (1, 2, 3)]
        direct = next(n for n in nodes if n.cli("SET", "ready", "yes").strip() == "OK")
        plain = start_gateway(directory, direct)
        table_head(["through", "direct", "unnumbered"])
        compare([Node("g1", base), direct, plain], wanted(CLUSTER, options.only), options)


def own_gateway(options: argparse.Namespace, directory: pathlib.Path) -> None:
    """The primary's processor time for a command, at its gateway and at its own port in turns."""
    group = Group(directory, options.holdfast_set, gateways=True)
    primary = next(node for node in group.nodes if node.port == group.port)
    ports = Node("own gateway", group.gateways[group.port]), Node("primary", group.port)

    def cost(port: Node, args: Sequence[str], requests: int) -> float:
        before = primary.processor_s()
        benchmark(port, args, requests, options.keys)
        return (primary.processor_s() - before) / requests * 1e6

    print(f"{'us a command':<16}{'gateway':>10}{'own port':>10}{'ratio':>8}")
    for name, args, share in wanted(OWN, options.only):
        runs = [[cost(port, args, int(options.requests * share)) for port in ports]
                for _ in range(options.runs)]
        through, own = map(statistics.median, zip(*runs))
        ratio = statistics.median(first / second for first, second in runs)
        print(f"{name:<16}{through:>10.2f}{own:>10.2f}{ratio:>8.2f}", flush=True)
    group.stop()


def gateway(options: argparse.Namespace, directory: pathlib.Path) -> None:
    print("\n-- gateway: engine mem through a gateway beside the same server asked directly; all "
          "processes and the load share this machine's cores")
    store = start_holdfast(directory, False, options.holdfast_set, "direct")
    through = start_gateway(directory, store)
    table_head(["through", "direct"])
    compare([through, store], wanted(CASES, options.only), options)
    processor(store, through, options)
    for process in (through, store):
        process.stop()
    print("\n-- gateway: a group of three, durable; the primary's own gateway beside the primary\n")
    own_gateway(options, directory)
    print("\n-- gateway: a cluster of three copies, durable; the primary asked directly, and a "
          "gateway that does not number writes\n")
    cluster(options, directory)

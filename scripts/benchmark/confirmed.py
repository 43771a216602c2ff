"""Section confirmed: what a read costs when a group's primary confirms it with the other members,
as it does by default, beside the same under `cluster.lease_reads: yes`.

Two groups run side by side and take the load in turns. With 50 clients, the figure is the primary's
processor time for each request. With one, it is the mean time until the reply.
"""
import argparse
import pathlib
import statistics

from benchmark.replicated import Group
from benchmark.servers import Door, benchmark, settle

KEYS = 10_000
# name, through the primary's gateway, clients, pipeline, share of --requests
CASES = [("50 clients, processor time", False, 50, 1, 0.2),
         ("50 clients with pipelines of 16, processor time", False, 50, 16, 2),
         ("50 clients through the gateway, processor time", True, 50, 1, 0.2),
         ("One client, latency", False, 1, 1, 0.02),
         ("One client through the gateway, latency", True, 1, 1, 0.02)]


def microseconds(group: Group, through_gateway: bool, clients: int, pipeline: int,
                 requests: int) -> float:
    primary = next(node for node in group.nodes if node.port == group.port)
    door = Door(group.name, group.gateways[group.port] if through_gateway else group.port)
    before = primary.processor_s()
    rate, _ = benchmark(door, ["-t", "get", "-c", str(clients), "-P", str(pipeline)], requests,
                        KEYS)
    return 1e6 / rate if clients == 1 else (primary.processor_s() - before) / requests * 1e6


def confirmed(options: argparse.Namespace, directory: pathlib.Path) -> None:
    groups = []
    for leases in "no", "yes":
        (directory / leases).mkdir()
        groups.append(Group(directory / leases,
                            [f"cluster.lease_reads={leases}", *options.holdfast_set], True))
        benchmark(groups[-1], ["-t", "set", "-P", "16"], 5 * KEYS, KEYS)
    settle([node for group in groups for node in group.nodes])
    print("\n| `GET` | Confirmed, µs | Under a lease, µs | Ratio |\n|---|--:|--:|--:|")
    for name, through_gateway, clients, pipeline, share in CASES:
        runs = [[microseconds(group, through_gateway, clients, pipeline,
                              int(options.requests * share)) for group in groups]
                for _ in range(options.runs)]
        asked, leased = (statistics.median(each) for each in zip(*runs))
        print(f"| {name} | {asked:.2f} | {leased:.2f} | {asked / leased:.2f} |", flush=True)
    for group in groups:
        group.stop()

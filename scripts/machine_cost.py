#!/usr/bin/env python3
"""Processor time per command of machine.processes, against that of one process.

Usage: scripts/machine_cost.py [--processes 4] [--requests 200000] [--rounds 5] [--program FILE]

Counts the time of all server processes, not that of redis-benchmark, and prints medians. Polling
and network threads are off, since both spend time while idle. Run it on a quiet machine.
"""
import argparse
import pathlib
import signal
import statistics
import subprocess
import sys
import tempfile

from benchmark import servers

CASES = {"GET": ["-t", "get"], "GET, 16 in a pipeline": ["-t", "get", "-P", "16"],
         "SET": ["-t", "set"], "SET, 16 in a pipeline": ["-t", "set", "-P", "16"]}
KEYS = 100_000


def microseconds(server: servers.Rival, args: list[str], requests: int) -> float:
    servers.settle([server], 3)
    before = server.processor_s()
    subprocess.run(servers.benchmark_command(server, args, requests, KEYS), check=True,
                   stdout=subprocess.DEVNULL)
    return (server.processor_s() - before) * 1e6 / requests


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--processes", type=int, default=4)
    parser.add_argument("--requests", type=int, default=200_000)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--port", type=int, default=16380, help="the first of processes + 2 ports")
    parser.add_argument("--program", type=pathlib.Path, default=servers.HOLDFAST)
    given = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # stops the servers
    servers.Client.command = servers.Client.REDIS_BENCHMARK  # the one that knows clusters
    with tempfile.TemporaryDirectory(dir=servers.ROOT / "build") as directory:
        def start(processes: int, port: int) -> servers.Rival:
            sets = [f"machine.processes={processes}", f"resp.port={port}", f"data.dir=at-{port}",
                    "reactor.poll_us=0", "threads.network=0", "gateway.ordered=no"]
            command = [str(given.program.resolve()), str(servers.ROOT / "conf/standalone.yaml"),
                       *(word for each in sets for word in ("--set", each))]
            return servers.Rival(f"holdfast-{port}", command, port, pathlib.Path(directory))
        try:
            one, several = start(1, given.port), start(given.processes, given.port + 1)
            several.cli("DBSIZE")  # returns when all shards are served
            # redis-benchmark takes the port that it is given for the first node's.
            cluster = ["--cluster", "-p", str(several.port + 1)]
            ways: list[tuple[servers.Rival, list[str]]] = [
                (one, []), (several, cluster), (several, [])]
            for server, way in ways:  # so that GETs find their keys
                microseconds(server, [*way, "-t", "set", "-P", "16"], given.requests)
            print("| microseconds | one process | cluster client | common port |")
            print("|---|--:|--:|--:|")
            for name, args in CASES.items():
                rounds = [[microseconds(server, way + args, given.requests) for server, way in ways]
                          for _ in range(given.rounds)]
                base, *others = (float(statistics.median(column)) for column in zip(*rounds))
                cells = [f"{each:.2f} ({each / base - 1:+.0%})" for each in others]
                print(f"| {name} | {base:.2f} | {' | '.join(cells)} |", flush=True)
        finally:
            servers.stop_all()


if __name__ == "__main__":
    main()

"""Section instructions: this build beside other programs, by the instructions that a command takes
in user space, as valgrind counts them.

Unlike time, the count hardly changes with other work on the machine, so it shows a difference of
one percent. It leaves out the kernel, and what a cache miss costs.
"""
import argparse
import pathlib
import re
import shutil
import subprocess
import time

from benchmark.against import programs_to_compare
from benchmark.servers import ROOT, Rival, benchmark, fail, free_port
from benchmark.speed import Case, wanted

KEYS = 1000
VALUE = "x" * 64
CASES: list[Case] = [
    *((test.upper(), ["-t", test], 0.01) for test in ("set", "get", "hset")),
    ("MSET", ["MSET", "{a}__rand_int__", VALUE, "{a}b__rand_int__", VALUE], 0.005),
    ("MGET", ["MGET", "{a}__rand_int__", "{a}b__rand_int__"], 0.005),
    ("EVAL", ["EVAL", "return(redis.call('incr',KEYS[1]))", "1", "n__rand_int__"], 0.002),
]
# Polling takes more instructions the longer a run lasts.
STEADY = ["reactor.poll_us=0", "threads.network=0"]
# So does the server's periodic work, which is therefore not counted.
COUNTED = ["--toggle-collect=holdfast::Server::every_100ms()", "--collect-atstart=yes"]


def start(directory: pathlib.Path, program: pathlib.Path, name: str, config: str,
          sets: list[str], counted: bool = True) -> Rival:
    port = free_port()
    valgrind = ["valgrind", "--tool=callgrind", f"--callgrind-out-file={directory}/{name}.counts",
                "--fair-sched=yes", *COUNTED] if counted else []
    sets = [f"resp.port={port}", *STEADY, *(s.format(port=port, name=name) for s in sets)]
    return Rival(name, [*valgrind, str(program), str(ROOT / "conf" / config),
                        *(x for s in sets for x in ("--set", s))], port, directory)


def start_cluster(directory: pathlib.Path, program: pathlib.Path, name: str) -> list[Rival]:
    """A coordinator, a node with three shards, and a gateway."""
    link = free_port()
    data = "data.dir={name}-data"
    coordinator = start(directory, program, f"{name}-coordinator", "cluster/coordinator.yaml",
                        [data, f"cluster.coordinators=1=127.0.0.1:{link}/{{port}}",
                         "cluster.shards=3", "cluster.replicas=1", "cluster.first_nodes=1"], False)
    joins = f"cluster.coordinators=1=127.0.0.1:{link}/{coordinator.port}"
    node = start(directory, program, f"{name}-node", "cluster/storage.yaml",
                 [data, joins, f"cluster.listen=127.0.0.1:{free_port()}"])
    gateway = start(directory, program, f"{name}-gateway", "cluster/gateway.yaml",
                    [joins, "gateway.ordered=no"])  # Round trips would hide the commands' work.
    deadline = time.monotonic() + 120
    while any(gateway.cli("SET", tag, "ready").strip() != "OK" for tag in "abc"):
        if time.monotonic() > deadline:
            fail(f"the cluster takes no writes: {node.tail()}")
        time.sleep(0.5)
    return [gateway, node, coordinator]


def since_last_count(server: Rival) -> int:
    subprocess.run(["vgdb", f"--pid={server.process.pid}", "dump"], check=True, capture_output=True)
    [dump] = server.directory.glob(f"{server.name}.counts.*")
    total = re.findall(r"^summary: (\d+)", dump.read_text(), re.M)[0]
    dump.unlink()
    return int(total)


def per_command(servers: list[Rival], case: Case, options: argparse.Namespace) -> list[float]:
    """For each server, when the first one is asked. Timers only add to a count, so the lowest one
    is taken. The first run, which makes the keys, is left out."""
    requests = int(options.requests * case[2])
    runs = []
    for _ in range(options.runs + 1):
        benchmark(servers[0], ["-P", "16", *case[1]], requests, KEYS)
        runs.append([since_last_count(server) / requests for server in servers])
    return [min(counts) for counts in zip(*runs[1:])]


def instructions(options: argparse.Namespace, directory: pathlib.Path) -> None:
    programs = programs_to_compare(options)
    if not shutil.which("valgrind"):
        fail("valgrind is missing: run scripts/deps.sh valgrind")
    print(f"\ninstructions a command, beside {', '.join(options.against)}: 50 clients, pipelines "
          f"of 16; the lowest of {options.runs} runs. Above 1: this build needs more\n")
    rows: dict[str, list[float]] = {}
    for name, program in programs.items():
        server = start(directory, program, name, "standalone.yaml", ["data.dir={name}-data"])
        gateway, node, coordinator = start_cluster(directory, program, name)
        for case in wanted(CASES, options.only):
            counts = [*per_command([server], case, options),
                      *per_command([gateway, node], case, options)]
            for role, count in zip(("server", "gateway", "storage"), counts):
                rows.setdefault(f"{case[0]}, {role}", []).append(count)
        for each in server, gateway, node, coordinator:
            each.stop(kill=True)
    print(f"{'':<16}{'this':>9}" + f"{'other':>9}{'ratio':>8}" * len(options.against))
    for row, (ours, *others) in rows.items():
        print(f"{row:<16}{ours:>9,.0f}"
              + "".join(f"{theirs:>9,.0f}{ours / theirs:>8.3f}" for theirs in others))

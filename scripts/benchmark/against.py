"""Section against: this build beside other programs, by the processor time for a command: that of a
server, and that of a gateway in front of one.
Section rollback: this build with and without transaction.rollback, by the same measure.

Other work on the machine changes that much less than the time that passes. A copy of the same
program shows what is noise. Quicker: --only "SET P=16" --runs 5 --requests 400000 --keys 100000.
"""
import argparse
import math
import pathlib
import statistics

from benchmark.gateway import start_gateway
from benchmark.memory import resident
from benchmark.servers import HOLDFAST, Rival, benchmark, fail, fill, start_holdfast
from benchmark.speed import Case, load_all, turns, wanted

TESTS = ["set", "get", "incr", "lpush", "lpop", "hset", "sadd", "zadd", "mset", "multi"]
# Commands in a pipeline: share of --requests. So many take about as long.
PIPELINES = {16: 0.25, 1: 0.05}
CASES: list[Case] = [(f"{test.upper()} P={p}", ["-t", test, "-P", str(p)],
                      share * (0.2 if test in ("mset", "multi") else 1))
                     for p, share in PIPELINES.items() for test in TESTS]


def student(freedom: int) -> float:
    """The 97.5 % quantile of Student's t; Hill's series, exact to 1 % from 3 degrees on."""
    z = statistics.NormalDist().inv_cdf(0.975)
    return (z + (z ** 3 + z) / (4 * freedom)
            + (5 * z ** 5 + 16 * z ** 3 + 3 * z) / (96 * freedom ** 2)
            + (3 * z ** 7 + 19 * z ** 5 + 17 * z ** 3 - 15 * z) / (384 * freedom ** 3))


def interval(ratios: list[float]) -> tuple[float, float, float]:
    """Their geometric mean, and the ends of its 95 % interval."""
    logs = [math.log(ratio) for ratio in ratios]
    mean = statistics.fmean(logs)
    wide = student(len(logs) - 1) * statistics.stdev(logs) / math.sqrt(len(logs))
    return math.exp(mean), math.exp(mean - wide), math.exp(mean + wide)


def us_a_command(server: Rival, args: list[str], requests: int, keys: int) -> float:
    before = server.processor_s()
    benchmark(server, args, requests, keys)
    return (server.processor_s() - before) / requests * 1e6


def compare(servers: list[Rival], options: argparse.Namespace, cases: list[Case]) -> None:
    head = f"{'us a command':<16}{'this':>9}{'other':>9}{'ratio':>8}{'95 % interval':>16}"
    print(head + "\n" + "-" * len(head), flush=True)
    load_all(servers, options)
    for name, args, share in wanted(cases, options.only):
        used: dict[str, list[float]] = {server.name: [] for server in servers}
        for server in turns(servers, options.runs):
            used[server.name].append(
                us_a_command(server, args, int(options.requests * share), options.keys))
        ours, *others = used.values()
        for theirs in others:
            mean, low, high = interval([a / b for a, b in zip(ours, theirs)])
            print(f"{name:<16}{statistics.median(ours):>9.2f}{statistics.median(theirs):>9.2f}"
                  f"{mean:>8.3f}{low:>9.3f}-{high:.3f}", flush=True)


def rollback(options: argparse.Namespace, directory: pathlib.Path) -> None:
    print("\nrollback: the server's processor time for MULTI, SET, INCR, HSET, EXEC with "
          f"transaction.rollback (this) and without (other); {options.runs} pairs of runs")
    if options.runs < 2:
        fail("--section rollback wants two --runs or more: an interval has two ends")
    for durable in (True, False):
        print(f"\nengine {'disk, durable' if durable else 'mem'}\n")
        servers = [start_holdfast(directory, durable,
                                  [*options.holdfast_set, f"transaction.rollback={on}"],
                                  f"{on}-{durable}") for on in ("yes", "no")]
        compare(servers, options, [case for case in CASES if case[0].startswith("MULTI")])
        for server in servers:
            server.stop()


def programs_to_compare(options: argparse.Namespace) -> dict[str, pathlib.Path]:
    """This build and those of --against, each with a name for its files."""
    if not options.against:
        fail("this section wants --against PROGRAM")
    others = [pathlib.Path(program).resolve() for program in options.against]
    for program in others:
        if not program.is_file():
            fail(f"--against {program}: there is no such program")
    return {f"program{i}": path for i, path in enumerate([HOLDFAST, *others])}


def against(options: argparse.Namespace, directory: pathlib.Path) -> None:
    programs = programs_to_compare(options)
    if options.runs < 2:
        fail("--against wants two --runs or more: an interval has two ends")
    print(f"\nagainst {', '.join(options.against)}, a row for each: processor time, 50 clients, "
          f"64-byte values, {options.keys:,} keys; {options.runs} runs of each. Above 1: this "
          "build needs more")

    def start(name: str, durable: bool) -> Rival:
        return start_holdfast(directory, durable, options.holdfast_set, f"{name}-{durable}",
                              programs[name])

    for durable in (True, False):
        print(f"\nengine {'disk, durable' if durable else 'mem'}\n")
        servers = [start(name, durable) for name in programs]
        compare(servers, options, CASES)
        for server in servers:
            server.stop()
    print("\na gateway, without the server behind it\n")
    store = start("program0", False)
    gateways = [start_gateway(directory, store, (), name, path) for name, path in programs.items()]
    compare(gateways, options, [case for case in CASES if case[0].startswith(("SET", "GET"))])
    for server in [*gateways, store]:
        server.stop()
    if options.only or options.skip_memory:
        return
    keys = options.memory_keys
    ours, *sizes = (resident(start(name, False), lambda server: fill(server, keys))
                    for name in programs)
    for theirs in sizes:
        print(f"\nresident MB of {keys:,} keys: {ours / 1e6:,.1f}, the other {theirs / 1e6:,.1f}, "
              f"ratio {ours / theirs:.3f}")

"""Section spanning: requests over several shards beside their like on one slot, in a cluster of
three shards with three durable copies each."""
import argparse
import pathlib
import statistics

from benchmark.gateway import Node, local_cluster, start_gateway
from benchmark.servers import Rival, benchmark
from benchmark.speed import table_head, table_row, wanted

Load = tuple[Rival, str]  # who is asked, and the arguments of tests/programs/load.cc

# The tags a, b and c belong to three different shards.
A, B, C = (f"{{{tag}}}__rand_int__" for tag in "abc")
VALUE = "x" * 64
ELEMENTS = 10_000_000
SCRIPT = "redis.call('incr',KEYS[1]);return(redis.call('incr',KEYS[2]))"


def cases(atomic: Rival, split: Rival) -> list[tuple[str, Load, Load, float]]:
    """Each has a name, what is measured, what that is compared with, and a share of --requests."""
    def both(request: str) -> tuple[Load, Load]:
        return (atomic, request), (split, request)

    def and_on_one_slot(request: str) -> tuple[Load, Load]:
        return (atomic, request), (atomic, request.replace("{c}", "{b}c"))

    one_set = atomic, f"-c 1 SET {B} {VALUE}"
    mset = f"MSET {B} {VALUE} {C} {VALUE}"
    return [
        ("MSET : SET, c=1", (atomic, f"-c 1 {mset}"), one_set, 0.001),
        ("LMOVE : SET, c=1", (atomic, "-c 1 LMOVE {b}long {c}other LEFT RIGHT"), one_set, 0.001),
        ("MSET : one slot", *and_on_one_slot(mset), 0.01),
        ("hot MSET : one slot", *and_on_one_slot("MSET {b}hot 1 {c}hot 1"), 0.001),
        ("EVAL : one slot", *and_on_one_slot(f"EVAL {SCRIPT} 2 {B}n {C}n"), 0.01),
        ("hot EVAL : one slot", *and_on_one_slot(f"EVAL {SCRIPT} 2 {{b}}n {{c}}n"), 0.001),
        ("MGET P=16 : split", *both(f"-P 16 MGET {A} {B} {C}"), 0.1),
        ("MGET P=1 : split", *both(f"MGET {A} {B} {C}"), 0.02),
        ("MSET P=16 : split", *both(f"-P 16 {mset}"), 0.05),
    ]


def spanning(options: argparse.Namespace, directory: pathlib.Path) -> None:
    print("\nspanning: requests a second over several shards, and of what follows the colon; "
          f"LMOVE takes from a list of {ELEMENTS:,}; medians of {options.runs} runs\n")
    with local_cluster(options, directory, shards=3) as base:
        seed = Node("s1", base + 11)
        atomic = start_gateway(directory, seed, name="atomic")
        split = start_gateway(directory, seed, ["gateway.split=yes"], "split")
        for key in A, B, C:
            benchmark(atomic, ["-P", "32", "SET", key, VALUE], options.keys, options.keys)
        benchmark(atomic, ["-c", "4", "RPUSH", "{b}long", *["job"] * 1000], ELEMENTS // 1000, 1)
        table_head(["spanning", "beside"])
        for name, ours, theirs, share in wanted(cases(atomic, split), options.only):
            runs = [[benchmark(asked, words.split(), int(options.requests * share), options.keys)
                     for asked, words in (ours, theirs)] for _ in range(options.runs)]
            rates, p99s = ([statistics.median(run[side][figure] for run in runs) for side in (0, 1)]
                           for figure in (0, 1))
            table_row(name, rates, p99s)
        for gateway in atomic, split:
            gateway.stop()

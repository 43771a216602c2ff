"""Section suite: all default tests of redis-benchmark, Holdfast durable beside the rivals without
persistence."""
import argparse
import pathlib
import statistics

from benchmark.servers import benchmark, start_holdfast
from benchmark.speed import Results, medians, start_each, table_head, table_row, turns, wanted

TESTS = ["ping_inline", "ping_mbulk", "set", "get", "incr", "lpush", "rpush", "lpop", "rpop",
         "sadd", "hset", "spop", "zadd", "zpopmin", "lrange_100", "lrange_300", "lrange_500",
         "lrange_600", "mset"]
# Of the requests of a case, those that cost more: a share.
SHARES = {"lrange_100": 0.1, "lrange_300": 0.05, "lrange_500": 0.05, "lrange_600": 0.05,
          "mset": 0.2}
PIPELINES = {1: 0.1, 16: 1.0}


def suite(options: argparse.Namespace, directory: pathlib.Path) -> None:
    cases = wanted([(f"{test} P={p}", test, p) for p in PIPELINES for test in TESTS], options.only)
    if not cases:
        return
    servers = [start_holdfast(directory, True, options.holdfast_set),
               *start_each(directory, options)]
    titles = [program.title for program in options.rivals]
    print(f"\nsuite: the default tests of redis-benchmark, Holdfast durable, the others without "
          f"persistence; 50 clients, 64-byte values, {options.keys:,} keys; medians of "
          f"{options.runs} alternating runs\n")
    table_head(["Holdfast", *titles])
    ratios: dict[tuple[int, str], list[float]] = {}
    for name, test, pipeline in cases:
        share = SHARES.get(test, 1.0) * PIPELINES[pipeline]
        requests = int(options.requests / 4 * max(share, 0.04))  # less is over before it is steady
        results: Results = {server.name: [] for server in servers}
        for server in turns(servers, options.runs):
            results[server.name].append(benchmark(
                server, ["-t", test, "-P", str(pipeline)], requests, options.keys))
        figures, p99s = medians(results)
        table_row(name, figures, p99s)
        for title, theirs in zip(titles, figures[1:]):
            ratios.setdefault((pipeline, title), []).append(figures[0] / theirs)
    for (pipeline, title), each in ratios.items():
        print(f"P={pipeline}, {title}: geometric mean of the ratios "
              f"{statistics.geometric_mean(each):.2f}, lowest {min(each):.2f}")
    for server in servers:
        server.stop()

"""Compares each application's rate of jobs on a cluster of three shards with that on a group, both
through a lone gateway. It needs a quiet machine, and takes about 100 s. With --port, it prints the
rates at those servers instead.

Usage, in tests/integration: /usr/bin/python3 -m apps.rates [OPTION]... [NAME]...
"""
import argparse
import contextlib
import statistics
import time

from apps.driver import APPLICATIONS, Application, do_new_jobs, finish, need_packages
from fixtures.doors import ClusterDoors, GroupDoors, doors_of
from fixtures.harness import check_equal


def rate(application, jobs):
    start = time.monotonic()
    application.give(jobs)
    finish([application])
    return jobs / (time.monotonic() - start)


def compare(pair, turns, seconds):
    """Gives the rates of each turn. The shapes take turns at going first."""
    do_new_jobs(pair, "the first jobs")
    finish(pair)
    jobs = 10
    for length in seconds / 3, seconds:  # These runs also warm the programs up.
        jobs = max(10, int(length * statistics.mean(rate(each, jobs) for each in pair)))
    for turn in range(turns):
        rates = {each: rate(each, jobs) for each in (reversed(pair) if turn % 2 else pair)}
        yield [rates[each] for each in pair]
    for each in pair:
        each.check_jobs()
        check_equal(each.errors, [], f"errors of {each.name}")


def compare_servers(args):
    for name in args.names:
        with contextlib.ExitStack() as stack:
            each = [stack.enter_context(Application(name, port, 0, 0)) for port in args.port]
            turns = ([[rate(one, args.jobs) for one in each]] if args.jobs
                     else list(compare(each, args.turns, args.seconds)))
        print(name, *(f"{statistics.median(rates):.0f}" for rates in zip(*turns)))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--turns", type=int, default=7)
    parser.add_argument("--seconds", type=float, default=0.5, help="of one run")
    parser.add_argument("--database", type=int, help="of all; by default each has its own")
    parser.add_argument("--port", type=int, action="append", help="of a server that is running")
    parser.add_argument("--jobs", type=int, help="with --port: only one run, of so many jobs")
    parser.add_argument("names", nargs="*", default=APPLICATIONS, help=", ".join(APPLICATIONS))
    args = parser.parse_args()
    need_packages()
    if args.port:
        return compare_servers(args)
    with doors_of(GroupDoors) as group, doors_of(ClusterDoors) as cluster:
        print("medians     group/s cluster/s  ratio (least, most)")
        for own, name in enumerate(args.names, 1):
            db = own if args.database is None else args.database
            with Application(name, group.ports["lone"], db, 0) as on_group, \
                    Application(name, cluster.ports["lone"], db, 0) as on_cluster:
                turns = list(compare([on_group, on_cluster], args.turns, args.seconds))
            ratios = [second / first for first, second in turns]
            medians = "".join(f"{statistics.median(rates):9.0f}" for rates in zip(*turns))
            print(f"{name:11}{medians}{statistics.median(ratios):8.2f}"
                  f" ({min(ratios):.2f}, {max(ratios):.2f})", flush=True)


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Side-by-side benchmark: Holdfast, Redis and Valkey in one run, alternating, as ratios.

The rivals are Redis 8.8 and Valkey 9.1, which micromamba installs from conda-forge into
build/partners. If that fails, they are Debian 13's, which scripts/rivals.sh unpacks into
build/rivals. From four cores on they use I/O threads. All run on loopback. HOLDFAST names the
program to measure (default: build/holdfast).

The sections run in this order. Each one's file in scripts/benchmark describes its method.

production    what a request costs in a server, a group and clusters, with named users and TLS
volatile      the engine mem beside Redis and Valkey without persistence
durable       the engine disk beside both with appendfsync always, Redis without persistence, and
              the engine rocks
suite         all tests of redis-benchmark: the engine disk beside both without persistence
commands      the processor time of every command on data, without persistence
applications  BullMQ, Sidekiq, a session store, a rate limiter and a broadcast
threads       the processor time of the data thread and of the process, by threads.network
gateway       a server asked through a gateway, beside the same server asked directly
reads         the processor time of a group's members, with and without reads at replicas
confirmed     what a read costs a group's primary and a lone client, confirmed and under a lease
spanning      requests over several shards, beside similar requests on one slot
replicated    three copies, beside both with WAITAOF, etcd with three members, and Redis with WAIT
restart       the time from the start of the process to the first correct answer
latency       what one client sees while others write, and while large collections are saved;
              it draws build/latency.svg
memory        the resident bytes of a key or element
large         how long others wait while one client moves a value of 400 MB
scrape        what /metrics costs a server that is asked each second
tls           the engine mem beside both without persistence, all with TLS
copies        a copy of all data from Redis, to Redis and from its file; and SETs during a backup
wal           WAL devices and volumes, beside fio and the log alone
few           durable SETs of 1 to 16 clients, beside Redis with appendfsync always
documents     JSON documents beside strings and Kvrocks, indexes at two sizes, and vectors

These run only if --section names them:

queues        a queue that is larger than memory, beside Redis and Kvrocks; needs 30 GB of disk
tiered        more data than memory: upkeep on cloud disks, and cold hashes beside Kvrocks; takes
              half an hour
overload      a group and three shards under 2 and 10 times the writes that they can serve, and LREM
              in a backlog; takes a quarter of an hour
rollback      the processor time of a transaction, with and without transaction.rollback
against       this build beside another one (--against PROGRAM), by processor time and memory
instructions  the same by valgrind's count of instructions, which shows small differences, for a
              server, a storage node and a gateway

In most sections, a program with one thread (tests/programs/load.cc) runs each case --runs times
against each server in turn. The tables show the medians, and the ratios of the medians. A ratio
above 1 means that Holdfast wins, except in the section memory and in the sections that compare what
a command costs.

Usage: scripts/bench.py [--section NAME]... [--runs N] [--requests N] [--keys N] [--only CASE]...
       [--rival NAME] [--installed-rivals] [--io-threads N] [--network-threads N...]
       [--against PROGRAM] [--restart-keys N] [--restart-tail-mb N] [--restart-runs N]
       [--restart-cached] [--latency-seconds N] [--memory-keys N] [--skip-memory]
       [--holdfast-set key=value]... [--redis-benchmark] [--dir DIR]
       [options of sections documents, queues and tiered]
"""
import argparse
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

from benchmark import rivals
from benchmark.against import against, rollback
from benchmark.applications import applications
from benchmark.commands import commands
from benchmark.confirmed import confirmed
from benchmark.copies import copies
from benchmark.documents import add_document_options, documents
from benchmark.few import few
from benchmark.gateway import gateway
from benchmark.instructions import instructions
from benchmark.large import large
from benchmark.latency import latency
from benchmark.memory import memory
from benchmark.overload import overload
from benchmark.production import production
from benchmark.queues import add_queue_options, queues
from benchmark.reads import reads
from benchmark.replicated import replicated
from benchmark.restart import restart
from benchmark.scrape import scrape
from benchmark.servers import HOLDFAST, Client, Rival, fail, stop_all
from benchmark.spanning import spanning
from benchmark.speed import durable, volatile
from benchmark.suite import suite
from benchmark.threads import threads
from benchmark.tiered import add_tiered_options, tiered
from benchmark.tls import tls
from benchmark.wal import wal

SECTIONS = {s.__name__: s for s in (production, volatile, durable, suite, commands, applications,
                                    threads, gateway, reads, confirmed, spanning, replicated,
                                    restart, latency, memory, large, scrape, tls, copies, wal, few,
                                    documents, queues, tiered, overload, rollback, against,
                                    instructions)}
RUNS = {"large": 3, "few": 9, "queues": 1, "rollback": 11, "against": 11}  # of the others: 5


def default_io_threads() -> int:
    """Half of the cores are left to the load. Redis advises against more than 8 threads."""
    return max(1, min(8, (os.cpu_count() or 1) // 2))


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--section", action="append", choices=SECTIONS, default=[])
    parser.add_argument("--durable", dest="section", action="append_const", const="durable",
                        help="the same as --section durable")
    parser.add_argument("--against", metavar="PROGRAM", action="append",
                        help="another holdfast, for the sections against and instructions; may be "
                        "repeated")
    parser.add_argument("--runs", type=int,
                        help="default: 5; large 3, few 9, queues 1, rollback and against 11 pairs")
    parser.add_argument("--requests", type=int, default=2_000_000,
                        help="of a pipelined case; the others do a share of it")
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--only", action="append",
                        help="cases whose name contains this; may be repeated. Without --section: "
                        "those of volatile, durable and suite")
    parser.add_argument("--rival", choices=rivals.NAMES,
                        help="only this one, in the sections that compare with both")
    parser.add_argument("--installed-rivals", action="store_true",
                        help="compare with the servers in PATH, and install none")
    parser.add_argument("--io-threads", type=int, default=default_io_threads(),
                        help="of the rivals, the main thread included (here: %(default)s)")
    parser.add_argument("--network-threads", type=int, nargs="+", metavar="N",
                        help="of section threads (default: 0 1; from 8 cores on 0 1 2 4)")
    parser.add_argument("--restart-keys", type=int, default=10_000_000)
    parser.add_argument("--restart-tail-mb", type=int, default=1000,
                        help="log to be recovered after kill -9")
    parser.add_argument("--restart-runs", type=int, default=3)
    parser.add_argument("--restart-cached", action="store_true",
                        help="leave the files in the page cache before a start")
    parser.add_argument("--latency-seconds", type=int, default=20)
    parser.add_argument("--memory-keys", type=int, default=10_000_000)
    parser.add_argument("--skip-memory", action="store_true")
    parser.add_argument("--holdfast-set", action="append", default=[])
    parser.add_argument("--redis-benchmark", action="store_true",
                        help="redis-benchmark sends the load, in all sections but replicated. "
                        "Section documents is then left out")
    parser.add_argument("--dir", help="where the servers keep their data while this runs: on the "
                        "device to be measured (default: the directory of temporary files)")
    add_document_options(parser)
    add_queue_options(parser)
    add_tiered_options(parser)
    options = parser.parse_args()
    if options.against and not options.section:
        options.section = ["against"]
    elif not options.section:
        options.section = ["volatile", "durable", "suite"] if options.only else list(SECTIONS)[:-6]
        if options.skip_memory and not options.only:
            options.section.remove("memory")
    return options


def filesystem(directory: str) -> str:
    return subprocess.run(["stat", "-f", "-c", "%T", directory], capture_output=True,
                          text=True).stdout.strip()


def main() -> None:
    options = parse()
    if not options.installed_rivals:
        rivals.prefer_newest()
    for tool in ("redis-server", "redis-benchmark", "redis-cli"):
        if not shutil.which(tool):
            fail(f"{tool} is missing: run make deps")
    if options.redis_benchmark:
        Client.command = Client.REDIS_BENCHMARK
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("bench: terminated"))
    found = [program for program in map(rivals.find, rivals.NAMES) if program]
    options.rivals = [program for program in found if options.rival in (None, program.name)]
    if not options.rivals:
        fail(f"{options.rival}-server is not installed: run scripts/deps.sh {options.rival}-server")
    Rival.io_threads = options.io_threads
    ours = subprocess.run([HOLDFAST, "--version"], capture_output=True, text=True)
    print(f"{os.cpu_count()} cores; {ours.stdout.strip()}; "
          f"{', '.join(program.title for program in found)} with io-threads {options.io_threads}")
    runs = options.runs
    for name in SECTIONS:
        if name not in options.section:
            continue
        options.runs = runs or RUNS.get(name, 5)
        with tempfile.TemporaryDirectory(prefix="holdfast-bench-", dir=options.dir) as directory:
            if filesystem(directory) in ("tmpfs", "ramfs"):
                print(f"bench: {directory} is in memory, where a flush costs nothing: use --dir")
            try:
                SECTIONS[name](options, pathlib.Path(directory))
            finally:
                stop_all()


if __name__ == "__main__":
    main()

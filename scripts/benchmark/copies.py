"""Section copies: how long a copy of everything takes, from Redis, to Redis and from its file,
beside that of a Redis replica; and what a backup costs those who write meanwhile."""
import argparse
import pathlib
import shutil
import statistics
import subprocess
import time

from benchmark.servers import HOLDFAST, Rival, benchmark, fill, settle, start_holdfast, start_redis


def follows(replica: Rival, master: Rival) -> float:
    """Seconds until it has all."""
    begun = time.monotonic()
    replica.cli("REPLICAOF", "127.0.0.1", str(master.port))
    while "master_link_status:up" not in replica.cli("INFO", "replication"):
        time.sleep(0.02)
    took = time.monotonic() - begun
    replica.cli("REPLICAOF", "NO", "ONE")
    replica.cli("FLUSHALL")
    return took


def imports(server: Rival, file: pathlib.Path) -> float:
    begun = time.monotonic()
    subprocess.run([HOLDFAST, "import", file, "--port", str(server.port)], check=True,
                   capture_output=True)
    took = time.monotonic() - begun
    server.cli("FLUSHALL")
    return took


def backup_beside_writes(server: Rival, directory: pathlib.Path,
                         options: argparse.Namespace) -> None:
    args, requests = ["-t", "set"], options.requests // 20
    ratios, took = [], []
    for _ in range(options.runs):
        alone = benchmark(server, args, requests, options.keys)[1]
        target = directory / "backup"
        begun = time.monotonic()
        backup = subprocess.Popen([HOLDFAST, "backup", target, "--port", str(server.port)],
                                  stdout=subprocess.DEVNULL)
        beside = []
        while backup.poll() is None:
            beside.append(benchmark(server, args, requests, options.keys)[1])
        took.append(time.monotonic() - begun)
        ratios.append(statistics.median(beside) / alone)
        shutil.rmtree(target)
    print(f"\np99 of SETs (50 clients, one at a time) beside a backup, to that without: "
          f"{statistics.median(ratios):.2f}; the backup took {statistics.median(took):.0f} s")


def copies(options: argparse.Namespace, directory: pathlib.Path) -> None:
    print(f"\ncopies: seconds until all of {options.keys:,} small keys are there, "
          f"medians of {options.runs}\n")
    redis = start_redis(directory, name="redis", more=["--repl-diskless-sync-delay", "0"])
    replica = start_redis(directory, name="replica")
    holdfast = start_holdfast(directory, True, options.holdfast_set)
    for server in (redis, holdfast):
        fill(server, options.keys)
    redis.cli("SAVE")
    file = directory / "redis-data" / "dump.rdb"
    target = start_holdfast(directory, True, options.holdfast_set, name="target")
    ways = {"Redis to a Redis replica": lambda: follows(replica, redis),
            "Redis to Holdfast": lambda: follows(target, redis),
            "Holdfast to a Redis replica": lambda: follows(replica, holdfast),
            "dump.rdb to Holdfast": lambda: imports(target, file)}
    times: dict[str, list[float]] = {way: [] for way in ways}
    for _ in range(options.runs):
        for way, copy in ways.items():
            settle([redis, replica, holdfast, target], 10)
            times[way].append(copy())
    rival = statistics.median(times["Redis to a Redis replica"])
    for way, each in times.items():
        took = statistics.median(each)
        print(f"{way:<28} {took:>6.2f} s {rival / took:>6.2f}")
    for server in (redis, replica, target):
        server.stop()
    backup_beside_writes(holdfast, directory, options)

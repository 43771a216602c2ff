#!/usr/bin/env python3
"""Compares the instructions that a dozen commands take with those in tests/cost/instructions.txt,
so that many small losses of speed cannot add up unnoticed.

valgrind counts them in user space, at a server with the engine mem and in pipelines. A count that
differs by more than 3 % fails in either direction: a gain that is not written down could be lost
again. Counts depend on the processor's kind and the compiler, so the file has some for each.

Lua's collector does more work in some processes than in others, so EVAL's count varies by up to
4 %. After --write, set it by hand to the middle of the counts that several runs give.

Usage: scripts/instruction_counts.py [--write]    --write puts this build's counts into the file
"""
import pathlib
import platform
import subprocess
import sys
import tempfile

from benchmark.command_rows import words_of
from benchmark.instructions import since_last_count, start
from benchmark.servers import HOLDFAST, ROOT, Rival, benchmark, stop_all

FILE = ROOT / "tests/cost/instructions.txt"
ROWS = ["PING", "SET str:# @", "GET str:#", "MGET str:#*10", "INCR num:#", "EXPIRE str:# 9999",
        "HSET hash:# f%+@*5", "HGETALL hash:#", "LPUSH list @; RPOP list", "SADD set m#",
        "ZADD zset # m#", "ZRANGE zset 0 9 WITHSCORES", "MULTI; INCR num:#; EXEC",
        "EVAL return~redis.call('GET',KEYS[1]) 1 str:#"]
REQUESTS, KEYS, RUNS, TOLERANCE = 8000, 1000, 3, 0.03


def toolchain() -> str:
    gcc = subprocess.check_output([ROOT / "scripts/gcc.sh"], text=True).strip()
    version = subprocess.check_output([gcc, "-dumpversion"], text=True).strip()
    return f"{platform.machine()}-gcc{version.split('.')[0]}"


def count(server: Rival, row: str) -> int:
    """With several clients, turns would end by the clock, and more often on a busy machine."""
    for _ in range(2):  # The first round makes the keys.
        benchmark(server, ["-c", "1", "-P", "32", "--", *words_of(row)], REQUESTS, KEYS)
        instructions = since_last_count(server)
    return instructions // REQUESTS


def check_keys_were_found(server: Rival) -> None:
    """A miss is cheaper than a hit. A few are normal, since random writes can leave out a key."""
    hits, misses = server.info("keyspace_hits"), server.info("keyspace_misses")
    if 100 * misses >= hits:
        sys.exit(f"the counts are not valid: reads had {misses} misses and {hits} hits")


def counts_of_new_server() -> dict[str, int]:
    with tempfile.TemporaryDirectory(prefix="holdfast-counts-") as directory:
        try:
            server = start(pathlib.Path(directory), HOLDFAST, "server", "memory.yaml", [])
            counts = {row: count(server, row) for row in ROWS}
            check_keys_were_found(server)
            return counts
        finally:
            stop_all()


def measure() -> dict[str, int]:
    """Timers and an unlucky seed of the hash tables only add to a count, so the lowest is taken."""
    runs = [counts_of_new_server() for _ in range(RUNS)]
    return {row: min(run[row] for run in runs) for row in ROWS}


def main() -> None:
    if sys.argv[1:] not in ([], ["--write"]):
        sys.exit(__doc__)
    name = toolchain()
    lines = [line.split(maxsplit=2) for line in FILE.read_text().splitlines()]
    if sys.argv[1:]:
        lines = [line for line in lines if line[0] != name]
        lines += [[name, str(found), row] for row, found in measure().items()]
        FILE.write_text("".join(f"{of} {found:>6} {row}\n" for of, found, row in lines))
        return
    known = {row: int(found) for of, found, row in lines if of == name}
    if not known:
        sys.exit(f"{FILE} has no counts for {name}: add them with --write")
    failed = 0
    for row, found in measure().items():
        if abs(found - known.get(row, 0)) > TOLERANCE * found:
            print(f"FAILED  {row}: {found} instructions, not {known.get(row)}")
            failed += 1
    print(f"{len(ROWS) - failed} passed, {failed} failed")
    sys.exit(failed > 0)


if __name__ == "__main__":
    main()

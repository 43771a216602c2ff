"""Section memory: resident bytes of many small keys, and of the elements of large ones."""
import argparse
import pathlib
from collections.abc import Callable, Sequence

from benchmark.servers import Rival, encoded, filled, pipe_in, start_holdfast, start_redis

FIELDS = 5  # elements of a small collection
Command = Callable[[int], Sequence[bytes]]  # writes key or element number i


def small(command: bytes, element: Callable[[int, int], Sequence[bytes]]) -> Command:
    """One small collection a key."""
    return lambda i: (command, b"key:%012d" % i,
                      *[word for j in range(FIELDS) for word in element(i, j)])


CASES: dict[str, Command] = {
    "strings": lambda i: (b"SET", *filled(i)),
    "strings that expire": lambda i: (b"SET", *filled(i), b"EX", b"86400"),
    "counters": lambda i: (b"INCRBY", filled(i)[0], b"%d" % i),
    "hashes": small(b"HSET", lambda i, j: (b"field%d" % j, b"value:%d" % (i + j))),
    "hashes, 32 bytes": small(b"HSET", lambda i, j: (b"field%d" % j, filled(i + j)[1])),
    "lists": small(b"RPUSH", lambda i, j: (b"element:%d" % (i + j),)),
    "sets": small(b"SADD", lambda i, j: (b"member:%d" % (i + j),)),
    "sets of numbers": small(b"SADD", lambda i, j: (b"%d" % (i + j),)),
    "sorted sets": small(b"ZADD", lambda i, j: (b"%d" % (i * j % 1000), b"member:%d" % j)),
    "sorted sets, 32 bytes": small(b"ZADD",
                                   lambda i, j: (b"%d" % (i * j % 1000), filled(i + j)[1])),
    "one hash": lambda i: (b"HSET", b"hash", *filled(i)),
    "one sorted set": lambda i: (b"ZADD", b"zset", b"%d" % (i * 7919 % 100000), filled(i)[0]),
    "one stream": lambda i: (b"XADD", b"stream", b"%d-0" % (i + 1), b"sensor", b"%d" % (i % 100),
                             b"value", b"%d" % (i * 7919 % 100000)),
}


def warm(server: Rival) -> None:
    """What a server allocates once, when it first has work, is not taken by the data. Between two
    GETs a write has an entry of the log and a trace of its own."""
    pair = encoded(b"SET", b"k", b"v") + encoded(b"GET", b"k")
    pipe_in(server, (pair for _ in range(100_000)))
    server.cli("FLUSHALL")


def resident(server: Rival, load: Callable[[Rival], object]) -> int:
    """Resident bytes that the load takes. The server is new, and ends."""
    warm(server)
    before = server.resident_bytes()
    load(server)
    taken = server.resident_bytes() - before
    server.stop()
    return taken


def memory(options: argparse.Namespace, directory: pathlib.Path) -> None:
    keys = options.memory_keys
    print(f"\nmemory: {keys:,} strings, and {keys // 10:,} keys or elements in the other cases. "
          f"Keys have 16 bytes, strings 32, and small collections {FIELDS} elements.\n"
          "The ratio is to the leanest rival.\n")
    titles = ["Holdfast", *(program.title for program in options.rivals)]
    print(f"{'resident bytes each':<22}{''.join(f'{title:>14}' for title in titles)}{'ratio':>8}")
    for name, command in CASES.items():
        count = keys if name == "strings" else keys // 10
        commands = [encoded(*command(i)) for i in range(count)]

        def load(server: Rival) -> None:
            pipe_in(server, commands)

        ours = resident(start_holdfast(directory, False, options.holdfast_set), load)
        theirs = [resident(start_redis(directory, name=p.name, program=p.server), load)
                  for p in options.rivals]
        each = "".join(f"{taken / count:>14.1f}" for taken in [ours, *theirs])
        print(f"{name:<22}{each}{ours / max(1, min(theirs)):>8.2f}", flush=True)

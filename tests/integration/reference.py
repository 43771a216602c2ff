"""The reference: Debian's redis-server, and steps that are run on it and on Holdfast.

A step is (client number, arguments...), run one after the other; replies must be the same bytes.
A step may begin with a word of its own: ("sleep", seconds), ("resp3", client).
"""
import functools
import os
import re
import subprocess
import tempfile
import time

from harness import Client, Server, check, free_ports, run

# Texts that Redis has reworded: since which version, its words, and Holdfast's.
UNBALANCED = b"Unbalanced XREAD list of streams: for each stream key an ID or '$' must"
REWORDED = [
    ((7, 2), rb"Unbalanced 'xread\w*' list of streams: for each stream key an ID[^.]* must",
     UNBALANCED),
    ((7, 2), rb"Print this help\.", b"Prints this help."),
    ((7, 4), rb"Invalid log level\.", b"Invalid debug level."),
]


@functools.cache
def redis_since(major, minor):
    """Whether the installed Redis is at least this version. Debian 12 has 7.0, Debian 13 has 8.0;
    Holdfast answers as 7.2."""
    found = re.search(r" v=(\d+)\.(\d+)", run("redis-server", "--version"))
    return (int(found[1]), int(found[2])) >= (major, minor)


def in_our_words(reply):
    """A reply of Redis with the texts of REWORDED replaced."""
    for version, theirs, ours in REWORDED:
        if redis_since(*version):
            reply = re.sub(theirs, ours, reply)
    return reply


class Redis:
    def __init__(self, *options, program="redis-server"):
        self.program = program
        self.options = [str(o) for o in options]

    def __enter__(self):
        self.directory = tempfile.TemporaryDirectory()
        self.port, = free_ports(1)
        self.start()
        return self

    def start(self):
        config = os.path.join(self.directory.name, "redis.conf")  # for CONFIG REWRITE
        with open(config, "a", encoding="utf-8"):
            pass
        self.process = subprocess.Popen(
            [self.program, config, "--port", str(self.port), "--save", "",
             "--dir", self.directory.name, "--logfile", "log"]
            + self.options, stdout=subprocess.DEVNULL)
        for _ in range(100):
            try:
                return Client(self.port).close()
            except OSError:
                time.sleep(0.05)
        raise RuntimeError(f"{self.program} did not start")

    def log(self):
        with open(os.path.join(self.directory.name, "log"), encoding="utf-8") as f:
            return f.read()

    def stop(self):
        self.process.terminate()
        self.process.wait()

    def __exit__(self, *_):
        self.stop()
        self.directory.cleanup()


def key_digests(client):
    """{key: its digest} in the client's database. Since 7.2, Redis writes scores into its digests
    in another form than Holdfast, so a sorted set is represented by its members and scores."""
    keys = client("KEYS", "*")
    digests = dict(zip(keys, client.pipeline([("DEBUG", "DIGEST-VALUE", key) for key in keys])))
    if redis_since(7, 2):
        for key, kind in zip(keys, client.pipeline([("TYPE", key) for key in keys])):
            if kind == "zset":
                items = client("ZRANGE", key, 0, -1, "WITHSCORES")
                digests[key] = items[::2], list(map(float, items[1::2])), client("TTL", key) > 0
    return digests


def digest(port):
    """A value that is equal for two servers, Redis or Holdfast, if their data is."""
    with Client(port, timeout=60) as client:
        if not redis_since(7, 2):
            return client("DEBUG", "DIGEST")
        databases = {}
        for db in re.findall(rb"^db(\d+):", client("INFO", "keyspace"), re.M):
            client("SELECT", db)
            databases[db] = key_digests(client)
        return databases


def raw_reply(client):
    """The bytes of one reply."""
    line = client.file.readline()
    out = [line]
    kind = line[:1]
    if kind in b"$=":
        count = int(line[1:])
        if count >= 0:
            out.append(client.file.read(count + 2))
    elif kind in b"*~>%":
        count = int(line[1:]) * (2 if kind == b"%" else 1)
        out += [raw_reply(client) for _ in range(count)]
    return b"".join(out)


def encoded(args):
    return Client.encode(*[a.encode("latin-1") if isinstance(a, str) else a for a in args])


def run_steps(port, steps):
    """[(step, reply bytes or None)]"""
    clients = {}
    replies = []
    try:
        for step in steps:
            if step[0] == "sleep":
                time.sleep(step[1])
                continue
            if step[0] == "resp3":
                clients[step[1]] = Client(port)
                clients[step[1]]("HELLO", "3")
                continue
            if step[0] not in clients:
                clients[step[0]] = Client(port)
            client = clients[step[0]]
            client.send_raw(encoded(step[1:]))
            replies.append((step, raw_reply(client)))
    finally:
        for client in clients.values():
            client.close()
    return replies


def compare(redis, server, name, steps, first=(), same=None):
    """Runs the steps on both after FLUSHALL; gives what differs, as lines. `same(step, wanted,
    got)` may call two different replies the same."""
    before = [(0, "FLUSHALL"), *first]
    wanted = run_steps(redis.port, before + list(steps))
    got = run_steps(server.port, before + list(steps))
    return [f"{name}: {step}\n  Redis:    {w[:400]!r}\n  Holdfast: {g[:400]!r}"
            for (step, w), (_, g) in zip(wanted, got)
            if in_our_words(w) != g and not (same and same(step, w, g))]


def check_same(cases, config="conf/memory.yaml", redis_options=(), sets=(), same=None):
    """cases: {name: steps}."""
    different = []
    with Redis(*redis_options) as redis, Server(*sets, config=config) as server:
        for name, steps in cases.items():
            different += compare(redis, server, name, steps, same=same)
    check(not different, "\n".join(different[:20]))

"""A server of several processes, and data in several databases to compare between shapes."""
from harness import Server

SMALL = ["engine.wal_bytes=8mb", "checkpoint.log_bytes=2mb"]
KEYS = [f"key:{i}" for i in range(40)]  # some in every shard


def machine(processes, *sets, **options):
    return Server(f"machine.processes={processes}", *SMALL, *sets, **options)


def fill(client):
    """Keys of several types in databases 0, 1 and 15, and a function."""
    for db in 15, 1, 0:
        client.pipeline([
            ("SELECT", db), *[("SET", key, f"{db}.{key}") for key in KEYS],
            ("EXPIRE", "key:1", 1000), ("HSET", "hash", "a", db), ("XADD", "stream", "*", "a", 1)])
    client("FUNCTION", "LOAD",
           "#!lua name=lib\nredis.register_function('echo', function(keys) return keys[1] end)")


def contents(client):
    found = {}
    for db in 15, 2, 1, 0:
        client("SELECT", db)
        found[db] = (client("MGET", *KEYS), client("HGETALL", "hash"), client("DBSIZE"),
                     client("XRANGE", "stream", "-", "+"), client("PEXPIRETIME", "key:1"))
    return found, [client("FCALL", "echo", 1, key) for key in KEYS]

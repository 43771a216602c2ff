"""Large values go in pieces: by `backup` and `restore`, by `import`, and to a server that follows.

The servers refuse any argument above 1 MiB, so a value that came whole would fail."""
import contextlib
import pathlib
import random
import subprocess
import sys
import tempfile

import pytest

from fixtures.cluster import PATIENT, Cluster
from fixtures.harness import BINARY, Client, Server, check, check_equal, info, main, wait_for
from fixtures.rdb_files import imported, saved
from fixtures.reference import Redis

STRICT = "resp.max_bulk_bytes=1mb"
FAR = 4 * 10**12
KEYS = ("list", "stream", "hash", "set", "zset")


def fill(port, megabytes):
    """The list has that size, and the other values about 2 MB each."""
    rng = random.Random(1)
    with Client(port, timeout=60) as c:
        for _ in range(megabytes):
            c("RPUSH", "list", *(rng.randbytes(1000) for _ in range(1000)))
        for i in range(1, 2000, 100):
            jobs = {n: rng.randbytes(1000) for n in range(i, i + 100)}
            c.pipeline([command for n, job in jobs.items() for command in (
                ("XADD", "stream", n, "job", job), ("HSET", "hash", n, job), ("SADD", "set", job),
                ("ZADD", "zset", n, job))])
        c("XGROUP", "CREATE", "stream", "g", 0)
        c("XREADGROUP", "GROUP", "g", "worker", "COUNT", 50, "STREAMS", "stream", ">")
        c("XDEL", "stream", 7)  # It stays pending.
        c.pipeline([("PEXPIREAT", key, FAR) for key in KEYS])


def contents(port):
    with Client(port, timeout=60) as c:
        fields = c("HGETALL", "hash")
        return {"list": c("LRANGE", "list", 0, -1), "stream": c("XRANGE", "stream", "-", "+"),
                "hash": dict(zip(fields[::2], fields[1::2])), "set": set(c("SMEMBERS", "set")),
                "zset": c("ZRANGE", "zset", 0, -1, "WITHSCORES"),
                "pending": c("XPENDING", "stream", "g"),
                "expiry": [c("PEXPIRETIME", key) for key in KEYS]}


def differing(port, expected):
    return [name for name, value in contents(port).items() if value != expected[name]]


def peak_megabytes(*words):
    """Runs the tool, and returns its peak resident memory."""
    # A child's ru_maxrss starts at its parent's size, so the parent must be small.
    measure = ("import resource, subprocess, sys; subprocess.run(sys.argv[1:], check=True);"
               "print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)")
    done = subprocess.run([sys.executable, "-c", measure, BINARY, *map(str, words)],
                          capture_output=True, text=True, timeout=120, check=False)
    check_equal(done.returncode, 0, done.stdout + done.stderr)
    return int(done.stdout.split()[-1]) // 1024


def test_import_backup_and_restore_in_little_memory():
    with Redis() as redis, Server(STRICT) as first, Server(STRICT) as second, \
            tempfile.TemporaryDirectory() as backup:
        most = peak_megabytes("import", saved(redis), "--port", first.port) + 20
        fill(redis.port, 30)
        expected = contents(redis.port)
        for words in (("import", saved(redis), "--port", first.port),
                      ("backup", backup, "--port", first.port), ("verify", backup),
                      ("restore", backup, "--port", second.port)):
            peak = peak_megabytes(*words)
            check(peak < most, f"{words[0]} took {peak} MB")
        check_equal(differing(second.port, expected), [])


def test_nobody_waits_while_a_backup_reads_cold_values():
    with Server() as first, first.client() as c, Server() as second, \
            tempfile.TemporaryDirectory() as backup:
        fill(first.port, 2)
        c("SETRANGE", "string", 20_000_000, "its end")
        c("SETRANGE", "string", 0, "its beginning")
        expected = contents(first.port)
        c("SAVE")
        warm = int(info(c)["used_memory"])
        c("CONFIG", "SET", "maxmemory", 1)
        wait_for("cold values", lambda: int(info(c)["used_memory"]) < warm - 25_000_000)
        c("CONFIG", "SET", "maxmemory", 0)
        peak_megabytes("backup", backup, "--port", first.port)
        check_equal(int(info(c)["cold_values_waited_for"]), 0, "reads that held up all clients")
        files = [file for file in pathlib.Path(backup).rglob("*") if file.is_file()]
        check(any(b"holdfast-busy" in file.read_bytes() for file in files), "no sign of life")
        peak_megabytes("restore", backup, "--port", second.port)
        check_equal(differing(second.port, expected), [])
        with second.client() as restored:
            check(restored("GET", "string") == c("GET", "string"), "the string")


def test_keys_that_exist_stay_unless_they_are_incomplete():
    with Redis() as redis, Server(STRICT) as server, server.client() as c:
        fill(redis.port, 4)
        path, expected = saved(redis), contents(redis.port)
        c("RPUSH", "list", "mine")
        code, said = imported(server.port, path)
        check(code == 1 and "imported 4 keys" in said and "1 left out, already" in said, said)
        check_equal(c("LRANGE", "list", 0, -1), [b"mine"])
        c("PEXPIREAT", "list", 7_777_712_345_678)  # as an interrupted import of 0.3.0 leaves it
        for flag in "--missing", "--replace":
            check_equal(imported(server.port, path, flag)[0], 0)
            check_equal((differing(server.port, expected), c("DBSIZE")), ([], len(KEYS)))


@pytest.fixture(scope="module", name="queue")
def make_queue(tmp_path_factory):
    """An RDB file with the list jobs:all, of 4,000 elements and 4 MB."""
    path = tmp_path_factory.mktemp("queue") / "dump.rdb"
    with Redis() as redis, redis.client() as c:
        c("RPUSH", "jobs:all", *(random.randbytes(1000) for _ in range(4000)))
        path.write_bytes(saved(redis).read_bytes())
    return path


@contextlib.contextmanager
def half_imported(server, path, *flags):
    """Gives the tool, and the part of the file that it has not had."""
    file = path.read_bytes()
    with server.client() as c, subprocess.Popen(
            [BINARY, "import", "-", "--port", str(server.port), *flags], stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as tool:
        tool.stdin.write(file[:3 << 20])
        tool.stdin.flush()
        wait_for("the first piece", lambda: any(c("LLEN", key) > 1 for key in c("KEYS", "*")))
        yield tool, file[3 << 20:]


@pytest.mark.parametrize("pattern", ["~*", "~jobs:*"])
def test_a_key_that_a_client_writes_meanwhile_stays(queue, pattern):
    with Server(STRICT) as server, server.client() as c:
        c("ACL", "SETUSER", "u", "on", "nopass", "+@all", pattern)
        with half_imported(server, queue, "--user", "u") as (tool, rest):
            check_equal(c("RPUSH", "jobs:all", "mine"), 1)
            said = tool.communicate(rest)[0]
        check(tool.returncode == 1 and b"1 left out, already" in said, said)
        check_equal((c("LRANGE", "jobs:all", 0, -1), c("DBSIZE")), ([b"mine"], 1))


def test_a_key_is_replaced_at_once(queue):
    with Server(STRICT) as server, server.client() as c:
        c("RPUSH", "jobs:all", "old")
        with half_imported(server, queue, "--replace") as (tool, rest):
            check_equal(c("RPUSH", "jobs:all", "mine"), 2)
            tool.communicate(rest)
        check_equal((tool.returncode, c("LLEN", "jobs:all"), c("TTL", "jobs:all"), c("DBSIZE")),
                    (0, 4000, -1, 1))


def test_a_value_beyond_memory_is_loaded_beside_a_feed():
    with Redis() as redis, Server(STRICT, "memory.limit=16mb") as server, server.client() as c:
        fill(redis.port, 30)
        c("FEED", "CREATE", "changes", "MATCH", "list", "MAXLEN", 10, "VALUES", 0)
        for flags in (), ("--replace",):
            code, said = imported(server.port, saved(redis), *flags)
            check_equal((code, c("LLEN", "list"), c("PEXPIRETIME", "list")), (0, 30_000, FAR), said)


def test_an_import_that_ends_half_way_leaves_nothing_for_good(queue):
    with Server(STRICT) as server, server.client() as c:
        with half_imported(server, queue) as (tool, _):
            said = tool.communicate()[0]
        check(b"ends too early" in said, said)
        check_equal(c("DBSIZE"), 0)
        with half_imported(server, queue) as (tool, _):
            tool.kill()
        left, = c("KEYS", "*")
        check(left != b"jobs:all" and 0 < c("TTL", left) <= 86400, left)
        check_equal(imported(server.port, queue)[0], 0)
        check_equal((c("LLEN", "jobs:all"), c("DBSIZE")), (4000, 1))


@pytest.mark.parametrize("accident", [("PEXPIRE", 0), ("SET", "text")])
def test_a_value_that_has_lost_pieces_never_gets_its_name(queue, accident):
    with Server(STRICT) as server, server.client() as c:
        with half_imported(server, queue) as (tool, rest):
            c(accident[0], *c("KEYS", "*"), accident[1])
            said = tool.communicate(rest)[0]
        check(tool.returncode != 0, said)
        check(b"evicted or deleted" in said or b"WRONGTYPE" in said, said)
        check_equal(c("DBSIZE"), 0)


def test_into_a_cluster_and_into_redis():
    with Redis() as redis, Cluster(PATIENT, shards=3, gateways=1) as cluster:
        fill(redis.port, 2)
        path, expected = saved(redis), contents(redis.port)
        cluster.whole()
        for name, flags in (("s1", ()), ("g1", ("--replace",))):
            code, said = imported(cluster.ports[name], path, *flags)
            check(code == 0 and "imported 5 keys" in said, said)
            check_equal(differing(cluster.ports["g1"], expected), [])
        code, said = imported(redis.port, path, "--replace")
        check(code == 0 and "lack" not in said, said)
        check_equal(differing(redis.port, expected), [])


def test_a_user_who_may_not_send_pieces_sends_whole_values():
    with Redis() as redis, Server() as server, server.client() as c:
        fill(redis.port, 2)
        path, expected = saved(redis), contents(redis.port)
        for rights in ("-@transaction", "-exec", "-xadd", "-unlink", "-rename"):
            c("FLUSHALL")
            c("ACL", "SETUSER", "default", "+@all", rights)
            code, said = imported(server.port, path, "--replace")
            check(code == 0 and "imported 5 keys" in said, f"{rights}: {said}")
            check_equal(differing(server.port, expected), [])


def test_a_key_whose_piece_is_refused_is_deleted():
    with Redis() as redis, Client(redis.port) as theirs, Server() as server, server.client() as c:
        for i in range(1, 400):
            theirs("XADD", "stream", i, "job", random.randbytes(10_000))
        file = saved(redis).read_bytes()
        with subprocess.Popen([BINARY, "import", "-", "--port", str(server.port)],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as tool:
            tool.stdin.write(file[:3 << 20])
            tool.stdin.flush()
            wait_for("the first piece", lambda: c("DBSIZE") > 0)
            c("XADD", *c("KEYS", "*"), "*", "job", "of somebody else")
            said = tool.communicate(file[3 << 20:])[0]
        check(tool.returncode == 1 and b"1 left out, refused" in said, said)
        check_equal(c("DBSIZE"), 0)


def test_a_server_that_follows():
    with Redis("--repl-diskless-sync-delay", 0, "--enable-debug-command", "yes") as redis, \
            Client(redis.port) as theirs, Server(STRICT) as server, server.client() as c:
        fill(redis.port, 4)
        c("REPLICAOF", "127.0.0.1", redis.port)
        wait_for("the copy", lambda: info(c)["master_link_status"] == "up", 60)
        check_equal(differing(server.port, contents(redis.port)), [])
        # A copy that replaces data is checked first, and then loaded from the disk.
        theirs.pipeline([("DEBUG", "CHANGE-REPL-ID"), ("CLIENT", "KILL", "TYPE", "replica"),
                         ("LSET", "list", 0, "new")])
        wait_for("the second copy", lambda: c("LINDEX", "list", 0) == b"new", 60)
        check_equal(info(theirs)["sync_full"], "2")
        check_equal(differing(server.port, contents(redis.port)), [])


if __name__ == "__main__":
    main(globals())

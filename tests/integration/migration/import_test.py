"""`holdfast import`: what Debian's redis-server has saved, into a server and into a cluster.

HOLDFAST_IMPORT_KEYS: how many small strings are in it (20000).
"""
import gzip
import os
import pathlib
import random
import shutil
import string
import subprocess
import tempfile
import time

from fixtures import harness
from fixtures.backups import holdfast
from fixtures.cluster import PATIENT, Cluster
from fixtures.harness import Client, Server, check, check_equal, main, wait_for
from fixtures.importing import LIBRARY
from fixtures.machines import machine
from fixtures.rdb_files import imported, saved
from fixtures.reference import Redis, digest
from generators import like_redis

KEYS = int(os.environ.get("HOLDFAST_IMPORT_KEYS", "20000"))
BLOCKS = ("XREAD", "XREADGROUP", "BLPOP", "BRPOP", "BLMOVE", "BRPOPLPUSH", "BLMPOP", "BZMPOP",
          "BZPOPMIN", "BZPOPMAX")
FAMILIES = ("geo", "hashes", "hyperloglog", "lists", "sets", "streams", "zsets")


def fill(redis, strings=KEYS):
    with Client(redis.port, timeout=60) as c:
        for first in range(0, strings, 1000):
            c.pipeline([("SET", f"k{i}", f"{i}", *(("PXAT", 4 * 10**12 + i) if i % 3 else ()))
                        for i in range(first, first + 1000)])
        c.pipeline([("SET", "long", b"ab" * 50_000), ("SET", "binary", bytes(range(256)))])


def test_all_that_redis_saves():
    with Redis("--enable-debug-command", "yes") as redis, Server() as server:
        fill(redis)
        rng = random.Random(7)
        with Client(redis.port, timeout=60) as c:
            for number, family in enumerate(FAMILIES):
                c("SELECT", number % 3)
                commands = like_redis(family)
                for _ in range(3000):
                    command = commands(rng)
                    if str(command[0]).upper() not in BLOCKS:
                        c.pipeline([command])
            c("SELECT", 0)
            c.pipeline([("RPUSH", "many", *range(i, i + 500)) for i in range(0, 20000, 500)])
            c("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', "
                                  "function() return 'here' end)")
            path = saved(redis)
            code, said = imported(server.port, path)
            check_equal(code, 0, said)
            with server.client(timeout=60) as ours:
                check(digest(server.port) == digest(redis.port), "the data differs")
                check_equal(ours("FCALL", "f", 0), b"here")
                check_equal(ours("PEXPIRETIME", "k5000"), 4 * 10**12 + 5000)
                ours("SET", "k5000", "newer")
                code, said = imported(server.port, path)
                check(code == 1 and "left out, already on the server" in said, said)
                check_equal(ours("GET", "k5000"), b"newer")
                code, said = imported(server.port, path, "--replace")
                check_equal(code, 0, said)
                check(digest(server.port) == digest(redis.port), "the data differs")


def test_into_a_cluster():
    with Redis() as redis, Cluster(PATIENT, shards=3, gateways=1) as cluster:
        fill(redis)
        path = saved(redis)
        cluster.whole()
        for name, flags in (("s1", ()), ("g1", ("--replace",))):
            code, said = imported(cluster.ports[name], path, *flags)
            check_equal(code, 0, said)
            with cluster.client("g1", timeout=60) as c:
                check_equal(c("DBSIZE"), KEYS + 2)
                check_equal(c("GET", "k77"), b"77")


def test_databases_find_their_shards_and_functions_reach_all():
    with Redis() as redis, Client(redis.port) as theirs, machine(4) as server:
        for db in 1, 2:  # so few that some shards get no key
            theirs.pipeline([("SELECT", db), ("MSET", "a", db, "b", db)])
        theirs("FUNCTION", "LOAD",
               "#!lua name=l\nredis.register_function('f', function() return 1 end)")
        c = server.client()
        code, said = imported(c("CLUSTER", "SLOTS")[0][2][1], saved(redis))
        check_equal(code, 0, said)
        check_equal({c("FCALL", "f", 1, f"key:{n}") for n in range(40)}, {1})
        for db in b"1", b"2":
            check_equal(c.pipeline([("SELECT", db), ("MGET", "a", "b")]), ["OK", [db, db]])


def test_a_server_that_dies_meanwhile():
    with Redis() as redis:
        fill(redis, 10 * KEYS)
        path = saved(redis)
        with Server() as server:
            importing = subprocess.Popen(
                [harness.BINARY, "import", "--port", str(server.port), path],
                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
            with server.client() as c:
                wait_for("some keys", lambda: c("DBSIZE") > 0)
            server.kill()
            said = importing.communicate(timeout=60)[0]
            check_equal(importing.returncode, 69, said)
            server.start()
            code, said = imported(server.port, path, "--replace")
            check_equal(code, 0, said)
            with server.client() as c:
                check_equal(c("DBSIZE"), 10 * KEYS + 2)


def test_append_only_files():
    """With and without a dump in front, rewritten under way, with keys that expired since then."""
    for preamble in ("yes", "no"):
        with Redis("--appendonly", "yes", "--aof-use-rdb-preamble", preamble,
                   "--enable-debug-command", "yes") as redis, Server() as server:
            rng = random.Random(3)
            with Client(redis.port, timeout=60) as c:
                for part in range(3):
                    for family in FAMILIES:
                        commands = like_redis(family)
                        batch = [commands(rng) for _ in range(500)]
                        c.pipeline([b for b in batch if str(b[0]).upper() not in BLOCKS])
                    c.pipeline([("SELECT", part), ("SET", "kept", 5, "PX", 150),
                                ("PERSIST", "kept"), ("INCR", "kept"),
                                ("SET", "gone", 1, "PX", 99),
                                ("MULTI",), ("INCR", "n"), ("INCR", "n"), ("EXEC",)])
                    if part == 1:
                        c("BGREWRITEAOF")
                        wait_for("the rewrite", lambda: b"aof_rewrite_in_progress:0" in
                                 c("INFO", "persistence"))
                c("SELECT", 0)
                time.sleep(0.2)
                directory = pathlib.Path(redis.directory.name) / "appendonlydir"
                code, said = imported(server.port, redis.directory.name)
                check(code == 0 and "commands of the append-only log" in said, said)
                with server.client(timeout=60) as ours:
                    check_equal(ours("GET", "kept"), b"6")
                    wait_for("the same data", lambda: digest(server.port) == digest(redis.port))
                    code, said = imported(server.port, directory)
                    check(code == 69 and "FLUSHALL first" in said, said)
                    ours("FLUSHALL")
                    newest = max(directory.glob("*.incr.aof"))
                    with newest.open("ab") as file:
                        file.write(b"*3\r\n$3\r\nSET\r\n$1\r\nx\r\n$10\r\ntorn")
                    code, said = imported(server.port, directory)
                    check(code == 0 and "left out 29 bytes at the end" in said, said)
                    check_equal(ours("GET", "n"), b"2")


def test_a_dump_that_is_older_than_the_log_beside_it_is_refused():
    with Redis("--appendonly", "yes") as redis, Server() as server, server.client() as ours:
        with redis.client() as c:
            c("SET", "k", "old")
            dump = saved(redis)
            os.utime(dump, (time.time() - 60,) * 2)
            c("SET", "k", "new")
            code, said = imported(server.port, dump)
            check(code == 65 and ".incr.aof is newer" in said and ours("DBSIZE") == 0, said)
            check_equal(imported(server.port, shutil.copy2(dump, server.directory))[0], 0)
            c("CONFIG", "SET", "save", "3600 1")
        redis.process.terminate()
        redis.process.wait()
        check_equal((imported(server.port, dump, "--replace")[0], ours("GET", "k")), (0, b"new"))
        log = dump.with_name("appendonly.aof")  # as before Redis 7
        log.write_bytes(Client.encode("SET", "k", "newest"))
        os.utime(log, (time.time() + 60,) * 2)
        check("appendonly.aof is newer" in imported(server.port, dump)[1], "not refused")


def test_a_dump_with_indexes_of_redis_is_no_plain_success(tmp_path):
    letters = string.ascii_uppercase + string.ascii_lowercase + string.digits + "-_"
    module = sum(letters.index(c) << 6 * i for i, c in enumerate(reversed("ft_index0"))) << 10
    with Server() as server:
        for indexes in (0, 1):
            notes = b"\xf7\x81" + module.to_bytes(8, "big") + bytes([2, 1, 2, indexes, 0])
            (tmp_path / "dump.rdb").write_bytes(b"REDIS0009" + notes + b"\xff" + bytes(8))
            code, said = imported(server.port, tmp_path / "dump.rdb")
            check_equal((code, "FT.CREATE" in said), (indexes, bool(indexes)), said)


def test_a_copy_for_redis():
    """`redis-cli --rdb` takes it, redis-check-rdb finds it whole, and a redis-server begins with
    it, the same data."""
    with Server("memory.limit=20mb") as server, tempfile.TemporaryDirectory() as directory:
        rng = random.Random(5)
        with server.client(timeout=60) as c:
            for number, family in enumerate(FAMILIES):
                c("SELECT", number % 3)
                commands = like_redis(family)
                batch = [commands(rng) for _ in range(3000)]
                c.pipeline([b for b in batch if str(b[0]).upper() not in BLOCKS])
            c("SELECT", 0)
            for first in range(0, 10000, 500):  # more than stays in memory
                c.pipeline([("SET", f"k{i}", bytes([i % 256]) * 4000, "PXAT", 4 * 10**12)
                            for i in range(first, first + 500)])
            path = pathlib.Path(directory) / "dump.rdb"
            harness.run("redis-cli", "-p", server.port, "--rdb", path)
            check("Checksum OK" in harness.run("redis-check-rdb", path), "redis-check-rdb")
            with Redis("--enable-debug-command", "yes", "--dir", directory) as redis:
                check(digest(server.port) == digest(redis.port), "the data differs")


def test_what_it_says():
    with Redis() as redis, Server() as server:
        fill(redis, 1000)
        path = saved(redis)
        with tempfile.TemporaryDirectory() as directory:
            made = pathlib.Path(directory) / "file"

            def refused(content, words, code=65):
                made.write_bytes(content)
                got, said = imported(server.port, made)
                check(got == code and words in said, f"{got}: {said}")

            whole = path.read_bytes()
            refused(whole[:-20], "the file ends too early")
            refused(b"", "the file is empty")
            refused(gzip.compress(whole), "the file is compressed")
            refused(b"a: yaml\n", "neither an RDB file nor an append-only file")
            refused(whole[:5] + b"0099" + whole[9:], "version 99 is of a newer Redis")
            made.write_bytes(whole + b"\n")  # which Redis takes, too
            check_equal(imported(1, made, "--check"), (0, "1002 keys can be imported\n"))
            conf = pathlib.Path(directory) / "redis.conf"
            conf.write_text(f"port 0\nunixsocket {directory}/s\ndir {directory}\n"
                            "dbfilename file\n")
            done = subprocess.run([harness.BINARY, conf], capture_output=True, text=True,
                                  timeout=60, check=False)
            check(done.returncode == 78 and f"holdfast import {made}" in done.stderr, done.stderr)
            check(f"holdfast import {made}" in harness.run(harness.BINARY, "check", conf), "check")
        code, said = imported(server.port, directory)
        check(code == 69 and "No such file" in said, said)
        code, said = imported(server.port, path.parent)
        check(code == 65 and "has no manifest" in said, said)
        code, said = imported(1, path)
        check(code == 69 and "Connection refused" in said, said)
        check_equal(imported(1, path, "--check"), (0, "1002 keys can be imported\n"))
        with path.open("rb") as file, server.client() as c:
            c("FLUSHALL")
            code, said = imported(server.port, "-", "--db", "0", stdin=file)
            check_equal((code, c("DBSIZE")), (0, 1002), said)
        with Client(redis.port) as theirs, server.client() as c:
            theirs("FLUSHALL")
            theirs("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', "
                                       "function() return 1 end)")
            saved(redis)
            for code, left in (0, ""), (0, ""), (1, "1 left out, already on the server"):
                if code:
                    c("FUNCTION", "LOAD", "REPLACE", LIBRARY.format(2))
                got, said = imported(server.port, path)
                check(got == code and "imported 0 keys" in said and left in said, said)


def test_the_files_of_several_primaries():
    with Redis() as first, Redis() as second, Server() as server, server.client() as ours:
        for redis, key in ((first, "a"), (second, "b")):
            with redis.client() as c:
                c("SET", key, 1), c("FUNCTION", "LOAD", LIBRARY.format(1))
        paths = saved(first), saved(second)
        code, said = imported(server.port, paths[0], "missing.rdb")
        check(code == 69 and "missing.rdb" in said and ours("DBSIZE") == 0, said)
        code, said = imported(server.port, *paths)
        check(code == 0 and "imported 2 keys" in said and "libraries: 1" in said, said)
        check_equal((ours("MGET", "a", "b"), ours("FCALL", "f", 0)), ([b"1", b"1"], 1))
        log = paths[0].with_name("appendonly.aof")
        log.write_bytes(Client.encode("FLUSHALL"))
        code, said = imported(server.port, log, paths[1])
        check(code == 65 and "with other files" in said and ours("DBSIZE") == 2, said)


def test_the_commands_behind_a_copy_begin_in_database_0():
    with Server() as source, source.client() as theirs, Server() as server, server.client() as c:
        theirs.pipeline([("SET", "k", 0), ("SELECT", 1), ("SET", "k", 1)])
        holdfast("backup", source.directory / "backup", "--port", source.port)
        log, = source.directory.glob("backup/*/*/*.incr.aof")
        log.write_bytes(Client.encode("DEL", "k"))
        holdfast("import", log.parent, "--port", server.port)
        check_equal(c.pipeline([("GET", "k"), ("SELECT", 1), ("GET", "k")]), [None, "OK", b"1"])


def test_evictions_are_no_success():
    with Server() as source, source.client() as theirs, \
            Server("memory.limit=16mb", config="conf/memory.yaml") as server, server.client() as c:
        theirs.pipeline([("SET", i, os.urandom(10_000)) for i in range(3000)])
        holdfast("backup", source.directory / "backup", "--port", source.port)
        c("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        code, said = imported(server.port, *source.directory.glob("backup/*/*/*.rdb"))
        check(code == 1 and "evicted" in said, said)


if __name__ == "__main__":
    main(globals())

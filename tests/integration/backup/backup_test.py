"""`holdfast backup`, `restore`, `export`, `verify`: of a running server, a group and a cluster,
killed at any moment, to any moment, into any shape."""
import datetime
import os
import pathlib
import random
import shutil
import subprocess
import tempfile
import time

from fixtures.backups import Following, holdfast, newest_ms, now_ms
from fixtures.cluster import STEADY, Cluster, free_ports
from fixtures.following import Writer, same_data
from fixtures.harness import BINARY, Client, Server, check, check_equal, main, run, wait_for
from fixtures.machines import SMALL, contents, fill, machine
from fixtures.moves import asked
from fixtures.reference import Redis, redis_since


def entry_after(client, *command):
    """Runs the command, and gives the number of the newest entry. The commands of one client need
    not get consecutive numbers, because a backup's reports to `status` are entries too."""
    client(*command)
    facts = client("INFO", "persistence").decode().splitlines()
    return int(dict(line.split(":") for line in facts if ":" in line)["commit_seq"])


def test_to_any_moment_through_kills():
    port = next(iter(free_ports(1)))  # it comes back there
    with Server(f"resp.port={port}") as server, tempfile.TemporaryDirectory() as directory:
        with server.client() as ours:
            ours.pipeline([("SET", f"k{i}", i) for i in range(20000)])
        writer = Writer(server.port, 11)
        writer.start()
        following = Following(directory, server.port)
        wait_for("a whole copy", lambda: newest_ms(directory) > 0)
        for _ in range(3):
            time.sleep(random.uniform(0.1, 0.7))
            following.end(kill=True)
            following = Following(directory, server.port)
        writer.stop()
        server.kill()
        server.start()
        with server.client(timeout=60) as ours:
            ours("DEBUG", "SET-ACTIVE-EXPIRE", 0)
            marked = entry_after(ours, "SET", "marked", "yes")
            last = entry_after(ours, "SET", "behind", "yes")
            digest = ours("DEBUG", "DIGEST")
            moment = now_ms(ours)
            time.sleep(0.01)
            flushed = entry_after(ours, "FLUSHALL")
            ours("SET", "after", "it")
            end = now_ms(ours)
            wait_for("the rest", lambda: newest_ms(directory) >= end, 20)
        said = following.end()
        check("can be restored" in said, said)
        check_equal(len(list(pathlib.Path(directory).glob("shard-0/*/points"))), 1)
        holdfast("verify", directory)
        for arguments, wanted in ((("--to", moment), digest), (("--entry", last), digest),
                                  (("--entry", marked), None), (("--entry", flushed), None),
                                  ((), None)):
            with Server() as other, other.client(timeout=60) as theirs:
                theirs("DEBUG", "SET-ACTIVE-EXPIRE", 0)
                said = holdfast("restore", directory, "--port", other.port, *arguments)
                there = [theirs("EXISTS", key) for key in ("marked", "behind", "after")]
                if wanted is not None:
                    check_equal(there, [1, 1, 0], said)
                    check_equal(theirs("DEBUG", "DIGEST"), wanted, str(arguments))
                elif arguments == ():
                    check_equal(there, [0, 0, 1])
                else:
                    check_equal(there, [1, 0, 0] if marked in arguments else [0, 0, 0])


def test_a_cluster_into_other_shapes():
    with Cluster(STEADY, shards=2, storage=3) as cluster, \
            tempfile.TemporaryDirectory() as directory:
        port = cluster.ports["s1"]
        cluster.whole()
        keys = {f"key{i}": f"value{i}" for i in range(5000)}
        with subprocess.Popen(["redis-cli", "-c", "-p", str(port)], stdin=subprocess.PIPE,
                              stdout=subprocess.DEVNULL, text=True) as cli:
            cli.communicate("\n".join(f"SET {k} {v}" for k, v in keys.items()), timeout=60)
        asked(cluster, "VOLUME", "CREATE", "disk1", "20mb")
        wait_for("the volume", lambda: "disk1" in run("redis-cli", "-p", port, "volume", "list"))
        said = holdfast("backup", directory, "--port", port)
        check("volume \"disk1\": in the backup as of" in said, said)
        check_equal(len(list(pathlib.Path(directory).glob("shard-*"))), 2)
        with Server() as single, single.client() as c:
            holdfast("restore", directory, "--port", single.port)  # without the volume
            check_equal(c("DBSIZE"), len(keys))
            check_equal(c.pipeline([("GET", k) for k in keys]),
                        [v.encode() for v in keys.values()])
        with Cluster(STEADY, shards=5, storage=3) as other:
            port = other.ports["s1"]
            other.whole()
            said = holdfast("restore", directory, "--port", port)
            check_equal(sum(int(word) for line in said.splitlines() if "imported" in line
                            for word in line.split() if word.isdigit()), len(keys), said)
            got = run("sh", "-c", f"printf 'GET key%d\\n' $(seq 0 {len(keys) - 1}) | "
                                  f"redis-cli -c -p {port} | grep -v Redirected")
            check_equal(got.split(), list(keys.values()))


def test_databases_users_and_settings_reach_a_new_cluster():
    with machine(2) as source, source.client() as old, \
            Cluster(STEADY, *SMALL, coordinators=1, shards=3, replicas=1, gateways=1) as cluster:
        directory = source.directory / "backup"
        fill(old)
        old("ACL", "SETUSER", "app", "on", ">old", "~a,b:*", "+@all", "-@admin", "(~r:* +get)")
        following = Following(directory, source.port)
        wait_for("a whole copy", lambda: len(list(directory.glob("shard-*/*/*.manifest"))) == 2)
        before = now_ms(old) + 1  # One shard's newest moment may be before the other's first.
        first_ms = wait_for("a later moment", lambda: newest_ms(directory) > before and
                            newest_ms(directory))
        old("ACL", "SETUSER", "app", "resetpass", ">new")
        old("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        old.pipeline([("SELECT", 15), ("SET", "key:2", "later"), ("SELECT", 0)])
        wait_for("the changes", lambda: len(list(directory.glob("shared/*[0-9]"))) > 1)
        end = now_ms(old)
        wait_for("the rest", lambda: newest_ms(directory) > end)
        following.end()

        cluster.whole()
        new, port = cluster.client("g1", timeout=60), cluster.ports["s2"]
        check("not restored without --shared" in holdfast("restore", directory, "--port", port), "")
        check_equal((contents(new), new("ACL", "USERS")), (contents(old), [b"default"]))
        run(BINARY, "compare", f"127.0.0.1:{source.port}", "--port", new.port)
        new.pipeline([("SELECT", 15), ("SET", "key:3", "other"), ("SELECT", 0)])
        check("db15" in holdfast("compare", f"127.0.0.1:{source.port}", "--port", new.port,
                                 status=1), "a difference")

        then = datetime.datetime.fromtimestamp(first_ms / 1000).isoformat(" ", "milliseconds")
        holdfast("restore", directory, "--port", new.port, "--exact", "--shared", "--to", then)
        check_equal(cluster.ask("s1", "AUTH", "app", "old"), "OK")
        check_equal(contents(new)[0][15][0][2:4], [b"15.key:2", b"15.key:3"])

        old("CONFIG", "SET", "requirepass", "word")
        run(BINARY, "backup", directory, "--port", source.port,
            env=os.environ | {"HOLDFAST_PASSWORD": "word"})
        holdfast("restore", directory, "--port", port, "--exact", "--shared")
        for name in "s1", "s2", "s3", "g1":
            with cluster.client(name, timeout=60) as client:
                wait_for("the password", lambda: client("AUTH", "word"))
                check_equal(client("CONFIG", "GET", "maxmemory-policy")[1], b"allkeys-lru")
                check_equal(client("ACL", "GETUSER", "app"), old("ACL", "GETUSER", "app"))
                if name == "g1":
                    check_equal(contents(client), contents(old))
                check(client.error("AUTH", "app", "old").startswith("WRONGPASS"), name)
                client("AUTH", "app", "new")


def test_a_backup_without_the_shared_state_says_so():
    with Server() as server, server.client() as c:
        directory = server.directory / "backup"
        c("SET", "k", 1)
        c("SHARE", "ACL", "SETUSER", "saver", "on", "nopass", "+@all", "-share")
        holdfast("backup", directory, "--port", server.port)
        shutil.rmtree(directory / "shared")
        c("SET", "k", 2)
        restore = ["restore", directory, "--port", server.port, "--exact"]
        check("no users and settings" in holdfast(*restore, "--shared", status=64), "--shared")
        check_equal(c("GET", "k"), b"2")
        holdfast(*restore)
        check_equal(c("GET", "k"), b"1")

        holdfast("backup", directory, "--port", server.port)
        file, = directory.glob("shared/*")
        file.write_bytes(file.read_bytes().replace(b"-share", b"+share"))
        check("damaged" in holdfast("verify", directory, status=65), "verify")
        holdfast(*restore, "--shared", status=65)


def test_turned_bits_are_found():
    with Server() as server, server.client() as c, tempfile.TemporaryDirectory() as directory:
        c.pipeline([("SET", f"k{i}", "v" * 100) for i in range(1000)])
        following = Following(directory, server.port)
        wait_for("a whole copy", lambda: newest_ms(directory) > 0)
        c("SET", "large", b"v" * 3_000_000)
        c.pipeline([("SET", f"l{i}", "w" * 100) for i in range(1000)])
        end = now_ms(c)
        wait_for("the rest", lambda: newest_ms(directory) >= end, 20)
        following.end()
        part = next(pathlib.Path(directory).glob("shard-0/*"))
        for name in ("appendonly.aof.1.base.rdb", "appendonly.aof.1.incr.aof"):
            file = part / name
            whole = file.read_bytes()
            for _ in range(5):
                at = random.randrange(len(whole))
                file.write_bytes(whole[:at] + bytes([whole[at] ^ 1 << random.randrange(8)]) +
                                 whole[at + 1:])
                check("damaged" in holdfast("verify", directory, status=65), name)
                holdfast("restore", directory, "--port", server.port, "--exact", status=65)
            file.write_bytes(whole)
        holdfast("verify", directory)
        check_equal(c("DBSIZE"), 2001)  # nothing was deleted for a damaged backup
        c("SET", "later", 1)
        holdfast("restore", directory, "--port", server.port, "--exact")
        check_equal((c("DBSIZE"), c("EXISTS", "later")), (2001, 0))


def test_a_redis_starts_from_it():
    with Server() as server, server.client() as ours, tempfile.TemporaryDirectory() as directory:
        writer = Writer(server.port, 12)
        writer.start()
        time.sleep(0.5)
        following = Following(directory, server.port)
        wait_for("a whole copy", lambda: newest_ms(directory) > 0)
        time.sleep(0.5)
        writer.stop()
        time.sleep(0.5)
        end = now_ms(ours)
        wait_for("the rest", lambda: newest_ms(directory) >= end, 20)
        following.end()
        part = next(pathlib.Path(directory).glob("shard-0/*"))
        with Redis("--enable-debug-command", "yes", "--appendonly", "yes", "--appenddirname", ".",
                   "--dir", part) as redis, Client(redis.port, timeout=60) as theirs:
            same_data(ours, theirs)
        file = os.path.join(directory, "dump.rdb")
        holdfast("export", directory, file)
        check("RDB looks OK" in run("redis-check-rdb", file), "")


def test_fields_that_expire_hinder_no_redis():
    with Server() as server, server.client() as ours, Server() as other, \
            other.client() as theirs, tempfile.TemporaryDirectory() as directory:
        ours("HSET", "h", "a", 1, "b", 2)
        ours("HEXPIRE", "h", 1000, "FIELDS", 1, "a")
        holdfast("backup", directory, "--port", server.port)
        holdfast("restore", directory, "--port", other.port)
        question = ("HPEXPIRETIME", "h", "FIELDS", 2, "a", "b")
        check_equal(theirs(*question), ours(*question))
        part = next(pathlib.Path(directory).glob("shard-0/*"))
        with Redis("--appendonly", "yes", "--appenddirname", ".", "--dir", part) as redis, \
                Client(redis.port) as older:
            wait_for("it has read it", lambda: older("DBSIZE") == 1)
            check_equal(older("HGETALL", "h"), ours("HGETALL", "h"))
            if redis_since(7, 4):
                check_equal(older(*question), ours(*question))
            warnings = (part / "log").read_text().count("lose their expiry")
            check_equal(warnings, 0 if redis_since(7, 4) else 1)
        file = os.path.join(directory, "dump.rdb")
        said = holdfast("export", directory, file)
        check("fields that expire: 1." in said and "--no-field-expiry" in said, said)
        theirs("FLUSHALL")
        holdfast("import", file, "--port", other.port)
        check_equal(theirs(*question), ours(*question))
        said = holdfast("export", directory, file, "--no-field-expiry")
        check("fields that expire: 1." in said and "never expire" in said, said)
        with Redis("--dir", directory) as redis, Client(redis.port) as older:
            wait_for("it has read it", lambda: older("DBSIZE") == 1)
            check_equal(older("HGETALL", "h"), ours("HGETALL", "h"))


def test_following_ends_when_the_store_is_replaced():
    port, = free_ports(1)
    with tempfile.TemporaryDirectory() as directory:
        with Server(f"resp.port={port}") as server, server.client() as c:
            c("SET", "k", "v")
            following = Following(directory, port)
            wait_for("a whole copy", lambda: newest_ms(directory) > 0)
        with Server(f"resp.port={port}") as server, server.client() as c:
            try:
                check_equal(following.process.wait(30), 69)
            finally:
                said = following.end()
            check("is another server" in said, said)
            holdfast("restore", directory, "--port", port)
            check_equal(c("GET", "k"), b"v")


def test_a_flush_around_a_large_feed_is_in_the_backup():
    for attached in (True, False):
        with Server() as server, server.client() as c, Server() as other, \
                other.client() as theirs, tempfile.TemporaryDirectory() as directory:
            c("FEED", "CREATE", "changes", "MATCH", "*")
            c.pipeline([("SET", f"k{i}", "v" * 300) for i in range(5000)])
            following = Following(directory, server.port)
            wait_for("a whole copy", lambda: newest_ms(directory) > 0)
            if not attached:
                following.end()
                server.kill()  # so that it forgets its follower
                server.start()
            with server.client() as ours:
                ours("FLUSHALL")
                end, digest = now_ms(ours), ours("DEBUG", "DIGEST")
            if not attached:
                following = Following(directory, server.port)
            wait_for("the rest", lambda: newest_ms(directory) > end)
            check_equal("a new full copy" in following.end(), not attached)
            holdfast("restore", directory, "--port", other.port)
            check_equal((theirs("KEYS", "*"), theirs("DEBUG", "DIGEST")), ([b"changes"], digest))


def test_just_what_there_was():
    """Into the server that has more by now, and a feed, whose reader goes on."""
    with Server() as server, server.client() as c, tempfile.TemporaryDirectory() as directory:
        c("FEED", "CREATE", "changes", "MATCH", "o:*")
        c("WAL", "CREATE", "orders", "SIZE", "16mb")
        c("MSET", "o:1", 1, "b", 1)
        said = holdfast("backup", directory, "--port", server.port)
        check("wal \"orders\": in the backup as of" in said, said)
        c("MSET", "b", 2, "c", 2)
        said = holdfast("restore", directory, "--port", server.port, status=69)
        check("--exact to delete them" in said, said)
        said = holdfast("restore", directory, "--port", server.port, "--replace")
        check("still there: 1 (" in said and "without --devices: wal \"orders\"" in said, said)
        check_equal(c("MGET", "o:1", "b", "c"), [b"1", b"1", b"2"])
        c("SET", "b", 2)
        holdfast("restore", directory, "--port", server.port, "--exact")
        check_equal(c("MGET", "o:1", "b", "c"), [b"1", b"1", None])
        c("FLUSHALL")
        written = c("XLEN", "changes")
        holdfast("restore", directory, "--port", server.port)
        check_equal((c("MGET", "o:1", "b"), c("DBSIZE")), ([b"1", b"1"], 3))
        check_equal(c("XLEN", "changes"), written + 1)
        with Server() as other, other.client() as theirs:
            holdfast("restore", directory, "--port", other.port)
            check_equal(theirs("FEED", "LIST")[0][1], b"changes")
            said = holdfast("backup", directory, "--port", other.port, status=69)
            check(f"has the backup of 127.0.0.1:{server.port}" in said, said)


def test_mistakes_are_named():
    with tempfile.TemporaryDirectory() as directory, Server() as server:
        said = holdfast("restore", directory, "--port", server.port, status=64)
        check("no backup in" in said, said)
        holdfast("backup", directory, "--port", server.port)
        check("not a time" in holdfast("restore", directory, "--to", "soon", "--port", server.port,
                                       status=64), "")
        said = holdfast("restore", directory, "--to", "2001-01-01", "--port", server.port,
                        status=69)
        check("it begins at" in said, said)


if __name__ == "__main__":
    main(globals())

"""`backup` and `restore` check before they delete, count before they succeed, and do not wait for
what will never come."""
import contextlib
import os
import re
import shutil
import socket
import subprocess

from fixtures.backups import Following, backup_ages, holdfast, newest_ms, now_ms
from fixtures.cluster import STEADY, Cluster
from fixtures.group import Group
from fixtures.harness import BINARY, ROOT, Server, check, check_equal, free_ports, main, wait_for
from fixtures.moves import ended, ordered

KEYS = 300


def fill(client, value="old"):
    client.pipeline([("SET", f"k{i}", value) for i in range(KEYS)])


def load(client, library, result):
    client("FUNCTION", "LOAD", "REPLACE",
           f"#!lua name={library}\nredis.register_function('f', function() return {result} end)")


@contextlib.contextmanager
def three_shards(storage=2):
    with Cluster(STEADY, coordinators=1, storage=storage, shards=3, replicas=1,
                 gateways=1) as cluster:
        cluster.whole()
        with cluster.client("g1", timeout=60) as client:
            fill(client)
            yield cluster, client


@contextlib.contextmanager
def followed(directory, port, shards=1):
    following = Following(directory, port)
    try:
        wait_for("copies", lambda: len(list(directory.glob("*/*/*.manifest"))) >= shards, 60)
        yield following.process
    finally:
        print(following.end())


def test_every_moment_around_a_merge_has_all_keys_or_is_refused():
    with three_shards() as (cluster, c), Server() as target, target.client(timeout=60) as theirs:
        directory = cluster.directory / "backup"

        def restores(*arguments):
            theirs("FLUSHALL")
            done = subprocess.run(
                [BINARY, "restore", directory, *map(str, ("--port", target.port, *arguments))],
                capture_output=True, text=True, timeout=120, check=False)
            check_equal(theirs("DBSIZE"), 0 if done.returncode else KEYS, done.stdout + done.stderr)
            return done.returncode == 0

        with followed(directory, c.port, shards=3):
            before = now_ms(c)
            wait_for("that moment", lambda: newest_ms(directory) > before, 60)
            ordered(cluster, "MERGE", 3, 1)
            wait_for("the merge", lambda: (directory / "shards").read_text().endswith(" 1 2\n"), 60)
            after = now_ms(c)
            wait_for("a moment after it", lambda: restores("--to", after), 60)
        check(restores("--to", before), "the moment before the merge")
        for points in directory.glob("shard-[13]/*/points"):
            for last in points.read_text().splitlines()[-1:]:
                restores("--to", last.split()[3])
                check(not restores("--entry", last.split()[2].split(":")[1]), "one shard alone")


def check_libraries_and_indexes(c, directory):
    def redefine():
        c("FT.DROPINDEX", "i")
        c("FT.CREATE", "i", "SCHEMA", "other", "TEXT")
        fill(c, "new")

    def check_restored():
        check_equal(c.pipeline([("GET", f"k{i}") for i in range(KEYS)]), [b"old"] * KEYS)
        check_equal(c("FT.SEARCH", "i", "@n:[1 1]", "NOCONTENT"), [1, b"h"])

    load(c, "v1", 1)
    c("HSET", "h", "n", 1)
    c("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
    holdfast("backup", directory, "--port", c.port)
    restore = ["restore", directory, "--port", c.port]
    redefine()
    holdfast(*restore, "--replace")
    check_restored()

    redefine()
    c("FUNCTION", "DELETE", "v1")
    load(c, "v2", 2)
    check("Function f already exists" in holdfast(*restore, "--replace", status=1), "the clash")
    check_restored()

    redefine()
    c("FT.CREATE", "later", "SCHEMA", "t", "TEXT")
    holdfast(*restore, "--exact")
    check_restored()
    check_equal([c("FCALL", "f", 1, key) for key in "abc"], [1, 1, 1])
    check_equal(c("FT._LIST"), [b"i"])


def test_libraries_and_indexes_of_a_server():
    with Server() as server, server.client(timeout=60) as c:
        fill(c)
        check_libraries_and_indexes(c, server.directory / "backup")


def test_libraries_and_indexes_of_a_cluster():
    with three_shards() as (cluster, c):
        check_libraries_and_indexes(c, cluster.directory / "backup")


def test_one_node_is_not_taken_for_the_cluster():
    with three_shards() as (cluster, c):
        directory, node = cluster.directory / "backup", ["--port", cluster.ports["s1"]]
        c("ACL", "SETUSER", "u", "on", "nopass", "~*", "+@all", "-view", "-shard")
        check("NOPERM" in holdfast("backup", directory, *node, "--user", "u", status=69), "why")
        holdfast("backup", directory, *node)
        c("MSET", "a", 1, "b", 1, "c", 1)
        holdfast("restore", directory, *node, "--user", "u", "--exact")
        check_equal(c("DBSIZE"), KEYS)


def test_the_newest_version_of_a_library_is_restored():
    with Server() as server, server.client() as c, Server() as other, other.client() as theirs:
        directory = server.directory / "backup"
        load(c, "library", 1)
        with followed(directory, server.port):
            load(c, "library", 2)
            end = now_ms(c)
            wait_for("the rest", lambda: newest_ms(directory) > end, 60)
        holdfast("restore", directory, "--port", other.port)
        check_equal(theirs("FCALL", "f", 0), 2)


def test_a_library_is_replaced_only_on_request():
    with Server() as server, server.client() as c:
        restore = ["restore", server.directory / "backup", "--port", server.port]
        load(c, "library", 1)
        holdfast("backup", *restore[1:])
        holdfast(*restore)
        load(c, "library", 2)
        check("--replace" in holdfast(*restore, status=1), "no advice")
        check("0 to replace, 1 to keep" in holdfast(*restore, "--dry-run"), "the dry run")
        check_equal(c("FCALL", "f", 0), 2)
        holdfast(*restore, "--replace")
        check_equal(c("FCALL", "f", 0), 1)


def test_a_target_that_would_refuse_keeps_its_data():
    with Server() as server, server.client(timeout=60) as c, \
            Server("engine.type=mem", "durability=none") as other, \
            other.client(timeout=60) as theirs:
        directory = server.directory / "backup"
        fill(c)
        load(c, "v1", 1)
        holdfast("backup", directory, "--port", server.port)
        theirs("SET", "mine", 1)
        load(theirs, "v2", 2)
        restore = ["restore", directory, "--port", other.port]

        def refused(why, *arguments):
            said = holdfast(*restore, "--exact", *arguments, status=69)
            check_equal(theirs("KEYS", "*"), [b"mine"], said)
            check_equal([library[1] for library in theirs("FUNCTION", "LIST")], [b"v2"], said)
            check("nothing was changed" in said and why in said, said)

        for rules in "~k1*", "~* -function|load", "~* -flushall":
            theirs("ACL", "SETUSER", "u", "reset", "on", "nopass", "+@all", *rules.split())
            refused("NOPERM", "--user", "u")
        c("SET", "k0", "v" * 1_100_000)
        holdfast("backup", directory, "--port", server.port)
        theirs("CONFIG", "SET", "proto-max-bulk-len", "1mb")
        refused("proto-max-bulk-len")
        theirs("CONFIG", "SET", "proto-max-bulk-len", "512mb", "maxmemory", "1mb")
        refused("memory.limit")
        theirs("FUNCTION", "FLUSH")
        theirs("CONFIG", "SET", "maxmemory", 0)
        for i in range(3000):
            theirs("SET", f"cached{i}", "v" * 10_000)
        used = int(re.search(rb"used_memory:(\d+)", theirs("INFO", "memory"))[1])
        theirs("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", used - 10_000_000)
        for i in range(300):  # so that it is as full as it gets
            theirs("SET", f"more{i}", "v" * 10_000)
        check("evicted" in holdfast(*restore, "--replace", status=1), "evictions")


def test_a_new_password_ends_the_backup_and_its_age_grows():
    http, = free_ports(1)
    with Server(f"http.port={http}") as server, server.client(timeout=60) as c:
        check_equal(backup_ages(http), {})
        with followed(server.directory / "backup", server.port) as process:
            c("CONFIG", "SET", "requirepass", "new")
            c("CLIENT", "KILL", "USER", "default")
            check_equal(process.wait(40), 69)
        c("CONFIG", "SET", "requirepass", "")
        holdfast("backup", server.directory / "backup", "--port", server.port)
        found = backup_ages(http)
        check(found["continuous"] > found["single"] + 5, found)


def test_a_backup_that_fails_at_its_end_has_no_age():
    http, = free_ports(1)
    with Server(f"http.port={http}") as server, server.client(timeout=60) as c:
        fill(c)
        c("VOLUME", "CREATE", "disk", "1mb")
        c("ACL", "SETUSER", "u", "on", "nopass", "~*", "+@all", "-volume|changes")
        backup = ("backup", server.directory / "backup", "--port", server.port)
        said = holdfast(*backup, "--user", "u", status=69)
        check("has all keys, but lacks" in said, said)
        check_equal(backup_ages(http), {})
        holdfast(*backup)
        check_equal(list(backup_ages(http)), ["single"])


def test_damage_does_not_pass_for_an_older_backup():
    with Server() as server, server.client() as c:
        directory = server.directory / "backup"
        restore = ["restore", directory, "--port", server.port, "--exact"]
        for value in "old", "new":
            fill(c, value)
            holdfast("backup", directory, "--port", server.port)
        max(directory.glob("*/*/*.rdb")).unlink()
        check("is missing" in holdfast("verify", directory, status=65), "verify")
        moment, = re.findall('--to "(.*)"', holdfast(*restore, status=65))
        holdfast(*restore, "--to", moment)
        check_equal(c("GET", "k0"), b"old")
        with followed(directory, server.port, shards=3):  # It makes a third copy.
            holdfast(*restore)
        holdfast("verify", directory, status=65)


def test_prune_removes_parts_that_damage_has_left_without_a_moment():
    with Server() as server, server.client() as c:
        directory = server.directory / "backup"
        backup = ["backup", directory, "--port", server.port]
        fill(c)
        for _ in range(4):
            holdfast(*backup)
        no_copy, no_points, whole, newest = sorted(directory.glob("shard-0/*"))
        next(no_copy.glob("*.rdb")).unlink()
        for part in no_points, newest:
            (part / "points").write_text("damage\n")
        check("removed" not in holdfast(*backup, "--prune", "1h"), "pruned too early")
        for later in directory.glob("shard-0/*"):
            if later > newest:
                shutil.rmtree(later)
        made = now_ms(c)
        wait_for("a second", lambda: now_ms(c) > made + 1100)
        holdfast(*backup, "--prune", "1s")
        check_equal([part.exists() for part in (no_copy, no_points, whole, newest)],
                    [False, False, True, True])


def test_each_moment_has_the_feeds_that_there_were():
    def feeds(client):
        return [(feed[1], *feed[6:]) for feed in client("FEED", "LIST")]

    with Server() as server, server.client() as c:
        directory = server.directory / "backup"
        c("SWAPDB", 0, 3)
        c("FEED", "CREATE", "first", "MATCH", "a*")
        moments = []
        with followed(directory, server.port):
            for change in (("FEED", "CREATE", "second", "MATCH", b'\xff"\n' * 100, "MAXLEN", 50),
                           ("FEED", "DROP", "first"), ("FEED", "DROP", "second")):
                c(*change)
                moments.append((now_ms(c) + 1, feeds(c)))
                wait_for("its backup", lambda: newest_ms(directory) > moments[-1][0])
        for moment, expected in moments:
            with Server() as target, target.client() as theirs:
                holdfast("restore", directory, "--port", target.port, "--to", moment)
                check_equal(feeds(theirs), expected)


def test_a_shard_without_slots_brings_back_no_feeds():
    with Cluster(STEADY, coordinators=1, storage=2, shards=2, replicas=1, gateways=1) as cluster, \
            Server() as target, target.client() as theirs:
        cluster.whole()
        with cluster.client("g1", timeout=60) as c:
            for name in "dropped", "changed":
                c("FEED", "CREATE", name, "MATCH", "old*")
            ordered(cluster, "MOVE", 1, "8192-16383")
            ended(cluster)
            for name in "dropped", "changed":
                c("FEED", "DROP", name)
            c("FEED", "CREATE", "changed", "MATCH", "wanted*")
            holdfast("backup", target.directory / "backup", "--port", c.port)
        holdfast("restore", target.directory / "backup", "--port", target.port)
        check_equal([(feed[1], feed[9]) for feed in theirs("FEED", "LIST")],
                    [(b"changed", b"wanted*")])


def test_a_group_is_found_through_its_gateway():
    with Group() as group, Server() as target, target.client() as theirs:
        group.ask(group.primary(), "SET", "k", 1)
        seed = f"gateway.seeds=127.0.0.1:{group.servers[1].port}"
        with Server("mode=gateway", seed) as gateway:
            holdfast("backup", target.directory / "backup", "--port", gateway.port)
        holdfast("restore", target.directory / "backup", "--port", target.port)
        check_equal(theirs("GET", "k"), b"1")


def test_verify_says_what_a_directory_is():
    with Server() as server, server.client() as c:
        fill(c)
        archive, data = server.directory / "archive", server.directory / "data"
        for place in f"file://{archive}", data:
            holdfast("backup", place, "--port", server.port)
        server.stop()
        check("log blocks" in holdfast("verify", data), "the store beside the backup")
        shutil.rmtree(archive / "manifests")
        check("manifests are missing" in holdfast("verify", archive, status=65), "the archive")


def test_an_export_replaces_no_file_of_a_store_or_backup():
    with Server() as server:
        directory, file = server.directory / "backup", server.directory / "all.rdb"
        holdfast("backup", directory, "--port", server.port)
        for own in *server.directory.glob("data/*"), *directory.rglob("*"):
            check("name another file" in holdfast("export", directory, own, status=69), own)
        file.touch()
        for _ in range(2):
            holdfast("export", directory, file)


def test_a_restore_or_export_that_fails_leaves_no_files():
    with Server() as server, server.client() as c:
        fill(c)
        directory, temporary = server.directory / "backup", server.directory / "tmp"
        temporary.mkdir()
        holdfast("backup", directory, "--port", server.port)
        holdfast("export", directory, temporary, status=69)
        check_equal(list(server.directory.glob("*.part")), [])
        c("CLIENT", "PAUSE", 600_000, "WRITE")
        with subprocess.Popen([BINARY, "restore", directory, "--replace", "--port", str(c.port)],
                              env=os.environ | {"TMPDIR": str(temporary)}, text=True,
                              stderr=subprocess.PIPE) as restore:
            wait_for("the replay", lambda: list(temporary.rglob("*.rdb")))
            restore.terminate()
            check("interrupted" in restore.stderr.read(), "no word")
        check_equal(list(temporary.iterdir()), [])


def test_the_rights_that_a_backup_needs():
    manual = (ROOT / "docs/BACKUPS.md").read_text()
    rules = re.search(r"ACL SETUSER backup on >PASSWORD (.*)", manual)[1].split()
    with three_shards() as (cluster, c):
        backup = ["backup", cluster.directory / "backup", "--port", c.port, "--user", "u"]
        c("ACL", "SETUSER", "u", "on", "nopass", *rules)
        check_equal(len(holdfast(*backup).splitlines()), 1, "warnings")
        c("ACL", "SETUSER", "u", "-shard|info")
        check("+shard|info" in holdfast(*backup, status=69), "no refusal")


def test_a_part_that_has_lost_its_manifest_is_used_and_kept():
    with Server() as server, server.client() as c:
        directory = server.directory / "backup"
        for value in "old", "new":
            fill(c, value)
            holdfast("backup", directory, "--port", server.port)
        manifest = max(directory.glob("*/*/*.manifest"))
        manifest.unlink()
        check(f"{manifest} is missing" in holdfast("verify", directory), "verify")
        c("FLUSHALL")
        holdfast("restore", directory, "--port", server.port, "--exact")
        check_equal((c("DBSIZE"), c("GET", "k0")), (KEYS, b"new"))
        holdfast("backup", directory, "--port", server.port)
        check(manifest.exists(), "the next backup has not kept the part")


def test_verify_finds_the_loss_of_a_small_file():
    with Server() as server:
        directory = server.directory / "backup"
        holdfast("backup", directory, "--port", server.port)
        (directory / "besides").unlink()
        check("besides is missing" in holdfast("verify", directory, status=65), "besides")
        (directory / "shards").write_text("")
        check("shards is damaged" in holdfast("verify", directory, status=65), "shards")


def test_a_single_backup_prunes_however_long_the_machine_has_been_up():
    with Server() as server:
        directory = server.directory / "backup"
        backup = ["backup", directory, "--port", server.port]
        holdfast(*backup)
        # Of shared users from 1970 only the newer ones are needed, even for the last 50 years.
        state = next(directory.glob("shared/*"))
        for name in "1", "2":
            shutil.copy(state, state.with_name(name))
        holdfast(*backup, "--prune", "18000d")
        check_equal([state.with_name(name).exists() for name in ("1", "2")], [False, True])


def test_a_log_may_have_an_argument_above_512_mb():
    with Server() as server:
        log = server.directory / "cut.aof"
        log.write_bytes(b"*1\r\n$4\r\nPING\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4000000000\r\nbegin")
        done = subprocess.run([BINARY, "import", log, "--check"], capture_output=True, text=True,
                              timeout=60, check=False)
        check("invalid bulk length" not in done.stderr and done.returncode == 0, done)


def test_a_source_may_send_an_argument_above_1_gib():
    with Server() as server, socket.create_connection(("127.0.0.1", server.port), 60) as source:
        replies = source.makefile("rb")
        source.sendall(b"CLIENT IMPORT-SOURCE ON\r\n")
        check_equal(replies.readline(), b"+OK\r\n")
        source.sendall(b"*4\r\n$7\r\nRESTORE\r\n$1\r\nk\r\n$1\r\n0\r\n$4000000000\r\nbegin")
        source.shutdown(socket.SHUT_WR)
        check_equal(replies.read(), b"")


if __name__ == "__main__":
    main(globals())

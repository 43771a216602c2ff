"""`holdfast restore` says what it would do, takes the keys of a pattern, goes on through a
failover, and ends right when it is run again."""
import binascii
import contextlib
import itertools
import random
import re
import shlex
import signal
import subprocess

import pytest

from fixtures.backups import Following, holdfast, now_ms, wait_until_backed_up
from fixtures.cluster import PATIENT, Cluster
from fixtures.group import Group
from fixtures.harness import (BINARY, Client, ReplyError, Server, check, check_equal, info, main,
                              wait_for)

KEYS = 12_000
ELEMENTS = 12_000  # The list has 12 MB, and so goes in pieces.
# Until the list is whole, it has the first such name that lies in its slot.
STAGED = next(name for name in (b"holdfast:loading:%d:list" % n for n in itertools.count())
              if (binascii.crc_hqx(name, 0) ^ binascii.crc_hqx(b"list", 0)) % 16384 == 0)


class Backup:
    """Many strings in database 0, and a large list with a string in database 3."""

    def __init__(self, directory):
        self.directory = directory
        rng = random.Random(1)
        self.strings = {f"k{i}": rng.randbytes(500) for i in range(KEYS)}
        self.list = [rng.randbytes(1000) for _ in range(ELEMENTS)]
        with Server() as source, source.client(timeout=60) as c:
            c.pipeline([("SET", key, value) for key, value in self.strings.items()])
            load(c, "saved")
            c("SELECT", 3)
            for i in range(0, ELEMENTS, 1000):
                c("RPUSH", "list", *self.list[i:i + 1000])
            c("SET", "third", 3)
            holdfast("backup", directory, "--port", source.port)

    def check_restored(self, port, besides=None):
        wanted = self.strings | (besides or {})
        with Client(port, timeout=60) as c:
            check_equal(c("DBSIZE"), len(wanted))
            check(c.pipeline([("GET", key) for key in wanted]) == list(wanted.values()), "strings")
            check_equal([c("FCALL", "saved", 1, key) for key in "abc"], [1, 1, 1])
            c("SELECT", 3)
            check_equal((c("DBSIZE"), c("LLEN", "list"), c("TTL", "list")), (2, ELEMENTS, -1))
            check(c("LRANGE", "list", 0, -1) == self.list, "the list")


@pytest.fixture(scope="module", name="backup")
def make_backup(tmp_path_factory):
    return Backup(tmp_path_factory.mktemp("restore") / "the backup")


class Restoring:
    """`holdfast restore` in the background."""

    def __init__(self, backup, port, *flags):
        self.process = subprocess.Popen(
            [BINARY, "restore", backup.directory, "--port", str(port), *flags], text=True,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.said = ""

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        print(self.said + self.process.stdout.read())
        self.process.stdout.close()

    def reaches(self, words):
        while words not in self.said:
            line = self.process.stdout.readline()
            check(line, f"no line has {words!r}: {self.said}")
            self.said += line

    @contextlib.contextmanager
    def held(self):
        self.process.send_signal(signal.SIGSTOP)
        yield
        self.process.send_signal(signal.SIGCONT)

    def held_amid_strings(self, port):
        wait_for("the first keys", lambda: ask(port, 0, "DBSIZE") > 100, 120)
        return self.held()

    def ends(self, status=0):
        self.said += self.process.stdout.read()
        check_equal(self.process.wait(), status, self.said)
        return self.said


def load(client, name):
    client("FUNCTION", "LOAD", "REPLACE",
           f"#!lua name={name}\nredis.register_function('{name}', function() return 1 end)")


def ask(port, db, *command):
    with Client(port, timeout=60) as c:
        c("SELECT", db)
        return c(*command)


class ListTrap(Client):
    """Has a primary stop taking writes as soon as it has the first piece of the list."""

    def __init__(self, port):
        super().__init__(port, timeout=120)
        # A node lets only gateways SELECT, but withdraws a gateway's pop when more input comes.
        self.pipeline([("MULTI",), ("CLIENT", "SETNAME", "holdfast-gateway"), ("SELECT", 3),
                       ("CLIENT", "SETNAME", "trap"), ("EXEC",)])
        self("LLEN", "list")
        self.send_raw(self.encode("BLMOVE", STAGED, STAGED, "RIGHT", "RIGHT", 0) +
                      self.encode("CLIENT", "PAUSE", 600_000, "WRITE"))

    def springs(self):
        check_equal((type(self.read()), self.read()), (bytes, "OK"))


def owner_of_list(cluster):
    def has_list(name):
        with contextlib.suppress(ReplyError), cluster.client(name) as c:
            c("CLIENT", "SETNAME", "holdfast-gateway")
            c("SELECT", 3)
            return c("LLEN", "list") >= 0
    return wait_for("a primary", lambda: next(filter(has_list, cluster.storage()), None))


def run_as_printed(said):
    words = shlex.split(re.search(r"^  (holdfast restore .*)", said, re.M)[1])
    return holdfast(*words[1:])


def test_the_command_of_status_names_the_moment(backup):
    with Server() as server, Restoring(backup, server.port) as restore:
        with restore.held_amid_strings(server.port), server.client() as c:
            command = info(c)["command_of_notice0"]
            check(re.search(r" --to \S.* --(exact|missing)$", command), command)


def strike_each_step(restore, gateway, primary_port, strike):
    """`strike` kills the primary that has the list, and starts it again."""
    for step in "checking the target", "deleting all keys":
        restore.reaches(step)
        with restore.held():
            strike()
    restore.reaches("copying")
    with restore.held_amid_strings(gateway):
        strike()
        trap = ListTrap(primary_port())
    with trap:
        trap.springs()
        strike()
    restore.reaches("counting")
    with restore.held():
        strike()
    check(f"imported {KEYS + 2} keys" in restore.ends(), restore.said)


def test_a_group_fails_over_in_each_step(backup):
    with Group() as group:
        def strike():
            primary = group.primary()
            group.kill(primary)
            group.primary()
            group.start(primary)

        first = group.primary()
        group.ask(first, "SET", "old", 1)
        seeds = " ".join(f"127.0.0.1:{port}" for port in group.ports.values())
        with Server("mode=gateway", f"gateway.seeds={seeds}") as gateway, \
                Restoring(backup, group.ports[first], "--exact") as restore:
            strike_each_step(restore, gateway.port, lambda: group.ports[group.primary()], strike)
            backup.check_restored(gateway.port)


def test_a_cluster_fails_over_in_each_step(backup):
    with Cluster(PATIENT, coordinators=1, shards=2, gateways=1) as cluster:
        def strike():
            name = owner_of_list(cluster)
            cluster.servers[name].kill()
            cluster.servers[name].start()
            cluster.healthy()

        cluster.whole()
        gateway = cluster.ports["g1"]
        with cluster.client("g1", timeout=60) as c:
            c("MSET", "a", 1, "b", 1, "c", 1)
            load(c, "old")
        with Restoring(backup, gateway, "--exact") as restore:
            strike_each_step(restore, gateway, lambda: cluster.ports[owner_of_list(cluster)],
                             strike)
        backup.check_restored(gateway)
        check_equal(len(ask(gateway, 0, "FUNCTION", "LIST")), 1)


def test_the_given_machine_of_a_group_stays_dead(backup):
    """Keys whose answers were lost with it are not reported as having been there."""
    with Group(gateway_ports=True) as group:
        first = group.primary()
        other = group.gateways[first % 3 + 1]
        group.ask(first, "SET", "k7", "mine")
        with Restoring(backup, group.gateways[first]) as restore:
            with restore.held_amid_strings(other):
                group.kill(first)
            said = restore.ends(status=1)
        check(f"imported {KEYS + 1} keys" in said and
              '\n1 left out, already on the server (--replace overwrites): "k7"\n' in said, said)
        backup.check_restored(other, {"k7": b"mine"})


def test_the_given_machine_of_a_cluster_stays_dead(backup):
    with Cluster(PATIENT, coordinators=1, shards=2, gateways=1, gateway_ports=True) as cluster:
        cluster.whole()
        cluster.healthy()
        first, gateway = owner_of_list(cluster), cluster.ports["g1"]
        with ListTrap(cluster.ports[first]) as trap, \
                Restoring(backup, cluster.ports[f"g@{first}"]) as restore:
            trap.springs()
            cluster.servers[first].kill()
            check(f"imported {KEYS + 2} keys" in restore.ends(), restore.said)
        backup.check_restored(gateway)


def test_a_restore_that_gives_up_says_how_far_it_has_come(backup):
    with Group() as group:
        first = group.primary()
        with ListTrap(group.ports[first]) as trap, \
                Restoring(backup, group.ports[first], "--exact", "--timeout", "5") as restore:
            trap.springs()
            for node in group.ports:
                group.kill(node)
            said = restore.ends(status=69)
        for node in group.ports:
            group.start(node, wait=False)
        port = group.ports[group.primary(60)]
        confirmed = int(re.search(rf"confirmed (\d+) of {KEYS + 2} keys", said)[1])
        check_equal(confirmed, KEYS + ask(port, 3, "EXISTS", "third"), said)
        check_equal(ask(port, 3, "EXISTS", "list"), 0)
        wait_for("the first node", lambda: group.shard(first)["leader"])
        run_as_printed(said)
        backup.check_restored(port)


def test_a_restore_that_was_killed_in_a_large_value_is_finished(backup):
    with Server() as server, server.client() as c:
        c("SET", "k7", "mine")
        with ListTrap(server.port) as trap, Restoring(backup, server.port, "--missing") as restore:
            trap.springs()
            restore.process.kill()
            said = restore.ends(status=-signal.SIGKILL)
        c("CLIENT", "UNPAUSE")
        plan = holdfast("restore", backup.directory, "--port", server.port, "--missing",
                        "--dry-run")
        check(re.search(r'add: .*"list"', plan), plan)
        check_equal(int(info(c)["notices"]), 1)
        run_as_printed(said)
        check_equal(int(info(c)["notices"]), 0)
        backup.check_restored(server.port, {"k7": b"mine"})


def test_a_dry_run_changes_nothing_and_says_what_would():
    with Server() as server, server.client() as c:
        restore = ["restore", server.directory / "backup", "--port", server.port, "--dry-run"]
        c("MSET", "lost", 1, "changed", 1)
        load(c, "saved")
        c("FT.CREATE", "index", "SCHEMA", "n", "NUMERIC")
        c("FEED", "CREATE", "changes", "MATCH", "none*")
        holdfast("backup", *restore[1:4])
        c.pipeline([("DEL", "lost"), ("SET", "changed", 2), ("SELECT", 2), ("SET", "lost", 2),
                    ("SELECT", 0)])
        load(c, "later")

        def says(flags, *lines, status=0):
            last = re.search(rb"commit_seq:\d+", c("INFO", "persistence"))[0]
            said = holdfast(*restore, *flags, status=status)
            check(last + b"\r" in c("INFO", "persistence"), "something was written")
            for line in lines:
                check(line in said, f"{line!r} is not in {said}")

        says(["--exact"], "keys: 1 to add, 1 to replace, 0 to keep, 1 to delete\n"
             '  add: "lost"\n  replace: "changed"\n  delete: "lost"\n',
             "libraries: 0 to add, 1 to replace, 0 to keep, 1 to delete",
             "indexes: 0 to add, 1 to replace", "feeds: 0 to add, 0 to replace, 1 to keep")
        says(["--missing"], "keys: 1 to add, 0 to replace, 1 to keep, 0 to delete",
             "libraries: 0 to add, 0 to replace, 2 to keep")
        says(["--exact", "--match", "ch*d"], "keys: 0 to add, 1 to replace, 0 to keep, 0 to delete")
        says([], "would fail, because the server already has keys", status=69)
        c("ACL", "SETUSER", "u", "on", "nopass", "~*", "+@all", "-flushall", "-unlink")
        says(["--exact", "--user", "u"], "keys: 1 to add", "refuses FLUSHALL", status=69)
        says(["--exact", "--user", "u", "--match", "l*"], "refuses UNLINK", status=69)


def test_deleted_keys_come_back_by_their_pattern():
    with Cluster(PATIENT, coordinators=1, storage=2, shards=3, replicas=1, gateways=1) as cluster:
        cluster.whole()
        c, place = cluster.client("g1", timeout=60), cluster.directory / "backup"
        users = [f"user:{i}" for i in range(20)]
        with Following(place, c.port):
            c.pipeline([("SET", key, "old") for key in (*users, "other", "gone")])
            ask(c.port, 5, "SET", "user:five", "old")
            wait_for("the copies", lambda: len(list(place.glob("*/*/*.manifest"))) == 3, 60)
            moment = wait_until_backed_up(place, c)
            wait_for("a later time", lambda: now_ms(c) > moment + 100)
            c("DEL", "gone", *users[1:])
            c("MSET", "user:0", "new", "user:new", "new", "other", "new")
            ask(c.port, 5, "RENAME", "user:five", "user:renamed")
            load(c, "later")
            wait_until_backed_up(place, c)
        restore = ["restore", place, "--port", c.port, "--to", moment, "--match", "user:*"]
        check("keys: 20 to add, 1 to replace, 0 to keep, 2 to delete" in
              holdfast(*restore, "--exact", "--dry-run"), "the dry run")
        check('kept 1 that the server has already: "user:0"' in holdfast(*restore, "--missing"), "")
        check_equal(c("MGET", *users, "user:new", "gone"), [b"new", *[b"old"] * 19, b"new", None])
        holdfast(*restore, "--exact")
        check_equal(c("MGET", *users, "user:new", "gone", "other"),
                    [*[b"old"] * 20, None, None, b"new"])
        check_equal((ask(c.port, 5, "KEYS", "*"), c("FCALL", "later", 0)), ([b"user:five"], 1))
        check("no key of the backup matches" in holdfast(*restore[:-1], "usr:*", status=1), "")

        file = cluster.directory / "some.rdb"
        holdfast("export", place, file, "--to", moment, "--match", "user:1?", "--match", "gone")
        check("11 keys can be imported" in holdfast("import", file, "--check"), "the export")


if __name__ == "__main__":
    main(globals())

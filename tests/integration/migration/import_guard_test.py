"""What `holdfast import URL` does when its target is put to use before it has finished."""
import contextlib
import os
import random
import signal
import time

import pytest

from fixtures.cluster import PATIENT, Cluster
from fixtures.harness import Client, Server, check, check_equal, info, main, wait_for
from fixtures.importing import (EVENTS, FOLLOWS, LIBRARY, QUICK_SYNC, Import, StockServer,
                                catches_up, contents, forwarding, imported, repeating, url_of)
from fixtures.reference import Redis


@contextlib.contextmanager
def target(door):
    if door == "server":
        with StockServer() as server:
            yield server.port
    else:
        with Cluster(PATIENT, coordinators=1, storage=2, shards=2, replicas=1, gateways=1) as ours:
            ours.whole()
            yield ours.ports["g1"]


def check_gave_way(said, key):
    check(f'another client has written the key "{key}"' in said and "is complete" not in said, said)


@pytest.mark.parametrize("door, cause", [("server", "Ctrl-C"), ("server", "gap"),
                                         ("server", "change"), ("gateway", "Ctrl-C")])
def test_the_writes_of_an_application_that_has_moved_are_not_undone(door, cause):
    with Redis(*QUICK_SYNC) as redis, redis.client() as c, target(door) as port, \
            Client(port) as ours:
        c("SET", "old", "v1")
        with Import(url_of(redis), port, "--exact", "--follow") as tool:
            tool.says(FOLLOWS)
            ours.pipeline([("SET", "old", "v2"), ("SET", "new", 1)])
            if cause == "Ctrl-C":
                tool.process.send_signal(signal.SIGINT)
            else:
                c(*("CLIENT", "KILL", "TYPE", "replica") if cause == "gap" else ("SET", "old", 3))
            said = tool.ends(69, 30)
        check_gave_way(said, "old" if '"old"' in said else "new")
        check("Add --exact" in imported(url_of(redis), port, code=69), "it has resumed")
        check_equal((ours("GET", "old"), ours("GET", "new"), ours("DBSIZE")), (b"v2", b"1", 2))
        check_equal(ours("NOTICE", "LIST"), [])


@pytest.mark.parametrize("write", [("INCR", "k"), ("DEL", "k"), ("EXPIRE", "k", 9999)],
                         ids=lambda words: words[0])
def test_a_write_is_told_from_the_keys_that_expire(write):
    with Redis(*QUICK_SYNC) as redis, StockServer() as server, redis.client() as c, \
            server.client() as ours:
        c("SET", "k", 1, "EX", 1000)
        with Import(url_of(redis), server.port, "--follow") as tool:
            tool.says(FOLLOWS)
            ours("SET", "own", 1, "PX", 1)
            wait_for("an expiry", lambda: int(info(ours)["expired_keys"]) > 0)
            ours(*write)
            before = contents(server.port)
            check_gave_way(tool.finish(69), "k")
        check_equal(contents(server.port), before)


def test_a_write_is_noticed_beside_another_database_and_a_silent_source():
    with Redis() as redis, StockServer() as server, redis.client() as c, server.client() as ours:
        c("SET", "k", "old")
        ours.pipeline([("SELECT", 5), ("SET", "other", 1), ("SELECT", 0)])
        with Import(url_of(redis), server.port, "--db", 0, "--scan", "--follow") as tool:
            tool.says(FOLLOWS)
            ours("SET", "k", "new")
            check_gave_way(tool.finish(69), "k")
        check_equal(ours("GET", "k"), b"new")


def test_no_import_follows_into_a_target_that_it_may_not_watch():
    with Redis(*QUICK_SYNC) as redis, StockServer() as server, server.client() as ours:
        ours("ACL", "SETUSER", "few", "on", "nopass", "~*", "+@all", "-client|tracking")
        said = imported(url_of(redis), server.port, "--follow", "--user", "few", code=69)
        check("needs CLIENT TRACKING" in said, said)


def test_a_write_to_a_key_that_the_source_keeps_changing_is_noticed():
    with Redis(*QUICK_SYNC) as redis, StockServer() as server, redis.client() as c, \
            server.client() as ours, Import(url_of(redis), server.port, "--follow") as tool:
        tool.says(FOLLOWS)
        with repeating(lambda: c("INCR", "visits"), 0.01):
            wait_for("the key", lambda: ours("EXISTS", "visits"))
            with repeating(lambda: ours("INCR", "visits"), 0.1):
                check_gave_way(tool.ends(69, 30), "visits")


@pytest.mark.parametrize("absence", ["kill", "lost connection"])
def test_a_new_key_shows_that_a_client_came_while_nobody_watched(absence):
    with Redis(*QUICK_SYNC) as redis, StockServer() as server, redis.client() as c, \
            server.client() as ours, forwarding(server.port) as (port, _):
        c("SET", "old", "v1")
        writes = [("SET", "old", "v2"), ("SET", "new", 1)]
        with Import(url_of(redis), port, "--exact", "--follow") as tool:
            tool.says(FOLLOWS)
            if absence != "kill":
                ours.pipeline([("CLIENT", "KILL", "TYPE", "normal"), *writes])
                said = tool.ends(69, 30)
        if absence == "kill":
            ours.pipeline(writes)
            said = imported(url_of(redis), port, "--exact", "--follow", "--timeout", 5, code=69)
        check_gave_way(said, "new")
        check_equal(ours("MGET", "old", "new"), [b"v2", b"1"])


def test_the_libraries_and_indexes_of_an_application_that_has_moved_stay():
    with Redis(*QUICK_SYNC) as redis, StockServer() as server, redis.client() as c, \
            server.client() as ours:
        c("FUNCTION", "LOAD", LIBRARY.format(1))
        with Import(url_of(redis), server.port, "--exact", "--follow") as tool:
            tool.says(FOLLOWS)
            ours("FUNCTION", "LOAD", "REPLACE", LIBRARY.format(2))
            ours("FT.CREATE", "own", "SCHEMA", "f", "TEXT")
            check('left out the library "l"' in tool.finish(1), tool.said)
        check_equal((ours("FCALL", "f", 0), ours("FT._LIST")), (2, [b"own"]))


@pytest.mark.parametrize("door, flags", [("server", ()), ("gateway", ("--scan",))])
def test_what_expires_at_the_target_is_no_write(door, flags):
    """Holdfast is the source, because Debian's Redis has no fields that expire."""
    def churn():
        key, ms = random.randrange(100), random.randrange(1, 1500)
        c.pipeline([("SET", key, 1, "PX", ms), ("SELECT", 1), ("INCR", key),
                    ("PEXPIRE", key, ms), ("SELECT", 0), ("SET", key + 1, 1, "EX", 1000),
                    ("HSETEX", "hash", "PX", ms, "FIELDS", 1, key, "x")])

    with Server() as source, source.client() as c, target(door) as port, Client(port) as ours:
        c("CONFIG", "SET", *(word.lstrip("-") for word in EVENTS))
        c("HSET", "hash", "lasting", os.urandom(1000))
        with Import(url_of(source), port, "--exact", "--follow", *flags) as tool:
            tool.says(FOLLOWS)
            for _ in range(150):
                churn()
                time.sleep(0.01)
            wait_for("the key", lambda: c("SET", "late", 1, "PX", 2000) and ours("EXISTS", "late"),
                     120)
            tool.process.send_signal(signal.SIGSTOP)
            c("SET", "late", 1)
            wait_for("its expiry", lambda: ours("EXISTS", "late") == 0)
            tool.process.send_signal(signal.SIGCONT)
            catches_up(port, source.port)
            tool.finish()


def test_a_key_of_the_same_name_in_another_database_is_no_write():
    with Redis(*QUICK_SYNC) as redis, StockServer() as server, redis.client() as c, \
            server.client() as ours:
        c.pipeline([("SELECT", 2), ("SET", "queue", 1)])
        with Import(url_of(redis) + "/2", server.port, "--exact", "--follow") as tool:
            tool.says(FOLLOWS)
            ours("SET", "queue", "ours")
            tool.finish()


if __name__ == "__main__":
    main(globals())

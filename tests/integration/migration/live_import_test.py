"""`holdfast import URL`: from a running Redis, Valkey, Sentinel or Redis Cluster."""
import contextlib
import itertools
import os
import re
import signal
import threading
import time

import pytest

from fixtures.backups import holdfast
from fixtures.certificates import authority
from fixtures.cluster import PATIENT, Cluster
from fixtures.group import Group
from fixtures.harness import Client, Server, check, check_equal, free_ports, main, wait_for
from fixtures.importing import (EVENTS, FOLLOWS, KEYS, LIBRARY, MANAGED, QUICK_SYNC, Import, Nodes,
                                calls, catches_up, contents, differences, fill, forwarding,
                                hide_writes, imported, moving_slot, redis_cluster, small_value,
                                terse_proxy, url_of, writing)
from fixtures.partners import PARTNERS
from fixtures.reference import Redis

WAYS = pytest.mark.parametrize("way", [QUICK_SYNC, MANAGED + EVENTS], ids=["replica", "managed"])


@pytest.mark.parametrize("flags", [(), ("--scan",)], ids=["replica", "scan"])
def test_a_cluster_that_reshards_and_fails_over(flags):
    with redis_cluster(*EVENTS) as nodes, \
            Cluster(PATIENT, coordinators=1, storage=2, shards=2, replicas=1, gateways=1) as ours:
        ports, gateway = [node.port for node in nodes], ours.ports["g1"]
        node = ours.ports[ours.whole()]
        check("port of a gateway" in imported(url_of(nodes[0]), node, code=69), "no advice")
        fill(*ports)
        for primary in nodes[:3]:
            with primary.client() as c:
                c("FUNCTION", "LOAD", LIBRARY.format(1))
        with Import(url_of(nodes[0]), gateway, "--follow", *flags) as tool:
            with writing(ports, KEYS):
                tool.says(FOLLOWS)
                with moving_slot("a", nodes[2], nodes[1], nodes[:1]):
                    with contextlib.closing(Nodes(ports)) as c, Client(gateway) as target:
                        c("SET", "{a}moving", "asked")
                        wait_for("a key in a moving slot", lambda: target("GET", "{a}moving"))
            catches_up(gateway, *ports[:3])
            check("starting over" not in tool.said, tool.said)
            with writing(ports, KEYS):
                nodes[0].process.kill()
                with nodes[3].client() as c:
                    c("CLUSTER", "FAILOVER", "TAKEOVER")
                tool.says("starting over")
                tool.says(FOLLOWS)
            catches_up(gateway, *ports[1:])
        with writing(ports[1:], KEYS), Import(url_of(nodes[1]), gateway, "--follow",
                                              *flags) as tool:
            tool.says("resuming")
            tool.says(FOLLOWS)
        check("is complete" in imported(url_of(nodes[3]), gateway, *flags), "no success")
        check_equal(differences(gateway, *ports[1:]), [])
        with Client(gateway) as c:
            check_equal((c("FCALL", "f", 0), c("EXISTS", "holdfast:import")), (1, 0))


@WAYS
def test_writes_flushes_gaps_and_a_kill(way):
    with Redis(*way) as redis, Server() as server, redis.client() as c, server.client() as ours:
        fill(redis.port)
        with writing([redis.port], KEYS), Import(url_of(redis), server.port, "--follow") as tool:
            tool.says("replicating" if way is QUICK_SYNC else "scanning")
            tool.says(FOLLOWS)
        c("DEL", "k0", "k1", "k2", "counter")
        with Import(url_of(redis), server.port, "--follow") as tool:
            with writing([redis.port], KEYS):
                tool.says(FOLLOWS)
                c("FUNCTION", "LOAD", LIBRARY.format(2))
                c.pipeline([("MSET", "a", 1, "b", 2, "c", 3), ("RENAME", "a", "d"),
                            ("MOVE", "b", 1), ("COPY", "c", "e", "DB", 2),
                            ("BITOP", "NOT", "f", "c"),
                            ("EVAL", "redis.call('rpush', 'g', 2, 1)", 0), ("PEXPIRE", "c", 1),
                            ("SORT", "g", "STORE", "h"), ("LMOVE", "g", "i", "LEFT", "LEFT"),
                            ("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM"),
                            ("XADD", "s", 1, "f", 1)])
                wait_for("the function", lambda: ours("FCALL", "f", 0) == 2)
            catches_up(server.port, redis.port)
            check("starting over" not in tool.said, tool.said)
            for cause in (("SWAPDB", 1, 2), ("FLUSHDB",),
                          ("CLIENT", "KILL", "TYPE", "replica" if way is QUICK_SYNC else "pubsub")):
                c.pipeline([("MULTI",), cause, ("SET", cause[0], 1), ("EXEC",)])
                tool.says("starting over")
                tool.says(FOLLOWS)
                catches_up(server.port, redis.port)
            c.pipeline([("XADD", "s", 1, "f", 1), ("XGROUP", "CREATE", "s", "g", 0)])
            catches_up(server.port, redis.port)
            c("XREADGROUP", "GROUP", "g", "me", "STREAMS", "s", ">")
            catches_up(server.port, redis.port)
            c("XACK", "s", "g", 1)  # which sends no event
            c("FUNCTION", "DELETE", "l")
            before = contents(redis.port)
            check(f"{len(before)} keys are equal" in tool.finish(), tool.said)
        check_equal((contents(server.port), contents(redis.port)), (before, before))
        check_equal(ours("FUNCTION", "LIST"), [])


@WAYS
def test_keys_of_other_clients_are_kept(way):
    with Redis(*way) as redis, Server() as server, redis.client() as c, server.client() as ours:
        c("MSET", "stays", 1, "goes", 1, "returns", 1)
        with Import(url_of(redis), server.port, "--follow") as tool:
            tool.says(FOLLOWS)
            c.pipeline([("DEL", "returns"), ("SET", "next", 1)])
            wait_for("the deletion", lambda: ours("EXISTS", "returns") == 0)
            ours("MSET", "own", "ours", "brief", "ours")
            c.pipeline([("MULTI",), ("SET", "brief", 1), ("DEL", "brief"), ("SET", "last", 1),
                        ("EXEC",)])
            wait_for("the last key", lambda: ours("EXISTS", "last"))
        ours("SET", "returns", "ours")
        c("DEL", "goes")
        said = imported(url_of(redis), server.port)
        check('db0 "own": written by another client' in said and "has 3 keys" in said, said)
        check_equal(ours("MGET", "own", "brief", "returns", "goes", "stays"),
                    [b"ours"] * 3 + [None, b"1"])


@pytest.mark.parametrize("size", [1, 3000], ids=["small", "large"])
def test_a_key_of_another_client_is_not_overwritten(size):
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c, \
            server.client() as ours, Import(url_of(redis), server.port, "--follow") as tool:
        tool.says(FOLLOWS)
        ours("SET", "both", "ours")
        c("RPUSH", "both", *(os.urandom(1000) for _ in range(size)))
        for said in (tool.ends(69, 30), imported(url_of(redis), server.port, code=69)):
            check('another client has written the key "both"' in said, said)
        check_equal(ours("GET", "both"), b"ours")
        imported(url_of(redis), server.port, "--exact")
        check_equal(ours("LLEN", "both"), size)


@pytest.mark.parametrize("command, elements", [("SET", 0), ("RESTORE", 1), ("RPUSH", 3000)])
def test_a_key_that_appears_right_before_its_copy_is_not_overwritten(command, elements):
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c, \
            server.client() as ours:
        c("RPUSH" if elements else "SET", "both", *(os.urandom(1000) for _ in range(elements or 1)))
        created = []

        def come_first(data):
            if b"%b\r\n$4\r\nboth" % command.encode() in data:
                created.append(ours("SET", "both", "ours", "NX"))
            return data

        with forwarding(server.port, come_first) as (port, _):
            # A large value takes its key before its first piece comes.
            said = imported(url_of(redis), port, code=0 if command == "RPUSH" else 69)
        if command == "RPUSH":
            check_equal((set(created), ours("LLEN", "both")), ({None}, elements))
        else:
            check('written the key "both"' in said and ours("GET", "both") == b"ours", said)


def kill_at_first_writes(source, server, *flags, arrive):
    """Kills an import whose first keys are lost on the way, or arrive without an answer."""
    sent = threading.Event()

    def cut(data):
        if b"RESTORE" in data:
            sent.set()
        return b"" if sent.is_set() and (not arrive or data.startswith(b"+OK")) else data

    with forwarding(server.port, cut) as (port, _), server.client() as ours, \
            Import(url_of(source), port, *flags):
        wait_for("the writes", lambda: sent.is_set() and (not arrive or ours("DBSIZE") > 1))


def test_a_key_that_a_kill_kept_from_being_written_is_not_the_imports():
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c, \
            server.client() as ours:
        c.pipeline([("RPUSH", "both", "theirs"), ("RPUSH", "gone", "theirs")])
        kill_at_first_writes(redis, server, arrive=False)
        c("DEL", "gone")
        ours.pipeline([("RPUSH", "both", "ours"), ("RPUSH", "gone", "ours")])
        check('written the key "both"' in imported(url_of(redis), server.port, code=69), "unnamed")
        check_equal(ours("LPOP", "both"), b"ours")
        imported(url_of(redis), server.port)
        check_equal((ours("LPOP", "both"), ours("LPOP", "gone")), (b"theirs", b"ours"))


@pytest.mark.parametrize("kind", ["replicated", "scanned", "documents"])
def test_keys_that_were_written_right_before_a_kill_are_the_imports(kind):
    with Server() if kind == "documents" else Redis(*QUICK_SYNC) as source, Server() as server, \
            source.client() as c, server.client() as ours:
        pairs = [word for pair in enumerate(range(600)) for word in pair]
        c.pipeline([*map(small_value, range(7)), ("SET", "packed", 1000 * "x"),
                    ("SADD", "set", "x", *pairs), ("HSET", "hash", *pairs),
                    ("ZADD", "zset", "-0", "x", *pairs), ("RPUSH", "list", *pairs * 5)])
        if kind == "documents":
            c.pipeline([("JSON.SET", "doc", "$", '{"b":1.50,"a":[]}'), ("BF.ADD", "filter", "x"),
                        ("HPEXPIREAT", "hash", 4 * 10**12, "FIELDS", 1, 7)])
        flags = () if kind == "replicated" else ("--scan",)
        kill_at_first_writes(source, server, *flags, arrive=True)
        wait_for("all keys", lambda: ours("DBSIZE") == c("DBSIZE") + 1)
        ours("HDEL", "hash", *[7] if kind == "documents" else ["none"])  # as if it had expired
        c.pipeline([("FLUSHALL",), ("SET", "hash", "changed")])
        imported(url_of(source), server.port, *flags)
        check_equal((ours("KEYS", "*"), ours("GET", "hash")), ([b"hash"], b"changed"))


def test_the_ledger_does_not_grow_with_keys_that_come_and_go():
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c, \
            server.client() as ours:
        c("SET", "first", 1)
        with Import(url_of(redis), server.port, "--follow") as tool:
            tool.says(FOLLOWS)
            for turn in range(3):
                keys = [f"{turn}:{i}" for i in range(3000)]
                c.pipeline([("SET", key, 1) for key in keys])
                wait_for("the keys", lambda: ours("DBSIZE") == 3002)
                c("DEL", *keys)
                wait_for("their end", lambda: ours("DBSIZE") == 2)
            wait_for("a short ledger", lambda: sum(
                map(len, ours("LRANGE", "holdfast:import", 1, -1))) < 8 * 4200)
        c("DEL", "first")
        check("resuming" in imported(url_of(redis), server.port), "it began anew")
        check_equal(ours("KEYS", "*"), [])


def test_a_resumed_import_knows_its_source_and_its_libraries():
    def library(name, result):
        return f"#!lua name={name}\nredis.register_function('{name}', function() {result} end)"

    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c, \
            server.client() as ours:
        c("SET", "k", 1)
        for client, name in ((c, "gone"), (ours, "own")):
            client("FUNCTION", "LOAD", library(name, "return 1"))
        with forwarding(redis.port) as (port, lead_to):
            with Import(f"redis://127.0.0.1:{port}", server.port, "--follow", "--scan") as tool:
                tool.says(FOLLOWS)
            with Redis(*QUICK_SYNC) as other:
                lead_to(other.port)
                said = imported(f"redis://127.0.0.1:{port}", server.port, "--scan", code=69)
        check("another source" in said and ours("GET", "k") == b"1", said)
        c.pipeline([("FUNCTION", "DELETE", "gone"), ("FUNCTION", "LOAD", library("own", ""))])
        said = imported(url_of(redis), server.port, code=1)
        check("resuming" in said and "another of that name" in said, said)
        check_equal((len(ours("FUNCTION", "LIST")), ours("FCALL", "own", 0)), (1, 1))


@pytest.mark.parametrize("way, flags", [(QUICK_SYNC, ()), (MANAGED + EVENTS, ("--trust-events",))],
                         ids=["replica", "managed"])
def test_writers_wait_only_for_the_keys_that_have_changed(way, flags):
    with Redis(*way) as redis, Server() as server, redis.client() as c, server.client() as ours:
        fill(redis.port)
        c.pipeline([("XADD", "s", 1, "f", 1), ("XGROUP", "CREATE", "s", "g", 0),
                    ("XREADGROUP", "GROUP", "g", "me", "STREAMS", "s", ">")])
        with Import(url_of(redis), server.port, "--follow", *flags) as tool:
            tool.says(FOLLOWS)
            before = calls(ours, "type")
            c.pipeline([("SET", "k0", "new"), ("DEL", "k1"), ("LPOP", "large"),
                        ("XACK", "s", "g", 1)])
            wait_for("the change", lambda: ours("GET", "k0") == b"new")
            said = tool.finish()
        check("comparing 4 unconfirmed keys" in said and calls(ours, "type") < before + 20, said)
        check_equal(differences(server.port, redis.port), [])


def test_many_changes_are_confirmed_while_clients_write():
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c, \
            server.client() as ours, Import(url_of(redis), server.port, "--follow") as tool:
        tool.says(FOLLOWS)
        c.pipeline([("SET", i, 1) for i in range(13_000)])
        wait_for("a comparison", lambda: calls(ours, "type") >= 3000, 60)
        check(int(re.search(r"comparing (\d+) unconfirmed", tool.finish())[1]) <= 10_000, tool.said)


@pytest.mark.parametrize("harm", ["a new key at the target", "some events are off"])
def test_all_keys_are_compared_again_if_their_numbers_differ(harm):
    with Redis("--notify-keyspace-events", "E$") as redis, Server() as server, \
            redis.client() as c, server.client() as ours:
        c("SET", "k", 1)
        with Import(url_of(redis), server.port, "--follow", "--scan", "--trust-events") as tool:
            tool.says(FOLLOWS)
            if "target" in harm:
                ours("SET", "own", 1)
            else:
                c.pipeline([("SET", "heard", 1), ("HSET", "unheard", "f", 1)])
            check("comparing all keys" in tool.finish(), tool.said)
        check_equal(differences(server.port, redis.port), [(0, b"own")] * ("target" in harm))


@pytest.mark.parametrize("classes, step", [("Egx", "all keys"), ("E$", "all keys"),
                                           ("EA", "unconfirmed keys")])
def test_events_are_trusted_only_if_each_kind_of_write_has_sent_one(classes, step):
    with Redis("--notify-keyspace-events", classes) as redis, Server() as server, \
            redis.client() as c:
        c.pipeline([("MSET", "n", 1, "timed", 1), ("HSET", "hash", "f", 1), ("ZADD", "z", 1, "m")])
        with Import(url_of(redis), server.port, "--follow", "--scan", "--trust-events") as tool:
            tool.says(FOLLOWS)
            c.pipeline([("EXPIRE", "timed", 9999), ("INCR", "n"), ("HINCRBY", "hash", "f", 1),
                        ("ZINCRBY", "z", 1, "m")])
            said = tool.finish()
        check_equal(differences(server.port, redis.port), [])
        check(step in said.split("finishing")[1], said)


@pytest.mark.parametrize("counts", ["missing", "reset"])
def test_a_swap_that_no_count_tells_of_is_mended(counts):
    def hide(data):
        return data.replace(b"cmdstat_", b"private_") if counts == "missing" else data

    with Redis(*EVENTS) as redis, Server() as server, redis.client() as c, \
            forwarding(redis.port, hide) as (port, _):
        c.pipeline([("SET", "k", 0), ("SELECT", 1), ("SET", "k", 1)])
        with Import(f"redis://127.0.0.1:{port}", server.port, "--follow", "--scan",
                    "--trust-events") as tool:
            tool.says(FOLLOWS)
            c.pipeline([("MULTI",), ("SWAPDB", 0, 1),
                        ("CONFIG", "RESETSTAT") if counts == "reset" else ("PING",), ("EXEC",)])
            c("SET", "heard", 1)
            tool.finish()
        check_equal(differences(server.port, redis.port), [])


def test_ctrl_c_during_the_early_comparison_finishes_the_import():
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c:
        c.pipeline([("SET", i, 1) for i in range(3000)])
        with Import(url_of(redis), server.port, "--follow", "--rate", "50kb") as tool:
            tool.says("comparing them")
            check(FOLLOWS not in tool.finish() and "3000 keys are equal" in tool.said, tool.said)


def test_a_target_that_does_not_name_its_writes_is_compared_whole():
    with Redis(*QUICK_SYNC) as redis, Server() as server, server.client() as ours:
        with Import(url_of(redis), server.port, "--follow") as tool:
            tool.says(FOLLOWS)
            hide_writes(ours)
            check("comparing all keys" in tool.finish(), tool.said)


def test_a_command_whose_keys_are_unknown_makes_it_compare_all_keys():
    with Redis(*QUICK_SYNC, "--rename-command", "MSET", "MANY") as redis, Server() as server, \
            redis.client() as c:
        c("MANY", "a", 1, "b", 1)
        with Import(url_of(redis), server.port, "--follow") as tool:
            tool.says(FOLLOWS)
            c("MANY", "a", 2, "b", 2)
            tool.finish()
        check_equal(differences(server.port, redis.port), [])


def test_an_import_that_another_has_displaced_is_no_success():
    with Redis(*QUICK_SYNC) as first, Redis(*QUICK_SYNC) as second, Server() as server:
        for redis in (first, second):
            with redis.client() as c:
                c("SET", "k", redis.port)
        with Import(url_of(first), server.port, "--follow") as earlier:
            earlier.says(FOLLOWS)
            with Import(url_of(second), server.port, "--follow", "--exact") as later:
                later.says(FOLLOWS)
                check("another import has taken over" in earlier.finish(69), earlier.said)
                later.finish()
        check_equal(differences(server.port, second.port), [])


def test_a_ledger_that_was_being_rewritten_has_no_deleted_keys():
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c, \
            server.client() as ours:
        keys = [f"k{i}" for i in range(2100)]
        c.pipeline([("SET", key, 1) for key in keys])
        ours("ACL", "SETUSER", "default", "-ltrim")
        with Import(url_of(redis), server.port, "--follow") as tool:
            tool.says(FOLLOWS)
            c("DEL", *keys)
            check("NOPERM" in tool.ends(69, 60), tool.said)
        ours("ACL", "SETUSER", "default", "+ltrim")
        free = [key for key in keys if ours("SET", key, "ours", "NX")]
        imported(url_of(redis), server.port)
        check_equal(ours("DBSIZE"), len(free))


def test_an_equal_library_of_another_client_is_kept():
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c, \
            server.client() as ours:
        for client in (c, ours):
            client("FUNCTION", "LOAD", LIBRARY.format(1))
        with Import(url_of(redis), server.port, "--follow") as tool:
            tool.says(FOLLOWS)
            c("FUNCTION", "DELETE", "l")
            tool.finish()
        check_equal(ours("FCALL", "f", 0), 1)


def test_a_slot_may_move_during_the_early_comparison():
    with redis_cluster() as nodes, Server() as server:
        ports = [node.port for node in nodes]
        fill(*ports)
        with contextlib.ExitStack() as stack:
            with contextlib.closing(Nodes(ports)) as c:
                c("MSET", "{a}1", 1, "{a}2", 2)
                with nodes[2].client() as old, nodes[1].client() as new:
                    slot = old("CLUSTER", "KEYSLOT", "a")
                    new("CLUSTER", "SETSLOT", slot, "IMPORTING", old("CLUSTER", "MYID"))
                    old("CLUSTER", "SETSLOT", slot, "MIGRATING", new("CLUSTER", "MYID"))
                    old("MIGRATE", "127.0.0.1", nodes[1].port, "{a}1", 0, 60_000)
            tool = stack.enter_context(Import(url_of(nodes[0]), server.port, "--follow"))
            tool.says(FOLLOWS)
            with moving_slot("a", nodes[2], nodes[1], nodes[:1]):
                pass
            said = tool.finish()
        check("unconfirmed" in said and "starting over" not in said, said)
        check_equal(differences(server.port, *ports[:3]), [])


def test_keys_that_expire_during_a_comparison_are_copied_meanwhile():
    """Otherwise their events would pile up, until the source closes the connection."""
    with Redis(*MANAGED, *EVENTS, "--enable-debug-command", "yes") as redis, Server() as server, \
            redis.client() as c, server.client() as ours:
        c("DEBUG", "POPULATE", 30_000)
        c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        with Import(url_of(redis), server.port, "--follow") as tool:
            tool.says(FOLLOWS)
            # An import that hears of an expiry at the target reads the key, and so ends it early.
            hide_writes(ours)
            c.pipeline([("SELECT", 1), ("SET", "brief", 1, "PX", 300)])
            wait_for("the key", lambda: calls(ours, "restore") > 30_000 or calls(ours, "unlink"))
            tool.process.send_signal(signal.SIGINT)
            tool.says("comparing all keys")
            tool.process.send_signal(signal.SIGSTOP)
            before = calls(ours, "unlink")
            wait_for("its expiry", lambda: c("EXISTS", "brief") == 0)
            time.sleep(0.2)  # Changes may wait for a moment.
            tool.process.send_signal(signal.SIGCONT)
            tool.ends()
        check(calls(ours, "unlink") > before + 1, "only the import's own key was deleted")


def test_no_success_while_clients_write():
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c:
        fill(redis.port)
        with contextlib.ExitStack() as stack:
            with writing([redis.port], KEYS):
                tool = stack.enter_context(Import(url_of(redis), server.port))
                tool.says("waiting until nothing is written")
                check_equal(c("SET", "k", 1), "OK")
                check_equal(c("WAIT", 1, 2500), 0, "replicas that count")
                check_equal(tool.process.poll(), None, tool.said)
            tool.ends()
        check_equal(differences(server.port, redis.port), [])
        check(b"cmdstat_lrange" in c("INFO", "commandstats"), "nothing was compared")
        with server.client() as ours:
            check(b"cmdstat_lpop" in ours("INFO", "commandstats"), "the list was not replayed")


def test_status_names_the_import_if_a_source_refuses_to_be_replicated():
    with Redis(*MANAGED) as redis, Server() as server, server.client() as ours:
        ours("REPLICAOF", "127.0.0.1", redis.port)
        said = wait_for("the reason", lambda: re.search(
            "(?s)unknown command.*", holdfast("status", "--port", server.port, status=1)))[0]
        check("holdfast import --follow" in " ".join(said.split()), said)


def test_a_write_just_before_the_subscription_needs_no_event():
    def write_after_info(data):
        if b"rdb_changes_since_last_save" in data:
            with redis.client() as writer:
                if writer("PUBSUB", "NUMPAT") == 0:
                    writer("INCR", "early")
        return data

    with Redis(*EVENTS) as redis, Server() as server, redis.client() as c, \
            forwarding(redis.port, write_after_info) as (port, _), \
            Import(f"redis://127.0.0.1:{port}", server.port, "--follow", "--scan") as tool:
        tool.says(FOLLOWS)
        before = calls(c, "info")
        looks = itertools.count(1)  # Each look is an INFO too.
        wait_for("three checks", lambda: calls(c, "info") - next(looks) >= before + 3)
        check(c("INCR", "early") > 1, "nothing was written before the subscription")
        catches_up(server.port, redis.port)
        said = tool.finish()
    check("starting over" not in said and "notify-keyspace-events" not in said, said)


def test_events_that_are_off_are_named():
    with Redis() as redis, Server() as server, redis.client() as c:
        with Import(url_of(redis), server.port, "--follow", "--scan") as tool:
            tool.says(FOLLOWS)
            c("SET", "missed", 1)
            tool.says("notify-keyspace-events to EA")
            c("CONFIG", "SET", "notify-keyspace-events", "EA")
            c("SET", "heard", 1)
            tool.says(FOLLOWS)
            catches_up(server.port, redis.port)
            tool.finish()


@pytest.mark.parametrize("partner", PARTNERS, ids=str)
@pytest.mark.parametrize("rules", [(), ("-psync",), ("-psync", "-memory")], ids=" ".join)
def test_large_values_of_newer_servers(partner, rules):
    with partner.server(*QUICK_SYNC) as redis, Server() as server, redis.client() as c:
        words = [os.urandom(500) for _ in range(3000)]
        pairs = [word for pair in enumerate(words) for word in pair]
        c.pipeline([("RPUSH", "list", *words), ("SADD", "set", *words), ("HSET", "hash", *pairs),
                    ("ZADD", "zset", "-inf", "low", *pairs), ("SET", "string", b"".join(words)),
                    ("PEXPIREAT", "list", 4 * 10**12), ("HSET", "small", 7, 1),
                    *(("XADD", "stream", "*", "f", os.urandom(100_000)) for _ in range(180)),
                    ("XGROUP", "CREATE", "stream", "g", 0),
                    ("XREADGROUP", "GROUP", "g", "me", "COUNT", 3, "STREAMS", "stream", ">"),
                    *map(small_value, range(7)),
                    *[("XTRIM", "stream", "MAXLEN", 179)] * ("-memory" not in rules),
                    *(("HPEXPIREAT", key, 4 * 10**12, "FIELDS", 1, 7)
                      for key in ("hash", "small"))])
        c("ACL", "SETUSER", "mover", "on", ">p@ss/word", "~*", "&__keyevent@*__:*", "+@read",
          "+info", "+select", "+function|list", "+psubscribe", "+replconf", "+psync", *rules)
        said = imported(f"REDIS://mover:p%40ss%2Fword@127.0.0.1:{redis.port}/", server.port)
        check(("scanning" if rules else "replicating") in said and "starting" not in said, said)
        check_equal(differences(server.port, redis.port), [])
        with server.client() as ours:
            for key in ("hash", "small"):
                check_equal(ours("HPEXPIRETIME", key, "FIELDS", 1, 7), [4 * 10**12])
            check(b"cmdstat_hset" in ours("INFO", "commandstats"), "the hash came whole")


def test_a_value_that_holdfast_lacks_is_no_success():
    with PARTNERS[0].server(*QUICK_SYNC) as redis, Server() as server, redis.client() as c:
        c("ARSET", "array", 0, "x"), c("SET", "k", 1)
        said = imported(url_of(redis), server.port, code=1)
        check('db0 "array": refused with' in said and "1 of 2 keys differ" in said, said)
        c("DEL", "array")
        check("resuming" in imported(url_of(redis), server.port), "it began anew")


def test_sentinels_and_a_group_that_both_fail_over():
    with Redis(*QUICK_SYNC) as master, \
            Redis(*QUICK_SYNC, "--replicaof", "127.0.0.1", master.port) as replica, \
            Group() as group, master.client() as c:
        fill(master.port)
        # WAIT counts only the writes of its own connection.
        check_equal(c.pipeline([("SET", "before", 1), ("WAIT", 1, 60_000)])[1], 1)
        for redis in (master, replica):
            with redis.client() as admin:
                admin("ACL", "SETUSER", "mover", "on", ">secret", "~*", "+@all")
        with Redis("--sentinel") as sentinel, sentinel.client() as s:
            s("SENTINEL", "MONITOR", "shop", "127.0.0.1", master.port, 1)
            s("SENTINEL", "MONITOR", "other", "127.0.0.1", *free_ports(1), 1)
            primary = wait_for("a primary", group.find_primary)
            port = group.ports[primary]
            check("--master: " in imported(url_of(sentinel), port, code=69), "no advice")
            url = f"redis://mover:secret@127.0.0.1:{sentinel.port}"
            with Import(url, port, "--follow", "--master", "shop") as tool:
                tool.says(FOLLOWS)
                group.servers[primary].kill()
                wait_for("a failover", lambda: s("SENTINEL", "FAILOVER", "shop"))
                tool.says(f"replicating 127.0.0.1:{replica.port}")
                tool.says(FOLLOWS)
                with replica.client() as promoted:
                    wait_for("a write", lambda: promoted("SET", "after", 1))
                tool.finish()
        primary = wait_for("a primary", group.find_primary)
        check_equal(differences(group.ports[primary], replica.port), [])


def test_indexes_and_documents():
    """Holdfast is the source, because no Redis of the tests has the modules."""
    with Server() as source, Server() as server, source.client() as c, server.client() as ours:
        c("FT.CREATE", "books", "PREFIX", 1, "b:", "LANGUAGE", "german", "STOPWORDS", 1, "zeit",
          "SCHEMA", "title", "AS", "t", "TEXT", "WEIGHT", 2, "SORTABLE", "tags", "TAG", "SEPARATOR",
          ";", "v", "VECTOR", "HNSW", 6, "TYPE", "FLOAT32", "DIM", 2, "DISTANCE_METRIC", "L2")
        c("FT.CREATE", "docs", "ON", "JSON", "SCHEMA", "$.tag", "AS", "tag", "TAG")
        c("HSET", "b:1", "title", "Die Zeit", "tags", "a;b")
        c("JSON.SET", "d", "$", '{"tag":"x,y"}')
        c("BF.ADD", "filter", "x")
        for flags in ((), ("--scan", "--exact")):
            check("search indexes: 2" in imported(url_of(source), server.port, *flags), "indexes")
            check_equal(sorted(ours("FT._LIST")), [b"books", b"docs"])
            for name, query in (("books", "@tags:{b} -zeit die"), ("docs", r"@tag:{x\,y}")):
                check_equal(ours("FT.INFO", name)[:8], c("FT.INFO", name)[:8])
                check_equal(ours("FT.SEARCH", name, query), c("FT.SEARCH", name, query))
            check_equal(ours("BF.EXISTS", "filter", "x"), 1)
            ours("FT.CREATE", "surplus", "SCHEMA", "f", "TEXT")


def test_targets_that_have_keys_and_single_databases():
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c, \
            server.client() as ours:
        c.pipeline([("SET", "zero", 0), ("SELECT", 2), ("SET", "two", 2)])
        ours("SET", "own", 1)
        check("Add --exact" in imported(url_of(redis), server.port, code=69), "no advice")
        check("same server" in imported(url_of(server), server.port, "--exact", code=69), "itself")
        imported(url_of(redis) + "/2", server.port)
        check_equal(sorted(contents(server.port)), [(0, b"own"), (2, b"two")])
        imported(url_of(redis), server.port, "--db", 2, "--exact")
        check_equal(sorted(contents(server.port)), [(0, b"two"), (2, b"two")])
        ours("RPUSH", "holdfast:import", "1 192.0.2.1:6379")
        check("import from 192.0.2.1" in imported(url_of(redis), server.port, code=69), "another")
        imported(url_of(redis), server.port, "--exact")
        check_equal(differences(server.port, redis.port), [])


def test_a_target_that_evicts_is_no_success():
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c, \
            server.client() as ours:
        c.pipeline([("SET", f"k{i}", os.urandom(10_000), "EX", 9999) for i in range(2000)])
        used = int(ours("INFO", "memory").split(b"used_memory:")[1].split()[0])
        ours("CONFIG", "SET", "maxmemory-policy", "volatile-lru", "maxmemory", used + 15_000_000)
        said = imported(url_of(redis), server.port, code=1)
        check("raise its maxmemory" in said and "keys are equal" not in said, said)
        ours("CONFIG", "SET", "maxmemory", used + 200_000_000)
        check("2000 keys are equal" in imported(url_of(redis), server.port), "it did not resume")


def test_a_source_that_lists_no_databases_is_not_empty():
    with Redis(*MANAGED) as redis, Server() as server, redis.client() as c, \
            terse_proxy(redis.port) as port:
        c("SET", "k", 1)
        c.pipeline([("SELECT", 5), ("SET", "k", 5)])
        imported(f"redis://127.0.0.1:{port}", server.port)
        check_equal(differences(server.port, redis.port), [])


def test_writes_that_nothing_tells_of_are_no_success():
    with Redis(*MANAGED) as redis, Server() as server, redis.client() as c, \
            terse_proxy(redis.port) as port, \
            Import(f"redis://127.0.0.1:{port}/0", server.port, "--follow") as tool:
        tool.says(FOLLOWS)
        c("SET", "unheard", 1)
        check("stop all of its writers" in tool.finish(), tool.said)
        check_equal(differences(server.port, redis.port), [])


def test_a_slot_that_is_stuck_on_its_way_to_a_new_node():
    with redis_cluster() as nodes, Server() as server, nodes[2].client() as old, \
            nodes[3].client() as new:
        new("CLUSTER", "RESET", "HARD")
        old("CLUSTER", "MEET", "127.0.0.1", nodes[3].port, new("CONFIG", "GET", "cluster-port")[1])
        for node in nodes[:3]:
            with node.client() as c:
                wait_for("the new node", lambda: new("CLUSTER", "MYID") in c("CLUSTER", "NODES"))
        wait_for("its view", lambda: b"cluster_state:ok" in new("CLUSTER", "INFO"))
        old("SET", "a", 1)
        with contextlib.ExitStack() as stack:
            with moving_slot("a", nodes[2], nodes[3], nodes[:2]):
                tool = stack.enter_context(Import(url_of(nodes[0]), server.port))
                tool.says("a slot is moving")
            tool.ends()
        check_equal(list(contents(server.port)), [(0, b"a")])


def test_a_server_is_not_its_own_source_under_another_database():
    with Server() as server, server.client() as ours:
        ours.pipeline([("SET", "zero", 0), ("SELECT", 2), ("SET", "two", 2)])
        said = imported(url_of(server), server.port, "--db", 2, "--exact", code=69)
        check("same server" in said, said)
        check_equal(sorted(contents(server.port)), [(0, b"zero"), (2, b"two")])


def test_a_replica_of_the_target_is_no_source():
    with Server() as server, Redis("--replicaof", "127.0.0.1", server.port) as redis, \
            server.client() as ours, redis.client() as c:
        ours("RPUSH", "large", *(os.urandom(1000) for _ in range(4000)))
        wait_for("the copy", lambda: c("LLEN", "large") == 4000)
        c("CLIENT", "PAUSE", 300, "WRITE")  # which makes the replica lag
        with Import(url_of(redis), server.port, "--exact", "--scan", "--rate", "2mb") as tool:
            tool.reader.join(60)
            check_equal(ours("LLEN", "large"), 4000, tool.said)
            check("replica of the target" in tool.ends(69), tool.said)


@pytest.mark.parametrize("cause", ["Ctrl-C", "gap"])
def test_a_target_that_was_put_to_use_is_left_alone(cause):
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c, \
            server.client() as ours, \
            Import(url_of(redis), server.port, "--follow", "--exact") as tool:
        tool.says(FOLLOWS)
        ours.pipeline([("DEL", "holdfast:import"), ("SET", "order", 1)])
        if cause == "gap":
            c("CLIENT", "KILL", "TYPE", "replica")
        check("no longer has" in (tool.ends(69) if cause == "gap" else tool.finish(69)), tool.said)
        check_equal(ours("KEYS", "*"), [b"order"])


def test_no_marker_stays_that_would_let_a_later_import_delete_keys():
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c, \
            server.client() as ours:
        c("ACL", "SETUSER", "narrow", "on", ">p", "~app:*", "+@all")
        ours("SET", "own", 1)
        imported(f"redis://narrow:p@127.0.0.1:{redis.port}", server.port, "--exact", code=69)
        check_equal(ours("KEYS", "*"), [b"own"])
        with Import(url_of(redis) + "/2", server.port, "--follow") as tool:
            tool.says(FOLLOWS)
        imported(url_of(redis), server.port, "--exact")
        check_equal(contents(server.port), {})


def test_a_cluster_with_a_node_down_is_not_empty():
    with Redis(*QUICK_SYNC) as redis, \
            Cluster(PATIENT, coordinators=1, storage=2, shards=2, replicas=1, gateways=1) as ours:
        ours.whole()
        holders = {ours.primary(1), ours.primary(2)}
        with Client(ours.ports["g1"], timeout=60) as c:
            c("SET", "holdfast:import", 1)
            other, = (name for name in holders if ours.ask(name, "DBSIZE") == 0)
            c("DEL", "holdfast:import")
        ours.servers[other].kill()
        with Import(url_of(redis), ours.ports["g1"]) as tool:
            tool.says("not all nodes", 20)
            check("replicating" not in tool.ends(69), tool.said)


def test_tls_passwords_and_mistakes():
    port, = free_ports(1)
    with authority() as ca, Server() as server, \
            Redis(*QUICK_SYNC, "--requirepass", "s3cret", "--tls-port", port, "--tls-cert-file",
                  ca.sign("server", address="127.0.0.1").file("server"), "--tls-key-file",
                  ca.key("server"), "--tls-auth-clients", "no") as redis, redis.client() as c:
        c("AUTH", "s3cret"), c("SET", "k", 1)
        c("ACL", "SETUSER", "deaf", "on", ">s3cret", "~*", "+@all", "-psync", "resetchannels")
        plain, secure = f"127.0.0.1:{redis.port}", f"rediss://127.0.0.1:{port}"
        for code, advice, *words in (
                (69, "REDISCLI_AUTH", f"redis://{plain}"),
                (69, "WRONGPASS", f"redis://:s3cret1@{plain}"),
                (69, "--source-cacert", secure),
                (69, "leave out --master", f"redis://s3cret@{plain}", "--master", "m"),
                (64, "%25", f"redis://:s3cret%@{plain}"),
                (64, "redis://", f"https://:s3cret@{plain}"),
                (64, "write redis://", f"me:s3cret@{plain}"),
                (64, "write redis://", plain),
                (64, "in brackets", "redis://:s3cret@::1"),
                (64, "one URL", f"redis://:s3cret@{plain}", "dump.rdb"),
                (64, "only with files", f"redis://:s3cret@{plain}", "--replace"),
                (64, "--db", "dump.rdb", "--db", f"redis://:s3cret@{plain}"),
                (64, "only with a URL", "dump.rdb", "--follow"),
                (69, "PSUBSCRIBE", f"redis://deaf:s3cret@{plain}", "--follow")):
            said = imported(words[0], server.port, *words[1:], code=code)
            check(advice in said and "s3cret" not in said, said)
        imported(f"redis://deaf:s3cret@{plain}", server.port)
        said = imported(secure, server.port, "--exact", "--source-cacert", ca.file("ca"),
                        env={"REDISCLI_AUTH": "s3cret"})
        check("1 keys are equal" in said, said)


def test_from_holdfast():
    def check_imports(source_port, c):
        c("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
        c.pipeline([("HSET", "h", "n", 1), ("SELECT", 3), ("SET", "k", 3)])
        with Server() as target, target.client() as theirs:
            imported(f"redis://127.0.0.1:{source_port}", target.port)
            check_equal(theirs("FT.SEARCH", "i", "@n:[1 1]", "NOCONTENT"), [1, b"h"])
            check_equal(theirs.pipeline([("SELECT", 3), ("GET", "k")]), ["OK", b"3"])

    with Cluster(PATIENT, coordinators=1, storage=2, shards=2, replicas=1, gateways=1) as cluster:
        cluster.whole()
        node = f"redis://127.0.0.1:{cluster.ports['s1']}"
        check("port of a gateway" in imported(node, cluster.ports["g1"], code=69), "no advice")
        with cluster.client("g1") as c:
            check_imports(c.port, c)
    with Group() as group, group.client(group.primary()) as c:
        check_imports(next(s.port for s in group.servers.values() if s.port != c.port), c)


if __name__ == "__main__":
    main(globals())

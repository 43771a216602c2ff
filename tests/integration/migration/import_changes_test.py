"""What `holdfast import URL` makes of a source that changes: small changes of long values, writers
that never stop, and the loss of its data."""
import os
import random
import signal
import threading

import pytest

from fixtures.backups import holdfast
from fixtures.harness import Server, check, check_equal, info, main, wait_for
from fixtures.importing import (EVENTS, FOLLOWS, QUICK_SYNC, Import, calls, catches_up, contents,
                                differences, fill, forwarding, hide_writes, imported, redis_cluster,
                                repeating, url_of)
from fixtures.partners import PARTNERS
from fixtures.reference import Redis

LATER = 4 * 10**12


# --- small changes ---

def make_long_values(c):
    words = [os.urandom(100) for _ in range(1000)]
    pairs = [word for pair in enumerate(words) for word in pair]
    c.pipeline([("RPUSH", "list", *words), ("RPUSH", "done", *words), ("SADD", "set", *words),
                ("SADD", "other", *words), ("HSET", "hash", *pairs), ("ZADD", "zset", *pairs),
                ("SET", "string", b"".join(words)), ("PFADD", "count", *words),
                *(("XADD", "stream", "*", "f", word) for word in words),
                ("XGROUP", "CREATE", "stream", "g", 0)])


def small_changes(n):
    """A server that lacks one of these commands just refuses it."""
    return [("RPUSH", "list", n), ("RPOPLPUSH", "list", "done"), ("RPOPLPUSH", "list", "list"),
            ("LMOVE", "done", "list", "RIGHT", "LEFT"), ("LMOVE", "list", "done", "LEFT", "RIGHT"),
            ("SADD", "set", n), ("SMOVE", "set", "other", n), ("SPOP", "set"),
            ("HINCRBY", "hash", "n", 1), ("HINCRBYFLOAT", "hash", "x", 0.5),
            ("HPEXPIREAT", "hash", LATER + n, "FIELDS", 1, 7), ("EXPIRE", "hash", 9999),
            ("ZINCRBY", "zset", 1, "m"), ("ZPOPMIN", "zset"), ("APPEND", "string", n),
            ("SETBIT", "string", n, 1), ("PFADD", "count", n), ("PFCOUNT", "count"),
            ("XADD", "stream", "*", "f", n),
            ("XREADGROUP", "GROUP", "g", "me", "COUNT", 1, "STREAMS", "stream", ">")]


@pytest.mark.parametrize("partner", [None, *PARTNERS], ids=lambda one: str(one or "debian"))
@pytest.mark.parametrize("made", ["before", "later"])
def test_small_changes_do_not_copy_long_values_again(partner, made):
    with (partner.server if partner else Redis)(*QUICK_SYNC) as redis, Server() as server, \
            redis.client() as c, server.client() as ours:
        if made == "before":
            make_long_values(c)
        with Import(url_of(redis), server.port, "--follow") as tool:
            tool.says(FOLLOWS)
            if made == "later":
                make_long_values(c)
            catches_up(server.port, redis.port)
            dumps = calls(c, "dump")
            for n in range(1, 21):
                c.pipeline(small_changes(n))
                wait_for("the change", lambda: ours("XLEN", "stream") == 1000 + n)
            catches_up(server.port, redis.port)
            tool.finish()
        check_equal(calls(c, "dump"), dumps)
        check_equal(ours("XINFO", "GROUPS", "stream"), c("XINFO", "GROUPS", "stream"))


def test_small_changes_of_documents_and_filters_are_replayed():
    """Holdfast is the source, because no Redis of the tests has the modules."""
    with Server() as source, Server() as server, source.client() as c, server.client() as ours:
        c("JSON.SET", "doc", "$", f'{{"n":0,"list":[],"text":"{os.urandom(2000).hex()}"}}')
        c("BF.MADD", "filter", *range(2000))
        with Import(url_of(source), server.port, "--follow") as tool:
            tool.says(FOLLOWS)
            restores = calls(ours, "restore")
            c.pipeline([("JSON.NUMINCRBY", "doc", "$.n", 1), ("JSON.ARRAPPEND", "doc", "$.list", 1),
                        ("BF.ADD", "filter", "new")])
            tool.finish()
        check_equal(calls(ours, "restore"), restores)


def test_copies_and_replays_of_busy_keys_lose_and_repeat_nothing():
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c:
        make_long_values(c)
        keys = c("KEYS", "*")
        with Import(url_of(redis), server.port, "--follow") as tool:
            tool.says(FOLLOWS)
            for _ in range(4):
                for key in random.sample(keys, 4):
                    c.pipeline([("RENAME", key, "away"), ("RENAME", "away", key)])
                    for n in range(500):
                        c.pipeline([random.choice(small_changes(n))])
                catches_up(server.port, redis.port)


def test_a_key_that_expires_at_the_target_before_it_gets_more_time_is_copied():
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c, \
            server.client() as ours:
        make_long_values(c)
        with Import(url_of(redis), server.port, "--follow") as tool:
            tool.says(FOLLOWS)
            hide_writes(ours)
            ours("PEXPIREAT", "done", 1)
            c.pipeline([("RPUSH", "done", 1), ("PEXPIREAT", "done", LATER), ("MULTI",),
                        ("PEXPIRE", "list", 1), ("RPUSH", "list", 1), ("PERSIST", "list"),
                        ("EXEC",)])
            catches_up(server.port, redis.port)


# --- changes that arrive late ---

@pytest.mark.parametrize("write", [("HSET", "tardy", "a", 2), ("HDEL", "tardy", "a")],
                         ids=["write", "deletion"])
@pytest.mark.parametrize("way", ["replica", "events", "holdfast", "masked"])
def test_no_success_while_a_change_is_on_its_way(way, write):
    """The proxy holds up only the feed. A write to an excluded key masks the source's counter."""
    def hold(data):
        if write[0].encode() + b"\r\n" in data.upper() and b"tardy" in data:
            released.wait()
        return data

    released = threading.Event()
    flags = {"events": ("--scan", "--trust-events"), "masked": ("--exclude", "health")}.get(way, ())
    with (Server() if way == "holdfast" else Redis(*QUICK_SYNC, *EVENTS)) as source, \
            Server() as server, source.client() as c, server.client() as ours, \
            forwarding(source.port, hold) as (port, _):
        c("HSET", "tardy", "a", 1, "b", 1)
        with Import(f"redis://127.0.0.1:{port}", server.port, "--follow", *flags) as tool:
            tool.says(FOLLOWS)
            c("SET", "heard", 1)  # A source that has never sent an event is not trusted.
            wait_for("the first change", lambda: ours("GET", "heard"))
            if way == "masked":
                checks = calls(c, "replconf")
                wait_for("a quiet time", lambda: calls(c, "replconf") > checks + 2)
                c("SET", "health", 1)
                wait_for("the next check", lambda n=calls(c, "replconf"): calls(c, "replconf") > n)
            try:
                c(*write)
                tool.process.send_signal(signal.SIGINT)
                tool.says("waiting for the ")
            finally:
                released.set()
            check("unconfirmed" in tool.ends(), tool.said)
        check_equal(ours("HGETALL", "tardy"), c("HGETALL", "tardy"))


# --- writers that never stop ---

@pytest.mark.parametrize("flags", [(), ("--scan", "--trust-events")], ids=["replica", "scan"])
def test_a_health_check_is_named_and_can_be_excluded(flags):
    with Redis(*QUICK_SYNC, *EVENTS) as redis, Server() as server, redis.client() as c, \
            server.client() as ours:
        c.pipeline([("SET", "k", 1), ("CLIENT", "SETNAME", "probe")])
        with repeating(lambda: c("SET", "health:1", 1), 0.05):
            with Import(url_of(redis), server.port, "--follow", *flags) as tool:
                tool.says(FOLLOWS)
                tool.process.send_signal(signal.SIGINT)
                tool.says('db0 "health:1"', 30)
                tool.says('name "probe"')
            with Import(url_of(redis), server.port, "--follow", "--exclude", "health:*",
                        "--exclude", "other", *flags) as tool:
                tool.says(FOLLOWS)
                check("unconfirmed" in tool.finish() and "1 keys are equal" in tool.said, tool.said)
        check_equal(ours("KEYS", "*"), [b"k"])


@pytest.mark.parametrize("write", ["INCR", "DEL"])
def test_an_excluded_key_hides_no_other_writer(write):
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c:
        keys = [f"k{i}" for i in range(2000)]
        c.pipeline([("SET", key, 1) for key in keys])
        with repeating(lambda: c.pipeline([("SET", "health", 1), (write, keys.pop())]), 0.05):
            said = imported(url_of(redis), server.port, "--exclude", "health", "--timeout", 3,
                            code=69)
        check("gave up waiting" in said and 'db0 "k' in said and '"health"' not in said, said)


def test_expiry_in_another_database_hides_no_deletions():
    def write():
        key = keys.pop()
        c.pipeline([("DEL", key), ("SELECT", 1), ("SET", key, 1, "PX", 1), ("SELECT", 0)])

    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c:
        keys = [f"k{i}" for i in range(2000)]
        c.pipeline([("SET", key, 1) for key in keys])
        with repeating(write, 0.05):
            said = imported(url_of(redis) + "/0", server.port, "--timeout", 3, code=69)
        check("gave up waiting" in said and 'db0 "k' in said, said)


@pytest.mark.parametrize("left_ms, is_write", [(900, False), (900_000, True)])
def test_a_key_that_is_gone_counts_as_written_unless_it_was_due_to_expire(left_ms, is_write):
    """The key keeps its remaining time at the target, as if the clock there were behind."""
    with Redis() as redis, Server() as server, redis.client() as c, server.client() as ours:
        c("SET", "k", 1)
        with Import(url_of(redis), server.port, "--follow", "--scan", "--exclude", "h*") as tool:
            tool.says(FOLLOWS)
            hide_writes(ours)
            c("PEXPIRE", "k", 1)
            ours("PEXPIRE", "k", left_ms)
            with repeating(lambda: ours("PEXPIRE", "k", left_ms), 0.05):
                check_equal("a client has written" in tool.finish(), is_write, tool.said)
        check_equal(ours("DBSIZE"), 0)


def test_writes_to_what_is_left_out_hold_nothing_up():
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c, \
            server.client() as ours, repeating(lambda: c("INCR", "health"), 0.05):
        ours("SET", "health", "ours")
        imported(url_of(redis), server.port, "--scan", "--exact", "--exclude", "h*")
        imported(url_of(redis) + "/1", server.port)
        check_equal(ours("GET", "health"), b"ours")


# --- a source that has lost its data, or seems to have none ---

def restart(redis):
    redis.process.kill()
    redis.process.wait()
    redis.start()


def check_stops(url, server, flags, lose):
    with Import(url, server.port, "--follow", *flags) as tool:
        tool.says(FOLLOWS)
        before = contents(server.port)
        lose()
        check("may have the only copy" in tool.ends(69, 60), tool.said)
    for again in ((), ("--exact",)):
        check("may have the only copy" in imported(url, server.port, *again, code=69), "no reason")
    check_equal(contents(server.port), before)


@pytest.mark.parametrize("flags", [(), ("--scan", "--exact")], ids=["replica", "scan"])
@pytest.mark.parametrize("back", ["empty", "old"])
def test_a_source_that_restarts_without_its_data_stops_the_import(back, flags):
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c, \
            server.client() as ours:
        if back == "old":
            c.pipeline([("SET", "old", 1), ("SAVE",)])
        c("MSET", "a", 1, "b", 2)
        check_stops(url_of(redis), server, flags, lambda: restart(redis))
        ours("DEL", "holdfast:import")
        imported(url_of(redis), server.port, "--exact")
        check_equal(differences(server.port, redis.port), [])


def test_a_source_whose_clients_have_made_its_keys_again_stops_the_import():
    def lose():
        restart(redis)
        with redis.client() as c:
            c("INCR", "orders")

    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as first:
        first("SET", "orders", 1000)
        check_stops(url_of(redis), server, (), lose)


def test_a_source_that_restarts_with_its_data_is_followed():
    with Redis(*QUICK_SYNC, "--appendonly", "yes") as redis, Server() as server:
        fill(redis.port)
        with Import(url_of(redis), server.port, "--follow") as tool:
            tool.says(FOLLOWS)
            restart(redis)
            tool.says(FOLLOWS)
            tool.finish()
        check_equal(differences(server.port, redis.port), [])


@pytest.mark.parametrize("write", [("SET", "new", 1), ("SET", "a", 2)], ids=["key", "value"])
def test_a_source_that_returns_to_a_recent_snapshot_is_reported(write):
    with Redis(*QUICK_SYNC) as redis, Server() as server, redis.client() as c:
        c("MSET", "a", 1, "b", 1)
        with Import(url_of(redis), server.port, "--follow") as tool:
            tool.says(FOLLOWS)
            wait_for("a snapshot, which has the ID of the stream", lambda: c("SAVE"))
            c(*write)
            catches_up(server.port, redis.port)
            restart(redis)
            tool.says("may have lost writes")
            tool.says(FOLLOWS)
            check("warning: during the import" in tool.finish(), tool.said)


@pytest.mark.parametrize("lags", [False, True], ids=["whole", "lagging"])
def test_a_failover_while_the_tool_is_stopped(lags):
    jobs = [f"job{i}" for i in range(10)]
    with Redis(*QUICK_SYNC) as master, Server() as server, master.client() as c, \
            Redis(*QUICK_SYNC, "--replicaof", "127.0.0.1", master.port) as heir, \
            heir.client() as promoted, server.client() as ours:
        check_equal(c.pipeline([("SET", "k", 1), ("WAIT", 1, 0)])[1], 1)
        with Import(url_of(master), server.port, "--follow") as tool:
            tool.says(FOLLOWS)
            if lags:
                promoted("REPLICAOF", "NO", "ONE")
            c.pipeline([("SET", job, 1) for job in jobs])
            offset = int(info(c)["master_repl_offset"])
            catches_up(server.port, master.port)
            wait_for("the position to be saved", lambda: int(
                ours("LINDEX", "holdfast:import", 0).rpartition(b"+")[2]) >= offset, 60)
        if lags:
            check("may have the only copy" in imported(url_of(heir), server.port, code=69), "")
            return
        c("FAILOVER", "TO", "127.0.0.1", heir.port)
        wait_for("the jobs to be done", lambda: promoted("DEL", *jobs), 60)
        check("warning" not in imported(url_of(heir), server.port), "a false alarm")
        check_equal(differences(server.port, heir.port), [])


def test_a_replica_whose_master_restarts_empty_stops_the_import():
    with Redis(*QUICK_SYNC) as master, Server() as server, master.client() as c, \
            Redis("--replicaof", "127.0.0.1", master.port) as replica:
        c.pipeline([("SET", "k", 1), ("WAIT", 1, 0)])
        check_stops(url_of(replica), server, ("--scan",), lambda: restart(master))


@pytest.mark.parametrize("how", ["restart", "failover"])
def test_one_shard_that_comes_back_empty_stops_the_import(how):
    def fail_over():
        nodes[0].process.kill()
        nodes[3].stop()
        os.remove(os.path.join(nodes[3].directory.name, "dump.rdb"))
        nodes[3].start()
        with nodes[3].client() as c:
            c("CLUSTER", "FAILOVER", "TAKEOVER")

    with redis_cluster() as nodes, Server() as server:
        fill(*(node.port for node in nodes))
        check_stops(url_of(nodes[1]), server, (),
                    fail_over if how == "failover" else lambda: restart(nodes[2]))


def test_a_database_that_info_leaves_out_is_not_empty():
    with Redis() as redis, Server() as server, redis.client() as c, server.client() as ours, \
            forwarding(redis.port, lambda data: data.replace(b"db3:k", b"xx3:k")) as (port, _):
        c.pipeline([("SELECT", 3), ("SET", "k", 1)])
        holdfast("compare", f"127.0.0.1:{port}", "--port", server.port, status=1)
        imported(f"redis://127.0.0.1:{port}", server.port, "--scan")
        check("db3" in info(ours), "the key is missing")


if __name__ == "__main__":
    main(globals())

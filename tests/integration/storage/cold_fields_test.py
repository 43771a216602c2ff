"""Hashes leave memory although their fields expire, and no field is seen after its time.

The fixtures check that each server's resident memory keeps its bound, also at a start.
"""
import concurrent.futures
import random
import signal
import time

import pytest

from fixtures.cluster import STEADY
from fixtures.following import replication
from fixtures.group import Group
from fixtures.harness import Client, Server, check, check_equal, info, main, wait_for
from fixtures.importing import StockRedis
from fixtures.partners import VALKEY

LIMIT = "memory.limit=16mb"
NOISE = random.Random(1).randbytes(20_000)


def send(client, commands, at_once=500):
    commands = list(commands)
    for start in range(0, len(commands), at_once):
        replies = client.pipeline(commands[start:start + at_once])
        check_equal([r for r in replies if isinstance(r, Exception)][:1], [], "errors")


def in_ms(seconds):
    return int((time.time() + seconds) * 1000)


def wait_until(at_ms):
    wait_for("the time of expiry", lambda: in_ms(0) > at_ms)


def reads_on_the_spot(client):
    return int(info(client)["cold_values_waited_for"])


def test_sessions_with_an_expiring_field_leave_memory():
    count = 100_000
    with Server(LIMIT) as server, server.client(timeout=60) as c:
        send(c, (("HSETEX", i, "EX", 1000, "FIELDS", 1, "token", NOISE[:200])
                 for i in range(count)))
        check_equal(c("SET", "other", NOISE), "OK")
        send(c, (("HPEXPIRE", i, 1000, "FIELDS", 1, "token") for i in range(0, count, 10)))
        wait_for("the fields to expire", lambda: c("DBSIZE") == 90_001, 60)
        check_equal([c("HGET", 1, "token"), reads_on_the_spot(c)], [NOISE[:200], 0])


def test_a_search_fetches_due_hashes_in_the_background():
    with Server(LIMIT) as server, server.client(timeout=60) as c:
        c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        c("FT.CREATE", "i", "ON", "HASH", "SCHEMA", "t", "TAG")
        send(c, (("HSET", i, "data", NOISE, "t", "a") for i in range(1500)), 20)
        send(c, (("HPEXPIRE", i, 1000, "FIELDS", 1, "t") for i in range(1500)), 20)
        wait_until(in_ms(1))
        wait_for("a search", lambda: c("FT.SEARCH", "i", "@t:{a}", "LIMIT", 0, 0) == [0], 60)
        check_equal(reads_on_the_spot(c), 0)


def test_a_hash_whose_page_is_lost_can_be_deleted_although_the_log_is_full():
    with Server(LIMIT, "engine.wal_bytes=16mb") as server, server.client(timeout=60) as c:
        send(c, (("HSET", "big", i, NOISE[i % 100:][:1000]) for i in range(24_000)))
        wait_for("a checkpoint", lambda: c("SAVE"))
        c("HSET", "big", *(word for i in range(0, 24_000, 40) for word in (i, "new")))
        server.process.send_signal(signal.SIGSTOP)  # No checkpoint is to read the pages meanwhile.
        with open(server.directory / "data/data", "r+b") as data:
            size = data.seek(0, 2) - data.seek(1 << 20)
            data.write(bytes(size))
        server.process.send_signal(signal.SIGCONT)
        wait_for("a stuck checkpoint",
                 lambda: c.pipeline([("SAVE",)]) and "a checkpoint cannot end" in server.log())
        with server.client(timeout=60) as writer:
            def write():
                send(writer, (("SET", "other", NOISE) for _ in range(1000)), 1)

            with concurrent.futures.ThreadPoolExecutor() as pool:
                writes = pool.submit(write)
                wait_for("a full log", lambda: b"has no room" in c("INFO", "health"), 60)
                check_equal(c("DEL", "big"), 1)
                writes.result()


def test_hashes_of_one_slot_that_are_due_together_keep_the_bound():
    keys = [f"{{app}}{i}" for i in range(4000)]
    with Server(LIMIT) as server, server.client(timeout=60) as c:
        c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        send(c, (("HSET", key, "data", NOISE, "token", "t") for key in keys), 20)
        send(c, (("HPEXPIRE", key, 100, "FIELDS", 1, "token") for key in keys), 20)
        c("CONFIG", "SET", "notify-keyspace-events", "Eh")
        with server.client(timeout=60) as listener:
            listener("SUBSCRIBE", "__keyevent@0__:hexpired")
            c("DEBUG", "SET-ACTIVE-EXPIRE", 1)
            check_equal(sorted(listener.read()[2].decode() for _ in keys), sorted(keys))


def fill(client, at_ms):
    for key in "half", "gone", "also gone":
        client("HSETEX", key, "PXAT", at_ms, "FIELDS", 1, "token", NOISE[:200])
    client("HSET", "half", "name", "Ada")


def check_fields_are_gone(client):
    check_equal([client("HLEN", "half"), client("EXISTS", "gone")], [1, 0])
    check_equal(client.pipeline([("MULTI",), ("TYPE", "also gone"), ("EXEC",)])[2], ["none"])


def test_due_fields_of_cold_hashes_are_not_seen_at_a_replica():
    with Group(STEADY, sentinels=True) as group:
        primary = group.primary()
        node = primary % 3 + 1
        with group.client(primary) as c, group.client(node) as replica, \
                Client(group.read_ports[node]) as reader:
            c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
            fill(c, at_ms := in_ms(1))
            wait_for("the replica", lambda: group.caught_up(primary, node))
            group.wait_applied(node)
            for each in replica, c:
                each("SAVE")
                check(each("DEBUG", "COOL") > 0, "nothing has left memory")
            wait_until(at_ms)
            check_fields_are_gone(reader)
            check_equal([reads_on_the_spot(c), reads_on_the_spot(replica)], [0, 0])


def test_a_start_knows_when_the_fields_of_hashes_that_it_leaves_on_disk_are_due():
    with Server() as server:
        with server.client() as c:
            c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
            send(c, (("SET", i, NOISE) for i in range(1500)), 20)
            c("SAVE")
            send(c, (("HSET", "large", i, NOISE) for i in range(100)), 20)
            c("HPEXPIREAT", "large", at_ms := in_ms(1), "FIELDS", 100, *range(100))
            fill(c, at_ms)
            c("SAVE")
        server.kill()
        server.sets.append(LIMIT)
        server.start()
        with server.client() as c:
            wait_for("the fields to expire", lambda: c("DBSIZE") == 1501)
            check_fields_are_gone(c)


@pytest.mark.parametrize("partner", [None, VALKEY], ids=str)
def test_a_follower_of_another_dialect_gets_a_large_cold_hash_whose_fields_expire(partner):
    program = partner.program() if partner else "redis-server"
    with Server() as server, server.client() as ours, \
            StockRedis(program=program) as other, Client(other.port) as theirs:
        send(ours, (("HSET", "large", i, NOISE) for i in range(100)))
        ours("HPEXPIREAT", "large", 4 * 10**12, "FIELDS", 1, 7)
        ours("SAVE")
        check(ours("DEBUG", "COOL") > 0, "the hash has stayed in memory")
        theirs("REPLICAOF", "127.0.0.1", server.port)
        wait_for("the copy", lambda: replication(theirs)["master_link_status"] == "up", 60)
        check_equal([theirs("HLEN", "large"), theirs("HGET", "large", 7)], [100, NOISE])
        if partner:
            check_equal(theirs("HPEXPIRETIME", "large", "FIELDS", 2, 7, 8), [4 * 10**12, -1])


def test_due_fields_on_cold_pages_are_counted_while_others_go_on():
    def expire(first):
        check_equal(c("HPEXPIRE", "h", 1000, "FIELDS", 2000, *range(first, 6000, 3)), [1] * 2000)
        at_ms = in_ms(1)
        wait_for("a checkpoint of its own", lambda: c.pipeline([("SAVE",)]) == ["OK"])
        c("DEBUG", "COOL")
        wait_until(at_ms)

    with Server("memory.limit=12mb") as server, server.client(timeout=60) as c:
        c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        send(c, (("HSET", "h", i, NOISE[:2000]) for i in range(6000)))
        expire(0)
        check_equal(c("HLEN", "h"), 4000)
        expire(1)
        check_equal(c.pipeline([("MULTI",), ("HLEN", "h"), ("EXEC",)])[2], [2000])
        check_equal([int(field) % 3 for field in c("HRANDFIELD", "h", 2)], [2] * 2)
        expire(2)
        check_equal([c("EXISTS", "h"), c("DBSIZE"), reads_on_the_spot(c)], [0, 0, 0])


if __name__ == "__main__":
    main(globals())

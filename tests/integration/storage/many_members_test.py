"""A command on many members of a hash or set beyond memory.limit takes its pages in turns.

The fixtures check that each server's resident memory keeps its bound, also at a start.
"""
import contextlib
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from fixtures import chance
from fixtures.backups import holdfast
from fixtures.cluster import PATIENT, Cluster
from fixtures.group import Group
from fixtures.harness import Client, Server, check, check_equal, info, main, wait_for
from fixtures.moves import moves, ordered

COUNT = 100_000  # 25 MB
LIMIT = "memory.limit=16mb"


def members(first, count):
    return [b"%07d" % i * 35 for i in range(first, first + count)]


def fields(first, count):
    return [b"f%d" % i for i in range(first, first + count)]


def pairs(names, value):
    return [word for name in names for word in (name, value)]


def fill_set(client, key="s", count=COUNT):
    for first in range(0, count, 2500):
        check_equal(client("SADD", key, *members(first, 2500)), 2500)


def long_members(numbers):
    return [b"%08d" % number * 250 for number in numbers]


def fill_with_long_members(client, key, count):
    for first in range(0, count, 500):
        check_equal(client("SADD", key, *long_members(range(first, first + 500))), 500)


def fill_with_long_values(client, key, count):
    for first in range(0, count, 500):
        check_equal(client("HSET", key, *pairs(fields(first, 500), b"v" * 2000)), 500)


@contextlib.contextmanager
def repeating(port, *steps):
    """Meanwhile each step is called again and again, with a client and a generator of its own."""
    ends = threading.Event()

    def repeat(step, generator):
        with Client(port, timeout=120) as client:
            while not ends.is_set():
                step(client, generator)

    with ThreadPoolExecutor(len(steps)) as pool:
        running = [pool.submit(repeat, step, chance.generator("step")) for step in steps]
        try:
            yield
        finally:
            ends.set()
        for each in running:
            each.result()


def bare(client, *words):
    return client(*words)


def in_multi(client, *words):
    return client.pipeline([("MULTI",), words, ("EXEC",)])[2][0]


def in_script(client, *words):
    return client("EVAL", "return redis.call(unpack(ARGV))", 0, *words)


@pytest.mark.parametrize("run", [bare, in_multi, in_script])
def test_a_set(run):
    with Server(LIMIT) as server, server.client(timeout=60) as c:
        fill_set(c)
        c("SADD", "few", *members(COUNT - 2048, 4096))
        check_equal(sorted(run(c, "SINTER", "s", "few")), members(COUNT - 2048, 2048))
        check_equal(sorted(run(c, "SDIFF", "few", "s")), members(COUNT, 2048))
        check_equal(run(c, "SADD", "s", *members(COUNT - 1000, 5000)), 4000)
        check_equal(run(c, "SREM", "s", *members(0, 5000)), 5000)
        check_equal(run(c, "SMISMEMBER", "s", *members(2500, 5000)), [0] * 2500 + [1] * 2500)
        check_equal(len(run(c, "SRANDMEMBER", "s", -5000)), 5000)
        popped = set(run(c, "SPOP", "s", 5000))
        check(len(popped) == 5000 and popped <= set(members(5000, COUNT - 1000)), "SPOP's reply")
        check_equal(info(c)["cold_values_waited_for"], "0")
        server.kill()
        server.start()
        with server.client(timeout=60) as again:
            check_equal(again("SCARD", "s"), COUNT - 6000)
            check_equal(again("SMISMEMBER", "s", *popped), [0] * 5000)


@pytest.mark.parametrize("run", [in_multi, in_script])
def test_many_single_draws_in_one_request(run):
    def repeat(*words):
        if run is in_multi:
            return c.pipeline([("MULTI",), *[words] * 5000, ("EXEC",)])[-1]
        return c("EVAL", "local all = {} for i = 1, 5000 do all[i] = redis.call(unpack(ARGV)) end "
                 "return all", 0, *words)

    with Server(LIMIT) as server, server.client(timeout=60) as c:
        fill_set(c)
        check(len(set(repeat("SRANDMEMBER", "s"))) > 4700, "too many members came twice")
        popped = set(repeat("SPOP", "s"))
        check_equal([len(popped), c("SCARD", "s")], [5000, COUNT - 5000])
        check_equal(c("SMISMEMBER", "s", *popped), [0] * 5000)
        check_equal(info(c)["cold_values_waited_for"], "0")


def test_a_hash():
    old, new = b"o" * 250, b"new"
    with Server(LIMIT) as server, server.client(timeout=60) as c:
        for first in range(0, COUNT, 2500):
            check_equal(c("HSET", "h", *pairs(fields(first, 2500), old)), 2500)
        check_equal(c("HSET", "h", *pairs(fields(0, 5000), new)), 0)
        check_equal(c("HDEL", "h", *fields(5000, 5000)), 5000)
        found = c("HMGET", "h", *fields(4000, 7000))
        check_equal(found, [new] * 1000 + [None] * 5000 + [old] * 1000)
        check_equal(len(set(c("HRANDFIELD", "h", 5000))), 5000)
        check_equal(c("HPEXPIRE", "h", 1000, "FIELDS", 5000, *fields(10_000, 5000)), [1] * 5000)
        check_equal(info(c)["cold_values_waited_for"], "0")
        wait_for("the expiry", lambda: c("HLEN", "h") == COUNT - 10_000, 60)


def test_names_whose_entries_exceed_the_limit_are_refused():
    with Server(LIMIT) as server, server.client(timeout=60) as c:
        for first in range(0, 20_000, 500):
            c("HSET", "h", *pairs(fields(first, 500), b"v" * 4000))
        check("more of one value at once" in c.error("HDEL", "h", *fields(0, 20_000)), "no refusal")
        check_equal([c("HLEN", "h"), c("SET", "other", 1)], [20_000, "OK"])


def test_changes_that_are_undone_leave_memory():
    script = "redis.call('SREM', 's', unpack(ARGV)) return redis.call('INCR', 's')"
    with Server(LIMIT, "transaction.rollback=yes") as server, server.client(timeout=60) as c:
        fill_set(c)
        for first in range(0, COUNT, 5000):
            check("WRONGTYPE" in c.error("EVAL", script, 0, *members(first, 5000)), "the error")
        check_equal([c("SCARD", "s"), c("SET", "other", 1)], [COUNT, "OK"])


def test_cleaning_behind_scattered_changes_keeps_the_bound():
    def member(number):
        return random.Random(number).randbytes(400)

    with Server(LIMIT) as server, server.client(timeout=60) as c:
        for first in range(0, 500_000, 2500):
            c("SADD", "s", *map(member, range(first, first + 2500)))
        for _ in range(15):
            names = [member(number) for number in random.sample(range(500_000), 2500)]
            check_equal(c.pipeline([("SREM", "s", *names), ("SADD", "s", *names)]), [2500] * 2)


def test_removals_wait_for_the_checkpoint_that_writes_their_pages():
    def remove(first):
        with server.client(timeout=120) as client:
            removals = [("HDEL", "h", *fields(first + i, 50)) for i in range(0, 1000, 50)]
            return sum(client.pipeline(removals))

    with Server(LIMIT) as server, server.client(timeout=60) as c, ThreadPoolExecutor(8) as pool:
        fill_with_long_values(c, "h", 40_000)
        check_equal(sum(pool.map(remove, range(0, 8000, 1000))), 8000)


def test_writers_are_not_refused_for_the_pages_that_a_backup_keeps(tmp_path):
    def change(client, generator):
        names = long_members(generator.sample(range(10_000), 20))
        check_equal([client("SREM", "s", *names), client("SADD", "s", *names)], [20, 20])

    with Server(LIMIT) as server, server.client(timeout=60) as c:
        fill_with_long_members(c, "s", 10_000)
        c("CONFIG", "SET", "maxmemory", 1)
        wait_for("all pages to leave", lambda: c.error("SET", "k", 1).startswith("OOM"), 60)
        memory = info(c)
        stays = int(memory["used_memory"]) - int(memory["mem_not_counted_for_evict"])
        c("CONFIG", "SET", "maxmemory", stays + 1_500_000)
        with repeating(server.port, change, lambda client, _: client("SET", "other", 1)):
            holdfast("backup", "--port", server.port, "--rate", "10mb", tmp_path / "backup")


def test_replicas_take_turns_too():
    with Group(LIMIT) as group:
        primary = group.primary()
        with group.client(primary, 60) as c:
            fill_set(c)
            check_equal(c("SADD", "s", *members(COUNT, 5000)), 5000)
            popped = c("SPOP", "s", 5000)
        for node in group.alive():
            wait_for("the replica", lambda: group.caught_up(primary, node), 60)
            group.wait_applied(node)
            with group.client(node) as c:
                check_equal(info(c)["cold_values_waited_for"], "0")
        group.kill(primary)
        with group.client(group.primary(), 60) as c:
            check_equal([c("SCARD", "s"), c("SMISMEMBER", "s", *popped)], [COUNT, [0] * 5000])


def test_a_set_moves_while_many_members_change():
    with Cluster("cluster.move_rate=0", LIMIT, PATIENT, coordinators=1, storage=2, gateways=1,
                 shards=2, replicas=1) as cluster:
        cluster.whole()
        with cluster.client("g1", 60) as c:
            fill_set(c, "foo")
            ordered(cluster, "MOVE", 1, 12182)  # It is the slot of foo, which is shard 2's.
            check_equal(c("SREM", "foo", *members(0, 5000)), 5000)
            wait_for("the move to end", lambda: not moves(cluster), 120)
            check_equal(c("SMISMEMBER", "foo", *members(2500, 5000)), [0] * 2500 + [1] * 2500)
            check_equal(c("SCARD", "foo"), COUNT - 5000)


def test_random_commands_keep_the_bound_while_their_values_move():
    def any_command(client, generator):
        count = generator.choice([1, 30, 100, 500])
        numbers = generator.sample(range(10_000), count)
        some, names = long_members(numbers), [b"f%d" % number for number in numbers]
        client(*generator.choice([
            ("SADD", "{foo}s", *some), ("SREM", "{foo}s", *some), ("SMISMEMBER", "{foo}s", *some),
            ("SPOP", "{foo}s", count), ("HSET", "{foo}h", *pairs(names, some[0])),
            ("HDEL", "{foo}h", *names), ("HMGET", "{foo}h", *names),
            ("HRANDFIELD", "{foo}h", count),
            ("HPEXPIRE", "{foo}h", 500, "FIELDS", count, *names)]))

    with Cluster("cluster.move_rate=0", LIMIT, PATIENT, "gateway.retry_ms=100000", coordinators=1,
                 storage=2, gateways=1, shards=2, replicas=1) as cluster:
        cluster.whole()
        with cluster.client("g1", 60) as c:
            fill_with_long_members(c, "{foo}s", 10_000)
            fill_with_long_values(c, "{foo}h", 10_000)
        with repeating(cluster.ports["g1"], *[any_command] * 4):
            ordered(cluster, "MOVE", 1, 12182)
            wait_for("the move to end", lambda: not moves(cluster), 120)


if __name__ == "__main__":
    main(globals())

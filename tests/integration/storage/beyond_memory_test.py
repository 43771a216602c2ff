"""More data than memory: change logs, pages, backups, replicas and starts keep their bounds."""
import pathlib
import random
import threading
import time

import pytest

from fixtures import ways
from fixtures.backups import Following, holdfast, wait_until_backed_up
from fixtures.cloud import cloud_disk
from fixtures.cluster import PATIENT, Cluster
from fixtures.following import replication
from fixtures.group import Group, check_same_data
from fixtures.harness import (Client, Server, Skipped, check, check_equal, free_ports, info, main,
                              wait_for)
from fixtures.importing import StockRedis
from fixtures.moves import moves, ordered
from fixtures.partners import REDIS, VALKEY
from fixtures.stalled_threads import StalledThreads

MB = 1 << 20
NOISE = random.Random(1).randbytes(2 * MB)


def noise(number, size):
    at = number * 7919 % MB
    return NOISE[at:at + size]


def send(client, commands, at_once=200):
    commands = list(commands)
    for start in range(0, len(commands), at_once):
        replies = client.pipeline(commands[start:start + at_once])
        check_equal([r for r in replies if isinstance(r, Exception)][:1], [], "errors")


def of_process(server, file, field):
    text = pathlib.Path(f"/proc/{server.process.pid}/{file}").read_text()
    return int(f"\n{text}".partition(f"\n{field}:")[2].split()[0])


def check_peak(server, limit_mb):
    peak_mb = of_process(server, "status", "VmHWM") / 1024
    check(peak_mb <= 1.2 * limit_mb + 50, f"{peak_mb:.0f} MB were resident under {limit_mb} MB")


def fill_hash(client, number, fields=2000, version=0):
    send(client, (("HSET", f"hash:{number}", field, noise(number + field + version, 1000))
                  for field in range(fields)))


def engine(client, part):
    facts = client("ENGINE", part)
    return dict(zip(facts[::2], facts[1::2]))


def test_changes_of_large_hashes_evict_no_key_that_fits():
    with Server("memory.limit=64mb", "memory.policy=allkeys-lru", "engine.wal_bytes=1gb") as server:
        with server.client() as c:
            send(c, (("SET", i, noise(i, 1000)) for i in range(5000)))
            for version in range(3):
                for number in range(18):
                    fill_hash(c, number, version=version)
                wait_for("a checkpoint of its own", lambda: c("SAVE"))
            check_equal((info(c)["evicted_keys"], c("DBSIZE")), ("0", 5018))
            check_peak(server, 64)


def test_many_large_hashes_keep_the_bound_also_at_a_start():
    with Server("memory.limit=128mb", "engine.wal_bytes=1gb") as server:
        with server.client() as c:
            for number in range(150):
                fill_hash(c, number)
            check_peak(server, 128)
            wait_for("a checkpoint of its own", lambda: c("SAVE"))
            # Little log changes much data, for which the start has less memory than the server.
            c("CONFIG", "SET", "maxmemory", "1gb")
            for number in range(150):
                fill_hash(c, number, 1, version=1)
        server.kill()
        server.start()
        check_peak(server, 128)
        with server.client() as c:
            check_equal([c("HGET", f"hash:{n}", 0) for n in (0, 149)],
                        [noise(n + 1, 1000) for n in (0, 149)])


def test_a_million_cold_keys_cause_no_refusal_and_no_excess_at_a_start():
    with Server("memory.limit=160mb") as server:
        with server.client() as c:
            for part in range(13):
                wait_for("room", lambda: c("DEBUG", "POPULATE", 100_000, f"session:{part}", 500))
            for number in range(60):
                fill_hash(c, number)
            send(c, (("HSET", f"hash:{i % 60}", i, "new") for i in range(400)), 1)
        server.stop()
        server.start()
        check_peak(server, 160)


def test_a_backup_of_cold_values_ends_although_the_log_goes_round(tmp_path):
    keys = 100_000
    with Server("memory.limit=16mb", "engine.wal_bytes=8mb") as server, cloud_disk() as slow:
        with server.client() as c:
            send(c, (("SET", i, noise(i, 500)) for i in range(keys)), 1000)
        server.stop()
        server.env = slow
        server.start()
        ends = threading.Event()

        def write():
            with server.client() as writer:
                while not ends.wait(0.02):
                    send(writer, [("INCR", "rounds")]
                         + [("SET", f"hot:{i}", noise(i, 1000)) for i in range(100)])

        thread = threading.Thread(target=write)
        thread.start()
        try:
            with server.client() as c:
                began = engine(c, "WAL")[b"end_block"], int(info(c)["cold_values_fetched"])
                holdfast("backup", "--port", server.port, "--rate", "10mb", tmp_path / "backup")
                logged = (engine(c, "WAL")[b"end_block"] - began[0]) * 4096
                check(int(info(c)["cold_values_fetched"]) - began[1] < 1000, "a read for each key")
        finally:
            ends.set()
            thread.join()
        check(logged > 8 * MB, f"the log has not gone round: {logged} bytes")
        check_peak(server, 16)
    with Server() as restored, restored.client() as c:
        holdfast("restore", tmp_path / "backup", "--port", restored.port)
        check_equal((c("DBSIZE"), c("GET", keys - 1)), (keys + 101, noise(keys - 1, 500)))


def test_status_is_not_well_while_a_slow_start_loads():
    with Server(f"resp.port={free_ports(1)[0]}") as server, cloud_disk() as slow:
        with server.client() as c:
            send(c, (("SET", i, noise(i, MB)) for i in range(100)), 10)
        server.stop()
        server.env = slow
        server.start(wait=False)
        wait_for("a good status", lambda: holdfast("status", "--port", server.port))
        with server.client() as c:
            check_equal(c("DBSIZE"), 100)


def test_replicas_read_no_value_on_the_spot():
    with Group("memory.limit=16mb", "cluster.failure_timeout_ms=5000") as group:
        primary = group.primary()
        with group.client(primary, 60) as c:
            send(c, (("SET", i, noise(i, 1000)) for i in range(40_000)))
            send(c, (("GET", i) for i in range(4000)))
            send(c, (("EXPIRE", i, 1000) for i in range(4000)), 4000)
        for node in group.ports:
            group.wait_applied(node)
            with group.client(node) as c:
                check_equal(info(c)["cold_values_waited_for"], "0", f"node {node}")
                check(int(info(c)["cold_values_fetched"]) > 2000, "the values were in memory")


def test_a_member_that_missed_half_of_the_log_needs_no_copy():
    with Group("memory.limit=32mb", "engine.wal_bytes=128mb",
               "cluster.failure_timeout_ms=5000") as group:
        primary = group.primary()
        away = primary % 3 + 1
        with group.client(primary, 60) as c:
            send(c, (("SET", i, noise(i, 1000)) for i in range(60_000)))
            wait_for("the member", lambda: group.caught_up(primary, away))
            group.kill(away)
            time.sleep(10)  # For so long it could still be reading the log.
            send(c, (("SET", i, noise(i + 1, 1000)) for i in range(64 * MB // 1050)))
        group.start(away)
        wait_for("the member", lambda: group.caught_up(primary, away), 60)
        group.wait_applied(away)
        check("snapshot" not in group.servers[away].log(), "it got a copy")
        check_peak(group.servers[away], 32)
        check_same_data(group)


def test_a_member_whose_disk_stalls_is_sent_no_more_than_its_memory_has_room_for(monkeypatch):
    monkeypatch.setenv("HOLDFAST_NO_URING", "1")
    with Group("memory.limit=32mb", PATIENT) as group:
        primary = group.primary()
        slow = primary % 3 + 1
        try:
            stalled = StalledThreads(group.servers[slow].process.pid)
        except OSError as error:
            raise Skipped(f"no ptrace here: {error}") from error
        try:
            with group.client(primary, 60) as c, group.client(slow, 60) as member:
                send(c, (("SET", i, noise(i, 200_000)) for i in range(60)), 1)
                kept = int(info(member)["mem_replication_backlog"])
        finally:
            stalled.resume()
        check(kept < 3 * MB, f"the member has {kept} bytes of the log in memory")
        check_same_data(group)


def test_a_field_of_a_cold_hash_costs_a_page():
    with Server("memory.limit=32mb") as server, server.client() as c:
        for number in range(40):
            fill_hash(c, number)
        for name, value in ("HGET", []), ("HSET", ["new"]):
            before = of_process(server, "io", "read_bytes"), int(info(c)["cold_values_fetched"])
            send(c, ((name, f"hash:{i % 40}", i * 7 % 2000, *value) for i in range(2000)), 20)
            read = of_process(server, "io", "read_bytes") - before[0]
            check(read < 2000 * 32_000, f"each {name} read {read // 2000} bytes")
            check(500 < int(info(c)["cold_values_fetched"]) - before[1] <= 2500, "parts read")
        check_equal(info(c)["cold_values_waited_for"], "0")
        check_peak(server, 32)


def test_a_checkpoint_of_values_just_below_a_megabyte_keeps_the_bound():
    with Server("memory.limit=32mb") as server, server.client() as c:
        for number in range(100):
            fill_hash(c, number, 800)
        check_peak(server, 32)


def test_hashes_with_a_field_that_expires_leave_memory():
    with Server("memory.limit=32mb") as server, server.client() as c:
        for number in range(200):
            c("HSETEX", f"hash:{number}", "PX", 10**9, "FIELDS", 1, "token", "t")
            fill_hash(c, number, 500)
        check_peak(server, 32)
        c("HPEXPIRE", "hash:0", 1, "FIELDS", 1, "token")
        wait_for("the field to expire", lambda: c("HLEN", "hash:0") == 500)
        check(c("HPTTL", "hash:1", "FIELDS", 1, "token")[0] > 0, "the expiry is kept")


def test_a_hash_beyond_the_limit_may_have_expiring_fields_on_every_page():
    with Server("memory.limit=16mb") as server, server.client() as c:
        send(c, (("HSET", "h", i, noise(i, 400)) for i in range(60_000)), 500)
        for seconds in (1000, 1):
            for first in range(0, 60_000, 1000):
                fields = range(first, first + 1000, 20)
                check_equal(c("HEXPIRE", "h", seconds, "FIELDS", 50, *fields), [1] * 50)
            check_equal(c("SET", "other", noise(1, 10_000)), "OK")
        wait_for("the fields to expire", lambda: c("HLEN", "h") == 57_000)
        check_equal(c("HMGET", "h", 20, 21), [None, noise(21, 400)])
        check_peak(server, 16)


def test_values_leave_memory_when_a_volatile_policy_has_nothing_to_evict():
    with Server("memory.limit=16mb", "memory.policy=volatile-lfu") as server, server.client() as c:
        send(c, (("SET", i, noise(i, 1000), "EX", 1000) for i in range(5000)))
        fill_hash(c, 0, 40_000)
        check_equal(c("HGET", "hash:0", 7), noise(7, 1000))
        check_equal(c("DBSIZE"), 1)


def test_cutting_a_hash_that_outgrows_memory_keeps_the_bound():
    with Server("memory.limit=128mb") as server, server.client() as c:
        send(c, (("HSET", "large", i, noise(i, 1000)) for i in range(150_000)))
        check_peak(server, 128)


@pytest.mark.parametrize("add, scan", [("HSET", "HSCAN"), ("SADD", "SSCAN")])
def test_a_value_of_five_times_the_limit_is_written_scanned_and_restored(add, scan, tmp_path):
    count = 5 * 16 * MB // 4000
    words = 2 if add == "HSET" else 1

    def element(i):
        return (b"%d" % i, noise(i, 4000)) if add == "HSET" else (b"%d" % i + noise(i, 4000),)

    def check_all(server):
        unseen, cursor = {hash(element(i)) for i in range(count)}, 0
        with server.client() as c:
            while cursor != b"0":
                cursor, found = c(scan, "large", cursor, "COUNT", 100)
                for at in range(0, len(found), words):
                    unseen.remove(hash(tuple(found[at:at + words])))
            check_equal((len(unseen), info(c)["cold_values_waited_for"]), (0, "0"))
            fetched = info(c)["cold_values_fetched"]
            for whole in "DUMP", "HGETALL" if add == "HSET" else "SMEMBERS":
                check("more of one value at once" in c.error(whole, "large"), whole)
            check_equal(info(c)["cold_values_fetched"], fetched, "reads for what was refused")
        check_peak(server, 16)

    with Server("memory.limit=16mb") as server:
        with server.client() as c:
            send(c, ((add, "large", *element(i)) for i in range(count)), 50)
        check_all(server)
        server.kill()
        server.start()
        holdfast("backup", "--port", server.port, tmp_path / "backup")
        check_peak(server, 16)
    with Server("memory.limit=16mb") as restored:
        holdfast("restore", tmp_path / "backup", "--port", restored.port, timeout=300)
        check_all(restored)


def test_a_hash_beyond_the_limit_moves_to_another_shard():
    with Cluster("cluster.move_rate=0", "memory.limit=16mb", PATIENT, coordinators=1, storage=2,
                 gateways=1, shards=2, replicas=1) as cluster:
        cluster.whole()
        with cluster.client("g1", 60) as c:
            send(c, (("HSET", "foo", i, noise(i, 4000)) for i in range(8000)), 50)
            ordered(cluster, "MOVE", 1, 12182)  # It is the slot of foo, which is shard 2's.
            wait_for("the move to end", lambda: not moves(cluster), 120)
            check_equal([c("HLEN", "foo"), c("HGET", "foo", 7999)], [8000, noise(7999, 4000)])
        target = cluster.primary(1)
        with cluster.client(target) as c:
            check_equal((c("EXISTS", "foo"), info(c)["cold_values_waited_for"]), (1, "0"))
        check_peak(cluster.servers[target], 16)


@pytest.mark.parametrize("partner", [None, REDIS, VALKEY], ids=str)
def test_a_follower_gets_a_hash_beyond_the_limit_whose_fields_expire(partner):
    program = partner.program() if partner else "redis-server"
    with Server("memory.limit=16mb") as server, server.client() as ours, \
            StockRedis(program=program) as other, Client(other.port) as theirs:
        send(ours, (("HSET", "large", i, noise(i, 4000)) for i in range(8000)), 50)
        ours("HPEXPIREAT", "large", 4 * 10**12, "FIELDS", 1, 7)
        theirs("REPLICAOF", "127.0.0.1", server.port)
        wait_for("the copy", lambda: replication(theirs)["master_link_status"] == "up", 60)
        check_equal([theirs("HLEN", "large"), theirs("HGET", "large", 7)], [8000, noise(7, 4000)])
        if partner:
            check_equal(theirs("HPEXPIRETIME", "large", "FIELDS", 2, 7, 8), [4 * 10**12, -1])
        check_peak(server, 16)


@pytest.mark.parametrize("start, wrapper", [
    (ways.Shards, ways.bare), (ways.Shards, ways.in_multi), (ways.Shards, ways.in_script),
    (ways.Follower, ways.bare), (ways.Follower, ways.in_multi)])
def test_pages_are_read_ahead_over_shards_and_from_a_source(start, wrapper):
    def prepare(place):
        for part in range(12):
            names = [b"%d" % i + noise(i, 1000) for i in range(part * 1000, part * 1000 + 1000)]
            place.prepare([["SADD", "{a}set", *names], ["HSET", "{b}hash", *names]])
            place.prepare([["HSET", "{b}hash", f"field{part}", part], ["SADD", "{a}set", part]])
        # The limit falls in steps, because far over it a table may leave memory without pages.
        for mb in range(32, 7, -3):
            for node in place.nodes:
                node("CONFIG", "SET", "maxmemory", mb * MB)
                wait_for("room", lambda: int(info(node)["used_memory"]) < (mb + 4) * MB)

    with ways.cold_values(start, prepare) as place:
        before = place.reads_on_the_spot(), place.count("memory", "cold_values_fetched")
        for words in (["HINCRBY", "{b}hash", "field3", 4], ["HDEL", "{b}hash", "field4", "field5"],
                      ["SREM", "{a}set", 6, 7], ["SMOVE", "{a}set", "{a}other", 8]):
            place.run(wrapper, words, [word for word in words if "{" in str(word)])
        check_equal(place.reads_on_the_spot(), before[0], "reads on the spot")
        read = place.count("memory", "cold_values_fetched") - before[1]
        check(0 < read <= 6, f"{read} pages were read")
        check_equal(place.client("HMGET", "{b}hash", "field3", "field4"), [b"7", None])
        check_equal(place.client("SMISMEMBER", "{a}set", 5, 6, 8), [1, 0, 0])


def test_status_names_a_sorted_set_that_does_not_fit_well():
    def fill(key, start, end):
        send(c, (("ZADD", key, i, noise(i, 1000)) for i in range(start, end)))

    def status():
        return holdfast("status", "--port", server.port, status=1)

    with Server("memory.limit=16mb") as server, server.client() as c:
        fill("ranking", 0, 12_300)
        check('most of memory.limit' in status() and '"ranking"' in status(), status())
        c("DEL", "ranking")
        holdfast("status", "--port", server.port)
        fill("scores", 0, 2000)
        wait_for("a checkpoint of its own", lambda: c("SAVE"))
        for _ in range(10):
            wait_for("a cold value", lambda: c("DEBUG", "COOL") > 0)
            c("ZSCORE", "scores", "absent")
        check('again and again (key "scores")' in status(), status())


def test_pfadd_logs_its_element_and_not_the_sparse_value(tmp_path):
    with Server() as server:
        with server.client() as c, Following(tmp_path / "backup", server.port):
            c("PFADD", "visitors:0")
            wait_until_backed_up(tmp_path / "backup", c)
            before = engine(c, "WAL")[b"end_block"]
            send(c, (("PFADD", f"visitors:{i % 20}", f"user:{i}") for i in range(20_000)), 1000)
            logged = (engine(c, "WAL")[b"end_block"] - before) * 4096
            check(logged < 2 * MB, f"{logged} bytes were logged")
            wait_until_backed_up(tmp_path / "backup", c)
            digest = c("DEBUG", "DIGEST")
        server.kill()
        server.start()
        with Server() as restored, restored.client() as c, server.client() as restarted:
            holdfast("restore", tmp_path / "backup", "--port", restored.port)
            check_equal([c("DEBUG", "DIGEST"), restarted("DEBUG", "DIGEST")], [digest, digest])


def test_wal_create_does_not_search_its_empty_log():
    with Server() as server, server.client() as c:
        before = of_process(server, "io", "rchar")
        c("WAL", "CREATE", "orders", "SIZE", "256mb")
        read = of_process(server, "io", "rchar") - before
        check(read < 8 * MB, f"it read {read} bytes while all clients waited")


def test_a_limit_does_not_wake_an_idle_server():
    """Each turn may be followed by one look at the memory. A timer for it would add a dozen."""
    def wake_ups(server):
        return of_process(server, "status", "voluntary_ctxt_switches")

    with Server("memory.limit=64mb") as limited, Server() as free:
        before = wake_ups(limited), wake_ups(free)
        wait_for("thirty wake-ups", lambda: wake_ups(free) >= before[1] + 30)
        check(wake_ups(limited) - before[0] < 4 * (wake_ups(free) - before[1]), "it wakes often")


if __name__ == "__main__":
    main(globals())

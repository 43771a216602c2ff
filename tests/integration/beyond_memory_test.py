"""More data than memory: change logs, backups, replicas and starts keep their bounds."""
import pathlib
import random
import threading
import time

from fixtures.backups import holdfast
from fixtures.cloud import cloud_disk
from fixtures.group import Group, check_same_data
from fixtures.harness import Server, check, check_equal, info, main, wait_for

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
    return int(text.partition(f"\n{field}:")[2].split()[0])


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


def test_a_limit_does_not_wake_an_idle_server():
    def wake_ups(server):
        return of_process(server, "status", "voluntary_ctxt_switches")

    with Server("memory.limit=64mb") as limited, Server() as free:
        before = wake_ups(limited), wake_ups(free)
        wait_for("thirty wake-ups", lambda: wake_ups(free) >= before[1] + 30)
        check(wake_ups(limited) - before[0] < 2 * (wake_ups(free) - before[1]), "it wakes often")


if __name__ == "__main__":
    main(globals())

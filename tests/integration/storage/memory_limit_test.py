"""A data set four times memory.limit: it is loaded, read back whole, survives kill -9 and a
restart, and memory stays within the limit. Commands are refused only when nothing can be freed.
"""
import binascii
import itertools
import random
import re
import subprocess

from fixtures.cluster import PATIENT, UNORDERED, Cluster
from fixtures.harness import Client, Server, check, check_equal, main, promise, run, wait_for

LIMIT_MB = 48
VALUE = 1000
KEYS = 4 * LIMIT_MB * 1024 * 1024 // VALUE
STEP = 500
NOISE = random.Random(1).randbytes(1 << 20)  # nothing that could be compressed


def value_of(i, version=0):
    at = (i * 7919 + version * 104729) % (len(NOISE) - VALUE)
    return b"%d." % i + NOISE[at:at + VALUE]


def used_mb(client):
    info = client("INFO", "memory").decode()
    return int(info.split("used_memory:")[1].split("\r")[0]) / 1024 / 1024


def write(client, keys, version=0):
    peak = 0
    for start in range(0, len(keys), STEP):
        part = keys[start:start + STEP]
        client.send_raw(b"".join(Client.encode("SET", f"key:{i}", value_of(i, version))
                                 for i in part))
        for _ in part:
            check_equal(client.read(), "OK", "SET")
        peak = max(peak, used_mb(client))
    return peak


def read(client, keys, version=lambda i: 0):
    peak = 0
    for start in range(0, len(keys), STEP):
        part = keys[start:start + STEP]
        client.send_raw(b"".join(Client.encode("GET", f"key:{i}") for i in part))
        for i in part:
            check(client.read() == value_of(i, version(i)), f"key:{i} has another value")
        peak = max(peak, used_mb(client))
    return peak


def test_four_times_the_limit():
    r = random.Random(2)
    with Server(f"memory.limit={LIMIT_MB}mb") as server:
        with server.client(timeout=60) as c:
            peak = write(c, range(KEYS))
            peak = max(peak, read(c, range(KEYS)))
            changed = set(r.sample(range(KEYS), KEYS // 20))
            peak = max(peak, write(c, sorted(changed), 1))
            check_equal(c("STRLEN", "key:7"), len(value_of(7)), "STRLEN of a value on the device")
            many = r.sample(range(KEYS), 2000)
            got = c("MGET", *[f"key:{i}" for i in many])
            check(got == [value_of(i, int(i in changed)) for i in many], "MGET over many values")
        server.kill()
        server.start()
        with server.client(timeout=60) as c:
            check_equal(c("DBSIZE"), KEYS, "keys after kill -9")
            peak = max(peak, read(c, range(KEYS), lambda i: int(i in changed)))
            check(peak < LIMIT_MB * 1.1, f"memory went up to {peak:.1f} MB of {LIMIT_MB}")
            c("FLUSHALL")
            check(write(c, range(1000)) < LIMIT_MB, "memory after FLUSHALL")
        server.stop()


def send_all(client, commands):
    for start in range(0, len(commands), STEP):
        part = commands[start:start + STEP]
        client.send_raw(b"".join(Client.encode(*command) for command in part))
        yield from (client.read() for _ in part)


def test_every_copy_keeps_to_the_limit():
    hashes, keys = 1000, 2 * KEYS // 4
    with Cluster(f"memory.limit={LIMIT_MB}mb", "engine.wal_bytes=64mb", PATIENT, UNORDERED,
                 shards=2, gateways=1) as cluster:
        cluster.whole()
        with cluster.client("g1", timeout=60) as c:
            for name in ("a", "b"):  # the second time, each hash is on the device only
                replies = send_all(c, [("HSET", f"hash:{i}", name, value_of(i))
                                       for i in range(hashes)])
                check_equal(list(replies), [1] * hashes, "HSET")
                writes = [("SET", f"key:{i}", value_of(i)) for i in range(keys)]
                check_equal(set(send_all(c, writes)), {"OK"}, "SET")
        for name in cluster.storage():
            with cluster.client(name, timeout=60) as c:
                check(info(c, "cold_freed_bytes") > 0, f"{name} keeps all in memory")
                check(info(c, "cold_values_fetched") > 0, f"{name} read no hash ahead")
                wait_for(f"{name} is within the limit", lambda: used_mb(c) <= LIMIT_MB)
                check(0 < info(c, "mem_replication_backlog") < 4 << 20, "the logs in memory")
        lost = cluster.primary(1)
        cluster.servers[lost].kill()
        wait_for("another primary", lambda: cluster.name_of(cluster.view(1)["primary"]) != lost)
        with cluster.client("g1", timeout=60) as c:
            got = send_all(c, [("HVALS", f"hash:{i}") for i in range(hashes)])
            check(list(got) == [[value_of(i)] * 2 for i in range(hashes)], "the hashes")
            got = send_all(c, [("GET", f"key:{i}") for i in range(keys)])
            check(all(v == value_of(i) for i, v in enumerate(got)), "the values")


def test_refused_when_nothing_can_be_freed():
    with Server(f"memory.limit={LIMIT_MB}mb") as server:
        with server.client(timeout=60) as c:
            refused = 0
            for start in range(0, 2_000_000, STEP):  # keys stay in memory, so these do not fit
                c.send_raw(b"".join(Client.encode("SET", f"key:{i}", "v")
                                    for i in range(start, start + STEP)))
                errors = [r for r in (c.read() for _ in range(STEP)) if r != "OK"]
                check(all(str(e).startswith("OOM ") for e in errors), f"{errors[:1]}")
                refused += len(errors)
                if refused > 0:
                    break
            check(refused > 0, "more keys than fit into memory were taken")
            check_equal(c("GET", "key:0"), b"v", "reads go on")
            for start in range(0, 200_000, STEP):
                c("DEL", *[f"key:{i}" for i in range(start, start + STEP)])
            check_equal(c("SET", "again", "x"), "OK", "a write once there is room")
        server.stop()


def test_a_sorted_set_that_outgrows_the_limit_is_refused():
    """It is not written to the device and read back for each further member."""
    with Server(f"memory.limit={LIMIT_MB}mb") as server, server.client(timeout=60) as c:
        names = itertools.count()

        def adds():
            words = (word for _ in range(200) for word in (0, b"%d" % next(names) + NOISE[:VALUE]))
            return isinstance(c.pipeline([("ZADD", "sessions", *words)])[0], int)

        def refused_for_its_size():  # right at the limit, the buffers of the moment decide
            while adds():
                assert c("ZCARD", "sessions") * VALUE < 1.1 * (LIMIT_MB << 20), "it is too large"
            problem = rb'a single value of \S+ \(key "sessions"\)'
            return not adds() and re.search(problem, c("INFO", "health"))
        wait_for("OOM, and a problem that says why", refused_for_its_size)
        count = c("ZCARD", "sessions")
        check(count * VALUE > LIMIT_MB << 19, f"only {count} members were taken")
        check_equal(c("ZREMRANGEBYRANK", "sessions", 1, count // 2), count // 2, "deleting goes on")
        wait_for("room", adds)


def some_fields(key, names):
    return ("HSET", key, *(word for _ in range(200) for word in (next(names), NOISE[:VALUE])))


def test_large_values_that_fit_one_at_a_time_are_taken():
    with Server(f"memory.limit={LIMIT_MB}mb") as server, server.client(timeout=60) as c:
        for key in range(5):
            names = itertools.count()
            for _ in range(LIMIT_MB * 2):
                c(*some_fields(f"hash:{key}", names))
        check_equal(c("HLEN", "hash:0"), LIMIT_MB * 400)
        check(c("HGET", "hash:0", 7) == NOISE[:VALUE], "a field of a hash that was on the device")


def test_many_sorts_of_a_cold_list_at_once():
    jobs = KEYS // 12 // STEP * STEP
    with Server(f"memory.limit={LIMIT_MB}mb") as server, server.client(timeout=60) as c:
        for first in range(0, 5 * jobs, STEP):
            key = "list" if first < jobs else "other"
            c("RPUSH", key, *map(value_of, range(first, first + STEP)))
        sorters = [server.client(timeout=120) for _ in range(8)]
        for sorter in sorters:
            sorter.send("SORT", "list", "ALPHA", "LIMIT", 0, 1)
        for sorter in sorters:
            with sorter:
                reply = sorter.read()
                check(reply == [value_of(0)], f"a sort's reply: {str(reply)[:100]}")


def test_queues_larger_than_the_limit():
    jobs = KEYS // 2 // STEP * STEP
    with Server(f"memory.limit={LIMIT_MB}mb") as server:
        with server.client(timeout=60) as c:
            c("XGROUP", "CREATE", "stream", "g", 0, "MKSTREAM")
            for first in range(0, jobs, STEP):
                numbers = range(first, first + STEP)
                c("RPUSH", "list", *map(value_of, numbers))
                added = c.pipeline([("XADD", "stream", i + 1, "job", value_of(i)) for i in numbers])
                check_equal(added[-1], b"%d-0" % (first + STEP))
            check(used_mb(c) < LIMIT_MB * 1.1, "memory with both queues")
        server.kill()
        server.start()
        with server.client(timeout=60) as c, Server() as other:
            check(info(c, "cold_pages") > 0, "all pages are in memory")
            for whole in (("COPY", "list", "new"), ("DUMP", "stream"), ("SORT", "list"),
                          ("MIGRATE", "127.0.0.1", other.port, "list", 0, 1000)):
                check(c.error(*whole).startswith("OOM "), f"{whole[0]} was not refused")
            check_equal([c("RENAME", "list", "new"), c("RENAMENX", "new", "list")], ["OK", 1])
            undone = c.pipeline([("MULTI",), ("ATOMIC",), ("XTRIM", "stream", "MAXLEN", 0),
                                 ("EXEC",)])
            check("OOM " in str(undone[-1]), f"a trim that could be taken back: {undone}")
            check_equal(c("XTRIM", "stream", "MINID", jobs // 2 + 1), jobs // 2)
            for first in range(0, jobs, STEP):
                expected = [value_of(i) for i in range(first, first + STEP)]
                check(c("LPOP", "list", STEP) == expected, f"the list from job {first} on")
            for first in range(jobs // 2, jobs, STEP):
                [[_, entries]] = c("XREADGROUP", "GROUP", "g", "c", "COUNT", STEP, "NOACK",
                                   "STREAMS", "stream", ">")
                expected = [value_of(i) for i in range(first, min(first + STEP, jobs))]
                check([fields[1] for _, fields in entries] == expected, f"the stream at {first}")
            check(used_mb(c) < LIMIT_MB * 1.1, "memory after reading all")
            c("DEL", "stream")
            wait_for("all parts to go", lambda: c("SAVE") and info(c, "value_parts") == 0)


def test_the_length_of_a_collection_on_the_device_is_known():
    with Server() as server, server.client() as c:
        for i in range(200):
            c.pipeline([("RPUSH", "LLEN", i), ("HSET", "HLEN", i, i), ("SADD", "SCARD", i),
                        ("ZADD", "ZCARD", i, i), ("XADD", "XLEN", "*", "f", i)])
        c("DEBUG", "RELOAD")
        check(c("DEBUG", "COOL") > 0, "nothing went to the device")
        for name in ("LLEN", "HLEN", "SCARD", "ZCARD", "XLEN"):
            check_equal(c(name, name), 200, name)
        check(c.error("LLEN", "HLEN").startswith("WRONGTYPE "), "the type is known, too")
        check_equal(info(c, "cold_values_fetched") + info(c, "cold_values_waited_for"), 0, "reads")
        check_equal(c("LINDEX", "LLEN", 199), b"199")
        check_equal(info(c, "cold_values_fetched"), 1, "reads")


@promise
def test_a_damaged_value_is_an_error_and_nothing_else():
    with Server() as server:
        with server.client() as c:
            check_equal(c("SET", "whole", b"w" * 100 + NOISE[:900]), "OK", "SET")
            check_equal(c("SET", "hurt", b"NEEDLE" + NOISE[1000:2000]), "OK", "SET")
            c("DEBUG", "RELOAD")
            c("DEBUG", "COOL")
            path = server.directory / "data" / "data"
            at = path.read_bytes().index(b"NEEDLE")
            with open(path, "r+b") as f:
                f.seek(at)
                f.write(b"noodle")
            # What is in the page cache reaches the device that the server reads.
            subprocess.run(["sync", str(path)], check=True)
            error = c.error("GET", "hurt")
            check(error.startswith("IOERR "), error)
            check_equal(c("GET", "whole"), b"w" * 100 + NOISE[:900], "the value beside it")
            check_equal(c("EXISTS", "hurt"), 1, "the key is still there")
            check_equal(c("SET", "hurt", "new"), "OK", "it can be written anew")
            check_equal(c("GET", "hurt"), b"new", "GET")
            check("cannot be read back" in server.log(), "the log says so")
        server.stop()


def info(client, field):
    text = client("INFO", "all").decode()
    return int(text.split(field + ":")[1].split("\r")[0])


def fill(client, count, prefix, *options):
    """OK or OOM for each; gives how many were refused."""
    refused = 0
    for start in range(0, count, STEP):
        client.send_raw(b"".join(Client.encode("SET", f"{prefix}{i}", NOISE[i:i + VALUE], *options)
                                 for i in range(start, start + STEP)))
        errors = [r for r in (client.read() for _ in range(STEP)) if r != "OK"]
        check(all(str(e).startswith("OOM ") for e in errors), f"{errors[:1]}")
        refused += len(errors)
        client("GET", "hot")
    return refused


def test_a_cache_evicts_what_was_not_used():
    for config in ("conf/memory.yaml", "conf/standalone.yaml"):
        with Server(f"memory.limit={LIMIT_MB}mb", "memory.policy=allkeys-lru",
                    config=config) as server:
            with server.client(timeout=60) as c:
                # When memory first runs out, all keys count as just used, and any of them can go.
                check_equal(fill(c, KEYS // 4, "early"), 0, "refused")
                check(info(c, "evicted_keys") > 0, "nothing was evicted")
                c("SET", "hot", "x" * VALUE)
                check_equal(fill(c, KEYS // 2, "k"), 0, "refused")
                check(info(c, "evicted_keys") > KEYS // 8, "hardly any key was evicted")
                check(used_mb(c) < LIMIT_MB * 1.1, f"{used_mb(c)} MB in use")
                check_equal(c("EXISTS", "hot"), 1, "a key that is read all the time")
                check(c("EXISTS", "early0") == 0, "the oldest key is still there")
                last = f"k{KEYS // 2 // STEP * STEP - 1}"
                check_equal(c("EXISTS", last), 1, "the newest key")
                keys = c("DBSIZE")
            if config == "conf/standalone.yaml":
                server.kill()
                server.start()
                with server.client(timeout=60) as c:
                    check(abs(c("DBSIZE") - keys) < keys // 10, "an erase is logged")
            server.stop()


def evicts_evenly(nodes):
    with Cluster(f"memory.limit={LIMIT_MB}mb", "memory.policy=allkeys-lru", "engine.wal_bytes=64mb",
                 PATIENT, UNORDERED, coordinators=1, storage=nodes, shards=3,
                 gateways=1) as cluster:
        cluster.whole()

        def keys_within(limit_mb):
            for name in cluster.storage():
                with cluster.client(name, timeout=60) as node:
                    wait_for(f"{name} is within the limit", lambda: used_mb(node) < limit_mb * 1.1)
            keys = c("KEYS", "*")
            check(len(keys) * VALUE > (limit_mb << 20) / 8, f"only {len(keys)} keys are left")
            return keys

        with cluster.client("g1", timeout=60) as c:
            check_equal(fill(c, KEYS, "k"), 0, "refused")
            slots = [binascii.crc_hqx(key, 0) % 16384 for key in keys_within(LIMIT_MB)]
            counts = [sum(slot * 3 // 16384 == shard for slot in slots) for shard in range(3)]
            check(min(counts) > max(counts) / 4, f"the shards have {counts} keys")
            check_equal(c("CONFIG", "SET", "maxmemory", f"{LIMIT_MB // 2}mb"), "OK")
            keys_within(LIMIT_MB // 2)
            c("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
            check_equal(fill(c, KEYS // 8 // STEP * STEP, "stays"), 0, "refused")
            check(len(keys_within(LIMIT_MB // 2)) > KEYS // 8 - STEP, "keys without an expiry went")


def test_a_cluster_evicts_evenly_from_its_shards():
    evicts_evenly(nodes=3)


def test_a_cluster_evicts_evenly_when_its_nodes_have_unequal_numbers_of_copies():
    evicts_evenly(nodes=4)


def test_a_restarted_node_has_no_tables_for_slots_of_other_shards():
    with Cluster(PATIENT, UNORDERED, coordinators=1, storage=1, shards=3, replicas=1,
                 gateways=1) as cluster:
        cluster.whole()

        def table_bytes():
            return cluster.ask("s1", "MEMORY", "STATS")["db.0"]["overhead.hashtable.main"]

        with cluster.client("g1", timeout=60) as c:
            for start in range(0, 60_000, STEP):
                c.pipeline([("SET", f"k{i}", 1) for i in range(start, start + STEP)])
            check_equal(cluster.ask("s1", "SAVE", timeout=60), "OK")
            before = table_bytes()
            cluster.servers["s1"].kill()
            cluster.servers["s1"].start()
            cluster.whole()
            check_equal(c("DBSIZE"), 60_000)
        after = table_bytes()
        check(after < 1.1 * before, f"the tables grew from {before} to {after} bytes")


def test_a_cache_that_was_just_flushed_takes_writes():
    with Server("memory.policy=allkeys-lru", config="conf/memory.yaml") as server:
        with server.client(timeout=60) as c:
            c("DEBUG", "POPULATE", 1_000_000)
            c("FLUSHALL")
            c("CONFIG", "SET", "maxmemory", "30mb")
            check_equal(c("SET", "a", "1"), "OK")


def test_only_keys_that_expire_are_evicted():
    for policy in ("volatile-ttl", "volatile-lru", "volatile-random"):
        with Server(f"memory.limit={LIMIT_MB}mb", config="conf/memory.yaml") as server:
            with server.client(timeout=60) as c:
                c("CONFIG", "SET", "maxmemory-policy", policy)
                check_equal(fill(c, 20000, "stays"), 0, "refused")
                check_equal(fill(c, KEYS // 4, "goes", "EX", "10000"), 0, "refused")
                check_equal(c("EXISTS", *[f"stays{i}" for i in range(20000)]), 20000, "no expiry")
                check(fill(c, KEYS // 4, "more") > 0, "more than fits was taken")
                check(c("EXISTS", "goes0") == 0, "nothing that can go is left")
            server.stop()


def test_a_limit_holds_from_the_start_on():
    """A log that was written without one, and is longer than it."""
    with Server("checkpoint.log_bytes=4gb") as server:
        run("redis-benchmark", "-p", server.port, "-t", "set", "-P", 16, "-n", 400_000,
            "-r", 150_000, "-d", 800, "-q")
        with server.client() as client:
            keys, example = client("DBSIZE"), client("GET", "key:000000000001")
        server.kill()
        server.sets.append("memory.limit=100mb")
        server.start()
        with server.client() as client:
            check(info(client, "used_memory_peak") < 110 << 20, "the limit is not kept")
            check_equal((client("DBSIZE"), client("GET", "key:000000000001")), (keys, example))


if __name__ == "__main__":
    main(globals())

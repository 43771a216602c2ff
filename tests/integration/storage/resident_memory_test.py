"""memory.limit bounds what the process holds, and whatever grows beside the data pays for itself:
no key is evicted for clients, lists of changed keys, copies or indexes."""
import contextlib
import functools
import hashlib
import pathlib
import random
import resource
import select
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from fixtures.backups import holdfast
from fixtures.file_systems import small_file_system
from fixtures.harness import (Client, Server, check, check_equal, free_ports, info, main, run,
                              wait_for)

MB = 1 << 20
NOISE = random.Random(1).randbytes(6 * MB)


def cache(limit_mb, *sets, policy="allkeys-lru", **options):
    return Server(f"memory.limit={limit_mb}mb", f"memory.policy={policy}", *sets, **options)


def gateway_of(server, *sets):
    return Server("mode=gateway", f"gateway.seeds=127.0.0.1:{server.port}", *sets)


def of_process(server, file, field):
    text = pathlib.Path(f"/proc/{server.process.pid}/{file}").read_text()
    return int(text.partition(f"\n{field}:")[2].split()[0])


def check_peak(server, limit_mb):
    peak_mb = of_process(server, "status", "VmHWM") / 1024
    check(peak_mb <= 1.2 * limit_mb + 50, f"{peak_mb:.0f} MB were resident under {limit_mb} MB")


def send(client, commands, at_once=500):
    commands = list(commands)
    for start in range(0, len(commands), at_once):
        replies = client.pipeline(commands[start:start + at_once])
        check_equal([r for r in replies if isinstance(r, Exception)][:1], [], "errors")


def test_a_cache_of_small_keys_never_runs_out_of_memory():
    with cache(32) as server, server.client() as c:
        run("redis-benchmark", "-p", server.port, "-c", 4, "-P", 200, "-n", 1_200_000, "-r",
            2_000_000_000, "-q", "set", "rate" + 3 * ":__rand_int__", 1, "ex", 3600)
        check_equal(info(c).get("errorstat_OOM"), None, "refusals")
        check(c("DBSIZE") > 215_000, f"only {c('DBSIZE')} keys")
        check_peak(server, 32)


def drift(client, limit_mb):
    """New keys have other sizes than the old ones, of which every fiftieth stays in use."""
    used = []
    for size in (300, 400, 520, 680, 880):
        for first in range(0, limit_mb * MB // size, 2000):
            keys = [f"{size}:{i}" for i in range(first, first + 2000)]
            client("MSET", *(word for key in keys for word in (key, NOISE[:size])))
            used += keys[::50]
            if first % 10_000 == 0:
                client("TOUCH", *used)


def test_memory_goes_back_when_sizes_drift():
    with cache(64, config="conf/memory.yaml") as server, server.client() as c:
        drift(c, 64)
        check(int(info(c)["active_defrag_hits"]) > 0, "nothing was moved")
        check_peak(server, 64)
        check_equal(c("MEMORY", "DOCTOR"), b"No memory problem found.\n")
        c("CONFIG", "SET", "activedefrag", "no", "active-defrag-cycle-max", 50)
        drift(c, 64)
        fields = info(c)
        check(int(fields["used_memory_rss"]) > int(fields["maxmemory_rss"]), "it is still on")
        check(b"much more memory than memory.limit" in c("MEMORY", "DOCTOR"), "no advice")
        check_equal(fields["ignored_settings"], "active-defrag-cycle-max")


def test_the_padding_of_large_values_counts():
    with cache(512, config="conf/memory.yaml") as server, server.client() as c:
        send(c, (("SET", i, NOISE[:15_000]) for i in range(50_000)), 100)
        check_peak(server, 512)


def flood(stack, port):
    """Twenty subscribers read nothing of 20 MB of messages. Another one must get them all."""
    stalled = [stack.enter_context(Client(port)) for _ in range(21)]
    for one in stalled:
        one("SUBSCRIBE", "news")
    reader, publisher = stalled.pop(), stack.enter_context(Client(port))
    for i in range(200):
        send(publisher, [("PUBLISH", "news", NOISE[i:i + 10_000])] * 10)
        check([reader.read()[2] for _ in range(10)] == [NOISE[i:i + 10_000]] * 10, "messages")
    wait_for("closed subscribers", lambda: int(info(publisher)["evicted_clients"]) >= 10)


def test_subscribers_that_stop_reading_go_and_the_keys_stay():
    for keys, sets in ((100_000, []), (60_000, ["memory.clients=16mb"]),
                       (100_000, ["resp.output_limits=pubsub 30mb 8mb 60"])):
        with contextlib.ExitStack() as stack:
            server = stack.enter_context(cache(128, *sets))
            c = stack.enter_context(server.client())
            send(c, (("SET", i, NOISE[i:i + 1000]) for i in range(keys)))
            flood(stack, server.port)
            check_equal(c("DBSIZE"), keys, "keys")
            check_peak(server, 128)


def check_pause(limit_mb, output_limit, messages):
    sets = f"memory.limit={limit_mb}mb", f"resp.output_limits=pubsub {output_limit}"
    with Server(*sets) as server, gateway_of(server, *sets) as gateway:
        for door in (server, gateway):
            with door.client() as subscriber, door.client() as c:
                c("SET", "k", 1)
                subscriber("SUBSCRIBE", "news")
                for _ in range(messages):
                    c("PUBLISH", "news", NOISE[:100_000])
                time.sleep(0.3)  # It is longer than such a flooded subscriber may be silent.
                check(all(subscriber.read()[2] == NOISE[:100_000] for _ in range(messages)), "lost")
                check_equal(c("DBSIZE"), 1)


def test_a_subscriber_may_pause_within_the_operators_limit():
    for output_limit in "256mb 0 0", "0 0 0":
        check_pause(16, output_limit, 500)


def test_a_raised_soft_limit_holds_in_a_full_cache():
    with cache(16, "resp.output_limits=pubsub 32mb 32mb 600") as server, \
            server.client() as subscriber, server.client() as c:
        send(c, (("SET", i, NOISE[:8000]) for i in range(4000)), 100)
        subscriber("SUBSCRIBE", "news")
        for _ in range(280):
            c("PUBLISH", "news", NOISE[:100_000])
        time.sleep(0.3)  # It is longer than such a flooded subscriber may be silent.
        check(all(subscriber.read()[2] == NOISE[:100_000] for _ in range(280)), "lost")


def test_the_backlog_of_a_paused_subscriber_evicts_no_keys():
    """The allocator pads the buffers of short messages, and rounds up the size of long ones."""
    for size in 1900, 17_000:
        with cache(32, "resp.output_limits=pubsub 256mb 0 0") as server, \
                server.client() as subscriber, server.client() as c:
            send(c, (("SET", i, NOISE[:8000]) for i in range(2500)), 100)
            subscriber("SUBSCRIBE", "news")
            send(c, [("PUBLISH", "news", NOISE[:size])] * (100 * MB // size), 100)
            check_equal((c("PUBLISH", "news", "last"), c("DBSIZE")), (1, 2500), f"size {size}")


def test_a_subscriber_may_pause_within_the_default_limit_while_there_is_memory():
    check_pause(128, "32mb 8mb 60", 300)


def test_scripts_stay_until_the_data_need_their_memory():
    scripts = [f"return #'{'x' * 100_000}' + {i}" for i in range(400)]
    for limit_mb in (0, 128):
        with cache(limit_mb, config="conf/memory.yaml") as server, server.client() as c:
            send(c, (("EVAL", script, 0) for script in scripts), 10)
            check_equal(c("EVALSHA", hashlib.sha1(scripts[0].encode()).hexdigest(), 0), 100_000)
            if limit_mb > 0:
                send(c, (("SET", i, NOISE[:4000]) for i in range(40_000)))
                wait_for("evictions", lambda: int(info(c)["number_of_cached_scripts"]) < 100)
                check_peak(server, limit_mb)


def test_a_gateway_closes_subscribers_that_stop_reading():
    with Server() as server, gateway_of(server, "memory.clients=16mb") as gateway, \
            contextlib.ExitStack() as stack:
        flood(stack, gateway.port)
        check_peak(gateway, 32)


def test_a_client_that_reads_slower_than_it_asks_is_served():
    value, reads = NOISE[:300_000], 3000
    with cache(32) as server, gateway_of(server) as gateway:
        for door in (server, gateway):
            with door.client() as c:
                c("SET", "k", value)
                c.send_raw(Client.encode("GET", "k") * reads)
                check(all(c.read() == value for _ in range(reads)), "replies")
            check_peak(door, 32)


LARGE_READS = {
    "bare": lambda key: [("LRANGE", "list", 0, -1)],
    "hot": lambda key: [("GET", 0)],
    "cold": lambda key: [("GET", key)],
    "multi": lambda key: [("MULTI",), ("INCR", "runs"), ("LRANGE", "list", 0, -1), ("EXEC",)],
    "script": lambda key: [("EVAL", "redis.call('INCR', KEYS[1]) return redis.call('GET', KEYS[2])",
                            2, "runs", 0)],
}


def ask_for_large_replies(stack, port, way):
    """Thirty clients ask for 8 MB each. Gives a function for each, which reads and checks that."""
    c, value = stack.enter_context(Client(port)), [NOISE[:MB // 8]] * 64
    if way in ("hot", "cold", "script"):
        value = b"".join(value)
        send(c, (("SET", key, value) for key in range(30 if way == "cold" else 1)), 1)
    else:
        c("RPUSH", "list", *value)
    wait_for("a checkpoint", lambda: c("SAVE"))
    readers = [stack.enter_context(Client(port, timeout=120)) for _ in range(30)]
    for reader in readers:
        reader("CLIENT", "NO-EVICT", "ON")  # A busy machine may keep it from reading for long.
    for key, reader in enumerate(readers):
        reader.send_raw(b"".join(Client.encode(*words) for words in LARGE_READS[way](key)))

    def read(reader):
        reply = [reader.read() for _ in LARGE_READS[way](0)][-1]
        check((reply[1] if way == "multi" else reply) == value, "a reply differs")
    return [functools.partial(read, reader) for reader in readers]


@pytest.mark.parametrize("way, by_gateway", [
    (way, by) for way in LARGE_READS for by in (False, True) if way != "hot"])
def test_large_replies_wait_for_those_that_are_unread(way, by_gateway):
    [port] = free_ports(1)
    with Server("memory.limit=32mb", f"gateway.port={port}") as server, server.client() as c, \
            contextlib.ExitStack() as stack, ThreadPoolExecutor(30) as threads:
        port = port if by_gateway else server.port
        reads = ask_for_large_replies(stack, port, way)
        fields = wait_for("waiting replies", lambda: (
            "so large replies wait: " in str(now := info(c)) and now))
        check(int(fields["used_memory"]) < int(fields["maxmemory_rss"]), fields["used_memory"])
        check_equal(stack.enter_context(Client(port))("INCR", "other"), 1)
        list(threads.map(lambda read: read(), reads))
        check_equal(c("GET", "runs"), b"30" if way in ("multi", "script") else None)


def test_replies_share_a_hot_string_also_behind_a_gateway():
    [port] = free_ports(1)
    with Server("memory.limit=32mb", f"gateway.port={port}") as server, server.client() as c, \
            contextlib.ExitStack() as stack, ThreadPoolExecutor(30) as threads:
        reads = ask_for_large_replies(stack, port, "hot")
        wait_for("all replies to be made", lambda: int(info(c)["keyspace_hits"]) == 30)
        fields = info(c)
        check(int(fields["used_memory"]) < int(fields["maxmemory_rss"]), fields["used_memory"])
        list(threads.map(lambda read: read(), reads))


def test_late_readers_leave_the_gateway_connections_for_others():
    [port] = free_ports(1)
    with Server("memory.limit=32mb", f"gateway.port={port}") as server, server.client() as c, \
            contextlib.ExitStack() as stack:
        c("SET", "small", NOISE[:10_000])
        c("RPUSH", "large", *[NOISE[:MB // 8]] * 48)
        wait_for("a checkpoint", lambda: c("SAVE"))
        c("DEBUG", "COOL")
        readers = [stack.enter_context(Client(port)) for _ in range(80)]
        for reader in readers[:20]:
            reader.send("LRANGE", "large", 0, -1)
        wait_for("waiting replies", lambda: "so large replies wait: " in str(info(c)))
        for reader in readers[20:]:
            reader.send("LRANGE", "large", 0, -1)
        check_equal(stack.enter_context(Client(port))("GET", "small"), NOISE[:10_000])
        answered = select.select([reader.socket for reader in readers], [], [], 0)[0]
        check(len(answered) < 40, f"it has waited for {len(answered)} large replies")


def test_one_thread_may_read_its_connections_in_any_order():
    with Server("memory.limit=32mb") as server, contextlib.ExitStack() as stack:
        for read in reversed(ask_for_large_replies(stack, server.port, "bare")):
            read()


def test_a_script_that_deletes_many_cold_keys_keeps_to_the_limit():
    with Server("memory.limit=32mb") as server, server.client() as c:
        send(c, (("SET", i, NOISE[:5000]) for i in range(30_000)))
        c("EVAL", "for _, k in ipairs(KEYS) do redis.call('UNLINK', k) end", 30_000, *range(30_000))
        check_equal(c("DBSIZE"), 0)
        check_peak(server, 32)


def test_a_transaction_on_much_cold_data_brings_no_oom_for_others():
    with Server("memory.limit=32mb") as server, server.client() as c, server.client() as asker:
        send(c, (("SET", i, NOISE[:264_000]) for i in range(600)), 10)
        send(asker, [("MULTI",), *(("EXPIRE", i, 999) for i in range(600))])
        asker.send("EXEC")
        while not select.select([asker.socket], [], [], 0.005)[0]:
            c("INCR", "n")
        check_equal(asker.read(), [1] * 600)
        for _ in range(100):
            c("INCR", "n")


def test_a_large_aggregation_is_named():
    copies = "".join(f' APPLY format("%s%s",@t,"{i}") AS c{i}' for i in range(12))
    words = f"FT.AGGREGATE i * LOAD 1 @t{copies} GROUPBY 12".split() + [f"@c{i}" for i in range(12)]
    with Server("memory.limit=32mb") as server, server.client() as c, server.client() as asker:
        c("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
        send(c, (("HSET", i, "n", i, "t", f"{i:x<4000}") for i in range(3000)))

        def is_named():
            asker.send(*words, "LIMIT", 0, 1)
            named = False
            while not select.select([asker.socket], [], [], 0)[0]:
                named = named or b"MB (ft.aggregate)" in c("INFO", "health")
            reply = asker.read()
            check(named, str(reply)[:100])
            return True

        wait_for("its name among the problems", is_named)


def test_a_client_may_send_its_whole_pipeline_before_it_reads():
    with cache(32) as server, gateway_of(server) as gateway:
        for door in (server, gateway):
            with door.client() as c:
                replies = c.pipeline([("ECHO", NOISE[:10_000])] * 6000)
                check(replies == [NOISE[:10_000]] * 6000, "replies")


def test_clients_that_send_their_pipelines_first_take_turns():
    def echo(client):
        return client.pipeline([("ECHO", NOISE[:10_000])] * 2500) == [NOISE[:10_000]] * 2500

    with cache(64) as server, contextlib.ExitStack() as stack, ThreadPoolExecutor(6) as threads:
        clients = [stack.enter_context(server.client()) for _ in range(9)]
        for idle in clients[6:]:
            idle.pipeline([("MULTI",)] + [("SET", "k", NOISE[:MB])] * 30)
        check_equal(list(threads.map(echo, clients[:6])), [True] * 6)


def test_a_message_counts_once_however_many_have_yet_to_read_it():
    with cache(256) as server, server.client() as c, contextlib.ExitStack() as stack:
        subscribers = [stack.enter_context(server.client()) for _ in range(20)]
        for one in subscribers:
            one("SUBSCRIBE", "news")
        for _ in range(3):
            c("PUBLISH", "news", NOISE[:4 * MB])
        time.sleep(2.5)  # It is longer than a flooded subscriber may be silent.
        check(all(one.read()[2] == NOISE[:4 * MB] for one in subscribers * 3), "messages")


def test_a_monitor_that_stops_reading_goes():
    with cache(32) as server, server.client() as c, server.client() as monitor:
        monitor("MONITOR")
        for _ in range(100):
            send(c, [("SET", "k", "x" * 10_000)] * 100)
            time.sleep(0.005)
        check_equal(info(c)["evicted_clients"], "1")
        check_peak(server, 32)


def test_tracked_keys_evict_none():
    with cache(32) as server, server.client() as c, server.client() as tracker:
        send(c, (("SET", i, NOISE[:1000]) for i in range(20_000)))
        tracker("CLIENT", "TRACKING", "ON", "REDIRECT", c("CLIENT", "ID"))
        for first in range(0, 300_000, 1000):
            tracker("MGET", *(f"absent:{i}" for i in range(first, first + 1000)))
        check_equal(c("DBSIZE"), 20_000)


def test_victims_are_compared_across_databases_and_slots():
    for policy in ("allkeys-lfu", "volatile-ttl"):
        for database, tag in ((1, ""), (0, "{hot}")):
            with cache(16, policy=policy, config="conf/memory.yaml") as server, \
                    server.client() as hot, server.client() as churn:
                hot("SELECT", database)
                keys = [f"{tag}session:{i}" for i in range(1000)]
                send(hot, (("SET", key, NOISE[:200], "EX", 90_000) for key in keys))
                for first in range(0, 100_000, 2000):
                    hot("MGET", *keys)
                    send(churn, (("SET", i, NOISE[:1000], "EX", 600)
                                 for i in range(first, first + 2000)))
                check_equal(hot("EXISTS", *keys), 1000, f"{policy}, database {database}")


def test_a_backup_of_one_hash_tag_keeps_to_the_limit():
    with Server("memory.limit=32mb") as server, server.client() as c:
        send(c, (("SET", f"{{q}}:{i}", NOISE[i:i + 100_000]) for i in range(2000)), 10)
        wait_for("a checkpoint", lambda: c("SAVE"))
        holdfast("backup", server.directory / "backup", "--port", server.port)
        check_peak(server, 32)
        check_equal(c("MEMORY", "DOCTOR"), b"No memory problem found.\n")


def traffic(server, client):
    """Bytes to and from the disk so far, after a checkpoint. A tmpfs does not count them."""
    wait_for("a checkpoint", lambda: client("SAVE"))
    return sum(of_process(server, "io", way) for way in ("read_bytes", "write_bytes"))


def traffic_of_queues(queues, jobs, limit_mb, directory, steps=20_000):
    """Bytes that go to and from the disk for a push, and for a pop, of 1 KB at a random queue."""
    chance = random.Random(2)
    with Server(f"memory.limit={limit_mb}mb", directory=directory) as server, server.client() as c:
        for first in range(0, jobs, 50):
            send(c, (("RPUSH", queue, *(NOISE[i:i + 1000] for i in range(at, at + 50_000, 1000)))
                     for queue in range(queues) for at in [(queue + first) % 100 * 50_000]), 20)
        means = []
        for command, job in (("RPUSH", [NOISE[:1000]]), ("LPOP", [])):
            before = traffic(server, c)
            send(c, ((command, chance.randrange(queues), *job) for _ in range(steps)), 20)
            means.append((traffic(server, c) - before) // steps)
        return means


def test_many_queues_cost_what_changes():
    with small_file_system(600) as mounted:
        means = traffic_of_queues(400, 300, 48, mounted, steps=8000)
        check(1000 < means[0] <= 16_000 and means[1] <= 16_000, f"{means} bytes a push and a pop")


def test_pending_entries_cost_what_changes():
    with small_file_system(200) as mounted, Server(directory=mounted) as server:
        with server.client() as c:
            c("XGROUP", "CREATE", "jobs", "g", 0, "MKSTREAM")
            send(c, (("XADD", "jobs", i + 1, "job", i) for i in range(200_000)))
            for consumer in range(50):
                c("XREADGROUP", "GROUP", "g", consumer, "COUNT", 4000, "STREAMS", "jobs", ">")
        for life in range(2):
            with server.client() as c:
                before = traffic(server, c)
                c("XACK", "jobs", "g", 7 + life)
                c("XCLAIM", "jobs", "g", "other", 0, 2000 + life)
                c("XGROUP", "DELCONSUMER", "jobs", "g", 20 + life)
                cost = traffic(server, c) - before
                check(0 < cost < 300_000, f"a checkpoint of {cost} bytes")
                digest = c("DEBUG", "DIGEST"), c("XPENDING", "jobs", "g")
            server.kill()
            server.start()
            with server.client() as c:
                check_equal((c("DEBUG", "DIGEST"), c("XPENDING", "jobs", "g")), digest)


@pytest.mark.parametrize("count, size", [(2500, 100), (1500, 500)])
def test_short_streams_with_pending_entries_leave_memory(count, size):
    add = "for i = 1, 300 do redis.call('XADD', KEYS[1], i, 'job', ARGV[1]) end"
    streams = range(count)
    with Server("memory.limit=32mb") as server:
        with server.client() as c:
            send(c, (("EVAL", add, 1, stream, NOISE[:size]) for stream in streams), 20)
            for stream in streams:
                c("XGROUP", "CREATE", stream, "g", 0)
                c("EVAL", "redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', KEYS[1], '>')",
                  1, stream)
            check_equal(c("SET", "k", 1), "OK")
        check_peak(server, 32)
        server.kill()
        server.start()
        with server.client() as c:
            check_equal({c("XPENDING", stream, "g")[0] for stream in streams}, {300})


def test_a_key_with_too_many_words_is_not_indexed():
    text = b" ".join(b"w%x" % i for i in range(1_500_000))
    with Server("memory.limit=64mb") as server:
        with server.client() as c:
            c("HSET", "large", "t", text)
            c("HSET", "small", "t", "w1")
            c("FT.CREATE", "words", "SCHEMA", "t", "TEXT")
        for _ in range(2):
            with server.client() as c:
                wait_for("the index", lambda: c("FT.SEARCH", "words", "w1", "NOCONTENT")
                         == [1, b"small"])
                check("raise memory.limit" in str(c("FT.INFO", "words")), "FT.INFO gives no advice")
            said = holdfast("status", "--port", server.port)
            check('the index "words" has left out "large";' in said, said)
            check_peak(server, 64)
            server.kill()
            server.start()


def test_large_keys_are_indexed_where_memory_allows():
    with Server("memory.limit=128mb") as server, server.client() as c:
        c("FT.CREATE", "i", *"SCHEMA tags TAG text TEXT n NUMERIC".split())
        values = ",".join(f"v{i}" for i in range(140_000))
        c("HSET", "list", "tags", values)
        c("HSET", "csv", "text", values)
        for query, key in ("@tags:{v139999}", b"list"), ("v139999", b"csv"):
            wait_for(key, lambda: c("FT.SEARCH", "i", query, "NOCONTENT") == [1, key])
        check_peak(server, 128)
        send(c, (("HSET", i, "n", "none") for i in range(7)))
        wait_for("a note", lambda: '"3", "4" and 2 more' in info(c).get("note0", ""))
        with gateway_of(server) as gateway:
            wait_for("status", lambda: "and 2 more" in holdfast("status", "--port", gateway.port))
        c("DEL", *range(7))
        wait_for("its end", lambda: "note0" not in info(c))


def test_a_large_key_may_use_the_memory_that_is_free_to_be_indexed():
    with Server("memory.limit=200mb") as server, server.client() as c:
        c("FT.CREATE", "i", "SCHEMA", "text", "TEXT")
        c("HSET", "csv", "text", ",".join(f"v{i}" for i in range(280_000)))
        wait_for("the key", lambda: c("FT.SEARCH", "i", "v279999", "NOCONTENT") == [1, b"csv"])
        check_peak(server, 200)


def test_a_value_that_could_never_fit_is_refused():
    with Server("memory.limit=64mb") as server, server.client() as c:
        for command in (("BF.RESERVE", "k", 0.01, 60_000_000), ("SETBIT", "k", 800 * MB, 1),
                        ("SETRANGE", "k", 100 * MB, "x"),
                        ("BITFIELD", "k", "SET", "u8", 800 * MB, 1)):
            check(c.error(*command).startswith("OOM this value"), command)
        check_equal((c("EXISTS", "k"), c("SET", "k", 1)), (0, "OK"))


def test_large_requests_need_little_address_space():
    with Server() as server, contextlib.ExitStack() as stack, ThreadPoolExecutor(8) as threads:
        most = (of_process(server, "status", "VmSize") << 10) + 2000 * MB
        resource.prlimit(server.process.pid, resource.RLIMIT_AS, (most, most))
        clients = [stack.enter_context(server.client()) for _ in range(8)]
        request = Client.encode("SET", "k", NOISE[:5 * MB])
        for part in (request[:4 * MB], request[4 * MB:]):
            list(threads.map(Client.send_raw, clients, [part] * 8))
        check_equal([c.read() for c in clients], ["OK"] * 8)


if __name__ == "__main__":
    main(globals())

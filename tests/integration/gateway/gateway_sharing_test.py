"""The clients of a gateway share its links to the nodes, and are none the worse for it."""
import contextlib
import random
import select
import signal
import socket

import pytest
from fixtures.cluster import STEADY, Cluster
from fixtures.doors import connect, tag_in
from fixtures.group import Group
from fixtures.harness import ReplyError, Server, check, check_equal, info, main, wait_for
from fixtures.own_users import empty_acl_file, load_user


@pytest.fixture(scope="module")
def cluster():
    with Cluster(STEADY, "resp.max_clients=200", empty_acl_file(), coordinators=1, gateways=2,
                 shards=3, replicas=1) as made:
        made.whole()
        made.tags = [tag_in(made.view(shard)) for shard in (1, 2, 3)]
        yield made


@contextlib.contextmanager
def clients(cluster, count, gateway="g1"):
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(connect(cluster.ports[gateway])) for _ in range(count)]


@contextlib.contextmanager
def stopped(cluster, shard):
    process = cluster.servers[cluster.primary(shard)].process
    process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        process.send_signal(signal.SIGCONT)


@contextlib.contextmanager
def setting(client, name):
    client("CONFIG", "SET", name, "yes")
    yield
    client("CONFIG", "SET", name, "no")


def at_nodes(cluster, *user):
    for name in cluster.storage():
        with cluster.client(name) as node:
            load_user(node, *user)


def has_reply(client, seconds=0):
    return bool(select.select([client.socket], [], [], seconds)[0])


def test_a_cold_value_holds_up_only_its_caller():
    noise = random.Random(1).randbytes(1 << 20)
    with Server("memory.limit=64mb") as server, server.client() as node, \
            Server("mode=gateway", f"gateway.seeds=127.0.0.1:{server.port}") as gateway, \
            gateway.client() as c, gateway.client() as other:
        for first in range(0, 150_000, 1000):
            c("ZADD", "scores", *(word for n in range(first, first + 1000) for word in (n, n)))
        for n in range(200):
            c("SET", n, noise)
        wait_for("memory within the limit", lambda: int(info(node)["used_memory"]) <= 64 << 20)
        other("GET", "other")  # The connection for reads opens, and learns what the node can do.
        c.send("ZRANK", "scores", 1)
        passed = 0
        while not has_reply(c):
            other("GET", "other")
            passed += 1
        check_equal(c.read(), 1)
        check(passed > 5, f"only {passed} commands have passed")


def test_a_locked_key_holds_up_only_its_caller_and_its_pipeline(cluster):
    first, second, _ = cluster.tags

    # A command waits only for a young lock, and is refused behind an old one.
    def has_waited():
        writer("MSET", first, "old", second, "old")
        before = info(other)["gateway_retries"]
        with stopped(cluster, 2):
            writer.send("MSET", first, "new", second, "new")
            while True:
                reader.send_raw(reader.encode("APPEND", first, "") + reader.encode("GET", first))
                if not has_reply(reader, 0.1):
                    break
                assert [reader.read(), reader.read()] == [3, b"old"]
            assert other("SET", first + "other", 1) == "OK"
        assert [writer.read(), reader.read()] == ["OK", 3] and reader.read() in (b"old", b"new")
        return info(other)["gateway_retries"] == before

    with clients(cluster, 3) as (writer, reader, other):
        wait_for("a command that waits at its node", has_waited)


def test_writers_wait_for_an_index_apart_from_readers_and_over_shards(cluster):
    here, elsewhere, _ = (tag + "indexed" for tag in cluster.tags)
    plain = cluster.tags[0] + "plain"
    with clients(cluster, 1) as (c,), cluster.client(cluster.primary(1), timeout=120) as node:
        def indexed():
            return int(info(node)["mem_indexes"])

        def fall_behind():
            node("DEL", here)
            wait_for("indexes without rows", lambda: indexed() < 1 << 20)
            node("HSET", here, "t", " ".join(f"w{i}" for i in range(10_000)))

        def is_passed_by_a_reader():
            fall_behind()
            c.send("SET", plain, 1)
            with clients(cluster, 1) as (reader,):
                reader("GET", plain + "other")
            waits = not has_reply(c, 0.01)
            check_equal(c.read(), "OK")
            return waits

        def writes_over_shards():
            try:
                return c("MSET", elsewhere, 1, plain, 2)
            except ReplyError as error:  # The gateway gives up after gateway.retry_ms.
                check("TRYAGAIN" in str(error), error)

        for number in range(30):
            c("FT.CREATE", number, "PREFIX", 1, here, "SCHEMA", "t", "TEXT")
        wait_for("a writer that waits apart from the others", is_passed_by_a_reader)
        fall_behind()
        while not writes_over_shards():
            pass
        after_write = indexed()
        for number in range(30):
            c("FT.SEARCH", number, "w1", "NOCONTENT")
        check_equal(after_write, indexed(), "the indexes when a write over shards went on")
        for number in range(30):
            c("FT.DROPINDEX", number)


def test_a_node_serves_more_clients_of_gateways_than_it_admits(cluster):
    with clients(cluster, 150) as some, clients(cluster, 150, "g2") as more:
        for client in some + more:
            client.send("MGET", *(tag + "none" for tag in cluster.tags))
        for client in some + more:
            check_equal(client.read(), [None] * 3)


def accepted_by_nodes(cluster):
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(cluster.client(name)) for name in cluster.storage()]
        return sum(int(info(node)["total_connections_received"]) for node in nodes)


def test_the_clients_of_a_user_share_connections_and_only_their_own_rights(cluster):
    keys = [tag + "mine" for tag in cluster.tags]
    script = ("EVAL", "return redis.call('strlen', KEYS[1])", 1, keys[0])
    with clients(cluster, 151) as (admin, *some):
        admin("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all")
        admin("ACL", "SETUSER", "other", "on", ">secret", "~*", "+@all", "-strlen")
        before = accepted_by_nodes(cluster)
        for n, c in enumerate(some):
            c("AUTH", "app" if n % 2 else "other", "secret")
            check_equal([c("SET", key, n) for key in keys], ["OK"] * 3)
            check_equal(c("MGET", *keys), [b"%d" % n] * 3)
            check_equal(isinstance(c.pipeline([script])[0], ReplyError), n % 2 == 0)
        check(accepted_by_nodes(cluster) - before < 50, "connections for each client")
        admin("ACL", "SETUSER", "app", "off", "resetpass")
        check_equal(some[1]("BLPOP", keys[0] + "none", 0.01), None, "a client that has logged in")
        check("WRONGPASS" in admin.error("AUTH", "app", "secret"), "a revoked password")


@pytest.mark.parametrize("login", [(), ("AUTH", "brief", "secret")], ids=["default", "named"])
def test_short_connections_use_up_no_ports_and_inherit_no_watch(cluster, login):
    key, left = (cluster.tags[0] + name for name in ("brief", "left"))
    with clients(cluster, 1) as (admin,):
        admin("ACL", "SETUSER", "brief", "on", ">secret", "~*", "+@all")
        before = accepted_by_nodes(cluster)
        for n in range(300):
            with clients(cluster, 1) as (c,):
                c.pipeline([login or ("PING",), ("SELECT", n % 2), ("WATCH", key)])
                admin("INCR", left)
                check_equal(c.pipeline([("MULTI",), ("SET", key, n), ("EXEC",)])[-1], ["OK"])
                c.pipeline([("SELECT", 0), ("WATCH", left), ("GET", left)])
        check(accepted_by_nodes(cluster) - before < 50, "connections for each client")


def test_a_read_does_not_wait_for_the_write_of_another_client():
    """The write waits for the replicas, so the read must do without them."""
    with Group(STEADY, "cluster.lease_reads=yes", gateway_ports=True) as group:
        primary = group.primary()
        with connect(group.gateways[primary]) as writer, connect(group.gateways[primary]) as reader:
            writer("SET", "read", "old")
            for node in group.ports.keys() - {primary}:
                group.servers[node].process.send_signal(signal.SIGSTOP)
            last = group.shard(primary)["last"]
            writer.send("SET", "written", "new")
            wait_for("the write in the log", lambda: group.shard(primary)["last"] > last)
            check_equal(reader("GET", "read"), b"old")
            check_equal(reader.pipeline([("GET", "read")] * 2), [b"old"] * 2)
            check(not has_reply(writer), "a write without a majority")


def test_idle_workers_and_scripts_that_read_write_nothing(cluster):
    key, value = cluster.tags[0] + "page", b"x" * 20_000
    with clients(cluster, 1) as (c,), cluster.client(cluster.primary(1)) as node:
        c("SET", key, value)
        c("BRPOP", key + "queue", 0.01)  # Its connection opens, and learns what the node can do.
        before = info(node)["last_seq"]
        for _ in range(5):
            check_equal(c("BRPOP", key + "queue", 0.01), None)
            check_equal(c("EVAL", "return redis.call('get', KEYS[1])", 1, key), value)
        check_equal(info(node)["last_seq"], before, "entries in the log")


def test_idle_workers_on_several_shards_write_nothing(cluster):
    def last_entries():
        return [cluster.replica(cluster.primary(n), n)["commit"] for n in (1, 2, 3)]

    lists, streams = ([tag + kind for tag in cluster.tags[:2]] for kind in ("idle", "quiet"))
    with clients(cluster, 1) as (c,):
        def poll():
            for command in (("RPOP", lists[0]), ("BLMOVE", *lists, "LEFT", "RIGHT", 0.01),
                            ("BLMPOP", 0.01, 2, *lists, "LEFT"),
                            ("XREADGROUP", "GROUP", "g", "me", "BLOCK", 10, "STREAMS", *streams,
                             ">", ">")):
                check_equal(c(*command), None)

        for stream in streams:
            c("XGROUP", "CREATE", stream, "g", "$", "MKSTREAM")
        poll()  # This opens the connections, and makes the consumer.
        before = last_entries()
        for _ in range(5):
            poll()
        check_equal(last_entries(), before, "entries in the logs")
        check_equal(c.error("BLMOVE", *lists, "LEFT", "UP", 1), "ERR syntax error")


def test_a_pipeline_keeps_its_order_over_shards(cluster):
    job, queue, _ = (tag + "ordered" for tag in cluster.tags)
    with clients(cluster, 2) as (producer, worker):
        with stopped(cluster, 1):
            producer.send_raw(producer.encode("SET", job, 1) + producer.encode("RPUSH", queue, job))
            check_equal(worker("BLPOP", queue, 0.3), None, "a job without its body")
        check_equal([producer.read(), producer.read()], ["OK", 1])


def test_a_gateway_can_appear_as_a_plain_server(cluster):
    with clients(cluster, 1) as (c,):
        check_equal(info(c)["redis_mode"], "cluster")
        with setting(c, "gateway.standalone"):
            check_equal([info(c)["redis_mode"], info(c)["cluster_enabled"]], ["standalone", "0"])
            check_equal(c.error("CLUSTER", "SLOTS"),
                        "ERR This instance has cluster support disabled")
            check_equal(c("MGET", "a", "b"), [None, None])


def test_a_pop_over_shards_needs_only_its_own_right(cluster):
    keys = [tag + "popped" for tag in cluster.tags]
    with clients(cluster, 2) as (admin, worker):
        admin("ACL", "SETUSER", "worker", "on", ">secret", "~*", "+brpop")
        worker("AUTH", "worker", "secret")
        worker.send("BRPOP", *keys, 0)
        check(not has_reply(worker, 0.2), "it does not wait")
        admin("RPUSH", keys[1], "job")
        check_equal(worker.read(), [keys[1].encode(), b"job"])
        worker.send("BRPOP", *keys, 0)
        check(not has_reply(worker, 0.2), "it does not wait")
        admin("ACL", "SETUSER", "worker", "resetkeys")
        admin("RPUSH", keys[1], "secret")
        check_equal([str(worker.read())[:6], admin("LPOP", keys[1])], ["NOPERM", b"secret"])


def test_nothing_runs_behind_a_multi_that_a_node_refuses():
    """The keys b and a are in different shards. The secret gives the gateway a login of its own."""
    bump = ("EVAL", "redis.call('incr', KEYS[1]) return redis.call('incr', KEYS[2])", 2, "b", "n")
    with Cluster(STEADY, "cluster.secret=" + "s" * 32, empty_acl_file(), coordinators=1, gateways=1,
                 shards=2, replicas=1) as own:
        own.whole()
        with clients(own, 1) as (c,):
            c("RPUSH", "a", 1, 2, 3)
            c.pipeline([("MULTI",), ("EXEC",)])
            for denied in "-multi", "-@transaction":
                at_nodes(own, "default", "on nopass ~* &* +@all", denied)
                check("NOPERM" in c.error("BLPOP", "b", "a", 1), denied)
                reply = c.pipeline([("MULTI",), ("LPOP", "a"), ("EXEC",)])[-1]
                check("NOPERM" in str(reply), reply)
                check_equal([c.pipeline([bump] * 3), c("LLEN", "a")], [[1, 2, 3], 3])
                c("DEL", "b", "n")
            at_nodes(own, "default", "on nopass ~* &* +@all")
            c("XADD", "s", "1-0", "f", "v")
            c("ACL", "SETUSER", "default", "-@all", "+blpop", "+xread")
            check_equal(c("BLPOP", "b", "a", 1), [b"a", b"1"])
            check_equal(c("XREAD", "BLOCK", 10, "STREAMS", "b", "s", "$", "$"), None)


def test_a_client_with_a_cache_pops_over_shards_without_the_right_to_multi(cluster):
    keys = [tag + "cached-pop" for tag in cluster.tags]
    with clients(cluster, 2) as (admin, c):
        admin("ACL", "SETUSER", "caching", "on", ">secret", "~*", "+@all", "-@transaction")
        admin("RPUSH", keys[1], "job")
        c.pipeline([("HELLO", 3, "AUTH", "caching", "secret"), ("CLIENT", "TRACKING", "ON")])
        check_equal(c("BLPOP", *keys, 1), [keys[1].encode(), b"job"])


def test_the_rights_of_a_user_of_the_nodes_hold_for_what_a_gateway_runs_itself(cluster):
    at_nodes(cluster, "local", "on >secret ~* +@transaction +set +dbsize +cluster|keyslot")
    with clients(cluster, 2) as (admin, c):
        c("AUTH", "local", "secret")
        replies = c.pipeline([("MULTI",), ("SET", "local", 1), ("FLUSHALL",), ("EXEC",)])
        check_equal([str(reply).split()[0] for reply in replies],
                    ["OK", "QUEUED", "NOPERM", "EXECABORT"])
        check_equal(admin("EXISTS", "local"), 0)
        replies = c.pipeline([("MULTI",), ("SET", "local", 1), ("DBSIZE",), ("EXEC",)])
        check_equal(replies, ["OK", "QUEUED", "QUEUED", ["OK", admin("DBSIZE")]])
        for command in ("CLUSTER", "NODES"), ("CLUSTER", "SLOTS"), ("ACL", "GENPASS"), ("TIME",):
            check("NOPERM" in c.error(*command), command)
        check_equal(c("CLUSTER", "KEYSLOT", "a"), 15495)


@pytest.mark.parametrize("shards", [1, 2])
def test_a_wait_ends_when_entries_can_be_claimed(cluster, shards):
    keys = [f"{tag}claimed{shards}" for tag in cluster.tags[:shards]]

    def read(block_ms, idle_ms):
        return ("XREADGROUP", "GROUP", "g", "w", "BLOCK", block_ms, "CLAIM", idle_ms, "STREAMS",
                *keys, *[">"] * shards)

    with clients(cluster, 2) as (c, other):
        c.pipeline([("XGROUP", "CREATE", key, "g", "$", "MKSTREAM") for key in keys])
        check_equal(c(*read(300, 100)), None)
        c("XADD", keys[-1], 1, "f", "v")
        for deliveries in 0, 1:  # It is new at first, and then has been idle for long enough.
            check_equal(c(*read(0, 1200))[0][1][0][3], deliveries)
        c.send(*read(0, 600_000))
        other("XNACK", keys[-1], "g", "FAIL", "IDS", 1, 1)
        check_equal(c.read()[0][1][0][3], 2)
        script = "return redis.call('XREAD', 'BLOCK', 0, 'STREAMS', KEYS[#KEYS], '$')"
        check_equal(c("EVAL", script, shards, *keys), None)


@pytest.mark.parametrize("shared", [True, False])
def test_a_watch_ends_without_the_right_to_unwatch(cluster, shared):
    keys, user = [f"{tag}unwatched{shared}" for tag in cluster.tags], f"watcher{shared}"
    with clients(cluster, 2) as (admin, c):
        rules = (user, "on", ">secret", "~*", "+@all", "-unwatch")
        admin("ACL", "SETUSER", *rules) if shared else at_nodes(cluster, *rules)
        c("AUTH", user, "secret")
        for ending in [("DISCARD",)], [("DEL", *keys), ("EXEC",)]:
            c.pipeline([("WATCH", *keys, "a", "b", "c", "d"), ("MULTI",), *ending])
            for key in keys:
                admin("SET", key, 1)
                check_equal(c.pipeline([("MULTI",), ("INCR", key), ("EXEC",)])[-1], [2])


def test_a_named_users_read_over_shards_is_tracked(cluster):
    keys = [tag + "stream" for tag in cluster.tags[:2]]
    with clients(cluster, 2) as (admin, reader):
        admin("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@all")
        admin("XADD", keys[0], "*", "a", 1)
        reader.pipeline([("HELLO", 3, "AUTH", "reader", "secret"), ("CLIENT", "TRACKING", "ON"),
                         ("XREAD", "BLOCK", 10, "STREAMS", *keys, 0, 0)])
        admin("XADD", keys[0], "*", "a", 2)
        check_equal(reader.read(), [b"invalidate", [keys[0].encode()]])


@pytest.mark.parametrize("more", [[], [("INCR", "{b}n")]])
def test_a_read_of_several_slots_is_cached_on_request(cluster, more):
    """rueidis asks so. Both keys are on one shard."""
    with clients(cluster, 2) as (writer, reader):
        reader.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON", "OPTIN"),
                         ("CLIENT", "CACHING", "YES"), ("MULTI",), ("MGET", "b", "f"), *more,
                         ("EXEC",)])
        writer("SET", "b", 1)
        reader.socket.settimeout(10)
        check_equal(reader.read()[0], b"invalidate")


@pytest.mark.parametrize("slots", [1, 3])
def test_a_client_that_sends_no_more_gets_what_needs_no_wait(cluster, slots):
    keys = [tag + "last" for tag in cluster.tags][:slots]
    with clients(cluster, 3) as (c, served, waiting):
        c("RPUSH", keys[-1], "job")
        for client in served, waiting:
            client.send("BLPOP", *keys, 0)
            client.socket.shutdown(socket.SHUT_WR)
            if client is served:
                check_equal(client.read(), [keys[-1].encode(), b"job"])
            check(client.at_end(), "the connection is open")
        check_equal([c("RPUSH", keys[-1], "next"), c("LPOP", keys[-1])], [1, b"next"])


def test_a_client_that_leaves_during_a_failover_takes_no_job():
    """Celery's worker leaves so, when its subscription is closed."""
    with Cluster(coordinators=1, gateways=1, shards=3) as cluster:
        cluster.healthy()
        keys = [tag_in(cluster.view(shard)) for shard in (1, 2)]
        with clients(cluster, 2) as (c, worker):
            c("RPUSH", keys[0], "job")
            cluster.servers[cluster.primary(1)].kill()
            worker.send("BRPOP", *keys, 0)
            worker.close()
            check_equal([c("LLEN", keys[0]) for _ in range(100)], [1] * 100)


def test_a_timeout_out_of_range_is_refused_as_by_a_server(cluster):
    with clients(cluster, 1) as (c,):
        check_equal(c.error("BZPOPMAX", "z3", "z0", "1e30"), c.error("BZPOPMAX", "z3", "1e30"))


@pytest.mark.parametrize("size", [5000, 1 << 20])
def test_a_large_job_is_not_lost_with_its_reply(size):
    job = random.Random(1).randbytes(size)
    with Cluster(coordinators=1, gateways=1, relay=True) as cluster:
        cluster.whole()
        name = cluster.healthy()
        with connect(cluster.ports["g1"]) as worker, cluster.servers[name].client() as node:
            worker.send("BLPOP", "jobs", 0)
            wait_for("the worker", lambda: info(node)["blocked_clients"] == "1")
            cluster.relay("part", cluster.id(name), 0)
            node("RPUSH", "jobs", job)
            check_equal(node("LLEN", "jobs"), 0)
            cluster.servers[name].kill()
            check(worker.read() == [b"jobs", job], "another reply")


@pytest.mark.parametrize("slots", [1, 2])
@pytest.mark.parametrize("group", ["streams", "block", ""])
def test_a_group_may_have_any_name(cluster, group, slots):
    keys = [f"{tag}:{group}:{slots}" for tag in cluster.tags[:slots]]
    with clients(cluster, 2) as (c, other):
        other.pipeline([("XGROUP", "CREATE", key, group, "$", "MKSTREAM") for key in keys])
        c.send("XREADGROUP", "GROUP", group, group, "BLOCK", 0, "STREAMS", *keys, *">" * slots)
        check(not has_reply(c, 0.3), "it does not wait")
        other("XADD", keys[-1], "1-0", "f", "v")
        check_equal(c.read(), [[keys[-1].encode(), [[b"1-0", [b"f", b"v"]]]]])


def test_a_long_option_is_not_repeated_for_many_keys(cluster):
    with clients(cluster, 1) as (c,):
        error = c.error("XREADGROUP", "GROUP", "g" * (1 << 20), "c", "BLOCK", 10, "STREAMS",
                        *range(20), *">" * 20)
        check("name fewer keys" in error, error[:100])


if __name__ == "__main__":
    main(globals())

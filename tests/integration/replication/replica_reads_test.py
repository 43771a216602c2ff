"""Replicas answer reads, and each of these sees every acknowledged write."""
import contextlib
import signal
import time

import pytest

from fixtures import load
from fixtures.cluster import STEADY, Cluster
from fixtures.group import Group
from fixtures.harness import Client, check, check_equal, info, main, wait_for
from fixtures.moves import ended, ordered
from fixtures.node_packages import node_at


def count(port, field="replica_reads"):
    with Client(port) as c:
        return int(info(c)[field])


@contextlib.contextmanager
def replica_of_group(*sets):
    """Gives the group, one of its replicas, a client at the primary and one at that read port."""
    with Group(STEADY, *sets, sentinels=True) as group:
        primary = group.primary()
        replica = primary % 3 + 1
        with Client(group.gateways[primary]) as writer, Client(group.read_ports[replica]) as reader:
            yield group, replica, writer, reader


def at_replica(port, reader, *words):
    """Gives the reply that the node at that port has made. A busy machine may need more tries."""
    def attempt():
        before = count(port)
        reply = reader(*words)
        return count(port) > before and (reply,)
    return wait_for(f"a replica that answers {words[0]}", attempt)[0]


def test_each_way_reads_at_the_replica_and_sees_the_last_write():
    with replica_of_group() as (group, replica, writer, at_read_port), \
            Client(group.gateways[replica]) as readonly, Client(group.gateways[replica]) as plain:
        port = group.ports[replica]
        writer("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all")
        plain("GET", "n")
        check_equal(count(port), 0, "reads without being asked for")
        readonly("AUTH", "app", "pw")
        readonly("READONLY")
        for reader in at_read_port, readonly, plain:
            if reader is plain:
                plain("CONFIG", "SET", "gateway.reads", "nearest")
            for _ in range(300):
                written = writer("INCR", "n")
                check_equal(int(reader("GET", "n")), written)
            at_replica(port, reader, "GET", "n")
        for c in writer, readonly:
            c("SELECT", 3)
        writer("SET", "n", "other")
        check_equal(at_replica(port, readonly, "GET", "n"), b"other")


def test_what_a_replica_leaves_to_the_primary_is_answered_there():
    with replica_of_group("gateway.retry_ms=0") as (group, replica, writer, reader), \
            Client(group.ports[group.primary()]) as primary:
        primary("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        writer("SET", "expired", 1, "PX", 1)
        time.sleep(0.01)
        check_equal(reader("GET", "expired"), None)
        sha = writer("SCRIPT", "LOAD", "return 1")
        check_equal(at_replica(group.ports[replica], reader, "EVALSHA", sha, 1, "k"), 1)
        writer("SCRIPT", "FLUSH")
        check(reader.error("EVALSHA", sha, 1, "k").startswith("NOSCRIPT"), "a flushed script")


@pytest.mark.parametrize("command", ["EVAL", "EVALSHA"])
def test_a_script_at_the_read_port_runs_as_at_a_replica_of_redis(command):
    with replica_of_group() as (group, replica, writer, reader), \
            Client(group.gateways[replica]) as listener:
        def call(script):
            name = script if command == "EVAL" else writer("SCRIPT", "LOAD", script)
            return command, name, 1, "k"

        counts = "return redis.call('pfcount', KEYS[1])"
        publishes = "return redis.call('publish', 'news', redis.call('pfcount', KEYS[1]))"
        writes = "return redis.call('del', KEYS[1])"
        writer("PFADD", "k", "a", "b")
        listener("SUBSCRIBE", "news")
        check_equal(at_replica(group.ports[replica], reader, *call(counts)), 2)
        check_equal([reader(*call(publishes)), listener.read()], [1, [b"message", b"news", b"2"]])
        for script in writes, "#!lua\n" + counts:
            check(reader.error(*call(script)).startswith("READONLY"), script)
        counted, refused = reader.pipeline([("MULTI",), call(counts), call(writes), ("EXEC",)])[-1]
        check_equal([counted, str(refused)[:8]], [2, "READONLY"])
        for words in ("EVAL_RO", publishes, 1, "k"), call("#!lua flags=no-writes\n" + publishes):
            check("from read-only scripts" in reader.error(*words), str(words))
        check_equal(writer("EXISTS", "k"), 1)


def test_a_script_that_failed_at_the_replica_may_be_sent_again():
    script = "redis.call('GET', KEYS[1]) return redis.error_reply('TRYAGAIN later')"
    with replica_of_group() as (group, replica, writer, reader), \
            Client(group.ports[group.primary()]) as primary:
        primary("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        writer("SET", "cold", "x" * 200_000)
        at_replica(group.ports[replica], reader, "STRLEN", "cold")
        writer("SET", "expired", 1, "PX", 1)
        primary("SAVE")
        primary("DEBUG", "COOL")
        gone, failed = reader.pipeline([("GET", "expired"), ("EVAL", script, 1, "cold")])
        check(gone is None and "later" in str(failed), f"{gone}, {failed}")


def test_a_replica_that_has_slept_shows_nothing_old():
    with replica_of_group() as (group, replica, writer, reader):
        process = group.servers[replica].process
        for value in range(5):
            at_replica(group.ports[replica], reader, "GET", "k")
            process.send_signal(signal.SIGSTOP)
            writer.pipeline([("SET", "other", bytes(100_000))] * 20 + [("SET", "k", value)])
            reader.send("GET", "k")
            process.send_signal(signal.SIGCONT)
            check_equal(int(reader.read()), value)


def test_a_pipeline_of_reads_and_writes_keeps_its_order():
    with replica_of_group("gateway.reads=nearest") as (group, replica, _, _), \
            Client(group.gateways[replica]) as c:
        c("SET", "n", 0)
        for n in range(0, 600, 2):
            replies = c.pipeline([("GET", "n"), ("GET", "n"), ("INCR", "n")] * 2 + [("GET", "n")])
            check_equal(list(map(int, replies)), [n, n, n + 1, n + 1, n + 1, n + 2, n + 2])
        check(count(group.ports[replica]) > 0, "no read was at the replica")


def test_a_request_that_comes_in_two_pieces_is_answered():
    with replica_of_group() as (_, _, writer, reader):
        writer("SET", "k", "v")
        request = Client.encode("MGET", *["k"] * 50_000)
        reader.send_raw(Client.encode("GET", "k") + request)
        check_equal([reader.read(), len(reader.read())], [b"v", 50_000])


def test_searches_and_scripts_are_reads_and_cursors_stay_at_the_primary():
    script = "return redis.pcall(unpack(ARGV))"
    with replica_of_group() as (group, replica, writer, reader):
        port = group.ports[replica]
        writer("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
        for n in range(1, 20):
            writer("HSET", f"h{n}", "n", n)
            check_equal(at_replica(port, reader, "FT.SEARCH", "i", "*", "NOCONTENT")[0], n)
        check_equal(at_replica(port, reader, "EVAL_RO", script, 0, "HGET", "h3", "n"), b"3")
        before = count(port)
        _, cursor = reader("FT.AGGREGATE", "i", "*", "LOAD", 1, "n", "WITHCURSOR", "COUNT", 10)
        check_equal(reader("FT.CURSOR", "READ", "i", cursor, "COUNT", 100)[1], 0)
        check_equal(reader("HSCAN", "h3", 0), [b"0", [b"n", b"3"]])
        check_equal(reader("EVAL_RO", script, 0, "DBSIZE"), 19)
        check_equal(count(port), before)


def test_the_primary_decides_that_a_key_has_expired():
    with replica_of_group() as (group, replica, writer, reader):
        writer("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        for words in ["GET", "k"], ["EVAL_RO", "return redis.pcall('GET', 'k')", 0]:
            at_replica(group.ports[replica], reader, *words)
            writer("SET", "k", "v", "PX", 50)
            time.sleep(0.1)
            check_equal([reader(*words), writer("DBSIZE")], [None, 0])


def test_the_primary_learns_which_keys_are_read_at_a_replica():
    with replica_of_group("memory.policy=allkeys-lfu") as (group, replica, writer, reader):
        writer("MSET", "hot", 1, "cold", 1)

        def is_hot():
            reader.pipeline([("GET", "hot")] * 1000)
            return writer("OBJECT", "FREQ", "hot") > writer("OBJECT", "FREQ", "cold") + 5

        at_replica(group.ports[replica], reader, "GET", "hot")
        wait_for("the primary to know", is_hot)
        check(count(group.ports[replica]) > 100, "the primary has served them itself")


def test_a_script_that_runs_long_goes_where_it_can_be_killed():
    with replica_of_group("script.busy_ms=100") as (group, replica, writer, reader):
        at_replica(group.ports[replica], reader, "EVAL", "return 1", 0)
        primary = group.servers[group.primary()]
        reader.send("EVAL", "while true do end", 0)
        # A request that is under way in the primary's gateway when the script begins has to wait.
        wait_for("the primary to be busy", lambda: "a script runs for long" in primary.log())
        check_equal(writer("SCRIPT", "KILL"), "OK")
        check("killed" in str(reader.read()), "its client is told")


def test_no_read_is_stale_under_moves_partitions_and_transactions_over_shards():
    with Cluster(coordinators=1, shards=3, gateways=1, gateway_ports=True, relay=True) as cluster:
        cluster.whole()
        cluster.healthy()
        told, nodes = load.Told(), cluster.storage()
        writers = [load.SpanningWriter({"g1": cluster.ports["g1"]}, f"w{n}", timeout=20, told=told)
                   for n in range(2)]
        readers = [load.Reader(cluster.ports[name], told, "READONLY")
                   for name in ("g1", *(f"g@{node}" for node in nodes))]
        readers += [load.Reader(cluster.ports[node], told, *named("jedis")) for node in nodes]
        # After READONLY alone, a storage node shows whatever it has. The check must notice that.
        planted = load.Reader(cluster.ports["s1"], told, "READONLY")

        def go_on(what):
            enough = [writer.number + 50 for writer in writers]
            wait_for(what, lambda: all(max(writer.acknowledged.copy().values()) >= number
                                       for writer, number in zip(writers, enough)), 60)

        with load.writing(writers), load.running([*readers, planted]):
            wait_for("reads at each node's replicas",
                     lambda: all(count(cluster.ports[node]) > 0 for node in nodes), 60)
            ordered(cluster, "MOVE", 1, 15495)
            ended(cluster)
            go_on("writes after the move")
            cluster.relay("isolate", cluster.id("s1"))
            go_on("writes without s1")
            wait_for("a stale read of the planted reader", lambda: planted.stale)
            cluster.relay("heal", cluster.id("s1"))
            go_on("writes after the partition")
        check_equal([reader.stale[:3] for reader in readers], [[]] * len(readers))


def named(library):
    return "CLIENT", "SETINFO", "LIB-NAME", library


def test_cluster_clients_find_replicas_and_zones():
    with Cluster(STEADY, "cluster.zone=east", coordinators=1, shards=3, gateways=1) as cluster:
        cluster.whole()
        cluster.healthy()
        wait_for("a primary on each node", lambda: len({*map(cluster.primary, (1, 2, 3))}) == 3)

        def listed(name, library):
            with cluster.client(name) as c:
                c(*named(library))
                c("HELLO", 3)
                return c("CLUSTER", "SLOTS")[0][2:], c("CLUSTER", "SHARDS")[0]["nodes"]

        for name in "s1", "g1":
            wait_for("the newest map", lambda n=name: [
                bool(node[3]) for node in listed(n, "redis-py")[0]] == [True])
            for library, copies in ("valkey-py", 1), ("jedis", 3), ("go-redis(,go1.26)", 3):
                slots, shards = listed(name, library)
                check_equal([node[3] for node in slots], [{"availability-zone": b"east"}] * copies)
                check_equal([node["role"] for node in shards],
                            [b"master", b"replica", b"replica"][:copies])
                check_equal("availability-zone" in shards[0], not library.startswith("go-redis"))
            with cluster.client(name) as c:
                check_equal([info(c)["availability_zone"], c("HELLO")[-2:]],
                            ["east", [b"availability_zone", b"east"]])

        node_at(cluster.ports["s1"], "ioredis_replicas.mjs")
        port = cluster.ports[cluster.primary(2)]
        with Client(port) as c:
            check(c.error("GET", "{b}").startswith("MOVED"), "a client without a name is served")
            c(*named("jedis"))
            check_equal(wait_for("a read", lambda: c.pipeline([("EXISTS", "{b}")]) == [0]), True)
            check(count(port) > 0, "none at the replica")
            replies = c.pipeline([("SET", "{b}", 1), ("GET", "{b}")])
            check(all(str(reply).startswith("MOVED") for reply in replies), "GET overtakes SET")
            c("CLIENT", "TRACKING", "ON")
            check_equal(len(c("CLUSTER", "SLOTS")[0][2:]), 1, "copies for a client that tracks")


def test_lettuce_scans_a_replica_in_place_of_its_primary():
    with Cluster(STEADY, coordinators=1, shards=2, gateways=1) as cluster:
        cluster.whole()
        cluster.healthy()
        wait_for("primaries on two nodes", lambda: cluster.primary(1) != cluster.primary(2))
        replica, = set(cluster.storage()) - {cluster.primary(1), cluster.primary(2)}
        cluster.ask("g1", "MSET", "a", 1, "b", 2, timeout=30)  # Only b is in the first shard.
        with cluster.client(replica) as c:
            check_equal(c("KEYS", "*"), [])
            c(*named("Lettuce"))
            wait_for("its primary's keys", lambda: c.pipeline([("SCAN", 0)]) == [[b"0", [b"b"]]])


if __name__ == "__main__":
    main(globals())

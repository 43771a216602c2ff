"""Replicas answer reads, and each of these sees every acknowledged write."""
import contextlib
import itertools
import signal
import threading
import time

from fixtures.cluster import STEADY, Cluster
from fixtures.group import Group
from fixtures.harness import Client, check, check_equal, info, main, wait_for
from fixtures.moves import ended, ordered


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


def test_reads_in_a_cluster_see_transactions_over_shards_while_slots_move():
    keys = ["{a}n", "{b}n", "{c}n"]  # Each is in another of three shards.
    with Cluster(STEADY, "gateway.reads=nearest", coordinators=1, shards=3, gateways=1,
                 gateway_ports=True) as cluster, contextlib.ExitStack() as stack:
        cluster.whole()
        cluster.healthy()
        writer, *readers = (stack.enter_context(cluster.client(name, 30))
                            for name in ("g@s1", "g@s2", "g@s3", "g1"))
        mover = threading.Thread(
            target=lambda: (ordered(cluster, "MOVE", 1, 15495), ended(cluster)))
        for n in itertools.count():
            if n == 100:
                mover.start()
            if n > 300 and not mover.is_alive():
                break
            writer("MSET", *itertools.chain(*((key, n) for key in keys)))
            for reader in readers:
                check_equal(reader.pipeline([("GET", key) for key in keys[::-1]]), [b"%d" % n] * 3)
        check(sum(count(cluster.ports[name]) for name in cluster.storage()) > 0, "none at replicas")


if __name__ == "__main__":
    main(globals())

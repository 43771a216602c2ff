"""A pipeline through a cluster's gateway goes in batches, and behaves as at a single server."""
import concurrent.futures
import contextlib
import select
import threading
import time

import pytest

from fixtures import chance
from fixtures.cluster import STEADY, Cluster
from fixtures.harness import Server, check, check_equal, info, main, wait_for
from fixtures.moves import ended, ordered

KEYS = [f"key{n}" for n in range(16)]


@pytest.fixture(scope="module")
def cluster():
    """The keys b, c and a are in its shards 1, 2 and 3, each at a node of its own."""
    with Cluster(STEADY, coordinators=1, gateways=1, shards=3, replicas=1) as made:
        made.whole()
        yield made


@pytest.fixture
def c(cluster):
    with cluster.client("g1", timeout=60) as client:
        client("FLUSHALL")
        yield client


def batches_for(cluster, c, commands):
    """Gives how many requests over shards the pipeline has made, and its replies."""
    def count():
        total = 0
        for name in cluster.storage():
            with cluster.client(name) as node:
                total += int(info(node)["cross_shard_requests"])
        return total
    before = count()
    replies = c.pipeline(commands)
    return count() - before, replies


def test_a_pipeline_over_many_slots_is_one_request(cluster, c):
    check_equal(batches_for(cluster, c, [("SET", key, key) for key in KEYS]), (1, ["OK"] * 16))
    check_equal(batches_for(cluster, c, [("GET", key) for key in KEYS]),
                (1, [key.encode() for key in KEYS]))
    counting = [each for key in KEYS for each in [("MULTI",), ("INCR", key + "n"), ("EXEC",)]]
    check_equal(batches_for(cluster, c, counting), (1, ["OK", "QUEUED", [1]] * 16))


def test_a_pipeline_over_few_slots_takes_no_locks(cluster, c):
    commands = [("INCR", "{a}")] * 20 + [("INCR", "{b}")] * 20
    check_equal(batches_for(cluster, c, commands), (0, [*range(1, 21)] * 2))


@pytest.mark.parametrize("key", ["KEYS[1]", "tostring(KEYS[1])"])
def test_scripts_share_a_commit_however_they_spell_their_keys(cluster, c, key):
    commands = [("EVAL", f"return redis.call('incr', {key})", 1, each) for each in KEYS]
    check_equal(batches_for(cluster, c, commands), (1, [1] * 16))


def test_a_script_of_many_calls_runs_at_its_shard(cluster, c):
    script = "local n for i = 1, 100 do n = redis.call('incr', KEYS[1]) end return n"
    check_equal(batches_for(cluster, c, [("EVAL", script, 1, key) for key in KEYS]),
                (0, [100] * 16))


@pytest.mark.parametrize("rollback", ["no", "yes"])
def test_each_command_succeeds_or_fails_alone(c, rollback):
    rng = chance.generator(rollback)
    forms = [("SET", 1), ("SET", "x", "GET"), ("INCR",), ("GET",), ("RPUSH", 1), ("LPOP",),
             ("DEL", "a"), ("MGET", "b"), ("MSET",), ("RENAME", "a"), ("EXPIRE", "x"), ("NOSUCH",),
             ("GET", "one", "too many"), ("TYPE",), ("SORT", "BY", "key*"), ("STRLEN",)]
    with Server() as server, server.client() as single:
        try:
            for client in c, single:
                client("CONFIG", "SET", "transaction-rollback", rollback)
            for _ in range(20):
                commands = [(name, rng.choice(KEYS), *rest)
                            for name, *rest in rng.choices(forms, k=60)]
                check_equal(str(c.pipeline(commands)), str(single.pipeline(commands)))
        finally:
            c("CONFIG", "SET", "transaction-rollback", "no")


def test_a_restricted_user_has_batches_and_keeps_its_limits(cluster, c):
    c("ACL", "SETUSER", "app", "on", ">pw", "~key*", "+@all", "-del")
    c("AUTH", "app", "pw")
    writes = [("INCR", key) for key in KEYS]
    count, replies = batches_for(cluster, c, [*writes, ("INCR", "a"), ("DEL", "key1"), *writes])
    check_equal([count, replies[:16], replies[18:]], [2, [1] * 16, [2] * 16])
    check(all(str(reply).startswith("NOPERM") for reply in replies[16:18]), f"{replies}")


def test_no_reader_sees_a_later_write_without_an_earlier_one(cluster, c):
    done = threading.Event()

    def read():
        with cluster.client("g1", timeout=60) as reader:
            while not done.is_set():
                seen = [int(n or 0) for n in reader.pipeline([("GET", k) for k in KEYS[::-1]])]
                check_equal(seen, sorted(seen))

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        readers = [pool.submit(read) for _ in range(8)]
        try:
            for n in range(1, 201):
                check_equal(c.pipeline([("INCR", key) for key in KEYS]), [n] * 16)
        finally:
            done.set()
        for reader in readers:
            reader.result()


def test_the_refusal_of_a_repeated_batch_keeps_its_first_copy_from_running(cluster, c):
    def send(node):
        node.send("TAG", 7, 1, 1, 1)
        return node.pipeline([("MULTI",), ("INCR", "b"), ("GET", "a"), ("GET", "a"),
                              ("GATEWAY", "GATHERED"), ("EXEC",)])[-1]

    c("SET", "a", "x" * 600_000)
    with cluster.client(cluster.primary(1)) as node:
        node("CLIENT", "SETNAME", "holdfast-gateway")
        refusal = str(send(node))
        check(refusal.startswith("EXECABORT Transaction undone"), refusal)
        c("DEL", "a")
        check_equal([str(send(node)), c("GET", "b")], [refusal, None])


def test_a_dead_shard_fails_only_its_own_commands():
    with Cluster(STEADY, "gateway.retry_ms=300", coordinators=1, gateways=1, shards=3,
                 replicas=1) as cluster, cluster.client("g1", timeout=60) as c:
        cluster.whole()
        c("MSET", "a", 0, "b", 0, "c", 0)
        c("MGET", "a", "b", "c")  # The writes have been settled once this is answered.
        process = cluster.servers[cluster.primary(2)].process
        process.kill()
        process.wait()
        replies = c.pipeline([("INCR", key) for key in "abcab"])
        check_equal(replies[:2] + replies[3:], [1, 1, 2, 2])
        check(str(replies[2]).startswith("CLUSTERDOWN"), f"{replies}")


@contextlib.contextmanager
def half_settled_batch(retry_ms):
    """Gives a cluster, a client and the home's node. The client's INCRs of b, c, a and {c}2 are
    decided at shard 1 and settled at shard 3, but the decision does not reach shard 2."""
    with Cluster(STEADY, f"gateway.retry_ms={retry_ms}", coordinators=1, gateways=1, shards=3,
                 replicas=1, relay=True) as cluster, cluster.client("g1", timeout=90) as c:
        cluster.whole()
        home, slow = cluster.primary(1), cluster.primary(2)
        with cluster.client("g1", timeout=60) as other, cluster.client(home, 60) as node:
            # On a busy machine, the decision may get through before its link is cut.
            while True:
                cluster.relay("delay", cluster.id(slow), 200)
                c.send_raw(b"".join(c.encode("INCR", key) for key in ["b", "c", "a", "{c}2"]))
                wait_for("a decision", lambda: node("GET", "b") == b"1")
                cluster.relay("part", cluster.id(home), cluster.id(slow))
                cluster.relay("delay", cluster.id(slow), 0)
                check_equal(other("GET", "a"), b"1")
                with cluster.client(slow, 60) as participant:
                    if info(participant)["cross_shard_pledges"] == "1":
                        break
                cluster.relay("join", cluster.id(home), cluster.id(slow))
                check_equal([c.read() for _ in range(4)], [1] * 4)
                other("FLUSHALL")
        yield cluster, c, home


def give_up(cluster, shard, name):
    cluster.servers[name].kill()
    wait_for("the order", lambda: ordered(cluster, "LEAVE", shard, "LOST", cluster.id(name)))


def test_an_answered_write_outlives_the_home_of_its_batch():
    with half_settled_batch(retry_ms=0) as (cluster, c, home):
        give_up(cluster, 1, home)
        with cluster.client("g1", timeout=60) as other:
            values = wait_for("the end of the pledge", lambda: other("MGET", "c", "a", "{c}2"))
        if not c.at_end():
            check_equal(values, [b"1"] * 3, "the writes that were answered")


def test_a_batch_is_not_sent_again_when_its_home_is_given_up():
    with half_settled_batch(retry_ms=90000) as (cluster, c, home):
        give_up(cluster, 1, home)
        check(c.at_end(), "the batch is answered, although nobody knows its outcome")
        check_equal(cluster.ask("g1", "GET", "a", timeout=60), b"1")


@pytest.mark.parametrize("restarts", [False, True])
def test_a_retry_is_not_answered_before_its_batch_is_settled(restarts):
    def is_answered():
        return bool(select.select([c.socket], [], [], 0)[0])

    with half_settled_batch(retry_ms=90000) as (cluster, c, home):
        slow = cluster.primary(2)
        if restarts:
            cluster.servers[home].kill()
            cluster.servers[home].start()
        wait_for("a refused retry", lambda: is_answered() or b"TRYAGAIN" in cluster.ask(
            home, "INFO", "errorstats"))
        # The stored reply would move with its slot, to a shard that does not know the decision.
        ordered(cluster, "MOVE", 3, cluster.ask("g1", "CLUSTER", "KEYSLOT", "b"))
        time.sleep(1)
        check(not is_answered(), "the batch is answered, and shard 2 has not heard of its decision")
        cluster.relay("join", cluster.id(home), cluster.id(slow))
        check_equal([c.read() for _ in range(4)], [1] * 4)
        ended(cluster)
        check_equal(c("MGET", "b", "c", "a", "{c}2"), [b"1"] * 4)


if __name__ == "__main__":
    main(globals())

"""A primary confirms its reads with the other copies, so none rests on its clock."""
import concurrent.futures
import contextlib
import os
import signal
import threading
import time

from fixtures.clocks import shifted_clock
from fixtures.cluster import PATIENT, STEADY, Cluster
from fixtures.group import Group, hand_over
from fixtures.harness import ReplyError, check, check_equal, main, wait_for


@contextlib.contextmanager
def frozen(server, shift):
    """Meanwhile the server and all its clocks stand still, like a paused virtual machine."""
    server.process.send_signal(signal.SIGSTOP)
    os.waitpid(server.process.pid, os.WUNTRACED)
    stopped_ns = time.monotonic_ns()
    yield
    shift(0, time.monotonic_ns() - stopped_ns)
    server.process.send_signal(signal.SIGCONT)


def replies_of(clients):
    """Errors and closed connections are left out."""
    replies = []
    for client in clients:
        with contextlib.suppress(ReplyError, OSError):
            replies.append(client.read())
    return [reply for reply in replies if not isinstance(reply, ReplyError)]


def test_a_primary_that_was_frozen_with_its_clocks_shows_nothing_old():
    reads = [("GET", "k"), ("SET", "k", "other", "NX", "GET"),
             ("EVAL", "return redis.call('GET', KEYS[1])", 1, "k")]
    with shifted_clock() as (environment, shift), Group() as group, \
            contextlib.ExitStack() as stack:
        group.kill(1)
        group.servers[1].env = environment
        group.start(1)
        hand_over(group, 1)
        clients = [stack.enter_context(group.client(1)) for _ in reads]
        for client in clients:
            client("SET", "k", "old")
        wait_for("a lease", lambda: group.shard(1)["lease"])
        with frozen(group.servers[1], shift):
            # The first bytes put these clients ahead of the news of the election.
            for client, read in zip(clients, reads):
                client.send_raw(client.encode(*read)[:1])
            wait_for("a write at the next primary", lambda: any(
                group.shard(n)["role"] == b"primary" and group.ask(n, "SET", "k", "new")
                for n in (2, 3)))
            for client, read in zip(clients, reads):
                client.send_raw(client.encode(*read)[1:])
        check(b"old" not in replies_of(clients), "the former primary has shown the old value")


def test_a_coordinator_does_not_tell_of_the_map_on_its_lease_alone():
    with Cluster(storage=1, replicas=1) as cluster:
        cluster.whole()
        leader = cluster.deciding()
        others = set(cluster.coordinators()) - {leader}
        with cluster.client(leader, timeout=10) as c:
            wait_for("its map", lambda: c("VIEW", "LIST"))
            for name in others:
                cluster.servers[name].process.send_signal(signal.SIGSTOP)
                os.waitpid(cluster.servers[name].process.pid, os.WUNTRACED)
            c.send("VIEW", "LIST")
            check_equal(replies_of([c]), [], "what it tells without a majority")


def test_a_handover_closes_no_reader():
    with Group(PATIENT) as group, concurrent.futures.ThreadPoolExecutor() as threads:
        group.primary()
        done = threading.Event()

        def read(node):
            with group.client(node, timeout=30) as c:
                while not done.is_set():
                    c.pipeline([("GET", "k")] * 10)

        readers = [threads.submit(read, node) for node in group.ports]
        try:
            for _ in range(3):
                hand_over(group, group.primary() % 3 + 1)
        finally:
            done.set()
        for reader in readers:
            reader.result()


def test_commands_without_keys_work_in_the_transactions_of_a_cluster():
    with Cluster(STEADY, coordinators=1, shards=2, gateways=1) as cluster:
        cluster.whole()
        cluster.healthy()
        node = cluster.primary(1)
        cluster.hand_over(node, 2)
        for name in "g1", node:
            with cluster.client(name, timeout=20) as c:
                wait_for("both keys", lambda: c("SET", "a", 1) and c("SET", "b", 1))
                wait_for("a transaction", lambda: c.pipeline(
                    [("MULTI",), ("GET", "b"), ("DBSIZE",), ("EXEC",)])[-1] == [b"1", 2])
                wait_for("a script", lambda: c("EVAL", "return redis.call('DBSIZE')", 1, "b") == 2)


if __name__ == "__main__":
    main(globals())

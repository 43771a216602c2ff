"""A subscriber at a gateway gets every message, in order, or its connection is closed."""
import contextlib
import select
import signal
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from fixtures.cluster import STEADY, Cluster
from fixtures.doors import ClusterDoors, GroupDoors, connect, doors_of
from fixtures.harness import Server, check, check_equal, info, main, wait_for


@pytest.fixture(scope="module", params=[GroupDoors, ClusterDoors])
def doors(request):
    with doors_of(request.param) as made:
        yield made


class Listener(threading.Thread):
    """Collects messages until its connection is closed."""

    def __init__(self, port, *subscription):
        super().__init__(daemon=True)
        self.client, self.heard, self.closed = connect(port), [], False
        self.client(*subscription)
        self.start()

    def run(self):
        with contextlib.suppress(OSError, ValueError):
            while True:
                self.heard.append(self.client.read()[-1])
        self.closed = True


@contextlib.contextmanager
def sending(port, command):
    """Sends command(0), command(1) and so on. Gives the numbers that have been acknowledged."""
    acknowledged, stop = [], threading.Event()

    def send():
        client, number = connect(port), 0
        while not stop.wait(0.001):
            try:
                client(*command(number))
                acknowledged.append(number)
            except OSError:
                client = connect(port)
            number += 1

    sender = threading.Thread(target=send, daemon=True)
    sender.start()
    try:
        yield acknowledged
    finally:
        stop.set()
        sender.join()


def questions(node, beside=()):
    """Returns how many questions of subscribers the node's input has room for."""
    others = sum(len(node.encode(*command)) for command in beside)
    received = int(info(node)["total_net_input_bytes"]) - others
    return received / len(node.encode("GATEWAY", "FEATURES"))


def goes_on(numbers):
    before = len(numbers)
    wait_for("more messages", lambda: len(numbers) > before + 20, 60)


@pytest.mark.parametrize("kind", ["channel", "pattern", "shard channel", "keyspace event"])
def test_handovers_lose_and_close_nothing(doors, kind):
    name = doors.tags[0] + kind
    subscription, command = {
        "channel": (("SUBSCRIBE", name), lambda n: ("PUBLISH", name, n)),
        "pattern": (("PSUBSCRIBE", "*pattern"), lambda n: ("PUBLISH", name, n)),
        "shard channel": (("SSUBSCRIBE", name), lambda n: ("SPUBLISH", name, n)),
        "keyspace event": (("SUBSCRIBE", "__keyevent@0__:set"), lambda n: ("SET", f"{name} {n}", 1))
    }[kind]
    with connect(doors.ports["lone"]) as c:
        c("CONFIG", "SET", "notify-keyspace-events", "E$")
    listeners = [Listener(port, *subscription) for port in doors.ports.values()]
    with sending(doors.ports["own"], command) as sent:
        for turn in 0, 1, 2, 0:
            goes_on(sent)
            doors.hand_over(turn)
        goes_on(sent)
    check_equal(sent, list(range(len(sent))), "what was acknowledged")
    for each in listeners:
        wait_for("the last message", lambda: each.closed or len(each.heard) >= len(sent))
        check(not each.closed, "a subscriber was closed")
        check([int(message.split()[-1]) for message in each.heard] == sent, "messages differ")


def test_a_kill_loses_nothing_on_an_open_connection(doors):
    for turn in range(2):
        listeners = [Listener(port, "SUBSCRIBE", "news") for port in doors.ports.values()]
        with sending(doors.ports["own"], lambda n: ("PUBLISH", "news", n)) as sent:
            goes_on(sent)
            doors.kill_and_restart(turn)
            goes_on(sent)
        for each in listeners:
            wait_for("the last message", lambda: each.closed or b"%d" % sent[-1] in each.heard)
            heard = [int(message) for message in each.heard]
            check(heard == sorted(set(heard)), "messages are out of order")
            check_equal({n for n in sent if n < heard[-1]} - set(heard), set(), "missed messages")


def test_a_message_that_a_restarted_replica_sent_unheard_closes_the_subscriber():
    with doors_of(GroupDoors) as doors:
        doors.lead(1)
        listener = Listener(doors.ports["lone"], "SUBSCRIBE", "news")
        doors.group.kill(2)
        # The gateway reads that its link to the replica is gone before it passes this on.
        doors.group.ask(1, "PUBLISH", "news", "heard")
        wait_for("the first message", lambda: listener.heard)
        doors.lone.process.send_signal(signal.SIGSTOP)
        try:
            doors.group.start(2)
            doors.group.ask(2, "PUBLISH", "news", "missed")
        finally:
            doors.lone.process.send_signal(signal.SIGCONT)
        wait_for("the subscriber to be closed", lambda: listener.closed)


def test_a_replica_tells_of_a_message_that_a_link_had_not_subscribed_to_yet():
    with doors_of(GroupDoors) as doors:
        replica = doors.group.primary() % 3 + 1
        with connect(doors.group.ports[replica]) as link:
            link("HELLO", 3)
            link("GATEWAY", "LISTEN")
            check_equal(link.read(), "OK")
            for channel in ("first", "later"):
                doors.group.ask(replica, "PUBLISH", channel, "missed")
                told = link("SUBSCRIBE", channel)
                check(told[0] == b"source" and told[2] > 0, f"the replica says {told}")
                check_equal(link.read()[0], b"subscribe")
            check_equal(link("SUBSCRIBE", "quiet")[0], b"subscribe")


def test_messages_at_a_replica_do_not_wait_for_other_nodes():
    with doors_of(GroupDoors) as doors, connect(doors.ports["lone"]) as c:
        doors.lead(1)
        c("SUBSCRIBE", "first")
        with connect(doors.group.ports[3]) as other:
            before = questions(other)
        for name in range(40):
            c("SUBSCRIBE", name)
            wait_for("the replica to have the subscription",
                     lambda name=name: doors.group.ask(2, "PUBSUB", "CHANNELS", name))
            doors.group.ask(2, "PUBLISH", name, "heard")
            check_equal(c.read()[-1], b"heard")
        with connect(doors.group.ports[3]) as other:
            asked = questions(other, [("SUBSCRIBE", name) for name in range(40)]) - before
            check(asked < 30, "a question for each message")


def test_a_publisher_need_not_wait_for_the_reply_to_subscribe(doors):
    """go-redis does not."""
    for port in doors.ports.values():
        with connect(port) as publisher:
            for n in range(30):
                with connect(port) as subscriber:
                    subscriber("PING")
                    subscriber.send("SUBSCRIBE", f"reply:{n}")
                    check_equal(publisher("PUBLISH", f"reply:{n}", n), 1, "receivers")
                    check_equal([subscriber.read()[0], subscriber.read()[0]],
                                [b"subscribe", b"message"])


def test_pubsub_counts_a_subscription_that_is_not_answered_yet(doors):
    for port in doors.ports.values():
        with connect(port) as asker:
            for n in range(15):
                wait_for("the end of all subscriptions", lambda: asker("PUBSUB", "NUMPAT") == 0)
                with connect(port) as subscriber:
                    subscriber("PING")
                    subscriber.send("PSUBSCRIBE", f"counted:{n}:*")
                    check_equal(asker("PUBSUB", "NUMPAT"), 1, "patterns")


@pytest.mark.parametrize("command", [("PUBSUB", "NUMSUB"), ("PUBLISH", "busy", "x")])
def test_a_stream_of_subscriptions_holds_nobody_for_ever(doors, command):
    """Each subscriber has so many requests that one is always on its way."""
    count = 3000
    with contextlib.ExitStack() as stack:
        asker, *subscribers = [stack.enter_context(connect(doors.ports["own"])) for _ in range(5)]
        for n, subscriber in enumerate(subscribers):
            subscriber("PING")
            subscriber.send_raw(b"".join(
                b"PSUBSCRIBE bus[y%d:%d]\r\n" % (n, i) for i in range(count)))
        for subscriber in subscribers:
            subscriber.read()
        asker(*command)
        check(asker("PUBSUB", "NUMPAT") < count * len(subscribers), "it has waited for all")


def test_a_message_that_was_counted_arrives(doors):
    with connect(doors.ports["own"]) as publisher:
        for n in range(20):
            with connect(doors.ports["lone"]) as subscriber:
                subscriber.send("SUBSCRIBE", f"early:{n}")
                while publisher("PUBLISH", f"early:{n}", "first") == 0:
                    pass
                check_equal(subscriber.read()[0], b"subscribe")
                publisher("PUBLISH", f"early:{n}", "second")
                check_equal(subscriber.read()[-1], b"first")


def test_the_messages_of_transactions_keep_their_order(doors):
    with connect(doors.ports["lone"]) as c, connect(doors.ports["own"]) as subscriber:
        subscriber("SUBSCRIBE", "ordered")
        for n in range(600):
            c.pipeline([("MULTI",), ("SET", doors.tags[n % len(doors.tags)], n),
                        ("PUBLISH", "ordered", n), ("EXEC",)])
        check([int(subscriber.read()[-1]) for _ in range(600)] == list(range(600)), "the order")


def test_a_subscriber_counts_once_wherever_the_message_is_published(doors):
    with connect(doors.ports["lone"]) as c, connect(doors.ports["own"]) as subscriber:
        subscriber("SUBSCRIBE", "counted")
        for tag in doors.tags:
            check_equal(c("EVAL", "return redis.call('publish', 'counted', KEYS[1])", 1, tag), 1)
            check_equal(subscriber.read()[-1], tag.encode())
        check_equal(c("PUBSUB", "NUMSUB", "counted"), [b"counted", 1])
        check_equal(subscriber("PING"), [b"pong", b""], "what follows the messages")


def test_a_flooded_subscriber_slows_only_its_own_publishers():
    """Publishers that are slowed take turns, so the one with less to send would end first."""
    with Server() as node, Server("mode=gateway", "memory.limit=128mb",
                                  f"gateway.seeds=127.0.0.1:{node.port}") as gateway, \
            connect(gateway.port) as slow, connect(gateway.port) as healthy, \
            connect(gateway.port) as first, connect(gateway.port) as second:
        slow("PSUBSCRIBE", "flood*")
        for channel in "other", "flood-too":
            healthy("SUBSCRIBE", channel)
        for _ in range(24):
            first("PUBLISH", "flood", "x" * 1_000_000)
        first.send_raw(first.encode("PUBLISH", "other", "m") * 200)
        second.send_raw(second.encode("PUBLISH", "flood-too", "m") * 40)
        check_equal([healthy.read()[1] for _ in range(240)][-1], b"flood-too")


def test_a_subscriber_that_stays_slow_is_closed_and_does_not_set_the_pace():
    message, done = b"x" * 20_000, threading.Event()

    def read_slowly():
        while not done.wait(0.003):
            slow.read()

    with Server("memory.limit=16mb") as server, server.client() as c, server.client() as slow, \
            server.client() as healthy, ThreadPoolExecutor(1) as pool:
        for subscriber in slow, healthy:
            subscriber("SUBSCRIBE", "news")
        pool.submit(read_slowly)
        try:
            for _ in range(500):
                heard_by = c.pipeline([("PUBLISH", "news", message)] * 10)
                check(all(healthy.read()[2] == message for _ in heard_by), "messages differ")
                if 1 in heard_by:
                    break
        finally:
            done.set()
        check("too slowly" in server.log(), server.log())


def test_a_burst_closes_none_of_many_subscribers_that_keep_one_pace():
    """The backlog fills the unused memory before any publisher is slowed."""
    done = threading.Event()

    def read_steadily(subscribers):
        while not done.wait(0.05):
            for ready in select.select(subscribers, [], [], 0)[0]:
                ready.recv(50_000)

    with Server("memory.limit=48mb") as server, server.client() as c, \
            contextlib.ExitStack() as stack, ThreadPoolExecutor(1) as pool:
        subscribers = [stack.enter_context(server.client()) for _ in range(40)]
        for subscriber in subscribers:
            # A buffer that the kernel has enlarged can hide a reader's progress for seconds.
            subscriber.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 200_000)
            subscriber("SUBSCRIBE", "news")
        pool.submit(read_steadily, [subscriber.socket for subscriber in subscribers])
        try:
            for _ in range(900):
                check_equal(c.pipeline([("PUBLISH", "news", "x" * 500)] * 20)[-1], 40)
        finally:
            done.set()


def test_pipelined_messages_keep_their_order_when_their_node_stops_serving():
    with doors_of(ClusterDoors, shards=1) as doors, connect(doors.ports["lone"]) as c, \
            ThreadPoolExecutor(1) as pool:
        listener, sent = Listener(doors.ports["own"], "SUBSCRIBE", "news"), 0
        for _ in range(6):
            handover = pool.submit(doors.hand_over)
            while not handover.done():
                replies = c.pipeline([("PUBLISH", "news", sent + n) for n in range(1000)])
                check_equal(set(replies), {1})
                sent += len(replies)
            handover.result()
        wait_for("the last message", lambda: listener.closed or len(listener.heard) >= sent, 60)
        check(listener.heard == [b"%d" % n for n in range(sent)], "messages differ")


def test_many_fences_cost_a_subscriber_one_question():
    with Cluster(STEADY, coordinators=1, storage=2, gateways=1, shards=2, replicas=1) as cluster:
        cluster.whole()
        with cluster.client("s1", 60) as c, cluster.client("s2", 60) as other:
            listener = Listener(cluster.ports["g1"], "SUBSCRIBE", "news")
            before = questions(other)
            c.pipeline([("GATEWAY", "FENCE", n) for n in range(1, 1000)] + [("PUBLISH", "news", 0)])
            wait_for("the message", lambda: listener.heard, 60)
            check(questions(other) - before < 10, "fences without messages are not merged")
            c.pipeline([command for n in range(1, 1000)
                        for command in [("GATEWAY", "FENCE", n), ("PUBLISH", "news", n)]])
            wait_for("all messages", lambda: len(listener.heard) == 1000, 60)
            check_equal(listener.heard, [b"%d" % n for n in range(1000)])
            check(questions(other) - before < 500, "a question for each fence")
            c("ACL", "SETUSER", "nobody", "on", ">pw")
            c("AUTH", "nobody", "pw")
            check(c.error("GATEWAY", "FENCE", 1).startswith("NOPERM"), "no right is needed")


if __name__ == "__main__":
    main(globals())

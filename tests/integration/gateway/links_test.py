"""A gateway has one link to each node, with a stream for each client. So nodes see the clients
themselves, and none of these waits for another."""
import contextlib
import os
import signal
import socket
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from fixtures.cluster import STEADY
from fixtures.doors import connect
from fixtures.group import Group
from fixtures.harness import Client, Server, check, check_equal, free_ports, info, main, wait_for


@pytest.fixture(scope="module")
def group():
    with Group(STEADY, "resp.max_clients=400", gateway_ports=True) as made:
        made.lead = made.primary()
        made.other = made.lead % 3 + 1
        yield made


def sockets_of(server):
    names = []
    for entry in os.scandir(f"/proc/{server.process.pid}/fd"):
        with contextlib.suppress(OSError):
            names.append(os.readlink(entry))
    return sum(name.startswith("socket:") for name in names)


def test_a_member_counts_what_its_gateway_refuses():
    [port] = free_ports(1)
    with Server("resp.max_clients=5", "resp.password=pw", f"gateway.port={port}") as server, \
            server.client() as node, contextlib.ExitStack() as stack:
        node("AUTH", "pw")
        clients = [stack.enter_context(Client(port)) for _ in range(8)]
        clients[0].error("AUTH", "wrong")
        wanted = {"connected_clients": "6", "rejected_connections": "3",
                  "acl_access_denied_auth": "1"}
        wait_for("the gateway's figures", lambda: wanted.items() <= info(node).items())


def test_clients_that_block_watch_and_subscribe_need_no_further_connections(group):
    """Together they are more than any member admits."""
    with contextlib.ExitStack() as stack:
        admin = stack.enter_context(connect(group.gateways[group.lead]))
        admin("SET", "watched", 0)
        before = {n: sockets_of(server) for n, server in group.servers.items()}
        clients = [stack.enter_context(connect(port))
                   for _ in range(333) for port in group.gateways.values()]
        workers, watchers, subscribers = clients[:333], clients[333:666], clients[666:]
        for worker in workers:
            worker.send("BLPOP", "jobs", 0)
        check_equal({c("WATCH", "watched") for c in watchers}, {"OK"})
        check_equal({c("SUBSCRIBE", "news")[2] for c in subscribers}, {1})
        wait_for("the workers", lambda: info(admin)["blocked_clients"] == "333")
        for n, server in group.servers.items():
            check(sockets_of(server) <= before[n] + 333 + 4, f"the sockets of member {n}")
        admin.pipeline([("PUBLISH", "news", "hello"), ("RPUSH", "jobs", *range(333)),
                        ("INCR", "watched")])
        check_equal(len({c.read()[1] for c in workers}), 333)
        transaction = [("MULTI",), ("GET", "k"), ("EXEC",)]
        check_equal({c.pipeline(transaction)[2] for c in watchers}, {None})
        check_equal({c.read()[2] for c in subscribers}, {b"hello"})


@pytest.mark.parametrize("lone", [False, True], ids=["own", "lone"])
def test_slow_and_stalled_readers_keep_to_the_memory_bound(lone):
    """The fixture judges the peak of resident memory. The replies come to 2 GB."""
    [port] = free_ports(1)
    value = os.urandom(100_000)
    with contextlib.ExitStack() as stack:
        limit = "memory.limit=64mb"
        server = stack.enter_context(Server(limit, *([] if lone else [f"gateway.port={port}"])))
        if lone:
            port = stack.enter_context(
                Server(limit, "mode=gateway", f"gateway.seeds=127.0.0.1:{server.port}")).port
        c = stack.enter_context(connect(port))
        c("SET", "large", value)
        readers = [stack.enter_context(connect(port)) for _ in range(58)]
        for number, reader in enumerate(readers):
            reader.pipeline([("GET", "small")] * 100)  # The gateway expects short replies now.
            reader.send_raw(reader.encode("GET", "large") * (2000 if number < 8 else 80))

        def read_slowly(reader):
            for _ in range(80):
                check(reader.read() == value, "another value")
                time.sleep(0.01)

        with ThreadPoolExecutor(50) as threads:
            done = threads.map(read_slowly, readers[8:])
            check_equal([c("INCR", "n") for _ in range(100)], list(range(1, 101)))
            list(done)


def test_a_new_client_waits_for_a_stalled_node_as_the_others_do():
    with Server() as server, Server("mode=gateway", "gateway.retry_ms=500",
                                    f"gateway.seeds=127.0.0.1:{server.port}") as gateway, \
            gateway.client() as old, gateway.client() as new:
        old("SET", "k", 1)
        server.process.send_signal(signal.SIGSTOP)
        new.send("GET", "k")
        time.sleep(3)
        server.process.send_signal(signal.SIGCONT)
        check_equal(new.read(), b"1")


def test_a_slow_reader_gets_all_its_replies_through_a_failover():
    value = os.urandom(100_000)
    with Group(gateway_ports=True) as own:
        primary = own.primary()
        with connect(own.gateways[primary % 3 + 1]) as c:
            c("SET", "large", value)
            c.send_raw(c.encode("GET", "large") * 300)
            check(c.read() == value, "another value")
            time.sleep(0.5)
            own.kill(primary)
            check(all(c.read() == value for _ in range(299)), "another value")


def test_a_rule_may_name_what_only_the_gateways_of_the_last_release_send(group):
    with connect(group.gateways[group.lead]) as c:
        check_equal(c("ACL", "SETUSER", "old", "+gateway|reach", "+gateway|resume"), "OK")


def test_a_stream_has_only_the_rights_of_its_login_and_hides_no_write():
    def frame(kind, data=b""):
        return (1 | kind << 32 | len(data) << 40).to_bytes(8, "little") + data

    with Server("resp.password=pw") as server, server.client() as c, server.client() as monitor:
        monitor.pipeline([("AUTH", "pw"), ("MONITOR",)])
        check_equal(c("GATEWAY", "LINK", 1), "OK")
        c.send_raw(frame(0) + frame(1, b"SET k refused\r\nAUTH pw\r\nSET k shown\r\n"))
        check(monitor.read().endswith('"SET" "k" "shown"'), "another command")


def test_a_pipeline_that_is_sent_before_any_reply_is_read_gets_through(group):
    with connect(group.gateways[group.other]) as c:
        c("SET", "page", "x" * 200)
        check_equal(set(c.pipeline([("GET", "page")] * 300_000)), {b"x" * 200})


def test_the_writes_of_a_client_that_has_left_still_run(group):
    with connect(group.gateways[group.other]) as c:
        for n in range(20):
            with socket.create_connection(("127.0.0.1", group.gateways[group.other])) as leaver:
                leaver.sendall(b"PING\r\n" + c.encode("INCR", f"left{n}") * 100)
        wait_for("all writes", lambda: c("MGET", *(f"left{n}" for n in range(20))) == [b"100"] * 20)


if __name__ == "__main__":
    main(globals())

"""A request that holds a primary until it is replaced does not go on to hold the next one."""
import contextlib
import signal
import time

import pytest
from fixtures.cluster import PATIENT, Cluster
from fixtures.group import Group
from fixtures.harness import Client, Server, check, check_equal, main, wait_for

SETTINGS = PATIENT, "engine.wal_bytes=16mb"
BLAMED = "a primary was replaced because it computed"


def prepare(c, seconds):
    """Commands on the tag `a` that compute for at least so long."""
    c("SET", "{a}text", "ab" * 1000)
    command = "LCS", "{a}text", "{a}text", "LEN"

    def took():
        began = time.monotonic()
        c(*command)
        return time.monotonic() - began
    return [command] * int(seconds / min(took() for _ in range(20)))


def send_transaction(c, commands, before_exec=lambda: None):
    for command in [("MULTI",), *commands]:
        c(*command)
    before_exec()
    c.send("EXEC")


def check_blamed(c):
    reply = str(c.read())
    check(BLAMED in reply, reply[:200])


@pytest.mark.alone
@pytest.mark.parametrize("first", ["{a}count", "{b}count"], ids=["one_shard", "two_shards"])
def test_in_a_cluster(first):
    with Cluster(*SETTINGS, "cluster.busy_timeout_ms=2000", coordinators=1, gateways=1,
                 shards=3) as cluster, \
            cluster.client("g1", timeout=60) as c, cluster.client("g1", timeout=60) as other:
        cluster.whole()
        cluster.healthy()
        commands = prepare(c, 40)

        def compute_briefly():
            """The node says that it is busy then too, but that is not when the hold begins."""
            send_transaction(other, commands[:len(commands) // 300])
            other.read()
            time.sleep(0.5)

        send_transaction(c, [("INCR", first), *commands], compute_briefly)
        check_equal(other("INCR", "{a}other"), 1)
        check_blamed(c)
        check_equal([c("GET", first), c("GET", "{a}other")], [None, b"1"])
        check_equal(cluster.servers["g1"].log().count("a request is not sent again"), 1)
        for name in cluster.storage():
            cluster.servers[name].kill()


@pytest.mark.alone
@pytest.mark.parametrize("inside", [True, False], ids=["primarys_gateway", "lone_gateway"])
def test_in_a_group(inside):
    limit = f"cluster.busy_timeout_ms={2000 if inside else 6500}"
    with Group(*SETTINGS, limit, gateway_ports=True) as group, contextlib.ExitStack() as stack:
        first = group.primary()
        port = group.gateways[first]
        if not inside:
            seeds = " ".join(f"127.0.0.1:{each}" for each in group.ports.values())
            gateway = Server("mode=gateway", f"gateway.seeds={seeds}", PATIENT, limit)
            port = stack.enter_context(gateway).port
        c = stack.enter_context(Client(port, timeout=120))
        send_transaction(c, [("INCR", "{a}count"), *prepare(c, 12 if inside else 30)])
        check_blamed(c)
        check_equal(c("INCR", "{a}count"), 1)
        # The old primary may still compute, or not know yet that it was replaced.
        roles = [group.shard(n)["role"] for n in group.servers if n != first]
        check(b"primary" in roles, f"a failover: {roles}")
        group.kill(first)


@pytest.mark.alone
def test_a_direct_request():
    with Group(*SETTINGS, "cluster.busy_timeout_ms=2000", gateway_ports=True) as group:
        first = group.primary()
        with Client(group.gateways[first], timeout=120) as c:
            c("SETRANGE", "bits", 4 << 20, "x")

            def took():
                began = time.monotonic()
                c("BITOP", "XOR", "result", *["bits"] * 1000)
                return time.monotonic() - began
            keys = ["bits"] * int(1000 * 12 / min(took() for _ in range(3)))
            c("DEL", "result")
            c.send("BITOP", "XOR", "result", *keys)
            check_blamed(c)
            check_equal(c("EXISTS", "result"), 0)
            c.send("INFO", "gateway")
            check(b"gateway_taken_back:1\r" in c.read(), "the request was not direct")
        group.kill(first)


def test_a_gateway_that_was_frozen_with_its_primary_blames_nobody():
    with Group(*SETTINGS, "cluster.busy_timeout_ms=2000", gateway_ports=True) as group:
        first = group.primary()
        with Client(group.gateways[first], timeout=60) as c:
            c("SET", "k", "v")
            others = [server.process for n, server in group.servers.items() if n != first]
            for process in others:
                process.send_signal(signal.SIGSTOP)
            send_transaction(c, [("RPUSH", "list", 2, 1), ("SORT", "list")])
            time.sleep(0.1)
            group.servers[first].process.send_signal(signal.SIGSTOP)
            for process in others:
                process.send_signal(signal.SIGCONT)
            wait_for("the next primary", lambda: any(
                group.shard(n)["role"] == b"primary" for n in group.servers if n != first))
            time.sleep(2)
            group.servers[first].process.send_signal(signal.SIGCONT)
            check_equal(c.read(), [2, [b"1", b"2"]])


if __name__ == "__main__":
    main(globals())

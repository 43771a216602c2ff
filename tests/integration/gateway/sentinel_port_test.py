"""sentinel.port is a Sentinel and nothing else, and gateway.read_port looks like a replica."""
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis.sentinel
from fixtures.certificates import authority
from fixtures.cluster import STEADY
from fixtures.group import Group, hand_over
from fixtures.harness import (BINARY, Client, Server, check, check_equal, free_ports, info, main,
                              wait_for)


def ask(port, *command):
    with Client(port) as c:
        return c(*command)


def listed(port, what):
    """The flags of the replicas or Sentinels, by their ports."""
    found = [dict(zip(each[::2], each[1::2])) for each in ask(port, "SENTINEL", what, "mymaster")]
    return {int(each[b"port"]): each[b"flags"].decode() for each in found}


def settled(group):
    """Gives the primary, once all Sentinels name its gateway and know of all others."""
    def agree():
        primary = group.primary()
        return all(
            ask(port, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster") ==
            [b"127.0.0.1", b"%d" % group.gateways[primary]] and
            list(listed(port, "REPLICAS").values()) == ["slave"] * 3 and
            list(listed(port, "SENTINELS").values()) == ["sentinel"] * 2
            for port in group.sentinels.values()) and primary
    return wait_for("the primary's gateway to be named", agree, 60)


def events_until(listener, last):
    """Gives the events as lines, up to the first that begins with `last`."""
    lines = []
    while not lines or not lines[-1].startswith(last):
        lines.append(b" ".join(listener.read()[2:]).decode())
    return lines


def test_a_sentinel_that_cannot_check_a_login_ends_the_connection():
    seed, port = free_ports(2)
    with Server("mode=gateway", f"gateway.seeds=127.0.0.1:{seed}", f"sentinel.port={port}",
                "gateway.retry_ms=200") as gateway, gateway.client() as c, Client(port) as sentinel:
        check(c.error("AUTH", "shop", "secret").startswith("CLUSTERDOWN"), "at the data port")
        sentinel.send("AUTH", "shop", "secret")
        check(sentinel.at_end(), "an error would end an application that uses ioredis 5")


def test_after_a_restart_of_all_no_client_is_sent_to_a_passing_master():
    def first_answer(port):
        with wait_for("the port", lambda: Client(port)) as c:
            while (address := c("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")) is None:
                pass
            return int(address[1])

    with Group(STEADY, sentinels=True) as group, ThreadPoolExecutor(3) as pool:
        for _ in range(2):
            for node in group.servers:
                group.kill(node)
            answers = pool.map(first_answer, group.sentinels.values())
            for node in group.servers:
                group.start(node, wait=False)
            check_equal(len(set(answers)), 1, "masters")


def test_each_port_says_what_it_is():
    with Group(STEADY, sentinels=True) as group:
        primary = settled(group)
        other = primary % 3 + 1
        with Client(group.sentinels[other]) as sentinel, Client(group.read_ports[other]) as replica:
            said = info(sentinel)
            check_equal([said["redis_mode"], sentinel("ROLE")],
                        ["sentinel", [b"sentinel", [b"mymaster"]]])
            check_equal(said["master0"], "name=mymaster,status=ok,address=127.0.0.1:"
                        f"{group.gateways[primary]},slaves=3,sentinels=3")
            check_equal([int(said[name]) for name in ("tcp_port", "sentinel_port", "read_port")],
                        [group.sentinels[other]] * 2 + [group.read_ports[other]])
            for words in ("GET", "k"), ("PUBLISH", "+sdown", "x"), ("CLIENT", "KILL", "ID", 1):
                check("unknown command" in sentinel.error(*words), str(words))
            check_equal(sentinel("CLIENT", "TRACKING", "ON", "OPTIN"), "OK")
            check_equal(replica("ROLE")[:4],
                        [b"slave", b"127.0.0.1", group.gateways[primary], b"connected"])
            check_equal([info(replica)["role"], replica("HELLO", 3)["role"],
                         sentinel("HELLO", 3)["mode"]], ["slave", b"replica", b"sentinel"])
            ask(group.gateways[other], "SET", "k", "v")
            for words in ("SET", "k", 1), ("WAL", "DROP", "w"), ("REPLICAOF", "NO", "ONE"):
                check(replica.error(*words).startswith("READONLY"), str(words))
            check_equal(replica("EVAL", "return redis.call('GET', KEYS[1])", 1, "k"), b"v")
            replica.error("EVAL", "return redis.call('DEL', KEYS[1])", 1, "k")
            check_equal(replica("GET", "k"), b"v")


@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGSTOP])
def test_a_failure_is_told_and_the_dead_stay_listed(how):
    with Group(sentinels=True) as group:
        lost = settled(group)
        one, other = group.ports.keys() - {lost}
        with Client(group.sentinels[one]) as first, Client(group.sentinels[other]) as second:
            listeners = {one: first, other: second}
            for listener in listeners.values():
                listener("PSUBSCRIBE", "*")
            group.servers[lost].process.send_signal(how)
            told = {node: events_until(each, "+switch-master") for node, each in listeners.items()}
        group.kill(lost)
        # The other Sentinel may hear of the successor's claim before it misses the old master.
        successor = told[one][-1].split()[-1]
        lines, = (told[node] for node in told if str(group.gateways[node]) == successor)
        master = f"master mymaster 127.0.0.1 {group.gateways[lost]}"
        check(f"+sdown {master}" in lines and f"+odown {master} #quorum 1/1" in lines, lines)
        group.servers[other].stop()
        group.start(other)
        wait_for("the new process to learn of the dead one", lambda: "s_down" in listed(
            group.sentinels[other], "SENTINELS").get(group.sentinels[lost], ""), 60)
        sentinels = redis.sentinel.Sentinel([("127.0.0.1", group.sentinels[other])],
                                            min_other_sentinels=2)
        check(sentinels.master_for("mymaster").set("k", 1), "SET")
        check_equal(sentinels.slave_for("mymaster").get("k"), b"1")
        check(("127.0.0.1", group.read_ports[lost]) not in sentinels.discover_slaves("mymaster"),
              "the dead replica is offered")
        check_equal(ask(group.sentinels[other], "SENTINEL", "RESET", "*"), 1)
        check_equal(list(listed(group.sentinels[other], "SENTINELS")), [group.sentinels[one]])
        group.start(lost)
        settled(group)


def test_stackexchange_finds_a_replica_promoted_at_each_switch():
    def connect(port):
        """Makes the library's handshake, in which a read port refuses SENTINEL."""
        c = Client(port)
        c.pipeline([("CONFIG", "GET", "databases"), ("SENTINEL", "MASTERS"),
                    ("INFO", "replication")])
        return c

    def is_master(node):
        with connect(group.sentinels[node]) as sentinel, connect(group.read_ports[node]) as c:
            named = int(sentinel("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")[1])
            return named == c.port and c("ROLE")[0] == b"master" and c("SET", "k", 1) == "OK"

    with Group(sentinels=True) as group:
        old = settled(group)
        check_equal([node for node in group.ports if is_master(node)], [old])
        with Client(group.read_ports[old]) as other:
            check(other.error("SET", "k", 2).startswith("READONLY"), "another library's write")
        new = old % 3 + 1
        with connect(group.read_ports[old]) as one, connect(group.read_ports[new]) as another:
            hand_over(group, new)
            check(one.at_end() and another.at_end(), "the library gets no reason to look again")
        group.kill(settled(group))
        wait_for("a read port to be promoted", lambda: is_master(group.primary()))


def test_a_process_that_has_ended_is_disconnected_before_it_is_down():
    with Group(STEADY, sentinels=True) as group:
        lost = settled(group)
        port = group.sentinels[lost % 3 + 1]
        with Client(group.gateways[lost]) as c:
            wait_for("the connections of all to all", lambda: c("CLIENT", "LIST").count(b"\n") == 7)
        group.kill(lost)
        check_equal(listed(port, "REPLICAS")[group.read_ports[lost]], "slave,disconnected")
        check(b"master,disconnected" in ask(port, "SENTINEL", "MASTER", "mymaster"), "the master")


def test_clients_are_moved_before_a_planned_stop():
    with Group(STEADY, sentinels=True) as group:
        old = settled(group)
        with Client(group.sentinels[old % 3 + 1]) as listener, Client(group.gateways[old]) as c:
            listener("PSUBSCRIBE", "*")
            group.servers[old].process.send_signal(signal.SIGTERM)
            lines = events_until(listener, "+switch-master")
            check_equal(c("INCR", "n"), 1, "the old gateway still serves")
        check_equal(group.servers[old].process.wait(), 0)
        check(any(line.startswith(f"+sdown slave 127.0.0.1:{group.read_ports[old]}")
                  for line in lines), lines)


def test_the_named_gateway_follows_a_handover():
    with Group(STEADY, sentinels=True) as group:
        new = settled(group) % 3 + 1
        hand_over(group, new)
        check_equal(settled(group), new)


@pytest.mark.parametrize("is_open", ["yes", "no"])
def test_a_lone_gateway_has_both_ports_with_its_tls_and_its_password(is_open):
    ports = free_ports(2)
    with authority() as ca, Server() as server, Server(
            "mode=gateway", f"gateway.seeds=127.0.0.1:{server.port}", "resp.password=secret",
            f"sentinel.port={ports[0]}", f"gateway.read_port={ports[1]}", "resp.plain=no",
            f"sentinel.open={is_open}", *ca.options()), \
            Client(ports[0], tls=ca.context()) as sentinel, \
            Client(ports[1], tls=ca.context()) as replica:
        for c in sentinel, replica:
            check(c.error("INFO").startswith("NOAUTH"), "INFO")
        if is_open == "no":
            check(sentinel.error("PSUBSCRIBE", "*").startswith("NOAUTH"), "PSUBSCRIBE")
            sentinel("AUTH", "secret")
        wait_for("a master", lambda: sentinel("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"))
        check_equal(sentinel("PSUBSCRIBE", "*"), [b"psubscribe", b"*", 1])
        check_equal([replica("AUTH", "secret"), replica("GET", "k")], ["OK", None])


def test_the_ports_need_a_gateway(tmp_path):
    done = subprocess.run([BINARY, "--set", f"data.dir={tmp_path}", "--set", "sentinel.port=26379"],
                          capture_output=True, text=True, timeout=60)
    check(done.returncode == 78 and "set gateway.port too" in done.stderr, done.stderr)


if __name__ == "__main__":
    main(globals())

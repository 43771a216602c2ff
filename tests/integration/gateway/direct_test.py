"""A group's primary runs the plain commands of its own gateway's clients directly. Each of them
runs once and in order, also when that node ceases to be the primary before they are committed."""
import contextlib
import signal

import pytest
from fixtures.cluster import PATIENT, STEADY
from fixtures.doors import connect
from fixtures.group import Group, check_same_data
from fixtures.harness import Client, ReplyError, check, check_equal, info, main, wait_for
from fixtures.peaks import peak_of

STORY = [("INCR", "n"), ("GET", "n"), ("RPUSH", "jobs", "a"), ("LPOP", "n"), ("INCR", "n"),
         ("SETNX", "n", "never"), ("LRANGE", "jobs", 0, -1)]
REPLIES = [1, b"1", 1, "WRONGTYPE", 2, 0, [b"a"]]


@pytest.fixture(scope="module")
def group():
    with Group(STEADY, gateway_ports=True) as made:
        made.lead = made.primary()
        yield made


def figure(port, name):
    with connect(port) as c:
        c.send("INFO", "gateway")
        lines = dict(line.split(":", 1) for line in c.read().decode().splitlines() if ":" in line)
    return int(lines[name])


def with_stream(port):
    """A client's first request opens its stream, and so is never direct."""
    c = connect(port)
    c("DEL", "n", "jobs")
    return c


def send_story(c):
    c.send_raw(b"".join(Client.encode(*command) for command in STORY))


def read_story(c):
    replies = [c.read() for _ in STORY]
    return [str(each).split()[0] if isinstance(each, ReplyError) else each for each in replies]


def signal_replicas(group, primary, which):
    for node in set(group.servers) - {primary}:
        group.servers[node].process.send_signal(which)


def test_only_the_primarys_gateway_runs_commands_directly(group):
    for node, port in group.gateways.items():
        with with_stream(port) as c:
            before = info(c)
            send_story(c)
            check_equal(read_story(c), REPLIES)
            after = info(c)
        grown = {name: int(after[name]) - int(before[name])
                 for name in ("gateway_direct", "total_error_replies")}
        check_equal(grown, {"gateway_direct": len(STORY) if node == group.lead else 0,
                            "total_error_replies": 1})


def test_other_requests_keep_their_place_among_direct_ones(group):
    others = [("ECHO", "x"), ("EVAL", "return redis.call('get', 'n')", 0), ("NO-SUCH",)]
    with with_stream(group.gateways[group.lead]) as c:
        for turn, other in enumerate(others, 1):
            *counts, reply, last = c.pipeline([("INCR", "n")] * 199 + [other, ("INCR", "n")])
            check_equal([*counts, last], list(range(200 * turn - 199, 200 * turn + 1)))
            check(isinstance(reply, ReplyError) if turn == 3 else reply in (b"x", b"399"), reply)


def test_a_direct_request_has_its_clients_rights_database_and_protocol(group):
    port = group.gateways[group.lead]
    with connect(port) as admin, connect(port) as c:
        admin("ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+@all", "-del")
        c("HELLO", 3, "AUTH", "app", "secret")
        c("SELECT", 2)
        c("HSET", "app:h", "f", "old")
        before = figure(port, "gateway_direct")
        check_equal(c.pipeline([("HSET", "app:h", "f", "v"), ("HGETALL", "app:h")]),
                    [0, {"f": b"v"}])
        check_equal(figure(port, "gateway_direct"), before + 2)
        check_equal(c("WAIT", 2, 0), 2)
        _, key, command = c.pipeline([("GET", "app:k"), ("SET", "k", 1), ("DEL", "app:h")])
        check_equal([str(key)[:6], str(command)[:6]], ["NOPERM"] * 2)
        check_equal(admin("EXISTS", "app:h"), 0)


def test_the_slow_log_has_the_name_that_a_client_has_just_taken(group):
    with with_stream(group.gateways[group.lead]) as c:
        c("CONFIG", "SET", "slowlog-log-slower-than", 0)
        for name in map(str, range(20)):
            c("GET", "n")
            c.pipeline([("CLIENT", "SETNAME", name), ("GET", name)])
        entries = [each for each in c("SLOWLOG", "GET", 100) if each[3][-1].isdigit()]
        c("CONFIG", "SET", "slowlog-log-slower-than", 10000)
    check_equal([each[5] for each in entries if each[3][0] == b"GET"],
                [b"%d" % n for n in reversed(range(20))])


def test_a_long_script_keeps_its_words_while_direct_clients_are_read(group):
    script = "for i = 1, 20000000 do end"
    with contextlib.ExitStack() as stack:
        node = stack.enter_context(group.client(group.lead, timeout=60))
        clients = [stack.enter_context(with_stream(group.gateways[group.lead])) for _ in range(4)]
        node("CONFIG", "SET", "busy-reply-threshold", 10)
        stack.callback(node, "CONFIG", "SET", "busy-reply-threshold", 5000)
        for c in clients:
            c("GET", "n")
        # The primary stands still for a moment, so that it reads all requests in one turn.
        process = group.servers[group.lead].process
        process.send_signal(signal.SIGSTOP)
        for c in clients:
            c.send("MGET", "a", "b", "c")
        node.send("EVAL_RO", script, 0)
        process.send_signal(signal.SIGCONT)
        check_equal([c.read() for c in (*clients, node)], [[None] * 3] * 4 + [None])
        slowest = max(node("SLOWLOG", "GET"), key=lambda entry: entry[2])
        check_equal(slowest[3], [b"EVAL_RO", script.encode(), b"0"])


@pytest.mark.parametrize("lasts", [True, False])
def test_requests_run_once_when_their_primary_is_deposed(lasts):
    with Group(PATIENT, "gateway.retry_ms=120000", gateway_ports=True) as group:
        old = group.primary()
        port = group.gateways[old]
        with with_stream(port) as c, with_stream(port) as careless:
            signal_replicas(group, old, signal.SIGSTOP)
            send_story(c)
            careless.send_raw(b"INCR other\r\n*1\r\n$x\r\n")
            wait_for("the primary to give up",
                     lambda: figure(port, "gateway_taken_back") == len(STORY) + 1)
            c.send("PING")
            if not lasts:
                # The entries wait in the sockets of the replicas, and are lost with them.
                group.servers[old].process.send_signal(signal.SIGSTOP)
                replicas = sorted(set(group.servers) - {old})
                for node in replicas:
                    group.kill(node)
                for node in replicas:
                    group.start(node)
                wait_for("another primary", lambda: any(
                    group.shard(node)["accepting"] == 1 for node in replicas))
                group.servers[old].process.send_signal(signal.SIGCONT)
            signal_replicas(group, old, signal.SIGCONT)
            check_equal([*read_story(c), c.read()], [*REPLIES, "PONG"])
            check_equal([careless.read(), str(careless.read())[:18]], [1, "ERR Protocol error"])
            check_equal(c("MGET", "n", "other"), [b"2", b"1"])
        check_same_data(group)


def test_replies_that_are_taken_back_still_share_their_large_values():
    value, times = b"v" * (4 << 20), 30
    with Group(PATIENT, "gateway.retry_ms=120000", gateway_ports=True) as group:
        old = group.primary()
        port, pid = group.gateways[old], group.servers[old].process.pid
        with with_stream(port) as c:
            c("SET", "large", value)
            signal_replicas(group, old, signal.SIGSTOP)
            before = peak_of(pid)
            c.send_raw(Client.encode("MGET", *["large"] * times) + Client.encode("INCR", "n"))
            wait_for("the primary to give up", lambda: figure(port, "gateway_taken_back") > 0)
            grown = peak_of(pid) - before
            signal_replicas(group, old, signal.SIGCONT)
            check_equal([c.read() == [value] * times, c.read()], [True, 1])
    check(grown < len(value) * times / 2, f"resident memory has grown by {grown} bytes")


def test_without_a_majority_a_writer_is_closed_and_a_reader_is_told():
    with Group(PATIENT, "gateway.retry_ms=500", gateway_ports=True) as group:
        old = group.primary()
        with with_stream(group.gateways[old]) as writer, with_stream(group.gateways[old]) as reader:
            signal_replicas(group, old, signal.SIGSTOP)
            writer.send("INCR", "n")
            check(reader.error("GET", "jobs").startswith("CLUSTERDOWN"), "the reader's error")
            check(writer.at_end(), "the writer has a reply that nobody can vouch for")


if __name__ == "__main__":
    main(globals())

"""A script that only reads leaves no long reply in the log, and its retry still keeps its place."""
import pytest

from fixtures.cluster import STEADY
from fixtures.group import Group
from fixtures.harness import Client, Server, check, check_equal, info, main

READS = "return redis.call('lrange', KEYS[1], 0, -1)"
ITEMS = [b"%0100d" % n for n in range(1000)]
LOST = "ERR the reply to this read was lost"


@pytest.fixture
def node():
    """Gives a connection that acts as a gateway's."""
    with Server() as server, server.client() as c:
        c("CLIENT", "SETNAME", "holdfast-gateway")
        c("RPUSH", "list", *ITEMS)
        yield c


def numbered(node, number, *words):
    node.send("TAG", 7, 1, number, 1)
    return node.pipeline([words])[0]


def test_a_function_that_reads_a_list_does_not_log_it():
    with Group(STEADY, gateway_ports=True) as group:
        primary = group.primary()
        with Client(group.gateways[primary]) as c, Client(group.ports[primary]) as node:
            c("FUNCTION", "LOAD",
              f"#!lua name=l\nredis.register_function('f', function(KEYS) {READS} end)")
            c("RPUSH", "list", *ITEMS)
            before = int(info(node)["log_appended_bytes"])
            for _ in range(10):
                check_equal(c.pipeline([("FCALL", "f", 1, "list")] * 2), [ITEMS] * 2)
            logged = int(info(node)["log_appended_bytes"]) - before
            check(logged < 200_000, f"{logged} bytes")


def test_a_retry_reads_again_unless_it_would_see_a_later_write(node):
    def read(number):
        return numbered(node, number, "EVAL", READS, 1, "list")

    check_equal([read(1), read(2)], [ITEMS] * 2)
    node("LPOP", "list")  # as another client would
    check_equal([read(1), read(2)], [ITEMS[1:]] * 2)
    check_equal([read(3), numbered(node, 4, "INCR", "other"), read(3)], [ITEMS[1:], 1, ITEMS[1:]])
    numbered(node, 5, "LPOP", "list")
    check_equal(read(6), ITEMS[2:])
    check(str(read(3)).startswith(LOST), "it has seen the pop behind it")


def test_a_retry_of_a_script_that_has_only_read_writes_nothing(node):
    script = "if redis.call('exists', 'flag') == 1 then redis.pcall('incr', 'n') end " + READS
    check_equal(numbered(node, 1, "EVAL", script, 1, "list"), ITEMS)
    node("SET", "flag", 1)
    check(str(numbered(node, 1, "EVAL", script, 1, "list")).startswith(LOST), "it has run twice")
    check_equal(node("GET", "n"), None)
    for _ in range(2):
        check_equal(numbered(node, 2, "EVAL", script, 1, "list"), ITEMS)
    check_equal(node("GET", "n"), b"1")


if __name__ == "__main__":
    main(globals())

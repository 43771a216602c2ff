"""A transaction or script whose reply outgrows the memory for one command changes nothing."""
from fixtures.harness import Client, Server, check, check_equal, free_ports, main

# Replies share so large a value, so they reach the bound on their length without taking memory.
VALUE = b"v" * (8 << 20)
READS = 10_000


def transfer(c):
    commands = [("MULTI",), ("DECRBY", "a", 10), *[("GET", "large")] * READS, ("INCRBY", "b", 10)]
    c.pipeline(commands)
    c.send("EXEC")
    check(c.file.peek(1).startswith(b"-"), "the transaction has gone on")
    check(str(c.read()).startswith("EXECABORT Transaction undone"), "the error")
    check_equal(c("EXISTS", "a", "b"), 0)


def test_a_transaction_is_undone():
    with Server() as server, server.client() as c:
        c("SET", "large", VALUE)
        transfer(c)


def test_a_transaction_through_a_gateway_leaves_its_connection_to_the_others():
    port, = free_ports(1)
    with Server(f"gateway.port={port}"), Client(port) as c, Client(port) as other:
        c("SET", "large", VALUE)
        transfer(c)
        check_equal(other("INCR", "counter"), 1)


def test_a_transaction_does_not_delete_what_it_could_not_show():
    with Server() as server, server.client() as c:
        c("SET", "large", VALUE)
        c.pipeline([("MULTI",), ("MGET", *["large"] * READS), ("DEL", "large")])
        check(c.error("EXEC").startswith("EXECABORT Transaction undone"), "the error")
        check_equal(c("STRLEN", "large"), len(VALUE))


def test_a_script_is_undone():
    script = "redis.call('decr', 'a') redis.call('mget', unpack(ARGV)) redis.call('incr', 'b')"
    with Server() as server, server.client() as c:
        c("SET", "large", VALUE)
        check(c.error("EVAL", script, 0, *["large"] * 7000).startswith("OOM "), "the error")
        check_equal(c("EXISTS", "a", "b"), 0)


def test_over_shards_nothing_changes_either():
    script = "redis.call('decr', KEYS[1]) redis.call('mget', unpack(ARGV))"
    with Server("machine.processes=2") as server, server.client() as c:
        c("SET", "{b}large", VALUE)
        c.pipeline([("MULTI",), ("DECR", "a"), ("MGET", *["{b}large"] * READS), ("INCR", "b")])
        check("OOM " in c.error("EXEC"), "the error of the transaction")
        check("OOM " in c.error("EVAL", script, 2, "a", "b", *["{b}large"] * 7000), "the error")
        check_equal(c("EXISTS", "a", "b"), 0)


if __name__ == "__main__":
    main(globals())

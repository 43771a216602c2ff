"""A Redis follows Holdfast: a copy, then all that is written, through broken connections and the
end of a primary; and the lead goes to and fro between the two (FAILOVER).

HOLDFAST_FAILOVERS: how often it goes there and back (2).
"""
import os
import pathlib
import socket
import tempfile
import threading
import time

import pytest
from fixtures.cluster import PATIENT
from fixtures.following import (Writer, caught_up, follow, has_all, leads, redis, replication,
                                same_data)
from fixtures.group import Group
from fixtures.harness import (BINARY, Client, ReplyError, Server, check, check_equal, free_ports,
                              main, promise, run, wait_for)
from fixtures.reference import Redis

FAILOVERS = int(os.environ.get("HOLDFAST_FAILOVERS", "2"))


def groups(client):
    """What consumers' groups know, which is in no digest."""
    found = {}
    for key in client("KEYS", "*"):
        if client("TYPE", key) == "stream":
            found[key] = [[g[1], g[5], g[7]] for g in client("XINFO", "GROUPS", key)]
            for group in found[key]:
                group.append(sorted(p[:2] + p[3:] for p in
                                    client("XPENDING", key, group[0], "-", "+", 1000)))
    return found


def test_a_redis_follows_under_load():
    with Server() as server, redis() as other, server.client(timeout=60) as ours, \
            Client(other.port, timeout=60) as theirs:
        ours.pipeline([("SET", f"k{i}", i) for i in range(50000)])
        ours("FUNCTION", "LOAD", "#!lua name=f\nredis.register_function('f', function() end)")
        writer = Writer(server.port, 5)
        writer.start()
        time.sleep(0.3)
        check_equal(theirs("REPLICAOF", "127.0.0.1", server.port), "OK")
        wait_for("the copy", lambda: replication(theirs)["master_link_status"] == "up", 60)
        time.sleep(1)
        ours("HSET", "fields", "a", 1, "b", 2)
        ours("HPEXPIRE", "fields", 50, "FIELDS", 1, "a")
        ours("SWAPDB", 0, 1)
        ours("SELECT", 1)
        theirs("SELECT", 1)
        writer.stop()
        time.sleep(0.5)  # what expires has
        has_all(ours, theirs)
        check_equal(theirs("HGETALL", "fields"), [b"b", b"2"])
        same_data(ours, theirs)
        check_equal(groups(ours), groups(theirs))
        check_equal(len(theirs("FUNCTION", "LIST")), 1)
        check("CRITICAL" not in other.log(), other.log()[-2000:])

        ours("CLIENT", "KILL", "TYPE", "replica")  # it goes on where it was
        check_equal(ours.pipeline([("INCR", "counter"), ("WAIT", 1, 60000)])[1], 1)
        check_equal(ours("GET", "counter"), theirs("GET", "counter"))
        check_equal(other.log().count("Full resync from "), 1)


def test_it_follows_the_next_primary():
    with Group(PATIENT) as group, redis() as other, Client(other.port, timeout=60) as theirs:
        primary = group.primary()
        writer = Writer(group.servers[primary].port, 6)
        writer.start()
        theirs("REPLICAOF", "127.0.0.1", group.servers[primary].port)
        wait_for("the copy", lambda: replication(theirs)["master_link_status"] == "up", 60)
        time.sleep(0.5)
        wait_for("a write", lambda: writer.has_written)
        writer.ending.set()
        group.servers[primary].kill()
        group.servers[primary].start()
        primary = group.primary()
        theirs("REPLICAOF", "127.0.0.1", group.servers[primary].port)
        with group.servers[primary].client(timeout=60) as ours:
            ours("INCR", "counter")
            has_all(ours, theirs)
            same_data(ours, theirs)


def test_a_holdfast_follows_a_holdfast():
    with Server() as first, Server() as second, first.client(timeout=60) as ours:
        writer = Writer(first.port, 7)
        writer.start()
        follow(second, first)
        ours("HSET", "h", "a", 1, "b", 2)
        ours("HPEXPIRE", "h", 3600000, "FIELDS", 1, "a")
        ours("HINCRBY", "h", "a", 5)
        time.sleep(1)
        writer.stop()
        time.sleep(0.5)
        with second.client(timeout=60) as theirs:
            wait_for("the copy", lambda: replication(theirs)["master_link_status"] == "up", 60)
            has_all(ours, theirs)
            same_data(ours, theirs)
            check_equal(ours("HPEXPIRETIME", "h", "FIELDS", 1, "a"),
                        theirs("HPEXPIRETIME", "h", "FIELDS", 1, "a"))
            check_equal(ours.pipeline([("SET", "last", 1), ("WAITAOF", 1, 1, 60000)]),
                        ["OK", [1, 1]])
            check_equal(theirs("GET", "last"), b"1")


def test_tools_that_want_no_file_get_commands():
    with Server() as server, server.client() as c:
        c("SET", "k", "v")
        c("SELECT", 2)
        c("RPUSH", "l", "a", "b")
        with socket.create_connection(("127.0.0.1", server.port), timeout=5) as tool:
            tool.sendall(Client.encode("PSYNC", "?", "-1"))
            got = b""
            while b"RESTORE" not in got:
                got += tool.recv(65536)
            tool.sendall(Client.encode("REPLCONF", "ACK", "0"))
            c("LPOP", "l")
            while b"LPOP" not in got:
                got += tool.recv(65536)
            check(b"SELECT\r\n$1\r\n0\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv" in got, repr(got))


class Counter(threading.Thread):
    """Counts at whoever takes it. Each answer is one more than the last."""

    def __init__(self, name, ports):
        super().__init__(daemon=True)
        self.key, self.ports, self.count, self.pause = name, ports, 0, 0.0
        self.errors, self.ending = [], threading.Event()

    def run(self):
        clients = [Client(port, timeout=60) for port in self.ports]
        last, at = time.monotonic(), 0
        while not self.ending.is_set():
            try:
                got = clients[at]("INCR", self.key)
            except ReplyError as e:
                if "READONLY" not in str(e):
                    self.errors.append(str(e))
                at = 1 - at
                continue
            self.count += 1
            if got != self.count:
                self.errors.append(f"{got} is not {self.count}")
                self.count = got
            now = time.monotonic()
            self.pause, last = max(self.pause, now - last), now


@promise
def test_the_lead_goes_there_and_back():
    with redis() as other, Server() as server, server.client(timeout=60) as ours, \
            Client(other.port, timeout=60) as theirs:
        counters = [Counter(f"counter{i}", (other.port, server.port)) for i in range(4)]
        for counter in counters:
            counter.start()
        follow(server, other)
        caught_up(server, theirs)
        for _ in range(FAILOVERS):
            for old, new, port in ((theirs, ours, server.port), (ours, theirs, other.port)):
                wait_for("a follower", lambda old=old: "state=online" in
                         replication(old).get("slave0", ""), 30)
                time.sleep(0.3)
                check_equal(old("FAILOVER", "TO", "127.0.0.1", port, "TIMEOUT", 10000), "OK")
                wait_for("another lead", lambda new=new: leads(new), 30)
                wait_for("it to follow", lambda old=old:
                         replication(old).get("master_link_status") == "up", 30)
        time.sleep(0.3)
        for counter in counters:
            counter.ending.set()
            counter.join(timeout=30)
            check(not counter.errors, counter.errors[:5])
        caught_up(server, theirs)
        same_data(ours, theirs)
        check_equal(other.log().count("Full resync from "), 0)
        print(f"        writes paused for {1000 * max(c.pause for c in counters):.0f} ms at most")


def test_who_declines_leaves_the_lead_here():
    with Server() as server, server.client(timeout=20) as ours, \
            Redis("--requirepass", "secret") as other, Client(other.port) as theirs:
        theirs("AUTH", "secret")
        theirs("REPLICAOF", "127.0.0.1", server.port)
        ours("SET", "k", 1)
        has_all(ours, theirs)
        check_equal(ours("FAILOVER"), "OK")
        wait_for("it is declined", lambda: "leads again" in server.log())
        check_equal(ours("INCR", "k"), 2)
        has_all(ours, theirs)
        check_equal(theirs("GET", "k"), b"2")


def test_a_redis_without_modules_gets_the_rest_and_not_the_lead():
    with Server() as server, server.client() as ours, redis() as other, \
            Client(other.port) as theirs:
        ours("BF.ADD", "filter", "x"), ours("MSET", "copied", 1, "replaced", 1)
        theirs("REPLICAOF", "127.0.0.1", server.port)
        has_all(ours, theirs)
        ours.pipeline([("MULTI",), ("SET", "paid", 1), ("JSON.SET", "doc", "$", 2), ("EXEC",),
                       ("COPY", "doc", "replaced", "REPLACE")])
        has_all(ours, theirs)
        check_equal(sorted(theirs("KEYS", "*")), [b"copied", b"paid"])
        for said in (run(BINARY, "status", "--port", server.port, expect=1),
                     ours.error("FAILOVER")):
            check("no module for JSON documents and Bloom filters" in said, said)
        ours("FAILOVER", "TO", "127.0.0.1", other.port, "FORCE", "TIMEOUT", 10000)
        wait_for("another lead", lambda: leads(theirs))


@pytest.mark.parametrize("made", [("FEED", "CREATE", "changes", "MATCH", "*"),
                                  ("WAL", "CREATE", "orders", "SIZE", "16mb"),
                                  ("VOLUME", "CREATE", "disk", "16mb")], ids=lambda made: made[0])
def test_a_failover_leaves_no_feed_or_device_behind_unasked(made):
    with Server() as server, server.client() as ours, Server() as other, other.client() as theirs:
        ours(*made), ours("SET", "k", "v")
        theirs("REPLICAOF", "127.0.0.1", server.port)
        has_all(ours, theirs)
        check("Use FORCE" in ours.error("FAILOVER"), "no refusal")
        ours("FAILOVER", "TO", "127.0.0.1", other.port, "FORCE", "TIMEOUT", 10000)
        wait_for("another lead", lambda: leads(theirs))


def test_a_redis_that_cannot_be_asked_for_its_modules():
    with Server() as server, server.client() as ours, \
            Redis("--replica-announce-port", free_ports(1)[0]) as other, \
            Client(other.port) as theirs:
        theirs("REPLICAOF", "127.0.0.1", server.port)
        has_all(ours, theirs)
        ours.pipeline([("MULTI",), ("SET", "paid", 1), ("JSON.SET", "doc", "$", 2), ("EXEC",)])
        has_all(ours, theirs)
        check_equal(theirs("GET", "paid"), b"1")
        check(b"whether it can take JSON documents" in ours("INFO", "health"), "no note")
        ours("FAILOVER")
        wait_for("the reason", lambda: "has not shown that it can take" in server.log())
        check_equal(ours("INCR", "paid"), 2)


def test_documents_reach_a_follower_that_has_the_modules():
    """A second Holdfast stands in for such a Redis, and the test carries the stream to it."""
    for answers in (True, False):
        with Server() as server, Server() as other, server.client() as ours, \
                other.client() as theirs, server.client(timeout=60) as link:
            link("REPLCONF", "listening-port", other.port if answers else free_ports(1)[0])
            link("PSYNC", "?", "-1")
            link.file.read(int(link.file.readline()[1:]))
            wait_for("the stream", lambda: link.send("REPLCONF", "ACK", 0) or
                     "state=online" in replication(ours)["slave0"])
            ours.pipeline([("JSON.SET", "doc", "$", "[-1,-2]"), ("BF.ADD", "filter", "x"),
                           ("JSON.ARRINSERT", "doc", "$", 1, *range(9000)),
                           ("COPY", "filter", "copy"), ("SET", "last", 1)])
            names = set()
            while b"SET" not in names:
                command = link.read()
                names.add(command[0])
                theirs.pipeline([command])
            check_equal(b"EVAL" in names, not answers)
            same_data(server, other)
            check(b"problems:0" in ours("INFO", "health"), "a problem")


def test_a_tool_gets_one_stream():
    with Server() as server, server.client() as c:
        with socket.create_connection(("127.0.0.1", server.port), timeout=5) as tool:
            for words in (("REPLCONF", "capa", "eof"), ("PSYNC", "?", "-1"), ("PSYNC", "?", "-1"),
                          ("REPLCONF", "ACK", "0")):
                tool.sendall(Client.encode(*words))
                time.sleep(0.1)
            wait_for("the stream", lambda: tool.sendall(Client.encode("REPLCONF", "ACK", "0")) or
                     "state=online" in replication(c).get("slave0", ""))
            c("INCR", "k")
            wait_for("the write", lambda: b"$1\r\nk\r\n" in tool.recv(65536, socket.MSG_PEEK))
            time.sleep(0.3)  # for a second stream to show
            got = tool.recv(65536)
            check_equal((got.count(b"FULLRESYNC"), got.count(b"$1\r\nk\r\n")), (1, 1), repr(got))
        try:
            c("FAILOVER")
            check(False, "it is no replica")
        except ReplyError as e:
            check("requires connected replicas" in str(e) or "not a replica" in str(e), str(e))


def test_copies_for_tools():
    with Server() as server, server.client() as c, tempfile.TemporaryDirectory() as home:
        c("HSET", "h", "a", 1, "b", 2)
        c("SET", "k", "v" * 1000000)
        c("FUNCTION", "LOAD", "#!lua name=f\nredis.register_function('f', function() end)")
        check_equal(c.error("REPLCONF", "nosuch", 1), "ERR Unrecognized REPLCONF option: nosuch")
        check_equal(c.error("REPLCONF", "capa"), "ERR syntax error")

        file = pathlib.Path(home, "dump.rdb")
        with server.client() as tool:  # one that has to know the length
            tool.send("SYNC")
            file.write_bytes(tool.file.read(int(tool.file.readline()[1:])))
        for _ in range(2):
            with Redis("--dir", home) as redis, Client(redis.port) as r:
                check_equal((r("DBSIZE"), len(r("FUNCTION", "LIST"))), (2, 1))
                check_equal(r("HGET", "h", "a"), b"1")
            run("redis-cli", "-p", server.port, "--rdb", file)
        run("redis-cli", "-p", server.port, "--functions-rdb", file)
        with Redis("--dir", home) as redis, Client(redis.port) as r:
            check_equal((r("DBSIZE"), len(r("FUNCTION", "LIST"))), (0, 1))


if __name__ == "__main__":
    main(globals())

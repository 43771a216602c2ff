"""A server or group that follows another as its standby: it never trades its data for a part of a
copy, it finds its source's group again, and it says what it lacks."""
import contextlib
import random
import re
import signal
import socket
import subprocess
import tempfile

import pytest

from fixtures.backups import Following, holdfast, newest_ms, now_ms
from fixtures.certificates import authority
from fixtures.cluster import PATIENT, Cluster
from fixtures.following import (caught_up, follow, has_all, master_that_sends, redis, refusal,
                                refuses_writes, replication)
from fixtures.group import Group, hand_over
from fixtures.harness import (BINARY, Client, ReplyError, Server, check, check_equal, free_ports,
                              info, main, run, wait_for)
from fixtures.reference import Redis

KEYS = 3000


def fill_and_follow(server, theirs):
    theirs("CONFIG", "SET", "shutdown-timeout", 0)  # It is not to wait for its replica.
    theirs.pipeline([("SET", f"k{i}", i) for i in range(KEYS)])
    follow(server, theirs)
    caught_up(server, theirs)


def holds(client, keys):
    """Also while a copy is loaded, when DBSIZE is refused."""
    with contextlib.suppress(ReplyError):
        return client("DBSIZE") == keys
    return False


def force_a_copy(theirs):
    """The new copy has one key more."""
    theirs.pipeline([("MULTI",), ("CLIENT", "KILL", "TYPE", "replica"), ("SET", "new", 1),
                     ("DEBUG", "CHANGE-REPL-ID"), ("EXEC",)])


def break_off_a_copy(server, old, theirs):
    theirs("CONFIG", "SET", "rdb-key-save-delay", 100000)
    force_a_copy(theirs)
    with server.client() as ours:
        wait_for("a new copy", lambda: replication(ours)["master_sync_in_progress"] == "1")
        check_equal(ours("GET", "k1"), b"1")
    old.stop()


def hold_up_a_load(server, old, theirs):
    """Leaves the server between its old data and the new, and the Redis stopped."""
    with server.client() as ours:
        ours("CLIENT", "PAUSE", 600000, "WRITE")
        force_a_copy(theirs)
        wait_for("the load", lambda: "LOADING" in ours.error("GET", "k1"))
        wait_for("its entry", lambda: info(ours)["commit_seq"] == info(ours)["last_seq"])
        check("LOADING" in ours.error("REPLICAOF", "NO", "ONE"), "a whole copy was given up")
    old.stop()


def takes_over_with(server, keys):
    with server.client() as c:
        check_equal((c("REPLICAOF", "NO", "ONE"), c("DBSIZE")), ("OK", keys))
    wait_for("the file to go", lambda: not list(server.directory.glob("data/incoming-copy*")))


def status(server):
    done = subprocess.run([BINARY, "status", "--port", str(server.port)], capture_output=True,
                          text=True, timeout=60, check=False)
    return done.returncode, done.stdout


def complains(server, text):
    with server.client() as c:
        wait_for(text, lambda: text in c("INFO", "health").decode())
    code, said = status(server)
    check(code == 1 and text in said, said)


def test_the_old_data_outlives_a_broken_copy():
    for config in ("conf/standalone.yaml", "conf/memory.yaml"):
        with redis() as old, Client(old.port) as theirs, Server(config=config) as server:
            fill_and_follow(server, theirs)
            break_off_a_copy(server, old, theirs)
            wait_for("the reason", lambda: "before its copy was whole" in server.log())
            if config != "conf/memory.yaml":
                server.kill()
                server.start()
            takes_over_with(server, KEYS)


def test_a_group_keeps_the_old_data_too():
    with redis() as old, Client(old.port) as theirs, Group(PATIENT) as group:
        first = group.primary()
        fill_and_follow(group.servers[first], theirs)
        break_off_a_copy(group.servers[first], old, theirs)
        group.kill(first)
        takes_over_with(group.servers[group.primary()], KEYS)


def test_an_interrupted_load_needs_no_source():
    with redis() as old, Client(old.port) as theirs, Server() as server:
        fill_and_follow(server, theirs)
        hold_up_a_load(server, old, theirs)
        server.kill()
        server.start()
        with server.client() as c:
            wait_for("the new data", lambda: c("GET", "new") == b"1")
        takes_over_with(server, KEYS + 1)


def test_a_standby_is_not_ready_with_a_part_of_a_copy():
    with redis() as old, Client(old.port) as theirs, Server() as server, server.client() as c:
        fill_and_follow(server, theirs)
        check(b"readiness:ready" in c("INFO", "all"), "a whole copy is not ready")
        hold_up_a_load(server, old, theirs)
        check(b"readiness:ready" not in c("INFO", "all"), "ready, but it answers LOADING")
        c("CLIENT", "UNPAUSE")
        wait_for("readiness", lambda: b"readiness:ready" in c("INFO", "all"))


def test_a_standby_without_its_source_hides_expired_fields():
    with Server() as source, Server() as server, server.client() as c:
        with source.client() as theirs:
            theirs("DEBUG", "SET-ACTIVE-EXPIRE", 0)
            follow(server, theirs)
            caught_up(server, theirs)
            theirs.pipeline([("MULTI",), ("HSET", "h", "token", "secret", "other", 1),
                             ("HPEXPIRE", "h", 500, "FIELDS", 1, "token"), ("EXEC",)])
            wait_for("the hash", lambda: c("HGET", "h", "other") == b"1")
        source.kill()
        wait_for("the field to expire", lambda: c("HGET", "h", "token") is None)
        check_equal((c("HKEYS", "h"), c("HTTL", "h", "FIELDS", 1, "token")), ([b"other"], [-2]))


def test_a_search_that_hides_many_expired_texts_comes_to_an_end():
    """An import holds the fields back, as a source does. Their rows are swept amid the search."""
    keys, text = 2000, " ".join(f"w{i}" for i in range(300))
    with Server() as server, server.client() as c, server.client() as importer:
        check_equal(c("FT.CREATE", "i", "SCHEMA", "text", "TEXT", "kind", "TAG"), "OK")
        check_equal(importer("CLIENT", "IMPORT-SOURCE", "ON"), "OK")
        for i in range(keys):
            importer.pipeline([("HSET", i, "kind", "a", "text", text),
                               ("HPEXPIRE", i, 1, "FIELDS", 1, "text")])
        wait_for("the last field to expire", lambda: c("HGET", keys - 1, "text") is None)
        check_equal(c("FT.SEARCH", "i", "@kind:{a}", "LIMIT", 0, 0), [keys])
        check_equal(c("FT.SEARCH", "i", "w1", "LIMIT", 0, 0), [0])


def test_a_backup_has_no_moment_within_a_load():
    with redis() as old, Client(old.port) as theirs, Server() as server, Server() as target, \
            target.client() as c:
        fill_and_follow(server, theirs)
        directory = server.directory / "backup"
        with Following(directory, server.port), server.client() as ours:
            wait_for("a copy", lambda: newest_ms(directory))
            hold_up_a_load(server, old, theirs)
            restore = ["restore", directory, "--port", target.port, "--exact"]
            amid = now_ms(c)
            holdfast(*restore)
            check_equal(c("DBSIZE"), KEYS)
            ours("CLIENT", "UNPAUSE")
            wait_for("the new data", lambda: holds(ours, KEYS + 1))
            loaded = now_ms(c)
            wait_for("its backup", lambda: newest_ms(directory) > loaded)
        check("has a gap" in holdfast(*restore, "--to", amid, status=69), "the load")
        holdfast(*restore)
        check_equal(c("DBSIZE"), KEYS + 1)


def test_a_group_does_not_go_on_with_half_a_load():
    with redis() as old, Client(old.port) as theirs, Group(PATIENT) as group:
        first = group.primary()
        fill_and_follow(group.servers[first], theirs)
        hold_up_a_load(group.servers[first], old, theirs)
        group.kill(first)
        second = group.primary()
        with group.client(second) as c:
            check("SHARD HANDOVER" in c.error("REPLICAOF", "NO", "ONE"), "no advice")
        group.start(first)
        hand_over(group, first)  # A member that has just started may lose its election.
        wait_for("the new data", lambda: group.ask(first, "GET", "new") == b"1")
        takes_over_with(group.servers[first], KEYS + 1)


def test_no_member_gives_a_copy_of_half_a_load():
    with redis() as old, Client(old.port) as theirs, Group(PATIENT) as group:
        first = group.primary()
        fill_and_follow(group.servers[first], theirs)
        hold_up_a_load(group.servers[first], old, theirs)
        other = min(set(group.servers) - {first})
        complains(group.servers[other], "is not complete yet")
        with group.client(other) as c:
            check("NOMASTERLINK" in c.error("PSYNC", "?", "-1"), "it gives a copy")


def test_a_group_that_a_load_has_emptied_does_not_pass_for_empty():
    """The next primary flushes the data for a copy whose keys never come."""
    with redis() as old, Client(old.port) as theirs, Group(PATIENT) as group:
        first = group.primary()
        fill_and_follow(group.servers[first], theirs)
        with group.client(first) as ours:
            ours("CLIENT", "PAUSE", 600000, "WRITE")
            force_a_copy(theirs)
            wait_for("the load", lambda: "LOADING" in ours.error("GET", "k1"))
            wait_for("its entry", lambda: info(ours)["commit_seq"] == info(ours)["last_seq"])
            theirs("CONFIG", "SET", "rdb-key-save-delay", 1000000)
            group.kill(first)
        with group.client(group.primary()) as c:
            wait_for("the flush", lambda: b"db0" not in c("INFO", "keyspace"), 60)
            old.stop()
            check("SHARD HANDOVER" in c.error("REPLICAOF", "NO", "ONE"), "no advice")
            wait_for("the link to end", lambda: b"is not complete yet: " in c("INFO", "health"))
            check_equal((c("FLUSHALL"), c("REPLICAOF", "NO", "ONE"), c("DBSIZE")), ("OK", "OK", 0))


def test_a_load_is_not_finished_with_an_earlier_copy():
    """A member that was away still has the file of a load that the group has long finished."""
    with redis() as old, Client(old.port) as theirs, Group(PATIENT) as group:
        first = group.primary()
        server = group.servers[first]
        fill_and_follow(server, theirs)
        with server.client() as ours:
            ours("CLIENT", "PAUSE", 600000, "WRITE")
            force_a_copy(theirs)
            wait_for("the load", lambda: "LOADING" in ours.error("GET", "k1"))
            earlier = (server.directory / "data/incoming-copy").read_bytes()
            ours("CLIENT", "UNPAUSE")
        theirs("SET", "later", 1)
        caught_up(server, theirs)
        hold_up_a_load(server, old, theirs)
        group.kill(first)
        group.primary()
        (server.directory / "data/incoming-copy").write_bytes(earlier)
        group.start(first)

        def leads():  # A member that has just started may lose its election.
            primary = group.primary()
            if primary != first:
                group.ask(primary, "SHARD", "HANDOVER", first)
            return primary == first

        wait_for("a handover", leads, 60)
        wait_for("the file to go", lambda: not list(server.directory.glob("data/incoming-copy*")))
        with server.client() as ours:
            check("LOADING" in ours.error("GET", "later"), "the earlier copy is served")


def follow_anew(server, source):
    with server.client() as c:
        check_equal(c("REPLICAOF", "NO", "ONE"), "OK")
    follow(server, source)


@pytest.mark.parametrize("config", ["conf/standalone.yaml", "conf/memory.yaml"])
def test_a_standby_keeps_its_data_when_its_source_has_lost_it(config):
    port, = free_ports(1)
    with Server() as standby:
        with Server(f"resp.port={port}", config=config) as source, source.client() as theirs, \
                standby.client() as ours:
            theirs.pipeline([("SET", f"k{i}", i) for i in range(KEYS)])
            follow(standby, source)
            wait_for("the copy", lambda: replication(ours)["master_link_status"] == "up")
            standby.stop()
        with Server(f"resp.port={port}", config=config) as source, source.client() as theirs:
            theirs("SET", "new", 1)
            standby.start()
            complains(standby, "has come back without most of its data")
            theirs.pipeline([("SET", f"new{i}", i) for i in range(2 * KEYS)])
            standby.stop()
            standby.start()
            complains(standby, "REPLICAOF NO ONE")
            takes_over_with(standby, KEYS)


def test_keys_that_have_expired_meanwhile_are_no_loss():
    with redis() as old, Server() as server, server.client() as ours:
        with Client(old.port) as theirs:
            theirs("CONFIG", "SET", "shutdown-timeout", 0)
            theirs("DEBUG", "SET-ACTIVE-EXPIRE", 0)
            follow(server, theirs)
            caught_up(server, theirs)
            theirs.pipeline([("SET", f"k{i}", i, "PX", 200) for i in range(KEYS)])
            caught_up(server, theirs)
        wait_for("their end", lambda: not ours("EXISTS", f"k{KEYS - 1}"))
        old.stop()
        old.start()
        with Client(old.port) as theirs:
            theirs("SET", "new", 1)
        wait_for("the new copy", lambda: holds(ours, 1))


def test_a_standby_takes_a_flush_that_it_has_missed():
    port, = free_ports(1)
    with Server(f"resp.port={port}") as source, Server() as standby:
        with source.client() as theirs, standby.client() as ours:
            theirs("SET", "k", 1)
            follow(standby, source)
            wait_for("the copy", lambda: replication(ours)["master_link_status"] == "up")
            standby.stop()
            theirs("FLUSHALL")
        source.stop()
        source.start()
        standby.start()
        with standby.client() as ours:
            wait_for("the empty copy", lambda: holds(ours, 0))


def test_what_an_empty_source_replaces_is_set_aside():
    with redis() as old, Server() as server, server.client() as ours, \
            tempfile.TemporaryDirectory() as home:
        with Client(old.port) as theirs:
            fill_and_follow(server, theirs)
        old.stop()
        old.start()
        complains(server, "has come back without most of its data")
        check_equal(ours("DBSIZE"), KEYS)
        follow_anew(server, old)
        wait_for("the empty copy", lambda: holds(ours, 0))
        kept, = server.directory.glob("data/set-aside/*")
        check(kept.name in status(server)[1], status(server)[1])
        run(BINARY, "rescue", kept, f"{home}/data")
        with Server(directory=home) as rescued, rescued.client() as c:
            check_equal((c("DBSIZE"), c("ROLE")[0]), (KEYS, b"master"))


def test_a_source_that_keeps_crashing_does_not_displace_the_real_data():
    with redis() as old, Server() as server, server.client() as ours:
        follow(server, old)
        for keys in (1, KEYS, 2, 3, 4):
            with Client(old.port) as theirs:
                theirs("CONFIG", "SET", "shutdown-timeout", 0)
                theirs("MSET", *(word for i in range(keys) for word in (f"k{i}", i)))
            wait_for("the keys", lambda n=keys: holds(ours, n))
            old.stop()
            old.start()
            follow_anew(server, old)
            wait_for("the empty copy", lambda: holds(ours, 0))

        def counts():
            return [int(file.read_text())
                    for file in sorted(server.directory.glob("data/set-aside/*/complete"))]
        wait_for("the oldest, largest and newest to stay", lambda: counts() == [1, KEYS, 4])


def test_a_standby_finds_the_other_members():
    with Group(PATIENT) as group, Server() as standby:
        first = group.primary()
        group.ask(first, "SET", "k", 1)
        follow(standby, group.servers[first])
        with standby.client() as c:
            wait_for("the lag", lambda: replication(c)["master_lag_seconds"] == "0")
            wait_for("its log", lambda: info(c)["commit_seq"] == info(c)["last_seq"])
        standby.kill()
        group.kill(first)
        group.ask(group.primary(), "SET", "k", 2)
        standby.start()
        with standby.client() as c:
            wait_for("the write", lambda: c("GET", "k") == b"2")


def test_failing_back_sets_the_lost_writes_aside():
    with Server() as old, Server() as standby, old.client() as a, standby.client() as b, \
            tempfile.TemporaryDirectory() as home:
        a("SET", "both", 1)
        follow(standby, old)
        wait_for("the copy", lambda: replication(b)["master_link_status"] == "up")
        for port in (old.port, standby.port):
            check("use FAILOVER" in a.error("REPLICAOF", "127.0.0.1", port), "a circle")
        b("REPLICAOF", "NO", "ONE")
        a("SET", "lost", 1), b("SET", "new", 1)
        wait_for("the link to end", lambda: replication(a)["connected_slaves"] == "0")
        follow(old, standby)
        wait_for("the new data", lambda: a("MGET", "both", "lost", "new") == [b"1", None, b"1"])
        kept, = old.directory.glob("data/set-aside/*")
        run(BINARY, "rescue", kept, f"{home}/data")
        with Server(directory=home) as rescued, rescued.client() as c:
            check_equal(c("MGET", "both", "lost", "new"), [b"1", b"1", None])


def check_refuses_a_circle(server, client, port):
    client("REPLICAOF", "127.1", port)  # another name for 127.0.0.1
    complains(server, "it is this server, or one of its replicas")
    client("REPLICAOF", "NO", "ONE")
    check_equal(client("GET", "k"), b"1")
    check("copying a server" not in server.log(), server.log())


def test_a_server_takes_no_copy_of_its_own_data():
    with Server() as server, Server() as near, Server() as far, server.client() as c, \
            Redis("--repl-diskless-sync-delay", "0") as other:
        c("SET", "k", 1)
        check_refuses_a_circle(server, c, server.port)
        for replica, source in ((other, server), (near, server), (far, near)):
            with Client(replica.port) as theirs:
                theirs("REPLICAOF", "127.0.0.1", source.port)
                wait_for("the copy", lambda: replication(theirs)["master_link_status"] == "up")
                if replica is far:
                    wait_for("its lineage",
                             lambda: info(c)["run_id"] in replication(theirs)["source_lineage"])
            check_refuses_a_circle(server, c, replica.port)
        with near.client() as theirs:  # A Sentinel may demote a master whose replica seems linked.
            c("CLIENT", "SETNAME", "sentinel-1-cmd")
            c("REPLICAOF", "127.0.0.1", near.port)
            theirs("REPLICAOF", "NO", "ONE"), theirs("SET", "new", 1)
            wait_for("the new data", lambda: holds(c, 2))


def test_a_copy_that_overtakes_the_sign_of_a_circle_is_not_loaded():
    """The source sends its copy at once, and says only later that it has its data from here."""
    with Server() as server, server.client() as c, \
            socket.create_server(("127.0.0.1", 0)) as listener:
        c("SET", "k", 1)
        c("REPLICAOF", *listener.getsockname())
        with listener.accept()[0] as stream, listener.accept()[0] as watch:
            for answer in [b"+OK\r\n"] * 4 + [
                    b"+FULLRESYNC x 1\r\n$18\r\nREDIS0009\xff" + bytes(8)]:
                stream.recv(1000)
                stream.sendall(answer)
            wait_for("the copy", lambda: (server.directory / "data/incoming-copy").exists())
            fields = f"source_lineage:{info(c)['run_id']}\r\n"
            watch.sendall(f"${len(fields)}\r\n{fields}\r\n+PONG\r\n".encode())
            wait_for("the refusal", lambda: "one of its replicas" in server.log())
        takes_over_with(server, 1)


def test_a_group_takes_no_copy_from_its_own_member():
    with Group(PATIENT) as group:
        first = group.primary()
        with group.client(first) as c:
            c("SET", "k", 1)
            check_refuses_a_circle(group.servers[first], c, group.ports[first % 3 + 1])


def test_a_standby_moves_to_the_primary_for_a_planned_switch():
    with Group(PATIENT, gateway_ports=True) as group, Server() as standby, standby.client() as c, \
            Client(group.gateways[1], timeout=60) as gateway:
        first = group.primary()
        second = first % 3 + 1
        gateway("SELECT", 2), c("SELECT", 2)
        pushed = []

        def follows(node):
            pushed.append(b"%d" % len(pushed))
            gateway("RPUSH", "list", pushed[-1])
            return c("ROLE")[2:4] == [group.ports[node], b"connected"]
        follow(standby, group.servers[second])
        wait_for("the primary", lambda: follows(first))
        wait_for("a handover", lambda: group.ask(first, "SHARD", "HANDOVER", second))
        wait_for("the next primary", lambda: follows(second))
        with group.client(first) as member:
            check("needs the primary" in member.error("FAILOVER"), "a replica hands over")
        check_equal(gateway("FAILOVER"), "OK")
        wait_for("the switch", lambda: c("ROLE")[0] == b"master")
        check_equal(c("LRANGE", "list", 0, -1), pushed)
        check_equal(standby.log().count("copying a server"), 1)
        c("SET", "after", 1)
        wait_for("the group to follow", lambda: gateway("GET", "after") == b"1")


def test_a_standby_that_lacks_data_declines_a_failover():
    with Redis("--databases", "20", "--repl-diskless-sync-delay", "0") as old, \
            Client(old.port) as theirs, Server() as server, server.client() as ours:
        theirs("SELECT", 17)
        fill_and_follow(server, theirs)
        wait_for("the order", lambda: theirs("FAILOVER"))
        wait_for("its end", lambda: replication(theirs)["master_failover_state"] == "no-failover")
        check_equal((theirs("ROLE")[0], ours("ROLE")[0]), (b"master", b"slave"))


@contextlib.contextmanager
def pair(*settings):
    """The clients of a server and of its standby, which has these settings."""
    with Server() as first, first.client(timeout=60) as source, Server(*settings) as second, \
            second.client(timeout=60) as standby:
        follow(second, first)
        has_all(source, standby)
        standby.server = second
        yield source, standby


def fill_a_queue(source, standby):
    """The queue q gets 2,400 jobs, which are 24 MB."""
    for _ in range(24):
        source("RPUSH", "q", *(random.randbytes(10_000) for _ in range(100)))
    wait_for("the jobs", lambda: standby("LLEN", "q") == 2400, 60)


def test_a_rename_that_cannot_be_logged_waits_for_a_copy_of_the_standby():
    with pair("memory.limit=16mb") as (source, standby):
        fill_a_queue(source, standby)
        with Client(standby.port) as stopped:
            stopped("REPLCONF", "capa", "eof")
            stopped("PSYNC", "?", "-1")
            stopped.file.read(100_000)
            source.pipeline([("RENAME", "q", "work"), ("SET", "last", 1)])
            wait_for("the transaction", lambda: b"multi=2" in standby("CLIENT", "LIST"))
            check_equal([standby("LLEN", "q"), standby("GET", "last")], [2400, None])
        has_all(source, standby)
        check_equal([standby("LLEN", "work"), standby("EXISTS", "q", "last")], [2400, 1])
        check("a command of the followed" not in standby.server.log(), "a command has failed")


def test_a_command_that_finds_no_memory_brings_a_new_copy():
    """The queue is larger than the standby's limit, so COPY fails there."""
    with redis() as first, Client(first.port, timeout=60) as source, \
            Server("memory.limit=16mb") as second, second.client(timeout=60) as standby:
        follow(second, first)
        fill_a_queue(source, standby)
        source("CONFIG", "SET", "requirepass", "keeps the new copy away")
        source.pipeline([("MULTI",), ("COPY", "q", "work"), ("DEL", "q"), ("EXEC",)])
        wait_for("the failure", lambda: "more of one value at once" in second.log())
        wait_for("its entry", lambda: info(standby)["commit_seq"] == info(standby)["last_seq"])
        check_equal(standby("LLEN", "q"), 2400)
        second.kill()
        source("CONFIG", "SET", "requirepass", "")
        second.start()
        with second.client(timeout=60) as again:
            wait_for("the new copy", lambda: again("LLEN", "work") == 2400 and
                     replication(again)["master_link_status"] == "up", 60)
            check_equal(again("EXISTS", "q"), 0)
            check("is missing" not in again("INFO", "health").decode(), "a failure still counts")


def test_a_standby_that_keeps_lacking_memory_spares_its_source():
    with redis() as first, Client(first.port, timeout=60) as source, \
            Server("memory.limit=16mb") as second, second.client(timeout=60) as standby:
        def has(key):
            with contextlib.suppress(ReplyError):  # It may be loading.
                return standby("EXISTS", key) and replication(standby)["master_link_status"] == "up"
            return False

        follow(second, first)
        fill_a_queue(source, standby)
        source.pipeline([("MULTI",), ("COPY", "q", "work"), ("DEL", "q"), ("EXEC",)])
        wait_for("the new copy", lambda: has("work"), 60)
        source("COPY", "work", "again")
        complains(second, "have failed here 2 times for lack of memory")
        wait_for("some of the wait", lambda: re.search(rb"in 2[0-6] s", standby("INFO", "health")))
        check_equal(int(info(source)["sync_full"]), 2)
        standby("CONFIG", "SET", "maxmemory", "256mb")
        wait_for("the third copy", lambda: has("again"), 60)
        wait_for("the lag to be measured again", lambda: status(second)[0] == 0)


def test_changes_of_indexes_leave_a_standby_fit_for_a_failover():
    with pair() as (source, standby):
        for change in ("CREATE i SCHEMA t TAG", "CREATE j SCHEMA t TAG", "ALIASADD a i",
                       "ALTER i SCHEMA ADD n NUMERIC", "ALIASUPDATE a j", "DROPINDEX i"):
            source(*f"FT.{change}".split())
        has_all(source, standby)
        check_equal(standby("FT.INFO", "a")[:2], source("FT.INFO", "j")[:2])
        check("a command of the followed" not in standby.server.log(), "a command has failed")
        source("FAILOVER")
        wait_for("the switch", lambda: standby("ROLE")[0] == b"master")


def test_a_copy_ends_with_all_keys_at_one_moment():
    """The key b is in an early slot, so it is sent long before the copy ends."""
    with Server() as server, server.client(timeout=60) as c, server.client(timeout=60) as follower:
        c.pipeline([("SET", f"k{i}", random.randbytes(200_000)) for i in range(150)])
        c("SET", "b", "first")
        follower("REPLCONF", "capa", "eof", "capa", "whole")
        follower("PSYNC", "?", "-1")
        mark = follower.file.readline().strip().removeprefix(b"$EOF:")
        copy = bytearray()
        while b"\x01b\x05first" not in copy[-70000:]:
            copy += follower.file.read1(65536)
        c("SET", "b", "later")
        while not copy.endswith(mark):
            copy += follower.file.read1(1 << 20)
        check(Client.encode("SET", "b", "later") in copy[-200:], copy[-200:])


def test_a_copy_that_fails_says_why():
    with master_that_sends(b"REDIS0010") as port, Server() as server, server.client() as c:
        c("REPLICAOF", "127.0.0.1", port)
        complains(server, "closed the connection before its copy was whole")


def test_status_names_the_source_and_what_is_missing():
    with Redis("--databases", "20", "--repl-diskless-sync-delay", "0") as old, \
            Client(old.port) as theirs, Server() as server, server.client() as ours:
        fill_and_follow(server, theirs)
        wait_for("the lag", lambda: replication(ours)["master_lag_seconds"] == "0")
        code, said = status(server)
        check(code == 0 and f"host 127.0.0.1, port {old.port}, link up, seconds behind" in said,
              said)
        check("users and settings are not replicated" in said, said)
        old.process.send_signal(signal.SIGSTOP)
        try:
            complains(server, "it has not answered for")
            check_equal(replication(ours)["master_link_status"], "up")
            check(int(replication(ours)["master_lag_seconds"]) > 0, "no lag")
        finally:
            old.process.send_signal(signal.SIGCONT)
        theirs.pipeline([("SELECT", 17), ("SET", "k", 1)])
        complains(server, "commands that failed: 2")


def test_one_node_of_a_cluster_is_named_as_such():
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(Cluster(PATIENT, coordinators=1, storage=2, shards=2,
                                              replicas=1))
        node = stack.enter_context(Redis("--cluster-enabled", "yes", "--cluster-port",
                                         free_ports(1)[0], "--repl-diskless-sync-delay", "0"))
        stack.enter_context(Client(node.port))("CLUSTER", "ADDSLOTSRANGE", 0, 8191)
        server = stack.enter_context(Server())
        for source in (node, cluster.servers[cluster.whole()]):
            follow(server, source)
            complains(server, f"{source.port} is one node of a cluster")


def test_cut_over_names_the_users_and_settings_that_are_missing():
    with redis() as old, Client(old.port) as theirs, Group(PATIENT) as group:
        theirs("ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+@read", "+set")
        theirs("CONFIG", "SET", "maxmemory", "1gb", "maxmemory-policy", "allkeys-lru",
               "notify-keyspace-events", "Ex")
        server = group.servers[group.primary()]
        follow(server, old)
        caught_up(server, theirs)
        said = refusal("cut-over", "--port", server.port)
        check_equal(theirs("SET", "k", 1), "OK")
        for line in said.splitlines():
            if line.endswith(" needs:"):
                port = int(line.split()[0].split(":")[1])
            elif line.startswith("  "):
                with Client(port) as c:
                    check_equal(c(*line.split()), "OK")
        run(BINARY, "cut-over", "--port", server.port)
        check(refuses_writes(old), "two take writes")
        for node in group.servers:
            with group.client(node) as c:
                for name in ("maxmemory", "maxmemory-policy", "notify-keyspace-events"):
                    check_equal(c("CONFIG", "GET", name), theirs("CONFIG", "GET", name))
                check_equal(c("AUTH", "app", "secret"), "OK")


def test_the_advice_of_cut_over_takes_no_password_away(monkeypatch):
    monkeypatch.setenv("HOLDFAST_PASSWORD", "ours")
    with redis() as old, Client(old.port) as theirs, Server("resp.password=ours") as server, \
            server.client() as ours:
        ours("AUTH", "ours")
        ours("REPLICAOF", "127.0.0.1", old.port)
        wait_for("its copy", lambda: replication(ours)["master_link_status"] == "up")
        said = refusal("cut-over", "--port", server.port)
        check("needs a password only here" in said and "nopass" not in said, said)
        theirs("CONFIG", "SET", "requirepass", "theirs")
        monkeypatch.setenv("REDISCLI_AUTH", "theirs")
        said = refusal("cut-over", "--port", server.port)
        advice, = [line for line in said.splitlines() if line.startswith("  ")]
        ours(*advice.split())
        run(BINARY, "cut-over", "--port", server.port)
        check_equal((ours("AUTH", "theirs"), ours("AUTH", "ours")), ("OK", "OK"))


def test_cut_over_names_a_source_that_wants_tls():
    port, = free_ports(1)
    with authority() as ca, Server(*ca.options(), "tls.replication=yes") as server, \
            server.client() as ours, \
            Redis("--tls-port", port, "--tls-cert-file", ca.file("server"), "--tls-key-file",
                  ca.key("server"), "--tls-ca-cert-file", ca.file("ca"),
                  "--repl-diskless-sync-delay", 0):
        ours("REPLICAOF", "127.0.0.1", port)
        wait_for("its copy", lambda: replication(ours)["master_link_status"] == "up")
        said = refusal("cut-over", "--port", server.port)
        check(f"127.0.0.1:{port}" in said and "--source-tls" in said, said)


def test_compare_finds_the_source_behind_a_gateway():
    with redis() as old, Client(old.port) as theirs, Group(PATIENT, gateway_ports=True) as group:
        theirs("SET", "k", 1)
        server = group.servers[group.primary()]
        follow(server, old)
        caught_up(server, theirs)
        said = run(BINARY, "compare", "--port", group.gateways[group.primary()])
        check("1 keys are equal" in said, said)


def test_a_copied_key_may_be_larger_than_the_query_buffer():
    limit = "resp.query_buffer_bytes=1mb"
    with Server(limit) as source, Server(limit) as standby, source.client() as theirs:
        for _ in range(30):
            theirs("RPUSH", "list", *(random.randbytes(1000) for _ in range(100)))
        follow(standby, source)
        with standby.client() as ours:
            wait_for("the first copy", lambda: holds(ours, 1))
            theirs("COPY", "list", "other")
            wait_for("the copied key", lambda: holds(ours, 2), 20)
            check(b"query_buffer_limit_disconnections:0" in ours("INFO"), "the link was closed")


if __name__ == "__main__":
    main(globals())

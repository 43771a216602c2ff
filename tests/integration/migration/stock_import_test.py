"""`holdfast import` from servers that have no setting beyond addresses, directories, passwords and
their mode. The commands come from docs/MIGRATING.md, with other addresses."""
import contextlib
import re
import shlex
import signal
import subprocess

import pytest

from fixtures.backups import holdfast
from fixtures.certificates import authority
from fixtures.cluster import PATIENT, Cluster
from fixtures.harness import (BINARY, ROOT, Server, check, check_equal, free_ports, main, run,
                              wait_for)
from fixtures.importing import (FOLLOWS, KEYS, Import, StockRedis, StockServer, catches_up,
                                contents, differences, fill, imported, url_of, writing)
from fixtures.partners import KVROCKS, PARTNERS

MANUAL = (ROOT / "docs/MIGRATING.md").read_text()


def printed(pattern, source=""):
    """The source and the options of the manual's first import that matches."""
    line = re.search(f"^holdfast import ({pattern})$", MANUAL, re.M)[1]
    return shlex.split(re.sub(r"[\w.]+:6379", source, line))


def main_line(source, scheme="redis"):
    """The manual's import with --follow, without its target, which must be a gateway."""
    url, *flags = printed("rediss://.*", source)
    check_equal(flags[-4:], ["--host", "10.0.0.1", "--port", "6379"])
    return [url.replace("rediss", scheme), *flags[:-4]]


def import_under_writes(command, target_port, ports, env=None, is_followed=True):
    fill(*ports)
    with contextlib.ExitStack() as stack:
        with writing(ports, KEYS):
            tool = stack.enter_context(Import(command[0], target_port, *command[1:], env=env))
            tool.says(FOLLOWS if "--follow" in command else "waiting until nothing is written")
        if is_followed:
            catches_up(target_port, *ports)
        said = tool.finish() if "--follow" in command else tool.ends()
    check("the import is complete" in said and "starting over" not in said, said)
    check_equal(differences(target_port, *ports), [])
    return said


def tls_options(ca, port):
    """The certificate has only the name localhost."""
    return ("--tls-port", port, "--tls-cert-file", ca.file("localhost"), "--tls-key-file",
            ca.key("localhost"), "--tls-ca-cert-file", ca.file("ca"), "--tls-auth-clients", "no")


@contextlib.contextmanager
def stock_cluster(options=((), (), ())):
    with contextlib.ExitStack() as stack:
        buses = free_ports(3)
        nodes = [stack.enter_context(StockRedis("--cluster-enabled", "yes", "--cluster-port", bus,
                                                *more)) for bus, more in zip(buses, options)]
        clients = [stack.enter_context(node.client()) for node in nodes]
        for c, slots in zip(clients, ((0, 5000), (5001, 10000), (10001, 16383))):
            c("CLUSTER", "ADDSLOTSRANGE", *slots)
            c("CLUSTER", "MEET", "127.0.0.1", nodes[0].port, buses[0])
        wait_for("the cluster", lambda: all(b"state:ok" in c("CLUSTER", "INFO") for c in clients))
        yield nodes


def add_mover(redis):
    """This user has only the rights that the manual lists."""
    with redis.client() as c:
        c("ACL", "SETUSER", "mover", "on", ">secret", "~*", "+@read", "+info", "+select",
          "+function|list", "+replconf", "+psync", "+cluster|slots", "+cluster|nodes", "+asking")


@pytest.mark.parametrize("partner", [None, *PARTNERS], ids=lambda one: str(one or "debian"))
def test_a_server(partner):
    with StockRedis(program=partner.program() if partner else "redis-server") as redis, \
            (Server if partner else StockServer)() as server, redis.client() as c, \
            server.client() as ours:
        command = printed("redis://.*", f"127.0.0.1:{redis.port}")
        said = import_under_writes(command, server.port, [redis.port])
        check("replicating" in said and "repl-diskless-sync-delay" in said, said)
        ours("FLUSHALL")
        add_mover(redis)
        import_under_writes(main_line(f"127.0.0.1:{redis.port}"), server.port, [redis.port],
                            {"REDISCLI_AUTH": "secret"})
        wait_for("a save, which Redis refuses during its own", lambda: c("SAVE"))
        ours("FLUSHALL")
        run(BINARY, "import", *printed("dump.rdb.*"), "--port", server.port,
            cwd=redis.directory.name)
        check_equal(differences(server.port, redis.port), [])


@pytest.mark.parametrize("partner", PARTNERS, ids=str)
def test_a_server_whose_fields_keep_expiring(partner):
    with StockRedis(program=partner.program()) as redis, Server() as server, \
            redis.client() as c, server.client() as ours:
        c.pipeline([("HSETEX", key, "PX", 20 * i, "FIELDS", 1, i, "x")
                    for i in range(1, 6000) for key in ("sessions", f"short{i // 10}")])
        imported(url_of(redis), server.port)
        compare = ("compare", f"127.0.0.1:{redis.port}", "--port", server.port)
        holdfast(*compare)
        for side in (c, ours):
            side("HSETEX", "sessions", "EX", 1000, "FIELDS", 1, "lasting", "x")
            holdfast(*compare, status=1)
            side("HDEL", "sessions", "lasting")


def test_a_cluster_into_a_cluster():
    with stock_cluster() as nodes, \
            Cluster(PATIENT, coordinators=1, storage=2, shards=2, replicas=1, gateways=1) as ours:
        ours.whole()
        for node in nodes:
            add_mover(node)
        import_under_writes(main_line(f"127.0.0.1:{nodes[0].port}"), ours.ports["g1"],
                            [node.port for node in nodes], {"REDISCLI_AUTH": "secret"})


def test_a_cluster_whose_certificate_lacks_the_addresses_that_it_announces():
    ports = free_ports(3)
    with authority() as ca, Server() as server, contextlib.ExitStack() as stack:
        ca.sign("localhost", address=None).sign("server", address=None, host="elsewhere")
        nodes = stack.enter_context(stock_cluster(
            [(*tls_options(ca, port), "--tls-cluster", "yes") for port in ports]))
        for node in nodes:
            add_mover(node)
        env = {"REDISCLI_AUTH": "secret", "SSL_CERT_FILE": str(ca.file("ca"))}
        command = main_line(f"localhost:{ports[0]}", "rediss")
        import_under_writes(command, server.port, [node.port for node in nodes], env)
        holdfast("compare", f"localhost:{ports[0]}", "--port", server.port, "--source-cacert",
                 ca.file("ca"))
        with nodes[1].client() as c:
            c("CONFIG", "SET", "tls-cert-file", str(ca.file("server")), "tls-key-file",
              str(ca.key("server")))
        said = imported(command[0], server.port, "--exact", code=69, env=env)
        check("certificate is not accepted" in said, said)


def test_a_master_behind_sentinels():
    with StockRedis() as master, StockRedis("--replicaof", "127.0.0.1", master.port), \
            Server() as server, contextlib.ExitStack() as stack:
        for _ in range(3):
            sentinel = stack.enter_context(StockRedis("--sentinel"))
            with sentinel.client() as s:
                s("SENTINEL", "MONITOR", "mymaster", "127.0.0.1", master.port, 2)
        import_under_writes(printed("redis://.*", f"127.0.0.1:{sentinel.port}"), server.port,
                            [master.port])


@contextlib.contextmanager
def watching(master, replicas, program="redis-server"):
    """A Sentinel that knows so many replicas of this master, and a client of it."""
    with master.client() as c:
        wait_for("the replicas", lambda: c("INFO").count(b"state=online") >= replicas, 60)
    with StockRedis("--sentinel", program=program) as sentinel, sentinel.client() as s:
        s("SENTINEL", "MONITOR", "shop", "127.0.0.1", master.port, 1)
        wait_for("their IDs",
                 lambda: sum(bool(one[b"runid"]) for one in replicas_at(s)) >= replicas)
        yield sentinel, s


def replicas_at(s):
    return [dict(zip(one[::2], one[1::2])) for one in s("SENTINEL", "REPLICAS", "shop")]


def test_writes_to_a_new_master_whose_replicas_have_yet_to_follow_it():
    with StockRedis() as master, StockRedis("--replicaof", "127.0.0.1", master.port) as heir, \
            StockRedis("--replicaof", "127.0.0.1", master.port, "--replica-priority", 0), \
            Server() as server, heir.client() as c, watching(master, 2) as (sentinel, s), \
            Import(url_of(sentinel), server.port, "--follow") as tool:
        tool.says(FOLLOWS)
        c("ACL", "SETUSER", "default", "-psync", "-sync")  # This keeps the failover from ending.
        wait_for("a failover", lambda: s("SENTINEL", "FAILOVER", "shop"))
        wait_for("the new master", lambda: int(
            s("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "shop")[1]) == heir.port, 60)
        with heir.client() as promoted:
            promoted("SET", "after", 1)
            tool.process.send_signal(signal.SIGINT)
            tool.says("has not finished its failover")
            promoted("ACL", "SETUSER", "default", "+@all")
        tool.ends()
        check_equal(sorted(contents(server.port)), [(0, b"after")])
        holdfast("compare", f"127.0.0.1:{sentinel.port}", "--port", server.port)


@pytest.mark.parametrize("partner", [None, *PARTNERS], ids=lambda one: str(one or "debian"))
def test_a_server_hides_the_import_from_its_sentinel(partner):
    program = partner.program() if partner else "redis-server"
    with StockRedis(program=program) as master, Server() as server, \
            StockRedis("--replicaof", "127.0.0.1", master.port, program=program) as replica, \
            Import(url_of(master), server.port, "--follow") as tool:
        tool.says(FOLLOWS)
        with master.client() as c:
            wait_for("both replicas", lambda: c("INFO").count(b"state=online") == 2, 60)
        with watching(master, 1, program) as (_, s):
            check_equal([int(one[b"port"]) for one in replicas_at(s)], [replica.port])


def test_holdfast_hides_the_import_from_its_sentinel():
    with Server() as master, Server() as server, \
            StockRedis("--replicaof", "127.0.0.1", master.port) as replica, \
            Import(url_of(master), server.port, "--follow") as tool:
        tool.says(FOLLOWS)
        with master.client() as c:
            wait_for("both replicas", lambda: c("INFO").count(b"state=online") == 2, 60)
        with watching(master, 1) as (_, s):
            check_equal([int(one[b"port"]) for one in replicas_at(s)], [replica.port])


def test_no_cut_over_during_a_failover():
    with StockRedis() as master, StockRedis("--replicaof", "127.0.0.1", master.port) as heir, \
            Server() as server, server.client() as ours, heir.client() as c:
        ours("REPLICAOF", "127.0.0.1", master.port)
        ours("CONFIG", "SET", "replica-priority", 200)
        with watching(master, 2) as (_, s):
            c("ACL", "SETUSER", "default", "-slaveof")  # This keeps the failover from ending.
            wait_for("a failover", lambda: s("SENTINEL", "FAILOVER", "shop"))
            said = holdfast("cut-over", "--port", server.port, "--accept", status=69)
            check("is replacing the source" in said, said)


@pytest.mark.parametrize("flags", [(), ("--follow", "--trust-events")], ids=["once", "trusting"])
def test_a_scanned_server_whose_events_are_off(flags):
    with StockRedis() as redis, StockServer() as server:
        said = import_under_writes([url_of(redis), "--scan", *flags], server.port, [redis.port],
                                   is_followed=False)
        check("comparing all keys" in said, said)


class Kvrocks(StockRedis):
    def command(self):
        return [KVROCKS.program("kvrocks"), "--port", str(self.port), "--dir", self.directory.name]


def test_kvrocks_counts_no_keys_and_ignores_select():
    with Kvrocks() as source, Server() as server, source.client() as c, \
            server.client() as ours:
        c.pipeline([("SELECT", 1), ("MSET", "a", 1, "b", 2)])
        for path, db in (("/1", 1), ("", 0)):
            ours("FLUSHALL")
            imported(url_of(source) + path, server.port)
            check_equal(sorted(contents(server.port)), [(db, b"a"), (db, b"b")])
        holdfast("compare", f"127.0.0.1:{source.port}", "--port", server.port)


def test_kvrocks_cannot_dump_all_values():
    with Kvrocks() as source, Server() as server, source.client() as c, \
            server.client() as ours:
        c.pipeline([("BF.ADD", "filter", "x"), ("XADD", "s", "1-1", "f", 1), ("SET", "k", 1)])
        said = imported(url_of(source), server.port, code=1)
        check('db0 "filter": the source cannot DUMP it' in said and "1 of 3" in said, said)
        check_equal(ours("XRANGE", "s", "-", "+"), [[b"1-1", [b"f", b"1"]]])


def test_waits_for_a_snapshot_or_a_pipe_have_a_reason_and_a_deadline():
    with StockRedis() as redis, Server() as server:
        said = imported(url_of(redis), server.port, "--timeout", 1, code=69)
        check("gave up waiting for the snapshot" in said, said)
    with subprocess.Popen([BINARY, "import", "-", "--check", "--timeout", "1"], text=True,
                          stdin=subprocess.PIPE, stderr=subprocess.PIPE) as tool:
        check("gave up waiting for more input" in tool.stderr.read(), "no reason")
        check_equal(tool.wait(), 69)


if __name__ == "__main__":
    main(globals())

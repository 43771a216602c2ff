"""Through a gateway a client gets what a server would answer: at a group's gateway.port, in front
of one Redis, and in front of a cluster."""
import contextlib
import functools
import importlib
import json
import os
import subprocess

from fixtures import chance, differential
from fixtures.cluster import STEADY, Cluster
from fixtures.group import Group
from fixtures.harness import (BINARY, Client, Server, check, check_equal, free_ports, info, main,
                              run, wait_for)
from fixtures.own_users import empty_acl_file, load_user
from fixtures.reference import Redis, raw_reply

GATEWAY = "conf/cluster/gateway.yaml"
COMMANDS = int(os.environ.get("HOLDFAST_DIFFERENTIAL_COMMANDS", "150"))  # of each family
KEYS = ["a", "b", "c"]  # one in each third of the slots
running = contextlib.ExitStack()


def teardown_module():
    running.close()


@functools.cache
def cluster():
    made = running.enter_context(
        Cluster(STEADY, empty_acl_file(), coordinators=1, gateways=1, shards=3, replicas=1))
    made.whole()
    for node in made.storage():
        with made.client(node) as c:
            load_user(c, "web", "on >pw ~a* +@all -@admin")
            load_user(c, "guest", "on nopass ~a* +get")
    return made


def client(protocol=2):
    c = cluster().client("g1", timeout=20)
    c("HELLO", protocol)
    return c


def test_hello_logs_in_as_a_user():
    with client() as c:
        check("WRONGPASS" in c.error("HELLO", 3, "AUTH", "web", "no", "SETNAME", "x"), "refused")
        check_equal([c("CLIENT", "GETNAME"), c("HGETALL", "none")], [None, []], "nothing changed")
        hello, name, allowed, denied = c.pipeline([
            ("HELLO", 3, "AUTH", "web", "pw", "SETNAME", "x"), ("CLIENT", "GETNAME"),
            ("HGETALL", "absent"), ("GET", "b")])
        check_equal([hello["proto"], name, allowed, str(denied)[:6]], [3, b"x", {}, "NOPERM"])
        for command in (["MONITOR"], ["ACL", "LIST"], ["LATENCY", "HISTOGRAM"]):
            check("NOPERM" in c.error(*command), command)


def test_a_user_without_a_password_has_only_its_own_rights():
    for protocol in (2, 3):
        with client(protocol) as c:
            c("AUTH", "guest", "")
            check("NOPERM" in c.error("SET", "a", 1), "guest may only read")


def test_gateway_port_does_not_use_the_port_that_its_server_has_left():
    old, new, port = free_ports(3)
    with Server(f"resp.port={old}", f"gateway.port={port}") as server, server.client() as direct:
        direct("CONFIG", "SET", "port", new)
        with Server(f"resp.port={old}") as other, other.client() as theirs, Client(port) as c:
            c("SET", "a", "1")
            check_equal([direct("GET", "a"), theirs("GET", "a")], [b"1", None])


def test_gateway_port_reports_the_current_port_of_its_server():
    new, port, peer = free_ports(3)
    with Server(f"gateway.port={port}") as server, server.client() as direct, Client(port) as c:
        direct("CONFIG", "SET", "port", new)
        check_equal(info(c)["gateway_node0"].split(",")[0], f"address=127.0.0.1:{new}")
        direct("CONFIG", "SET", "cluster.node", 1, "cluster.members", f"1=127.0.0.1:{peer}/{new}",
               "cluster.replication", "raft")
        check_equal(info(c)["gateway_node0"].split(",")[0], f"address=127.0.0.1:{new}")


def test_status_at_the_gateway_port_of_a_single_server_connects_nowhere_else():
    port, = free_ports(1)
    with Server(f"gateway.port={port}") as server, server.client() as direct, Client(port) as c:
        def accepted_by_the_node():
            return int(info(direct)["total_connections_received"]) - of_gateway()

        def of_gateway():
            return int(info(c)["total_connections_received"])

        of_gateway()  # This makes the gateway's link.
        before, accepted = info(direct), accepted_by_the_node()
        told = json.loads(run(BINARY, "status", "--json", "--port", port))
        check_equal(accepted_by_the_node(), accepted)
        check_equal(told["upgrade"]["nodes"][0]["store_format"], int(before["store_format"]))


def test_status_at_a_gateway_whose_server_is_down_gives_a_verdict():
    with Server() as server, \
            Server("mode=gateway", f"gateway.seeds=127.0.0.1:{server.port}") as gateway:
        with gateway.client() as c:
            c("SET", "k", 1)
        server.kill()
        done = subprocess.run([BINARY, "status", "--json", "--port", str(gateway.port)],
                              capture_output=True, text=True, timeout=60, check=False)
        check_equal(done.returncode, 1, done.stdout + done.stderr)
        check(json.loads(done.stdout)["problems"], done.stdout)


def test_clients_of_a_gateway_port_go_on_while_its_server_changes_ports():
    port, *moves = free_ports(6)
    with Server(f"gateway.port={port}") as server, server.client() as direct, Client(port) as c, \
            Client(port) as worker, Client(port) as subscriber:
        subscriber("SUBSCRIBE", "news")
        for new in moves:
            worker.send_raw(worker.encode("BLPOP", "jobs", 0))
            c.send_raw(c.encode("INCR", new) * 3000)
            direct("CONFIG", "SET", "port", new)
            check_equal([c.read() for _ in range(3000)], list(range(1, 3001)))
            c("RPUSH", "jobs", new)
            check_equal(worker.read(), [b"jobs", b"%d" % new])
            c("PUBLISH", "news", new)
            check_equal(subscriber.read(), [b"message", b"news", b"%d" % new])


def test_own_connections_of_a_gateway_port_use_the_servers_password():
    port, = free_ports(1)
    with Server(f"gateway.port={port}", "resp.password=pw"), Client(port) as c:
        c("AUTH", "pw")
        check_equal(c("BLPOP", "none", 0.01), None)
        check_equal(c("SUBSCRIBE", "news"), [b"subscribe", b"news", 1])


def is_one_server(port):
    with Client(port) as c, Client(port) as other:
        c("SELECT", 1)
        check("out of range" in c.error("SELECT", 99), "SELECT 99")
        check(b" db=1 " in c("CLIENT", "INFO"), "CLIENT INFO")
        check_equal(c.pipeline([("WATCH", *KEYS), ["MULTI"], ("SET", "a", 1), ("RPUSH", "b", "x"),
                                ["DBSIZE"], ["EXEC"]])[-1], ["OK", 1, 2])
        check_equal(c("BRPOP", "c", "b", 0), [b"b", b"x"])
        check_equal(c("EVAL", "return redis.call('GET', KEYS[1])", 3, *KEYS), b"1")
        check_equal([other("GET", "a"), c("MOVE", "a", 0), other("GET", "a")], [None, 1, b"1"])
        for changed in (False, True):  # a watch outlasts SELECT
            c.pipeline([("SELECT", 0), ("WATCH", "a"), ("SELECT", 2)])
            other("SET", "a" if changed else "c", 1)
            check_equal(c.pipeline([["MULTI"], ("INCR", "a"), ["EXEC"]])[-1],
                        None if changed else [1])
        check_equal([c("RESET"), c("DBSIZE")], ["RESET", 2])
        check_equal([info(c)["cluster_enabled"], info(c)["redis_mode"]], ["0", "standalone"])
        check("cluster support disabled" in c.error("CLUSTER", "SLOTS"), "CLUSTER SLOTS")
        c("FLUSHALL")


def test_one_redis_behind_a_gateway():
    with Redis() as redis, Server(f"gateway.seeds=127.0.0.1:{redis.port}", config=GATEWAY) as g:
        is_one_server(g.port)


def test_commands_wait_until_the_gateway_knows_what_is_behind_it():
    port, = free_ports(1)
    with Server(f"gateway.seeds=127.0.0.1:{port}", config=GATEWAY) as g, g.client() as c:
        c.send_raw(b"PING\r\nSELECT 1\r\nSUNION a b\r\n")
        check_equal(c.read(), "PONG")
        with Server(f"resp.port={port}"):
            check_equal([c.read(), c.read()], ["OK", []])


def test_a_group_is_one_server_through_a_failover():
    with Group(gateway_ports=True) as group:
        primary = group.primary()
        port = group.gateways[primary % 3 + 1]
        is_one_server(port)
        same_answers(port)
        with Client(port) as c, Client(port) as worker:
            c("SELECT", 3)
            c("FLUSHDB")
            worker("SELECT", 3)
            worker.send("BRPOP", "high", "low", 0)
            step = [["MULTI"], ("INCR", "a"), ("INCR", "b"), ["EXEC"], ("MSET", "x", 1, "y", 1),
                    ("DEL", "x", "y"), ("EVAL", "return redis.call('INCR', 'c')", 0)]
            for n in range(1, 21):
                c.send_raw(b"".join(Client.encode(*command) for command in step))
                if n == 10:
                    group.servers[primary].kill()
                check_equal([c.read() for _ in step],
                            ["OK", "QUEUED", "QUEUED", [n, n], "OK", 2, n])
            c("LPUSH", "low", "job")
            check_equal(worker.read(), [b"low", b"job"])


def test_a_script_cannot_mistake_one_node_for_the_cluster():
    with client() as c:
        c("MSET", "a", 1, "b", 2, "c", 3)
        counts = "return {redis.call('dbsize'), #redis.call('keys', '*')}"
        for keys in ([0], [1, "a"]):
            for flush in "FLUSHALL", "FLUSHDB":
                with client() as fresh:
                    fresh("AUTH", "web", "pw")  # its connection to the node is new
                    error = fresh.error("EVAL", "return redis.call(ARGV[1])", *keys, flush)
                    check("command of its own" in error, error)
                    check_equal(fresh("EVAL", counts, *keys), [c("DBSIZE")] * 2)
        check_equal(c("EXISTS", *KEYS), 3)
    check(cluster().ask("s1", "EVAL", "return redis.call('DBSIZE')", 0) > 0, "its own keys")


def test_cluster_clients_are_told_which_commands_have_movable_keys():
    with client(3) as c:
        for name, _, flags, first, *_, specs, _ in c("COMMAND"):
            check(first > 0 or not specs or "movablekeys" in flags, name)


def test_a_transaction_says_why_a_command_was_refused():
    def codes(answers):
        return [str(answer).split()[0] for answer in answers]

    commands = [["MULTI"], ("SET", "a", 1), ("SET", "{a}", 1), ("GET", "a"), ["EXEC"]]
    with client() as c:
        c("AUTH", "web", "pw")
        wanted = ["OK", "QUEUED", "NOPERM", "QUEUED", "EXECABORT"]
        check_equal(codes(c.pipeline(commands)), wanted)
        check_equal(codes(c.pipeline([command])[0] for command in commands), wanted)
    port, = free_ports(1)
    with Server(f"gateway.port={port}") as server, server.client() as direct, Client(port) as c:
        direct("CONFIG", "SET", "maxmemory", 1)
        wanted = [str(answer) for answer in direct.pipeline(commands)]
        check_equal(codes(wanted)[1], "OOM")
        check_equal([str(answer) for answer in c.pipeline(commands)], wanted)
        c.pipeline(commands[:2])
        check("because of: OOM" in c.error("EXEC"), "the reason comes with EXEC")


def test_caches_opt_in_and_out():
    for mode, word in (("OPTIN", "YES"), ("OPTOUT", "NO")):
        with client(3) as c, client() as writer:
            check("tracking mode" in c.error("CLIENT", "CACHING", word), "not yet")
            c("CLIENT", "TRACKING", "ON", mode)
            for tag in KEYS:
                one, queued, plain = (f"{{{tag}}}{mode}{n}".encode() for n in range(3))
                c.pipeline([("CLIENT", "CACHING", word), ("GET", one), ("CLIENT", "CACHING", word),
                            ["MULTI"], ("PTTL", queued), ["EXEC"], ("GET", plain)])
                told = [one, queued] if mode == "OPTIN" else [plain]
                for key in sorted([one, queued, plain], key=told.__contains__):
                    writer("SET", key, 1)
                check_equal([c.read() for _ in told], [[b"invalidate", [key]] for key in told])


def test_questions_about_the_whole_cluster():
    with client(3) as c, client() as old, client() as web:
        c("MSET", "a", 1, "b", 2, "c", 3)
        check_equal([each["name"] for each in c("MODULE", "LIST")], [b"ReJSON", b"search", b"bf"])
        stats = c("MEMORY", "STATS")
        check_equal(stats["keys.count"], c("DBSIZE"))
        check(0 < stats["peak.percentage"] <= 100, stats)
        check_equal([name.decode() for name in old("MEMORY", "STATS")[::2]], list(stats))
        check_equal(c("LATENCY", "DOCTOR").count(b"# 127.0.0.1:"), 3)
        check("No samples" in c.error("LATENCY", "GRAPH", "none"), "LATENCY GRAPH")
        check(c("LATENCY", "HISTOGRAM", "mset")["mset"]["calls"] > 0, "LATENCY HISTOGRAM")
        check_equal(c("ACL", "LIST"), cluster().ask("s1", "ACL", "LIST"))
        check_equal(c("ACL", "LOG", "RESET"), "OK")
        web.pipeline([("AUTH", "web", "pw"), ("GET", "b"), ("GET", "c")])
        check_equal(sorted(entry["object"] for entry in c("ACL", "LOG")), [b"b", b"c"])


def test_monitor_shows_all_primaries():
    with client() as c, client() as monitor:
        check_equal(monitor("MONITOR"), "OK")
        for key in KEYS:
            c("SET", key, "seen")
            wait_for(key, lambda: monitor.read().endswith(f'"SET" "{key}" "seen"'))
        monitor.send("RESET")
        wait_for("RESET", lambda: monitor.read() == "RESET")
        c("SET", "a", "unseen")
        check_equal(monitor("PING"), "PONG")


def same_answers(port, impossible=()):
    """Sends random commands of every family to the port and to a server, except those that the
    port refuses with one of the `impossible` errors."""
    def ask(c, command):
        c.send(*differential.words(command))
        return raw_reply(c)

    with Server(config="conf/memory.yaml") as server, server.client() as direct, Client(port) as c:
        for seed, family in enumerate([*differential.FAMILIES, None]):
            module = family and importlib.import_module(f"generators.{family}")
            rng, chooser = chance.numbered(seed), differential.Chooser(seed)
            for each in (direct, c):
                each.pipeline([("HELLO", 2 + seed % 2), ["FLUSHALL"],
                               *getattr(module, "SETUP", [])])
            for _ in range(COMMANDS):
                command = module.commands(rng) if module else chooser.command()
                if command[0] == "DEBUG":
                    continue
                got = ask(c, command)
                if got.startswith(b"-") and any(error in got for error in impossible):
                    continue
                wanted = ask(direct, command)
                if module:
                    differ = differential.differs(module, command, wanted, got)
                else:
                    differ = (differential.comparable(command, wanted) !=
                              differential.comparable(command, got))
                check(not differ, f"{command}: {got[:200]} instead of {wanted[:200]}")


def test_a_cluster_answers_as_a_server():
    same_answers(cluster().ports["g1"], [b"SWAPDB is not"])


if __name__ == "__main__":
    main(globals())

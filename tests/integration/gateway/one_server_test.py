"""A group or a cluster is one server: what a client has set or loaded at one gateway holds at all
of them, through failovers, restarts and moves."""
import collections
import concurrent.futures
import contextlib
import hashlib
import pathlib
import shutil
import tempfile
import threading
import time

from fixtures.cluster import Cluster
from fixtures.doors import PATIENT, SECRET, ClusterDoors, GroupDoors, connect, doors_of
from fixtures.group import Group
from fixtures.harness import (BINARY, Client, Server, check, check_equal, free_ports, info, main,
                              run, wait_for)

LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"


@contextlib.contextmanager
def two_clients(doors):
    with connect(doors.ports["lone"]) as lone, connect(doors.ports["own"]) as own:
        yield lone, own


def transaction(client, *commands):
    return client.pipeline([["MULTI"], *commands, ["EXEC"]])[-1]


def wait_until_blocked(client, count=1):
    wait_for("blocked clients", lambda: int(info(client)["blocked_clients"]) == count)


# --- what holds in both shapes ---

def scripts_outlive_a_primary(doors):
    evaluated, loaded = "return redis.call('INCR', KEYS[1])", "return 'loaded'"
    with two_clients(doors) as (lone, own):
        check_equal(lone("EVAL", evaluated, 1, "n"), 1)
        shas = [hashlib.sha1(evaluated.encode()).hexdigest(), own("SCRIPT", "LOAD", loaded)]
        for turn in range(2):
            doors.kill_and_restart(turn)
        for client in lone, own:
            number = int(client("GET", "n"))
            check_equal(transaction(client, ["EVALSHA", shas[0], 1, "n"], ["EVALSHA", shas[1], 0]),
                        [number + 1, b"loaded"], "after a failover")
            check_equal(client("SCRIPT", "EXISTS", *shas, "0" * 40), [1, 1, 0])
        own("SCRIPT", "FLUSH")
        check(lone.error("EVALSHA", shas[0], 1, "n").startswith("NOSCRIPT"), "after SCRIPT FLUSH")


def a_transaction_takes_any_command(doors):
    with connect(doors.ports["lone"]) as c, connect(doors.ports["lone"]) as neighbour:
        c("FLUSHALL")
        sha = hashlib.sha1(b"return 7").hexdigest().encode()
        check_equal(
            transaction(c, ["CLIENT", "SETNAME", "me"], ["SET", "k", 1],
                        ["SCRIPT", "LOAD", "return 7"], ["EVALSHA", sha, 0], ["SELECT", 0],
                        ["DBSIZE"], ["ACL", "WHOAMI"]),
            ["OK", "OK", sha, 7, "OK", 1, b"default"])
        check_equal(transaction(c, ["SELECT", 3], ["SET", "k", 3], ["DBSIZE"]), ["OK", "OK", 1])
        check_equal((c("GET", "k"), neighbour("GET", "k")), (b"3", b"1"), "after SELECT")
        c.pipeline([["WATCH", "k"], ["HELLO", 3]])
        check_equal(transaction(c, ["INCR", "k"]), [4], "HELLO after WATCH")
        c.pipeline([["WATCH", "k"], ["INCR", "k"]])
        check_equal(transaction(c, ["CLIENT", "SETNAME", "other"], ["INCR", "k"]), None)
        check_equal(c("CLIENT", "GETNAME"), b"me", "after a transaction that did not run")
        check("before MULTI" in str(c.pipeline([["MULTI"], ["CLIENT", "TRACKING", "ON"],
                                                ["GET", "k"], ["DISCARD"]])[2]), "a read untracked")


def there_is_one_list_of_clients(doors):
    with two_clients(doors) as (lone, own), contextlib.ExitStack() as stack:
        many = [stack.enter_context(connect(port)) for port in [*doors.ports.values()] * 5]
        ids = [client("CLIENT", "ID") for client in many]
        check_equal(len(set(ids)), len(ids), "distinct ids")
        for client in lone, own:
            listed = client("CLIENT", "LIST")
            check(all(b"id=%d " % each in listed for each in ids), f"not all are in {listed}")
            wait_for("all clients in INFO", lambda: int(info(client)["connected_clients"]) == 12)
        check_equal(lone("CLIENT", "KILL", "ID", ids[1]), 1)
        check(many[1].at_end() and many[0]("PING") == "PONG", "CLIENT KILL closed another")

        for worker, worker_id in zip(many[2:4], ids[2:4]):
            for keys in ["empty"], ["a", "b", "c"]:
                worker.send("BLPOP", *keys, 0)
                wait_for("CLIENT UNBLOCK", lambda: own("CLIENT", "UNBLOCK", worker_id, "ERROR"))
                check(str(worker.read()).startswith("UNBLOCKED"), "the worker's reply")
            check_equal(own("CLIENT", "UNBLOCK", worker_id), 0)

        lone("CLIENT", "PAUSE", 600_000, "WRITE")
        many[0].send("SET", "paused", 1)
        check_equal(own("GET", "paused"), None)
        own("CLIENT", "UNPAUSE")
        check_equal(many[0].read(), "OK", "after CLIENT UNPAUSE at another gateway")

        many[4]("PSUBSCRIBE", "news.*")
        check_equal(own("PUBSUB", "NUMPAT"), 1)
        hits = int(info(own)["keyspace_hits"])
        lone("GET", "paused")
        check_equal(int(info(own)["keyspace_hits"]), hits + 1)
        check(int(info(lone)["used_memory_rss"]) > 0 and "aof_enabled" in info(lone), "INFO")


def invalidations_are_redirected(doors):
    for port in doors.ports.values():
        with connect(doors.ports["own"]) as reader, connect(port) as listener:
            reader("CLIENT", "TRACKING", "ON", "REDIRECT", listener("CLIENT", "ID"))
            listener("SUBSCRIBE", "__redis__:invalidate")
            reader("GET", "cached")
            reader("SET", "cached", 1)
            while (message := listener.read())[2] is None:  # the whole cache may go at any time
                pass
            check_equal(message, [b"message", b"__redis__:invalidate", [b"cached"]])
            check("does not exist" in reader.error("CLIENT", "TRACKING", "ON", "REDIRECT", 5), "")


def users_and_settings_are_shared(doors):
    with two_clients(doors) as (lone, own):
        lone("ACL", "SETUSER", "app", "on", ">old", "~app:*", "+@all", "-acl", "-config")
        own("CONFIG", "SET", "notify-keyspace-events", "Egx", "maxmemory-policy", "allkeys-lru")
        check_equal(lone("CONFIG", "GET", "maxmemory-policy")[1], b"allkeys-lru")
        with two_clients(doors) as apps:
            for app in apps:
                app("AUTH", "app", "old")
                check(app.error("SET", "other", 1).startswith("NOPERM"), "a key of another")
                check(app.error("SHARE", "ACL", "SETUSER", "app", "+acl").startswith("NOPERM"), "")
            own("ACL", "SETUSER", "app", "resetpass", ">new")
            doors.kill_and_restart(0)
            for app in apps:
                check_equal(app("SET", "app:1", 1), "OK", "with the old password's connection")
            with connect(doors.ports["lone"]) as listener:
                listener("SUBSCRIBE", "__keyevent@0__:del")
                own.pipeline([["SET", "gone", 1], ["DEL", "gone"]])
                check_equal(listener.read()[2], b"gone", "an event after a failover")
            with two_clients(doors) as later:
                for client in later:
                    check(client.error("AUTH", "app", "old").startswith("WRONGPASS"), "it holds")
            check_equal(lone("ACL", "DELUSER", "app", "nobody"), 1)
            check(all(app.at_end() for app in apps), "a deleted user is still connected")
            lone("ACL", "SETUSER", "brief", "on", "nopass", "+@all")
            check_equal(lone.pipeline([["AUTH", "brief", ""], ["ACL", "DELUSER", "brief"]]),
                        ["OK", 1])
            check(lone.at_end(), "a user who has deleted itself is still connected")
        check("its own" in own.error("CONFIG", "SET", "threads.network", 1), "a node's own setting")


def as_one_server(doors):
    for part in (a_transaction_takes_any_command, there_is_one_list_of_clients,
                 invalidations_are_redirected, scripts_outlive_a_primary,
                 users_and_settings_are_shared):
        print(part.__name__)
        part(doors)


def test_a_group():
    with doors_of(GroupDoors) as doors:
        as_one_server(doors)
        with connect(doors.ports["lone"]) as c:
            next_primary = doors.group.primary() % 3 + 1
            c("SHARD", "HANDOVER", next_primary)
            c("HELLO", 3)
            wait_for("the handover", lambda: c("SHARD", "INFO")["node"] == next_primary)


def test_a_cluster():
    """Only a gateway that knows the secret is sure to keep a client whose password has changed."""
    with doors_of(ClusterDoors, sets=[SECRET]) as doors:
        as_one_server(doors)
        with connect(doors.ports["own"]) as c:
            c("HELLO", 3)
            wait_for("a handover", lambda: c("SHARD", "INFO", 1)["node"] == 13 or
                     c("SHARD", "HANDOVER", 1, 13) is None)
            check_equal(c("NODE", "CAN-STOP", 11).keys(),
                        doors.cluster.admin("NODE", "CAN-STOP", 11).keys())
            check_equal(c("VOLUME", "CREATE", "disk", "16mb"), "OK")
            primaries = {doors.cluster.primary(shard) for shard in (1, 2, 3)}
            wait_for("all primaries", lambda: len(c("ENGINE", "INFO")) == len(primaries))


# --- users and settings through the life of a cluster ---

def holds_everywhere(cluster, when):
    def holds_at(name):
        with cluster.client(name, timeout=30) as c:
            check(c.error("PING").startswith("NOAUTH"), f"{name} lets anybody in")
            c("AUTH", "secret")
            c("AUTH", "app", "pw")
            if name[0] != "c":
                check_equal(c("CONFIG", "GET", "maxmemory-policy")[1], b"volatile-ttl", name)
            if name[0] == "g":
                check_equal([c("FCALL", "one", 1, key) for key in "abc"], [1, 1, 1], name)
        return True
    for name in cluster.coordinators() + cluster.storage() + cluster.gateways():
        wait_for(f"{when}: the shared state at {name}", lambda: holds_at(name))


class LockedCluster(Cluster):
    """Its tools log in once there is a password."""

    HELLO = ("HELLO", "3", "AUTH", "default", "secret")  # any password does while there is none


def test_users_and_settings_outlast_everything():
    with LockedCluster(*PATIENT, coordinators=1, gateways=1, shards=2,
                       gateway_ports=True) as cluster:
        cluster.whole()
        cluster.healthy()
        cluster.servers["s3"].kill()
        with connect(cluster.ports["g@s1"]) as c:
            c("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all")
            c("FUNCTION", "LOAD", LIBRARY)
            c("CONFIG", "SET", "maxmemory-policy", "volatile-ttl", "requirepass", "secret")
            for name in "c1", "s2", "g1":  # OK means that all who are connected have it
                with cluster.client(name) as other:
                    check(other.error("PING").startswith("NOAUTH"), f"{name} lets anybody in")
        cluster.servers["s3"].start()
        cluster.grow()
        holds_everywhere(cluster, "a node has returned, and one has joined")

        cluster.healthy()
        cluster.ask("g1", "SHARD", "MOVE", 2, 0, timeout=30)
        wait_for("the move", lambda: cluster.view(2)["slots"].startswith(b"0"))
        cluster.ask("g1", "ACL", "SETUSER", "late", "on", ">pw", timeout=30)

        for server in cluster.servers.values():
            server.kill()
        shutil.rmtree(cluster.directory / "c1" / "data")
        for server in cluster.servers.values():
            server.start()
        wait_for("VIEW RECOVER", lambda: cluster.ask("c1", "VIEW", "RECOVER"))
        holds_everywhere(cluster, "all have restarted, and the coordinator was recovered")
        check_equal(set(cluster.ask("g1", "ACL", "USERS")), {b"default", b"app", b"late"})

        cluster.ask("g1", "ACL", "SETUSER", "default", "off", "-@all", timeout=30)
        cluster.servers["g1"].kill()
        cluster.servers["g1"].sets.append("resp.shared_users=no")
        cluster.servers["g1"].start()
        wait_for("a way back in",
                 lambda: cluster.ask("g1", "ACL", "SETUSER", "default", "on", "+@all"))
        check_equal(cluster.ask("s1", "PING"), "PONG")


def test_a_gateway_without_the_password_gains_nothing_by_what_is_shared():
    ports = free_ports(2)
    with Server("resp.password=secret", f"gateway.port={ports[0]}") as server, \
            Client(ports[0]) as c:
        c("AUTH", "secret")
        c("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@read")
        with Server("mode=gateway", f"gateway.seeds=127.0.0.1:{server.port}",
                    "gateway.retry_ms=200") as lone, lone.client() as stranger:
            stranger.error("GET", "k")
            stranger.error("ACL", "SETUSER", "me", "on", ">pw", "+@all")
        check_equal(c("ACL", "USERS"), [b"app", b"default"])


def test_a_shared_password_holds_everywhere_is_reported_and_can_be_dropped():
    def accepted(port):
        with connect(port) as c:
            return [word for word in ("filed", "shared") if c.pipeline([("AUTH", word)]) == ["OK"]]

    with Cluster(*PATIENT, "resp.password=filed", "gateway.password=filed", coordinators=1,
                 storage=1, replicas=1, gateways=1, gateway_ports=True) as cluster:
        for change, word in ((("ACL", "SETUSER", "default", "resetpass", ">shared"), "shared"),
                             (("SHARE", "DROP", "requirepass"), "filed")):
            with connect(cluster.ports["g1"]) as c:
                c("AUTH", *accepted(cluster.ports["g1"]))
                c("SET", "k", word)
                c(*change)
            for name, port in cluster.ports.items():
                wait_for(name, lambda: accepted(port) == [word])
                with connect(port) as c:
                    c("AUTH", word)
                    check(name == "c1" or c("GET", "k") == word.encode(), name)
            status = run("env", f"HOLDFAST_PASSWORD={word}", BINARY, "status", "--port",
                         cluster.ports["c1"], expect=None)
            check_equal("SHARE DROP" in " ".join(status.split()), word == "shared", status)


def test_a_shared_password_is_not_dropped_for_none():
    with Cluster(*PATIENT, coordinators=1, storage=1, replicas=1, gateways=1) as cluster:
        cluster.whole()
        with connect(cluster.ports["g1"]) as c:
            c("SET", "k", 1)
            c("CONFIG", "SET", "requirepass", "word")
            check("without a password" in c.error("SHARE", "DROP", "requirepass"), "dropped")


def test_a_user_that_was_made_again_unseen_loses_its_clients():
    with Cluster(coordinators=1, gateways=1, relay=True, gateway_ports=True) as cluster:
        cluster.whole()
        cluster.hand_over("s1")
        with connect(cluster.ports["g1"]) as admin, connect(cluster.ports["s3"]) as at_node, \
                connect(cluster.ports["g@s3"]) as at_gateway, connect(cluster.ports["s3"]) as kept:
            for name in "app", "other":
                admin("ACL", "SETUSER", name, "on", ">old", "+ping")
            for client, name in (at_node, "app"), (at_gateway, "app"), (kept, "other"):
                wait_for("the user", lambda: client.pipeline([["AUTH", name, "old"]]) == ["OK"])
            cluster.relay("cut", cluster.id("s3"))
            wait_for("the link's end", lambda: "peer down" in cluster.servers["s3"].log(), 60)
            admin("ACL", "DELUSER", "app")
            admin("ACL", "SETUSER", "app", "on", ">new", "+@all")
            admin("ACL", "SETUSER", "other", ">second")
            cluster.relay("heal", cluster.id("s3"))
            check(at_node.at_end() and at_gateway.at_end(), "a client of the old user is there")
            check_equal(kept("PING"), "PONG")


def test_a_user_that_was_made_again_loses_its_clients_whatever_its_password():
    """The node cannot tell by the rules, as when it hears of them from a node that was away too."""
    with Cluster(coordinators=1, gateways=1, relay=True, gateway_ports=True) as cluster:
        cluster.whole()
        cluster.hand_over("s1")
        with connect(cluster.ports["g1"]) as admin, connect(cluster.ports["s3"]) as at_node, \
                connect(cluster.ports["g@s3"]) as at_gateway:
            admin("ACL", "SETUSER", "app", "on", ">same", "+ping")
            for client in at_node, at_gateway:
                wait_for("the user", lambda: client.pipeline([["AUTH", "app", "same"]]) == ["OK"])
            cluster.relay("cut", cluster.id("s3"))
            wait_for("the link's end", lambda: "peer down" in cluster.servers["s3"].log(), 60)
            admin("ACL", "DELUSER", "app")
            admin("ACL", "SETUSER", "app", "on", ">same", "+ping")
            cluster.relay("heal", cluster.id("s3"))
            check(at_node.at_end() and at_gateway.at_end(), "a client of the old user is there")
            check("birth" not in str(admin("SHARE", "LIST")), "a birth is shown as a setting")
            check("birth" not in str(admin("CONFIG", "GET", "shared-settings")), "CONFIG GET")


def test_unpause_at_any_gateway_ends_a_pause_of_all_commands():
    with Cluster(*PATIENT, coordinators=1, gateways=2) as cluster:
        cluster.whole()
        with connect(cluster.ports["g1"]) as admin, connect(cluster.ports["g2"]) as other:
            other("SET", "k", 0)
            admin("CLIENT", "PAUSE", 600_000, "ALL")
            with Client(cluster.ports["g2"], timeout=20) as late:
                late("HELLO", 2)
                check_equal(late("CLIENT", "UNPAUSE"), "OK")
            check_equal((admin("INCR", "k"), other("INCR", "k")), (1, 2))


def test_a_pause_reaches_the_primaries_and_gateways_that_come_later():
    def holds_writes(port):
        with Client(port, timeout=1) as c:
            try:
                c.pipeline([["PUBLISH", "channel", "m"]])
            except TimeoutError:
                return True
        return False

    def holds_by_itself(port):
        """A gateway answers a queued write without a node."""
        with Client(port, timeout=1) as c:
            c("MULTI")
            try:
                c("SET", "k", 1)
            except TimeoutError:
                return True
        return False

    with Cluster(*PATIENT, coordinators=1, gateways=2) as cluster:
        cluster.whole()
        cluster.hand_over("s1")
        cluster.servers["g2"].kill()
        with connect(cluster.ports["g1"]) as admin:
            admin("SET", "k", 0)
            admin("CLIENT", "PAUSE", 600_000, "WRITE")
            cluster.hand_over("s2")
            wait_for("the new primary's pause", lambda: holds_writes(cluster.ports["s2"]))
            cluster.servers["g2"].start()
            wait_for("the new gateway's pause", lambda: holds_by_itself(cluster.ports["g2"]))
            admin("CLIENT", "UNPAUSE")
            for name in "s1", "s2", "g2":
                wait_for(name, lambda: not holds_writes(cluster.ports[name]))


def test_a_lone_gateway_without_the_secret_follows_a_change_of_the_password():
    with Group(*PATIENT) as group:
        seeds = "gateway.seeds=" + " ".join(f"127.0.0.1:{port}" for port in group.ports.values())
        group.primary()
        with Server("mode=gateway", *PATIENT, seeds) as first, \
                Server("mode=gateway", *PATIENT, seeds) as second, \
                connect(first.port) as setter, connect(second.port) as earlier:
            check_equal([setter("SET", "k", 1), earlier("GET", "k")], ["OK", b"1"])
            for password in "one", "two":
                setter("ACL", "SETUSER", "default", "resetpass", f">{password}")
                setter("SHARD", "INFO")
                with connect(second.port) as c:
                    wait_for("the login", lambda: c.pipeline([["AUTH", password]]) == ["OK"])
                    c("SHARD", "INFO")
                    c("SELECT", len(password) + (password == "two"))  # needs new connections
                    check_equal(c("SET", "k", 2), "OK")


def test_a_lone_gateway_without_the_secret_follows_a_rotation_of_two_passwords():
    with Group(*PATIENT) as group:
        seeds = "gateway.seeds=" + " ".join(f"127.0.0.1:{port}" for port in group.ports.values())
        group.primary()
        with Server("mode=gateway", *PATIENT, seeds) as lone, connect(lone.port) as c:
            c("ACL", "SETUSER", "default", "resetpass", ">first")
            for db, (old, new) in enumerate([("first", "second"), ("second", "third")], 1):
                c("ACL", "SETUSER", "default", f">{new}")
                with connect(lone.port) as late:
                    late("AUTH", old)
                c("ACL", "SETUSER", "default", f"<{old}")
                c("SELECT", db)  # needs a new connection
                check_equal(c("SET", "k", 1), "OK")

            c("ACL", "SETUSER", "default", ">brief")
            c("ACL", "SETUSER", "default", "<brief")
            c("ACL", "LOG", "RESET")
            c("SELECT", 3)
            check_equal([c("SET", "k", 1), c("ACL", "LOG")], ["OK", []], "no failed login")


def test_a_lone_gateway_without_the_secret_follows_a_password_that_comes_back():
    with Group(*PATIENT) as group:
        seeds = "gateway.seeds=" + " ".join(f"127.0.0.1:{port}" for port in group.ports.values())
        group.primary()
        with Server("mode=gateway", *PATIENT, seeds) as first, \
                Server("mode=gateway", *PATIENT, seeds) as second, \
                connect(first.port) as setter, connect(second.port) as c:
            check_equal(setter("SET", "k", 1), "OK")
            c("ACL", "SETUSER", "default", "resetpass", ">kept")
            wait_for("the login", lambda: setter.pipeline([["AUTH", "kept"]]) == ["OK"])
            setter("ACL", "SETUSER", "default", "resetpass", ">mistake")
            with connect(second.port) as stranger:  # It shows that the change has arrived.
                wait_for("the change", lambda: stranger.pipeline([["AUTH", "kept"]]) != ["OK"])
            check("NOAUTH" in c.error("BLPOP", "l", 0.01), "a connection without a login")
            setter("ACL", "SETUSER", "default", "resetpass", ">kept")
            with connect(second.port) as late:
                wait_for("the login", lambda: late.pipeline([["AUTH", "kept"]]) == ["OK"])
                check_equal(late("BLPOP", "l", 0.01), None)


def test_a_single_server_changes_what_is_shared_for_good():
    with tempfile.TemporaryDirectory() as home:
        users, config = pathlib.Path(home, "users.acl"), pathlib.Path(home, "holdfast.yaml")
        users.write_text("")
        config.write_text("log.format: text\n")
        with Server(f"resp.acl_file={users}", config=config) as server, server.client() as c, \
                Server() as source:
            c("SHARE", "ACL", "SETUSER", "app", "on", ">pw", "~a*", "+@read")
            c("SHARE", "CONFIG", "SET", "slowlog-max-len", 11)
            check_equal([c("ACL", "SAVE"), c("CONFIG", "REWRITE")], ["OK", "OK"])
            c("CONFIG", "SET", "slowlog-max-len", 33)
            c("REPLICAOF", "127.0.0.1", source.port)
            check_equal(c("ACL", "DELUSER", "app"), 1)
            check_equal([c("ACL", "SAVE"), c("CONFIG", "REWRITE")], ["OK", "OK"])
            wait_for("the copy", lambda: b"master_link_status:up" in c("INFO", "replication"))
            server.kill()
            server.start()
            with server.client() as later:
                check_equal(later("CONFIG", "GET", "slowlog-max-len")[1], b"33")
                check_equal(later("ACL", "USERS"), [b"default"])


# --- databases ---

def contents(client):
    found = {}
    for db in 0, 1, 2, 15:
        client("SELECT", db)
        keys = client("KEYS", "*")
        found[db] = dict(zip(keys, client.pipeline([["DUMP", key] for key in keys])))
        check_equal(client("DBSIZE"), len(keys), f"DBSIZE of database {db}")
    return found


def test_a_database_works_as_on_one_server_and_moves():
    with doors_of(ClusterDoors) as doors, two_clients(doors) as (c, busy):
        cluster = doors.cluster
        for db in 0, 1, 2, 15:
            c("SELECT", db)
            c.pipeline([["SET", f"key:{n}", f"{db}.{n}", "EXAT", 4_000_000_000]
                        for n in range(500)])
        c("SELECT", 1)
        check_equal(transaction(c, ["RPUSH", "a", 1], ["LMOVE", "a", "b", "LEFT", "LEFT"],
                                ["EVAL", "return #redis.call('KEYS', '*')", 0], ["DEL", "a", "b"]),
                    [1, b"1", 501, 1])
        cursor, scanned = 0, set()
        while cursor != b"0":
            cursor, keys = c("SCAN", cursor, "COUNT", 100)
            scanned.update(keys)
        check_equal(len(scanned), 500, "SCAN")
        check_equal([c("MOVE", "key:1", 2), c("COPY", "key:1", "key:2", "DB", 0)], [0, 0])
        check("different shards" in c.error("SWAPDB", 1, 2), "SWAPDB")
        with cluster.client("s1") as direct:
            check("not allowed in cluster mode" in direct.error("SELECT", 1), "a cluster client")
        before = contents(c)

        stop = threading.Event()

        def count():
            busy("SELECT", 1)
            done = 0
            while not stop.is_set():
                done += 1
                check_equal(transaction(busy, ["INCR", "x"], ["INCR", "y"]), [done, done])

        with concurrent.futures.ThreadPoolExecutor() as pool:
            counting = pool.submit(count)
            try:
                for shard in 1, 3, 2:
                    c("SHARD", "MOVE", shard, "db1", "db15")
                    wait_for("the move", lambda: not cluster.admin("SHARD", "MOVES"))
                    doors.hand_over(shard - 1)
            finally:
                stop.set()
            counting.result()
        busy("DEL", "x", "y")
        check(contents(c) == before, "the databases have changed")
        check_equal(info(c)["db1"].split(",")[0], "keys=500")
        busy("FLUSHDB")
        check_equal([len(keys) for keys in contents(c).values()], [500, 0, 500, 500])
        c("FLUSHALL")
        check(not any(contents(c).values()), "keys are left after FLUSHALL")


# --- pops over several shards ---

def test_pops_and_stream_reads_over_several_shards():
    with doors_of(ClusterDoors) as doors, two_clients(doors) as (c, other):
        a, b, z = doors.tags
        check_equal(c("BLPOP", a, b, z, 0.05), None)
        other.pipeline([["RPUSH", z, 1], ["RPUSH", b, 2, 3, 4]])
        check_equal(c("BRPOP", a, b, z, 0), [b.encode(), b"4"])
        check_equal(c("LMPOP", 3, a, b, z, "LEFT", "COUNT", 5), [b.encode(), [b"2", b"3"]])
        check(c.error("BZPOPMIN", a, z, 0).startswith("WRONGTYPE"), "a list")
        check("timeout is negative" in c.error("BLPOP", a, b, -1), "a wrong timeout")
        check("syntax" in c.error("BLMPOP", 0, 2, a, b, "UP"), "a wrong side")
        check(c.error("BLMPOP", 0.01, 3, a, b, "LEFT").startswith("ERR "), "a wrong count")
        other("DEL", z)

        c.send("BLPOP", a, b, 0)
        wait_until_blocked(other)
        time.sleep(0.2)  # for the first look at the keys, which would report the type
        other("SET", a, "no list")
        other("RPUSH", b, "job")
        check_equal(c.read(), [b.encode(), b"job"], "a wait outlasts a key of another type")

        for protocol in 2, 3:
            c("HELLO", protocol)
            other.pipeline([["DEL", a, b], ["XADD", a, "1-0", "f", "v"],
                            *(["XGROUP", "CREATE", key, "g", "$", "MKSTREAM"] for key in (a, b))])
            for entry, read in enumerate([["XREAD", "BLOCK", 0, "STREAMS", a, b, "$", "$"],
                                          ["XREADGROUP", "GROUP", "g", "me", "BLOCK", 0,
                                           "STREAMS", a, b, ">", ">"]], 2):
                other("XGROUP", "SETID", b, "g", "$")
                c.send(*read)
                wait_until_blocked(other)
                time.sleep(0.2)  # for the question where the streams end
                other("XADD", b, f"{entry}-0", "f", "v")
                entries = [[b"%d-0" % entry, [b"f", b"v"]]]
                check_equal(c.read(), [[b.encode(), entries]] if protocol == 2 else {b: entries})
            check_equal(len(c("XREAD", "STREAMS", a, b, 0, 0)), 2)
        other("DEL", a, b)

        def work(port):
            with connect(port) as worker:
                taken = []
                while (job := worker("BLPOP", a, b, z, 0)[1]) != b"end":
                    taken.append(int(job))
                return taken

        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            workers = [pool.submit(work, port) for port in [*doors.ports.values()] * 3]
            try:
                for job in range(300):
                    other("RPUSH", doors.tags[job % 3], job)
                    if job % 100 == 50:
                        doors.kill_and_restart(job // 100)
                wait_for("empty queues", lambda: other("EXISTS", a, b, z) == 0)
            finally:
                other("RPUSH", z, *["end"] * len(workers))
            taken = collections.Counter(job for worker in workers for job in worker.result())
        check_equal(taken, collections.Counter(range(300)), "each job once")


def test_a_subscriber_misses_nothing_at_handovers():
    with doors_of(ClusterDoors) as doors, two_clients(doors) as (publisher, subscriber):
        subscriber("SUBSCRIBE", "news")
        subscriber("PSUBSCRIBE", "n*")

        def hand_over():
            for name in "s3", "s1", "s2", "s1":
                for shard in 1, 2, 3:
                    doors.cluster.hand_over(name, shard)

        sent = []
        with concurrent.futures.ThreadPoolExecutor() as pool:
            handovers = pool.submit(hand_over)
            while not handovers.done():
                sent.append(b"%d" % len(sent))
                publisher("PUBLISH", "news", sent[-1])
            handovers.result()
        publisher("PUBLISH", "news", "end")
        heard = {b"message": [], b"pmessage": []}
        while not all(messages[-1:] == [b"end"] for messages in heard.values()):
            kind, *_, message = subscriber.read()
            heard[kind].append(message)
        for kind, messages in heard.items():
            check_equal(sorted(messages[:-1], key=int), sent, kind)


def test_scripts_outlive_each_gateway_in_turn():
    with doors_of(ClusterDoors) as doors:
        cluster = doors.cluster
        sha = cluster.ask("g1", "SCRIPT", "LOAD", "return 7")
        for name in "s1", "s2", "s3", "g1":
            cluster.servers[name].kill()
            cluster.servers[name].start()
            cluster.healthy()
        check_equal(cluster.ask("g1", "EVALSHA", sha, 1, "k", timeout=30), 7)


if __name__ == "__main__":
    main(globals())

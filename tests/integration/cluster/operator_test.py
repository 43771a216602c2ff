"""What an operator can ask of a cluster of real processes, and what the answers promise."""
import concurrent.futures
import json
import re
import shutil
import subprocess
import threading
import time
import urllib.request

from fixtures import harness
from fixtures.cluster import PATIENT, STEADY, Cluster, writers
from fixtures.harness import Server, check, check_equal, wait_for
from fixtures.stalled_threads import StalledThreads


def refused(cluster, *command):
    """The error that the leading coordinator gives."""
    def attempt():
        for name in cluster.coordinators():
            with cluster.client(name) as c:
                error = c.error(*command)
            if not error.startswith(("MOVED", "CLUSTERDOWN")):
                return error
        return None
    return wait_for(f"a coordinator that refuses {command}", attempt)


def test_views_are_set_by_who_knows_the_epoch():
    with Cluster(PATIENT) as cluster:
        primary = cluster.whole()
        others = [n for n in cluster.storage() if n != primary]
        with writers(cluster):
            epoch = cluster.epoch()
            stale = refused(cluster, "VIEW", "CAS", 1, epoch + 1, cluster.id(others[0]))
            check_equal(stale, f"STALE shard 1 is at epoch {epoch}, not {epoch + 1}")
            check_equal(refused(cluster, "VIEW", "CAS", 1, epoch, cluster.id(primary)),
                        "ERR it is the primary already")
            check_equal(refused(cluster, "VIEW", "CAS", 9, epoch, 11), "ERR no such shard")
            check_equal(cluster.epoch(), epoch)
            check_equal(cluster.admin("VIEW", "CAS", 1, epoch, cluster.id(others[0])), "OK")
            wait_for("the change", lambda: cluster.primary() == others[0])
            check(cluster.epoch() > epoch, "the epoch did not grow")
            stale = refused(cluster, "VIEW", "CAS", 1, epoch, cluster.id(others[1]))
            check(stale.startswith("STALE "), stale)
            cluster.servers[others[0]].kill()
            wait_for("a failover", lambda: cluster.primary() != others[0])
            cluster.servers[others[0]].start()
        history = cluster.admin("VIEW", "HISTORY", 1000)
        revisions = [line["revision"] for line in history]
        check_equal(revisions, list(range(revisions[0], 0, -1)), "revisions")
        check(all(line["change"] for line in history), "a change without a cause")
        told = " / ".join(line["change"].decode() for line in reversed(history))
        active = [int(e) for e in re.findall(r"epoch (\d+) active", told)]
        check(active == sorted(set(active)) and len(active) >= 3, f"epochs {active}")
        check(f"an operator set node {cluster.id(others[0])}, expecting epoch {epoch}" in told,
              told)
        check(f"node {cluster.id(others[0])} does not report" in told, told)


def test_a_view_is_watched():
    with Cluster(PATIENT) as cluster:
        primary = cluster.whole()
        listed = cluster.admin("VIEW", "LIST")
        check_equal(listed["waits_for"], b"")
        seen = {}

        def watch(name):
            revision = 0
            with cluster.client(name, timeout=20) as c:
                c("HELLO", "3")
                revision = c("VIEW", "LIST")["revision"]
                seen.setdefault(name, []).append(revision)
                while True:
                    news = c("VIEW", "WATCH", revision, 10000)
                    check(news["revision"] > revision, news)
                    revision = news["revision"]
                    seen[name].append(revision)
                    view = news["views"][0]
                    if view["phase"] == b"active" and view["primary"] != cluster.id(primary):
                        return

        watchers = [threading.Thread(target=watch, args=(n,)) for n in cluster.storage()]
        for thread in watchers:
            thread.start()
        wait_for("the watchers", lambda: len(seen) == 3)
        other = next(n for n in cluster.storage() if n != primary)
        check_equal(cluster.admin("VIEW", "CAS", 1, cluster.epoch(), cluster.id(other)), "OK")
        for thread in watchers:
            thread.join(timeout=10)
            check(not thread.is_alive(), f"still watching: {seen}")
        check_equal(cluster.admin("VIEW", "WATCH", 1 << 40, 20), None)
        newest = cluster.admin("VIEW", "WATCH", 0, 5000)  # null, if it waited for a change
        check(newest["revision"] >= max(max(r) for r in seen.values()), newest)


def node_id(cluster, name):
    return cluster.ask(name, "CLUSTER", "MYID").decode()


def read_from_backups(cluster):
    primary = cluster.whole()
    moved = f"MOVED 7629 127.0.0.1:{cluster.ports[primary]}"
    members = [cluster.name_of(m["node"]) for m in cluster.view()["members"]]
    with cluster.client(primary) as c:
        c("FLUSHALL")
        c("SET", "k", "v1")
        c("SET", "gone{k}", "x", "PX", 300)
        c("HSET", "h{k}", "f", 1, "g", 2)
        c("HPEXPIRE", "h{k}", 100000, "FIELDS", 1, "f")
        c("PFADD", "p{k}", "a", "b")
        c("XADD", "s{k}", "1-1", "f", "v")
        last = cluster.replica(primary)["commit"]
    for name in cluster.storage():
        with cluster.client(name) as c:
            if name == primary:
                check_equal(c("READONLY"), "OK")
                check_equal(c("GET", "k"), b"v1")
                continue
            check_equal(c.error("GET", "k"), moved)
            check_equal(c("READONLY"), "OK")
            if name not in members:
                check_equal(c.error("GET", "k"), moved, "a node without a copy")
                continue
            wait_for("the log", lambda: cluster.replica(name)["commit"] >= last)
            check_equal(c("GET", "k"), b"v1")
            check_equal(c("HGET", "h{k}", "g"), b"2")
            check_equal(c("PFCOUNT", "p{k}"), 2)
            check_equal(len(c("XREAD", "BLOCK", 5000, "STREAMS", "s{k}", "0")), 1)
            check_equal(c("XREAD", "BLOCK", 50, "STREAMS", "s{k}", "9-9"), None)
            time.sleep(0.35)
            check_equal(c("GET", "gone{k}"), None)
            check_equal(c("MULTI"), "OK")
            check_equal(c("GET", "k"), "QUEUED")
            check_equal(c("STRLEN", "k"), "QUEUED")
            check_equal(c("EXEC"), [b"v1", 2])
            for write in (("SET", "k", "no"), ("DEL", "k"), ("EVAL", "return 1", 1, "k"),
                          ("WATCH", "k"), ("GETDEL", "k")):
                check_equal(c.error(*write), moved, write[0])
            check("flags=r" in c("CLIENT", "INFO").decode(), "no flag")
            check_equal(c("READWRITE"), "OK")
            check_equal(c.error("GET", "k"), moved)
            c("READONLY")
            c("RESET")
            check_equal(c.error("GET", "k"), moved)
    backup = next(n for n in members if n != primary)
    with cluster.client(backup) as c, cluster.client(primary) as p:
        c("READONLY")
        for number in range(300):  # never anything else than what was written, never backwards
            p("SET", "k", number)
            check(c("GET", "k") in (b"v1", *(str(n).encode() for n in range(number + 1))), "k")
        wait_for("the last write", lambda: c("GET", "k") == b"299")
    return primary, backup


def test_backups_answer_reads_after_readonly_and_nothing_else():
    with Cluster(storage=4) as cluster:  # one of which has no copy
        primary, backup = cluster.undisturbed(lambda: read_from_backups(cluster))
        # Whoever asks for failures: the coordinators count, the others know what was decided.
        victim = node_id(cluster, backup)
        check_equal(cluster.ask(primary, "CLUSTER", "COUNT-FAILURE-REPORTS", victim), 0)
        check_equal(cluster.admin("CLUSTER", "COUNT-FAILURE-REPORTS", victim), 0)
        with cluster.client(primary) as c:
            check_equal(c.error("CLUSTER", "COUNT-FAILURE-REPORTS", "x"), "ERR Unknown node x")
        cluster.servers[backup].kill()
        wait_for("the coordinator's count", lambda: cluster.admin(
            "CLUSTER", "COUNT-FAILURE-REPORTS", victim) == 1)
        wait_for("the verdict", lambda: cluster.ask(
            primary, "CLUSTER", "COUNT-FAILURE-REPORTS", victim) == 1)


def test_a_replica_runs_reading_scripts_and_waits_for_entries():
    library = ("#!lua name=lib\nredis.register_function{function_name='get', flags={'no-writes'}, "
               "callback=function(keys) return redis.call('get', keys[1]) end}")
    catches = "redis.pcall('hget', KEYS[1], 'f') return 'caught'"
    with Cluster(STEADY) as cluster:
        primary = cluster.whole()
        replica = next(name for name in cluster.storage() if name != primary)
        with cluster.client(primary) as p, cluster.client(replica, timeout=30) as c, \
                concurrent.futures.ThreadPoolExecutor() as pool:
            p("FUNCTION", "LOAD", library)
            p("SET", "k", "v")
            c("READONLY")
            wait_for("the key", lambda: c.pipeline([["GET", "k"]]) == [b"v"])
            check_equal(c("EVAL_RO", "return redis.call('get', KEYS[1])", 1, "k"), b"v")
            check_equal(c.pipeline([["MULTI"], ["FCALL_RO", "get", 1, "k"], ["EXEC"]])[-1], [b"v"])
            check("read-only" in c.error("EVAL_RO", "redis.call('del', KEYS[1])", 1, "k"), "DEL")

            # The stream does not exist at first. With many streams the replica rests after each
            # look, and must not miss an entry that comes meanwhile.
            for entry, others in (b"1-1", 0), (b"2-1", 0), (b"3-1", 100_000):
                keys = ["s", *(f"{{s}}{n}" for n in range(others))]
                read = pool.submit(c, "XREAD", "BLOCK", 0, "STREAMS", *keys, *"$" * len(keys))
                wait_for("the wait",
                         lambda: b"blocked_clients:1" in cluster.ask(replica, "INFO", "clients"))
                p("SET", "k", "v")
                p("XADD", "s", entry, "f", "v")
                check_equal(read.result(30), [[b"s", [[entry, [b"f", b"v"]]]]])

            p("DEBUG", "SET-ACTIVE-EXPIRE", 0)
            p("HSET", "h", "f", 1, "g", 2)
            p("HPEXPIRE", "h", 100, "FIELDS", 1, "f")
            wait_for("the expiry", lambda: "MOVED" in str(c.pipeline([["HGET", "h", "f"]])))
            moved = c.error("HGET", "h", "f")
            check_equal(c.error("EVAL_RO", catches, 1, "h"), moved)
            check(moved in str(c.pipeline([["MULTI"], ["EVAL_RO", catches, 1, "h"], ["EXEC"]])[-1]),
                  "a transaction")
            check_equal(c("GET", "k"), b"v")


def test_nodes_show_the_keys_that_clients_expect_of_their_role():
    with Cluster(STEADY, shards=2) as cluster:
        def listed():
            """The port of each shard's primary, once a third node is the replica of both."""
            ranges = cluster.ask("s1", "CLUSTER", "SLOTS")
            same = all(cluster.ask(n, "CLUSTER", "SLOTS") == ranges for n in cluster.storage())
            return same and [len(r) for r in ranges] == [4, 4] and ranges
        cluster.healthy()
        wait_for("a node that leads nothing", listed)
        ranges = listed()
        named = {cluster.ports[name]: name for name in cluster.storage()}
        first, second, replica = (named[node[1]] for node in (ranges[0][2], *ranges[1][2:]))
        wait_for("writes", lambda: cluster.ask(first, "SET", "b", 1) == "OK")  # slot 3300
        wait_for("writes", lambda: cluster.ask(second, "SET", "a", 1) == "OK")  # slot 15495
        with cluster.client(replica) as c:
            check_equal(c("DBSIZE"), 0)
            c("READONLY")
            wait_for("both keys", lambda: c("DBSIZE") == 2)
            check_equal(c("KEYS", "*"), [b"b", b"a"])
            check_equal(c("SCAN", 0), [b"0", [b"b", b"a"]])
            check(c("RANDOMKEY") in (b"a", b"b"), "RANDOMKEY")
            check_equal(c("CLUSTER", "COUNTKEYSINSLOT", 15495), 1)
        with cluster.client(first) as c:
            c("READONLY")
            wait_for("its copy of the other shard", lambda: c("GET", "a") == b"1")
            check_equal(c("KEYS", "*"), [b"b"])
            check_equal([c("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in (3300, 15495)], [1, 0])
            check_equal(c("CLUSTER", "GETKEYSINSLOT", 15495, 10), [])


def compare_logs(cluster):
    primary = cluster.whole()
    with cluster.client(primary) as c:
        for number in range(30):
            c("SET", "k", number)
        c("HSET", "h{k}", "f", "v")
    last = cluster.ask(primary, "EPOCH")[0]["commit"]
    wait_for("the log", lambda: all(cluster.replica(n)["commit"] >= last
                                    for n in cluster.storage()))
    logs = [cluster.ask(n, "OPLOG", "RANGE", 1, last) for n in cluster.storage()]
    check_equal(logs[0], logs[1])
    check_equal(logs[0], logs[2])
    check_equal([e["seq"] for e in logs[0]], list(range(1, last + 1)))
    check_equal(logs[0][0]["kind"], b"epoch-start")
    for before, entry in zip(logs[0], logs[0][1:]):
        check_equal(entry["previous_checksum"], before["checksum"])
    check_equal(cluster.ask(primary, "OPLOG", "TAIL", 1, "SHARD", 1), logs[0][-1:])
    check_equal(cluster.ask(primary, "OPLOG", "ENTRY", last), logs[0][-1])
    check(b'hash-set "h{k}" in database 0' in logs[0][-1]["effects"][0], logs[0][-1])
    with cluster.client(primary) as c:
        check_equal(c.error("OPLOG", "ENTRY", last + 1),
                    f"ERR the log does not hold these entries; it has 1 to {last}")


def test_the_members_of_a_shard_have_the_same_log():
    with Cluster() as cluster:
        cluster.undisturbed(lambda: compare_logs(cluster))


def trace_writes(cluster):
    primary = cluster.whole()
    others = [cluster.id(n) for n in cluster.storage() if n != primary]
    for name in (primary, "g1"):
        with cluster.client(name) as c:
            c("HELLO", "3")
            traced = c("TRACE", "SET", "traced", name)
            check_equal((traced["reply"], traced["node"], traced["shard"]),
                        ("OK", cluster.id(primary), 1))
            steps = list(traced["steps_usec"])
            expected = ["received", "started", "applied", "logged", "committed", "answered"]
            check_equal([s for s in steps if s in expected], expected)
            backups = [f"prepared_by_{n}" for n in others]
            check(any(s in backups for s in steps[:steps.index("committed")]), steps)
            check_equal(c("TRACE", "GET", "traced")["reply"], name.encode())
    with cluster.client("g1") as c:
        c("HELLO", "3")
        c("SET", "traced", "last")
        why = c("WHY", "traced")
        check_equal([w["command"] for w in why["writes"]], [b"set", b"set", b"set"])
        newest = why["writes"][0]
        check_equal(newest["effects"][0], b'put-string "traced" in database 0: "last"')
        gateway = re.search(r"run_id:(\w{16})", c("INFO", "server").decode()).group(1)
        told = newest["effects"][1].decode()
        check(told.endswith(f" of client {c('CLIENT', 'ID')} of gateway {gateway}"), told)
        check(newest["seq"] > why["writes"][1]["seq"], why)
        # Pipelined writes share an entry, in which each has a number of its own.
        c.send_raw(c.encode("SET", "{traced}1", "v") + c.encode("SET", "{traced}2", "v"))
        check_equal([c.read(), c.read()], ["OK", "OK"])
        one, two = (c("WHY", f"{{traced}}{n}")["writes"][0]["effects"][1] for n in (1, 2))
        check(one != two, one)


def test_a_gateway_inside_a_node_needs_no_socket():
    port = harness.free_ports(1)[0]
    with Server(f"gateway.port={port}") as server, server.client() as direct:
        with harness.Client(port) as through:
            check_equal(through("SET", "k", "v"), "OK")
            check_equal(harness.info(direct)["total_connections_received"], "2")


def test_a_write_is_traced_and_explained():
    with Cluster(gateways=1) as cluster:
        cluster.undisturbed(lambda: trace_writes(cluster))


def status(cluster, name, *flags):
    """Exit code and output of `holdfast status`."""
    done = subprocess.run([harness.BINARY, "status", "--port", str(cluster.ports[name]), *flags],
                          capture_output=True, text=True, timeout=30)
    return done.returncode, done.stdout + done.stderr


def test_status_tells_of_a_whole_cluster():
    with Cluster(PATIENT) as cluster:
        primary = cluster.healthy()
        wait_for("all is well", lambda: status(cluster, "c1")[0] == 0)
        for name in ("c2", "s1"):  # one of those that do not lead goes to who does
            wait_for("all is well", lambda n=name: "all is well" in status(cluster, n)[1])
            check("0-16383" in status(cluster, name)[1], "no slots are shown")
        for name in ("c3", "s1"):
            told = json.loads(status(cluster, name, "--json")[1])
            shard = told["cluster"]["shards"][0]
            check_equal((shard["view"], len(shard["copies"])), ("active", 3))
            check(all(copy["behind"] is not None for copy in shard["copies"]), shard)
        check_equal(told["server"]["server_name"], "holdfast")
        with cluster.servers[primary].client() as c:
            c("ACL", "SETUSER", "probe", "on", "nopass", "+info", "+ping")
        code, text = status(cluster, primary, "--user", "probe")
        check(code == 0 and "only this server was asked" in text, text)
        victim = next(n for n in cluster.storage() if n != primary)
        cluster.servers[victim].kill()
        down = f"node {cluster.id(victim)} (127.0.0.1:{cluster.ports[victim]}) is down"
        wait_for("a node is down", lambda: down in status(cluster, "c1")[1])
        code, text = status(cluster, primary)
        check(code == 1 and down in text, text)


def test_a_gateway_is_missed_until_it_returns_or_is_forgotten():
    def rows():
        address = f"http://127.0.0.1:{cluster.http['c1']}/api/cluster"
        with urllib.request.urlopen(address, timeout=5) as answer:
            return [(row["node"], row["state"]) for row in json.load(answer)["gateways"]]

    def wait_until_missed():
        wait_for("the problem", lambda: gone in status(cluster, "s1")[1])
        code, text = status(cluster, "s1")
        check(code == 1 and "NODE FORGET" in text and "all is well" not in text, text)
        wait_for("its row", lambda: rows() == [(number, "down")])

    with Cluster(PATIENT, coordinators=1, gateways=1, http=True) as cluster:
        cluster.healthy()
        gateway, number = cluster.servers["g1"], cluster.id("g1")
        gone = f"gateway {number} (127.0.0.1:{gateway.port}) is gone"
        wait_for("the gateway", lambda: "running" in refused(cluster, "NODE", "FORGET", number))
        gateway.kill()
        wait_until_missed()
        gateway.start()
        wait_for("all is well", lambda: "all is well" in status(cluster, "s1")[1])
        wait_for("its row", lambda: rows() == [(number, "up")])
        gateway.kill()
        cluster.servers["c1"].kill()
        cluster.servers["c1"].start()
        wait_until_missed()
        check_equal(cluster.admin("NODE", "FORGET", number), "OK")
        wait_for("all is well", lambda: "all is well" in status(cluster, "s1")[1])
        wait_for("no row", lambda: rows() == [])


def test_status_tells_of_copies_that_are_lost():
    with Cluster() as cluster:
        cluster.healthy()
        wait_for("all is well", lambda: status(cluster, "s1")[0] == 0)
        for name in ("s2", "s3"):  # both first: one lost copy alone would be replaced
            cluster.servers[name].kill()
        for name in ("s2", "s3"):
            shutil.rmtree(cluster.servers[name].directory / "data")
            cluster.servers[name].start()
        for name in ("c1", "s1"):
            for node in (12, 13):  # two of three: nobody may put others in their place
                what = f"shard 1: the copy on node {node} is lost: the node has another store now"
                wait_for("it is told", lambda n=name, w=what: w in status(cluster, n)[1])
        for name in cluster.coordinators():
            cluster.servers[name].kill()
        code, text = status(cluster, "s1")
        check(code == 1 and "no coordinator tells how the copies are" in text, text)


def test_status_tells_of_a_copy_that_cannot_be_written():
    with Cluster(env={"HOLDFAST_NO_URING": "1"}) as cluster:
        primary = cluster.healthy()
        victim = next(n for n in cluster.storage() if n != primary)
        wait_for("all is well", lambda: status(cluster, "c1")[0] == 0)
        try:
            stalled = StalledThreads(cluster.servers[victim].process.pid)
        except OSError as error:
            raise harness.Skipped(f"no ptrace here: {error}") from error
        with cluster.client(primary) as c:
            check_equal(c("SET", "k", "v"), "OK")
        wait_for("it is told", lambda: f"copy on node {cluster.id(victim)} cannot be written"
                 in status(cluster, "c1")[1])
        with cluster.client(victim) as c:  # it answers what needs no log
            check_equal(c("PING"), "PONG")
        stalled.resume()
        wait_for("all is well again", lambda: status(cluster, "c1")[0] == 0)


def test_what_a_cluster_waits_for_is_told():
    with Cluster() as cluster:
        primary = cluster.whole()
        for name in cluster.storage():
            if name != primary:
                cluster.servers[name].kill()
        cluster.servers[primary].kill()
        wanted = re.compile(rb"shard 1: .* does not report; .* needs 2 running members, and has 0")
        wait_for("what is missing",
                 lambda: wanted.search(cluster.admin("VIEW", "LIST")["waits_for"]))
        wait_for("a line in the log", lambda: any(
            "the cluster waits" in cluster.servers[n].log() for n in cluster.coordinators()))


def test_status_tells_of_who_is_missing():
    with Cluster(storage=4, gateways=1) as cluster:
        # A question about a node or shard that is not known yet would count as an error below.
        wait_for("all nodes and a shard", lambda: len(cluster.admin("NODE", "LIST")) == 4
                 and cluster.admin("VIEW", "LIST")["views"])
        cluster.healthy()
        wait_for("all is well", lambda: status(cluster, "c1")[0] == 0)
        for name in cluster.servers:
            told = cluster.ask(name, "INFO", "errorstats").decode()
            check("errorstat_ERR" not in told, f"{name}: {told}")
        idle = next(n for n in cluster.storage() if cluster.admin(
            "NODE", "INFO", cluster.id(n))["replicas"] == [])
        check_equal(cluster.admin("NODE", "DRAIN", cluster.id(idle)), "OK")
        cluster.servers[idle].kill()
        wait_for("a drained node that is dead",
                 lambda: f"node {cluster.id(idle)} (" in status(cluster, "c1")[1])
        cluster.servers[idle].start()
        wait_for("all is well again", lambda: status(cluster, "s1")[0] == 0)
        cluster.servers["c2"].kill()
        for name in ("c1", "s1", "g1"):
            wait_for("a coordinator that is dead",
                     lambda n=name: "node 2 of this group is not reached" in status(cluster, n)[1])
        shutil.rmtree(cluster.servers["c2"].directory / "data")
        cluster.servers["c2"].start()
        wait_for("one whose disk is empty heals", lambda: status(cluster, "c1")[0] == 0 and [
            c["votes"] for c in cluster.admin("COORDINATOR", "LIST")] == [b"yes"] * 3)
        for name in cluster.coordinators():
            cluster.servers[name].kill()
        code, text = status(cluster, "g1")
        check(code == 1 and "no coordinator tells how the copies are" in text, text)
        check("0-16383" in text, "the nodes still know who serves")


def test_status_says_that_nodes_serve_although_the_coordinators_lost_their_data():
    with Cluster(STEADY, gateways=1, shards=2) as cluster:
        cluster.healthy()
        with cluster.client("g1", timeout=20) as c:
            check_equal(c("SET", "k", 1), "OK")
            coordinators = [cluster.servers[name] for name in cluster.coordinators()]
            for server in coordinators:
                server.kill()
                shutil.rmtree(server.directory / "data")
            for server in coordinators:
                server.start()
            for name, serves in (("c1", "unknown here"), ("s1", "yes"), ("g1", "yes")):
                said = wait_for("the advice", lambda name=name: "mount their disks" in (
                    text := status(cluster, name)[1]) and text)
                check(said.startswith(f"serves    {serves}"), said)
                check("can lose  no machine" in said and "Start as many" not in said, said)
            check(not any("change requested" in server.log() for server in coordinators),
                  "a question was logged as a change")
            check_equal(c("INCR", "k"), 2)


def test_coordinators_that_lost_their_data():
    with Cluster(gateways=1, shards=2) as cluster:
        cluster.healthy()
        with cluster.client("g1", timeout=20) as c:
            check_equal(c.pipeline([("SET", f"k{i}", i) for i in range(300)]), ["OK"] * 300)
        epochs = [cluster.epoch(1), cluster.epoch(2)]
        for name in [*cluster.coordinators(), *cluster.storage()]:
            cluster.servers[name].kill()
        for name, server in cluster.servers.items():
            if name[0] == "c":
                shutil.rmtree(server.directory / "data")
            if name not in ("g1", "s3"):
                server.start(wait=False)
        for name in ("c1", "c2", "c3", "s1", "s2"):
            cluster.servers[name].wait_ready()
        wait_for("it is told", lambda: b"they have lost their data" in
                 cluster.admin("VIEW", "LIST")["waits_for"])
        wait_for("who is missing is told",
                 lambda: "node 13 (" in refused(cluster, "VIEW", "RECOVER"))
        check_equal(cluster.admin("VIEW", "RECOVER", 13), "OK")
        wait_for("both shards", lambda: all(v["phase"] == b"active" for v in
                                            cluster.admin("VIEW", "LIST")["views"]))
        with cluster.client("g1", timeout=20) as c:
            check_equal(c.pipeline([("GET", f"k{i}") for i in range(300)]),
                        [str(i).encode() for i in range(300)])
            check_equal(c("SET", "k0", "new"), "OK")
        check(cluster.epoch(1) > epochs[0] and cluster.epoch(2) > epochs[1], "epochs go on")
        cluster.servers["s3"].start()
        cluster.healthy()
        wait_for("all is well", lambda: status(cluster, "c1")[0] == 0)


def test_a_number_that_another_node_has():
    with Cluster(PATIENT, gateways=1) as cluster:
        cluster.healthy()
        for name in ("g1", "s2"):
            first = cluster.servers[name]
            for c in ("c1", "c2", "c3"):  # which of two is the first is a matter of who dials first
                wait_for(f"{c} knows {name}", lambda c=c, name=name: (
                    f" peer up node={cluster.id(name)} " in cluster.servers[c].log()))
            others = [s for s in first.sets if not s.startswith(("resp.port=", "cluster.listen="))]
            port = harness.free_ports(1)[0]
            with Server(*others, f"cluster.listen=127.0.0.1:{port}", config=first.config) as second:
                wait_for("it is told", lambda s=second: "another node has this cluster.node, at "
                         "127.0.0.1:" in s.log())
                time.sleep(1)
                check(second.log().count("cluster.node") <= 3, second.log()[-3000:])
        check_equal(status(cluster, "c1")[0], 0)


if __name__ == "__main__":
    harness.main(globals())

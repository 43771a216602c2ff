"""Slots that move between the shards of a real cluster, and copies between its nodes, while clients
write: nobody sees an error through a gateway, nothing is lost, doubled or old, and every move ends,
whoever is killed.

HOLDFAST_MOVE_KILLS: how often a process is killed within a move (3).
"""
import contextlib
import os
import random
import re
import shutil
import threading
import time

from fixtures import load
from fixtures.cluster import STEADY, UNORDERED, Cluster
from fixtures.growing import Nodes, attempt
from fixtures.harness import (Client, Failed, ReplyError, Server, check, check_equal, free_ports,
                              main, wait_for)
from fixtures.moves import HURRY, asked, ended, moves, ordered

KILLS = int(os.environ.get("HOLDFAST_MOVE_KILLS", "3"))


def nodes(cluster):
    return {cluster.name_of(node["node"]): node for node in cluster.admin("NODE", "LIST")}


def slots_of(cluster):
    """How many slots each shard has."""
    def size(text):
        ranges = [part.split("-") for part in text.decode().split()]
        return sum(int(r[-1]) - int(r[0]) + 1 for r in ranges)
    return {view["shard"]: size(view["slots"]) for view in cluster.admin("VIEW", "LIST")["views"]}


def writers(cluster):
    storage = {name: cluster.ports[name] for name in cluster.storage()}
    gateway = {name: cluster.ports[name] for name in cluster.gateways()}
    told = load.Told()
    return ([load.GatewayWriter(gateway, f"g{i}", told=told) for i in range(3)] +
            [load.Worker(gateway, "worker", told=told)] +
            [load.Writer(storage, f"w{i}", told=told) for i in range(2)])


@contextlib.contextmanager
def clients_write(cluster):
    """Meanwhile; afterwards nothing of theirs is lost."""
    cluster.whole()
    threads = writers(cluster)
    with load.writing(threads):
        yield threads
    with cluster.client("g1", timeout=20) as c:
        for thread in threads:
            thread.check(c)


def test_slots_move_under_load():
    with Cluster(HURRY, gateways=1, shards=2) as cluster:
        with clients_write(cluster) as threads:
            time.sleep(1)
            began = time.monotonic()
            for to in (1, 2):
                ordered(cluster, "MOVE", to, "0-16383")
                ended(cluster)
                check_equal(slots_of(cluster), {to: 16384, 3 - to: 0})
            print(f"        24 moves in {time.monotonic() - began:.1f} s, the longest pause of "
                  f"writes {1000 * max(t.longest_pause(began) for t in threads[:3]):.0f} ms")


def test_a_very_large_value_moves():
    """Larger than what a link to another node takes beside other messages."""
    with Cluster(HURRY, STEADY, "engine.wal_bytes=1gb", gateways=1, shards=2) as cluster:
        cluster.whole()
        with cluster.client("g1", timeout=60) as c:
            c("XGROUP", "CREATE", "{foo}stream", "g", "$", "MKSTREAM")
            for _ in range(240):
                c.pipeline([("XADD", "{foo}stream", "*", "f", b"v" * 1000)] * 500)
            c.pipeline([("SET", "{foo}%d" % i, i) for i in range(1000)])
            ordered(cluster, "MOVE", 1, 12182)  # the slot of foo, which is shard 2's
            ended(cluster)
            check_equal(c("XLEN", "{foo}stream"), 120000)
            check_equal(c("GET", "{foo}999"), b"999")


class Prober(threading.Thread):
    """Writes one key as fast as it can, where its slot is, and notes how long nobody took it."""

    def __init__(self, ports, key):
        super().__init__(daemon=True)
        self.ports, self.key = ports, key
        self.port = next(iter(ports.values()))
        self.gaps = []  # seconds between the last answer of a node and the first of the next one
        self.errors = []
        self.answered_by = None  # the port of the last answer
        self.ending = threading.Event()

    def run(self):
        clients = {port: Client(port, timeout=10) for port in self.ports.values()}
        last = time.monotonic()
        while not self.ending.is_set():
            try:
                clients[self.port]("SET", self.key, "v")
            except ReplyError as e:
                if str(e).startswith("MOVED"):
                    self.port = int(str(e).rsplit(":", 1)[1])
                elif not str(e).startswith("TRYAGAIN"):
                    self.errors.append(str(e))
                continue
            now = time.monotonic()
            if self.answered_by not in (None, self.port):
                self.gaps.append(now - last)
            last, self.answered_by = now, self.port
        for client in clients.values():
            client.close()

    def stop(self):
        self.ending.set()
        self.join(timeout=20)


def test_how_long_a_slot_stands_still():
    """HOLDFAST_MOVE_ROUNDS: of how many moves (20)."""
    rounds = int(os.environ.get("HOLDFAST_MOVE_ROUNDS", "20"))
    with Cluster(STEADY, shards=2) as cluster:
        cluster.whole()
        wait_for("primaries on two nodes", lambda: cluster.primary(1) != cluster.primary(2))
        prober = Prober({n: cluster.ports[n] for n in cluster.storage()}, "{foo}probe")

        def write_reaches(shard):  # On a busy machine the slot could be back before the next write.
            wait_for(f"a write at shard {shard}",
                     lambda: prober.answered_by == cluster.ports[cluster.primary(shard)])

        with load.running([prober]):
            write_reaches(2)
            for i in range(rounds):
                ordered(cluster, "MOVE", 1 + i % 2, 12182)  # the slot of foo, which is shard 2's
                ended(cluster)
                write_reaches(1 + i % 2)
        check(not prober.errors, str(prober.errors[:3]))
        check(len(prober.gaps) >= rounds - 1, f"{len(prober.gaps)} handovers seen")
        gaps = sorted(1000 * gap for gap in prober.gaps)
        print(f"        a slot stood still for {gaps[len(gaps) // 2]:.1f} ms, of 100 the longest "
              f"{gaps[len(gaps) * 99 // 100]:.1f} ms")


def test_what_clients_of_other_slots_notice():
    """Nothing but that some answers take longer: of 100 the slowest, while a quarter of 20 MB moves
    from and to their shards. HOLDFAST_MOVE_ROUNDS: of 80 MB, also at a rate that spares them."""
    thorough = "HOLDFAST_MOVE_ROUNDS" in os.environ
    keys = 20_000 if thorough else 5000
    with Cluster(STEADY, UNORDERED, f"engine.wal_bytes={512 if thorough else 128}mb", shards=2,
                 gateways=1) as cluster:
        cluster.whole()
        with cluster.client("g1", timeout=60) as c:
            for first in range(0, keys, 500):
                c.pipeline([("SET", f"k{i}", b"v" * 4000) for i in range(first, first + 500)])

            def slowest(command, ended):
                took = []
                while not ended.is_set():
                    began = time.monotonic()
                    answer = c(*command)
                    took.append(time.monotonic() - began)
                    check(answer in ("OK", b"v"), answer)
                return 1000 * sorted(took)[len(took) * 99 // 100]

            def move(done):
                ordered(cluster, "MOVE", 1 if slots_of(cluster)[1] < 8192 else 2, "4096-8191")
                while moves(cluster):
                    time.sleep(0.2)
                done.set()

            def measure(command, rate):
                times = []
                for what in (lambda done: time.sleep(5 if thorough else 1) or done.set(), move):
                    ended = threading.Event()
                    thread = threading.Thread(target=what, args=(ended,))
                    thread.start()
                    times.append(slowest(command, ended))
                    thread.join()
                print(f"        {' '.join(command[:2])}: {times[0]:.2f} ms, while slots move at "
                      f"{rate}/s {times[1]:.2f} ms")

            for rate in ("8mb", "1mb") if thorough else ("8mb",):
                for name in cluster.storage():
                    check_equal(cluster.ask(name, "CONFIG", "SET", "cluster.move_rate", rate), "OK")
                for command in (("SET", "{foo}", "v"), ("GET", "{foo}"), ("SET", "{b}", "v")):
                    measure(command, rate)


def test_shards_join_split_merge_and_leave():
    with Cluster(HURRY, gateways=1, shards=1, storage=4) as cluster:
        with clients_write(cluster):
            joined = ordered(cluster, "JOIN")
            ordered(cluster, "BALANCE", "ON")
            wait_for("two halves", lambda: slots_of(cluster) == {1: 8192, joined: 8192}, 60)
            ordered(cluster, "BALANCE", "OFF")
            split = ordered(cluster, "SPLIT", 1)
            ended(cluster)
            check_equal(slots_of(cluster), {1: 4096, joined: 8192, split: 4096})
            ordered(cluster, "MERGE", split, joined)
            wait_for("the merged shard to end", lambda: split not in slots_of(cluster), 60)
            ordered(cluster, "LEAVE", joined)
            wait_for("one shard", lambda: slots_of(cluster) == {1: 16384}, 60)


def test_whoever_is_killed_the_moves_go_on():
    with Cluster(HURRY, gateways=1, shards=2) as cluster:
        with clients_write(cluster):
            time.sleep(0.5)
            for i in range(KILLS):
                to = 1 + i % 2
                ordered(cluster, "MOVE", to, "0-16383")
                time.sleep(random.uniform(0, 0.3))
                victim = random.choice([cluster.primary(1), cluster.primary(2), "c1", "c2"])
                cluster.servers[victim].kill()
                cluster.servers[victim].start()
                ended(cluster)
                check_equal(slots_of(cluster)[to], 16384, f"after {victim} was killed")
                cluster.healthy()


def test_commands_on_all_keys_miss_none_that_move():
    with Cluster(UNORDERED, gateways=1, shards=2, gateway_ports=True) as cluster:
        cluster.whole()
        ordered(cluster, "MOVE", 2, "0-16383")  # from now on gateways know that slots move
        for gateway in cluster.gateways():
            wait_for(f"{gateway} to hear of it",
                     lambda g=gateway: len(cluster.ask(g, "CLUSTER", "SLOTS")) == 1)
        keys = {f"key{i}".encode() for i in range(3000)}
        ending = threading.Event()

        def move_on():
            to = 0
            while not ending.is_set():
                ordered(cluster, "MOVE", 1 + to % 2, "0-16383")
                ended(cluster)
                to += 1
        mover = threading.Thread(target=move_on)
        mover.start()
        try:
            for gateway in cluster.gateways():
                with cluster.client(gateway, timeout=30) as c:
                    for _ in range(5):
                        c.pipeline([("SET", key, "v") for key in keys])
                        check_equal(c("DBSIZE"), len(keys))
                        check_equal(set(c("KEYS", "*")), keys)
                        found, cursor = set(), b"0"
                        while found == set() or cursor != b"0":
                            cursor, some = c("SCAN", cursor, "COUNT", 100)
                            found |= set(some)
                        check_equal(len(found), len(keys), "SCAN")
                        check_equal(c("FLUSHALL"), "OK")
                        check_equal([v for v in c.pipeline([("GET", k) for k in keys]) if v], [])
        finally:
            ending.set()
            mover.join()


def single_server(directory, *more):
    """What node s1 had before there was a cluster; it ends by kill -9."""
    server = Server(directory=directory / "s1")
    with Client(server.port) as c:
        c.pipeline([("SET", f"key{i}", i) for i in range(5000)])
        c("SAVE")
        c.pipeline([("RPUSH", "{list}" + str(i % 7), i) for i in range(500)])
        for command in more:
            c(*command)
    server.kill()


def test_a_single_server_becomes_a_cluster():
    with Cluster(gateways=1, shards=2, prepare=single_server) as cluster:
        cluster.whole()
        check_equal(slots_of(cluster), {1: 16384})
        with clients_write(cluster):
            with cluster.client("g1", timeout=30) as c:
                got = c.pipeline([("GET", f"key{i}") for i in range(5000)])
                check_equal(got, [str(i).encode() for i in range(5000)])
                check_equal(c("LRANGE", "{list}3", 0, 1), [b"3", b"10"])
                ordered(cluster, "COPIES", 3)
                wait_for("three copies", lambda: len(cluster.view()["members"]) == 3, 60)
                joined = ordered(cluster, "JOIN")
                ordered(cluster, "BALANCE", "ON")
                wait_for("two halves", lambda: slots_of(cluster) == {1: 8192, joined: 8192}, 60)
                got = c.pipeline([("GET", f"key{i}") for i in range(5000)])
                check_equal(got, [str(i).encode() for i in range(5000)])
            node = cluster.servers["s1"]  # its store stays what it is now
            node.stop()
            node.start()
            cluster.whole()
        node.stop()
        alone = [s for s in node.sets if not s.startswith(("mode=", "cluster."))]
        check("that of storage node" in refused_start(node, alone), "started alone")


def test_a_group_becomes_a_cluster():
    """By way of a single server, which serves meanwhile and copies nothing."""
    with Nodes() as group:
        for node in (1, 2, 3):
            group.start_member(node)

        def leads():
            return wait_for("a primary", lambda: next(
                (n for n in (1, 2, 3) if group.ask(n, "SHARD", "INFO")["accepting"] == 1), 0))

        primary = leads()
        for i in range(500):
            check_equal(group.ask(primary, "SET", f"key{i}", i), "OK")

        def refuses(directory):
            group.servers[primary].stop()
            shutil.copytree(group.directory / str(primary), directory / "s1")
            group.start_member(primary)
        try:
            with Cluster(prepare=refuses):
                check(False, "it has started")
        except Failed as e:
            check("a single server of it first" in str(e).replace("\n", " "), str(e))
        leader = leads()
        for node in {1, 2, 3} - {leader}:
            wait_for(f"node {node} is let go",
                     lambda n=node: attempt(group, "SHARD", "REMOVEMEMBER", n, at=leader))
        wait_for("one is left", lambda: group.kinds(leader) == {leader: "voter"})
        check_equal(group.ask(leader, "SET", "last", 1), "OK")
        group.servers[leader].stop()
        with Cluster(gateways=1, prepare=lambda directory: shutil.copytree(
                group.directory / str(leader), directory / "s1")) as cluster:
            cluster.whole()
            with cluster.client("g1", timeout=30) as c:
                check_equal(c("DBSIZE"), 501)
                ordered(cluster, "COPIES", 3)
                wait_for("three copies", lambda: len(cluster.view()["members"]) == 3, 60)
                cluster.healthy()
                cluster.servers["s1"].kill()
                got = c.pipeline([("GET", f"key{i}") for i in range(500)])
                check_equal(got, [str(i).encode() for i in range(500)])
                cluster.servers["s1"].start()
                cluster.healthy()


def test_one_server_grows_to_many_and_shrinks():
    """HOLDFAST_GROWN_MB: how much there is (16); HOLDFAST_GROWN_CLIENTS: half of them through a
    gateway, half cluster-aware (8)."""
    size_mb = int(os.environ.get("HOLDFAST_GROWN_MB", "16"))
    clients = int(os.environ.get("HOLDFAST_GROWN_CLIENTS", "8"))
    value, keys = b"v" * 4000, size_mb * 250
    ring = f"engine.wal_bytes={max(64, size_mb // 2)}mb"  # for what is written as copies are made

    def full_server(directory):
        with_data = Server(ring, directory=directory / "s1")
        with Client(with_data.port, timeout=60) as c:
            for first in range(0, keys, 1000):
                c.pipeline([("SET", f"old{i}", str(i).encode() + value)
                            for i in range(first, min(first + 1000, keys))])
        with_data.stop()

    def bytes_of_shards(cluster):
        return {shard["shard"]: shard["bytes"]
                for shard in cluster.admin("SHARD", "BALANCE", "STATUS")["shards"]}

    def filled(cluster):
        """A shard whose nodes have more copies than others gets a smaller share."""
        sizes = bytes_of_shards(cluster).values()
        return min(sizes) > 0.6 * sum(sizes) / len(sizes)

    def load_of_nodes(cluster):
        """The bytes of all copies that each node has."""
        sizes, load_of = bytes_of_shards(cluster), {}
        for view in cluster.admin("VIEW", "LIST")["views"]:
            for member in view["members"]:
                name = cluster.name_of(member["node"])
                load_of[name] = load_of.get(name, 0) + sizes.get(view["shard"], 0)
        return load_of

    def even(cluster):
        """Five nodes, each with as much as the others."""
        load_of = load_of_nodes(cluster)
        mean = sum(load_of.values()) / 5
        return len(load_of) == 5 and all(abs(n - mean) <= mean / 5 for n in load_of.values())

    hurry = "cluster.move_rate=32mb"  # whatever it costs the clients
    with Cluster(ring, hurry, gateways=1, prepare=full_server) as cluster:
        cluster.whole()
        storage = {name: cluster.ports[name] for name in cluster.storage()}
        gateway = {"g1": cluster.ports["g1"]}
        told = load.Told()
        threads = ([load.GatewayWriter(gateway, f"g{i}", told=told) for i in range(clients // 2)] +
                   [load.Writer(storage, f"w{i}", told=told) for i in range(clients // 2)])
        began = time.monotonic()

        def step(what):
            nonlocal began
            pause = max(t.longest_pause(began) for t in threads[:clients // 2])
            print(f"        {what}: {time.monotonic() - began:.1f} s, the longest pause of writes "
                  f"{1000 * pause:.0f} ms", flush=True)
            began = time.monotonic()

        with load.running(threads):
            wait_for("writes", lambda: all(t.answered for t in threads))
            ordered(cluster, "COPIES", 3)
            wait_for("three copies", lambda: len(cluster.view()["members"]) == 3, 600)
            step("three copies")
            for _ in range(3):
                grown = cluster.grow()
                for thread in threads[clients // 2:]:
                    thread.ports[grown] = cluster.ports[grown]
            for _ in range(4):
                ordered(cluster, "JOIN")
            ordered(cluster, "BALANCE", "ON")
            wait_for("as many copies on each of six nodes", lambda: {2, 3} == {
                node["copies"] for node in nodes(cluster).values()}, 900)
            wait_for("each shard to have its share", lambda: filled(cluster), 900)
            step("six nodes, five shards")
            asked(cluster, "NODE", "LEAVE", cluster.id("s1"))
            wait_for("the first node to be empty",
                     lambda: nodes(cluster)["s1"]["state"] == b"empty", 900)
            wait_for("five nodes with as much each", lambda: even(cluster), 900)
            step("the first node leaves")
            ordered(cluster, "BALANCE", "OFF")
            split = ordered(cluster, "SPLIT", 1)
            ended(cluster)
            ordered(cluster, "MERGE", split, 1)
            wait_for("the merged shard to end", lambda: split not in slots_of(cluster), 600)
            step("a split and a merge")
            for copies in (2, 3):
                ordered(cluster, "COPIES", copies)
                wait_for(f"{copies} copies", lambda n=copies: all(
                    len(v["members"]) == n for v in cluster.admin("VIEW", "LIST")["views"]), 900)
                step(f"{copies} copies")
            ordered(cluster, "BALANCE", "ON")
            wait_for("as much on each node", lambda: even(cluster), 900)
            step("balance")
            check("s1" not in load_of_nodes(cluster), "the first node has copies")
        with cluster.client("g1", timeout=60) as c:
            for thread in threads:
                thread.check(c)
            for first in range(0, keys, 1000):
                some = range(first, min(first + 1000, keys))
                got = c.pipeline([("GET", f"old{i}") for i in some])
                check_equal([i for i, v in zip(some, got) if v != str(i).encode() + value], [])


def test_a_large_collection_moves_while_it_changes():
    fields, slot = 200_000, 6392  # of {big}
    with Cluster(HURRY, gateways=1, shards=2) as cluster:
        cluster.whole()
        with cluster.client("g1", timeout=60) as c, cluster.client("g1", timeout=60) as other:
            check_equal(c("CLUSTER", "KEYSLOT", "{big}"), slot)
            for first in range(0, fields, 1000):
                some = range(first, first + 1000)
                c("HSET", "{big}h", *(x for i in some for x in (f"field{i}", 0)))
                c("ZADD", "{big}z", *(x for i in some for x in (0, f"member{i}")))
            c("PEXPIRE", "{big}h", 1_000_000)
            for node in cluster.storage():
                check_equal(cluster.ask(node, "CONFIG", "SET", "cluster.move_rate", "4mb"), "OK")
            ordered(cluster, "MOVE", 2, str(slot))
            changed, longest = 0, 0.0
            while moves(cluster) or changed < 1000:
                at = changed * 7919 % fields
                began = time.monotonic()
                other("HINCRBY", "{big}h", f"field{at}", 1)
                longest = max(longest, time.monotonic() - began)
                other("ZINCRBY", "{big}z", 1, f"member{at}")
                if changed % 10 == 0:
                    other("HDEL", "{big}h", f"field{(at + 1) % fields}")
                    other("HSET", "{big}h", f"field{(at + 1) % fields}", 0)
                changed += 1
            print(f"        {changed} changes, the longest took {1000 * longest:.0f} ms")
            check_equal(slots_of(cluster), {1: 8191, 2: 8193})
            check_equal(c("HLEN", "{big}h"), fields)
            check_equal(c("ZCARD", "{big}z"), fields)
            check(900_000 < c("PTTL", "{big}h") <= 1_000_000, "it expires at another time")
            scores = c("ZRANGE", "{big}z", 0, -1, "WITHSCORES")
            check_equal(sum(int(float(s)) for s in scores[1::2]), changed)


def test_a_shard_that_is_lost_for_good_is_given_up():
    with Cluster(gateways=1, shards=1) as cluster:
        cluster.whole()
        gone = [cluster.grow() for _ in range(3)]
        ids = [cluster.id(name) for name in gone]
        wait_for("the new nodes to report", lambda: set(gone) <= {
            name for name, node in nodes(cluster).items() if node["state"] == b"up"})
        shard = ordered(cluster, "JOIN", *ids)
        ordered(cluster, "MOVE", shard, "0-7999")
        ended(cluster)
        with cluster.client("g1", timeout=30) as c:
            c.pipeline([("SET", f"key{i}", i) for i in range(1000)])
            for name in gone:
                cluster.servers[name].kill()
            wait_for("them to be down", lambda: all(
                nodes(cluster)[name]["silent_ms"] > 1100 for name in gone))
            with cluster.client(cluster.deciding()) as coordinator:
                answer = coordinator.error("SHARD", "LEAVE", shard, "LOST", ids[0])
                check("it can still get a majority" in answer, answer)
            check_equal(ordered(cluster, "LEAVE", shard, "LOST", *ids), 8000)
            wait_for("one shard", lambda: slots_of(cluster) == {1: 16384})
            for name in gone:  # the operator was wrong
                cluster.servers[name].start()
            for i in range(1000):
                was_lost = c("CLUSTER", "KEYSLOT", f"key{i}") < 8000
                check_equal(c("GET", f"key{i}"), None if was_lost else str(i).encode())
                check_equal(c("SET", f"key{i}", "again"), "OK")
            with cluster.client(gone[0]) as stale:
                wait_for("it to send clients on", lambda: "MOVED" in stale.error("GET", "key1"))


def test_a_cluster_does_not_begin_with_swapped_databases():
    def swapped(directory):
        single_server(directory, ("SWAPDB", 0, 3))
    try:
        with Cluster(prepare=swapped):
            check(False, "it has started")
    except Failed as e:
        check("databases were swapped" in str(e), str(e))


def test_a_cluster_does_not_begin_with_a_standby():
    def standby(directory):
        single_server(directory, ("REPLICAOF", "127.0.0.1", *free_ports(1)))
    try:
        with Cluster(prepare=standby):
            check(False, "it has started")
    except Failed as e:
        check("cannot be a standby" in str(e), str(e))


def test_a_cluster_that_has_begun_leaves_a_single_servers_data_alone():
    with Cluster(coordinators=1) as cluster:
        cluster.whole()
        node = cluster.servers["s1"]
        node.stop()
        shutil.rmtree(cluster.directory / "s1")
        single_server(cluster.directory)
        node.start()
        wait_for("the node to say why it stays out",
                 lambda: b"has begun without it" in cluster.ask("s1", "INFO", "health"))
        time.sleep(2)  # The shard's primary would send its data now.
        node.stop()
        with Server(directory=cluster.directory / "s1") as single, single.client() as client:
            check_equal(client("DBSIZE"), 5007)


def test_a_cluster_does_not_begin_with_a_coordinators_store():
    with Cluster(coordinators=1) as other:
        other.whole()
        other.servers["c1"].stop()
        try:
            with Cluster(prepare=lambda directory: shutil.copytree(
                    other.directory / "c1", directory / "s1")):
                check(False, "it has started")
        except Failed as e:
            check("that of coordinator 1 of cluster" in str(e), str(e))


def refused_start(server, sets):
    server.sets = sets
    try:
        server.start()
    except Failed as e:
        return str(e)
    return "it has started"


def test_a_node_comes_and_another_goes_under_load():
    with Cluster(gateways=1, shards=3) as cluster:
        with clients_write(cluster) as threads:
            time.sleep(1)
            began = time.monotonic()
            new = cluster.grow()
            ordered(cluster, "BALANCE", "ON")
            wait_for("the new node to have its share",
                     lambda: nodes(cluster).get(new, {"copies": 0})["copies"] >= 2, 60)
            asked(cluster, "NODE", "LEAVE", cluster.id("s1"))
            wait_for("the node to be empty", lambda: nodes(cluster)["s1"]["state"] == b"empty", 60)
            print(f"        5 copies moved in {time.monotonic() - began:.1f} s, the longest pause "
                  f"of writes {1000 * max(t.longest_pause(began) for t in threads[:3]):.0f} ms")
            cluster.servers["s1"].stop()
            wait_for("the node to be down", lambda: nodes(cluster)["s1"]["silent_ms"] > 1100)
            asked(cluster, "NODE", "FORGET", cluster.id("s1"))
            time.sleep(0.5)
        for view in cluster.admin("VIEW", "LIST")["views"]:
            check_equal(len(view["members"]), 3)


def voters(cluster):
    group = cluster.ask(cluster.deciding(), "SHARD", "INFO")
    return {m["node"] for m in group["members"] if m["kind"] == b"voter"}


def test_coordinators_come_back():
    """Each with its data: one that was removed, and all of them at other addresses."""
    with Cluster(storage=1, replicas=1) as cluster:
        cluster.whole()
        names = cluster.coordinators()
        cluster.servers["c3"].stop()  # nobody remembers how the group was formed
        cluster.servers["c3"].start()
        asked(cluster, "COORDINATOR", "REMOVE", 3)
        wait_for("3 to be removed", lambda: voters(cluster) == {1, 2})
        asked(cluster, "COORDINATOR", "ADD",
              f"3=127.0.0.1:{cluster.links['c3']}/{cluster.ports['c3']}")
        wait_for("3 to have a vote again", lambda: voters(cluster) == {1, 2, 3})

        for server in cluster.servers.values():
            server.stop()
        moved = {}
        for ports in (cluster.ports, cluster.links):
            for name, port in zip(names, free_ports(len(names))):
                moved[str(ports[name])] = str(port)
                ports[name] = port
        for server in cluster.servers.values():
            server.sets = [re.sub(r"\b\d{4,5}\b", lambda m: moved.get(m[0], m[0]), each)
                           for each in server.sets]
            server.start(wait=False)
        for server in cluster.servers.values():
            server.wait_ready()
        leader = int(cluster.deciding()[1:])
        wait_for("the leader to say where it is", lambda: cluster.ports[f"c{leader}"] in [
            int(c["address"].rsplit(b":", 1)[1]) for c in cluster.admin("COORDINATOR", "LIST")])
        cluster.whole()


def test_coordinators_come_and_go_under_load():
    with Cluster(HURRY, gateways=1, shards=2) as cluster:
        with clients_write(cluster):
            for count in (4, 5, 6):
                new, called = cluster.start_coordinator()
                asked(cluster, "COORDINATOR", "ADD", called)
                wait_for(f"{new} to have a vote",
                         lambda n=count: voters(cluster) == set(range(1, n + 1)))
            for old in (1, 2, 3):  # one of them leads
                asked(cluster, "COORDINATOR", "REMOVE", old)
                wait_for(f"the others to decide without {old}",
                         lambda n=old: voters(cluster) == set(range(n + 1, 7)))
                cluster.servers[f"c{old}"].stop()
            check_equal([c["node"] for c in cluster.admin("COORDINATOR", "LIST")], [4, 5, 6])
            victim = cluster.primary()
            cluster.servers[victim].kill()
            wait_for("another primary", lambda: cluster.primary() != victim)
            cluster.servers[victim].start()  # all coordinators that it is configured with are gone
            cluster.healthy()
            leader = cluster.deciding()
            silent, left = (n for n in cluster.coordinators() if n != leader)
            cluster.servers[silent].kill()
            missed = f"node {silent[1:]} of this group is not reached".encode()
            wait_for("it to be missed",
                     lambda: any(each.startswith(missed) for each in
                                 cluster.ask(leader, "VIEW", "LIST")["problems"]))
            with cluster.client(leader) as c:
                answer = c.error("COORDINATOR", "REMOVE", left[1:])
                check("no majority" in answer, answer)


def test_what_cannot_be_is_refused():
    with Cluster(shards=1) as cluster:
        cluster.whole()
        leader = cluster.deciding()
        with cluster.client(leader) as c:
            for order, why in ((("SHARD", "MOVE", 7, "0-10"), "no shard 7"),
                               (("SHARD", "MOVE", 1, "99999"), "names no slots"),
                               (("SHARD", "LEAVE", 1), "no other shard"),
                               (("SHARD", "CANCEL", 5), "no such goal"),
                               (("COORDINATOR", "ADD", "10.0.0.4"), "names no coordinator"),
                               (("COORDINATOR", "ADD", "1=h:1/2"), "a new number"),
                               (("COORDINATOR", "ADD", "11=h:1/2"), "a storage node has"),
                               (("COORDINATOR", "REMOVE", 9), "no such coordinator")):
                answer = c.error(*order)
                check(answer.startswith("ERR ") and why in answer, answer)

        for order in (("SHARD", "MOVE", 7, "0-10"), ("SHARD", "MOVE", 1, "99999"),
                      ("SHARD", "LEAVE", 1), ("SHARD", "CANCEL", 5), ("SHARD", "COPIES", 4),
                      ("NODE", "LEAVE", 11)):
            refusals = []
            for name in cluster.coordinators():
                try:
                    cluster.ask(name, *order)
                except ReplyError as e:
                    refusals.append(str(e))
            check_equal(len(refusals), 3, f"refusals of {order}")
            check(any(r.startswith("ERR ") for r in refusals), refusals)


if __name__ == "__main__":
    main(globals())

"""What `holdfast status` and NODE CAN-STOP say when a link is cut or a clock is wrong, and that
healthy shards go on beside one that has no majority."""
import contextlib
import subprocess
import time

from fixtures import harness
from fixtures.clocks import shifted_clock
from fixtures.cluster import PATIENT, Cluster
from fixtures.group import Group
from fixtures.harness import Server, check, check_equal, wait_for


def status(port):
    """The exit code and the output."""
    done = subprocess.run([harness.BINARY, "status", "--port", str(port)],
                          capture_output=True, text=True, timeout=60)
    return done.returncode, done.stdout + done.stderr


def wait_for_problem(port, text):
    def told():
        code, output = status(port)
        return code == 1 and text in output
    wait_for(f"status to say '{text}'", told)


def wait_until_well(port):
    wait_for("all is well", lambda: status(port)[0] == 0)


def test_a_start_with_a_clock_that_is_ahead_erases_nothing():
    search = "FT.SEARCH", "i", "@field:{value}", "NOCONTENT"
    with shifted_clock() as (env, shift), Server(env=env) as server:
        with server.client() as c:
            c.pipeline([("SET", f"key:{i}", i, "EX", 3600) for i in range(1000)])
            c("HSETEX", "hash", "EX", 3600, "FIELDS", 1, "field", "value")
            c("SET", "written", "old", "EX", 3600)
            c("HSET", "partly", "field", "value", "other", "stays")
            c("HEXPIRE", "partly", 3600, "FIELDS", 1, "field")
            c("FT.CREATE", "i", "SCHEMA", "field", "TAG")
        server.stop()
        shift(7200)
        server.start()
        with server.client() as c:
            check_equal(c.pipeline([("GET", f"key:{i}") for i in range(1000)]), [None] * 1000)
            check_equal((c("HGETALL", "hash"), c("EXISTS", "hash"), c("KEYS", "k*")), ([], 0, []))
            check_equal(c("APPEND", "written", "new"), 3)
            check_equal(c(*search), [0])
        time.sleep(1.5)
        shift(0)
        with server.client() as c:
            wait_for("the true time", lambda: int(c("TIME")[0]) < time.time() + 60)
            check_equal(c("EXISTS", "hash", *(f"key:{i}" for i in range(1000))), 1001)
            check_equal(c("GET", "written"), b"new")
            check_equal(c(*search), [2, b"hash", b"partly"])


def test_a_cut_link_is_told_and_forbids_a_stop():
    with Cluster(PATIENT, coordinators=1, gateways=1, relay=True) as cluster:
        primary = cluster.healthy()
        cut, other = (name for name in cluster.storage() if name != primary)
        coordinator = cluster.ports["c1"]

        def can_stop(name):
            return cluster.admin("NODE", "CAN-STOP", cluster.id(name))["can_stop"] == b"yes"

        cluster.relay("part", cluster.id(primary), cluster.id(cut))
        wait_for_problem(coordinator, f"node {cluster.id(cut)} is cut off from its primary")
        check(not can_stop(other), "the only good replica may be stopped")
        wait_for("the useless one may be stopped", lambda: can_stop(cut))
        cluster.relay("join", cluster.id(primary), cluster.id(cut))
        wait_until_well(coordinator)

        cluster.relay("part", cluster.id(cut), cluster.id(other))
        wait_for_problem(coordinator, f"does not hear node {cluster.id(other)}")
        check(not can_stop(primary), "the primary may be stopped, though nobody could take over")
        cluster.relay("join", cluster.id(cut), cluster.id(other))
        wait_until_well(coordinator)

        cluster.relay("part", cluster.id(primary), 0)
        with cluster.client("g1") as client:
            client.send("GET", "k")
            wanted = f"the gateway of node 21 gets no answer from node {cluster.id(primary)}"
            wait_for("the gateway's trouble", lambda: any(
                wanted.encode() in each for each in cluster.admin("VIEW", "LIST")["problems"]))
        cluster.relay("join", cluster.id(primary), 0)
        wait_until_well(cluster.ports["g1"])


def set_expiring(client):
    check_equal(client("SET", "session", "1", "EX", 1800), "OK")
    check_equal(client("HSET", "hash", "field", "1"), 1)
    check_equal(client("HEXPIRE", "hash", 1800, "FIELDS", 1, "field"), [1])


def check_nothing_expired(client):
    """The short key shows that the cycle which removes expired keys has run meanwhile."""
    check_equal(client("SET", "short", "1", "PX", 200), "OK")
    wait_for("the short key to expire", lambda: client("DBSIZE") <= 2)
    check_equal((client("GET", "session"), client("HGET", "hash", "field")), (b"1", b"1"))
    check(abs(int(client("TIME")[0]) - time.time()) < 600, "TIME goes by the wrong clock")


def test_a_jump_of_the_clock_expires_nothing():
    with shifted_clock() as (env, shift), Server(env=env) as server, server.client() as client:
        set_expiring(client)
        shift(3600)
        check_nothing_expired(client)
        wait_for_problem(server.port, "has jumped, and is 3600.0 s ahead")
        wait_for("a line in the log", lambda: "has jumped" in server.log())
        shift(0)
        wait_until_well(server.port)


def test_a_member_with_a_wrong_clock_goes_by_the_others():
    with shifted_clock() as (env, shift), Group(PATIENT) as group:
        group.primary()
        shift(3600)
        group.kill(1)
        group.servers[1].env = env
        group.start(1)
        wrong = "s ahead of those of most other nodes"
        wait_for_problem(group.ports[2], wrong)
        with Server("mode=gateway", f"gateway.seeds=127.0.0.1:{group.ports[2]}") as gateway:
            wait_for_problem(gateway.port, wrong)
        with group.client(group.primary()) as client:
            set_expiring(client)

        def leads():
            primary = group.primary()
            if primary != 1:
                with contextlib.suppress(harness.ReplyError):
                    group.ask(primary, "SHARD", "HANDOVER", 1)
            return primary == 1
        wait_for("node 1 to lead", leads)
        with group.client(1) as client:
            check_nothing_expired(client)
        shift(0)
        wait_until_well(group.ports[2])


def test_a_shard_without_a_majority_does_not_block_its_neighbours():
    with Cluster(PATIENT, "engine.wal_bytes=1mb", coordinators=1, storage=4, shards=4) as cluster:
        cluster.healthy()
        # Each shard lacks another one of the four nodes, so the loss of two stops two shards.
        members = {view["shard"]: {cluster.name_of(each["node"]) for each in view["members"]}
                   for view in cluster.admin("VIEW", "LIST")["views"]}
        stuck, host = 1, cluster.primary(1)
        lost = members[stuck] - {host}
        healthy = next(shard for shard, nodes in members.items() if len(nodes & lost) == 1)
        cluster.hand_over(host, healthy)

        def key_of(shard):
            with cluster.client(host) as client:
                return next(key for key in map(str, range(1000))
                            if client("CLUSTER", "KEYSLOT", key) // 4096 == shard - 1)

        kept, busy = key_of(stuck), key_of(healthy)
        with cluster.client(host) as waiting, cluster.client(host, timeout=30) as client:
            check_equal(waiting("SET", kept, "acknowledged"), "OK")
            for name in lost:
                cluster.servers[name].process.kill()
            waiting.send("APPEND", kept, ", or not")
            for _ in range(120):
                check_equal(client.pipeline([("SET", busy, "v" * 10_000)] * 4), ["OK"] * 4)
        check("moved out of the way" in cluster.servers[host].log(), "the log was not carried")
        for name in (host, *lost):
            cluster.servers[name].kill()
        # Only this node and one that may lack the write decide what the shard has.
        for name in (host, min(lost)):
            cluster.servers[name].start()
        value = cluster.ask(cluster.primary(stuck), "GET", kept)
        check(value in (b"acknowledged", b"acknowledged, or not"), value)


if __name__ == "__main__":
    harness.main(globals())

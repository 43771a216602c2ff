"""Nodes of one cluster meet the coordinators of another, which has the same cluster.id and the same
addresses. Each keeps its data."""
import shutil
import subprocess

from fixtures.cluster import PATIENT, Cluster
from fixtures.harness import BINARY, ReplyError, check, check_equal, info, main, wait_for

KEYS = 200


def small_cluster(gateway_ports=True):
    return Cluster(PATIENT, "engine.wal_bytes=8mb", coordinators=1, gateway_ports=gateway_ports)


def fill(cluster, prefix):
    with cluster.client(cluster.whole(), timeout=30) as c:
        check_equal(c.pipeline([("SET", f"{prefix}{i}", i) for i in range(KEYS)]), ["OK"] * KEYS)


def count(cluster, prefix, door="g@s1"):
    with cluster.client(door, timeout=30) as c:
        return sum(c.pipeline([("EXISTS", f"{prefix}{i}") for i in range(KEYS)]))


def status(cluster, name):
    done = subprocess.run([BINARY, "status", "--port", str(cluster.ports[name])],
                          capture_output=True, text=True, timeout=60)
    return done.returncode, done.stdout + done.stderr


def attempt(cluster, *command):
    """The reply of the coordinator, which may be an error."""
    try:
        return cluster.ask("c1", *command)
    except ReplyError as error:
        return str(error)


def identity(cluster, name):
    return cluster.ask(name, "VIEW", "LIST").get("identity")


def swap_disks(cluster, names, out, into=None):
    """Restarts the nodes with the data.dirs that were called `into`, or with empty ones."""
    for name in names:
        cluster.servers[name].kill()
    for name in names:
        server = cluster.servers[name]
        (server.directory / "data").rename(server.directory / out)
        if into is not None:
            (server.directory / into).rename(server.directory / "data")
        server.start()


def hand_over_often(cluster):
    """Makes the cluster's history longer than that of one that has just begun."""
    for name in ("s1", "s2", "s3", "s1"):
        cluster.hand_over(name)


def is_refused(cluster, name):
    with cluster.client(name, timeout=10) as c:
        return any("belongs to another cluster" in text for text in info(c).values())


def test_an_old_node_keeps_its_data_and_the_new_cluster_too():
    for longer in ("old", "new"):
        with small_cluster() as cluster:
            identities = {}
            for age in ("old", "new"):
                if age == "new":
                    swap_disks(cluster, list(cluster.servers), out="old")
                fill(cluster, age)
                if age == longer:
                    hand_over_often(cluster)
                identities[age] = identity(cluster, "c1")
                for name in cluster.storage():
                    wait_for(f"{name} to know it", lambda n=name, a=age:
                             identity(cluster, n) == identities[a])

            swap_disks(cluster, ["s3"], out="new", into="old")
            wait_for("the old node to be refused", lambda: is_refused(cluster, "s3"))
            check(identities["old"] != identities["new"], identities)
            wait_for("the cluster to miss it", lambda: "is down" in status(cluster, "c1")[1])
            code, text = status(cluster, "s3")
            check(code == 1 and "belongs to another cluster" in text, text)
            check("A majority" not in text, text)
            check("have a cluster" in attempt(cluster, "VIEW", "RECOVER"), "VIEW RECOVER")
            check_equal((count(cluster, "new"), count(cluster, "old")), (KEYS, 0))

            cluster.servers["c1"].kill()
            shutil.rmtree(cluster.servers["c1"].directory / "data")
            cluster.servers["c1"].start()
            wait_for("two clusters to be told apart",
                     lambda: "different clusters" in attempt(cluster, "VIEW", "RECOVER"))

            # Node 13 has kept its copy: the old cluster has a majority with just one more.
            cluster.servers["s2"].kill()
            swap_disks(cluster, ["s1"], out="new", into="old")
            wait_for("the old cluster", lambda: attempt(cluster, "VIEW", "RECOVER", 12) == "OK")
            check_equal(identity(cluster, "c1"), identities["old"])
            cluster.primary()
            check_equal((count(cluster, "old"), count(cluster, "new")), (KEYS, 0))


def test_a_node_without_its_map_is_known_by_its_copies():
    """So is one that last ran a version without identities."""
    with small_cluster() as cluster:
        fill(cluster, "old")
        swap_disks(cluster, list(cluster.servers), out="old")
        fill(cluster, "new")
        (cluster.servers["s3"].directory / "old" / "cluster.map").unlink()
        swap_disks(cluster, ["s3"], out="new", into="old")
        wait_for("it to be refused", lambda: "copies that this cluster did not give it" in
                 status(cluster, "c1")[1])
        check_equal(cluster.ask("s3", "VIEW", "LIST")["revision"], 0)
        check_equal(count(cluster, "new"), KEYS)
        swap_disks(cluster, ["c1", "s1"], out="new", into="old")
        cluster.primary()
        check_equal(count(cluster, "old"), KEYS)


if __name__ == "__main__":
    main(globals())

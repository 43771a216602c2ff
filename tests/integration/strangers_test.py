"""Nodes of one cluster meet the coordinators of another, which has the same cluster.id and the same
addresses. Each keeps its data."""
import shutil

from fixtures.harness import check, check_equal, main, wait_for
from fixtures.small_clusters import (KEYS, attempt, count, fill, hand_over_often, is_refused,
                                     small_cluster, status, swap_disks)


def identity(cluster, name):
    return cluster.ask(name, "VIEW", "LIST").get("identity")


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

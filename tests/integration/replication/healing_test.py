"""What a group does by itself when its nodes are replaced one by one, as pods are: empty disks,
new members, and a new password."""
import shutil
import time

from fixtures.group import Group
from fixtures.harness import BINARY, Client, check, check_equal, info, main, run, wait_for

SMALL = "engine.wal_bytes=4mb"


def voters(group):
    """Their numbers, if all of them are connected and there is no learner."""
    members = group.shard(group.primary())["members"]
    settled = all(m["kind"] == b"voter" and m["connected"] for m in members)
    return settled and sorted(m["node"] for m in members)


def data(group, node):
    return group.servers[node].directory / "data"


def test_empty_members_heal_but_never_outvote_the_data():
    with Group(SMALL) as group:
        group.ask(group.primary(), "SET", "k", "v")
        for node in (1, 2, 3):
            group.kill(node)
            shutil.rmtree(data(group, node))
            group.start(node)
            wait_for(f"node {node} votes again", lambda n=node: voters(group) == [1, 2, 3] and
                     group.member(group.primary(), n)["store"] == group.shard(n)["store"])
            group.wait_applied(node)
        check_equal(group.ask(group.primary(), "GET", "k"), b"v")

        for node in (1, 2):
            group.kill(node)
        data(group, 1).rename(group.directory / "kept")
        shutil.rmtree(data(group, 2))
        for node in (1, 2):
            group.start(node)
        wait_for("node 3 says why it waits",
                 lambda: group.ask(3, "INFO", "health").count(b"has another store") == 2)
        time.sleep(1)  # two elections' time
        check_equal([group.find_primary(), group.shard(1)["last"], group.shard(2)["last"]], [0] * 3)
        group.kill(1)
        shutil.rmtree(data(group, 1))
        (group.directory / "kept").rename(data(group, 1))
        group.start(1)
        wait_for("all vote", lambda: voters(group) == [1, 2, 3])
        check_equal(group.ask(group.primary(), "GET", "k"), b"v")


def test_later_nodes_join_and_stay_out_once_removed():
    with Group(SMALL, "cluster.first_nodes=2") as group:
        wait_for("node 3 joins", lambda: voters(group) == [1, 2, 3])
        check("the group is formed" not in group.servers[3].log(), "node 3 was a founder")
        primary = group.primary()
        remove = (BINARY, "remove", "--port", group.ports[3])
        run(*remove, 9, expect=64)
        check_equal(run(*remove, primary), "done\n")
        time.sleep(0.5)  # a primary looks for new members every 0.1 s
        check_equal(voters(group), sorted({1, 2, 3} - {primary}))


def test_a_password_is_changed_node_by_node():
    with Group(SMALL, "resp.shared_users=no", gateway_ports=True) as group:
        primary = group.primary()
        other = next(n for n in group.ports if n != primary)
        for node in group.ports:  # Without shared users, this stands for a change of its file.
            group.ask(node, "CONFIG", "SET", "resp.password", "old")
        with group.client(other) as c:
            c("AUTH", "old")
            c("CONFIG", "SET", "resp.password", "new", "resp.previous_password", "old")
        with Client(group.gateways[other]) as plain, group.client(primary) as c:
            check(plain.error("AUTH", "neither").startswith("WRONGPASS"), "a third password")
            check_equal([plain("AUTH", "old"), plain("AUTH", "new")], ["OK", "OK"])
            check_equal(plain("SET", "k", "v"), "OK")
            check_equal(info(plain)["gateway_retries"], "0")
            c("AUTH", "old")
            c("CONFIG", "SET", "resp.password", "new")
            c("CLIENT", "KILL", "TYPE", "normal")
            check_equal(plain("GET", "k"), b"v")
            c("CONFIG", "SET", "resp.previous_password", "old")
            c("ACL", "SETUSER", "app", "on", ">new")
            check(c.error("AUTH", "app", "old").startswith("WRONGPASS"), "another user")
            c("ACL", "SETUSER", "default", "resetpass", ">third")
            check(c.error("AUTH", "old").startswith("WRONGPASS"), "after resetpass")


if __name__ == "__main__":
    main(globals())

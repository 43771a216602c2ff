"""A single server becomes a group of three while clients write, and a single server again; and a
store that is one of several copies is not taken for the only one."""
import contextlib

from fixtures import load
from fixtures.cluster import STEADY, Cluster
from fixtures.growing import Nodes, attempt
from fixtures.harness import BINARY, Client, Server, check, check_equal, main, run, wait_for
from fixtures.machines import contents, fill


@contextlib.contextmanager
def writers(nodes, count=4):
    told = load.Told()
    made = [load.Writer(nodes.ports, f"w{i}", timeout=2, told=told) for i in range(count)]
    with load.running(made) as threads:
        yield threads


def check_kept(nodes, threads, node):
    with Client(nodes.ports[node]) as c:
        for thread in threads:
            thread.check(c)


def test_a_single_server_becomes_a_group_and_a_single_server_again():
    with Nodes() as nodes:
        nodes.start(1)
        check_equal(nodes.ask(1, "SET", "before", "1"), "OK")
        with writers(nodes) as threads:
            wait_for("writes", lambda: all(t.number > 50 for t in threads))
            nodes.start_member(2)
            nodes.start_member(3)
            check_equal(nodes.ask(1, "CONFIG", "SET", "cluster.replication", "raft",
                                  "cluster.node", 1, "cluster.members", nodes.members), "OK")
            for node in (2, 3):
                wait_for(f"node {node} can be added",
                         lambda n=node: attempt(nodes, "SHARD", "ADDMEMBER", n))
                wait_for(f"node {node} votes", lambda n=node: nodes.kinds().get(n) == "voter")
            written = [t.number for t in threads]
            wait_for("more writes", lambda: all(t.number > w + 50
                                                for t, w in zip(threads, written)))
        check_kept(nodes, threads, 1)
        check(all(not t.errors for t in threads), "errors")

        # The first one goes, and nothing with it.
        nodes.servers[1].kill()
        primary = wait_for("another primary", lambda: next(
            (n for n in (2, 3) if nodes.ask(n, "SHARD", "INFO")["accepting"] == 1), 0))
        check_kept(nodes, threads, primary)
        check_equal(nodes.ask(primary, "GET", "before"), b"1")

        # What it has may be old by now: not as the only one.
        check_equal(nodes.ask(primary, "SET", "since", "2"), "OK")
        alone = Server(f"resp.port={nodes.ports[1]}", directory=nodes.directory / "1", wait=False)
        _, error = alone.process.communicate(timeout=30)
        check_equal(alone.process.returncode, 78)
        check("one of several copies (nodes 1, 2, 3)" in error, error)
        check("holdfast rescue" in error, error)
        nodes.start_member(1)

        # And back, with clients at work.
        with writers(nodes) as threads:
            for node in {1, 2, 3} - {primary}:
                wait_for(f"node {node} is let go",
                         lambda n=node: attempt(nodes, "SHARD", "REMOVEMEMBER", n, at=primary))
            wait_for("one is left", lambda: nodes.kinds(primary) == {primary: "voter"})
            written = [t.number for t in threads]
            for node in {1, 2, 3} - {primary}:
                nodes.servers[node].stop()
            wait_for("more writes", lambda: all(t.number > w + 50
                                                for t, w in zip(threads, written)))
        check_kept(nodes, threads, primary)
        check_equal(nodes.ask(primary, "CONFIG", "SET", "cluster.replication", "none"), "OK")
        nodes.servers[primary].stop()
        nodes.start(primary)
        check_kept(nodes, threads, primary)
        check_equal(nodes.ask(primary, "GET", "since"), b"2")


def test_the_store_of_a_single_server_founds_a_group():
    with Nodes() as nodes:
        nodes.start(1)
        for i in range(100):
            nodes.ask(1, "SET", f"k{i}", i)
        nodes.servers[1].stop()
        for node in (1, 2, 3):
            nodes.start_member(node)
        check_equal(nodes.ask(1, "GET", "k7"), b"7")
        wait_for("all have it", lambda: nodes.kinds() == {n: "voter" for n in (1, 2, 3)})
        nodes.servers[1].kill()
        primary = wait_for("another primary", lambda: next(
            (n for n in (2, 3) if nodes.ask(n, "SHARD", "INFO")["accepting"] == 1), 0))
        check_equal(nodes.ask(primary, "DBSIZE"), 100)


def test_a_single_server_with_databases_becomes_a_cluster():
    wanted = []

    def single_server(directory):
        with Server(directory=directory / "s1") as server, server.client() as client:
            fill(client)
            wanted.append(contents(client))
            server.stop()

    with Cluster(STEADY, coordinators=1, storage=2, replicas=1, gateways=1,
                 prepare=single_server) as cluster:
        cluster.whole()
        client = cluster.client("g1", timeout=60)
        check_equal(contents(client), wanted[0], "in the cluster")
        joined = wait_for("a second shard", lambda: client("SHARD", "JOIN"))
        wait_for("a move", lambda: client("SHARD", "MOVE", joined, "db1"))
        wait_for("its end", lambda: cluster.view(joined)["slots"] and
                 not cluster.admin("SHARD", "MOVES"), 60)
        check_equal(contents(client), wanted[0], "after the move")

        # The rescued shard has that database alone, and the users, which its log lacks.
        client("ACL", "SETUSER", "app", "on", ">word", "~*", "+@all")
        node = cluster.servers[cluster.primary(joined)]
        node.stop()
        rescued = cluster.directory / "rescued"
        run(BINARY, "rescue", node.directory / "data", rescued)
        with Server(f"data.dir={rescued}/shard-{joined}") as server, server.client() as client:
            client("AUTH", "app", "word")
            found = contents(client)[0]
            check_equal((found[1], found[15][2]), (wanted[0][0][1], 0), "databases 1 and 15")


if __name__ == "__main__":
    main(globals())

"""`holdfast import URL` and `compare` with a Holdfast as the source, above all a gateway."""
import re

from fixtures.backups import holdfast
from fixtures.cluster import PATIENT, Cluster
from fixtures.group import Group
from fixtures.harness import Client, Server, check, check_equal, main, wait_for
from fixtures.importing import FOLLOWS, Import, differences, forwarding, imported


def small_cluster(*sets):
    return Cluster(PATIENT, *sets, coordinators=1, storage=2, shards=2, replicas=1, gateways=1)


def url(port):
    return f"redis://127.0.0.1:{port}"


def test_a_database_whose_node_is_down_is_not_empty():
    with small_cluster("gateway.standalone=yes") as cluster, Server() as target:
        with cluster.client("g1", timeout=30) as c:
            wait_for("a write", lambda: c.pipeline([("SELECT", 3), ("SET", "k", 3)]) == ["OK"] * 2)
        holder, = (n for n in ("s1", "s2") if b"db3:" in cluster.ask(n, "INFO", "keyspace"))
        cluster.servers[holder].kill()
        said = holdfast("compare", f"127.0.0.1:{cluster.ports['g1']}", "--port", target.port,
                        status=69)
        check("not all nodes" in said, said)


def test_a_database_that_a_gateway_does_not_list_is_not_empty():
    """So it is while a node answers, but does not serve the shard."""
    def hide(data):
        return data.replace(b"db3:keys", b"xx3:keys")

    with small_cluster() as cluster, Server() as target, target.client() as theirs:
        cluster.whole()
        with cluster.client("g1") as c, forwarding(c.port, hide) as (port, _):
            c.pipeline([("SELECT", 3), ("SET", "k", 3)])
            holdfast("compare", f"127.0.0.1:{port}", "--port", target.port, status=1)
            holdfast("compare", f"127.0.0.1:{target.port}", "--port", port, status=1)
            imported(url(port), target.port)
            check_equal(theirs.pipeline([("SELECT", 3), ("GETDEL", "k")]), ["OK", b"3"])
            imported(url(target.port), port, "--exact")
            check_equal(c("GET", "k"), None)


def test_a_swap_through_another_gateway_is_not_missed():
    with Group(gateway_ports=True) as group, Server() as target:
        group.primary()
        with Client(group.gateways[1]) as c, Client(group.gateways[2]) as other:
            c("CONFIG", "SET", "notify-keyspace-events", "EA")
            c.pipeline([("SELECT", 1), ("SET", "k", 1), ("SELECT", 2), ("SET", "k", 2)])
            with Import(url(c.port), target.port, "--follow", "--trust-events") as tool:
                tool.says(FOLLOWS)
                c("SET", "heard", 1)
                with target.client() as theirs:
                    theirs("SELECT", 2)
                    wait_for("an event", lambda: theirs("EXISTS", "heard"))
                check_equal(other("SWAPDB", 1, 2), "OK")
                tool.finish()
        with target.client() as theirs:
            check_equal(theirs.pipeline([("SELECT", 1), ("GET", "k")]), ["OK", b"2"])


def test_the_messages_of_a_feed_are_not_missed():
    with Server() as source, Server() as target, source.client() as c:
        c("CONFIG", "SET", "notify-keyspace-events", "EA")
        c("FEED", "CREATE", "f", "MATCH", "k*")
        c("SET", "k", 0)
        with Import(url(source.port), target.port, "--scan", "--follow", "--trust-events") as tool:
            tool.says(FOLLOWS)
            c("SET", "k", 1)
            tool.finish()
        check_equal(differences(target.port, source.port), [])


def feeds_of(c):
    rows = (dict(zip(row[::2], row[1::2])) for row in c("FEED", "LIST"))
    return {tuple(row[name] for name in (b"name", b"match", b"maxlen", b"values")) for row in rows}


def test_feeds_come_once_the_keys_are_in_and_devices_are_named():
    with Server() as source, Server() as target, source.client() as c, target.client() as theirs:
        c.pipeline([("FEED", "CREATE", "f", "MATCH", "k*", "MAXLEN", 500, "VALUES", 9),
                    ("SET", "k", 1), ("WAL", "CREATE", "log", "SIZE", "16mb"),
                    ("VOLUME", "CREATE", "disk", "16mb")])
        said = imported(url(source.port), target.port, "--exact", code=1)
        check('left out the WAL device "log"' in said and 'the volume "disk"' in said, said)
        theirs.pipeline([("WAL", "CREATE", "log", "SIZE", "16mb"),
                         ("VOLUME", "CREATE", "disk", "16mb")])
        check("feeds: 1" in imported(url(source.port), target.port, "--exact"), "not told")
        check_equal(feeds_of(theirs), feeds_of(c))
        check_equal(theirs.pipeline([("XLEN", "f"), ("SET", "k", 2), ("XLEN", "f")]), [1, "OK", 2])


def test_the_feed_of_a_group_goes_on_in_a_cluster():
    with Group(gateway_ports=True) as group, small_cluster() as cluster:
        group.primary(), cluster.whole()
        with Client(group.gateways[1]) as c, cluster.client("g1") as theirs:
            wait_for("the feed", lambda: c("FEED", "CREATE", "f", "MATCH", "k*"))
            imported(url(c.port), theirs.port)
            check_equal(feeds_of(theirs), feeds_of(c))


def test_aliases_are_copied_or_named():
    """The proxy plays a source that lists aliases, with the help of a set."""
    def list_aliases(data):
        return data.replace(Client.encode("FT.ALIASLIST", "i"), Client.encode("SMEMBERS", "names"))

    with Server() as source, Server() as target, source.client() as c, \
            target.client() as theirs, forwarding(source.port, list_aliases) as (port, _):
        c.pipeline([("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC"), ("HSET", "h", "n", 1),
                    ("FT.ALIASADD", "books", "i"), ("SADD", "names", "books")])
        check("left out aliases" in imported(url(source.port), target.port, code=1), "not told")
        imported(url(port), target.port)
        check_equal(theirs("FT.SEARCH", "books", "*", "NOCONTENT"), [1, b"h"])


def test_a_gateway_counts_the_writes_of_all_nodes():
    def changes(info):
        return int(re.search(rb"rdb_changes_since_last_save:(\d+)", info)[1])

    with small_cluster() as cluster:
        cluster.whole()
        with cluster.client("g1") as c:
            for number in range(50):
                c("SET", number, 1)
            wait_for("the sum", lambda: changes(c("INFO")) == sum(
                changes(cluster.ask(name, "INFO")) for name in ("s1", "s2")), 10)


if __name__ == "__main__":
    main(globals())

"""A deployment goes from the last release to this one and back, node by node, while clients work:
no command through a gateway fails, and nothing acknowledged is lost.

HOLDFAST_OLD: the program of the last release. `make upgrade` builds it.
"""
import contextlib
import hashlib
import os
import re
import shutil
import tempfile
import time

import pytest

from fixtures import filler, load, slips
from fixtures.backups import holdfast
from fixtures.harness import (BINARY, Client, ReplyError, Server, Skipped, check, check_equal, main,
                              run, wait_for)
from fixtures.local_cluster import LocalCluster, RestartedWriter, clients_of, restart_each
from fixtures.stores import NEWEST_FORMAT, Deployment, Stored

pytestmark = pytest.mark.upgrade
OLD_FORMAT = 5
FINISH = ("SHARD", "UPGRADE", "FINISH")


def old_binary():
    old = os.environ.get("HOLDFAST_OLD")
    if not old:
        raise Skipped("HOLDFAST_OLD is not set: make upgrade")
    return old


def of_last_release(kind, **options):
    old_binary()
    return Deployment(Stored(f"format-{OLD_FORMAT}", kind), **options)


def finish(nodes):
    wait_for("the end of the upgrade", lambda: nodes.tool("upgrade", "finish"), 60)
    nodes.wait_for_format(NEWEST_FORMAT)


@pytest.mark.parametrize("kind", ["disk", "rocks", "group", "cluster"])
def test_the_last_release_reads_all_that_is_written_until_the_finish(kind):
    with of_last_release(kind, empty=True) as nodes:
        nodes.start(binary=old_binary())
        nodes.wait_for_format(OLD_FORMAT)
        nodes.ask("DEL", "absent")
        nodes.start()
        nodes.ask("DBSIZE")
        with nodes.client() as c:
            filler.write(c, nodes.source.facts(), "saved")
            nodes.save()
            filler.write(c, nodes.source.facts(), "logged")
        nodes.start(binary=old_binary())
        nodes.check_contents()

        nodes.start()
        finish(nodes)
        told = nodes.tool("status", expect=None)
        check("finished; the way back is closed" in told, told)
        nodes.start(binary=old_binary(), wait=False)
        for node in nodes.nodes.values():
            told = node.process.communicate(timeout=60)[1]
            check("has format" in told, told)
        nodes.start()
        nodes.check_contents()


def test_a_group_is_upgraded_and_taken_back():
    with of_last_release("group") as nodes:
        class Writer(RestartedWriter):
            gateways_restart = True

            def connect(self):
                return Client(self.ports[self.node], timeout=self.timeout, host=nodes.host)

        def roll(binary, *names):
            for name in names:
                nodes.nodes[name].stop()
                nodes.start(name, binary=binary)
                wait_for("a whole group", lambda: nodes.tool("status"), 60)
                wait_for("all clients go on",
                         lambda at=time.monotonic(): all(t.last_sent > at for t in threads))

        nodes.start(binary=old_binary())
        nodes.ask("DEL", "absent")
        told = load.Told()
        threads = [Writer({name: nodes.door(name) for name in nodes.nodes}, f"w{n}", told=told)
                   for n in range(2)]
        with load.running(threads):
            roll(BINARY, "m1", "m2", "m3")
            roll(old_binary(), "m3", "m1", "m2")
            roll(BINARY, "m1", "m2")
            told = holdfast("upgrade", "finish", "--host", nodes.host, "--port", nodes.ports["m1"],
                            status=1)
            check("older" in told, told)
            nodes.wait_for_format(OLD_FORMAT)
            roll(BINARY, "m3")
            finish(nodes)
        with nodes.client() as c:
            for thread in threads:
                thread.check(c)
        nodes.check_contents()


def test_a_new_member_leaves_the_way_back_open():
    """Its store was even made by a single server, as happens when the package is installed."""
    with of_last_release("group") as nodes, Server() as single:
        single.stop()
        shutil.rmtree(nodes.nodes["m3"].data)
        (single.directory / "data").rename(nodes.nodes["m3"].data)
        nodes.start()
        wait_for("a whole group", lambda: nodes.tool("status"), 60)
        nodes.wait_for_format(OLD_FORMAT)
        nodes.start(binary=old_binary())
        nodes.check_contents()


@pytest.mark.parametrize("end", ["finish", "revocation"])
def test_whoever_has_used_the_stored_key_is_disconnected(end):
    """The key with which 0.3.0 logs in is on every disk, so it must end with the upgrade."""
    with of_last_release("group") as nodes:
        nodes.start(binary=old_binary())
        nodes.start("m1")
        nodes.ask("ACL", "SETUSER", "app", "reset", "on", ">old", "~*", "+@all")
        with nodes.client() as app:
            app("AUTH", "app", "old")
            nodes.ask("ACL", "SETUSER", "app", "resetpass", ">new")
            for name in "m2", "m3":
                check_equal(app("SET", "k", name), "OK")
                nodes.start(name)
            state = (nodes.nodes["m1"].data / "shared.state").read_bytes()
            key = re.search(rb"[0-9a-f]{32,}", state)[0]
            with nodes.nodes["m2"].client() as holder, nodes.nodes["m2"].client() as late:
                holder("AUTH", "app", key)
                if end == "finish":
                    finish(nodes)
                else:
                    nodes.ask("SHARE", "ACL", "REVOKE", "default", hashlib.sha256().hexdigest())
                check(holder.at_end(), "the connection that has used the key")
                check("WRONGPASS" in late.error("AUTH", "app", key), "the key")
            check_equal(app("SET", "k", 4), "OK")


def test_a_rule_that_the_old_version_does_not_know_waits_for_the_finish():
    with of_last_release("disk") as new, of_last_release("rocks") as old:
        new.start()
        old.start(binary=old_binary())
        with new.client() as c, old.client() as older:
            names = [*c("COMMAND", "LIST"), *(b"@" + name for name in c("ACL", "CAT")),
                     b"@timeseries", b"ts.add", b"json.resp", b"vadd", b"vadd|key", b"@array"]
            for rule in [b"+" + name for name in names] + ["(-@cuckoo)"]:
                known, shared = (client.pipeline([[*words, "ACL", "SETUSER", "u", "reset", rule]])
                                 for client, words in [(older, []), (c, ["SHARE"])])
                check(shared == ["OK"] if known == ["OK"] else "finish" in str(shared), rule)
            c(*FINISH)
            share = ["SHARE", "ACL", "SETUSER", "u", "-@timeseries", "-shard|found"]
            wait_for("the rule", lambda: c.pipeline([share]) == ["OK"])


def test_searches_give_the_same_answers_throughout_an_upgrade():
    """There are just enough keys for pages beyond hit 64, which a gateway fetches in two rounds.
    An unoptimised old node takes 15 ms for each key, and gives up after 5 s."""
    questions = [line.split() for line in (
        "FT.AGGREGATE i word ADDSCORES LOAD 1 @__key APPLY @n*2 AS x SORTBY 2 @n DESC MAX 12",
        "FT.AGGREGATE i * GROUPBY 1 @tag REDUCE AVG 1 @n AS mean SORTBY 1 @mean",
        "FT.AGGREGATE i * LOAD 1 @text SORTBY 1 @n LIMIT 72 5", "FT.SEARCH i @tag:{$5|T1}",
        "FT.SEARCH i word WITHSCORES LIMIT 60 10", "FT.SEARCH i * SORTBY n")]
    with LocalCluster(old_binary()) as cluster:
        with Client(cluster.port("g1")) as c:
            c("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC", "tag", "TAG", "text", "TEXT")
            c.pipeline([("HSET", i, "n", i, "tag", f"T{i % 7}", "text", "word " * (1 + i % 5))
                        for i in range(80)])
            wanted = c.pipeline(questions)
        for binary, name in ((BINARY, "g1"), (BINARY, "s1"), (BINARY, "s2"), (old_binary(), "g1"),
                             (BINARY, "s3"), (BINARY, "g1")):
            cluster.binary = binary
            cluster.script("restart", name)
            with Client(cluster.port("g1")) as c:
                wait_for("the index", lambda: c.pipeline(questions[-1:]) == wanted[-1:])
                check_equal(c.pipeline(questions), wanted, f"after {name}")


def test_a_cluster_is_upgraded_and_taken_back():
    old = old_binary()
    with LocalCluster(old) as cluster:
        threads = clients_of(cluster)
        with load.running(threads):
            for binary in (BINARY, old):
                if binary == old:
                    drawn = common_identity(cluster)
                cluster.binary = binary
                pauses = restart_each(cluster, threads)
                print("        longest pause in ms: " + ", ".join(
                    f"{name} {pause * 1000:.0f}" for name, pause in pauses.items()), flush=True)
            slots_move_when_all_are_upgraded(cluster, threads)
            the_finish_waits_for_the_last_gateway(cluster, threads)
            check_equal(common_identity(cluster), drawn, "the identity, there and back")
        with Client(cluster.port("g1")) as c:
            for thread in threads:
                check(thread.acknowledged, "nothing was written")
                thread.check(c)
        print(f"        {sum(len(t.answered) for t in threads)} writes")


# The gateways' user has no right to the commands that only this version's gateways send.
USERS = """user default on nopass ~* &* +@all
user gw on >inner ~* &* +@all -@admin +acl|dryrun
user app on >pw ~w* ~{w* +@all -@admin
"""


class NamedWriter(RestartedWriter):
    """One who logs in, and sees that the limits of its user hold."""

    def connect(self):
        client = super().connect()
        client("AUTH", "app", "pw")
        return client

    def exactly_once(self, client):
        super().exactly_once(client)
        answer = client.pipeline([("GET", "forbidden")])[0]
        if not str(answer).startswith("NOPERM"):
            raise ReplyError(f"a key of others gave {answer!r}")


def test_the_users_of_acl_files_work_throughout_an_upgrade():
    with tempfile.NamedTemporaryFile("w") as users:
        users.write(USERS)
        users.flush()
        words = ["--coordinators", 1, "--set", f"resp.acl_file={users.name}",
                 "--set", "gateway.user=gw", "--set", "gateway.password=inner"]
        with LocalCluster(old_binary(), words) as cluster:
            threads = clients_of(cluster, NamedWriter)
            cluster.binary = BINARY
            with load.running(threads):
                restart_each(cluster, threads, "gsc")
            with Client(cluster.port("g1")) as c:
                for thread in threads:
                    thread.check(c)


def common_identity(cluster):
    """Waits until the coordinators and all storage nodes know the cluster by the same one."""
    def of(client):
        with contextlib.closing(client):
            client("HELLO", 3)
            return client("VIEW", "LIST")["identity"]

    def common():
        known = {of(leader(cluster)), *(of(Client(cluster.port(n))) for n in cluster.names("s"))}
        return known.pop() if len(known) == 1 else None
    return wait_for("one identity", common)


def test_a_clone_on_which_the_upgrade_is_tried_writes_nothing_to_the_original():
    with slips.deployment("cluster", slips.SECRET, shards=3) as production, \
            slips.deployment("cluster", slips.OTHER_SECRET, "gateway.retry_ms=2000",
                             shards=3) as staging:
        originals = slips.everyone(production)
        slips.kill(*originals)
        slips.unmount(*originals)
        for server in originals:
            server.binary = old_binary()
        slips.start(*originals)
        slips.clone(production, staging)
        coordinator, *others, early = slips.everyone(staging)
        slips.start(coordinator, early)
        wait_for("the coordinator's map", lambda: "is down" in slips.status(coordinator), 60)
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(Client(slips.door(early))) for _ in range(30)]
            for number, client in enumerate(clients):
                client.send("SET", f"staging{number}", 1)
            check("OK" not in [client.read() for client in clients], "a write is acknowledged")
        check_equal(slips.count(slips.door(originals[-1]), "staging"), 0, "writes in production")
        slips.start(*others)
        slips.write(slips.door(early), "staging")


def slots_move_when_all_are_upgraded(cluster, threads):
    """The gateways may stay as they were: they follow MOVED."""
    cluster.binary = BINARY
    restart_each(cluster, threads, "c")
    with contextlib.closing(leader(cluster)) as c:
        refused = c.error(*FINISH)
        check("upgrade or forget node 11, node 12, node 13" in refused, refused)
    restart_each(cluster, threads, "s")
    with contextlib.closing(leader(cluster)) as c:
        wait_for("the nodes to be connected",
                 lambda: not isinstance(c.pipeline([("SHARD", "SPLIT", 1)])[0], ReplyError))
        wait_for("half of the slots to move", lambda: not c("SHARD", "MOVES"), 60)
        check_equal(c("WAL", "CREATE", "log", "SIZE", "16mb"), "OK")
        check(len(c("VIEW", "LIST")) > 0, "views")


def the_finish_waits_for_the_last_gateway(cluster, threads):
    for thread in threads:
        thread.gateways_restart = True
    cluster.script("restart", "g1")
    with Client(cluster.port("g1")) as c:
        refused = c.error(*FINISH)
        check("gateway" in refused and "has an older version" in refused, refused)
    cluster.script("restart", "g2")
    run(BINARY, "upgrade", "finish", "--port", cluster.port("g1"))
    before = [len(thread.answered) for thread in threads]
    wait_for("further writes", lambda: all(
        len(thread.answered) > count for thread, count in zip(threads, before)))
    for thread in threads:
        thread.gateways_restart = False


def leader(cluster):
    """A connection to the coordinator that leads."""
    def attempt():
        for name in cluster.names("c"):
            client = Client(cluster.port(name))
            if not isinstance(client.pipeline([("SHARD", "BALANCE")])[0], ReplyError):
                return client
            client.close()
        return None
    return wait_for("a coordinator that leads", attempt)


if __name__ == "__main__":
    main(globals())

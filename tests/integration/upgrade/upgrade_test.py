"""A cluster goes from a released version to this one and back, node by node, while clients work:
no command through a gateway fails, and nothing acknowledged is lost. What only this version knows
stays through the other.

HOLDFAST_OLD: the program of a released version. `make upgrade` builds each of them.
HOLDFAST_EVERY_WAY: try all that closes the way back, and not only a sample. `make upgrade` does.
"""
import contextlib
import functools
import itertools
import os
import random
import subprocess
import tempfile
import time

import pytest

from fixtures import load, slips
from fixtures.harness import (BINARY, ROOT, Client, ReplyError, Skipped, check, check_equal, info,
                              main, run, wait_for)
from fixtures.local_cluster import LocalCluster, RestartedWriter, clients_of, restart_each
from fixtures.releases import SHAPES, Nodes, ServerOf
from fixtures.small_clusters import (KEYS, count, fill, hand_over_often, is_refused, small_cluster,
                                     status, swap_disks)

pytestmark = pytest.mark.upgrade
FORMAT_OF_02, FORMAT_OF_03, NEWEST_FORMAT = 4, 5, 6


def old_binary():
    old = os.environ.get("HOLDFAST_OLD")
    if not old:
        raise Skipped("HOLDFAST_OLD is not set: make upgrade")
    return old


@functools.cache
def old_knows(command):
    """JSON.SET came with format 3, and FEED with the second release."""
    with ServerOf(old_binary()) as server, server.client() as c:
        return c("COMMAND", "INFO", command) != [None]


@functools.cache
def old_format():
    """The format of the old release's new stores, or 0 if it is too old to tell."""
    with ServerOf(old_binary()) as server, server.client() as c:
        return int(info(c).get("store_format", 0))


def old_has_labels():
    return old_format() >= FORMAT_OF_03


def format_of_old(shape):
    """The format that this build finds in the new stores of the old release."""
    return old_format() or (3 if shape == "cluster" and old_knows("JSON.SET") else 2)


# What closes the way back to some release: its shapes, the commands, and a question about it.
CLOSERS = {
    "nothing": (SHAPES, [("SET", "plain", "v")], [("GET", "plain")]),
    "setting": (SHAPES, [("SHARE", "CONFIG", "SET", "slowlog-max-len", 200)], [("SHARE", "LIST")]),
    "user": (SHAPES, [("SHARE", "ACL", "SETUSER", "app", "on", ">pw")], [("SHARE", "LIST")]),
    "document": (SHAPES, [("JSON.SET", "d", "$", "[1]")], [("JSON.GET", "d")]),
    "filter": (SHAPES, [("BF.ADD", "f", "x")], [("BF.EXISTS", "f", "x")]),
    "index": (SHAPES, [("FT.CREATE", "i", "SCHEMA", "f", "TAG")], [("FT._LIST",)]),
    "parts": (SHAPES, [("RPUSH", "jobs", *[b"j" * 1000] * 1500), ("SAVE",)], [("LLEN", "jobs")]),
    "database": (["cluster"], [("SELECT", 1), ("SET", "k", "v")], [("SELECT", 1), ("GET", "k")]),
    "transactions": (["cluster"], [("SHARD", "TRANSACTIONS", "ON"), ("SET", "a", 1),
                                   ("RENAME", "a", "b")], [("MGET", "a", "b")]),
    "feed": (SHAPES, [("FEED", "CREATE", "changes", "MATCH", "*")], [("XLEN", "changes")]),
    "move": (["cluster"], [("SHARD", "MOVE", 2, "0-9")], [("DBSIZE",)]),
    "device": (["server", "cluster"], [("WAL", "CREATE", "log", "SIZE", "16mb")], [("DBSIZE",)]),
    "finish": (SHAPES, [("SHARD", "UPGRADE", "FINISH")], [("DBSIZE",)]),
}
OF_SECOND_RELEASE = ("feed", "move", "device")
SAMPLE = [("group", "disk", "setting", False), ("cluster", "disk", "transactions", True),
          ("server", "rocks", "document", False), ("server", "rocks", "finish", False)]


def go_back(shape, engine, closer, saves):
    """Gives what the old program did."""
    _, commands, question = CLOSERS[closer]
    keys = [f"{{a}}{n}".encode() for n in range(101)]
    with Nodes(shape, engine) as nodes:
        nodes.start(old_binary())
        wait_for("a write", lambda: nodes.at_owner([("SET", keys[0], keys[0])]))
        nodes.start(BINARY, env={"HOLDFAST_ENGINE_UPGRADE_FORMAT": "yes"} if closer == "parts"
                    else None)
        nodes.ask(("MGET", "a", "b"), *commands)
        for port in nodes.ports * 2 if saves else ():
            with Client(port) as c:
                wait_for("a checkpoint", lambda: c("SAVE"))
        wait_for("writes", lambda: nodes.at_owner([("SET", key, key) for key in keys[1:]]))
        answer = nodes.ask(*question)
        if closer in OF_SECOND_RELEASE and shape != "server" and not old_knows("FEED"):
            check("first release" in nodes.upgrade()["warning"], "no warning")
            return "is warned of"

        def outcome():
            if not all(server.runs() for server in nodes.servers):
                return "refuses"
            return nodes.at_owner([("MGET", *keys)]) == [keys] and "works"
        nodes.start(old_binary(), wait=False)
        for server in nodes.servers:
            server.process.stdout.readline()  # It is ready, or has ended.
        did = wait_for("the old program to refuse or to work", outcome, 60)
        if closer == "finish":
            wait_for("all to refuse", lambda: not any(s.runs() for s in nodes.servers))
        elif closer == "nothing" or old_knows("FEED" if closer in OF_SECOND_RELEASE
                                              else "JSON.SET"):
            check_equal(did, "works")
        nodes.start(BINARY)
        check(not any("is damaged" in server.log() for server in nodes.servers), "damage")
        check_equal(nodes.ask(("MGET", *keys)), keys)
        wait_for("the same answer", lambda: nodes.ask(*question) == answer)
        return did


def test_the_old_program_refuses_or_works_and_no_key_is_lost():
    old_binary()
    every = itertools.product(SHAPES, ("disk", "rocks"), CLOSERS, (False, True))
    for shape, engine, closer, saves in every if os.environ.get("HOLDFAST_EVERY_WAY") else SAMPLE:
        if shape in CLOSERS[closer][0] and (engine, closer) != ("rocks", "parts"):
            print(f"        {shape}, {engine}, {closer}{', saved' * saves}: ", end="", flush=True)
            print("it", go_back(shape, engine, closer, saves))


def test_finishing_needs_all_nodes_and_no_restart():
    old = old_binary()
    for shape in SHAPES:
        with Nodes(shape) as nodes:
            nodes.start(old)
            jobs = ("RPUSH", "jobs", *[b"j" * 1000] * 1500)
            wait_for("a write", lambda: nodes.at_owner([jobs]))
            if shape != "server":
                nodes.start(BINARY, 0, 2)
                wait_for("both releases", lambda: len(
                    {node["version"] for node in nodes.upgrade()["nodes"]}) == 2)
            wait_for("a refusal", lambda: "upgrade" in nodes.finish().stderr)
            nodes.start(BINARY)
            nodes.wait_for_format(format_of_old(shape))
            check_equal(nodes.upgrade()["finished"], False)
            wait_for("the end of the upgrade", lambda: nodes.finish().returncode == 0)
            nodes.wait_for_format(NEWEST_FORMAT)
            told = run(BINARY, "status", "--port", nodes.gateway, expect=None)
            check("finished; the way back is closed" in told, told)
            wait_for("it once more", lambda: nodes.finish(nodes.gateway).returncode == 0)
            nodes.ask(("SET", "a", 1), ("RENAME", "a", "b"))
            length = nodes.ask(jobs)
            with Client(nodes.ports[0]) as c:
                wait_for("parts", lambda: c("SAVE") and int(info(c)["value_parts"]) > 0)
            nodes.start(BINARY)
            check_equal(nodes.ask(("LLEN", "jobs")), length)


def labels(nodes):
    """The fields of each node's label, or None where it has none."""
    files = [server.directory / "data/label" for server in nodes.servers]
    return [dict(map(str.split, file.read_text().splitlines())) if file.exists() else None
            for file in files]


def finish_and_check_labels(nodes, shape):
    wait_for("the end of the upgrade", lambda: nodes.finish().returncode == 0)
    wait_for("all labels", lambda: all(labels(nodes)))
    found = labels(nodes)
    roles = ["member"] * 3 if shape == "group" else ["storage", "storage", "coordinator"]
    check_equal([(label["role"], label["node"]) for label in found], list(zip(roles, "123")))
    for port, label in zip(nodes.ports, found):
        with Client(port) as c:
            check_equal({info(c)["identity"], label["identity"]}, {found[0]["identity"]})
    check(int(found[0]["identity"], 16) != 0, "there is no identity")
    return found


@pytest.mark.parametrize("shape", ["group", "cluster"])
def test_labels_wait_for_the_finish(shape):
    if old_has_labels():
        return
    keys = [b"{k}%d" % n for n in range(4)]
    with Nodes(shape) as nodes:
        for binary, key in zip([old_binary(), BINARY] * 2, keys):
            nodes.start(binary)
            wait_for("a write", lambda: nodes.at_owner([("SET", key, key)]), 60)
            check_equal(labels(nodes), [None] * 3)
        finished = finish_and_check_labels(nodes, shape)
        check_equal(nodes.ask(("MGET", *keys)), keys)

        nodes.start(old_binary(), wait=False)
        for server in nodes.servers:
            told = server.process.communicate(timeout=60)[1]
            check(f"the store has format {NEWEST_FORMAT}" in told, told)
        nodes.start(BINARY)
        check_equal(nodes.ask(("MGET", *keys)), keys)
        check_equal(labels(nodes), finished)


def test_a_wrong_number_does_not_become_the_label_of_an_old_member():
    if old_has_labels():
        return
    with Nodes("group") as nodes:
        nodes.start(old_binary())
        wait_for("the group forms", lambda: nodes.at_owner([("SET", "k", "first")]))
        nodes.servers[2].kill()  # Its port for the other members has to be free.
        wait_for("a write that both others have", lambda: nodes.at_owner([("SET", "k", "v")]))
        slipped = nodes.servers[1]
        slipped.sets.append("cluster.node=3")
        nodes.start(BINARY, 1, wait=False)
        told = slipped.process.communicate(timeout=60)[1]
        check("node 2 of its group; cluster.node says 3" in told, told)
        check_equal(labels(nodes), [None] * 3)
        slipped.sets.pop()
        nodes.start(BINARY)
        finish_and_check_labels(nodes, "group")
        check_equal(nodes.ask(("GET", "k")), b"v")


def test_new_stores_start_finished():
    for shape in SHAPES:
        with Nodes(shape) as nodes:
            nodes.start(BINARY)
            nodes.ask(("MSET", "a", 1, "b", 2))
            nodes.wait_for_format(NEWEST_FORMAT)
            nodes.lose_disk(0)
            nodes.start(BINARY, 0)
            nodes.wait_for_format(NEWEST_FORMAT)


def test_a_storage_node_refuses_what_the_old_version_wrote_for_another():
    with Nodes("cluster") as nodes:
        nodes.start(old_binary())
        wait_for("a write", lambda: nodes.at_owner([("SET", "k", "v")]))
        nodes.start(BINARY, 0, 2)
        slipped = nodes.servers[1]
        slipped.sets.append("cluster.node=9")
        nodes.start(BINARY, 1, wait=False)
        if slipped.process.stdout.readline():  # The first release kept no map.
            check(not old_knows("FEED"), "it has started")
            wait_for("the coordinator to refuse it", lambda: "those of node 2" in run(
                BINARY, "status", "--port", nodes.ports[2], expect=None))
        else:
            told = slipped.process.communicate()[1]
            check(("that of storage node 2 " if old_has_labels() else
                   "node 2 of its cluster; cluster.node says 9") in told, told)
        check_equal(any(labels(nodes)), old_has_labels(), "whether there are labels")
        slipped.sets.pop()
        nodes.start(BINARY, 1)
        check_equal(nodes.ask(("GET", "k")), b"v")
        finish_and_check_labels(nodes, "cluster")


def test_a_new_member_leaves_the_way_back_open():
    """Its store was even made by a single server, as happens when the package is installed."""
    old = old_binary()
    with Nodes("group") as nodes, ServerOf(BINARY) as single:
        nodes.start(old)
        wait_for("a write", lambda: nodes.at_owner([("SET", "k", "v")]))
        nodes.lose_disk(1)
        single.stop()
        (single.directory / "data").rename(nodes.servers[1].directory / "data")
        nodes.start(BINARY)
        wait_for("a whole group", lambda: run(BINARY, "status", "--port", nodes.ports[0]), 60)
        nodes.wait_for_format(format_of_old("group"))
        check_equal(any(labels(nodes)), old_has_labels(), "whether there are labels")
        nodes.start(old)
        wait_for("the key", lambda: nodes.at_owner([("GET", "k")]) == [b"v"])


def test_what_the_old_version_does_not_know_stays():
    """From the log, and from what was saved of it. It has producers as a group of consumers."""
    old = old_binary()
    with ServerOf(old) as server:
        server.stop()
        server.binary = BINARY
        server.start()
        for saves in (False, True):
            with server.client() as c:
                again = ("XADD", "s", "IDMP", "producer", f"message {saves}", "*", "f", "v")
                entry = c(*again)
                check_equal(c("XGROUP", "CREATE", "s", f"group {saves}", "$"), "OK")
            for binary in (old, BINARY):
                server.kill()
                server.binary = binary
                server.start()
                with server.client() as c:
                    if binary == old:
                        check(c("XADD", "s", "*", "f", "v") > entry, "ids")
                    if saves:
                        c("BGSAVE")
                        wait_for("a checkpoint",
                                 lambda: info(c)["rdb_bgsave_in_progress"] == "0")
            with server.client() as c:
                check_equal(c(*again), entry)
        with server.client() as c:
            check_equal((c("XLEN", "s"), len(c("XINFO", "GROUPS", "s"))), (4, 2))


def test_the_old_version_opens_a_store_until_it_has_parts():
    old, jobs = old_binary(), [b"%01000d" % i for i in range(2000)]
    with ServerOf(old) as server:
        def live(binary, lengths):
            server.stop()
            server.binary = binary
            server.start()
            with server.client() as c:
                check_equal(c("RPUSH", "jobs", *jobs), lengths * len(jobs))
                check(c("LRANGE", "jobs", 0, -1) == jobs * lengths, "the list")
                c("BGSAVE")
                wait_for("a checkpoint", lambda: info(c)["rdb_bgsave_in_progress"] == "0")

        for lengths, binary in enumerate((old, BINARY, old), 1):
            live(binary, lengths)
        without_option = server.command()
        server.env = {"HOLDFAST_ENGINE_UPGRADE_FORMAT": "yes"}
        live(BINARY, 4)
        server.env = {}
        if old_knows("JSON.SET"):
            live(old, 5)
            return
        server.stop()
        refused = subprocess.run(without_option, capture_output=True, text=True, cwd=ROOT,
                                 timeout=60)
        check(refused.returncode != 0, "the old version ran")
        check("the store has format 3" in refused.stderr + server.log(), refused.stderr)
        server.start()
        live(BINARY, 5)


def test_documents_wait_for_the_last_node_of_a_cluster():
    if old_knows("JSON.SET"):
        return
    commands = [("JSON.SET", "d", "$", "1"), ("BF.ADD", "f", "x"),
                ("FT.CREATE", "i", "SCHEMA", "f", "TAG")]
    with LocalCluster(old_binary()) as cluster:
        cluster.binary = BINARY
        for name in cluster.names("c") + cluster.names("g") + cluster.names("s"):
            cluster.script("restart", name)
        # A node that restarts hands its shards over, so new primaries have an old backup.
        for binary, wanted in ((old_binary(), ["node 13 has an older version"] * 3),
                               (BINARY, ["OK", "1", "OK"])):
            cluster.binary = binary
            cluster.script("restart", "s3")
            with Client(cluster.port("g1")) as c:
                for command, word in zip(commands, wanted):
                    wait_for(f"{word!r} for {command[0]}",
                             lambda: word in str(c.pipeline([command])[0]))


def test_aliases_and_new_vectors_wait_for_the_finish():
    vector = "v VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2".split()
    commands = [("FT.ALIASADD", "a", "i"), ("FT._CREATEIFNX", "b", "ALIAS", "FOR", "i"),
                ("FT.CREATE", "j", "SCHEMA", *vector), ("FT.ALTER", "i", "SCHEMA", "ADD", *vector)]
    with Nodes("server", "disk") as nodes:
        nodes.start(old_binary())
        nodes.start(BINARY)
        with Client(nodes.ports[0]) as c:
            c("FT.CREATE", "i", "SCHEMA", "f", "TAG")
            if old_format() < FORMAT_OF_02:
                for command in commands:
                    check("upgrade finish" in c.error(*command), command)
                c("SHARD", "UPGRADE", "FINISH")
            for command in commands:
                wait_for(command[0], lambda: c.pipeline([command]) == ["OK"])


def test_a_library_that_the_old_version_cannot_read_waits_for_the_finish():
    if old_has_labels():
        return
    body = "\nredis.register_function('f', function() return 1 end)"
    quoted = ["FUNCTION", "LOAD", "REPLACE", '#!lua name="q"' + body]
    with ServerOf(BINARY) as finished, finished.client() as c:
        c(*quoted)
        dump = c("FUNCTION", "DUMP")
    with Nodes("server", "disk") as nodes:
        nodes.start(old_binary())
        nodes.start(BINARY)
        with Client(nodes.ports[0]) as c:
            for command in quoted, ["FUNCTION", "RESTORE", dump]:
                check("upgrade finish" in c.error(*command), command)
            check_equal(c("FUNCTION", "LOAD", "#!LUA Name=q " + body), b"q")
            c("SHARD", "UPGRADE", "FINISH")
            wait_for("the library", lambda: c.pipeline([quoted]) == [b"q"])


def test_a_rule_that_the_old_version_does_not_know_waits_for_the_finish():
    if not old_knows("SHARE"):
        return
    with Nodes("server", "disk") as nodes:
        nodes.start(old_binary())
        nodes.start(BINARY)
        with Client(nodes.ports[0]) as c, ServerOf(old_binary()) as old, old.client() as older:
            names = [*c("COMMAND", "LIST"), *(b"@" + name for name in c("ACL", "CAT")),
                     b"@timeseries", b"ts.add", b"json.resp", b"vadd", b"vadd|key", b"@array"]
            for rule in [b"+" + name for name in names] + ["(-@cuckoo)"]:
                known, shared = (client.pipeline([[*words, "ACL", "SETUSER", "u", "reset", rule]])
                                 for client, words in [(older, []), (c, ["SHARE"])])
                check(shared == ["OK"] if known == ["OK"] else "finish" in str(shared), rule)
            c("SHARD", "UPGRADE", "FINISH")
            share = ["SHARE", "ACL", "SETUSER", "u", "-@timeseries", "-shard|found"]
            wait_for("the rule", lambda: c.pipeline([share]) == ["OK"])


def test_searches_give_the_same_answers_throughout_an_upgrade():
    """There are just enough keys for pages beyond hit 64, which a gateway fetches in two rounds.
    An unoptimised old node takes 15 ms for each key, and gives up after 5 s."""
    if not old_knows("FT.AGGREGATE"):
        return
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


def test_a_queue_that_was_written_whole_is_cut_although_memory_is_full():
    old, job = old_binary(), random.randbytes(8000)
    with ServerOf(old) as server:
        with server.client() as c:
            c.pipeline([("RPUSH", "jobs", job)] * 4000)
            wait_for("a checkpoint", lambda: info(c)["rdb_changes_since_last_save"] == "0" or
                     not c.pipeline([("BGSAVE",)]))
        server.stop()
        server.binary, server.sets = BINARY, ["memory.limit=24mb", "engine.upgrade_format=yes"]
        server.start()
        with server.client() as c:
            check(c("LINDEX", "jobs", 0) == job, "the first job")
            wait_for("pages to leave memory", lambda: c.pipeline([("LINDEX", "jobs", 0)]) and
                     int(info(c)["cold_pages"]) > 0)
            wait_for("room", lambda: c.pipeline([("RPUSH", "jobs", job)]) == [4001])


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
            transactions_span_shards_once_they_are_on(cluster, threads)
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
    if old_format() < FORMAT_OF_02:
        return  # Its nodes lack some of the settings that are used here.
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


def test_nodes_of_the_old_version_are_told_from_strangers():
    """The stranger is an old node at new coordinators, and then a new node at old ones."""
    old = old_binary()
    if old_knows("JSON.SET"):
        return  # It knows its cluster's identity, which strangers_test.py is about.
    with small_cluster(gateway_ports=False) as cluster:
        def restart(binary, names, out, into=None):
            for name in names:
                cluster.servers[name].binary = binary
            swap_disks(cluster, names, out, into)

        for server in cluster.servers.values():
            server.sets.remove("http.port=0")  # the first release has no such option
        fill(cluster, "new")
        restart(old, list(cluster.servers), out="new")
        fill(cluster, "old")
        hand_over_often(cluster)
        restart(BINARY, ["c1", "s1", "s2"], out="old", into="new")
        wait_for("the old node to be refused", lambda: "copies that this cluster did not give it"
                 in status(cluster, "c1")[1])
        check_equal(count(cluster, "new", cluster.primary()), KEYS)

        logged = len(cluster.servers["s1"].log())
        restart(old, ["c1", "s2"], out="new", into="old")
        wait_for("the new node to refuse", lambda: is_refused(cluster, "s1"))
        check_equal(count(cluster, "old", cluster.primary()), KEYS)
        time.sleep(1)  # The old coordinators take it for a new store, and try to send it a copy.
        check(is_refused(cluster, "s1"), "it has joined the other cluster")
        check("receiving a snapshot" not in cluster.servers["s1"].log()[logged:], "overwritten")


def orders_that_wait():
    """The orders that a node or gateway of the old release holds up."""
    finish = ("SHARD", "UPGRADE", "FINISH")
    return [finish] if old_knows("JSON.SET") else [finish, ("SHARD", "TRANSACTIONS", "ON")]


def slots_move_when_all_are_upgraded(cluster, threads):
    """The gateways may stay as they were: they follow MOVED."""
    cluster.binary = BINARY
    restart_each(cluster, threads, "c")
    with contextlib.closing(leader(cluster)) as c:
        for order in orders_that_wait():
            refused = c.error(*order)
            check("upgrade or forget node 11, node 12, node 13" in refused, refused)
    if "rebalance" not in run(old_binary(), "--help"):  # the first release cannot move slots
        with contextlib.closing(leader(cluster)) as c:
            for command in (("SHARD", "SPLIT", 1), ("WAL", "CREATE", "log", "SIZE", "16mb")):
                refused = c.error(*command)
                check("upgrade or forget node 11, node 12, node 13" in refused, refused)
    restart_each(cluster, threads, "s")
    with contextlib.closing(leader(cluster)) as c:
        wait_for("the nodes to be connected",
                 lambda: not isinstance(c.pipeline([("SHARD", "SPLIT", 1)])[0], ReplyError))
        wait_for("half of the slots to move", lambda: not c("SHARD", "MOVES"), 60)
        check_equal(c("WAL", "CREATE", "log", "SIZE", "16mb"), "OK")
        check(len(c("VIEW", "LIST")) > 0, "views")


def transactions_span_shards_once_they_are_on(cluster, threads):
    """An old gateway would go on splitting MSET, so the order waits for the last one."""
    for thread in threads:
        thread.gateways_restart = True
    cluster.script("restart", "g1")
    with Client(cluster.port("g1")) as c:
        check_equal(c("MSET", "a", 1, "b", 2), "OK")
        if not old_knows("JSON.SET"):
            check("CROSSSLOT" in c.error("RENAME", "a", "b"), "it is off")
        for order in orders_that_wait():
            refused = c.error(*order)
            check("gateway" in refused and "has an older version" in refused, refused)
        cluster.script("restart", "g2")
        check_equal(c("SHARD", "TRANSACTIONS", "ON"), "OK")
        wait_for("RENAME", lambda: c("RENAME", "a", "b"))
        run(BINARY, "upgrade", "finish", "--port", cluster.port("g1"))
    with Client(cluster.port("g2")) as c:
        check_equal(c("MGET", "a", "b"), [None, b"1"])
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

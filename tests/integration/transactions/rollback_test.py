"""Transactions and scripts that fail leave nothing behind: on the device, in backups, through
kill -9 and failovers. The programs of docs/TRANSACTIONS.md run as they are printed there.

HOLDFAST_ROLLBACK_KILLS: how often a primary is killed (2).
"""
import concurrent.futures
import contextlib
import importlib
import os
import random
import re
import subprocess
import sys
import threading

import redis

from fixtures import chance
from fixtures.cluster import STEADY, Cluster
from fixtures.following import FAMILIES
from fixtures.harness import (BINARY, ROOT, ReplyError, Server, Skipped, check, check_equal, info,
                              main, promise, run, wait_for)
from fixtures.node_packages import NODE_DIRECTORY, install

KILLS = int(os.environ.get("HOLDFAST_ROLLBACK_KILLS", "2"))
ROLLBACK = "transaction.rollback=yes"
FAILS = ("EVAL", "error('on purpose')", 0)


def transaction(client, *commands):
    return client.pipeline([("MULTI",), *commands, ("EXEC",)])[-1]


def undo(client, *commands):
    reply = transaction(client, *commands, FAILS)
    check(str(reply).startswith("EXECABORT Transaction undone") and "on purpose" in str(reply),
          reply)


def check_after_kill(server, digest):
    server.kill()
    server.start()
    with server.client() as c:
        check_equal(c("DEBUG", "DIGEST"), digest, "after kill -9")


def program(language):
    page = (ROOT / "docs/TRANSACTIONS.md").read_text()
    return re.search(f"```{language}\n(.*?)```", page, re.DOTALL)[1]


@promise
def test_commands_of_all_families():
    rng = chance.numbered(1)
    families = [importlib.import_module(f"generators.{f}").commands for f in FAMILIES]
    small = [f"collections.{kind}_max_listpack_entries=3" for kind in ("hash", "set", "zset")]
    with Server(ROLLBACK, *small, "collections.list_max_listpack_size=3") as server:
        with server.client() as c:
            for turn in range(600):
                family = families[turn // 50 % len(families)]
                transaction(c, family(rng))
                if turn % 100 == 0:
                    c.pipeline([("BGSAVE",)])
                commands = [family(rng) for _ in range(rng.randrange(1, 5))]
                before = c("DEBUG", "DIGEST")
                check(isinstance(transaction(c, *commands, FAILS), ReplyError), commands)
                check_equal(c("DEBUG", "DIGEST"), before, commands)
            check(int(info(c)["undone_transactions"]) > 40, "hardly anything was undone")
        check_after_kill(server, before)


def test_while_a_checkpoint_runs():
    """A checkpoint leaves keys that are made anew meanwhile to the log, which has nothing of an
    undone transaction. Half of the values are on the device only."""
    rng, count = random.Random(4), 40_000
    noise = rng.randbytes(5 << 20)

    def fill(keys):
        for first in range(0, keys, 1000):
            c.pipeline([("SET", i, rng.randbytes(300)) if i % 2 else
                        ("HSET", i, "f", rng.randbytes(300)) for i in range(first, first + 1000)])

    # DEBUG DIGEST reads the 20,000 cold values one by one.
    with Server(ROLLBACK) as server, server.client(timeout=300) as c:
        fill(count)
        c("SAVE")
        check(c("DEBUG", "COOL") > count * 200, "the values are still in memory")
        fill(count // 2)
        c("MSET", "large", noise, "logged once", noise[:100_000])
        before = c("DEBUG", "DIGEST")
        c("BGSAVE")
        for _ in range(30):
            some = rng.sample(range(count), 60)
            undo(c, *[("APPEND", i, "x") if i % 2 else ("HDEL", i, "f") for i in some[:9]],
                 ("DEL", *some[5:]), *[("SET", i, "x") for i in some[50:]],
                 ("SETRANGE", "large", 5, "x"), ("SET", "logged once", noise[1:200_000]))
        wait_for("the checkpoint", lambda: info(c)["rdb_bgsave_in_progress"] == "0")
        check_equal(c("DEBUG", "DIGEST"), before, "before the kill")
        check_after_kill(server, before)


def test_a_backup_has_nothing_of_it():
    with Server(ROLLBACK) as server, Server(ROLLBACK) as other, server.client() as c:
        backup = str(server.directory / "backup")
        c("SET", "old", 1)
        run(BINARY, "backup", backup, "--port", server.port)
        c("FLUSHALL")  # restored as a transaction that could not be undone
        c("XADD", "stream", "*", "f", "kept")
        undo(c, ("SET", "a", 1), ("XADD", "stream", "*", "f", "undone"))
        run(BINARY, "backup", backup, "--port", server.port)
        run(BINARY, "restore", backup, "--port", other.port)
        with other.client() as restored:
            check_equal(restored("KEYS", "*"), [b"stream"])
            check_equal(restored("DUMP", "stream"), c("DUMP", "stream"))


def test_script_kill_after_a_write():
    with Server(ROLLBACK, "script.busy_ms=20") as server, server.client() as c, \
            server.client() as operator:
        c.send("EVAL", "redis.call('set', 'a', 1) while true do end", 0)
        wait_for("SCRIPT KILL", lambda: operator.pipeline([("SCRIPT", "KILL")]) == ["OK"])
        check("killed" in str(c.read()), "the script's reply")
        check_equal(c("DBSIZE"), 0)


def test_a_stale_version_undoes_the_upsert_before_it():
    """State stores send a script for each key, which compares a version."""
    upsert = """
                assert((redis.call('hget', KEYS[1], 'version') or '0') == ARGV[1], 'stale')
                redis.call('hset', KEYS[1], 'version', ARGV[1] + 1, 'data', ARGV[2])"""
    with Server(ROLLBACK) as server, server.client() as c:
        c("EVAL", upsert, 1, "b", 0, "old")
        reply = transaction(c, *[("EVAL", upsert, 1, key, 0, "new") for key in "ab"])
        check("command 2 (eval)" in str(reply) and "stale" in str(reply), reply)
        check_equal((c("EXISTS", "a"), c("HGET", "b", "data")), (0, b"old"))


def test_scripts_that_name_no_keys_in_a_cluster():
    """Such a script finds its shard while it runs; those of one transaction may find several."""
    with Cluster(STEADY, ROLLBACK, coordinators=1, storage=1, shards=2, replicas=1) as cluster:
        cluster.primary(1), cluster.primary(2)
        with cluster.client("s1", 30) as c:
            for key in "ab":
                check("on purpose" in c.error(
                    "EVAL", f"redis.call('set', '{key}', 1) error('on purpose')", 0), key)
            undo(c, *[("EVAL", f"redis.call('set', '{key}', 1)", 0) for key in "ab"])
            check_equal(c("DBSIZE"), 0)


def test_other_nodes_get_no_undone_messages():
    with Cluster(STEADY, ROLLBACK, coordinators=1) as cluster:
        primary = cluster.primary()
        other = next(name for name in cluster.storage() if name != primary)
        cluster.healthy()
        with cluster.client(primary, 30) as c, cluster.client(other, 30) as subscriber:
            subscriber("SUBSCRIBE", "news")
            undo(c, ("PUBLISH", "news", "undone"))
            transaction(c, ("PUBLISH", "news", "kept"))
            check_equal(subscriber.read()[-1], b"kept")


def test_a_gateway_tells_the_setting_of_the_primaries():
    with Cluster(STEADY, coordinators=1, storage=2, gateways=1, shards=2, replicas=1) as cluster:
        cluster.whole()
        for node, told in (("s1", b"no"), ("s2", b"yes")):
            cluster.servers[node].stop()
            cluster.servers[node].sets.append("transaction.rollback=yes")
            cluster.servers[node].start()
            cluster.whole()
            check_equal(cluster.ask("g1", "CONFIG", "GET", "transaction-rollback", timeout=30),
                        {"transaction-rollback": told})


def through_failovers(cluster, *steps):
    """Repeats each step, which takes a connection to the gateway, while primaries are killed."""
    ending, rounds = threading.Event(), [0] * len(steps)

    def repeat(i):
        with redis.Redis(port=cluster.ports["g1"], socket_timeout=60) as r:
            while not ending.is_set():
                steps[i](r)
                rounds[i] += 1

    def progress():
        before = list(rounds)
        wait_for("progress", lambda: any(one.done() for one in running) or
                 all(now >= was + 10 for now, was in zip(rounds, before)))

    with concurrent.futures.ThreadPoolExecutor(len(steps)) as pool:
        running = [pool.submit(repeat, i) for i in range(len(steps))]
        try:
            for _ in range(KILLS):
                cluster.healthy()
                progress()
                primary = cluster.servers[cluster.primary()]
                primary.kill()
                progress()
                primary.start()
        finally:
            ending.set()
        for one in running:
            one.result()


def test_transfers_through_a_gateway():
    accounts = [f"{{bank}}{i}" for i in range(5)]
    covered = "if tonumber(redis.call('get', KEYS[1])) < 0 then error('overdrawn') end"
    rng, kept, undone = chance.numbered(2), [], []

    def transfer(r):
        (source, target), amount = rng.sample(accounts, 2), rng.randrange(150)
        steps = r.pipeline().execute_command("ATOMIC").decrby(source, amount)
        try:
            steps.eval(covered, 1, source).incrby(target, amount).execute()
            kept.append((source, target, amount))
        except redis.ResponseError as error:
            check("undone" in str(error) and "overdrawn" in str(error), error)
            undone.append(amount)

    def audit(r):
        balances = [int(balance) for balance in r.mget(accounts)]
        check(sum(balances) == 500 and min(balances) >= 0, balances)

    def audit_a_copy(_):
        with contextlib.suppress(redis.ConnectionError, redis.ResponseError), \
                redis.Redis(port=cluster.ports[f"s{rng.randint(1, 3)}"]) as r:
            r.readonly()
            if r.exists(accounts[0]):
                audit(r)

    with Cluster(STEADY, coordinators=1, gateways=1) as cluster, cluster.client("g1", 60) as c:
        c("MSET", *[word for account in accounts for word in (account, 100)])
        through_failovers(cluster, *[transfer] * 6, audit, audit_a_copy)
        check(len(kept) > 20 and len(undone) > 20, f"{len(kept)} kept, {len(undone)} undone")
        for account in accounts:
            moved = sum(n * ((to == account) - (of == account)) for of, to, n in kept)
            check_equal(int(c("GET", account)), 100 + moved, account)


def test_the_lock_of_the_manual():
    lock, tokens, written = {"__name__": "lock"}, [], []
    exec(program("python"), lock)

    def count(r):
        token = lock["acquire"](r, "count", 2)  # so short that it often expires
        tokens.append(token)
        written.append(lock["write"](r, "count", token, int(r.get("count") or 0) + 1))
        lock["release"](r, "count", token)

    with Cluster(STEADY, coordinators=1, gateways=1) as cluster:
        check_equal(run(sys.executable, "-c", program("python"), cluster.ports["g1"]).split(),
                    ["True", "False"])
        through_failovers(cluster, count, count, count)
        check_equal(sorted(tokens), list(range(1, len(tokens) + 1)), "tokens")
        check_equal(int(cluster.ask("g1", "GET", "count", timeout=60)), sum(written))


def test_the_queue_of_the_manual():
    if missing := install():
        raise Skipped(missing)
    jobs, added, stolen = "{shop}:jobs", [], []

    def add(r):
        added.append(r.xadd(jobs, {"amount": 5}))

    def take_for_dead(r):
        """Makes pending jobs look abandoned, so that a second worker does them, too."""
        for job in r.xpending_range(jobs, "workers", "-", "+", 10):
            stolen.extend(r.xclaim(jobs, "workers", "dead", 0, [job["message_id"]], idle=5000))

    with Cluster(STEADY, coordinators=1, gateways=1) as cluster, cluster.client("g1", 60) as c, \
            contextlib.ExitStack() as stack:
        command = ["node", "--input-type=module", "-e", program("js"), "worker.mjs",
                   str(cluster.ports["g1"])]
        workers = [stack.enter_context(subprocess.Popen(command, cwd=NODE_DIRECTORY))
                   for _ in range(3)]
        for worker in workers:
            stack.callback(worker.kill)
        wait_for("a worker", lambda: c("EXISTS", jobs))
        through_failovers(cluster, add, add, add, take_for_dead)
        wait_for("all jobs", lambda: int(c("GET", "{shop}:total")) >= 5 * len(added) and
                 c("XPENDING", jobs, "workers")[0] == 0)
        check_equal(int(c("GET", "{shop}:total")), 5 * len(added))
        check(stolen and all(worker.poll() is None for worker in workers), "a worker has ended")


if __name__ == "__main__":
    main(globals())

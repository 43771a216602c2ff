"""A group of real processes that elects its primary: it forms, fails over under load without losing
an acknowledged write, catches up by the log and by a snapshot, and changes its members.

HOLDFAST_FAILOVERS: how often the primary is killed (5).
"""
import contextlib
import itertools
import json
import os
import re
import signal
import subprocess
import threading
import time

import pytest

from fixtures import harness, load
from fixtures.cluster import PATIENT
from fixtures.group import Group, check_same_data, hand_over, replace_disk, writers
from fixtures.harness import (BINARY, Client, ReplyError, check, check_equal, free_ports, info,
                              promise, wait_for)

FAILOVERS = int(os.environ.get("HOLDFAST_FAILOVERS", "5"))


def test_a_group_forms_and_serves():
    with Group(PATIENT) as group:
        primary = group.primary()
        with group.client(primary) as c:
            check_equal(c("SET", "k", "v"), "OK")
            check_equal(c("GET", "k"), b"v")
            fields = info(c)
            check_equal(fields["role"], "master")
            wait_for("two backups", lambda: info(c)["connected_slaves"] == "2")
            wait_for("online", lambda: "state=online" in info(c)["slave0"])
            check_equal(c.pipeline([("SET", "k", "v"), ("WAIT", 2, 0), ("WAITAOF", 1, 2, 0)]),
                        ["OK", 2, [1, 2]])
            check_equal(c("WAIT", 3, 10), 2)
            role, _, copies = c("ROLE")
            check_equal((role, {int(port) for _, port, _ in copies}),
                        (b"master", set(group.ports.values()) - {group.ports[primary]}))
        backups = [n for n in group.ports if n != primary]
        for node in backups:
            with group.client(node) as c:
                moved = c.error("SET", "k", "w")
                check(moved.startswith("MOVED ") and moved.endswith(f":{group.ports[primary]}"),
                      moved)
                check_equal(c.error("SHARD", "ADDMEMBER", 1),
                            f"MOVED 0 127.0.0.1:{group.ports[primary]}")
                wait_for("the link", lambda: info(c)["master_link_status"] == "up")
                fields = info(c)
                check_equal(fields["role"], "slave")
                check_equal(fields["master_port"], str(group.ports[primary]))
                check_equal(c("ROLE")[:4],
                            [b"slave", b"127.0.0.1", group.ports[primary], b"connected"])
                greeting = c("HELLO", 2)
                check_equal(greeting[greeting.index(b"role") + 1], b"replica")
                check(c.error("WAIT", 1, 0).startswith("ERR WAIT cannot be used"), "a replica")
        facts = group.shard(primary)
        check_equal([m["kind"] for m in facts["members"]], [b"voter"] * 3)
        with group.client(primary) as c:
            check_equal(c.error("SHARD", "HANDOVER", 9), "ERR node 9 has no vote in this group")
            check_equal(c.error("SHARD", "ADDMEMBER", 9), "ERR node 9 is not among cluster.members")
            check_equal(c.error("SHARD", "ADDMEMBER", backups[0]),
                        f"ERR node {backups[0]} is a member already")
            check_equal(c("SHARD", "HANDOVER", backups[0]), "OK")
        wait_for("the handover", lambda: group.find_primary() == backups[0])
        check_equal(group.ask(backups[0], "GET", "k"), b"v")
        check_same_data(group)


@promise
def test_no_acknowledged_write_is_lost_when_primaries_are_killed():
    with Group() as group:
        pauses = []
        with writers(group) as threads:
            for _ in range(FAILOVERS):
                time.sleep(1)
                primary = group.primary()
                count = sum(t.number for t in threads)
                group.kill(primary)
                begun = time.monotonic()
                wait_for("another primary",
                         lambda old=primary: group.find_primary() not in (0, old))
                pauses.append(time.monotonic() - begun)
                wait_for("writes go on", lambda c=count: sum(t.number for t in threads) > c + 100)
                group.start(primary)
        with group.client(group.primary()) as c:
            for thread in threads:
                check(thread.acknowledged, "nothing was acknowledged")
                thread.check(c)
        check_same_data(group)
        print(f"        {sum(t.number for t in threads)} writes; without a primary for "
              f"{min(pauses):.2f} to {max(pauses):.2f} s")


def test_a_backup_that_was_away_catches_up_by_the_log():
    with Group(PATIENT) as group:
        primary = group.primary()
        away = next(n for n in group.ports if n != primary)
        with writers(group, keys=2000, value_bytes=500) as threads:
            wait_for("writes", lambda: group.shard(primary)["last"] > 1000)
            group.kill(away)
            wait_for("it is gone", lambda: group.member(primary, away)["connected"] == 0)
            before = group.shard(primary)["last"]
            # Few enough, at a block of the ring each, that the log needs no room for others.
            wait_for("more writes", lambda: group.shard(primary)["last"] > before + 2000)
            missed = group.shard(primary)["last"] - before
            sent_before = group.member(primary, away)["bytes_out"]
        # Nothing else is written: what is sent is what it missed.
        group.start(away)
        wait_for("it has caught up", lambda: group.caught_up(primary, away))
        sent = group.member(primary, away)["bytes_out"] - sent_before
        least, most = missed * 500, (missed + 2000) * 900 + 1_000_000
        check(least <= sent <= most, f"{missed} entries missed, {sent} bytes sent")
        check("sending a snapshot" not in group.servers[primary].log(), "a snapshot was sent")
        check_same_data(group)
        check(threads[0].number > 0, "nothing was written")
        print(f"        {missed} entries missed, {sent} bytes sent")


@pytest.mark.alone
def test_a_primary_that_computes_goes_on_to_lead():
    compute = ("local function now() local t = redis.call('TIME') return t[1] + t[2] / 1000000 end "
               "local till = now() + 2 while now() < till do end "
               "return redis.call('INCR', KEYS[1])")
    with Group() as group:
        primary = group.primary()
        epoch = group.shard(primary)["epoch"]
        with group.client(primary, timeout=30) as c:
            check_equal(c("EVAL", compute, 1, "counter"), 1)
        check_equal(group.shard(primary)["epoch"], epoch)
        check_equal(group.find_primary(), primary)


def wiped_backup(engine):
    with Group(f"engine.type={engine}", "checkpoint.log_bytes=2mb") as group:
        primary = group.primary()
        wiped = next(n for n in group.ports if n != primary)
        with writers(group, keys=300, value_bytes=20_000) as threads:
            # So much that its first entry is neither on the device nor in memory (16 MiB) any more.
            wait_for("a log that was cut",
                     lambda: group.shard(primary)["first"] > 1
                     and sum(len(t.acknowledged) for t in threads) > 1000
                     and sum(t.number for t in threads) * 20_000 > 24 << 20, 180)
            plain, = free_ports(1)
            group.servers[wiped].sets.append(f"gateway.port={plain}")
            begun = time.monotonic()
            replace_disk(group, primary, wiped)
            # Its clients notice nothing of the snapshot.
            with Client(plain, timeout=30) as c, group.client(wiped) as own:
                counted = 0

                def is_voter():
                    nonlocal counted
                    counted += 1
                    check_equal(c("INCR", "counted"), counted)
                    return group.member(primary, wiped)["kind"] == b"voter"
                wait_for("it is a voter", is_voter, 60)
                check_equal(own("PING"), "PONG")
            took = time.monotonic() - begun
            time.sleep(0.5)
        log = group.servers[wiped].log()
        check("a snapshot was installed" in log, "no snapshot was installed")
        check("starting anew" not in log, "it started anew")
        check_same_data(group)
        hand_over(group, wiped)
        with group.client(wiped) as c:
            for thread in threads:
                thread.check(c)
        check_same_data(group)
        print(f"        {took:.1f} s to replace a store under load")


def test_a_wiped_backup_gets_a_snapshot():
    wiped_backup("disk")


def test_a_wiped_backup_gets_a_snapshot_rocks():
    wiped_backup("rocks")


@promise
def test_a_paused_primary_acknowledges_nothing_afterwards():
    paused_primary()


def test_a_paused_primary_knows_that_its_lease_is_over():
    paused_primary("cluster.lease_reads=yes")


def paused_primary(*sets):
    with Group(*sets) as group:
        old = group.primary()
        with group.client(old) as c:
            c("SET", "k", "before")
            group.servers[old].process.send_signal(signal.SIGSTOP)
            c.send("SET", "k", "asleep")
            c.send("GET", "k")

            def another():
                for n in group.ports:
                    if n != old and group.shard(n)["role"] == b"primary":
                        return n
                return 0
            new = wait_for("another primary", another)
            wait_for("it serves", lambda: group.ask(new, "SET", "k", "new") == "OK")
            group.servers[old].process.send_signal(signal.SIGCONT)
            replies = []
            with contextlib.suppress(OSError, ConnectionError):
                replies.append(c.read())
                replies.append(c.read())
            bad = [r for r in replies if not isinstance(r, ReplyError)]
            check(not bad, f"the deposed primary answered {bad}")
        wait_for("it follows", lambda: group.shard(old)["role"] == b"backup")
        check_equal(group.ask(new, "GET", "k"), b"new")
        with group.client(new) as c:  # several in one go, some behind writes
            c.send("GET", "k")
            for number in range(50):
                c.send("SET", "k", number)
                c.send("GET", "k")
            replies = [c.read() for _ in range(101)]
            check_equal(replies[::2], [b"new"] + [b"%d" % n for n in range(50)])
        wait_for("a lease", lambda: group.shard(new)["lease"] == 1)
        check_same_data(group)


def test_plain_clients_reach_the_primary_through_any_member():
    ports = iter(free_ports(3))
    with Group() as group:
        for server in group.servers.values():
            server.kill()
            server.sets.append(f"gateway.port={next(ports)}")
            server.start(wait=False)
        for server in group.servers.values():
            server.wait_ready()
        primary = group.primary()
        others = [n for n in group.servers if n != primary]
        places = {n: int(group.servers[n].sets[-1].split("=")[1]) for n in others}
        notes = load.Told()
        threads = [load.GatewayWriter({n: port}, f"plain{n}", told=notes)
                   for n, port in places.items()]
        with load.running(threads):
            wait_for("writes", lambda: all(t.number > 100 for t in threads))
            group.kill(primary)
            written = [t.number for t in threads]
            wait_for("writes again", lambda: all(t.number > w + 100
                                                 for t, w in zip(threads, written)))
        with Client(places[others[0]]) as c:
            for thread in threads:
                thread.check(c)
        group.kill(others[0])

        def told():
            done = subprocess.run([BINARY, "status", "--port", str(group.ports[others[1]])],
                                  capture_output=True, text=True, timeout=30)
            return done.returncode == 1 and "there is no primary" in done.stdout

        wait_for("status says so", told)


def test_status_shows_the_members_and_what_to_do():
    with Group("engine.wal_bytes=4mb", "checkpoint.log_bytes=1mb", gateway_ports=True) as group:
        def status(port, *flags):
            return harness.run(BINARY, "status", "--port", port, *flags, expect=None)

        def shows(port, node, role, behind):
            row = rf"^ +{node}  {role} +127.0.0.1:{group.ports[node]} +{behind} "
            return re.search(row, status(port), re.M)

        def shows_roles(port):
            primary = group.find_primary()
            return f"members 3, primary node {primary}\n" in status(port) and all(
                shows(port, n, "primary" if n == primary else "replica", 0) for n in group.ports)
        for port in *group.ports.values(), group.gateways[1]:
            wait_for("the rows", lambda p=port: shows_roles(p))
        primary = wait_for("a primary", group.find_primary)
        stays, goes = (n for n in group.ports if n != primary)
        before = group.shard(primary)["epoch"]
        group.kill(goes)
        wait_for("a write", lambda: group.ask(group.find_primary() or primary, "SET", "k", "v"))
        # A primary that was elected since then does not know how far that member is.
        wait_for("its lag", lambda: shows(
            group.ports[stays], goes, "down",
            "[1-9][0-9]*" if group.shard(stays)["epoch"] == before else "(-|[0-9]+)"))
        told = status(group.ports[stays])
        check(re.search(r"is not reached.*\n  -> Start that node, or", told), told)
        told = json.loads(status(group.ports[stays], "--json"))
        check_equal((len(told["group"]["members"]), len(told["remedies"])),
                    (3, len(told["problems"])))


@contextlib.contextmanager
def computing(group, node):
    """Keeps the node at one long command after another."""
    def ask():
        with group.client(node, timeout=60) as c:
            c.send("DEBUG", "DIGEST")
            while not ended.is_set():
                c("DEBUG", "DIGEST")
                begun.set()

    begun, ended = threading.Event(), threading.Event()
    thread = threading.Thread(target=ask)
    thread.start()
    try:
        check(begun.wait(60), "the long command is not answered")
        yield
    finally:
        ended.set()
        thread.join()


def give_digests_work(group):
    """Adds data until DEBUG DIGEST outlasts an election, however fast this build is."""
    def is_slow():
        primary = group.primary()
        group.ask(primary, "SETRANGE", f"large{next(numbers)}", 4 << 20, "x")
        began = time.monotonic()
        group.ask(primary, "DEBUG", "DIGEST")
        return time.monotonic() - began > 0.4

    numbers = itertools.count()
    wait_for("a slow digest", is_slow, 120)
    for node in group.ports:
        group.wait_applied(node)


def test_a_primary_that_has_resigned_and_computes_holds_up_no_election():
    with Group() as group:
        give_digests_work(group)
        former = group.primary()
        others = [server.process for n, server in group.servers.items() if n != former]
        for process in others:
            process.send_signal(signal.SIGSTOP)
        wait_for("it to resign", lambda: group.shard(former)["role"] != b"primary")
        with computing(group, former):
            for process in others:
                process.send_signal(signal.SIGCONT)
            group.primary(60)


def test_a_primary_is_elected_with_the_vote_of_a_member_that_computes():
    with Group() as group:
        give_digests_work(group)
        former = group.primary()
        with computing(group, former % 3 + 1):
            group.kill(former)
            group.primary(60)


if __name__ == "__main__":
    harness.main(globals())

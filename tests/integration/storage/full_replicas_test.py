"""The disks of both replicas are full, and that of the primary is not (needs root)."""
import contextlib
import itertools
import random
import time

import pytest

from fixtures.cluster import PATIENT, Cluster
from fixtures.file_systems import small_tmpfs
from fixtures.group import Group, hand_over
from fixtures.harness import Client, ReplyError, check, check_equal, main, run, wait_for

NOISE = random.Random(1).randbytes(1 << 20)
# The first setting lets a few megabytes fill the log.
SETTINGS = "engine.wal_bytes=8mb", PATIENT


def move_to(server, mounted):
    server.kill()
    run("cp", "-a", server.directory / "data", mounted)
    server.sets.append(f"data.dir={mounted / 'data'}")
    server.start()


def occupy(mounted):
    with contextlib.suppress(OSError), open(mounted / "other", "wb", buffering=0) as file:
        while True:
            file.write(NOISE)


@contextlib.contextmanager
def with_small_replicas(shape):
    """Gives the ports of the primary and of a gateway, and the file systems of the replicas."""
    with contextlib.ExitStack() as stack:
        disks = [stack.enter_context(small_tmpfs(160)) for _ in range(2)]
        if shape == "group":
            group = stack.enter_context(Group(*SETTINGS, gateway_ports=True))
            primary = group.primary()
            for node, mounted in zip(group.ports.keys() - {primary}, disks):
                move_to(group.servers[node], mounted)
            hand_over(group, primary)
            yield group.ports[primary], group.gateways[primary], disks
        else:
            cluster = stack.enter_context(Cluster(*SETTINGS, coordinators=1, gateways=1))
            cluster.whole()
            primary = cluster.healthy()
            for name, mounted in zip(set(cluster.storage()) - {primary}, disks):
                move_to(cluster.servers[name], mounted)
                cluster.healthy()
            cluster.hand_over(primary)
            yield cluster.ports[primary], cluster.ports["g1"], disks


def write_until_refused(client, size):
    for number in itertools.count():
        check(number * size < 200 << 20, "writes go on")
        reply, = client.pipeline([("SET", f"{{k}}{number}", NOISE[:size])])
        if isinstance(reply, ReplyError):
            return str(reply)


@pytest.mark.parametrize("shape", ["group", "cluster"])
def test_writes_that_add_data_are_refused_and_all_else_goes_on(shape):
    with with_small_replicas(shape) as (primary, gateway, disks), \
            Client(primary, timeout=20) as direct, Client(gateway, timeout=20) as c:
        wait_for("a write", lambda: c("MSET", "kept", 1, "{kept}gone", 1))
        for mounted in disks:
            occupy(mounted)
        refusal = write_until_refused(c, 30_000)
        check(refusal.startswith("MISCONF The disks of the replicas are full"), refusal)
        check_equal([c("GET", "kept"), direct("GET", "kept"), c("DEL", "{kept}gone")],
                    [b"1", b"1", 1])
        for mounted in disks:
            (mounted / "other").unlink()
        wait_for("writes again", lambda: c("SET", "kept", 2))


@pytest.mark.parametrize("shape", ["group", pytest.param("cluster", marks=pytest.mark.release)])
def test_replicas_whose_logs_are_full_too_still_confirm_reads(shape):
    with with_small_replicas(shape) as (primary, gateway, disks), \
            Client(primary, timeout=20) as direct, Client(gateway, timeout=20) as c, \
            Client(primary, timeout=60) as writer:
        wait_for("a write", lambda: c("SET", "kept", 1))
        for mounted in disks:
            occupy(mounted)
        # The primary takes all of this before it hears that the replicas have no room for it.
        writer.send("EVAL", "for i = 1, 900 do redis.call('SET', KEYS[1] .. i, ARGV[1]) end",
                    1, "{large}", NOISE[:60_000])
        direct("HELLO", 3)
        wait_for("the end of all writes", lambda: direct("SHARD", "INFO")["accepting"] == 0)
        time.sleep(3 if shape == "group" else 6)  # A primary that is of no use has gone by then.
        for client in direct, c:
            check_equal(client("GET", "kept"), b"1")
            check(client.error("DEL", "kept").startswith("MISCONF The disks"), "a write")
        for mounted in disks:
            (mounted / "other").unlink()
        check_equal(writer.read(), None)
        wait_for("writes again", lambda: c("SET", "kept", 2))


if __name__ == "__main__":
    main(globals())

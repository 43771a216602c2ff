"""Every process of a cluster restarts, one after the other, while clients work: nothing
acknowledged is lost, and no client of a gateway sees a command fail. How long they had to wait is
printed.

What a client sees of its own gateway's restart is the end of its connection, at a moment when
everything it sent has been answered or was never read; it goes to the other gateway.
"""
import contextlib
import os
import pathlib
import shutil
import subprocess
import tempfile
import time

from fixtures import harness, load
from fixtures.harness import BINARY, ROOT, Client, check, check_equal, free_ports, run, wait_for

CLIENTS = 4
# The script needs this version's program, even while the nodes run an older one.
PATH = f"{pathlib.Path(BINARY).parent}:{os.environ['PATH']}"


class LocalCluster:
    """What scripts/cluster.sh starts: three coordinators, three storage nodes, two gateways, if
    `words` do not say otherwise."""

    def __init__(self, binary=BINARY, words=()):
        self.binary = binary  # of the nodes that it starts from now on
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-rolling-"))
        for _ in range(20):
            self.base = 1000 * (free_ports(1)[0] // 1000)
            try:
                self.script("start", "--base-port", self.base, "--gateways", 2, "--shards", 2,
                            "--set", "engine.wal_bytes=64mb", "--set", "memory.limit=1gb", *words)
                return
            except harness.Failed as error:  # some of its ports are taken
                self.close()
                last = error
        raise last

    def script(self, *words):
        return run(ROOT / "scripts/cluster.sh", *words, "--dir", self.directory,
                   env=os.environ | {"HOLDFAST": self.binary, "PATH": PATH})

    def port(self, name):
        return self.base + {"g": -1, "s": 10, "c": 20}[name[0]] + int(name[1:])

    def names(self, kind):
        return sorted(p.name for p in self.directory.iterdir() if p.name[0] == kind and p.is_dir())

    def close(self):
        with contextlib.suppress(harness.Failed, subprocess.TimeoutExpired):
            self.script("stop")
        for pid in self.directory.glob("*/pid"):
            with contextlib.suppress(OSError, ValueError):
                os.kill(int(pid.read_text()), 9)
        shutil.rmtree(self.directory, ignore_errors=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class RestartedWriter(load.GatewayWriter):
    """One whose gateway may go: it takes the next one, and counts that."""
    changes = 0
    gateways_restart = False

    def failed(self, error):
        if isinstance(error, harness.ReplyError) or not self.gateways_restart:
            super().failed(error)
            return
        self.changes += 1
        names = list(self.ports)
        self.node = names[(names.index(self.node) + 1) % len(names)]


def restart_each(cluster, threads, kinds="csg"):
    """One node after the other; returns how long a client had to wait because of each."""
    pauses = {}
    for name in [name for kind in kinds for name in cluster.names(kind)]:
        wait_for("all clients write", lambda: all(t.answered for t in threads))
        for thread in threads:
            thread.gateways_restart = name[0] == "g"
        began = time.monotonic()
        cluster.script("restart", name)
        wait_for("all clients go on",
                 lambda at=time.monotonic(): all(t.last_sent > at for t in threads))
        pauses[name] = max(t.longest_pause(began) for t in threads)
    return pauses


def clients_of(cluster, writer=RestartedWriter):
    ports = {name: cluster.port(name) for name in cluster.names("g")}
    told = load.Told()
    return [writer(ports, f"w{i}", told=told) for i in range(CLIENTS)]


def test_every_process_restarts_under_load():
    with LocalCluster() as cluster:
        threads = clients_of(cluster)
        with load.running(threads):
            pauses = restart_each(cluster, threads)
        with Client(cluster.port("g1")) as c:
            for thread in threads:
                check(thread.acknowledged, "nothing was written")
                thread.check(c)
        with Client(cluster.port("s1")) as c:
            check_equal(c("CONFIG", "GET", "maxmemory"), [b"maxmemory", b"1073741824"])
        check(sum(t.changes for t in threads) >= CLIENTS, "no client had to change its gateway")
        print(f"        {sum(len(t.answered) for t in threads)} writes; longest pause in ms: " +
              ", ".join(f"{name} {pause * 1000:.0f}" for name, pause in pauses.items()))


def test_nodes_that_are_down_start_without_waiting_for_the_others():
    with LocalCluster() as cluster:
        with Client(cluster.port("g1")) as c:
            check_equal(c("SET", "k", "v"), "OK")
            down = ["c1", "c2", "s1", "s2"]
            for name in down:
                cluster.script("kill", name)
            # One that led goes on to until it has not heard of the others for a while.
            wait_for("the coordinators have no leader",
                     lambda: "the coordinators have no leader" in cluster.script("status"))
            check_equal(cluster.script("status").count("down"), 4)
            for name in down:
                cluster.script("restart", name)
            check_equal(c("GET", "k"), b"v")
        # Whichever coordinator is asked: the first is gone, and may have been the one that led.
        cluster.script("kill", "c1")
        wait_for("the others tell of both shards",
                 lambda: "shard 1 " in (status := cluster.script("status"))
                 and "shard 2 " in status)


def test_a_group_without_coordinators_has_gateways_too():
    with LocalCluster(words=["--coordinators", 0, "--storage", 1]) as cluster:
        told = cluster.script("start")
        check(f"redis-cli -p {cluster.port('g1')} set " in told, told)
        for name in ("g1", "g2"):
            with Client(cluster.port(name)) as c:
                check_equal(c("SET", "k", name), "OK")
        cluster.script("stop")
        # One that cannot start: no other goes on, and the next start is without what was wrong.
        done = subprocess.run([ROOT / "scripts/cluster.sh", "start", "--dir", cluster.directory,
                               "--set", "engine.type=mem"], capture_output=True, text=True,
                              timeout=30, env=os.environ | {"HOLDFAST": BINARY})
        check("engine.type" in done.stderr, done.stderr)
        check_equal(cluster.script("status").count("down"), 3)
        check("engine.type" not in (cluster.directory / "settings").read_text(), "it is kept")


def test_a_directory_keeps_its_cluster():
    with tempfile.TemporaryDirectory() as directory:
        (pathlib.Path(directory) / "cluster").write_text(
            "base=7380 coordinators=3 storage=3 gateways=1 shards=2 replicas=3\n")
        done = subprocess.run([ROOT / "scripts/cluster.sh", "start", "--dir", directory,
                               "--storage", "3", "--coordinators", "0", "--gateways", "0"],
                              capture_output=True, text=True, timeout=30,
                              env=os.environ | {"HOLDFAST": BINARY})
        check_equal(done.returncode, 1)
        check("holds a cluster with coordinators=3, not 0" in done.stderr, done.stderr)
        check_equal(os.listdir(directory), ["cluster"])


if __name__ == "__main__":
    harness.main(globals())

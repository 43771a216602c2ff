"""Without any setting, servers stay within their container, lose nothing, and start again.

A container here is a mount namespace whose control group shows a limit. The kernel enforces
nothing, so the tests compare the peaks of resident memory with it.
"""
import contextlib
import os
import random
import signal
import subprocess
import time

import pytest

from fixtures.children import children_of, is_running
from fixtures.harness import (BINARY, Client, ReplyError, Server, Skipped, base_port, check,
                              check_equal, info, main, run, wait_for)
from fixtures.peaks import MB, has_jemalloc, peak_of

JOB_BYTES, BATCH = 10_000, 100
NOISE = random.Random(1).randbytes(MB)


def container(size_mb):
    """The words that run a program in one."""
    script = ("mount -t tmpfs none /sys/fs/cgroup && cd /sys/fs/cgroup && mkdir memory && "
              'echo "$0" | tee memory.max > memory/memory.limit_in_bytes && cd "$OLDPWD" && '
              'exec "$@"')
    words = ["unshare", "--map-root-user", "--mount", "sh", "-c", script, str(size_mb * MB)]
    if subprocess.run([*words, "true"], capture_output=True).returncode != 0:
        raise Skipped("namespaces cannot be made here")
    return words


def check_inside(pids, size_mb):
    peaks = [peak_of(pid) // MB for pid in pids]
    print(f"peaks of {peaks} MB in {size_mb} MB")
    check(sum(peaks) < size_mb or not has_jemalloc(BINARY), f"{peaks} MB were resident")


class Contained(Server):
    """It has no settings but its port, its files and those that are given."""

    def __init__(self, size_mb, *sets):
        self.size_mb = size_mb
        super().__init__(*sets)

    def command(self):
        sets = ["resp.port=0", f"data.dir={self.directory / 'data'}",
                f"log.file={self.directory / 'log'}", *self.sets]
        return [*container(self.size_mb), self.binary, *(x for s in sets for x in ("--set", s))]

    def check_inside(self):
        check_inside([self.process.pid, *children_of(self.process.pid).values()], self.size_mb)

    def crash(self):
        self.check_inside()
        self.kill()
        self.start()


class ContainedCluster:
    """What `holdfast cluster start` starts."""

    def __init__(self, size_mb, directory, port, *words):
        self.size_mb, self.directory, self.port = size_mb, directory, port
        run(*container(size_mb), BINARY, "cluster", "start", "--dir", directory,
            "--base-port", port, *words, timeout=600)

    def client(self, **options):
        return Client(self.port, **options)

    def check_inside(self):
        check_inside(pids_in(self.directory), self.size_mb)

    def crash(self):
        self.check_inside()
        kill_all(self.directory)
        run(*container(self.size_mb), BINARY, "cluster", "start", "--dir", self.directory,
            timeout=600)


def pids_in(directory):
    return [int(file.read_text()) for file in directory.glob("*/pid")]


def kill_all(directory):
    pids = pids_in(directory)
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    wait_for("the end of the nodes", lambda: not any(map(is_running, pids)))


@contextlib.contextmanager
def local_cluster(size_mb, directory, *words):
    with base_port() as port:
        try:
            yield ContainedCluster(size_mb, directory, port, *words)
        finally:
            kill_all(directory)


def job(number):
    return NOISE[number % 100_000:][:JOB_BYTES - 8] + b"%08d" % number


def check_jobs(deployment, total_mb):
    """Half of the jobs are strings, and the others wait in four queues."""
    batches = [range(first, first + BATCH)
               for first in range(0, total_mb * MB // JOB_BYTES // 2, BATCH)]
    with deployment.client(timeout=120) as c:
        for turn, batch in enumerate(batches):
            c("RPUSH", f"queue:{turn % 4}", *map(job, batch))
            check_equal(c.pipeline([("SET", i, job(i)) for i in batch]), ["OK"] * BATCH)
    deployment.crash()
    with deployment.client(timeout=120) as c:
        wait_for("all shards", lambda: c("DBSIZE") == len(batches) * BATCH + 4, 600)
        for turn, batch in enumerate(batches):
            jobs = list(map(job, batch))
            check(c("LPOP", f"queue:{turn % 4}", BATCH) == jobs, f"the queued jobs of {batch}")
            check(c.pipeline([("GET", i) for i in batch]) == jobs, f"the strings of {batch}")
    deployment.check_inside()


def test_a_store_outgrows_its_container_and_no_policy_evicts():
    with Contained(128, "memory.policy=allkeys-lru") as server:
        check_jobs(server, 160)
        with server.client() as c:
            check_equal(c("CONFIG", "GET", "maxmemory"), [b"maxmemory", b"0"])
            check(119 * MB < int(info(c)["maxmemory_rss"]) <= 120 * MB, "the bound")


@pytest.mark.parametrize("engine", ["mem", "disk"])
def test_writes_are_refused_only_when_memory_is_used_up(engine):
    """A long key cannot leave memory, whatever the engine. The default limit is 158 MB."""
    def key(number):
        return b"%08d" % number + NOISE[:4000]

    if not has_jemalloc(BINARY):
        return  # A sanitizer fills the container by itself.
    sets = [f"engine.type={engine}", *["durability=none"] * (engine == "mem")]
    with Contained(256, *sets) as server, server.client(timeout=120) as c:
        for first in range(0, 70_000, BATCH):
            replies = c.pipeline([("SET", key(i), 1) for i in range(first, first + BATCH)])
            if isinstance(replies[-1], ReplyError):
                break
        check(str(replies[-1]).startswith("OOM "), f"the last reply is {replies[-1]}")
        server.check_inside()
        fields = info(c)
        check(int(fields["used_memory"]) > 175 * MB, f"refused at {fields['used_memory_human']}")
        check_equal(c("GET", key(0)), b"1")
        c("FLUSHALL")
        wait_for("room for writes", lambda: c("SET", "k", 1))


def test_processes_that_start_together_share_the_container(tmp_path):
    with Contained(512, "machine.processes=2", "engine.wal_bytes=8mb",
                   "checkpoint.log_bytes=2mb") as server, server.client() as c:
        check(200 * MB < int(info(c)["maxmemory_rss"]) < 480 * MB, "the bound of the processes")
    with local_cluster(512, tmp_path, "--coordinators", 0, "--set", "engine.wal_bytes=8mb",
                       "--set", "checkpoint.log_bytes=2mb") as group:
        bounds = []
        for node in 11, 12, 13:
            with Client(group.port + node) as c:
                bounds.append(int(info(c)["maxmemory_rss"]))
        check(400 * MB < sum(bounds) < 460 * MB, f"bounds of {bounds}")


@pytest.mark.release
@pytest.mark.parametrize("processes, size_mb", [(1, 256), (2, 512)])
def test_a_server_takes_2_gb_of_jobs(processes, size_mb):
    with Contained(size_mb, *[f"machine.processes={processes}"] * (processes > 1)) as server:
        check_jobs(server, 2048)


@pytest.mark.release
@pytest.mark.parametrize("coordinators, size_mb", [(0, 512), (3, 1024)])
def test_a_local_group_or_cluster_takes_2_gb_of_jobs(coordinators, size_mb, tmp_path):
    with local_cluster(size_mb, tmp_path, "--coordinators", coordinators) as deployment:
        check_jobs(deployment, 2048)


def test_a_restore_waits_until_a_large_value_has_left_memory(tmp_path):
    with Server() as source, source.client() as c:
        c("SET", "k", "restored")
        run(BINARY, "backup", tmp_path, "--port", source.port)
    with Contained(96) as server, server.client(timeout=60) as c:
        def is_refused():
            """A sorted set stays in memory for a few seconds after each use."""
            try:
                c("ZADD", "large", 0, random.randbytes(100_000))
            except ReplyError as error:
                check("OOM" in str(error), error)
                return True
            return False

        while not all(time.sleep(0.05) or is_refused() for _ in range(10)):
            while not is_refused():
                pass
        with subprocess.Popen([BINARY, "restore", tmp_path, "--missing", "--port", str(c.port)],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as restore:
            os.set_blocking(restore.stdout.fileno(), False)
            wait_for("its complaint", lambda: restore.poll() is not None or
                     is_refused() and b"OOM" in (restore.stdout.read() or b""))
            check_equal(restore.wait(timeout=90), 0)
        check_equal(c("GET", "k"), b"restored")


if __name__ == "__main__":
    main(globals())

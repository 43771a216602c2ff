"""A tool that has to wait says why, and goes on when it can."""
import os
import signal
import subprocess

import pytest

from fixtures.cluster import STEADY, Cluster
from fixtures.harness import BINARY, Server, base_port, check, check_equal, main, run, wait_for
from fixtures.importing import FOLLOWS, Import, imported, url_of
from fixtures.local_cluster import LocalCluster
from fixtures.reference import Redis


class Tool(subprocess.Popen):
    """Its output goes to a file, as under systemd or cron."""

    def __init__(self, directory, *words):
        self.log = directory / "tool.log"
        with self.log.open("w") as log:
            super().__init__([BINARY, *map(str, words)], stdout=log, stderr=log)

    def says(self, words):
        wait_for(words, lambda: words in self.log.read_text(), 60)

    def succeeds(self):
        check_equal(self.wait(300), 0, self.log.read_text())

    def __exit__(self, *error):
        self.kill()
        super().__exit__(*error)


def test_a_server_that_does_not_answer_is_named(tmp_path):
    (tmp_path / "one.aof").write_bytes(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n")
    with Server() as server, server.client() as c:
        c("CLIENT", "PAUSE", 600_000, "WRITE")
        with Tool(tmp_path, "import", tmp_path / "one.aof", "--port", server.port) as tool:
            tool.says(f"for an answer from 127.0.0.1:{server.port}")
            c("CLIENT", "UNPAUSE")
            tool.succeeds()
        check_equal(c("GET", "k"), b"v")


@pytest.mark.parametrize("frozen", ["source", "target"])
def test_an_import_gives_up_on_a_frozen_server_at_its_timeout(frozen):
    with Redis("--repl-diskless-sync-delay", 0) as redis, Server() as server, \
            Import(url_of(redis), server.port, "--follow", "--timeout", 10) as tool:
        tool.says(FOLLOWS)
        process = redis.process if frozen == "source" else server.process
        process.send_signal(signal.SIGSTOP)
        try:
            said = tool.ends(69)
        finally:
            process.send_signal(signal.SIGCONT)
        check("no answer within 10 s" in said and "starting over" not in said, said)


def test_an_import_of_a_file_gives_up_at_its_timeout(tmp_path):
    (tmp_path / "one.aof").write_bytes(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n")
    with Server() as server, server.client() as c:
        c("CLIENT", "PAUSE", 600_000, "WRITE")
        said = imported(tmp_path / "one.aof", server.port, "--timeout", 5, code=69)
        check("no answer within 5 s" in said, said)


def test_an_import_that_follows_waits_for_its_source_to_start():
    with Redis() as redis, Server() as server:
        redis.process.kill()
        redis.process.wait()
        imported(url_of(redis), server.port, code=69)
        with Import(url_of(redis), server.port, "--follow", "--scan") as tool:
            tool.says("waiting for the source and the target")
            redis.start()
            tool.says(FOLLOWS)
            tool.finish()


def test_a_program_that_hangs_is_named(tmp_path):
    program = tmp_path / "hangs"
    program.write_text("#!/bin/sh\nwhile sleep 0.1; do :; done\n")
    program.chmod(0o755)
    with base_port() as port, Tool(tmp_path, "cluster", "start", "--dir", tmp_path / "cluster",
                                   "--program", program, "--base-port", port) as tool:
        try:
            tool.says("waiting for the cluster to serve: g1 is starting")
        finally:
            run(BINARY, "cluster", "stop", "--dir", tmp_path / "cluster")


def test_a_node_that_does_not_stop_is_named(tmp_path):
    with LocalCluster(words=["--coordinators", 1, "--storage", 1, "--replicas", 1]) as cluster:
        pid = int((cluster.directory / "s1/pid").read_text())
        os.kill(pid, signal.SIGSTOP)
        with Tool(tmp_path, "cluster", "stop", "--dir", cluster.directory) as tool:
            tool.says(f"s1 (pid {pid}) is still running")
            os.kill(pid, signal.SIGCONT)
            tool.succeeds()


def test_a_rebalance_outlives_the_coordinator_that_it_was_given(tmp_path):
    with Cluster(STEADY, storage=2, replicas=1) as cluster:
        cluster.whole()
        leader = cluster.deciding()
        with Tool(tmp_path, "rebalance", "--wait", "--port", cluster.ports[leader]) as tool:
            wait_for("the order", lambda: cluster.admin("SHARD", "BALANCE") == b"on")
            cluster.servers[leader].kill()
            tool.succeeds()
        views = cluster.admin("VIEW", "LIST")["views"]
        check(len(views) == 2 and all(view["slots"] for view in views), views)


if __name__ == "__main__":
    main(globals())

"""A password is not to be bypassed at the other ports: those for nodes, and for NBD."""
import socket
import stat
import subprocess

import pytest

from fixtures.harness import BINARY, Server, base_port, check, check_equal, free_ports, main, run
from fixtures.slips import (KEYS, SECRET, count, deployment, door, everyone, lone_gateway,
                            wait_for_status, write)

ROLES = {
    "member": ["cluster.replication=raft", "cluster.node=1", "cluster.members=1={}:7401/6380"],
    "coordinator": ["mode=coordinator", "cluster.node=1", "cluster.coordinators=1={}:7501/6380"],
    "storage": ["mode=storage", "cluster.node=11", "cluster.listen={}:7411",
                "cluster.coordinators=1=127.0.0.1:7501/7401"]}


@pytest.mark.parametrize("role", ROLES)
def test_a_password_needs_a_secret_beyond_loopback(role):
    def complaint(host, *more):
        sets = [f"--set={each.format(host)}" for each in (*ROLES[role], *more)]
        done = subprocess.run([BINARY, "check", *sets], capture_output=True, text=True)
        return done.stderr if done.returncode != 0 else ""

    told = complaint("10.0.0.1", "resp.password=word")
    check("cluster.secret: empty" in told and "cluster.require_secret" in told, told)
    check_equal(complaint("10.0.0.1", "resp.password=word", SECRET), "")
    check_equal(complaint("10.0.0.1", "resp.password=word", "cluster.require_secret=no"), "")
    check_equal(complaint("127.0.0.2", "resp.password=word"), "")


def test_no_password_is_saved_that_the_next_start_would_refuse(tmp_path):
    link, port = free_ports(2)
    config = tmp_path / "member.yaml"
    config.write_text("cluster.replication: raft\n")
    with Server("cluster.node=1", f"cluster.members=1=0.0.0.0:{link}/{port}", f"resp.port={port}",
                config=config) as server:
        server.wait_admitted()
        with server.client() as c:
            c("CONFIG", "SET", "requirepass", "word")
            check("cluster.secret" in c.error("CONFIG", "REWRITE"), "the advice")
        server.stop()
        server.start()


@pytest.mark.parametrize("shape", ["group", "cluster"])
def test_a_secret_is_added_one_node_at_a_time(shape):
    with deployment(shape) as nodes, lone_gateway(nodes) as gateway:
        servers = everyone(nodes)
        for step in [SECRET, "cluster.require_secret=no"], ["cluster.require_secret=yes"]:
            for server in [*servers, gateway]:
                server.stop()
                server.sets += step
                server.start()
                wait_for_status(servers[0], "all is well")
                write(door(servers[-1]), "key")
                check_equal(count(gateway.port, "key"), KEYS)


def test_a_local_cluster_has_no_nbd_unless_asked_and_keeps_its_settings_private(tmp_path):
    def cluster(*words):
        run(BINARY, "cluster", *words, "--dir", tmp_path)

    def has_nbd(*words):
        try:
            cluster("start", *words)
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", base + 300)) == 0
        finally:
            cluster("stop")

    with base_port() as base:
        check(not has_nbd("--base-port", base, "--coordinators", 1, "--storage", 1, "--set",
                          "resp.password=word", "--set", "engine.wal_bytes=8mb"), "unasked")
        check_equal(stat.S_IMODE((tmp_path / "settings").stat().st_mode), 0o600)
        layout = (tmp_path / "cluster").read_text()
        check(has_nbd("--nbd"), "when it is asked for")
        check_equal((tmp_path / "cluster").read_text(), layout.replace("no-nbd\n", ""))
        check(has_nbd(), "in a directory that had it, as all of 0.3.0 did")


if __name__ == "__main__":
    main(globals())

"""A password is not to be bypassed at the other ports: those for nodes, and for NBD."""
import socket
import stat
import subprocess

import pytest

from fixtures.backups import holdfast
from fixtures.certificates import authority
from fixtures.harness import BINARY, Server, base_port, check, check_equal, main, run
from fixtures.namespaces import in_namespaces
from fixtures.slips import (KEYS, SECRET, count, deployment, door, everyone, for_reply,
                            lone_gateway, wait_for_status, write)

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
    with authority() as ca:
        told = complaint("10.0.0.1", "resp.password=word", *ca.options(), "tls.links=yes")
        check("cluster.secret: empty" in told, told)


@in_namespaces
def test_a_password_that_is_in_no_file_needs_the_secret_too():
    run("ip", "address", "add", "10.0.0.1/32", "dev", "lo")
    with Server("cluster.replication=raft", "cluster.node=1", "resp.port=6380", "gateway.port=6379",
                "cluster.members=1=10.0.0.1:7401/6380", "resp.bind=127.0.0.1 10.0.0.1") as server:
        server.wait_admitted()
        for port in 6379, 6380:
            for command in ("CONFIG", "SET", "requirepass", "word"), ("ACL", "SETUSER", "a", ">b"):
                check("cluster.secret: empty" in str(for_reply(port, *command)), (port, command))
        server.stop()
        server.sets.append("cluster.require_secret=no")
        server.start()
        check_equal(for_reply(6379, "CONFIG", "SET", "requirepass", "word"), "OK")
        server.stop()
        server.sets.pop()
        for tool in [], ["check"]:
            said = holdfast(*tool, *server.command()[1:], status=78, timeout=20)
            check("cluster.secret: empty" in said + server.log(), said)
        server.sets.append(SECRET)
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

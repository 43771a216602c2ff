"""Somebody who has only the output of `holdfast status` brings a deployment back to health: each
test does some harm, and then runs the commands that `status` prints."""
import json
import os
import pathlib
import re
import tempfile

from fixtures.cluster import Cluster
from fixtures.group import Group
from fixtures.harness import BINARY, Server, check, check_equal, main, run, wait_for
from fixtures.namespaces import Site, in_namespaces

HOSTS = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
WAIT_S = 60


def status(port, *flags, expect=None):
    return run(BINARY, "status", "--port", port, *flags, expect=expect)


def saying(ask, *words):
    """Waits until the text that `ask` returns has all the words, and returns it."""
    def says():
        text = ask()
        check(all(each in text for each in words), text)
        return text
    return wait_for(f"status to say {words}", says, WAIT_S)


def command_in(text, word):
    return next(line.strip() for line in text.splitlines()
                if line.startswith(" " * 7) and word in line)


def run_printed(command):
    with tempfile.TemporaryDirectory() as programs:
        pathlib.Path(programs, "holdfast").symlink_to(BINARY)
        return run("sh", "-ec", command, env=os.environ | {"PATH": f"{programs}:/usr/bin:/bin"})


def install(site, shape, count=3):
    lines = [line.strip() for line in site.shell(f"holdfast init {shape} {' '.join(HOSTS)}")
             .splitlines() if line.startswith(("  scp", "  ssh"))]
    site.shell("\n".join(lines[:2 * count]))
    return "\n".join(lines[2 * count:])


def status_on(site, host):
    return lambda: site.shell(f"ssh {host} sudo holdfast status", expect=None)


@in_namespaces
def test_a_cluster_from_init():
    with tempfile.TemporaryDirectory() as directory:
        site = Site(directory, HOSTS)
        install(site, "cluster")
        first, second = status_on(site, HOSTS[0]), status_on(site, HOSTS[1])
        told = saying(first, "all is well")
        check(told.startswith("serves    yes\ncan lose  1 machine: "), told)
        check("only its share of the keys" in told, told)

        site.shell("ssh 10.0.0.1 systemctl stop holdfast@c1 holdfast@s1")
        told = saying(second, "serves    yes\ncan lose  no machine", "1 problem;",
                      "machine 10.0.0.1 does not answer: coordinator 1 and storage node 11")
        check(re.search(r"holdfast replace 10\.0\.0\.1 NEW --host 10\.0\.0\.[23]\n", told), told)
        check("       sudo systemctl restart" in saying(first, "1 problem;"), "it asks the others")
        site.shell(command_in(told, "systemctl"))
        saying(second, "can lose  1 machine", "all is well")

        wait_for("a coordinator to go", lambda: site.shell(
            "ssh 10.0.0.1 holdfast cli -e -h 10.0.0.1 -p 6379 coordinator remove 3"), WAIT_S)
        site.shell("ssh 10.0.0.3 systemctl stop holdfast@c3")
        told = saying(first, "can lose  no machine", "has only 2 coordinators", "\n1 notice;")
        check_equal(command_in(told, "replace"), "holdfast replace 10.0.0.3 NEW")
        site.shell("ssh 10.0.0.1 holdfast status")
        site.shell("ssh 10.0.0.1 holdfast status --strict", expect=1)


@in_namespaces
def test_a_group_from_init():
    with tempfile.TemporaryDirectory() as directory:
        site = Site(directory, HOSTS)
        last = install(site, "group", count=2)
        first = status_on(site, HOSTS[0])
        told = saying(first, "serves    NO", "machine 10.0.0.3 does not answer", "1 problem;")
        check("not finished" not in told, told)
        site.shell(last)
        saying(first, "all is well")

        # From here on, the password in the machines' files is a revoked one.
        for step in "", "--revoke":
            site.shell("HOLDFAST_PASSWORD=$(cat holdfast-setup/password) "
                       f"holdfast rotate {step} --host 10.0.0.1 --cacert holdfast-setup/ca.crt")
        saying(first, "all is well")

        site.shell("ssh 10.0.0.2 'kill -KILL $(cat /run/holdfast@member2.pid)'")
        site.shell("ssh 10.0.0.2 rm -r /var/lib/holdfast/member2 /run/holdfast@member2.pid")
        site.shell(command_in(saying(first, "serves    yes", "member 2"), "systemctl"))
        saying(first, "can lose  1 machine", "all is well")

        check("Connection refused" in site.shell("ssh 10.0.0.1 holdfast cli flushall", expect=1),
              "only status chooses the deployment by itself")
        site.shell("ssh 10.0.0.1 holdfast cli -e -h 10.0.0.1 -p 6379 notice set import /a db1 0 0")
        told = saying(first, "stopped unfinished", "1 notice;")
        site.shell("ssh 10.0.0.1 " + command_in(told, "dismiss"))
        saying(first, "all is well")

        for number, host in enumerate(HOSTS, 1):
            site.shell(f"ssh {host} systemctl stop holdfast@member{number}")
        told = site.shell("ssh 10.0.0.1 holdfast status", expect=69)
        check(told.startswith("serves    NO\n") and "replace 10" not in told, told)
        site.shell("ssh 10.0.0.1 " + command_in(told, "start holdfast@member1"))
        for number in 2, 3:
            site.shell(command_in(told, f"start holdfast@member{number}"))
        saying(first, "all is well")

        said = site.shell("ssh 10.0.0.1 'chmod 0 /etc/holdfast; "
                          "setpriv --bounding-set=-all holdfast status'", expect=69)
        check("cannot be read without sudo" in said, said)


@in_namespaces
def test_containers_of_one_kernel_are_one_machine():
    with tempfile.TemporaryDirectory() as directory:
        site = Site(directory, HOSTS)
        for host in HOSTS:
            site.shell(f"ssh {host} umount /proc/sys/kernel/random/boot_id")
        install(site, "group")
        told = saying(status_on(site, HOSTS[0]), "all is well")
        check("can lose  no machine" in told and "has 3 on 1 machine" in told, told)


def test_full_memory():
    with Server("memory.limit=20mb", config="conf/memory.yaml") as server, server.client() as c:
        c("CONFIG", "SET", "memory.policy", "noeviction")
        c.pipeline([("SET", key, "x" * 100_000) for key in range(250)])
        told = saying(lambda: status(server.port), "writes are REFUSED")
        run_printed(command_in(told, "config set"))
        saying(lambda: status(server.port), "serves    yes", "all is well")
        check_equal(c("SET", "k", "v"), "OK")


def test_a_removed_member_is_not_missed():
    with Group(count=4) as group:
        wait_for("all is well", lambda: status(group.ports[1], expect=0), WAIT_S)
        run(BINARY, "remove", 4, "--port", group.ports[1])
        group.kill(4)
        told = saying(lambda: status(group.ports[1]), "all is well")
        check("the group needs 2 of its 3 members, and has 3 on 1 machine" in told, told)


def test_a_gateway_without_a_primary_still_shows_its_group():
    with Group(gateway_ports=True) as group:
        wait_for("all is well", lambda: status(group.ports[1], expect=0), WAIT_S)
        for node in 2, 3:
            group.kill(node)
        saying(lambda: status(group.gateways[1]), "serves    NO", "member 2 and member 3")


def test_a_removed_node_is_not_to_be_started():
    with Cluster(storage=4) as cluster:
        cluster.healthy()
        port = cluster.ports["c1"]
        wait_for("all is well", lambda: status(port, expect=0), WAIT_S)
        run(BINARY, "remove", cluster.id("s4"), "--wait", "--port", port)
        cluster.servers["s4"].kill()
        told = saying(lambda: status(port), "has been removed")
        run_printed(command_in(told, "--forget"))
        saying(lambda: status(port), "all is well")


def test_a_silent_backup():
    with Server() as server, server.client() as c:
        check("restore   no backup is known" in status(server.port), "a new server")
        c("NOTICE", "SET", "backup", "/it's here", "db1", 1_700_000_000_000, 60_000)
        told = status(server.port, expect=0)
        check("restore   to 2023-11-14 22:13:20 UTC" in told, told)
        c("NOTICE", "SET", "backup", "/it's here", "db1", 0, 0)
        told = status(server.port, expect=0)
        check("here' stopped" in told and "all is well" not in told, told)
        verdict = json.loads(status(server.port, "--strict", "--json", expect=1))["verdict"]
        check_equal((verdict["service"], verdict["spare_machines"], verdict["restore_ms"]),
                    ("all", 0, 1_700_000_000_000))
        dismiss = command_in(told, "dismiss")
        check_equal([step["command"] for step in verdict["causes"][0]["steps"]],
                    ["holdfast backup", dismiss])
        run_printed(dismiss)
        check("no backup is known" in status(server.port, "--strict", expect=0), "it is forgotten")
        run(BINARY, "dismiss", "backup-0000", "--port", server.port, expect=1)


if __name__ == "__main__":
    main(globals())

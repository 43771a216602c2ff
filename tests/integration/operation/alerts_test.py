"""The alerts of conf/alerts.yaml, for real faults. promtool gets what the processes report, as if
that state lasted. It is in Debian's `prometheus`."""
import contextlib
import json
import re
import shutil
import signal
import subprocess
import tempfile
import time

import pytest

from fixtures.backups import Following, holdfast
from fixtures.certificates import Authority
from fixtures.cluster import Cluster
from fixtures.file_systems import small_tmpfs
from fixtures.harness import (ROOT, Client, Server, Skipped, base_port, check, check_equal, main,
                              wait_for)
from fixtures.http_port import samples, served
from fixtures.machines import machine
from fixtures.stalled_threads import StalledThreads

RULES = ROOT / "conf/alerts.yaml"
USED = set(re.findall(r"\b(?:holdfast|redis)_\w+", RULES.read_text()))
SMALL = "engine.wal_bytes=4mb"


@pytest.fixture(autouse=True)
def has_promtool():
    if shutil.which("promtool") is None:
        raise Skipped("no promtool: apt install prometheus")


def scrape(*ports):
    """The series that the rules use, with the labels that Prometheus adds."""
    series = {}
    for port in ports:
        try:
            page = samples(port) | {"up": "1"}
        except OSError:
            page = {"up": "0"}
        for sample, value in page.items():
            name, _, labels = sample.removesuffix("}").partition("{")
            if name in USED or name == "up":
                series[f'{name}{{job="holdfast",instance="{port}",{labels}}}'] = float(value)
    return series


def firing(series, before=None, steps=25, minutes=1):
    """The alerts after so many steps of so many minutes. Ages go on growing. So do counters, in
    each step by as much as they have since `before`."""
    def values(name, value):
        step = 60 * minutes if "_age_seconds{" in name else 0
        if before is not None and re.match(r"\w+_(total|bucket)\{", name):
            step = value - before.get(name, 0)
        return f"{value:f}+{step:f}x{steps}"

    # promtool tells what it has got only if that was not expected.
    test = {"interval": f"{minutes}m",
            "input_series": [{"series": name, "values": values(name, value)}
                             for name, value in series.items()],
            "promql_expr_test": [{"expr": 'ALERTS{alertstate="firing"}',
                                  "eval_time": f"{steps * minutes}m"}]}
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        json.dump({"rule_files": [str(RULES)], "evaluation_interval": test["interval"],
                   "tests": [test]}, file)
        file.flush()
        done = subprocess.run(["promtool", "test", "rules", file.name], capture_output=True,
                              text=True)
    names = set(re.findall(r'alertname="Holdfast(\w+)"', done.stdout + done.stderr))
    check(done.returncode == 0 or names, done.stdout + done.stderr)
    return names


def fires(alerts, *ports, before=None):
    """The rule for all other problems must not tell of the same fault again."""
    def look():
        time.sleep(0.3)  # Each look starts a program, which takes time from the servers.
        found = firing(scrape(*ports), before)
        check(found & {"Problem", *alerts.split()} == set(alerts.split()), found)
        return True
    wait_for(alerts, look, 90)


def wait_for_state(cluster, state, *names):
    for name in names:
        wait_for(f"cluster_state:{state} at {name}", lambda n=name:
                 f"cluster_state:{state}" in cluster.ask(n, "CLUSTER", "INFO").decode())


def test_two_of_three_storage_nodes_are_dead():
    with Cluster(SMALL, gateways=1, http=True) as cluster:
        cluster.whole()
        ports = cluster.http.values()
        wait_for("silence", lambda: firing(scrape(*ports)) <= {"DeviceFillsUp"})
        left = cluster.primary()
        first, second = (name for name in cluster.storage() if name != left)
        cluster.servers[first].kill()
        cluster.servers["c1"].kill()
        fires("Down CopyLost CoordinatorDown", *ports)
        wait_for_state(cluster, "ok", left, "g1")
        cluster.servers[second].kill()
        wait_for_state(cluster, "fail", left, "g1")
        fires("SlotsNotServed NotReady", *ports)
        cluster.servers[second].start()
        wait_for_state(cluster, "ok", left, "g1")


def test_the_coordinators_are_lost_with_the_storage_nodes():
    with Cluster(SMALL, coordinators=1, storage=2, replicas=2, http=True) as cluster:
        cluster.whole()
        fires("OnlyTwo", *cluster.http.values())
        cluster.servers["c1"].kill()
        cluster.servers["s1"].kill()
        wait_for_state(cluster, "fail", "s2")
        fires("SlotsNotServed NoCoordinator", cluster.http["s2"])


def test_tools_stop_at_a_server_of_several_processes(tmp_path):
    with base_port() as port, machine(2, f"http.port={port}") as server, server.client() as c:
        with Following(tmp_path / "backup", server.port) as backup:
            wait_for("its report", lambda: b"restorable_to_ms" in c("INFO", "health"), 90)
            check("BackupStopped" not in firing(scrape(port)), "while it runs")
            backup.end()
        c("NOTICE", "SET", "import", "dump.rdb", "db1", 0, 0)  # An import that fails says this.
        fires("BackupStopped WorkUnfinished", port)
        server.stop()


def test_a_standby_has_lost_its_source():
    with Server(SMALL) as source, served(SMALL) as (standby, port), standby.client() as c:
        c("REPLICAOF", "127.0.0.1", source.port)
        wait_for("the copy", lambda: b"master_link_status:up" in c("INFO", "replication"))
        wait_for("silence", lambda: firing(scrape(port)) <= {"DeviceFillsUp"})
        source.kill()
        fires("Problem", port)


def test_the_last_backup_is_old(tmp_path):
    with served(SMALL) as (server, port):
        holdfast("backup", tmp_path / "backup", "--port", server.port)
        check("BackupOld" not in firing(scrape(port), steps=25, minutes=60), "after 25 hours")
        check("BackupOld" in firing(scrape(port), steps=28, minutes=60), "after 28 hours")


def test_limits_are_reached():
    with served(SMALL) as (server, port), server.client() as c:
        before = scrape(port)
        c("SET", "k", "v")
        c("CONFIG", "SET", "maxclients", 1, "maxmemory", 1)
        check(c.error("SET", "other", "v").startswith("OOM"), "a write")
        with Client(server.port) as second:
            check("max number of clients" in str(second.read()), "a second client")
        fires("MemoryFull ClientsRefused", port, before=before)


def test_a_certificate_ends_and_its_renewal_is_broken(tmp_path):
    ca = Authority(tmp_path).sign("server", days=1)
    with served(SMALL, *ca.options()) as (server, port):
        fires("CertificateEnds", port)
        ca.file("server").write_text("half a file")
        server.process.send_signal(signal.SIGHUP)
        fires("CertificateRefused", port)


def test_the_files_of_the_store_are_removed():
    with served(SMALL) as (server, port):
        shutil.rmtree(server.directory / "data")
        fires("StoreDamaged", port)


def test_the_disk_is_full():
    with small_tmpfs(32) as disk, served(SMALL, f"data.dir={disk}/data") as (server, port), \
            server.client() as c:
        with contextlib.suppress(OSError):
            (disk / "other").write_bytes(bytes(32 << 20))
        c("SET", "k", bytes(1 << 20))
        c.pipeline([["BGSAVE"]])
        fires("DeviceFillsUp DeviceFull", port)


def test_the_disk_stalls():
    with served(SMALL, env={"HOLDFAST_NO_URING": "1"}) as (server, port), server.client() as c:
        before = scrape(port)
        try:
            stalled = StalledThreads(server.process.pid)
        except OSError as error:
            raise Skipped(f"no ptrace here: {error}") from error
        try:
            c.send("SET", "k", "v")
            fires("DeviceStalls", port)
        finally:
            stalled.resume()
        check_equal(c.read(), "OK")
        fires("SlowCommits", port, before=before)


if __name__ == "__main__":
    main(globals())

"""Tests that run at the same time never get each other's ports."""
import itertools
import re

from fixtures.harness import base_port, check, check_equal, main, shuffled_ports
from fixtures.local_cluster import LocalCluster


def test_a_local_cluster_keeps_its_ports_while_it_is_down(monkeypatch):
    monkeypatch.setenv("PYTEST_XDIST_WORKER_COUNT", "1")
    of_all_workers = set(itertools.islice(shuffled_ports(), 1 << 16))
    with LocalCluster(words=["--coordinators", 1, "--storage", 1]) as cluster:
        cluster.script("stop")
        used = {int(port) for file in cluster.directory.glob("*/*.yaml")
                for port in re.findall(r"(?:port: |127\.0\.0\.1:)(\d+)", file.read_text())}
        check(cluster.port("s1") in used, used)
        check_equal(used & of_all_workers, set())
        for _ in range(100):
            with base_port() as other:
                check(abs(other - cluster.base) > max(used) - cluster.base, other)


if __name__ == "__main__":
    main(globals())

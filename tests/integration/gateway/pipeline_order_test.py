"""While primaries are killed and stalled, no reader sees a later write of a pipeline without an
earlier one, and each write runs once."""
import contextlib
import itertools
import signal

import pytest

from fixtures import load
from fixtures.cluster import UNORDERED, Cluster
from fixtures.doors import PATIENT
from fixtures.harness import Failed, check, main, wait_for

# The tags b, c and a are in the shards 1, 2 and 3. The last pipeline is too short for a batch.
PIPELINES = ["bcabca", "acbacb", "cab"]


def kill(cluster, shard):
    node = cluster.servers[cluster.primary(shard)]
    node.kill()
    cluster.primary(shard)
    node.start()


def stall(cluster, shard):
    name = cluster.primary(shard)
    cluster.servers[name].process.send_signal(signal.SIGSTOP)
    wait_for("a failover", lambda: cluster.view(shard)["primary"] != cluster.id(name))
    cluster.primary(shard)
    cluster.servers[name].process.send_signal(signal.SIGCONT)


@contextlib.contextmanager
def judged_pipelines(*settings):
    """Gives a function that causes a fault, waits for all clients to go on, and judges what they
    have seen."""
    with Cluster(*PATIENT, *settings, coordinators=1, gateways=1, shards=3) as cluster:
        cluster.whole()
        port = cluster.ports["g1"]
        writers = [load.PipelineWriter({"g1": port}, tags, tags) for tags in PIPELINES]
        readers = [load.OrderReader(port, writer) for writer in writers * 2]

        def counts():
            return [each.number for each in writers] + [each.looks for each in readers]

        def suffer(fault, shard):
            cluster.healthy()
            fault(cluster, shard)
            before = counts()
            wait_for("progress", lambda: any(each.errors for each in writers) or all(
                now > then + 2 for now, then in zip(counts(), before)), 90)
            for writer in writers:
                check(not writer.errors, writer.errors)
            for reader in readers:
                reader.check()

        with load.writing(writers), load.running(readers):
            yield suffer
        with cluster.client("g1", timeout=60) as c:
            for writer in writers:
                writer.check(c)
        for reader in readers:
            reader.check()


def test_pipelines_keep_their_order_through_kills_and_stalls():
    with judged_pipelines() as suffer:
        for fault, shard in [(kill, 1), (stall, 2), (kill, 3), (stall, 1)]:
            suffer(fault, shard)


def test_the_readers_catch_a_gateway_that_keeps_no_order():
    faults = zip(itertools.cycle([kill, stall]), [1, 2, 3] * 10)
    with pytest.raises(Failed, match="a later write without an earlier one"):
        with judged_pipelines(UNORDERED) as suffer:
            for fault, shard in faults:
                suffer(fault, shard)


if __name__ == "__main__":
    main(globals())

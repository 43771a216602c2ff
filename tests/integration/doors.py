"""A group and a cluster behind one interface, each with both kinds of gateway: a lone one, and that
of a node which the tests never kill."""
import binascii
import contextlib
import itertools

from cluster import Cluster
from harness import Client, Server, wait_for
from replication_test import Group

# On a busy machine, neither a slow node nor a slow failover may look like a fault.
PATIENT = ("cluster.failure_timeout_ms=1000", "gateway.retry_ms=60000", "engine.wal_bytes=16mb")
SECRET = "cluster.secret=long-secret"


def tag_in(view):
    """A hash tag of the shard that this answer of VIEW GET describes."""
    first, last = map(int, view["slots"].split()[0].split(b"-"))
    return next(f"{{{n}}}" for n in itertools.count()
                if first <= binascii.crc_hqx(b"%d" % n, 0) % 16384 <= last)


class GroupDoors:
    """Three members. The first seed of the lone gateway is not the primary."""

    def __init__(self, stack):
        self.group = stack.enter_context(Group(*PATIENT, SECRET, gateway_ports=True))
        primary = self.group.primary()
        seeds = sorted(self.group.ports, key=lambda n: n == primary)
        self.lone = stack.enter_context(Server(
            "mode=gateway", *PATIENT, SECRET,
            "gateway.seeds=" + " ".join(f"127.0.0.1:{self.group.ports[n]}" for n in seeds)))
        self.ports = {"lone": self.lone.port, "own": self.group.gateways[3]}
        self.tags = ["{0}"]

    def lead(self, node):
        def there():
            primary = self.group.find_primary()
            if primary not in (0, node):
                self.group.ask(primary, "SHARD", "HANDOVER", node)
            return primary == node
        wait_for(f"node {node} to lead", there, 60)

    def hand_over(self, _=0):
        self.lead(self.group.primary() % 3 + 1)

    def kill_and_restart(self, turn):
        node = turn % 2 + 1
        self.lead(node)
        self.group.kill(node)
        self.group.primary(60)
        self.group.start(node)
        self.group.wait_applied(node)


class ClusterDoors:
    """Three storage nodes, each with a copy of every shard."""

    def __init__(self, stack, shards=3):
        self.cluster = stack.enter_context(
            Cluster(*PATIENT, coordinators=1, gateways=1, shards=shards, gateway_ports=True))
        self.cluster.whole()
        self.cluster.healthy()
        self.ports = {"lone": self.cluster.ports["g1"], "own": self.cluster.ports["g@s3"]}
        self.tags = [tag_in(self.cluster.view(n + 1)) for n in range(shards)]

    def hand_over(self, turn=0):
        shard = turn % len(self.tags) + 1
        self.cluster.hand_over(f"s{int(self.cluster.primary(shard)[1:]) % 3 + 1}", shard)

    def restart(self, name):
        self.cluster.whole()
        self.cluster.servers[name].start()
        self.cluster.healthy()

    def kill_and_restart(self, turn):
        name = f"s{turn % 2 + 1}"
        self.cluster.hand_over(name, turn % len(self.tags) + 1)
        self.cluster.servers[name].kill()
        self.restart(name)


@contextlib.contextmanager
def doors_of(kind, **options):
    with contextlib.ExitStack() as stack:
        yield kind(stack, **options)


def connect(port):
    return Client(port, timeout=90)

"""A scan gives every member and ends, whichever nodes its calls reach."""
import contextlib
import itertools

from fixtures.cluster import STEADY, Cluster
from fixtures.group import Group, hand_over
from fixtures.harness import Client, Server, check, check_equal, main, wait_for

NAMES = {b"{tag}%d" % i for i in range(1000)}
# Each scan, and the words that it gives for a name.
SCANS = {("HSCAN", "hash"): 2, ("SSCAN", "set"): 1, ("ZSCAN", "zset"): 2, ("SCAN",): 1}


def fill(client):
    pairs = [word for name in NAMES for word in (name, 1)]
    client("HSET", "hash", *pairs)
    client("SADD", "set", *NAMES)
    client("ZADD", "zset", *reversed(pairs))
    client("MSET", *pairs)


class Scan:
    def __init__(self, words):
        self.words, self.cursor, self.seen = words, 0, set()

    def go_on(self, clients, until=None):
        """Calls the clients in turn, to the end or until it has seen that many names."""
        for client in itertools.islice(itertools.cycle(clients), 20000):
            self.cursor, found = client(*self.words, self.cursor, "MATCH", "{tag}*", "COUNT", 50)
            check(len(self.cursor) <= 14, f"Lua cannot print the cursor {self.cursor}")
            check(len(found) < 300, f"{self.words[0]} gave {len(found)} words at once")
            self.seen.update(found[::SCANS[self.words]])
            if self.cursor == b"0" or (until and len(self.seen) >= until):
                return self
        check(False, f"{self.words[0]} does not end")

    def finish(self, clients):
        check_equal(len(NAMES - self.go_on(clients).seen), 0, f"skipped by {self.words[0]}")


def test_scans_outlast_a_restart():
    with Server() as server:
        with server.client() as c:
            fill(c)
            scans = [Scan(words).go_on([c], until=500) for words in SCANS]
        server.kill()
        server.start()
        with server.client() as c:
            for scan in scans:
                scan.finish([c])


def test_scans_through_gateways_outlast_handovers():
    scans = [Scan(words) for words in SCANS]
    with Group(STEADY, sentinels=True) as group, Client(group.gateways[group.primary()]) as c, \
            contextlib.ExitStack() as stack:
        fill(c)
        for until in 300, 600:
            for scan in scans:
                scan.go_on([c], until)
            hand_over(group, group.primary() % 3 + 1)
        readers = [stack.enter_context(Client(port)) for port in group.read_ports.values()]
        for scan in scans:
            scan.finish(readers)


def test_scans_end_although_their_calls_alternate_between_copies():
    with Cluster(STEADY, coordinators=1) as cluster, contextlib.ExitStack() as stack:
        cluster.whole()
        with cluster.client(cluster.primary(), 30) as c:
            fill(c)
        copies = [stack.enter_context(cluster.client(name, 30)) for name in cluster.storage()]
        for c in copies:
            c("READONLY")
            wait_for("the last write", lambda c=c: c.pipeline([("EXISTS", "{tag}0")]) == [1])
        for words in SCANS:
            Scan(words).finish(copies)


if __name__ == "__main__":
    main(globals())

"""WAL devices and volumes of clusters: what was answered stays through kill -9 of their primaries,
who was fenced writes nothing, copies are made anew, and a file system with a database lives on.

HOLDFAST_DEVICE_KILLS: how often a primary is killed (3).
"""
import os
import random
import select
import shutil
import signal
import struct
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from fixtures import chance
from fixtures.cluster import STEADY, Cluster
from fixtures.harness import ReplyError, Server, check, check_equal, free_ports, main, wait_for
from fixtures.shapes import Shape
from volume_test import Nbd, keep_a_database
from wal_test import append, everything, fields

KILLS = int(os.environ.get("HOLDFAST_DEVICE_KILLS", "3"))


def shard_of(cluster, name):
    return next(v["shard"] for v in cluster.admin("VIEW", "LIST")["views"]
                if v["device"].endswith(b" " + name.encode()))


def kill_primary(cluster, shard):
    """And starts it again, until it is of use."""
    name = cluster.primary(shard)
    cluster.servers[name].kill()
    cluster.servers[name].start()
    cluster.healthy()


class Front:
    """A gateway that speaks NBD, in front of a cluster."""

    def __init__(self, cluster):
        self.port = free_ports(1)[0]
        gateway = cluster.servers["g1"]
        gateway.sets.append(f"nbd.port={self.port}")
        gateway.stop()
        gateway.start()

    def uri(self, name):
        return f"nbd://127.0.0.1:{self.port}/{name}"


class Appender(threading.Thread):
    """Numbered records, through a gateway. When it breaks, it opens the device anew, looks what was
    written last, and goes on behind that."""

    def __init__(self, cluster, name):
        super().__init__(daemon=True)
        self.cluster, self.name = cluster, name
        self.ending = threading.Event()
        self.answered, self.fence, self.wrong = 0, 0, None

    def run(self):
        while not self.ending.is_set() and not self.wrong:
            try:
                with self.cluster.client("g1", timeout=10) as c:
                    self.append(c)
            except (OSError, EOFError, ReplyError):
                time.sleep(0.02)

    def append(self, client):
        self.fence = client("WAL", "OPEN", self.name)
        records = everything(client, self.name)
        number = int(records[-1][1]) if records else 0
        if number < self.answered:
            self.wrong = f"{self.answered} was answered, and {number} is the last"
        while not self.ending.is_set() and not self.wrong:
            words = ["WAL", "APPEND", self.name, "FENCE", self.fence, "RECORDS", 3]
            client(*words, *range(number + 1, number + 4))
            number += 3
            self.answered = number

    def stop(self):
        self.ending.set()
        self.join(timeout=60)
        check(self.answered > 0 and not self.wrong, self.wrong or "nothing was written")


def test_wal_through_failovers():
    with Cluster(gateways=1) as cluster:
        cluster.whole()
        check_equal(cluster.admin("WAL", "CREATE", "log", "SIZE", "16mb"), "OK")
        shard = shard_of(cluster, "log")
        writer = Appender(cluster, "log")
        writer.start()
        for _ in range(KILLS):
            before = writer.answered
            wait_for("records", lambda b=before: writer.wrong or writer.answered > b + 300)
            kill_primary(cluster, shard)
        writer.stop()
        with cluster.client("g1", timeout=20) as c:
            numbers = [int(record) for _, record in everything(c, "log")]
            check_equal(numbers, list(range(1, len(numbers) + 1)))
            check(len(numbers) >= writer.answered, "records are lost")
            fence = c("WAL", "OPEN", "log")
            late = c.error("WAL", "APPEND", "log", "FENCE", writer.fence, "RECORDS", 1, "x")
            check("FENCED" in late, late)
            # What is trimmed is so on all copies, and one that comes later has the rest.
            last = fields(c, "log")["last_lsn"]
            kept = [r for r in everything(c, "log") if r[0] >= last - 50]
            check_equal(c("WAL", "TRIM", "log", last - 50, "FENCE", fence), "OK")
            other = next(n for n in cluster.storage() if n != cluster.primary(shard))
            cluster.servers[other].kill()
            shutil.rmtree(cluster.servers[other].directory / "data")
            cluster.servers[other].start()
            cluster.healthy()
            cluster.hand_over(other, shard)
            check_equal(everything(c, "log"), kept)
            check("TRIMMED" in c.error("WAL", "READ", "log", 1), "it is gone")
            append(c, "log", b"more", fence=fence)
        check_equal(cluster.admin("WAL", "DROP", "log"), "OK")
        wait_for("no files", lambda: not any(
            list((cluster.servers[n].directory / "data" / "devices").iterdir())
            for n in cluster.storage()))


def restarts(cluster, name):
    return cluster.servers[name].log().count("starting anew")


def test_planned_changes_restart_no_node():
    def write(*command):
        with cluster.client("g1", timeout=20) as c:
            while not ending.is_set():
                c(*command)

    with Cluster(STEADY, coordinators=1, gateways=1) as cluster, \
            ThreadPoolExecutor(9) as pool:
        cluster.healthy()
        cluster.admin("WAL", "CREATE", "log", "SIZE", "64mb")
        cluster.admin("VOLUME", "CREATE", "disk", "1mb")
        cluster.healthy()
        fence = cluster.ask("g1", "VOLUME", "OPEN", "disk", "test", timeout=20)
        ending, shape = threading.Event(), Shape(cluster)
        writers = [pool.submit(write, *command) for command in 3 * [
            ("INCR", "count"), ("WAL", "APPEND", "log", "RECORDS", 1, "x"),
            ("VOLUME", "WRITE", "disk", 0, "x", "FENCE", fence)]]
        try:
            for shard in shape.shards():
                epoch = cluster.epoch(shard)
                cluster.admin("SHARD", "FAILOVER", shard)
                wait_for("the next view", lambda s=shard, e=epoch: cluster.epoch(s) > e)
            for shape.copies in (1, 2):
                cluster.admin("SHARD", "COPIES", shape.copies)
                shape.settled()
        finally:
            ending.set()
        check_equal([name for name in cluster.storage() if restarts(cluster, name)], [])
        for writer in writers:
            writer.result()


def test_a_primary_that_is_left_out_with_uncommitted_writes():
    with Cluster(coordinators=1, relay=True) as cluster:
        cluster.healthy()
        cluster.admin("WAL", "CREATE", "log", "SIZE", "16mb")
        cluster.healthy()
        shard, shape = shard_of(cluster, "log"), Shape(cluster)
        old = cluster.primary(shard)
        before = restarts(cluster, old)
        with cluster.client(old) as c:
            cluster.relay("isolate", cluster.id(old))
            c.send("WAL", "APPEND", "log", "RECORDS", 1, "x")
            shape.copies = 2
            wait_for("another primary", lambda: cluster.view(shard)["primary"] != cluster.id(old))
            cluster.admin("SHARD", "COPIES", 2)
            shape.settled()
            for name in cluster.storage():  # so that the map is the first news that it gets
                cluster.relay("isolate", cluster.id(name))
            cluster.relay("heal", cluster.id(old))
            devices = cluster.servers[old].directory / "data" / "devices"
            wait_for("the copy to be dropped", lambda: not list(devices.iterdir()))
        check_equal(restarts(cluster, old), before, "restarts")


def test_a_full_log_is_trimmed_on_all_copies():
    """Many times its size goes through it, in large steps and in small ones."""
    with Cluster(STEADY, gateways=1) as cluster:
        cluster.whole()
        for name, size, count, total in (("large", 60000, 10, 100 << 20), ("small", 1000, 1, 0)):
            cluster.admin("WAL", "CREATE", name, "SIZE", "16mb")
            record, last = random.randbytes(size), 0
            with cluster.client("g1", timeout=20) as c:
                fence, written, trims = c("WAL", "OPEN", name), 0, 0
                while written < total or trims < 3:
                    try:
                        last = append(c, name, *[record] * count, fence=fence)
                        written += count * size
                    except ReplyError as e:
                        check(str(e).startswith("WALFULL"), e)
                        check_equal(c("WAL", "TRIM", name, last, "FENCE", fence), "OK")
                        trims += 1
                check(trims < 30, f"{trims} trims")
        # What was trimmed before a restart of all is room after it.
        for name in cluster.storage():
            cluster.servers[name].kill()
        for name in list(cluster.servers):
            if name[0] == "s":
                cluster.servers[name].start()
        cluster.healthy()
        with cluster.client("g1", timeout=20) as c:
            fence, written = c("WAL", "OPEN", "large"), []
            for _ in range(20):
                written.append(append(c, "large", *[bytes(60000)] * 10, fence=fence))
            # Nor need all of what another primary took be trimmed for some room.
            cluster.hand_over(next(n for n in cluster.storage()
                                   if n != cluster.primary(shard_of(cluster, "large"))),
                              shard_of(cluster, "large"))
            check_equal(c("WAL", "TRIM", "large", written[10], "FENCE", fence), "OK")
            for _ in range(8):
                append(c, "large", *[bytes(60000)] * 10, fence=fence)


def test_who_uses_a_device_that_is_dropped():
    with Cluster(STEADY, gateways=1) as cluster:
        cluster.whole()
        front = Front(cluster)
        cluster.admin("WAL", "CREATE", "streams", "SIZE", "16mb")
        cluster.admin("VOLUME", "CREATE", "disk", "1mb")
        writer, reader, other = (cluster.client("g1", timeout=20) for _ in range(3))
        check("no such volume" in other.error("VOLUME", "READ", "streams", 0, 10), "a log is none")
        # A client that waits holds up nobody, and stays connected to a node that leads only this.
        waited = []
        waits = threading.Thread(
            target=lambda: waited.append(reader("WAL", "READ", "streams", 0, "BLOCK", 1500)))
        started = time.monotonic()
        waits.start()
        for i in range(50):
            check_equal(other("SET", f"k{i}", "v"), "OK")
        waits.join()
        check_equal(waited, [None])
        check(time.monotonic() - started > 1, "it did not wait")
        info = other("INFO", "gateway").decode()
        check("gateway_suspects:0" in info or "suspects" not in info, info)

        old = Nbd(front.port, "disk")
        check_equal(old.write(0, b"old"), 0)

        def write():
            try:
                while True:
                    append(writer, "streams", b"x" * 1000, sync=False)
            except (OSError, EOFError, ReplyError):
                pass

        writes = threading.Thread(target=write)
        writes.start()
        time.sleep(0.3)
        check_equal(other("WAL", "DROP", "streams"), "OK")
        writes.join(timeout=60)
        check(not writes.is_alive(), "the writer hangs")
        for i in range(50):
            check_equal(other("SET", f"k{i}", "v"), "OK")

        cluster.admin("VOLUME", "DROP", "disk")
        cluster.admin("VOLUME", "CREATE", "disk", "1mb")
        new = Nbd(front.port, "disk")
        try:
            old.write(0, b"old")
            check(False, "a client of the old volume writes to the new one")
        except (EOFError, OSError):
            pass
        check_equal(new.read(0, 3), bytes(3))


def test_a_gateway_stops_reading_trims_that_are_not_answered():
    with Cluster(STEADY, coordinators=1, storage=1, replicas=1, gateways=1) as cluster:
        cluster.whole()
        front = Front(cluster)
        cluster.admin("VOLUME", "CREATE", "disk", "1mb")
        client = Nbd(front.port, "disk")
        check_equal(client.write(0, b"open"), 0)
        primary = cluster.servers[cluster.primary(shard_of(cluster, "disk"))].process
        trim = struct.pack(">IHHQQI", 0x25609513, 0, 4, 0, 0, 4096)
        primary.send_signal(signal.SIGSTOP)
        try:
            client.sock.sendall(17_000 * trim)
            client.ask(3, 0, 0)  # The gateway answers a flush itself, as soon as it reads it.
            check(not select.select([client.sock], [], [], 3)[0], "it has taken them all")
        finally:
            primary.send_signal(signal.SIGCONT)
        client.sock.settimeout(60)
        for _ in range(17_001):
            check_equal(client.answer()[0], 0)


def test_a_volume_shrinks_only_when_told_to():
    def resize_through(c):
        c("VOLUME", "CREATE", "disk", "20gb")
        check("add SHRINK" in c.error("VOLUME", "RESIZE", "disk", "20mb"), "a slip of the unit")
        check("syntax" in c.error("VOLUME", "RESIZE", "disk", "20mb", "GROW"), "another word")
        check_equal(c("VOLUME", "LIST")[0][3], 20 << 30)
        for words in ["20gb"], ["21gb"], ["20mb", "shrink"]:
            check_equal(c("VOLUME", "RESIZE", "disk", *words), "OK")
        check_equal(c("VOLUME", "LIST")[0][3], 20 << 20)

    with Server() as server, server.client() as c:
        resize_through(c)
    with Cluster(gateways=1) as cluster:
        cluster.whole()
        with cluster.client("g1") as c:
            resize_through(c)


def test_a_volume_through_failovers():
    """Random writes while its primary is killed: the client notices nothing but a pause."""
    size = 4 << 20
    with Cluster(gateways=1) as cluster:
        cluster.whole()
        front = Front(cluster)
        cluster.admin("VOLUME", "CREATE", "disk", size)
        shard = shard_of(cluster, "disk")
        client, known, rng = Nbd(front.port, "disk"), bytearray(size), chance.numbered(4)
        done = threading.Event()

        def kill():
            try:
                for _ in range(KILLS):
                    time.sleep(1)
                    kill_primary(cluster, shard)
            finally:
                done.set()

        killer = threading.Thread(target=kill)
        killer.start()
        client.sock.settimeout(30)
        while not done.is_set():
            for _ in range(8):
                offset = rng.randrange(size - 100000)
                data = rng.randbytes(rng.choice((1, 4096, 70000)))
                known[offset:offset + len(data)] = data
                client.ask(1, offset, len(data), data)
            for _ in range(8):
                check_equal(client.answer()[0], 0)
        killer.join()
        check(client.read(0, size) == known, "other bytes")
        newer = Nbd(front.port, "disk")
        check(newer.read(0, size) == known, "other bytes")
        check_equal(client.write(0, b"still"), 0)
        check_equal(newer.write(0, b"other"), 0)
        for _ in range(2):
            check_equal(client.write(0, b"late!"), 1)
        check_equal(newer.read(0, 5), b"other")


def test_a_file_system_and_a_database():
    """Transactions go on while primaries are killed."""
    with Cluster(gateways=1) as cluster:
        cluster.whole()
        front = Front(cluster)
        cluster.admin("VOLUME", "CREATE", "disk", "64mb")
        shard = shard_of(cluster, "disk")

        def fill(insert):
            written, ending = [0], threading.Event()

            def write():
                while not ending.is_set():
                    insert(written[0])
                    written[0] += 1

            writer = threading.Thread(target=write)
            writer.start()
            try:
                for _ in range(KILLS):
                    before = written[0]
                    wait_for("transactions", lambda b=before: written[0] > b + 3, 60)
                    kill_primary(cluster, shard)
            finally:
                ending.set()
                writer.join()
            return written[0]

        keep_a_database(front.uri("disk"), fill)


if __name__ == "__main__":
    main(globals())

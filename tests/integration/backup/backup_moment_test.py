"""A backup is of one server, and of one moment: whoever replicates that server, and whatever the
clocks of a cluster say."""
import pathlib
import socketserver
import subprocess
import tempfile
import threading
import time

from fixtures.backups import Following, holdfast, newest_ms, now_ms
from fixtures.clocks import shifted_clock
from fixtures.cluster import PATIENT, Cluster
from fixtures.following import follow, replication
from fixtures.group import Group
from fixtures.harness import BINARY, Server, check, check_equal, free_ports, main, run, wait_for

KEYS = ("b", "c", "a")  # one in each of three shards


class Chain(threading.Thread):
    """Sets each key to 1, then each to 2, and so on, never before the last write was answered."""

    def __init__(self, client):
        super().__init__(daemon=True)
        self.client, self.done, self.ending = client, 0, threading.Event()

    def run(self):
        while not self.ending.is_set():
            for key in KEYS:
                self.client("SET", key, self.done + 1)
            self.done += 1

    def stop(self):
        self.ending.set()
        self.join()


def restart_with(cluster, name, env):
    server = cluster.servers[name]
    server.kill()
    server.env = env
    server.start()
    cluster.whole()


def restored(directory, target, *arguments):
    holdfast("restore", directory, "--exact", "--port", target.port, *arguments)
    with target.client() as c:
        return [int(value or 0) for value in c("MGET", *KEYS)]


def test_a_cluster_is_of_one_moment_whatever_its_clocks_say():
    with Cluster(PATIENT, coordinators=1, shards=3, replicas=1, gateways=1) as cluster, \
            Server() as target, tempfile.TemporaryDirectory() as home, \
            shifted_clock() as (env, shift):
        cluster.whole()
        ahead = cluster.primary(2)
        shift(30)
        restart_with(cluster, ahead, env)
        with cluster.client(ahead) as c:
            # TIME shows it only until the other nodes have outvoted this one.
            check(now_ms(c) / 1000 > time.time() + 20 or b"s ahead of" in c("INFO"),
                  "the clock was not shifted")
        port = cluster.ports["s1"]
        with cluster.client("g1", timeout=60) as c:
            chain = Chain(c)
            chain.start()
            wait_for("writes", lambda: chain.done > 10)
            for number in range(2):
                before = chain.done
                holdfast("backup", f"{home}/{number}", "--port", port)
                values = restored(f"{home}/{number}", target)
                check(values[0] >= values[1] >= values[2] >= max(before, values[0] - 1), values)
            chain.stop()

            following = Following(f"{home}/live", port)
            try:
                wait_for("a whole copy", lambda: len(list(
                    pathlib.Path(home).glob("live/shard-*/*/*.manifest"))) == 3)
                moments = {}
                for value in (-1, -2):
                    for key in KEYS:
                        c("SET", key, value)
                    time.sleep(0.2)
                    moments[value] = int(1000 * time.time())
                    time.sleep(0.2)
                wait_for("the rest", lambda: newest_ms(f"{home}/live") > moments[-2])
            finally:
                following.end()
        for value, moment in moments.items():
            check_equal(restored(f"{home}/live", target, "--to", moment), 3 * [value])


def goes_on(following, directory, client):
    client("INCR", "counter")
    written = now_ms(client)
    wait_for("the write", lambda: newest_ms(directory) > written or
             following.process.poll() is not None)
    check(following.process.poll() is None, "the backup has ended")


def test_a_replica_is_not_taken_for_its_source():
    with Server(f"resp.port={free_ports(1)[0]}") as server, Server() as replica, \
            tempfile.TemporaryDirectory() as directory:
        follow(replica, server)
        with replica.client() as c:
            wait_for("its copy", lambda: replication(c)["master_link_status"] == "up")
        following = Following(directory, server.port)
        try:
            wait_for("a whole copy", lambda: newest_ms(directory) > 0)
            server.stop()
            time.sleep(6)  # The backup looks for its shards every five seconds.
            server.start()
            with server.client() as c:
                goes_on(following, directory, c)
        finally:
            following.end()


def test_it_starts_while_the_first_host_is_down_and_logs_its_course():
    with Group() as group, tempfile.TemporaryDirectory() as directory:
        group.primary()
        group.kill(1)
        hosts = f"127.0.0.1,127.0.0.1:{group.ports[2]}"
        with Following(directory, group.ports[1], "--host", hosts) as following:
            following.read_until("starting a continuous backup")
            following.read_until("recording the writes of shard 0 at 127.0.0.1:")
            group.kill(group.primary())
            following.read_until("waiting for the backup to resume: ")
            group.start(1)
            following.read_until("to resume is over")
            with group.client(group.primary()) as c:
                goes_on(following, directory, c)


class Refuser(socketserver.BaseRequestHandler):
    def handle(self):
        while self.request.recv(1 << 16):
            self.request.sendall(b"-ERR not today\r\n")


def test_a_refusal_of_the_target_is_no_mistake_on_the_command_line():
    with Server() as server, socketserver.ThreadingTCPServer(("127.0.0.1", 0), Refuser) as target:
        place = server.directory / "b"
        holdfast("backup", place, "--port", server.port)
        threading.Thread(target=target.serve_forever, daemon=True).start()
        told = holdfast("restore", place, "--port", target.server_address[1], status=69)
        target.shutdown()
        check("not today" in told, told)


def test_a_single_backup_waits_while_the_map_names_a_dead_primary():
    with Cluster(PATIENT, coordinators=1, storage=1, replicas=1) as cluster, Server() as target:
        cluster.whole()
        cluster.ask("s1", "SET", "a", 1, timeout=30)
        place = cluster.directory / "backup"
        cluster.servers["s1"].kill()
        with subprocess.Popen([BINARY, "backup", place, "--port", str(cluster.ports["c1"])],
                              stderr=subprocess.PIPE, text=True) as backup:
            told = backup.stderr.readline()
            check(told.startswith("waiting for the server: there is no primary at"), told)
            cluster.servers["s1"].start()
            told = backup.communicate()[1]
        check_equal(backup.returncode, 0, told)
        check_equal(restored(place, target), [0, 0, 1])


def test_an_import_that_never_began_reports_no_keys():
    with Server() as server, tempfile.TemporaryDirectory() as home:
        check_equal(run(BINARY, "import", f"{home}/nothing.rdb", "--port", server.port, expect=69),
                    "")


if __name__ == "__main__":
    main(globals())

"""machine.processes: several processes as one server, and data that moves between their numbers."""
import contextlib
import itertools
import os
import pathlib
import random
import shutil
import signal
import subprocess
import tempfile
import threading
import time

import redis

from fixtures.certificates import Authority
from fixtures.children import children_of, is_running, status_of
from fixtures.harness import (BINARY, ROOT, Client, Failed, Server, base_port, check, check_equal,
                              info, main, run, wait_for)
from fixtures.http_port import get, samples
from fixtures.machines import KEYS, SMALL, contents, fill, machine
from fixtures.node_packages import node_at
from fixtures.reference import Redis


def refusal(directory, processes, *sets):
    """The exit code and the error of a start that must fail."""
    with machine(processes, *sets, directory=directory, wait=False) as server:
        output, error = server.process.communicate(timeout=30)
        check_equal(output, "", "standard output")
        return server.process.returncode, error


class Writer(threading.Thread):
    """Writes new keys through the common port, and reconnects when its gateway dies."""

    def __init__(self, port):
        super().__init__(daemon=True)
        self.port, self.acknowledged, self.longest_pause, self.stops = port, [], 0.0, False
        self.start()

    def run(self):
        names = (f"{self.name}:{i}" for i in itertools.count())
        last = time.monotonic()
        while not self.stops:
            with contextlib.suppress(OSError), Client(self.port) as client:
                while not self.stops:
                    name = next(names)
                    client("SET", name, name)
                    self.acknowledged.append(name)
                    now = time.monotonic()
                    self.longest_pause, last = max(self.longest_pause, now - last), now

    def goes_on(self):
        count = len(self.acknowledged)
        wait_for("more writes", lambda: len(self.acknowledged) > count + 10)


def test_kill_of_each_process_loses_nothing():
    with machine(4) as server:
        writers = [Writer(server.port) for _ in range(4)]
        processes = children_of(server.process.pid)
        check_equal(len(processes), 5, "processes")
        for name, pid in processes.items():
            keys = sum(len(writer.acknowledged) for writer in writers)
            os.kill(pid, signal.SIGKILL)
            wait_for("a restart", lambda: children_of(server.process.pid).get(name, pid) != pid)
            counted = wait_for("an answer", lambda: server.client()("DBSIZE"))
            check(counted >= keys, f"DBSIZE misses a shard: {counted} of {keys}")
            for writer in writers:
                writer.goes_on()
        for writer in writers:
            writer.stops = True
            writer.join()
        print(f"        longest pause: {max(each.longest_pause for each in writers):.2f} s")
        processes = children_of(server.process.pid).values()
        server.kill()
        wait_for("the children end", lambda: not any(map(is_running, processes)))
        server.start()
        names = [name for writer in writers for name in writer.acknowledged]
        check_equal(server.client()("MGET", *names), [name.encode() for name in names])


def stop_while_loading(server, name, key):
    """Kills node 1, and stops its successor with SIGSTOP before that has loaded its store.

    Each attempt adds data to the slot of `key`, so that loading takes longer.
    """
    def lines(text):
        return sum(text in line and "node-1" in line for line in server.log().splitlines())

    for attempt in range(6):
        for batch in range(attempt + 1):
            server.client()("EVAL", "for i = 1, 200000 do redis.call('SET', ARGV[1] .. i, 1) end",
                            1, key, "{%s}%d%d" % (key, attempt, batch))
        # A node loads only its checkpoint, and applies the rest of its log later.
        wait_for("a checkpoint", lambda: server.client()("SAVE"))
        opened, loaded = lines("listening http"), lines("recovered")
        os.kill(children_of(server.process.pid)[name], signal.SIGKILL)
        wait_for("a new process", lambda: lines("listening http") > opened)
        pid = children_of(server.process.pid)[name]
        os.kill(pid, signal.SIGSTOP)
        wait_for("it has stopped", lambda: status_of(pid)["State"][0] == "T")
        if lines("recovered") == loaded:
            return pid
        os.kill(pid, signal.SIGCONT)
    raise Failed("the store always loaded too quickly")


def test_a_process_that_loads_is_not_ready_and_takes_no_clients():
    with base_port() as http, machine(2, f"http.port={http}", "log.level=debug") as server:
        check_equal(get(http, "/ready"), (200, "ready\n"))
        nodes = redis.RedisCluster(host="127.0.0.1", port=server.port)
        first = next(line for line in server.log().splitlines()
                     if "listening resp=127" in line and "node-1" in line)
        own, other = ([key for key in KEYS
                       if (f":{nodes.get_node_from_key(key).port} " in first) == wanted][0]
                      for wanted in (True, False))
        pid = stop_while_loading(server, "holdfast-1", own)
        check_equal(get(http, "/ready"),
                    (503, "not ready: process node-1 is not serving its keys\n"))
        for _ in range(20):
            with server.client() as client:
                check_equal(client("SET", other, "v"), "OK")
        readiness = server.client()("INFO", "health").decode()
        check("readiness:not ready" in readiness, readiness)
        os.kill(pid, signal.SIGCONT)
        wait_for("it is ready again", lambda: get(http, "/ready")[0] == 200, 120)


def test_processes_that_stand_still_are_not_ready():
    with base_port() as http, machine(2, f"http.port={http}") as server:
        children = children_of(server.process.pid)
        nodes = [children["holdfast-1"], children["holdfast-2"]]
        try:
            for pid in nodes:
                os.kill(pid, signal.SIGSTOP)
            wait_for("it is not ready", lambda: get(http, "/ready")[0] == 503, 15)
            check_equal(float(samples(http)["holdfast_ready"]), 0)
        finally:
            for pid in nodes:
                os.kill(pid, signal.SIGCONT)
        wait_for("it is ready again", lambda: get(http, "/ready")[0] == 200, 60)


def test_sockets_go_elsewhere_if_the_data_directory_cannot_hold_them():
    with tempfile.TemporaryDirectory() as directory:
        # Directories in their places make sockets fail, as a file system without them does.
        for name in "machine-2.sock", "machine-2/node-1.sock":
            pathlib.Path(directory, "data", name).mkdir(parents=True)
        with machine(2, directory=directory, env={"TMPDIR": directory}) as server:
            check_equal(server.client()("MSET", *KEYS), "OK")


def test_it_is_one_server():
    with machine(4, "memory.limit=400mb") as server:
        clients = [server.client() for _ in range(20)]
        check(len({info(client)["run_id"] for client in clients}) > 1, "one gateway has them all")
        for client, key in zip(clients, KEYS):
            client("GET", key)
        wanted = {"connected_clients": "20", "keyspace_misses": "20", "maxmemory": str(400 << 20),
                  "process_id": str(server.process.pid)}
        wait_for("the sums in INFO", lambda: wanted.items() <= info(clients[0]).items())

        run("redis-benchmark", "-p", server.port, "-n", 40, "-c", 8, "-t", "set,get,mset", "-r", 99)
        check(redis.Redis(port=server.port).mset({key: key for key in KEYS}), "MSET")
        direct = redis.RedisCluster(host="127.0.0.1", port=server.port)
        check_equal(len(direct.get_primaries()), 4, "nodes")
        check_equal([direct.get(key).decode() for key in KEYS], KEYS)
        told = run(BINARY, "status", "--port", server.port)
        check("all is well" in told and "shard" not in told and "epoch" not in told, told)
        run(BINARY, "backup", server.directory / "backup", "--port", server.port)

        code, error = refusal(None, 4, f"resp.port={server.port}")
        check(code == 69 and "in use" in error, f"a second server on the port: {code} {error}")

        (server.directory / "log").rename(server.directory / "log.1")
        server.process.send_signal(signal.SIGHUP)
        for pid in children_of(server.process.pid).values():
            files = pathlib.Path(f"/proc/{pid}/fd")
            wait_for("the new log", lambda: "log" in [fd.readlink().name for fd in files.iterdir()])
        server.stop()
        check_equal(server.log().count(" stopped"), 5, "processes that stopped in order")


def test_bullmq():
    with machine(4) as server:
        node_at(server.port, "bullmq_tagged.mjs")


def test_users_and_tls():
    with tempfile.TemporaryDirectory() as directory:
        authority = Authority(directory).sign("server").sign("client")
        users = pathlib.Path(directory, "users.acl")
        users.write_text("user default off\nuser admin on >one ~* &* +@all\n"
                         "user app on >two ~key:* +@all -@admin\n")
        sets = [f"resp.acl_file={users}", "resp.plain=no", *authority.options()]
        code, error = refusal(None, 2, *sets)
        check(code == 78 and "set gateway.user" in error, f"{code} {error}")
        with machine(2, *sets, "gateway.user=admin", "gateway.password=one") as server:
            client = server.client(tls=authority.context())
            check(client.error("GET", "key:1").startswith("NOAUTH"), "before AUTH")
            check(client.error("AUTH", "one").startswith("WRONGPASS"), "the user default")
            client("AUTH", "app", "two")
            client("MSET", *[word for key in KEYS for word in (key, 1)])
            check(client.error("GET", "other").startswith("NOPERM"), "another key")
            check(client.error("CONFIG", "GET", "*").startswith("NOPERM"), "a gateway's command")
            for port in server.port, client("CLUSTER", "SLOTS")[0][2][1]:
                check("TLS" in Client(port).error("PING"), "plain text")


def test_damaged_data_stops_the_server():
    with machine(2) as server:
        store = server.directory / "data/machine-2/node-1"
        for name in "wal", "data":
            with open(store / name, "r+b") as file:
                file.write(b"x" * 8192)  # both superblocks
        os.kill(children_of(server.process.pid)["holdfast-1"], signal.SIGKILL)
        check_equal(server.process.wait(timeout=30), 65, "exit code")
        shutil.rmtree(store)
        code, error = refusal(server.directory, 2)
        check(code == 65 and "node-1 is missing" in error, f"{code} {error}")


def test_it_is_one_server_to_its_operator():
    with base_port() as http, \
            machine(3, f"http.port={http}", "resp.password=word",
                    "memory.limit=400mb") as server, server.client() as client:
        client("AUTH", "word")
        fill(client)
        client("SET", "large", random.randbytes(3 << 20))

        def saved():
            path = server.directory / "dump.rdb"
            run("redis-cli", "-p", server.port, "-a", "word", "--rdb", path)
            with Redis("--dir", server.directory) as theirs, Client(theirs.port) as loaded:
                wait_for("Redis to load it", lambda: loaded("DBSIZE"))
                check(loaded("GET", "large") == client("GET", "large"), "the large value")
                return contents(loaded)
        check_equal(saved(), contents(client), "in the RDB file")
        check("no replicas" in client.error("SYNC"), "SYNC as a replica sends it")

        check_equal(client("CONFIG", "GET", "maxmemory")[1], b"%d" % (400 << 20))
        client("CONFIG", "SET", "maxmemory", "300mb")
        for _ in range(8):
            with server.client() as other:
                other("AUTH", "word")
                check_equal(other("CONFIG", "GET", "maxmemory")[1], b"%d" % (300 << 20))
                check_equal(info(other)["maxmemory"], str(300 << 20))
        wanted = {'redis_db_keys{db="db0"}': "43", 'redis_db_keys{db="db15"}': "42",
                  "redis_memory_max_bytes": str(300 << 20), "redis_connected_clients": "1",
                  "redis_number_of_libraries": "1", "redis_up": "1", "holdfast_ready": "1",
                  "redis_cluster_slots_ok": "16384", "holdfast_coordinator_leads": "1",
                  "redis_process_id": str(server.process.pid)}
        wait_for("the sums at /metrics", lambda: check_equal(
            {name: value for name, value in samples(http, "word").items() if name in wanted},
            wanted) is None)
        about, = [name for name in samples(http, "word") if name.startswith("redis_instance_info")]
        check(f'tcp_port="{server.port}"' in about, about)

        client("ACL", "SETUSER", "app", "on", "nopass", "+@all", "-@admin")
        with server.client() as app:
            app("AUTH", "app", "")
            for command in ["SHUTDOWN"], ["SYNC"], ["REPLCONF", "rdb-only", 1]:
                check(app.error(*command).startswith("NOPERM"), command)
        client("CONFIG", "SET", "requirepass", "other")
        run("redis-cli", "-p", server.port, "-a", "other", "--rdb", server.directory / "again.rdb")
        run("redis-check-rdb", server.directory / "again.rdb")

        check_equal(client("ENGINE", "SCRUB", "START"), "OK")
        check_equal(len(client("ENGINE", "SCRUB")), 2 * 3, "a report of each process")
        client.send("SHUTDOWN")
        check(client.at_end(), "SHUTDOWN has a reply")
        check_equal(server.process.wait(timeout=60), 0, "exit code")

        data = server.directory / "data"
        check_equal(run(BINARY, "verify", data).count(" 0 problems"), 4, "stores")
        check_equal(run(BINARY, "inspect", data).count("== "), 4, "stores")
        with open(data / "machine-3/node-2/data", "r+b") as file:
            file.write(b"x" * 8192)
        run(BINARY, "verify", data, expect=65)


def test_the_number_of_processes_is_remembered():
    with machine(2) as server:
        server.client()("MSET", *KEYS)
        server.stop()
        data = server.directory / "data"
        check((data / "wal.new/README").exists(), "nothing stops a version without the option")
        check("machine.processes: 2" in run(BINARY, "check", "--dir", data), "check")
        with Server("durability=interval", directory=server.directory, wait=False) as other:
            error = other.process.communicate(timeout=30)[1]
            check(other.process.returncode == 78 and "is for 2 processes" in error, error)
        with Server(*SMALL, directory=server.directory) as again:
            check_equal(len(children_of(again.process.pid)), 3, "processes")
            check_equal(again.client()("DBSIZE"), len(KEYS) // 2)
        check(not list(data.glob("previous-*")), "the data was copied")


def test_data_follows_the_number_of_processes():
    with machine(1, "resp.password=word") as first, first.client() as client:
        client("AUTH", "word")
        fill(client)
        wanted = contents(client)
        client("SHARE", "CONFIG", "SET", "requirepass", "new", "maxmemory-policy", "allkeys-lru")
        first.stop()
        users = []
        for processes in 3, 2, 1:
            with machine(processes, "resp.password=word", directory=first.directory) as server:
                client = server.client()
                check(client.error("DBSIZE").startswith("NOAUTH"), "before AUTH")
                check(client.error("AUTH", "word").startswith("WRONGPASS"), "the old password")
                client("AUTH", "new")
                check_equal(contents(client), wanted, f"with {processes} processes")
                check_equal(client("CONFIG", "GET", "maxmemory-policy")[1], b"allkeys-lru")
                users.append(b"of-%d" % processes)
                client("SHARE", "ACL", "SETUSER", users[-1])
                check_equal(set(client("ACL", "USERS")), {b"default", *users})
        check(not (first.directory / "data/wal.new").exists(), "the guard is left")
        kept = sorted(str(path.relative_to(first.directory / "data"))
                      for path in first.directory.glob("data/previous-*/*"))
        check_equal(kept, ["previous-1/data", "previous-1/label", "previous-1/shared.state",
                           "previous-1/wal", "previous-2/machine-3", "previous-3/machine-2"])


def test_a_shard_without_slots_brings_no_old_definitions_into_the_copy():
    with machine(2) as first, first.client() as client:
        client("FUNCTION", "LOAD", "#!lua name=a\nredis.register_function('f', function() end)")
        client("FT.CREATE", "i", "SCHEMA", "t", "TEXT")
        client("SHARD", "MOVE", 1, "8192-16383")
        wait_for("the move", lambda: not client("SHARD", "MOVES"), 60)
        client("FUNCTION", "DELETE", "a")
        client("FT.DROPINDEX", "i")
        first.stop()
        with machine(1, directory=first.directory) as server:
            check_equal(server.client().pipeline([("FUNCTION", "LIST"), ("FT._LIST",)]), [[], []])


def test_removed_files_stop_only_writes():
    with machine(2) as server, server.client() as client:
        client("MSET", "a", 1, "b", 2)
        shutil.rmtree(client("CONFIG", "GET", "data.dir")[1].decode().split("/machine-2")[0])
        for key in "ab":  # one of each process
            wait_for("a refusal", lambda k=key: "were removed" in str(
                client.pipeline([("INCRBY", k, 0)])[0]))
        for _ in range(20):  # The sockets' files are gone too, and each XREAD BLOCK needs a link.
            with server.client() as other:
                check_equal(other("MGET", "a", "b"), [b"1", b"2"])
                for key in "{a}s", "{b}s":
                    check_equal(other("XREAD", "BLOCK", 1, "STREAMS", key, "$"), None)
        check(b"Start again" not in client("INFO", "health"), "the advice")


def test_links_by_tcp_do_not_count_as_clients():
    with machine(2) as server:
        sockets = list(pathlib.Path(server.directory).rglob("node-*.sock"))
        check_equal(len(sockets), 2, "sockets")
        for path in sockets:
            path.unlink()
        clients = [server.client() for _ in range(20)]
        for client, key in itertools.product(clients, ["{a}s", "{b}s"]):  # one of each process
            client("XREAD", "BLOCK", 1, "STREAMS", key, "$")  # needs a further link
        check_equal(len(clients[0]("CLIENT", "LIST").splitlines()), 20, "listed clients")
        # Every client asks, because INFO renews only the figures of its own process.
        wait_for("the same in INFO", lambda: check_equal(
            {info(client)["connected_clients"] for client in clients}, {"20"}) is None)


def test_a_standby_does_not_become_a_master():
    with Server() as source, machine(1) as server:
        with server.client() as client:
            client("REPLICAOF", "127.0.0.1", source.port)
        server.stop()
        code, error = refusal(server.directory, 2)
        check(code == 78 and "REPLICAOF NO ONE" in error, error)
        server.start()
        with server.client() as client:
            check_equal(client("ROLE")[0], b"slave")


def test_a_shared_policy_evicts_nothing_from_the_copy():
    """Each side of the copy has half of memory.limit, which this data exceeds."""
    with machine(2) as first, first.client() as client:
        client("SHARE", "CONFIG", "SET", "maxmemory-policy", "allkeys-random")
        client.pipeline([("SETRANGE", f"key:{n}", 100_000, "x") for n in range(450)])
        first.stop()
        with machine(1, "memory.limit=80mb", directory=first.directory) as server:
            check_equal(server.client()("DBSIZE"), 450)


def test_an_interrupted_conversion_is_discarded_or_finished():
    """Lays out what a crash leaves at each step, with stores whose one key says which they are."""
    with machine(1) as old, machine(1) as new:
        for server, name in (old, "old"), (new, "new"):
            server.client()("SET", "store", name)
            server.stop()
        for old_wal, old_data, new_wal, new_data, wanted in [
                (".", ".", "converting/new", "converting/new", b"old"),
                (".", "converting/old", "converting/verified", "converting/verified", b"new"),
                ("converting/old", "converting/old", "converting/placing", ".", b"new")]:
            with tempfile.TemporaryDirectory() as directory:
                data = pathlib.Path(directory, "data")
                for server, name, place in [(old, "wal", old_wal), (old, "data", old_data),
                                            (new, "wal", new_wal), (new, "data", new_data)]:
                    (data / place).mkdir(parents=True, exist_ok=True)
                    shutil.copy(server.directory / "data" / name, data / place)
                with machine(1, directory=directory) as server:
                    check_equal(server.client()("GET", "store"), wanted)
                check(not (data / "converting").exists(), "the conversion is left")
                check_equal(len(list(data.glob("previous-1/*"))), 2 if wanted == b"new" else 0)


def test_options_that_cannot_work_are_refused():
    for option in "durability=interval", "nbd.port=10809", "gateway.port=7000", "mode=gateway":
        done = subprocess.run([BINARY, "check", ROOT / "conf/standalone.yaml", "--set", option,
                               "--set", "machine.processes=2"], capture_output=True, text=True)
        check(done.returncode == 78 and "machine.processes above 1" in done.stderr, done.stderr)


if __name__ == "__main__":
    main(globals())

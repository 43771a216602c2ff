"""`holdfast cut-over` from a source that has modules for JSON, Bloom filters and search.

Neither Debian nor conda-forge has those modules, so a stand-in plays the source.
"""
import contextlib
import socket
import threading

from fixtures.backups import holdfast
from fixtures.following import caught_up, follow, refusal, refuses_writes
from fixtures.harness import Client, Server, check, check_equal, main, wait_for
from fixtures.reference import Redis

# Redis replicates a renamed command under its new name.
CARRIERS = {"RPUSH": "JSON.SET", "LPUSH": "JSON.CLEAR", "SADD": "BF.ADD"}
READS = (b"SELECT", b"SCAN", b"TYPE", b"PTTL", b"DUMP", b"JSON.GET", b"BF.EXISTS", b"FT._LIST",
         b"FT.INFO", b"SMEMBERS")


class SourceWithModules:
    """One port for two servers. A Redis replicates, and a Holdfast has the modules' data and
    settings, so that a test can say what a command does at the source."""

    def __init__(self, stack):
        renames = [word for pair in CARRIERS.items() for word in ("--rename-command", *pair)]
        self.redis = stack.enter_context(Redis("--repl-diskless-sync-delay", 0, *renames))
        self.stream = stack.enter_context(Client(self.redis.port))
        self.modules = stack.enter_context(Server())
        self.data = stack.enter_context(self.modules.client())
        self.before_pause = None
        self.change_reply = lambda data: data
        self.listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def run(self, *command, effect=None):
        """Replicates the command. `effect`: what it does here instead."""
        self.data(*(effect or command))
        self.stream(*command)

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=self.listener.accept()[:1],
                                 daemon=True).start()

    def carry(self, server, conn):
        with contextlib.suppress(OSError):
            while data := server.recv(1 << 16):
                conn.sendall(self.change_reply(data))

    def serve(self, conn):
        with conn, contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            redis, modules = (stack.enter_context(socket.create_connection(("127.0.0.1", port)))
                              for port in (self.redis.port, self.modules.port))
            for server in redis, modules:
                threading.Thread(target=self.carry, args=(server, conn), daemon=True).start()
                stack.callback(server.shutdown, socket.SHUT_RDWR)
            requests = conn.makefile("rb")
            while line := requests.readline():
                if not line.startswith(b"*"):
                    continue
                words = [requests.read(int(requests.readline()[1:]) + 2)[:-2]
                         for _ in range(int(line[1:]))]
                if words[:2] == [b"CLIENT", b"PAUSE"] and self.before_pause:
                    self.before_pause()
                if words[0] == b"FT.ALIASLIST":
                    words = [b"SMEMBERS", b"aliases:" + words[1]]
                of_modules = (words[0] in READS or words == [b"INFO", b"keyspace"] or
                              words[0] == b"CONFIG" and words[-1].startswith(b"bf-"))
                (modules if of_modules else redis).sendall(Client.encode(*words))


@contextlib.contextmanager
def standby():
    with contextlib.ExitStack() as stack:
        source, server = SourceWithModules(stack), stack.enter_context(Server())
        follow(server, source)
        caught_up(server, source.stream)
        yield source, server


def test_cut_over_names_the_documents_and_filters_that_differ():
    with standby() as (source, server):
        for i in range(600):
            source.run("JSON.SET", f"same{i}", "$", '{"a":1.50,"b":"é"}')
        source.data("JSON.SET", "same0", "$", r'{"b":"\u00e9","a":1.5}')
        source.run("BF.ADD", "same", "x")
        source.run("BF.ADD", "filter", "x", effect=("BF.INSERT", "filter", "ERROR", 0.1,
                                                    "ITEMS", "x"))
        source.run("SELECT", 3)
        source.run("JSON.SET", "doc", "$", '[1,true,"d"]')
        source.run("JSON.CLEAR", "doc", "$[*]", effect=("JSON.SET", "doc", "$", '[0,false,""]'))
        source.run("JSON.SET", "gone", "$", 1, effect=("PING",))
        said = refusal("cut-over", "--port", server.port)
        check_equal([line.strip() for line in said.splitlines() if line.startswith("  ")],
                    ['db0 "filter": value', 'db3 "doc": value', 'db3 "gone": only here'])
        check_equal(source.stream("SET", "k", 1), "OK")
        check('db3 "doc"' in holdfast("cut-over", "--port", server.port, "--accept"), "not told")
        check(refuses_writes(source.redis), "two take writes")


def test_a_document_that_was_only_behind_does_not_stop_cut_over():
    with standby() as (source, server):
        source.run("JSON.SET", "doc", "$", 1, effect=("JSON.SET", "doc", "$", 2))
        source.before_pause = lambda: source.run("JSON.SET", "doc", "$", 3)
        holdfast("cut-over", "--port", server.port)
        with server.client() as ours:
            check_equal(ours("JSON.GET", "doc"), b"3")


def test_cut_over_does_not_pause_writes_for_more_differences_than_it_can_check():
    with standby() as (source, server):
        source.data.pipeline([("JSON.SET", i, "$", 1) for i in range(1001)])
        check("more than 1000 differ" in refusal("cut-over", "--port", server.port), "not told")
        check(b"client|pause" not in source.stream("INFO", "commandstats"), "writes were paused")


def test_cut_over_does_not_pause_writes_for_more_bytes_than_it_can_check():
    with standby() as (source, server):
        for i in range(20):
            source.run("JSON.SET", i, "$", f'"{"a" * 2**20}"',
                       effect=("JSON.SET", i, "$", f'"{"b" * 2**20}"'))
        check("more than 16 MB differ" in refusal("cut-over", "--port", server.port), "not told")
        check(b"client|pause" not in source.stream("INFO", "commandstats"), "writes were paused")


def test_cut_over_names_the_settings_of_bloom_filters():
    with standby() as (source, server), server.client() as ours:
        source.data("CONFIG", "SET", "bf-error-rate", 0.001, "bf-initial-size", 5000)
        said = refusal("cut-over", "--port", server.port)
        needed = [line.split() for line in said.splitlines() if line.startswith("  ")]
        check_equal([words[2] for words in needed], ["bf-error-rate", "bf-initial-size"])
        check_equal(ours.pipeline(needed), ["OK", "OK"])
        source.run("BF.ADD", "filter", "x")
        holdfast("cut-over", "--port", server.port)


def test_cut_over_creates_the_indexes_and_their_aliases():
    with standby() as (source, server), server.client() as ours:
        source.data("FT.CREATE", "i", "PREFIX", 1, "b:", "SCHEMA", "n", "NUMERIC")
        source.data("SADD", "aliases:i", "books")
        source.run("HSET", "b:1", "n", 1)
        check("search indexes: 1" in holdfast("cut-over", "--port", server.port), "not told")
        check_equal(ours("FT.SEARCH", "books", "@n:[1 1]", "NOCONTENT"), [1, b"b:1"])


def test_cut_over_names_an_index_that_it_cannot_create():
    with standby() as (source, server), server.client() as ours:
        source.data("FT.CREATE", "odd", "SCHEMA", "n", "NUMERIC")
        source.data("FT.CREATE", "plain", "SCHEMA", "t", "TEXT")
        source.change_reply = lambda data: data.replace(b"NUMERIC", b"UNKNOWN")
        check('the index "odd"' in refusal("cut-over", "--port", server.port), "not told")
        check_equal(source.stream("SET", "k", 1), "OK")
        check('"odd"' in holdfast("cut-over", "--port", server.port, "--accept"), "not told")
        check_equal(ours("FT._LIST"), [b"plain"])


def test_the_advice_of_cut_over_brings_a_new_copy():
    with standby() as (source, server), server.client() as ours:
        source.run("JSON.SET", "doc", "$", 1, effect=("PING",))
        check("REPLICAOF NO ONE" in refusal("cut-over", "--port", server.port), "no advice")
        ours("REPLICAOF", "NO", "ONE")
        follow(server, source)
        wait_for("a copy", lambda: b"sync_full:2" in source.stream("INFO", "stats"))


if __name__ == "__main__":
    main(globals())

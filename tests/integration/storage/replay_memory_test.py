"""What the log has made and dropped again takes no memory when it is replayed."""
from fixtures.harness import BINARY, Server, check, check_equal, main
from fixtures.peaks import MB, has_jemalloc, peak_of


def check_start(server, keys):
    """A start after kill -9 takes little more memory than one with an empty store."""
    with Server() as empty:
        least = peak_of(empty.process.pid)
    server.kill()
    server.start()
    with server.client() as c:
        check_equal(c("DBSIZE"), keys, "keys")
    more = peak_of(server.process.pid) - least
    check(more < 32 * MB or not has_jemalloc(BINARY), f"the start took {more // MB} MB more")


def test_flushed_databases_are_freed():
    with Server() as server:
        with server.client(timeout=120) as c:
            c.pipeline([("SET", "key", "value"), ("FLUSHDB",)] * 400 + [("SET", "key", "last")])
        check_start(server, 1)


def test_deleted_collections_are_freed():
    members = [f"{i:0200}" for i in range(1000)]
    with Server("engine.wal_bytes=256mb") as server:
        with server.client(timeout=120) as c:
            for _ in range(250):
                c.pipeline([("DEL", "set"), ("SADD", "set", *members)])
        check_start(server, 1)


if __name__ == "__main__":
    main(globals())

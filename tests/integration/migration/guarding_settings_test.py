"""A setting of Redis that guards something is obeyed or refused, and never ignored."""
from fixtures.following import follow, replication
from fixtures.group import Group
from fixtures.harness import Client, Server, check, check_equal, main, wait_for


def test_a_follower_without_its_source_serves_no_stale_data(tmp_path):
    config = tmp_path / "holdfast.yaml"
    config.write_text("log.format: text\n")
    with Server() as source, Server(config=config) as server:
        source.client()("SET", "k", "v")
        with server.client() as c, server.client() as queuing:
            c("CONFIG", "SET", "replica-serve-stale-data", "no")
            c("CONFIG", "REWRITE")
            follow(server, source)
            wait_for("the copy", lambda: replication(c)["master_link_status"] == "up")
            check_equal(c("GET", "k"), b"v")
            queuing.pipeline([["MULTI"], ["GET", "k"]])
            source.kill()
            wait_for("the loss", lambda: replication(c)["master_link_status"] == "down")
            for read in ["GET", "k"], ["DBSIZE"], ["EVAL", "return redis.call('get', 'k')", 0]:
                check(c.error(*read).startswith("MASTERDOWN"), read)
            check("MASTERDOWN" in queuing.error("EXEC"), "a transaction")
        server.kill()
        server.start()
        with server.client() as c:
            check(c.error("GET", "k").startswith("MASTERDOWN"), "after a restart")
            c("REPLICAOF", "NO", "ONE")
            check_equal(c("GET", "k"), b"v")


def test_a_group_serves_no_stale_data_at_its_read_ports():
    with Server() as source, Group(sentinels=True) as group, Client(group.gateways[1]) as c:
        source.client()("SET", "k", "v")
        c("CONFIG", "SET", "replica-serve-stale-data", "no")
        c("REPLICAOF", "127.0.0.1", source.port)
        readers = [Client(port) for port in group.read_ports.values()]
        for reader in readers:
            wait_for("the copy", lambda r=reader: r("GET", "k") == b"v")
        source.kill()
        wait_for("the loss", lambda: "MASTERDOWN" in str(c.pipeline([["GET", "k"]])))
        for reader in readers:
            check(reader.error("GET", "k").startswith("MASTERDOWN"), "a read port")


def test_debug_can_be_switched_off(tmp_path):
    config = tmp_path / "redis.conf"
    config.write_text("enable-debug-command no\n")
    with Server(config=config) as server, server.client() as c:
        check("DEBUG command not allowed" in c.error("DEBUG", "SLEEP", 0), "DEBUG")


def test_the_log_can_hide_user_data():
    with Server() as server, server.client() as c:
        c("CONFIG", "SET", "hide-user-data-from-log", "yes")
        c.error("ACL", "SETUSER", "app", "+private")
        c("CONFIG", "SET", "masteruser", "the private one")
        check("(hidden)" in server.log() and "private one" not in server.log(), server.log())


def test_what_cannot_be_obeyed_is_refused():
    with Server(config="conf/memory.yaml") as server, server.client() as c:
        for setting in (("replica-ignore-maxmemory", "no"), ("cluster-replica-no-failover", "yes"),
                        ("propagation-error-behavior", "panic"), ("bind-source-addr", "127.0.0.2"),
                        ("tls-session-cache-timeout", 60), ("appendonly", "yes"), ("save", "60 1")):
            check(c.error("CONFIG", "SET", *setting).startswith("ERR CONFIG SET failed"), setting)
        check_equal(c("CONFIG", "SET", "appendonly", "no", "save", ""), "OK")


if __name__ == "__main__":
    main(globals())

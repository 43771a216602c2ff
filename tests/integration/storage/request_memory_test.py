"""Large requests neither take a server beyond its container, nor leave memory behind."""
import contextlib
import pathlib

import pytest

from fixtures.backups import Following, wait_until_backed_up
from fixtures.harness import (Client, ReplyError, Server, check, check_equal, free_ports, info,
                              main, run, wait_for)
from fixtures.namespaces import in_namespaces

CONTAINER = 256 << 20
MEGABYTE = b"v" * (1 << 20)


@contextlib.contextmanager
def server_in_container():
    """Gives the ports of a server and of its gateway. The container is only a file in the test's
    own mount namespace, so no kernel kills the server, and its peak is checked instead."""
    run("mount", "-t", "proc", "proc", "/proc")
    run("mount", "-t", "tmpfs", "none", "/sys/fs/cgroup")
    for name in "memory.max", "memory/memory.limit_in_bytes":
        path = pathlib.Path("/sys/fs/cgroup", name)
        path.parent.mkdir(exist_ok=True)
        path.write_text(str(CONTAINER))
    port, = free_ports(1)
    with Server(f"gateway.port={port}") as server:
        yield server.port, port
        status = pathlib.Path(f"/proc/{server.process.pid}/status").read_text()
        peak = int(status.split("VmHWM:")[1].split()[0]) << 10
        with server.client() as c:
            is_sanitized = not info(c)["mem_allocator"].startswith("jemalloc")
        check(peak < CONTAINER or is_sanitized, f"a peak of {peak >> 20} MiB")


def transaction(c, megabytes):
    c("MULTI")
    c.pipeline([("SET", f"key{i}", MEGABYTE) for i in range(megabytes)])
    return c("EXEC")


@in_namespaces
def test_a_container_refuses_a_transaction_that_it_could_not_run():
    with server_in_container() as ports:
        for port in ports:
            with Client(port) as c:
                for megabytes in 50, 150:
                    with contextlib.suppress(ReplyError):
                        transaction(c, megabytes)
                    check(c("DBSIZE") in (0, megabytes), "a part of the transaction has run")
                    c("FLUSHALL")
                check_equal(transaction(c, 10), ["OK"] * 10)
                c("FLUSHALL")


@in_namespaces
def test_a_container_closes_the_client_of_a_request_that_it_could_not_run():
    with server_in_container() as ports:
        for port in ports:
            with Client(port) as c, pytest.raises(OSError):
                c("RPUSH", "list", *[MEGABYTE] * 150)
        with Client(ports[0]) as c:
            check_equal(c("SET", "string", MEGABYTE * 100), "OK")


@in_namespaces
def test_a_container_keeps_a_source_whose_request_it_would_refuse_a_client():
    """A standby would only get the same request again."""
    request = "DEL", *[MEGABYTE] * 80
    with server_in_container() as (port, _):
        with Client(port) as c, pytest.raises(OSError):
            c(*request)
        with Client(port) as source:
            check_equal((source("CLIENT", "IMPORT-SOURCE", "ON"), source(*request)), ("OK", 0))


def data_bytes(c):
    fields = info(c)
    return int(fields["used_memory"]) - int(fields["mem_not_counted_for_evict"])


@pytest.mark.parametrize("reader", ["backup", "feed", "none"])
def test_a_large_write_leaves_no_buffer_behind(reader, tmp_path):
    with Server() as server, server.client() as c, contextlib.ExitStack() as stack:
        if reader == "backup":
            stack.enter_context(Following(tmp_path, server.port))
            wait_until_backed_up(tmp_path, c)
        elif reader == "feed":
            c("FEED", "CREATE", "changes", "MATCH", "large")
        before = data_bytes(c)
        c("HSET", "large", *[word for i in range(15) for word in (i, MEGABYTE)])
        c("DEL", "large", *["k"] * 400_000)
        if reader == "backup":
            wait_until_backed_up(tmp_path, c)
        wait_for("the memory", lambda: data_bytes(c) < before + (4 << 20), 10)


if __name__ == "__main__":
    main(globals())

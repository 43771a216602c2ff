"""What somebody finds in a copy of data.dir does not let them in."""
import re

import pytest

from fixtures.harness import BINARY, Client, Server, check, check_equal, main, run, wait_for
from fixtures.slips import SECRET, deployment, door, everyone, for_reply, wait_for_status


def words_in(server):
    state = (server.directory / "data/shared.state").read_bytes()
    return re.findall(rb"(?:[a-z]+-)?[0-9a-f]{32,}", state)


def check_none_logs_in(words, ports):
    check(words, "nothing was shared")
    for port in ports:
        for user in "default", "holdfast-gateway":
            for word in words:
                check("WRONGPASS" in str(for_reply(port, "AUTH", user, word)), (port, user, word))


def test_nothing_in_the_disk_of_a_server_logs_in_and_health_needs_no_password():
    with Server("resp.password=old") as server, server.client() as c:
        c("AUTH", "old")
        c("SHARE", "ACL", "SETUSER", "default", "resetpass", ">new")
        c("SHARE", "WAIT")
        check_none_logs_in(words_in(server), [server.port])
        check_equal(run(BINARY, "health", *server.command()[1:], "--port", server.port), "ready\n")


@pytest.mark.parametrize("shape, sets", [("group", []), ("group", [SECRET]), ("cluster", [])])
def test_gateways_log_in_by_nothing_that_is_on_a_disk(shape, sets):
    with deployment(shape, *sets) as nodes:
        servers = everyone(nodes)
        wait_for_status(servers[0], "all is well")
        with Client(door(servers[-1])) as admin, Client(door(servers[-1])) as app:
            admin("ACL", "SETUSER", "app", "on", ">old", "~*", "+@all")
            app("AUTH", "app", "old")
            admin("ACL", "SETUSER", "app", "resetpass", ">new")
            admin("CONFIG", "SET", "requirepass", "word")
            admin("AUTH", "word")
            check_none_logs_in(words_in(servers[-1]), [door(servers[-1]), servers[-2].port])
            for server in servers[:-1]:
                server.kill()
            for server in servers[:-1]:
                server.start()
            # Neither the gateway's file nor its client has a password that still works.
            for client in admin, app:
                reply = wait_for("a write", lambda: client.pipeline([("SET", "k", 1)])[0])
                check_equal(reply, "OK")


if __name__ == "__main__":
    main(globals())

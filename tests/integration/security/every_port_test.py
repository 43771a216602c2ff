"""An OK to a command that ends a login holds at every port, whichever one has taken it."""
import pytest

from fixtures.group import Group
from fixtures.harness import Client, Server, check, check_equal, free_ports, main, wait_for
from fixtures.reference import Redis
from fixtures.slips import (ask, deployment, door, everyone, for_reply, lone_gateway,
                            wait_for_status)


def takers(ports, *login):
    return [port for port in ports if for_reply(port, "AUTH", *login) == "OK"]


@pytest.mark.parametrize("shape", ["group", "cluster"])
def test_a_user_ends_everywhere(shape):
    with deployment(shape) as nodes:
        wait_for_status(everyone(nodes)[0], "all is well")
        servers = everyone(nodes)[-3:]
        own = [server.port for server in servers]
        ports = own + [door(server) for server in servers]
        for port in own:  # One of them is the primary's.
            for name, command, reply in ((f"a{port}", ["DELUSER", f"a{port}"], 1),
                                         (f"b{port}", ["SETUSER", f"b{port}", "off"], "OK")):
                for each in own:
                    check_equal(ask(each, "ACL", "SETUSER", name, "on", ">word", "+@all"), "OK")
                check_equal(takers(ports, name, "word"), ports)
                check_equal(ask(port, "ACL", *command), reply)
                check_equal(takers(ports, name, "word"), [], command)
        for port in own:  # A tool sends the same to each node in turn.
            check_equal(ask(port, "ACL", "DELUSER", f"a{own[0]}"), 0)
            check_equal(ask(port, "ACL", "SETUSER", f"a{own[1]}", "on", ">again"), "OK")
            check_equal(takers(ports, f"a{own[1]}", "again"), ports)
        with Client(own[0]) as c:
            replies = c.pipeline([("MULTI",), ("ACL", "DELUSER", f"a{own[1]}"), ("EXEC",)])
            check("outside of a transaction" in str(replies[-1]), replies)


def test_who_deletes_their_own_user_gets_the_reply():
    with Group() as group:
        primary = group.ports[group.primary()]
        cases = [(port, ["ACL"]) for port in group.ports.values()] + [(primary, ["SHARE", "ACL"])]
        for port, command in cases:
            ask(primary, "SHARE", "ACL", "SETUSER", "me", "on", ">word", "+@all")
            wait_for("the user", lambda: takers([port], "me", "word"))
            with Client(port) as c:
                c("AUTH", "me", "word")
                check_equal(c(*command, "DELUSER", "me"), 1)
                check_equal(c.socket.recv(1), b"")


def test_a_user_that_the_primary_lacks_ends_everywhere_too():
    with Group() as group:
        primary = group.ports[group.primary()]
        others = [port for port in group.ports.values() if port != primary]
        for port in others:
            for name in "gone", "paused":
                ask(port, "ACL", "SETUSER", name, "on", ">word", "+ping", "(+get ~a:*)")
        check_equal(ask(others[0], "ACL", "DELUSER", "gone"), 1)
        check_equal(takers(others, "gone", "word"), [])
        ask(others[0], "ACL", "SETUSER", "paused", "off")
        check_equal(takers(others, "paused", "word"), [])
        ask(others[0], "ACL", "SETUSER", "paused", "on")
        check_equal(takers(others, "paused", "word"), others)


@pytest.mark.parametrize("shape", ["group", "cluster"])
def test_the_password_of_a_lone_gateway_is_that_of_all(shape):
    with deployment(shape) as nodes, lone_gateway(nodes) as gateway, gateway.client() as c:
        servers = everyone(nodes)[-3:]
        ports = [gateway.port, *(port for each in servers for port in (each.port, door(each)))]
        wait_for("a write", lambda: c("SET", "k", 1))
        check_equal(c("CONFIG", "SET", "requirepass", "first"), "OK")
        for port in ports:
            check("NOAUTH" in str(for_reply(port, "GET", "k")), port)
        c("AUTH", "first")
        check_equal(c("GET", "k"), b"1")
        with servers[0].client() as admin:
            admin("AUTH", "first")
            check_equal(admin("CONFIG", "SET", "requirepass", "second"), "OK")
        wait_for("the lone gateway", lambda: takers(ports, "second") == ports)
        check_equal(takers(ports, "first"), [])


def test_a_shared_user_of_a_single_server_stays_off():
    port, gateway = free_ports(2)
    with Server(f"resp.port={port}", f"gateway.port={gateway}") as server:
        ask(gateway, "ACL", "SETUSER", "app", "on", ">word")
        ask(port, "ACL", "SETUSER", "app", "off")
        check_equal(takers([port, gateway], "app", "word"), [])
        server.kill()
        server.start()
        check_equal(takers([port, gateway], "app", "word"), [])


def test_each_member_has_its_own_users_while_the_group_replicates_redis():
    with Redis() as redis, Group() as group:
        group.ask(group.primary(), "REPLICAOF", "127.0.0.1", redis.port)
        for port in group.ports.values():
            ask(port, "ACL", "SETUSER", "app", "on", ">word")
        for port in group.ports.values():
            check_equal(ask(port, "ACL", "DELUSER", "app"), 1)
        check_equal(takers(group.ports.values(), "app", "word"), [])


if __name__ == "__main__":
    main(globals())

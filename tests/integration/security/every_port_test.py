"""An OK to a change of users or settings holds at every port, whichever one has taken it."""
import shutil

import pytest

from fixtures.group import Group
from fixtures.harness import Client, Server, check, check_equal, free_ports, main, wait_for
from fixtures.own_users import empty_acl_file, load_user
from fixtures.reference import Redis
from fixtures.slips import (ask, deployment, disk, door, everyone, for_reply, lone_gateway, status,
                            wait_for_status)


def takers(ports, *login):
    return [port for port in ports if for_reply(port, "AUTH", *login) == "OK"]


def values(ports, name):
    return [ask(port, "CONFIG", "GET", name)[1].decode() for port in ports]


@pytest.mark.parametrize("shape", ["group", "cluster"])
def test_a_change_at_any_own_port_holds_everywhere_and_outlasts_a_disk(shape):
    with deployment(shape) as nodes:
        wait_for_status(everyone(nodes)[0], "all is well")
        servers = everyone(nodes)[-3:]
        ports = [port for each in servers for port in (each.port, door(each))]
        for server in everyone(nodes):  # A cluster's first is its coordinator.
            check_equal(ask(server.port, "ACL", "SETUSER", f"u{server.port}", "on", ">word"), "OK")
            check_equal(takers(ports, f"u{server.port}", "word"), ports)
        for length, server in enumerate(servers, 10):
            check_equal(ask(server.port, "CONFIG", "SET", "slowlog-max-len", length), "OK")
            check_equal(values(ports, "slowlog-max-len"), [str(length)] * 6)
        servers[0].kill()
        shutil.rmtree(disk(servers[0]))
        servers[0].start()
        wait_for("the setting", lambda: values(ports[:1], "slowlog-max-len") == ["12"])
        check_equal(takers(ports[:1], f"u{servers[0].port}", "word"), ports[:1])


def test_what_belongs_to_a_machine_stays_there_until_it_is_shared():
    with Group(gateway_ports=True) as group:
        group.primary()
        ports = list(group.ports.values())
        group.ask(1, "CONFIG", "SET", "maxmemory", 1 << 30, "maxclients", 99, "masterauth", "word")
        check_equal(values(ports, "maxmemory"), [str(1 << 30), "0", "0"])
        check_equal(values(ports, "masterauth"), ["word", "", ""])
        check_equal(values(ports, "maxclients"), ["99"] * 3)
        ask(group.gateways[2], "CONFIG", "SET", "maxmemory", 2 << 30)
        group.ask(3, "CONFIG", "SET", "maxmemory", 3 << 30)
        check_equal(values(ports, "maxmemory"), [str(3 << 30)] * 3)


def test_a_change_without_a_majority_is_made_nowhere():
    with Group() as group:
        survivor = next(node for node in group.ports if node != group.primary())
        for node in set(group.ports) - {survivor}:
            group.kill(node)
        port = group.ports[survivor]
        check(for_reply(port, "ACL", "SETUSER", "app", "on", ">word") != "OK", "a user")
        check_equal(takers([port], "app", "word"), [])
        check_equal(ask(port, "CONFIG", "SET", "loglevel", "debug"), "OK")


@pytest.mark.parametrize("shape", ["group", "cluster"])
def test_status_names_what_a_failover_would_change(shape):
    with deployment(shape, empty_acl_file()) as nodes:
        asked, odd = everyone(nodes)[0], everyone(nodes)[-1]
        check("failover" not in wait_for_status(asked, "all is well"), "nodes that are alike")
        with odd.client() as c:
            c("CONFIG", "SET", "maxmemory", 1 << 30, "masterauth", "hidden", "loglevel", "debug")
            load_user(c, "app", "on", ">word")
        a, b, c = (1, 2, 3) if shape == "group" else (11, 12, 13)
        text = status(asked)
        check_equal([line for line in text.splitlines() if "failover" in line], [
            f"a failover would change {name}: {most} at nodes {a}, {b}; {rest} at node {c}"
            for name, most, rest in (("memory.limit", 0, 1 << 30),
                                     ("source.password", "none", "one"),
                                     ("user app", "none", "one"))], text)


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
    with Group(empty_acl_file()) as group:
        others = [node for node in group.ports if node != group.primary()]
        ports = [group.ports[node] for node in others]
        for name, change in ("gone", ["DELUSER", "gone"]), ("paused", ["SETUSER", "paused", "off"]):
            for node in others:
                with group.client(node) as c:
                    load_user(c, name, "on", ">word", "+ping")
            check_equal(takers(ports, name, "word"), ports)
            ask(ports[0], "ACL", *change)
            check_equal(takers(ports, name, "word"), [])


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


def test_users_and_settings_are_shared_while_the_group_replicates_redis():
    with Redis() as redis, Group(gateway_ports=True) as group:
        primary, ports = group.primary(), list(group.ports.values())
        ask(redis.port, "SET", "before", 1)
        group.ask(primary, "REPLICAOF", "127.0.0.1", redis.port)
        for port in [*ports, group.gateways[1]]:
            check_equal(ask(port, "ACL", "SETUSER", f"u{port}", "on", ">word"), "OK")
            check_equal(takers(ports, f"u{port}", "word"), ports)
        check_equal(ask(ports[0], "ACL", "DELUSER", f"u{ports[0]}"), 1)
        check_equal(takers(ports, f"u{ports[0]}", "word"), [])
        ask(ports[0], "CONFIG", "SET", "slowlog-max-len", 11)
        ask(redis.port, "SET", "after", 1)
        wait_for("the keys", lambda: group.ask(primary, "EXISTS", "before", "after") == 2)
        check_equal(values(ports, "slowlog-max-len"), ["11"] * 3)


def test_a_change_of_one_user_does_not_write_the_others_again():
    def written():
        with open(f"/proc/{server.process.pid}/io") as figures:
            return int(dict(line.split(":") for line in figures)["write_bytes"])

    def add(numbers):
        with server.client() as c:
            for n in numbers:
                c("SHARE", "ACL", "SETUSER", f"u{n}", "on", f">word{n}", f"~{str(n) * 200}:*")

    with Server() as server:
        add(range(300))  # They take 180 KB.
        before = written()
        add(range(300, 400))
        check(written() - before < 100 * 40_000, written() - before)
        server.kill()
        with open(disk(server) / "shared.updates", "ab") as updates:
            updates.write(b"\x50\x02torn")
        server.start()
        check("taken from the log" not in server.log(), "a torn update")
        check_equal(len(ask(server.port, "ACL", "USERS")), 401)
        check_equal(takers([server.port], "u399", "word399"), [server.port])


if __name__ == "__main__":
    main(globals())

"""The dashboard admits nobody whom the data port would refuse."""
import pytest

from console_test import READER, Page, group, refused
from fixtures.harness import Client, base_port, check, check_equal, free_ports, main, run
from fixtures.http_port import bearer, get, served
from fixtures.machines import machine
from fixtures.namespaces import in_namespaces

PATHS = "/", "/api/cluster", "/api/history?range_s=300", "/metrics"


def answers(port, password=""):
    return {get(port, path, **bearer(password))[0] for path in PATHS}


def test_it_asks_for_the_password_of_the_data_port():
    with served("resp.password=one") as (server, port), server.client() as c:
        check_equal([answers(port), answers(port, "two"), answers(port, "one")],
                    [{401}, {401}, {200}])
        check_equal(get(port, "/ready")[0], 200, "a probe")
        c("AUTH", "one")
        c("ACL", "SETUSER", "default", "resetpass", ">two")
        check_equal([answers(port, "one"), answers(port, "two")], [{401}, {200}])
        c("CONFIG", "SET", "http.password", "own")
        check_equal([answers(port, "two"), answers(port, "own")], [{401}, {200}])


@pytest.mark.parametrize("rules", ["on >word ~* +@all", "off", "on nopass +ping"])
def test_it_follows_an_acl_file(tmp_path, rules):
    (tmp_path / "users").write_text(f"user default {rules}\n")
    with served(f"resp.acl_file={tmp_path / 'users'}") as (_, port):
        check_equal(answers(port), {401})
        check_equal(answers(port, "word"), {200 if ">word" in rules else 401})


def test_each_of_several_processes_asks():
    with base_port() as port, machine(2, f"http.port={port}", "resp.password=word") as server:
        for each in port, port + 1, port + 2:
            check_equal(get(each, "/metrics")[0], 401)
            check_equal(get(each, "/metrics", **bearer("word"))[0], 200)
        server.stop()


@in_namespaces
def test_other_hosts_are_refused_as_at_the_data_port():
    host = "10.9.0.1"
    run("ip", "address", "add", f"{host}/32", "dev", "lo")

    def from_afar():
        with Client(port, host=host) as visitor:
            visitor.send_raw(b"GET /api/cluster HTTP/1.0\r\n\r\n")
            return visitor.file.read().decode()

    with served("http.bind=*", f"resp.port={free_ports(1)[0]}") as (server, port), \
            server.client() as c:
        check("resp.bind admits no clients" in from_afar(), "beyond resp.bind")
        c("CONFIG", "SET", "bind", "*")
        check("closed by protected mode" in from_afar(), "in protected mode")
        c("CONFIG", "SET", "protected-mode", "no")
        check(from_afar().startswith("HTTP/1.1 200 "), "at an open server")


def check_logins_end(port):
    admin = Page(port).log_in()
    for change in "resetpass >other", "off":
        check_equal(admin(f"ACL SETUSER reader reset {READER.split(maxsplit=1)[1]}"), "+OK\r\n")
        page = Page(port).log_in("reader", "r-secret")
        admin("ACL SETUSER reader >second")
        check_equal(page("GET app:1"), "$-1\r\n", "beside a further password")
        admin(f"ACL SETUSER reader {change}")
        refused(page.try_run("GET app:1"), 410, "WRONGPASS")
        admin("ACL SETUSER reader on >r-secret")
        refused(page.try_run("GET app:1"), 410, "log in")


def test_a_login_ends_with_its_password():
    with served() as (_, port):
        check_logins_end(port)


def test_a_login_at_a_group_ends_with_its_password():
    with group() as (_, ports):
        check_logins_end(ports[1])


if __name__ == "__main__":
    main(globals())

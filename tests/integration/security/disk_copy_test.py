"""What somebody finds in a copy of data.dir does not let them in."""
import os
import re
import shutil
import socket

from fixtures.harness import BINARY, Client, Server, check, main, run
from fixtures.namespaces import in_namespaces


def key_in(server):
    state = (server.directory / "data/shared.state").read_bytes()
    return re.search(rb"(local-)?[0-9a-f]{32,}", state)[0].decode()


def logs_in(server, word, source="127.0.0.1"):
    with socket.create_connection(("127.0.0.1", server.port), 30, (source, 0)) as connection:
        connection.sendall(f"AUTH default {word}\r\n".encode())
        return connection.recv(200) == b"+OK\r\n"


def share_default(server, password):
    with Client(server.port) as c:
        c("AUTH", password)
        c("SHARE", "ACL", "SETUSER", "default")


def test_a_rotation_ends_the_key(tmp_path):
    with Server("resp.password=old") as server:
        share_default(server, "old")
        key = key_in(server)
        check(logs_in(server, key), "the login of the tools on this machine")
        for step in [], ["--revoke"]:
            run(BINARY, "rotate", "--port", server.port, "--password-file", "-", *step, input="new",
                cwd=tmp_path, env=os.environ | {"HOLDFAST_PASSWORD": "old"})
        check(not logs_in(server, key), "after the rotation")
        server.kill()
        server.start()
        check(not logs_in(server, key), "after a restart")
        run(BINARY, "health", *server.command()[1:], "--port", server.port)


def test_a_clone_has_a_key_of_its_own(tmp_path):
    with Server("resp.password=pw") as original:
        share_default(original, "pw")
        key = key_in(original)
        original.stop()
        shutil.copytree(original.directory / "data", tmp_path / "data")
    run(BINARY, "relabel", "staging", "--dir", tmp_path / "data")
    with Server("resp.password=pw", directory=tmp_path) as clone:
        check(not logs_in(clone, key), "the original's key")
        with clone.client() as c:
            c("AUTH", "pw")
            c("SHARE", "ACL", "SETUSER", "app")
        check(not logs_in(clone, key), "after a change")


@in_namespaces
def test_the_key_is_refused_from_another_machine():
    run("ip", "address", "add", "10.0.0.9/32", "dev", "lo")
    with Server("resp.password=pw") as server:
        share_default(server, "pw")
        check(logs_in(server, "pw", "10.0.0.9"), "the password")
        check(not logs_in(server, key_in(server), "10.0.0.9"), "the key")


if __name__ == "__main__":
    main(globals())

"""Passwords that a user gets by hand, and those that it must not get."""
import os
import subprocess

from fixtures.backups import holdfast
from fixtures.harness import BINARY, Client, Server, check, check_equal, main, wait_for
from fixtures.importing import QUICK_SYNC
from fixtures.reference import Redis


def test_rotate_adds_a_password_to_two_that_were_set_by_hand(tmp_path):
    with Server() as server, server.client() as c:
        def rotate(*words, where=tmp_path):
            return holdfast("rotate", "app", "--port", server.port, *words, cwd=where)

        c("SHARE", "ACL", "SETUSER", "app", "on", ">first", ">second")
        check("Added a new password" in rotate(), "the first run")
        check("under way" in rotate(where=server.directory), "a run in another directory")
        check_equal(len(c("ACL", "GETUSER", "app")[3]), 3)
        rotate("--revoke")
        check_equal(len(c("ACL", "GETUSER", "app")[3]), 1)
        check(b"rotating" not in c("SHARE", "LIST"), "the rotation has ended")
        check_equal(c("AUTH", "app", (tmp_path / "holdfast-password-app").read_text()[:-1]), "OK")


def test_a_password_cannot_be_empty():
    with Server("resp.password=admin") as server, server.client() as c:
        c("AUTH", "admin")
        for prefix in [], ["SHARE"]:
            check("empty" in c.error(*prefix, "ACL", "SETUSER", "default", ">"), prefix)
        check(c.error("AUTH", "default", "").startswith("WRONGPASS"), "the login")


def test_cut_over_does_not_give_the_administrator_to_the_clients_of_redis():
    for theirs in "", "theirs":
        with Redis(*QUICK_SYNC, "--requirepass", theirs) as redis, \
                Server("resp.password=admin") as server, Client(server.port) as c:
            c("AUTH", "admin")
            c("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-@admin")
            c("CONFIG", "SET", "masterauth", theirs)
            c("REPLICAOF", "127.0.0.1", redis.port)
            wait_for("the copy", lambda: b"master_link_status:up" in c("INFO", "replication"))
            holdfast("cut-over", "--port", server.port,
                     env=os.environ | {"HOLDFAST_PASSWORD": "admin", "REDISCLI_AUTH": theirs})
            check(c.error("AUTH", "default", theirs).startswith("WRONGPASS"), "the login")


def test_cut_over_does_not_take_a_backup_user_for_the_applications():
    with Redis(*QUICK_SYNC, "--requirepass", "theirs") as redis, \
            Server("resp.password=admin") as server, Client(server.port) as c:
        c("AUTH", "admin")
        c("ACL", "SETUSER", "backup", "on", ">secret", "%R~*", "+psync")
        c("CONFIG", "SET", "masterauth", "theirs")
        c("REPLICAOF", "127.0.0.1", redis.port)
        wait_for("the copy", lambda: b"master_link_status:up" in c("INFO", "replication"))
        done = subprocess.run([BINARY, "cut-over", "--port", str(server.port)], text=True,
                              capture_output=True, timeout=60, env=os.environ | {
                                  "HOLDFAST_PASSWORD": "admin", "REDISCLI_AUTH": "theirs"})
        check(done.returncode != 0 and "SETUSER default" in done.stdout + done.stderr, done)


if __name__ == "__main__":
    main(globals())

"""A backup belongs to the deployment that began it, and not to a clone of its disks."""
import shutil

import pytest
from fixtures.backups import Following, holdfast, wait_until_backed_up
from fixtures.harness import Server, check, check_equal, free_ports, main


@pytest.mark.parametrize("scheme", ["", "file://"])
def test_a_clone_cannot_continue_the_backup_of_its_original(tmp_path, scheme):
    place = f"{scheme}{tmp_path}/backup"
    with Server() as original:
        with original.client() as c:
            c("SET", "k", "production")
        holdfast("backup", place, "--port", original.port)
        original.stop()
        shutil.copytree(original.directory / "data", tmp_path / "data")
        holdfast("relabel", "staging", "--dir", tmp_path / "data")
        with Server(directory=tmp_path) as clone, clone.client() as c:
            c("SET", "k", "staging")
            told = holdfast("backup", place, "--port", clone.port, status=69)
            check("is another server" in told, told)
            holdfast("restore", place, "--replace", "--port", clone.port)
            check_equal(c("GET", "k"), b"production")
        original.start()
        holdfast("backup", place, "--port", original.port)


@pytest.mark.parametrize("right", ["shard|info", "feed|list", "wal|list", "volume|list",
                                   "share|list"])
def test_a_user_who_may_not_ask_what_there_is_makes_no_backup(tmp_path, right):
    with Server() as server, server.client() as c:
        c("ACL", "SETUSER", "few", "on", "nopass", "~*", "+@all", f"-{right}")
        told = holdfast("backup", tmp_path, "--port", server.port, "--user", "few", status=69)
        check(f"+{right}" in told, told)


def clone_and_go_on(original, directory):
    original.stop()
    shutil.copytree(original.directory / "data", directory / "data")
    original.start()
    with original.client() as c:
        c("SET", "k", "production")


def files_in(directory):
    return {file: file.read_bytes() for file in directory.rglob("*") if file.is_file()}


@pytest.mark.parametrize("scheme", ["", "file://"])
def test_a_clone_without_a_new_label_is_known_by_its_log(tmp_path, scheme):
    place = f"{scheme}{tmp_path}/backup"
    with Server() as original:
        clone_and_go_on(original, tmp_path)
        holdfast("backup", place, "--port", original.port)
        before = files_in(tmp_path / "backup")
        with Server(directory=tmp_path) as clone, clone.client() as c:
            for flags in [], [], ["--follow"]:  # Its log is shorter at first, and then longer.
                told = holdfast("backup", place, "--port", clone.port, *flags, status=69)
                check("the server is a clone" in told, told)
                for _ in range(5):
                    c("SET", "k", "staging")
            check(files_in(tmp_path / "backup") == before, "the backup has changed")
            holdfast("backup", place, "--port", original.port)
            if not scheme:
                (tmp_path / "backup/server").unlink()
                with Following(place, clone.port):
                    wait_until_backed_up(place, c)


def test_a_continuous_backup_ends_when_a_clone_takes_the_address(tmp_path):
    place, address = tmp_path / "backup", f"resp.port={free_ports(1)[0]}"
    with Server(address) as original:
        clone_and_go_on(original, tmp_path)
        with Following(place, original.port) as following:
            with original.client() as c:
                wait_until_backed_up(place, c)
            original.stop()
            with Server(address, directory=tmp_path) as clone, clone.client() as c:
                c("SET", "k", "staging")
                check_equal(following.process.wait(timeout=30), 69)
                check("the server is a clone" in following.end(), "no reason")
                holdfast("restore", place, "--replace", "--port", clone.port)
                check_equal(c("GET", "k"), b"production")


def test_a_backup_without_an_identity_goes_on_and_gets_one(tmp_path):
    with Server() as server, server.client() as c:
        holdfast("backup", tmp_path, "--port", server.port)
        text = (tmp_path / "server").read_text()
        identity = text.splitlines()[0].split()[-1]
        check(identity.replace("=", ":").encode() in c("INFO", "persistence"), text)
        (tmp_path / "server").write_text(text.replace(f" {identity}", ""))  # as 0.3.0 wrote it
        holdfast("backup", tmp_path, "--port", server.port)
        check_equal((tmp_path / "server").read_text(), text)


if __name__ == "__main__":
    main(globals())

"""A backup belongs to the deployment that began it, and not to a clone of its disks."""
import shutil

import pytest
from fixtures.backups import holdfast
from fixtures.harness import Server, check, check_equal, main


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

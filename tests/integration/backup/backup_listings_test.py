"""Archives in a store whose listings leave objects out, without reporting an error."""
import os
import shutil

import pytest
from fixtures.backups import Following, holdfast, wait_until_backed_up
from fixtures.harness import Server, check, check_equal, main, wait_for


class Archive:
    """A directory that is reached through rclone, whose listings the test can change."""

    def __init__(self, directory):
        self.path, self.fault = directory / "archive", directory / "fault"
        self.place, self.listings = f"rclone:here:{self.path}", directory / "listings"
        self.listings.touch()
        wrapper, rclone = directory / "bin/rclone", shutil.which("rclone")
        wrapper.parent.mkdir()
        wrapper.write_text(f"""#!/bin/sh
            [ "$2" = lsf ] && [ -e {self.fault} ] || exec {rclone} "$@"
            echo "$@" >>{self.listings}
            [ -s {self.fault} ] || exit 3  # which is rclone's answer to a 404
            {rclone} "$@" | grep -v -F -f {self.fault} || true
            """)
        wrapper.chmod(0o755)
        self.variables = {"PATH": f"{wrapper.parent}:{os.environ['PATH']}",
                          "RCLONE_CONFIG": str(directory / "rclone.conf"),
                          "RCLONE_CONFIG_HERE_TYPE": "local"}

    def objects(self):
        return sorted(self.path.glob("*/*[0-9]"))

    def leave_out(self, objects):
        """Without any objects, each listing says that there is no such folder."""
        self.fault.write_text("".join(f"{each.name}\n" for each in objects))


@pytest.fixture(name="archive")
def archive_behind_rclone(tmp_path, monkeypatch):
    archive = Archive(tmp_path)
    for variable in archive.variables.items():
        monkeypatch.setenv(*variable)
    return archive


def restored(place):
    with Server() as target, target.client() as c:
        holdfast("restore", place, "--port", target.port)
        return c("GET", "k")


def test_a_restore_finds_the_packs_that_are_not_listed(archive):
    with Server() as server, server.client() as c:
        with Following(f"file://{archive.path}", server.port):
            c("SET", "k", "old")
            wait_until_backed_up(archive.path, c)
            first_page = archive.objects()
            c("SET", "k", "new")
            wait_until_backed_up(archive.path, c)
    archive.leave_out(set(archive.objects()) - set(first_page))
    check_equal(restored(archive.place), b"new")


def test_a_run_that_is_not_listed_is_neither_passed_over_nor_hidden(archive):
    with Server() as server, server.client() as c:
        c("SET", "k", "old")
        holdfast("backup", archive.place, "--port", server.port)
        c("SET", "k", "new")
        holdfast("backup", archive.place, "--port", server.port)
        everything = archive.objects()
        second_page = [each for each in everything if each.name.startswith("000002-")]
        archive.leave_out(second_page)
        told = holdfast("restore", archive.place, "--exact", "--port", server.port, status=65)
        check("does not list the newest" in told and "--to" in told, told)
        check_equal(c("GET", "k"), b"new")
        for left_out in second_page, []:
            archive.leave_out(left_out)
            with Following(archive.place, server.port) as following:
                following.read_until("does not list the newest")
            check_equal(archive.objects(), everything)


def test_a_continuous_backup_outlasts_listings_that_find_nothing(archive):
    with Server() as server, server.client() as c:
        with Following(archive.place, server.port) as following:
            following.read_until("recording the writes")
            archive.leave_out([])
            wait_for("listings of both folders", lambda: following.process.poll() or all(
                folder in archive.listings.read_text() for folder in ("/manifests", "/packs")), 60)
            c("SET", "k", "meanwhile")
            wait_until_backed_up(archive.path, c)
            told = following.end()
        check(following.process.returncode == 0 and "new full copy" not in told, told)
    check_equal(restored(archive.path), b"meanwhile")


if __name__ == "__main__":
    main(globals())

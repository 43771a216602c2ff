"""A backup whose files never change. These tests keep it in a directory, which needs no rclone."""
import random
import re
import shutil
import subprocess
import time

from fixtures.backups import Following, holdfast, wait_until_backed_up
from fixtures.harness import BINARY, Server, check, check_equal, free_ports, main, wait_for


def contents(directory):
    return {path: path.read_bytes() for path in directory.glob("*/*") if path.suffix != ".tmp"}


def test_it_resumes_after_a_kill_and_changes_no_file():
    with Server() as server, server.client() as c, Server() as target, target.client() as theirs:
        directory = server.directory / "archive"
        place, moments = f"file://{directory}", {}
        for value, kill in ((b"1", True), (b"2", False), (b"3", False)):
            before = contents(directory)
            with Following(place, server.port) as following:
                c("RPUSH", "list", value)
                moments[value] = wait_until_backed_up(place, c)
                told = following.end(kill)
                check(kill or following.process.returncode == 0, told)
            check(before.items() <= contents(directory).items(), "a file has changed")
        check_equal(len(holdfast("verify", directory).splitlines()), 1, "full copies")
        for count, moment in enumerate(moments.values(), 1):
            holdfast("restore", place, "--exact", "--to", moment, "--port", target.port)
            check_equal(theirs("LRANGE", "list", 0, -1), list(moments)[:count])
        told = holdfast("backup", place, "--port", target.port, status=69)
        check(f"{place} has the backup of" in told and "name another path" in told, told)


def test_a_copy_can_be_larger_than_a_pack():
    with Server() as server, server.client() as c, Server() as target, target.client() as theirs:
        values = {f"k{i}": random.randbytes(1 << 19) for i in range(70)}
        c.pipeline([("SET", *pair) for pair in values.items()])
        holdfast("backup", f"file://{server.directory}/archive", "--port", server.port)
        sizes = [pack.stat().st_size for pack in server.directory.glob("archive/packs/*")]
        check(max(sizes) < 34 << 20 < sum(sizes), sizes)
        holdfast("restore", server.directory / "archive", "--port", target.port)
        check(all(theirs("GET", key) == value for key, value in values.items()), "the values")


def test_no_missing_or_damaged_file_gives_a_wrong_restore():
    with Server() as server, server.client() as c, Server() as target, target.client() as theirs:
        whole, broken = server.directory / "whole", server.directory / "broken"
        with Following(f"file://{whole}", server.port) as following:
            for value in (1, 2):
                c("SET", "k", value)
                wait_until_backed_up(whole, c)
            following.end()

        def restore(*flags):
            theirs("FLUSHALL")
            done = subprocess.run([BINARY, "restore", broken, "--port", str(target.port), *flags],
                                  capture_output=True, text=True, timeout=60, check=False)
            return done.returncode, theirs("GET", "k"), done.stderr

        def turn_a_bit(path):
            data = bytearray(path.read_bytes())
            data[len(data) // 2] ^= 1
            path.write_bytes(data)

        advised = set()
        for name in sorted(path.relative_to(whole) for path in contents(whole)):
            for harm in (turn_a_bit, lambda path: path.unlink(),
                         lambda path: path.write_bytes(path.read_bytes()[:-1])):
                shutil.rmtree(broken, ignore_errors=True)
                shutil.copytree(whole, broken)
                harm(broken / name)
                status, value, told = restore()
                if status == 0:  # The other manifest and the packs behind it say the same.
                    check(name.parent.name in ("manifests", "replaced") and value == b"2", name)
                    continue
                check(status == 65 and value is None and str(name) in told, told)
                check(str(name) in holdfast("verify", broken, status=65), name)
                if advice := re.search('--to "(.*)"', told):
                    status, value, told = restore("--to", advice[1])
                    check_equal(status, 0, told)
                    advised.add(value)
        check(b"1" in advised, advised)


def test_a_backup_of_the_wrong_server_leaves_the_archive_alone():
    with Server() as server, server.client() as c, Server() as other:
        directory = server.directory / "archive"
        c("SET", "k", "v")
        holdfast("backup", f"file://{directory}", "--port", server.port)
        before = contents(directory)
        for port in (other.port, *free_ports(1)):
            holdfast("backup", f"file://{directory}", "--port", port, status=69)
            check_equal(sorted(contents(directory)), sorted(before))


def test_a_copy_that_lacks_a_pack_is_neither_resumed_nor_relied_on():
    with Server() as server, server.client() as c, Server() as target, target.client() as theirs:
        directory = server.directory / "archive"
        place = f"file://{directory}"
        c("SET", "k", "first")
        first = re.search("as of (.*)", holdfast("backup", place, "--port", server.port))[1]
        before = contents(directory)
        c("SET", "k", "second")
        holdfast("backup", place, "--port", server.port)
        lost = min(set(directory.glob("packs/*")) - set(before))
        lost.unlink()
        time.sleep(1.1)  # Both copies are now old enough for --prune.
        before = contents(directory)
        with Following(place, server.port, "--prune", "1s") as following:
            wait_for("packs", lambda: len(set(directory.glob("packs/*[0-9]")) - set(before)) > 1)
            told = following.end()
        check_equal(following.process.returncode, 0, told)
        for flags, value in (((), b"second"), (("--to", first), b"first")):
            holdfast("restore", place, "--exact", "--port", target.port, *flags)
            check_equal(theirs("GET", "k"), value)
        check(f"{lost.name} is missing" in told, told)


def test_a_running_backup_makes_up_for_lost_objects():
    with Server() as server, server.client() as c, Server() as target, target.client() as theirs:
        directory = server.directory / "archive"
        c("SET", "k", "first")
        with Following(f"file://{directory}", server.port) as following:
            wait_until_backed_up(directory, c)
            lost = min(directory.glob("packs/*[0-9]"))
            lost.unlink()
            c("SET", "k", "second")
            wait_for("a restore", lambda: time.sleep(1) or holdfast(
                "restore", directory, "--exact", "--port", target.port), 60)
            told = following.end()
        check_equal(theirs("GET", "k"), b"second")
        check(f"{lost.name} is missing" in told and "new full copy" in told, told)


def test_old_shared_users_take_little_room_until_they_are_pruned():
    with Server() as server, server.client() as c:
        directory = server.directory / "archive"
        backup = ["backup", f"file://{directory}", "--port", server.port]

        def manifest():
            return max(directory.glob("manifests/*")).read_bytes()

        patterns = [f"~{random.randbytes(16).hex()}" for _ in range(300)]
        moments, sizes = {}, []
        for name in "first", "second", "third", "fourth":
            c("SHARE", "ACL", "SETUSER", "u", "reset", *patterns, f"~{name}")
            moments[name] = re.search("as of (.*)", holdfast(*backup))[1]
            sizes.append(len(manifest()))
        check(sizes[-1] < 1.5 * sizes[0], sizes)
        holdfast("verify", directory)
        with Server() as target, target.client() as theirs:
            holdfast("restore", directory, "--shared", "--to", moments["second"],
                     "--port", target.port)
            check(b"~second" in b"".join(theirs("ACL", "LIST")), "the user of that moment")
        check(b"first" in manifest(), "the oldest state")
        time.sleep(1.1)  # All states are now old enough for --prune.
        holdfast(*backup, "--prune", "1s")
        check(b"first" not in manifest() and b"fourth" in manifest(), "the pruned states")
        holdfast("verify", directory)


if __name__ == "__main__":
    main(globals())

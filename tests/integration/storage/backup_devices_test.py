"""WAL devices and volumes in backups: of one moment although they are written, under the same LSNs,
and restored so that no old writer comes back and nobody sees half of one."""
import os
import random
import re
import struct
import subprocess
import threading
import time

from devices_test import kill_primary, shard_of
from fixtures import chance
from fixtures.backups import Following, covered_ms, holdfast, now_ms
from fixtures.cluster import PATIENT, Cluster
from fixtures.harness import BINARY, ReplyError, Server, check, check_equal, main, run, wait_for
from volume_test import Nbd, Served
from wal_test import append, everything, fields

BLOCK = 4096
RELEASED_RIGHTS = ("+info +time +psync +replconf +view|list +shard|info +feed|list +wal|list "
                   "+volume|list +share|list +acl|list +client|pause").split()


def contents(client, name, size):
    return b"".join(client("VOLUME", "READ", name, at, min(size - at, 4 << 20))
                    for at in range(0, size, 4 << 20))


def refuses(client, *words):
    try:
        client(*words)
    except ReplyError as error:
        return "is being restored" in str(error)
    return False


def has_begun(client, kind, name):
    try:
        return client(kind, "RESTORE", name, "STATE")[1] == b"unfinished"
    except ReplyError:
        return False


def restoring(place, port, *flags):
    return subprocess.Popen([BINARY, "restore", place, "--devices", "--port", str(port), *flags],
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def test_a_file_system_passes_its_check(tmp_path):
    files, image, backup = tmp_path / "files", tmp_path / "image", tmp_path / "backup"
    files.mkdir()
    (files / "data").write_bytes(random.randbytes(3 << 20))
    run("mke2fs", "-q", "-t", "ext4", "-d", files, image, "32M")
    with Served() as source, source.client() as c:
        c("VOLUME", "CREATE", "disk", "32mb")
        run("nbdcopy", image, source.uri("disk"))
        c("VOLUME", "RESIZE", "disk", "8gb")
        holdfast("backup", backup, "--port", source.port)
    stored = sum(file.stat().st_size for file in backup.rglob("*"))
    check(3 << 20 < stored < 8 << 20, f"{stored} bytes for a volume that is nearly empty")
    with Served() as target, target.client() as c:
        said = holdfast("restore", backup, "--port", target.port, "--missing")
        check('not restored without --devices: volume "disk"' in said, said)
        said = holdfast("restore", backup, "--port", target.port, "--devices", "--dry-run")
        check('volume "disk": would be created as of' in said, said)
        check_equal(c("VOLUME", "LIST"), [])
        holdfast("restore", backup, "--port", target.port)
        check_equal(c("VOLUME", "LIST")[0][3], 8 << 30)
        c("VOLUME", "RESIZE", "disk", "32mb", "SHRINK")
        run("nbdcopy", target.uri("disk"), tmp_path / "back")
    run("e2fsck", "-f", "-n", tmp_path / "back")
    check(image.read_bytes() == (tmp_path / "back").read_bytes(), "another file system")


def test_a_pattern_chooses_among_the_devices(tmp_path):
    with Server() as server, server.client() as c:
        for name in "orders", "audit":
            c("WAL", "CREATE", name, "SIZE", "16mb")
        holdfast("backup", tmp_path, "--port", server.port)
        for name in "orders", "audit":
            append(c, name, b"later", fence=c("WAL", "OPEN", name))
        restore = ("restore", tmp_path, "--port", server.port, "--devices", "--replace", "--match")
        holdfast(*restore, "typo", status=1)
        holdfast(*restore, "aud*")
        check_equal((len(everything(c, "orders")), everything(c, "audit")), (1, []))


def test_records_keep_their_lsns_and_fences_go_on(tmp_path):
    with Server() as source, source.client() as c, Server() as target:
        c("WAL", "CREATE", "orders", "SIZE", "16mb")
        old = c("WAL", "OPEN", "orders")
        consumed = append(c, "orders", *[b"gone"] * 5000, fence=old) + 4999
        for round_ in range(5):
            fence = c("WAL", "OPEN", "orders")
            append(c, "orders", b"", random.randbytes(300_000), str(round_), fence=fence)
        c("WAL", "TRIM", "orders", consumed + 2, "FENCE", fence)
        records, info = everything(c, "orders"), fields(c, "orders")
        holdfast("backup", tmp_path, "--port", source.port)

        def check_restored(client, *fenced):
            check_equal(everything(client, "orders"), records)
            check_equal(client("WAL", "READ", "orders", consumed + 1, "COUNT", 1), records[:1])
            check("TRIMMED" in client.error("WAL", "READ", "orders", consumed), "trimmed")
            now = fields(client, "orders")
            check_equal((now["first_lsn"], now["size"]), (info["first_lsn"], info["size"]))
            check(now["fence"] > max(fenced) and now["last_lsn"] > info["last_lsn"], now)
            for number in fenced:
                check("FENCED" in client.error("WAL", "APPEND", "orders", "FENCE", number,
                                               "RECORDS", 1, "late"), number)
            mine = client("WAL", "OPEN", "orders")
            lsn = client("WAL", "APPEND", "orders", "FENCE", mine, "AFTER", records[-1][0],
                         "RECORDS", 1, "next")
            check_equal(client("WAL", "READ", "orders", records[-1][0] + 1), [[lsn, b"next"]])
            check_equal(client("WAL", "SYNC", "orders"), lsn)
            return mine

        holdfast("restore", tmp_path, "--port", target.port, "--devices")
        target.kill()
        target.start()
        with target.client() as theirs:
            newest = check_restored(theirs, old, fence)
            said = holdfast("restore", tmp_path, "--port", target.port, "--devices", status=1)
            check('left out: wal "orders"' in said and "--replace" in said, said)
            check_equal(everything(theirs, "orders")[-1][1], b"next")

            theirs("WAL", "TRIM", "orders", records[1][0], "FENCE", newest)
            holdfast("backup", tmp_path / "again", "--port", target.port)
            while True:  # The source gets a longer log than the backup has, and is full.
                try:
                    append(c, "orders", bytes(500_000), fence=fence)
                except ReplyError:
                    break
            holdfast("restore", tmp_path, "--port", source.port, "--devices", "--replace")
            check_restored(c, old, fence)
            holdfast("restore", tmp_path / "again", "--port", source.port, "--devices", "--exact")
            check_equal(everything(c, "orders"), everything(theirs, "orders"))


class Scribbler(threading.Thread):
    """Writes 1, 2, 3... each into a block that follows from the number, and only then the next,
    until it is refused."""

    def __init__(self, port, blocks):
        super().__init__(daemon=True)
        self.disk, self.blocks = Nbd(port, "disk"), blocks
        self.places, self.chance = [], chance.generator("places")
        self.start()

    def run(self):
        while True:
            self.places.append(self.chance.randrange(self.blocks))
            number = struct.pack(">Q", len(self.places))
            if self.disk.write(self.places[-1] * BLOCK, number) != 0:
                return

    def writes_in(self, image):
        """Checks that the image has all writes up to some number and no other, and gives that."""
        found = [struct.unpack_from(">Q", image, at)[0] for at in range(0, len(image), BLOCK)]
        wanted = [0] * self.blocks
        for number, place in enumerate(self.places[:max(found)], 1):
            wanted[place] = number
        check(found == wanted, "the volume is not of one moment")
        return max(found)


def test_a_volume_that_is_written_is_copied_as_of_one_moment(tmp_path):
    size = 24 << 20
    with Served() as server, server.client() as c:
        c("VOLUME", "CREATE", "disk", size)
        for at in range(0, size, 4 << 20):
            c("VOLUME", "WRITE", "disk", at, bytes(4 << 20), "FENCE", 0)
        writer = Scribbler(server.nbd, size // BLOCK)
        before = wait_for("writes", lambda: len(writer.places))
        holdfast("backup", tmp_path, "--port", server.port, "--rate", "16mb")
        holdfast("restore", tmp_path, "--port", server.port, "--devices", "--replace")
        writer.join(30)
        check(not writer.is_alive(), "the old writer is not fenced out")
        check(before < writer.writes_in(contents(c, "disk", size)) < len(writer.places), "moment")
        check_equal(writer.disk.write(0, b"late"), 1)


def copies(place):
    return re.findall(r'^(\w+ "\w+"): .* to (.*)$', holdfast("verify", place), re.MULTILINE)


def restores_any_moment(place):
    with Server() as server, server.client() as c, Server() as target, target.client() as theirs:
        c("WAL", "CREATE", "log", "SIZE", "16mb")
        c("VOLUME", "CREATE", "disk", "1mb")
        states = []

        def change(number):
            lsn = append(c, "log", str(number), "and its twin")
            c("WAL", "TRIM", "log", max(1, lsn - 2))
            c("VOLUME", "RESIZE", "disk", (number + 1) << 20)
            c("VOLUME", "WRITE", "disk", (number << 20) + 5, random.randbytes(40000), "FENCE", 0)
            c("VOLUME", "ZERO", "disk", 0, number * 16384, "FENCE", 0)
            moment = now_ms(c)
            states.append((moment, everything(c, "log"), contents(c, "disk", (number + 1) << 20)))
            wait_for("a later moment", lambda: now_ms(c) > moment)

        def follow():
            following = Following(place, server.port)
            for _ in range(3):
                following.read_until("recording the writes of")
            return following

        with follow() as following:
            change(0)
            change(1)
            following.end()
        change(2)
        with follow() as following:
            change(3)
            wait_for("keys of that moment", lambda: covered_ms(place) > states[-1][0])
            following.end()
        check_equal([name for name, _ in copies(place)], ['wal "log"', 'volume "disk"'])
        for moment, records, image in [states[3], states[0], states[2]]:
            holdfast("restore", place, "--port", target.port, "--devices", "--exact",
                     "--to", moment)
            check_equal(everything(theirs, "log"), records)
            check(contents(theirs, "disk", len(image)) == image, "another volume")

        c("WAL", "DROP", "log")
        holdfast("backup", place, "--port", server.port)
        ended = time.monotonic()
        wait_for("a second to pass", lambda: time.monotonic() > ended + 1)
        holdfast("backup", place, "--port", server.port, "--prune", "1s")
        check_equal([name for name, _ in copies(place)], ['volume "disk"'] * 2)


def test_any_moment_is_restored_from_a_directory(tmp_path):
    restores_any_moment(tmp_path)
    check_equal(len(list(tmp_path.glob("devices/*"))), 2)


def test_any_moment_is_restored_through_rclone(tmp_path, monkeypatch):
    (tmp_path / "rclone.conf").write_text("[here]\ntype = local\n")
    monkeypatch.setenv("RCLONE_CONFIG", str(tmp_path / "rclone.conf"))
    restores_any_moment(f"rclone:here:{tmp_path}/backup")
    check_equal(len(list(tmp_path.glob("backup/devices/*"))), 2)


def test_a_queue_that_trims_at_once_needs_one_copy(tmp_path):
    with Server() as server, server.client() as c:
        c("WAL", "CREATE", "queue", "SIZE", "16mb")
        with Following(tmp_path, server.port) as following:
            following.read_until('recording the writes of wal "queue"')

            def polls():
                return re.search(rb"wal\|changes:calls=(\d+)", c("INFO", "commandstats"))[1]

            for _ in range(16):
                for _ in range(30):
                    lsn = append(c, "queue", bytes(100_000))
                    c("WAL", "TRIM", "queue", lsn + 1)
                seen = int(polls())
                wait_for("the backup", lambda seen=seen: int(polls()) > seen + 2)
            c("WAL", "APPEND", "queue", "AFTER", 0, "RECORDS", 1, "last")
            said = following.end()
        check("new full copy" not in said and len(copies(tmp_path)) == 1, said)


def test_rights_and_damage(tmp_path):
    with Server() as server, server.client() as c:
        c("WAL", "CREATE", "log", "SIZE", "16mb")
        c("VOLUME", "CREATE", "disk", "1mb")
        append(c, "log", "kept")
        c("VOLUME", "WRITE", "disk", 0, "kept", "FENCE", 0)
        c("ACL", "SETUSER", "backup", "on", ">secret", *RELEASED_RIGHTS)
        login = ("--port", server.port, "--user", "backup")
        password = os.environ | {"HOLDFAST_PASSWORD": "secret"}
        said = holdfast("backup", tmp_path / "keys", *login, env=password, status=69)
        check('not included in the backup: wal "log"' in said, said)
        told = holdfast("restore", tmp_path / "keys", "--port", server.port, "--devices", status=1)
        check('left out: volume "disk"' in told, told)
        for rights in re.findall(r"is left out: the user needs (.*)", said):
            c("ACL", "SETUSER", "backup", *rights.split())
        backup = tmp_path / "all"
        said = holdfast("backup", backup, *login, env=password)
        check("left out" not in said and len(copies(backup)) == 2, said)

        append(c, "log", "later")
        for file in [backup / "device-copies", min(backup.glob("devices/*"))]:
            whole = file.read_bytes()
            file.write_bytes(whole[:-1] + bytes([whole[-1] ^ 1]))
            check(f"{file.name} is damaged" in holdfast("verify", backup, status=65), file)
            holdfast("restore", backup, "--port", server.port, "--devices", "--exact", status=65)
            check_equal(len(everything(c, "log")), 2)
            file.unlink()
            check(f"{file.name} is missing" in holdfast("verify", backup, status=65), file)
            file.write_bytes(whole)


def fill_both(client):
    """Gives the devices so much that a restore can be caught in the act."""
    for _ in range(12):
        append(client, "log", *[random.randbytes(500) for _ in range(2000)])
    for at in range(0, 16 << 20, 4 << 20):
        client("VOLUME", "WRITE", "disk", at, random.randbytes(4 << 20), "FENCE", 0)
    return everything(client, "log"), contents(client, "disk", 16 << 20)


def test_half_a_device_is_refused_until_the_restore_is_repeated(tmp_path):
    with Server() as source, source.client() as c, Served() as target, target.client() as theirs:
        c("WAL", "CREATE", "log", "SIZE", "16mb")
        c("VOLUME", "CREATE", "disk", "16mb")
        records, image = fill_both(c)
        holdfast("backup", tmp_path, "--port", source.port)
        for look, opening in [("WAL READ log 0".split(), "WAL OPEN log".split()),
                              ("VOLUME READ disk 0 1".split(), "VOLUME OPEN disk me".split())]:
            with restoring(tmp_path, target.port, "--replace") as restore:
                while not has_begun(theirs, look[0], look[2]):
                    check(restore.poll() is None, "the restore was not caught")
                    time.sleep(0.001)
                restore.kill()
            check(refuses(theirs, *look) and refuses(theirs, *opening), look)
        target.kill()
        target.start()
        with target.client() as theirs:
            check_equal(Nbd(target.nbd, "disk").write(0, b"early"), 1)
            check(refuses(theirs, *look), "a restart has made it whole")
            holdfast("restore", tmp_path, "--port", target.port, "--devices", "--replace")
            check(everything(theirs, "log") == records, "other records")
            check(contents(theirs, "disk", len(image)) == image, "another volume")


def test_a_device_that_a_restore_has_only_created_is_refused():
    with Server() as server, server.client() as c:
        name = c("NOTICE", "SET", "restore", "/backup", "host", 0, 0, "--devices")
        c("WAL", "CREATE", "log", "SIZE", "16mb")
        check(refuses(c, "WAL", "READ", "log", 0) and refuses(c, "WAL", "OPEN", "log"), "empty")
        c("NOTICE", "DEL", name)
        check_equal(c("WAL", "READ", "log", 0), [])


def test_a_cluster_through_failovers(tmp_path):
    with Cluster(PATIENT, coordinators=1, gateways=1) as cluster:
        cluster.healthy()
        cluster.admin("WAL", "CREATE", "log", "SIZE", "16mb")
        cluster.admin("VOLUME", "CREATE", "disk", "16mb")
        cluster.healthy()
        port = cluster.ports["g1"]
        with Following(tmp_path, port) as following, cluster.client("g1", timeout=30) as c:
            for _ in range(3):
                following.read_until("recording the writes of")
            append(c, "log", "before the failover")
            kill_primary(cluster, shard_of(cluster, "log"))
            records, image = fill_both(c)
            written = now_ms(c)
            wait_for("keys of that moment", lambda: covered_ms(tmp_path) > written)
            following.end()
        cluster.admin("VOLUME", "DROP", "disk")
        with cluster.client("g1", timeout=30) as c:
            fence = c("WAL", "OPEN", "log")
            with restoring(tmp_path, port, "--replace") as restore:
                node = cluster.servers[cluster.primary(shard_of(cluster, "log"))]
                while not has_begun(c, "WAL", "log"):
                    check(restore.poll() is None, "the restore was not caught")
                    time.sleep(0.001)
                node.kill()
                node.start()
                said = restore.communicate(timeout=120)[0]
            check_equal(restore.returncode, 0, said)
        cluster.healthy()
        with cluster.client("g1", timeout=30) as c:
            check(everything(c, "log") == records, "other records")
            check(contents(c, "disk", len(image)) == image, "another volume")
            check(fields(c, "log")["fence"] > fence, "the fence went back")


if __name__ == "__main__":
    main(globals())

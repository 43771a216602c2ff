"""Volumes over NBD: with the tools that people have (nbdinfo, nbdcopy, qemu-io), through kill -9,
and with a file system and a database on one.
"""
import os
import pathlib
import random
import shutil
import socket
import struct
import subprocess
import tempfile
import threading
import time

from fixtures import chance
from fixtures.harness import Server, Skipped, check, check_equal, free_ports, main, run, wait_for

CHUNK = 64 << 10


class Served(Server):
    """With a port for NBD that stays the same."""

    def __init__(self):
        self.nbd = free_ports(1)[0]
        super().__init__(f"nbd.port={self.nbd}")

    def uri(self, name):
        return f"nbd://127.0.0.1:{self.nbd}/{name}"


class Nbd:
    """A client of our own, for what the tools do not do."""

    def __init__(self, port, name):
        self.sock = socket.create_connection(("127.0.0.1", port), timeout=10)
        check_equal(self.take(18)[:16], b"NBDMAGICIHAVEOPT")
        name = name.encode()
        data = struct.pack(">I", len(name)) + name + struct.pack(">H", 0)
        self.sock.sendall(struct.pack(">I", 3) + b"IHAVEOPT" + struct.pack(">II", 7, len(data))
                          + data)
        kind = 0
        while kind != 1:
            _, _, kind, size = struct.unpack(">QIII", self.take(20))
            self.take(size)
            check(kind < 1 << 31, "the volume is refused")
        self.cookies = 0

    def take(self, size):
        data = b""
        while len(data) < size:
            more = self.sock.recv(size - len(data))
            if not more:
                raise EOFError
            data += more
        return data

    def ask(self, kind, offset, size, data=b""):
        self.cookies += 1
        self.sock.sendall(struct.pack(">IHHQQI", 0x25609513, 0, kind, self.cookies, offset, size)
                          + data)

    def answer(self, size=0):
        magic, error, _ = struct.unpack(">IIQ", self.take(16))
        check_equal(magic, 0x67446698)
        return error, self.take(size if error == 0 else 0)

    def read(self, offset, size):
        self.ask(0, offset, size)
        return self.answer(size)[1]

    def write(self, offset, data):
        self.ask(1, offset, len(data), data)
        return self.answer()[0]

    def close(self):
        self.sock.close()


def test_tools():
    if not shutil.which("nbdinfo") or not shutil.which("qemu-io"):
        raise Skipped("libnbd-bin or qemu-utils is missing: run scripts/deps.sh")
    with Served() as server, server.client() as c, tempfile.TemporaryDirectory() as directory:
        c("VOLUME", "CREATE", "disk", "64mb")
        check("export-size: 67108864" in run("nbdinfo", server.uri("disk")), "nbdinfo")
        user = Nbd(server.nbd, "disk")
        check_equal(user.write(0, b"x"), 0)
        check("disk" in run("nbdinfo", "--list", f"nbd://127.0.0.1:{server.nbd}"), "list")
        run("nbdinfo", server.uri("disk"))
        check_equal(user.write(0, b"x"), 0)  # who looks takes nothing
        image = pathlib.Path(directory) / "image"
        image.write_bytes(random.randbytes(64 << 20))
        run("nbdcopy", image, server.uri("disk"))
        server.kill()
        server.start()
        run("nbdcopy", server.uri("disk"), f"{directory}/back")
        check(image.read_bytes() == pathlib.Path(f"{directory}/back").read_bytes(), "another")
        out = run("qemu-io", "-f", "raw", server.uri("disk"),
                  "-c", "write -P 7 1000 100000", "-c", "discard 65536 65536", "-c", "flush",
                  "-c", "read -P 7 1000 64536", "-c", "read -P 0 65536 65536",
                  "-c", "write -z 5000 200", "-c", "read -P 0 5000 200")
        check("failed" not in out, out)


def test_the_newest_client_has_it():
    with Served() as server, server.client() as c:
        check("multiple of 4096" in c.error("VOLUME", "CREATE", "disk", 1000), "size")
        c("VOLUME", "CREATE", "disk", "1mb")
        first = Nbd(server.nbd, "disk")
        check_equal(first.read(1000, 10), bytes(10))
        check_equal(first.write((1 << 20) - 5, b"123456"), 28)
        check_equal(first.write((1 << 20) - 5, b"12345"), 0)
        second = Nbd(server.nbd, "disk")
        check_equal(second.read((1 << 20) - 5, 5), b"12345")
        check_equal(first.write((1 << 20) - 5, b"still"), 0)
        check_equal(second.write((1 << 20) - 5, b"other"), 0)
        check_equal(first.write((1 << 20) - 5, b"late!"), 1)  # for good: it is not disconnected
        check_equal(second.read((1 << 20) - 5, 5), b"other")
        c("VOLUME", "RESIZE", "disk", "2mb")
        third = Nbd(server.nbd, "disk")
        check_equal(third.write(1 << 20, b"x"), 0)
        check("volume_disk:size=2097152,used=32768" in c("INFO", "volumes").decode(), "INFO")
        c("VOLUME", "DROP", "disk")
        check_equal(c("VOLUME", "LIST"), [])


def test_what_was_answered_stays():
    """Random writes, of which any number is under way when the server dies."""
    size = 8 << 20
    with Served() as server, server.client() as c:
        c("VOLUME", "CREATE", "disk", size)
        known = bytearray(size)
        maybe = []  # written, and not answered
        rng = chance.numbered(3)
        for _ in range(5):
            client = Nbd(server.nbd, "disk")
            ends = time.monotonic() + rng.uniform(0.2, 0.5)
            killer = threading.Timer(ends - time.monotonic(), server.kill)
            killer.start()
            try:
                while True:
                    for _ in range(8):
                        offset = rng.randrange(size - 1)
                        data = rng.randbytes(rng.choice((1, 500, 4096, CHUNK, 150000)))
                        data = data[:size - offset]
                        maybe.append((offset, data))
                        client.ask(1, offset, len(data), data)
                    for _ in range(8):
                        check_equal(client.answer()[0], 0)
                        offset, data = maybe.pop(0)
                        known[offset:offset + len(data)] = data
            except (EOFError, OSError):
                pass
            killer.join()
            server.start()
            client = Nbd(server.nbd, "disk")
            found = bytearray(client.read(0, size))
            unsure = bytearray(size)
            for offset, data in maybe:
                unsure[offset:offset + len(data)] = b"\x01" * len(data)
            wrong = [i for i in range(0, size, 512)
                     if not any(unsure[i:i + 512]) and found[i:i + 512] != known[i:i + 512]]
            check(not wrong, f"{len(wrong)} blocks differ, as that at {wrong[:3]}")
            known, maybe = found, []
            client.close()


def keep_a_database(uri, fill, disturb=lambda: None):
    """ext4 on a loop device over nbdfuse, and SQLite on it. fill(insert) returns how many rows it
    wrote; a copy of the volume, made after disturb(), has them all."""
    if os.geteuid() != 0 or not os.path.exists("/dev/fuse"):
        raise Skipped("needs root and /dev/fuse")
    if not shutil.which("nbdfuse"):
        raise Skipped("libnbd-bin is missing: run scripts/deps.sh")
    with tempfile.TemporaryDirectory() as directory:
        for name in ("nbd", "fs"):
            pathlib.Path(f"{directory}/{name}").mkdir()
        fuse = subprocess.Popen(["nbdfuse", f"{directory}/nbd/disk", uri])
        loop = None
        try:
            wait_for("the volume", lambda: os.path.exists(f"{directory}/nbd/disk"))
            run("mkfs.ext4", "-q", "-F", f"{directory}/nbd/disk")
            done = subprocess.run(["losetup", "-f", "--show", f"{directory}/nbd/disk"],
                                  capture_output=True, text=True)
            if done.returncode != 0:
                raise Skipped(f"no loop device: {done.stderr}")
            loop = done.stdout.strip()
            run("mount", loop, f"{directory}/fs")
            database = f"{directory}/fs/db"
            run("sqlite3", database, "create table t (n integer primary key, v text)")
            rows = fill(lambda i: run("sqlite3", database,
                                      f"insert into t values ({i}, hex(randomblob(5000)))"))
            # umount flushes nothing while another test's mount namespace has a copy of the mount.
            run("sync", "--file-system", database)
            run("umount", f"{directory}/fs")
            run("losetup", "-d", loop)
            loop = None
            disturb()
            run("nbdcopy", uri, f"{directory}/image")
            run("e2fsck", "-f", "-n", f"{directory}/image")
            run("mount", "-o", "loop", f"{directory}/image", f"{directory}/fs")
            check_equal(run("sqlite3", database, "pragma integrity_check; select count(*) from t"),
                        f"ok\n{rows}\n")
        finally:
            subprocess.run(["umount", f"{directory}/fs"], capture_output=True)
            if loop:
                subprocess.run(["losetup", "-d", loop], capture_output=True)
            subprocess.run(["umount", "-l", f"{directory}/nbd"], capture_output=True)
            fuse.kill()
            fuse.wait()


def test_a_file_system_and_a_database():
    """What was written is there after a kill of the server."""
    def fill(insert):
        for i in range(20):
            insert(i)
        return 20

    def restart():
        server.kill()
        server.start()

    with Served() as server:
        with server.client() as c:
            c("VOLUME", "CREATE", "disk", "128mb")
        keep_a_database(server.uri("disk"), fill, restart)


if __name__ == "__main__":
    main(globals())

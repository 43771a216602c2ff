"""What Linux and a pinging client can tell about a server while it works."""
import contextlib
import mmap
import os
import pathlib
import socket
import threading
import time


def proc_number(file: str, field: str) -> int:
    return int(pathlib.Path(f"/proc/{file}").read_text().split(f"{field}:")[1].split()[0])


def available_bytes() -> int:
    return proc_number("meminfo", "MemAvailable") * 1024


def peak_bytes(pid: int) -> int:
    return proc_number(f"{pid}/status", "VmHWM") * 1024


def forget_peak(pid: int) -> None:
    pathlib.Path(f"/proc/{pid}/clear_refs").write_text("5")


def written_bytes(pid: int) -> int:
    """What the process, and its children that have ended, sent to a device."""
    return proc_number(f"{pid}/io", "write_bytes")


def read_once(directory: pathlib.Path) -> tuple[int, float]:
    """Reads all files below, past the page cache. Returns their bytes, and the seconds."""
    buffer = mmap.mmap(-1, 8 << 20)  # O_DIRECT needs aligned memory.
    total, began = 0, time.monotonic()
    for file in filter(pathlib.Path.is_file, directory.rglob("*")):
        with open(os.open(file, os.O_RDONLY | os.O_DIRECT), "rb", buffering=0) as opened:
            while opened.readinto(buffer) == len(buffer):
                pass
            total += opened.tell()
    return total, time.monotonic() - began


class Pinger(threading.Thread):
    """Sends a PING every 2 ms until the block ends.

    `wait_ms` is then the longest wait for an answer. On a busy machine that includes waiting for a
    core, so `busy_ms` is the most processor time that the server's main thread used in one wait."""

    def __init__(self, port: int, pid: int) -> None:
        super().__init__(daemon=True)
        self.port, self.pid = port, pid
        self.wait_ms = self.busy_ms = 0.0
        self.waits_ms: list[float] = []
        self.ended = False

    def run(self) -> None:
        # If the server ends, the load that runs meanwhile reports it.
        with (contextlib.suppress(OSError),
              socket.create_connection(("127.0.0.1", self.port)) as server,
              open(f"/proc/{self.pid}/schedstat", "rb") as times):
            def busy_ns() -> int:
                return int(os.pread(times.fileno(), 100, 0).split()[0])

            while not self.ended:
                busy, began = busy_ns(), time.monotonic()
                server.sendall(b"PING\r\n")
                server.recv(1000)
                self.waits_ms.append((time.monotonic() - began) * 1000)
                self.wait_ms = max(self.wait_ms, self.waits_ms[-1])
                self.busy_ms = max(self.busy_ms, (busy_ns() - busy) / 1e6)
                time.sleep(0.002)

    def __enter__(self) -> "Pinger":
        self.start()
        return self

    def __exit__(self, *failure: object) -> None:
        self.ended = True
        if failure[0] is None:
            self.join()

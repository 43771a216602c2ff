"""The servers that are compared, and what loads them."""
import contextlib
import csv
import dataclasses
import io
import os
import pathlib
import re
import socket
import subprocess
import sys
import time
from collections.abc import Iterable, Sequence
from typing import NoReturn, Protocol

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
HOLDFAST = pathlib.Path(os.environ.get("HOLDFAST", ROOT / "build/holdfast")).resolve()


def fail(why: str) -> NoReturn:
    sys.exit(f"bench: {why}")


def free_port() -> int:
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return s.getsockname()[1]


class Asked(Protocol):
    """What answers at a port: a server, or several that are one to their clients."""
    name: str
    port: int

    def check_alive(self) -> None: ...


@dataclasses.dataclass
class Door:
    """A port that takes load, such as a gateway's inside a node."""
    name: str
    port: int
    tls_port: int | None = None  # if it is another than `port`

    def check_alive(self) -> None:
        pass


class Rival:
    """One server process, which can be stopped and started anew with what it has."""
    running: list["Rival"] = []
    io_threads = 1  # of Redis and Valkey, the main thread included
    tls_port: int | None = None  # if it is another than `port`

    def __init__(self, name: str, command: list[str], port: int,
                 directory: pathlib.Path) -> None:
        self.name, self.command, self.port, self.directory = name, command, port, directory
        self.log_file = directory / f"{name}.log"
        self.start()
        deadline = time.monotonic() + 120  # a new store writes its whole log once
        while self.cli("PING").strip() != "PONG":
            self.check_alive()
            if time.monotonic() > deadline:
                fail(f"{name} did not start: {self.tail()}")
            time.sleep(0.05)

    def start(self) -> None:
        # Empty nodes are to begin by themselves. Other programs ignore the variable.
        env = os.environ | {"HOLDFAST_CLUSTER_FOUNDING": "auto"}
        with open(self.log_file, "ab") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log,
                                            cwd=self.directory, env=env)
        Rival.running.append(self)

    def tail(self) -> str:
        return self.log_file.read_text(errors="replace")[-2000:]

    def check_alive(self) -> None:
        if self.process.poll() is not None:
            fail(f"{self.name} ended with {self.process.returncode}: {self.tail()}")

    def cli(self, *args: str, timeout: float = 600) -> str:
        return subprocess.run(["redis-cli", "-p", str(self.port), *args], capture_output=True,
                              text=True, timeout=timeout).stdout

    def info(self, field: str) -> int:
        """A number of INFO, 0 when it is absent."""
        found = re.search(rf"^{field}[:=](\d+)", self.cli("INFO", "all"), re.M)
        return int(found.group(1)) if found else 0

    def sets(self) -> int:
        """SETs served so far."""
        return self.info("cmdstat_set:calls")

    def resident_bytes(self, field: str = "VmRSS") -> int:
        """With "VmHWM", the most that there have been."""
        text = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        return int(text.partition(f"{field}:")[2].split()[0]) * 1024

    def processor_s(self) -> float:
        """Processor time of the process and its children, which is where Redis rewrites its AOF."""
        task = pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
        used = 0.0
        for pid in [self.process.pid, *map(int, task.read_text().split())]:
            with contextlib.suppress(OSError):  # a child that has ended
                used += time.clock_gettime(~pid << 3 | 2)  # as clock_getcpuclockid makes it
        return used

    def stop(self, kill: bool = False) -> None:
        (self.process.kill if kill else self.process.terminate)()
        self.process.wait()
        if self in Rival.running:
            Rival.running.remove(self)


def stop_all() -> None:
    for server in list(Rival.running):
        server.stop(kill=True)


def settle(servers: Sequence[Rival], seconds: float = 60) -> None:
    """Until none works in the background any more: checkpoints, AOF rewrites, compactions."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        before = [s.processor_s() for s in servers]
        time.sleep(0.4)
        if all(s.processor_s() - b < 0.03 for s, b in zip(servers, before)):
            return


def start_holdfast(directory: pathlib.Path, durable: bool, sets: Sequence[str],
                   name: str = "holdfast",
                   program: pathlib.Path = HOLDFAST) -> Rival:
    port = free_port()
    config = ROOT / ("conf/standalone.yaml" if durable else "conf/memory.yaml")
    args = [x for s in [f"resp.port={port}", f"data.dir={directory}/{name}-data", *sets]
            for x in ("--set", s)]
    return Rival(name, [str(program), str(config), *args], port, directory)


def start_redis(directory: pathlib.Path, fsync: str | None = None, name: str = "redis",
                more: Sequence[str] = (), program: str = "redis-server") -> Rival:
    """`fsync`: the appendfsync of its AOF; None: without persistence."""
    port = free_port()
    data = directory / f"{name}-data"
    data.mkdir(exist_ok=True)
    persistence = ["--appendonly", "yes", "--appendfsync", fsync] if fsync else []
    return Rival(name, [program, "--port", str(port), "--save", "", *persistence,
                        "--io-threads", str(Rival.io_threads), *more, "--dir", str(data)],
                 port, directory)


def start_kvrocks(directory: pathlib.Path, program: str, sync: bool,
                  name: str = "kvrocks", cache_mb: int = 256) -> Rival:
    """`sync`: it answers a write only when its log is on disk."""
    port = free_port()
    return Rival(name, [
        program, "--bind", "127.0.0.1", "--port", str(port), "--log-dir", "stdout",
        "--dir", str(directory / f"{name}-data"), "--rocksdb.block_cache_size", str(cache_mb),
        # By default Kvrocks keeps up to 16 GB of old logs for replicas.
        "--rocksdb.wal_ttl_seconds", "0", "--rocksdb.wal_size_limit_mb", "0",
        "--rocksdb.write_options.sync", "yes" if sync else "no"], port, directory)


class Client:
    """The program that sends the load. Both understand the same options."""
    command = [str(ROOT / "build/tests/load")]
    REDIS_BENCHMARK = ["redis-benchmark", "--csv"]


def benchmark_command(server: Asked, args: Sequence[str], requests: int, keys: int) -> list[str]:
    port = ("--tls" in args and getattr(server, "tls_port", None)) or server.port
    return [*Client.command, "-p", str(port), "-c", "50", "-d", "64", "-r", str(keys),
            "-n", str(requests), *args]


def benchmark(server: Asked, args: Sequence[str], requests: int, keys: int) -> tuple[float, float]:
    """Requests per second and p99 in milliseconds."""
    server.check_alive()
    try:
        out = subprocess.run(benchmark_command(server, args, requests, keys), capture_output=True,
                             text=True, timeout=60 + requests / 200)
    except subprocess.TimeoutExpired:
        server.check_alive()
        fail(f"{args} against {server.name} does not end")
    rows = [row for row in csv.DictReader(io.StringIO(out.stdout)) if row.get("rps")]
    if out.returncode != 0 or not rows:
        fail(f"{args} against {server.name}: {out.stdout} {out.stderr}")
    # The last: redis-benchmark tells of the list that a test needs, too.
    return float(rows[-1]["rps"]), float(rows[-1]["p99_latency_ms"])


class Load:
    """SETs until the block ends; `rate` is then how many a second."""

    def __init__(self, server: Rival, args: Sequence[str], keys: int) -> None:
        self.server = server
        self.command = benchmark_command(server, ["-t", "set", *args], 2_000_000_000, keys)

    def __enter__(self) -> "Load":
        self.process = subprocess.Popen(self.command, stdout=subprocess.DEVNULL,
                                        stderr=subprocess.DEVNULL)
        time.sleep(0.5)
        self.sets, self.since = self.server.sets(), time.monotonic()
        return self

    def __exit__(self, *failure: object) -> None:
        try:
            if failure[0] is None:
                self.server.check_alive()
                passed = time.monotonic() - self.since
                self.rate = (self.server.sets() - self.sets) / passed
        finally:
            self.process.kill()
            self.process.wait()


def fill(server: Rival, count: int) -> None:
    """16-byte keys with 32-byte values."""
    pipe_in(server, (b"*3\r\n$3\r\nSET\r\n$16\r\n%s\r\n$32\r\n%s\r\n" % filled(i)
                     for i in range(count)))


def encoded(*words: bytes) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words)


def pipe_in(server: Rival, commands: Iterable[bytes]) -> None:
    """Sends encoded commands through redis-cli --pipe; none of them may fail."""
    pipe = subprocess.Popen(["redis-cli", "-p", str(server.port), "--pipe"],
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert pipe.stdin and pipe.stdout
    chunk = []
    for command in commands:
        chunk.append(command)
        if len(chunk) == 10000:
            pipe.stdin.write(b"".join(chunk))
            chunk = []
    pipe.stdin.write(b"".join(chunk))
    pipe.stdin.close()
    out = pipe.stdout.read().decode()
    if pipe.wait() != 0 or "errors: 0" not in out:
        fail(f"loading {server.name} failed: {out}")


def filled(i: int) -> tuple[bytes, bytes]:
    """Key and value number i of fill()."""
    return b"key:%012d" % i, b"value:%026d" % i

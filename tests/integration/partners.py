"""The partners: the versions of Redis and Valkey that Holdfast exchanges data with in the tests.

    for partner in PARTNERS:
        with partner.server("--appendonly", "yes") as server:  # a reference.Redis
            run(partner.program("redis-cli"), "-p", server.port, "PING")

A partner is installed from conda-forge into build/partners when a test first needs it. If
HOLDFAST_PARTNERS names a directory, it must hold redis-8.8/bin and valkey-9.1/bin already.
Run as a program, this file prints the paths of their servers. With the argument `kvrocks` it prints
that of Kvrocks instead, which only the benchmark needs.

RedisVL, a library for Python, is installed in the same way, with a Python and a redis-py of its
own. In HOLDFAST_PARTNERS it is redisvl-0.16/bin.
"""
import dataclasses
import fcntl
import os
import pathlib
import shutil
import sys

from harness import ROOT, Failed, Skipped, check, run
from reference import Redis


@dataclasses.dataclass(frozen=True)
class Partner:
    name: str
    version: str
    package: str  # The server's program has the same name.
    also: tuple = ()  # further packages, with their versions

    def __str__(self):
        return f"{self.name}-{self.version}"

    def program(self, name="redis-server"):
        """The path of one of its programs. Valkey also has its programs under Redis's names."""
        given = os.environ.get("HOLDFAST_PARTNERS")
        prefix = pathlib.Path(given).resolve() / str(self) if given else self._install()
        path = prefix / "bin" / name
        check(path.exists(), f"{path} is missing")
        return str(path)

    def server(self, *options):
        """A server with these command-line options, which runs inside a `with` statement."""
        return Redis(*options, program=self.program())

    def _install(self):
        prefix = ROOT / "build/partners" / str(self)
        complete = prefix / "complete"
        prefix.parent.mkdir(parents=True, exist_ok=True)
        with open(prefix.parent / "lock", "w", encoding="utf-8") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)  # Two test files may run at once.
            if complete.exists():
                return prefix
            if not shutil.which("micromamba"):
                missing = Failed if os.environ.get("CI") == "true" else Skipped
                raise missing(f"{self} is needed: install micromamba, or set HOLDFAST_PARTNERS")
            shutil.rmtree(prefix, ignore_errors=True)  # An earlier attempt may have broken off.
            run("micromamba", "create", "--yes", "--quiet", "--prefix", prefix,
                "--override-channels", "--channel", "conda-forge",
                f"{self.package}={self.version}", *self.also, timeout=600)
            complete.touch()
        return prefix


REDIS = Partner("redis", "8.8", "redis-server")
VALKEY = Partner("valkey", "9.1", "valkey-server")
KVROCKS = Partner("kvrocks", "2.14", "kvrocks")
REDISVL = Partner("redisvl", "0.16", "redisvl", also=("redis-py=7.1",))
PARTNERS = (REDIS, VALKEY)

if __name__ == "__main__":
    wanted = [KVROCKS] if sys.argv[1:] == ["kvrocks"] else PARTNERS
    try:
        print(*(partner.program(partner.package) for partner in wanted), sep="\n")
    except (Failed, Skipped) as reason:
        sys.exit(str(reason))

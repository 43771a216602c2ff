"""The programs that Holdfast is compared with, and their versions."""
import os
import pathlib
import re
import shutil
import subprocess
import sys
from typing import NamedTuple

from benchmark.servers import ROOT

NAMES = ("redis", "valkey")


class Program(NamedTuple):
    name: str    # one of NAMES
    title: str   # with the version that it reports: "Valkey 8.1.1"
    server: str  # what to run


def prefer_newest() -> None:
    """Puts the current Redis and Valkey first in PATH, or else the newest that can be had."""
    if servers := partners():
        # Their own directories are not used: each has a redis-server, and other programs too.
        directory = ROOT / "build/current-rivals"
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        for server in servers:
            (directory / server.name).symlink_to(server)
    else:
        print("bench: the current Redis and Valkey are not available; comparing with those of "
              "Debian 13 instead", flush=True)
        if subprocess.run([ROOT / "scripts/rivals.sh"]).returncode != 0:
            print("bench: scripts/rivals.sh failed; comparing with the installed servers instead")
            return
        directory = ROOT / "build/rivals/bin"
    os.environ["PATH"] = f"{directory}:{os.environ['PATH']}"


def partners(*arguments: str) -> list[pathlib.Path]:
    """The current redis-server and valkey-server, as the tests install them; none if that fails."""
    found = subprocess.run([sys.executable, "-m", "fixtures.partners", *arguments],
                           env=os.environ | {"PYTHONPATH": str(ROOT / "tests/integration")},
                           stdout=subprocess.PIPE, text=True)
    return [pathlib.Path(line) for line in found.stdout.splitlines()]


def kvrocks() -> str | None:
    return next(map(str, partners("kvrocks")), None)


def find(name: str) -> Program | None:
    server = f"{name}-server"
    if not shutil.which(server):
        return None
    said = subprocess.run([server, "--version"], capture_output=True, text=True).stdout
    found = re.match(r"(\w+) server v=(\S+)", said)
    return Program(name, f"{found[1]} {found[2]}" if found else name, server)

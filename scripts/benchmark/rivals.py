"""The programs that Holdfast is compared with, and their versions."""
import os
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
    """Puts the servers that scripts/rivals.sh unpacks first in PATH."""
    if subprocess.run([ROOT / "scripts/rivals.sh"]).returncode == 0:
        os.environ["PATH"] = f"{ROOT / 'build/rivals/bin'}:{os.environ['PATH']}"
    else:
        print("bench: scripts/rivals.sh failed; comparing with the installed servers instead")


def described(name: str, server: str) -> Program:
    said = subprocess.run([server, "--version"], capture_output=True, text=True).stdout
    found = re.match(r"(\w+) server v=(\S+)", said)
    return Program(name, f"{found[1]} {found[2]}" if found else name, server)


def find(name: str) -> Program | None:
    return described(name, f"{name}-server") if shutil.which(f"{name}-server") else None


def partners() -> list[Program]:
    """The current Redis and Valkey, which the integration tests install; none if that fails."""
    servers = subprocess.run([sys.executable, ROOT / "tests/integration/partners.py"],
                             stdout=subprocess.PIPE, text=True).stdout.splitlines()
    return [described(name, server) for name, server in zip(NAMES, servers)]

"""The programs that Holdfast is compared with, and their versions."""
import os
import re
import shutil
import subprocess
from typing import NamedTuple

from benchmark.servers import ROOT

NAMES = ("redis", "valkey")


class Program(NamedTuple):
    name: str   # one of NAMES
    title: str  # with the version that it reports: "Valkey 8.1.1"

    @property
    def server(self) -> str:
        return f"{self.name}-server"


def prefer_newest() -> None:
    """Puts the servers that scripts/rivals.sh unpacks first in PATH."""
    if subprocess.run([ROOT / "scripts/rivals.sh"]).returncode == 0:
        os.environ["PATH"] = f"{ROOT / 'build/rivals/bin'}:{os.environ['PATH']}"
    else:
        print("bench: scripts/rivals.sh failed; comparing with the installed servers instead")


def find(name: str) -> Program | None:
    if not shutil.which(f"{name}-server"):
        return None
    said = subprocess.run([f"{name}-server", "--version"], capture_output=True, text=True).stdout
    found = re.match(r"(\w+) server v=(\S+)", said)
    return Program(name, f"{found[1]} {found[2]}" if found else name)

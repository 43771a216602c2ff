#!/usr/bin/env python3
"""clang-tidy for the given C++ files. Usage: scripts/clang_tidy.py FILE...

The files of a layer are checked as one, as they are compiled: most of the time goes into the
headers that they share. What passed is not checked again until it, or a file that it includes,
changes. A file in the user's cache remembers it, for all clones.
"""
import concurrent.futures
import functools
import hashlib
import os
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent
WORK = ROOT / "build/lint"
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache")
PASSED = CACHE / "holdfast/lint"
# Debian 12 and 13 both have it. Debian 12's default, 14, is half as fast and refuses valid code.
TOOL = "clang-tidy-22"
# This clang refuses the way in which Debian 13's fmt checks format strings. gcc still checks them.
FLAGS = ["-std=c++23", "-Isrc", "-I.", "-isystem", "/usr/include/lua5.1", "-DHF_JEMALLOC",
         "-DFMT_CONSTEVAL=", "-DDOCTEST_CONFIG_SUPER_FAST_ASSERTS"]
# Directories whose files are programs.
ALONE = ("tests/bench", "tests/fuzz", "tests/programs")


def unit_of(path: str) -> str:
    """The files that are checked together have the same."""
    directory, _, name = path.rpartition("/")
    if directory in ALONE and name.endswith(".cc"):
        return path
    if directory.startswith("src/"):
        layer = "/".join(directory.split("/")[:2])
        return f"{layer}/commands" if "/commands" in directory else layer
    # Two simulators.
    return f"{directory}/protocol" if name.startswith("protocol_") else directory


def closure(paths: list[str]) -> list[str]:
    """The project's files that these are made of."""
    found, ahead = set(paths), list(paths)
    while ahead:
        for name in re.findall(r'^#include "(.+)"', (ROOT / ahead.pop()).read_text(), re.M):
            for path in (f"src/{name}", name):
                if path not in found and (ROOT / path).exists():
                    found.add(path)
                    ahead.append(path)
    return sorted(found)


@functools.cache
def tool_version() -> bytes:
    return subprocess.check_output([TOOL, "--version"])


@functools.cache
def standard_library() -> str:
    """Returns the option with which clang reads the same standard headers as the build."""
    gcc = subprocess.check_output([ROOT / "scripts/gcc.sh"], text=True).strip()
    libgcc = subprocess.check_output([gcc, "-print-libgcc-file-name"], text=True).strip()
    return f"--gcc-install-dir={os.path.dirname(libgcc)}"


def fingerprint(paths: list[str]) -> str:
    told = hashlib.sha256(repr((tool_version(), standard_library(), paths)).encode())
    for path in [".clang-tidy", "scripts/clang_tidy.py", *closure(paths)]:
        told.update((ROOT / path).read_bytes())
    return told.hexdigest()


def check(unit: str, paths: list[str]) -> str:
    """What is wrong, or nothing. Headers are seen where they are included."""
    source = WORK / (unit.replace("/", "_") + ".cc")
    paths = [path for path in paths if path.endswith(".cc")] or paths
    source.write_text("".join(f'#include "{path}"\n' for path in paths))
    # The speed of a test is no matter.
    checks = ["--checks=-performance-*"] if unit.startswith("tests/") else []
    command = [TOOL, "--quiet", *checks, str(source), "--", *FLAGS, standard_library()]
    done = subprocess.run(command, cwd=ROOT, text=True, capture_output=True)
    return f"{done.stdout}{done.stderr}{unit}: status {done.returncode}" if done.returncode else ""


def main() -> int:
    units: dict[str, list[str]] = {}
    for path in sorted(sys.argv[1:]):
        units.setdefault(unit_of(path), []).append(path)
    WORK.mkdir(parents=True, exist_ok=True)
    PASSED.parent.mkdir(parents=True, exist_ok=True)
    known = set(PASSED.read_text().split()) if PASSED.exists() else set()
    prints = {unit: fingerprint(paths) for unit, paths in units.items()}
    todo = [unit for unit in units if prints[unit] not in known]
    failed = 0
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool, PASSED.open("a") as log:
        for unit, problems in zip(todo, pool.map(lambda unit: check(unit, units[unit]), todo)):
            if problems:
                print(problems)
                failed += 1
            else:
                print(prints[unit], file=log, flush=True)
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())

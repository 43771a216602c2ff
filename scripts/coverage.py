#!/usr/bin/env python3
"""Runs the tests, and reports which lines of src they reach. `make coverage` builds and calls this.

The unit tests, both simulators, the power cuts and the integration tests are counted together. A
test that fails, as some do when the program is this slow, still counts with the lines it reached.
Usage: scripts/coverage.py [ARGUMENT OF tests/integration/run.sh...]
"""
import concurrent.futures
import json
import os
import pathlib
import subprocess
import sys
from collections import Counter

ROOT = pathlib.Path(__file__).resolve().parent.parent
BUILD = ROOT / "build/coverage"
PROFILE = BUILD / "all.profdata"
RUNS = {"unit_tests": ["-tse=slow"], "sim": ["--seeds", "10", "--once", "--jobs", "1"],
        "sim_protocol": ["--seeds", "30", "--jobs", "1"], "power_cut": ["--states", "300"]}
# With %c the counters are mapped to the file, so that a process that is killed counts too.
ENVIRONMENT = os.environ | {"LLVM_PROFILE_FILE": f"{BUILD}/%c%m.profraw",
                            "HOLDFAST": str(BUILD / "holdfast")}


def run(name: str, command: list[str]) -> None:
    log = BUILD / f"{name}.log"
    with log.open("w") as output:
        done = subprocess.run(command, cwd=ROOT, env=ENVIRONMENT, stdout=output, stderr=output)
    print(f"{name}: " + (f"FAILED, see {log.relative_to(ROOT)}" if done.returncode else "ok"))


def run_tests() -> None:
    for old in BUILD.glob("*.profraw"):
        old.unlink()
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        list(pool.map(lambda name: run(name, [str(BUILD / name), *RUNS[name]]), RUNS))
    run("integration", ["tests/integration/run.sh", *sys.argv[1:]])
    subprocess.run(["llvm-profdata-22", "merge", "-o", PROFILE, *BUILD.glob("*.profraw")],
                   check=True)


def llvm_cov(*arguments: str) -> str:
    return subprocess.run(["llvm-cov-22", *arguments, f"-instr-profile={PROFILE}",
                           BUILD / "holdfast", ROOT / "src"],
                          check=True, stdout=subprocess.PIPE, text=True).stdout


def print_table(title: str, names: list[str], reached: Counter[str], lines: Counter[str]) -> None:
    print(f"\n{title:48} {'lines':>7} {'reached':>8}")
    for name in names:
        print(f"{name:48} {lines[name]:7} {reached[name] / lines[name]:8.1%}")


def report() -> None:
    reached: Counter[str] = Counter()
    lines: Counter[str] = Counter()
    for file in json.loads(llvm_cov("export", "-summary-only"))["data"][0]["files"]:
        path, counts = pathlib.Path(file["filename"]).relative_to(ROOT), file["summary"]["lines"]
        for name in str(path), str(path.parent), "all":
            reached[name] += counts["covered"]
            lines[name] += counts["count"]
    folders = sorted(name for name in +lines if (ROOT / name).is_dir())
    sources = sorted((name for name in +lines if name.endswith(".cc")),
                     key=lambda name: reached[name] / lines[name])
    print_table("folder", [*folders, "all"], reached, lines)
    print_table("the ten files that are reached least", sources[:10], reached, lines)
    llvm_cov("show", "-format=html", "-show-instantiations=false", f"-output-dir={BUILD}/html")
    print("\nline by line: build/coverage/html/index.html")


if __name__ == "__main__":
    run_tests()
    report()

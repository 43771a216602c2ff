"""Runs the integration tests in two lanes, each file in a pytest process of its own.

The output ends with a line for each test that was skipped or failed, and then with the counts.
"""
import argparse
import collections
import importlib.util
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
import time
from xml.etree import ElementTree

import skips
from fixtures.harness import ROOT

HERE = pathlib.Path(__file__).resolve().parent
TIERS = {None: [], "promise": ["-m", "promise"], "rest": ["-m", "not promise"]}
TEST_SECONDS = 600  # The slowest test takes a minute on a busy machine.

# Files run one at a time, because most depend on how soon a failure is detected. Files that no
# delay can fail, and that write little, run beside them at a low priority.
BESIDE = """differential_types every_command differential pubsub memory_return acl settings partners
    partner_settings newer_commands check host_names""".split()
# Files that keep their deadlines on one core run afterwards, two at a time and in this order. Those
# that keep the disk busy come first. A cluster in any of these files must be PATIENT or STEADY.
PAIRED = """full_disk memory_limit wal failed_write volume scrub crash import redis_cli backup
    applications documents_apps documents clients rollback server offered scripting follow_partners
    cross_shard backup_transactions transactions threads script_kill command_reference balance
    large_restore retries""".split()

Result = collections.namedtuple("Result", "outcome test reason")


def pytest(*arguments, output, prefix=(), env=None):
    """Gives pytest's exit code. The output is a file: a stray server would keep a pipe open."""
    defaults = {"HOLDFAST_TEST_TIMEOUT": str(TEST_SECONDS), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run([*prefix, sys.executable, "-u", "-m", "pytest", *arguments], cwd=ROOT,
                          env=defaults | os.environ | (env or {}), stdin=subprocess.DEVNULL,
                          stdout=output, stderr=subprocess.STDOUT).returncode


def path_of(name):
    return HERE / f"{name}_test.py"


def collect(names, options=()):
    """Gives the tests of these files as FILE::TEST, or None if a file cannot be imported."""
    with tempfile.TemporaryFile("w+") as output:
        code = pytest("--collect-only", "-q", *options, *map(path_of, names), output=output)
        output.seek(0)
        tests = [line.strip().rpartition("/")[2] for line in output if "_test.py::" in line]
    return tests if code in (0, 5) else None  # With 5, pytest says that it found no test.


def results_in(report, file):
    for case in ElementTree.parse(report).iter("testcase"):
        test = f"{file}::{case.get('name')}" if case.get("classname") else file
        faults = case.findall("failure") + case.findall("error")
        details = faults or case.findall("skipped")
        reason = " ".join(details[0].get("message", "").split()) if details else ""
        yield Result("failed" if faults else "skipped" if details else "passed", test, reason[:300])


class Lanes:
    def __init__(self, options):
        self.options = options
        self.results = []
        self.printing = threading.Lock()

    def run_file(self, name, lane, prefix):
        path, start = path_of(name), time.monotonic()
        with self.printing:
            print(f"-- {path.stem}", flush=True)
        with tempfile.TemporaryDirectory(prefix="holdfast-lane-") as directory, \
                open(f"{directory}/output", "w+", errors="replace") as output:
            report = pathlib.Path(directory) / "report.xml"
            code = pytest("-v", f"--junitxml={report}", *self.options, path, output=output,
                          prefix=prefix, env={"HOLDFAST_TEST_LANE": str(lane)})
            try:
                results = list(results_in(report, path.name))
            except (OSError, ElementTree.ParseError):
                results = []
            output.seek(0)
            text = output.read()
        if code not in (0, 5) and not any(result.outcome == "failed" for result in results):
            last_line = text.strip().rpartition("\n")[2][:300]
            results.append(Result("failed", path.name, f"pytest ended with {code}: {last_line}"))
        with self.printing:
            self.results += results
            print(f"{text.rstrip()}\n-- {path.stem}: {time.monotonic() - start:.0f} s", flush=True)

    def run_lane(self, lane, names, prefix):
        for name in names:
            try:
                self.run_file(name, lane, prefix)
            except Exception as error:  # The end of this thread would drop its files in silence.
                self.results.append(Result("failed", path_of(name).name, repr(error)))

    def run(self, first, second, second_prefix=()):
        """Lanes that are given the same iterator share its files."""
        threads = [threading.Thread(target=self.run_lane, args=args, daemon=True)
                   for args in ((0, first, ()), (1, second, second_prefix))]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()


def run_tests(names, options):
    tests = collect(names, options)
    if tests is not None:  # Otherwise all files are tried, and the broken ones report themselves.
        files = {test.partition("::")[0] for test in tests}
        names = [name for name in names if path_of(name).name in files]
    lanes = Lanes(options)
    lanes.run([name for name in names if name not in BESIDE + PAIRED],
              [name for name in BESIDE if name in names], ("nice", "-n", "10"))
    paired = iter([name for name in PAIRED if name in names])
    lanes.run(paired, paired)
    return lanes.results


def stale_skips(names):
    tests = collect(names)
    if tests is None:
        return [Result("failed", "skips.txt", "it cannot be checked: a file cannot be imported")]
    return [Result("failed", entry, "skips.txt lists it, but there is no such test")
            for entry in skips.stale(tests)]


def summarize(results):
    """Prints the last lines, and gives the exit code."""
    counts = collections.Counter(result.outcome for result in results)
    for outcome in "skipped", "failed":
        for result in sorted(results):
            if result.outcome == outcome:
                print(f"{outcome.upper()} {result.test}: {result.reason}")
    if not counts["passed"] and not counts["failed"]:
        print("run.sh: no test ran")
    print(f"{counts['passed']} passed, {counts['failed']} failed, {counts['skipped']} skipped")
    return 0 if counts["passed"] and not counts["failed"] else 1


def main():
    parser = argparse.ArgumentParser(prog="run.sh", description=__doc__)
    parser.add_argument("--tier", choices=("promise", "rest"), help="both, unless it is given")
    parser.add_argument("name", nargs="?", default="", help="a part of a file's name")
    args = parser.parse_args()
    if importlib.util.find_spec("pytest") is None:
        parser.error("pytest is missing: scripts/deps.sh python3-pytest")
    names = sorted(path.name.removesuffix("_test.py") for path in HERE.glob("*_test.py"))
    selected = [name for name in names if args.name in name]
    if args.tier:  # scripts/test.sh runs this file by itself, once it has built the old release.
        selected = [name for name in selected if name != "upgrade"]
    if not selected:
        parser.error(f"no test file has '{args.name}' in its name")
    results = stale_skips(names) if skips.are_strict() else []
    return summarize(results + run_tests(selected, TIERS[args.tier]))


if __name__ == "__main__":
    sys.exit(main())

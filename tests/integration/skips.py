"""Reads tests/skips.txt, the list of the tests that may be skipped."""
import fnmatch
import os

from fixtures.harness import ROOT


def are_strict():
    return os.environ.get("HOLDFAST_STRICT_SKIPS") == "1"


def entries():
    """Gives the pattern of each entry, and its reasons."""
    for line in (ROOT / "tests/skips.txt").read_text().splitlines():
        if line and not line.startswith("#"):
            pattern, reasons = line.split(": ", 1)
            yield pattern, reasons.split(" | ")


def allow(test, reason):
    return any(fnmatch.fnmatchcase(test, pattern) and any(each in reason for each in reasons)
               for pattern, reasons in entries())


def stale(tests):
    """Gives the patterns that match none of these tests. The entries for steps are not meant."""
    return [pattern for pattern, _ in entries()
            if "::" in pattern and not fnmatch.filter(tests, pattern)]

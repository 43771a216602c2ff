"""Adds some rules to pytest: a test has a time limit, its random numbers follow from a seed, its
servers keep their bound on memory, a skip may have to be on a list, and a run in which no test has
passed is a failure."""
import faulthandler
import os
import shlex
import signal
import sys

import pytest

from fixtures import chance, peaks, skips
from fixtures.harness import ROOT

LIMIT_SECONDS = float(os.environ.get("HOLDFAST_TEST_TIMEOUT", "0"))  # With 0 there is no limit.
CLEANUP_SECONDS = 60


@pytest.fixture(autouse=True)
def time_limit():
    def expire(*_):
        faulthandler.dump_traceback(sys.__stderr__)
        pytest.fail(f"no end within {LIMIT_SECONDS:g} s (HOLDFAST_TEST_TIMEOUT)")

    signal.signal(signal.SIGALRM, expire)
    # The timer repeats, because the cleanup of a test that hangs may hang too.
    signal.setitimer(signal.ITIMER_REAL, LIMIT_SECONDS, CLEANUP_SECONDS)
    yield
    signal.setitimer(signal.ITIMER_REAL, 0)


@pytest.fixture(autouse=True)
def seeded_chance(request):
    chance.begin(name_of(request.node))


def name_of(item):
    return f"{item.path.name}::{item.name}"


def pytest_addoption(parser):
    parser.addoption("--alone", choices=("yes", "no"), help="select tests by the mark `alone`")


def pytest_collection_modifyitems(config, items):
    if wanted := config.option.alone:
        items[:] = [item for item in items if ("alone" in item.keywords) == (wanted == "yes")]


def counts_of(config):
    """Gives the numbers of passed, failed and skipped tests, or None if this process tells none."""
    if hasattr(config, "workerinput") or config.option.collectonly or config.option.help:
        return None
    reports = config.pluginmanager.get_plugin("terminalreporter").stats
    return [sum(len(reports.get(kind, ())) for kind in kinds)
            for kinds in (["passed"], ["failed", "error"], ["skipped"])]


def pytest_sessionfinish(session):
    counts = counts_of(session.config)
    if counts and not counts[0] and session.exitstatus == pytest.ExitCode.OK:
        session.exitstatus = pytest.ExitCode.NO_TESTS_COLLECTED


def pytest_unconfigure(config):
    if counts := counts_of(config):  # All runners of this project end with this line.
        print("{} passed, {} failed, {} skipped".format(*counts))
    # A thread that a failed test left behind must not keep the process from ending.
    signal.signal(signal.SIGALRM, signal.SIG_DFL)
    signal.alarm(CLEANUP_SECONDS)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    excesses, peaks.excesses = peaks.excesses, []
    if report.passed and excesses and not peaks.is_excepted(name_of(item)):
        report.outcome = "failed"
        report.longrepr = f"{excesses[0]}\nIf SIZING allows that, say so in {peaks.EXCEPTIONS}."
    if report.failed and hasattr(report.longrepr, "addsection"):
        report.longrepr.addsection(
            "to repeat it with the same random numbers",
            f"HOLDFAST_TEST_SEED={chance.SEED} {sys.executable} -m pytest "
            + shlex.quote(f"{os.path.relpath(item.path, ROOT)}::{item.name}"))
    if report.skipped and skips.are_strict():
        reason = report.longrepr[2].removeprefix("Skipped: ")
        if not skips.allow(name_of(item), reason):
            report.outcome = "failed"
            report.longrepr = f"tests/skips.txt does not allow this skip: {reason}"

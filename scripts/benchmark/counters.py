"""The processor's own counts of instructions and cycles, which vary less than time does.

They come from `perf stat`. Most virtual machines have none.
"""
import shutil
import signal
import subprocess
import time
from collections.abc import Callable

EVENTS = ("instructions", "cycles")


def counts_in(report: str) -> list[float]:
    """One for each of EVENTS, or none. A processor with two kinds of cores has a line for each."""
    rows = [line.split(",") for line in report.splitlines() if line[:1].isdigit()]
    counts = [sum(float(row[0]) for row in rows if len(row) > 2 and event in row[2])
              for event in EVENTS]
    return counts if all(counts) else []


def perf_stat(*target: str) -> list[str]:
    return ["perf", "stat", "-x,", "-e", ",".join(EVENTS), *target]


def available() -> bool:
    return bool(shutil.which("perf") and counts_in(
        subprocess.run(perf_stat("true"), capture_output=True, text=True).stderr))


def counted(pid: int, work: Callable[[], object]) -> list[float]:
    """What a process used while `work` ran."""
    with subprocess.Popen(perf_stat("-p", str(pid)), stderr=subprocess.PIPE, text=True) as perf:
        try:
            time.sleep(0.3)  # perf does not say when it has begun
            work()
        finally:
            perf.send_signal(signal.SIGINT)
        return counts_in(perf.communicate()[1])

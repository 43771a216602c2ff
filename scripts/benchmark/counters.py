"""The processor's own counts of instructions and cycles, which vary less than time does.

They come from `perf stat`. Most virtual machines have none.
"""
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Sequence

EVENTS = ("instructions", "cycles")
SYSTEM_CALLS = ("raw_syscalls:sys_enter",)


def counts_in(report: str, events: Sequence[str]) -> list[float]:
    """One for each event, or none. A processor with two kinds of cores has a line for each."""
    rows = [line.split(",") for line in report.splitlines() if line[:1].isdigit()]
    counts = [sum(float(row[0]) for row in rows if len(row) > 2 and event in row[2])
              for event in events]
    return counts if all(counts) else []


def perf_stat(events: Sequence[str], *target: str) -> list[str]:
    return ["perf", "stat", "-x,", "-e", ",".join(events), *target]


def available(events: Sequence[str] = EVENTS) -> bool:
    return bool(shutil.which("perf") and counts_in(
        subprocess.run(perf_stat(events, "true"), capture_output=True, text=True).stderr, events))


def counted(pids: Sequence[int], work: Callable[[], object],
            events: Sequence[str] = EVENTS) -> list[float]:
    """What the processes used while `work` ran."""
    with subprocess.Popen(perf_stat(events, "-p", ",".join(map(str, pids))),
                          stderr=subprocess.PIPE, text=True) as perf:
        try:
            time.sleep(0.3)  # perf does not say when it has begun
            work()
        finally:
            perf.send_signal(signal.SIGINT)
        return counts_in(perf.communicate()[1], events)

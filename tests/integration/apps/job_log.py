"""Notes each run of a job in the file that HOLDFAST_JOB_LOG names, if it names one."""
import os
import pathlib
import time

HELD_AFTER = 80  # jobs; every application has more


def note(job):
    """Later jobs wait while FILE.hold exists, so that a test that is slow to kill the primary still
    does it while jobs are under way."""
    if "HOLDFAST_JOB_LOG" not in os.environ:
        return
    log = pathlib.Path(os.environ["HOLDFAST_JOB_LOG"])
    with log.open("a") as file:
        file.write(f"{job}\n")
    while log.with_suffix(".hold").exists() and len(log.read_text().split()) > HELD_AFTER:
        time.sleep(0.01)

"""Finds the child processes of a server, in /proc."""
import contextlib
import pathlib


def status_of(pid):
    """The fields of /proc/PID/status; empty if the process is gone."""
    with contextlib.suppress(OSError):
        lines = pathlib.Path(f"/proc/{pid}/status").read_text(errors="replace").splitlines()
        return {name: value.strip() for name, _, value in (line.partition(":") for line in lines)}
    return {}


def is_running(pid):
    return status_of(pid).get("State", "Z")[0] not in "ZX"


def children_of(parent):
    """Maps the name of each child to its pid."""
    pids = (int(path.name) for path in pathlib.Path("/proc").glob("[0-9]*"))
    everyone = {pid: status_of(pid) for pid in pids}
    return {status["Name"]: pid for pid, status in everyone.items()
            if status.get("PPid") == str(parent)}

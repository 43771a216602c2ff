"""Runs tests/programs/queue_load.cc, which produces and consumes numbered jobs."""
import dataclasses
import json
import subprocess
from typing import NamedTuple

from benchmark.servers import ROOT, Rival, fail

JOB_BYTES = 1000


def jobs_in(gigabytes: float) -> int:
    return round(gigabytes * 1e9 / JOB_BYTES)


class Done(NamedTuple):
    pushed: int
    push_s: float
    popped: int
    pop_s: float
    first_popped: int


@dataclasses.dataclass
class Queue:
    """A key with jobs. `head` and `tail` are the numbers of the next job to pop, and to push."""
    kind: str  # list, stream, hash or zset
    key: str = "jobs"
    head: int = 0
    tail: int = 0

    def start(self, action: str, server: Rival, **numbers: int) -> subprocess.Popen[str]:
        if self.kind == "stream" and self.tail == 0:
            server.cli("XGROUP", "CREATE", self.key, "workers", "0", "MKSTREAM")
        numbers = {"bytes": JOB_BYTES, "first": self.tail, **numbers}
        return subprocess.Popen(
            [str(ROOT / "build/tests/queue_load"), action, str(server.port), self.kind, self.key,
             *(f"{name}={number}" for name, number in numbers.items())],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def result(self, load: subprocess.Popen[str], server: Rival) -> Done:
        """Waits for a load. Closing its input ends the action `work`."""
        out, error = load.communicate()
        if load.returncode != 0:
            fail(f"the log of {server.name} ends with:\n{server.tail()}\n"
                 f"The load on its {self.kind} failed: {error}")
        return Done(**json.loads(out))

    def finish(self, load: subprocess.Popen[str], server: Rival) -> Done:
        """Waits for a load, which must have gone on exactly where the last one ended."""
        done = self.result(load, server)
        if done.popped and done.first_popped != self.head:
            fail(f"the {self.kind} at {server.name} began with job {done.first_popped}, "
                 f"not {self.head}")
        self.head += done.popped
        self.tail += done.pushed
        return done

    def run(self, action: str, server: Rival, **numbers: int) -> Done:
        done = self.finish(self.start(action, server, **numbers), server)
        if action == "pop" and self.head != self.tail:
            fail(f"the {self.kind} at {server.name} ended before job {self.head}, not {self.tail}")
        return done

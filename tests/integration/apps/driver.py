"""Keeps applications at work, and counts what becomes of their jobs.

An application finds its server in REDIS_URL, or asks the ports in HOLDFAST_SENTINELS, and leaves
every other setting alone. Its first program adds a job for each number on standard input. A job
takes HOLDFAST_JOB_SECONDS. All its programs append lines to the file HOLDFAST_EVENTS, so that no
count depends on the store under test:

  added JOB          the library has accepted the job
  refused JOB WHY    the library has raised an error instead
  ran JOB[PART]      a worker has done the job, or the part of it that a letter names
  unheard JOB        the job's result is stored, but the message that says so has not come
  error WHY          the library has reported an error that belongs to no job
  wrong JOB WHAT     the job has seen wrong data
"""
import collections
import contextlib
import importlib.util
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time

from fixtures import node_packages
from fixtures.harness import Failed, Skipped, check, check_equal

PROGRAMS = pathlib.Path(__file__).resolve().parent / "steady"
APPLICATIONS = {
    "sidekiq": [["ruby", "with_sidekiq.rb"], ["sidekiq", "-r", "./with_sidekiq.rb"]],
    "celery": [[sys.executable, "with_celery.py"],
               [sys.executable, "-m", "celery", "-A", "with_celery", "worker", "--concurrency=2"]],
    "rq": [[sys.executable, "with_rq.py"], ["rq", "worker"]],
    "django": [[sys.executable, "with_django.py"]],
    **{name: [["node", node_packages.NODE_DIRECTORY / "steady.mjs", name]]
       for name in ("bullmq", "bee-queue", "bottleneck", "socket.io")},
}
UNDER_WAY = 3  # so many jobs of each application are unfinished at any time


def need_packages():
    for there, package in ((shutil.which("sidekiq"), "ruby-sidekiq"),
                           (importlib.util.find_spec("celery"), "python3-celery"),
                           (importlib.util.find_spec("rq"), "python3-rq"),
                           (importlib.util.find_spec("django_redis"), "python3-django-redis")):
        if not there:
            raise Skipped(f"{package} is missing: run scripts/deps.sh")
    if missing := node_packages.install():
        raise Skipped(missing)


class Application:
    """The processes of one application, and the fate of its jobs, which are numbered from 0."""

    def __init__(self, name, port, db, job_seconds, sentinels=()):
        self.name, self.db = name, db
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-application-"))
        self.events = open(self.directory / "events", "a+")
        self.output = open(self.directory / "output", "a+", errors="replace")
        self.env = os.environ | {"REDIS_URL": f"redis://127.0.0.1:{port}/{db}",
                                 "RQ_REDIS_URL": f"redis://127.0.0.1:{port}/{db}",
                                 "HOLDFAST_SENTINELS": " ".join(map(str, sentinels)),
                                 "HOLDFAST_EVENTS": self.events.name,
                                 "HOLDFAST_JOB_SECONDS": str(job_seconds)}
        self.given, self.newest_done, self.unread = 0, -1, ""
        self.unfinished = {}  # when each job was given
        self.added, self.unheard, self.runs, self.errors = set(), set(), collections.Counter(), []
        self.at_risk, self.excused = False, set()
        self.processes = [self.start(command) for command in APPLICATIONS[name]]

    def start(self, command):
        return subprocess.Popen(command, cwd=PROGRAMS, env=self.env, stdin=subprocess.PIPE,
                                stdout=self.output, stderr=self.output, bufsize=0,
                                process_group=0)

    @staticmethod
    def end(process):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)  # Workers have children.
        process.communicate()

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        for process in self.processes:
            self.end(process)
        if kind is not None:
            self.output.seek(0)
            print(f"-- {self.name}: {self.given} jobs, unfinished {list(self.unfinished)[:10]}, "
                  f"errors {self.errors[-3:]}\n{self.output.read()[-600:]}")
        self.events.close()
        self.output.close()
        shutil.rmtree(self.directory)

    def give(self, count):
        jobs = range(self.given, self.given + count)
        self.given += count
        self.unfinished |= dict.fromkeys(jobs, time.monotonic())
        if self.at_risk:
            self.excused.update(jobs)
        with contextlib.suppress(BrokenPipeError):  # read_events() notices that the program ended
            self.processes[0].stdin.write(b"".join(b"%d\n" % job for job in jobs))

    def read_events(self):
        *lines, self.unread = (self.unread + self.events.read()).split("\n")
        for line in lines:
            kind, job, *_ = line.split()
            if kind == "added":
                self.added.add(int(job))
            elif kind == "unheard":
                self.unheard.add(int(job))
            elif kind == "ran":
                self.runs[job] += 1
                if job.isdigit():
                    self.unfinished.pop(int(job), None)
                    self.newest_done = max(self.newest_done, int(job))
            else:
                self.errors.append(line)
                if kind == "refused":  # An idle connection may be found dead long after a kill.
                    self.excused.add(int(job))
                check(kind != "wrong", f"{self.name}: {line}")
        for n, process in enumerate(self.processes):
            if process.poll() is not None:
                # RQ's worker ends when it loses a connection, and expects to be started again.
                check(self.at_risk, f"{self.name}: {process.args} ended with {process.returncode}")
                self.errors.append(f"ended {process.args}")
                self.end(process)
                self.processes[n] = self.start(process.args)

    def top_up(self):
        """A job that may be lost gives up its place after a second."""
        self.read_events()
        for job, since in list(self.unfinished.items()):
            if job in self.excused and time.monotonic() > since + 1:
                del self.unfinished[job]
        self.give(UNDER_WAY - len(self.unfinished))

    def put_at_risk(self):
        """Excuses the jobs from now on, those under way, and those that have only just run, of
        which the server may not know yet."""
        self.at_risk = True
        self.excused.update(range(min(self.unfinished, default=self.given) - UNDER_WAY, self.given))

    def lost(self):
        return sorted(job for job in self.added if str(job) not in self.runs)

    def doubled(self):
        return sorted({int(job.rstrip("ab")) for job, runs in self.runs.items() if runs > 1})

    def check_jobs(self):
        check_equal([job for job in range(self.given) if str(job) not in self.runs
                     and job not in self.excused], [], f"{self.name}: lost jobs")
        check_equal([job for job in self.doubled() if job not in self.excused], [],
                    f"{self.name}: jobs that ran twice")


def drive(applications, what, is_done, step=Application.top_up, seconds=60):
    """Takes that step with all applications until the condition holds for each."""
    deadline = time.monotonic() + seconds
    while waiting := [each.name for each in applications if not is_done(each)]:
        if time.monotonic() > deadline:
            raise Failed(f"{what}: not within {seconds} s: {waiting}")
        time.sleep(0.005)
        for each in applications:
            step(each)


def do_new_jobs(applications, what):
    first = {each: each.given for each in applications}
    drive(applications, what, lambda each: each.newest_done >= first[each])


def finish(applications):
    drive(applications, "the last jobs", lambda each: each.unfinished.keys() <= each.excused,
          Application.read_events)

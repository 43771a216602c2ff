"""Real applications, unmodified, on the default settings: job queues with their workers, sessions
of web applications, locks, and what programs do with their client libraries.

HOLDFAST_ROUNDS: how often each job queue also runs at a group's gateway.port while the primary is
killed (0).
"""
import collections
import concurrent.futures
import importlib.util
import os
import shutil

import redis

from harness import ROOT, Server, Skipped, check, check_equal, main, run, wait_for
from node_packages import node
from replication_test import Group

APPLICATIONS = ROOT / "tests/integration/apps"


def need(there, package):
    if not there:
        raise Skipped(f"{package} is missing: run scripts/deps.sh")


def application(name, interpreter="/usr/bin/python3"):
    with Server() as server:
        out = run(interpreter, name, server.port, cwd=APPLICATIONS)
        check_equal(out.strip().splitlines()[-1], f"{name}: ok")
        for db in (0, 1):
            check_equal(redis.Redis(port=server.port, db=db).dbsize(), 0, f"keys left in {db}")


def through_a_failover(name, interpreter, jobs, kill_after):
    """Kills the primary once so many jobs have begun. Each job notes its runs in a file (see
    apps/job_log.py), so that the count does not depend on the store under test."""
    with Group(gateway_ports=True) as group, concurrent.futures.ThreadPoolExecutor() as pool:
        log, hold = group.directory / "jobs", group.directory / "jobs.hold"
        log.touch()
        hold.touch()
        port = group.gateways[group.primary() % 3 + 1]
        out = pool.submit(run, interpreter, name, port, cwd=APPLICATIONS, timeout=300,
                          env=os.environ | {"HOLDFAST_JOB_LOG": str(log)})
        wait_for("jobs", lambda: out.done() or len(log.read_text().split()) >= kill_after, 120)
        primary = group.primary()
        check(group.gateways[primary] != port, "the primary changed before it was killed")
        group.kill(primary)
        begun = len(log.read_text().split())
        hold.unlink()
        check_equal(out.result().strip().splitlines()[-1], f"{name}: ok")
        check(kill_after <= begun < jobs, f"the kill came after {begun} of {jobs} jobs")
        runs = collections.Counter(log.read_text().split())
        check_equal([job for job, count in runs.items() if count > 1], [], "jobs that ran twice")
        check_equal(len(runs), jobs, "jobs that ran")
        print(f"        {name}: {jobs} jobs ran once each; the primary was killed after {begun}")


def job_queue(name, jobs, interpreter="/usr/bin/python3"):
    """`jobs`: how many additions the application has its workers do."""
    application(name, interpreter)
    for turn in range(int(os.environ.get("HOLDFAST_ROUNDS", "0"))):
        through_a_failover(name, interpreter, jobs, kill_after=5 + 20 * (turn % 4))


def test_bullmq_over_ioredis():
    node("bullmq.mjs", "ioredis")


def test_bullmq_over_node_redis():
    node("bullmq.mjs", "redis")


def test_express_sessions():
    node("sessions.mjs")


def test_redlock():
    node("redlock.mjs")


def test_ioredis():
    node("ioredis_more.mjs")


def test_node_redis_cache():
    node("node_redis_cache.mjs")


def test_python_redis():
    application("python_redis_app.py")


def test_rq():
    need(importlib.util.find_spec("rq"), "python3-rq")
    job_queue("rq_app.py", jobs=106)


def test_celery():
    need(importlib.util.find_spec("celery"), "python3-celery")
    job_queue("celery_app.py", jobs=204)


def test_sidekiq():
    need(shutil.which("sidekiq"), "ruby-sidekiq")
    job_queue("sidekiq_app.rb", jobs=201, interpreter="ruby")


if __name__ == "__main__":
    main(globals())

"""Adds jobs for `celery -A with_celery worker`, and waits for their results."""
import concurrent.futures
import sys

import celery

import events

app = celery.Celery("with_celery", broker=events.URL, backend=events.URL)
work = app.task(events.work)


def call(job):
    """Without a timeout, get() would wait for ever for a message that a failover has dropped."""
    result = work.delay(job)
    try:
        if result.get(timeout=5) != job:
            events.note("wrong", job, result.result)
    except celery.exceptions.TimeoutError:
        if result.ready():
            events.note("unheard", job)


if __name__ == "__main__":
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        for line in sys.stdin:
            pool.submit(events.attempt, call, int(line))

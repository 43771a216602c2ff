"""Adds jobs for `celery -A with_celery worker`, and waits for their results."""
import concurrent.futures
import logging
import os
import sys

import celery

import events

SENTINELS = ";".join(f"sentinel://127.0.0.1:{port}/{events.URL.rpartition('/')[2]}"
                     for port in os.environ["HOLDFAST_SENTINELS"].split())
app = celery.Celery("with_celery", broker=SENTINELS or events.URL, backend=SENTINELS or events.URL)
if SENTINELS:
    app.conf.broker_transport_options = {"master_name": "mymaster"}
    app.conf.result_backend_transport_options = {"master_name": "mymaster"}
work = app.task(events.work)


def note_closing(record):
    if "Connection to broker lost" in record.getMessage():
        events.note("error", "closed")
    return True


logging.getLogger("celery.worker.consumer.consumer").addFilter(note_closing)


def call(job):
    """Without a timeout, get() would wait for ever for a job that a worker has dropped."""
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

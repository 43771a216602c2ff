"""Python's side of what ../driver.py expects of an application."""
import os
import sys
import time

URL = os.environ["REDIS_URL"]


def note(*words):
    with open(os.environ["HOLDFAST_EVENTS"], "a") as file:
        file.write(" ".join(map(str, words)) + "\n")


def take_time():
    time.sleep(float(os.environ["HOLDFAST_JOB_SECONDS"]))


def work(job):
    take_time()
    note("ran", job)
    return job


def attempt(add, job):
    try:
        add(job)
        note("added", job)
    except Exception as error:  # The driver decides whether an error is in order.
        note("refused", job, repr(error))


def add_each(add):
    for line in sys.stdin:
        attempt(add, int(line))

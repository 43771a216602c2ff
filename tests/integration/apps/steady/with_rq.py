"""Adds jobs for `rq worker`."""
import redis
import rq

import events

queue = rq.Queue(connection=redis.from_url(events.URL))
events.add_each(lambda job: queue.enqueue(events.work, job))

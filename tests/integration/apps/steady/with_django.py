"""Django's cache. A job calls set_many, counts, and reads what it and the job before it wrote."""
from django.conf import settings
from django.core.cache import cache

import events

settings.configure(
    CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": events.URL}})
earlier = {}


def use_cache(job):
    global earlier
    pages = {f"{name}:{job}": [name, job] for name in ("head", "body", "foot")}
    cache.set_many(pages | {f"runs:{job}": 0})
    events.take_time()
    runs = cache.incr(f"runs:{job}")
    found = cache.get_many(earlier | pages)
    if found != earlier | pages:
        events.note("wrong", job, found)
    gone, earlier = earlier, pages
    cache.delete_many(gone)
    for _ in range(runs):
        events.note("ran", job)


events.add_each(use_cache)

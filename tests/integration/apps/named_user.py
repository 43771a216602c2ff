"""redis-py logs in as the user "app", which may touch only keys and channels "app:*", and otherwise
keeps its defaults. Usage: named_user.py PORT. Fails by an exception."""
import sys

import redis

URL = f"redis://app:secret@127.0.0.1:{sys.argv[1]}"
KEYS = [b"app:a", b"app:b", b"app:c"]


def use(r):
    assert r.acl_whoami() in ("app", b"app")
    assert r.mset({key: key for key in KEYS}) and r.mget(KEYS) == KEYS
    try:
        r.get("other")
        raise AssertionError("the user may not read this key")
    except redis.exceptions.NoPermissionError:
        pass
    r.hset("app:hash", "f", "v")
    assert r.hgetall("app:hash") == {b"f": b"v"}
    assert r.pipeline().set("app:n", 1).incr("app:n").execute() == [True, 2]
    r.rpush("app:list", "job")
    assert list(r.blpop("app:list", 10)) == [b"app:list", b"job"]
    with r.pubsub() as listener:
        listener.subscribe("app:news")
        assert listener.get_message(timeout=30)["type"] == "subscribe"
        r.publish("app:news", "hello")
        assert listener.get_message(timeout=30)["data"] == b"hello"


use(redis.Redis.from_url(URL))
if redis.VERSION[0] >= 5:  # the first version that speaks RESP3
    use(redis.Redis.from_url(URL, protocol=3))
print(f"redis-py {redis.__version__}: ok")

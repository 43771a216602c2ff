"""What `make soak` sends: a seeded mix of cache, sessions, documents, queues and messages.

Each command comes with the replies that are right. Entries of the cache, sessions and documents may
be evicted, so they are either absent or as last written. Queues are used all the time, and must be
exact.
"""
import array
import collections
import random
from collections.abc import Callable
from typing import NamedTuple

from benchmark.servers import encoded

OK, NIL, ZERO, ONE = b"+OK\r\n", b"$-1\r\n", b":0\r\n", b":1\r\n"
CHANNEL = b"news"
INDEX = "FT.CREATE documents ON JSON PREFIX 1 doc: SCHEMA $.owner AS owner TAG $.text AS text TEXT"
SIZES = (300, 400, 520, 680, 880, 1500, 2600, 6000)  # of the cache's values, in one period each
QUEUES, DOCUMENTS = 20, 2000
MOST_JOBS = 300


class Command(NamedTuple):
    request: bytes
    replies: tuple[bytes, ...] = ()  # with different first lines; empty: any number
    without_json: bytes = b""        # what a Redis without modules gets instead


def bulk(value: bytes) -> bytes:
    return b"$%d\r\n%s\r\n" % (len(value), value)


class Mix:
    def __init__(self, seed: int, limit: int) -> None:
        self.random = random.Random(seed)
        self.limit = limit
        self.noise = self.random.randbytes(1 << 20)
        self.written = 0                # bytes of new entries of the cache
        self.sizes = array.array("H")   # of each entry that there ever was
        self.periods = self.random.sample(SIZES, len(SIZES))
        # These survive among newer entries of other sizes, and so keep their memory in use.
        self.favourites: collections.deque[int] = collections.deque(maxlen=limit // 40_000)
        self.sessions: list[bytes | None] = [None] * (limit // 20_000)
        self.documents: list[bytes | None] = [None] * DOCUMENTS
        self.queues: list[collections.deque[bytes]] = [collections.deque() for _ in range(QUEUES)]
        self.jobs = 0
        self.events = 0
        self.messages: list[bytes] = []  # that subscribers are yet to get
        kinds: dict[Callable[[], list[Command]], int] = {
            self.cache_write: 45, self.cache_read: 20, self.favourite_read: 15, self.session: 8,
            self.document: 3, self.job: 6, self.event: 1, self.message: 2}
        self.kinds = [kind for kind, share in kinds.items() for _ in range(share)]

    def batch(self, new_bytes: int, only_writes: bool = False) -> list[Command]:
        commands, end = [], self.written + new_bytes
        while self.written < end:
            commands += self.cache_write() if only_writes else self.random.choice(self.kinds)()
        return commands

    def writes(self, count: int) -> list[Command]:
        """Those of queues and the stream show in later replies if they run twice, or never."""
        kinds = self.random.choices((self.cache_write, self.job, self.event), k=count)
        return [command for kind in kinds for command in kind()]

    def value(self, number: int, size: int) -> bytes:
        at = number * 7919 % (len(self.noise) - size)
        return self.noise[at:at + size]

    def cache_write(self) -> list[Command]:
        number = len(self.sizes)
        usual = self.periods[self.written // self.limit % len(SIZES)]
        size = usual + self.random.randrange(usual // 8)
        self.sizes.append(size)
        self.written += size
        if number % 50 == 0:
            self.favourites.append(number)
        expiry = (b"EX", b"86400") if number % 2 else ()
        request = encoded(b"SET", b"cache:%d" % number, self.value(number, size), *expiry)
        return [Command(request, (OK,))]

    def get(self, number: int) -> list[Command]:
        value = bulk(self.value(number, self.sizes[number]))
        return [Command(encoded(b"GET", b"cache:%d" % number), (value, NIL))]

    def cache_read(self) -> list[Command]:
        age = int(self.random.expovariate(4000 / self.limit))
        return self.get(len(self.sizes) - 1 - age) if age < len(self.sizes) else []

    def favourite_read(self) -> list[Command]:
        self.favourites.rotate()
        return self.get(self.favourites[0]) if self.favourites else []

    def session(self) -> list[Command]:
        number = self.random.randrange(len(self.sessions))
        key, old = b"session:%d" % number, self.sessions[number]
        cart = self.value(self.written, self.random.randrange(20, 400))
        self.sessions[number] = cart
        return [Command(encoded(b"HGET", key, b"cart"), (NIL, bulk(old)) if old else (NIL,)),
                Command(encoded(b"HSET", key, b"user", b"%d" % number, b"cart", cart)),
                Command(encoded(b"EXPIRE", key, b"3600"), (ONE, ZERO))]

    def document(self) -> list[Command]:
        number = self.random.randrange(DOCUMENTS)
        key, old = b"doc:%d" % number, self.documents[number]
        words = b" ".join(b"w%d" % self.random.randrange(5000) for _ in range(20))
        text = self.documents[number] = b'{"owner":"u%d","text":"%s"}' % (number % 100, words)
        replies = (NIL, bulk(old)) if old else (NIL,)
        return [Command(encoded(b"JSON.GET", key), replies, encoded(b"GET", key)),
                Command(encoded(b"JSON.SET", key, b"$", text), (OK,), encoded(b"SET", key, text))]

    def job(self) -> list[Command]:
        self.jobs += 1
        key, queue = b"queue:%d" % (self.jobs % QUEUES), self.queues[self.jobs % QUEUES]
        if self.random.randrange(MOST_JOBS) < len(queue):
            return [Command(encoded(b"LPOP", key), (bulk(queue.popleft()),))]
        queue.append(self.value(self.jobs, 1000))
        return [Command(encoded(b"RPUSH", key, queue[-1]), (b":%d\r\n" % len(queue),))]

    def event(self) -> list[Command]:
        self.events += 1
        name = b"%d-0" % self.events
        return [Command(encoded(b"XADD", b"events", b"MAXLEN", b"~", b"5000", name, b"what",
                                self.value(self.events, 200)), (bulk(name),))]

    def message(self, size: int = 200) -> list[Command]:
        text = self.value(self.random.randrange(1 << 20), size)
        self.messages.append(encoded(b"message", CHANNEL, text))
        return [Command(encoded(b"PUBLISH", CHANNEL, text))]

"""Geo commands. Redis does not define which of two members at one place COUNT keeps, so such
members are in a key of their own, which is searched without COUNT."""
import re

from fixtures.reference import redis_since

UNORDERED = set()
KEYS = ["g0", "g1", "g2"]
SETUP = [["SET", "s0", "no sorted set"],
         ["ZADD", "odd", "-1", "a", "1e18", "b", "0", "c", "inf", "d", "4503599627370496", "e"],
         ["ZADD", "twins", "44.5", "a", "44.25", "b", "44.25", "c", "160.125", "d"],
         ["GEOADD", "twins", *(x for i in range(10) for x in (str(12 + i % 3), "37", f"p{i}"))]]
EDGES = [["180", "85.05112878"], ["-180", "-85.05112878"], ["0", "0"], ["200", "100"], ["x", "1"],
         ["1", "86"], ["nan", "1"], ["1e3", "inf"], ["179.999", "0"], ["-179.999", "1"]]
UNITS = ["m", "km", "ft", "mi", "KM", "M"]


def key(rng):
    return rng.choice(KEYS if rng.random() < 0.95 else ["absent", "s0", "odd"])


def member(rng):
    return rng.choice(["p%d" % rng.randrange(60), "p%d" % rng.randrange(10), "a", "b", "d", ""])


def point(rng):
    if rng.random() < 0.05:
        return rng.choice(EDGES)
    if rng.random() < 0.7:
        return ["%.6f" % rng.uniform(10, 16), "%.6f" % rng.uniform(36, 39)]
    return ["%.6f" % rng.uniform(-180, 180), "%.6f" % rng.uniform(-85, 85)]


def point_and_member(rng):
    place = point(rng)
    return place + [f"p{EDGES.index(place)}" if place in EDGES else member(rng)]


def unit(rng):
    return rng.choice(UNITS if rng.random() < 0.97 else ["x", ""])


def size(rng):
    return rng.choice(["0", "1", "100", "200.5", "1000", "5000", "20000", "50000", "1e9",
                       "-1" if rng.random() < 0.2 else "10",
                       "x" if rng.random() < 0.2 else "300"])


def center(rng):
    if rng.random() < 0.03:
        return []
    return ["FROMMEMBER", member(rng)] if rng.random() < 0.4 else ["FROMLONLAT"] + point(rng)


def shape(rng):
    if rng.random() < 0.03:
        return []
    if rng.random() < 0.5:
        return ["BYRADIUS", size(rng), unit(rng)]
    return ["BYBOX", size(rng), size(rng), unit(rng)]


def options(rng, words):
    out = []
    if rng.random() < 0.4:
        out += [["COUNT", rng.choice(["1", "2", "5", "100", "0", "-1",
                                      "x" if rng.random() < 0.2 else "3"])]]
        if rng.random() < 0.3:
            out[0].append("ANY")
    elif rng.random() < 0.03:
        out += [["ANY"]]
    if rng.random() < 0.6:
        out += [[rng.choice(["ASC", "DESC", "asc"])]]
    out += [[w] for w in words if rng.random() < 0.3]
    if rng.random() < 0.02:
        out += [["NOPE"]]
    rng.shuffle(out)
    return [x for group in out for x in group]


WITH = ["WITHDIST", "WITHHASH", "WITHCOORD"]


def stores(rng):
    if rng.random() < 0.8:
        return []
    return rng.choice([["STORE", "d0"], ["STORE", "g2"], ["STOREDIST", "d0"]])


def geosearch(rng):
    parts = [center(rng), shape(rng), options(rng, WITH)]
    rng.shuffle(parts)
    return ["GEOSEARCH", key(rng)] + [x for p in parts for x in p]


CHOICES = [
    (20, lambda r: ["GEOADD", r.choice(KEYS)]
     + r.choice([[], [], [], ["NX"], ["XX"], ["CH"], ["NX", "XX"], ["xx", "CH"]])
     + [x for _ in range(r.choice([1, 1, 3, 10])) for x in point_and_member(r)]),
    (6, lambda r: ["GEODIST", key(r), member(r),
                   member(r)] + r.choice([[], [unit(r)], ["km", "x"] if r.random() < .1 else []])),
    (5, lambda r: ["GEOHASH", key(r)] + [member(r) for _ in range(r.choice([0, 1, 3]))]),
    (5, lambda r: ["GEOPOS", key(r)] + [member(r) for _ in range(r.choice([0, 1, 3]))]),
    (30, geosearch),
    (2, lambda r: ["GEOSEARCH", "twins"] + center(r) + shape(r) + [r.choice(["ASC", "DESC"])]),
    (2, lambda r: ["GEOSEARCHSTORE", "g2", key(r)] + center(r) + shape(r) + options(r, [])),
    (2, lambda r: ["GEOSEARCHSTORE", "d0", key(r)] + center(r) + shape(r)
     + options(r, ["STOREDIST"] if r.random() < .9 else WITH)),
    (10, lambda r: ["GEORADIUS", key(r)] + point(r) + [size(r),
                                                       unit(r)] + options(r, WITH) + stores(r)),
    (5, lambda r: ["GEORADIUS_RO",
                   key(r)] + point(r) + [size(r), unit(r)] + options(r, WITH) + stores(r)[:1]),
    (10, lambda r: ["GEORADIUSBYMEMBER", key(r), member(r), size(r),
                    unit(r)] + options(r, WITH) + stores(r)),
    (5, lambda r: ["GEORADIUSBYMEMBER_RO", key(r), member(r), size(r), unit(r)] + options(r, WITH)),
    (4, lambda r: ["ZREM", key(r)] + [member(r) for _ in range(2)]),
    (1, lambda r: ["ZRANGE", r.choice(["g2", "d0"]), "0", "-1"]),
    (1, lambda r: ["ZRANGE", r.choice(KEYS), "0", "-1", "WITHSCORES"]),
    (1, lambda r: [r.choice(["GEOADD", "GEODIST", "GEOSEARCH", "GEOHASH", "GEOSEARCHSTORE"]),
                   "g0"]),
    (1, lambda r: ["DEL", r.choice(KEYS)] if r.random() < 0.2 else ["ZCARD", key(r)]),
]
WEIGHTS = [w for w, _ in CHOICES]
MAKERS = [m for _, m in CHOICES]


def commands(rng):
    return rng.choices(MAKERS, WEIGHTS)[0](rng)


def with_17_decimals(reply):
    """Redis 8.0 gives coordinates in their shortest form, Redis 7 with 17 decimals. Distances have
    four decimals in both."""
    def widened(found):
        text = (b"%.17f" % float(found[2])).rstrip(b"0").rstrip(b".")
        return b"," + text if found[1] == b"," else b"$%d\r\n%s" % (len(text), text)
    return re.sub(rb"(,|\$\d+\r\n)(-?\d+\.\d{5,}(?:e-\d+)?)(?=\r)", widened, reply)


def SKIP(command, wanted, got):
    """With COUNT, members of equal distance come in any order (docs/COMPATIBILITY.md)."""
    if redis_since(8, 0):
        wanted, got = with_17_decimals(wanted), with_17_decimals(got)
    if "COUNT" in command:
        return sorted(wanted.split(b"\r\n")) == sorted(got.split(b"\r\n"))
    return wanted == got

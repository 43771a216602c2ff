"""The rows of section commands, and the data that they work on.

A row is one command, or several with semicolons between them, which leave the data about as they
found it. Rows are separated by commas. In a word,

    #       is a random number below KEYS, another one each time
    $       is the number of the client
    @       is a value of 64 bytes; @1024 is one of that many
    ~       is a space
    A+B*50  is the words A and B, 50 times, with a % in them counting from 0
"""
import random
import re
from collections.abc import Iterator

KEYS = 10_000  # of each small kind, and the elements of each value that is called big
FAR = "4000000000"  # in seconds since 1970
ONE_SHA = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"  # of "return 1"
LIBRARY = ("#!lua name=rows\nredis.register_function{function_name='get', flags={'no-writes'}, "
           "callback=function(keys) return redis.call('GET', keys[1]) end}")
# What DUMP gives for the string "v".
DUMPED = b"\x00\x01v\x0a\x00\x91\x08\xce\xb2\x19\x38\x8a\xce"

ROWS = {
    "connection": "PING, ECHO @, TIME, SELECT 0, CLIENT ID, PUBLISH channel @, SPUBLISH channel @, "
                  "MULTI; SET str:# @; INCR num:#; HSET hash:# f1 @; EXEC, WATCH str:#; UNWATCH",
    "strings":
        "GET str:#, GET absent:#, GET str1k:#, GET str64k, MGET str:#*10, MGET str:#*100, "
        "SET str:# @, SET str1k:# @1024, SET str64k @65536, SET ttl:# @ EX 9999, SET str:# @ NX, "
        "SET str:# @ GET, SET str:# @ IFEQ x, SETNX str:# @, SETEX ttl:# 9999 @, "
        "PSETEX ttl:# 9999000 @, GETSET str:# @, GETEX ttl:# EX 9999, MSET str:#+@*10, "
        "MSETNX str:#+@*10, MSETEX 10 ttl:#+@*10 EX 9999, SET t$ @; GETDEL t$, STRLEN str:#, "
        "GETRANGE str1k:# 100 199, SUBSTR str:# 0 9, SETRANGE str1k:# 100 @, "
        "SET t$ @; APPEND t$ @; APPEND t$ @, INCR num:#, DECR num:#, INCRBY num:# 5, "
        "DECRBY num:# 5, INCRBYFLOAT real:# 0.5, INCREX num:#, LCS text1 text2, DIGEST str1k:#, "
        "SET t$ v; DELEX t$ IFEQ v, SET t$ v; DELIFEQ t$ v, GET str10k, SET str10k @10240",
    "keys":
        "EXISTS str:#, TYPE str:#, TOUCH str:#, TTL ttl:#, PTTL ttl:#, EXPIRETIME ttl:#, "
        f"PEXPIRETIME ttl:#, EXPIRE ttl:# 9999, PEXPIRE ttl:# 9999000, EXPIREAT ttl:# {FAR}, "
        f"PEXPIREAT ttl:# {FAR}000, SET t$ @ EX 99; PERSIST t$, SET t$ @; DEL t$, "
        "SET t$ @; UNLINK t$, SET t$ @; RENAME t$ u$, SET t$ @; DEL u$; RENAMENX t$ u$, "
        "COPY zset1k t$; RENAME t$ u$; DEL u$, COPY str:# t$ REPLACE, COPY hash:# t$ REPLACE, "
        "COPY set1k t$ REPLACE, SET t$ @; MOVE t$ 1, DUMP str:#, DUMP hash:#, DUMP zset1k, "
        "RESTORE t$ 0 DUMPED REPLACE, OBJECT ENCODING hash:#, OBJECT IDLETIME str:#, "
        "OBJECT REFCOUNT str:#, MEMORY USAGE hash:#, DBSIZE, RANDOMKEY, SCAN #, SCAN # COUNT 100, "
        "SCAN # MATCH str:* COUNT 100, SCAN # TYPE hash COUNT 100, KEYS str:00000000001*, "
        "SORT numbers1k, SORT numbers1k LIMIT 0 10, SORT_RO list100 ALPHA, "
        "SORT ints100 BY nosort GET weight:*, SORT ints100 BY weight:* STORE t$",
    "bitmaps":
        "GETBIT bits 99999, SETBIT bits 99999 1; SETBIT bits 99999 0, BITCOUNT str1k:#, "
        "BITCOUNT bits, BITPOS str1k:# 1, BITPOS zeros 1, BITOP AND t$ str1k:# str1k:#, "
        "BITOP XOR t$ bits zeros, BITFIELD bits INCRBY u8 99999 1, BITFIELD bits GET+u8+9%99*10, "
        "BITFIELD bits INCRBY+u16+9%99+1*10, BITFIELD_RO bits GET i32 99999, "
        "BITFIELD bits8m INCRBY u8 60000000 1",
    "HyperLogLog":
        "PFADD dense e#, PFADD dense e#*20, PFADD sparse:# e1, DEL t$; PFADD t$ e#*20, "
        "PFCOUNT dense, PFCOUNT sparse:#, PFCOUNT dense dense2, DEL t$; PFADD t$ e#; PFCOUNT t$, "
        "PFMERGE merged dense dense2, DEL t$; PFMERGE t$ sparse:# sparse:#",
    "hashes":
        "HGET hash:# f5, HGET bighash m#, HMGET hash:# f%*5, HMGET hash50 f%*50, "
        "HMGET bighash m#*10, HSET hash:# f5 @, HSET bighash m# @, HSET hash50 f%+v%*50, "
        "DEL t$; HSET t$ f%+@*10, DEL t$; HSET t$ f%+@1024*5, HMSET hash:# f%+@*5, "
        "HSETNX hash:# f5 @, HEXISTS hash:# f5, HEXISTS bighash m#, HLEN hash:#, "
        "HSTRLEN hash:# f5, HSET hash:# x @; HDEL hash:# x, HSET bighash x$ @; HDEL bighash x$, "
        "HINCRBY hash:# n 1, HINCRBY bighash n# 1, HINCRBYFLOAT hash:# r 0.5, HGETALL hash:#, "
        "HGETALL hash50, HGETALL hash1k, HKEYS hash50, HKEYS hash1k, HVALS hash50, HVALS hash1k, "
        "HRANDFIELD hash:#, HRANDFIELD bighash 10 WITHVALUES, HSCAN hash50 0, "
        "HSCAN bighash # COUNT 100, HSET hash:# x @; HGETDEL hash:# FIELDS 1 x",
    "hashes whose fields expire":
        "HEXPIRE due:# 9999 FIELDS 1 f1, HEXPIRE due50 9999 FIELDS 50 f%*50, "
        f"HPEXPIRE bigdue 9999000 FIELDS 1 m#, HEXPIREAT due:# {FAR} FIELDS 5 f%*5, "
        f"HPEXPIREAT due50 {FAR}000 FIELDS 50 f%*50, HTTL due:# FIELDS 1 f1, "
        "HTTL due50 FIELDS 50 f%*50, HPTTL bigdue FIELDS 1 m#, HEXPIRETIME due:# FIELDS 5 f%*5, "
        "HPEXPIRETIME bigdue FIELDS 10 m#*10, HGETEX due:# EX 9999 FIELDS 1 f1, "
        "HGETEX due50 EX 9999 FIELDS 50 f%*50, HSETEX due:# EX 9999 FIELDS 1 f1 v, "
        "HSETEX due50 EX 9999 FIELDS 50 f%+v%*50, HGET due:# f1, HGETALL due50, "
        "HPERSIST due50 FIELDS 5 f%*5; HEXPIRE due50 9999 FIELDS 5 f%*5",
    "lists":
        "LPUSH list:# @; LPOP list:#, LPUSH biglist @; RPOP biglist, RPUSH biglist @*10; "
        "LPOP biglist 10, DEL t$; RPUSH t$ @*100, LPUSHX list100 v; RPUSHX list100 v; "
        "LTRIM list100 1 -2, RPUSH biglist @; BLPOP biglist 1, LPUSH biglist @; BRPOP biglist 1, "
        "RPUSH biglist @; LMPOP 1 biglist LEFT, RPUSH biglist @; BLMPOP 1 1 biglist LEFT, "
        "LMOVE biglist biglist LEFT RIGHT, BLMOVE biglist biglist LEFT RIGHT 1, "
        "RPOPLPUSH biglist biglist, BRPOPLPUSH biglist biglist 1, LLEN list:#, LINDEX list100 50, "
        "LINDEX biglist 5000, LSET list100 50 v50, LSET biglist 5000 @, LRANGE list:# 0 -1, "
        "LRANGE list100 0 -1, LRANGE numbers1k 0 -1, LRANGE biglist 0 299, LPOS list100 v70, "
        "LPOS list1k v900, LPOS numbers1k 900, LINSERT list100 BEFORE v70 x; LREM list100 1 x, "
        "LINSERT list1k BEFORE v900 x; LREM list1k 1 x, "
        "DEL t$; RPUSH t$ v%*100; LSET t$ 50 @10000",
    "sets":
        "SADD set:# v5, SADD ints:# 5, SADD bigset m#, SADD bigset x$; SREM bigset x$, "
        "SADD set100 x$; SREM set100 x$, SADD ints100 -1; SREM ints100 -1, DEL t$; SADD t$ v%*10, "
        "DEL t$; SADD t$ v%*200, SISMEMBER set:# v5, SISMEMBER ints100 50, SISMEMBER set100 v70, "
        "SISMEMBER bigset m#, SMISMEMBER set100 v%*10, SMISMEMBER bigset m#*10, SCARD set:#, "
        "SMEMBERS set:#, SMEMBERS ints100, SMEMBERS set100, SMEMBERS set1k, SRANDMEMBER set100, "
        "SRANDMEMBER bigset 10, SADD bigpool m#; SPOP bigpool, "
        "SMOVE set100 set10 v99; SMOVE set10 set100 v99, SSCAN set100 0, SSCAN bigset # COUNT 100, "
        "SINTER set10 set100, SINTER ints100 ints:#, SINTER set1k other1k, "
        "SINTERCARD 2 set1k other1k, SINTERSTORE t$ set100 set1k, SUNION set10 set100, "
        "SUNION ints100 ints:#, SUNION set1k other1k, SUNIONSTORE t$ set10 set100, "
        "SUNIONSTORE t$ set1k other1k, SDIFF set10 set100, SDIFF set100 set10, "
        "SDIFF set1k other1k, SDIFFSTORE t$ set100 set10, SDIFFSTORE t$ set1k other1k",
    "sorted sets":
        "ZADD zset:# # v5, ZADD bigzset # m#, ZINCRBY zset:# 1.5 v5, ZINCRBY bigzset 1 m#, "
        "DEL t$; ZADD t$ %+v%*10, DEL t$; ZADD t$ %+v%*200, ZADD zset100 50 x$; ZREM zset100 x$, "
        "ZADD bigzset # x$; ZREM bigzset x$, ZSCORE zset:# v5, ZSCORE bigzset m#, "
        "ZMSCORE zset100 v%*10, ZRANK zset100 v70, ZRANK bigzset m#, ZREVRANK bigzset m#, "
        "ZCARD zset:#, ZCOUNT zset100 20 70, ZCOUNT bigzset 100 #, ZLEXCOUNT lex100 [v2 [v7, "
        "ZRANGE zset:# 0 -1, ZRANGE zset100 0 -1, ZRANGE zset100 0 -1 WITHSCORES, "
        "ZRANGE zset1k 0 -1 WITHSCORES, ZREVRANGE bigzset 0 9 WITHSCORES, "
        "ZRANGEBYSCORE zset100 20 70 WITHSCORES, ZRANGEBYSCORE bigzset # +inf LIMIT 0 10, "
        "ZREVRANGEBYSCORE bigzset # 0 LIMIT 0 10, ZRANGEBYLEX lex100 [v2 [v7, "
        "ZREVRANGEBYLEX lex100 [v7 [v2, ZRANGESTORE t$ zset100 0 49, ZRANGESTORE t$ zset1k 0 -1, "
        "ZADD zset100 -1 x; ZREMRANGEBYRANK zset100 0 0, "
        "ZADD zset1k -1+x%*10; ZREMRANGEBYSCORE zset1k -inf (0, "
        "ZADD lex100 0 a; ZREMRANGEBYLEX lex100 - [a, ZADD zset1k -1 x; ZPOPMIN zset1k, "
        "ZADD zset100 999 x; ZPOPMAX zset100, ZADD zset1k -1 x; BZPOPMIN zset1k 1, "
        "ZADD zset1k 9999 x; BZPOPMAX zset1k 1, ZADD zset1k -1 x; ZMPOP 1 zset1k MIN, "
        "ZADD zset1k -1 x; BZMPOP 1 1 zset1k MIN, ZRANDMEMBER zset100, ZRANDMEMBER bigzset 10, "
        "ZSCAN zset100 0, ZSCAN bigzset # COUNT 100, ZUNION 2 zset100 zset:#, "
        "ZUNION 2 zset300 zset1k WITHSCORES, ZUNIONSTORE t$ 2 zset100 zset:#, "
        "ZUNIONSTORE t$ 2 zset300 zset100, ZINTER 2 zset100 zset300, "
        "ZINTERSTORE t$ 2 zset300 zset1k, ZINTERCARD 2 zset300 zset1k, ZDIFF 2 zset100 zset:#, "
        "ZDIFFSTORE t$ 2 zset1k zset300, ZUNIONSTORE t$ 2 ids1 ids2",
    "places":
        "GEOADD places 10.5 50.5 m#, GEOPOS map m#, GEOPOS map m#*10, GEOHASH map m#, "
        "GEODIST map m# m#, GEOSEARCH map FROMLONLAT 10.5 50.5 BYRADIUS 5 km, "
        "GEOSEARCH map FROMMEMBER m# BYBOX 10 10 km ASC WITHCOORD WITHDIST, "
        "GEOSEARCHSTORE t$ map FROMLONLAT 10.5 50.5 BYRADIUS 5 km, "
        "GEORADIUS map 10.5 50.5 5 km ASC COUNT 10, GEORADIUS_RO map 10.5 50.5 5 km WITHDIST, "
        "GEORADIUSBYMEMBER map m# 2 km, GEORADIUSBYMEMBER_RO map m# 2 km",
    "streams":
        "XADD log MAXLEN ^ 1000 * f @, XADD log MAXLEN ^ 1000 * f%+v%*10, "
        "XADD log * f @; XTRIM log MAXLEN 1000, XLEN bigstream, XRANGE bigstream 5000 + COUNT 10, "
        "XRANGE bigstream - + COUNT 100, XREVRANGE bigstream + - COUNT 10, "
        "XREAD COUNT 10 STREAMS bigstream 5000, "
        "XADD log MAXLEN ^ 1000 * f @; XREADGROUP GROUP g c COUNT 1 NOACK STREAMS log >, "
        "XREADGROUP GROUP g c COUNT 10 STREAMS bigstream 5000, "
        "XGROUP SETID bigstream h 5000; XREADGROUP GROUP h c COUNT 1 STREAMS bigstream >; "
        "XACK bigstream h 5001, XPENDING bigstream g, XPENDING bigstream g 5000 + 10, "
        "XCLAIM bigstream g c 0 5000, XAUTOCLAIM bigstream g c 0 5000 COUNT 10, "
        "XNACK bigstream g FAIL IDS 1 7000; XCLAIM bigstream g c 0 7000, "
        "DEL t$; XADD t$ 1 f @; XDEL t$ 1, DEL t$; XADD t$ 1 f @; XDELEX t$ IDS 1 1, "
        "DEL t$; XADD t$ 1 f @; XGROUP CREATE t$ g 0; XREADGROUP GROUP g c STREAMS t$ >; "
        "XACKDEL t$ g IDS 1 1; XGROUP DESTROY t$ g, "
        "XGROUP CREATECONSUMER log g d; XGROUP DELCONSUMER log g d, XSETID bigstream 99999, "
        "XCFGSET log IDMP-MAXSIZE 9, XINFO STREAM bigstream, XINFO GROUPS bigstream, "
        "XINFO CONSUMERS bigstream g",
    "scripts":
        f"EVALSHA {ONE_SHA} 0, EVALSHA_RO {ONE_SHA} 1 str:#, "
        "EVAL return~redis.call('SET',KEYS[1],ARGV[1]) 1 str:# @, "
        "EVAL_RO return~redis.call('HGETALL',KEYS[1]) 1 hash:#, "
        "EVAL for~i=1,20~do~redis.call('INCR',KEYS[1])~end 1 num:#, "
        "EVAL return~cjson.encode(cjson.decode(ARGV[1])) 0 {\"a\":[1,2.5,\"x\"],\"b\":true}, "
        "FCALL get 1 str:#, FCALL_RO get 1 str:#",
}


def all_rows() -> list[str]:
    return [row for rows in ROWS.values() for row in rows.split(", ")]


def words_of(row: str) -> list[str]:
    """The row as tests/programs/load.cc takes it."""
    words = []
    for word in row.replace("; ", " ; ").split():
        if repeated := re.fullmatch(r"(.+)\*(\d+)", word):
            words += [part.replace("%", str(i)) for i in range(int(repeated[2]))
                      for part in repeated[1].split("+")]
        else:
            words.append(word)
    return [word_of(word) for word in words]


def word_of(word: str) -> str:
    if word.startswith("@"):
        return "x" * int(word[1:] or 64)
    if word == "DUMPED":
        return "__hex__" + DUMPED.hex()
    word = word.replace("#", "__rand_int__").replace("$", "__client__").replace("~", " ")
    return "~" if word == "^" else word


def commands_of(row: str) -> list[list[str]]:
    return [command.split() for command in row.split("; ")]


def spread(*parts: str, count: int, first: int = 0) -> list[str]:
    return [part.format(i) for i in range(first, first + count) for part in parts]


def data() -> Iterator[list[str | bytes]]:
    """The commands that make all data."""
    chance = random.Random(1)
    value = "x" * 64
    for number in (f"{i:012}" for i in range(KEYS)):
        yield ["MSET", f"str:{number}", value, f"str1k:{number}", value * 16]
        yield ["SET", f"ttl:{number}", value, "EX", "9999"]
        yield ["HSET", f"hash:{number}", *spread("f{}", value, count=10)]
        yield ["HSETEX", f"due:{number}", "EX", "9999", "FIELDS", "5", *spread("f{}", "v", count=5)]
        yield ["RPUSH", f"list:{number}", *spread("v{}", count=10)]
        yield ["SADD", f"set:{number}", *spread("v{}", count=10)]
        yield ["SADD", f"ints:{number}", *spread("{}", count=10)]
        yield ["ZADD", f"zset:{number}", *spread("{}", "v{}", count=10)]
        yield ["PFADD", f"sparse:{number}", *spread("e{}", count=20)]
        yield ["HSET", "bighash", f"m{number}", value]
        yield ["HSETEX", "bigdue", "EX", "9999", "FIELDS", "1", f"m{number}", value]
        yield ["RPUSH", "biglist", value]
        yield ["SADD", "bigset", f"m{number}"]
        yield ["SADD", "bigpool", f"p{number}"]
        yield ["ZADD", "bigzset", str(chance.uniform(0, KEYS)), f"m{number}"]
        yield ["GEOADD", "map", str(chance.uniform(10, 11)), str(chance.uniform(50, 51)),
               f"m{number}"]
        yield ["XADD", "bigstream", str(int(number) + 1), "f", value]
    yield ["SET", "str64k", value * 1024]
    yield ["SET", "str10k", value * 160]
    yield ["SETRANGE", "bits8m", str(8 << 20), "x"]
    yield ["SET", "bits", chance.randbytes(1 << 20)]
    yield ["SETBIT", "zeros", str((8 << 20) - 1), "1"]
    yield ["MSET", "text1", chance.randbytes(50).hex(), "text2", chance.randbytes(50).hex()]
    yield ["MSET", *spread("weight:{}", "{}.5", count=100)]
    yield ["PFADD", "dense", *spread("e{:012}", count=KEYS)]
    yield ["PFADD", "dense2", *spread("f{}", count=KEYS)]
    yield ["HSET", "hash50", *spread("f{}", "v{}", count=50)]
    yield ["HSET", "hash1k", *spread("f{}", "v{}", count=1000)]
    yield ["HSETEX", "due50", "EX", "9999", "FIELDS", "50", *spread("f{}", "v{}", count=50)]
    yield ["RPUSH", "list100", *spread("v{}", count=100)]
    yield ["RPUSH", "list1k", *spread("v{}", count=1000)]
    yield ["RPUSH", "numbers1k", *map(str, chance.sample(range(1000), 1000))]
    yield ["SADD", "ints100", *spread("{}", count=100)]
    for name, count in ("10", 10), ("100", 100), ("300", 300), ("1k", 1000):
        yield ["SADD", f"set{name}", *spread("v{}", count=count)]
        yield ["ZADD", f"zset{name}", *spread("{}.25", "v{}", count=count)]
    yield ["SADD", "other1k", *spread("v{}", count=1000, first=500)]
    yield ["ZADD", "lex100", *spread("0", "v{}", count=100)]
    for name in "ids1", "ids2":
        for _ in range(150):
            yield ["ZADD", name, str(chance.random()), chance.randbytes(18).hex()]
    yield ["XGROUP", "CREATE", "log", "g", "0", "MKSTREAM"]
    yield ["XGROUP", "CREATE", "bigstream", "g", "0"]
    yield ["XGROUP", "CREATE", "bigstream", "h", "0"]
    yield ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "bigstream", ">"]
    yield ["SCRIPT", "LOAD", "return 1"]
    yield ["FUNCTION", "LOAD", LIBRARY]

// The cases of command_cost_test.cc: for each kind of data, how it is made and what is called.
//
// Cases are separated by commas. A case is one call, or several with semicolons between them, of
// which the last is measured. In a call, # is the number of the element in the middle, a final @ is
// that element, % is what DUMP gives for a short string, and ~ is a space within a word. A last
// word CURSOR is the cursor that the call before has returned.
#pragma once

#include <string_view>

namespace holdfast::command_cost_test {

struct Data {
  std::string_view name;
  // A script makes the data. It gets the number of elements as n, and element i as e(i).
  std::string_view script;
  // The longest turn of these does not grow with the data.
  std::string_view flat = {};
  // These take or return the data, or walk through it in Redis too.
  std::string_view linear = {};
  // These grow where Redis's do not, and LIMITS says so.
  std::string_view listed = {};
  // Its record is one piece however large it is, and is decoded in one turn. LIMITS says so.
  bool is_whole = false;
};

// These are called on each value that has the key `big`.
inline constexpr Data kAnyValue = {
    .name = "any value",
    .script = {},
    .flat =
        "EXISTS big, TYPE big, TOUCH big, WATCH big, UNLINK big, DEL big, SET big v, "
        "EXPIRE big 99, PEXPIRE big 99000, EXPIREAT big 4000000000, PEXPIREAT big 4000000000000, "
        "PEXPIRE big 1; EXISTS big, EXPIRE big 99; PERSIST big, TTL big, PTTL big, EXPIRETIME big, "
        "PEXPIRETIME big, OBJECT ENCODING big, OBJECT IDLETIME big, OBJECT REFCOUNT big, "
        "MEMORY USAGE big, AWAIT LOOK big *, SET other v; RENAME other big, "
        "RESTORE big 0 % REPLACE, RESTORE-ASKING big 0 % REPLACE",
    .listed =
        "RENAME big other, RENAMENX big other, MOVE big 1, COPY big other, DUMP big, "
        "MIGRATE 127.0.0.1 6380 big 1 9000 COPY"};

inline constexpr Data kData[] = {
    {.name = "string",
     .script = "for i = 1, n do call('APPEND', 'big', e(i)) end",
     .flat = "STRLEN big, GETRANGE big 500 510, SUBSTR big 500 510, GETBIT big 999, "
             "SETBIT big 999 1, BITCOUNT big 500 510, BITPOS big 1, BITFIELD big INCRBY u8 800 1, "
             "BITFIELD_RO big GET u8 800, SETRANGE big 500 v, APPEND big v, SETNX big v, "
             "SETEX big 99 v, PSETEX big 99000 v, MSET big v, MSETNX big v, MSETEX 1 big v EX 99, "
             "DELEX big, DELEX big IFEQ v, DELIFEQ big v, SET big v IFEQ w",
     .linear =
         "GET big, MGET big, GETEX big EX 99, GETDEL big, GETSET big v, SET big v GET, DIGEST big, "
         "BITCOUNT big, BITOP NOT other big, SET other v; LCS big other LEN",
     .is_whole = true},
    {.name = "string in parts",
     .script = "call('SETRANGE', 's', 3000 * n, 'v') call('SETBIT', 's', 0, 1)",
     .flat = "GETBIT s 999, APPEND s v"},
    {.name = "list",
     .script = "for i = 1, n do call('RPUSH', 'big', e(i)) end",
     .flat = "LLEN big, LPUSH big v, RPUSH big v, LPUSHX big v, RPUSHX big v, LPOP big, "
             "RPOP big 3, BLPOP big 1, BRPOP big 1, LMPOP 1 big LEFT, BLMPOP 1 1 big RIGHT, "
             "LMOVE big big LEFT RIGHT, BLMOVE big other LEFT RIGHT 1, RPOPLPUSH big other, "
             "BRPOPLPUSH big big 1, LINDEX big -2, LSET big -2 v, LRANGE big -3 -1, "
             "LTRIM big 2 -3, LPOS big v MAXLEN 5, RPUSH big v; LREM big -1 v, "
             "LPUSH big v; LINSERT big AFTER v w, MULTI; LPOP big; EXEC, "
             "MULTI; ATOMIC; LPOP big; EXEC, EVAL return~redis.call('RPOP',KEYS[1]) 1 big",
     .linear = "LINDEX big #, LSET big # v, LRANGE big 0 -1, LTRIM big 0 1, LPOS big @, "
               "LREM big 0 @, LINSERT big BEFORE @ v, SORT big ALPHA LIMIT 0 1, "
               "SORT_RO big ALPHA LIMIT 0 1"},
    {.name = "hash",
     .script = "for i = 1, n do call('HSET', 'big', i, e(i)) end",
     .flat = "HLEN big, HGET big #, HMGET big # v, HEXISTS big #, HSTRLEN big #, HSET big # v, "
             "HSETNX big f v, HMSET big f v, HDEL big #, HINCRBY big f 1, HINCRBYFLOAT big f 1.5, "
             "HRANDFIELD big, HRANDFIELD big 3, HRANDFIELD big -3, HSCAN big 0, "
             "HEXPIRE big 99 FIELDS 1 #, MULTI; ATOMIC; HDEL big #; EXEC",
     .linear = "HGETALL big, HKEYS big, HVALS big"},
    {.name = "hash whose fields expire",
     .script = "for i = 1, n do call('HSETEX', 'big', 'EX', 1e6 + i, 'FIELDS', 1, i, e(i)) end",
     .flat = "HLEN big, HGET big #, HSET big # v, HDEL big #, HRANDFIELD big, HSCAN big 0, "
             "HEXPIRE big 99 FIELDS 1 #, HPEXPIRE big 99000 FIELDS 1 #, "
             "HEXPIREAT big 4000000000 FIELDS 1 #, HPEXPIREAT big 4000000000000 FIELDS 1 #, "
             "HPERSIST big FIELDS 1 1, HTTL big FIELDS 1 1, HPTTL big FIELDS 1 1, "
             "HEXPIRETIME big FIELDS 1 1, HPEXPIRETIME big FIELDS 1 1, HGETDEL big FIELDS 1 #, "
             "HGETEX big EX 99 FIELDS 1 #, HSETEX big EX 99 FIELDS 1 # v"},
    {.name = "set",
     .script = "for i = 1, n do call('SADD', 'big', e(i)) end",
     .flat = "SCARD big, SADD big v, SREM big @, SISMEMBER big @, SMISMEMBER big @ v, SPOP big, "
             "SPOP big 3, SRANDMEMBER big, SRANDMEMBER big 3, SRANDMEMBER big -3, SSCAN big 0, "
             "SMOVE big other @, SADD other @; SINTER big other, "
             "SADD other @; SINTERSTORE other big other, SINTERCARD 2 big big LIMIT 3, "
             "SADD other v; SDIFF other big, SADD other v; SDIFFSTORE other other big, "
             "MULTI; ATOMIC; SREM big @; EXEC",
     .linear = "SMEMBERS big, SUNION big other, SUNIONSTORE other big, SDIFF big other"},
    {.name = "sorted set",
     .script = "for i = 1, n do call('ZADD', 'big', i, e(i)) end",
     .flat = "ZCARD big, ZADD big # v, ZINCRBY big 99 @, ZREM big @, ZSCORE big @, "
             "ZMSCORE big @ v, ZRANK big @, ZREVRANK big @, ZCOUNT big 2 #, ZLEXCOUNT big - [@, "
             "ZRANGE big # #, ZRANGE big -inf +inf BYSCORE LIMIT 0 3, ZREVRANGE big # #, "
             "ZRANGEBYSCORE big # +inf LIMIT 0 3, ZREVRANGEBYSCORE big # 0 LIMIT 0 3, "
             "ZRANGEBYLEX big [@ + LIMIT 0 3, ZREVRANGEBYLEX big [@ - LIMIT 0 3, "
             "ZRANGESTORE other big # #, ZREMRANGEBYRANK big # #, ZREMRANGEBYSCORE big # #, "
             "ZREMRANGEBYLEX big [@ [@, ZPOPMIN big, ZPOPMAX big 3, BZPOPMIN big 1, "
             "BZPOPMAX big 1, ZMPOP 1 big MIN, BZMPOP 1 1 big MAX, ZRANDMEMBER big, "
             "ZRANDMEMBER big 3, ZRANDMEMBER big -3, ZSCAN big 0, "
             "ZADD other 1 @; ZINTER 2 big other, ZADD other 1 @; ZINTERSTORE other 2 big other, "
             "ZINTERCARD 2 big big LIMIT 3, ZADD other 1 v; ZDIFF 2 other big, "
             "ZADD other 1 v; ZDIFFSTORE other 2 other big, MULTI; ATOMIC; ZREM big @; EXEC",
     .linear = "ZRANGE big 0 -1, ZUNION 1 big, ZUNIONSTORE other 1 big, ZREMRANGEBYRANK big 1 -1"},
    {.name = "places",
     .script = "for i = 1, n do call('GEOADD', 'big', i / 50, 0, e(i)) end",
     .flat = "GEOADD big 1 1 v, GEOPOS big @, GEOHASH big @, GEODIST big @ @, "
             "GEORADIUS big 1 0 3 km, GEORADIUS_RO big 1 0 3 km, GEORADIUSBYMEMBER big @ 1 km, "
             "GEORADIUSBYMEMBER_RO big @ 1 km, GEOSEARCH big FROMLONLAT 1 0 BYBOX 5 5 km, "
             "GEOSEARCH big FROMLONLAT 1 0 BYRADIUS 9000 km COUNT 3 ANY, "
             "GEOSEARCHSTORE other big FROMMEMBER @ BYRADIUS 1 km"},
    {.name = "stream",
     .script = "for i = 1, n do call('XADD', 'big', i, 'f', e(i)) end "
               "call('XGROUP', 'CREATE', 'big', 'g', 0) "
               "call('XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', n - 50, 'STREAMS', 'big', '>')",
     .flat = "XLEN big, XADD big * f v, XADD big MINID 3 * f v, XADD big IDMP p i * f v, "
             "XRANGE big # + COUNT 3, XREVRANGE big # - COUNT 3, XREAD COUNT 3 STREAMS big #, "
             "XREAD STREAMS big +, XREADGROUP GROUP g d COUNT 3 STREAMS big >, "
             "XREADGROUP GROUP g c COUNT 3 STREAMS big #, XACK big g #, XDEL big #, "
             "XDELEX big DELREF IDS 1 #, XACKDEL big g ACKED IDS 1 #, XNACK big g FAIL IDS 1 #, "
             "XCLAIM big g d 0 #, XAUTOCLAIM big g d 0 # COUNT 3, XPENDING big g, "
             "XPENDING big g # + 3, XPENDING big g # + 3 c, "
             "XCLAIM big g d 0 #; XPENDING big g - + 3 d, "
             "XCLAIM big g d 0 #; XREADGROUP GROUP g d STREAMS big 0, "
             "XCLAIM big g d 0 #; XGROUP DELCONSUMER big g d, XTRIM big MINID 3, "
             "XSETID big 99999, XCFGSET big IDMP-MAXSIZE 9, XIDMPRECORD big p i #-0, "
             "XGROUP CREATE big h #, XGROUP SETID big g #, XGROUP CREATECONSUMER big g d, "
             "XINFO STREAM big, XINFO STREAM big FULL, XINFO GROUPS big, XINFO CONSUMERS big g, "
             "MULTI; ATOMIC; XACK big g #; EXEC, MULTI; ATOMIC; XADD big * f v; EXEC",
     .linear = "XRANGE big - +, XTRIM big MAXLEN 1, XGROUP DESTROY big g, "
               "XGROUP DELCONSUMER big g c, XPENDING big g IDLE 9999999 - + 3",
     .listed = "XREADGROUP GROUP g d COUNT 1 CLAIM 9999999 STREAMS big >"},
    {.name = "document",
     .script = "call('JSON.SET', 'big', '$', '{\"n\":1,\"s\":\"v\",\"t\":true,\"a\":[1,2],"
               "\"list\":[],\"map\":{}}') for i = 1, n do "
               "call('JSON.ARRAPPEND', 'big', '$.list', cjson.encode(e(i))) "
               "call('JSON.SET', 'big', '$.map.k' .. i, cjson.encode(e(i))) end",
     .flat = "JSON.GET big $.map.k#, JSON.GET big $.list[#], JSON.MGET big $.n, "
             "JSON.SET big $.map.k# 1, JSON.SET big $.map.new 1, JSON.MSET big $.n 2, "
             "JSON.MERGE big $.map {\"new\":1}, JSON.DEL big $.map.k#, JSON.FORGET big $.n, "
             "JSON.CLEAR big $.a, JSON.TYPE big $.map, JSON.TOGGLE big $.t, "
             "JSON.NUMINCRBY big $.n 1, JSON.NUMMULTBY big $.n 2, JSON.STRLEN big $.s, "
             "JSON.STRAPPEND big $.s \"v\", JSON.OBJLEN big $.map, JSON.OBJKEYS big $, "
             "JSON.ARRLEN big $.list, JSON.ARRAPPEND big $.list 1, JSON.ARRPOP big $.list, "
             "JSON.ARRINDEX big $.list 2 0 3, MULTI; ATOMIC; JSON.SET big $.n 2; EXEC",
     .linear = "JSON.GET big, JSON.ARRINSERT big $.list 0 1, JSON.ARRTRIM big $.list 0 1",
     .is_whole = true},
    {.name = "Bloom filter",
     .script = "call('BF.RESERVE', 'big', 0.01, 80 * n) "
               "for i = 1, n do call('BF.ADD', 'big', e(i)) end",
     .flat = "BF.ADD big v, BF.MADD big v w, BF.INSERT big ITEMS v, BF.EXISTS big @, "
             "BF.MEXISTS big @ v, BF.CARD big, BF.INFO big, MULTI; ATOMIC; BF.ADD big v; EXEC",
     .is_whole = true},
    {.name = "many keys",
     .script = "for i = 1, n do call('HSET', 'k' .. i, 'n', i, 'e', e(i)) end",
     .flat = "DBSIZE, RANDOMKEY, SCAN 0, SWAPDB 0 1, FLUSHDB ASYNC, FLUSHALL ASYNC, INFO, LOLWUT, "
             "MEMORY STATS, INCR n, DECR n, INCRBY n 2, DECRBY n 2, INCRBYFLOAT n 1.5, INCREX n, "
             "PFADD h v, PFADD h v; PFCOUNT h, PFADD h v; PFMERGE i h, "
             "PFADD h v; PFDEBUG ENCODING h, BF.RESERVE b 0.01 99, "
             "CONFIG SET maxmemory-policy allkeys-lfu; OBJECT FREQ k#, "
             "EVAL_RO return~1 1 k#, "
             "SCRIPT LOAD return~1; EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 k#, "
             "SCRIPT LOAD return~1; EVALSHA_RO e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 k#, "
             "FCALL one 1 k#, FCALL_RO one 1 k#, FEED CREATE f MATCH k*, FEED LIST, "
             "FEED CREATE f MATCH k*; FEED DROP f",
     .linear = "KEYS k1, WHY k1, FT.CREATE i SCHEMA n NUMERIC, FT._CREATEIFNX i SCHEMA n NUMERIC"},
    {.name = "index",
     .script = "for i = 1, n do call('HSET', 'k' .. i, 'n', i, 't', 'w' .. i, 'e', e(i)) end "
               "call('FT.CREATE', 'i', 'SCHEMA', 'n', 'NUMERIC', 't', 'TAG')",
     .flat = "FT._LIST, FT.INFO i, HSET k# t v, DEL k#, FT.SEARCH i @t:{w#}, "
             "FT.SEARCH i @n:[#~#], FT.AGGREGATE i @t:{w#}, FT.ALIASADD a# i, "
             "FT.ALIASUPDATE a i, FT.ALIASADD a i; FT.ALIASDEL a, "
             "FT._ALIASADDIFNX a# i, FT.ALIASADD a i; FT._ALIASDELIFX a, "
             "FT.AGGREGATE i * LOAD 1 n WITHCURSOR COUNT 2; FT.CURSOR READ i CURSOR, "
             "FT.AGGREGATE i * LOAD 1 n WITHCURSOR COUNT 2; FT.CURSOR DEL i CURSOR",
     .linear = "FT.DROPINDEX i, FT._DROPINDEXIFX i, FT.ALTER i SCHEMA ADD f# TAG, FT.TAGVALS i t, "
               "FT._ALTERIFNX i SCHEMA ADD f# TAG"},
};

// A value that is large by the limits of these tests is renamed without being copied.
inline constexpr Data kLargeValue = {
    .name = "large value",
    .script = {},
    .flat =
        "RENAME big other, RENAMENX big other, COPY big other; RENAME big other, "
        "MULTI; ATOMIC; RENAME big other; EXEC, "
        "EVAL return~redis.call('RENAME',KEYS[1],KEYS[2]) 2 big other"};

}  // namespace holdfast::command_cost_test

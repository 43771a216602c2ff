// Sorted set commands: the family's rows. What they do is in zsets_*.cc.
#include "resp/commands/zsets.h"

#include "resp/commands/families.h"

namespace holdfast {
namespace {

constexpr CommandSpec kCommands[] = {
    kZsetRows.row(
        "bzmpop", -5, kWrite | kBlocking | kMovableKeys,
        {KeySpec::counted(kKeyRW | kKeyAccess | kKeyDelete, 2)}, bzmpop_command, "7.0.0",
        "O(K) + O(M*log(N)) where K is the number of provided keys, N being the number of elements "
        "in "
        "the sorted set, and M being the number of elements popped.",
        "Remove and return members with scores in a sorted set or block until one is available",
        "timeout:double numkeys key [key ...] <MIN | MAX> [COUNT count]"),
    kZsetRows.row("bzpopmax", -3, kWrite | kBlocking | kFast,
                  {KeySpec::range(kKeyRW | kKeyAccess | kKeyDelete, 1, -2)}, bzpopmax_command,
                  "5.0.0", "O(log(N)) with N being the number of elements in the sorted set.",
                  "Remove and return the member with the highest score from one or more sorted "
                  "sets, or block "
                  "until one is available",
                  "key [key ...] timeout:double"),
    kZsetRows.row(
        "bzpopmin", -3, kWrite | kBlocking | kFast,
        {KeySpec::range(kKeyRW | kKeyAccess | kKeyDelete, 1, -2)}, bzpopmin_command, "5.0.0",
        "O(log(N)) with N being the number of elements in the sorted set.",
        "Remove and return the member with the lowest score from one or more sorted sets, or block "
        "until one is available",
        "key [key ...] timeout:double"),
    kZsetRows.row(
        "zadd", -4, kWrite | kDenyOom | kFast, {KeySpec::range(kKeyRW | kKeyUpdate, 1, 1)},
        zadd_command, "1.2.0",
        "O(log(N)) for each item added, where N is the number of elements in the sorted set.",
        "Add one or more members to a sorted set, or update its score if it already exists",
        "key [NX | XX] [GT | LT] [CH] [INCR] score:double member [score:double member ...]"),
    kZsetRows.row("zcard", 2, kReadonly | kFast, {KeySpec::range(kKeyRO, 1, 1)}, zcard_command,
                  "1.2.0", "O(1)", "Get the number of members in a sorted set", "key"),
    kZsetRows.row("zcount", 4, kReadonly | kFast, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)},
                  zcount_command, "2.0.0",
                  "O(log(N)) with N being the number of elements in the sorted set.",
                  "Count the members in a sorted set with scores within the given values",
                  "key min:double max:double"),
    kZsetRows.row("zdiff", -3, kReadonly | kMovableKeys, {KeySpec::counted(kKeyRO | kKeyAccess, 1)},
                  zdiff_command, "6.2.0",
                  "O(L + (N-K)log(N)) worst case where L is the total number of elements in all "
                  "the sets, N is "
                  "the size of the first set, and K is the size of the result set.",
                  "Subtract multiple sorted sets", "numkeys key [key ...] [WITHSCORES]"),
    kZsetRows.row(
        "zdiffstore", -4, kWrite | kDenyOom | kMovableKeys,
        {KeySpec::range(kKeyOW | kKeyUpdate, 1, 1), KeySpec::counted(kKeyRO | kKeyAccess, 2)},
        zdiffstore_command, "6.2.0",
        "O(L + (N-K)log(N)) worst case where L is the total number of elements in all the sets, N "
        "is "
        "the size of the first set, and K is the size of the result set.",
        "Subtract multiple sorted sets and store the resulting sorted set in a new key",
        "destination numkeys key [key ...]"),
    kZsetRows.row("zincrby", 4, kWrite | kDenyOom | kFast,
                  {KeySpec::range(kKeyRW | kKeyAccess | kKeyUpdate, 1, 1)}, zincrby_command,
                  "1.2.0", "O(log(N)) where N is the number of elements in the sorted set.",
                  "Increment the score of a member in a sorted set", "key increment member"),
    kZsetRows.row(
        "zinter", -3, kReadonly | kMovableKeys, {KeySpec::counted(kKeyRO | kKeyAccess, 1)},
        zinter_command, "6.2.0",
        "O(N*K)+O(M*log(M)) worst case with N being the smallest input sorted set, K being the "
        "number "
        "of input sorted sets and M being the number of elements in the resulting sorted set.",
        "Intersect multiple sorted sets",
        "numkeys key [key ...] [WEIGHTS weight:integer [weight:integer ...]] [AGGREGATE <SUM | MIN "
        "| "
        "MAX | COUNT>] [WITHSCORES]"),
    kZsetRows.row(
        "zintercard", -3, kReadonly | kMovableKeys, {KeySpec::counted(kKeyRO | kKeyAccess, 1)},
        zintercard_command, "7.0.0",
        "O(N*K) worst case with N being the smallest input sorted set, K being the number of input "
        "sorted sets.",
        "Intersect multiple sorted sets and return the cardinality of the result",
        "numkeys key [key ...] [LIMIT limit:integer]"),
    kZsetRows.row(
        "zinterstore", -4, kWrite | kDenyOom | kMovableKeys,
        {KeySpec::range(kKeyOW | kKeyUpdate, 1, 1), KeySpec::counted(kKeyRO | kKeyAccess, 2)},
        zinterstore_command, "2.0.0",
        "O(N*K)+O(M*log(M)) worst case with N being the smallest input sorted set, K being the "
        "number "
        "of input sorted sets and M being the number of elements in the resulting sorted set.",
        "Intersect multiple sorted sets and store the resulting sorted set in a new key",
        "destination numkeys key [key ...] [WEIGHTS weight:integer [weight:integer ...]] "
        "[AGGREGATE "
        "<SUM | MIN | MAX | COUNT>]"),
    kZsetRows.row(
        "zlexcount", 4, kReadonly | kFast, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)},
        zlexcount_command, "2.8.9",
        "O(log(N)) with N being the number of elements in the sorted set.",
        "Count the number of members in a sorted set between a given lexicographical range",
        "key min max"),
    kZsetRows.row("zmpop", -4, kWrite | kMovableKeys,
                  {KeySpec::counted(kKeyRW | kKeyAccess | kKeyDelete, 1)}, zmpop_command, "7.0.0",
                  "O(K) + O(M*log(N)) where K is the number of provided keys, N being the number "
                  "of elements in "
                  "the sorted set, and M being the number of elements popped.",
                  "Remove and return members with scores in a sorted set",
                  "numkeys key [key ...] <MIN | MAX> [COUNT count]"),
    kZsetRows.row("zmscore", -3, kReadonly | kFast, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)},
                  zmscore_command, "6.2.0",
                  "O(N) where N is the number of members being requested.",
                  "Get the score associated with the given members in a sorted set",
                  "key member [member ...]"),
    kZsetRows.row(
        "zpopmax", -2, kWrite | kFast, {KeySpec::range(kKeyRW | kKeyAccess | kKeyDelete, 1, 1)},
        zpopmax_command, "5.0.0",
        "O(log(N)*M) with N being the number of elements in the sorted set, and M being the number "
        "of "
        "elements popped.",
        "Remove and return members with the highest scores in a sorted set", "key [count]"),
    kZsetRows.row(
        "zpopmin", -2, kWrite | kFast, {KeySpec::range(kKeyRW | kKeyAccess | kKeyDelete, 1, 1)},
        zpopmin_command, "5.0.0",
        "O(log(N)*M) with N being the number of elements in the sorted set, and M being the number "
        "of "
        "elements popped.",
        "Remove and return members with the lowest scores in a sorted set", "key [count]"),
    kZsetRows.row("zrandmember", -2, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)},
                  zrandmember_command, "6.2.0", "O(N) where N is the number of elements returned",
                  "Get one or multiple random elements from a sorted set",
                  "key [count [WITHSCORES]]"),
    kZsetRows.row(
        "zrange",
        -4, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)}, zrange_command, "1.2.0",
        "O(log(N)+M) with N being the number of elements in the sorted set and M the number of "
        "elements returned.",
        "Return a range of members in a sorted set",
        "key start:string stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]"),
    kZsetRows.row(
        "zrangebylex", -4, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)},
        zrangebylex_command, "2.8.9",
        "O(log(N)+M) with N being the number of elements in the sorted set and M the number of "
        "elements being returned. If M is constant (e.g. always asking for the first 10 elements "
        "with "
        "LIMIT), you can consider it O(log(N)).",
        "Return a range of members in a sorted set, by lexicographical range",
        "key min max [LIMIT offset count]"),
    kZsetRows.row(
        "zrangebyscore", -4, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)},
        zrangebyscore_command, "1.0.5",
        "O(log(N)+M) with N being the number of elements in the sorted set and M the number of "
        "elements being returned. If M is constant (e.g. always asking for the first 10 elements "
        "with "
        "LIMIT), you can consider it O(log(N)).",
        "Return a range of members in a sorted set, by score",
        "key min:double max:double [WITHSCORES] [LIMIT offset count]"),
    kZsetRows.row(
        "zrangestore", -5, kWrite | kDenyOom,
        {KeySpec::range(kKeyOW | kKeyUpdate, 1, 1), KeySpec::range(kKeyRO | kKeyAccess, 2, 2)},
        zrangestore_command, "6.2.0",
        "O(log(N)+M) with N being the number of elements in the sorted set and M the number of "
        "elements stored into the destination key.",
        "Store a range of members from sorted set into another key",
        "dst:key src:key min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]"),
    kZsetRows.row("zrank", -3, kReadonly | kFast, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)},
                  zrank_command, "2.0.0", "O(log(N))",
                  "Determine the index of a member in a sorted set", "key member [WITHSCORE]"),
    kZsetRows.row(
        "zrem", -3, kWrite | kFast, {KeySpec::range(kKeyRW | kKeyDelete, 1, 1)}, zrem_command,
        "1.2.0",
        "O(M*log(N)) with N being the number of elements in the sorted set and M the number of "
        "elements to be removed.",
        "Remove one or more members from a sorted set", "key member [member ...]"),
    kZsetRows.row(
        "zremrangebylex", 4, kWrite, {KeySpec::range(kKeyRW | kKeyDelete, 1, 1)},
        zremrangebylex_command, "2.8.9",
        "O(log(N)+M) with N being the number of elements in the sorted set and M the number of "
        "elements removed by the operation.",
        "Remove all members in a sorted set between the given lexicographical range",
        "key min max"),
    kZsetRows.row(
        "zremrangebyrank", 4, kWrite, {KeySpec::range(kKeyRW | kKeyDelete, 1, 1)},
        zremrangebyrank_command, "2.0.0",
        "O(log(N)+M) with N being the number of elements in the sorted set and M the number of "
        "elements removed by the operation.",
        "Remove all members in a sorted set within the given indexes", "key start stop:integer"),
    kZsetRows.row(
        "zremrangebyscore", 4, kWrite, {KeySpec::range(kKeyRW | kKeyDelete, 1, 1)},
        zremrangebyscore_command, "1.2.0",
        "O(log(N)+M) with N being the number of elements in the sorted set and M the number of "
        "elements removed by the operation.",
        "Remove all members in a sorted set within the given scores", "key min:double max:double"),
    kZsetRows.row(
        "zrevrange", -4, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)}, zrevrange_command,
        "1.2.0",
        "O(log(N)+M) with N being the number of elements in the sorted set and M the number of "
        "elements returned.",
        "Return a range of members in a sorted set, by index, with scores ordered from high to low",
        "key start stop:integer [WITHSCORES]"),
    kZsetRows.row(
        "zrevrangebylex", -4, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)},
        zrevrangebylex_command, "2.8.9",
        "O(log(N)+M) with N being the number of elements in the sorted set and M the number of "
        "elements being returned. If M is constant (e.g. always asking for the first 10 elements "
        "with "
        "LIMIT), you can consider it O(log(N)).",
        "Return a range of members in a sorted set, by lexicographical range, ordered from higher "
        "to "
        "lower strings.",
        "key max min [LIMIT offset count]"),
    kZsetRows.row(
        "zrevrangebyscore", -4, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)},
        zrevrangebyscore_command, "2.2.0",
        "O(log(N)+M) with N being the number of elements in the sorted set and M the number of "
        "elements being returned. If M is constant (e.g. always asking for the first 10 elements "
        "with "
        "LIMIT), you can consider it O(log(N)).",
        "Return a range of members in a sorted set, by score, with scores ordered from high to low",
        "key max:double min:double [WITHSCORES] [LIMIT offset count]"),
    kZsetRows.row(
        "zrevrank", -3, kReadonly | kFast, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)},
        zrevrank_command, "2.0.0", "O(log(N))",
        "Determine the index of a member in a sorted set, with scores ordered from high to low",
        "key member [WITHSCORE]"),
    kZsetRows.row("zscan", -3, kReadonly, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)},
                  zscan_command, "2.8.0",
                  "O(1) for every call. O(N) for a complete iteration, including enough command "
                  "calls for the "
                  "cursor to return back to 0. N is the number of elements inside the collection..",
                  "Incrementally iterate sorted sets elements and associated scores",
                  "key cursor [MATCH pattern] [COUNT count]"),
    kZsetRows.row("zscore", 3, kReadonly | kFast, {KeySpec::range(kKeyRO | kKeyAccess, 1, 1)},
                  zscore_command, "1.2.0", "O(1)",
                  "Get the score associated with the given member in a sorted set", "key member"),
    kZsetRows.row("zunion", -3, kReadonly | kMovableKeys,
                  {KeySpec::counted(kKeyRO | kKeyAccess, 1)}, zunion_command, "6.2.0",
                  "O(N)+O(M*log(M)) with N being the sum of the sizes of the input sorted sets, "
                  "and M being the "
                  "number of elements in the resulting sorted set.",
                  "Add multiple sorted sets",
                  "numkeys key [key ...] [WEIGHTS weight:integer [weight:integer ...]] [AGGREGATE "
                  "<SUM | MIN | "
                  "MAX | COUNT>] [WITHSCORES]"),
    kZsetRows.row(
        "zunionstore", -4, kWrite | kDenyOom | kMovableKeys,
        {KeySpec::range(kKeyOW | kKeyUpdate, 1, 1), KeySpec::counted(kKeyRO | kKeyAccess, 2)},
        zunionstore_command, "2.0.0",
        "O(N)+O(M log(M)) with N being the sum of the sizes of the input sorted sets, and M being "
        "the "
        "number of elements in the resulting sorted set.",
        "Add multiple sorted sets and store the resulting sorted set in a new key",
        "destination numkeys key [key ...] [WEIGHTS weight:integer [weight:integer ...]] "
        "[AGGREGATE "
        "<SUM | MIN | MAX | COUNT>]"),
};

}  // namespace

std::span<const CommandSpec> zset_commands() { return kCommands; }

}  // namespace holdfast

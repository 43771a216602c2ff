// See changes.h.
//
// A master rewrites blocking and random commands, so only their plain forms occur in its stream.
// Most change the key that is their first argument; the lists below have the exceptions.
#include "cli/import/changes.h"

#include <algorithm>
#include <initializer_list>
#include <set>
#include <string>

#include "base/text/parse_number.h"
#include "base/text/plain_text.h"
#include "options/option_lists.h"
#include "resp/command_table.h"
#include "server/all_commands.h"

namespace holdfast {

Change Change::of_command(std::span<const std::string_view> words, int* db) {
  Change change;
  if (words.empty()) return change;
  const std::string name = lower_case(words[0]);
  const auto is = [&name](std::initializer_list<std::string_view> names) {
    return std::ranges::find(names, name) != names.end();
  };
  const auto add = [&](size_t first, size_t last, size_t step = 1) {
    for (size_t i = first; i <= last && i < words.size(); i += step) {
      change.keys.push_back({*db, std::string(words[i])});
    }
  };
  const auto add_in = [&](std::string_view other_db, std::string_view key) {
    int other = 0;
    if (parse_number(other_db, &other) != std::errc()) return;
    change.keys.push_back({other, std::string(key)});
  };
  change.flushes = is({"flushall", "flushdb", "swapdb"});
  if (change.flushes || words.size() < 2 || name.starts_with("ft.") || name.starts_with("_ft.") ||
      is({"ping", "publish", "spublish", "replconf", "script", "function", "cluster"})) {
    return change;
  }
  if (is({"select"})) {
    (void)parse_number(words[1], db);
  } else if (is({"del", "unlink", "eval", "evalsha"})) {
    add(1, words.size());
  } else if (is({"sort", "georadius", "georadiusbymember"})) {
    for (size_t i = 2; i < words.size(); ++i) {
      if (lower_case(words[i]).starts_with("store")) add(i + 1, i + 1);
    }
  } else if (is({"mset", "msetnx", "msetex", "json.mset"})) {
    add(name == "msetex" ? 2 : 1, words.size(), name == "json.mset" ? 3 : 2);
  } else if (is({"rename", "renamenx", "smove", "lmove", "rpoplpush"})) {
    add(1, words.size() > 2 && words[1] == words[2] ? 1 : 2);
  } else if (is({"bitop", "xgroup", "copy"})) {
    add(2, 2);
  } else {
    add(1, 1);
  }
  if (name == "move" && words.size() > 2) add_in(words[2], words[1]);
  for (size_t i = 3; name == "copy" && i + 1 < words.size(); ++i) {
    if (equals_ignoring_case(words[i], "db")) add_in(words[i + 1], words[2]);
  }
  // An old master passes on scripts as they are. An unknown command may be one that was renamed.
  change.is_vague = is({"eval", "evalsha", "pfdebug"}) ||
                    (name != "restore-asking" && all_commands().find(name) == nullptr);
  change.maybe_expiry = is({"del", "unlink", "hdel"});
  return change;
}

std::vector<Backlog::Step> Change::steps_of(std::span<const std::string_view> words,
                                            uint64_t move) {
  // These commands change a part of one key, and do the same whenever they run.
  static const auto replayable = [] {
    const auto names = kinds::split_words(
        "pexpireat expireat persist append setrange setbit bitfield pfadd "
        "rpush lpush rpushx lpushx lpop rpop lset lrem ltrim linsert sadd srem "
        "hset hmset hsetnx hsetex hincrby hdel hpexpireat hpersist geoadd "
        "zadd zincrby zrem zpopmin zpopmax zremrangebyrank zremrangebyscore zremrangebylex "
        "xadd xtrim xdel xdelex xack xackdel xclaim xgroup xsetid bf.add bf.madd bf.insert "
        "json.set json.merge json.del json.forget json.clear json.toggle json.numincrby "
        "json.nummultby json.strappend json.arrappend json.arrinsert json.arrpop json.arrtrim");
    return std::set<std::string>(names.begin(), names.end());
  }();
  if (words.size() < 2) return {};
  const std::string name = lower_case(words[0]);
  const bool is_lmove = name == "lmove" && words.size() == 5;
  const bool is_smove = name == "smove" && words.size() == 4;
  const bool moves = is_lmove || is_smove || (name == "rpoplpush" && words.size() == 3);
  if (moves && words[1] != words[2]) {
    const std::string from(words[1]), to(words[2]), member(words.back());
    if (is_smove) return {{.words = {"srem", from, member}}, {.words = {"sadd", to, member}}};
    const bool from_left = is_lmove && equals_ignoring_case(words[3], "left");
    const bool to_left = !is_lmove || equals_ignoring_case(words[4], "left");
    return {{.words = {from_left ? "lpop" : "rpop", from}, .gives = move},
            {.words = {to_left ? "lpush" : "rpush", to}, .takes = move}};
  }
  // PFCOUNT of one key stores its result in the value.
  if (!moves && !replayable.contains(name) && (name != "pfcount" || words.size() > 2)) return {};
  std::vector<Backlog::Step> steps(1);
  steps[0].words.assign(words.begin(), words.end());
  steps[0].words[0] = name;
  return steps;
}

// "pmessage" PATTERN "__keyevent@DB__:EVENT" KEY
Change Change::of_event(std::span<const std::string_view> words) {
  constexpr std::string_view kBeforeDb = kEventChannels.substr(0, kEventChannels.find('*'));
  Change change;
  if (words.size() != 4 || !words[2].starts_with(kBeforeDb)) return change;
  const std::string_view rest = words[2].substr(kBeforeDb.size());
  int db = 0;
  if (parse_number(rest.substr(0, rest.find('_')), &db) != std::errc()) return change;
  change.keys.push_back({db, std::string(words[3])});
  change.maybe_expiry = rest.ends_with("expired") || rest.ends_with(":evicted");
  return change;
}

}  // namespace holdfast

// Which scripts and functions are known to stay in the slots of the keys that they declare.
#include "script/declared_keys.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "server/all_commands.h"

namespace holdfast::declared_keys_test {

void check_scripts(KeyReach expected, std::initializer_list<std::string_view> scripts) {
  for (const std::string_view script : scripts) {
    CHECK_MESSAGE(reach_of_script(script, all_commands()) == expected, script);
  }
}

// Each library has the function in question on its last line.
void check_functions(KeyReach expected, std::initializer_list<std::string_view> libraries) {
  for (const std::string_view body : libraries) {
    const std::string library = "#!lua name=l\n" + std::string(body);
    const auto line = static_cast<int>(std::ranges::count(library, '\n') + 1);
    CHECK_MESSAGE(reach_of_library(library, all_commands()).of_function(line) == expected, body);
  }
}

std::string repeated(std::string_view text, size_t times) {
  std::string all;
  while (times-- > 0) all += text;
  return all;
}

TEST_CASE("declared keys: the usual locks and rate limiters use no others") {
  check_scripts(
      KeyReach::kDeclared,
      {
          "return 1",
          "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call(\"DEL\", KEYS[1]) end",
          "#!lua\nlocal key = KEYS[1] -- redis.call('get', 'x')\nreturn redis.pcall('incr', key)",
          "for i = 1, #KEYS do redis.call('hset', KEYS[i], 'f', redis.call('time')[1]) end",
          "redis.call('rpush', KEYS[1], unpack(ARGV)) return [=[ redis.call('get', 'x') ]=]",
          "redis.call('mset', KEYS[1], 'a', KEYS[2], ARGV[1] .. 'b')",
          "server.call('lmove', KEYS[1], KEYS[#KEYS], 'left', 'it\\'s')",
          "redis.call('blpop', KEYS[1], 0)",
      });
}

TEST_CASE("declared keys: the spelling does not matter") {
  check_scripts(
      KeyReach::kDeclared,
      {
          "local key, n = KEYS[1], ARGV[1] return redis.call('incrby', key, n)",
          "local key key = KEYS[1] redis.call('get', key) return {key, KEYS}",
          "local key = assert(KEYS[1], 'no key') redis.log(1, key .. '!') redis.call('get', key)",
          "local key = ARGV[1] == 'x' and KEYS[1] or KEYS[2] redis.call('get', key)",
          "local a, b = unpack(KEYS) redis.call('rename', a, b) redis.call('del', unpack(KEYS))",
          "local key = table.remove(KEYS, 1) redis.call('get', key)",
          "for _, key in ipairs(KEYS) do redis.call('get', key) end",
          "for _, key in pairs(KEYS) do redis.call('get', key) end",
          "local r, k = redis, KEYS local rcall = r.call rcall('get', k[1])",
          "local verb = ARGV[1] == 'up' and 'incr' or 'decr' redis.call(verb, KEYS[1])",
          "local function add(k, n) return redis.call('incrby', k, n) end add(KEYS[1], ARGV[1])",
          "local k = KEYS[1] local function get() return redis.call('get', k) end return get()",
          "local function key() return KEYS[1] end redis.call('get', key())",
          "local function run(...) return redis.call(...) end run('get', KEYS[1])",
          "local job = {key = KEYS[1], name = ARGV[1]} redis.call('set', job.key, job.name)",
          "local t = {} function t:get(k) redis.call('get', k) end t:get(KEYS[1])",
          "local due = {} table.insert(due, KEYS[1]) redis.call('del', unpack(due))",
          "pcall(redis.call, 'get', KEYS[1]) pcall(function() redis.call('get', KEYS[1]) end)",
          "table.sort(ARGV, function(a, b) return a < b end) redis.call('get', KEYS[1])",
          "do local k = 'a' end local k = KEYS[1] redis.call('set', k, ARGV[1]:upper())",
      });
}

TEST_CASE("declared keys: whatever could be another key counts as one") {
  check_scripts(KeyReach::kAny,
                {
                    "redis.call('set', 'a', KEYS[1])",
                    "redis.call('get', 7)",
                    "redis.call('get', 'get')",
                    "redis.call('get', 'x:' .. KEYS[1])",
                    "redis.call('get', ARGV[1])",
                    "redis.call('get', tostring(KEYS[9]))",
                    "redis.call('get', KEYS[1]:sub(2))",
                    "redis.call('set', KEYS[1], redis.call('get', 'a'))",
                    "redis.call('rename', KEYS[1], 'a')",
                    "redis.call('mset', KEYS[1], unpack(ARGV))",
                    "redis.call('mset', KEYS[1], unpack{1, 'a', 2})",
                    "redis.call('blpop', KEYS[1], unpack(ARGV))",
                    "local t = {} function t:get() redis.call('get', self) end t.get('a')",
                    "redis.call('sort', KEYS[1], 'by', 'w*')",
                    "redis.call('zunionstore', KEYS[1], ARGV[1], 'a')",
                    "redis.call('georadius', KEYS[1], 0, 0, 1, 'm', 'store', 'a')",
                    "redis.call('dbsize')",
                    "redis.call('select', 1) redis.call('get', KEYS[1])",
                    "redis.call('spublish', 'news', KEYS[1])",
                    "redis.call(ARGV[1], KEYS[1])",
                    "local call = redis.call call('get', 'a')",
                    "local r = redis r.call('get', 'a')",
                    "local key = KEYS[1] or 'a' redis.call('get', key)",
                    "local key = KEYS[1] key = 'a' redis.call('get', key)",
                    "local key = KEYS[1] for _, key in ipairs(ARGV) do redis.call('get', key) end",
                    "local key = KEYS[1] for i = 1, 2 do redis.call('get', key) key = 'a' end",
                    "for i in ipairs(KEYS) do redis.call('get', i) end",
                    "for i = 1, 2 do redis.call('get', i) end",
                    "redis.call('get', KEYS[1]",
                });
}

TEST_CASE("declared keys: no detour hides another key") {
  check_scripts(
      KeyReach::kAny,
      {
          "KEYS[1] = 'a' redis.call('get', KEYS[1])",
          "table.insert(KEYS, 'a') redis.call('get', KEYS[2])",
          "rawset(KEYS, 1, 'a') redis.call('get', KEYS[1])",
          "local t = {KEYS} t[1][1] = 'a' redis.call('get', KEYS[1])",
          "ARGV.k = KEYS ARGV.k[1] = 'a' redis.call('get', KEYS[1])",
          "for k in pairs{[KEYS] = 1} do k[1] = 'a' end redis.call('get', KEYS[1])",
          "local function f(...) arg[1][1] = 'a' end f(KEYS) redis.call('get', KEYS[1])",
          "local _, k = pcall(error, KEYS) k[1] = 'a' redis.call('get', KEYS[1])",
          "local _, k = pcall(function() error('a', 0) end) redis.call('get', k)",
          "local k = KEYS[1] local function f() k = 'a' end f() redis.call('get', k)",
          "local k = KEYS[1] local function f() redis.call('get', k) end k = 'a' f()",
          "local k = KEYS[1] xpcall(function() k = 'a' end, error) redis.call('get', k)",
          "local t = {k = KEYS[1]} t[ARGV[1]] = 'a' redis.call('get', t.k)",
          "local t = {k = KEYS[1]} rawset(t, 'k', 'a') redis.call('get', t.k)",
          "local t = setmetatable({}, {__index = ARGV}) redis.call('get', t[1])",
          "local t = {} setmetatable(t, {__index = ARGV}) redis.call('get', t[1])",
          "local t = setmetatable({}, {__add = function(_, k) k[1] = 'a' end}) t = t + KEYS",
          "local t = setmetatable({}, {__concat = type}) redis.call('get', KEYS[1] .. t)",
          "string.gsub('a', '.', function(k) redis.call('get', k) end)",
          "coroutine.wrap(redis.call)('get', 'a')",
          "pcall(pcall, redis.call, 'get', 'a')",
          "for _ in redis.call, 'get', 'a' do end",
          "redis[ARGV[1]]('get', 'a')",
          "for _, f in pairs(redis) do pcall(f, 'get', 'a') end",
          "_G.redis.call('get', 'a')",
          "loadstring(ARGV[1])()",
          "local function f(n) if n > 0 then return KEYS[1], f(n - 1) end return 'a' end "
          "redis.call('del', f(99))",
      });
}

TEST_CASE("declared keys: a suffix keeps the slot of a key that has a hash tag") {
  check_scripts(KeyReach::kSuffixed,
                {"redis.call('get', KEYS[1] .. ':x')",
                 "local key = KEYS[1] .. ':' redis.call('rename', KEYS[1], key .. ARGV[1] .. 7)"});
  const auto stays = [](std::vector<std::string_view> args) {
    args.insert(args.begin(), {"EVAL", ""});
    return stays_in_declared_slots(KeyReach::kSuffixed, args);
  };
  CHECK(stays({"2", "{a}", "x{b}y", "no key"}));
  for (const std::string_view key : {"a", "{a", "}a{", "{}{a}"}) CHECK(!stays({"2", "{a}", key}));
  for (const std::string_view count : {"2", "-1", "x"}) CHECK(!stays({count, "{a}"}));
}

TEST_CASE("declared keys: each function of a library has its own answer") {
  check_functions(
      KeyReach::kDeclared,
      {
          "redis.register_function('f', function(keys) return redis.call('get', keys[1]) end)",
          "local function f(keys) redis.call('get', keys[1]) end "
          "redis.register_function{function_name = 'f', callback = f, flags = {'no-writes'}}",
          "redis.register_function('g', function(_, args) redis.call('get', args[1]) end)\n"
          "redis.register_function('f', function(keys) redis.call('get', keys[1]) end)",
          "local M, runs = {}, 0 function M.add(k) runs = runs + 1 redis.call('incr', k) end\n"
          "function M.f(keys) M.add(keys[1]) end redis.register_function('f', M.f)",
          "redis.register_function('f', function(keys) local k = keys[1] "
          "pcall(function() redis.call('get', k) end) end)",
      });
  check_functions(
      KeyReach::kAny,
      {
          "redis.register_function('f', function(_, args) redis.call('get', args[1]) end)",
          "local function get() redis.call('get', 'a') end\n"
          "redis.register_function('f', function() get() end)",
          "redis.register_function('f', function() redis.call('get', 'a') end) "
          "redis.register_function('g', function() end)",
      });
}

TEST_CASE("declared keys: a key that a library keeps is not declared in the next call") {
  check_functions(
      KeyReach::kAny,
      {
          "local k redis.register_function('f', function(keys) "
          "k = k or keys[1] redis.call('get', k) end)",
          "local t = {} redis.register_function('g', function(keys) t.k = keys[1] end)\n"
          "redis.register_function('f', function() redis.call('get', t.k) end)",
          "local all redis.register_function('g', function(keys) all = keys end)\n"
          "redis.register_function('f', function() redis.call('get', all[1]) end)",
          "local later redis.register_function('g', function(keys) local k = keys[1] "
          "later = function() redis.call('get', k) end end)\n"
          "redis.register_function('f', function() later() end)",
          "local t redis.register_function('f', function(keys) local own = {keys[1]} "
          "t = t or own redis.call('get', t[1]) end)",
      });
}

TEST_CASE("declared keys: code that is too large to follow may use any key") {
  check_scripts(KeyReach::kDeclared, {repeated("redis.call('get', KEYS[1]) ", 5000)});
  check_scripts(
      KeyReach::kAny,
      {"return " + repeated("ARGV or ", 30'000) + "1", repeated("pcall(function() end) ", 600),
       repeated("do local t = {} end ", 600) + "local t = {'a'} redis.call('get', t[1])"});
}

}  // namespace holdfast::declared_keys_test

// Scripts and functions: entries, holds, limits, memory. Replies are compared with Redis's in
// tests/integration/transactions/scripting_test.py.
#include <doctest/doctest.h>
#include <malloc.h>
#include <sys/mman.h>

#include <lua.hpp>
#include <string>

#include "replica/checkpoint.h"
#include "script/lua_strings.h"
#include "script/scripts.h"
#include "tests/support/command_fixture.h"
#include "tests/support/scripted_engine.h"

namespace holdfast::scripting_test {

namespace {

bool has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

std::string eval(CommandFixture& f, const std::string& script) {
  return f.run({"EVAL", script, "0"});
}

// A Lua machine without a server around it. Its clock goes on by `step_time` at each look.
struct BareMachine final : Clock {
  BareMachine() { machine.lock(); }
  MonoTime mono() override { return now += step_time; }
  BootTime boot() override { return BootTime(now.time_since_epoch()); }
  WallTime machine_time() override { return {}; }

  // Returns the script's error, or nothing.
  std::string run(const std::string& script) {
    lua_State* lua = machine.lua();
    REQUIRE(machine.compile(script, kScriptChunk));
    if (machine.run_alone(1000)) return {};
    if (lua_istable(lua, -1)) lua_getfield(lua, -1, "err");
    const std::string error = lua_tostring(lua, -1);
    lua_settop(lua, 0);
    return error;
  }

  MonoTime now{1ns};
  Duration step_time = 0s;
  Options options;
  ScriptLimits limits{*this, options, 1 << 30, [] { return uint64_t{0}; }};
  LuaMachine machine{limits};
};

}  // namespace

TEST_CASE("eval: all effects are one entry, none when it reads only") {
  CommandFixture f;
  const Seq before = f.shard().last_seq();
  CHECK(eval(f, "for i=1,10 do redis.call('set','k'..i,i) end return redis.call('dbsize')") ==
        ":10\r\n");
  CHECK(f.shard().last_seq() == before + 1);
  CHECK(eval(f, "return redis.call('get','k7')") == "$1\r\n7\r\n");
  CHECK(f.shard().last_seq() == before + 1);
}

TEST_CASE("eval: the reply waits for what the script wrote and for what it saw") {
  auto scripted = std::make_unique<ScriptedEngine>();
  ScriptedEngine* engine = scripted.get();
  CommandFixture f({}, std::move(scripted));
  TestClient& reader = f.connect();
  engine->hold();
  f.client().send({"EVAL", "redis.call('set','a','1') return 5", "0"});
  CHECK(f.client().received(100).empty());
  reader.send({"EVAL", "redis.call('get','a') return 7", "0"});
  CHECK(reader.received(100).empty());
  CHECK(f.connect().run({"EVAL", "return redis.call('get','b')", "0"}) == "$-1\r\n");
  f.reactor().post([engine] { engine->release_all(); });
  CHECK(f.client().received() == ":5\r\n");
  CHECK(reader.received() == ":7\r\n");
}

TEST_CASE("eval: a table that contains itself ends at the stack's limit") {
  CommandFixture f;
  f.client().send({"EVAL", "local t = {} t[1] = t return t", "0"});
  const std::string reply = f.client().received(1000);
  CHECK(reply.starts_with("*1\r\n*1\r\n*1\r\n"));
  CHECK(reply.ends_with("-ERR reached lua stack limit\r\n"));
}

TEST_CASE("eval: the database of the client is its own again") {
  CommandFixture f;
  CHECK(eval(f, "redis.call('select','5') redis.call('set','a','1') return redis.call('dbsize')") ==
        ":1\r\n");
  CHECK(f.run({"GET", "a"}) == "$-1\r\n");
  CHECK(eval(f, "redis.call('select','5') error('x')")[0] == '-');
  CHECK(f.run({"DBSIZE"}) == ":0\r\n");
}

TEST_CASE("eval: large replies and arguments, more than one chunk") {
  CommandFixture f;
  CHECK(eval(f, "redis.call('set','big',string.rep('x',100000)) return #redis.call('get','big')") ==
        ":100000\r\n");
  CHECK(eval(f,
             "local n = {} for i=1,500 do redis.call('set','m'..i,string.rep('y',100)) "
             "n[i]='m'..i end local r = redis.call('mget',unpack(n)) return {#r,#r[500]}") ==
        "*2\r\n:500\r\n:100\r\n");
  CHECK(eval(f, "return redis.call('mget','big','m1','no')").size() > 100100);
}

TEST_CASE("eval: what one script leaves behind does not reach the next") {
  CommandFixture f;
  CHECK(eval(f, "redis.setresp(3) return 1") == ":1\r\n");
  CHECK(eval(f, "return redis.call('get','no') == false and 1 or 0") == ":1\r\n");
  CHECK(has(eval(f, "rawset(getmetatable('').__index, 'x', 1)"), "readonly"));
  CHECK(has(eval(f, "string.x = 1"), "readonly"));
  CHECK(has(eval(f, "KEYS = 1"), "readonly"));
  CHECK(eval(f, "table.insert(KEYS, 'x') return #KEYS") == ":1\r\n");
  CHECK(eval(f, "return #KEYS") == ":0\r\n");
  CHECK(eval(f, "return type(string.x)") == "$3\r\nnil\r\n");
}

TEST_CASE("eval: INFO counts scripts and their memory") {
  CommandFixture f;
  CHECK(has(f.run({"INFO", "memory"}), "number_of_cached_scripts:0\r\n"));
  eval(f, "return 1");
  eval(f, "return 2");
  eval(f, "return 2");
  eval(f, "return (");
  CHECK(has(f.run({"INFO", "memory"}), "number_of_cached_scripts:2\r\n"));
  CHECK(!has(f.run({"INFO", "memory"}), "used_memory_vm_eval:0\r\n"));
  f.run({"SCRIPT", "FLUSH"});
  CHECK(has(f.run({"INFO", "memory"}), "number_of_cached_scripts:0\r\n"));
}

TEST_CASE("eval: the least recently used scripts are evicted, but none of SCRIPT LOAD") {
  CommandFixture f;
  const auto by_hash = [&f](const std::string& text) {
    return f.run({"EVALSHA", to_hex(sha1(text)), "0"});
  };
  for (const char* text : {"return -1", "return -2", "return -3"}) eval(f, text);
  f.run({"SCRIPT", "LOAD", "return -1"});
  for (size_t i = 0; i < Scripts::kMaxEvictable; ++i) {
    CHECK(eval(f, "return " + std::to_string(i)) == ":" + std::to_string(i) + "\r\n");
    if (i == 250) by_hash("return -2");
  }
  const Scripts& scripts = *f.server().scripting().known_scripts();
  CHECK(scripts.count() == Scripts::kMaxEvictable + 1);
  CHECK(by_hash("return -1") == ":-1\r\n");
  CHECK(by_hash("return -2") == ":-2\r\n");
  CHECK(by_hash("return -3").starts_with("-NOSCRIPT"));
  CHECK(eval(f, "return -3") == ":-3\r\n");
  f.run({"SCRIPT", "FLUSH"});
  CHECK(eval(f, "return 1") == ":1\r\n");
  CHECK(scripts.count() == 1);
}

TEST_CASE("eval: evicted scripts give their memory back") {
  BareMachine bare;
  Scripts scripts(bare.limits);
  std::string error;
  for (int i = 0; i < 400; ++i) {
    REQUIRE(scripts.load("return '" + std::to_string(i) + std::string(200'000, 'x') + "'", &error));
  }
  CHECK(scripts.script_bytes() <= Scripts::kAlwaysKeptBytes);
  CHECK(scripts.lua_bytes() < 5 * Scripts::kAlwaysKeptBytes);
}

TEST_CASE("eval: refused commands and errors are counted where they belong") {
  CommandFixture f;
  f.run({"SET", "s", "x"});
  f.run({"CONFIG", "RESETSTAT"});
  eval(f, "return redis.pcall('incr','s')");
  const std::string stats = f.run({"INFO", "commandstats", "errorstats"});
  CHECK(has(stats, "cmdstat_incr:calls=1,"));
  CHECK(has(stats, "errorstat_ERR:count=1\r\n"));
  CHECK(has(stats.substr(stats.find("cmdstat_eval")), "failed_calls=1"));
  f.run({"CONFIG", "RESETSTAT"});
  eval(f, "redis.pcall('incr','s') return 1");
  const std::string caught = f.run({"INFO", "commandstats"});
  CHECK(has(caught.substr(caught.find("cmdstat_eval")), "failed_calls=0"));
}

TEST_CASE("eval: commands that would wait answer at once") {
  CommandFixture f;
  CHECK(eval(f, "return redis.call('wait','3','0')") == ":0\r\n");
  CHECK(eval(f, "return redis.call('blpop','none','0')") == "$-1\r\n");
  f.run({"RPUSH", "list", "a", "b"});
  CHECK(eval(f, "return redis.call('blpop','list','0')") == "*2\r\n$4\r\nlist\r\n$1\r\na\r\n");
  CHECK(eval(f, "return redis.call('blmove','list','other','LEFT','LEFT','0')") == "$1\r\nb\r\n");
  CHECK(eval(f, "return redis.call('bzpopmin','none','0')") == "$-1\r\n");
}

TEST_CASE("eval: numbers reach commands as they read back, whole ones in full") {
  CommandFixture f;
  const auto passed = [&f](const std::string& number) {
    return eval(f, "redis.call('set','k'," + number + ") return redis.call('get','k')");
  };
  CHECK(passed("0.1") == "$3\r\n0.1\r\n");
  CHECK(passed("1e17") == "$18\r\n100000000000000000\r\n");
  CHECK(passed("-3") == "$2\r\n-3\r\n");
  CHECK(passed("1/0") == "$3\r\ninf\r\n");
  CHECK(passed("2^70") == "$22\r\n1180591620717411300000\r\n");
  CHECK(eval(f, "redis.call('set','k',0) return redis.call('incrby','k',1e17)") ==
        ":100000000000000000\r\n");
}

TEST_CASE("eval: what others are told of is no reading") {
  CommandFixture f;
  const std::string refused = "Write commands are not allowed from read-only scripts.";
  CHECK(has(f.run({"EVAL_RO", "return redis.call('publish','c','m')", "0"}), refused));
  CHECK(has(f.run({"EVAL_RO", "return redis.call('pfcount','h')", "0"}), refused));
  CHECK(has(eval(f, "#!lua flags=no-writes\nreturn redis.call('publish','c','m')"), refused));
  CHECK(eval(f, "return redis.call('publish','c','m')") == ":0\r\n");
}

TEST_CASE("eval: a script that writes nothing runs when memory is full") {
  ServerHooks hooks;
  hooks.memory_used = [] { return uint64_t{2} << 20; };
  CommandFixture f([](Options& o) { o.memory_limit = 1 << 20; }, nullptr, 1, hooks);
  f.advance_ms(200);
  CHECK(eval(f, "#!lua\nreturn 1").starts_with("-OOM "));
  CHECK(eval(f, "#!lua flags=allow-oom\nreturn 1") == ":1\r\n");
  CHECK(eval(f, "#!lua flags=no-writes\nreturn redis.call('GET','x')") == "$-1\r\n");
}

TEST_CASE("eval: another server's script writes when memory is full, and waits for the device") {
  ServerHooks hooks;
  hooks.memory_used = [] { return uint64_t{2} << 20; };
  auto scripted = std::make_unique<ScriptedEngine>();
  ScriptedEngine* engine = scripted.get();
  CommandFixture f([](Options& o) { o.memory_limit = 1 << 20; }, std::move(scripted), 1, hooks);
  f.advance_ms(200);
  const std::string push = "redis.pcall('RPUSH', 'q', 'a') return redis.call('LLEN', 'q')";
  CHECK(eval(f, push) == ":0\r\n");
  CHECK(f.run({"CLIENT", "IMPORT-SOURCE", "ON"}) == "+OK\r\n");
  CHECK(eval(f, push) == ":1\r\n");
  CHECK(eval(f, "#!lua\n" + push) == ":2\r\n");
  engine->set_out_of_space(true);
  CHECK(eval(f, push) == f.run({"RPUSH", "q", "a"}));
}

// Each of these ended the process, or kept it busy until its memory was gone.
TEST_CASE("eval: no script ends the server") {
  CommandFixture f;
  const std::string many = "local a = string.rep('a', 400000) ";
  CHECK(has(eval(f, many + "return string.find(a, string.rep('a?', 400000))"), "too complex"));
  CHECK(has(eval(f, many + "return a:match(string.rep('a-', 400000))"), "too complex"));
  CHECK(has(eval(f, many + "return a:gsub(string.rep('(a)', 400000), '')"), "too complex"));
  CHECK(has(eval(f, many + "for _ in a:gmatch(string.rep('a*', 400000)) do end"), "too complex"));
  CHECK(eval(f, many + "return a:find(a, 1, true)") == ":1\r\n");
  CHECK(eval(f, "return ('x,y'):gsub(',', ';')") == "$3\r\nx;y\r\n");
  CHECK(has(eval(f, "return #string.rep('ab', 2000000000)"), "too large"));
  CHECK(eval(f, "return #string.rep('', 2000000000)") == ":0\r\n");
  CHECK(has(eval(f, "local t = {} table.insert(t, -2000000000, 1)"), "out of bounds"));
  CHECK(has(eval(f, "return bit.tohex(1, -2147483648)"), "digits"));
  CHECK(eval(f, "return bit.tohex(255, -4)") == "$4\r\n00FF\r\n");
  CHECK(eval(f, "return bit.tohex(255)") == "$8\r\n000000ff\r\n");
  CHECK(has(eval(f, "return cjson.decode(string.rep('[', 100000))"), "nested"));
}

TEST_CASE("eval: unpack counts its results without overflow") {
  CommandFixture f;
  for (const std::string range : {"0, 2^31-1", "-2^31, 2^31-1", "-2, 2^31-1", "-2^31", "1, 8001"}) {
    CHECK(has(eval(f, "return {unpack({1,2,3}, " + range + ")}"), "too many results to unpack"));
  }
  const auto count = [&f](const std::string& range) {
    return eval(f, "return select('#', unpack({1,2,3}, " + range + "))");
  };
  CHECK(count("2^31-2, 2^31-1") == ":2\r\n");
  CHECK(count("-2^31, -2^31") == ":1\r\n");
  CHECK(count("2^31-1, -2^31") == ":0\r\n");
  CHECK(count("nil, 7990") == ":7990\r\n");
  CHECK(eval(f, "return {unpack({1,2,3}, 2)}") == "*2\r\n:2\r\n:3\r\n");
}

TEST_CASE("eval: a collection while code is loaded keeps the chunk's name") {
  CommandFixture f;
  CHECK(has(eval(f, R"(
    local pieces = {'error(', '"here"', ')'}
    return select(2, pcall(load(function()
      collectgarbage()
      for i = 1, 100 do local litter = 'litter' .. i end
      return table.remove(pieces, 1)
    end))))"),
            "(load):1: here"));
}

TEST_CASE("eval: no script changes how the basic types behave for the next") {
  CommandFixture f;
  for (const std::string value :
       {"nil", "true", "1", "''", "pcall", "coroutine.create(loadstring'')"}) {
    CHECK(eval(f, "getmetatable(" + value + ").__index = {}").starts_with("-ERR"));
    CHECK(eval(f, "rawset(getmetatable(" + value + "), '__index', {})").starts_with("-ERR"));
    CHECK(eval(f, "setmetatable(" + value + ", {})").starts_with("-ERR"));
  }
  for (const std::string name : {"getfenv", "setfenv", "newproxy", "debug"}) {
    CHECK(has(eval(f, "return " + name), "nonexistent global"));
  }
}

TEST_CASE("eval: code is refused unread if the compiler could not count its bytes") {
  constexpr size_t kBytes = size_t{1} << 31;
  void* unreadable = mmap(nullptr, kBytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  REQUIRE(unreadable != MAP_FAILED);
  BareMachine bare;
  CHECK(!bare.machine.compile({static_cast<const char*>(unreadable), kBytes}, kScriptChunk));
  CHECK(has(lua_tostring(bare.machine.lua(), -1), "longer than 1 GiB"));
  munmap(unreadable, kBytes);
}

TEST_CASE("eval: no function of a library ends the server, whatever it is given" *
          doctest::test_suite("slow")) {
  CommandFixture f;
  f.run({"ACL", "SETUSER", "default", "resetchannels", "resetkeys", "~a"});
  const std::string script = R"(
    local seed = tonumber(ARGV[1])
    local function below(n)
      seed = (seed * 1103515245 + 12345) % 2147483648
      return math.floor(seed / 65536) % n + 1
    end
    local given = {0, 1, -1, 3, 255, 65536, 2^31 - 1, -2^31, 2^31, 2^32, 2^53, 2^63, -2^63,
      1e300, 0.5, 1/0, -1/0, 0/0, true, false, '', 'a', '%d%s%q', '%', '%b', '[', '(()', 'c0',
      'i33', '>!8s', 'publish', 'get', 'subscribe', string.rep('x', 1000), string.rep('\255', 9),
      {}, {1, 2, 3}, {{}}, {err = 1}, {map = {}}, {[2^31 - 1] = 1}, string, pcall, below,
      setmetatable({}, {__index = {}}), coroutine.create(below)}
    local functions = {}
    for _, library in pairs({_G, string, table, math, bit, cjson, cmsgpack, struct, coroutine, os,
                             redis}) do
      for name, value in pairs(library) do
        if type(value) == 'function' and name ~= 'log' and name ~= 'collectgarbage' then
          functions[#functions + 1] = value
        end
      end
    end
    for i = 1, 5000 do
      local arguments = {}
      for j = 1, below(5) - 1 do arguments[j] = given[below(#given)] end
      pcall(functions[below(#functions)], unpack(arguments, 1, 4))
      if below(3) == 1 then pcall(functions[below(#functions)], unpack(arguments)) end
    end
    return 'done')";
  for (int seed = 1; seed <= 10; ++seed) {
    CHECK(f.run({"EVAL", script, "0", std::to_string(seed)}) == "$4\r\ndone\r\n");
  }
}

TEST_CASE("eval: what a script may take is bounded" * doctest::test_suite("slow")) {
  CommandFixture f([](Options& o) { o.resp_max_bulk_bytes = 1 << 20; });
  const std::string doubling = "local t = {1, 1} for i = 1, 40 do t = {t, t} end ";
  CHECK(has(eval(f, doubling + "return #cjson.encode(t)"), "too long"));
  CHECK(has(eval(f, doubling + "return #cjson.new().encode(t)"), "too long"));
  CHECK(has(
      eval(f, "local t = {1, 1} for i = 1, 15 do t = {t, t, t, t} end return #cmsgpack.pack(t)"),
      "too long"));
  CHECK(eval(f, "return #cjson.encode({string.rep('x', 1000000)})") == ":1000004\r\n");
  CHECK(eval(f, "return cjson.encode({a = cjson.decode('[1]')})") == "$9\r\n{\"a\":[1]}\r\n");
}

TEST_CASE("eval: what the libraries put together counts as the script's memory") {
  BareMachine bare;
  const std::string text = "local s, n = string.rep(' ', 2^20), 0 ";
  const std::string table = text + "local t = {} for i = 1, 1000 do t[i] = s end ";
  for (const std::string& script :
       {text + "pcall(load, function() n = n + 1 return n < 100 and s or nil end)",
        table + "pcall(cjson.encode, t)", table + "pcall(cmsgpack.pack, t)"}) {
    CHECK(has(bare.run(script), "not enough memory"));
  }
  bare.options.resp_max_bulk_bytes = 2 << 20;
  CHECK(has(bare.run(text + "load(function() return s end)"), "too long"));
}

TEST_CASE("eval: load can be ended, even if its reader runs no instructions") {
  BareMachine bare;
  bare.step_time = 1ms;
  CHECK(has(bare.run("pcall(load, math.random)"), "timeout"));
}

TEST_CASE("eval: the compiler is ended when it takes too long") {
  std::string chain = "local a return a";
  for (int i = 0; i < 2000; ++i) chain += " or a";
  BareMachine bare;
  CHECK(bare.run(chain) == "");
  bare.step_time = 3s;
  CHECK(!bare.machine.compile(chain, kScriptChunk));
  CHECK(has(lua_tostring(bare.machine.lua(), -1), "more than 5 s"));
  CHECK(has(bare.run("loadstring('local a return a' .. string.rep(' or a', 2000))"), "timeout"));
  CHECK(bare.run("assert(not pcall(error))") == "");
}

TEST_CASE("eval: cjson keeps no large buffer outside of Lua's memory") {
  BareMachine bare;
  // Under another allocator than glibc's, this is always 0.
  const auto allocated = [] { return mallinfo2().uordblks + mallinfo2().hblkhd; };
  const size_t before = allocated();
  CHECK(bare.run(R"(
    local s, all = string.rep('a', 2^18), {}
    for i = 1, 20 do
      all[i] = cjson.new()
      assert(all[i].encode_keep_buffer() and #all[i].encode(s) == #s + 2)
      assert(all[i].encode({1}) == '[1]' and not all[i].encode_keep_buffer('off'))
    end)") == "");
  CHECK(allocated() < before + (8 << 20));
  bare.options.resp_max_bulk_bytes = 4 << 20;
  for (int i = 0; i < 5; ++i) {
    CHECK(has(bare.run("local s = string.rep('a', 2^20) cjson.encode_keep_buffer(false) "
                       "cjson.encode({s, s, s, s, s, s, s, s, s, s, s, s, s, s, s, s, s, s})"),
              "too long"));
    CHECK(has(bare.run("cjson.decode('[' .. string.rep('{},', 2^20) .. '1]')"), "memory"));
  }
  CHECK(allocated() < before + (8 << 20));
}

TEST_CASE("eval: similar strings do not share a chain of Lua's table") {
  BareMachine bare;
  CHECK(bare.run(R"(
    collectgarbage('stop')
    for _, size in ipairs({27, 28, 100, 1500}) do
      local rest = string.rep('x', size)
      for i = 1000, 2999 do local job = i .. rest end
    end)") == "");
  CHECK(longest_string_chain(bare.machine.lua()) < 16);
}

TEST_CASE("eval: equal strings are one, in every phase of a collection") {
  BareMachine bare;
  CHECK(bare.run(R"(
    local rest, kept = string.rep('x', 60), {}
    for round = 1, 300 do
      for i = 1, 200 do local dropped = i .. rest end
      for step = 1, round % 37 do collectgarbage('step', 0) end
      for i = 1, 200 do kept[i] = i .. rest end
      collectgarbage()
      for i = 1, 200 do local other = rest .. i end
      for i = 1, 200 do assert(kept[i] == i .. rest) kept[i] = nil end
    end)") == "");
}

TEST_CASE("eval: a script whose compiled form is huge is not searched for dropped replies") {
  const auto drops = [](size_t name_bytes) {
    const std::string name(name_bytes, 'n');
    std::string script = "local call = ... call() local " + name + " return ";
    for (int i = 0; i < 50; ++i) script += "\nfunction() return ";
    script += name;
    for (int i = 0; i < 50; ++i) script += " end";
    BareMachine bare;
    lua_State* lua = bare.machine.lua();
    REQUIRE(bare.machine.compile(script, kScriptChunk));
    struct Asked {
      CallSites sites;
      bool drops = false;
    } asked{CallSites(lua)};
    const auto call = [](lua_State* in) {
      auto* of = static_cast<Asked*>(lua_touserdata(in, lua_upvalueindex(1)));
      of->drops = of->sites.drops_results(in);
      return 0;
    };
    lua_pushlightuserdata(lua, &asked);
    lua_pushcclosure(lua, call, 1);
    lua_call(lua, 1, 0);
    return asked.drops;
  };
  CHECK(drops(1000));
  CHECK(!drops(100'000));
}

TEST_CASE("eval: what a script took is given back when it has ended") {
  CommandFixture f;
  CHECK(f.run({"EVAL", "return #string.rep(ARGV[1], 20)", "0", std::string(1 << 20, 'x')}) ==
        ":20971520\r\n");
  CHECK(f.server().scripting().known_scripts()->lua_bytes() < 5 << 20);
}

TEST_CASE("functions: what can be called while a library is loaded is refused later") {
  CommandFixture f;
  CHECK(f.run({"FUNCTION", "LOAD",
               "#!lua name=a\nlocal kept = redis.register_function\n"
               "kept('go', function() kept('x', function() end) end)"}) == "$1\r\na\r\n");
  CHECK(has(f.run({"FCALL", "go", "0"}),
            "redis.register_function can only be called on FUNCTION LOAD command"));
  CHECK(f.run({"PING"}) == "+PONG\r\n");
}

TEST_CASE("functions: state of the keyspace, kept by a checkpoint's state") {
  CommandFixture f;
  const std::string code =
      "#!lua name=lib\nredis.register_function('one', function() return 1 end)";
  CHECK(f.run({"FUNCTION", "LOAD", code}) == "$3\r\nlib\r\n");
  CHECK(f.keyspace().catalog().libraries().at("lib") == code);
  const std::string state = encode_checkpoint_state({}, {}, f.keyspace());
  Keyspace other(1);
  LogSummary log;
  Membership members;
  bool whole = false;
  CHECK(load_checkpoint_state(state, &log, &members, other, &whole).ok());
  CHECK(whole);
  CHECK(other.catalog().libraries() == f.keyspace().catalog().libraries());
  CHECK(!load_checkpoint_state(state.substr(0, state.size() - 1), &log, &members, other, &whole)
             .ok());
}

TEST_CASE("functions: what came by the log alone is compiled when it is asked for") {
  CommandFixture f;
  apply(Effect::put_library(library_image(
            "l", "#!lua name=l\nredis.register_function('seven', function() return 7 end)")),
        0, f.keyspace());
  CHECK(f.run({"FCALL", "seven", "0"}) == ":7\r\n");
  CHECK(has(f.run({"INFO", "memory"}), "number_of_functions:1\r\n"));
  apply(Effect::erase_library("l"), 0, f.keyspace());
  CHECK(f.run({"FCALL", "seven", "0"}) == "-ERR Function not found\r\n");
}

}  // namespace holdfast::scripting_test

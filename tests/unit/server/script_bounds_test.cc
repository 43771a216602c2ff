// What scripts and libraries may take and leave behind, and what becomes of them on a slow machine.
#include <doctest/doctest.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <lua.hpp>
#include <string>

#include "base/log.h"
#include "script/functions.h"
#include "script/scripts.h"
#include "store/rdb/rdb_value.h"
#include "tests/support/command_fixture.h"

namespace holdfast::script_bounds_test {

namespace {

bool has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

// The surroundings of a Lua machine. The clock goes on by `step_time` at each look.
struct Surroundings final : Clock {
  MonoTime mono() override { return now += step_time; }
  BootTime boot() override { return BootTime(now.time_since_epoch()); }
  WallTime machine_time() override { return {}; }

  MonoTime now{1ns};
  Duration step_time = 0s;
  uint64_t spare = 0;
  Options options;
  ScriptLimits limits{*this, options, 1 << 30, [this] { return spare; }};
  Keyspace keyspace{1};
};

// A server whose scripts and replies may take no more than Allowance::kUnasked.
struct FullServer {
  static ServerHooks hooks() {
    ServerHooks made;
    made.process.usable_memory_bytes = 1 << 30;
    made.memory_used = [] { return uint64_t{1} << 30; };
    return made;
  }
  std::string eval(const std::string& script) { return f.run({"EVAL", script, "0"}); }
  size_t lua_bytes() { return f.server().scripting().known_scripts()->lua_bytes(); }

  CommandFixture f{{}, nullptr, 1, hooks()};
};

// A library with one function of its own name.
std::string library(const std::string& name, const std::string& top_level = "") {
  return "#!lua name=" + name + "\n" + top_level + "\nredis.register_function('" + name +
         "', function() return 1 end)";
}

}  // namespace

TEST_CASE("functions: RESTORE with FLUSH runs each library once, and frees the old ones") {
  // Only the first run of the library finds the memory that it needs.
  ServerHooks hooks = FullServer::hooks();
  int asked = 0;
  bool counts = false;
  hooks.memory_used = [&] { return counts && ++asked > 1 ? uint64_t{1} << 30 : 0; };
  CommandFixture f({}, nullptr, 1, hooks);
  const std::string large = "local s = ('x'):rep(2^20) s = s .. s .. s .. s s = s .. s .. s ";
  CHECK(f.run({"FUNCTION", "LOAD",
               library("old", large + "redis.register_function('s', function() return s end)")}) ==
        "$3\r\nold\r\n");
  counts = true;
  CHECK(f.run({"FUNCTION", "RESTORE", dump_functions({library("new", large + "s = s .. s .. s")}),
               "FLUSH"}) == "+OK\r\n");
  CHECK(asked == 1);
  CHECK(f.run({"FCALL", "new", "0"}) == ":1\r\n");
  CHECK(f.run({"FCALL", "old", "0"}) == "-ERR Function not found\r\n");
  CHECK(f.keyspace().catalog().libraries().size() == 1);
  CHECK(f.server().scripting().known_functions(f.keyspace())->lua_bytes() < 8 << 20);
}

TEST_CASE("functions: a stored library is compiled however slow the machine is") {
  Surroundings slow;
  slow.step_time = 10s;
  const std::string code = library("l", "for i = 1, 5000 do end" + std::string(10'000, ' '));
  Functions functions(slow.limits, slow.keyspace);
  Library refused;
  std::string error;
  CHECK(!functions.compile(code, &refused, &error));
  slow.keyspace.catalog().put_library("l", code, 1);
  functions.sync();
  CHECK(functions.find("l") != nullptr);
}

TEST_CASE("scripts: the time is looked at after each call on a long string") {
  const auto looks = [](const std::string& call, int bytes) {
    Surroundings around;
    LuaMachine machine(around.limits);
    machine.lock();
    const std::string text = "local s = ('x'):rep(" + std::to_string(bytes) + ") ";
    REQUIRE(machine.compile(text + "for i = 1, 20 do local _ = " + call + " end", kScriptChunk));
    around.step_time = 1ns;
    REQUIRE(machine.run_alone(1000));
    return around.now.time_since_epoch() / 1ns;
  };
  for (const std::string call : {"redis.sha1hex(s)", "s:find('y', 1, true)", "s:match('y')",
                                 "s:upper()", "s .. i", "cjson.encode(s)"}) {
    CAPTURE(call);
    CHECK(looks(call, 40'000) >= 20);
    CHECK(looks(call, 100) < 5);
  }
  CHECK(looks("#s", 40'000) < 10);  // The hook goes back to its usual pace.
}

TEST_CASE("functions: accepted code that never ends is ended by its steps") {
  Surroundings around;
  LuaMachine machine(around.limits);
  machine.lock();
  REQUIRE(machine.compile("while true do end", kScriptChunk));
  CHECK(!machine.run_alone(1, LuaMachine::Code::kAccepted));
}

TEST_CASE("functions: a stored library that finds no memory is kept, and is tried again") {
  ServerHooks hooks = FullServer::hooks();
  uint64_t used = 1 << 30;
  hooks.memory_used = [&used] { return used; };
  CommandFixture f({}, nullptr, 1, hooks);
  const std::string code = library("l", "local s = ('x'):rep(2^16) for i = 1, 8 do s = s .. s end");
  const auto store = [&] { f.keyspace().catalog().put_library("l", code, 0); };
  store();
  CHECK(has(f.run({"FCALL", "l", "0"}), "'l' cannot be compiled now"));
  CHECK(has(f.run({"FUNCTION", "LIST"}), "not enough memory"));
  CHECK(has(f.run({"FUNCTION", "DUMP"}), dump_functions({code})));
  CHECK(has(f.run({"FUNCTION", "LOAD", library("l")}), "already exists"));
  CHECK(f.run({"FUNCTION", "DELETE", "l"}) == "+OK\r\n");
  store();
  CHECK(f.run({"FUNCTION", "FLUSH"}) == "+OK\r\n");
  CHECK(f.keyspace().catalog().libraries().empty());
  store();
  CHECK(f.run({"FCALL", "l", "0"}).starts_with("-ERR"));
  used = 0;
  CHECK(f.run({"FCALL", "l", "0"}) == ":1\r\n");
}

TEST_CASE("eval: no table that scripts share can be changed, in any way") {
  const std::string walk = R"(
    local seen, count = {[KEYS or 1] = true, [ARGV or 1] = true}, 0
    local function visit(t)
      if type(t) ~= 'table' then
        if getmetatable(t) then visit(getmetatable(t)) end
      elseif not seen[t] then
        seen[t], count = true, count + 1
        assert(not pcall(function() t.added = 1 end))
        assert(not pcall(rawset, t, 'added', 1))
        assert(not pcall(table.insert, t, 1))
        assert(not pcall(table.insert, t, 1, 1))
        assert(not pcall(setmetatable, t, nil))
        assert(rawget(t, 'source') == nil and rawget(t, 'added') == nil and #t == 0)
        visit(getmetatable(t))
        for key, value in pairs(t) do visit(key) visit(value) end
      end
    end
    visit(_G)
    return count > 20)";
  CommandFixture f;
  CHECK(f.run({"EVAL", "error(getmetatable(_G))", "0"}).starts_with("-ERR"));
  CHECK(f.run({"EVAL", walk, "0"}) == ":1\r\n");
  f.run({"FUNCTION", "LOAD",
         "#!lua name=l\nredis.register_function('walk', function(KEYS, ARGV) " + walk + " end)"});
  CHECK(f.run({"FCALL", "walk", "0"}) == ":1\r\n");
}

TEST_CASE("eval: a script has no place in which to keep much memory") {
  FullServer server;
  const std::string fill = " local s = string.rep('x', 2^18) for i = 1, 40 do t[i] = i .. s end ";
  CHECK(server.eval("cjson.decode_array_with_array_mt(true) "
                    "local t = getmetatable(cjson.decode('[]'))" +
                    fill) == "$-1\r\n");
  CHECK(server.lua_bytes() < 5 << 20);
  CHECK(server.eval("local t = KEYS" + fill + "return {t, t, t}").starts_with("-OOM"));
  CHECK(server.lua_bytes() < 5 << 20);
  for (int i = 0; i < 20; ++i) {
    server.eval(
        "collectgarbage('stop') collectgarbage('setpause', 1e6) "
        "local s = string.rep('x', 2^16) "
        "for i = 1, 30 do local t = tostring({}) .. s end");
    CHECK(server.lua_bytes() < 6 << 20);
  }
  CHECK(server.eval("return collectgarbage('setpause', 200)") == ":200\r\n");
}

TEST_CASE("eval: redis.log and errors copy only the start of a long text") {
  FullServer server;
  const std::string text = "local s = string.rep('x', 2^21) ";
  const std::string error = server.eval(text + "error({err = s})");
  CHECK(error.size() > 1 << 20);
  CHECK(error.size() < (1 << 20) + 200);
  const std::string load =
      server.f.run({"FUNCTION", "LOAD", library("l", "return redis[('x'):rep(2^21)]")});
  CHECK(load.size() < (1 << 20) + 200);

  const auto file =
      std::filesystem::temp_directory_path() / ("script-log-" + std::to_string(getpid()));
  const LogLevel level = log_level();
  REQUIRE(configure_log({.level = LogLevel::kWarning, .json = false, .file = file}).ok());
  server.eval(text + "redis.log(redis.LOG_WARNING, 'a', s, s)");
  REQUIRE(configure_log({.level = level, .json = false, .file = {}}).ok());
  CHECK(std::filesystem::file_size(file) > 1 << 20);
  CHECK(std::filesystem::file_size(file) < (1 << 20) + 200);
  std::filesystem::remove(file);
}

TEST_CASE("eval: the copies of cmsgpack and cjson count as the script's memory") {
  FullServer server;
  const std::string text =
      "local s = string.rep('x', 2^16) for i = 1, 6 do s = s .. s end collectgarbage() "
      "collectgarbage() ";
  CHECK(server.eval(text + "return #cmsgpack.pack(s)") == ":4194309\r\n");
  CHECK(has(server.eval(text + "return #cmsgpack.pack(s, s)"), "not enough memory"));
  CHECK(has(
      server.eval(text + "return #cjson.encode({s, setmetatable({}, {__is_cjson_array = true})})"),
      "not enough memory"));
}

TEST_CASE("functions: names and descriptions count as the library's memory") {
  FullServer server;
  const auto load = [&server](const std::string& count, const std::string& arguments) {
    return server.f.run(
        {"FUNCTION", "LOAD", "REPLACE",
         library("l", "local s, f = ('x'):rep(2^18), function() end for i = 1, " + count +
                          " do redis.register_function(" + arguments + ") end")});
  };
  for (const char* arguments : {"{function_name = i, callback = f, description = s}",
                                "{function_name = s .. i, callback = f}", "s .. i, f"}) {
    CHECK(has(load("100", arguments), "not enough memory"));
    CHECK(load("10", arguments) == "$1\r\nl\r\n");
  }
}

TEST_CASE("eval: the arguments of a call count as the script's memory") {
  FullServer server;
  const auto call = [&server](const std::string& words, int megabytes) {
    return server.eval("local s, t = string.rep('x', 2^20), {" + words + "} for i = 1, " +
                       std::to_string(megabytes) +
                       " do t[#t + 1] = s end return type(redis.pcall(unpack(t)))");
  };
  CHECK(call("'rpush', 'l'", 10) == "$6\r\nnumber\r\n");
  CHECK(has(call("'rpush', 'l'", 20), "not enough memory"));
  CHECK(server.f.run({"LLEN", "l"}) == ":10\r\n");
  CHECK(call("'pubsub', 'numsub'", 1) == "$5\r\ntable\r\n");
  CHECK(has(call("'ft.search', 'i', '*', 'return', 10", 10), "not enough memory"));
}

TEST_CASE("eval: a script can be ended while it takes a long reply, or its result is written") {
  constexpr size_t kElements = 10'000;
  struct Killer final : ScriptHost {
    std::string call(std::span<const std::string_view>, ReplyWriter& reply) override {
      reply.array(kElements);
      for (size_t i = 0; i < kElements; ++i) reply.bulk("job");
      return {};
    }
    std::optional<bool> permits(std::span<const std::string_view>) const override { return {}; }
    std::string_view interrupt() override { return ++looks < 5 ? "" : "killed"; }
    int looks = 0;
  };
  Surroundings around;
  Scripts scripts(around.limits);
  for (const char* text : {"return #redis.call('lrange', 'jobs', 0, -1)",
                           "local t = {set = {}} for i = 1, 4 do t = {t, t} end return t",
                           "local t = {} for i = 1, 14 do t = {t, t} end return t"}) {
    Killer killer;
    Output output;
    ReplyWriter reply(&output);
    reply.ok();
    std::string error, written;
    scripts.run(*scripts.load(text, &error), {killer, {}, {}, reply});
    output.copy_to(&written);
    CHECK(written.starts_with("+OK\r\n-ERR killed"));
    CHECK(std::ranges::count(written, '\n') == 2);
    CHECK(killer.looks == 5);
  }
}

}  // namespace holdfast::script_bounds_test

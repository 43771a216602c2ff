// See key_flow.h.
#include "script/key_flow.h"

#include <algorithm>
#include <array>
#include <bit>
#include <map>
#include <utility>
#include <vector>

#include "base/assert.h"

namespace holdfast {
namespace key_flow {
namespace {

// One kind of value. Nil and the booleans have none, because they cannot be a word of a command,
// and can neither be called nor hold anything.
enum Kind : size_t {
  kData,
  kKey,
  kSuffixedKey,
  kKeysTable,
  kServerTable,
  kTableLibrary,
  kCallsCommand,  // redis.call and redis.pcall
  kRegisters,     // redis.register_function
  kInspects,      // a function that keeps and calls none of its arguments, and returns one value
  kIterates,      // pairs and ipairs
  kGivesNext,
  kGivesElements,
  kInserts,
  kAsserts,
  kCallsProtected,
  kFirstFunction,  // The chunk's functions follow, and then its tables and its names of commands.
};

struct NamedKind {
  std::string_view name;
  Kind kind;
};

// Any other global, such as _G or loadstring, may lead to redis.call unseen.
constexpr NamedKind kGlobals[] = {{"KEYS", kKeysTable},
                                  {"ARGV", kData},
                                  {"redis", kServerTable},
                                  {"server", kServerTable},
                                  {"tonumber", kInspects},
                                  {"tostring", kInspects},
                                  {"type", kInspects},
                                  {"rawequal", kInspects},
                                  {"ipairs", kIterates},
                                  {"pairs", kIterates},
                                  {"next", kGivesNext},
                                  {"unpack", kGivesElements},
                                  {"table", kTableLibrary},
                                  {"assert", kAsserts},
                                  {"pcall", kCallsProtected},
                                  {"string", kData},
                                  {"math", kData},
                                  {"cjson", kData},
                                  {"cmsgpack", kData},
                                  {"struct", kData},
                                  {"bit", kData},
                                  {"os", kData},
                                  {"coroutine", kData},
                                  {"error", kData},
                                  {"select", kData},
                                  {"xpcall", kData},
                                  {"rawget", kData},
                                  {"rawset", kData},
                                  {"getmetatable", kData},
                                  {"setmetatable", kData},
                                  {"collectgarbage", kData},
                                  {"gcinfo", kData},
                                  {"_VERSION", kData}};
constexpr NamedKind kOfServer[] = {
    {"call", kCallsCommand}, {"pcall", kCallsCommand}, {"register_function", kRegisters}};
constexpr NamedKind kOfTableLibrary[] = {
    {"insert", kInserts}, {"remove", kGivesElements}, {"concat", kInspects}, {"getn", kInspects}};

Kind kind_named(std::span<const NamedKind> rows, std::string_view name, Kind otherwise) {
  const auto found = std::ranges::find(rows, name, &NamedKind::name);
  return found == rows.end() ? otherwise : found->kind;
}

// A set of kinds, or of registers.
class Set {
 public:
  static constexpr size_t kCapacity = 512;

  static Set of(size_t member) {
    Set set;
    set.put(member);
    return set;
  }

  bool has(size_t member) const { return (words_[member / 64] >> member % 64 & 1) != 0; }
  bool empty() const { return words_ == Words(); }
  void put(size_t member) { words_[member / 64] |= uint64_t{1} << member % 64; }
  // Returns whether the set has grown.
  bool add(const Set& other) {
    uint64_t gained = 0;
    for (size_t i = 0; i < words_.size(); ++i) {
      gained |= other.words_[i] & ~words_[i];
      words_[i] |= other.words_[i];
    }
    return gained != 0;
  }
  Set operator|(Set other) const {
    other.add(*this);
    return other;
  }
  Set without(Set other) const {
    for (size_t i = 0; i < words_.size(); ++i) other.words_[i] = words_[i] & ~other.words_[i];
    return other;
  }
  template <typename Visit>
  void for_each(Visit visit) const {
    for (size_t i = 0; i < words_.size(); ++i) {
      for (uint64_t left = words_[i]; left != 0; left &= left - 1) {
        visit(64 * i + static_cast<size_t>(std::countr_zero(left)));
      }
    }
  }

 private:
  using Words = std::array<uint64_t, kCapacity / 64>;
  Words words_ = {};
};

// The arguments or the results of a call.
struct List {
  std::vector<Set> first = {};
  Set rest = {};  // Any number of these may follow.

  const Set& at(size_t i) const { return i < first.size() ? first[i] : rest; }
  List from(size_t i) const {
    return {{first.begin() + static_cast<ptrdiff_t>(std::min(i, first.size())), first.end()}, rest};
  }
  // Returns whether the list has grown. Its length is bounded, because recursion can prolong it.
  bool add(const List& other) {
    constexpr size_t kMaxLength = 32;
    const size_t length = std::clamp(other.first.size(), first.size(), kMaxLength);
    bool grown = length > first.size();
    first.resize(length, rest);
    for (size_t i = 0; i < length; ++i) grown |= first[i].add(other.at(i));
    for (size_t i = length; i <= other.first.size(); ++i) grown |= rest.add(other.at(i));
    return rest.add(other.rest) || grown;
  }
};

// A local that inner functions use.
struct Upvalue {
  size_t owner = 0;   // the function that declares it
  Set held = {};      // all that it ever holds
  Set assigned = {};  // what inner functions assign to it
};

struct Frame {
  std::vector<Set> registers;
  Set shared = {};  // the registers that are upvalues now
};

// When a function may run. A script is only loaded, and a library's functions are then called.
enum Time : uint8_t { kWhileLoading = 1, kWhileCalled = 2, kWhileEscaped = 4, kAtAnyTime = 7 };

struct FunctionFacts {
  uint8_t times = 0;  // of Time
  bool is_registered = false;
  KeyReach reach = KeyReach::kDeclared;  // of its own commands
  List arguments, results;
  Set callees;  // by their places
  std::vector<Upvalue*> upvalues;
  std::map<size_t, Upvalue> locals;  // by register
  std::map<size_t, Frame> frames;    // at the targets of jumps
  std::map<size_t, size_t> tables;   // the kind that each of its constructors makes
};

struct TableFacts {
  size_t owner = 0;  // the function that makes it
  std::map<std::string_view, Set> fields = {};
  Set unnamed = {};  // what is stored under a number, or under a name that is computed
  Set all = {};
};

using Name = const std::string*;  // of a field; null if it is not a constant string

class Flow {
 public:
  Flow(std::span<const LuaFunction> code, LuaChunk chunk, const CommandTable& commands)
      : code_(code),
        is_library_(chunk == LuaChunk::kLibrary),
        commands_(commands),
        functions_(code.size()),
        kinds_(kFirstFunction + code.size()) {}

  LibraryReach follow() {
    functions_[0].times = kWhileLoading;
    while (std::exchange(grown_, false) && !is_lost()) {
      for (current_ = 0; current_ < code_.size(); ++current_) {
        if (facts().times != 0) run_function();
      }
      Set(escaped_).for_each([this](size_t kind) { follow_escaped(kind); });
    }
    if (is_lost()) return {};
    LibraryReach reach{.of_all = KeyReach::kDeclared};
    for (size_t i = 0; i < code_.size(); ++i) {
      if (!is_library_ || (functions_[i].times & kWhileEscaped) != 0) {
        reach.of_all = std::max(reach.of_all, functions_[i].reach);
      }
      if (!functions_[i].is_registered) continue;
      KeyReach& of_line = reach.by_line[code_[i].first_line];
      Set seen;
      of_line = std::max(of_line, reach_with_callees(i, &seen));
    }
    return reach;
  }

 private:
  // A step handles about one set. These bounds are some tens of milliseconds, and 8 MiB.
  static constexpr size_t kMaxSteps = 2'000'000, kMaxKeptSets = 128 << 10;

  bool is_lost() const { return is_lost_ || steps_ > kMaxSteps || kept_sets_ > kMaxKeptSets; }
  FunctionFacts& facts() { return functions_[current_]; }
  bool is_function(size_t kind) const {
    return kind >= kFirstFunction && kind < kFirstFunction + code_.size();
  }

  KeyReach reach_with_callees(size_t function, Set* seen) const {
    KeyReach reach = functions_[function].reach;
    seen->put(function);
    functions_[function].callees.for_each([&](size_t callee) {
      if (!seen->has(callee)) reach = std::max(reach, reach_with_callees(callee, seen));
    });
    return reach;
  }

  // --- values that get out of sight ---

  void escape(const Set& value) { grown_ |= escaped_.add(value); }
  void escape(const List& values) {
    for (const Set& value : values.first) escape(value);
    escape(values.rest);
  }

  void follow_escaped(size_t kind) {  // F2
    is_lost_ |= kind == kKeysTable || kind == kServerTable || kind == kCallsCommand;
    if (is_function(kind)) escape(enter(kind, {.rest = Set::of(kData)}, kAtAnyTime));
    if (const auto table = tables_.find(kind); table != tables_.end()) escape(table->second.all);
  }

  // Returns what a local or a table of the function `owner` holds once it is given `value` (F3).
  Set stored(size_t owner, Set value) {
    const bool outlives_call = is_library_ && (functions_[owner].times & kWhileLoading) != 0 &&
                               (facts().times & kWhileCalled) != 0;
    if (!outlives_call) return value;
    escape(value);
    return value | Set::of(kData);
  }

  // --- constants and tables ---

  // Beyond the capacity of a set, further tables and names are data.
  size_t new_kind() { return kinds_ < Set::kCapacity ? kinds_++ : kData; }

  Set constant(size_t index) {
    const std::optional<std::string>& text = code_[current_].constants[index];
    const Command* command = text ? commands_.find(*text) : nullptr;
    if (command == nullptr) return Set::of(kData);
    const auto [named, is_new] = kind_of_command_.try_emplace(command);
    if (is_new) named->second = new_kind();
    if (is_new && named->second != kData) command_of_kind_[named->second] = command;
    return Set::of(named->second);
  }

  Set global(std::string_view name) {
    const Kind kind = kind_named(kGlobals, name, kFirstFunction);
    is_lost_ |= kind == kFirstFunction;
    if (name == "setmetatable") grown_ |= !std::exchange(has_metatables_, true);
    return Set::of(kind);
  }

  Set new_table(size_t place) {
    const auto [made, is_new] = facts().tables.try_emplace(place);
    if (is_new) made->second = new_kind();
    if (is_new && made->second != kData) tables_[made->second].owner = current_;
    return Set::of(made->second);
  }

  Set read(const Set& object, Name name) {
    Set value;
    object.for_each([&](size_t kind) {
      ++steps_;
      if (const auto found = tables_.find(kind); found != tables_.end()) {
        const TableFacts& table = found->second;
        value.add(name == nullptr ? table.all : table.unnamed);
        const auto field = name == nullptr ? table.fields.end() : table.fields.find(*name);
        if (field != table.fields.end()) value.add(field->second);
        if (escaped_.has(kind)) value.put(kData);
      } else if (kind == kKeysTable) {
        value.put(kKey);
      } else if (name == nullptr) {
        is_lost_ |= kind == kServerTable;
        value.put(kData);
      } else {
        value.put(kind == kServerTable    ? kind_named(kOfServer, *name, kData)
                  : kind == kTableLibrary ? kind_named(kOfTableLibrary, *name, kData)
                                          : kData);
      }
    });
    return value;
  }

  void write(const Set& object, Name name, const Set& value) {
    object.for_each([&](size_t kind) {
      ++steps_;
      const auto found = tables_.find(kind);
      is_lost_ |= kind == kKeysTable;
      if (found == tables_.end()) return escape(value);
      TableFacts& table = found->second;
      const Set kept = stored(table.owner, value);
      if (name != nullptr && !table.fields.contains(*name)) ++kept_sets_;
      grown_ |= (name == nullptr ? table.unnamed : table.fields[*name]).add(kept);
      table.all.add(kept);
    });
  }

  // --- commands ---

  KeyReach reach_of_key(const Set& key) {
    // A library's escaped function may still have the key of an earlier call (F3).
    if (is_library_ && (facts().times & kWhileEscaped) != 0) return KeyReach::kAny;
    if (!key.without(Set::of(kKey) | Set::of(kSuffixedKey)).empty()) return KeyReach::kAny;
    return key.has(kSuffixedKey) ? KeyReach::kSuffixed : KeyReach::kDeclared;
  }

  KeyReach reach_of_command(const Command& command, const List& words) {
    if (command.has(kReachesOut) || !command.subcommands.empty()) return KeyReach::kAny;
    // Another database has a slot of its own.
    if (!command.spec.keys[0].has_keys() &&
        (command.has(kWrite) || command.has(kReadonly) || command.full_name == "select")) {
      return KeyReach::kAny;
    }
    KeyReach reach = KeyReach::kDeclared;
    for (const KeySpec& spec : command.spec.keys) {
      if (spec.find == KeySpec::kNone) continue;
      // Only keys in fixed places can be found. The channel of SPUBLISH has a slot of its own.
      if (spec.find != KeySpec::kRange || !spec.has_keys()) return KeyReach::kAny;
      const ptrdiff_t count = std::ssize(words.first);
      const ptrdiff_t last = spec.last >= 0       ? spec.last
                             : words.rest.empty() ? count + spec.last
                                                  : count + spec.first + spec.step;
      for (ptrdiff_t i = spec.first; i <= last; i += spec.step, ++steps_) {
        reach = std::max(reach, reach_of_key(words.at(static_cast<size_t>(i))));
      }
    }
    return reach;
  }

  void call_command(const List& words) {
    words.at(0).for_each([&](size_t kind) {
      const auto named = command_of_kind_.find(kind);
      const bool is_known = named != command_of_kind_.end();
      facts().reach = std::max(facts().reach,
                               is_known ? reach_of_command(*named->second, words) : KeyReach::kAny);
    });
  }

  // --- calls ---

  const List& enter(size_t kind, const List& arguments, uint8_t times) {
    FunctionFacts& callee = functions_[kind - kFirstFunction];
    grown_ |= callee.arguments.add(arguments) || (times & ~callee.times) != 0;
    callee.times |= times;
    return callee.results;
  }

  // The callback is the second argument, or a field of the first.
  void register_function(const List& arguments) {
    (arguments.at(1) | read(arguments.at(0), nullptr)).for_each([this](size_t kind) {
      if (!is_function(kind)) return;
      enter(kind, {{Set::of(kKeysTable), Set::of(kData)}}, kWhileCalled);
      functions_[kind - kFirstFunction].is_registered = true;
    });
  }

  // The second result may be an error. A pcall of pcall is not followed, so this recursion ends.
  List call_protected(const List& arguments) {
    Set callee = arguments.at(0).without(Set::of(kCallsProtected));
    if (arguments.at(0).has(kCallsProtected)) callee.put(kData);
    List results = call(callee, arguments.from(1));
    results.add({{Set::of(kData)}});
    results.first.emplace(results.first.begin());
    return results;
  }

  List call_one(size_t kind, const List& arguments) {
    const Set data = Set::of(kData);
    if (is_function(kind)) {
      facts().callees.put(kind - kFirstFunction);
      return enter(kind, arguments, facts().times);
    }
    switch (kind) {
      case kCallsCommand:
        call_command(arguments);
        return {{data}};
      case kRegisters:
        register_function(arguments);
        return {};
      case kInspects:
        return {{data}};
      case kIterates:
        return {{Set::of(kGivesNext), arguments.at(0), data}};
      case kGivesNext:
        return {{data, read(arguments.at(0), nullptr)}};
      case kGivesElements:
        return {.rest = read(arguments.at(0), nullptr)};
      case kInserts:
        write(arguments.at(0), nullptr, arguments.at(1) | arguments.at(2));
        return {};
      case kAsserts:
        return arguments;
      case kCallsProtected:
        return call_protected(arguments);
      default:
        escape(arguments);
        return {.rest = data};
    }
  }

  List call(const Set& callee, const List& arguments) {
    constexpr size_t kStepsOfCall = 16;
    List results;
    callee.for_each([&](size_t kind) {
      steps_ += kStepsOfCall + arguments.first.size();
      if (!is_lost()) results.add(call_one(kind, arguments));
    });
    return results;
  }

  // --- instructions ---

  Set& at(size_t index) {
    HF_ASSERT(index < frame_.registers.size());
    return frame_.registers[index];
  }
  Set operand(size_t index) {
    constexpr size_t kFirst = LuaInstruction::kFirstConstant;
    return index < kFirst ? at(index) : constant(index - kFirst);
  }

  // A metamethod may get the subscript, and pairs() returns it as data.
  Name subscript(size_t index) {
    if (index < LuaInstruction::kFirstConstant) {
      escape(at(index));
      return nullptr;
    }
    const auto& text = code_[current_].constants[index - LuaInstruction::kFirstConstant];
    return text ? &*text : nullptr;
  }

  // Lua counts arguments and results from 1. With 0, they end with those that the instruction
  // before has left open.
  List take_list(size_t first, size_t count_plus_one) {
    List list;
    const size_t end = count_plus_one == 0 ? open_at_ : first + count_plus_one - 1;
    for (size_t i = first; i < end; ++i) list.first.push_back(at(i));
    if (count_plus_one != 0) return list;
    list.first.insert(list.first.end(), open_.first.begin(), open_.first.end());
    list.rest = open_.rest;
    return list;
  }
  void put_list(size_t first, size_t count_plus_one, List list) {
    for (size_t i = 0; i + 1 < count_plus_one; ++i) at(first + i) = list.at(i);
    open_at_ = first;
    open_ = std::move(list);
  }

  void join(Frame& target) {
    steps_ += frame_.registers.size();
    grown_ |= target.shared.add(frame_.shared);
    for (size_t i = 0; i < target.registers.size(); ++i) grown_ |= target.registers[i].add(at(i));
  }
  void branch_to(size_t place) {
    const auto [target, is_new] = facts().frames.try_emplace(place, frame_);
    if (is_new) kept_sets_ += frame_.registers.size();
    grown_ |= is_new;
    join(target->second);
  }
  void jump_to(size_t place) {
    branch_to(place);
    goes_on_ = false;
  }

  // With a metatable, the result of an operator can be anything.
  Set concatenate(size_t first, size_t last) {
    for (size_t i = first; i <= last; ++i, ++steps_) escape(at(i));
    Set result;
    at(first).for_each([&](size_t kind) {
      result.put(kind == kKey || kind == kSuffixedKey ? kSuffixedKey : kData);
    });
    if (has_metatables_) result.put(kData);
    return result;
  }

  // The instructions from `next` on name the upvalues. Returns the closure.
  Set close_over(size_t function, size_t next) {
    std::vector<Upvalue*>& upvalues = functions_[function].upvalues;
    upvalues.clear();
    for (const LuaInstruction& names :
         std::span(code_[current_].code).subspan(next, code_[function].upvalues)) {
      const bool is_local = names.operation() == LuaOperation::kMove;
      upvalues.push_back(is_local ? &facts().locals[names.b()] : facts().upvalues[names.b()]);
      if (!is_local) continue;
      upvalues.back()->owner = current_;
      frame_.shared.put(names.b());
    }
    return Set::of(kFirstFunction + function);
  }

  void assign_upvalue(Upvalue& upvalue, const Set& value) {
    const Set kept = stored(upvalue.owner, value);
    grown_ |= upvalue.assigned.add(kept);
    upvalue.held.add(kept);
  }

  // `next` is the place of the instruction behind it.
  void run_instruction(const LuaInstruction& instruction, size_t next) {
    using enum LuaOperation;
    const size_t a = instruction.a(), b = instruction.b(), c = instruction.c();
    const LuaFunction& function = code_[current_];
    const Set data = Set::of(kData);
    switch (instruction.operation()) {
      case kMove:
        at(a) = at(b);
        return;
      case kLoadK:
        at(a) = constant(instruction.bx());
        return;
      case kLoadBool:
        at(a) = {};
        if (c != 0) jump_to(next + 1);
        return;
      case kLoadNil:
        for (size_t i = a; i <= b; ++i, ++steps_) at(i) = {};
        return;
      case kGetUpval:
        at(a) = facts().upvalues[b]->held;
        return;
      case kSetUpval:
        return assign_upvalue(*facts().upvalues[b], at(a));
      case kGetGlobal:
        at(a) = global(function.constants[instruction.bx()].value_or(""));
        return;
      case kSetGlobal:
        is_lost_ = true;
        return;
      case kGetTable:
        at(a) = read(at(b), subscript(c));
        return;
      case kSelf: {
        const Set object = at(b);
        at(a) = read(object, subscript(c));
        at(a + 1) = object;
        return;
      }
      case kSetTable:
        return write(at(a), subscript(b), operand(c));
      case kNewTable:
        at(a) = new_table(next);
        return;
      case kSetList: {
        const List elements = take_list(a + 1, b == 0 ? 0 : b + 1);
        for (size_t i = 0; i <= elements.first.size(); ++i) write(at(a), nullptr, elements.at(i));
        return;
      }
      case kAdd:
      case kSub:
      case kMul:
      case kDiv:
      case kMod:
      case kPow:
        escape(operand(b) | operand(c));  // The metamethod of one operand gets the other.
        [[fallthrough]];
      case kUnm:
      case kNot:
      case kLen:
        at(a) = data;
        return;
      case kConcat:
        at(a) = concatenate(b, c);
        return;
      case kJmp:
      case kForPrep:
        return jump_to(instruction.target(next));
      case kEq:
      case kLt:
      case kLe:
      case kTest:
        return branch_to(next + 1);
      case kTestSet:
        branch_to(next + 1);
        at(a) = at(b);
        return;
      case kCall:
      case kTailCall:  // A kReturn follows it, which takes all its results.
        return put_list(a, c, call(at(a), take_list(a + 1, b)));
      case kReturn:
        grown_ |= facts().results.add(take_list(a, b));
        goes_on_ = false;
        return;
      case kForLoop:
        at(a + 3) = data;
        return branch_to(instruction.target(next));
      case kTForLoop:
        put_list(a + 3, c + 1, call(at(a), {{at(a + 1), at(a + 2)}}));
        at(a + 2).add(at(a + 3));
        return branch_to(next + 1);
      case kClose:
        Set(frame_.shared).for_each([&](size_t index) {
          if (index >= a) frame_.shared = frame_.shared.without(Set::of(index));
        });
        return;
      case kClosure:
        at(a) = close_over(function.inner[instruction.bx()], next);
        return;
      case kVararg:
        return put_list(a, b, facts().arguments.from(function.parameters));
    }
  }

  // How many of the words behind the instruction are its operands.
  size_t further_words(const LuaInstruction& instruction) const {
    if (instruction.operation() == LuaOperation::kSetList) return instruction.c() == 0 ? 1 : 0;
    if (instruction.operation() != LuaOperation::kClosure) return 0;
    return code_[code_[current_].inner[instruction.bx()]].upvalues;
  }

  void run_function() {
    const LuaFunction& function = code_[current_];
    frame_ = {std::vector<Set>(function.registers)};
    steps_ += function.registers;
    for (size_t i = 0; i < function.parameters; ++i) at(i) = facts().arguments.at(i);
    if (function.has_arg_table) {
      escape(facts().arguments.from(function.parameters));
      at(function.parameters) = Set::of(kData);
    }
    goes_on_ = true;
    for (size_t place = 0; place < function.code.size() && !is_lost(); ++place, ++steps_) {
      if (const auto target = facts().frames.find(place); target != facts().frames.end()) {
        if (goes_on_) join(target->second);
        frame_ = target->second;
        goes_on_ = true;
      }
      const LuaInstruction& instruction = function.code[place];
      if (goes_on_) {
        // Any instruction may run an inner function, which reads and assigns these locals.
        frame_.shared.for_each([this](size_t index) {
          ++steps_;
          Upvalue& upvalue = facts().locals[index];
          grown_ |= upvalue.held.add(at(index));
          at(index).add(upvalue.assigned);
        });
        run_instruction(instruction, place + 1);
      }
      place += further_words(instruction);
    }
  }

  const std::span<const LuaFunction> code_;
  const bool is_library_;
  const CommandTable& commands_;

  std::vector<FunctionFacts> functions_;
  std::map<size_t, TableFacts> tables_;  // by kind
  std::map<size_t, const Command*> command_of_kind_;
  std::map<const Command*, size_t> kind_of_command_;
  size_t kinds_;
  Set escaped_;
  bool has_metatables_ = false;
  bool grown_ = true;  // This round has found something new, so there is another.
  bool is_lost_ = false;
  size_t steps_ = 0, kept_sets_ = 0;

  // These describe the function that runs.
  size_t current_ = 0;
  Frame frame_;
  bool goes_on_ = false;  // The last instruction leads to the next.
  List open_;             // the results of a call or of "..." whose number is not fixed
  size_t open_at_ = 0;    // the register at which they begin
};

}  // namespace
}  // namespace key_flow

LibraryReach follow_keys(std::span<const LuaFunction> functions, LuaChunk chunk,
                         const CommandTable& commands) {
  using namespace key_flow;
  if (functions.empty() || kFirstFunction + functions.size() > Set::kCapacity) return {};
  return Flow(functions, chunk, commands).follow();
}

}  // namespace holdfast

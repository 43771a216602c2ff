// Whether a script or a function stays in the slots of the keys that it declares.
//
// A gateway must know that to keep a script in order with the rest of its pipeline (G2), and a node
// need not prepare a script for starting over if it cannot leave its slot. The answer comes from
// the flow of values through the compiled code (key_flow.h). Whatever cannot be followed there
// counts as any key, which costs only speed.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string_view>

#include "resp/command_table.h"

namespace holdfast {

// A KeyReach says which keys a script or function may use. Each value includes those before it.
// The numbers must not change, because nodes tell them to gateways (GATEWAY REACH).
enum class KeyReach : uint8_t {
  kDeclared = 0,
  kSuffixed = 1,  // It also uses keys that begin with a declared one, such as KEYS[1] .. ':n'.
  kAny = 2,
};

// What the functions of one library may use.
struct LibraryReach {
  KeyReach of_all = KeyReach::kAny;
  std::map<int, KeyReach> by_line = {};  // what those that begin on a line may use besides

  KeyReach of_function(int first_line) const;
};

// Both take the text as the client has sent it, with its first line "#!lua".
KeyReach reach_of_script(std::string_view script, const CommandTable& commands);
LibraryReach reach_of_library(std::string_view library, const CommandTable& commands);

// `args` are the words of an EVAL, an FCALL or their like, whose code has that reach.
bool stays_in_declared_slots(KeyReach reach, std::span<const std::string_view> args);

}  // namespace holdfast

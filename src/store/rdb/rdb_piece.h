// RdbPiece: the commands that add the next piece of a large value to its key (rdb_large_value.h).
#pragma once

#include <cstddef>
#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

#include "base/codec.h"
#include "store/rdb/rdb_codec.h"
#include "store/types/listpack.h"

namespace holdfast {

struct RdbPiece {
  using Command = std::vector<std::string>;
  // Which commands the reader of the file wants for the rest of the value.
  enum class Wanted : uint8_t {
    kExact,     // Consumer groups go by RESTORE ADDGROUPS, which only Holdfast has.
    kStandard,  // They go by XGROUP and XCLAIM, as in an append-only file of Redis.
    kNothing,
  };
  // A word counts as this many bytes more than it has, because tiny elements take time, too.
  static constexpr size_t kWordBytes = 64;

  void begin(std::initializer_list<std::string_view> words) {
    commands.emplace_back();
    for (const std::string_view word : words) add(word);
  }
  void add(std::string_view word) { add_to(commands.back(), word); }
  // Adds a word to the piece's first command, which is NAME KEY WORD...
  void extend(std::string_view name, std::string_view word) {
    if (commands.empty()) begin({name, key});
    add_to(commands.front(), word);
  }
  // Each member of a hash or set may cost the server a page, and a command has all its pages in
  // memory at once.
  bool full() const {
    constexpr size_t kMaxMembers = 256;
    return bytes > enough_bytes || members >= kMaxMembers;
  }
  void clear() {
    commands.clear();
    bytes = members = 0;
  }

  static std::vector<std::string_view> words_of(const Command& command) {
    return {command.begin(), command.end()};
  }

  // Whether commands are still to be made. If `sound` is false, the value is damaged.
  bool goes_on(bool sound = true) {
    damaged = damaged || (!sound && wanted != Wanted::kNothing);
    return wanted != Wanted::kNothing && !damaged;
  }
  // Decodes what RdbWalk::raw_string() gave. Returns goes_on().
  bool decode(std::string_view raw, std::string* text) {
    Reader in(raw);
    return goes_on() && goes_on(take_rdb_string(in, Listpack::kMaxBytes, text));
  }

  std::string key;
  size_t enough_bytes = 0;
  size_t members = 0;  // of a hash or set
  Wanted wanted = Wanted::kExact;
  bool damaged = false;  // RESTORE would refuse the value, so no more commands are made.
  bool inexact = false;  // kStandard has left something out.
  std::vector<Command> commands;
  size_t bytes = 0;

 private:
  void add_to(Command& command, std::string_view word) {
    command.emplace_back(word);
    bytes += word.size() + kWordBytes;
  }
};

}  // namespace holdfast

// ImportReport: what an import from files has taken and left out, and how it tells the user.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast {

inline constexpr std::string_view kAlreadyThere = "already on the server (--replace overwrites)";

// Counts names, and keeps the first few to show.
struct NameTally {
  void add(std::string_view name);
  void add(const NameTally& other);
  // The names in quotes, with "..." if there are more.
  std::string text() const;

  uint64_t count = 0;
  std::vector<std::string> some;
};

struct ImportReport {
  void leave_out(std::string_view why, std::string_view key);
  bool took_something() const { return keys + libraries + commands > 0; }
  bool left_something_out() const { return !left_out.empty() || foreign_indexes || evicted > 0; }
  // `only_checked`: the files were read, and nothing was sent.
  void print(bool only_checked, double seconds) const;

  uint64_t keys = 0, libraries = 0, indexes = 0, commands = 0;
  uint64_t expired = 0, evicted = 0;
  uint64_t inexact = 0;  // streams whose groups went by XCLAIM
  size_t cut_off = 0;    // bytes at the end that are no whole command
  std::vector<std::string> kept_indexes;
  NameTally kept;  // because of --missing
  bool foreign_indexes = false;
  std::map<std::string, NameTally, std::less<>> left_out;  // by reason
};

}  // namespace holdfast

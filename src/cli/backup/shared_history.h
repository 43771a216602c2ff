// SharedHistory: the files of a backup's folder `shared` (backup_shared.h), as an archive keeps
// them. Each manifest has them all, so only the newest is whole, and each other one is its
// difference from the next. The oldest can then be dropped without a change of the others.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace holdfast {

struct SharedHistory {
  // The path of a state's file within the backup, and back. Nothing: it is another file.
  static std::string path_of(int64_t since_ms);
  static std::optional<int64_t> time_of(std::string_view path);

  // False: the state is not later than all others.
  bool add(int64_t since_ms, std::string_view bytes);
  // False: there is no later state.
  bool add_older(int64_t since_ms, std::string_view difference);
  void remove_upto(int64_t since_ms);
  int64_t newest_ms() const { return states.empty() ? -1 : states.rbegin()->first; }
  // Gives `take` the whole files, the newest first, until it returns false. kCorrupt: a difference
  // makes no sense.
  Status visit(const std::function<bool(int64_t since_ms, std::string_view bytes)>& take) const;

  std::map<int64_t, std::string> states;
};

}  // namespace holdfast

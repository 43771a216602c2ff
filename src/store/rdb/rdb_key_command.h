// RdbKeyCommand: what makes a key of an RDB file one of a server's: SET or RESTORE.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "store/rdb/rdb_file.h"

namespace holdfast {

struct RdbKeyCommand {
  // Of the file's newest key, which has a value that can be taken. `replace`: whatever is there.
  // False: it is a string that is none.
  bool make(const RdbFile& file, bool replace);

  std::vector<std::string_view> words;  // into what follows, and into the file's

 private:
  std::string payload_, expires_;
};

}  // namespace holdfast

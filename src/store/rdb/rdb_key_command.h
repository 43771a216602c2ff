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

  bool documents_as_strings = false;
  std::vector<std::string_view> words;  // into what follows, and into the file's

 private:
  std::string payload_, expires_;
};

// The command that makes the file's newest index, unless there is one of its name. A server refuses
// it if the definition is damaged.
std::vector<std::string_view> index_command(const RdbFile& file);

}  // namespace holdfast

// See rdb_key_command.h.
#include "store/rdb/rdb_key_command.h"

#include "store/rdb/rdb_codec.h"
#include "store/rdb/rdb_value.h"

namespace holdfast {

bool RdbKeyCommand::make(const RdbFile& file, bool replace) {
  const RdbFile::Key& key = file.key();
  const std::string& value = file.value().payload;
  expires_ = std::to_string(key.expire_at_ms);
  if (value[0] == 0) {  // a string: SET costs less
    constexpr uint64_t kLongest = uint64_t{1} << 32;
    Reader in(std::string_view(value).substr(1));
    if (!take_rdb_string(in, kLongest, &payload_)) return false;
    words = {"SET", key.name, payload_};
    if (key.expire_at_ms != 0) words.insert(words.end(), {"PXAT", expires_});
    if (!replace) words.emplace_back("NX");
  } else {
    payload_ = value;
    put_dump_footer(file.version(), &payload_);
    words = {"RESTORE", key.name, expires_, payload_, "ABSTTL"};
    if (replace) words.emplace_back("REPLACE");
  }
  return true;
}

}  // namespace holdfast

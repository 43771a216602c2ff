// See rdb_key_command.h.
#include "store/rdb/rdb_key_command.h"

#include "store/effects/effect.h"
#include "store/rdb/rdb_codec.h"
#include "store/rdb/rdb_value.h"
#include "store/types/document.h"

namespace holdfast {
namespace {

// REQUIRES: the value is a string or a document.
bool read_as_string(std::string_view value, std::string* text) {
  constexpr uint64_t kLongest = uint64_t{1} << 32;
  if (Reader in(value); in.fixed<uint8_t>() == 0) return take_rdb_string(in, kLongest, text);
  ObjectType type;
  Collection document;
  if (!decode_collection(value, {}, &type, &document)) return false;
  text->clear();
  document_root(document).append_to(text);
  destroy_collection(type, document);
  return true;
}

}  // namespace

bool RdbKeyCommand::make(const RdbFile& file, bool replace) {
  const RdbFile::Key& key = file.key();
  const std::string& value = file.value().payload;
  expires_ = std::to_string(key.expire_at_ms);
  if (ObjectType type; value[0] == 0 || (documents_as_strings && type_of_rdb(value, &type) &&
                                         type == ObjectType::kDocument)) {
    if (!read_as_string(value, &payload_)) return false;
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

std::vector<std::string_view> index_command(const RdbFile& file) {
  std::string_view name, definition;
  parse_library_image(file.value().payload, &name, &definition);
  return index_command(name, definition);
}

}  // namespace holdfast

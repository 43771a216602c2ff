// See rdb_file.h.
#include "store/rdb/rdb_file.h"

#include <utility>

#include "base/clock.h"
#include "base/text/parse_number.h"
#include "store/rdb/rdb_value.h"

namespace holdfast {
namespace {

constexpr std::string_view kRedis = "REDIS", kValkey = "VALKEY";
constexpr size_t kHeaderBytes = 9;
constexpr uint8_t kFirstOpcode = 200;
constexpr uint16_t kNewestRedis = 15, kNewestValkey = 80, kFirstWithChecksum = 5;

enum Opcode : uint8_t {
  kTemplate = 242,
  kKeyNotes = 243,   // of modules; Valkey: slots that were on their way
  kSlotSize = 244,   //
  kFunctions = 245,  //
  kModuleNotes = 247,
  kIdle = 248,
  kFrequency = 249,
  kAbout = 250,
  kSizes = 251,
  kExpiresMs = 252,
  kExpiresS = 253,
  kDatabase = 254,
  kEnd = 255,
};

}  // namespace

bool RdbFile::begins(std::string_view bytes) {
  return bytes.starts_with(kRedis) || bytes.starts_with(kValkey);
}

Result<RdbFile::Found> RdbFile::next(std::string_view* input) {
  if (std::exchange(piece_given_, false)) piece_.clear();
  Found found = Found::kNothing;
  while (found == Found::kNothing) {
    RdbWalk in(*input);
    if (version_ == 0) {
      found = take_header(in);
    } else if (value_again_) {
      found = take_value(in);
    } else {
      found = large_ ? take_piece(in) : take_section(in);
    }
    if (in.missing()) return Found::kNothing;
    if (!in.ok()) return Status::corrupt(in.why());
    if (in.at() > 0) crc_ = crc64(in.since(0), crc_);
    input->remove_prefix(in.at());
  }
  return found;
}

RdbFile::Found RdbFile::take_header(RdbWalk& in) {
  const std::string_view header = in.bytes(kHeaderBytes);
  if (!in.ok()) return Found::kNothing;
  of_valkey_ = header.starts_with(kValkey);
  const std::string_view digits = header.substr((of_valkey_ ? kValkey : kRedis).size());
  uint16_t version = 0;
  if (!begins(header) || parse_number(digits, &version) != std::errc() || version == 0) {
    in.refuse("it does not begin as an RDB file does");
  } else if (version > (of_valkey_ ? kNewestValkey : kNewestRedis)) {
    in.refuse("its version " + std::to_string(version) + " is of a newer " +
              (of_valkey_ ? "Valkey" : "Redis") + " than is known here");
  } else {
    version_ = version;
  }
  return Found::kNothing;
}

RdbFile::Found RdbFile::take_section(RdbWalk& in) {
  const auto opcode = in.fixed<uint8_t>();
  if (!in.ok()) return Found::kNothing;
  switch (opcode) {
    case kTemplate:
      if (!of_valkey_) take_template(in);
      return Found::kNothing;
    case kKeyNotes:
      if (of_valkey_) {
        in.refuse(
            "slots were on their way to the server that saved it, so not all of their keys "
            "are in it: save it again when they have come");
      }
      for (uint64_t count = in.length(); count > 0 && in.ok(); --count) {
        in.bytes(sizeof(uint32_t));
        skip_module_parts(in);
      }
      return Found::kNothing;
    case kSlotSize:
      in.lengths(3);
      return Found::kNothing;
    case kFunctions:
      value_.payload = in.string();
      return Found::kFunctions;
    case kModuleNotes: {
      const bool of_search = rdb_module_name(in.length()).starts_with("ft_index");
      in.lengths(2);
      RdbWalk count = in;  // The notes of search begin with the number of indexes, which may be 0.
      count.lengths(1);
      if (of_search && count.length() > 0) has_foreign_indexes_ = true;
      skip_module_parts(in);
      return Found::kNothing;
    }
    case kIdle:
      in.lengths(1);
      return Found::kNothing;
    case kFrequency:
      in.bytes(1);
      return Found::kNothing;
    case kAbout:
      return take_about(in);
    case kSizes:
      in.lengths(2);
      return Found::kNothing;
    case kExpiresMs:
      if (const auto at_ms = in.fixed<int64_t>(); in.ok()) expire_at_ms_ = at_ms;
      return Found::kNothing;
    case kExpiresS:
      if (const auto at_s = in.fixed<int32_t>(); in.ok()) expire_at_ms_ = at_s * kMsPerSecond;
      return Found::kNothing;
    case kDatabase:
      if (const uint64_t db = in.length(); in.ok()) db_ = db;
      return Found::kNothing;
    case kEnd:
      return take_end(in);
    default:
      // Types count up from 0, opcodes down from 255.
      if (opcode >= kFirstOpcode) {
        in.refuse("it has a section of opcode " + std::to_string(opcode) + ", which is not known" +
                  " here: a newer " + (of_valkey_ ? "Valkey" : "Redis") + " may have written it");
        return Found::kNothing;
      }
      return take_key(opcode, in);
  }
}

RdbFile::Found RdbFile::take_key(uint8_t type, RdbWalk& in) {
  key_ = {db_, in.string(), expire_at_ms_};
  type_ = type;
  return in.ok() ? take_value(in) : Found::kNothing;
}

bool RdbFile::want_whole(size_t bytes) {
  if (bytes <= whole_bytes_) return false;
  whole_bytes_ = bytes;
  large_ = nullptr;
  value_again_ = true;
  return true;
}

RdbFile::Found RdbFile::take_value(RdbWalk& in) {
  const RdbWalk before_value = in;
  RdbSavedValue value = take_saved_value(type_, of_valkey_, templates_, in);
  // Of a large value, the part that has arrived is enough to tell.
  if (in.unpacked() - before_value.unpacked() > whole_bytes_) {
    large_ = RdbLargeValue::of(type_, of_valkey_, producers_);
  }
  if (large_) in = before_value;
  if (!in.why().empty()) in.at_key(key_.name);
  if (!in.ok()) return Found::kNothing;
  expire_at_ms_ = 0;
  value_again_ = false;
  if (large_) {
    value_ = {};
    piece_ = {};
    piece_.key = key_.name;
    piece_.enough_bytes = piece_bytes_;
    return Found::kLargeKey;
  }
  value_ = std::move(value);
  if (!value_.payload.empty()) value_.payload += producers_;
  producers_.clear();
  // Redis passes over them, too.
  return value_.payload.empty() && value_.foreign.empty() ? Found::kNothing : Found::kKey;
}

RdbFile::Found RdbFile::take_piece(RdbWalk& in) {
  const bool ends = large_->step(in, piece_);
  if (!in.why().empty()) in.at_key(key_.name);
  if (!piece_.goes_on()) piece_.clear();
  if (!in.ok() || (!ends && !piece_.full())) return Found::kNothing;
  piece_given_ = true;
  if (!ends) return Found::kPiece;
  large_ = nullptr;
  producers_.clear();
  if (key_.expire_at_ms != 0 && piece_.goes_on()) {
    piece_.begin({"PEXPIREAT", key_.name, std::to_string(key_.expire_at_ms)});
  }
  return Found::kLastPiece;
}

RdbFile::Found RdbFile::take_about(RdbWalk& in) {
  const std::string name = in.string(), value = in.string();
  const bool tells = name == "aof-base" || name == "aof-preamble";  // since 7.0, and before
  if (in.ok() && tells) is_base_ = value == "1";
  if (in.ok() && name == kRdbProducersField) producers_ = value;
  if (!in.ok() || name != kRdbIndexField) return Found::kNothing;
  value_.payload = value;
  return Found::kIndex;
}

void RdbFile::take_template(RdbWalk& in) {
  const uint64_t id = in.length();
  std::vector<std::string> names;
  for (uint64_t count = in.length(); count > 0 && in.ok(); --count) names.push_back(in.string());
  if (in.ok()) templates_[id] = std::move(names);
}

RdbFile::Found RdbFile::take_end(RdbWalk& in) {
  if (version_ < kFirstWithChecksum) return Found::kEnd;
  const uint64_t own = crc64(in.since(0), crc_);
  const auto written = in.fixed<uint64_t>();
  if (in.ok() && written != 0 && written != own) {
    in.refuse("its checksum is not that of its bytes");
  }
  return Found::kEnd;
}

}  // namespace holdfast

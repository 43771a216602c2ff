// The values of Redis's modules in RDB. After the type byte comes a number with the module's name
// and version, then an opcode before each part, and one for the end.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/codec.h"
#include "store/rdb/rdb_codec.h"
#include "store/rdb/rdb_types.h"

namespace holdfast::rdb_module {

enum Opcode : uint8_t { kEnd, kSigned, kUnsigned, kFloat, kDouble, kText };

inline constexpr std::string_view kLetters =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
inline constexpr uint64_t kVersions = 1024;

// `name` has nine letters.
constexpr uint64_t id_of(std::string_view name, uint64_t version) {
  uint64_t id = 0;
  for (const char letter : name) id = id * kLetters.size() + kLetters.find(letter);
  return id * kVersions + version;
}

inline constexpr uint64_t kDocumentAsText = id_of("ReJSON-RL", 3);
inline constexpr uint64_t kDocumentAsCbor = id_of("ReJSON-RL", 4);
inline constexpr uint64_t kBloomFilter = id_of("MBbloom--", 4);

// Of a value that begins with its type byte; 0 if it is not a module's.
inline uint64_t id_in(std::string_view value) {
  Reader in(value);
  uint64_t id = 0;
  return in.fixed<uint8_t>() == rdb_types::kModule && take_rdb_length(in, &id) ? id : 0;
}

inline void begin(uint64_t id, std::string* out) {
  out->push_back(rdb_types::kModule);
  put_rdb_length(id, out);
}
inline void put_unsigned(uint64_t number, std::string* out) {
  out->push_back(kUnsigned);
  put_rdb_length(number, out);
}
inline void put_double(double number, std::string* out) {
  out->push_back(kDouble);
  put_fixed(*out, number);
}
// The bytes are to follow.
inline void begin_text(uint64_t size, std::string* out) {
  out->push_back(kText);
  put_rdb_length(size, out);
}

// These return false if something else comes next.
inline bool take(Reader& in, Opcode opcode) { return in.fixed<uint8_t>() == opcode && in.ok(); }
inline bool take_unsigned(Reader& in, uint64_t* number) {
  return take(in, kUnsigned) && take_rdb_length(in, number);
}
inline bool take_double(Reader& in, double* number) {
  if (!take(in, kDouble)) return false;
  *number = in.fixed<double>();
  return in.ok();
}
inline bool take_text(Reader& in, uint64_t max_size, std::string* text) {
  return take(in, kText) && take_rdb_string(in, max_size, text);
}

}  // namespace holdfast::rdb_module

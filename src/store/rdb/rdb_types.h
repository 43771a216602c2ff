// The byte that gives a value's type and form in an RDB file.
#pragma once

#include <cstdint>

namespace holdfast::rdb_types {

enum Type : uint8_t {
  kString = 0,
  kList = 1,
  kSet = 2,
  kZset = 3,
  kHash = 4,
  kZset2 = 5,
  kModule = 7,
  kZipmap = 9,
  kZiplistHash = 13,
  kQuicklist = 14,
  kStream = 15,
  kListpackHash = 16,
  kListpackZset = 17,
  kQuicklist2 = 18,
  kStream2 = 19,
  kListpackSet = 20,
  kStream3 = 21,
  kCandidatesHash = 22,  // Valkey's is another: kValkeyHash
  kValkeyHash = 22,
  kCandidatesListpack = 23,
  kExpiringHash = 24,
  kExpiringListpack = 25,
  kStream4 = 26,
  kStream5 = 27,
  kArray = 28,
  kTemplateListpack = 29,
  kTemplateListpackRef = 30,
  kTemplateArray = 31,
  kTemplateArrayRef = 32,
};

}  // namespace holdfast::rdb_types

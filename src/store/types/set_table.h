// SetTable: the members of a large set, each one allocation: [varint: size] bytes.
#pragma once

#include <cstdint>
#include <string_view>

#include "store/types/member_table.h"

namespace holdfast {

class SetEntry {
 public:
  static SetEntry* create(std::string_view member);
  static void destroy(SetEntry* entry);
  std::string_view member() const;
  size_t memory() const;
};

class SetTable : public MemberTable<SetEntry, &SetEntry::member> {
 public:
  using MemberTable::MemberTable;

  bool add(std::string_view member);    // false when it is there already
  bool erase(std::string_view member);  // false when it is not there
  size_t memory() const { return sizeof(SetTable) + table_.memory() + entry_bytes_; }
};

}  // namespace holdfast

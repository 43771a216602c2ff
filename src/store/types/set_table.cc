// See set_table.h.
#include "store/types/set_table.h"

#include <cstring>

#include "base/codec.h"
#include "base/slabs.h"

namespace holdfast {

SetEntry* SetEntry::create(std::string_view member) {
  char head[kMaxVarintBytes];
  const auto head_size = static_cast<size_t>(store_varint(head, member.size()) - head);
  char* block = static_cast<char*>(slabs::allocate(head_size + member.size()));
  std::memcpy(block, head, head_size);
  if (!member.empty()) std::memcpy(block + head_size, member.data(), member.size());
  return reinterpret_cast<SetEntry*>(block);
}

void SetEntry::destroy(SetEntry* entry) { slabs::free(entry); }

std::string_view SetEntry::member() const {
  uint64_t size;
  const char* at = load_varint(reinterpret_cast<const char*>(this), &size);
  return {at, size};
}

size_t SetEntry::memory() const { return slabs::size_of(this); }

bool SetTable::add(std::string_view member) {
  const MemberRef key(member, seed_);
  if (table_.find(key) != nullptr) return false;
  insert(key, SetEntry::create(member));
  return true;
}

bool SetTable::erase(std::string_view member) {
  SetEntry* entry = take(member);
  if (entry != nullptr) destroy(entry);
  return entry != nullptr;
}

}  // namespace holdfast

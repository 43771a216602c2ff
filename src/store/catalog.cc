// See catalog.h.
#include "store/catalog.h"

#include <bitset>
#include <numeric>

#include "base/codec.h"

namespace holdfast {

bool parse_db_map(std::string_view bytes, DbMap* map) {
  if (bytes.size() != map->size()) return false;
  std::bitset<kDbCount> named;
  for (size_t i = 0; i < map->size(); ++i) {
    (*map)[i] = static_cast<DbId>(bytes[i]);
    if ((*map)[i] >= kDbCount) return false;
    named.set((*map)[i]);
  }
  return named.all();
}

DbMap plain_db_map() {
  DbMap map;
  std::iota(map.begin(), map.end(), DbId{0});
  return map;
}

std::vector<std::string_view> index_command(std::string_view name, std::string_view definition) {
  std::vector<std::string_view> words = {"FT._CREATEIFNX", name};
  for (Reader in(definition); in.ok() && !in.at_end();) words.push_back(in.sized_bytes());
  return words;
}

void Catalog::put_index(std::string_view name, std::string_view definition, Seq seq) {
  indexes_.insert_or_assign(std::string(name), std::string(definition));
  indexes_at_ = seq;
  ++indexes_version_;
}

void Catalog::erase_index(std::string_view name, Seq seq) {
  indexes_.erase(std::string(name));
  indexes_at_ = seq;
  ++indexes_version_;
}

void Catalog::put_transaction(std::string_view attempt, std::string_view record, Seq seq) {
  transactions_.insert_or_assign(std::string(attempt), std::string(record));
  transactions_at_ = seq;
}

void Catalog::erase_transaction(std::string_view attempt, Seq seq) {
  transactions_.erase(std::string(attempt));
  transactions_at_ = seq;
}

void Catalog::put_library(std::string_view name, std::string_view code, Seq seq) {
  libraries_.insert_or_assign(std::string(name), std::string(code));
  libraries_at_ = seq;
  ++libraries_version_;
}

void Catalog::erase_library(std::string_view name, Seq seq) {
  if (name.empty()) {
    libraries_.clear();
  } else if (const auto found = libraries_.find(name); found != libraries_.end()) {
    libraries_.erase(found);
  }
  libraries_at_ = seq;
  ++libraries_version_;
}

}  // namespace holdfast

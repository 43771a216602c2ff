// Values as RDB files have them, made into what RESTORE takes.
//
// Most lie in the file as in a payload of DUMP. Newer servers write some types of ours in forms of
// their own, which are rewritten without loss:
//   22, 23   of Redis 7.4's release candidates: hashes with fields that expire
//   26, 27   of Redis 8.6 and 8.8: streams. Entries that were given back by their consumers are
//            pending for one called "released"
//   29 - 32  of Redis 8.10: hashes whose fields' names are in a template
//
// Sources: the issues and pull requests of redis/librdb (#93, #98, #107) and redis/redis (#14797).
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "store/rdb/rdb_walk.h"

namespace holdfast {

// Fields' names, by the number that hashes give.
using RdbTemplates = std::map<uint64_t, std::vector<std::string>>;

struct RdbSavedValue {
  std::string payload;  // type and value; empty: there is nothing that can be taken
  std::string foreign;  // what it is then, for people; empty: a collection without elements
};

// The walk refuses what is malformed, or of a type without a known end.
RdbSavedValue take_saved_value(uint8_t type, bool of_valkey, const RdbTemplates& templates,
                               RdbWalk& in);

// Takes what ends a stream of type 26 or 27: what producers have sent. Returns it as the group that
// it is here (stream_tag.h), or nothing if nothing was sent.
std::string take_saved_producers(RdbWalk& in);

// Passes over what a module has written (rdb_module.h).
void skip_module_parts(RdbWalk& in);
// "ReJSON-RL", from the number in the file.
std::string rdb_module_name(uint64_t id);

}  // namespace holdfast

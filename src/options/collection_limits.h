// The settings that decide how collections are kept; see store/collection.h.
#pragma once

#include <cstdint>

namespace holdfast {

// Up to where a collection stays in its compact form. Redis's names, in conf/reference.yaml.
struct CollectionLimits {
  uint64_t hash_max_listpack_entries = 512;
  uint64_t hash_max_listpack_value = 64;
  int64_t list_max_listpack_size = -2;  // positive: elements; -1..-5: 4, 8, 16, 32, 64 KiB
  uint64_t set_max_intset_entries = 512;
  uint64_t set_max_listpack_entries = 128;
  uint64_t set_max_listpack_value = 64;
  uint64_t zset_max_listpack_entries = 128;
  uint64_t zset_max_listpack_value = 64;
  uint64_t stream_node_max_bytes = 4096;
  uint64_t stream_node_max_entries = 100;

  // A value of `large_bytes` or more is kept in parts of about `part_bytes`. Only tests change
  // them.
  uint64_t large_bytes = 1 << 20;
  uint64_t part_bytes = 56 << 10;  // a size of the allocator, of which 18 fill a segment
  // Likewise: a document of over `document_bytes` is a tree, and a segment of an index has at most
  // `segment_rows` rows.
  uint64_t document_bytes = 16 << 10;
  uint64_t segment_rows = UINT16_MAX;
  // Likewise: the table of replies to numbered writes (store/outcomes.h) has so many bytes.
  uint64_t outcome_bytes = 16 << 20;

  // Of the hash tables of large collections: drawn when the server starts, no option.
  uint64_t hash_seed = 0;
};

}  // namespace holdfast

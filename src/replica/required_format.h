// The rule that keeps an older release from misreading a store: the store gets the format that some
// bytes need before it gets the bytes. It holds for whatever enters a store, that is, for appended
// entries, checkpoints and snapshots. Recovery applies it to stores that earlier releases wrote.
#pragma once

#include <algorithm>
#include <string_view>

#include "base/bytes.h"
#include "base/log.h"
#include "engine/engine.h"
#include "store/effects/entry.h"
#include "store/value_type.h"

namespace holdfast {

inline StoreFormat format_for_entry(const EntryHeader& header) {
  if (header.version < kEntryVersionShared) return StoreFormat::kAnyRelease;
  if (header.version >= kEntryVersionDistinct) return StoreFormat::kOf03;
  return header.version <= kEntryVersionTransactions ? StoreFormat::kLastOf01 : StoreFormat::kOf02;
}

// REQUIRES: the entries are whole and checked.
inline StoreFormat format_for_entries(const Bytes& entries) {
  StoreFormat format = StoreFormat::kAnyRelease;
  for (size_t at = 0; at < entries.size();) {
    const EntryHeader header = peek_entry_header(entries.from(at));
    HF_ASSERT(header.length >= kEntryHeaderBytes);
    format = std::max(format, format_for_entry(header));
    at += header.length;
  }
  return format;
}

// An image begins with its version and its type. Version 2 is that of values in parts, version 3
// that of a stream with a log of its pending entries, and version 4 that of a hash or set in pages.
inline StoreFormat format_for_record(std::string_view image) {
  if (image.starts_with(4)) return StoreFormat::kOf03;
  if (image.starts_with(3)) return StoreFormat::kOf02;
  const bool is_old = image.size() < 2 ||
                      (image[0] == 1 && static_cast<ObjectType>(image[1]) < ObjectType::kDocument);
  return is_old ? StoreFormat::kAnyRelease : StoreFormat::kLastOf01;
}

// Raises the store's format if it is lower. If that fails, the engine fails all later writes, so a
// caller that is about to write need not check.
inline void require_format(Engine& engine, StoreFormat format) {
  if (format == StoreFormat::kAnyRelease || engine.info().allows(format)) return;
  if (!engine.set_format(format).ok()) return;
  HF_ASSERT(engine.info().allows(format));
  if (engine.info().is_new) return;
  log_info("older releases cannot use this store any more",
           {{"format", static_cast<uint64_t>(format)}});
}

}  // namespace holdfast

// The rule that keeps an older release from misreading a store: the store gets a format before it
// gets the bytes that need it.
#pragma once

#include "base/log.h"
#include "engine/engine.h"

namespace holdfast {

// Raises the store's format if it is lower. If that fails, the engine fails all later writes, so a
// caller that is about to write need not check.
inline void require_format(Engine& engine, StoreFormat format) {
  if (format < StoreFormat::kOf03 || engine.info().allows(format)) return;
  if (!engine.set_format(format).ok()) return;
  HF_ASSERT(engine.info().allows(format));
  if (engine.info().is_new) return;
  log_info("older releases cannot use this store any more",
           {{"format", static_cast<uint64_t>(format)}});
}

}  // namespace holdfast

// Names the clients that take a process far beyond memory.limit.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>

#include "base/problem.h"
#include "resp/clients.h"

namespace holdfast {

// `all`: the clients of the process; null is skipped. `used_bytes`: the memory of the process.
// `holds_back`: requests wait until others have read their replies.
std::optional<Problem> largest_clients(std::initializer_list<const Clients*> all, uint64_t limit,
                                       uint64_t used_bytes, bool holds_back);

}  // namespace holdfast

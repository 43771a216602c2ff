// The large values that replies share with the keyspace (base/large_block.h). If such a value is
// deleted or goes cold while it is being sent, its memory is a client's buffer from then on.
//
// Threads: the reactor's only; any thread may let go of the bytes.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/bytes.h"

namespace holdfast {

// Null if the bytes are in no large block.
Bytes share_with_reply(std::string_view bytes);
// The size of the blocks that nothing but replies still holds.
uint64_t bytes_left_to_replies();

}  // namespace holdfast

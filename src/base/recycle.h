// recycle(): empties a buffer that is used again and again.
//
// A buffer that has held one large value would otherwise keep that capacity for ever, and it would
// count against memory.limit as data that nothing can free.
#pragma once

#include <cstddef>

namespace holdfast {

// `Buffer` is a string or a vector. It keeps its memory if that is at most `kept_bytes`.
template <typename Buffer>
void recycle(Buffer& buffer, size_t kept_bytes = 256 << 10) {
  buffer.clear();
  if (buffer.capacity() * sizeof(typename Buffer::value_type) > kept_bytes) Buffer().swap(buffer);
}

}  // namespace holdfast
